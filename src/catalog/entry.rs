//! Describes one archive at a destination without reading its objects: its collection, cluster, date, size and
//! selection.
//!
//! An [`Entry`] holds that description, and its [`Group`] says which other archives retention judges together with it.
//! This module also interprets the file names that a backup gives to archives, such as `Article_full_20260201_103000`.
//! It does no I/O.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

/// The prefix of the tag that records the alias in an archive made by `col backup ALIAS`. The archive itself is named
/// after the collection behind the alias.
pub(crate) const ALIAS_TAG: &str = "by-alias:";

/// The prefix of the archive tag that names a job which was still filling the collection while the backup read it.
pub(crate) const HALF_FILLED_TAG: &str = "half-filled-by:";

/// The end of the selection text of an archive that lists the inactive or offloaded tenants which its backup has left
/// out. Such archives form one retention group, whichever tenants each of them lacks.
const NOT_ACTIVE_SUFFIX: &str = " that were not active";

/// Builds the last part of the selection text of an archive whose backup has left out `count` tenants. `hash` is the
/// hash of all their names.
///
/// `is_listed` is false for an archive of an earlier release. Such an archive may hide which tenants it lacks, so it
/// keeps the text, and with it the retention group, that it had.
pub(crate) fn describe_left_out_tenants(count: usize, hash: &str, is_listed: bool) -> String {
    let end = if is_listed { NOT_ACTIVE_SUFFIX } else { "" };
    format!("without {count} tenants ({hash:.8}){end}")
}

/// An archive at a destination, as its header and its table of contents describe it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The id of the backup job that made the archive.
    pub id: String,
    /// The name of the collection that the archive holds.
    pub collection: String,
    /// The time at which the backup started.
    pub timestamp: Timestamp,
    /// The name of the archive's file or folder at the destination.
    pub file: String,
    /// The size of the archive in bytes.
    pub size: u64,
    /// The number of objects in the archive. For a schema-only archive, it is the number of objects that the collection
    /// had.
    pub object_count: u64,
    /// The format in which the archive stores its objects: `json`, `jsonl` or `parquet`.
    pub format: String,
    /// The compression of the archive: `none`, `gzip`, `zstd` or `lz4`.
    pub compression: String,
    /// What the archive contains: `full` for the schema and the objects, or `schema-only`.
    #[serde(rename = "type")]
    pub contents: String,
    /// A text that says which part of the collection the backup has selected or left out. It is empty if the archive
    /// holds the whole collection.
    pub selection: String,
    /// The label or the address of the cluster that was backed up. It is empty in archives of earlier releases.
    pub cluster: String,
    /// False if the archive lacks objects that its backup should have saved.
    pub is_complete: bool,
    /// The tags that the user gave to the archive. They include `replicas:unproven` or `replicas:not-compared` if the
    /// archive is marked as a read of replicas that may have missed objects.
    pub tags: Vec<String>,
    /// The free-text note that the user attached to the archive.
    pub note: String,
    /// The Weaviate version of the server that was backed up.
    pub weaviate_version: String,
    /// The checksum over the whole archive, which identifies its exact content.
    pub seal: String,
}

/// Identifies a retention group: the archives with the same collection, cluster, kind of contents and selection. They
/// can replace each other, so retention judges them together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs)]
pub struct Group {
    pub collection: String,
    pub cluster: String,
    pub contents: String,
    pub selection: String,
}

impl Entry {
    /// The retention group of this archive. Archives that list their left-out tenants share a group even if those
    /// tenants differ.
    pub fn group(&self) -> Group {
        Group {
            collection: self.collection.clone(),
            cluster: self.cluster.clone(),
            contents: self.contents.clone(),
            selection: if self.has_left_out_tenants() && self.selection.ends_with(NOT_ACTIVE_SUFFIX)
            {
                let both = format!(
                    "{}; without tenants{NOT_ACTIVE_SUFFIX}",
                    self.selection_by_user()
                );
                both.trim_start_matches("; ").to_owned()
            } else {
                self.selection.clone()
            },
        }
    }

    /// The part of the archive's selection text that the user has chosen, such as a filter or a list of tenants. The
    /// remark about inactive or offloaded tenants that the backup has left out is cut off.
    pub(crate) fn selection_by_user(&self) -> &str {
        let all = self.selection.as_str();
        let (start, last) = all.rsplit_once("; ").unwrap_or(("", all));
        let last = last.trim_end_matches(NOT_ACTIVE_SUFFIX);
        match Vec::from_iter(last.split(' '))[..] {
            ["without", _, "tenants", hash] if hash.ends_with(')') => start,
            _ => all,
        }
    }

