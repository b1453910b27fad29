//! Compares the objects of two ends by walking through both in the order of tenant and id. Every object is read once,
//! and two pages of each end are in memory.
//!
//! Objects are compared by the hashes of their canonical forms. Only objects that differ and are shown are parsed to
//! find the differing parts, one page at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::judge::{ComputedVectors, Judge, Judgement, KEEPS_UNSTATED_PARTS};
use super::reading::{EntryKind, HashedObject, HashedPage, ReadTask, Stop};
use super::steps::StepRecorder;
use crate::archive::Selection;
use crate::compare::diff::report::{Change, Counts, Difference, MAX_LISTED_PARTS};
use crate::error::Result;
use crate::event::{Event, Reporter};
use crate::format::{ContentCollector, ObjectContent, Part, ProtectedParts, Shape, Tallies};
use crate::listing::key_merge::{KeyMerge, KeyStream, Next, Pair};
use crate::model::{Key, Times};

/// One end of a comparison as a stream of hashed objects in key order, with the counts of what it has read.
pub(super) struct Side {
    reading: ReadTask,
    shape: Arc<Shape>,
    page: Option<HashedPage>,
    at: usize,
    last: Option<Key>,
    last_hash: Option<[u8; 32]>,
    pub tallies: Tallies,
}

impl Side {
    pub fn new(reading: ReadTask, shape: Arc<Shape>) -> Self {
        Side {
            reading,
            shape,
            page: None,
            at: 0,
            last: None,
            last_hash: None,
            tallies: Tallies::default(),
        }
    }

    /// Parses the `wanted` objects of the current page, and returns their contents. If a key is repeated, only its
    /// first object is used.
    fn parse_wanted_objects(&self, wanted: &BTreeSet<Key>) -> Result<BTreeMap<Key, ObjectContent>> {
        let Some(page) = &self.page else {
            return Ok(BTreeMap::new());
        };
        let mut collector =
            ContentCollector::new(self.shape.clone(), |key: &Key| wanted.contains(key));
        page.objects.walk(&mut collector)?;
        let mut contents = BTreeMap::new();
        for (key, content) in collector.finish() {
            contents.entry(key).or_insert(content);
        }
        Ok(contents)
    }

    /// Parses those `wanted` objects of the current page that have `protected` parts about which the `source` says
    /// nothing, and returns their contents without these parts.
    fn parse_stated_parts(
        &self,
        source: &Side,
        protected: &ProtectedParts,
        wanted: &BTreeSet<Key>,
    ) -> Result<StatedParts> {
        let (Some(stored), Some(incoming)) = (&self.page, &source.page) else {
            return Ok(StatedParts::default());
        };
        let partial = protected.names_in_partial_objects(&*incoming.objects, wanted)?;
        if partial.is_empty() {
            return Ok(StatedParts::default());
        }
        let mut collector = ContentCollector::new(self.shape.clone(), |_: &Key| true);
        let hidden = protected.walk_stated_parts(&*stored.objects, &partial, &mut collector)?;
        let contents = collector.finish().into_iter();
        let contents = contents.filter(|(key, _)| hidden.contains_key(key));
        let erased = hidden.iter().filter(|(_, parts)| !parts.is_empty());
        Ok(StatedParts {
            contents: contents.collect(),
            protected: erased.map(|(key, _)| key.clone()).collect(),
        })
    }
}

/// The target's objects that have parts about which the source says nothing.
#[derive(Default)]
struct StatedParts {
    /// The contents of the objects without these parts.
    contents: BTreeMap<Key, ObjectContent>,
    /// The objects in which such a part is not empty, so that a merge does not overwrite them.
    protected: BTreeSet<Key>,
}

impl KeyStream for Side {
    type Value = HashedObject;
    type Error = Stop;

