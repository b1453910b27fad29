//! Explains a flag that is refused because it needs another one. clap names only the flag that is missing.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgMatches, Command};

use super::hint_for_missing_argument;
use crate::error::{Error, Kind};

/// The error for the first flag among the `words` that needs a flag which they lack; `None` if there is no such flag.
pub(super) fn missing_prerequisite_flag_error(
    command: &Command,
    words: &[OsString],
) -> Option<Error> {
    let mut command = command.clone();
    let parsed = command.try_get_matches_from_mut(words);
    let mut missing = missing_arguments(&parsed);
    missing.retain(|it| it.starts_with("--") || it.starts_with("<--"));
    if missing.is_empty() || hint_for_missing_argument(&parsed.err()?).is_some() {
        return None;
    }
    // clap does not tell what a flag requires, so the words are added one by one until the need arises.
    (1..=words.len()).find_map(|count| {
        let start = &words[..count];
        let mut needed = missing_arguments(&command.try_get_matches_from_mut(start));
        needed.retain(|it| missing.contains(it));
        if needed.is_empty() {
            return None;
        }
        let mut typed = start.iter().map(|it| it.to_string_lossy());
        let last_flag = typed.rfind(|it| it.starts_with("--"))?;
        let flag = last_flag.split('=').next()?;
        let needed = needed.join(" and ");
        let error = Error::new(Kind::Usage, format!("{flag} needs {needed}"));
        Some(error.with_hint(format!("add {needed}, if that is what you want")))
    })
}

/// The required arguments that a command line lacks, as clap displays them.
pub(super) fn missing_arguments(parsed: &Result<ArgMatches, clap::Error>) -> Vec<String> {
    let error = parsed
        .as_ref()
        .err()
        .filter(|it| it.kind() == ErrorKind::MissingRequiredArgument);
    match error.and_then(|it| it.get(ContextKind::InvalidArg)) {
        Some(ContextValue::Strings(all)) => all.clone(),
        _ => Vec::new(),
    }
}
