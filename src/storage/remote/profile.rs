//! The profile of the AWS tools: what `~/.aws/credentials` and `~/.aws/config` say beside the environment variables.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::error::{Error, IoContext as _, Kind, Result};
use crate::storage::read_small_text;

/// The settings of an AWS profile that get credentials in a way that only the AWS tools support.
const UNSUPPORTED_CREDENTIAL_SETTINGS: [&str; 5] = [
    "credential_process",
    "credential_source",
    "role_arn",
    "sso_session",
    "sso_start_url",
];

/// The settings of one profile in the files of the AWS tools, `~/.aws/config` and `~/.aws/credentials`.
#[derive(Debug, Default)]
pub(super) struct AwsProfile {
    name: String,
    settings: BTreeMap<String, String>,
    /// The section of the AWS config file that the profile's setting `services` names.
    services: Option<BTreeMap<String, String>>,
}

impl AwsProfile {
    /// Loads the AWS profile that `AWS_PROFILE` or `AWS_DEFAULT_PROFILE` names, or else the profile `default`. Only
    /// `default` may be missing.
    pub fn of_environment() -> Result<Self> {
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let named = variable("AWS_PROFILE").or_else(|| variable("AWS_DEFAULT_PROFILE"));
        let file = |name: &str, usual: &str| {
            let usual = || Some(Path::new(&variable("HOME")?).join(".aws").join(usual));
            variable(name).map(PathBuf::from).or_else(usual)
        };
        let config = read_text_or_empty(file("AWS_CONFIG_FILE", "config"))?;
        let credentials = read_text_or_empty(file("AWS_SHARED_CREDENTIALS_FILE", "credentials"))?;
        AwsProfile::parse(&config, &credentials, named.as_deref())
    }

    fn parse(config: &str, credentials: &str, named: Option<&str>) -> Result<Self> {
        let name = named.unwrap_or("default").to_owned();
        let mut settings = BTreeMap::new();
        let long = format!("profile {name}");
        // A value in the file of credentials wins.
        let is_found = [(config, &long), (config, &name), (credentials, &name)]
            .map(|(text, section)| read_ini_section(text, section, &mut settings));
        if named.is_some() && is_found == [false; 3] {
            let message = format!("there is no AWS profile `{name}`");
            return Err(Error::new(Kind::Usage, message)
                .with_hint("check AWS_PROFILE, ~/.aws/config and ~/.aws/credentials"));
        }
        let services = settings.get("services").and_then(|name| {
            let mut services = BTreeMap::new();
            read_ini_section(config, &format!("services {name}"), &mut services).then_some(services)
        });
        Ok(AwsProfile {
            name,
            settings,
            services,
        })
    }

    /// The S3 endpoint URL that the profile sets, if any. Fails if it sets none and names a `services` section that
    /// does not exist, because requests would then go to Amazon.
    pub fn endpoint(&self) -> Result<Option<String>> {
        let own = self
            .services
            .as_ref()
            .and_then(|it| it.get("s3.endpoint_url"));
        let endpoint = own.or(self.settings.get("endpoint_url"));
        if let (None, None, Some(name)) = (endpoint, &self.services, self.get("services")) {
            let message = format!(
                "the AWS profile `{}` needs the section `[services {name}]`",
                self.name
            );
            return Err(Error::new(Kind::Usage, message).with_hint("check ~/.aws/config"));
        }
        Ok(endpoint.cloned())
    }

    /// The value of a setting.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.settings.get(name).map(String::as_str)
    }

    /// The access key, its secret and the session token, if the profile has them. Fails if only the AWS tools can get
    /// the profile's credentials, because falling back to those of the machine would use another identity.
    pub fn credentials(&self) -> Result<Option<(&str, &str, Option<&str>)>> {
        let key = self.get("aws_access_key_id");
        if let (Some(key), Some(secret)) = (key, self.get("aws_secret_access_key")) {
            return Ok(Some((key, secret, self.get("aws_session_token"))));
        }
        match UNSUPPORTED_CREDENTIAL_SETTINGS
            .iter()
            .find(|name| self.get(name).is_some())
        {
            None => Ok(None),
            Some(way) => {
                let name = &self.name;
                Err(Error::new(
                    Kind::Usage,
                    format!("the AWS profile `{name}` gets its credentials by `{way}`, which is not supported"),
                )
                .with_hint(format!(
                    "run `eval \"$(aws configure export-credentials --profile {name} --format env)\"` first"
                )))
            }
        }
    }
}

