//! What the sinks of one collection share in order to flush its indexes after each batch.
//!
//! A crash can tear the node that the server was adding to a graph, and later objects then form an island around it. If
//! a batch counts as done only after a flush, that node lies in a batch which is written again. A job does this where no
//! search can find an island afterwards.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::error::Result;
use crate::sync::Mutex;
use crate::weaviate::client::Client;
use crate::weaviate::index::kinds::CollectionIndexSettings;
use crate::weaviate::index::outages::Uptime;

/// Durably records that a batch counts as done although the server has refused its flush.
type RecordRefusal = Box<dyn Fn() -> Result<()> + Send + Sync>;

/// Says whether the batches of one collection are flushed, and remembers what their flushes have shown in this attempt.
#[derive(Default)]
pub(crate) struct BatchFlushes {
    is_large: AtomicBool,
    /// The server's uptime as it was last seen, once it was asked for.
    uptime: Mutex<Option<Option<Uptime>>>,
    record_refusal: OnceLock<RecordRefusal>,
    has_refusal: AtomicBool,
}

impl BatchFlushes {
    /// Sets the function that is called before the first batch with a refused flush counts as done.
    pub fn on_refusal(&self, record: RecordRefusal) {
        self.record_refusal.get_or_init(|| record);
    }

    /// Takes note that the collection will have more objects than one search lists.
    pub fn expect_large_collection(&self) {
        self.is_large.store(true, Ordering::Relaxed);
    }

    /// True if no search can find the islands of some graph among these `indexes`.
    pub(in crate::weaviate) fn are_needed_for(&self, indexes: &CollectionIndexSettings) -> bool {
        // The other shards fill the results of a search that ends on an island.
        let has_large_shards = indexes.shards > 1 && self.is_large.load(Ordering::Relaxed);
        indexes.vectors.iter().any(|it| {
            it.is_graph && has_large_shards || it.why_graph_is_unchecked(indexes.has_ttl).is_some()
        })
    }

    /// The server's uptime as it was last seen; `None` if the server does not show it. Only the first call asks.
    pub async fn last_uptime(&self, client: &Client) -> Option<Uptime> {
        let known = self.uptime.lock().clone();
        if let Some(uptime) = known {
            return uptime;
        }
        let uptime = client.indexes().uptime_if_shown().await;
        self.uptime.lock().get_or_insert(uptime).clone()
    }

    /// Asks for the server's uptime, and remembers it for later batches. `None` while a node is down.
    pub(in crate::weaviate) async fn current_uptime(
        &self,
        client: &Client,
    ) -> Result<Option<Uptime>> {
        let uptime = client.indexes().cluster_restart_state().await?;
        if uptime.is_some() {
            *self.uptime.lock() = Some(uptime.clone());
        }
        Ok(uptime)
    }

    /// True if this attempt has recorded a refused flush.
    pub(in crate::weaviate) fn has_refusal(&self) -> bool {
        self.has_refusal.load(Ordering::Relaxed)
    }

    /// Records that a batch with vectors counts as done without a flush. The record is durable on return.
    pub(in crate::weaviate) fn record_refusal(&self) -> Result<()> {
        if let Some(record) = self.record_refusal.get() {
            record()?;
        }
        self.has_refusal.store(true, Ordering::Relaxed);
        Ok(())
    }
}
