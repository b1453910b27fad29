//! Compares source and target after a copy, because applications may have written to the source in the meantime.
//!
//! The ids of both ends are read in key order and merged in constant memory. An object whose update time in the source is
//! not that of the version that was copied is read from both ends and compared. Times of different servers are never
//! compared.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::commands::copy::CopyOptions;
use crate::commands::copy::own_objects::OwnObjects;
use crate::error::Result;
use crate::format::{ObjectConversion, ProtectedParts, Shape};
use crate::job::{Bounds, ConflictPolicy};
use crate::journal::KeyWalk;
use crate::listing::key_merge::{KeyMerge, Pair};
use crate::listing::keys::Keys;
use crate::listing::versions::{Version, VersionReader, Versions, key_before_tenant};
use crate::live::handle::{CollectionHandle, Fields};
use crate::live::source::InspectedSource;
use crate::model::{Definition, Key, Renames, Tenant, Times};
use crate::pipe::{Page, Selection, TenantMove};
use crate::receiver::{ContentHasher, Contents, HashedContent};
use crate::retry::Policy;
use crate::session::Session;
use crate::weaviate::{Client, CollectionSource, MAX_CLOCK_SKEW_MS, with_names};

/// The most differing objects that are read, compared or copied in one group.
pub(super) const GROUP: usize = 500;

/// How an object differs between source and target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// Only the source has the object, and it may have been created after the start of the copy.
    Added,
    /// Only the source has the object, although it is certainly older than the copy.
    Lost,
    /// Only the source has the object, although a merge has written it or found it in the target.
    Vanished,
    /// Source and target have the object with different contents.
    Changed,
    /// Only the target has the object.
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
    /// How many of the `changed` objects have a value or a vector that a merge must not erase. No job records it.
    #[serde(skip)]
    pub protected: u64,
    pub removed: u64,
    /// The number of activated tenants whose object count differs from the number of objects that the copy has read.
    pub uncounted: u64,
    /// The number of tenants that were created in the source after the start of the copy.
    pub new_tenants: u64,
    /// The number of rejected objects that the source has deleted since, so that the target no longer lacks them.
    pub gone: u64,
    /// The number of tenants that became inactive during the copy, so that they could not be compared.
    pub closed_tenants: u64,
    /// True if some of the tenants that became inactive were not read to their end or cannot be verified, or if a new
    /// tenant may have objects.
    #[serde(default)]
    pub has_unread_tenants: bool,
    /// The number of tenants that were deleted from the source and are still in the target.
    pub deleted_tenants: u64,
    /// The number of properties that were added to the source and that the target lacks.
    pub new_properties: u64,
    /// The number of objects that a replica did not list at first, and that were copied afterwards. The target no
    /// longer lacks them.
    #[serde(default)]
    pub copied_late: u64,
    /// The number of objects that only the target of a merge has, and that may stay there.
    #[serde(default)]
    pub others: u64,
}

/// The differences in each tenant that has some, by the tenant's name in the source.
pub(super) type ChangesByTenant = BTreeMap<Tenant, Changes>;

impl Changes {
    /// True if no difference between source and target is left.
    pub fn is_empty(&self) -> bool {
        let gone = self.gone;
        let copied_late = self.copied_late;
        *self
            == Changes {
                gone,
                copied_late,
                others: self.others,
                ..Changes::default()
            }
    }

    /// The number of objects that differ.
    pub fn differing_object_count(&self) -> u64 {
        self.added + self.lost + self.vanished + self.changed + self.removed
    }

    /// Adds the counts of differing objects in `more`. Its counts of tenants and properties are ignored.
    pub fn add_object_counts(&mut self, more: Changes) {
        self.added += more.added;
        self.lost += more.lost;
        self.vanished += more.vanished;
        self.changed += more.changed;
        self.removed += more.removed;
    }

