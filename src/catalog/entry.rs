//! What is known about an archive without reading its objects, and how users name archives.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::error::{Error, Kind, Result};
use crate::storage::small_file::rfc3339;

/// An archive at a destination, as its header and its table of contents describe it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The id of the job that made it.
    pub id: String,
    /// The archived collection.
    pub collection: String,
    /// The start of the backup.
    #[serde(with = "rfc3339")]
    pub timestamp: Timestamp,
    /// Its name at the destination.
    pub file: String,
    /// Its size in bytes.
    pub size: u64,
    /// The number of objects; without data, their number in the collection.
    pub object_count: u64,
    /// `json`, `jsonl` or `parquet`.
    pub format: String,
    /// `none`, `gzip`, `zstd` or `lz4`.
    pub compression: String,
    /// `full` or `schema-only`.
    #[serde(rename = "type")]
    pub contents: String,
    /// What was selected or left out; empty if the archive holds the whole collection.
    pub selection: String,
    /// The label or the address of the cluster; empty in archives of earlier versions.
    pub cluster: String,
    /// False if it lacks objects that it should hold.
    pub is_complete: bool,
    /// The user's tags, and `replicas:unproven` or `replicas:not-compared` if the archive has that mark.
    pub tags: Vec<String>,
    /// The user's note.
    pub note: String,
    /// The server's version.
    pub weaviate_version: String,
    /// Identifies the exact content.
    pub seal: String,
}

/// Archives that can replace each other.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs)]
pub struct Group {
    pub collection: String,
    pub cluster: String,
    pub contents: String,
    pub selection: String,
}

impl Entry {
    /// Its group.
    pub fn group(&self) -> Group {
        Group {
            collection: self.collection.clone(),
            cluster: self.cluster.clone(),
            contents: self.contents.clone(),
            selection: self.selection.clone(),
        }
    }

    /// False if somebody has renamed or copied the archive: a backup puts its start into the name.
    pub fn has_given_name(&self) -> bool {
        let start = self.timestamp.strftime("_%Y%m%d_%H%M%S").to_string();
        let contents = if is_differential(&self.file) {
            "_diff"
        } else if self.contents == "full" {
            "_full"
        } else {
            "_schema"
        };
        let ending = self.file.split_once(&(contents.to_owned() + &start));
        ending.is_some_and(|(_, ending)| ending.is_empty() || ending.starts_with(['.', '_']))
    }

    /// True if it was made to hold the whole collection.
    pub fn is_of_everything(&self) -> bool {
        self.contents == "full" && self.selection.is_empty()
    }
}

/// True if `time` is so far after `now` that one of the two clocks is wrong.
pub(crate) fn is_in_future(time: Timestamp, now: Timestamp) -> bool {
    time.duration_since(now) > SignedDuration::from_hours(1)
}

/// True for a name that a backup gives to a differential: `_diff_` and then only the numbers of its start.
pub(crate) fn is_differential(file: &str) -> bool {
    let is_stamp = |it: &str| it.bytes().all(|byte| byte.is_ascii_digit() || byte == b'_');
    file.rsplit_once("_diff_")
        .is_some_and(|(_, rest)| is_stamp(rest))
}

/// The name that a differential would have as a full archive, and the other way round. A number counts for both, so
/// that archives of the same second stay in order.
pub(crate) fn twin_of(file: &str) -> String {
    let words = if is_differential(file) {
        ["_diff_", "_full_"]
    } else {
        ["_full_", "_diff_"]
    };
    let (start, end) = file.rsplit_once(words[0]).unwrap_or((file, ""));
    [start, words[1], end].concat()
}

/// The archive that a user names: `latest`, `latest:COLLECTION`, the start of an id, or the name of a file.
///
/// `is_good` says whether an archive may be the last one of its collection.
pub fn select<'a>(
    entries: &'a [Entry],
    wanted: &str,
    is_good: impl Fn(&Entry) -> bool,
) -> Result<&'a Entry> {
    if let Some(entry) = entries.iter().find(|entry| entry.file == wanted) {
        return Ok(entry);
    }
    if wanted == "latest" {
        return latest(entries, None, is_good);
    }
    if let Some(collection) = wanted.strip_prefix("latest:") {
        return latest(entries, Some(collection), is_good);
    }
    let is_named = |entry: &&Entry| !wanted.is_empty() && entry.id.starts_with(wanted);
    let found: Vec<&Entry> = entries.iter().filter(is_named).collect();
    match found[..] {
        [entry] => Ok(entry),
        [] => Err(missing(format!("there is no archive `{wanted}`"))),
        [first, second, ..] => Err(Error::new(
            Kind::Usage,
            format!(
                "`{wanted}` matches several archives, such as `{}` and `{}`",
                first.file, second.file
            ),
        )
        .with_hint("type more characters of the id, or the name of the file")),
    }
}

