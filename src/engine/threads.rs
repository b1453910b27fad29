//! The threads that lanes run on.

use tokio::runtime::{Builder, Runtime};

use crate::error::{IoContext, Result};
use crate::retry::watch_for_suspends;

/// The niceness that the threads of the async runtime get. It lowers their priority, because a server on the same
/// machine should produce the next page before this process encodes the last one.
#[cfg(target_os = "linux")]
const NICE: i32 = 5;

/// The number of threads that a job starts in addition to those of the runtime: committer, journal, lease, connections,
/// DNS lookups, metrics, progress, lines, clock.
const OTHER_THREADS: usize = 15;

type Work = Box<dyn FnOnce() + Send>;

/// Checks that `count` more threads can exist at once, by starting them and ending them again. Near the thread limit of
/// a user or container this fails at once with a clear error. Without the check, the runtime would panic later or wait
/// forever for a thread.
fn check_thread_limit(
    count: usize,
    start: impl Fn(Work) -> std::io::Result<std::thread::JoinHandle<()>>,
) -> Result<()> {
    let (end, ended) = std::sync::mpsc::channel::<()>();
    let ended = std::sync::Arc::new(std::sync::Mutex::new(ended));
    let mut started = Vec::new();
    let mut outcome = Ok(());
    for _ in 0..count {
        let ended = ended.clone();
        // All threads wait until `end` is dropped, so that all of them exist at the same time.
        let wait = move || drop(ended.lock().map(|ended| ended.recv()));
        match start(Box::new(wait)) {
            Ok(thread) => started.push(thread),
            Err(cause) => {
                outcome = Err(cause);
                break;
            }
        }
    }
    drop(end);
    for thread in started {
        // The thread only waited; it has no result.
        let _ = thread.join();
    }
    outcome
        .doing(|| format!("cannot start the {count} threads that a job needs"))
        .map_err(|error| {
            error.with_hint(
                "raise the limit on processes and threads (`ulimit -u`, or the limit of the container)",
            )
        })
}

/// Builds the async runtime for jobs, with one thread per core and one more that keeps requests moving while the others
/// encode. More threads would cost memory, because each keeps some of the pages that it freed.
pub fn threads() -> Result<Runtime> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    check_thread_limit(cores + 1 + OTHER_THREADS, |work| {
        std::thread::Builder::new().spawn(work)
    })?;
    let starting = || "cannot start the threads of the program".to_owned();
    watch_for_suspends().doing(starting)?;
    Builder::new_multi_thread()
        .worker_threads(cores + 1)
        .on_thread_start(lower_priority)
        .enable_all()
        .build()
        .doing(starting)
}

/// Lowers the priority of the calling thread to [`NICE`]. Only Linux has a priority for each thread; elsewhere it
/// belongs to the whole process.
#[cfg(target_os = "linux")]
fn lower_priority() {
    let this = Some(rustix::thread::gettid());
    let is_nicer = rustix::process::getpriority_process(this).is_ok_and(|nice| nice >= NICE);
    if !is_nicer {
        // Without permission, the thread keeps its priority.
        let _ = rustix::process::setpriority_process(this, NICE);
    }
}

#[cfg(not(target_os = "linux"))]
fn lower_priority() {}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    #[test]
    fn a_run_fails_at_once_if_it_cannot_start_its_threads() {
        use std::sync::atomic::{AtomicUsize, Ordering};
        let started = AtomicUsize::new(0);
        let limited = |work| match started.fetch_add(1, Ordering::Relaxed) {
            0..3 => std::thread::Builder::new().spawn(work),
            _ => Err(std::io::ErrorKind::WouldBlock.into()),
        };
        let error = super::check_thread_limit(5, limited).unwrap_err();
        assert_eq!(error.kind(), crate::error::Kind::Failed);
        assert!(
            error.message().starts_with("cannot start the 5 threads"),
            "{error}"
        );
        assert!(error.hint().unwrap().contains("ulimit -u"));
        assert_eq!(started.into_inner(), 4, "it gave up at the first refusal");
        super::check_thread_limit(5, |work| std::thread::Builder::new().spawn(work)).unwrap();
    }

    use super::*;

    #[test]
    fn threads_of_lanes_have_a_lower_priority_than_the_main_thread() {
        let nice = || rustix::process::getpriority_process(Some(rustix::thread::gettid())).unwrap();
        let before = nice();
        let threads = threads().unwrap();
        let of_a_lane = threads.block_on(async { tokio::spawn(async move { nice() }).await });
        assert_eq!(of_a_lane.unwrap(), before.max(NICE));
        assert_eq!(nice(), before);
    }
}