    pub fn count_change(&mut self, change: Change) {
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

/// The source or the target of a copy, with one reader for its keys and one for its whole objects.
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
            objects: live.new_object_source(
                Fields::properties_and_optional_vectors(with_vectors),
                tenants.to_vec(),
            ),
            live,
            shape,
        }
    }

    /// Reads the current version of the objects with these keys, which must be sorted.
    pub async fn read_objects(&self, keys: &[Key]) -> Result<Page> {
        self.live.read_by_keys(&self.objects, keys).await
    }

    /// Reads objects like [`End::read_objects`], but lists those that the server cannot return as unreadable instead of
    /// failing.
    pub async fn read_objects_tolerating_unreadable(&self, keys: &[Key]) -> Result<Page> {
        self.live
            .read_by_keys_listing_unreadable(&self.objects, keys)
            .await
    }

    fn with_selection(self, selection: &Selection) -> Self {
        End {
            keys: self.keys.only(selection.clone()),
            objects: self.objects.only(selection.clone()),
            ..self
        }
    }

    /// Makes the source show its objects as the target gets them: in the target's tenant, and converted to the target's
    /// schema.
    fn with_conversion(
        self,
        moved: Option<TenantMove>,
        conversion: Option<Arc<ObjectConversion>>,
    ) -> Self {
        End {
            keys: self.keys.with_tenant_renamed(moved.clone()),
            objects: self
                .objects
                .with_tenant_renamed(moved)
                .converted(conversion),
            ..self
        }
    }

    fn with_tenant_sizes(self, size_of: impl Fn(&Tenant) -> Option<u64>) -> Self {
        End {
            keys: self.keys.with_tenant_sizes(size_of),
            ..self
        }
    }

    /// Tells the readers how many objects the collection has, so that they can request a few selected ids directly
    /// instead of scanning it.
    pub fn with_object_count(self, objects: u64) -> Self {
        let count = || [(Tenant::NONE, objects)];
        End {
            keys: self.keys.counted(count()),
            objects: self.objects.counted(count()),
            ..self
        }
    }
}

/// Returns the property types and vectors that the source's objects have once they are written to a target with this
/// schema.
pub(super) fn object_shape_in_target(target: &Definition, renames: &Renames) -> Result<Arc<Shape>> {
    Shape::with_sole_vector_fallback(&with_names(target, &renames.reversed())?, renames.clone())
}

/// Returns the names of the vectors that the target's server may compute itself. There are none without
/// `--revectorize`.
pub(super) fn vectors_target_may_compute(
    request: &CopyOptions,
    target: &Definition,
) -> Result<BTreeSet<String>> {
    if request.revectorize {
        target.computed_vectors()
    } else {
        Ok(BTreeSet::new())
    }
}

/// The readers and rules with which a copy compares the objects of its source with those of its target.
pub(super) struct Comparison {
    pub policy: Policy,
    pub source: End,
    pub target: End,
    /// The start of the copy by the source's clock, in Unix milliseconds.
    pub began: i64,
    /// The rejected objects, which are already known to be missing or to differ and are not reported again.
    pub rejected: BTreeSet<Key>,
    /// The properties that the comparison ignores, because the job does not copy them.
    pub hidden: BTreeSet<String>,
    /// The properties of the source that hold references, by their new names.
    pub references: BTreeSet<String>,
    /// Vectors that the target computes where the source has none.
    pub computed: BTreeSet<String>,
    /// The parts that an existing object of a merge keeps wherever the source says nothing about them.
    pub protected: Arc<ProtectedParts>,
    /// The objects that the job has written, in which no part is protected; `None` before the job.
    pub own: Option<OwnObjects>,
    /// For each object, the update time in the source of the version that was copied. An object with another time is
    /// compared by its contents. With `None`, the objects that were updated since the start of the copy are compared.
    pub copied: Option<Arc<Versions>>,
    /// The objects that a merge has kept, which differ as the user asked, each with its update time in the source.
    pub kept: Option<Arc<Versions>>,
    /// True if the merge would also keep them against any later version of the source.
    pub keeps_every_version: bool,
    /// The update time from which objects are compared by their contents, although `copied` has their version.
    pub rereads_from: i64,
    /// Like `rereads_from`, for the update times in the target.
    pub rereads_target_from: i64,
    /// The file that gets the keys of copied objects that applications have since deleted from the target. It is set
    /// only if applications may use the target.
    pub vanished: Option<Versions>,
    /// True if only objects that match a filter are copied.
    pub is_filtered: bool,
    /// The compared tenants, by their names in the target.
    pub tenants: Vec<Tenant>,
}