    async fn next(&mut self) -> Next<HashedObject, Stop> {
        if self
            .page
            .as_ref()
            .is_none_or(|page| self.at == page.entries.len())
        {
            // Drop the old page first, so that no third page is in memory.
            self.page = None;
            self.page = self.reading.next().await?;
            self.at = 0;
            if let Some(page) = &self.page {
                self.tallies.merge(page.tallies.list());
            }
        }
        let entries = self.page.as_ref().map_or(&[][..], |page| &page.entries);
        let Some(entry) = entries.get(self.at) else {
            return Ok(None);
        };
        self.at += 1;
        let before = self.last.replace(entry.key.clone());
        let is_repeated = before.as_ref() == Some(&entry.key);
        let hash_before = std::mem::replace(&mut self.last_hash, entry.hash);
        let object = HashedObject {
            kind: entry.kind,
            hash: entry.hash,
            times: entry.times,
            is_repeated,
            is_copy: is_repeated && entry.hash.is_some() && entry.hash == hash_before,
            is_repeated_next: entries
                .get(self.at)
                .map_or(self.reading.may_split_repeats, |it| it.key == entry.key),
            is_last_of_page: self.at == entries.len(),
        };
        Ok(Some((entry.key.clone(), object)))
    }
}

/// The numbers of objects that a comparison has read in all its ranges together, for the progress display.
pub(super) struct Progress<'a> {
    pub reporter: &'a dyn Reporter,
    /// The expected number of objects at the larger end, if known.
    pub total: Option<u64>,
    /// The number of objects that were read so far at each of the two ends.
    pub read: [AtomicU64; 2],
}

impl Progress<'_> {
    fn emit_progress_event(&self) {
        let [one, two] = self.read.each_ref().map(|it| it.load(Ordering::Relaxed));
        let objects = one.max(two);
        let total = self.total;
        self.reporter.event(&Event::Compared { objects, total });
    }
}

/// The running comparison of one range of keys, which merges the sorted objects of both ends.
pub(super) struct Merge<'a> {
    pub sides: KeyMerge<Side, Side>,
    pub judge: &'a dyn Judge,
    progress: &'a Progress<'a>,
    /// The maximum number of differences that are listed.
    pub limit: usize,
    pub selection: Selection,
    /// The numbers of differences that were found since the last recorded step.
    pub counts: Counts,
    pub shown: Vec<Difference>,
    /// The listed objects on the current pages whose differing properties and vectors are not yet known, each with its
    /// index in `shown`.
    pending: BTreeMap<Key, usize>,
    /// Objects on the current pages whose differing properties and vectors decide whether they count, with their times.
    undecided: BTreeMap<Key, [Option<Times>; 2]>,
}

impl<'a> Merge<'a> {
    pub fn new(one: Side, two: Side, judge: &'a dyn Judge, progress: &'a Progress<'a>) -> Self {
        Merge {
            sides: KeyMerge::new(one, two),
            judge,
            progress,
            limit: 0,
            selection: Selection::default(),
            counts: Counts::default(),
            shown: Vec::new(),
            pending: BTreeMap::new(),
            undecided: BTreeMap::new(),
        }
    }

    /// Compares the objects of both ends up to the end of the range. If `steps` is given, the differences are moved to
    /// that recorder, and do not stay in `counts` and `shown`.
    pub async fn compare_whole_range(
        &mut self,
        mut steps: Option<&mut StepRecorder<'_>>,
    ) -> Result<(), Stop> {
        let mut reported = [0; 2];
        while let Some((key, pair)) = self.sides.next().await? {
            let any = |is: fn(&HashedObject) -> bool| {
                pair.values_of_both_streams().into_iter().flatten().any(is)
            };
            let page_end = any(|it| it.is_last_of_page).then(|| key.clone());
            let is_key_over = !any(|it| it.is_repeated_next);
            if let Some(steps) = &mut steps {
                steps.tally_objects_at_key(&key, &pair);
            }
            if let Some(pair) = pair.filter(|it| it.kind == EntryKind::Object) {
                self.compare_objects_at_key(key, pair);
            }
            if let Some(key) = page_end {
                // Finish the objects of this page now, because reading the next object drops it.
                self.classify_undecided_differences()?;
                self.add_difference_details()?;
                let (one, two) = self.sides.streams();
                let read = [one.tallies.count(), two.tallies.count()];
                for (end, sum) in self.progress.read.iter().enumerate() {
                    sum.fetch_add(read[end] - reported[end], Ordering::Relaxed);
                }
                reported = read;
                if let Some(steps) = &mut steps
                    && is_key_over
                    && steps.walk.is_step_due()
                {
                    self.move_differences_to_recorder(steps, Some(&key))?;
                }
                self.progress.emit_progress_event();
            }
        }
        Ok(steps.map_or(Ok(()), |steps| {
            self.move_differences_to_recorder(steps, None)
        })?)
    }

