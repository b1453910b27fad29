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

/// The references that one listing has shown, for the first of some sorted keys.
pub(super) struct Listing {
    /// The number of those keys whose objects were shown or do not exist; at least 1.
    pub covered: usize,
    /// The shown objects, sorted; `None` if their tenant is deleted.
    shown: Option<Vec<ObjectReferences>>,
}

impl Listing {
    pub fn find(&self, key: &Key) -> Option<&ObjectReferences> {
        self.shown.iter().flatten().find(|links| links.key == *key)
    }
}

/// What earlier listings have shown about the best size of the next one.
#[derive(Debug, Default)]
pub(super) struct ListingSize {
    /// True if other objects lie between the wanted ones, so that short listings would cover few each.
    is_scattered: bool,
}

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
        let keys = Vec::from_iter(unproven.iter().map(|object| object.links.key.clone()));

        let mut size = ListingSize::default();
        let mut first = 0;
        while first < keys.len() {
            let listing = self
                .list_stored_references(&keys[first..], &mut size)
                .await?;
            for object in &mut unproven[first..first + listing.covered] {
                match &listing.shown {
                    Some(shown) => self.update_state_from_stored(object, shown).await?,
                    None => object.give_up(super::sink::OBJECT_DELETED_REASON),
                }
            }
            first += listing.covered;
        }
        Ok(())
    }

    /// Lists the stored references of the first of these sorted keys, and of as many more as one request returns. There
    /// must be at least one key.
    pub(super) async fn list_stored_references(
        &self,
        keys: &[Key],
        size: &mut ListingSize,
    ) -> Result<Listing> {
        let first = &keys[0];
        let in_tenant = keys.partition_point(|key| key.tenant == first.tenant);
        let wanted = if size.is_scattered {
            MAX_OBJECTS_PER_LISTING
        } else {
            in_tenant
        };
        let shown = match self.read_references_starting_at(first, wanted).await {
            Err(error) if super::calls::is_deleted_tenant_message(error.message()) => {
                return Ok(Listing {
                    covered: in_tenant,
                    shown: None,
                });
            }
            shown => shown?,
        };

        // Every object up to the last one in the listing was returned or does not exist. The first one is covered in
        // any case.
        let last = shown.last().map_or(first, |last| &last.key).max(first);
        let covered = keys.partition_point(|key| key <= last);
        size.is_scattered |= covered < shown.len();
        Ok(Listing {
            covered,
            shown: Some(shown),
        })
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
            object.is_found_complete = object.state == ReferenceWriteState::Unseen;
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

    pub(super) fn collect_links(&self, page: &RestPage) -> Result<Vec<ObjectReferences>> {
        let as_shown = Renames::default();
        let mut gatherer = ReferenceCollector::new(&self.properties, &as_shown);
        page.walk(&mut gatherer)?;
        Ok(gatherer.links_by_object)
    }
}
