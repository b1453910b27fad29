//! A Bloom filter of the ids in a short run, with which a lookup skips most runs that lack its keys.

use crate::model::ObjectId;

/// The size of a filter. With 64 ids, about one in thirty of the other ids passes.
const BITS: usize = 512;

/// A set of ids that may also claim to contain others.
pub(super) struct IdFilter([u8; BITS / 8]);

impl IdFilter {
    pub fn of(ids: impl Iterator<Item = ObjectId>) -> Self {
        let mut bytes = [0; BITS / 8];
        for bit in ids.flat_map(bits_of) {
            bytes[bit / 8] |= 1 << (bit % 8);
        }
        IdFilter(bytes)
    }

    /// False only if the set lacks this id.
    pub fn may_contain(&self, id: ObjectId) -> bool {
        let is_set = |bit: usize| self.0[bit / 8] & (1 << (bit % 8)) != 0;
        bits_of(id).into_iter().all(is_set)
    }
}

/// The bits that stand for an id. They come from a multiplicative hash, because ids need not be random.
fn bits_of(id: ObjectId) -> [usize; 3] {
    const GOLDEN_RATIO: u128 = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835;
    let hash = id.to_u128().wrapping_mul(GOLDEN_RATIO);
    [1, 2, 3].map(|nth| (hash >> (u128::BITS - nth * BITS.ilog2())) as usize % BITS)
}