    /// Moves the differences that were found up to the key `last`, or up to the end of the range, to the recorder
    /// `steps`, which records them as one step.
    fn move_differences_to_recorder(
        &mut self,
        steps: &mut StepRecorder<'_>,
        last: Option<&Key>,
    ) -> Result<()> {
        self.limit -= self.shown.len();
        let shown = std::mem::take(&mut self.shown);
        steps.record_step(last, std::mem::take(&mut self.counts), shown)
    }

    fn compare_objects_at_key(&mut self, key: Key, pair: Pair<HashedObject, HashedObject>) {
        if let Pair::Both(_, two) = &pair {
            self.judge.on_object_in_both(&key, two.times);
        }
        let (change, times) = match pair {
            Pair::First(one) if one.is_copy && self.judge.allows_repeated_objects() => {
                *self
                    .counts
                    .explained
                    .entry("equal repeats of an object")
                    .or_default() += 1;
                return;
            }
            Pair::First(one) if one.is_repeated => (Change::RepeatedInOne, [Some(one.times), None]),
            Pair::First(one) => (Change::Missing, [Some(one.times), None]),
            Pair::Second(two) if two.is_repeated => {
                (Change::RepeatedInTwo, [None, Some(two.times)])
            }
            Pair::Second(two) => (Change::Extra, [None, Some(two.times)]),
            Pair::Both(one, two) if one.hash.is_none() || two.hash.is_none() => {
                self.counts.unreadable += 1;
                return;
            }
            Pair::Both(one, two) if one.hash == two.hash => {
                return self.judge.on_equal_object(&key, two.times);
            }
            Pair::Both(one, two) => (Change::Different, [Some(one.times), Some(two.times)]),
        };
        let computed = self.judge.vectors_target_may_compute();
        let may_be_explained = computed.is_some_and(|it| !it.names.is_empty())
            || self.judge.parts_target_may_keep().is_some()
            || self.judge.judge_of_parts().is_some();
        if change == Change::Different && may_be_explained {
            self.undecided.insert(key, times);
        } else {
            let judgement = self.judge.classify_with_both_times(change, &key, times);
            self.count_difference(judgement, change, key);
        }
    }

    /// Decides for each differing object on the current pages whether only computed vectors and unstated parts differ,
    /// and counts it as explained or as different.
    fn classify_undecided_differences(&mut self) -> Result<()> {
        let undecided = std::mem::take(&mut self.undecided);
        if undecided.is_empty() {
            return Ok(());
        }
        let Some(computed) = self.judge.vectors_target_may_compute() else {
            return Ok(());
        };
        let keys = undecided.keys().cloned().collect();
        let stated = self.stated_parts_in_target(&keys, computed)?;
        let keeping = self.keys_equal_in_stated_parts(&stated.contents, computed)?;
        let parts = if computed.names.is_empty() && self.judge.judge_of_parts().is_none() {
            BTreeMap::new()
        } else {
            self.differing_properties_and_vectors(&keys)?
        };
        let are_computed = |parts: &Vec<Part>| {
            !parts.is_empty() && parts.iter().all(|it| computed.is_target_added_vector(it))
        };

        for (key, times) in undecided {
            let mut judgement = if parts.get(&key).is_some_and(are_computed) {
                Judgement::Explained(ComputedVectors::WHY)
            } else if keeping.contains(&key) {
                Judgement::Explained(KEEPS_UNSTATED_PARTS)
            } else {
                self.judge
                    .classify_with_both_times(Change::Different, &key, times)
            };
            if matches!(judgement, Judgement::Differs)
                && let Some(judge) = self.judge.judge_of_parts()
            {
                let [one, two] = times.map(Option::unwrap_or_default);
                let in_target = if computed.is_target_first { one } else { two };
                let parts = parts.get(&key).map_or(&[][..], Vec::as_slice);
                judgement = judge.classify_parts(&key, in_target, parts, computed)?;
            }
            if matches!(judgement, Judgement::Differs) && stated.protected.contains(&key) {
                self.counts.protected += 1;
            }
            self.count_difference(judgement, Change::Different, key);
        }
        Ok(())
    }

