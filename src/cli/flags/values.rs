//! Parses values: durations, sizes, rates, lists, time-outs.
//!
//! An error message may end with `; hint: …`, which becomes the hint of the usage error.

use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroU32;
use std::path::Path;
use std::time::Duration;

use bytesize::ByteSize;
use jiff::Timestamp;

use crate::error::{Error, IoContext, Kind, Result};
use crate::model::matches_glob;
use crate::storage::read_small_text;

/// Separates a parser's message from its hint.
pub(super) const HINT_SEPARATOR: &str = "; hint: ";

/// A duration: `15m`, `90s`, `1h 30m`, and `0`.
pub fn duration(text: &str) -> Result<Duration, String> {
    if text.trim().starts_with('-') {
        return Err("a duration cannot be negative; hint: leave the minus sign out".to_owned());
    }
    humantime::parse_duration(text.trim()).map_err(|_| {
        "not a duration; hint: use a number with a unit, such as 90s, 15m, 26h or 7d".to_owned()
    })
}

/// A duration that limits a wait, where `0` waits forever.
pub(super) fn wait_limit(text: &str) -> Result<Duration, String> {
    duration(text).map_err(|message| format!("{message}; 0 has no limit"))
}

/// A duration above zero.
pub fn positive_duration(text: &str) -> Result<Duration, String> {
    match duration(text)? {
        Duration::ZERO => Err("the duration must be above 0; hint: give a longer one".to_owned()),
        time => Ok(time),
    }
}

/// A point in time: `2026-02-01`, `2026-02-01 10:30` (both in UTC), RFC 3339, or a duration before now.
pub(crate) fn parse_time_or_age(text: &str) -> Result<Timestamp, String> {
    let text = text.trim();
    let in_utc = || {
        // The parser would ignore the name of a time zone.
        let text = Some(text)
            .filter(|text| !text.contains('['))?
            .trim_end_matches(" UTC");
        let civil: jiff::civil::DateTime = text.parse().ok()?;
        jiff::tz::Offset::UTC.to_timestamp(civil).ok()
    };
    let ago = || Timestamp::now().checked_sub(duration(text).ok()?).ok();
    text.parse().ok().or_else(in_utc).or_else(ago).ok_or_else(|| {
        "not a time; hint: use a time in UTC such as \"2026-02-01 10:30\", one with an offset such as 2026-02-01T10:30+01:00, or an age such as 3d".to_owned()
    })
}

/// A number of bytes: `256MB` (10^6), `256MiB` (2^20), `4096`.
pub fn size(text: &str) -> Result<u64, String> {
    const TOO_MANY: u64 = 1_000_000_000_000_000_000;
    match text.trim().parse() {
        Ok(ByteSize(bytes @ 1..TOO_MANY)) => Ok(bytes),
        _ => Err("not a size; hint: use a number with a unit, such as 256MB or 1GiB".to_owned()),
    }
}

/// An address to listen on: `127.0.0.1:9187`, or a port on this machine only.
pub fn listen_address(text: &str) -> Result<SocketAddr, String> {
    let text = text.trim();
    let port = text.strip_prefix("localhost:").unwrap_or(text);
    if let Ok(port) = port.trim_start_matches(':').parse::<u16>() {
        return Ok((Ipv4Addr::LOCALHOST, port).into());
    }
    text.parse().map_err(|_| {
        "not an address; hint: use an IP address with a port, such as 127.0.0.1:9187".to_owned()
    })
}

/// A limit per second.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Rate {
    /// Objects per second: `500/s`.
    Objects(f64),
    /// Bytes per second: `20MB/s`.
    Bytes(f64),
}

/// A rate: `500/s` or `20MB/s`.
pub fn rate(text: &str) -> Result<Rate, String> {
    let wrong =
        || "not a rate; hint: use objects or bytes per second, such as 500/s or 20MB/s".to_owned();
    let amount = text.trim().strip_suffix("/s").ok_or_else(wrong)?;
    if let Ok(objects) = amount.parse::<f64>() {
        return if objects > 0.0 && objects.is_finite() {
            Ok(Rate::Objects(objects))
        } else {
            Err(wrong())
        };
    }
    size(amount)
        .map(|bytes| Rate::Bytes(bytes as f64))
        .map_err(|_| wrong())
}

