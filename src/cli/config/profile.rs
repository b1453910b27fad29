//! Profiles: `[profile.NAME]` in config.toml. An unknown key is an error.

use std::path::{Path, PathBuf};
use std::time::Duration;

use secrecy::SecretString;
use toml::{Table, Value};

use super::backups::{self, BackupTable, ValueType};
use super::places::home;
use crate::cli::flags::keys::EncryptionKeySettings;
use crate::cli::flags::{Environment, suggestions, values};
use crate::error::{Error, IoContext, Kind, Result};

const KEYS: [&str; 19] = [
    "url",
    "grpc_url",
    "node_urls",
    "api_key_file",
    "api_key_command",
    "token_file",
    "headers",
    "ca_cert",
    "client_cert",
    "client_key",
    "access",
    "protect",
    APPEND_ONLY_KEY,
    "hooks",
    "encrypt_to",
    "passphrase_file",
    "decrypt_with",
    "index_key",
    "backup",
];

const APPEND_ONLY_KEY: &str = "append_only";

const HOOK_KEYS: [&str; 4] = ["on_success", "on_failure", "timeout", "ping_url"];

/// What a profile allows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Access {
    /// All commands are allowed.
    #[default]
    Write,
    /// Only commands that change nothing on the server.
    Read,
}

/// The hooks and the ping that report the result of a job.
#[derive(Clone, Default)]
pub struct HookSettings {
    /// The command to run after a success.
    pub on_success: Option<String>,
    /// The command to run after a failure.
    pub on_failure: Option<String>,
    /// The time limit of a hook.
    pub timeout: Option<Duration>,
    /// The address of the monitoring service that is called at the start and the end of a run.
    pub ping_url: Option<SecretString>,
}

/// One profile. Relative paths start at the folder of config.toml, and `~/` at the home folder.
#[derive(Clone, Default)]
pub(crate) struct Profile {
    pub url: Option<String>,
    pub grpc_url: Option<String>,
    /// The addresses of the nodes of the profile's cluster.
    pub node_urls: Vec<String>,
    pub api_key_file: Option<PathBuf>,
    /// `api_key_command`, for `sh -c`
    pub api_key_command: Option<String>,
    pub token_file: Option<PathBuf>,
    /// `headers`: name and value; the file in `@FILE` is read later
    pub headers: Vec<(String, String)>,
    pub ca_cert: Option<PathBuf>,
    pub client_cert: Option<PathBuf>,
    pub client_key: Option<PathBuf>,
    pub access: Access,
    /// Patterns for the collections that no destructive command may change.
    pub protect: Vec<String>,
    pub hooks: HookSettings,
    pub keys: EncryptionKeySettings,
    pub append_only: bool,
    pub backup: Option<BackupTable>,
}

/// Reads the profile `name` from the file at `path`, and the names of all profiles. `None` if the file or the profile
/// does not exist. Every profile in the file is checked, so that mistakes are found early.
pub(crate) fn load_profile_and_names(
    path: &Path,
    name: &str,
    environment: &Environment,
) -> Result<(Option<Profile>, Vec<String>)> {
    let text = match environment.read_settings_file(path) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            return Ok((None, Vec::new()));
        }
        failed => failed.doing(|| format!("cannot read `{}`", path.display()))?,
    };
    let file = ConfigFileParser {
        path,
        text: &text,
        home: home(environment),
    };
    let mut profiles = file.parse_profiles()?;
    let names = profiles.iter().map(|(name, _)| name.clone()).collect();
    let found = profiles.iter().position(|(found, _)| found == name);
    Ok((found.map(|index| profiles.swap_remove(index).1), names))
}

struct ConfigFileParser<'a> {
    path: &'a Path,
    text: &'a str,
    home: Option<PathBuf>,
}

