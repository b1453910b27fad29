//! Keeps an unfinished archive that may be the only copy of a lost collection.
//!
//! A backup deletes the unfinished archives that nobody can resume, because it reads their objects again. That reason
//! fails if the collection is gone, or is not known to be the same. Without a finished archive of that collection, the
//! unfinished one then loses only its job and its lease. No command deletes an archive that has neither.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::archive::{Archive, Contents, Options};
use crate::catalog::counts_for_cluster;
use crate::error::{Kind, Result};
use crate::inventory::{Archived, Listing, salvage_advice};
use crate::journal::State;
use crate::printed;
use crate::recorded::notes::ARCHIVE;
use crate::session::{Session, has_published_archive};
use crate::storage::{self, Local, Staging, Storage};

/// The path at which the archive of a backup `job` lies until it is finished.
pub(in crate::commands) fn unfinished_archive_path(job: &State) -> Option<PathBuf> {
    let name = ARCHIVE.of(job).ok()??;
    if has_published_archive(job) {
        return None;
    }
    let folder = Path::new(&job.spec.identity.target);
    let hidden = folder.join(Staging::of(&Local::at(folder), &name).key());
    Some(if hidden.exists() {
        hidden
    } else {
        folder.join(name)
    })
}

/// True if the unfinished archive at `key` may have objects, and its collection has no finished archive. False if it
/// shares one of the `present` traits, which are those of the collection on the server.
pub(super) fn is_only_copy(
    storage: &Arc<dyn Storage>,
    key: &str,
    present: &[String],
) -> Result<bool> {
    let header = match Archive::header_of_unfinished(storage, key) {
        Ok(Some(header)) => header,
        Err(error) if error.is_inconclusive() => return Err(error),
        // Without its header, nothing of it can be salvaged. A file that only this process cannot read may be intact.
        Err(error) => {
            let kinds = [Kind::Difference, Kind::NotFound, Kind::Incompatible];
            return Ok(!kinds.contains(&error.kind()));
        }
        Ok(None) => return Ok(false),
    };
    let traits = &header.options.incarnation;
    let shares_trait = |others: &[String]| others.iter().any(|it| traits.contains(it));
    if header.contents != Contents::Full
        || shares_trait(present)
        || storage.is_folder(key)? && !has_parts(&**storage, key)?
    {
        return Ok(false);
    }
    let listing = Listing::read_for_collection(storage, header.collection.as_str(), &[])?;
    let has_shards = traits
        .iter()
        .any(|it| !it.starts_with(Options::NON_SHARD_ENTRY_PREFIX));
    let is_of_collection = |Archived { entry, .. }: &Archived| {
        if has_shards {
            return shares_trait(listing.source_shard_names(entry));
        }
        // Tenants may have been created again under their names, so a later archive proves nothing.
        entry.timestamp <= header.started
            && entry.object_count > 0
            && counts_for_cluster(&entry.cluster, &header.options.cluster)
    };
    Ok(!listing.archives.iter().any(|archived| {
        archived.status().is_good()
            && archived.entry.has_objects()
            && archived.entry.selection_by_user().is_empty()
            && is_of_collection(archived)
    }))
}

/// True if the folder archive at `key` has a file of objects, in either format.
fn has_parts(storage: &dyn Storage, key: &str) -> Result<bool> {
    let parts = |folder: &str| storage.list(&format!("{key}/{folder}"));
    Ok(!parts("objects")?.is_empty() || !parts("objects.parquet")?.is_empty())
}

/// Warns that the unfinished archive at `path` stays, even if the user wants to hear only of failures.
pub(super) fn announce_kept(session: &Session, collection: &str, path: &Path) {
    let removal = if storage::is_remote(path) {
        "delete that folder in the bucket".to_owned()
    } else {
        format!("run `rm -r {}`", printed::quoted(&printed::absolute(path)))
    };
    let warning = format!(
        "the unfinished archive `{}` is kept, because it may be the only copy of an earlier `{collection}`; {}; to \
         remove it, {removal}",
        path.display(),
        salvage_advice(path)
    );
    session.alert(&warning);
}
