//! Recognises the target of a restore or a copy that was interrupted during its first batches, before it could record a
//! witness.
//!
//! The journal lists the ids of each batch before the batch is written (its intent). A collection that holds only such
//! objects has no data from anybody else.

use std::collections::BTreeSet;

use crate::commands::listing::reconcile;
use crate::commands::live::handle::{CollectionHandle, Fields};
use crate::commands::live::tenants::TENANTS_PER_WINDOW;
use crate::commands::live::tenants::scope::TenantScope;
use crate::error::Result;
use crate::job::Member;
use crate::journal::JobFolder;

/// True if a target collection holds only objects of the batches that the job was writing when it was interrupted. The
/// check covers the active tenants and the tenants of those batches, of which a limited number is activated for it.
pub(crate) async fn holds_only_unfinished_batches(
    live: &CollectionHandle,
    folder: &JobFolder,
    member: Member,
) -> Result<bool> {
    let opened = folder.open_store()?;
    let mut intended = BTreeSet::new();
    for lane in opened.job.lanes.iter().filter(|lane| lane.member == member) {
        let batch = opened.ids.pending(lane.id)?;
        intended.extend(batch.into_iter().flat_map(|batch| batch.keys));
    }
    let tenants = BTreeSet::from_iter(intended.iter().filter_map(|it| it.tenant.name()));
    let tenants = Vec::from_iter(
        tenants
            .into_iter()
            .take(TENANTS_PER_WINDOW)
            .map(str::to_owned),
    );
    let list = Box::pin(async {
        let source = live.new_object_source(Fields::Keys, live.fetch_active_tenants().await?);
        reconcile::first_keys_with_times(&live.policy, &source, intended.len() + 1).await
    });
    let scope = TenantScope::new(&live.policy, folder, &live.client, &live.name);
    let there = scope.with_tenants_active(&tenants, list).await?;
    Ok(there.iter().all(|(key, _)| intended.contains(key)))
}
