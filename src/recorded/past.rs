//! Finds what earlier jobs have done. A query that says "reads every job" costs a file for each old one.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::job::RecordedJob;
use super::kind::ExactKind;
use super::list::readable;
use super::notes::HAS_ITS_ARCHIVE;
use super::runs::is_verdict_exit_code;
use crate::error::Result;
use crate::job::{Identity, JobId, Verdict};
use crate::journal::{State, StateDir, VERIFY};

/// The finished job whose outcome a repeated command may report: the last with exactly this identity. A backup has
/// none, because a repeated command makes a new archive.
pub(crate) fn reusable_job(jobs: &StateDir, identity: &Identity) -> Result<Option<State>> {
    match ExactKind::of(identity) {
        ExactKind::Backup => Ok(None),
        ExactKind::Restore
        | ExactKind::Drill
        | ExactKind::Repair
        | ExactKind::Copy
        | ExactKind::Sync
        | ExactKind::Clear
        | ExactKind::Deletion => jobs.last_finished_job(identity),
    }
}

/// The newest finished jobs with the verb, the source and the target of `identity`, at any server, oldest first.
pub(crate) fn finished_with_same_ends(jobs: &StateDir, identity: &Identity) -> Result<Vec<State>> {
    let all = readable(jobs.candidate_jobs_for_identity(identity)?);
    Ok(all
        .filter(|job| job.is_done && job.spec.identity.is_about_the_same(identity))
        .collect())
}

/// The newest successful jobs with the ends of `identity` that began no later than `later`, newest first.
pub(crate) fn successes_before(
    jobs: &StateDir,
    identity: &Identity,
    later: &State,
) -> Result<Vec<State>> {
    let all = finished_with_same_ends(jobs, identity)?.into_iter().rev();
    Ok(all
        .filter(|job| job.exit_code == Some(0) && job.started <= later.started)
        .collect())
}

/// The last finished backup into the destination with this absolute path. Reads every job.
pub(crate) fn last_backup_into(jobs: &StateDir, destination: &str) -> Result<Option<State>> {
    Ok(readable(jobs.jobs()?).rfind(|job| {
        job.is_done
            && RecordedJob::of(job).kind() == ExactKind::Backup
            && job.spec.identity.target == destination
    }))
}

/// The restores and drills that began at `time` or later, or that have work left, at any server.
pub(crate) fn restores_since(jobs: &StateDir, time: Timestamp) -> Result<Vec<State>> {
    let all = readable(jobs.candidate_jobs_since(time)?);
    Ok(all
        .filter(|job| RecordedJob::of(job).kind().reads_archives())
        .collect())
}

/// The finished restores and drills that were to write objects, with any exit code and at any server, newest first.
/// Reads every job.
pub(crate) fn finished_restores(jobs: &StateDir) -> Result<Vec<State>> {
    let all = readable(jobs.jobs()?).rev();
    Ok(all
        .filter(|job| {
            job.is_done
                && job.spec.identity.with_data
                && RecordedJob::of(job).kind().reads_archives()
        })
        .collect())
}

/// The restores of objects, drills and repairs that have ended complete or incomplete, at any server, oldest first.
/// Reads every job, and returns none if they cannot be listed.
pub(crate) fn restores_and_repairs_without_difference(jobs: &StateDir) -> Vec<State> {
    let codes = [Verdict::Complete, Verdict::Incomplete].map(|verdict| Some(verdict.exit_code()));
    let is_wanted = |job: &State| {
        let identity = &job.spec.identity;
        ExactKind::of(identity).is_stored_as_restore()
            && identity.with_data
            && codes.contains(&job.exit_code)
    };
    readable(jobs.jobs().unwrap_or_default())
        .filter(is_wanted)
        .collect()
}

/// The finished jobs at exactly this address that may have done a part of the `wanted` restore of all collections, by
/// restoring one of the `existing` ones: such restores from the same source, and verified merges. They come newest
/// first. Reads every job.
pub(crate) fn recoveries_of(
    jobs: &StateDir,
    wanted: &Identity,
    existing: &BTreeSet<&str>,
    address: &str,
) -> Result<Vec<State>> {
    let is_relevant = |state: &State| {
        let job = RecordedJob::of(state);
        let identity = &state.spec.identity;
        // Jobs of earlier releases do not tell which of their collections are incomplete.
        let is_partly_done = state.exit_code == Some(Verdict::Incomplete.exit_code())
            && job
                .members()
                .any(|member| HAS_ITS_ARCHIVE.of_member(member.number).is_in(state));
        let is_verified_merge =
            job.kind().reads_archives() && identity.merge && VERIFY.is_in(state);
        (state.exit_code == Some(0) || is_partly_done)
            && job.is_at(address)
            && (is_verified_merge || identity.is_about_the_same(wanted))
            && identity.targets().any(|target| existing.contains(target))
    };
    Ok(readable(jobs.jobs()?).rev().filter(is_relevant).collect())
}

/// The jobs that the run with this id has started, oldest first; none if they cannot be listed.
pub(crate) fn started_by_run(jobs: &StateDir, run: &JobId) -> Vec<State> {
    let all = readable(jobs.candidate_jobs_for_run(run).unwrap_or_default());
    all.filter(|job| RecordedJob::of(job).run_id().as_deref() == Some(run.as_str()))
        .collect()
}

/// The jobs from which `status` learns the history of a server, oldest first.
#[derive(Default)]
pub(crate) struct ServerJobs {
    /// All backups, of any server, finished or not.
    pub backups: Vec<State>,
    /// The jobs that have written objects at exactly the server's address, and have ended with a verdict.
    pub writers: Vec<State>,
}

/// The history of the server at `address`. Reads every job, and is empty if they cannot be listed.
pub(crate) fn of_server(jobs: &StateDir, address: &str) -> ServerJobs {
    let mut found = ServerJobs::default();
    for state in readable(jobs.jobs().unwrap_or_default()) {
        let job = RecordedJob::of(&state);
        if job.kind() == ExactKind::Backup {
            found.backups.push(state);
        } else if job.kind().writes_objects()
            && job.is_at(address)
            && state.exit_code.is_some_and(is_verdict_exit_code)
        {
            found.writers.push(state);
        }
    }
    found
}
