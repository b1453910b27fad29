//! Parses the location of archives that a user typed. No other module does this.
//!
//! A location is a path, `file:` with a path, or the URL of an object store. Other URLs are refused, because a folder
//! with such a name is never what the user meant. The URL of an object store is kept as a path that starts with its
//! scheme. So all locations can be compared, stored and printed in the same way; [`open`] distinguishes them again.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::append_only::AppendOnlyGuard;
use super::remote::RemoteStorage;
use super::remote::address::BucketAddress;
use super::remote::service::ObjectStoreProvider;
use super::revisions::RevisionPruner;
use super::{Local, Storage};
use crate::error::{Error, Kind, Result};
use crate::retry::{Policy, short_limit};
use crate::sync::Mutex;

/// The URL schemes that are recognised even without `//`, as in `s3:bucket`.
const SCHEMES_RECOGNISED_WITHOUT_SLASHES: [&str; 12] = [
    "s3", "gs", "gcs", "az", "azure", "abfs", "abfss", "b2", "http", "https", "ftp", "sftp",
];

/// Extensions of archives that are a single file. The name of a folder archive has none of them.
const SINGLE_FILE_ARCHIVE_EXTENSIONS: [&str; 8] = [
    ".json", ".jsonl", ".ndjson", ".gz", ".zst", ".lz4", ".parquet", ".csv",
];

/// The location of an archive, or of the folder for new archives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Destination {
    typed: String,
    path: PathBuf,
}

impl Destination {
    /// Parses what the user typed. Does not access the disk.
    pub fn parse(typed: &str) -> Result<Self> {
        let path = match typed.strip_prefix("file:") {
            Some(rest) => strip_local_host(rest).ok_or_else(|| {
                invalid_location_error(typed, "names another host", "write `file:` and a path")
            })?,
            None => typed,
        };

        if path.is_empty() {
            return Err(invalid_location_error(
                typed,
                "is empty",
                "write a path, such as `./backups`",
            ));
        }
        if path == "-" {
            return Err(invalid_location_error(
                typed,
                "is standard input or output, which only `col backup -o -` and `col restore -` support",
                "write a path; `./-` is a file or folder of that name",
            ));
        }
        if path.starts_with('~') {
            return Err(invalid_location_error(
                typed,
                "begins with `~`, which the shell did not replace",
                "write `$HOME` or the path in full; `./~` is a file or folder of that name",
            ));
        }
        if path.starts_with(char::is_whitespace)
            && let Some(scheme) = url_scheme_prefix(path.trim_start())
        {
            let message = format!("there is white space before `{scheme}`");
            return Err(usage_error(message)
                .with_hint("remove it; otherwise the address would name a local folder"));
        }

        if let Some(address) = parse_store_url(typed) {
            return Ok(Destination {
                typed: typed.to_owned(),
                path: PathBuf::from(address?.to_string()),
            });
        }
        if let Some(scheme) = url_scheme_prefix(path) {
            return Err(usage_error(format!("archives at `{scheme}` are not supported"))
            .with_hint(format!(
                "write a path, or an address such as `s3://bucket/backups`; `./{scheme}` is a file or folder of that name"
            )));
        }

        Ok(Destination {
            typed: typed.to_owned(),
            path: PathBuf::from(path),
        })
    }

    /// The path; for an object store, its URL as a path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// True if the location is in an object store, not on a local disk.
    pub fn is_remote(&self) -> bool {
        is_remote(&self.path)
    }

    /// Returns the location as the path of a folder for new archives. Fails if it ends with the extension of a file,
    /// such as `.json`, without a slash after it.
    pub fn into_folder(self) -> Result<PathBuf> {
        let lower = self.typed.to_ascii_lowercase();
        match SINGLE_FILE_ARCHIVE_EXTENSIONS
            .iter()
            .find(|end| lower.ends_with(**end))
        {
            Some(end) => Err(invalid_location_error(
                &self.typed,
                &format!("ends in `{end}`, but must be a folder"),
                &format!(
                    "pass the folder without a file name, or `{}/` if the folder has this name",
                    self.typed
                ),
            )),
            None => Ok(self.path),
        }
    }
}

