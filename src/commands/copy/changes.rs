//! Compares source and target after a copy, because applications may have written to the source in the meantime.
//!
//! The ids of both ends are read in key order and merged in constant memory. An object whose update time in the source is
//! not that of the version that was copied is read from both ends and compared. Times of different servers are never
//! compared.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::commands::copy::CopyOptions;
use crate::commands::listing::key_merge::{KeyMerge, Pair};
use crate::commands::listing::keys::Keys;
use crate::commands::listing::versions::{Version, VersionReader, Versions};
use crate::commands::live::handle::{CollectionHandle, Fields};
use crate::commands::receiver::{ContentHasher, Contents};
use crate::commands::session::Session;
use crate::error::Result;
use crate::format::{Conversion, Shape};
use crate::job::Bounds;
use crate::journal::KeyWalk;
use crate::model::{Definition, Key, Renames, Tenant, Times};
use crate::pipe::{Page, Selection, TenantMove};
use crate::retry::Policy;
use crate::weaviate::{Client, CollectionSource, SKEW, with_names};

/// The most differences that are handled together.
pub(super) const GROUP: usize = 500;

/// How an object differs between source and target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// Only the source has it, and it may have been created after the start of the copy.
    Added,
    /// Only the source has it, although it is certainly older than the copy.
    Lost,
    /// Only the source has it, although a merge has written it or found it in the target.
    Vanished,
    /// Both have it, with different contents.
    Changed,
    /// Only the target has it.
    Removed,
}

/// The number of differences between source and target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Changes {
    pub added: u64,
    pub lost: u64,
    #[serde(default)]
    pub vanished: u64,
    pub changed: u64,
    pub removed: u64,
    /// Activated tenants whose number of objects differs from the number that was read.
    pub uncounted: u64,
    /// Tenants that were created in the source after the start of the copy.
    pub new_tenants: u64,
    /// Rejected objects that the source no longer has. They are missing in neither end.
    pub gone: u64,
    /// Tenants that became inactive during the copy, so that they could not be compared.
    pub closed_tenants: u64,
    /// True if some of them were not read to their end, or cannot be verified.
    #[serde(default)]
    pub has_unread_tenants: bool,
    /// Tenants that were deleted from the source and are still in the target.
    pub deleted_tenants: u64,
    /// Properties that were added to the source and that the target lacks.
    pub new_properties: u64,
    /// Objects that a replica did not list at first, and that were copied afterwards. They are missing in neither end.
    #[serde(default)]
    pub copied_late: u64,
}

impl Changes {
    /// True if the target lacks nothing of the source.
    pub fn are_none(&self) -> bool {
        let (gone, copied_late) = (self.gone, self.copied_late);
        *self
            == Changes {
                gone,
                copied_late,
                ..Changes::default()
            }
    }

    /// The number of objects that differ.
    pub fn total(&self) -> u64 {
        self.added + self.lost + self.vanished + self.changed + self.removed
    }

    /// Adds differences between objects.
    pub fn add(&mut self, more: Changes) {
        self.added += more.added;
        self.lost += more.lost;
        self.vanished += more.vanished;
        self.changed += more.changed;
        self.removed += more.removed;
    }

    pub fn count(&mut self, change: Change) {
        let counter = match change {
            Change::Added => &mut self.added,
            Change::Lost => &mut self.lost,
            Change::Vanished => &mut self.vanished,
            Change::Changed => &mut self.changed,
            Change::Removed => &mut self.removed,
        };
        *counter += 1;
    }
}

/// One of the two collections.
pub(super) struct End {
    pub live: CollectionHandle,
    pub keys: CollectionSource,
    pub objects: CollectionSource,
    pub shape: Arc<Shape>,
}

impl End {
    pub fn new(
        live: CollectionHandle,
        tenants: &[Tenant],
        with_vectors: bool,
        shape: Arc<Shape>,
    ) -> Self {
        End {
            keys: live.new_object_source(Fields::Keys, tenants.to_vec()),
            objects: live.new_object_source(Fields::whole_objects(with_vectors), tenants.to_vec()),
            live,
            shape,
        }
    }

    /// The current version of these objects, which must be sorted.
    pub async fn read(&self, keys: &[Key]) -> Result<Page> {
        self.live.read_by_keys(&self.objects, keys).await
    }

