//! Runs the open lanes of a pass, one for each worker.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::task::JoinSet;

use crate::engine::shared::PassState;
use crate::engine::{stop, worker};
use crate::error::{Error, Kind, Result};
use crate::pipe::{Sink, Source};

/// Runs every unfinished lane of a pass to its end. After the first error, the other lanes get the grace period to
/// finish the batches that they have started, and then that error is returned.
pub(super) async fn run_all_lanes<S: Source, K: Sink>(shared: Arc<PassState<S, K>>) -> Result<()> {
    let mut tasks = JoinSet::new();
    let mut failed: Option<Error> = None;
    let mut deadline = None;

    loop {
        while tasks.len() < shared.workers.load(Ordering::Relaxed) && !shared.halt.is_cancelled() {
            let Some(lane) = shared.lock_lane_queue().activate_next_lane() else {
                break;
            };
            let shared = shared.clone();
            let member = lane.member;
            tasks.spawn(async move {
                let walked = worker::run_lane(shared.clone(), lane).await;
                walked.map_err(|error| error.of_member(member))?;
                shared.lock_lane_queue().release_next_lane(member);
                Ok(())
            });
        }

        tokio::select! {
            done = tasks.join_next() => match done {
                None => break,
                Some(done) => {
                    shared.lock_lane_queue().active = tasks.len();
                    if let Err(error) = done.unwrap_or_else(|cause| Err(worker_crash_error(cause))) {
                        keep_first_error(&mut failed, error);
                        shared.committer.report_failed_lane();
                        shared.halt.cancel();
                    }
                }
            },
            () = shared.lane_added.notified() => {}
            () = shared.halt.cancelled(), if deadline.is_none() => {
                deadline = Some(tokio::time::Instant::now() + shared.context.stop.grace());
            }
            () = sleep_until_deadline(deadline), if deadline.is_some() => break,
        }
    }

    tasks.shutdown().await;
    // The caller may delete the job after an error, so wait until no reader uses it any more.
    shared.readers.close();
    shared.readers.wait().await;

    match failed {
        Some(error) => Err(error),
        None if shared.halt.is_cancelled() => Err(stop::interrupted_error()),
        None => Ok(()),
    }
}

async fn sleep_until_deadline(deadline: Option<tokio::time::Instant>) {
    tokio::time::sleep_until(
        deadline.unwrap_or_else(|| tokio::time::Instant::now() + Duration::from_secs(3600)),
    )
    .await;
}

/// Stores `error` in `failed`, unless that holds an error already. An interruption is replaced, because it may be only
/// the consequence of another error.
fn keep_first_error(failed: &mut Option<Error>, error: Error) {
    if failed
        .as_ref()
        .is_none_or(|kept| kept.kind() == Kind::Interrupted)
    {
        *failed = Some(error);
    }
}

fn worker_crash_error(cause: tokio::task::JoinError) -> Error {
    Error::new(
        Kind::Failed,
        "a worker crashed because of a bug; the job can be resumed",
    )
    .with_cause(cause)
}