/// True if the location is an object store.
pub fn is_remote(place: &Path) -> bool {
    place
        .to_str()
        .is_some_and(|text| parse_store_url(text).is_some())
}

/// Opens the storage at a location that [`Destination::parse`] returned. Requests to an object store are retried as
/// `policy` says.
pub fn open(place: &Path, policy: &Policy) -> Result<Arc<dyn Storage>> {
    open_with_write_options(place, policy, StorageWriteOptions::default())
}

/// Opens the storage at a location like [`open`]. In a local folder, new files and folders are readable by their group.
pub fn open_for_group(place: &Path, policy: &Policy) -> Result<Arc<dyn Storage>> {
    let writing = StorageWriteOptions {
        is_group_readable: true,
        is_append_only: false,
    };
    open_with_write_options(place, policy, writing)
}

/// The options for writing to a destination: whether the group may read new files, and whether it is append-only.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StorageWriteOptions {
    pub is_group_readable: bool,
    pub is_append_only: bool,
}

/// Opens the storage at a location like [`open`], with the group access and append-only mode of `writing`.
pub(crate) fn open_with_write_options(
    place: &Path,
    policy: &Policy,
    writing: StorageWriteOptions,
) -> Result<Arc<dyn Storage>> {
    OpenStorageCache::default().open(place, policy, writing)
}

/// Caches the storages that one command has opened, so that its jobs share the connections and what is known about each
/// location.
#[derive(Default)]
pub(crate) struct OpenStorageCache {
    folders: Mutex<BTreeMap<PathBuf, Local>>,
    buckets: Mutex<BTreeMap<PathBuf, RemoteStorage>>,
}

impl OpenStorageCache {
    /// Opens the storage at `place` like [`open_with_write_options`], and reuses the connections of earlier jobs.
    pub fn open(
        &self,
        place: &Path,
        policy: &Policy,
        writing: StorageWriteOptions,
    ) -> Result<Arc<dyn Storage>> {
        let bare = self.open_without_append_only_guard(place, policy, writing.is_group_readable)?;
        Ok(Arc::new(AppendOnlyGuard::new(bare, writing.is_append_only)))
    }

    fn open_without_append_only_guard(
        &self,
        place: &Path,
        policy: &Policy,
        is_group_readable: bool,
    ) -> Result<Arc<dyn Storage>> {
        let Some(address) = place.to_str().and_then(parse_store_url) else {
            let mut folders = self.folders.lock();
            let local = folders
                .entry(place.to_owned())
                .or_insert_with(|| Local::at(place))
                .clone();
            return Ok(Arc::new(if is_group_readable {
                local.readable_by_group()
            } else {
                local
            }));
        };
        let mut buckets = self.buckets.lock();
        let remote = match buckets
            .get(place)
            .and_then(|it| it.reuse_connections_if_recent(policy))
        {
            Some(remote) => remote,
            None => RemoteStorage::open(&address?, policy)?,
        };
        buckets.insert(place.to_owned(), remote.clone());
        Ok(Arc::new(remote))
    }
}

/// Opens the superseded revisions of the hidden files at a location, so that a prune can delete them.
pub(crate) fn open_revision_pruner(place: &Path, policy: &Policy) -> Result<RevisionPruner> {
    open_without_append_only_guard(place, policy, false).map(RevisionPruner)
}

/// Opens the storage at a location without the append-only wrapper, so that revisions appear as plain objects.
pub(crate) fn open_without_append_only_guard(
    place: &Path,
    policy: &Policy,
    is_group_readable: bool,
) -> Result<Arc<dyn Storage>> {
    OpenStorageCache::default().open_without_append_only_guard(place, policy, is_group_readable)
}

