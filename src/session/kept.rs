//! Words the line `kept:` of an unfinished job from the job's records.

use super::has_published_archive;
use crate::count::counted_of;
use crate::job::Tally;
use crate::journal::{JobFolder, Obligation, State};
use crate::recorded::notes::{DELETED, UNCOUNTED_DELETION};
use crate::recorded::{ExactKind, RecordedJob};

/// Describes for an error message what an unfinished job has done so far, such as the number of objects in the target
/// collection.
pub(crate) fn describe_job_progress(folder: &JobFolder, state: &State, tally: &Tally) -> String {
    if has_published_archive(state) {
        let archive = state.archives.first().map_or("", String::as_str);
        return format!("the archive `{archive}` is finished");
    }
    let job = RecordedJob::of(state);
    // The total of a clear lacks the objects of the tenants that it activates.
    let lacks_some = job.kind().only_deletes() && job.settings().activates_tenants();
    let done = counted_of(
        tally.accepted,
        if lacks_some { None } else { state.total },
        "object",
    );
    let target = if state.spec.identity.is_group() {
        "the target collections"
    } else {
        "the target collection"
    };
    match job.kind() {
        ExactKind::Repair => "what was repaired so far".to_owned(),
        ExactKind::Backup => format!("{done} in the unfinished archive"),
        ExactKind::Restore if job.settings().replaces() => format!(
            "{done} in {target}; some may still have their old contents, \
             and the objects that the archive lacks may be partly deleted"
        ),
        // The first pass of a merge counts the existing objects that only the second one overwrites.
        ExactKind::Restore | ExactKind::Drill | ExactKind::Copy | ExactKind::Sync
            if state.stage == State::MOVING_REFERENCES
                || state.stage == State::MOVING_OBJECTS && state.spec.identity.merge =>
        {
            format!(
                "{done} in {target}; \
                 some may still have their old contents or lack their references"
            )
        }
        ExactKind::Restore | ExactKind::Drill | ExactKind::Copy | ExactKind::Sync => {
            format!("{done} in {target}")
        }
        ExactKind::Clear | ExactKind::Deletion => describe_deletions(folder, state, &done),
    }
}

/// Describes what a clear has deleted. `counted` has only the objects that its batches have deleted by id.
fn describe_deletions(folder: &JobFolder, state: &State, counted: &str) -> String {
    let name = state.collection();
    let is_for_good = RecordedJob::of(state).kind() == ExactKind::Deletion;
    let is_uncounted = UNCOUNTED_DELETION.is_in(state);
    let is_recreation = |it: &Obligation| matches!(it, Obligation::DroppedCollection { .. });
    let owes_recreation = folder
        .obligations()
        .map_or(true, |owed| owed.iter().any(is_recreation));
    if DELETED.is_in(state) {
        let since = match (is_for_good, owes_recreation) {
            (true, _) => "",
            (false, true) => ", and the job has not finished re-creating it",
            (false, false) => ", and is re-created",
        };
        format!("collection `{name}` was deleted with all its objects{since}")
    } else if owes_recreation || is_for_good && is_uncounted {
        format!("collection `{name}` may already be deleted with all its objects")
    } else if is_uncounted {
        format!("at least {counted} deleted so far")
    } else {
        format!("{counted} deleted so far")
    }
}
