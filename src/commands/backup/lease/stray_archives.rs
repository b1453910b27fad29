//! Warns about unfinished archives without a lease and without an unfinished job in this state directory.
//!
//! A lease is created before its archive and removed after it. So such an archive comes from a process whose lease was
//! lost, or from an old version, or was kept as an only copy. It is reported and never deleted.

use std::collections::BTreeSet;

use super::lease_file::LeaseContent;
use crate::archive::short_name;
use crate::catalog;
use crate::commands::backup::lease::acquire::LeaseRequest;
use crate::error::Result;
use crate::inventory::listing::map_on_threads;
use crate::inventory::salvage_advice;
use crate::recorded::unfinished;
use crate::storage::Staging;

impl LeaseRequest<'_> {
    /// Lists the collection's archives that may be unfinished, judged only by their file names.
    pub(super) fn possibly_unfinished_archives(&self) -> Result<Vec<String>> {
        let storage = &**self.storage;
        // At an append-only destination, archives that wait for a prune look like unfinished ones.
        if storage.is_append_only() {
            return Ok(Vec::new());
        }
        let (dot, ending) = if storage.can_rename() {
            (".", ".partial")
        } else {
            ("", "")
        };
        let collection = self.collection.as_str();
        let entries = storage.list_starting(&format!("{dot}{}_", short_name(collection)))?;
        let names = entries
            .iter()
            .filter_map(|(name, _)| name.strip_prefix(dot)?.strip_suffix(ending));
        Ok(names
            .filter(|it| is_collection_archive_name(it, collection))
            .map(str::to_owned)
            .collect())
    }

    /// Returns the names of the unfinished archives among `names`. `hidden` has the sorted names of the hidden files at
    /// the destination.
    fn unfinished_archives_among(
        &self,
        mut names: Vec<String>,
        hidden: &[String],
    ) -> Result<Vec<String>> {
        let storage = &**self.storage;
        // An archive with a report, or in the catalogue, was finished once. Leaving those out saves a request for each.
        let is_there = |report: &String| hidden.binary_search(report).is_ok();
        names.retain(|name| {
            !Staging::of(storage, name)
                .report_file_keys()
                .iter()
                .any(is_there)
        });
        if !names.is_empty() {
            let finished =
                BTreeSet::from_iter(catalog::cached(storage)?.into_iter().map(|it| it.file));
            names.retain(|name| !finished.contains(name));
        }
        let names: Vec<&String> = names.iter().collect();
        let look = |name: &String| Staging::of(storage, name).is_unfinished();
        let mut unfinished = Vec::new();
        for (place, is_unfinished) in map_on_threads(storage, &names, look) {
            if is_unfinished? {
                unfinished.push(names[place].clone());
            }
        }
        Ok(unfinished)
    }

    /// Warns about each of `archives` that is unfinished and belongs to no known job. The archives must have been
    /// listed before the `leases` were read.
    pub(super) fn warn_of_ownerless_archives(
        &self,
        archives: Vec<String>,
        hidden: &[String],
        leases: &[(String, LeaseContent)],
    ) -> Result<()> {
        for name in &self.unfinished_archives_among(archives, hidden)? {
            let staging = Staging::of(&**self.storage, name);
            let has_lease = leases
                .iter()
                .any(|(_, note)| note.archive.as_ref() == Some(name));
            // The backup may have ended in the meantime, or its archive was deleted after its process died.
            if has_lease
                || unfinished::any_writes_archive(&self.session.state, name)?
                || !staging.is_unfinished()?
            {
                continue;
            }
            let path = self.storage.path(&staging.key());
            self.session.warn(&format!(
                "`{}` is an unfinished archive of an unknown job; {}; if no other process writes it, delete it by hand",
                path.display(),
                salvage_advice(&path)
            ));
        }
        Ok(())
    }
}

/// True if the name is one that a backup of the collection gives to its archive.
fn is_collection_archive_name(name: &str, collection: &str) -> bool {
    name_suffix_after_timestamp(name, collection)
        .is_some_and(|ending| ending.is_empty() || ending.starts_with(".json"))
}

/// Returns the end of an archive's `name` after its time and its sequence number, such as `.json`; `None` if the name
/// is not that of an archive of the collection.
fn name_suffix_after_timestamp<'a>(name: &'a str, collection: &str) -> Option<&'a str> {
    let rest = name.strip_prefix(short_name(collection).as_str())?;
    let rest = rest
        .strip_prefix("_full_")
        .or_else(|| rest.strip_prefix("_diff_"))
        .or_else(|| rest.strip_prefix("_schema_"))?;
    let is_time = |(at, byte): (usize, &u8)| match at {
        8 => *byte == b'_',
        _ => byte.is_ascii_digit(),
    };
    let time = rest.as_bytes().get(..15)?;
    let has_time = time.iter().enumerate().all(is_time);
    let ending = rest.get(15..)?;
    // Several archives of the same second are numbered.
    let ending = match ending.strip_prefix('_') {
        Some(number) => number.trim_start_matches(|letter: char| letter.is_ascii_digit()),
        None => ending,
    };
    has_time.then_some(ending)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unfinished_archive_is_recognised_by_its_collection_and_time() {
        for name in [
            "A_full_20260201_103000.json.zst",
            "A_schema_20260201_103000.json",
            "A_full_20260201_103000",
            "A_full_20260201_103000_2",
            "A_full_20260201_103000_12.json.gz",
        ] {
            assert!(is_collection_archive_name(name, "A"), "{name}");
            assert!(!is_collection_archive_name(name, "A_full"), "{name}");
        }
        for other in [
            "A_full_full_20260201_103000.json",
            "A_full_2026",
            "A_full_20260201_103000x",
            "AB_full_20260201_103000.json",
            "A_full_20260201-103000.json",
        ] {
            assert!(!is_collection_archive_name(other, "A"), "{other}");
        }
    }
}