/// The last good archive of a collection; without a name, the destination must hold archives of a single collection.
fn latest<'a>(
    entries: &'a [Entry],
    collection: Option<&str>,
    is_good: impl Fn(&Entry) -> bool,
) -> Result<&'a Entry> {
    let is_meant = |entry: &&Entry| collection.is_none_or(|name| entry.collection == name);
    let there: Vec<&Entry> = entries.iter().filter(is_meant).collect();
    let whose = collection.map_or(String::new(), |name| format!(" of `{name}`"));
    if there.is_empty() {
        return Err(missing(format!("there is no archive{whose}")));
    }
    if let Some(other) = there.iter().find(|it| it.collection != there[0].collection) {
        let (one, other) = (&there[0].collection, &other.collection);
        return Err(Error::new(
            Kind::Usage,
            format!("`latest` is ambiguous: there are archives of `{one}` and of `{other}`"),
        )
        .with_hint(format!("name the collection: latest:{one}")));
    }
    let is_usable = |entry: &&Entry| entry.is_of_everything() && is_good(entry);
    let good = there.into_iter().filter(is_usable);
    let good: Vec<&Entry> = good.collect();
    let Some(last) = good.iter().max_by_key(|entry| entry.timestamp) else {
        return Err(missing(format!("there is no complete archive{whose}")));
    };
    // Archives of earlier versions do not name their cluster.
    let is_of_another =
        |entry: &&&Entry| !entry.cluster.is_empty() && entry.cluster != last.cluster;
    let others = good.iter().filter(is_of_another);
    match others.max_by_key(|entry| entry.timestamp) {
        Some(other) if !last.cluster.is_empty() => Err(Error::new(
            Kind::Usage,
            format!(
                "`{}` was backed up from several clusters: {} and {}",
                last.collection, last.cluster, other.cluster
            ),
        )
        .with_hint(format!(
            "name the archive by its id: {} (from {}), or {} (from {})",
            last.id, last.cluster, other.id, other.cluster
        ))),
        _ => Ok(last),
    }
}

fn missing(message: String) -> Error {
    Error::new(Kind::NotFound, message)
        .with_hint("run `elysiactl backups ls` for a list of archives")
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// An archive of `collection` from `cluster`; `id` is also its start, in seconds.
    pub fn entry(collection: &str, cluster: &str, id: u32) -> Entry {
        Entry {
            id: format!("{id:08x}"),
            collection: collection.to_owned(),
            timestamp: Timestamp::from_second(id.into()).unwrap(),
            file: format!("{collection}_full_{id}.json"),
            size: 10,
            object_count: 1,
            format: "json".to_owned(),
            compression: "none".to_owned(),
            contents: "full".to_owned(),
            selection: String::new(),
            cluster: cluster.to_owned(),
            is_complete: true,
            tags: Vec::new(),
            note: String::new(),
            weaviate_version: "1.40.0".to_owned(),
            seal: String::new(),
        }
    }

    fn found(entries: &[Entry], wanted: &str) -> Result<u32, Kind> {
        let found = select(entries, wanted, |entry| entry.is_complete);
        let number = |entry: &Entry| u32::from_str_radix(&entry.id, 16).unwrap();
        found.map(number).map_err(|error| error.kind())
    }

    #[test]
    fn latest_is_the_last_complete_archive_of_one_collection_and_cluster() {
        let mut entries = vec![entry("A", "x", 3), entry("A", "x", 1), entry("A", "", 2)];
        assert_eq!(found(&entries, "latest"), Ok(3));
        assert_eq!(found(&entries, "latest:A"), Ok(3));
        assert_eq!(found(&entries, "latest:B"), Err(Kind::NotFound));
        // None of these holds the whole collection.
        let mut partial = [4, 5, 6].map(|id| entry("A", "x", id));
        partial[0].is_complete = false;
        partial[1].selection = "tenants: a".to_owned();
        partial[2].contents = "schema-only".to_owned();
        assert_eq!(found(&partial, "latest"), Err(Kind::NotFound));
        entries.extend(partial);
        assert_eq!(found(&entries, "latest"), Ok(3));
        entries.push(entry("A", "y", 0));
        assert_eq!(found(&entries, "latest"), Err(Kind::Usage));
        entries.pop();
        entries.push(entry("B", "x", 7));
        assert_eq!(found(&entries, "latest"), Err(Kind::Usage));
        assert_eq!(found(&entries, "latest:A"), Ok(3));
    }

    #[test]
    fn a_renamed_archive_is_recognised() {
        let mut entry = entry("A", "x", 0);
        for (file, is_given) in [
            ("A_full_19700101_000000.json.gz", true),
            ("A_full_19700101_000000", true),
            ("A_full_19700101_000000_2.json", true),
            ("A_full_19700101_000001.json", false),
            ("A_schema_19700101_000000.json", false),
            ("A_full_19700101_000000 (copy).json", false),
            ("golden.json", false),
        ] {
            entry.file = file.to_owned();
            assert_eq!(entry.has_given_name(), is_given, "{file}");
        }
    }

    #[test]
    fn an_archive_is_named_by_the_start_of_its_id_or_by_its_file() {
        let entries = [entry("A", "x", 0x12), entry("A", "x", 0x0100_0000)];
        assert_eq!(found(&entries, "01"), Ok(0x0100_0000));
        assert_eq!(found(&entries, "00000012"), Ok(0x12));
        assert_eq!(found(&entries, "A_full_18.json"), Ok(0x12));
        assert_eq!(found(&entries, "0"), Err(Kind::Usage));
        for missing in ["", "2", "A_full"] {
            assert_eq!(found(&entries, missing), Err(Kind::NotFound), "{missing}");
        }
    }
}
