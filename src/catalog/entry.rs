//! What is known about an archive without reading its objects.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::storage::small_file::rfc3339;

/// Begins the tag of an archive of `col backup ALIAS`. The archive has the name of its collection.
pub(crate) const ALIAS_TAG: &str = "by-alias:";

/// Begins the tag that names the job which was still filling the collection during the backup.
pub(crate) const HALF_FILLED_TAG: &str = "half-filled-by:";

/// Ends the selection of an archive that lists the tenants which it has left out. Such archives form one group.
const NOT_ACTIVE: &str = " that were not active";

/// The last part of the selection of an archive that has left tenants out. `hash` is that of all their names. An archive
/// of an earlier release is not listed: it may hide which tenants they are, and keeps the group that it had.
pub(crate) fn without_tenants(count: usize, hash: &str, is_listed: bool) -> String {
    let end = if is_listed { NOT_ACTIVE } else { "" };
    format!("without {count} tenants ({hash:.8}){end}")
}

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
            selection: if self.lacks_tenants() && self.selection.ends_with(NOT_ACTIVE) {
                let both = format!("{}; without tenants{NOT_ACTIVE}", self.chosen_part());
                both.trim_start_matches("; ").to_owned()
            } else {
                self.selection.clone()
            },
        }
    }

    /// What the user has limited the backup to: the selection without the tenants that were left out.
    pub(crate) fn chosen_part(&self) -> &str {
        let all = self.selection.as_str();
        let (start, last) = all.rsplit_once("; ").unwrap_or(("", all));
        let last = last.trim_end_matches(NOT_ACTIVE);
        match Vec::from_iter(last.split(' '))[..] {
            ["without", _, "tenants", hash] if hash.ends_with(')') => start,
            _ => all,
        }
    }

    /// True if the backup has left out inactive or offloaded tenants.
    pub(crate) fn lacks_tenants(&self) -> bool {
        self.chosen_part().len() < self.selection.len()
    }

    /// True if both have the same selection, and have left out the same tenants.
    pub(crate) fn selects_like(&self, other: &Entry) -> bool {
        self.selection.trim_end_matches(NOT_ACTIVE) == other.selection.trim_end_matches(NOT_ACTIVE)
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

    /// The alias by which the backup has named the collection.
    pub(crate) fn alias(&self) -> Option<&str> {
        self.tags.iter().find_map(|it| it.strip_prefix(ALIAS_TAG))
    }

    /// The job that was still filling the collection during the backup.
    pub(crate) fn half_filled_by(&self) -> Option<&str> {
        let mut tags = self.tags.iter();
        tags.find_map(|it| it.strip_prefix(HALF_FILLED_TAG))
    }

    /// What the name of an archive with objects says; `None` if no backup has given it. A long name of a collection is
    /// shortened there.
    pub(crate) fn of_name(file: &str) -> Option<Self> {
        let (collection, rest) = split_name(file)?;
        let start = jiff::civil::DateTime::strptime("%Y%m%d_%H%M%S", rest.get(..15)?).ok()?;
        Some(Entry {
            id: String::new(),
            collection: collection.to_owned(),
            timestamp: jiff::tz::Offset::UTC.to_timestamp(start).ok()?,
            file: file.to_owned(),
            size: 0,
            object_count: 0,
            format: String::new(),
            compression: String::new(),
            contents: "full".to_owned(),
            selection: String::new(),
            cluster: String::new(),
            is_complete: false,
            tags: Vec::new(),
            note: String::new(),
            weaviate_version: String::new(),
            seal: String::new(),
        })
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

/// The collection and the rest of the name that a backup has given to an archive with objects.
pub(crate) fn split_name(file: &str) -> Option<(&str, &str)> {
    let splits = ["_full_", "_diff_"].map(|word| file.rsplit_once(word));
    splits
        .into_iter()
        .flatten()
        .max_by_key(|(start, _)| start.len())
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
}
