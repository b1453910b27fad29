//! Finds the unfinished jobs that use a collection, an archive or a destination. Lists are oldest first.

use super::job::RecordedJob;
use super::kind::ExactKind;
use super::list::{JobList, readable};
use super::notes::ARCHIVE;
use crate::error::Result;
use crate::job::{Identity, JobId};
use crate::journal::{Listed, State, StateDir};
use crate::model::address::Address;

/// The unfinished jobs that are wanted, running or not.
pub(super) fn matching(jobs: &StateDir, is_wanted: impl Fn(&State) -> bool) -> Result<Vec<State>> {
    let all = readable(jobs.jobs_with_work_left()?);
    Ok(all.filter(|job| !job.is_done && is_wanted(job)).collect())
}

/// The unfinished jobs that are wanted, and that no process runs.
fn stopped_matching(jobs: &StateDir, is_wanted: impl Fn(&State) -> bool) -> Result<Vec<State>> {
    let mut all = jobs.jobs_with_work_left()?;
    all.retain(|job| !job.is_running);
    Ok(readable(all)
        .filter(|job| !job.is_done && is_wanted(job))
        .collect())
}

/// The unfinished jobs with the verb, the source and the target of `identity`, at any server.
pub(crate) fn with_same_ends(jobs: &StateDir, identity: &Identity) -> Result<Vec<State>> {
    matching(jobs, |job| job.spec.identity.is_about_the_same(identity))
}

/// Those jobs [`with_same_ends`] that no process runs.
pub(crate) fn stopped_with_same_ends(jobs: &StateDir, identity: &Identity) -> Result<Vec<State>> {
    stopped_matching(jobs, |job| job.spec.identity.is_about_the_same(identity))
}

/// The unfinished jobs that read, write or clear a collection with this name, at any server.
pub(crate) fn users_of(jobs: &StateDir, collection: &str) -> Result<Vec<State>> {
    matching(jobs, |job| RecordedJob::of(job).uses(collection))
}

/// The unfinished jobs that fill a collection with this name, at any server, except the caller's `own`.
pub(crate) fn fillers_of(
    jobs: &StateDir,
    collection: &str,
    own: Option<&JobId>,
) -> Result<Vec<State>> {
    matching(jobs, |state| {
        let job = RecordedJob::of(state);
        own != Some(&state.job) && job.kind().fills_collections() && job.has_target(collection)
    })
}

/// The unfinished repairs of the collection at exactly this address.
pub(crate) fn repairs_of(jobs: &StateDir, collection: &str, address: &str) -> Result<Vec<State>> {
    matching(jobs, |state| {
        let job = RecordedJob::of(state);
        job.kind() == ExactKind::Repair && state.collection() == collection && job.is_at(address)
    })
}

/// The unfinished syncs with the collections of `identity` that write to exactly this address.
pub(crate) fn syncs_to(jobs: &StateDir, identity: &Identity, address: &str) -> Result<Vec<State>> {
    matching(jobs, |state| {
        let job = RecordedJob::of(state);
        job.kind() == ExactKind::Sync
            && state.spec.identity.is_about_the_same(identity)
            && job.is_at(address)
    })
}

/// The first unfinished restore that merges other archives into a target of `wanted`, and [may be
/// at](RecordedJob::may_be_at) this address. `None` if `wanted` has such a merge of its own to continue.
pub(crate) fn rival_merge(
    jobs: &StateDir,
    wanted: &Identity,
    address: &str,
) -> Result<Option<State>> {
    let merges = matching(jobs, |state| {
        let job = RecordedJob::of(state);
        job.kind().reads_archives()
            && state.spec.identity.merge
            && job.may_be_at(address)
            && wanted.targets().any(|target| job.has_target(target))
    })?;
    if merges
        .iter()
        .any(|job| job.spec.identity.is_about_the_same(wanted))
    {
        return Ok(None);
    }
    Ok(merges.into_iter().next())
}

/// The unfinished restores that have found an archive damaged, and so need another one. Returns none if the jobs cannot
/// be listed.
pub(crate) fn awaiting_other_archive(jobs: &StateDir) -> Vec<State> {
    matching(jobs, |job| RecordedJob::of(job).awaits_other_archive()).unwrap_or_default()
}

/// The unfinished restores and drills that no process runs. Returns none if the jobs cannot be listed.
pub(crate) fn stopped_archive_readers(jobs: &StateDir) -> Vec<State> {
    stopped_matching(jobs, |job| RecordedJob::of(job).kind().reads_archives()).unwrap_or_default()
}