    /// Like [`End::read`], and lists the objects for which the server fails. Some can never be read.
    pub async fn readable(&self, keys: &[Key]) -> Result<Page> {
        self.live
            .read_by_keys_listing_unreadable(&self.objects, keys)
            .await
    }

    fn only(self, selection: &Selection) -> Self {
        End {
            keys: self.keys.only(selection.clone()),
            objects: self.objects.only(selection.clone()),
            ..self
        }
    }

    /// Reads the objects as the target gets them.
    fn converted(self, moved: Option<TenantMove>, conversion: Option<Arc<Conversion>>) -> Self {
        End {
            keys: self.keys.shown_in(moved.clone()),
            objects: self.objects.shown_in(moved).converted(conversion),
            ..self
        }
    }

    /// Sets the number of objects in the collection. If only a few ids are selected, they are requested by id.
    pub fn among(self, objects: u64) -> Self {
        let count = || [(Tenant::NONE, objects)];
        End {
            keys: self.keys.counted(count()),
            objects: self.objects.counted(count()),
            ..self
        }
    }
}

/// The shape of the source's objects once they are written to a target with this definition, whose types and vectors may
/// differ.
pub(super) fn written_shape(target: &Definition, renames: &Renames) -> Result<Arc<Shape>> {
    Shape::stored(&with_names(target, &renames.reversed())?, renames.clone())
}

/// The vectors that a target with this definition may compute.
pub(super) fn computed_vectors(
    request: &CopyOptions,
    target: &Definition,
) -> Result<BTreeSet<String>> {
    if request.revectorize {
        target.computed_vectors()
    } else {
        Ok(BTreeSet::new())
    }
}

/// The reason for an object that `--verify` has read back.
pub(super) const ALTERED: &str = "the target has stored other contents than were written";

/// A comparison of source and target.
pub(super) struct Comparison {
    pub policy: Policy,
    pub source: End,
    pub target: End,
    /// The start of the copy by the source's clock, in Unix milliseconds.
    pub began: i64,
    /// Objects that are known to be missing or to differ.
    pub rejected: BTreeSet<Key>,
    /// Properties that are not copied.
    pub hidden: BTreeSet<String>,
    /// The properties of the source that hold references, by their new names.
    pub references: BTreeSet<String>,
    /// Vectors that the target computes where the source has none.
    pub computed: BTreeSet<String>,
    /// The versions that the target has; other objects are compared by their contents. `None` compares those that were
    /// updated since the start of the copy.
    pub copied: Option<Arc<Versions>>,
    /// Set if applications use the target. Gets the keys of the objects that they have deleted since they were copied.
    pub vanished: Option<Versions>,
    /// True if only objects that match a filter are copied.
    pub is_filtered: bool,
}

impl Comparison {
    pub fn new(
        session: &Session,
        request: &CopyOptions,
        source: CollectionHandle,
        (target, made): (&Arc<Client>, &Definition),
        (tenants, renames): (&[Tenant], Renames),
    ) -> Result<Self> {
        let (with_vectors, definition) = (!request.skip_vectors, &source.definition);
        let references = request
            .reshape
            .patched_reference_property_names(definition)?;
        let conversion = request.conversion(definition, made)?;
        let hidden = match request.skip_references {
            true => references.clone(),
            false => BTreeSet::new(),
        };
        let selection = request
            .subset
            .check_against_schema_and_build_selection(definition)?;
        let shape = written_shape(made, &renames)?;
        let target = CollectionHandle::new(session, target, &request.name, made);
        // Each object counts once, at the source.
        target.rate.lift();
        let written: Vec<Tenant> = tenants
            .iter()
            .map(|it| request.tenant_in_target(it))
            .collect();
        Ok(Comparison {
            policy: session.context().policy,
            source: End::new(source, tenants, with_vectors, shape)
                .only(&selection)
                .converted(request.moved.clone(), conversion),
            target: End::new(target, &written, with_vectors, Shape::of(made)?),
            began: 0,
            rejected: BTreeSet::new(),
            hidden,
            references,
            computed: computed_vectors(request, made)?,
            copied: None,
            vanished: None,
            is_filtered: !selection.filters.is_empty(),
        })
    }

