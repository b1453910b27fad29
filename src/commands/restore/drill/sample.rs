//! The vectors with which a drill searches: a uniform sample that changes little from week to week.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

use crate::model::Key;
use crate::weaviate::Embedding;

/// The number of searches that a drill makes in each index of plain vectors.
const SEARCHES: usize = 100;
/// The number of searches that a drill makes in each index of multi-vectors, whose distances cost hundreds of times as
/// much as those of a plain vector.
const MULTI_SEARCHES: usize = 20;
/// A search with a multi-vector uses at most this many of its rows, as the query of a late-interaction model does.
const MULTI_ROWS: usize = 32;

/// A sample of the vectors of one index. It keeps the vectors whose keys have the smallest hashes.
#[derive(Default)]
pub(super) struct Sample {
    vectors: BTreeMap<[u8; 32], (Key, Embedding)>,
    /// The hashes that were added since [`Sample::take_newly_sampled_vectors`] was last called.
    new: BTreeSet<[u8; 32]>,
}

/// A vector of a sample, as a job records it.
#[derive(Serialize, Deserialize)]
pub(super) struct SampledVector {
    key: Key,
    row_length: Option<usize>,
    /// The components of the vector in base64; empty if they must be read from the archive again.
    numbers: String,
}

impl Sample {
    /// Adds `vector` to the sample if its key is among those with the smallest hashes.
    pub fn consider_vector(&mut self, key: &Key, vector: &Embedding) {
        let (most, length) = match vector.row_length {
            None => (SEARCHES, vector.numbers.len()),
            Some(row) => (MULTI_SEARCHES, vector.numbers.len().min(row * MULTI_ROWS)),
        };
        let mut hasher = blake3::Hasher::new();
        hasher.update(&key.id.0);
        hasher.update(key.tenant.as_str().as_bytes());
        let hash: [u8; 32] = hasher.finalize().into();
        let last = self.vectors.last_key_value();
        let is_wanted = self.vectors.len() < most || last.is_some_and(|(last, _)| hash <= *last);
        if is_wanted && vector.is_finite() {
            let mut query = vector.clone();
            query.numbers.truncate(length);
            self.vectors.insert(hash, (key.clone(), query));
            self.new.insert(hash);
            if self.vectors.len() > most {
                self.vectors.pop_last();
            }
        }
    }

    /// Returns the vectors that have joined the sample since the last call, in the form that a job records. Their
    /// components are included only if `with_numbers` is true.
    pub fn take_newly_sampled_vectors(&mut self, with_numbers: bool) -> Vec<SampledVector> {
        let new = std::mem::take(&mut self.new);
        let kept = new.iter().filter_map(|hash| self.vectors.get(hash));
        let recorded = kept.map(|(key, vector)| SampledVector {
            key: key.clone(),
            row_length: vector.row_length,
            numbers: STANDARD.encode(if with_numbers {
                vector.bytes()
            } else {
                Vec::new()
            }),
        });
        recorded.collect()
    }

    /// Adds the vectors that an earlier attempt has recorded to the sample, as far as their keys have the smallest
    /// hashes.
    pub fn add_recorded_vectors(&mut self, recorded: Vec<SampledVector>) {
        for it in recorded {
            // Numbers that cannot be decoded are read from the archive again.
            let bytes = STANDARD.decode(it.numbers).unwrap_or_default();
            let numbers = bytes.as_chunks::<4>().0.iter();
            let vector = Embedding {
                numbers: numbers.map(|it| f32::from_le_bytes(*it)).collect(),
                row_length: it.row_length,
            };
            self.consider_vector(&it.key, &vector);
        }
        self.new.clear();
    }

    /// The keys whose vectors were recorded without their components, and so must be read from the archive again.
    pub fn keys_to_reread(&self) -> impl Iterator<Item = &Key> {
        let lacking = self
            .vectors
            .values()
            .filter(|(_, vector)| vector.numbers.is_empty());
        lacking.map(|(key, _)| key)
    }

    pub fn is_empty(&self) -> bool {
        self.vectors.is_empty()
    }

    pub fn into_vectors(self) -> impl Iterator<Item = (Key, Embedding)> {
        self.vectors.into_values()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ObjectId;

    fn offer(sample: &mut Sample, id: u128) {
        let vector = Embedding {
            numbers: vec![id as f32, 0.1],
            row_length: None,
        };
        sample.consider_vector(&Key::of(ObjectId::from_u128(id)), &vector);
    }

    #[test]
    fn a_recorded_sample_has_the_same_vectors() {
        for with_numbers in [true, false] {
            let mut whole = Sample::default();
            let mut resumed = Sample::default();
            for step in 0..10 {
                (step * 70..step * 70 + 70).for_each(|id| offer(&mut whole, id));
                resumed.add_recorded_vectors(whole.take_newly_sampled_vectors(with_numbers));
            }
            let lacking = resumed.keys_to_reread().count();
            assert_eq!(lacking, if with_numbers { 0 } else { SEARCHES });
            if !with_numbers {
                (0..700).for_each(|id| offer(&mut resumed, id));
            }
            let all = |sample: Sample| {
                Vec::from_iter(
                    sample
                        .into_vectors()
                        .map(|(key, vector)| (key, vector.numbers)),
                )
            };
            assert_eq!(all(resumed), all(whole));
        }
    }
}