impl Comparison {
    pub fn new(
        session: &Session,
        request: &CopyOptions,
        source: CollectionHandle,
        target: &Arc<Client>,
        made: &Definition,
        tenants: &[Tenant],
        renames: Renames,
    ) -> Result<Self> {
        let with_vectors = !request.skip_vectors;
        let definition = &source.definition;
        let references = request.reshape.reference_names_after_patch(definition)?;
        let conversion = request.object_conversion(definition, made)?;
        let hidden = if request.skip_references {
            references.clone()
        } else {
            BTreeSet::new()
        };
        let selection = request.subset.to_checked_selection(definition)?;
        let protected = request.protected_parts(definition, made, &BTreeSet::new())?;
        let shape = object_shape_in_target(made, &renames)?;
        let target = CollectionHandle::new(session, target, &request.name, made);
        // Each object counts against `--rate` only once, when it is read from the source.
        target.rate.remove_limits();
        let written: Vec<Tenant> = tenants
            .iter()
            .map(|it| request.tenant_in_target(it))
            .collect();
        Ok(Comparison {
            policy: session.context().policy,
            source: End::new(source, tenants, with_vectors, shape)
                .with_selection(&selection)
                .with_conversion(request.moved.clone(), conversion),
            target: End::new(target, &written, with_vectors, Shape::of(made)?),
            began: 0,
            rejected: BTreeSet::new(),
            hidden,
            references,
            computed: vectors_target_may_compute(request, made)?,
            protected,
            own: None,
            copied: None,
            kept: None,
            keeps_every_version: request.on_conflict == ConflictPolicy::Skip,
            rereads_from: i64::MAX,
            rereads_target_from: i64::MAX,
            vanished: None,
            tenants: written,
            is_filtered: !selection.filters.is_empty(),
        })
    }

    /// Limits the comparison to the objects, properties and vectors of the source that `selection` selects.
    pub fn with_selection(self, selection: &Selection) -> Self {
        // The target has its own values for the vectors that are left out.
        let of_target = Selection {
            left_out: selection.left_out.clone(),
            ..Selection::default()
        };
        Comparison {
            source: self.source.with_selection(selection),
            target: self.target.with_selection(&of_target),
            is_filtered: !selection.filters.is_empty(),
            ..self
        }
    }

    /// Lets both ends list small tenants together. The counts of the `source` serve the target too, because they only
    /// choose the groups.
    pub fn with_tenant_sizes_of(self, source: &InspectedSource) -> Self {
        let size_of = |tenant: &Tenant| source.count_in_tenant(tenant);
        Comparison {
            source: self.source.with_tenant_sizes(size_of),
            target: self.target.with_tenant_sizes(size_of),
            ..self
        }
    }

    /// Reads source and target completely, and counts their differences.
    pub async fn count_differences(&self) -> Result<Changes> {
        let mut changes = Changes::default();
        let mut differences = self.difference_reader();
        while let Some(some) = differences.next().await? {
            some.changed
                .iter()
                .for_each(|(_, change)| changes.count_change(*change));
            changes.protected += some.protected;
        }
        Ok(changes)
    }