    /// Compares only this part of the source.
    pub fn only(self, selection: &Selection) -> Self {
        // The target has its own values for the vectors that are left out.
        let of_target = Selection {
            left_out: selection.left_out.clone(),
            ..Selection::default()
        };
        Comparison {
            source: self.source.only(selection),
            target: self.target.only(&of_target),
            is_filtered: !selection.filters.is_empty(),
            ..self
        }
    }

    /// Counts the differences.
    pub async fn count(&self) -> Result<Changes> {
        let (mut changes, mut differences) = (Changes::default(), self.differences());
        while let Some(some) = differences.next().await? {
            some.changed
                .iter()
                .for_each(|(_, change)| changes.count(*change));
        }
        Ok(changes)
    }

    /// Counts the differences among these objects, which must be sorted.
    pub async fn count_among(&self, keys: &[Key]) -> Result<Changes> {
        let mut changes = Changes::default();
        let (ours, theirs) = self.both(keys).await?;
        for key in keys {
            match (ours.get(key), theirs.get(key)) {
                (Some(ours), Some(theirs)) if ours.is_matched_by_existing_object(theirs) => {}
                (Some(_), Some(_)) => changes.count(Change::Changed),
                (Some(ours), None) => changes.count(self.judge(ours.times)),
                (None, Some(_)) => changes.count(Change::Removed),
                (None, None) => {}
            }
        }
        Ok(changes)
    }

    /// The number of these objects that the target has.
    pub async fn count_in_target(&self, keys: &[Key]) -> Result<u64> {
        let there = self.contents(&self.target, keys).await?;
        Ok(there.len() as u64)
    }

    /// All differences, found while both ends are read.
    pub fn differences(&self) -> Differences<'_> {
        self.differences_after(None)
    }

    /// The differences after a key of the target; all of them without a key.
    pub fn differences_after(&self, after: Option<Key>) -> Differences<'_> {
        // A server that was just written to sorts its memory for each page, so large pages are faster. Only the source has
        // shown how large the objects are.
        let keys = self.source.keys.keys_at_once();
        let [source, target] = [&self.source.keys, &self.target.keys].map(|end| {
            let stored = |key: &Key| key.in_tenant(end.stored_tenant(&key.tenant));
            let (after, until) = (after.as_ref().map(stored), None);
            Keys::within(&self.policy, end, vec![Bounds::Keys { after, until }]).at_once(keys)
        });
        Differences {
            of: self,
            keys: KeyMerge::new(source, target),
            copied: self.copied.as_ref().map(|it| it.between(after, None)),
        }
    }

    /// The number of differences that are handled together.
    pub fn group(&self) -> usize {
        let most = self.source.live.rate.most_objects().min(GROUP);
        self.source.objects.ids_at_once().min(most)
    }

    /// With a filter, an older object may match only since it was changed.
    fn judge(&self, times: Times) -> Change {
        let then = match self.is_filtered {
            true => times.updated,
            false => times.created,
        };
        match then < self.began - SKEW {
            true => Change::Lost,
            false => Change::Added,
        }
    }

    /// Adds the objects among these whose contents differ, and the versions of those that are equal.
    async fn compare(&self, keys: &[Key], found: &mut ComparedGroup) -> Result<()> {
        let (ours, theirs) = self.both(keys).await?;
        for key in keys {
            let Some(content) = ours.get(key) else {
                // It was deleted from the source in this moment.
                found.equal.push((key.clone(), i64::MAX));
                continue;
            };
            if theirs
                .get(key)
                .is_some_and(|theirs| content.is_matched_by_existing_object(theirs))
            {
                found.equal.push((key.clone(), content.times.updated));
            } else {
                found.changed.push((key.clone(), Change::Changed));
            }
        }
        Ok(())
    }

    /// The contents of these objects in source and target.
    async fn both(&self, keys: &[Key]) -> Result<(Contents, Contents)> {
        if keys.is_empty() {
            return Ok(Default::default());
        }
        let (ours, theirs) = tokio::join!(
            self.contents(&self.source, keys),
            self.contents(&self.target, keys)
        );
        Ok((ours?, theirs?))
    }

    async fn contents(&self, end: &End, keys: &[Key]) -> Result<Contents> {
        let page = end.read(keys).await?;
        self.hasher(end).hash_objects(&*page.objects)
    }

    pub fn hasher(&self, end: &End) -> ContentHasher {
        ContentHasher {
            computed: self.computed.clone(),
            ..ContentHasher::ignoring_properties(end.shape.clone(), self.hidden.clone())
        }
    }

    /// Those of the `written` objects of a page that the target has stored with other contents. The keys must be sorted.
    pub async fn altered(
        &self,
        page: &Page,
        written: &[Key],
        may_expire: bool,
    ) -> Result<Vec<Key>> {
        let ours = self.hasher(&self.source).hash_objects(&*page.objects)?;
        let theirs = self.contents(&self.target, written).await?;
        let is_altered = |key: &&Key| match (ours.get(key), theirs.get(key)) {
            (Some(ours), Some(theirs)) => !ours.is_matched_by_existing_object(theirs),
            _ => !may_expire,
        };
        Ok(written.iter().filter(is_altered).cloned().collect())
    }
}

