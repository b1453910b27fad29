//! The versions of the objects in the collection, read in the order of keys to be compared with an index.

use std::sync::Arc;

use crate::archive::{DigestAndIndexVisitor, ObjectIndexEntry, SortedIndexEntries};
use crate::commands::backup::blocked_writes::watch::BlockWatchedSource;
use crate::commands::backup::job::Backup;
use crate::error::{Error, Result};
use crate::format::{Digester, Shape};
use crate::journal::KeyWalk;
use crate::listing::key_merge::{KeyStream, Next};
use crate::listing::keys::PageItems;
use crate::listing::pages::Pages;
use crate::live::handle::{CollectionHandle, Fields};
use crate::live::progress::ListedObjects;
use crate::live::tenants::activation::{ActivatingSource, IfUnreadable};
use crate::model::{Key, Times};
use crate::pipe::{Budget, Page};
use crate::session::has_published_archive;

const PAGE: Budget = Budget::of(2_000, 4 << 20);

impl KeyStream for SortedIndexEntries {
    type Value = ObjectIndexEntry;
    type Error = Error;

    async fn next(&mut self) -> Next<ObjectIndexEntry, Error> {
        let entry = Iterator::next(self).transpose()?;
        Ok(entry.map(|entry| (entry.key.clone(), entry)))
    }
}

/// The creation time, update time and hash of an object in the collection. An object that cannot be read has zero as
/// its times.
#[derive(Clone, Copy, Default)]
pub(super) struct LiveVersion {
    pub times: Times,
    /// The hash of the object's contents; `None` if they were not read.
    pub hash: Option<[u8; 32]>,
}

/// A stream of the versions of all selected objects in the collection, in the order of their keys.
pub(super) struct LiveVersions<'a> {
    pages: Pages<Box<BlockWatchedSource<ActivatingSource>>>,
    /// The schema by which contents are hashed; `None` if only keys and times are read.
    shape: Option<Arc<Shape>>,
    page: PageItems<LiveVersion>,
    live: &'a CollectionHandle,
}

impl Backup<'_> {
    /// Returns a stream of the keys and times of the collection's objects that `walk` has not covered yet. `listed`
    /// counts the objects that earlier attempts have listed. With a `shape`, the stream also reads and hashes the
    /// contents of the objects.
    pub(super) fn stream_live_versions(
        &self,
        shape: Option<Arc<Shape>>,
        walk: &KeyWalk,
        listed: &ListedObjects,
    ) -> Result<LiveVersions<'_>> {
        listed.copy_evidence_to_client(&self.client, &self.request.collection);
        let fields = shape.as_ref().map_or(Fields::Keys, |_| self.seen.fields);
        let keys = self
            .selected_objects_source(Vec::new(), fields)
            .keys_at_once();
        let most = Budget::of(keys.unwrap_or(PAGE.objects), PAGE.bytes);
        let mut source =
            self.tenant_activating_source(self.seen.chosen.clone(), fields, &self.seen.counts);
        source = source.with_earlier_read_counts(&listed.counts);
        if has_published_archive(&self.folder.state()?) {
            source = source.with_unreadable_tenant_handling(IfUnreadable::Ignore);
        }
        let source = self.wrap_with_block_watch(source);
        let rest = Vec::from_iter(walk.remaining_keys().cloned());
        Ok(LiveVersions {
            pages: self
                .seen
                .live
                .page_reader_for_ranges(Box::new(source), rest, most),
            shape,
            page: PageItems::default(),
            live: &self.seen.live,
        })
    }
}

/// The readable objects of a page with their hashes.
pub(super) fn hash_objects(page: &Page, shape: &Arc<Shape>) -> Result<Vec<ObjectIndexEntry>> {
    let mut digester = Digester::new(shape.clone());
    let mut entries = Vec::new();
    page.objects
        .walk(&mut DigestAndIndexVisitor(&mut digester, &mut entries))?;
    Ok(entries)
}

impl LiveVersions<'_> {
    /// Returns the number of objects in each tenant that the stream has listed since the last call, up to the object
    /// that it has handed out last.
    pub fn take_tenant_object_counts(&mut self) -> ListedObjects {
        ListedObjects::from_counts_and_evidence(
            self.page.take_counts_by_tenant(),
            &self.live.client,
            &self.live.name,
        )
    }

    fn versions_of_page(&self, page: Page) -> Result<Vec<(Key, LiveVersion)>> {
        let hashes = self.shape.as_ref().map(|shape| hash_objects(&page, shape));
        let mut hashes = hashes.transpose()?.into_iter().flatten();
        let version = |(key, times)| {
            let hash = hashes.next().map(|entry| entry.hash);
            (key, LiveVersion { times, hash })
        };
        let mut versions: Vec<_> = page.times()?.into_iter().map(version).collect();
        if !page.unreadable.is_empty() {
            let unreadable = page.unreadable.into_iter();
            versions.extend(unreadable.map(|it| (it.key, LiveVersion::default())));
            versions.sort_by(|one, two| one.0.cmp(&two.0));
        }
        Ok(versions)
    }
}

impl KeyStream for LiveVersions<'_> {
    type Value = LiveVersion;
    type Error = Error;

    async fn next(&mut self) -> Next<LiveVersion, Error> {
        loop {
            if let Some(next) = self.page.pop() {
                return Ok(Some(next));
            }
            let Some(mut page) = self.pages.next().await? else {
                return Ok(None);
            };
            let unselected = std::mem::take(&mut page.unselected);
            let versions = self.versions_of_page(page)?;
            self.page.replace_with_next_page(versions, unselected);
        }
    }
}
