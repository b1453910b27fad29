//! Reads only the ids of a collection, for jobs that need nothing else. They may come over gRPC.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::{Arc, MutexGuard};

use crate::error::{Error, Kind, Result};
use crate::job::{Bounds, Cursor, Intent, Lane, LaneId};
use crate::model::Key;
use crate::pipe::{Budget, Nothing, Page, Reject, Source};
use crate::sync::Mutex;
use crate::weaviate::read::source::CollectionSource;

/// A source that lists the keys of the objects to delete. If the server returns only keys, many are listed at once. For
/// each listing, the server sorts the deletions that it has not written to its segments yet. Many small listings would
/// therefore take a considerable part of the time of the deletions.
pub struct IdSource {
    objects: CollectionSource,
    /// The keys of each lane that were listed but not returned yet.
    listed: Mutex<HashMap<LaneId, ListedKeys>>,
    /// Keys that are never returned.
    held_back: BTreeSet<Key>,
    /// Objects that were updated later are skipped. Unix milliseconds on the server's clock.
    updated_until: Option<i64>,
}

/// Keys in order, and whether the listing reached the end of the lane.
struct ListedKeys {
    after: Cursor,
    keys: VecDeque<Key>,
    end: Cursor,
    is_last: bool,
}

impl IdSource {
    /// Creates a source that returns only the keys of the objects that `objects` reads.
    pub fn new(objects: CollectionSource) -> Self {
        IdSource {
            objects,
            listed: Mutex::default(),
            held_back: BTreeSet::new(),
            updated_until: None,
        }
    }

    /// Leaves these keys out of all pages, so that their objects are not deleted.
    #[must_use]
    pub fn holding_back(self, keys: impl IntoIterator<Item = Key>) -> Self {
        IdSource {
            held_back: keys.into_iter().collect(),
            ..self
        }
    }

    /// Skips objects that were updated later than this, in Unix milliseconds on the server's clock.
    #[must_use]
    pub fn sparing_updated_since(self, until: Option<i64>) -> Self {
        IdSource {
            updated_until: until,
            ..self
        }
    }

    /// The keys of a page, without those that are held back or whose objects were updated too recently to be deleted.
    fn keys_not_spared(&self, page: &Page) -> Result<VecDeque<Key>> {
        let mut keys: VecDeque<Key> = page.keys.iter().cloned().collect();
        if let Some(until) = self.updated_until {
            let objects = page.times()?.into_iter();
            let spared = objects.filter(|(_, times)| times.updated > until);
            let spared: BTreeSet<Key> = spared.map(|(key, _)| key).collect();
            keys.retain(|key| !spared.contains(key));
        }
        if !self.held_back.is_empty() {
            keys.retain(|key| !self.held_back.contains(key));
        }
        Ok(keys)
    }

    fn lock_listed_keys(&self) -> MutexGuard<'_, HashMap<LaneId, ListedKeys>> {
        self.listed.lock()
    }

    /// Builds the next page from keys that an earlier request has listed; `None` unless they continue at the cursor.
    fn page_from_listed_keys(&self, lane: &Lane, cursor: &Cursor, objects: usize) -> Option<Page> {
        let mut listed = self.lock_listed_keys();
        let kept = listed
            .remove(&lane.id)
            .filter(|kept| kept.after == *cursor)?;
        let (page, rest) = kept.split_off_page(lane, objects);
        if let Some(rest) = rest {
            listed.insert(lane.id, rest);
        }
        Some(page)
    }
}

impl ListedKeys {
    /// Returns the first keys that belong to the lane, which may have been split since the listing, and the remaining
    /// keys.
    fn split_off_page(mut self, lane: &Lane, objects: usize) -> (Page, Option<Self>) {
        if let Bounds::Keys {
            until: Some(until), ..
        } = &lane.bounds
        {
            let within = self.keys.partition_point(|key| key <= until);
            if within < self.keys.len() {
                self.keys.truncate(within);
                self.end = Cursor::After(until.clone());
                self.is_last = true;
            }
        }
        let count = objects.max(1).min(self.keys.len());
        let keys: Vec<Key> = self.keys.drain(..count).collect();
        let is_all = self.keys.is_empty();
        let end = match keys.last() {
            Some(last) if !is_all => Cursor::After(last.clone()),
            _ => self.end.clone(),
        };
        let page = Page {
            bytes: size_of_val(&keys[..]),
            keys,
            objects: Arc::new(Nothing),
            unreadable: Vec::new(),
            unselected: Vec::new(),
            end: end.clone(),
            is_last: is_all && self.is_last,
        };
        self.after = end;
        (page, (!is_all).then_some(self))
    }
}

impl Source for IdSource {
    const SIZE_UNKNOWN: bool = true;

    fn lanes(&self) -> Vec<Bounds> {
        self.objects.lanes()
    }

    async fn fetch(&self, lane: &Lane, cursor: &Cursor, budget: Budget) -> Result<Page> {
        let objects = budget.objects as usize;
        if let Some(page) = self.page_from_listed_keys(lane, cursor, objects) {
            return Ok(page);
        }
        let at_once = if budget.is_bounded {
            None
        } else {
            self.objects.keys_at_once()
        };
        let budget = at_once.map_or(budget, |keys| Budget {
            objects: budget.objects.max(keys),
            bytes: usize::MAX,
            ..budget
        });
        let page = self.objects.fetch(lane, cursor, budget).await?;
        // If whole objects are read, the size of this page determines the size of the next one.
        let bytes = at_once.is_none().then_some(page.bytes);
        let listed = ListedKeys {
            after: cursor.clone(),
            keys: self.keys_not_spared(&page)?,
            end: page.end,
            is_last: page.is_last,
        };
        let unselected = page.unselected;
        let (page, rest) = listed.split_off_page(lane, objects);
        if let Some(rest) = rest {
            self.lock_listed_keys().insert(lane.id, rest);
        }
        Ok(Page {
            bytes: bytes.unwrap_or(page.bytes),
            unselected,
            ..page
        })
    }

    /// Builds the page of a repeated batch from the keys in the journal, because some of the objects may be deleted
    /// already.
    async fn again(&self, _: &Lane, intent: &Intent, keys: &[Key]) -> Result<Page> {
        if keys.len() != intent.count as usize {
            return Err(Error::new(
                Kind::JournalDamaged,
                "the journal lacks the ids of a batch that was being deleted",
            ));
        }
        Ok(Page {
            keys: keys.to_vec(),
            objects: Arc::new(Nothing),
            unreadable: Vec::new(),
            unselected: Vec::new(),
            end: intent.end.clone(),
            bytes: size_of_val(keys),
            is_last: false,
        })
    }

    async fn split_point(&self, lane: &Lane, page: &Page) -> Result<Option<Cursor>> {
        self.objects.split_point(lane, page).await
    }

    /// An unreadable object is returned by its key, because it may be possible to delete it. With a filter it is skipped,
    /// because nobody can tell whether it matches.
    async fn skip_unreadable(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        reason: &str,
    ) -> Result<Option<Page>> {
        let page = self.objects.skip_unreadable(lane, cursor, reason).await?;
        let is_deleted = |_: &&Reject| !self.objects.has_filters();
        Ok(page.map(|page| Page {
            keys: page
                .unreadable
                .iter()
                .filter(is_deleted)
                .map(|reject| reject.key.clone())
                .collect(),
            unreadable: Vec::new(),
            ..page
        }))
    }
}

#[cfg(test)]
mod tests;
