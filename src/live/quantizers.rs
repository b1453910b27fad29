//! Finds out in which tenants of a source the vector compression (PQ or SQ, a quantizer) is trained, and records that
//! in the job's folder.
//!
//! The server shows this only for active tenants, so a job adds the others when it activates them. The first answer for
//! a tenant is kept, because a job that blocks writes may train its source later. No call retries, and each may be
//! repeated. The record is divided into parts, so that a window of tenants rewrites only a small file.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;

use crate::archive::tenants_hash;
use crate::error::Result;
use crate::journal::{Encoding, FilePerCollection, JobFolder, JobRecord, OnDamage, OnRestart};
use crate::live::handle::CollectionHandle;
use crate::live::tenants::TENANTS_PER_WINDOW;
use crate::model::{CollectionName, Tenant};
use crate::recorded::ExactKind;
use crate::weaviate::{Role, TrainableQuantizers};

/// Whether the vector compression of each tenant is trained. The key is a hash of the tenant's name, because the folder
/// of an encrypted backup must name no tenant.
type TrainedByTenant = BTreeMap<String, bool>;

/// The prefix of the names of the files that record in which tenants the vector compression is trained.
const TOPIC: &str = "quantizers";
/// The number of tenants at which one file of the record of trained vector compressions is full, so that the next file
/// is begun.
const TENANTS_PER_PART: usize = 1_000;

/// One file of the job's record that says in which tenants of a source collection the vector compression is trained.
/// The first file is named after the collection, and the others add a dot and their number.
const TRAINED_QUANTIZERS: JobRecord<FilePerCollection, TrainedByTenant> = JobRecord {
    file: FilePerCollection::Topic("quantizers"),
    encoding: Encoding::SORTED_JSON,
    on_restart: OnRestart::Dropped,
    on_damage: OnDamage::StartOver,
};

/// Advice on how to train the vector compression of a collection by hand. It ends a message that says that the
/// compression is not trained.
pub(crate) fn manual_training_hint(name: &CollectionName) -> String {
    format!(
        "once it has typical data, send its unchanged schema with `PUT /v1/schema/{name}`, which \
         trains every active tenant for good"
    )
}

/// Asks the server whether the vector compression (PQ or SQ) of each of `tenants` is trained; `None` where the server
/// does not say. The result is empty if the collection has no such compression.
pub(crate) async fn fetch_training_states(
    live: &CollectionHandle,
    tenants: &BTreeSet<Tenant>,
) -> Result<BTreeMap<Tenant, Option<bool>>> {
    let client = &live.client;
    let name = &live.name;
    let Some(quantizers) = TrainableQuantizers::of(&live.definition)? else {
        return Ok(BTreeMap::new());
    };
    let mut shards = client
        .indexes()
        .shard_index_states_of(name, tenants)
        .await?
        .unwrap_or_default();
    let unloaded = shards.iter().filter(|it| !it.is_loaded());
    let unloaded = &BTreeSet::from_iter(unloaded.map(|it| quantizers.tenant_of(it))) & tenants;
    for some in Vec::from_iter(&unloaded).chunks(TENANTS_PER_WINDOW) {
        let loads = some
            .iter()
            .map(|it| client.indexes().first_keys(name, it, 1));
        for loaded in join_all(Vec::from_iter(loads)).await {
            match loaded {
                Err(error) if error.is_unavailable() => return Err(error),
                // An application may have deleted or deactivated the tenant.
                _ => {}
            }
        }
    }
    if !unloaded.is_empty() {
        shards = client
            .indexes()
            .shard_index_states_of(name, tenants)
            .await?
            .unwrap_or_default();
    }
    let states = quantizers.training_state_by_tenant(&shards);
    let state = |tenant: &Tenant| (tenant.clone(), states.get(tenant).copied());
    Ok(tenants.iter().map(state).collect())
}

