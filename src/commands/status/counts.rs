//! Counts the objects on the server, to compare each collection with its newest restore point.
//!
//! No tenant is activated, so an inactive one is taken to have the objects of its holder. Where the archives hide that
//! number, only bounds are known. `catalog::PointSize` decides whether half is lost, as it does between two archives.

use std::collections::BTreeMap;

use crate::catalog::{Halving, PointSize, TenantHash, is_half_or_more_lost};
use crate::commands::inventory::DestinationContents;
use crate::error::Result;
use crate::model::{CollectionName, Tenant};
use crate::weaviate::{Client, TenantStatus};

/// The number of tenants whose objects are counted in one step. After each step, counting stops if the sum already
/// rules out a loss.
const TENANTS_AT_ONCE: usize = 500;

/// The activity status of each tenant of one collection, by the tenant's name.
pub(super) type TenantStates = BTreeMap<String, TenantStatus>;

/// How a collection on the server compares with its newest restore point.
#[derive(Default)]
pub(super) struct LiveCount {
    /// The number of objects. With tenants it is `None` if counting stopped early because a loss was ruled out, or if
    /// the archives hide the counts of inactive tenants.
    pub objects: Option<u64>,
    /// The numbers before and after the loss, if the server lacks half of the restore point or more; otherwise `None`.
    pub halving: Option<Halving>,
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
    let size = match tenants {
        None => Some(PointSize::exactly(client.count(name, &Tenant::NONE).await?)),
        Some(tenants) => {
            let active =
                count_objects_in_active_tenants(client, name, tenants, point.at_most).await?;
            active
                .map(|it| add_inactive_tenant_estimate(it, tenants, stock, place))
                .transpose()?
        }
    };
    Ok(size.map_or_else(LiveCount::default, |size| LiveCount {
        objects: size.exact(),
        halving: point.halving(&size),
    }))
}

/// Counts the objects in those of the `tenants` that are active. Stops and returns `None` as soon as the sum exceeds
/// half of the `archived` number of objects, because that rules out a loss.
async fn count_objects_in_active_tenants(
    client: &Client,
    name: &CollectionName,
    tenants: &TenantStates,
    archived: u64,
) -> Result<Option<PointSize>> {
    let active = tenants
        .iter()
        .filter(|(_, status)| **status == TenantStatus::Hot);
    let active = Vec::from_iter(active.map(|(tenant, _)| Tenant::named(tenant)));
    let mut sum = 0_u64;
    for some in active.chunks(TENANTS_AT_ONCE) {
        let counts = client.counts_of(name, some).await?;
        sum = counts.into_iter().fold(sum, u64::saturating_add);
        if sum > 0 && !is_half_or_more_lost(archived, sum) {
            return Ok(None);
        }
    }
    let hashes = active.iter().map(|it| TenantHash::from_name(it.as_str()));
    Ok(Some(PointSize {
        tenants: Some(tenants.len() as u64),
        counted: Some((TenantHash::checksum(hashes), sum)),
        ..PointSize::exactly(sum)
    }))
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
    let history = holdings.history_until(place);
    let saved =
        holdings.last_saved_tenants(&history, inactive, &|at| stock.read_tenants_with_key(at))?;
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
