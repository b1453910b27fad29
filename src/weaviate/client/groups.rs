//! Sends requests about several tenants to a remote server as a group, as far as `group_pause` allows that.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;

use super::Client;
use crate::error::{Error, Reaction, Result};
use crate::sync::erased;
use crate::weaviate::http::group_pause::GroupPause;

impl Client {
    /// What the command has learnt from its groups of requests to this server.
    pub(crate) fn group_pause(&self) -> &GroupPause {
        &self.http.shared.group_pause
    }

    /// The number of tenants that may be asked at the same time now: up to `most` on a remote server, and the `usual`
    /// number on a local one and after a group has met trouble.
    pub(crate) fn group_size(&self, usual: usize, most: usize) -> usize {
        if self.has_high_latency() {
            self.http.shared.group_pause.group_size(usual, most)
        } else {
            usual
        }
    }

    /// Runs `call` for each item, with [`Client::group_size`] calls at a time. Returns the results in the order of the
    /// items, or the first error in that order.
    ///
    /// A call of a group that gets no reply is repeated once, so that the results of the others are kept. After any other
    /// failure no call begins, but each one that has begun runs to its end, because an abandoned request may activate its
    /// tenant later.
    pub(crate) fn run_as_group<'a, I, T, F>(
        &'a self,
        usual: usize,
        most: usize,
        items: impl IntoIterator<Item = I>,
        call: impl Fn(I) -> F + Send + Sync + 'a,
    ) -> BoxFuture<'a, Result<Vec<T>>>
    where
        I: Clone + Send + Sync + 'a,
        T: Send + 'a,
        F: Future<Output = Result<T>> + Send + 'a,
    {
        let items = Vec::from_iter(items);
        erased(async move {
            let is_group = self.has_high_latency() && items.len().min(most) > usual;
            let _group = is_group.then(|| self.http.shared.group_pause.open_group());

            let mut waiting = BTreeSet::from_iter(0..items.len());
            let mut repeated = BTreeSet::new();
            let mut running = FuturesUnordered::new();
            let mut outcomes = BTreeMap::new();
            let mut has_failed = false;
            loop {
                while !has_failed
                    && running.len() < self.group_size(usual, most)
                    && let Some(at) = waiting.pop_first()
                {
                    let outcome = call(items[at].clone());
                    running.push(async move { (at, outcome.await) });
                }
                let Some((at, outcome)) = running.next().await else {
                    break;
                };
                if is_group && outcome.as_ref().is_err_and(may_repeat_now) && repeated.insert(at) {
                    waiting.insert(at);
                } else {
                    has_failed |= outcome.is_err();
                    outcomes.insert(at, outcome);
                }
            }
            outcomes.into_values().collect::<Result<Vec<T>>>()
        })
    }

    /// Closes the connections for REST, and the spare ones for gRPC, each as soon as its requests have ended.
    pub(crate) fn close_connections_of_groups(&self) {
        // After an error the connections stay in use, and close when they have been idle for long enough.
        let _ = self.http.reconnect();
        if let Some(grpc) = self.grpc.get() {
            grpc.close_spare_connections();
        }
    }

    /// Tells the pause of groups that a request has failed with a transient error.
    pub(in crate::weaviate) fn note_transient_failure(&self) {
        self.http.shared.group_pause.note_failure();
        // Behind a limit on connections, those of a group would keep later calls out, also if the group has succeeded.
        if self.http.shared.group_pause.has_opened_group()
            && let Some(grpc) = self.grpc.get()
        {
            grpc.close_spare_connections();
        }
    }
}

/// True if the request itself is not the cause of the error, and the server has not asked for a delay.
pub(crate) fn may_repeat_now(error: &Error) -> bool {
    matches!(
        error.reaction(),
        Reaction::Transient { after: None } | Reaction::TimedOut { after: None }
    )
}
