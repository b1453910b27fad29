//! Flushes the indexes of many tenants, so that they survive a crash of the server, and reports a refusal.

use std::collections::BTreeSet;

use crate::error::{Error, Result};
use crate::listing::key_merge::KeyStream;
use crate::live::indexes::IndexCheck;
use crate::model::Tenant;
use crate::printed::{PrintedCommand, Verb};

impl IndexCheck<'_> {
    /// Has the server write the index logs of these tenants to their files. Returns false if a flush was refused.
    pub async fn flush_indexes(&self, tenants: &BTreeSet<Tenant>) -> Result<bool> {
        if self.indexes.is_empty() {
            return Ok(true);
        }
        let flush = |tenant| {
            let flush = move || Box::pin(self.flush_tenant(tenant));
            self.live.policy.run("flush the indexes", flush)
        };
        let results = self
            .map_tenants_concurrently(self.max_concurrent_tenants(), tenants, flush)
            .await?;
        Ok(!results.contains(&false))
    }

    async fn flush_tenant(&self, tenant: &Tenant) -> Result<bool> {
        let shards = self.indexes.shards;
        let known = self.flush_ids.reaching_all_shards(tenant, shards);
        let is_flushed = self
            .live
            .client
            .indexes()
            .flush_logs(&self.live.name, tenant, shards, &known.unwrap_or_default())
            .await?;
        // A repair can bring the objects back into the index of ids, so only the last flush counts.
        let mut unflushed = self.unflushed.lock();
        if is_flushed {
            unflushed.remove(tenant);
        } else {
            unflushed.insert(tenant.clone());
        }
        Ok(is_flushed)
    }

    /// Takes ids from the `written` keys until each of these tenants has enough for a flush without a listing.
    pub async fn learn_ids_for_flushes(
        &self,
        tenants: &BTreeSet<Tenant>,
        written: &mut impl KeyStream<Error = Error>,
    ) -> Result<()> {
        let shards = self.indexes.shards;
        let lacks_ids = |it: &Tenant| self.flush_ids.reaching_all_shards(it, shards).is_none();
        let mut open = BTreeSet::from_iter(tenants.iter().filter(|it| lacks_ids(it)));
        while !open.is_empty()
            && let Some((key, _)) = written.next().await?
        {
            if open.contains(&key.tenant) {
                self.flush_ids.remember([&key], shards);
                if !lacks_ids(&key.tenant) {
                    open.remove(&key.tenant);
                }
            }
        }
        Ok(())
    }

    /// The sentence for the user if the last flush of some tenant was refused.
    pub(super) fn describe_refused_flushes(&self) -> Option<String> {
        if self.unflushed.lock().is_empty() {
            return None;
        }
        Some(format!(
            "the indexes were not flushed, which needs writable shards and the permission \
             delete_data; if the server crashes before the next write, run `{}`",
            PrintedCommand::of(Verb::Check, &self.live.name).on_server(self.live.client.address())
        ))
    }
}
