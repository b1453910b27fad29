//! Computes exact nearest neighbours, with the distances as the server defines them, and counts how many of them a
//! search has found.

use serde::{Deserialize, Serialize};

use crate::model::{Key, ObjectId};
use crate::weaviate::Embedding;

/// The number of neighbours that a search must find.
pub(super) const NEIGHBOURS: usize = 10;

/// The rounding error of a distance in f32, relative to the size of its terms.
const ROUNDING: f32 = 1e-6;

/// A distance metric of a vector index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Distance {
    Cosine,
    Dot,
    L2Squared,
    Manhattan,
    Hamming,
}

impl Distance {
    /// The metric that has this `name` in a schema, or `None` if the name is unknown.
    pub fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "cosine" => Distance::Cosine,
            "dot" => Distance::Dot,
            "l2-squared" => Distance::L2Squared,
            "manhattan" => Distance::Manhattan,
            "hamming" => Distance::Hamming,
            _ => return None,
        })
    }

    /// Normalises a stored vector as the server does, which [`Search::consider_neighbour`] requires. The server takes
    /// the rows of a multi-vector as they are.
    pub fn normalise_stored_vector(self, vector: &mut Embedding) {
        if vector.row_length.is_none() {
            self.normalise_query(vector);
        }
    }

    /// Normalises each row of a query if the metric is cosine. Every query needs this before it is sent, because the
    /// server normalises its rows only without MUVERA.
    pub fn normalise_query(self, vector: &mut Embedding) {
        if self != Distance::Cosine {
            return;
        }
        let length = vector.dimensions();
        for row in vector.numbers.chunks_mut(length) {
            let norm = sum_over_component_pairs(row, row, |one, two| one * two).sqrt();
            if norm > 0.0 {
                row.iter_mut().for_each(|number| *number /= norm);
            }
        }
    }

    /// The distance from `query` to `other`. The server compares multi-vectors by the best dot product of each row of
    /// the query, whatever the metric (seen with Weaviate 1.40).
    fn between(self, query: &Embedding, other: &Embedding) -> f32 {
        let dot =
            |one: &[f32], two: &[f32]| sum_over_component_pairs(one, two, |one, two| one * two);
        let one = &query.numbers[..];
        let two = &other.numbers[..];
        match self {
            _ if query.row_length.is_some() => {
                let best = |row| other.rows().map(|it| dot(row, it)).fold(f32::MIN, f32::max);
                -query.rows().map(best).sum::<f32>()
            }
            Distance::Cosine => 1.0 - dot(one, two),
            Distance::Dot => -dot(one, two),
            Distance::L2Squared => {
                sum_over_component_pairs(one, two, |one, two| (one - two) * (one - two))
            }
            Distance::Manhattan => sum_over_component_pairs(one, two, |one, two| (one - two).abs()),
            Distance::Hamming => {
                sum_over_component_pairs(one, two, |one, two| f32::from(u8::from(one != two)))
            }
        }
    }
}

/// The sum of `term` over the pairs of numbers of two vectors. It keeps eight independent sums, which the compiler
/// turns into SIMD instructions.
fn sum_over_component_pairs(one: &[f32], two: &[f32], term: impl Fn(f32, f32) -> f32) -> f32 {
    let (one, one_rest) = one.as_chunks::<8>();
    let (two, two_rest) = two.as_chunks::<8>();
    let mut sums = [0.0; 8];
    for (one, two) in one.iter().zip(two) {
        for at in 0..8 {
            sums[at] += term(one[at], two[at]);
        }
    }
    let rest = one_rest.iter().zip(two_rest);
    let rest = rest.map(|(one, two)| term(*one, *two));
    sums.into_iter().chain(rest).sum()
}

/// One search with the vector of an object, together with the true neighbours of that object. The object itself does
/// not count, because every index finds it. A tie with the tenth neighbour counts as correct.
pub(super) struct Search {
    pub key: Key,
    vector: Embedding,
    distance: Distance,
    /// The objects that the server has found, each with its exact distance once [`Search::consider_neighbour`] has seen
    /// its vector.
    found: Vec<(ObjectId, Option<f32>)>,
    /// The distances of the nearest objects seen so far, in ascending order.
    nearest: Vec<f32>,
    /// True if a distance was kept since [`Search::take_changed_distances`] was last called.
    is_changed: bool,
}

/// The distances that a [`Search`] has kept so far. They are stored as bits, because JSON has no infinite numbers.
#[derive(Serialize, Deserialize)]
pub(super) struct Distances {
    found: Vec<Option<u32>>,
    nearest: Vec<u32>,
}

impl Search {
    /// Creates the record of one search from its query and the objects that the server has returned for it.
    pub fn new(key: Key, vector: Embedding, distance: Distance, found: &[ObjectId]) -> Self {
        let others = found.iter().filter(|id| **id != key.id);
        Search {
            found: others.take(NEIGHBOURS).map(|id| (*id, None)).collect(),
            nearest: Vec::new(),
            is_changed: false,
            key,
            vector,
            distance,
        }
    }

    /// Compares the normalised `vector` of an object with the query, and keeps its distance if it is among the nearest.
    pub fn consider_neighbour(&mut self, key: &Key, vector: &Embedding) {
        if key.tenant != self.key.tenant
            || key.id == self.key.id
            || vector.dimensions() != self.vector.dimensions()
        {
            return;
        }
        let distance = self.distance.between(&self.vector, vector);
        if distance.is_nan() {
            return;
        }
        if let Some((_, known)) = self.found.iter_mut().find(|(id, _)| *id == key.id) {
            *known = Some(distance);
            self.is_changed = true;
        }
        let place = self.nearest.partition_point(|other| *other <= distance);
        if place < NEIGHBOURS {
            self.nearest.truncate(NEIGHBOURS - 1);
            self.nearest.insert(place, distance);
            self.is_changed = true;
        }
    }

    /// The ids of the objects that the server has returned for this search.
    pub fn found_ids(&self) -> Vec<ObjectId> {
        self.found.iter().map(|(id, _)| *id).collect()
    }

    /// Returns all distances that this search has kept, or `None` if they have not changed since the last call.
    pub fn take_changed_distances(&mut self) -> Option<Distances> {
        std::mem::take(&mut self.is_changed).then(|| Distances {
            found: self
                .found
                .iter()
                .map(|(_, distance)| distance.map(f32::to_bits))
                .collect(),
            nearest: self.nearest.iter().map(|it| it.to_bits()).collect(),
        })
    }

    /// Replaces the distances of this search with those that it had kept in an `earlier` attempt.
    pub fn restore_recorded_distances(&mut self, earlier: Distances) {
        for ((_, known), bits) in self.found.iter_mut().zip(earlier.found) {
            *known = bits.map(f32::from_bits);
        }
        self.nearest = earlier.nearest.into_iter().map(f32::from_bits).collect();
    }

    /// The number of true neighbours, which is less than ten in a small collection or tenant.
    pub fn true_neighbour_count(&self) -> usize {
        self.nearest.len()
    }

    /// The number of true neighbours that the server has found. An object that is as near as the farthest true
    /// neighbour counts as a true neighbour, too.
    pub fn count_found_neighbours(&self) -> usize {
        let Some(last) = self.nearest.last() else {
            return 0;
        };
        let size = match self.distance {
            Distance::Cosine => last.abs().max(1.0),
            _ => last.abs(),
        };
        let distances = self.found.iter().filter_map(|(_, distance)| *distance);
        let hits = distances.filter(|distance| *distance <= last + size * ROUNDING);
        hits.count().min(self.true_neighbour_count())
    }
}
