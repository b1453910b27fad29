//! Finds the archives before a named vector was dropped, and those that are released when a loss is accepted.
//!
//! A drop is a difference between two archives of one source, so a collection that is created again with other vectors
//! has dropped none. No file records a drop. It is found again for as long as the archive before it and one after it
//! stay. It is no obstacle to a restore.

use std::collections::{BTreeMap, BTreeSet};

use super::catalog_archive::Condition;
use super::history_key::HistoryKey;
use super::holdings::Holdings;
use super::sources::ArchivesBySource;

/// The drop of one named vector that nobody has accepted, given as indexes into `Holdings::archives`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct VectorDrop {
    /// The hash of the vector's name.
    pub vector: String,
    /// The index of the last archive with the vector.
    pub before: usize,
    /// The index of an archive without the vector, which must stay so that the drop can be found again. It is the newest
    /// one, unless the vector was added again.
    pub proof: usize,
}

impl Holdings {
    /// The drops for which retention keeps archives: the first and the last one of each vector and source. Keeping all
    /// would be too much, since a vector may be dropped and added every other day.
    pub fn open_vector_drops(&self) -> Vec<VectorDrop> {
        let mut kept = Vec::new();
        for source in self.good_archives_by_source() {
            let mut by_vector: BTreeMap<String, Vec<VectorDrop>> = BTreeMap::new();
            for found in self.open_drops_among(&source) {
                let own = by_vector.entry(found.vector.clone()).or_default();
                own.truncate(1);
                own.push(found);
            }
            kept.extend(by_vector.into_values().flatten());
        }
        kept
    }

    /// The archives that are released when the loss of the archive `place` is accepted: that one, and the earlier ones
    /// of its source, which would otherwise take its place. Those before another drop are not among them.
    pub fn archives_released_with(&self, place: usize) -> Vec<usize> {
        let mut sources = self.good_archives_by_source().into_iter();
        let source = sources.find(|it| it.contains(&place)).unwrap_or_default();
        let open = BTreeSet::from_iter(self.open_drops_among(&source).iter().map(|it| it.before));
        let earlier = source.into_iter().take_while(|at| *at != place);
        let earlier = earlier.filter(|at| !open.contains(at));
        earlier.chain([place]).collect()
    }

    /// The good archives that retention judges, oldest first, in one list for each history and source.
    fn good_archives_by_source(&self) -> Vec<Vec<usize>> {
        let mut places = Vec::from_iter(0..self.archives.len());
        places.retain(|at| {
            let archive = &self.archives[*at];
            archive.condition == Condition::Good
                && archive.entry.has_given_name()
                && !self.timeline.is_dated_in_future(*at)
        });
        self.timeline.sort_oldest_first(&mut places);

        let mut histories: BTreeMap<(HistoryKey<'_>, bool), Vec<usize>> = BTreeMap::new();
        for place in places {
            let entry = self.entry_of_archive(place);
            let key = (HistoryKey::of(entry), entry.has_objects());
            histories.entry(key).or_default().push(place);
        }

        let mut all = Vec::new();
        for history in histories.into_values() {
            let traits = history.iter().map(|at| &self.archives[*at].traits[..]);
            let sources = ArchivesBySource::group_by_shared_shard_names(traits.enumerate());
            for source in sources.into_lists() {
                all.push(Vec::from_iter(source.into_iter().map(|nth| history[nth])));
            }
        }
        all
    }

    /// All unaccepted drops among the archives of one `source`, oldest first.
    fn open_drops_among(&self, source: &[usize]) -> Vec<VectorDrop> {
        let with_vectors = |at: &usize| Some((*at, self.archives[*at].vectors.as_ref()?));
        let known = Vec::from_iter(source.iter().filter_map(with_vectors));
        let mut found = Vec::new();
        for (nth, &(before, vectors)) in known.iter().enumerate() {
            if self.archives[before].is_released {
                continue;
            }
            for vector in vectors {
                let later = known[nth + 1..].iter();
                let lacking = later.take_while(|(_, later)| !later.contains(vector));
                found.extend(lacking.last().map(|&(proof, _)| VectorDrop {
                    vector: vector.clone(),
                    before,
                    proof,
                }));
            }
        }
        found
    }
}