/// A group of compared objects.
#[derive(Default)]
pub(super) struct ComparedGroup {
    /// The differences, sorted by key within each kind.
    pub changed: Vec<(Key, Change)>,
    /// Objects whose contents were compared and are equal, with their update times in the source. The time is the
    /// largest possible one if the source no longer has the object.
    pub equal: Vec<(Key, i64)>,
    /// The last key of the group, if a step of the walk is due there.
    pub ends_step: Option<Key>,
}

/// The differences between source and target, in groups.
pub(super) struct Differences<'a> {
    of: &'a Comparison,
    /// Source and target.
    keys: KeyMerge<Keys<'a, CollectionSource>, Keys<'a, CollectionSource>>,
    copied: Option<VersionReader<'a>>,
}

impl Differences<'_> {
    fn is_copied(&mut self, key: &Key, times: Times) -> Result<bool> {
        Ok(match &mut self.copied {
            Some(copied) => copied.of(key)? == Some(Version::Updated(times.updated)),
            None => times.updated < self.of.began - SKEW,
        })
    }

    fn has_vanished(&mut self, key: &Key) -> Result<bool> {
        match &mut self.copied {
            Some(copied) if self.of.vanished.is_some() => Ok(copied.of(key)?.is_some()),
            _ => Ok(false),
        }
    }

    /// The numbers of objects that the source has listed in each of its tenants since the last call.
    pub fn take_listed(&mut self) -> Vec<(Tenant, u64)> {
        let source = &self.of.source.keys;
        let listed = self.keys.streams_mut().0.take_listed().into_iter();
        let stored = listed.map(|(tenant, count)| (source.stored_tenant(&tenant).clone(), count));
        stored.collect()
    }

    /// The next group; `None` at the end. A group may have no differences.
    pub async fn next(&mut self) -> Result<Option<ComparedGroup>> {
        self.next_in_walk(None).await
    }

    /// Like [`Differences::next`]. A group also ends where a step of the `walk` is due.
    pub async fn next_in_walk(
        &mut self,
        mut walk: Option<&mut KeyWalk>,
    ) -> Result<Option<ComparedGroup>> {
        let (mut found, mut doubtful) = (ComparedGroup::default(), Vec::new());
        while found.ends_step.is_none() && found.changed.len() + doubtful.len() < self.of.group() {
            let Some((key, pair)) = self.keys.next().await? else {
                if found.changed.is_empty() && doubtful.is_empty() {
                    return Ok(None);
                }
                break;
            };
            if let Some(walk) = &mut walk {
                walk.count_key(&key);
                // At a key that only the target has, the source has listed further objects already.
                let is_due = !matches!(pair, Pair::Second(_)) && walk.is_step_due();
                found.ends_step = is_due.then(|| key.clone());
            }
            match pair {
                Pair::Second(_) => found.changed.push((key, Change::Removed)),
                _ if self.of.rejected.contains(&key) => {}
                Pair::First(_) if self.has_vanished(&key)? => {
                    found.changed.push((key, Change::Vanished))
                }
                Pair::First(times) => found.changed.push((key, self.of.judge(times))),
                Pair::Both(times, _) if !self.is_copied(&key, times)? => doubtful.push(key),
                Pair::Both(..) => {}
            }
        }
        if let Some(file) = &self.of.vanished {
            let vanished = found.changed.iter().filter(|it| it.1 == Change::Vanished);
            file.add(vanished.map(|(key, _)| (key.clone(), Version::Uncertain)))?;
        }
        self.of.compare(&doubtful, &mut found).await?;
        Ok(Some(found))
    }
}
