//! Gives the stage that checks the standby's indexes what it needs from a sync: the keys to check, and a record of the
//! objects that the repair writes again.

use std::collections::BTreeSet;

use crate::commands::copy::changes::Comparison;
use crate::commands::copy::sync::activation::tenant_names;
use crate::commands::copy::sync::standby::Standby;
use crate::listing::versions::{Version, Versions};
use crate::model::{Key, Tenant};
use crate::receiver::IndexStageJob;
use crate::session::OperationFuture;
use crate::weaviate::TenantStatus;

pub(super) struct SyncedObjects<'a> {
    pub standby: &'a Standby<'a>,
    pub comparison: &'a Comparison,
    pub keys: &'a Versions,
    /// True if the objects are those that remain in tenants from which the sync has deleted others.
    pub are_remaining: bool,
}

impl IndexStageJob for SyncedObjects<'_> {
    fn written_keys(&self) -> OperationFuture<'_, &Versions> {
        Box::pin(async { Ok(self.keys) })
    }

    fn keys_in_order_of_writes(&self) -> OperationFuture<'_, &Versions> {
        Box::pin(async { Ok(&self.standby.record.former) })
    }

    fn is_only_writer_of_target(&self) -> bool {
        false
    }

    fn has_thinned_graphs(&self) -> bool {
        self.are_remaining
    }

    fn reload_thinned_tenants<'s>(
        &'s self,
        tenants: &'s BTreeSet<Tenant>,
    ) -> OperationFuture<'s, BTreeSet<Tenant>> {
        Box::pin(async move {
            if !self.are_remaining {
                return Ok(BTreeSet::new());
            }
            let names = tenant_names(tenants);
            for status in [TenantStatus::Cold, TenantStatus::Hot] {
                self.standby.set_tenant_status(&names, status).await?;
            }
            Ok(tenants.clone())
        })
    }

    /// Records the contents of objects that are about to be indexed again, so that the next scan accepts their new
    /// update times.
    fn notify_of_upcoming_reindexing<'s>(&'s self, keys: &'s [Key]) -> OperationFuture<'s, ()> {
        Box::pin(async move {
            for some in keys.chunks(self.comparison.objects_per_request()) {
                let found = self
                    .standby
                    .read_hashes_refusing_foreign_changes(self.comparison, some)
                    .await?
                    .into_iter();
                let intents = found
                    .map(|(key, it)| (key, Version::Updated(it.checksum_without_references())));
                self.standby.record.record_intents(intents.collect())?;
            }
            Ok(())
        })
    }
}
