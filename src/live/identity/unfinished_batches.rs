//! Recognises the target of a restore or a copy that was interrupted while it wrote, before it could record the new
//! objects as witnesses.
//!
//! The journal lists the ids of each batch before the batch is written (its intent). A collection that holds only such
//! objects has no data from anybody else. A witness among them may have a new creation time from the job's own write.

use std::collections::BTreeSet;

use super::witness_renewal::fetch_active_witness_tenants;
use super::{IdentityMarks, Witness, identify_collection_activating_tenants};
use crate::error::Result;
use crate::job::Member;
use crate::journal::JobFolder;
use crate::listing::reconcile;
use crate::live::handle::{CollectionHandle, Fields};
use crate::live::tenants::TENANTS_PER_WINDOW;
use crate::live::tenants::scope::TenantScope;
use crate::model::Key;

/// True if a target collection holds only objects of the batches that the job was writing when it was interrupted. The
/// check covers the active tenants and the tenants of those batches, of which a limited number is activated for it.
pub(crate) async fn holds_only_unfinished_batches(
    live: &CollectionHandle,
    folder: &JobFolder,
    member: Member,
) -> Result<bool> {
    let intended = keys_of_unfinished_batches(folder, member)?;
    let tenants = first_tenants_of(&intended);
    let list = Box::pin(async {
        let source = live.new_object_source(Fields::Keys, live.fetch_active_tenants().await?);
        reconcile::first_keys_with_times(&live.policy, &source, intended.len() + 1).await
    });
    let scope = TenantScope::new(&live.policy, folder, &live.client, &live.name);
    let there = scope.with_tenants_active(&tenants, list).await?;
    Ok(there.iter().all(|(key, _)| intended.contains(key)))
}

/// Records the current creation times of the witnesses in the batches that a merge was writing when it was interrupted.
/// The resumed merge finds these objects equal and skips them, so it would never learn their times. The times are saved
/// only if the old `marks` identify the collection after they were read.
pub(crate) async fn renew_overwritten_witnesses(
    live: &CollectionHandle,
    folder: &JobFolder,
    member: Member,
    mut marks: IdentityMarks,
) -> Result<()> {
    let policy = &live.policy;
    let client = &live.client;
    let name = &live.name;
    let mut keys = keys_of_unfinished_batches(folder, member)?;
    keys.retain(|key| marks.witnesses.iter().any(|it| it.key == *key));
    if keys.is_empty() {
        return Ok(());
    }
    let read = || read_current_witnesses(live, &keys, &marks);
    // No tenant is activated for this: those that the attempt was writing to are still active, and fill a window.
    let mut renewed = Box::pin(policy.run("read written objects", read)).await?;
    renewed.retain(|it| !marks.witnesses.contains(it));
    if renewed.is_empty() {
        return Ok(());
    }
    let same = identify_collection_activating_tenants(policy, client, name, &marks, folder);
    if !Box::pin(same).await?.is_proven() {
        return Ok(());
    }
    marks.add_witnesses(renewed);
    marks.save(folder)
}

/// Reads the creation times of those `keys` that exist, and that have no tenant or an active one among those of the
/// witnesses in `marks`.
async fn read_current_witnesses(
    live: &CollectionHandle,
    keys: &BTreeSet<Key>,
    marks: &IdentityMarks,
) -> Result<Vec<Witness>> {
    let active = fetch_active_witness_tenants(&live.client, &live.name, marks).await?;
    let mut found = Vec::new();
    for key in keys {
        let tenant = key.tenant.name();
        if tenant.is_none_or(|name| active.iter().any(|it| it == name))
            && let Some(created) = live.client.created(&live.name, key).await?
        {
            let key = key.clone();
            found.push(Witness { key, created });
        }
    }
    Ok(found)
}

/// The keys of the batches of one collection that have an intent and no receipt.
fn keys_of_unfinished_batches(folder: &JobFolder, member: Member) -> Result<BTreeSet<Key>> {
    let opened = folder.open_store()?;
    let mut intended = BTreeSet::new();
    for lane in opened.job.lanes.iter().filter(|lane| lane.member == member) {
        let batch = opened.ids.pending(lane.id)?;
        intended.extend(batch.into_iter().flat_map(|batch| batch.keys));
    }
    Ok(intended)
}

/// The first tenants of these keys, as many as may be activated together.
fn first_tenants_of(keys: &BTreeSet<Key>) -> Vec<String> {
    let tenants = BTreeSet::from_iter(keys.iter().filter_map(|it| it.tenant.name()));
    Vec::from_iter(
        tenants
            .into_iter()
            .take(TENANTS_PER_WINDOW)
            .map(str::to_owned),
    )
}