    /// Counts the differences between source and target among the objects with these keys, which must be sorted.
    pub async fn count_differences_among(&self, keys: &[Key]) -> Result<Changes> {
        let mut changes = Changes::default();
        let (ours, theirs) = self.read_both_ends_hashes(keys).await?;
        for key in keys {
            match (ours.get(key), theirs.get(key)) {
                (Some(ours), Some(theirs)) if ours.equals_existing_object(theirs) => {}
                (Some(_), Some(_)) => changes.count_change(Change::Changed),
                (Some(ours), None) => {
                    changes.count_change(self.classify_source_only_object(ours.times))
                }
                (None, Some(_)) => changes.count_change(Change::Removed),
                (None, None) => {}
            }
        }
        Ok(changes)
    }

    /// Reads the objects with these keys from the target, and returns how many of them exist there.
    pub async fn count_present_in_target(&self, keys: &[Key]) -> Result<u64> {
        let there = self.read_content_hashes(&self.target, keys).await?;
        Ok(there.len() as u64)
    }

    /// Returns a reader that finds all differences while it lists source and target.
    pub fn difference_reader(&self) -> Differences<'_> {
        self.difference_reader_after_key(None)
    }

    /// Returns a reader of the differences after the key `after`, which has the target's tenant. With `None` it finds
    /// all of them.
    pub fn difference_reader_after_key(&self, after: Option<Key>) -> Differences<'_> {
        // A server that was just written to sorts its unflushed objects for each page, so large pages are faster. The
        // source's page size serves both, because only the source has shown how large the objects are.
        let keys = self.source.keys.keys_at_once();
        let [source, target] = [&self.source.keys, &self.target.keys].map(|end| {
            let stored = |key: &Key| key.in_tenant(end.tenant_on_server(&key.tenant));
            let after = after.as_ref().map(stored);
            let until = None;
            Keys::within(&self.policy, end, vec![Bounds::Keys { after, until }])
                .with_page_size(keys)
        });
        let [copied, kept] = [&self.copied, &self.kept]
            .map(|file| Some(self.version_reader(file.as_ref()?, after.clone(), None)));
        Differences {
            of: self,
            keys: KeyMerge::new(source, target),
            copied,
            kept,
        }
    }

    /// Returns a reader of the `versions` in a range of keys. An open range ends with the compared tenants, so that a few
    /// of many tenants do not need the whole file.
    pub fn version_reader<'v>(
        &self,
        versions: &'v Versions,
        after: Option<Key>,
        until: Option<Key>,
    ) -> VersionReader<'v> {
        versions.reader_for_range(
            after.or_else(|| self.tenants.iter().min().and_then(key_before_tenant)),
            until.or_else(|| self.tenants.iter().max().map(Key::last_in)),
        )
    }

    /// Returns how many objects are read and compared in one request, within the limits of their size and of `--rate`.
    pub fn objects_per_request(&self) -> usize {
        let most = self.source.live.rate.max_objects_per_request().min(GROUP);
        self.source.objects.ids_per_request().min(most)
    }

    /// Decides from its times whether an object that only the source has was lost by the copy or added since its start.
    /// With a filter, the update time decides, because an old object may match only since it was changed.
    fn classify_source_only_object(&self, times: Times) -> Change {
        let then = if self.is_filtered {
            times.updated
        } else {
            times.created
        };
        if then < self.began - MAX_CLOCK_SKEW_MS {
            Change::Lost
        } else {
            Change::Added
        }
    }

    /// Reads these objects from source and target, and adds each to `found`, either as changed or as equal with its
    /// update time.
    async fn compare_objects(&self, keys: &[Key], found: &mut ComparedGroup) -> Result<()> {
        let (ours, theirs) = self.read_both_ends_hashes(keys).await?;
        for key in keys {
            let Some(content) = ours.get(key) else {
                // The object was deleted from the source after it was listed.
                found.equal.push((key.clone(), i64::MAX));
                continue;
            };
            let stored = theirs.get(key);
            if stored.is_some_and(|it| content.equals_existing_object(it)) {
                found.equal.push((key.clone(), content.times.updated));
            } else {
                found.changed.push((key.clone(), Change::Changed));
                found.protected += u64::from(stored.is_some_and(|it| it.erased_parts().is_some()));
            }
        }
        Ok(())
    }

    /// Reads these objects from source and target at the same time, and returns their hashed contents in that order.
    async fn read_both_ends_hashes(&self, keys: &[Key]) -> Result<(Contents, Contents)> {
        if keys.is_empty() {
            return Ok(Default::default());
        }
        let (ours, theirs) = tokio::join!(
            self.read_content_hashes(&self.source, keys),
            self.target.read_objects(keys)
        );
        let ours = ours?;
        let hasher = self.content_hasher(&self.target);
        let mut theirs = hasher.hash_existing_objects(&*theirs?.objects, |key| ours.get(key))?;

        if let Some(own) = &self.own {
            let keeping = theirs.iter().filter(|(_, it)| it.erased_parts().is_some());
            for key in own.among(&Vec::from_iter(keeping.map(|(key, _)| key.clone())))? {
                theirs.entry(key).and_modify(HashedContent::drop_protection);
            }
        }
        Ok((ours, theirs))
    }

    async fn read_content_hashes(&self, end: &End, keys: &[Key]) -> Result<Contents> {
        let page = end.read_objects(keys).await?;
        self.content_hasher(end).hash_objects(&*page.objects)
    }

    pub fn content_hasher(&self, end: &End) -> ContentHasher {
        ContentHasher {
            computed: self.computed.clone(),
            protected: self.protected.clone(),
            ..ContentHasher::ignoring_properties(end.shape.clone(), self.hidden.clone())
        }
    }

    /// Reads the `written` objects of a page back from the target, and returns the keys of those that have other
    /// contents there. A missing object counts too, unless it `may_expire`. The keys must be sorted.
    pub async fn find_mismatches_after_write(
        &self,
        page: &Page,
        written: &[Key],
        may_expire: bool,
    ) -> Result<Vec<Key>> {
        let ours = self
            .content_hasher(&self.source)
            .hash_objects(&*page.objects)?;
        let theirs = self.read_content_hashes(&self.target, written).await?;
        let is_altered = |key: &&Key| match (ours.get(key), theirs.get(key)) {
            (Some(ours), Some(theirs)) => !ours.equals_existing_object(theirs),
            _ => !may_expire,
        };
        Ok(written.iter().filter(is_altered).cloned().collect())
    }
}

