//! The settings and services that the engine needs for an attempt, whatever the job is.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use crate::engine::Stop;
use crate::event::{Event, Notice, Reporter};
use crate::job::Tuning;
use crate::retry::{Policy, Turn, Waiting};

/// What the engine needs besides the job itself: the reporter, the retry policy, the stop signal and the limits.
#[derive(Clone)]
pub struct Context {
    /// The receiver of the job's events and notices.
    pub reporter: Arc<dyn Reporter>,
    /// How long and how often a failed request is retried.
    pub policy: Policy,
    /// The signal that ends the attempt early.
    pub stop: Stop,
    /// Batch size, workers, rate limits and memory.
    pub tuning: Tuning,
    /// The number of batches that this attempt has repeated, because an earlier attempt had recorded only their intent.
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
            stop: stop.cancellation_token(),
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
