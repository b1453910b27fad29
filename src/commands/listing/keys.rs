//! The keys of a source with their times, sorted within each lane.

use crate::commands::listing::key_merge::KeyStream;
use crate::commands::listing::pages::Pages;
use crate::error::{Error, Result};
use crate::job::Bounds;
use crate::model::{Key, Times};
use crate::pipe::{Budget, Source};
use crate::retry::Policy;

const PAGE: Budget = Budget::of(1_000, 4 << 20);

/// An object that cannot be read has the time zero.
pub(crate) struct Keys<'a, S: Source> {
    pages: Pages<&'a S>,
    page: std::vec::IntoIter<(Key, Times)>,
}

impl<'a, S: Source> Keys<'a, S> {
    pub fn of(policy: &Policy, source: &'a S) -> Self {
        Keys::within(policy, source, source.lanes())
    }

    pub fn within(policy: &Policy, source: &'a S, lanes: Vec<Bounds>) -> Self {
        Keys {
            pages: Pages::of(policy, "compare ids", source, lanes, PAGE),
            page: Vec::new().into_iter(),
        }
    }

    /// With at most this number of keys in a page; `None` for the usual size.
    pub fn at_once(mut self, keys: Option<u32>) -> Self {
        self.pages.most.objects = keys.unwrap_or(PAGE.objects);
        self
    }
}

impl<S: Source> KeyStream for Keys<'_, S> {
    type Value = Times;
    type Error = Error;

    async fn next(&mut self) -> Result<Option<(Key, Times)>> {
        loop {
            if let Some(next) = self.page.next() {
                return Ok(Some(next));
            }
            let Some(page) = self.pages.next().await? else {
                return Ok(None);
            };
            let mut objects = page.times()?;
            let unreadable = page.unreadable.into_iter();
            objects.extend(unreadable.map(|reject| (reject.key, Times::default())));
            objects.sort_by(|one, two| one.0.cmp(&two.0));
            self.page = objects.into_iter();
        }
    }
}
