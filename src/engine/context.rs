//! The settings and services of a run that do not depend on the job.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use crate::engine::Stop;
use crate::event::{Event, Notice, Reporter};
use crate::job::Tuning;
use crate::retry::{Policy, Turn, Waiting};

/// What a run needs besides the job.
#[derive(Clone)]
pub struct Context {
    /// Receives the events.
    pub reporter: Arc<dyn Reporter>,
    /// How long and how often to retry.
    pub policy: Policy,
    /// Requests an early end of the run.
    pub stop: Stop,
    /// Batch size, workers, rate limits and memory.
    pub tuning: Tuning,
    /// Batches of an earlier run that were repeated because the journal had only their intent.
    pub repeats: Arc<AtomicU64>,
}

impl Context {
    /// A context that reports its retries to `reporter` and stops retrying when `stop` is requested.
    pub fn new(reporter: Arc<dyn Reporter>, policy: Policy, stop: Stop, tuning: Tuning) -> Self {
        let listener = reporter.clone();
        let observer = move |waiting: &Waiting<'_>| {
            let Waiting {
                doing,
                error,
                tries,
                delay,
            } = *waiting;
            listener.event(&Event::Retry {
                doing,
                error,
                tries,
                delay,
            });
        };
        let listener = reporter.clone();
        let watch = move |turn| {
            listener.notice(match turn {
                Turn::Failed(left) => Notice::GivesUpIn(left),
                Turn::Recovered(ago) => Notice::Recovered(ago),
            })
        };
        let policy = Policy {
            progress: policy.progress.watched_by(watch),
            observer: Arc::new(observer),
            stop: stop.token(),
            ..policy
        };
        Context {
            reporter,
            policy,
            stop,
            tuning,
            repeats: Arc::default(),
        }
    }
}
