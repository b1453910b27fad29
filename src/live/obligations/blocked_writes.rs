//! Blocks writes to a collection while a job reads it.
//!
//! Every shard becomes read-only; with tenants, each tenant is one shard. Shards that were read-only before are not
//! touched. The automatic creation and activation of tenants are switched off, because the server makes each shard
//! writable that it loads. An update of these settings would train PQ and SQ compression for good, so a collection with
//! such a quantizer keeps its settings, and the job looks for new tenants instead.
//!
//! Each change is recorded before it is made, so that this attempt, the next one or `jobs cancel` can undo it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::error::{Error, Result};
use crate::journal::{JobFolder, Note, NoteName, Obligation};
use crate::live::obligations::block_limit::BlockLimit;
use crate::live::server::ServerHandle;
use crate::live::tenants::presence::fetch_tenants_with_status;
use crate::model::{CollectionName, Definition};
use crate::printed;
use crate::recorded::{ExactKind, unfinished};
use crate::retry::Policy;
use crate::session::Session;
use crate::sync::{Mutex, erased};
use crate::weaviate::{
    Client, Collection, ShardState, ShardStatus, TenantStatus, TrainableQuantizers, automation,
    with_automation,
};

/// The note in a job's state that holds, as JSON, the property names that each collection had when the job blocked its
/// writes.
const PROPERTIES_AT_BLOCK: Note<String> = Note::new(NoteName::PROPERTIES_AT_BLOCK);

/// How many times in a row, without a delay, a job lists the writable shards and makes them read-only. Each round may
/// find tenants that were created in the meantime.
const MAX_BLOCK_ROUNDS: usize = 5;
/// How long a job waits after it has blocked a replicated collection, so that writes in progress can finish. A
/// replicated write has two phases, and a replica that has accepted the first one carries out the second one even if it
/// is read-only by then (Weaviate 1.40).
const SECOND_PHASE_WAIT: Duration = Duration::from_millis(250);

/// Blocks writes to one collection on behalf of a job, by making its shards read-only, and checks that the block holds.
pub(crate) struct WriteBlock<'a> {
    pub session: &'a Session,
    pub client: &'a Client,
    pub folder: &'a JobFolder,
    pub name: &'a CollectionName,
}

