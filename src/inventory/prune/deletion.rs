//! Carries out the plan of a prune: deletes its archives, and then the records and hidden files that nothing needs any more.
//!
//! The destination may have changed since the plan was made. So this module may keep an archive that the plan deletes,
//! but it never deletes one that the plan keeps. `catalog/removal.rs` has the steps that delete one archive safely.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;

use super::needed::UnfinishedJobs;
use super::run_marks::{mark_deleted_newest_archives, mark_newest_leftovers};
use super::{Fate, PrunePlan, PruneRequest};
use crate::catalog::{self, Group, Removal};
use crate::error::Result;
use crate::inventory::archived::Archived;
use crate::inventory::listing::{Listing, map_on_threads};
use crate::inventory::points::remove_obsolete_restore_marks;
use crate::inventory::runs::prune_run_records;
use crate::inventory::{open_existing_destination, protected};
use crate::session::Session;
use crate::storage::{Storage, is_object_lock_error, open_revision_pruner};

/// What a prune has done.
#[derive(Debug, Default)]
pub struct PrunedArchives {
    /// The deleted archives.
    pub deleted: Vec<Archived>,
    /// The number of deleted archives of which some files are left, for a later prune to delete.
    pub later: usize,
    /// The number of archives that another process has deleted at the same time.
    pub by_others: usize,
}

/// Deletes the archives that `plan` does not keep, and the files that earlier prunes have left. The plan may be hours
/// old, so an archive that is needed by now is kept. A whole group is kept if another prune has deleted archives of it
/// that this plan keeps.
pub fn prune(
    session: &Session,
    request: &PruneRequest,
    plan: &PrunePlan,
    now: Timestamp,
) -> Result<PrunedArchives> {
    let storage = open_existing_destination(&request.from, &session.context().policy)?;
    let jobs = UnfinishedJobs::read(session)?;
    let names = BTreeSet::from_iter(storage.list("")?.into_iter().map(|(name, _)| name));
    let changed = groups_pruned_by_others(&*storage, &names, plan)?;
    for group in &changed {
        session.warn(&format!(
            "no archive of `{}` is deleted, because another process is deleting its archives; run `elysiactl backups prune` again",
            group.collection
        ));
    }

    // A full disk must not prevent the deletion that frees it.
    let marked = mark_deleted_newest_archives(session, &*storage, plan)
        .and_then(|()| mark_newest_leftovers(session, &*storage, &names, plan));
    if let Err(error) = marked {
        session.warn(&format!(
            "the deleted archives count as lost until the next backup: {error}"
        ));
    }

    let mut marks = plan.verdicts.iter().flat_map(|it| &it.new_marks);
    if let Err(error) = marks.try_for_each(|it| storage.put(it, format!("{now}\n").as_bytes())) {
        session.warn(&format!("the archives that stay are not marked: {error}"));
    }

    let mut pruned = PrunedArchives::default();
    let is_unchanged = |it: &&Archived| !changed.contains(&it.entry.group());
    // Differentials are deleted first, because a base must stay for as long as one of them needs it.
    let is_differential = |it: &&Archived| catalog::is_differential_archive_name(&it.entry.file);
    let (differentials, others): (Vec<&Archived>, Vec<&Archived>) = plan
        .deleted()
        .filter(is_unchanged)
        .partition(is_differential);

    let mut remove_all = |deleted: &[&Archived], bases: BTreeMap<&str, &str>| {
        let remove = |archived: &Archived| {
            session.stop.check()?;
            let file = archived.entry.file.as_str();
            let dependant = bases.get(file).map(|it| format!("the base of `{it}`"));
            match jobs.describe_job_needing_archive(file).or(dependant) {
                Some(reader) => Ok(Removal::Read(reader)),
                None => catalog::remove(&*storage, file, now),
            }
        };
        let mut outcome = Ok(());
        for (place, removal) in map_on_threads(&*storage, deleted, remove) {
            match removal {
                Ok(removal) => pruned.record_removal(session, deleted[place], removal),
                Err(error) if is_object_lock_error(&error) => session.warn(&format!(
                    "`{}` is kept, because it is still locked: {error}",
                    deleted[place].entry.file
                )),
                Err(error) => outcome = outcome.and(Err(error)),
            }
        }
        outcome
    };

    let mut outcome = remove_all(&differentials, BTreeMap::new());
    if !others.is_empty() {
        // A differential may have stayed, or may have been made since the plan.
        let left =
            Listing::read_matching_archives(&storage, &[], catalog::is_differential_archive_name);
        let removed = left.and_then(|remaining| {
            remove_all(
                &others,
                protected::bases_needed_by_differentials(
                    &remaining.outlines,
                    &remaining.unreadable,
                    &BTreeSet::new(),
                ),
            )
        });
        outcome = outcome.and(removed);
    }

    for name in &plan.leftovers {
        outcome = outcome.and_then(|()| {
            session.stop.check()?;
            match catalog::remove_rest(&*storage, name, now) {
                Err(error) if is_object_lock_error(&error) => {
                    session.warn(&format!("files of `{name}` are still locked: {error}"));
                    Ok(())
                }
                removed => removed.map(drop),
            }
        });
    }

    remove_from_catalogue(session, &storage, &pruned.deleted);
    if outcome.is_ok() {
        remove_obsolete_records(session, request, &storage);
    }

    match (outcome, pruned.deleted.len()) {
        (Ok(()), _) => Ok(pruned),
        (Err(error), 0) => Err(error.with_kept("no archive was deleted")),
        (Err(error), count) => Err(error.with_kept(format!(
            "all archives except {count} that were deleted before the error"
        ))),
    }
}

