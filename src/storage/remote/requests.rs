//! Sends requests to an object store, from a plain thread or from an async task.
//!
//! The requests run on a separate thread, so that connections remain open between callers. Each request is retried as
//! the policy says.

use std::future::Future;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};
use tokio_util::sync::CancellationToken;

use crate::error::{Error, IoContext as _, Kind, Result};
use crate::retry::{Policy, Progress};

/// How long a run still waits for the object store after it was asked to stop. The wait is short, because the run still
/// has to undo its changes at the server.
const STOP_GRACE: Duration = Duration::from_secs(4);

#[derive(Clone)]
pub(super) struct RequestRunner {
    thread: Arc<IoThread>,
    policy: Policy,
    /// Cancelled when a request is still unanswered [`STOP_GRACE`] after a stop. No more requests are sent then, as
    /// after a crash.
    given_up: CancellationToken,
}

struct IoThread(Option<Runtime>);

impl Drop for IoThread {
    fn drop(&mut self) {
        // The destructor of a runtime waits for its tasks, which is not allowed within a task.
        if let Some(runtime) = self.0.take() {
            crate::sync::shut_down(runtime);
        }
    }
}

impl RequestRunner {
    pub fn new(policy: Policy) -> Result<Self> {
        let mut runtime = Builder::new_multi_thread();
        let runtime = runtime.worker_threads(1).thread_name("store").enable_all();
        let runtime = runtime
            .build()
            .doing(|| "cannot start the thread of the object store".to_owned())?;
        Ok(RequestRunner {
            thread: Arc::new(IoThread(Some(runtime))),
            policy,
            given_up: CancellationToken::new(),
        })
    }

    /// Creates a runner for another job, with its own retry policy and the same I/O thread.
    pub fn with_policy(&self, policy: Policy) -> Self {
        RequestRunner {
            thread: self.thread.clone(),
            policy,
            given_up: CancellationToken::new(),
        }
    }

    /// A handle with which a long request reports its progress to the retry policy. Retries end when there has been no
    /// progress for too long.
    pub fn progress(&self) -> Progress {
        self.policy.progress.clone()
    }

    /// Sends a request and waits for its result; transient errors are retried.
    pub fn run_blocking_with_retries<T, F>(
        &self,
        doing: &'static str,
        request: impl Fn() -> F + Send + Sync + 'static,
    ) -> Result<T>
    where
        T: Send + 'static,
        F: Future<Output = Result<T>> + Send + 'static,
    {
        let Some(runtime) = &self.thread.0 else {
            return Err(dropped_request_error());
        };
        let (sender, receiver) = sync_channel(1);
        let policy = self.policy.clone();
        let given_up = self.given_up.clone();
        runtime.spawn(async move {
            let too_late = async {
                policy.stop.cancelled().await;
                tokio::time::sleep(STOP_GRACE).await;
            };
            let outcome = tokio::select! {
                biased;
                _ = given_up.run_until_cancelled(too_late) => {
                    given_up.cancel();
                    Err(Error::new(Kind::Interrupted, "interrupted while waiting for the object store"))
                }
                outcome = policy.run(doing, request) => outcome,
            };
            // The caller may have ended.
            let _ = sender.send(outcome);
        });
        let wait = || {
            receiver
                .recv()
                .unwrap_or_else(|_| Err(dropped_request_error()))
        };
        match Handle::try_current().map(|handle| handle.runtime_flavor()) {
            // Lets the other tasks of this thread continue on another one.
            Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(wait),
            _ => wait(),
        }
    }
}

fn dropped_request_error() -> Error {
    Error::new(Kind::Failed, "a request to the object store was dropped")
}
