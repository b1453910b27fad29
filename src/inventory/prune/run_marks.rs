//! Marks in the records of runs which of their archives a prune deletes, where they would otherwise count as lost.
//!
//! A run's record outlasts an archive as long as the run has others. That matters only if no later usable archive of the
//! collection stays, as after `backups rm` of a damaged one. So an ordinary prune writes no mark.

use std::collections::{BTreeMap, BTreeSet};

use super::{Fate, PrunePlan};
use crate::catalog::{archive_exists, order_in_archive_name, split_collection_from_archive_name};
use crate::error::Result;
use crate::inventory::runs::Runs;
use crate::session::Session;
use crate::storage::{Staging, Storage};

fn collection_in_name(file: &str) -> Option<&str> {
    split_collection_from_archive_name(file).map(|(collection, _)| collection)
}

/// Marks the archives that the `plan` deletes although it keeps no later usable one. Also marks those of the same
/// collections that earlier prunes have deleted, because they now follow the newest archive, too.
pub(super) fn mark_deleted_newest_archives(
    session: &Session,
    storage: &dyn Storage,
    plan: &PrunePlan,
) -> Result<()> {
    let mut last_kept = BTreeMap::new();
    for verdict in plan.verdicts.iter().filter(|it| it.fate != Fate::Deleted) {
        let entry = &verdict.archived.entry;
        if verdict.archived.status().is_good() {
            let last = last_kept.entry(entry.group()).or_insert(None);
            *last = order_in_archive_name(&entry.file).max(*last);
        }
    }
    // For each affected collection, the position in time after which its archives are gone.
    let mut affected = BTreeMap::new();
    for entry in plan.deleted().map(|it| &it.entry) {
        let kept = last_kept.get(&entry.group()).copied().flatten();
        if order_in_archive_name(&entry.file) > kept {
            affected.extend(collection_in_name(&entry.file).map(|it| (it, kept)));
        }
    }
    if affected.is_empty() {
        return Ok(());
    }

    let deleted = BTreeSet::from_iter(plan.deleted().map(|it| it.entry.file.as_str()));
    let names = BTreeMap::from_iter(storage.list("")?);
    let staying = names.keys().filter(|it| !deleted.contains(it.as_str()));
    let with_archives = BTreeSet::from_iter(staying.filter_map(|it| collection_in_name(it)));
    affected.retain(|collection, _| with_archives.contains(collection));
    // A lost archive leaves its report behind, and a deleted one does not.
    let was_pruned = |file: &str| {
        let reports = Staging::of(storage, file).report_file_keys();
        !names.contains_key(file) && !reports.iter().any(|it| names.contains_key(it))
    };

    for run in Runs::read(session, storage, None)?.0 {
        for saved in run.archives() {
            let file = saved.file.as_str();
            let kept = collection_in_name(file).and_then(|it| affected.get(it));
            if kept.is_some_and(|it| order_in_archive_name(file) > *it)
                && (deleted.contains(file) || was_pruned(file))
                && !run.is_deleted_on_purpose(saved)
            {
                run.mark_deleted_on_purpose(storage, saved)?;
            }
        }
    }
    Ok(())
}

/// Marks the archives whose deletion the `plan` finishes, if the `names` at the destination have only earlier ones of
/// their collections. If 0.1.13 or earlier has begun that deletion, its only sign goes with the last files.
pub(super) fn mark_newest_leftovers(
    session: &Session,
    storage: &dyn Storage,
    names: &BTreeSet<String>,
    plan: &PrunePlan,
) -> Result<()> {
    let mut leftovers = BTreeSet::from_iter(plan.leftovers.iter().map(String::as_str));
    let mut last_kept = BTreeMap::new();
    for name in names.iter().filter(|it| !leftovers.contains(it.as_str())) {
        if let Some(collection) = collection_in_name(name) {
            let last = last_kept.entry(collection).or_insert(None);
            *last = order_in_archive_name(name).max(*last);
        }
    }
    leftovers.retain(|file| {
        let kept = collection_in_name(file).and_then(|it| last_kept.get(it));
        kept.is_some_and(|it| order_in_archive_name(file) > *it)
    });
    if leftovers.is_empty() {
        return Ok(());
    }

    for run in Runs::read(session, storage, None)?.0 {
        for saved in run.archives() {
            if leftovers.contains(saved.file.as_str())
                && !run.is_deleted_on_purpose(saved)
                && !archive_exists(storage, &saved.file)?
            {
                run.mark_deleted_on_purpose(storage, saved)?;
            }
        }
    }
    Ok(())
}
