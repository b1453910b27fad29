//! Keys and header values: where they are stored, and how they are read when needed.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use secrecy::{ExposeSecret, SecretString};

use crate::error::{Error, IoContext, Kind, Result};
use crate::storage::{decode_text, read_small};
use crate::weaviate::{usable_header_value, usable_key};

/// Where the key or token for the `Authorization` header comes from.
#[derive(Clone, Debug)]
pub enum Credential {
    /// An API key in a file.
    KeyFile(PathBuf),
    /// A token (OIDC) in a file.
    TokenFile(PathBuf),
    /// A command that prints the key, run with `sh -c`. The command itself may contain a secret.
    Command(SecretString),
    /// The key itself, from the environment or from weaviate-cli.
    Key(SecretString),
}

impl Credential {
    /// Reads the key. A file may have changed since then, so read it again after a 401.
    pub fn read(&self) -> Result<SecretString> {
        match self {
            Credential::KeyFile(path) => read_key(path, "API key"),
            Credential::TokenFile(path) => read_key(path, "token"),
            Credential::Command(command) => secret_from_command(command.expose_secret()),
            Credential::Key(key) => usable_key(key.expose_secret().as_bytes(), "the API key"),
        }
    }

    /// The file to read again after a 401.
    pub fn file(&self) -> Option<&Path> {
        match self {
            Credential::KeyFile(path) | Credential::TokenFile(path) => Some(path),
            Credential::Command(_) | Credential::Key(_) => None,
        }
    }
}

/// A header for every request.
#[derive(Clone, Debug)]
pub struct Header {
    /// The name of the header.
    pub name: String,
    /// The value of the header, or `@` and the file with the value.
    pub value: SecretString,
}

impl Header {
    /// Creates a header after checking its name and, if it is known, its value. Errors never contain the value.
    pub fn new(name: &str, value: &str) -> Result<Self> {
        let is_token =
            |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
        if name.is_empty() || !name.bytes().all(is_token) {
            return Err(Error::new(Kind::Usage, "a header has no valid name")
                .with_hint("write --header 'X-Name=@FILE'"));
        }
        if name.eq_ignore_ascii_case("authorization") {
            return Err(Error::new(
                Kind::Usage,
                "the header `Authorization` cannot be set with --header",
            )
            .with_hint("pass --api-key-file or --token-file"));
        }
        Ok(Header {
            name: name.to_owned(),
            value: if value.starts_with('@') {
                SecretString::from(value)
            } else {
                usable_header_value(value.as_bytes(), &header_value_label(name))?
            },
        })
    }

    /// Parses `NAME=VALUE` or `NAME=@FILE`.
    pub fn parse(typed: &SecretString) -> Result<Self> {
        let typed = typed.expose_secret();
        let (name, value) = typed.split_once('=').unwrap_or(("", ""));
        Header::new(name.trim(), value)
    }

    /// The file with the value, if it is in a file.
    pub fn file(&self) -> Option<PathBuf> {
        self.value
            .expose_secret()
            .strip_prefix('@')
            .map(PathBuf::from)
    }

    /// The value. If it is in a file, the file is read now.
    pub fn read(&self) -> Result<SecretString> {
        match self.value.expose_secret().strip_prefix('@') {
            Some(path) => {
                let bytes = read_secret_without_comments(
                    Path::new(path),
                    &format!("header `{}`", self.name),
                )?;
                let what = format!("{} in `{path}`", header_value_label(&self.name));
                usable_header_value(&bytes, &what)
            }
            None => Ok(self.value.clone()),
        }
    }
}

fn header_value_label(name: &str) -> String {
    format!("the value of header `{name}`")
}

fn read_key(path: &Path, what: &str) -> Result<SecretString> {
    // A key is sent in a header, which has no blanks at its ends.
    usable_key(
        read_secret_without_comments(path, what)?.trim_ascii(),
        &format!("the {what} in `{}`", path.display()),
    )
}

/// The secret in a file, without the empty lines and comments around it.
fn read_secret_without_comments(path: &Path, what: &str) -> Result<Vec<u8>> {
    let without_others = |bytes: Vec<u8>| {
        let Some(text) = decode_text(&bytes) else {
            return bytes;
        };
        let mut lines: Vec<&str> = text.lines().filter(|it| !it.trim().is_empty()).collect();
        // A secret that is alone in its file may start with `#`.
        if lines.len() > 1 {
            lines.retain(|line| !line.starts_with('#'));
        }
        lines.join("\n").into_bytes()
    };
    read_small(path)
        .map(without_others)
        .doing(|| format!("cannot read the {what} from `{}`", path.display()))
        .map_err(|error| error.with_kind(Kind::Usage))
}

fn secret_from_command(command: &str) -> Result<SecretString> {
    // The command uses the terminal of this program, because it may ask for a passphrase.
    let output = Command::new("sh")
        .args(["-c", command])
        .stderr(Stdio::inherit())
        .stdin(Stdio::inherit())
        .output()
        .doing(|| "cannot run `api_key_command`".to_owned())?;
    if !output.status.success() {
        return Err(Error::new(
            Kind::Usage,
            format!("`api_key_command` failed: {}", output.status),
        )
        .with_hint("run the command by hand to see why"));
    }
    match output.stdout.trim_ascii() {
        [] => Err(Error::new(Kind::Usage, "`api_key_command` printed nothing")),
        _ => usable_key(&output.stdout, "the output of `api_key_command`"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_file_is_read_again_each_time() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let credential = Credential::KeyFile(file.path().to_owned());
        for key in ["first", "second"] {
            std::fs::write(file.path(), format!("{key}\n")).unwrap();
            assert_eq!(credential.read().unwrap().expose_secret(), key);
        }
        std::fs::write(file.path(), "\n").unwrap();
        assert_eq!(credential.read().unwrap_err().kind(), Kind::Usage);
        let missing = Credential::KeyFile("/nonexistent/key".into())
            .read()
            .unwrap_err();
        assert_eq!(
            missing.message(),
            "cannot read the API key from `/nonexistent/key`: no such file or directory"
        );
    }

    #[test]
    fn a_command_prints_the_key_or_fails() {
        let read = |command: &str| Credential::Command(command.into()).read();
        assert_eq!(read("echo s3cret").unwrap().expose_secret(), "s3cret");
        assert_eq!(
            read("true").unwrap_err().message(),
            "`api_key_command` printed nothing"
        );
        assert_eq!(
            read("exit 3").unwrap_err().message(),
            "`api_key_command` failed: exit status: 3"
        );
    }

    #[test]
    fn a_header_is_checked_and_never_shown() {
        let parse = |text: &str| Header::parse(&SecretString::from(text));
        let header = parse("X-Key=a=b").unwrap();
        assert_eq!(
            (header.name.as_str(), header.read().unwrap().expose_secret()),
            ("X-Key", "a=b")
        );
        assert!(!format!("{header:?}").contains("a=b"));
        for bad in [
            "secret",
            "=secret",
            "X Y=secret",
            "X=sec\nret",
            "X= secret",
            "X=\"secret\"",
            "X=Bearer secret",
            "authorization=Bearer secret",
        ] {
            let error = parse(bad).unwrap_err();
            assert!(!format!("{error:?}").contains("secret"), "{error:?}");
        }
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "from file\n").unwrap();
        let header = parse(&format!("X-Key=@{}", file.path().display())).unwrap();
        assert_eq!(header.read().unwrap().expose_secret(), "from file");
    }
}