/// A retry policy with a short time limit, for requests that no job depends on. It reports no outage, and ignores
/// signals.
pub fn hurried() -> Policy {
    Policy {
        patience: short_limit(30),
        ..Policy::default()
    }
}

/// Parses the URL of a supported object store; `None` if the text is not one.
fn parse_store_url(text: &str) -> Option<Result<BucketAddress>> {
    let (scheme, rest) = text.split_once("://")?;
    let service = ObjectStoreProvider::of_scheme(&scheme.to_ascii_lowercase())?;
    let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    let prefix = prefix.trim_end_matches('/');
    let is_key = |part: &str| !matches!(part, "" | "." | "..") && !part.contains(['?', '#']);
    let is_sound = !bucket.is_empty()
        && bucket.chars().all(is_plain)
        && (prefix.is_empty() || prefix.split('/').all(is_key));
    Some(if is_sound {
        Ok(BucketAddress {
            service,
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
        })
    } else {
        // The invalid part may be a key or a password, so the message does not repeat it.
        Err(usage_error(format!(
            "this is not an address of the form `{scheme}://bucket/folder`"
        ))
        .with_hint(format!(
            "name the bucket and a folder in it; credentials come from the environment, such as {}",
            service.credential_variable_names()
        )))
    })
}

/// Removes an empty host or `localhost`: `//localhost/path` and `///path` become `/path`.
fn strip_local_host(rest: &str) -> Option<&str> {
    match rest.strip_prefix("//") {
        None => Some(rest),
        Some(rest) if rest.starts_with('/') => Some(rest),
        Some(rest) => rest
            .strip_prefix("localhost")
            .filter(|path| path.starts_with('/')),
    }
}

/// Returns the scheme of a URL with its colon and slashes, such as `ftp://`; `None` if `path` is not a URL. The rest is
/// left out, because it may contain a secret.
fn url_scheme_prefix(path: &str) -> Option<String> {
    let (scheme, rest) = path.split_once(':')?;
    let is_letter = |letter: char| letter.is_ascii_alphanumeric() || "+-.".contains(letter);
    let is_word = scheme.starts_with(|first: char| first.is_ascii_alphabetic())
        && scheme.chars().all(is_letter);
    let is_known =
        SCHEMES_RECOGNISED_WITHOUT_SLASHES.contains(&scheme.to_ascii_lowercase().as_str());
    match (is_word, rest.starts_with("//"), is_known) {
        (true, true, _) => Some(format!("{scheme}://")),
        (true, false, true) => Some(format!("{scheme}:")),
        _ => None,
    }
}

fn invalid_location_error(typed: &str, why: &str, hint: &str) -> Error {
    usage_error(format!("`{typed}` {why}")).with_hint(hint)
}