/// The number of objects in a batch, at least one.
pub fn batch_size(text: &str) -> Result<NonZeroU32, String> {
    text.parse::<NonZeroU32>().map_err(|_| {
        "the batch size must be at least 1; hint: leave --batch-size out, and the size is chosen automatically".to_owned()
    })
}

/// A number, at least one.
pub fn at_least_one(text: &str) -> Result<NonZeroU32, String> {
    text.parse::<NonZeroU32>()
        .map_err(|_| "not a number of at least 1; hint: give a whole number, such as 3".to_owned())
}

/// How long to wait for a server that does not answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// How long to wait for a connection.
    pub connect: Duration,
    /// How long to wait for the next byte while reading.
    pub read: Duration,
    /// How long to wait for the next byte while writing.
    pub write: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        Timeouts {
            connect: Duration::from_secs(10),
            read: Duration::from_secs(30),
            write: Duration::from_secs(90),
        }
    }
}

/// Parses `60s` for reads and writes, or any part of `connect=5s,read=60s,write=2m`.
pub fn timeouts(text: &str) -> Result<Timeouts, String> {
    let mut timeouts = Timeouts::default();
    if !text.contains('=') {
        let both = positive_duration(text)?;
        return Ok(Timeouts {
            read: both,
            write: both,
            ..timeouts
        });
    }
    for part in text.split(',') {
        let (name, value) = part.split_once('=').unwrap_or((part, ""));
        let value = positive_duration(value)?;
        match name.trim() {
            "connect" => timeouts.connect = value,
            "read" => timeouts.read = value,
            "write" => timeouts.write = value,
            _ => {
                return Err(format!(
                    "unknown time-out `{name}`; hint: use connect=, read= or write="
                ));
            }
        }
    }
    Ok(timeouts)
}

/// Expands a list: splits it at commas, reads `@FILE` (one value per line, `#` starts a comment) and removes
/// duplicates. Globs are kept, because only the server knows what they match.
pub fn expand_list(values: &[String]) -> Result<Vec<String>> {
    let mut list: Vec<String> = Vec::new();
    for value in values {
        let found = match value.strip_prefix('@') {
            Some(file) => read_list_entries(Path::new(file))?,
            None => value
                .split(',')
                .map(|part| part.trim().to_owned())
                .collect(),
        };
        for one in found {
            if !one.is_empty() && !list.contains(&one) {
                list.push(one);
            }
        }
    }
    Ok(list)
}

/// Like [`expand_list`]. A list that turns out to be empty is refused: without names everything is selected.
pub fn expand_some(values: &[String], what: &str) -> Result<Vec<String>> {
    let list = expand_list(values)?;
    if list.is_empty() && !values.is_empty() {
        return Err(empty_list_error(what));
    }
    Ok(list)
}

/// The error for a list without entries. Its hint must not advise leaving the list out, because a command that deletes
/// would then delete everything.
pub(super) fn empty_list_error(what: &str) -> Error {
    Error::new(Kind::Usage, format!("the list of {what} is empty"))
        .with_hint("check the command or the variable that wrote the list")
}

/// Like [`expand_list`], for tenants. An empty list is refused, because without names all tenants are selected.
pub fn expand_tenants(values: &[String]) -> Result<Vec<String>> {
    expand_some(values, "--tenant")
}

/// Expands the names of archives: reads `@FILE`, and matches `*` and `?` in the last part of a path that does not
/// exist. The files are sorted by name. A glob without a match is an error.
pub fn expand_files(values: &[String]) -> Result<Vec<String>> {
    let mut files = Vec::new();
    for value in values {
        match value.strip_prefix('@') {
            Some(list) if !Path::new(value).exists() => {
                for line in read_list_entries(Path::new(list))? {
                    files.extend(matching_files(&line)?);
                }
            }
            _ => files.extend(matching_files(value)?),
        }
    }
    Ok(files)
}

fn read_list_entries(file: &Path) -> Result<Vec<String>> {
    let text = read_small_text(file)
        .doing(|| format!("cannot read the list `{}`", file.display()))
        .map_err(|error| error.with_kind(Kind::Usage))?;
    let lines = text
        .lines()
        .map(|line| line.split('#').next().unwrap_or("").trim());
    Ok(lines
        .filter(|line| !line.is_empty())
        .map(str::to_owned)
        .collect())
}

