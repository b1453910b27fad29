//! Checks whether references were written, because the server's reply is empty after a success and also after a
//! panic.
//!
//! The objects are listed in pages, since the keys of a batch are mostly close together. If an object differs from
//! what was written, it is read again separately before it is written again. That read asks all replicas that have to
//! agree.

use crate::error::{Reaction, Result};
use crate::model::{Key, ObjectId, Renames};
use crate::pipe::Walk;
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::read::list_page::RestPage;
use crate::weaviate::references::batch::{ObjectWriteProgress, ReferenceWriteState};
use crate::weaviate::references::links::{ObjectReferences, ReferenceCollector};
use crate::weaviate::references::sink::ReferenceSink;

/// The maximum number of objects in one listing.
const MAX_OBJECTS_PER_LISTING: usize = 200;
/// The maximum bytes in one listing, estimated from the usual size of an object.
const MAX_BYTES_PER_LISTING: usize = 4 << 20;

impl ReferenceSink {
    /// Marks the objects as finished whose references match. The others must be written, for the first time or again.
    pub(super) async fn verify_by_reading_back(
        &self,
        objects: &mut [ObjectWriteProgress],
    ) -> Result<()> {
        let mut unproven: Vec<&mut ObjectWriteProgress> = objects
            .iter_mut()
            .filter(|object| {
                matches!(
                    object.state,
                    ReferenceWriteState::Unproven | ReferenceWriteState::Unseen
                )
            })
            .collect();
        unproven.sort_by(|one, two| one.links.key.cmp(&two.links.key));
        let mut rest = &mut unproven[..];
        let mut least = 1;
        while let Some(first) = rest.first() {
            let key = first.links.key.clone();
            let beside = rest
                .iter()
                .take_while(|object| object.links.key.tenant == key.tenant);
            let count = beside.count();
            let shown = match self
                .read_references_starting_at(&key, count.max(least))
                .await
            {
                Err(error) if super::calls::is_deleted_tenant_message(error.message()) => {
                    let (deleted, left) = rest.split_at_mut(count);
                    deleted
                        .iter_mut()
                        .for_each(|it| it.give_up(super::sink::OBJECT_DELETED_REASON));
                    rest = left;
                    continue;
                }
                shown => shown?,
            };
            // Every object up to the last one in the listing was returned or does not exist. The first one is
            // finished in any case.
            let last = shown.last().map_or(&key, |last| &last.key).max(&key);
            let covered = rest.partition_point(|object| object.links.key <= *last);
            if covered < shown.len() {
                // Other objects lie between them, so short listings would cover few each.
                least = MAX_OBJECTS_PER_LISTING;
            }
            let (settled, left) = rest.split_at_mut(covered);
            for object in settled {
                self.update_state_from_stored(object, &shown).await?;
            }
            rest = left;
        }
        Ok(())
    }

    async fn update_state_from_stored(
        &self,
        object: &mut ObjectWriteProgress,
        shown: &[ObjectReferences],
    ) -> Result<()> {
        let key = object.links.key.clone();
        let is_shown = |shown: &[ObjectReferences]| {
            let found = shown.binary_search_by(|links| links.key.cmp(&key));
            found.map(|at| object.links.matches_stored(&shown[at]))
        };
        if is_shown(shown) == Ok(true) {
            object.state = ReferenceWriteState::Settled;
            return Ok(());
        }
        if object.state == ReferenceWriteState::Unseen {
            let found = shown.iter().find(|links| links.key == key);
            if self.keeps_others && found.is_some_and(|found| object.links.lacks_targets_of(found))
            {
                object.give_up(super::sink::REFERENCES_CHANGED_REASON)
            } else {
                object.plan_write_from_stored_links(found)
            }
            return Ok(());
        }
        let alone = match self
            .client
            .fetch_object_with_vectors(&self.name, &key)
            .await?
        {
            Some(body) => self.collect_links(&RestPage::parse_single_object(body, &key.tenant)?)?,
            None => Vec::new(),
        };
        match is_shown(&alone) {
            Ok(true) => object.state = ReferenceWriteState::Settled,
            Ok(false) => object.retry_or_fail_after_mismatch(),
            Err(_) => object.give_up(super::sink::OBJECT_DELETED_REASON),
        }
        Ok(())
    }

    /// The references of the object with this key, if it exists, and of some objects after it.
    async fn read_references_starting_at(
        &self,
        key: &Key,
        wanted: usize,
    ) -> Result<Vec<ObjectReferences>> {
        let usual = self.client.typical_object_bytes().max(1);
        let most = wanted
            .min(MAX_OBJECTS_PER_LISTING)
            .min(MAX_BYTES_PER_LISTING / usual)
            .max(1);
        match self.list_references_from(key, most).await {
            // An object after the first may be too large or unreadable.
            Err(error)
                if most > 1
                    && matches!(error.reaction(), Reaction::TooLarge | Reaction::Suspect) =>
            {
                self.list_references_from(key, 1).await
            }
            listed => listed,
        }
    }

    async fn list_references_from(&self, key: &Key, limit: usize) -> Result<Vec<ObjectReferences>> {
        let before = key.id.to_u128().checked_sub(1);
        let listing = PageRequest {
            collection: &self.name,
            tenant: &key.tenant,
            after: before.map(ObjectId::from_u128),
            limit: limit as u32,
        };
        let body = self.client.fetch_raw_page(&listing, false).await?;
        let page = RestPage::parse(body, &key.tenant)?;
        self.client.note_object_sizes(page.len(), page.bytes());
        self.collect_links(&page)
    }

    fn collect_links(&self, page: &RestPage) -> Result<Vec<ObjectReferences>> {
        let as_shown = Renames::default();
        let mut gatherer = ReferenceCollector::new(&self.properties, &as_shown);
        page.walk(&mut gatherer)?;
        Ok(gatherer.links_by_object)
    }
}
