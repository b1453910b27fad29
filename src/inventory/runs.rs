//! The runs at a destination: what is left of each, which of them still count, and which are forgotten.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use jiff::{SignedDuration, Timestamp};

use crate::archive::Archive;
use crate::catalog::{
    self, Absence, CatalogArchive, Condition, Entry, Holdings, RunFiles, RunMember, RunRecord,
    runs_not_superseded,
};
use crate::error::Result;
use crate::inventory::archived::Archived;
use crate::inventory::listing::{Listing, list_archives, map_on_threads};
use crate::inventory::{Scope, open_existing_destination};
use crate::model::is_meant;
use crate::session::Session;
use crate::storage::Storage;

/// How long a run without archives is listed after later runs have taken its place.
const FAILURES_KEPT: SignedDuration = SignedDuration::from_hours(7 * 24);

/// The runs at a destination, oldest first.
pub(crate) struct Runs(pub Vec<RunRecord>);

impl Runs {
    /// Reads the runs of one cluster, or of all. A record that cannot be read causes a warning: archives do not need it.
    pub fn read(session: &Session, storage: &dyn Storage, cluster: Option<&str>) -> Result<Self> {
        let Runs(mut all) = Runs::read_every_record(session, storage)?;
        all.retain(|run| !run.has_found_nothing() && cluster.is_none_or(|it| run.cluster == it));
        Ok(Runs(all))
    }

    /// Reads the runs of all clusters, and also the records of the backups that have found no collection.
    pub fn read_every_record(session: &Session, storage: &dyn Storage) -> Result<Self> {
        let files = RunFiles::list_all(storage)?;
        let files: Vec<&RunFiles> = files.iter().collect();
        let ignore = |key: &str| {
            session.warn(&format!(
                "`{}` is ignored: it is damaged, or of a later version",
                storage.path(key).display()
            ));
        };
        let mut all = Vec::new();
        for (_, read) in map_on_threads(storage, &files, |files| {
            files.read_newest_record(storage, ignore)
        }) {
            match read {
                Ok(record) => all.extend(record),
                Err(error) if error.is_failed_read() => {
                    return Err(error);
                }
                Err(error) => session.warn(&format!("a run is ignored: {error}")),
            }
        }
        all.sort_by_key(RunRecord::chronological_sort_key);
        Ok(Runs(all))
    }
}

/// Returns the `archives`, of which only the names are known, each with the cluster of the run that has made it.
pub(super) fn with_clusters_from_runs(
    mut archives: Vec<CatalogArchive>,
    runs: &[RunRecord],
) -> Vec<CatalogArchive> {
    let mut servers = BTreeMap::new();
    if !archives.is_empty() {
        for run in runs {
            servers.extend(run.archives().map(|it| (&it.file, &run.cluster)));
        }
    }
    for CatalogArchive { entry, .. } in &mut archives {
        if let Some(server) = servers.get(&entry.file) {
            entry.cluster.clone_from(server);
        }
    }
    archives
}

/// Fails if the roles and users that the run of this archive has stored are damaged.
pub(crate) fn check_stored_roles_intact(archive: &Archive) -> Result<()> {
    if !archive.is_ours() {
        return Ok(());
    }
    let storage = &**archive.place().0;
    // An archive can be used alone, by somebody who may read nothing beside it.
    let all = RunFiles::list_all(storage).unwrap_or_default();
    let all: Vec<&RunFiles> = all.iter().filter(|it| it.may_have_attachments()).collect();
    let runs = map_on_threads(storage, &all, |files| {
        files.read_newest_record(storage, |_| ())
    });
    let mut runs = runs.into_iter().filter_map(|(_, run)| run.ok().flatten());
    let own = runs.find(|run| run.has_archive_with_seal(archive.hash()));
    own.map_or(Ok(()), |run| run.check_attachments(storage))
}

/// The state of the archive that a run was to make of one collection: present, unreadable, deleted or never saved.
#[derive(Clone, Debug)]
pub(crate) enum ArchiveFate {
    /// The collection's archive is at the destination.
    Archive(Box<Archived>),
    /// The collection's archive is at the destination and cannot be opened.
    Unreadable,
    /// The collection's archive was deleted or replaced.
    Deleted,
    /// The run has made no archive, or has not recorded it.
    NotSaved,
}

impl ArchiveFate {
    /// The word for this state in lists and in JSON, such as `deleted`.
    pub fn name(&self) -> &'static str {
        match self {
            ArchiveFate::Archive(archived) => archived.status().name(),
            ArchiveFate::Unreadable => "unreadable",
            ArchiveFate::Deleted => "deleted",
            ArchiveFate::NotSaved => "not saved",
        }
    }

    pub fn is_good(&self) -> bool {
        matches!(self, ArchiveFate::Archive(archived) if archived.status().is_good())
    }

    pub fn is_damaged(&self) -> bool {
        match self {
            ArchiveFate::Archive(archived) => archived.has_failed_verification(),
            other => matches!(other, ArchiveFate::Unreadable),
        }
    }
}

/// Finds the archives of runs in a listing, also after they were renamed.
pub(super) struct ArchivesBySeal<'a> {
    archives: BTreeMap<&'a str, Vec<&'a Archived>>,
    listing: &'a Listing,
}

