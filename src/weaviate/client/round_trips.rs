//! Saves round trips to a far server. A near one gets its requests in turn, over one connection.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use super::Client;
use crate::error::Result;
use crate::weaviate::http::connection::IDLE_CONNECTION_TIMEOUT;

/// The maximum number of parallel requests in the final checks of a job.
const MAX_PARALLEL_CHECKS: usize = 4;

impl Client {
    /// True if every answer so far has shown a long round trip.
    pub(crate) fn has_high_latency(&self) -> bool {
        self.http.has_high_latency()
    }

    /// Runs two independent requests. A remote server gets both at once; a local one gets the second only if the first
    /// succeeds.
    pub(crate) async fn run_concurrently_if_high_latency<A, B>(
        &self,
        first: impl Future<Output = Result<A>>,
        second: impl Future<Output = Result<B>>,
    ) -> Result<(A, B)> {
        if !self.has_high_latency() {
            return Ok((first.await?, second.await?));
        }
        let (first, second) = tokio::join!(first, second);
        Ok((first?, second?))
    }

    /// Does `work`, and meanwhile sends a server with a long round trip the `question` whose answer is needed later.
    /// The answer is `None` if the round trip is short, the question has failed, or the work has changed the schema.
    /// The caller then asks when it is due.
    pub(crate) async fn prefetch_during_if_remote<A, B>(
        &self,
        work: impl Future<Output = Result<A>>,
        question: impl Future<Output = Result<B>>,
    ) -> Result<(A, Option<B>)> {
        if !self.has_high_latency() {
            return Ok((work.await?, None));
        }
        let changes = || self.http.shared.schema_changes.load(Ordering::Relaxed);
        let before = changes();
        let (done, answer) = tokio::try_join!(work, async { Ok(question.await.ok()) })?;
        if changes() != before {
            return Ok((done, None));
        }
        Ok((done, answer))
    }

    /// Opens connections to a remote server in the background, so that the final checks of a job need not wait for
    /// them. The connections from the start of the job are closed by now. Does nothing if they are still recent.
    pub(in crate::weaviate) fn reopen_connections_for_checks(self: &Arc<Self>) {
        let mut opened = self.connections_opened.lock();
        if !self.has_high_latency() || opened.elapsed() < IDLE_CONNECTION_TIMEOUT / 2 {
            return;
        }
        *opened = Instant::now();
        for client in std::iter::repeat_n(self.clone(), MAX_PARALLEL_CHECKS) {
            tokio::spawn(async move {
                let asked = client.http.get_unchecked(".well-known/ready");
                // The checks connect again if they must.
                drop(asked.await);
            });
        }
    }
}
