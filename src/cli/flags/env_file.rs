//! `--env-file`: variables from a file, for this run only.
//!
//! The program replaces itself with one that has these variables. So everything sees them, also proxies and the
//! credentials of object stores. A file named `.env` is read only if it is named here.

use std::ffi::{OsStr, OsString};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use super::Environment;
use crate::error::{Error, IoContext, Kind, Result};
use crate::model::Address;
use crate::storage::read_small_text;

const ENV_FILE_FLAG: &str = "--env-file";
const ENV_FILE_VARIABLE: &str = "ELYSIACTL_ENV_FILE";
const ELYSIA_CUSTOM_SERVER_VARIABLE: &str = "WEAVIATE_IS_CUSTOM";
const DIFY_ADDRESS_VARIABLE: &str = "WEAVIATE_ENDPOINT";

/// The variable that gives the restarted program the path of the env file, if the environment overrides the file's
/// server.
pub const OVERRIDDEN: &str = "ELYSIACTL_ENV_FILE_OVERRIDDEN";
/// The variable that gives the restarted program the absolute path of the env file, which a job records.
pub(crate) const USED_PATH_VARIABLE: &str = "ELYSIACTL_ENV_FILE_USED";
/// The variable that tells the restarted program which variables have the value of the env file, separated by spaces. The
/// file is not read again, because it may be a pipe.
const NAMES_VARIABLE: &str = "ELYSIACTL_ENV_FILE_NAMES";
/// The variable that tells the restarted program that the env file names a server in a variable that elysiactl does not
/// use. Its value is that variable's name, then the valid REST and gRPC addresses, separated by spaces.
pub(crate) const IGNORED_SERVER_VARIABLE: &str = "ELYSIACTL_ENV_FILE_UNFOLLOWED";
/// The variables with a server's address, in order of precedence.
pub const ADDRESSES: [&str; 3] = ["ELYSIACTL_URL", "WEAVIATE_URL", "WCD_URL"];
/// The prefixes of the variables that belong to one server.
const SERVER_VARIABLE_PREFIXES: [&str; 8] = [
    "WEAVIATE_",
    "WCD_",
    "ELYSIACTL_URL",
    "ELYSIACTL_GRPC_URL",
    "ELYSIACTL_API_KEY",
    "ELYSIACTL_TOKEN",
    "ELYSIACTL_HEADER",
    "ELYSIACTL_CLIENT_",
];

/// Runs the same command again with the variables of the file, if the words or the environment name one. Returns only
/// if there is none, or with an error.
pub fn apply(words: &[OsString], environment: &Environment) -> Result<()> {
    restart_with_env_file(words, environment, None)
}

/// Like [`apply`], and gives the new program one more `variable`.
pub(crate) fn restart_with_env_file(
    words: &[OsString],
    environment: &Environment,
    variable: Option<(&str, &str)>,
) -> Result<()> {
    let (typed, words) = extract_env_file_flag(words);
    let Some(path) = typed.or_else(|| environment.get(ENV_FILE_VARIABLE).map(PathBuf::from)) else {
        return Ok(());
    };

    let shown = path.display();
    let text = read_small_text(&path)
        .doing(|| format!("cannot read `{shown}`"))
        .map_err(|error| error.with_kind(Kind::Usage))?;
    // The line is not shown, because it may contain a secret.
    let mut variables = parse(&text).map_err(|line| {
        Error::new(
            Kind::Usage,
            format!("line {line} of `{shown}` is not NAME=VALUE"),
        )
        .with_hint("write one variable a line; the value may be in quotes")
    })?;

    if environment_overrides_file_server(&variables, environment) {
        // The environment wins, and the key in the file must not be sent there.
        variables.retain(|(name, _)| {
            !SERVER_VARIABLE_PREFIXES
                .iter()
                .any(|start| name.starts_with(start))
        });
        variables.push((OVERRIDDEN.to_owned(), shown.to_string()));
    }
    variables.extend(
        ignored_server_variable_value(&variables)
            .map(|it| (IGNORED_SERVER_VARIABLE.to_owned(), it)),
    );

    let is_new = |name: &str| std::env::var_os(name).is_none_or(|value| value.is_empty());
    let is_in_force =
        |(name, value): &&(String, String)| environment.get(name).is_none_or(|it| it == value);
    let in_force = variables.iter().filter(is_in_force);
    let names = Vec::from_iter(in_force.map(|(name, _)| name.as_str())).join(" ");
    let mut words = words.into_iter();
    let doing = || "cannot start elysiactl again with the variables of --env-file".to_owned();
    let program = std::env::current_exe().doing(doing)?;
    let failed = Command::new(program)
        .arg0(words.next().unwrap_or_default())
        .args(words)
        .env_remove(ENV_FILE_VARIABLE)
        .env(USED_PATH_VARIABLE, std::path::absolute(&path).doing(doing)?)
        .envs(variables.into_iter().filter(|(name, _)| is_new(name)))
        .env(NAMES_VARIABLE, names)
        .envs(variable)
        .exec();
    Err(failed).doing(doing)
}

