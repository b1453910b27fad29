//! The keys of a source with their times, sorted within each lane.

use std::iter::Peekable;
use std::vec::IntoIter;

use crate::commands::listing::key_merge::KeyStream;
use crate::commands::listing::pages::Pages;
use crate::error::{Error, Result};
use crate::job::Bounds;
use crate::model::{Key, Tenant, Times};
use crate::pipe::{Budget, Source};
use crate::retry::Policy;

const PAGE: Budget = Budget::of(1_000, 4 << 20);

/// Hands out the sorted objects of one page after the other, and counts those that it has passed, selected or not.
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
    /// Continues with the next page, after the last item of this one.
    pub fn refill(&mut self, items: Vec<(Key, V)>, unselected: Vec<Key>) {
        (self.items, self.unselected) = (items.into_iter(), unselected.into_iter().peekable());
    }

    /// The next item; `None` at the end of the page.
    pub fn pop(&mut self) -> Option<(Key, V)> {
        let item = self.items.next();
        let is_passed = |key: &Key| item.as_ref().is_none_or(|item| *key < item.0);
        while let Some(key) = self.unselected.next_if(is_passed) {
            self.count(&key);
        }
        item.inspect(|(key, _)| self.count(key))
    }

    fn count(&mut self, key: &Key) {
        match self.listed.last_mut() {
            Some((tenant, count)) if *tenant == key.tenant => *count += 1,
            _ => self.listed.push((key.tenant.clone(), 1)),
        }
    }

    /// The numbers of objects in each tenant since the last call, up to the item that was handed out last.
    pub fn take_listed(&mut self) -> Vec<(Tenant, u64)> {
        std::mem::take(&mut self.listed)
    }
}

/// A stream of the keys of a source with their times. An object that cannot be read has the time zero.
pub(crate) struct Keys<'a, S: Source> {
    pages: Pages<&'a S>,
    page: PageItems<Times>,
}

impl<'a, S: Source> Keys<'a, S> {
    pub fn of(policy: &Policy, source: &'a S) -> Self {
        Keys::within(policy, source, source.lanes())
    }

    pub fn within(policy: &Policy, source: &'a S, lanes: Vec<Bounds>) -> Self {
        Keys {
            pages: Pages::of(policy, "compare ids", source, lanes, PAGE),
            page: PageItems::default(),
        }
    }

    /// Limits each page to this number of `keys`; `None` keeps the usual size.
    pub fn at_once(mut self, keys: Option<u32>) -> Self {
        self.pages.most.objects = keys.unwrap_or(PAGE.objects);
        self
    }

    /// The numbers of objects in each tenant since the last call, up to the key that was handed out last.
    pub fn take_listed(&mut self) -> Vec<(Tenant, u64)> {
        self.page.take_listed()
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
            let mut objects = page.times()?;
            let unreadable = page.unreadable.into_iter();
            objects.extend(unreadable.map(|reject| (reject.key, Times::default())));
            objects.sort_by(|one, two| one.0.cmp(&two.0));
            self.page.refill(objects, page.unselected);
        }
    }
}
