//! Keeps downloads in a local file, as they are stored, for a reader that needs them again.
//!
//! Nothing depends on the file: what cannot be written to it, or read from it undamaged, is downloaded again.

use std::collections::HashMap;
use std::fs::File;
use std::os::unix::fs::FileExt as _;

use bytes::Bytes;

use crate::sync::Mutex;

/// The cache size in bytes that is allowed even on tmpfs or a rather full disk, if it is a small share of the free
/// space.
const BASE_CACHE_ALLOWANCE_BYTES: u64 = 16 << 20;

pub(super) struct DownloadCache {
    file: File,
    contents: Mutex<CacheIndex>,
}

#[derive(Default)]
struct CacheIndex {
    /// The position of each cached download in the file, by the hash of its name.
    places: HashMap<blake3::Hash, CachedDownload>,
    length: u64,
}

#[derive(Clone, Copy)]
struct CachedDownload {
    offset: u64,
    length: usize,
    hash: blake3::Hash,
}

impl DownloadCache {
    pub fn new(file: File) -> Self {
        DownloadCache {
            file,
            contents: Mutex::default(),
        }
    }

    pub fn get(&self, name: &blake3::Hash) -> Option<Bytes> {
        let mut contents = self.contents.lock();
        // Others have filled the disk since.
        if contents.length > BASE_CACHE_ALLOWANCE_BYTES
            && self.max_cache_bytes() <= BASE_CACHE_ALLOWANCE_BYTES
        {
            *contents = CacheIndex::default();
            self.file.set_len(0).ok()?;
        }
        let place = *contents.places.get(name)?;
        drop(contents);
        let mut bytes = vec![0; place.length];
        self.file.read_exact_at(&mut bytes, place.offset).ok()?;
        (blake3::hash(&bytes) == place.hash).then(|| bytes.into())
    }

    pub fn put(&self, name: blake3::Hash, bytes: &[u8]) {
        let mut contents = self.contents.lock();
        let offset = contents.length;
        let length = bytes.len();
        let end = offset + length as u64;
        if end <= self.max_cache_bytes() && self.file.write_all_at(bytes, offset).is_ok() {
            let hash = blake3::hash(bytes);
            contents.places.insert(
                name,
                CachedDownload {
                    offset,
                    length,
                    hash,
                },
            );
            contents.length = end;
        }
    }

    /// The size in bytes to which the cache file may grow, given the current free space.
    fn max_cache_bytes(&self) -> u64 {
        let Ok(disk) = rustix::fs::fstatvfs(&self.file) else {
            return 0;
        };
        let [free, total] =
            [disk.f_bavail, disk.f_blocks].map(|it| it.saturating_mul(disk.f_frsize));
        let room = allowed_cache_bytes(free, total);
        if is_on_tmpfs(&self.file) {
            room.min(BASE_CACHE_ALLOWANCE_BYTES)
        } else {
            room
        }
    }
}

/// The number of bytes that the download cache may take on a disk with `free` of `total` bytes left. It leaves room for
/// a Weaviate server on the same disk, which needs space for the objects and becomes read-only when a tenth is left.
fn allowed_cache_bytes(free: u64, total: u64) -> u64 {
    (free.saturating_sub(total / 5) / 4).max(BASE_CACHE_ALLOWANCE_BYTES.min(free / 64))
}

/// True if `file` is on Linux's tmpfs, whose files count towards the memory limit of a container.
fn is_on_tmpfs(file: &File) -> bool {
    rustix::fs::fstatfs(file).is_ok_and(|it| it.f_type == 0x0102_1994)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_bytes_are_not_returned() {
        let kept = DownloadCache::new(tempfile::tempfile().unwrap());
        let name = blake3::hash(b"a");
        kept.put(name, b"part");
        assert_eq!(kept.get(&name).unwrap(), &b"part"[..]);
        kept.file.write_all_at(b"c", 0).unwrap();
        assert_eq!(kept.get(&name), None);
    }

    #[test]
    fn the_last_fifth_of_a_disk_is_left_to_others() {
        let rooms = [60, 20, 0].map(|free| allowed_cache_bytes(free << 30, 100 << 30));
        assert_eq!(rooms, [10 << 30, BASE_CACHE_ALLOWANCE_BYTES, 0]);
    }
}