    /// Those `wanted` objects on the current pages that have parts in the target about which the source says nothing.
    fn stated_parts_in_target(
        &self,
        wanted: &BTreeSet<Key>,
        computed: &ComputedVectors,
    ) -> Result<StatedParts> {
        let Some(protected) = self.judge.parts_target_may_keep() else {
            return Ok(StatedParts::default());
        };
        let (mut source, mut target) = self.sides.streams();
        if computed.is_target_first {
            std::mem::swap(&mut source, &mut target);
        }
        target.parse_stated_parts(source, protected, wanted)
    }

    /// Those of the target's `stored` objects whose stated parts differ from the source's in nothing but `computed`
    /// vectors.
    fn keys_equal_in_stated_parts(
        &self,
        stored: &BTreeMap<Key, ObjectContent>,
        computed: &ComputedVectors,
    ) -> Result<BTreeSet<Key>> {
        if stored.is_empty() {
            return Ok(BTreeSet::new());
        }
        let (one, two) = self.sides.streams();
        let source = if computed.is_target_first { two } else { one };
        let wanted = BTreeSet::from_iter(stored.keys().cloned());

        let mut equal = BTreeSet::new();
        for (key, incoming) in source.parse_wanted_objects(&wanted)? {
            let parts = match stored.get(&key) {
                Some(stored) if computed.is_target_first => stored.parts_that_differ(&incoming),
                Some(stored) => incoming.parts_that_differ(stored),
                None => continue,
            };
            let counts = |part: &Part| {
                is_difference_within_selection(part, &self.selection)
                    && !computed.is_target_added_vector(part)
            };
            if !parts.iter().any(counts) {
                equal.insert(key);
            }
        }
        Ok(equal)
    }

    /// Returns, for each `wanted` object on the current pages, the selected properties and vectors in which the two
    /// ends differ.
    fn differing_properties_and_vectors(
        &mut self,
        wanted: &BTreeSet<Key>,
    ) -> Result<BTreeMap<Key, Vec<Part>>> {
        let (one, two) = self.sides.streams();
        let ones = one.parse_wanted_objects(wanted)?;
        let mut twos = two.parse_wanted_objects(wanted)?;
        let compared = ones.into_iter().map(|(key, one)| {
            let mut parts = one.parts_that_differ(&twos.remove(&key).unwrap_or_default());
            parts.retain(|part| is_difference_within_selection(part, &self.selection));
            (key, parts)
        });
        Ok(compared.collect())
    }

    fn count_difference(&mut self, judgement: Judgement, change: Change, key: Key) {
        match judgement {
            Judgement::Ignored => {}
            Judgement::Explained(why) => *self.counts.explained.entry(why).or_default() += 1,
            Judgement::Differs => {
                self.counts.count_object_difference(change);
                self.list_difference_within_limit(change, key);
            }
        }
    }

    fn list_difference_within_limit(&mut self, change: Change, key: Key) {
        if self.shown.len() >= self.limit {
            return;
        }
        if change == Change::Different {
            self.pending.insert(key.clone(), self.shown.len());
        }
        self.shown.push(Difference::Object {
            key,
            change,
            parts: Vec::new(),
            part_count: 0,
        });
    }