    /// True if the archive was made to hold objects, and not only the schema. Their number may be zero.
    pub(crate) fn has_objects(&self) -> bool {
        self.contents == "full"
    }

    /// True if the backup that made this archive has left out inactive or offloaded tenants.
    pub(crate) fn has_left_out_tenants(&self) -> bool {
        self.selection_by_user().len() < self.selection.len()
    }

    /// True if this archive and `other` were made with the same selection, and have left out the same tenants.
    pub(crate) fn has_same_selection(&self, other: &Entry) -> bool {
        self.selection_and_left_out() == other.selection_and_left_out()
    }

    /// The selection text with its remark about left-out tenants, spelled alike for the archives of all releases.
    pub(crate) fn selection_and_left_out(&self) -> &str {
        self.selection.trim_end_matches(NOT_ACTIVE_SUFFIX)
    }

    /// True if the archive still has the name that its backup gave it, which contains the start time of the backup.
    /// False if somebody has renamed the archive or copied it to another name.
    pub fn has_given_name(&self) -> bool {
        let start = self.timestamp.strftime("_%Y%m%d_%H%M%S").to_string();
        let contents = if is_differential_archive_name(&self.file) {
            "_diff"
        } else if self.has_objects() {
            "_full"
        } else {
            "_schema"
        };
        let ending = self.file.split_once(&(contents.to_owned() + &start));
        ending.is_some_and(|(_, ending)| ending.is_empty() || ending.starts_with(['.', '_']))
    }

    /// The alias by which the backup has named the collection, if the archive was made by `col backup ALIAS`.
    pub(crate) fn alias_used_for_backup(&self) -> Option<&str> {
        self.tags.iter().find_map(|it| it.strip_prefix(ALIAS_TAG))
    }

    /// The name of the archived collection, followed by the alias by which the backup has named it, if any.
    pub(crate) fn collection_and_alias(&self) -> impl Iterator<Item = &str> {
        std::iter::once(self.collection.as_str()).chain(self.alias_used_for_backup())
    }

    /// The job that was still filling the collection while the backup read it, if the archive's tags name one.
    pub(crate) fn job_still_filling_collection(&self) -> Option<&str> {
        let mut tags = self.tags.iter();
        tags.find_map(|it| it.strip_prefix(HALF_FILLED_TAG))
    }

    /// Builds an entry from nothing but the name of an archive with objects. Only the collection, the start time and
    /// the name are known, and a long collection name is shortened, as it is in the file name. Returns `None` if `file`
    /// is not a name that a backup gives.
    pub(crate) fn from_archive_name(file: &str) -> Option<Self> {
        let (collection, rest) = split_collection_from_archive_name(file)?;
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

    /// True if the archive was made to hold the whole collection: it has objects, and nothing was selected or left out.
    pub fn is_of_everything(&self) -> bool {
        self.has_objects() && self.selection.is_empty()
    }
}

/// True if `time` is more than an hour after `now`, which means that one of the two clocks is wrong.
pub(crate) fn is_far_in_future(time: Timestamp, now: Timestamp) -> bool {
    time.duration_since(now) > SignedDuration::from_hours(1)
}

/// True if `file` is the name that a backup gives to a differential archive: it ends in `_diff_` and the digits of the
/// start time.
pub(crate) fn is_differential_archive_name(file: &str) -> bool {
    let is_stamp = |it: &str| it.bytes().all(|byte| byte.is_ascii_digit() || byte == b'_');
    file.rsplit_once("_diff_")
        .is_some_and(|(_, rest)| is_stamp(rest))
}

/// Turns the name of a differential archive into the name that a full archive would have, and the other way round. The
/// number that tells archives of the same second apart counts for both kinds, so that those archives stay in order.
pub(crate) fn swap_full_and_diff(file: &str) -> String {
    let words = if is_differential_archive_name(file) {
        ["_diff_", "_full_"]
    } else {
        ["_full_", "_diff_"]
    };
    let (start, end) = file.rsplit_once(words[0]).unwrap_or((file, ""));
    [start, words[1], end].concat()
}

/// Splits the name of an archive with objects at `_full_` or `_diff_`, into the collection and the rest, which begins
/// with the start time. Returns `None` if the name has neither word.
pub(crate) fn split_collection_from_archive_name(file: &str) -> Option<(&str, &str)> {
    let splits = ["_full_", "_diff_"].map(|word| file.rsplit_once(word));
    splits
        .into_iter()
        .flatten()
        .max_by_key(|(start, _)| start.len())
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Builds the entry of a complete archive of `collection` from `cluster`. `id` is also its start time, in Unix
    /// seconds.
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
