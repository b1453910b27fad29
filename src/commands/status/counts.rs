//! Counts the objects on the server, to compare each collection with its newest restore point.
//!
//! No tenant is activated, so an inactive one is taken to have the objects of its holder. Where the archives hide that
//! number, only bounds are known. `catalog::PointSize` decides whether half is lost, as it does between two archives.
//! The active tenants are also compared by themselves, in `active_tenants`.

use std::collections::BTreeMap;

use super::active_tenants::ActiveTenants;
use crate::catalog::{Halving, PointRecord, PointSize, TenantHash, is_half_or_more_lost};
use crate::error::Result;
use crate::inventory::DestinationContents;
use crate::model::{CollectionName, Tenant};
use crate::weaviate::{Client, TenantStatus};

/// The number of tenants whose objects are counted in one step.
const TENANTS_AT_ONCE: usize = 500;

/// The activity status of each tenant of one collection, by the tenant's name.
pub(super) type TenantStates = BTreeMap<String, TenantStatus>;

/// How a collection on the server compares with its newest restore point.
pub(super) struct LiveCount {
    /// The number of objects. With tenants it is `None` if the active ones alone have more than half of the restore
    /// point, or if the archives hide the counts of inactive tenants.
    pub objects: Option<u64>,
    /// The numbers before and after the loss, if the server lacks half of the restore point or more, or if the loss of
    /// the active tenants is a problem; otherwise `None`.
    pub halving: Option<Halving>,
    /// `None` for a collection without tenants.
    pub active: Option<ActiveTenants>,
}

/// Counts the objects of the collection `name` on the server, and compares the count with its newest restore point.
/// `tenants` are the collection's tenants, if it is multi-tenant. `place` is the index of its newest archive in the
/// holdings of `stock`.
pub(super) async fn compare_count_with_archive(
    client: &Client,
    name: &CollectionName,
    tenants: Option<&TenantStates>,
    stock: &DestinationContents,
    place: usize,
) -> Result<LiveCount> {
    let point = stock.holdings.point_size(place);
    let Some(tenants) = tenants else {
        let objects = client.counts().of(name, &Tenant::NONE).await?;
        return Ok(LiveCount {
            objects: Some(objects),
            halving: point.halving(&PointSize::exactly(objects)),
            active: None,
        });
    };

    let counts = count_active_tenants(client, name, tenants).await?;
    let saved = last_saved_states(stock, place, counts.keys().copied())?;
    let active = ActiveTenants::compare(&counts, &saved, point.at_most);

    let sum = counts.values().copied().fold(0, u64::saturating_add);
    let mut size = None;
    if sum == 0 || is_half_or_more_lost(point.at_most, sum) {
        let of_active = PointSize {
            tenants: Some(tenants.len() as u64),
            counted: Some((TenantHash::checksum(counts.into_keys()), sum)),
            ..PointSize::exactly(sum)
        };
        size = Some(add_inactive_tenant_estimate(
            of_active, tenants, stock, place,
        )?);
    }
    Ok(LiveCount {
        objects: size.and_then(|it| it.exact()),
        halving: size.and_then(|it| point.halving(&it)).or(active.loss()),
        active: Some(active),
    })
}

/// Counts the objects in each of the `tenants` that is active.
async fn count_active_tenants(
    client: &Client,
    name: &CollectionName,
    tenants: &TenantStates,
) -> Result<BTreeMap<TenantHash, u64>> {
    let active = tenants
        .iter()
        .filter(|(_, status)| **status == TenantStatus::Hot);
    let active = Vec::from_iter(active.map(|(tenant, _)| Tenant::named(tenant)));
    let mut all = BTreeMap::new();
    for some in active.chunks(TENANTS_AT_ONCE) {
        let counts = client.counts().of_tenants(name, some).await?;
        let hashes = some.iter().map(|it| TenantHash::from_name(it.as_str()));
        all.extend(hashes.zip(counts));
    }
    Ok(all)
}

/// What the restore point of the archive at index `place` has of these `tenants`.
pub(super) fn last_saved_states(
    stock: &DestinationContents,
    place: usize,
    tenants: impl IntoIterator<Item = TenantHash>,
) -> Result<PointRecord> {
    let holdings = &stock.holdings;
    let history = holdings.history_until(place);
    holdings.last_saved_tenants(&history, tenants, &|at| stock.read_tenants_with_key(at))
}

/// Adds an estimate for the `tenants` that are not active to `size`: the number of objects that these tenants have in
/// the restore point of the archive at index `place`.
fn add_inactive_tenant_estimate(
    mut size: PointSize,
    tenants: &TenantStates,
    stock: &DestinationContents,
    place: usize,
) -> Result<PointSize> {
    let holdings = &stock.holdings;
    let inactive = tenants
        .iter()
        .filter(|(_, status)| **status != TenantStatus::Hot);
    let inactive = inactive.map(|(tenant, _)| TenantHash::from_name(tenant));
    let saved = last_saved_states(stock, place, inactive)?;
    let counts = saved.tenants.values().map(|it| it.restored_objects());
    size.at_least = counts
        .clone()
        .flatten()
        .fold(size.at_least, u64::saturating_add);
    let is_hidden = counts.into_iter().any(|it| it.is_none());
    let hidden = if is_hidden {
        holdings.point_size(place).at_most
    } else {
        0
    };
    size.estimate = size.at_least;
    size.at_most = size.at_least.saturating_add(hidden);
    Ok(size)
}
