//! Marks archives as being read, so that `backups prune` keeps them.
//!
//! A destination where nothing can be written is no reason to refuse a restore, so that is only a warning.

use std::path::Path;
use std::sync::Arc;

use jiff::SignedDuration;

use crate::archive::Archive;
use crate::catalog::Reading;
use crate::error::{Kind, Result};
use crate::job::{Identity, JobId};
use crate::journal::Holder;
use crate::storage::{self, Storage, hurried};

/// How long an archive is kept for a restore that was interrupted.
const FOR_RESTORES: SignedDuration = SignedDuration::from_hours(7 * 24);

/// How long it is kept after a comparison was killed; longer than any error of a clock.
const FOR_COMPARISONS: SignedDuration = SignedDuration::from_hours(24);

/// The archives that this run reads.
pub(in crate::commands) struct ArchivesInUse {
    readings: Vec<Reading>,
    /// True if they are still needed when the run ends, however it ends.
    pub is_kept: bool,
    /// Why some archives could not be marked.
    pub warnings: Vec<String>,
}

impl ArchivesInUse {
    /// The archives of a restore. An interrupted restore needs them again.
    pub fn of_restore<'a>(
        identity: &Identity,
        archives: impl IntoIterator<Item = &'a Archive>,
    ) -> Result<Self> {
        let reader = format!("a restore by {}", Holder::this());
        let mut in_use = ArchivesInUse::begin(archives, (&identity.key(), &reader), FOR_RESTORES)?;
        in_use.is_kept = true;
        Ok(in_use)
    }

    /// The base of a differential backup. One that is being deleted is noticed by the backup itself.
    pub fn of_backup<'a>(
        identity: &Identity,
        storage: &Arc<dyn Storage>,
        names: impl Iterator<Item = &'a str>,
    ) -> Self {
        let (id, reader) = (identity.key(), format!("a backup by {}", Holder::this()));
        let begin = |name| Reading::begin(storage, name, (&id, &reader), FOR_RESTORES).ok();
        ArchivesInUse {
            readings: names.filter_map(begin).collect(),
            is_kept: true,
            warnings: Vec::new(),
        }
    }

    /// The archives of a comparison or a check, which starts over if it is interrupted.
    pub fn of_comparison<'a>(archives: impl IntoIterator<Item = &'a Archive>) -> Result<Self> {
        let reader = format!("a comparison by {}", Holder::this());
        let id = JobId::random();
        ArchivesInUse::begin(archives, (id.as_str(), &reader), FOR_COMPARISONS)
    }

    fn begin<'a>(
        archives: impl IntoIterator<Item = &'a Archive>,
        reader: (&str, &str),
        kept: SignedDuration,
    ) -> Result<Self> {
        let mut in_use = ArchivesInUse {
            readings: Vec::new(),
            is_kept: false,
            warnings: Vec::new(),
        };
        // No prune deletes the files of other programs.
        for archive in archives.into_iter().filter(|archive| archive.is_ours()) {
            let (storage, own) = archive.place();
            for name in [own].into_iter().chain(archive.holder_names()) {
                match Reading::begin(storage, name, reader, kept) {
                    Ok(reading) => in_use.readings.push(reading),
                    Err(error) if error.kind() == Kind::NotFound => return Err(error),
                    Err(error) => {
                        in_use.warnings.push(format!(
                            "cannot protect `{}` from `backups prune`: {error}",
                            storage.path(name).display()
                        ));
                        // The holders lie at the same destination.
                        break;
                    }
                }
            }
        }
        Ok(in_use)
    }
}

impl Drop for ArchivesInUse {
    fn drop(&mut self) {
        if self.is_kept {
            return;
        }
        for reading in self.readings.drain(..) {
            // What is left keeps the archive for a while and does no other harm.
            let _ = reading.end();
        }
    }
}

/// Removes what an interrupted restore has left beside its archives, after the restore was cancelled.
pub(in crate::commands) fn forget<'a>(
    identity: &Identity,
    archives: impl IntoIterator<Item = &'a Path>,
) -> Result<()> {
    for path in archives {
        let folder = path.parent().unwrap_or(Path::new(""));
        if let Some(name) = path.file_name().and_then(|name| name.to_str()) {
            let storage = storage::open(folder, &hurried())?;
            Reading::forget(&*storage, name, &identity.key())?;
        }
    }
    Ok(())
}