/// The value of the variable `name` as the shell has set it. `None` if it is unset, or if the file of `--env-file`
/// gives it the same value.
pub(crate) fn variable_from_shell<'a>(environment: &'a Environment, name: &str) -> Option<&'a str> {
    let value = environment.get(name)?;
    // A hook inherits the names without the path, and may set its own values.
    let is_in_file = environment.get(USED_PATH_VARIABLE).is_some()
        && environment
            .get(NAMES_VARIABLE)
            .is_some_and(|names| names.split(' ').any(|it| it == name));
    (!is_in_file).then_some(value)
}

/// True if the file has an address, and another one in the environment takes precedence.
fn environment_overrides_file_server(
    variables: &[(String, String)],
    environment: &Environment,
) -> bool {
    let file = Environment::of(variables.iter().map(|(name, value)| (&**name, &**value)));
    let own = ADDRESSES.iter().find_map(|name| file.get(name));
    let used = ADDRESSES
        .iter()
        .find_map(|name| environment.get(name).or(file.get(name)));
    own.zip(used)
        .is_some_and(|(own, used)| own.trim_end_matches('/') != used.trim_end_matches('/'))
}

/// The value of [`IGNORED_SERVER_VARIABLE`] for a file with Dify's settings, or with those of Elysia for a
/// custom connection.
fn ignored_server_variable_value(variables: &[(String, String)]) -> Option<String> {
    let file = Environment::of(variables.iter().map(|(name, value)| (&**name, &**value)));
    let is_true = |name: &str| {
        file.get(name)
            .is_some_and(|it| it.eq_ignore_ascii_case("true"))
    };
    let of_elysia = |protocol: &str, usual_port| {
        let scheme = if is_true(&format!("CUSTOM_{protocol}_SECURE")) {
            "https"
        } else {
            "http"
        };
        let host = file.get(&format!("CUSTOM_{protocol}_HOST"))?;
        let port = file
            .get(&format!("CUSTOM_{protocol}_PORT"))
            .unwrap_or(usual_port);
        Some(format!("{scheme}://{host}:{port}"))
    };
    let of_dify = |name: &str| {
        let value = file.get(name)?;
        let scheme = if value.contains("://") { "" } else { "http://" };
        Some(format!("{scheme}{value}"))
    };
    let (name, addresses) = if is_true(ELYSIA_CUSTOM_SERVER_VARIABLE) {
        (
            ELYSIA_CUSTOM_SERVER_VARIABLE,
            [of_elysia("HTTP", "8080"), of_elysia("GRPC", "50051")],
        )
    } else {
        let rest = of_dify(DIFY_ADDRESS_VARIABLE)?;
        (
            DIFY_ADDRESS_VARIABLE,
            [Some(rest), of_dify("WEAVIATE_GRPC_ENDPOINT")],
        )
    };
    let valid = addresses
        .into_iter()
        .map_while(|it| Address::parse(&it?).ok());
    Some(valid.fold(name.to_owned(), |all, it| format!("{all} {it}")))
}

/// Takes `--env-file` out of the arguments, and returns its path and the other arguments. After `--` everything is a
/// name.
fn extract_env_file_flag(words: &[OsString]) -> (Option<PathBuf>, Vec<OsString>) {
    let mut path = None;
    let mut rest = Vec::new();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        let value = word
            .to_str()
            .and_then(|word| word.strip_prefix(ENV_FILE_FLAG));
        match value {
            Some("") => match words.next() {
                Some(value) => path = Some(PathBuf::from(value)),
                // The parser reports the missing value.
                None => rest.push(word.clone()),
            },
            Some(value) if value.starts_with('=') => path = Some(PathBuf::from(&value[1..])),
            _ => rest.push(word.clone()),
        }
        if word == OsStr::new("--") {
            break;
        }
    }
    rest.extend(words.cloned());
    (path, rest)
}

/// The variables in the text, or the number of the first wrong line. Values are taken as they are: no variable in them
/// is expanded, because a key may contain `$`.
fn parse(text: &str) -> std::result::Result<Vec<(String, String)>, usize> {
    let mut variables = Vec::new();
    for (number, line) in text.lines().enumerate() {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let line = line.strip_prefix("export ").unwrap_or(line);
        let (name, value) = line.split_once('=').ok_or(number + 1)?;
        let name = name.trim();
        let is_part = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
        if name.is_empty() || !name.chars().all(is_part) || value.contains('\0') {
            return Err(number + 1);
        }
        variables.push((name.to_owned(), unquoted_value(value).to_owned()));
    }
    Ok(variables)
}