impl WriteBlock<'_> {
    /// Blocks all writes to the collection, and records the changes so that they can be undone. On return, no shard
    /// accepts writes. Safe to repeat.
    pub async fn block_writes(&self, policy: &Policy) -> Result<()> {
        self.block_writable_shards(policy, None).await.map(drop)
    }

    /// Blocks all writes like [`Self::block_writes`], and returns the shards that have accepted writes until now.
    /// Fails when the time of the `limit` is up.
    pub async fn block_writable_shards(
        &self,
        policy: &Policy,
        limit: Option<&BlockLimit>,
    ) -> Result<BTreeSet<String>> {
        let writable = Mutex::default();
        let block = || self.make_shards_read_only(&writable, limit);
        if policy.run("block writes", block).await? {
            let mut all = self.property_names_at_block()?;
            let names = policy
                .run("find the collection", || self.fetch_property_names())
                .await?;
            all.insert(self.name.to_string(), names);
            let text = serde_json::json!(all).to_string();
            self.folder
                .update_state(|state| PROPERTIES_AT_BLOCK.set(state, &text))?;
        }
        if self.client.checks_replicas(self.name) && !self.client.are_writes_blocked(self.name) {
            tokio::time::sleep(SECOND_PHASE_WAIT).await;
            self.client.note_writes_blocked(self.name);
        }
        Ok(std::mem::take(&mut *writable.lock()))
    }

    /// Blocks writes to these active tenants alone, and records that.
    pub async fn block_tenants(&self, policy: &Policy, tenants: &[String]) -> Result<()> {
        let client = self.client;
        let name = self.name;
        let is_single = ServerHandle::new(policy, client).is_single_node().await?;
        let was_blocked = client.are_writes_blocked(name);
        self.folder
            .save_obligation(&self.obligation_for(tenants.to_vec(), Vec::new()))?;
        let block = || erased(self.set_tenants_read_only(tenants, None));
        policy.run("block writes", block).await?;
        if !is_single {
            tokio::time::sleep(SECOND_PHASE_WAIT).await;
        }
        if was_blocked {
            client.note_writes_blocked(name);
        }
        Ok(())
    }

    /// Undoes [`Self::block_tenants`] where no deactivation has done so.
    pub async fn unblock_tenants(&self, policy: &Policy, tenants: &[String]) -> Result<()> {
        let unblock = || erased(self.set_ready_if(tenants, TenantStatus::Hot));
        policy.run("allow writes", unblock).await?;
        self.folder
            .discharge(&self.obligation_for(tenants.to_vec(), Vec::new()))
    }

    /// Makes the shards of active tenants read-only. If a tenant has just been deactivated, that request loads its shard
    /// again, which then stays read-only through the next activation (Weaviate 1.39). So such a shard is set ready.
    async fn set_tenants_read_only(
        &self,
        tenants: &[String],
        limit: Option<&BlockLimit>,
    ) -> Result<()> {
        let set = self.set_read_only(tenants, limit).await;
        set.and(self.set_ready_if(tenants, TenantStatus::Cold).await)
    }

    async fn set_read_only(&self, shards: &[String], limit: Option<&BlockLimit>) -> Result<()> {
        match limit {
            Some(limit) => limit.block_shards(self.client, self.name, shards).await,
            None => {
                self.client
                    .shards()
                    .set_statuses(self.name, shards, true)
                    .await
            }
        }
    }

    /// Lets the shards of those `tenants` accept writes that have this `status`.
    async fn set_ready_if(&self, tenants: &[String], status: TenantStatus) -> Result<()> {
        let found = fetch_tenants_with_status(self.client, self.name, tenants, status).await?;
        self.client
            .shards()
            .set_statuses(self.name, &found, false)
            .await
    }

    /// Makes all writable shards read-only and switches off the automatic creation and activation of tenants, in rounds
    /// until no shard accepts writes. Adds those shards to `writable`. Returns true if anything had to be changed.
    async fn make_shards_read_only(
        &self,
        writable: &Mutex<BTreeSet<String>>,
        limit: Option<&BlockLimit>,
    ) -> Result<bool> {
        let collection = self.client.collection(self.name).await?;
        let has_tenants = matches!(&collection, Collection::Found(it) if it.has_tenants()?);
        let mut on = match collection {
            Collection::Found(found) if !has_quantizer_to_train(&found)? => {
                Some((automation(&found)?, found))
            }
            _ => None,
        };
        for round in 0..MAX_BLOCK_ROUNDS {
            let look = erased(self.fetch_writable_shard_names());
            let ready = match limit {
                Some(limit) => limit.check(look).await?,
                None => look.await?,
            };
            writable.lock().extend(ready.iter().cloned());
            let on = on.take().filter(|(on, _)| !on.is_empty());
            if ready.is_empty() && on.is_none() {
                return Ok(round > 0);
            }
            let flags = |on: &[String], value: bool| -> Vec<(String, bool)> {
                on.iter().map(|flag| (flag.clone(), value)).collect()
            };
            let before = on.as_ref().map(|(on, _)| flags(on, true));
            self.record_block_obligation(ready.clone(), before.unwrap_or_default())?;
            if let Some((on, found)) = on {
                let body = with_automation(&found, &flags(&on, false))?;
                self.client.update(self.name, &body).await?;
            }
            if has_tenants {
                erased(self.set_tenants_read_only(&ready, limit)).await?;
            } else {
                self.set_read_only(&ready, limit).await?;
            }
        }
        Err(Error::transient(format!(
            "some shards of `{}` still accept writes",
            self.name
        )))
    }

    /// The names of the properties that the collection has now; empty if the collection does not exist.
    async fn fetch_property_names(&self) -> Result<BTreeSet<String>> {
        let Collection::Found(found) = self.client.collection(self.name).await? else {
            return Ok(BTreeSet::new());
        };
        Ok(found.properties()?.into_iter().map(|it| it.name).collect())
    }

    /// The property names that each collection of the job had when its writes were blocked, by the name of the
    /// collection.
    fn property_names_at_block(&self) -> Result<BTreeMap<String, BTreeSet<String>>> {
        let text = PROPERTIES_AT_BLOCK.of(&self.folder.state()?)?;
        Ok(text
            .and_then(|text| serde_json::from_str(&text).ok())
            .unwrap_or_default())
    }

    /// Returns a warning if properties were added to the collection while its writes were blocked. A refused write with
    /// a new property still adds that property to the schema, but a read-only shard creates no index for it (Weaviate
    /// 1.40). Call this right before the block ends.
    pub async fn describe_unindexed_new_properties(&self) -> Result<Option<String>> {
        let Some(before) = self.property_names_at_block()?.remove(self.name.as_str()) else {
            return Ok(None);
        };
        let now = self.fetch_property_names().await?;
        let new: Vec<String> = now
            .difference(&before)
            .map(|name| format!("`{name}`"))
            .collect();
        Ok((!new.is_empty()).then(|| {
            format!(
                "added to `{}` while it was blocked, and without an index: property {}; writes \
                 with it fail until you restart every node of the server",
                self.name,
                new.join(", ")
            )
        }))
    }

    /// Warns if the collection has read-only shards that this job has not blocked. Somebody else may have blocked them,
    /// such as a killed job with another state directory.
    pub async fn warn_of_foreign_block(&self, policy: &Policy) -> Result<()> {
        let name = self.name;
        let look = || fetch_shard_states(self.folder, self.client, name);
        let shards = policy.run("check the shards", look).await?;
        if shards.iter().any(|it| it.status == ShardStatus::ReadOnly)
            && !self.is_blocked_by_job()?
        {
            let warning = format!(
                "`{name}` already has read-only shards, and this job will not allow writes to \
                 them; another job may have blocked them"
            );
            self.session.warn(&warning);
        }
        Ok(())
    }

    /// The names of the collection's shards that accept writes on some node.
    pub async fn fetch_writable_shard_names(&self) -> Result<Vec<String>> {
        let client = self.client;
        let name = self.name;
        let on_nodes = erased(shards_of_migration(self.folder, client, name)).await?;
        let are_replicas_listed = on_nodes.is_some();
        let mut shards = match on_nodes {
            Some(shards) => shards,
            None => client.shards().states(name).await?,
        };
        shards.retain(|shard| shard.status.accepts_writes());
        let mut ready = BTreeSet::from_iter(shards.into_iter().map(|shard| shard.name));
        if ready.is_empty() {
            ready.extend(
                client
                    .shards_still_writable(name, are_replicas_listed)
                    .await?,
            );
        }
        Ok(ready.into_iter().collect())
    }

    /// The name of a tenant that the server may have created or activated for a write since the block began: its shard
    /// accepts writes, and the job has never blocked it. Returns `None` if there is no such tenant, or if the server
    /// does not create or activate tenants automatically.
    pub async fn find_tenant_added_since_block(&self) -> Result<Option<String>> {
        let Collection::Found(found) = self.client.collection(self.name).await? else {
            return Ok(None);
        };
        if automation(&found)?.is_empty() {
            return Ok(None);
        }
        let mut ready = BTreeSet::from_iter(self.fetch_writable_shard_names().await?);
        for owed in self.folder.obligations()? {
            if let Obligation::BlockedWrites {
                collection, shards, ..
            } = owed
                && collection == self.name.as_str()
            {
                shards.iter().for_each(|it| _ = ready.remove(it));
            }
        }
        Ok(ready.pop_first())
    }

    /// True if the job's obligations record that it has blocked writes to this collection.
    pub fn is_blocked_by_job(&self) -> Result<bool> {
        let place = Some((self.client.address(), self.name.as_str()));
        let is_it = |owed: &Obligation| is_write_block(owed) && owed.place() == place;
        Ok(self.folder.obligations()?.iter().any(is_it))
    }

    /// Records as an obligation that `shards` are about to become read-only, with the previous values of the tenant
    /// settings in `flags`. Before the first such record for a collection, tells the user how to undo the block.
    fn record_block_obligation(
        &self,
        shards: Vec<String>,
        flags: Vec<(String, bool)>,
    ) -> Result<()> {
        if !self.is_blocked_by_job()? {
            let name = self.name;
            let job = self.folder.id();
            self.session.emit_note(&format!(
                "writes to `{name}` are blocked now; if this process is killed, `{}` allows them \
                 again",
                printed::jobs_cancel(&job)
            ));
        }
        self.folder
            .save_obligation(&self.obligation_for(shards, flags))
    }

    fn obligation_for(&self, shards: Vec<String>, flags: Vec<(String, bool)>) -> Obligation {
        Obligation::BlockedWrites {
            url: self.client.address().to_owned(),
            collection: self.name.to_string(),
            shards,
            flags,
            stays: false,
        }
    }

    /// Marks the job's blocks of writes to outlast the job, so that the collection stays read-only. Only `jobs cancel`
    /// allows writes again.
    pub fn keep_blocked_after_job(&self) -> Result<()> {
        if !self.is_blocked_by_job()? {
            let warning = format!(
                "`{}` refused writes before this job; whoever blocked them may allow them \
                 again at any time",
                self.name
            );
            self.session.warn(&warning);
        }
        record_whether_blocks_outlast_job(self.folder, true)
    }
}