impl ConfigFileParser<'_> {
    fn parse_profiles(&self) -> Result<Vec<(String, Profile)>> {
        // The parser's own message quotes the line, which may contain a secret.
        let table: Table = self.text.parse().map_err(|error: toml::de::Error| {
            let line = error
                .span()
                .map_or(1, |span| self.line_number_at_byte(span.start));
            self.invalid_file_error(
                format!("line {line} is not valid TOML"),
                "write strings in quotes and tables in brackets",
            )
        })?;
        self.check_keys(&table, &[], &["profile"])?;
        let Some(profiles) = table.get("profile") else {
            return Ok(Vec::new());
        };
        let profiles = profiles
            .as_table()
            .ok_or_else(|| self.wrong_type_error("profile", "a table"))?;
        profiles
            .iter()
            .map(|(name, value)| Ok((name.clone(), self.parse_profile(name, value)?)))
            .collect()
    }

    fn parse_profile(&self, name: &str, value: &Value) -> Result<Profile> {
        let table = value
            .as_table()
            .ok_or_else(|| self.wrong_type_error(name, "a table"))?;
        self.check_keys(table, &["profile", name], &KEYS)?;
        let append_only = table
            .get(APPEND_ONLY_KEY)
            .map_or(Some(false), Value::as_bool);

        let with_absolute_file = |text: String| self.resolve_file_reference(&text);
        let absolute = |path: String| self.to_absolute_path(&path);
        let keys = EncryptionKeySettings {
            encrypt_to: self
                .read_string_or_list(table, "encrypt_to")?
                .map(with_absolute_file)
                .collect(),
            passphrase_file: self.read_path_value(table, "passphrase_file")?,
            decrypt_with: self
                .read_string_or_list(table, "decrypt_with")?
                .map(absolute)
                .collect(),
            index_key: self.read_path_value(table, "index_key")?,
        };

        Ok(Profile {
            url: self.read_string_value(table, "url")?,
            grpc_url: self.read_string_value(table, "grpc_url")?,
            node_urls: self.read_string_or_list(table, "node_urls")?.collect(),
            api_key_file: self.read_path_value(table, "api_key_file")?,
            api_key_command: self.read_string_value(table, "api_key_command")?,
            token_file: self.read_path_value(table, "token_file")?,
            headers: self.headers(table)?,
            ca_cert: self.read_path_value(table, "ca_cert")?,
            client_cert: self.read_path_value(table, "client_cert")?,
            client_key: self.read_path_value(table, "client_key")?,
            access: self.read_access_mode(table)?,
            protect: self.protected_patterns(table)?,
            hooks: self.read_hook_settings(name, table)?,
            backup: table
                .get("backup")
                .map(|it| self.parse_backup_table(name, it))
                .transpose()?,
            keys,
            append_only: append_only
                .ok_or_else(|| self.wrong_type_error(APPEND_ONLY_KEY, "true or false"))?,
        })
    }

    fn parse_backup_table(&self, name: &str, value: &Value) -> Result<BackupTable> {
        let table = value
            .as_table()
            .ok_or_else(|| self.wrong_type_error("backup", "a table"))?;
        let path = ["profile", name, "backup"];
        self.check_keys(table, &path, &backups::KEYS.map(|(key, _)| key))?;
        let mut backup = BackupTable::default();
        for (key, shape) in backups::KEYS {
            let Some(value) = table.get(key) else {
                continue;
            };
            let words = shape.to_flag_values(value).ok_or_else(|| {
                let what = format!(
                    "`{key}` must be {}{}",
                    shape.expected(),
                    self.line_number_suffix(&path, key)
                );
                self.invalid_file_error(what, "correct the value")
            })?;
            let absolute = |word: String| match shape {
                ValueType::Place if !word.contains(":/") => {
                    self.to_absolute_path(&word).display().to_string()
                }
                ValueType::List => self.resolve_file_reference(&word),
                _ => word,
            };
            backup
                .0
                .insert(key, words.into_iter().map(absolute).collect());
        }
        match backup.find_problem() {
            Some((what, hint)) => {
                Err(self.invalid_file_error(format!("`[profile.{name}.backup]` {what}"), hint))
            }
            None => Ok(backup),
        }
    }

    /// Refuses an unknown key in the table at `path`.
    fn check_keys(&self, table: &Table, path: &[&str], known: &[&str]) -> Result<()> {
        let Some(key) = table.keys().find(|key| !known.contains(&key.as_str())) else {
            return Ok(());
        };
        let profile = path.get(1).unwrap_or(&"NAME");
        let hint = match suggestions::nearest_name(key, known.iter().copied()) {
            _ if key == "api_key" => "write the key into a file and set `api_key_file`".to_owned(),
            _ if path.len() != 2 && KEYS.contains(&key.as_str()) => {
                "write it directly below `[profile.NAME]`".to_owned()
            }
            _ if backups::KEYS.iter().any(|(name, _)| *name == key.as_str()) => {
                format!("write it below `[profile.{profile}.backup]`")
            }
            _ if HOOK_KEYS.contains(&key.as_str()) => {
                format!("if it is meant for hooks, write it below `[profile.{profile}.hooks]`")
            }
            Some(meant) => format!("did you mean `{meant}`?"),
            None if path.is_empty() => "write settings below `[profile.NAME]`".to_owned(),
            None => format!("known keys are {}", known.join(", ")),
        };
        let place = match path {
            [] => String::new(),
            [_, name] => format!(" in profile `{name}`"),
            [.., last] => format!(" in `{last}`"),
        };
        Err(self.invalid_file_error(
            format!(
                "unknown key `{key}`{place}{}",
                self.line_number_suffix(path, key)
            ),
            hint,
        ))
    }

    /// The text " (line 5)" with the line of `key` in the table at `path`, for the end of an error message.
    fn line_number_suffix(&self, path: &[&str], key: &str) -> String {
        let span = toml_edit::Document::parse(self.text)
            .ok()
            .and_then(|document| {
                let table = path
                    .iter()
                    .try_fold(document.as_item(), |item, name| item.get(*name))?;
                table.as_table_like()?.key(key)?.span()
            });
        span.map(|it| format!(" (line {})", self.line_number_at_byte(it.start)))
            .unwrap_or_default()
    }

    /// The number of the line that contains this byte offset. Counts bytes, because a span may start inside a letter.
    fn line_number_at_byte(&self, byte: usize) -> usize {
        let before = &self.text.as_bytes()[..byte.min(self.text.len())];
        memchr::memchr_iter(b'\n', before).count() + 1
    }

    /// Reads the value of `key`, which may be one string or a list of strings.
    fn read_string_or_list(&self, table: &Table, key: &str) -> Result<std::vec::IntoIter<String>> {
        let values = match table.get(key) {
            None => &[],
            Some(Value::Array(values)) => &values[..],
            Some(value) => std::slice::from_ref(value),
        };
        let texts = values.iter().map(|it| it.as_str().map(str::to_owned));
        let texts: Option<Vec<String>> = texts.collect();
        let wrong = || self.wrong_type_error(key, "a string or a list of strings");
        Ok(texts.ok_or_else(wrong)?.into_iter())
    }

    fn read_hook_settings(&self, name: &str, table: &Table) -> Result<HookSettings> {
        let Some(value) = table.get("hooks") else {
            return Ok(HookSettings::default());
        };
        let table = value
            .as_table()
            .ok_or_else(|| self.wrong_type_error("hooks", "a table"))?;
        self.check_keys(table, &["profile", name, "hooks"], &HOOK_KEYS)?;
        let timeout = self.read_string_value(table, "timeout")?;
        let timeout = timeout.map(|text| values::positive_duration(&text));
        Ok(HookSettings {
            on_success: self.read_string_value(table, "on_success")?,
            on_failure: self.read_string_value(table, "on_failure")?,
            timeout: timeout
                .transpose()
                .map_err(|_| self.wrong_type_error("timeout", "a time such as \"60s\""))?,
            ping_url: self
                .read_string_value(table, "ping_url")?
                .map(SecretString::from),
        })
    }

    fn read_string_value(&self, table: &Table, key: &str) -> Result<Option<String>> {
        match table.get(key) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text.clone())),
            Some(_) => Err(self.wrong_type_error(key, "a string")),
        }
    }

    fn read_path_value(&self, table: &Table, key: &str) -> Result<Option<PathBuf>> {
        Ok(self
            .read_string_value(table, key)?
            .map(|path| self.to_absolute_path(&path)))
    }

    fn to_absolute_path(&self, path: &str) -> PathBuf {
        match (path.strip_prefix("~/"), &self.home) {
            (Some(rest), Some(home)) => home.join(rest),
            _ => self.path.parent().unwrap_or(Path::new("")).join(path),
        }
    }

    fn headers(&self, table: &Table) -> Result<Vec<(String, String)>> {
        let Some(value) = table.get("headers") else {
            return Ok(Vec::new());
        };
        let headers = value
            .as_table()
            .ok_or_else(|| self.wrong_type_error("headers", "a table of strings"))?;
        let pair = |(name, value): (&String, &Value)| match value.as_str() {
            Some(value) => Ok((name.clone(), self.resolve_file_reference(value))),
            None => Err(self.wrong_type_error("headers", "a table of strings")),
        };
        headers.iter().map(pair).collect()
    }

    fn resolve_file_reference(&self, value: &str) -> String {
        match value.strip_prefix('@') {
            Some(path) => format!("@{}", self.to_absolute_path(path).display()),
            None => value.to_owned(),
        }
    }

    fn read_access_mode(&self, table: &Table) -> Result<Access> {
        match self.read_string_value(table, "access")?.as_deref() {
            None | Some("write") => Ok(Access::Write),
            Some("read") => Ok(Access::Read),
            Some(other) => Err(self.invalid_file_error(
                format!("`access` has the invalid value `{other}`"),
                "write \"read\" or \"write\"",
            )),
        }
    }

    fn protected_patterns(&self, table: &Table) -> Result<Vec<String>> {
        let Some(value) = table.get("protect") else {
            return Ok(Vec::new());
        };
        let wrong = || self.wrong_type_error("protect", "a list of strings");
        let globs = value.as_array().ok_or_else(wrong)?;
        globs
            .iter()
            .map(|glob| glob.as_str().map(str::to_owned).ok_or_else(wrong))
            .collect()
    }

    fn wrong_type_error(&self, key: &str, expected: &str) -> Error {
        self.invalid_file_error(
            format!("`{key}` must be {expected}"),
            "see `elysiactl config show --help`",
        )
    }

    fn invalid_file_error(&self, what: impl std::fmt::Display, hint: impl Into<String>) -> Error {
        Error::new(Kind::Usage, format!("`{}`: {what}", self.path.display())).with_hint(hint)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_text(text: &str, name: &str) -> Result<(Option<Profile>, Vec<String>)> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config.toml");
        std::fs::write(&path, text).unwrap();
        let environment = Environment::of([("HOME", "/home/me")]);
        load_profile_and_names(&path, name, &environment).map_err(|error| {
            let shown = format!("{}/", folder.path().display());
            Error::new(error.kind(), error.message().replace(&shown, ""))
                .with_hint(error.hint().unwrap_or(""))
        })
    }

    fn refused(text: &str) -> String {
        let error = read_text(text, "x").map(|_| ()).unwrap_err();
        assert_eq!(error.kind(), Kind::Usage);
        error.message().to_owned()
    }

    #[test]
    fn all_settings_of_a_profile_are_read() {
        let text = r#"
            [profile.prod]
            url = "https://prod.example.com"
            grpc_url = "https://prod.example.com:50051"
            api_key_file = "~/keys/prod"
            headers = { X-OpenAI-Api-Key = "@/keys/openai", X-Team = "blue" }
            ca_cert = "/etc/ca.pem"
            access = "read"
            protect = ["Prod*", "Users"]
            [profile.prod.hooks]
            on_failure = "mail me"
            timeout = "2m"
            [profile.dev]
            api_key_command = "pass dev"
        "#;
        let (profile, names) = read_text(text, "prod").unwrap();
        let profile = profile.unwrap();
        assert_eq!(names, ["dev", "prod"]);
        assert_eq!(profile.url.as_deref(), Some("https://prod.example.com"));
        assert_eq!(
            profile.api_key_file.as_deref(),
            Some(Path::new("/home/me/keys/prod"))
        );
        assert_eq!(
            profile.headers[0],
            ("X-OpenAI-Api-Key".into(), "@/keys/openai".into())
        );
        assert_eq!((profile.access, profile.protect.len()), (Access::Read, 2));
        let hooks = (profile.hooks.on_failure, profile.hooks.timeout);
        assert_eq!(
            hooks,
            (Some("mail me".into()), Some(Duration::from_secs(120)))
        );
        assert!(read_text(text, "none").unwrap().0.is_none());
    }

    #[test]
    fn errors_do_not_contain_values() {
        assert_eq!(
            refused("[profile.a]\nulr = \"x\""),
            "`config.toml`: unknown key `ulr` in profile `a` (line 2)"
        );
        assert_eq!(
            refused("[profile.a]\napi_key = \"secret\""),
            "`config.toml`: unknown key `api_key` in profile `a` (line 2)"
        );
        assert_eq!(
            refused("url = \"x\""),
            "`config.toml`: unknown key `url` (line 1)"
        );
        assert_eq!(
            refused("[profile.a]\nurl = 5"),
            "`config.toml`: `url` must be a string"
        );
        assert_eq!(
            refused("[profile.a]\nprotect = \"A\""),
            "`config.toml`: `protect` must be a list of strings"
        );
        assert_eq!(
            refused("[profile.a]\naccess = \"all\""),
            "`config.toml`: `access` has the invalid value `all`"
        );
        assert_eq!(
            refused("[profile.a.hooks]\non_fail = \"secret\""),
            "`config.toml`: unknown key `on_fail` in `hooks` (line 2)"
        );
        assert_eq!(
            refused("[profile.a]\n\nheaders = { X = secret }"),
            "`config.toml`: line 3 is not valid TOML"
        );
    }

    #[test]
    fn without_a_file_there_are_no_profiles() {
        let (profile, names) = load_profile_and_names(
            Path::new("/nonexistent/x.toml"),
            "a",
            &Environment::default(),
        )
        .unwrap();
        assert!(profile.is_none() && names.is_empty());
    }
}
