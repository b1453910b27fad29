//! Reads one end in the order of its keys. While one page is compared, the next is read and hashed.
//!
//! At most two pages of an end are in memory: the one being compared and the one being read or ready. If several
//! tenants are read in parallel, there is one more page of half the size for each.

use std::sync::Arc;

use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use super::end::scope::Scope;
use super::sort::Sorted;
use super::sorted_tenants::SortedTenants;
use crate::archive::ArchiveSource;
use crate::error::{Error, Kind, Result};
use crate::format::{Digester, Shape, Tallies};
use crate::job::{Bounds, Cursor};
use crate::listing::pages::{Pages, ParallelPages};
use crate::live::tenants::activation::ActivatingSource;
use crate::model::{Key, Times};
use crate::pipe::{Page, Vector, Visit, Walk};
use crate::weaviate::CollectionSource;

/// The source of the pages of one end in key order: a live collection, an archive, or a sorted copy of an archive's
/// objects.
pub(super) enum Feed {
    Live(Pages<Arc<CollectionSource>>),
    /// The pages of a collection whose tenants are read several at a time.
    Tenants(ParallelPages),
    Activated(Pages<Arc<ActivatingSource>>),
    Archived(Pages<Arc<ArchiveSource>>),
    Sorted(Sorted),
    SortedTenants(Box<SortedTenants>),
    #[cfg(test)]
    Scripted(Box<dyn FnMut() -> Option<Page> + Send>),
}

impl Feed {
    async fn next(&mut self) -> Result<Option<Page>> {
        match self {
            Feed::Live(pages) => pages.next().await,
            Feed::Tenants(pages) => pages.next().await,
            Feed::Activated(pages) => pages.next().await,
            Feed::Archived(pages) => pages.next().await,
            Feed::Sorted(sorted) => sorted.next_page(),
            Feed::SortedTenants(sorted) => sorted.next_page().await,
            #[cfg(test)]
            Feed::Scripted(next) => Ok(next()),
        }
    }

    /// Returns the reason to stop reading because `key` does not come after the previous key. For an archive, the
    /// reason asks for a sort; for any other feed it is a failure.
    fn out_of_order_error(&self, key: &Key) -> Stop {
        match self {
            Feed::Archived(_) => Stop::Disorder,
            _ => Stop::Failed(Error::new(
                Kind::SourceRefused,
                format!("object {key} is in the wrong order"),
            )),
        }
    }

    /// True if the feed may return the same key twice. That holds for an archive that was sorted for the comparison,
    /// because the sort keeps repeated objects.
    fn may_repeat_keys(&self) -> bool {
        matches!(self, Feed::Sorted(_) | Feed::SortedTenants(_))
    }
}

/// Why the read of an end stopped before its last page.
pub(super) enum Stop {
    /// The objects of the archive are not in the order that its table of contents says, because the archive was edited.
    /// The comparison must sort them.
    Disorder,
    Failed(Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Stop::Failed(error)
    }
}

/// The range of keys that one read of an end covers, and whether the read continues that of an earlier attempt.
#[derive(Clone)]
pub(super) struct ReadRange {
    pub range: Bounds,
    /// True if the range starts where an earlier attempt has stopped. The feed may then begin with keys before it.
    pub is_resumed: bool,
    /// True if the read also returns entries for unselected objects and empty pages, so that progress can be recorded
    /// at their positions.
    pub has_marks: bool,
}

/// What an entry in a hashed page stands for. Only objects are compared; the other kinds only mark a position.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EntryKind {
    Object,
    /// An object that the server has listed, and that is not selected.
    Unselected,
    /// The cursor after a page without objects, as at the end of some empty tenants.
    EndOfEmptyPage,
}

/// One key in a hashed page: an object with the hash by which it is compared, or the mark of a position.
pub(super) struct Entry {
    pub key: Key,
    pub kind: EntryKind,
    /// The hash of the object's canonical form; `None` for an entry that only marks a position, or if the object cannot
    /// be read.
    pub hash: Option<[u8; 32]>,
    pub times: Times,
}

