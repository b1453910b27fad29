//! Refuses settings of an object store that cannot be part of a request. Its client would panic on them.
//!
//! No error shows a value, because it may be a secret.

use std::path::{Path, PathBuf};

use crate::error::{Error, Kind, Result};
use crate::storage::read_small_text;

/// The names of the settings that hold an endpoint URL, without the prefix of their service.
const ENDPOINT_SETTINGS: [&str; 10] = [
    "endpoint",
    "endpoint_url",
    "endpoint_url_s3",
    "storage_endpoint",
    "base_url",
    "endpoint_url_sts",
    "metadata_endpoint",
    "container_credentials_full_uri",
    "authority_host",
    "msi_endpoint",
];
const REGION_SETTINGS: [&str; 2] = ["region", "default_region"];
const CREDENTIAL_SETTINGS: [&str; 8] = [
    "access_key_id",
    "secret_access_key",
    "session_token",
    "token",
    "storage_token",
    "bearer_token",
    "storage_account",
    "storage_account_name",
];

/// Fails if an environment variable whose name starts with `prefix` has a value that the store's client cannot use.
pub(super) fn check_variables(prefix: &str) -> Result<()> {
    for (name, value) in std::env::vars_os() {
        let name = name.to_string_lossy();
        let value = value.to_string_lossy();
        if let Some(setting) = name.strip_prefix(prefix) {
            check(&setting.to_ascii_lowercase(), &value)
                .map_err(|error| error.within(format_args!("`{name}`")))?;
        }
    }
    Ok(())
}

/// Fails if `value` is malformed for an endpoint, region or credential setting; the store's client would panic on it.
/// Any value of another setting is accepted.
pub(super) fn check(setting: &str, value: &str) -> Result<()> {
    // The client sends the content as it is, and reports a file that it cannot read.
    if setting == "container_authorization_token_file"
        && let Ok(token) = read_small_text(Path::new(value))
    {
        return check("token", &token).map_err(|error| error.within("in this file"));
    }
    let is_word = value.bytes().all(|byte| byte.is_ascii_graphic());
    let is_name = value
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    let why = if ENDPOINT_SETTINGS.contains(&setting) && !(is_word && is_url(value)) {
        "the endpoint must look like `https://host:9000`, without blanks, user name or password"
    } else if REGION_SETTINGS.contains(&setting) && !is_name {
        "the region must look like `eu-central-1`, without blanks or line breaks"
    } else if CREDENTIAL_SETTINGS.contains(&setting) && value.contains(char::is_control) {
        "the value contains a line break or another control character"
    } else {
        return Ok(());
    };
    Err(Error::new(Kind::Usage, why)
        .with_hint("correct the setting of the object store, or remove it"))
}

/// Refuses a file with federated or impersonated credentials of Google, which the client cannot use.
pub(super) fn refuse_unsupported_google_credentials() -> Result<()> {
    let variable = |name| std::env::var_os(name).map(PathBuf::from);
    let of_gcloud = ".config/gcloud/application_default_credentials.json";
    let path = variable("GOOGLE_SERVICE_ACCOUNT")
        .or_else(|| variable("GOOGLE_APPLICATION_CREDENTIALS"))
        .or_else(|| Some(variable("HOME")?.join(of_gcloud)))
        .unwrap_or_default();
    // The client reports a file that cannot be read.
    let text = read_small_text(&path).unwrap_or_default();
    let file: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();
    let sort = match file["type"].as_str() {
        Some("external_account" | "external_account_authorized_user") => {
            "federated credentials (`external_account`)"
        }
        Some("impersonated_service_account") => "impersonated credentials",
        _ => return Ok(()),
    };
    let message = format!("`{}` holds {sort}, which are not supported", path.display());
    Err(Error::new(Kind::Usage, message).with_hint(
        "set GOOGLE_BEARER_TOKEN to the output of `gcloud auth application-default print-access-token`, \
         or use the key of a service account",
    ))
}

fn is_url(text: &str) -> bool {
    let is_plain = |uri: http::Uri| {
        matches!(uri.scheme_str(), Some("http" | "https"))
            && uri.authority().is_some_and(|it| !it.as_str().contains('@'))
    };
    // The client parses it both ways.
    text.parse().is_ok_and(is_plain) && reqwest::Url::parse(text).is_ok()
}