/// The result of comparing one group of objects between source and target.
#[derive(Default)]
pub(super) struct ComparedGroup {
    /// The objects that differ, each with the kind of its difference. Those of one kind are sorted by key.
    pub changed: Vec<(Key, Change)>,
    /// How many of the `changed` objects have a value or a vector that a merge must not erase.
    pub protected: u64,
    /// Objects whose contents were compared and are equal, with their update times in the source. The time is the
    /// largest possible one if the source no longer has the object.
    pub equal: Vec<(Key, i64)>,
    /// The last key of the group, if the stage should record its progress up to that key.
    pub ends_step: Option<Key>,
}

/// A reader that lists source and target in key order, and returns their differences in groups.
pub(super) struct Differences<'a> {
    of: &'a Comparison,
    /// The merged listings of the source's and the target's keys.
    keys: KeyMerge<Keys<'a, CollectionSource>, Keys<'a, CollectionSource>>,
    copied: Option<VersionReader<'a>>,
    kept: Option<VersionReader<'a>>,
}

impl Differences<'_> {
    /// True if the source's current version of an object is the one that was copied. Without recorded versions, that
    /// is assumed if the object was last updated before the copy began.
    fn is_current_version_copied(&mut self, key: &Key, times: Times) -> Result<bool> {
        Ok(match &mut self.copied {
            Some(_) if times.updated >= self.of.rereads_from => false,
            Some(copied) => copied.version_of_key(key)? == Some(Version::Updated(times.updated)),
            None => times.updated < self.of.began - MAX_CLOCK_SKEW_MS,
        })
    }

    /// True if a merge has kept the target's object, and the source's current version would not change that.
    fn is_kept(&mut self, key: &Key, times: Times) -> Result<bool> {
        let Some(kept) = &mut self.kept else {
            return Ok(false);
        };
        let stays = |version| match version {
            Version::Updated(time) => self.of.keeps_every_version || time == times.updated,
            // The target may hold what an interrupted attempt has copied.
            _ => times.updated < self.of.began,
        };
        Ok(kept.version_of_key(key)?.is_some_and(stays))
    }

    fn has_vanished_from_target(&mut self, key: &Key) -> Result<bool> {
        match &mut self.copied {
            Some(copied) if self.of.vanished.is_some() => Ok(copied.version_of_key(key)?.is_some()),
            _ => Ok(false),
        }
    }

    /// The numbers of objects that the source has listed in each of its tenants since the last call.
    pub fn take_listed_object_counts(&mut self) -> Vec<(Tenant, u64)> {
        let source = &self.of.source.keys;
        let listed = self
            .keys
            .streams_mut()
            .0
            .take_counts_by_tenant()
            .into_iter();
        let stored =
            listed.map(|(tenant, count)| (source.tenant_on_server(&tenant).clone(), count));
        stored.collect()
    }

    /// Returns the next group of compared objects, which may have no differences; `None` at the end.
    pub async fn next(&mut self) -> Result<Option<ComparedGroup>> {
        self.next_group_tracking_progress(None).await
    }

    /// Returns the next group of compared objects like [`Differences::next`], and counts its keys in `walk`, which
    /// tracks the stage's progress. The group ends early when that progress is due to be recorded.
    pub async fn next_group_tracking_progress(
        &mut self,
        mut walk: Option<&mut KeyWalk>,
    ) -> Result<Option<ComparedGroup>> {
        let mut found = ComparedGroup::default();
        let mut doubtful = Vec::new();

        while found.ends_step.is_none()
            && found.changed.len() + doubtful.len() < self.of.objects_per_request()
        {
            let Some((key, pair)) = self.keys.next().await? else {
                if found.changed.is_empty() && doubtful.is_empty() {
                    return Ok(None);
                }
                break;
            };

            if let Some(walk) = &mut walk {
                walk.count_key_as_work(&key);
                // No step ends at a key that only the target has, because the source has already listed objects beyond
                // it.
                let is_due = !matches!(pair, Pair::Second(_)) && walk.is_step_due();
                found.ends_step = is_due.then(|| key.clone());
            }

            match pair {
                Pair::Second(_) => found.changed.push((key, Change::Removed)),
                _ if self.of.rejected.contains(&key) => {}
                Pair::First(_) if self.has_vanished_from_target(&key)? => {
                    found.changed.push((key, Change::Vanished))
                }
                Pair::First(times) => found
                    .changed
                    .push((key, self.of.classify_source_only_object(times))),
                Pair::Both(times, _) if self.is_kept(&key, times)? => {}
                Pair::Both(times, there)
                    if !self.is_current_version_copied(&key, times)?
                        || there.updated >= self.of.rereads_target_from =>
                {
                    doubtful.push(key)
                }
                Pair::Both(..) => {}
            }
        }

        if let Some(file) = &self.of.vanished {
            let vanished = found
                .changed
                .iter()
                .filter(|(_, change)| *change == Change::Vanished);
            file.add(vanished.map(|(key, _)| (key.clone(), Version::Uncertain)))?;
        }
        self.of.compare_objects(&doubtful, &mut found).await?;
        Ok(Some(found))
    }
}