/// The states of a collection's shards, for the job in `folder`.
pub(super) async fn fetch_shard_states(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
) -> Result<Vec<ShardState>> {
    match erased(shards_of_migration(folder, client, name)).await? {
        Some(shards) => Ok(shards),
        None => client.shards().states(name).await,
    }
}

/// The states of the shards from the list of nodes, if the job is a migration of a collection with tenants. Only such a
/// job continues while applications deactivate tenants, which makes the list of shards hold up the end of the block.
async fn shards_of_migration(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
) -> Result<Option<Vec<ShardState>>> {
    if is_migration(folder)?
        && matches!(client.collection(name).await?, Collection::Found(it) if it.has_tenants()?)
    {
        return client.shards().tenant_shards_on_nodes(name).await;
    }
    Ok(None)
}

pub(super) fn is_migration(folder: &JobFolder) -> Result<bool> {
    Ok(ExactKind::of(&folder.cached_state()?.spec.identity).has_source_server())
}

/// True if the schema has a quantizer that must be trained (PQ or SQ), which an update of the collection would train
/// for good.
fn has_quantizer_to_train(definition: &Definition) -> Result<bool> {
    Ok(TrainableQuantizers::of(definition)?.is_some())
}

/// Marks all blocks of writes of a job as temporary, so that even those that were meant to outlast the job are undone.
pub(crate) fn mark_blocks_as_temporary(folder: &JobFolder) -> Result<()> {
    record_whether_blocks_outlast_job(folder, false)
}

