//! Finds the position at which a lane can be split: the middle of its remaining objects.
//!
//! Ids are often clustered, so the middle of the remaining range may contain no objects. The search starts with the
//! distance between the ids of the last page and increases it exponentially.

use crate::error::Result;
use crate::job::{Cursor, Lane};
use crate::model::{Key, ObjectId, Tenant};
use crate::pipe::Page;
use crate::weaviate::read::page::ReadPlan;
use crate::weaviate::read::source::{CollectionSource, remaining_key_range};

/// A lane is split only if at least this number of pages is left.
const PAGES_WORTH_A_SPLIT: u128 = 4;

/// True if `count` ids within `span` are about as dense as `total` random ids would be.
fn is_spread_evenly(span: u128, count: usize, total: u64) -> bool {
    let expected = span as f64 / u128::MAX as f64 * total as f64;
    (0.5..2.0).contains(&(expected / count as f64))
}

impl CollectionSource {
    /// A position beyond `page` at which the lane can be split.
    pub(super) async fn split_point_beyond(
        &self,
        lane: &Lane,
        page: &Page,
    ) -> Result<Option<Cursor>> {
        let read = || page.keys.iter().chain(&page.unselected);
        let (Some(first), Some(last)) = (read().min(), read().max()) else {
            return Ok(None);
        };

        let (_, until) = remaining_key_range(lane, &page.end)?;
        let rest = self
            .tenants_from(Some(last), until)
            .get(1..)
            .unwrap_or_default();
        if rest.len() >= 2 {
            // The sizes of the tenants are not known, so the second half of them is split off.
            let tenant = rest[rest.len() / 2 - 1].clone();
            return Ok(Some(Cursor::After(Key {
                tenant,
                id: ObjectId::MAX,
            })));
        }

        let until = until
            .filter(|until| until.tenant == last.tenant)
            .map_or(ObjectId::MAX, |until| until.id);
        let same_tenant = read().filter(|key| key.tenant == last.tenant).count();
        let first = if first.tenant == last.tenant {
            first.id
        } else {
            ObjectId::NIL
        };

        let page_span = last.id.to_u128() - first.to_u128();
        let split_point = if self.client.has_high_latency()
            && self.tenants.len() == 1
            && is_spread_evenly(page_span, same_tenant, self.total)
        {
            // The search would stop the lane for ten round trips.
            let half = until.to_u128().saturating_sub(last.id.to_u128()) / 2;
            (half > page_span).then(|| ObjectId::from_u128(last.id.to_u128() + half))
        } else {
            self.split_point_by_galloping(&last.tenant, first, last.id, same_tenant, until)
                .await?
        };

        Ok(split_point.map(|id| {
            Cursor::After(Key {
                tenant: last.tenant.clone(),
                id,
            })
        }))
    }

    /// The first object after `id`, if any.
    async fn first_id_after(&self, tenant: &Tenant, id: ObjectId) -> Result<Option<ObjectId>> {
        let page = self
            .list_from_any_replica(tenant, Some(id), 1, ReadPlan::KeysOverRest)
            .await?;
        Ok(page.keys().next().map(|key| key.id))
    }

    /// Returns an id at which to split a lane: the middle between `last` and the end of the tenant's data. It finds
    /// that end in growing steps, with an error of at most a quarter.
    async fn split_point_by_galloping(
        &self,
        tenant: &Tenant,
        first: ObjectId,
        last: ObjectId,
        count: usize,
        until: ObjectId,
    ) -> Result<Option<ObjectId>> {
        let first = first.to_u128();
        let last = last.to_u128();
        let until = until.to_u128();
        let page_span = ((last - first) / (count as u128).max(1)).saturating_mul(count as u128 + 1);
        let mut stride = page_span.max(1).saturating_mul(PAGES_WORTH_A_SPLIT);

        let mut inside = None;
        // Each step is four times as long as the previous one. A large collection needs about six steps, and 64 is
        // the maximum.
        let mut outside = loop {
            let Some(place) = last.checked_add(stride).filter(|place| *place < until) else {
                break until;
            };
            match self
                .first_id_after(tenant, ObjectId::from_u128(place))
                .await?
                .filter(|id| id.to_u128() <= until)
            {
                Some(found) => inside = Some(found.to_u128()),
                None => break place,
            }
            // The next object may lie far beyond an empty range.
            stride = stride
                .saturating_mul(4)
                .max(inside.unwrap_or(last).saturating_sub(last));
        };
        let Some(mut inside) = inside else {
            return Ok(None);
        };

        for _ in 0..3 {
            let middle = inside + outside.saturating_sub(inside) / 2;
            match self
                .first_id_after(tenant, ObjectId::from_u128(middle))
                .await?
                .filter(|id| id.to_u128() <= until)
            {
                Some(found) => inside = found.to_u128().max(middle),
                None => outside = middle,
            }
        }

        let middle = last + inside.saturating_sub(last) / 2;
        // Use the key of an existing object instead of a position in an empty range.
        let split_point = self
            .first_id_after(tenant, ObjectId::from_u128(middle))
            .await?
            .map_or(middle, |id| id.to_u128());
        Ok(
            (split_point > last.saturating_add(page_span) && split_point < until)
                .then(|| ObjectId::from_u128(split_point)),
        )
    }
}
