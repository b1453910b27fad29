//! Caches the file names of a local destination, because each backup of a run needs only those of its collection.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use crate::disk::Watch;

#[derive(Debug, Default)]
pub(super) struct FolderNameCache {
    watch: Watch,
    /// The names of all entries of the folder, and of some that were deleted since.
    seen: BTreeSet<String>,
}

impl FolderNameCache {
    /// Lists the entries of `folder` whose names start with `start`, sorted, with their lengths in bytes.
    pub fn list_with_prefix(
        &mut self,
        folder: &Path,
        start: &str,
    ) -> io::Result<Vec<(String, u64)>> {
        if let Some(names) = self.watch.new_names(folder) {
            self.seen.extend(names);
        } else {
            let entries = none_if_missing(fs::read_dir(folder))?.into_iter().flatten();
            let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
            self.seen = names.collect::<io::Result<_>>()?;
            self.watch.note_listing(self.seen.len());
        }
        let mut found = Vec::new();
        for name in self
            .seen
            .range(start.to_owned()..)
            .take_while(|it| it.starts_with(start))
        {
            let about = none_if_missing(fs::symlink_metadata(folder.join(name)))?;
            found.extend(about.map(|it| (name.clone(), it.len())));
        }
        Ok(found)
    }
}

/// Converts the error for a missing path to `None`. A path below a file also counts as missing.
pub(super) fn none_if_missing<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(cause) if matches!(cause.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(None)
        }
        outcome => outcome.map(Some),
    }
}