impl Entry {
    fn without_contents(key: Key, kind: EntryKind) -> Self {
        Entry {
            key,
            kind,
            hash: None,
            times: Times::default(),
        }
    }
}

/// The hash and the times of an object at one end of a comparison.
pub(super) struct HashedObject {
    pub kind: EntryKind,
    /// The hash of the object's contents; `None` if the object cannot be read.
    pub hash: Option<[u8; 32]>,
    pub times: Times,
    /// True if the previous object at this end has the same key as this object.
    pub is_repeated: bool,
    /// True if the object before this one has the same key and also the same content.
    pub is_copy: bool,
    /// True if the next object at this end has the same key as this object, or may have that key because it is on the
    /// next page.
    pub is_repeated_next: bool,
    pub is_last_of_page: bool,
}

/// A page with the hashes of its objects.
pub(super) struct HashedPage {
    pub entries: Vec<Entry>,
    pub objects: Arc<dyn Walk>,
    pub tallies: Tallies,
}

/// A background task that reads and hashes the pages of one end.
pub(super) struct ReadTask {
    pages: mpsc::Receiver<Result<HashedPage, Stop>>,
    /// True if a page may begin with the key with which the previous page has ended.
    pub may_split_repeats: bool,
    _task: AbortOnDropHandle<()>,
}

impl ReadTask {
    /// Starts the task that reads and hashes the pages of `feed`. All its keys must lie within `reach`.
    pub fn spawn(feed: Feed, reach: ReadRange, shape: Arc<Shape>, scope: &Scope) -> Self {
        let (sender, pages) = mpsc::channel(1);
        let mut hashing = ObjectHasher::new(shape, scope.clone());
        if let (true, Bounds::Keys { after, .. }) = (reach.is_resumed, &reach.range) {
            hashing.done = after.clone().map(|until| DoneKeys {
                until,
                last: None,
                may_repeat: feed.may_repeat_keys(),
            });
        }
        let may_split_repeats = matches!(feed, Feed::Sorted(_));
        let reader = Reader {
            feed,
            reach,
            hashing,
            last: None,
        };
        ReadTask {
            pages,
            may_split_repeats,
            _task: AbortOnDropHandle::new(tokio::spawn(reader.send_all_pages(sender))),
        }
    }

    /// Waits for the next hashed page that has entries; `None` once the end was read completely.
    pub async fn next(&mut self) -> Result<Option<HashedPage>, Stop> {
        loop {
            match self.pages.recv().await {
                Some(Ok(page)) if page.entries.is_empty() => continue,
                Some(page) => return page.map(Some),
                None => return Ok(None),
            }
        }
    }
}

struct Reader {
    feed: Feed,
    reach: ReadRange,
    hashing: ObjectHasher,
    last: Option<Key>,
}

impl Reader {
    async fn send_all_pages(mut self, pages: mpsc::Sender<Result<HashedPage, Stop>>) {
        // Wait for a free slot before reading, so that no third page is in memory.
        while let Ok(room) = pages.reserve().await {
            match self.next_hashed_page().await {
                Ok(Some(page)) => room.send(Ok(page)),
                Ok(None) => return,
                Err(stop) => return room.send(Err(stop)),
            }
        }
    }

    async fn next_hashed_page(&mut self) -> Result<Option<HashedPage>, Stop> {
        let Some(page) = self.feed.next().await? else {
            return Ok(None);
        };
        let done_until = self.hashing.done.as_ref().map(|it| it.until.clone());
        page.objects.walk(&mut self.hashing)?;
        let mut entries = std::mem::take(&mut self.hashing.entries);
        let unreadable = page.unreadable.iter().map(|reject| reject.key.clone());
        let unreadable = unreadable
            .filter(|key| done_until.as_ref().is_none_or(|done| key > done))
            .map(|key| Entry::without_contents(key, EntryKind::Object));
        let read = entries.len();
        entries.extend(unreadable);
        if entries.len() > read {
            entries.sort_by(|one, two| one.key.cmp(&two.key));
        }
        if self.reach.has_marks {
            self.add_progress_marker_entries(&page, &mut entries);
        }
        self.check_key_order(&entries)?;
        Ok(Some(HashedPage {
            entries,
            objects: page.objects,
            tallies: self.hashing.digester.take(),
        }))
    }

