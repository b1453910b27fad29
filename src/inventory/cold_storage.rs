//! Finds archives that a lifecycle rule has moved to cold storage. Such rules spare small files, so the archive still opens.
//!
//! Only a read shows every kind of cold storage. But S3 Intelligent-Tiering archives each object that nobody reads, so the
//! part that is read here every day stays available. A second part is therefore only opened, which is no access.

use crate::error::Error;
use crate::inventory::listing::{Listing, map_on_threads};
use crate::storage::{Storage, is_cold_storage_error, is_remote};

impl Listing {
    /// Returns those of the archives `files` that are in cold storage, or whose bases are, each with the store's error.
    /// One byte of each archive is read to find out. Other failures prove nothing, and are ignored.
    pub(crate) fn archives_in_cold_storage<'a>(
        &self,
        storage: &dyn Storage,
        files: &[&'a str],
    ) -> Vec<(&'a str, Error)> {
        if !is_remote(&storage.path("")) {
            return Vec::new();
        }
        let refusal = |file: &str| {
            let parts = &self.origins.get(file)?.parts;
            let open = |part: &String| storage.read(&format!("{file}/{part}"));
            let read = open(parts.largest.as_ref()?).and_then(|it| it.read_exact_at(&mut [0], 0));
            let of_unread = || open(parts.second_largest.as_ref()?).err();
            read.err().or_else(of_unread).filter(is_cold_storage_error)
        };
        let with_base = |file: &str| {
            refusal(file)
                .or_else(|| refusal(&self.outlines.get(file)?.features.base.as_ref()?.name))
        };
        let found = map_on_threads(storage, files, with_base).into_iter();
        found
            .filter_map(|(at, error)| Some((files[at], error?)))
            .collect()
    }
}
