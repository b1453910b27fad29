//! Finds out in which tenants of a source the vector compression (PQ or SQ, a quantizer) is trained, and records that
//! in the job's folder.
//!
//! The server shows this only for active tenants, so a job adds the others when it activates them. The first answer for
//! a tenant is kept, because a job that blocks writes may train its source later. No call retries, and each may be
//! repeated.

use std::collections::{BTreeMap, BTreeSet};

use crate::archive::tenants_hash;
use crate::commands::live::handle::CollectionHandle;
use crate::error::Result;
use crate::job::JobKind;
use crate::journal::{Encoding, FilePerCollection, JobFolder, JobRecord, OnDamage, OnRestart};
use crate::model::{CollectionName, Tenant};
use crate::weaviate::{Quantizers, Role};

/// Whether the vector compression of each tenant is trained. The key is a hash of the tenant's name, because the folder
/// of an encrypted backup must name no tenant.
type TrainedByTenant = BTreeMap<String, bool>;

/// The record of the tenants of one source collection in which the vector compression is trained.
const TRAINED_QUANTIZERS: JobRecord<FilePerCollection, TrainedByTenant> = JobRecord {
    file: FilePerCollection::Topic("quantizers"),
    encoding: Encoding::SORTED_JSON,
    on_restart: OnRestart::Dropped,
    on_damage: OnDamage::StartOver,
};

/// Advice on how to train the vector compression of a collection by hand. It ends a message that says that the
/// compression is not trained.
pub(crate) fn advice_on_training(name: &CollectionName) -> String {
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
    let Some(quantizers) = Quantizers::of(&live.definition)? else {
        return Ok(BTreeMap::new());
    };
    let mut shards = client.shard_indexes(name).await?.unwrap_or_default();
    let unloaded = shards.iter().filter(|it| !it.is_loaded());
    let unloaded = &BTreeSet::from_iter(unloaded.map(|it| quantizers.tenant_of(it))) & tenants;
    for tenant in &unloaded {
        match client.first_keys(name, tenant, 1).await {
            Err(error) if error.is_unavailable() => return Err(error),
            // An application may have deleted or deactivated the tenant.
            _ => {}
        }
    }
    if !unloaded.is_empty() {
        shards = client.shard_indexes(name).await?.unwrap_or_default();
    }
    let states = quantizers.states(&shards);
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
    let file = TRAINED_QUANTIZERS.in_folder(folder, live.name.as_str());
    file.update(|before| {
        let known = states
            .iter()
            .filter_map(|it| Some((short_hash_of_tenant_name(it.0), (*it.1)?)));
        let mut all = TrainedByTenant::from_iter(known);
        all.extend(before.clone().unwrap_or_default());
        Ok(Some(all).filter(|all| before.as_ref() != Some(all)))
    })
}

/// Records whether the vector compression is trained in tenants that the job has just activated. Does nothing unless
/// the job already keeps such a record for this collection.
pub(crate) async fn record_training_of_activated_tenants(
    live: &CollectionHandle,
    folder: &JobFolder,
    tenants: &[Tenant],
) -> Result<()> {
    let Some(known) = read_trained_tenants_record(folder, &live.name)? else {
        return Ok(());
    };
    // The target of a copy may have the name of its source.
    let is_copy = folder.state()?.spec.identity.kind == JobKind::Copy;
    let is_known = |tenant: &Tenant| known.contains_key(&short_hash_of_tenant_name(tenant));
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
    let known = read_trained_tenants_record(folder, name)?.unwrap_or_default();
    let state = |tenant: &Tenant| {
        (
            tenant.clone(),
            known.get(&short_hash_of_tenant_name(tenant)).copied(),
        )
    };
    Ok(tenants.iter().map(state).collect())
}

/// Reads the job's record of the tenants in which a collection's vector compression is trained; `None` if there is no
/// record.
fn read_trained_tenants_record(
    folder: &JobFolder,
    name: &CollectionName,
) -> Result<Option<TrainedByTenant>> {
    TRAINED_QUANTIZERS.in_folder(folder, name.as_str()).read()
}

/// The short hash that stands for a tenant's name in the record of trained quantizers.
fn short_hash_of_tenant_name(tenant: &Tenant) -> String {
    tenants_hash([tenant.as_str()]).chars().take(16).collect()
}