/// Reads a text file. Returns an empty string if there is no path or no such file.
fn read_text_or_empty(path: Option<PathBuf>) -> Result<String> {
    let Some(path) = path else {
        return Ok(String::new());
    };
    match read_small_text(&path) {
        Err(cause) if cause.kind() == std::io::ErrorKind::NotFound => Ok(String::new()),
        text => text.doing(|| format!("cannot read `{}`", path.display())),
    }
}

/// Adds the settings of `section` in the INI text to `settings`. Returns false if there is no such section. A setting
/// that is indented below `s3 =` is called `s3.NAME`.
fn read_ini_section(text: &str, section: &str, settings: &mut BTreeMap<String, String>) -> bool {
    let mut is_inside = false;
    let mut is_found = false;
    // The last setting that is not nested, and its indentation.
    let mut outer: Option<(String, usize)> = None;
    for line in text.lines() {
        if let Some(title) = line.trim().strip_prefix('[') {
            let title = title.split(']').next().unwrap_or_default();
            let words: Vec<&str> = title.split_whitespace().collect();
            is_inside = words.join(" ").replace('"', "") == section;
            is_found |= is_inside;
            outer = None;
        } else if is_inside
            && !line.trim_start().starts_with(['#', ';'])
            && let Some((name, value)) = line.split_once('=')
        {
            let mut name = name.trim().to_ascii_lowercase();
            let indentation = line.len() - line.trim_start().len();
            match &outer {
                Some((outer, less)) if *less < indentation => name = format!("{outer}.{name}"),
                _ => outer = Some((name.clone(), indentation)),
            }
            settings.insert(name, value.trim().to_owned());
        }
    }
    is_found
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG: &str = "[default]\nregion = eu-west-1\n# a comment = no setting\n\n[profile backup]\nregion=eu-central-1\ns3 =\n  \
        addressing_style = path\nca_bundle = /etc/ca.pem\n[profile people]\nsso_session = company\n[profile \"two words\"]\nregion = x\n";
    const CREDENTIALS: &str =
        "[backup]\naws_access_key_id = key\naws_secret_access_key = se=cret\n";

    #[test]
    fn a_profile_has_the_settings_of_both_files() {
        let profile = AwsProfile::parse(CONFIG, CREDENTIALS, Some("backup")).unwrap();
        let found = ["region", "ca_bundle", "addressing_style"].map(|name| profile.get(name));
        assert_eq!(found, [Some("eu-central-1"), Some("/etc/ca.pem"), None]);
        let credentials = profile.credentials().unwrap();
        assert_eq!(credentials, Some(("key", "se=cret", None)));
        let other = AwsProfile::parse(CONFIG, CREDENTIALS, Some("two words")).unwrap();
        assert_eq!(other.get("region"), Some("x"));
    }

    #[test]
    fn only_a_profile_that_was_named_must_exist() {
        let usual = AwsProfile::parse(CONFIG, "", None).unwrap();
        assert_eq!(usual.get("region"), Some("eu-west-1"));
        assert_eq!(usual.credentials().unwrap(), None);
        assert!(AwsProfile::parse("", "", None).unwrap().settings.is_empty());
        let error = AwsProfile::parse(CONFIG, CREDENTIALS, Some("other")).unwrap_err();
        assert!(error.message().contains("`other`"), "{error}");
    }

    #[test]
    fn credentials_that_only_the_aws_tools_can_get_are_refused_by_name() {
        let profile = AwsProfile::parse(CONFIG, CREDENTIALS, Some("people")).unwrap();
        let error = profile.credentials().unwrap_err();
        assert!(error.message().contains("`sso_session`"), "{error}");
        assert!(error.hint().unwrap().contains("--profile people"));
    }

    fn read_profile(text: &str) -> bool {
        let _ = super::super::settings::check("endpoint", text);
        AwsProfile::parse(text, text, Some("backup")).is_ok_and(|it| it.credentials().is_ok())
    }

    crate::fuzz::fuzz!(
        settings_of_stores,
        [CONFIG, CREDENTIALS, "http://127.0.0.1:9000/a"],
        crate::fuzz::of_text(read_profile)
    );
}
