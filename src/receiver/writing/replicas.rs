//! Makes sure that every replica of a target collection has the objects that a job has written.
//!
//! The server may acknowledge a write before all replicas have it, for example while a node is down. This module goes
//! through the written keys in groups, activates their tenants where necessary, and waits for nodes that are down.
//! Comparing and repairing the replicas is left to `weaviate::replicas`.

use std::collections::BTreeSet;

use crate::error::{Error, Result};
use crate::event::{Event, Notice};
use crate::journal::StageProgress;
use crate::listing::key_merge::{KeyStream, KeysAfter};
use crate::live::identity::replicas;
use crate::live::lookup;
use crate::live::tenants::TENANTS_PER_WINDOW;
use crate::live::tenants::inactive::group_tenants_into_windows;
use crate::model::{Key, Tenant};
use crate::receiver::Target;
use crate::weaviate::{ObjectChangeKind, Recognise};

/// The number of written objects whose replicas are checked together, between two checks of the nodes.
pub(in crate::receiver) const OBJECTS_PER_REPLICA_CHECK: usize = 1_000;

impl Target<'_> {
    /// True if the target collection is replicated, so that the job must check its writes on each replica.
    pub fn has_replicas(&self) -> bool {
        self.client.checks_replicas(&self.name)
    }

    /// Makes sure that every replica of the target has all `written` objects. The check continues where the `progress`
    /// of an earlier attempt ends; if progress is recorded, the keys must be sorted. Inactive tenants are left out
    /// unless `with_inactive`. Waits for a node that is down.
    pub async fn replicate_all_written_objects(
        &self,
        written: impl KeyStream<Error = Error>,
        progress: StageProgress,
        with_inactive: bool,
    ) -> Result<()> {
        let doing = &format!(
            "check that every replica has the objects of `{}`",
            self.name
        );
        self.session.reporter.event(&Event::Stage { doing });
        lookup::wait_for_shard_names(self.session, &self.client, &self.name, &self.definition)
            .await?;

        // Tenants that others have deactivated or deleted are skipped here; the job reports them elsewhere.
        let (active, inactive) = self.deactivate_idle_and_partition_tenants().await?;
        let mut tenants: BTreeSet<Tenant> = active.into_iter().collect();
        if with_inactive {
            tenants.extend(inactive);
        }

        let progress = progress.with_steps_surviving_writes();
        progress.record_tenants_of_attempt(&tenants)?;
        let mut walk = progress.resume_key_walk(|(): ()| {})?;
        if walk.remaining_keys().is_none() {
            return Ok(());
        }

        let mut written = KeysAfter::after_key(walk.cursor(), written);
        let mut keys: Vec<Key> = Vec::new();
        let mut done = 0;
        let mut tenants_in_group = 0;
        while let Some((key, _)) = written.next().await? {
            if !tenants.contains(&key.tenant) {
                continue;
            }
            let is_next_tenant = keys.last().is_none_or(|it| it.tenant != key.tenant);
            if keys.len() == OBJECTS_PER_REPLICA_CHECK
                || is_next_tenant && tenants_in_group == TENANTS_PER_WINDOW
            {
                self.replicate_with_tenants_active(&keys).await?;
                walk.record_keys_done_through(keys.last(), &())?;
                done += std::mem::take(&mut keys).len() as u64;
                tenants_in_group = 0;
                self.session.reporter.notice(Notice::Counted(done, None));
            }
            tenants_in_group += usize::from(is_next_tenant || keys.is_empty());
            keys.push(key);
        }

        self.replicate_with_tenants_active(&keys).await?;
        walk.record_keys_done_through(None, &())
    }

    /// Makes sure that every replica has these written objects. Their inactive tenants are activated for the check, a
    /// few at a time.
    async fn replicate_with_tenants_active(&self, keys: &[Key]) -> Result<()> {
        let windows = group_tenants_into_windows(keys.iter().map(|key| &key.tenant), |it| {
            self.inactive.manages_tenant(it)
        });
        for window in windows {
            let mut some = keys.to_vec();
            some.retain(|key| window.binary_search(&key.tenant).is_ok());
            self.with_tenants_active_until_done(
                &window,
                Box::pin(self.ensure_replicas_agree(some, ObjectChangeKind::Written)),
            )
            .await?;
        }
        Ok(())
    }

    /// Makes sure that all replicas of the target agree about these objects: each has the same version, or none has the
    /// object. The tenants must be active. Does nothing if the target has no replicas to check.
    pub async fn ensure_replicas_agree(
        &self,
        mut keys: Vec<Key>,
        effect: ObjectChangeKind,
    ) -> Result<()> {
        if !self.has_replicas() {
            return Ok(());
        }
        self.session.stop.check()?;
        keys.sort();
        keys.dedup();
        let policy = self.session.context().policy;
        let spread = || {
            self.client
                .propagate_to_all_replicas(&self.name, &keys, effect)
        };
        let rewritten = policy.run("check the replicas", spread).await?;
        policy.progress.touch();
        if !rewritten.is_empty() {
            self.record_writes_outside_passes(&rewritten)?;
            let tell = || self.guard.wrote(rewritten.clone());
            policy.run("read written objects", tell).await?;
        }
        replicas::record_missing_replicas(self.session, &self.client, &self.folder)
    }
}
