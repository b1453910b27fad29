//! Names, reads and saves the hidden files `.STEM.SUFFIX` at a destination. The *stem* says what a file is about, and
//! is usually the name of an archive.
//!
//! The module that owns a kind of file declares it once, as a constant. A [`HiddenFile`] declares only the name. A
//! [`HiddenRecord`] holds one JSON value, and also declares its type, its largest size, the versions that this release
//! understands, and what damage means. `archive/format.md` lists the owners.
//!
//! A new kind of file beside an archive must also join the list in `remove_archive_and_side_files` (`removal.rs`).
//! Otherwise a prune deletes the archive and leaves the file behind.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::{Error, Kind, Result};
use crate::storage::Storage;
use crate::storage::small_file::{read_bytes, to_bytes};

/// Says that somebody has accepted the loss of the objects that only this archive still holds.
pub(crate) const ACCEPTED: HiddenFile = HiddenFile { suffix: "accepted" };

/// Says that somebody has accepted the loss of this archive or of a later one of the same source. The archive is then
/// not kept as the last one of its source, or as the last one with a vector.
pub(crate) const RELEASED: HiddenFile = HiddenFile { suffix: "released" };

/// Says that a prune has kept the archive only as the last copy of a source, a vector, or roles and users. Later
/// archives are not compared with it, because it may be far older than the policy allows.
pub(crate) const SPARED: HiddenFile = HiddenFile { suffix: "spared" };

/// Marks an archive as a repetition: its backup run, or a failed backup just before it, had already made an archive of
/// the same collection.
pub(crate) const REPEATED: HiddenFile = HiddenFile { suffix: "repeated" };

/// Describes a large archive to a listing, so that it need not be opened. `inventory/description.rs` defines
/// the content.
pub(crate) const SUMMARY: HiddenFile = HiddenFile {
    suffix: "summary.json",
};

/// The lease of a backup job that has not ended. Its stem is `COLLECTION.JOB`, and `commands/backup/lease` defines the
/// content.
pub(crate) const LEASE: HiddenFile = HiddenFile { suffix: "lease" };

/// The copy of a backup's report.
pub(crate) const REPORT: HiddenFile = HiddenFile {
    suffix: "report.json",
};

/// The copy of a backup's report as a web page.
pub(crate) const REPORT_PAGE: HiddenFile = HiddenFile {
    suffix: "report.html",
};

/// The list of the objects that a backup could not read.
pub(crate) const REJECTS: HiddenFile = HiddenFile {
    suffix: "rejects.jsonl",
};

/// Follows the name of a [`REPORT`], a [`REPORT_PAGE`] or a [`REJECTS`] file that is encrypted, as its archive is.
pub(crate) const ENCRYPTED_ENDING: &str = ".age";

/// The name of a hidden file, for a caller that is given only the `suffix` of its declaration.
pub(crate) fn hidden_file_name(stem: &str, suffix: &str) -> String {
    format!(".{stem}.{suffix}")
}

/// The start of the names of the hidden files that belong to the archives and restore marks of one collection.
/// `short_name` is the collection as the names of its archives spell it.
pub(crate) fn hidden_prefix(short_name: &str) -> String {
    format!(".{short_name}_")
}

/// The declaration of one kind of hidden file, by the end of its name.
#[derive(Clone, Copy)]
pub(crate) struct HiddenFile {
    pub suffix: &'static str,
}

impl HiddenFile {
    /// The name of the file of this kind for `stem`.
    pub fn name(self, stem: &str) -> String {
        hidden_file_name(stem, self.suffix)
    }

    /// The stem in a file `name`; `None` if that is no file of this kind.
    pub fn stem_of(self, name: &str) -> Option<&str> {
        name.strip_prefix('.')?
            .strip_suffix(self.suffix)?
            .strip_suffix('.')
    }
}