fn usage_error(message: String) -> Error {
    Error::new(Kind::Usage, message).with_kept("nothing was changed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_and_file_urls_are_paths() {
        for (typed, path) in [
            ("./backups", "./backups"),
            ("backups", "backups"),
            ("/srv/a b", "/srv/a b"),
            ("file:out", "out"),
            ("file:/srv/out", "/srv/out"),
            ("file:///srv/out", "/srv/out"),
            ("file://localhost/srv/out", "/srv/out"),
            ("./s3:", "./s3:"),
            ("./-", "./-"),
            ("./~", "./~"),
            ("out/at 10:30", "out/at 10:30"),
            ("Article:2026", "Article:2026"),
        ] {
            let parsed = Destination::parse(typed).unwrap();
            assert_eq!(parsed.into_folder().unwrap(), Path::new(path), "{typed}");
        }
    }

    #[test]
    fn unsupported_schemes_are_refused_without_repeating_keys() {
        for (typed, scheme) in [
            ("s3:bucket", "s3:"),
            ("s3:", "s3:"),
            ("gcs://b", "gcs://"),
            ("http://h/x?key=s3cret", "http://"),
            ("https://me:s3cret@h", "https://"),
            ("sftp:me@h", "sftp:"),
            ("x+y://b", "x+y://"),
            ("file:s3://bucket", "s3://"),
        ] {
            let error = Destination::parse(typed).unwrap_err();
            let message = format!("archives at `{scheme}` are not supported");
            assert_eq!(
                (error.message(), error.kind()),
                (message.as_str(), Kind::Usage)
            );
            assert!(!format!("{error} {:?}", error.hint()).contains("s3cret"));
        }
    }

    #[test]
    fn a_url_after_white_space_is_not_taken_for_a_folder() {
        for typed in [" s3://bucket/a", "\tgs://bucket", "\u{a0}az://box"] {
            let error = Destination::parse(typed).unwrap_err();
            assert!(error.message().contains("white space"), "{error}");
        }
        assert!(Destination::parse(" backups").is_ok());
    }

    #[test]
    fn urls_of_object_stores_are_normalised() {
        for (typed, place) in [
            ("s3://bucket", "s3://bucket"),
            ("S3://bucket/", "s3://bucket"),
            ("gs://my-bucket/a/b/", "gs://my-bucket/a/b"),
            ("az://box/a b", "az://box/a b"),
        ] {
            let parsed = Destination::parse(typed).unwrap();
            assert!(parsed.is_remote(), "{typed}");
            assert_eq!(parsed.into_folder().unwrap().to_str(), Some(place));
        }
        assert!(!Destination::parse("./s3://bucket").unwrap().is_remote());
    }

    #[test]
    fn a_url_that_may_contain_a_key_is_refused_and_not_repeated() {
        for typed in [
            "s3://",
            "s3:///a",
            "s3://me:s3cret@bucket/a",
            "s3://bucket/a?key=s3cret",
            "gs://bucket//a",
            "az://bucket/../a",
        ] {
            let error = Destination::parse(typed).unwrap_err();
            assert_eq!(error.kind(), Kind::Usage, "{typed}");
            assert!(!format!("{error} {:?}", error.hint()).contains("s3cret"));
        }
    }

    #[test]
    fn invalid_locations_are_refused_with_a_reason() {
        for (typed, why) in [
            ("", "is empty"),
            ("file:", "is empty"),
            ("-", "standard input or output"),
            ("~", "did not replace"),
            ("~/backups", "did not replace"),
            ("~me/backups", "did not replace"),
            ("file:~/backups", "did not replace"),
            ("file://host/a", "another host"),
        ] {
            let error = Destination::parse(typed).unwrap_err();
            assert!(error.message().contains(why), "{error}");
        }
        for typed in [
            "backup.json",
            "out/a.json.gz",
            "A.ZST",
            "a.lz4",
            "a.parquet",
            "a.jsonl",
        ] {
            let error = Destination::parse(typed)
                .unwrap()
                .into_folder()
                .unwrap_err();
            assert!(error.message().contains("must be a folder"), "{error}");
            assert!(
                Destination::parse(&format!("{typed}/"))
                    .unwrap()
                    .into_folder()
                    .is_ok()
            );
        }
    }

    /// An address must mean the same after it was stored as a path. No storage is opened.
    fn read_location(text: &str) -> bool {
        let Ok(parsed) = Destination::parse(text) else {
            return false;
        };
        if parsed.is_remote() {
            let again = Destination::parse(parsed.path().to_str().unwrap()).unwrap();
            assert_eq!(again.path().as_os_str(), parsed.path().as_os_str());
        }
        parsed.into_folder().is_ok()
    }

    crate::fuzz::fuzz!(
        locations,
        [
            "S3://bucket/a/b/",
            "az://box",
            "file://localhost/srv/out",
            "./a:b"
        ],
        crate::fuzz::of_text(read_location)
    );
}
