//! The account and the credentials for Azure, from the variables of the client and those of the `az` tool.

use std::collections::BTreeMap;

use object_store::azure::{AzureConfigKey as Key, MicrosoftAzureBuilder};
use object_store::{ClientConfigKey, ClientOptions};

use super::settings;
use crate::error::{Error, Kind, Result};

const CONNECTION_STRING_VARIABLE: &str = "AZURE_STORAGE_CONNECTION_STRING";

/// Configures an Azure client from the environment. The variables of the client win over those of the `az` tool, and
/// both win over a connection string. Credentials for another account are never used.
pub(super) fn builder_from_environment(options: ClientOptions) -> Result<MicrosoftAzureBuilder> {
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let of_tool = [
        (Key::AccountName, "AZURE_STORAGE_ACCOUNT"),
        (Key::AccessKey, "AZURE_STORAGE_KEY"),
    ];
    let of_tool = of_tool
        .into_iter()
        .filter_map(|(key, name)| Some((key, variable(name)?)));
    let builder = MicrosoftAzureBuilder::from_env().with_client_options(options);
    let builder = with_fallback_settings(builder, of_tool.collect());
    let has_account = builder.get_config_value(&Key::AccountName).is_some()
        || variable("AZURE_STORAGE_USE_EMULATOR").is_some();
    if has_account && has_credentials(&builder) {
        return Ok(builder);
    }
    let Some(text) = variable(CONNECTION_STRING_VARIABLE) else {
        return Ok(builder);
    };
    match parse_connection_string(&text) {
        Ok(found) => Ok(with_fallback_settings(builder, found)),
        Err(_) if has_account => Ok(builder),
        Err(error) => Err(error.within(format_args!("`{CONNECTION_STRING_VARIABLE}`"))),
    }
}

fn has_credentials(builder: &MicrosoftAzureBuilder) -> bool {
    [Key::AccessKey, Key::SasKey, Key::ClientId]
        .iter()
        .any(|it| builder.get_config_value(it).is_some())
}

/// Adds the settings in `more` to the builder, but keeps the credentials and the endpoint that it already has. Adds
/// nothing if `more` names another account.
fn with_fallback_settings(
    builder: MicrosoftAzureBuilder,
    mut more: Vec<(Key, String)>,
) -> MicrosoftAzureBuilder {
    let account = builder.get_config_value(&Key::AccountName);
    if account.is_some_and(|own| {
        more.iter()
            .any(|(key, value)| *key == Key::AccountName && *value != own)
    }) {
        return builder;
    }
    more.retain(|(key, _)| match key {
        Key::AccessKey | Key::SasKey => !has_credentials(&builder),
        Key::Endpoint => builder.get_config_value(key).is_none(),
        _ => true,
    });
    more.into_iter().fold(builder, |builder, (key, value)| {
        builder.with_config(key, value)
    })
}

/// Parses an Azure connection string into settings. Errors never quote the string, because it holds a secret.
fn parse_connection_string(text: &str) -> Result<Vec<(Key, String)>> {
    let pairs = text.split(';').filter_map(|it| it.split_once('='));
    let pairs = BTreeMap::from_iter(
        pairs.map(|(name, value)| (name.trim().to_ascii_lowercase(), value.trim())),
    );
    let get = |name: &str| pairs.get(name).copied().filter(|it| !it.is_empty());

    if get("usedevelopmentstorage").is_some_and(|it| it.eq_ignore_ascii_case("true")) {
        return Ok(vec![
            (Key::AccountName, "devstoreaccount1".into()),
            (Key::UseEmulator, "true".into()),
        ]);
    }

    // The portal leaves the name of the account out of a string with a SAS token.
    let in_endpoint = || {
        get("blobendpoint")?
            .split_once("://")?
            .1
            .split(['.', ':', '/'])
            .next()
    };
    let secret = get("accountkey")
        .map(|it| (Key::AccessKey, it))
        .or(get("sharedaccesssignature").map(|it| (Key::SasKey, it)));
    let Some((account, (kind, secret))) = get("accountname").or_else(in_endpoint).zip(secret)
    else {
        let message =
            "it needs `AccountName` or `BlobEndpoint`, and `AccountKey` or `SharedAccessSignature`";
        return Err(Error::new(Kind::Usage, message)
            .with_hint("put the whole string in quotes, because a shell ends a command at `;`"));
    };

    let scheme = get("defaultendpointsprotocol").unwrap_or("https");
    let usual = format!(
        "{scheme}://{account}.blob.{}",
        get("endpointsuffix").unwrap_or("core.windows.net")
    );
    let endpoint = get("blobendpoint").unwrap_or(&usual).trim_end_matches('/');
    for (setting, value) in [
        ("endpoint", endpoint),
        ("storage_account", account),
        ("token", secret),
    ] {
        settings::check(setting, value)?;
    }

    let mut all = vec![
        (Key::AccountName, account),
        (kind, secret),
        (Key::Endpoint, endpoint),
    ];
    all.extend(
        endpoint
            .starts_with("http:")
            .then_some((Key::Client(ClientConfigKey::AllowHttp), "true")),
    );
    Ok(all
        .into_iter()
        .map(|(key, value)| (key, value.to_owned()))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_string_names_account_secret_and_endpoint() {
        for (text, kind, expected) in [
            (
                "DefaultEndpointsProtocol=https;AccountName=me;AccountKey=a2V5==;EndpointSuffix=example.cn",
                Key::AccessKey,
                "me a2V5== https://me.blob.example.cn",
            ),
            (
                "BlobEndpoint=https://me.example.com/; SharedAccessSignature=sv=1&sig=x;\n",
                Key::SasKey,
                "me sv=1&sig=x https://me.example.com",
            ),
            (
                "accountname=me;accountkey=k;blobendpoint=http://127.0.0.1:1/me",
                Key::AccessKey,
                "me k http://127.0.0.1:1/me true",
            ),
        ] {
            let (keys, values): (Vec<_>, Vec<_>) =
                parse_connection_string(text).unwrap().into_iter().unzip();
            assert_eq!((keys[1], values.join(" ").as_str()), (kind, expected));
        }
        for wrong in [
            "s3cret",
            "AccountKey=s3cret",
            "AccountName=a b;AccountKey=s3cret",
        ] {
            assert!(
                !parse_connection_string(wrong)
                    .unwrap_err()
                    .to_string()
                    .contains("s3cret")
            );
        }
    }

    #[test]
    fn the_key_of_another_account_is_not_used() {
        for (account, is_used) in [("me", true), ("other", false)] {
            let builder = MicrosoftAzureBuilder::new().with_account(account);
            let builder = with_fallback_settings(
                builder,
                parse_connection_string("AccountName=me;AccountKey=k").unwrap(),
            );
            assert_eq!(has_credentials(&builder), is_used);
        }
    }
}