/// The declaration of one kind of hidden file that holds a `T` as JSON.
pub(crate) struct HiddenRecord<T> {
    pub file: HiddenFile,
    /// The largest size, in bytes, of a file that is read. A longer file counts as damaged.
    pub max_bytes: u64,
    /// False for the content of a version that this release does not understand. Such a file counts as missing.
    pub is_known_version: fn(&T) -> bool,
    pub if_damaged: IfDamaged<T>,
}

/// What a reader does if a hidden record cannot be decoded.
pub(crate) enum IfDamaged<T> {
    /// The record counts as missing.
    Ignore,
    /// The record counts as the value that this function returns.
    Assume(fn() -> T),
    /// The read fails with an error of the kind `Difference`.
    Fail,
}

impl<T: Serialize + DeserializeOwned> HiddenRecord<T> {
    /// Reads the record for `stem`. Returns `None` if there is none, or one of an unknown version.
    pub fn read(&self, storage: &dyn Storage, stem: &str) -> Result<Option<T>> {
        Ok(self
            .read_any_version(storage, stem)?
            .filter(self.is_known_version))
    }

    /// Like [`HiddenRecord::read`], but also returns a record of an unknown version, if it can be decoded.
    pub fn read_any_version(&self, storage: &dyn Storage, stem: &str) -> Result<Option<T>> {
        let name = self.file.name(stem);
        let Some(bytes) = read_bytes(storage, &name, self.max_bytes)? else {
            return Ok(None);
        };
        match (serde_json::from_slice(&bytes), &self.if_damaged) {
            (Ok(content), _) => Ok(Some(content)),
            (Err(_), IfDamaged::Ignore) => Ok(None),
            (Err(_), IfDamaged::Assume(substitute)) => Ok(Some(substitute())),
            (Err(_), IfDamaged::Fail) => {
                let message = format!("`{}` is damaged", storage.path(&name).display());
                Err(Error::new(Kind::Difference, message))
            }
        }
    }

    /// Writes the record for `stem`, and replaces an earlier one. It is durable on return.
    pub fn save(&self, storage: &dyn Storage, stem: &str, content: &T) -> Result<()> {
        storage.put(&self.file.name(stem), &to_bytes(content)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::archive::tests::memory::Memory;

    /// Declares a record of at most three digits, which are also its version. Only version 1 is known.
    fn number(if_damaged: IfDamaged<u32>) -> HiddenRecord<u32> {
        HiddenRecord {
            file: HiddenFile { suffix: "number" },
            max_bytes: 3,
            is_known_version: |it| *it == 1,
            if_damaged,
        }
    }

    #[test]
    fn only_a_name_of_the_same_kind_has_a_stem() {
        assert_eq!(SUMMARY.name("a.json"), ".a.json.summary.json");
        assert_eq!(SUMMARY.stem_of(".a.json.summary.json"), Some("a.json"));
        for other in ["a.accepted", ".accepted", ".a.unaccepted", ".a.repeated"] {
            assert_eq!(ACCEPTED.stem_of(other), None, "{other}");
        }
    }

    #[test]
    fn an_unknown_version_counts_as_missing() {
        let storage = Memory::default();
        let record = number(IfDamaged::Fail);
        assert_eq!(record.read(&storage, "a").unwrap(), None);
        record.save(&storage, "a", &1).unwrap();
        assert_eq!(record.read(&storage, "a").unwrap(), Some(1));
        record.save(&storage, "a", &2).unwrap();
        assert_eq!(record.read(&storage, "a").unwrap(), None);
        assert_eq!(record.read_any_version(&storage, "a").unwrap(), Some(2));
    }

    #[test]
    fn a_damaged_or_overlong_file_means_what_is_declared() {
        let storage = Memory::default();
        for damaged in ["", "{", "1   "] {
            storage.put(".a.number", damaged.as_bytes()).unwrap();
            let read = |if_damaged| number(if_damaged).read(&storage, "a");
            assert_eq!(read(IfDamaged::Ignore).unwrap(), None);
            assert_eq!(read(IfDamaged::Assume(|| 1)).unwrap(), Some(1));
            assert_eq!(read(IfDamaged::Fail).unwrap_err().kind(), Kind::Difference);
        }
    }
}
