//! The blake3 hash of bytes that are read in any order, as the columns of a Parquet file are.
//!
//! blake3 is a tree of hashes. A block is hashed once all its bytes were seen, and two neighbours are merged at once, so
//! memory depends on the number of places that are being read, not on the length.

use std::collections::BTreeMap;

use blake3::hazmat::{
    ChainingValue, HasherExt as _, Mode, left_subtree_len, merge_subtrees_non_root,
    merge_subtrees_root,
};

use crate::error::Result;

/// The size of a block, in bytes; a power of two.
const BLOCK_BYTES: u64 = 16 << 10;
/// The maximum number of incomplete blocks. One that is dropped is read again at the end.
const MAX_INCOMPLETE_BLOCKS: usize = 512;
/// The maximum number of bytes in one read when the hasher finishes and reads the bytes that it has not seen.
const MAX_READ_BYTES: u64 = 1 << 20;

/// Returns the bytes at an offset, as many as the second number says.
type ReadAt<'a> = &'a dyn Fn(u64, u64) -> Result<Vec<u8>>;

pub(super) struct OutOfOrderHasher {
    length: u64,
    /// The hashes of the complete subtrees, by offset.
    subtrees: BTreeMap<u64, Subtree>,
    /// The blocks of which only some bytes were seen, by offset.
    incomplete: BTreeMap<u64, IncompleteBlock>,
}

struct Subtree {
    length: u64,
    value: ChainingValue,
}

struct IncompleteBlock {
    bytes: Vec<u8>,
    /// 1 for each byte that was seen, else 0.
    seen: Vec<u8>,
}

impl OutOfOrderHasher {
    pub fn new(length: u64) -> Self {
        OutOfOrderHasher {
            length,
            subtrees: BTreeMap::new(),
            incomplete: BTreeMap::new(),
        }
    }

    /// Hashes the bytes at `offset`, which may have been seen before.
    pub fn add(&mut self, mut offset: u64, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let within = offset % BLOCK_BYTES;
            let (part, rest) = bytes.split_at(bytes.len().min((BLOCK_BYTES - within) as usize));
            let start = offset - within;
            // The last block is left for the end, because the root is hashed in another way.
            if start + BLOCK_BYTES < self.length && !self.is_hashed_at(start) {
                self.add_to_block(start, within as usize, part);
            }
            offset += part.len() as u64;
            bytes = rest;
        }
    }

    fn is_hashed_at(&self, offset: u64) -> bool {
        let before = self.subtrees.range(..=offset).next_back();
        before.is_some_and(|(start, subtree)| offset < start + subtree.length)
    }

    fn add_to_block(&mut self, start: u64, within: usize, part: &[u8]) {
        let known = self.incomplete.remove(&start);
        if part.len() as u64 == BLOCK_BYTES {
            return self.add_block(start, part);
        }
        let mut block = known.unwrap_or_else(|| IncompleteBlock {
            bytes: vec![0; BLOCK_BYTES as usize],
            seen: vec![0; BLOCK_BYTES as usize],
        });
        block.bytes[within..][..part.len()].copy_from_slice(part);
        block.seen[within..][..part.len()].fill(1);
        if memchr::memchr(0, &block.seen).is_none() {
            return self.add_block(start, &block.bytes);
        }
        if self.incomplete.len() == MAX_INCOMPLETE_BLOCKS {
            self.incomplete.pop_first();
        }
        self.incomplete.insert(start, block);
    }

    fn add_block(&mut self, mut start: u64, bytes: &[u8]) {
        let mut length = BLOCK_BYTES;
        let mut value = hash_subtree(start, bytes);
        while let Some(other) = self
            .subtrees
            .get(&(start ^ length))
            .filter(|it| it.length == length)
        {
            value = if start & length == 0 {
                merge_subtrees_non_root(&value, &other.value, Mode::Hash)
            } else {
                merge_subtrees_non_root(&other.value, &value, Mode::Hash)
            };
            self.subtrees.remove(&(start ^ length));
            start &= !length;
            length *= 2;
        }
        self.subtrees.insert(start, Subtree { length, value });
    }

    /// The hash of all bytes. Reads those that were not seen.
    pub fn finish(&self, read: ReadAt<'_>) -> Result<blake3::Hash> {
        if self.length <= BLOCK_BYTES {
            return Ok(blake3::hash(&read(0, self.length)?));
        }
        let [left, right] = self.hash_halves(0, self.length, read)?;
        Ok(merge_subtrees_root(&left, &right, Mode::Hash))
    }

    fn hash_halves(&self, start: u64, length: u64, read: ReadAt<'_>) -> Result<[ChainingValue; 2]> {
        let left = left_subtree_len(length);
        Ok([
            self.subtree_chaining_value(start, left, read)?,
            self.subtree_chaining_value(start + left, length - left, read)?,
        ])
    }

    fn subtree_chaining_value(
        &self,
        start: u64,
        length: u64,
        read: ReadAt<'_>,
    ) -> Result<ChainingValue> {
        match self.subtrees.range(start..start + length).next() {
            Some((_, subtree)) if subtree.length == length => Ok(subtree.value),
            None if length <= MAX_READ_BYTES => Ok(hash_subtree(start, &read(start, length)?)),
            _ => {
                let [left, right] = self.hash_halves(start, length, read)?;
                Ok(merge_subtrees_non_root(&left, &right, Mode::Hash))
            }
        }
    }
}

fn hash_subtree(start: u64, bytes: &[u8]) -> ChainingValue {
    let mut hasher = blake3::Hasher::new();
    hasher
        .set_input_offset(start)
        .update(bytes)
        .finalize_non_root()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_order_of_reads_gives_the_hash_of_the_whole() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut all = vec![0; 3 << 20];
        rng.fill(&mut all);
        let block = BLOCK_BYTES as usize;
        for length in [
            0,
            1,
            block,
            block + 1,
            2 * block,
            8 * block,
            9 * block - 1,
            all.len(),
        ] {
            for reads in [0, 3, 40, 400] {
                let bytes = &all[..length];
                let mut hash = OutOfOrderHasher::new(length as u64);
                for _ in 0..reads {
                    let start = rng.usize(..=length);
                    let end = length.min(start + rng.usize(..4 * block));
                    hash.add(start as u64, &bytes[start..end]);
                }
                let read =
                    |at: u64, count: u64| Ok(bytes[at as usize..][..count as usize].to_vec());
                assert_eq!(
                    hash.finish(&read).unwrap(),
                    blake3::hash(bytes),
                    "{length} {reads}"
                );
            }
        }
    }
}
