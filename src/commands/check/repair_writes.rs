//! Makes the writes with which a repair has objects indexed again, and flushes the indexes afterwards. If the
//! collection is a standby, each write is first entered in the standby's record.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::commands::copy::RepairedStandby;
use crate::error::Result;
use crate::journal::JobFolder;
use crate::live::indexes::{IndexCheck, Miss, RewrittenObjects, keys_of_misses};
use crate::model::{Key, Tenant};
use crate::session::OperationFuture;
use crate::sync::Mutex;
use crate::weaviate::Reindexer;

/// The state with which one attempt of a repair has the server index objects again.
pub(super) struct Mending<'a> {
    pub folder: Arc<JobFolder>,
    pub reindexer: Arc<Reindexer>,
    pub rewritten: Arc<RewrittenObjects>,
    pub standby: Option<RepairedStandby<'a>>,
    /// True if an earlier attempt may have ended after it had objects indexed again, and before it flushed the indexes.
    pub follows_another: bool,
    pub is_first_scan: AtomicBool,
    /// The inactive tenants that were repaired when they were last activated.
    pub repaired: Mutex<BTreeSet<Tenant>>,
}

impl Mending<'_> {
    /// Completes the interrupted writes of earlier attempts in these `tenants`, and flushes their indexes.
    pub async fn finish_interrupted_writes_and_flush(
        &self,
        check: &IndexCheck<'_>,
        tenants: &BTreeSet<Tenant>,
    ) -> Result<()> {
        if self.repair_doubted_writes(check, tenants).await? || self.follows_another {
            check.await_queue_and_flush(tenants).await?;
        }
        Ok(())
    }

    /// Has the server index the objects of the confirmed `misses` again. Returns what searches still miss of these
    /// objects once that is durable.
    pub async fn reindex_missed_objects(
        &self,
        check: &IndexCheck<'_>,
        misses: Vec<Miss>,
    ) -> Result<Vec<Miss>> {
        let keys = keys_of_misses(&misses);
        let tenants: BTreeSet<Tenant> = keys.iter().map(|key| key.tenant.clone()).collect();
        self.record_intents_if_standby(&keys).await?;
        let is_first = self.is_first_scan.load(Ordering::Relaxed);
        let record = |keys: Vec<Key>| -> OperationFuture<'_, ()> {
            Box::pin(async move { self.record_intents_if_standby(&keys).await })
        };
        let misses = Box::pin(check.repair_islands(&self.reindexer, misses, &record)).await?;
        check
            .reindex_until_found(&self.reindexer, misses, is_first)
            .await?;
        self.repair_doubted_writes(check, &tenants).await?;
        check.await_queue_and_flush(&tenants).await?;
        check.search_again_after_indexing(&keys).await
    }

    /// Has the objects in traps indexed again, in those of these activated `tenants` that the last scan has repaired and
    /// this one has not. Returns the number of such objects. Call this after the searches.
    pub async fn repair_traps(
        &self,
        check: &IndexCheck<'_>,
        tenants: &BTreeSet<Tenant>,
    ) -> Result<u64> {
        let mut now = check.take_repaired_tenants();
        let due = &(tenants & &*self.repaired.lock()) - &now;
        let keys = check.find_trapped_objects(&due).await?;
        let mut count = 0;
        if !keys.is_empty() {
            self.record_intents_if_standby(&keys).await?;
            count = check
                .reindex_objects_without_checking(&self.reindexer, &keys)
                .await?;
            check.await_queue_and_flush(&due).await?;
            now.append(&mut check.take_repaired_tenants());
        }

        let mut repaired = self.repaired.lock();
        repaired.retain(|it| !tenants.contains(it));
        repaired.extend(tenants & &now);
        Ok(count as u64)
    }

    /// Repairs the objects in these `tenants` whose last write has an unknown outcome. Returns true if there were any.
    async fn repair_doubted_writes(
        &self,
        check: &IndexCheck<'_>,
        tenants: &BTreeSet<Tenant>,
    ) -> Result<bool> {
        let mut keys = self.reindexer.keys_needing_repair();
        keys.retain(|key| tenants.contains(&key.tenant));
        self.record_intents_if_standby(&keys).await?;
        check
            .repair_interrupted_writes(&self.reindexer, &keys)
            .await?;
        Ok(!keys.is_empty())
    }

    /// If the collection is a standby, records that the repair is about to rewrite the objects with these `keys`.
    async fn record_intents_if_standby(&self, keys: &[Key]) -> Result<()> {
        match &self.standby {
            Some(standby) => Box::pin(standby.record_rewrite_intents(keys)).await,
            None => Ok(()),
        }
    }
}