/// The value without its quotes and without a comment, which starts with a `#` after a blank or a closing quote.
fn unquoted_value(text: &str) -> &str {
    let value = text.trim();
    let inner = |quote: char| {
        let rest = value.strip_prefix(quote)?;
        let is_last = |end: &usize| {
            matches!(
                rest[end + 1..].trim_start().chars().next(),
                None | Some('#')
            )
        };
        let end = rest
            .match_indices(quote)
            .map(|(end, _)| end)
            .find(is_last)?;
        Some(&rest[..end])
    };
    let comment = [" #", "\t#"]
        .iter()
        .filter_map(|start| text.find(start))
        .min();
    inner('"')
        .or_else(|| inner('\''))
        .unwrap_or(text[..comment.unwrap_or(text.len())].trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_address_that_is_used_can_conflict_with_the_file() {
        for (file, shell, conflicts) in [
            ("WEAVIATE_URL=b", &[("WCD_URL", "a")][..], false),
            (
                "WEAVIATE_URL=b",
                &[("WEAVIATE_URL", "a"), ("WCD_URL", "b")],
                true,
            ),
            (
                "WEAVIATE_URL=a/\nWCD_URL=b",
                &[("WEAVIATE_URL", "a")],
                false,
            ),
            ("WCD_URL=b", &[("WEAVIATE_URL", "a")], true),
            ("WEAVIATE_API_KEY=k", &[("WEAVIATE_URL", "a")], false),
        ] {
            let found = environment_overrides_file_server(
                &parse(file).unwrap(),
                &Environment::of(shell.iter().copied()),
            );
            assert_eq!(found, conflicts, "{file} {shell:?}");
        }
    }

    #[test]
    fn the_servers_of_dify_and_elysia_are_recognised() {
        let custom =
            "CUSTOM_HTTP_HOST=db\nCUSTOM_HTTP_SECURE=True\nCUSTOM_GRPC_HOST=g\nCUSTOM_GRPC_PORT=9";
        for (file, expected) in [
            (
                &*format!("WEAVIATE_IS_CUSTOM=True\n{custom}"),
                Some("WEAVIATE_IS_CUSTOM https://db:8080 http://g:9"),
            ),
            (&*format!("WEAVIATE_IS_CUSTOM=False\n{custom}"), None),
            ("WEAVIATE_IS_CUSTOM=true", Some("WEAVIATE_IS_CUSTOM")),
            (
                "WEAVIATE_ENDPOINT=db:1\nWEAVIATE_GRPC_ENDPOINT=grpc://db:2",
                Some("WEAVIATE_ENDPOINT http://db:1 http://db:2"),
            ),
            (
                "WEAVIATE_ENDPOINT=http://me:secret@db\nWEAVIATE_GRPC_ENDPOINT=db:2",
                Some("WEAVIATE_ENDPOINT"),
            ),
            ("WEAVIATE_ENDPOINT=", None),
        ] {
            let found = ignored_server_variable_value(&parse(file).unwrap());
            assert_eq!(found.as_deref(), expected, "{file}");
        }
    }

    #[test]
    fn comments_quotes_and_windows_files_are_understood_and_nothing_is_expanded() {
        let text = "# a comment\r\n\r\nexport A = \"x y\"\r\nB='$A'\r\nC=a#b=c\r\nD=\r\nE=\"\r\n";
        let found = parse(text).unwrap();
        let found: Vec<(&str, &str)> = found.iter().map(|(a, b)| (&**a, &**b)).collect();
        let expected = [
            ("A", "x y"),
            ("B", "$A"),
            ("C", "a#b=c"),
            ("D", ""),
            ("E", "\""),
        ];
        assert_eq!(found, expected);
        for (text, line) in [("A=1\ns3cret", 2), ("=x", 1), ("A B=x", 1)] {
            assert_eq!(parse(text), Err(line));
        }
    }

    #[test]
    fn the_flag_is_found_and_removed() {
        let split = |text: &str| {
            let words: Vec<OsString> = text.split(' ').map(OsString::from).collect();
            let (path, rest) = extract_env_file_flag(&words);
            let rest: Vec<String> = rest
                .iter()
                .map(|word| word.to_string_lossy().into())
                .collect();
            (path.map(|path| path.display().to_string()), rest.join(" "))
        };
        let found = |path: &str, rest: &str| (Some(path.to_owned()), rest.to_owned());
        assert_eq!(split("e --env-file .env col ls"), found(".env", "e col ls"));
        assert_eq!(split("e col ls --env-file=a=b"), found("a=b", "e col ls"));
        let none = |rest: &str| (None, rest.to_owned());
        assert_eq!(
            split("e col ls -- --env-file x"),
            none("e col ls -- --env-file x")
        );
        assert_eq!(split("e col ls --env-file"), none("e col ls --env-file"));
    }

    /// No variable may have what the environment of a process cannot hold.
    fn read_variables(input: &[u8]) -> bool {
        let Some(Ok(variables)) = crate::storage::decode_text(input).map(|text| parse(&text))
        else {
            return false;
        };
        for (name, value) in &variables {
            assert!(!name.is_empty() && !name.contains(['=', '\0']) && !value.contains('\0'));
        }
        !environment_overrides_file_server(&variables, &Environment::default())
    }

    crate::fuzz::fuzz!(
        files_of_variables,
        ["# a comment\r\nexport WEAVIATE_URL = \"a #b\" # c\nB='$A'\nC=a#b=c\t# d\n"],
        read_variables
    );
}
