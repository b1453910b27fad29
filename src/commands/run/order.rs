//! Decides in which order a run takes its collections, so that they take turns if no process has time for all.
//!
//! A run goes round its list, from the collection that it begins with. Only the order is decided here, and not which
//! collections are saved or which jobs are resumed.

use std::collections::BTreeSet;

use crate::job::JobKind;
use crate::recorded::{JobList, RecordedJob, RunState, RunStatus};

/// Why a collection of a run is left to do. The collections are taken in the order of these values.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Due {
    Interrupted,
    Untouched,
    /// Its finished job no longer counts. The collection whose job began first is repeated first.
    Again {
        started_millis: Option<i64>,
    },
}

/// The numbers of the `due` collections of the `run`, in the order in which it takes them.
pub(super) fn sort_due_collections(run: &RunState, mut due: Vec<(Due, usize)>) -> Vec<usize> {
    let first = first_number(run);
    due.sort_unstable_by_key(|&(why, number)| (why, number < first, number));
    due.into_iter().map(|(_, number)| number).collect()
}

/// The collection that a continued `run` has begun with. If that is no longer among its `names`, the next one that is.
pub(super) fn start_of_continued_run(run: &RunState, names: &[String]) -> Option<String> {
    run.begins_with.as_ref()?;
    first_still_selected(run, first_number(run), names)
}

/// The collection among `names` that a new run begins with, if the `earlier` one is an unfinished backup: the collection
/// at which that run has stopped. If it had also begun there, the next one, because a collection that never fits into
/// the time must not keep the others from being saved.
pub(super) fn start_after_replaced_run(
    earlier: &RunState,
    jobs: &JobList,
    names: &[String],
) -> Option<String> {
    if earlier.kind != JobKind::Backup || earlier.status(jobs) != RunStatus::Unfinished {
        return None;
    }
    let stopped = number_at_stop(earlier, jobs);
    let has_begun_there = stopped == first_number(earlier);
    first_still_selected(earlier, stopped + usize::from(has_begun_there), names)
}

fn first_number(run: &RunState) -> usize {
    let name = run.begins_with.as_deref();
    name.and_then(|it| number_of(run, it)).unwrap_or(0)
}

fn number_of(run: &RunState, name: &str) -> Option<usize> {
    run.collections.iter().position(|it| it == name)
}

/// The number of the collection at which the `run` has stopped: the first unfinished one, from that of its newest job
/// on. A collection before that job may be unfinished, too, but it has failed and the run has passed it.
fn number_at_stop(run: &RunState, jobs: &JobList) -> usize {
    let mut newest = None;
    let mut finished = BTreeSet::new();
    for job in run.members(jobs) {
        let name = RecordedJob::of(job).requested_name();
        newest = Some(name);
        if job.is_done {
            finished.insert(name);
        } else {
            finished.remove(name);
        }
    }
    let Some(newest) = newest.and_then(|it| number_of(run, it)) else {
        return first_number(run);
    };

    round_from(run, newest)
        .find(|(_, name)| !finished.contains(name.as_str()))
        .map_or((newest + 1) % run.collections.len(), |(number, _)| number)
}

/// The first collection of the `run`, from this `number` on, that is among `names`.
fn first_still_selected(run: &RunState, number: usize, names: &[String]) -> Option<String> {
    round_from(run, number)
        .map(|(_, name)| name)
        .find(|name| names.contains(name))
        .cloned()
}

/// All collections of the `run` with their numbers, from this `number` to the end and then from the start.
fn round_from(run: &RunState, number: usize) -> impl Iterator<Item = (usize, &String)> {
    let all = run.collections.iter().enumerate();
    all.clone().skip(number).chain(all.take(number))
}
