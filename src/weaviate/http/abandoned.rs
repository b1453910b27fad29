//! Requests whose caller no longer waits for them, for example after a signal.
//!
//! The server carries out such a request anyway. It may activate a tenant: by asking for that, or by reading from a
//! collection with automatic activation. If that happened after the job had deactivated its tenants, the tenant would
//! stay active. So once a command has activated a tenant, its abandoned requests run on until the server answers, and the
//! states of tenants are read and changed only after that.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio_util::task::TaskTracker;

/// How long an abandoned request runs on. A server that hangs must not keep a stopped command from ending.
const ABANDONED_REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Tracks the requests of one command to one server that were dropped before their reply arrived.
#[derive(Default)]
pub(in crate::weaviate) struct AbandonedRequests {
    are_kept: AtomicBool,
    tasks: TaskTracker,
}

impl AbandonedRequests {
    /// From now on, lets abandoned requests continue instead of cancelling them.
    pub fn keep_running_when_dropped(&self) {
        // A closed tracker still takes tasks, and only a closed one can be waited for.
        self.tasks.close();
        self.are_kept.store(true, Ordering::Release);
    }

    /// Waits until each abandoned request is answered or has timed out.
    pub async fn wait(&self) {
        if !self.tasks.is_empty() {
            Box::pin(self.tasks.wait()).await;
        }
    }

    /// Wraps a request, so that it counts as abandoned if it is dropped before its end.
    pub fn track<F: Future + Send + Unpin + 'static>(
        self: &Arc<Self>,
        request: F,
    ) -> TrackedRequest<F> {
        TrackedRequest {
            request: Some(request),
            abandoned: self.clone(),
        }
    }
}

/// A request that counts as abandoned if it is dropped before its end. See [`AbandonedRequests::track`].
pub(in crate::weaviate) struct TrackedRequest<F: Future + Send + Unpin + 'static> {
    /// The request; `None` after it has ended.
    pub request: Option<F>,
    abandoned: Arc<AbandonedRequests>,
}

impl<F: Future + Send + Unpin + 'static> Future for TrackedRequest<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let Some(request) = &mut self.request else {
            return Poll::Pending;
        };
        let answer = ready!(Pin::new(request).poll(context));
        self.request = None;
        Poll::Ready(answer)
    }
}

impl<F: Future + Send + Unpin + 'static> Drop for TrackedRequest<F> {
    fn drop(&mut self) {
        if let Some(request) = self.request.take()
            && self.abandoned.are_kept.load(Ordering::Acquire)
            && let Ok(runtime) = Handle::try_current()
        {
            let run_on =
                async move { drop(tokio::time::timeout(ABANDONED_REQUEST_TIMEOUT, request).await) };
            self.abandoned.tasks.spawn_on(run_on, &runtime);
        }
    }
}