fn matching_files(pattern: &str) -> Result<Vec<String>> {
    if !pattern.contains(['*', '?']) || pattern.contains("://") || Path::new(pattern).exists() {
        return Ok(vec![pattern.to_owned()]);
    }
    let (folder, glob) = pattern
        .rsplit_once('/')
        .map_or((".", pattern), |(folder, glob)| (folder, glob));
    let entries = std::fs::read_dir(if folder.is_empty() { "/" } else { folder })
        .doing(|| format!("cannot list `{folder}`"))?;
    let mut found: Vec<String> = entries
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .filter(|name| !name.starts_with('.') && matches_glob(glob, name))
        .map(|name| pattern.strip_suffix(glob).unwrap_or("").to_owned() + &name)
        .collect();
    found.sort();
    if found.is_empty() {
        Err(Error::new(
            Kind::NotFound,
            format!("no file matches `{pattern}`"),
        ))
    } else {
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_need_a_unit_unless_zero() {
        assert_eq!(duration("0"), Ok(Duration::ZERO));
        assert_eq!(duration("15m"), Ok(Duration::from_secs(900)));
        assert_eq!(duration("1h 30m"), Ok(Duration::from_secs(5400)));
        for bad in ["", "15", "m", "-1s", "abc"] {
            assert!(duration(bad).is_err(), "{bad}");
        }
        assert!(positive_duration("0s").is_err());
    }

    #[test]
    fn sizes_accept_decimal_and_binary_units() {
        let cases = [
            ("4096", 4096),
            ("256MB", 256_000_000),
            ("256 mb", 256_000_000),
            ("1GiB", 1 << 30),
            ("1.5k", 1500),
            ("4.1MB", 4_100_000),
        ];
        for (text, bytes) in cases {
            assert_eq!(size(text), Ok(bytes), "{text}");
        }
        for bad in ["", "0", "MB", "-5MB", "12XB", "1e3", "9999999TB", "1.2.3"] {
            assert!(size(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn rates_are_in_objects_or_bytes() {
        assert_eq!(rate("500/s"), Ok(Rate::Objects(500.0)));
        assert_eq!(rate("20MB/s"), Ok(Rate::Bytes(20e6)));
        for bad in ["500", "0/s", "/s", "20MB", "-1/s", "inf/s", "NaN/s", "5/m"] {
            assert!(rate(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_timeout_applies_to_reads_and_writes_or_to_one_of_them() {
        let seconds = Duration::from_secs;
        let both = timeouts("60s").unwrap();
        assert_eq!(
            (both.connect, both.read, both.write),
            (seconds(10), seconds(60), seconds(60))
        );
        let named = timeouts("connect=5s,write=2m").unwrap();
        assert_eq!(
            (named.connect, named.read, named.write),
            (seconds(5), seconds(30), seconds(120))
        );
        for bad in ["0", "read=0", "reed=5s", "read", "read="] {
            assert!(timeouts(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn lists_accept_commas_files_and_repeated_flags() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("tenants");
        std::fs::write(&file, "c\n\n# all of these\nd # the last\nProd*\n").unwrap();
        let list =
            expand_list(&["a,b".into(), format!("@{}", file.display()), "a".into()]).unwrap();
        assert_eq!(list, ["a", "b", "c", "d", "Prod*"]);
        let missing = expand_list(&["@/nonexistent".into()]).unwrap_err();
        assert_eq!(missing.kind(), Kind::Usage);
        assert_eq!(
            missing.message(),
            "cannot read the list `/nonexistent`: no such file or directory"
        );
    }

    #[test]
    fn archives_may_be_named_by_a_glob() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["B.json", "A.json", ".C.json", "A.txt"] {
            std::fs::write(folder.path().join(name), "").unwrap();
        }
        let path = |name: &str| format!("{}/{name}", folder.path().display());
        assert_eq!(
            expand_files(&[path("*.json")]).unwrap(),
            [path("A.json"), path("B.json")]
        );
        assert_eq!(
            expand_files(&["s3://bucket/*".into(), "a,b".into()]).unwrap(),
            ["s3://bucket/*", "a,b"]
        );
        assert_eq!(
            expand_files(&[path("*.gz")]).unwrap_err().kind(),
            Kind::NotFound
        );
    }
}