/// Deletes the records of runs, the marks of restores and the hidden files that no archive needs any more. A failure is
/// only a warning.
fn remove_obsolete_records(session: &Session, request: &PruneRequest, storage: &Arc<dyn Storage>) {
    if let Err(error) = prune_run_records(session, &**storage) {
        session.warn(&format!("the records of old runs are kept: {error}"));
    }
    if let Err(error) = remove_obsolete_restore_marks(storage) {
        session.warn(&format!("the marks of old restores are kept: {error}"));
    }
    if let Err(error) = remove_old_revisions(session, request, &**storage) {
        session.warn(&format!("old hidden files are kept: {error}"));
    }
}

/// Deletes the leases, marks and other hidden files that commands at an append-only destination had to leave.
fn remove_old_revisions(
    session: &Session,
    request: &PruneRequest,
    storage: &dyn Storage,
) -> Result<()> {
    let old = open_revision_pruner(&request.from, &session.context().policy)?;
    let names = old.names_with_revisions()?;
    let names: Vec<&String> = names.iter().collect();
    let remove = |name: &String| session.stop.check().and_then(|()| old.remove(name));
    let mut removed = map_on_threads(storage, &names, remove).into_iter();
    removed.try_for_each(|(_, outcome)| outcome)
}

/// The groups that have lost an archive which the `plan` keeps, because another process is pruning them.
fn groups_pruned_by_others(
    storage: &dyn Storage,
    names: &BTreeSet<String>,
    plan: &PrunePlan,
) -> Result<BTreeSet<Group>> {
    let deleted = catalog::leftovers(names.iter().map(String::as_str));
    let mut changed = BTreeSet::new();
    for kept in plan.verdicts.iter().filter(|it| it.fate != Fate::Deleted) {
        let file = &kept.archived.entry.file;
        // A prune that was refused, and a bucket that was undeleted, leave marks beside whole archives.
        if !names.contains(file)
            || deleted.contains(file) && !catalog::archive_exists(storage, file)?
        {
            changed.insert(kept.archived.entry.group());
        }
    }
    Ok(changed)
}

impl PrunedArchives {
    fn record_removal(&mut self, session: &Session, archived: &Archived, removal: Removal) {
        match removal {
            Removal::Read(by) => session.warn(&format!(
                "`{}` is not deleted, because it is needed now: {by}",
                archived.entry.file
            )),
            Removal::Gone => self.by_others += 1,
            Removal::Begun => {
                self.later += 1;
                self.deleted.push(archived.clone());
            }
            Removal::Done => self.deleted.push(archived.clone()),
        }
    }
}

/// Removes deleted archives from the catalogue file.
fn remove_from_catalogue(session: &Session, storage: &Arc<dyn Storage>, deleted: &[Archived]) {
    if deleted.is_empty() {
        return;
    }
    let gone: BTreeSet<&str> = deleted.iter().map(|it| it.entry.file.as_str()).collect();
    let updated = catalog::remember(&**storage, |entries| {
        entries.retain(|entry| !gone.contains(entry.file.as_str()));
    });
    if let Err(error) = updated {
        session.warn(&format!("the catalogue is not updated: {error}"));
    }
}