/// Opens the folders of the backups that have ended with writes to the collection `name` still blocked, so that a clear
/// can follow without losing a write.
pub(crate) fn open_still_blocking_backups(
    session: &Session,
    client: &Client,
    name: &CollectionName,
) -> Result<Vec<JobFolder>> {
    let place = Some((client.address(), name.as_str()));
    let is_left =
        |owed: &Obligation| is_write_block(owed) && owed.may_stay() && owed.place() == place;
    let mut folders = Vec::new();
    for id in unfinished::idle_backups_with_work_left(&session.state)? {
        if session.state.obligations_of(&id)?.iter().any(is_left) {
            folders.push(session.state.open_job(&id)?);
        }
    }
    Ok(folders)
}

/// Moves the obligations for blocked writes from the folders of backups into the `folder` of the clear that follows
/// them. The blocks become temporary, so the clear must undo them.
pub(crate) fn take_over_backup_blocks(folder: &JobFolder, left: &[JobFolder]) -> Result<()> {
    for backup in left {
        for owed in backup
            .obligations()?
            .iter()
            .filter(|owed| is_write_block(owed))
        {
            folder.save_obligation(owed)?;
            backup.discharge(owed)?;
        }
    }
    mark_blocks_as_temporary(folder)
}

/// Removes a job's obligations for blocked writes without a request to the server, because the blocked collection is
/// deleted.
pub(crate) fn remove_write_block_records(folder: &JobFolder) -> Result<()> {
    for owed in folder
        .obligations()?
        .iter()
        .filter(|owed| is_write_block(owed))
    {
        folder.discharge(owed)?;
    }
    Ok(())
}

/// Returns the schema `found` of a blocked collection with the automatic tenant settings that it had before the job
/// blocked its writes.
pub(crate) fn schema_before_block(folder: &JobFolder, found: Definition) -> Result<Definition> {
    let mut found = found;
    for owed in folder.obligations()? {
        if let Obligation::BlockedWrites { flags, .. } = owed
            && !flags.is_empty()
        {
            found = Definition::parse(with_automation(&found, &flags)?.to_string())?;
        }
    }
    Ok(found)
}

/// True if the obligation records that a job has blocked writes to a collection.
pub(crate) fn is_write_block(owed: &Obligation) -> bool {
    matches!(owed, Obligation::BlockedWrites { .. })
}

/// Records for every block of writes of a job whether it is meant to outlast the job.
fn record_whether_blocks_outlast_job(folder: &JobFolder, is_to_stay: bool) -> Result<()> {
    for owed in folder.obligations()? {
        let mut marked = owed.clone();
        if let Obligation::BlockedWrites { stays, .. } = &mut marked {
            *stays = is_to_stay;
        }
        if marked != owed {
            // The new record is saved before the old one is removed, so that a kill cannot lose the block.
            folder.save_obligation(&marked)?;
            folder.discharge(&owed)?;
        }
    }
    Ok(())
}
