//! Finds the one object that makes every page with it fail. It is located by counting, reported and skipped.

use std::sync::Arc;

use crate::error::{Reaction, Result};
use crate::job::{Cursor, Lane};
use crate::model::{Key, ObjectId, Tenant};
use crate::pipe::{Nothing, Page, Reject};
use crate::weaviate::read::source::{CollectionSource, combine_pages, remaining_key_range};

/// The result of reading a single object.
enum SingleReadOutcome {
    /// There is no further object.
    None,
    Readable,
    Unreadable,
}

impl CollectionSource {
    /// A page that reports the unreadable object after `cursor` and continues after it; `None` if it can be read in
    /// the meantime.
    pub(super) async fn skip_next_unreadable_object(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        reason: &str,
    ) -> Result<Option<Page>> {
        let (from, until) = remaining_key_range(lane, cursor)?;
        for tenant in self.tenants_from(from, until) {
            let after = from.filter(|key| key.tenant == *tenant).map(|key| key.id);
            match self.try_read_next(tenant, after).await? {
                SingleReadOutcome::None => continue,
                // The object can be read now, so nothing may be skipped.
                SingleReadOutcome::Readable => return Ok(None),
                SingleReadOutcome::Unreadable => {}
            }
            // The object is the cause only if other pages can be read. The page after the largest id is empty.
            self.list_from_any_replica(tenant, Some(ObjectId::MAX), 1, self.plan)
                .await?;
            let Some(id) = self.find_next_id_by_counting(tenant, after).await? else {
                continue;
            };
            let key = Key {
                tenant: tenant.clone(),
                id,
            };
            if until.is_some_and(|until| key > *until) {
                // The object belongs to the next lane, and this lane has no objects before it.
                return Ok(Some(combine_pages(Vec::new(), until.cloned(), 0, true)));
            }
            return Ok(Some(Page {
                keys: Vec::new(),
                objects: Arc::new(Nothing),
                unreadable: vec![Reject {
                    key: key.clone(),
                    reason: reason.to_owned(),
                }],
                unselected: Vec::new(),
                end: Cursor::After(key),
                bytes: 0,
                is_last: false,
            }));
        }
        Ok(None)
    }

    /// Tries to read the first object after `after`.
    async fn try_read_next(
        &self,
        tenant: &Tenant,
        after: Option<ObjectId>,
    ) -> Result<SingleReadOutcome> {
        match self
            .list_from_any_replica(tenant, after, 1, self.plan)
            .await
        {
            Ok(page) if page.len() == 0 => Ok(SingleReadOutcome::None),
            Ok(_) => Ok(SingleReadOutcome::Readable),
            Err(error) if error.reaction() == Reaction::Suspect => {
                Ok(SingleReadOutcome::Unreadable)
            }
            Err(error) => Err(error),
        }
    }

    /// The id of the first object after `after`, without reading it: the smallest upper limit for which the count is
    /// one. It needs about 128 calls. A binary search with reads would not work, because with two unreadable objects
    /// it may find the second one.
    async fn find_next_id_by_counting(
        &self,
        tenant: &Tenant,
        after: Option<ObjectId>,
    ) -> Result<Option<ObjectId>> {
        let exists = async |until: u128| {
            let until = ObjectId::from_u128(until);
            self.client
                .counts()
                .in_id_range(&self.name, tenant, after, until)
                .await
                .map(|count| count > 0)
        };
        let mut low = after.map_or(0, ObjectId::to_u128);
        let mut high = u128::MAX;
        if !exists(high).await? {
            return Ok(None);
        }
        while low < high {
            let middle = low + (high - low) / 2;
            if exists(middle).await? {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        Ok(Some(ObjectId::from_u128(low)))
    }
}