    /// Adds to the sorted `entries` of a page those that only mark a position: one for each unselected object, or one
    /// for the page's cursor if the page has no objects at all.
    fn add_progress_marker_entries(&self, page: &Page, entries: &mut Vec<Entry>) {
        let is_ahead =
            |key: &&Key| self.reach.range.contains_key(key) && self.last.as_ref() < Some(*key);
        let objects = entries.len();
        let unselected = page.unselected.iter().filter(is_ahead).cloned();
        entries.extend(unselected.map(|key| Entry::without_contents(key, EntryKind::Unselected)));
        if entries.len() > objects {
            entries.sort_by(|one, two| one.key.cmp(&two.key));
            entries.dedup_by(|later, earlier| later.key == earlier.key);
        } else if let (0, false, Cursor::After(end)) = (objects, page.is_last, &page.end)
            && is_ahead(&end)
        {
            entries.push(Entry::without_contents(
                end.clone(),
                EntryKind::EndOfEmptyPage,
            ));
        }
    }

    fn check_key_order(&mut self, entries: &[Entry]) -> Result<(), Stop> {
        let may_repeat = self.feed.may_repeat_keys();
        for entry in entries {
            let is_ordered = match &self.last {
                Some(last) => entry.key > *last || (may_repeat && entry.key == *last),
                None => true,
            };
            if !is_ordered || !self.reach.range.contains_key(&entry.key) {
                return Err(self.feed.out_of_order_error(&entry.key));
            }
            self.last = Some(entry.key.clone());
        }
        Ok(())
    }
}

/// The keys at the start of a feed that an earlier attempt has compared.
struct DoneKeys {
    until: Key,
    last: Option<Key>,
    may_repeat: bool,
}

impl DoneKeys {
    /// True if an earlier attempt has compared `key`, the feed's next key. It is false for a key in the wrong order, so
    /// that the reader notices the disorder.
    fn advance_and_tell_if_compared(&mut self, key: &Key) -> bool {
        let last = self.last.replace(key.clone());
        *key <= self.until && last.is_none_or(|it| it < *key || self.may_repeat && it == *key)
    }
}

/// A visitor that hashes each object within the scope of the comparison, and collects the keys with their hashes.
struct ObjectHasher {
    digester: Digester,
    scope: Scope,
    /// The keys to skip because earlier attempts have compared them; `None` once the feed is past them.
    done: Option<DoneKeys>,
    at: Option<(Key, Times)>,
    entries: Vec<Entry>,
}

impl ObjectHasher {
    fn new(shape: Arc<Shape>, scope: Scope) -> Self {
        ObjectHasher {
            digester: Digester::new(shape),
            scope,
            done: None,
            at: None,
            entries: Vec::new(),
        }
    }
}

impl Visit for ObjectHasher {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.done
            .take_if(|done| !done.advance_and_tell_if_compared(key));
        let is_wanted = self.done.is_none() && self.scope.includes_tenant(&key.tenant);
        self.at = is_wanted.then(|| (key.clone(), times));
        match self.at {
            Some(_) => self.digester.object(key, times),
            None => Ok(()),
        }
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        match self.at {
            Some(_) => self.digester.property(name, json),
            None => Ok(()),
        }
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        match self.at {
            Some(_) if self.scope.selection.has_vector(name.unwrap_or_default()) => {
                self.digester.vector(name, vector)
            }
            _ => Ok(()),
        }
    }

    fn end(&mut self) -> Result<()> {
        let Some((key, times)) = self.at.take() else {
            return Ok(());
        };
        self.digester.end()?;
        self.entries.push(Entry {
            key,
            kind: EntryKind::Object,
            hash: Some(self.digester.last()),
            times,
        });
        Ok(())
    }
}
