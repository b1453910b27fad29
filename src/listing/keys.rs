//! The keys of a source with their times, sorted within each lane.

use std::iter::Peekable;
use std::vec::IntoIter;

use serde::Serialize;

use crate::error::{Error, Result};
use crate::job::{Bounds, Cursor};
use crate::journal::KeyWalk;
use crate::listing::key_merge::KeyStream;
use crate::listing::pages::Pages;
use crate::model::{Key, Tenant, Times};
use crate::pipe::{Budget, Page, Source};
use crate::retry::Policy;

const PAGE: Budget = Budget::of(1_000, 4 << 20);

/// The sorted objects of the current page of a listing. It hands them out one by one, and counts for each tenant the
/// objects that it has passed, selected or not.
pub(crate) struct PageItems<V> {
    items: IntoIter<(Key, V)>,
    unselected: Peekable<IntoIter<Key>>,
    /// The numbers of the objects passed so far, with one entry for each sequence of objects of the same tenant.
    listed: Vec<(Tenant, u64)>,
}

impl<V> Default for PageItems<V> {
    fn default() -> Self {
        PageItems {
            items: IntoIter::default(),
            unselected: IntoIter::default().peekable(),
            listed: Vec::new(),
        }
    }
}

impl<V> PageItems<V> {
    /// Replaces the items by those of the next page. Call this after the last item of the current page was handed out.
    pub fn replace_with_next_page(&mut self, items: Vec<(Key, V)>, unselected: Vec<Key>) {
        self.items = items.into_iter();
        self.unselected = unselected.into_iter().peekable();
    }

    /// The next item; `None` at the end of the page.
    pub fn pop(&mut self) -> Option<(Key, V)> {
        let item = self.items.next();
        let is_passed = |key: &Key| item.as_ref().is_none_or(|item| *key < item.0);
        while let Some(key) = self.unselected.next_if(is_passed) {
            self.count_key_for_tenant(&key);
        }
        item.inspect(|(key, _)| self.count_key_for_tenant(key))
    }

    fn count_key_for_tenant(&mut self, key: &Key) {
        match self.listed.last_mut() {
            Some((tenant, count)) if *tenant == key.tenant => *count += 1,
            _ => self.listed.push((key.tenant.clone(), 1)),
        }
    }

    /// Returns and resets the number of objects passed in each tenant, counted from the last call up to the item that
    /// was handed out last.
    pub fn take_counts_by_tenant(&mut self) -> Vec<(Tenant, u64)> {
        std::mem::take(&mut self.listed)
    }
}

/// A stream of the keys of a source with their times. An object that cannot be read has the time zero.
pub(crate) struct Keys<'a, S: Source> {
    pages: Pages<&'a S>,
    page: PageItems<Times>,
}

impl<'a, S: Source> Keys<'a, S> {
    /// Creates a stream of the keys in all lanes of `source`.
    pub fn of(policy: &Policy, source: &'a S) -> Self {
        Keys::within(policy, source, source.lanes())
    }

    /// Creates a stream of the keys in these `lanes` of `source`.
    pub fn within(policy: &Policy, source: &'a S, lanes: Vec<Bounds>) -> Self {
        Keys {
            pages: Pages::new(policy, "compare ids", source, lanes, PAGE),
            page: PageItems::default(),
        }
    }

    /// Limits each page to this number of `keys`; `None` keeps the usual size.
    pub fn with_page_size(mut self, keys: Option<u32>) -> Self {
        self.pages.most.objects = keys.unwrap_or(PAGE.objects);
        self
    }

    /// Returns and resets the number of objects listed in each tenant, counted from the last call up to the key that
    /// was handed out last.
    pub fn take_counts_by_tenant(&mut self) -> Vec<(Tenant, u64)> {
        self.page.take_counts_by_tenant()
    }
}

impl<S: Source> KeyStream for Keys<'_, S> {
    type Value = Times;
    type Error = Error;

    async fn next(&mut self) -> Result<Option<(Key, Times)>> {
        loop {
            if let Some(next) = self.page.pop() {
                return Ok(Some(next));
            }
            let Some(page) = self.pages.next().await? else {
                return Ok(None);
            };
            self.page
                .replace_with_next_page(sorted_keys_with_times(&page)?, page.unselected);
        }
    }
}

/// The selected keys of a page in order, with their times. An object that cannot be read has the time zero.
fn sorted_keys_with_times(page: &Page) -> Result<Vec<(Key, Times)>> {
    let mut objects = page.times()?;
    let unreadable = page.unreadable.iter();
    objects.extend(unreadable.map(|reject| (reject.key.clone(), Times::default())));
    objects.sort_by(|one, two| one.0.cmp(&two.0));
    Ok(objects)
}

/// A listing of a collection's keys that records its progress, so that a later attempt can continue it. Its steps end
/// at the ends of pages, so it also makes progress where no object is selected.
pub(crate) struct KeyScan<'a, S: Source> {
    pages: Pages<&'a S>,
    walk: KeyWalk,
    /// The key with which the last page has ended; `None` after the last page of all.
    end: Option<Key>,
    is_step_due: bool,
}

impl<'a, S: Source> KeyScan<'a, S> {
    /// Starts a listing of the keys of `source` that `walk` has not finished yet.
    pub fn resume(policy: &Policy, source: &'a S, walk: KeyWalk) -> Self {
        let rest = Vec::from_iter(walk.remaining_keys().cloned());
        KeyScan {
            pages: Pages::new(policy, "compare ids", source, rest, PAGE),
            walk,
            end: None,
            is_step_due: false,
        }
    }

    /// The selected keys of the next page with their times, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Vec<(Key, Times)>>> {
        let Some(page) = self.pages.next().await? else {
            return Ok(None);
        };
        for key in page.keys.iter().chain(&page.unselected) {
            self.walk.count_key_as_work(key);
        }
        if page.objects_read() == 0 {
            self.walk.count_empty_page_as_work();
        }
        self.end = match &page.end {
            Cursor::After(key) if !page.is_last => Some(key.clone()),
            _ => None,
        };
        self.is_step_due = page.is_last || self.end.is_some() && self.walk.is_step_due();
        sorted_keys_with_times(&page).map(Some)
    }

    /// True if [`KeyScan::record_step`] is to be called before the next page. That is always so after the last page.
    pub fn is_step_due(&self) -> bool {
        self.is_step_due
    }

    /// Records a step that is due, with what the caller has `found` since the previous one.
    pub fn record_step(&mut self, found: &impl Serialize) -> Result<()> {
        if std::mem::take(&mut self.is_step_due) {
            self.walk
                .record_keys_done_through(self.end.as_ref(), found)?;
        }
        Ok(())
    }
}