/// Asks the server whether the vector compression of each active tenant among `tenants` is trained, and records that in
/// the job's folder. An answer that was recorded earlier is kept.
pub(crate) async fn record_training_states(
    live: &CollectionHandle,
    folder: &JobFolder,
    tenants: &[Tenant],
) -> Result<()> {
    let states = fetch_training_states(live, &tenants.iter().cloned().collect()).await?;
    if states.is_empty() {
        return Ok(());
    }
    let record = TrainingRecord::read(folder, &live.name)?;
    let new = states
        .iter()
        .filter(|&(tenant, _)| record.is_tenant_trained(tenant).is_none());
    let new =
        new.filter_map(|(tenant, is_trained)| Some((short_tenant_hash(tenant), (*is_trained)?)));
    let mut all = TrainedByTenant::from_iter(new);
    if all.is_empty() && !record.0.is_empty() {
        return Ok(());
    }
    let part = training_file_name_suffix(&live.name, record.first_unfilled_file_number());
    TRAINED_QUANTIZERS
        .in_folder(folder, &part)
        .update(|before| {
            all.extend(before.unwrap_or_default());
            Ok(Some(all))
        })
}

/// Records whether the vector compression is trained in tenants that the job has just activated. Does nothing unless
/// the job already keeps such a record for this collection.
pub(crate) async fn record_activated_tenants_training(
    live: &CollectionHandle,
    folder: &JobFolder,
    tenants: &[Tenant],
) -> Result<()> {
    let record = TrainingRecord::read(folder, &live.name)?;
    if record.0.is_empty() {
        return Ok(());
    }
    // The target of a copy may have the name of its source.
    let is_copy = ExactKind::of(&folder.cached_state()?.spec.identity).has_source_server();
    let is_known = |tenant: &Tenant| record.is_tenant_trained(tenant).is_some();
    if is_copy && live.client.role() == Role::Target || tenants.iter().all(is_known) {
        return Ok(());
    }
    record_training_states(live, folder, tenants).await
}

/// Whether the vector compression of each of `tenants` is trained, according to the job's record; `None` where that is
/// not recorded. A job of an earlier release has recorded nothing.
pub(crate) fn recorded_training_states(
    folder: &JobFolder,
    name: &CollectionName,
    tenants: &[Tenant],
) -> Result<BTreeMap<Tenant, Option<bool>>> {
    let record = TrainingRecord::read(folder, name)?;
    let state = |tenant: &Tenant| (tenant.clone(), record.is_tenant_trained(tenant));
    Ok(tenants.iter().map(state).collect())
}

/// A job's record of whether the vector compression is trained in each tenant of one collection, with one entry for
/// each file of the record. The list is empty if the job keeps no such record.
struct TrainingRecord(Vec<Arc<Option<TrainedByTenant>>>);

impl TrainingRecord {
    fn read(folder: &JobFolder, name: &CollectionName) -> Result<Self> {
        let mut parts = Vec::new();
        loop {
            let part = training_file_name_suffix(name, parts.len());
            let read = || TRAINED_QUANTIZERS.in_folder(folder, &part).read();
            let part = folder
                .parse_file_with_cache(&JobFolder::file_name_for_collection(TOPIC, &part), read)?;
            if part.is_none() {
                return Ok(TrainingRecord(parts));
            }
            parts.push(part);
        }
    }

    /// The contents of each existing file of the record: whether the vector compression of its tenants is trained.
    fn training_states_per_file(&self) -> impl Iterator<Item = &TrainedByTenant> {
        self.0.iter().filter_map(|it| Option::as_ref(it))
    }

    /// Whether the tenant's vector compression is trained, according to the first answer that was recorded; `None` if
    /// no answer is recorded.
    fn is_tenant_trained(&self, tenant: &Tenant) -> Option<bool> {
        let key = short_tenant_hash(tenant);
        self.training_states_per_file()
            .find_map(|it| it.get(&key).copied())
    }

    /// The number of the first file of the record that is not full, to which further tenants are added. That file may
    /// not exist yet.
    fn first_unfilled_file_number(&self) -> usize {
        let full = self
            .training_states_per_file()
            .take_while(|it| it.len() >= TENANTS_PER_PART);
        full.count()
    }
}

/// The end of the name of the record's file with this `number`: the collection's name, followed by a dot and the number
/// for every file but the first. The names cannot collide, because no collection has a dot in its name.
fn training_file_name_suffix(name: &CollectionName, number: usize) -> String {
    match number {
        0 => name.to_string(),
        _ => format!("{name}.{number}"),
    }
}

/// The short hash that stands for a tenant's name in the record of trained quantizers.
fn short_tenant_hash(tenant: &Tenant) -> String {
    tenants_hash([tenant.as_str()]).chars().take(16).collect()
}
