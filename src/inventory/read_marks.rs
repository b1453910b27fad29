//! Marks archives as being read, so that `backups prune` keeps them, and marks the damage that their reader finds.
//!
//! A destination where nothing can be written is no reason to refuse a restore, so that is only a warning.

use std::path::Path;
use std::sync::Arc;

use jiff::SignedDuration;

use crate::archive::Archive;
use crate::catalog::Reading;
use crate::error::{Kind, Result};
use crate::inventory::record;
use crate::job::{Identity, JobId};
use crate::journal::Holder;
use crate::storage::{self, Storage, hurried};

/// How long an archive is kept for a restore that was interrupted.
const FOR_RESTORES: SignedDuration = SignedDuration::from_hours(7 * 24);

/// How long an archive is kept after a comparison that read it was killed; longer than any error of a clock.
const FOR_COMPARISONS: SignedDuration = SignedDuration::from_hours(24);

/// The id of the reader that protects a safety archive. It is always the same, because only one job relies on such an
/// archive.
const SAFETY_READER: &str = "5afe";

/// The archives that this process reads, which are marked so that `backups prune` keeps them. When this value is dropped,
/// those in which a read has found damage are marked as damaged.
#[derive(Default)]
pub(crate) struct ArchivesInUse {
    readings: Vec<Reading>,
    archives: Vec<Archive>,
    /// True if the marks stay when this value is dropped, because an unfinished job needs the archives again.
    pub is_kept: bool,
    /// Why some archives could not be marked.
    pub warnings: Vec<String>,
}

impl ArchivesInUse {
    /// Marks the `archives` of a restore as being read. The marks stay by default, because an interrupted restore needs
    /// the archives again.
    pub fn mark_for_restore<'a>(
        identity: &Identity,
        archives: impl IntoIterator<Item = &'a Archive>,
    ) -> Result<Self> {
        let reader = format!("a restore by {}", Holder::this());
        let mut in_use =
            ArchivesInUse::mark_as_being_read(archives, &identity.key(), &reader, FOR_RESTORES)?;
        in_use.is_kept = true;
        Ok(in_use)
    }

    /// Marks the base of a differential backup as being read. A failure is ignored, because the backup itself notices a
    /// base that is being deleted.
    pub fn mark_bases_for_backup<'a>(
        identity: &Identity,
        storage: &Arc<dyn Storage>,
        names: impl Iterator<Item = &'a str>,
    ) -> Self {
        let id = identity.key();
        let reader = format!("a backup by {}", Holder::this());
        let begin = |name| Reading::begin(storage, name, (&id, &reader), FOR_RESTORES).ok();
        ArchivesInUse {
            readings: names.filter_map(begin).collect(),
            archives: Vec::new(),
            is_kept: true,
            warnings: Vec::new(),
        }
    }

    /// Marks the archive of `--backup-to` as being read, until [`release_safety_archive`] is called.
    pub fn mark_safety_archive(storage: &Arc<dyn Storage>, name: &str) -> Result<Self> {
        let reader = format!("a job with --backup-to by {}", Holder::this());
        let mut in_use = ArchivesInUse::default();
        in_use.is_kept = true;
        in_use.begin_reading(storage, name, SAFETY_READER, &reader, FOR_RESTORES)?;
        Ok(in_use)
    }

    /// Marks the `archives` of a comparison or a check as being read. The marks are removed on drop, because such a
    /// command starts over if it is interrupted.
    pub fn mark_for_comparison<'a>(
        archives: impl IntoIterator<Item = &'a Archive>,
    ) -> Result<Self> {
        let reader = format!("a comparison by {}", Holder::this());
        let id = JobId::random();
        ArchivesInUse::mark_as_being_read(archives, id.as_str(), &reader, FOR_COMPARISONS)
    }

    fn mark_as_being_read<'a>(
        archives: impl IntoIterator<Item = &'a Archive>,
        id: &str,
        reader: &str,
        kept: SignedDuration,
    ) -> Result<Self> {
        let mut in_use = ArchivesInUse::default();
        // No prune deletes the files of other programs.
        for archive in archives.into_iter().filter(|archive| archive.is_ours()) {
            in_use.archives.push(archive.clone());
            let (storage, own) = archive.place();
            for name in [own].into_iter().chain(archive.older_archive_names()) {
                if !in_use.begin_reading(storage, name, id, reader, kept)? {
                    // The holders lie at the same destination, so marking them would fail, too.
                    break;
                }
            }
        }
        Ok(in_use)
    }

    /// Marks one archive as being read. Returns false, with a warning, if the mark cannot be written.
    fn begin_reading(
        &mut self,
        storage: &Arc<dyn Storage>,
        name: &str,
        id: &str,
        reader: &str,
        kept: SignedDuration,
    ) -> Result<bool> {
        match Reading::begin(storage, name, (id, reader), kept) {
            Ok(reading) => self.readings.push(reading),
            Err(error) if matches!(error.kind(), Kind::NotFound | Kind::Interrupted) => {
                return Err(error);
            }
            Err(error) => {
                self.warnings.push(format!(
                    "cannot protect `{}` from `backups prune`: {error}",
                    storage.path(name).display()
                ));
                return Ok(false);
            }
        }
        Ok(true)
    }
}

impl Drop for ArchivesInUse {
    fn drop(&mut self) {
        for archive in &self.archives {
            // A failure is ignored: the reader reports the damage, and has warned if the destination takes no marks.
            let _ = record::mark_damage_found_by_reads(archive);
        }
        if self.is_kept {
            return;
        }
        for reading in self.readings.drain(..) {
            // A failure is ignored: a remaining mark keeps the archive for a while and does no other harm.
            let _ = reading.end();
        }
    }
}

/// Removes the marks by which the restore with this `identity` has kept its `archives` from a prune.
pub(crate) fn remove_read_marks<'a>(
    identity: &Identity,
    archives: impl IntoIterator<Item = &'a Path>,
) -> Result<()> {
    let mut archives = archives.into_iter();
    archives.try_for_each(|path| remove_read_mark(path, &identity.key()))
}

/// Removes the mark that has kept the archive of `--backup-to` from a prune.
pub(crate) fn release_safety_archive(path: &Path) {
    // A failure is ignored: a remaining mark keeps the archive for some days and does no other harm.
    let _ = remove_read_mark(path, SAFETY_READER);
}

fn remove_read_mark(path: &Path, reader: &str) -> Result<()> {
    let Some(name) = path.file_name().and_then(|name| name.to_str()) else {
        return Ok(());
    };
    let storage = storage::open(path.parent().unwrap_or(Path::new("")), &hurried())?;
    Reading::forget(&*storage, name, reader)
}