    /// Adds to each listed difference on the current pages the properties and vectors that differ.
    fn add_difference_details(&mut self) -> Result<()> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let wanted: BTreeSet<Key> = self.pending.keys().cloned().collect();
        for (key, mut differing) in self.differing_properties_and_vectors(&wanted)? {
            let place = self.pending.get(&key).copied().unwrap_or(usize::MAX);
            if let Some(Difference::Object {
                parts, part_count, ..
            }) = self.shown.get_mut(place)
            {
                *part_count = differing.len();
                differing.truncate(MAX_LISTED_PARTS);
                *parts = differing;
            }
        }
        self.pending.clear();
        Ok(())
    }
}

/// True if a differing property or vector counts: a property always does, and a vector if `selection` has it.
fn is_difference_within_selection(part: &Part, selection: &Selection) -> bool {
    match part {
        Part::Property { .. } => true,
        Part::VectorForm { name, .. } | Part::VectorNumber { name, .. } => {
            selection.has_vector(name.as_deref().unwrap_or_default())
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::super::StrictJudge;
    use super::super::end::{InspectedEnd, Scope};
    use super::super::reading::{Feed, ReadRange};
    use super::super::sort::Sorted;
    use super::super::steps::load_step_recorders;
    use super::*;
    use crate::archive::tests::make;
    use crate::archive::{Archive, Format};
    use crate::event::Silent;
    use crate::format::Codec;
    use crate::job::{Bounds, Cursor};
    use crate::journal::{StageProgress, StateDir, job_for_tests};
    use crate::model::{Definition, ObjectId};
    use crate::pipe::{Page, Visit, Walk};

    const PAGES: u64 = 300;
    const OBJECTS: u64 = 10;

    /// The current and the highest number of pages in memory.
    #[derive(Default)]
    struct Held(Mutex<(i32, i32)>);

    struct Counted {
        keys: Vec<Key>,
        held: Arc<Held>,
    }

    impl Counted {
        fn of(keys: Vec<Key>, held: &Arc<Held>) -> Self {
            let mut counts = held.0.lock().unwrap();
            counts.0 += 1;
            counts.1 = counts.1.max(counts.0);
            drop(counts);
            let held = held.clone();
            Counted { keys, held }
        }
    }

    impl Drop for Counted {
        fn drop(&mut self) {
            self.held.0.lock().unwrap().0 -= 1;
        }
    }

    impl Walk for Counted {
        fn walk(&self, visit: &mut dyn Visit) -> Result<()> {
            self.keys.iter().try_for_each(|key| {
                visit.object(key, Times::default())?;
                visit.end()
            })
        }
    }

    /// Pages of ids with the distance `step`.
    fn side(step: u64, held: &Arc<Held>) -> Side {
        let definition = Definition::parse(r#"{"class":"A"}"#.to_owned()).unwrap();
        let shape = Shape::of(&definition).unwrap();
        let mut page = 0;
        let held = held.clone();
        let next = move || {
            let from = page * OBJECTS;
            page += 1;
            let id = |at: u64| Key::of(ObjectId::from_u128(u128::from(at * step)));
            let keys: Vec<Key> = (from..from + OBJECTS).map(id).collect();
            (page <= PAGES).then(|| Page {
                keys: keys.clone(),
                objects: Arc::new(Counted::of(keys, &held)),
                unreadable: Vec::new(),
                unselected: Vec::new(),
                end: Cursor::Start,
                bytes: 0,
                is_last: false,
            })
        };
        let scope = Scope::default();
        let feed = Feed::Scripted(Box::new(next));
        let reach = ReadRange {
            range: Bounds::ALL_KEYS,
            is_resumed: false,
            has_marks: false,
        };
        let reading = ReadTask::spawn(feed, reach, shape.clone(), &scope);
        Side::new(reading, shape)
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn only_two_pages_of_each_side_are_in_memory() {
        let held = Arc::new(Held::default());
        let one = side(1, &held);
        let two = side(3, &held);
        let progress = Progress {
            reporter: &Silent,
            total: None,
            read: Default::default(),
        };
        let mut merge = Merge::new(one, two, &StrictJudge, &progress);
        merge.limit = 5;
        assert!(merge.compare_whole_range(None).await.is_ok());
        // Every third object of the first end is also in the second one, up to the end of the first.
        let all = PAGES * OBJECTS;
        let both = PAGES * OBJECTS / 3;
        let counts = (merge.counts.missing, merge.counts.extra);
        assert_eq!(counts, (all - both, all - both));
        assert_eq!(merge.shown.len(), 5);
        let most = held.0.lock().unwrap().1;
        // While one page is read, another one is ready and a third is compared; the old page is dropped before the
        // next.
        assert!(most <= 4, "{most} pages were held");
    }

    /// Compares the sorted `keys` with the same keys without repeats, from where `steps` says. Returns the number of
    /// repeated objects in the whole range.
    async fn count_repeats(
        state: &StateDir,
        keys: &[Key],
        seen: &InspectedEnd,
        steps: &StageProgress,
    ) -> u64 {
        let (mut all, _) =
            load_step_recorders(steps, &[Bounds::ALL_KEYS], [seen, seen], None).unwrap();
        let recorder = &mut all[0];
        let reach = ReadRange {
            range: recorder.walk.remaining_keys().unwrap().clone(),
            is_resumed: recorder.walk.is_resumed(),
            has_marks: false,
        };
        let side = |feed: Feed| {
            let shape = Shape::of(&seen.definition).unwrap();
            let reading = ReadTask::spawn(feed, reach.clone(), shape.clone(), &Scope::default());
            Side::new(reading, shape)
        };
        let mut distinct = keys.to_vec();
        distinct.dedup();
        let mut distinct = Sorted::of_keys(state, &distinct).unwrap();
        let one = side(Feed::Sorted(Sorted::of_keys(state, keys).unwrap()));
        let two = side(Feed::Scripted(Box::new(move || {
            distinct.next_page().unwrap()
        })));
        let progress = Progress {
            reporter: &Silent,
            total: None,
            read: Default::default(),
        };
        let mut merge = Merge::new(one, two, &StrictJudge, &progress);
        assert!(
            merge
                .compare_whole_range(Some(&mut *recorder))
                .await
                .is_ok()
        );
        recorder.found.counts.repeated
    }

    #[tokio::test]
    async fn no_step_ends_between_objects_with_the_same_id() {
        let (folder, job) = job_for_tests();
        let state = StateDir::look(folder.path());
        let archive = Archive::open(&make(folder.path(), Format::Json, Codec::None, 1, 1));
        let seen = InspectedEnd::from_archive(archive.unwrap());
        // The first page ends with the second of four objects with one id. A page of the other end ends with the second
        // repeated id, and another one with an id that is not repeated.
        let ids = (0..3_500).chain([998; 3]).chain([1_999; 3]);
        let mut keys = Vec::from_iter(ids.map(|id| Key::of(ObjectId::from_u128(id))));
        keys.sort();
        let whole = StageProgress::for_collection(&job, "A", "whole");
        assert_eq!(count_repeats(&state, &keys, &seen, &whole).await, 6);
        let mut steps = Vec::<(Bounds, serde_json::Value)>::new();
        whole
            .for_each_valid_step(|range, found| steps.push((range, found)))
            .unwrap();
        assert!(steps.len() > 1);
        for kept in 1..steps.len() {
            let interrupted = StageProgress::for_collection(&job, "A", &kept.to_string());
            for (range, found) in &steps[..kept] {
                interrupted.record_step(range, found).unwrap();
            }
            assert_eq!(
                count_repeats(&state, &keys, &seen, &interrupted).await,
                6,
                "{kept}"
            );
        }
    }
}