/// The first unfinished drill that no process runs; `None` also if the jobs cannot be listed.
pub(crate) fn stopped_drill(jobs: &StateDir) -> Option<State> {
    stopped_archive_readers(jobs)
        .into_iter()
        .find(|job| RecordedJob::of(job).kind() == ExactKind::Drill)
}

/// The unfinished backups into the destination with this absolute path.
pub(crate) fn backups_into(jobs: &StateDir, destination: &str) -> Result<Vec<State>> {
    matching(jobs, |job| job.spec.identity.target == destination)
}

/// The stopped backups at the host and port of `server` that `jobs resume` can continue: not those to a pipe, and not
/// the partitioned ones, which a scheduler repeats.
pub(crate) fn resumable_backups(jobs: &StateDir, server: &Address) -> Result<Vec<State>> {
    stopped_matching(jobs, |state| {
        let job = RecordedJob::of(state);
        job.kind() == ExactKind::Backup
            && job.is_at_host_and_port(server)
            && job.partitioned_run_id().is_none()
            && !job.settings().is_piped()
    })
}

/// The stopped backups to a pipe of the collection at exactly this address.
pub(crate) fn stopped_piped_backups(
    jobs: &StateDir,
    collection: &str,
    address: &str,
) -> Result<Vec<State>> {
    stopped_matching(jobs, |state| {
        let job = RecordedJob::of(state);
        job.settings().is_piped() && state.collection() == collection && job.is_at(address)
    })
}

/// The append-only destinations of the unfinished backups. Reads every job, so it is for the few at a checkpoint.
pub(crate) fn append_only_destinations(jobs: &StateDir) -> Result<Vec<String>> {
    let backups = readable(jobs.jobs()?)
        .filter(|job| !job.is_done && RecordedJob::of(job).settings().is_append_only());
    Ok(backups.map(|job| job.spec.identity.target).collect())
}

/// True if an unfinished job writes the archive with this name. Names are unique at a destination.
pub(crate) fn any_writes_archive(jobs: &StateDir, name: &str) -> Result<bool> {
    let writers = matching(jobs, |job| {
        ARCHIVE.of(job).ok().flatten().as_deref() == Some(name)
    })?;
    Ok(!writers.is_empty())
}

/// True if an unfinished job `needs` some file. A job that cannot be read counts, because nobody knows what it needs.
pub(crate) fn any_may_need(jobs: &StateDir, needs: impl Fn(&State) -> bool) -> Result<bool> {
    let all = JobList::with_work_left(jobs)?;
    Ok(all
        .not_done()
        .any(|job| job.state.as_ref().map_or(true, &needs)))
}

/// True if an unfinished job reads or writes the file or folder at `path`. A job that cannot be read counts.
pub(crate) fn any_may_use_path(jobs: &StateDir, path: &str) -> Result<bool> {
    any_may_need(jobs, |job| {
        let identity = &job.spec.identity;
        identity.source.contains(path) || identity.target.contains(path)
    })
}

/// The ids of the unfinished jobs, and of those that cannot be read.
pub(crate) fn ids_with_unreadable(jobs: &StateDir) -> Result<Vec<JobId>> {
    let all = JobList::with_work_left(jobs)?;
    Ok(all.not_done().map(|job| job.id.clone()).collect())
}

/// The backups that no process runs, and that are unfinished or still have something to undo.
pub(crate) fn idle_backups_with_work_left(jobs: &StateDir) -> Result<Vec<JobId>> {
    let mut all = jobs.jobs_with_work_left()?;
    all.retain(|job| !job.is_running);
    let backups = readable(all).filter(|job| RecordedJob::of(job).kind() == ExactKind::Backup);
    Ok(backups.map(|job| job.job).collect())
}

/// The jobs that are unfinished, have something to undo or cannot be read, except those that another process runs.
pub(crate) fn not_run_elsewhere(jobs: &StateDir) -> Result<Vec<Listed>> {
    let mut all = jobs.jobs_with_work_left()?;
    all.retain(|job| {
        !job.is_running
            || job
                .holder
                .as_ref()
                .is_some_and(|holder| holder.pid == std::process::id())
    });
    Ok(all)
}

/// The jobs that still owe a change to a server, even if their state cannot be read. Reads every job, and returns none
/// if they cannot be listed.
pub(crate) fn with_obligations(jobs: &StateDir) -> Vec<JobId> {
    let ids = jobs
        .jobs()
        .unwrap_or_default()
        .into_iter()
        .map(|job| job.id);
    ids.filter(|id| jobs.obligations_of(id).is_ok_and(|owed| !owed.is_empty()))
        .collect()
}