impl<'a> ArchivesBySeal<'a> {
    pub fn from_listing(listing: &'a Listing) -> Self {
        let mut archives: BTreeMap<&str, Vec<&Archived>> = BTreeMap::new();
        for archived in &listing.archives {
            archives
                .entry(&archived.entry.seal)
                .or_default()
                .push(archived);
        }
        ArchivesBySeal { archives, listing }
    }

    pub fn fate_of_run_member(&self, member: &RunMember) -> ArchiveFate {
        let Some(saved) = &member.archive else {
            return ArchiveFate::NotSaved;
        };
        let copies = self.archives.get(saved.seal.as_str()).into_iter().flatten();
        let is_unreadable = || self.listing.opening_error(&saved.file).is_some();
        match copies.max_by_key(|it| (it.status().is_good(), it.entry.file == saved.file)) {
            Some(archived) => ArchiveFate::Archive(Box::new(Archived::clone(archived))),
            None if is_unreadable() => ArchiveFate::Unreadable,
            None => ArchiveFate::Deleted,
        }
    }
}

/// A run in the list of `backups ls --runs`, with the state of the archive of each of its collections.
pub(crate) struct ListedRun {
    pub record: RunRecord,
    /// The state of the archive of each collection, in the order of the run's record.
    pub remains: Vec<ArchiveFate>,
}

impl ListedRun {
    /// The state of the run in one word, such as `complete`.
    pub fn status(&self) -> &'static str {
        let mut members = self.record.collections.iter();
        let remains = || self.remains.iter();
        if self.record.end.is_none() {
            "unfinished"
        } else if members.any(|it| it.exit_code != Some(0) || it.archive.is_none()) {
            "incomplete"
        } else if remains().any(ArchiveFate::is_damaged) {
            "damaged"
        } else if remains().all(ArchiveFate::is_good) {
            "complete"
        } else {
            "thinned"
        }
    }
}

/// Carries out `backups ls --runs`: lists the runs that were to save one of the collections in `scope`, oldest first.
pub(crate) fn list_runs(session: &Session, from: &Path, scope: &Scope) -> Result<Vec<ListedRun>> {
    let storage = open_existing_destination(from, &session.context().policy)?;
    let Runs(mut all) = Runs::read(session, &*storage, scope.cluster.as_deref())?;
    let is_named = |it: &RunMember| {
        scope
            .collections
            .iter()
            .any(|name| is_meant(name, &it.name))
    };
    all.retain(|run| scope.collections.is_empty() || run.collections.iter().any(is_named));
    let listing = list_archives(session, from, &Scope::default())?;
    let archives = ArchivesBySeal::from_listing(&listing);
    let listed = |record: RunRecord| ListedRun {
        remains: record
            .collections
            .iter()
            .map(|it| archives.fate_of_run_member(it))
            .collect(),
        record,
    };
    Ok(all.into_iter().map(listed).collect())
}

/// Deletes the records of runs of which no archive is left. The record of a run that has saved nothing stays for a
/// week, and as long as it is the newest record for its collections. The record of a run which shows when a collection
/// was deleted also stays, and so does the last record of each backup that has found no collection.
pub(super) fn prune_run_records(session: &Session, storage: &dyn Storage) -> Result<()> {
    // The records are read before the names, because an archive is there before a record names it.
    let Runs(all) = Runs::read_every_record(session, storage)?;
    let (mut fruitless, runs): (Vec<_>, Vec<_>) =
        all.into_iter().partition(RunRecord::has_found_nothing);
    fruitless.reverse();
    let mut seen = BTreeSet::new();
    fruitless.retain(|run| !seen.insert((run.cluster.clone(), run.selector.clone())));
    let Some(newest) = runs.last().map(|run| run.started) else {
        return Ok(());
    };

    let names = storage.list("")?;
    let mut names: BTreeSet<&str> = names.iter().map(|(name, _)| name.as_str()).collect();
    for deleted in catalog::leftovers(names.iter().copied()) {
        names.remove(deleted.as_str());
    }
    let shown = names.iter().filter(|it| !it.starts_with('.'));
    let by_name = shown.filter_map(|name| {
        Some(CatalogArchive::new(
            Entry::from_archive_name(name)?,
            Condition::Unreadable,
        ))
    });
    let holdings = Holdings::new(
        with_clusters_from_runs(by_name.collect(), &runs),
        runs,
        Timestamp::now(),
    );

    let runs = &holdings.runs;
    let mut witnesses = BTreeSet::new();
    for choice in catalog::choose_archives_for_each_server(&holdings) {
        for chosen in choice.collections.values() {
            if let Some(Absence::Deleted { run, .. }) = chosen.absence {
                witnesses.insert(&runs[run].id);
            }
        }
    }

    let current = runs_not_superseded(runs.iter().rev().filter(|run| !run.is_partial), |_| true);
    let is_needed = |run: &RunRecord| {
        if witnesses.contains(&run.id) {
            return true;
        }
        if run.end.is_some() && run.archives().next().is_some() {
            return run.archives().any(|it| names.contains(it.file.as_str()));
        }
        current.iter().any(|it| it.id == run.id)
            || newest.duration_since(run.started) < FAILURES_KEPT
    };

    let forgotten = runs.iter().filter(|run| !is_needed(run)).chain(&fruitless);
    let ids: Vec<&str> = forgotten.map(|run| run.id.as_str()).collect();
    if ids.is_empty() {
        return Ok(());
    }
    RunFiles::delete_files_of_runs(storage, &ids)
}
