//! Chooses the first witnesses of a collection, before a job starts to work on it.
//!
//! A witness is an object whose unchanged creation time identifies the collection when the shard names cannot, as with
//! tenants. This module only reads the objects; `marks` stores them, and `guard` adds more while the job runs.

use super::Witness;
use crate::error::Result;
use crate::job::Bounds;
use crate::listing::pages::Pages;
use crate::listing::reconcile;
use crate::live::handle::{CollectionHandle, Fields};
use crate::model::{Key, Tenant, Times};
use crate::pipe::Budget;
use crate::retry::Policy;
use crate::weaviate::CollectionSource;

/// The number of witnesses that a job reads at its start. They are enough to identify the collection even if some of
/// them are deleted later.
pub(crate) const MAX_FIRST_WITNESSES: usize = 16;

/// Reads the first objects of `source`, at most [`MAX_FIRST_WITNESSES`], and returns them as witnesses of its
/// collection.
pub(crate) async fn read_first_witnesses(
    policy: &Policy,
    source: &CollectionSource,
) -> Result<Vec<Witness>> {
    let first = reconcile::first_keys_with_times(policy, source, MAX_FIRST_WITNESSES).await?;
    Ok(objects_as_witnesses(first).collect())
}

/// Chooses witnesses from the first objects of several of the given active tenants, which are picked from all over the
/// list. So an application that rewrites or deletes one tenant does not destroy all witnesses.
pub(crate) async fn read_witnesses_across_tenants(
    live: &CollectionHandle,
    tenants: &[Tenant],
) -> Result<Vec<Witness>> {
    if tenants == [Tenant::NONE] {
        return read_first_witnesses(
            &live.policy,
            &live.new_object_source(Fields::KeysOverRest, [Tenant::NONE]),
        )
        .await;
    }
    let each = Budget::of(
        (MAX_FIRST_WITNESSES / tenants.len().max(1)).max(1) as u32,
        usize::MAX,
    );
    let mut order = Vec::from_iter(0..tenants.len());
    let mut found = Vec::new();
    order.sort_by_key(|at| at % tenants.len().div_ceil(MAX_FIRST_WITNESSES));
    for at in order {
        let source = live.new_object_source(Fields::KeysOverRest, [tenants[at].clone()]);
        match Pages::new(
            &live.policy,
            "read objects",
            &source,
            vec![Bounds::ALL_KEYS],
            each,
        )
        .next()
        .await
        {
            Ok(Some(page)) => found.extend(objects_as_witnesses(page.times()?)),
            Err(error) if error.kind() != live.client.role().refused() => return Err(error),
            // The tenant was deactivated or deleted. Any other refusal occurs again when the job reads the objects.
            _ => {}
        }
        if found.len() >= MAX_FIRST_WITNESSES {
            break;
        }
    }
    Ok(found)
}

/// Turns listed objects into witnesses, except those whose creation time is unknown.
fn objects_as_witnesses(objects: Vec<(Key, Times)>) -> impl Iterator<Item = Witness> {
    let readable = objects.into_iter().filter(|(_, times)| times.created != 0);
    readable.map(|(key, times)| Witness {
        key,
        created: times.created,
    })
}
