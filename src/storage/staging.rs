//! An archive that is being written and is not published yet.
//!
//! If the storage can rename, the archive has a hidden name that ends in `.partial` until it is published. Otherwise
//! it has its final name from the start, and a marker file in its folder shows that it is unfinished. A versioned
//! bucket that is undeleted brings that file back; the report beside the archive, which is written later, overrules it.
//! On append-only storage there is no marker: a folder is unfinished until it has its manifest.

use super::Storage;
use crate::disk::hidden_name;
use crate::error::{Kind, Result};

/// The file that the first backup with `--append-only` leaves at its destination.
pub(super) const APPEND_ONLY_MARKER_FILE: &str = ".append-only";

/// The marker file of an unfinished archive, for stores that cannot rename.
pub const UNFINISHED_MARKER_FILE: &str = "_UNFINISHED";

/// The file name of the manifest, which makes a folder an archive.
pub(crate) const MANIFEST: &str = "manifest.json";

/// The text of the file [`UNFINISHED_MARKER_FILE`], for a person who finds it.
const MARKER_TEXT: &[u8] =
    b"This backup is unfinished. The program that writes it removes this file at the end.\n";

/// Manages one archive at a destination while it is written: marks it as unfinished, then publishes or discards it.
pub struct Staging<'a> {
    storage: &'a dyn Storage,
    name: &'a str,
}

impl<'a> Staging<'a> {
    /// Refers to the archive `name` in `storage`, without accessing the storage.
    pub fn of(storage: &'a dyn Storage, name: &'a str) -> Self {
        Staging { storage, name }
    }

    /// The key under which the archive is written until it is published: a hidden `.partial` name, or its final name if
    /// the storage cannot rename.
    pub fn key(&self) -> String {
        if self.storage.can_rename() {
            hidden_name(self.name, "partial")
        } else {
            self.name.to_owned()
        }
    }

    fn marker_key(&self) -> String {
        format!("{}/{UNFINISHED_MARKER_FILE}", self.name)
    }

    /// Prepares the destination for the archive, and writes the marker file if the storage needs one. Must be called
    /// before anything else of the archive is written, so that the archive is always recognised as unfinished.
    pub fn begin(&self) -> Result<()> {
        if self.storage.can_rename() || self.storage.is_append_only() {
            self.storage.make_folder("")
        } else {
            self.storage.put(&self.marker_key(), MARKER_TEXT)
        }
    }

    /// True if the archive was started and is not published.
    pub fn is_unfinished(&self) -> Result<bool> {
        if self.storage.is_append_only() && self.has_folder_without_manifest()? {
            return Ok(true);
        }
        if self.storage.can_rename() {
            self.storage.exists(&self.key())
        } else {
            // One request; to ask whether it exists takes two.
            match self.storage.read_whole(&self.marker_key(), u64::MAX) {
                Err(error) if error.kind() == Kind::NotFound => Ok(false),
                read => read.and_then(|_| Ok(!self.has_report_file()?)),
            }
        }
    }

    /// True if a backup with `--append-only` has begun the archive, and has not written its manifest. A run without that
    /// flag cannot learn this from [`Staging::is_unfinished`].
    pub(crate) fn is_unfinished_append_only_backup(&self) -> Result<bool> {
        Ok(
            self.storage.has_file(APPEND_ONLY_MARKER_FILE)?
                && self.has_folder_without_manifest()?,
        )
    }

    /// True if the archive has the marker file [`UNFINISHED_MARKER_FILE`], even if a report shows that its backup has finished.
    pub(crate) fn has_unfinished_marker(&self) -> Result<bool> {
        self.storage.has_file(&self.marker_key())
    }

    /// True if a folder with the archive's final name exists, but has no manifest.
    pub(crate) fn has_folder_without_manifest(&self) -> Result<bool> {
        let manifest = format!("{}/{MANIFEST}", self.name);
        Ok(self.storage.is_folder(self.name)? && !self.storage.exists(&manifest)?)
    }

    /// The keys of the report, plain and encrypted. A backup writes one of them after it has published the archive.
    pub(crate) fn report_file_keys(&self) -> [String; 2] {
        ["", ".age"].map(|ending| format!(".{}.report.json{ending}", self.name))
    }

    /// True if the backup of this archive has finished, which its report file shows.
    pub(crate) fn has_report_file(&self) -> Result<bool> {
        let [plain, encrypted] = self.report_file_keys();
        Ok(self.storage.has_file(&plain)? || self.storage.has_file(&encrypted)?)
    }

    /// True if the name belongs to a published archive, or to anything else that must not be replaced.
    pub fn is_published(&self) -> Result<bool> {
        let has_name = self.storage.exists(self.name)?;
        Ok(has_name && (self.storage.can_rename() || !self.is_unfinished()?))
    }

    /// True if the `entries` of the archive's folder prove that it is published: the storage can rename, or they
    /// include no marker file. If not, [`Staging::is_unfinished`] decides.
    pub fn is_published_with(&self, entries: &[(String, u64)]) -> bool {
        self.storage.can_rename()
            || entries
                .iter()
                .all(|(name, _)| name != UNFINISHED_MARKER_FILE)
    }

    /// Publishes the archive under its name; durable on return. Never replaces an existing archive.
    pub fn publish(&self) -> Result<()> {
        if self.storage.can_rename() {
            self.storage.rename(&self.key(), self.name)
        } else {
            self.storage.remove_file(&self.marker_key())
        }
    }

    /// Removes the unfinished archive, if there is one. Never removes a published archive, or anything on append-only
    /// storage.
    pub fn discard(&self) -> Result<()> {
        if self.storage.can_rename() {
            return self.storage.remove(&self.key());
        }
        if self.storage.is_append_only() || !self.is_unfinished()? {
            return Ok(());
        }
        // The marker file is removed last, so that a crash leaves an archive that is still recognised as unfinished.
        for (file, _) in self.storage.list(self.name)? {
            if file != UNFINISHED_MARKER_FILE {
                self.storage.remove(&format!("{}/{file}", self.name))?;
            }
        }
        self.storage.remove(&self.marker_key())
    }
}

/// True for the hidden name of an unfinished archive, and for its files.
pub(super) fn is_key_of_unfinished_archive(key: &str) -> bool {
    let name = key.split('/').next();
    name.is_some_and(|name| name.ends_with(".partial"))
}
