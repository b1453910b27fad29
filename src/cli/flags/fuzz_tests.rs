//! Fuzzes command lines, the values of flags, and the files with lists.

use std::ffi::OsString;

use clap::FromArgMatches as _;

use super::subset::ObjectArgs;
use super::{Cli, Environment, command, environment, values};
use crate::fuzz::{fuzz, of_text};

const VALUES: [&str; 7] = [
    "1h 30m",
    "2026-02-01 10:30",
    "2026-02-01T10:30+01:00",
    "1.5GiB",
    "20MB/s",
    "localhost:9187",
    "connect=5s,read=60s",
];

fn read_value(text: &str) -> bool {
    values::parse_time_or_age(text).is_ok()
        | values::size(text).is_ok()
        | values::rate(text).is_ok()
        | values::listen_address(text).is_ok()
        | values::timeouts(text).is_ok()
}

fuzz!(values_of_flags, VALUES, of_text(read_value));

/// Each with a variable in the first line.
const LINES: [&str; 4] = [
    "ELYSIACTL_WORKERS=4\ncol backup A -o b --partition 1/4 --run-id r --checkpoint c --header X-A=b",
    "ELYSIACTL_VERBOSE=2\ncol restore a --merge --vector-type f16 -- b",
    "ELYSIACTL_JSON=1\ncol copy A B --sync --max-deletes 10%",
    "\nbackups prune --from b --keep-within 3d",
];

/// Parses the words. Their lists are not expanded, because that would read the files that they name.
fn parser() -> impl FnMut(&str) -> bool {
    let command = command();
    move |text: &str| {
        let (variable, line) = text.split_once('\n').unwrap_or(("", text));
        let words = ["elysiactl"].into_iter().chain(line.split(' '));
        let variables = Environment::of(variable.split_once('='));
        let parsed = environment::parse_with_environment(
            &command,
            words.map(OsString::from).collect(),
            &variables,
        );
        parsed.is_ok_and(|parsed| Cli::from_arg_matches(&parsed.matches).is_ok())
    }
}

fuzz!(command_lines, LINES, of_text(parser()));

const LISTS: [&[u8]; 2] = [
    b"\xef\xbb\xbf# ids\r\n00000000-0000-0000-0000-000000000001 # the first\r\n",
    b"\xff\xfea\0\r\0b\0*\0",
];

fn reader_of_lists() -> impl FnMut(&[u8]) -> bool {
    let file = tempfile::NamedTempFile::new().unwrap();
    move |input: &[u8]| {
        std::fs::write(file.path(), input).unwrap();
        let mut args = ObjectArgs::default();
        args.ids.push(format!("@{}", file.path().display()));
        values::expand_tenants(&args.ids).is_ok() | args.expand_lists_and_check(None).is_ok()
    }
}

fuzz!(lists_in_files, LISTS, reader_of_lists());
