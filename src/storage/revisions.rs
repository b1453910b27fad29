//! Small files that change and disappear at a destination where objects can only be created.
//!
//! The first content of the file `KEY` is the object `KEY`. Each later one is an object `.revisions/KEY/NUMBER.rev`, and
//! the highest number counts. An empty revision says that the file is removed. Only one run can create a number, so a
//! change is also a conditional write.

use std::sync::Arc;

use super::{Storage, Swapped, is_object_lock_error};
use crate::error::{Error, Kind, Result};

const REVISIONS_FOLDER: &str = ".revisions";
const REVISION_EXTENSION: &str = ".rev";

/// The maximum size of a revision that is read, in bytes. None of the hidden files beside the archives is longer.
const MAX_REVISION_BYTES: u64 = 256 << 20;

/// The maximum number of attempts to read or change a file that other runs keep changing.
const MAX_ATTEMPTS_UNDER_CONTENTION: u32 = 20;

/// Reads and changes the file `key` on append-only storage, where each new content is stored as a numbered revision.
pub(super) struct FileRevisions<'a> {
    pub storage: &'a dyn Storage,
    pub key: &'a str,
}

#[derive(Clone, Copy)]
struct Revision {
    number: u64,
    is_removal: bool,
}

impl FileRevisions<'_> {
    fn key_of(&self, number: u64) -> String {
        match number {
            0 => self.key.to_owned(),
            number => format!(
                "{REVISIONS_FOLDER}/{}/{number:08}{REVISION_EXTENSION}",
                self.key
            ),
        }
    }

    /// Lists the file's revisions in `.revisions`, oldest first. The first content, which is the object `key` itself,
    /// is not among them.
    fn list_numbered_revisions(&self) -> Result<Vec<Revision>> {
        let files = self
            .storage
            .list(&format!("{REVISIONS_FOLDER}/{}", self.key))?;
        let revision = |(name, length): (String, u64)| {
            let number: u32 = name.strip_suffix(REVISION_EXTENSION)?.parse().ok()?;
            (number > 0).then_some(Revision {
                number: number.into(),
                is_removal: length == 0,
            })
        };
        let mut found: Vec<Revision> = files.into_iter().filter_map(revision).collect();
        found.sort_by_key(|revision| revision.number);
        Ok(found)
    }

    pub fn exists(&self) -> Result<bool> {
        match self.list_numbered_revisions()?.last() {
            Some(last) => Ok(!last.is_removal),
            None => self.storage.exists(self.key),
        }
    }

    /// Calls `read` with the key of the file's current revision. Returns the number that the next revision must have,
    /// and the result of `read`, which is `None` if the file does not exist.
    pub fn read_current<T>(&self, read: impl Fn(&str) -> Result<T>) -> Result<(u64, Option<T>)> {
        for _ in 0..MAX_ATTEMPTS_UNDER_CONTENTION {
            let number = match self.list_numbered_revisions()?.last() {
                Some(last) if last.is_removal => return Ok((last.number + 1, None)),
                last => last.map_or(0, |last| last.number),
            };
            match read(&self.key_of(number)) {
                Err(error) if error.kind() == Kind::NotFound && number == 0 => {
                    return Ok((0, None));
                }
                // It was superseded, and a prune has deleted it.
                Err(error) if error.kind() == Kind::NotFound => {}
                content => return Ok((number + 1, Some(content?))),
            }
        }
        Err(self.contention_error())
    }

    /// Writes `to` as the file's next revision, or removes the file for `None`, if `is_wanted` accepts its present
    /// content. If the file already matches `to`, succeeds without asking `is_wanted`.
    pub fn write_or_remove_if(
        &self,
        to: Option<&[u8]>,
        is_wanted: impl Fn(Option<&[u8]>) -> bool,
    ) -> Result<Swapped> {
        for _ in 0..MAX_ATTEMPTS_UNDER_CONTENTION {
            let (next, present) =
                self.read_current(|key| self.storage.read_whole(key, MAX_REVISION_BYTES))?;
            if present.as_deref() == to {
                return Ok(Swapped::Yes);
            }
            if !is_wanted(present.as_deref()) {
                return Ok(Swapped::No(present));
            }
            let bytes = to.unwrap_or_default();
            if next > 0 {
                self.storage
                    .make_folder(&format!("{REVISIONS_FOLDER}/{}", self.key))?;
            }
            if !self.storage.create(&self.key_of(next), bytes)? {
                continue;
            }
            // Listings show a file by its first object, which a prune may have deleted.
            if next > 0 && present.is_none() && !self.storage.exists(self.key)? {
                self.storage.create(self.key, bytes)?;
            }
            return Ok(Swapped::Yes);
        }
        Err(self.contention_error())
    }

    fn contention_error(&self) -> Error {
        let path = self.storage.path(self.key);
        Error::transient(format!(
            "other processes keep changing `{}`",
            path.display()
        ))
    }

    /// Deletes superseded revisions, and all objects of a removed file. The revision that records the removal is
    /// deleted last.
    fn delete_superseded(&self) -> Result<()> {
        let later = self.list_numbered_revisions()?;
        let Some((last, earlier)) = later.split_last() else {
            return Ok(());
        };
        for revision in earlier {
            self.storage.remove(&self.key_of(revision.number))?;
        }
        if last.is_removal {
            self.storage.remove(&self.key_of(0))?;
            self.storage.remove(&self.key_of(last.number))?;
        }
        Ok(())
    }
}

/// Lets a prune find and delete the superseded revisions at an append-only destination.
pub(crate) struct RevisionPruner(pub(super) Arc<dyn Storage>);

impl RevisionPruner {
    /// The files and folders at the destination that have revisions.
    pub fn names_with_revisions(&self) -> Result<Vec<String>> {
        let entries = self.0.list(REVISIONS_FOLDER)?.into_iter();
        Ok(entries.map(|(name, _)| name).collect())
    }

    /// Deletes the superseded revisions of a file, or of all files in a folder. Locked revisions stay for a later
    /// prune.
    pub fn remove(&self, key: &str) -> Result<()> {
        let storage = &*self.0;
        let folder = format!("{REVISIONS_FOLDER}/{key}");
        match (FileRevisions { storage, key }).delete_superseded() {
            Err(error) if is_object_lock_error(&error) => return Ok(()),
            compacted => compacted?,
        }
        let entries = storage.list(&folder)?;
        let mut below = entries
            .iter()
            .filter(|(name, _)| !name.ends_with(REVISION_EXTENSION));
        below.try_for_each(|(name, _)| self.remove(&format!("{key}/{name}")))?;
        // Only a local destination keeps empty folders.
        if storage.can_rename() {
            for folder in [folder.as_str(), key] {
                if storage.is_folder(folder)? {
                    storage.remove_empty(folder)?;
                }
            }
        }
        Ok(())
    }
}
