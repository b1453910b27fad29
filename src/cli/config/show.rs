//! `config show`: each value with its origin. For a secret, only whether it is set.

use std::path::PathBuf;

use super::super::numbers;
use super::profile::Access;
use super::secrets::Credential;
use super::{Origin, Settings, Sourced};

/// One row per setting: name, value, origin.
pub fn settings_rows(
    settings: &Settings,
    state_dir: Option<&Sourced<PathBuf>>,
) -> Vec<[String; 3]> {
    let mut rows = vec![
        row("url", &settings.url.value, &settings.url.origin),
        match settings.known_grpc_url() {
            Some(url) => row("grpc-url", &url, &settings.grpc_url.origin),
            None => row("grpc-url", "(not set)", &Origin::Default),
        },
        credential_row(settings),
    ];

    for header in &settings.headers {
        rows.push(row(
            &format!("header {}", header.value.name),
            "(set)",
            &header.origin,
        ));
    }
    for (name, path) in [
        ("ca-cert", &settings.ca_cert),
        ("client-cert", &settings.client_cert),
        ("client-key", &settings.client_key),
    ] {
        rows.extend(
            path.as_ref()
                .map(|path| row(name, &path.value.display().to_string(), &path.origin)),
        );
    }

    rows.push(row(
        "insecure-skip-verify",
        yes_or_no(settings.insecure.value),
        &settings.insecure.origin,
    ));
    rows.push(row(
        "timeout",
        &format_timeouts(settings),
        &settings.timeouts.origin,
    ));
    let transport = format!("{:?}", settings.transport.value).to_lowercase();
    rows.push(row("transport", &transport, &settings.transport.origin));

    rows.extend(profile_rows(settings));
    rows.push(match state_dir {
        Some(found) => row(
            "state-dir",
            &found.value.display().to_string(),
            &found.origin,
        ),
        None => row("state-dir", "(none: no HOME)", &Origin::Default),
    });
    rows
}

fn row(name: &str, value: &str, origin: &Origin) -> [String; 3] {
    [name.to_owned(), value.to_owned(), origin.to_string()]
}

fn yes_or_no(value: bool) -> &'static str {
    if value { "yes" } else { "no" }
}

fn credential_row(settings: &Settings) -> [String; 3] {
    let Some(credential) = &settings.credential else {
        return row("api-key", "(not set)", &Origin::Default);
    };
    // The name of a file is not secret, but a command may contain a secret.
    let (name, value) = match &credential.value {
        Credential::KeyFile(path) => ("api-key-file", path.display().to_string()),
        Credential::TokenFile(path) => ("token-file", path.display().to_string()),
        Credential::Command(_) | Credential::Key(_) => ("api-key", "(set)".to_owned()),
    };
    row(name, &value, &credential.origin)
}

fn format_timeouts(settings: &Settings) -> String {
    let timeouts = settings.timeouts.value;
    format!(
        "connect {}, read {}, write {}",
        numbers::duration(timeouts.connect),
        numbers::duration(timeouts.read),
        numbers::duration(timeouts.write)
    )
}

fn profile_rows(settings: &Settings) -> Vec<[String; 3]> {
    let Some(profile) = &settings.profile else {
        return vec![row("profile", "(none)", &Origin::Default)];
    };
    let origin = Origin::Profile(profile.value.clone());
    let access = match settings.access {
        Access::Read => "read",
        Access::Write => "write",
    };
    let mut rows = vec![
        row("profile", &profile.value, &profile.origin),
        row("access", access, &origin),
    ];
    if !settings.protect.is_empty() {
        rows.push(row("protect", &settings.protect.join(", "), &origin));
    }
    rows
}
