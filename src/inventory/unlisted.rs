//! Names what may hold a user's objects at a destination, although no listing has it: unfinished archives, the backups
//! of other programs, and archives in subfolders.
//!
//! They are never chosen, pruned or counted as protection. The remarks only lead the user to them, so a file that cannot
//! be examined is passed over.

use std::path::Path;

use super::listing::Listing;
use crate::archive::short_name;
use crate::catalog::Entry;
use crate::count::some_of;
use crate::error::{Error, Kind};
use crate::printed::{self, Flag, PrintedCommand, Verb};
use crate::session::Session;
use crate::storage::Storage;

/// The number of other files and folders that are examined, because each may take a request.
const MOST_EXAMINED: usize = 100;

/// The number of levels of subfolders that are searched for archives, which is enough for `2026/03/02`.
const MOST_LEVELS: usize = 3;

/// The size in bytes up to which a JSON file is read, to tell a backup from a file with settings.
const SMALL_FILE: u64 = 64 << 10;

/// The advice that saves the objects of the unfinished archive at `path`.
pub(crate) fn salvage_advice(path: &Path) -> String {
    let verify = PrintedCommand::of(Verb::Verify, printed::absolute(path));
    format!(
        "to save its objects, run `{}`",
        verify.with([Flag::Open("salvage", "DEST")])
    )
}

impl Listing {
    /// Tells the user of the unlisted backups.
    pub(super) fn mention_unlisted(&self, session: &Session, storage: &dyn Storage) {
        for remark in self.remarks_on_unlisted(storage) {
            session.emit_note(&remark);
        }
    }

    /// Names the unlisted backups in the hint of an `error` which says that an archive was not found.
    pub(super) fn hint_at_unlisted(&self, storage: &dyn Storage, error: Error) -> Error {
        if error.kind() != Kind::NotFound {
            return error;
        }
        match self.remarks_on_unlisted(storage).join("; ") {
            hint if hint.is_empty() => error,
            // The usual hints doubt the destination, or lead to an empty list.
            hint if self.archives.is_empty() => error.with_hint(hint),
            hint => error.with_further_hint(&hint),
        }
    }

    fn remarks_on_unlisted(&self, storage: &dyn Storage) -> Vec<String> {
        let others = self.others.iter().map(String::as_str);
        // Where nothing is renamed, an unfinished archive has its final name.
        let (ours, mut foreign): (Vec<&str>, Vec<&str>) =
            others.partition(|it| !it.contains('.') && Entry::from_archive_name(it).is_some());
        let hidden = self.names.keys().filter_map(|key| {
            Some((
                key.as_str(),
                key.strip_prefix('.')?.strip_suffix(".partial")?,
            ))
        });
        let mut remarks = Vec::new();
        for (key, name) in hidden.chain(ours.into_iter().map(|it| (it, it))) {
            if Entry::from_archive_name(name).is_some_and(|it| self.has_none_before(&it)) {
                let path = storage.path(key);
                remarks.push(format!(
                    "`{}` is unfinished; {} if its backup cannot be resumed",
                    path.display(),
                    salvage_advice(&path)
                ));
            }
        }

        foreign.truncate(MOST_EXAMINED);
        foreign.retain(|it| self.looks_like_backup(storage, it));
        if let Some(last) = foreign.last() {
            remarks.push(format!(
                "backups of other programs are neither listed nor chosen: {}; restore one by its path, as in `{}`",
                some_of(&foreign),
                PrintedCommand::of(Verb::Restore, printed::absolute(&storage.path(last)))
            ));
        }

        // Beside archives, a subfolder usually has another purpose.
        if self.archives.is_empty()
            && let Some(folder) = self.last_subfolder_with_archives(storage)
        {
            let from = Flag::From(storage.path(&folder).display().to_string());
            remarks.push(format!(
                "archives in subfolders are neither listed nor chosen; for the last subfolder that has some, pass{from}"
            ));
        }
        remarks
    }

    /// The key of the subfolder with the newest archive, judged by names alone. The search begins with the last names, because
    /// it is limited.
    fn last_subfolder_with_archives(&self, storage: &dyn Storage) -> Option<String> {
        let mut open = self.others.clone();
        let mut found = Vec::new();
        for _ in 0..MOST_EXAMINED {
            let Some(folder) = open.pop() else { break };
            let entries = storage.list(&folder).unwrap_or_default();
            let names = entries.iter().map(|(name, _)| name);
            let visible = names.filter(|it| !it.starts_with('.'));
            let archives = visible
                .clone()
                .filter_map(|it| Entry::from_archive_name(it));
            match archives.map(|it| it.timestamp).max() {
                Some(newest) => found.push((newest, folder)),
                None if folder.split('/').count() < MOST_LEVELS => {
                    let may_be_folders = visible.filter(|it| !it.contains('.'));
                    open.extend(may_be_folders.map(|name| format!("{folder}/{name}")));
                }
                None => {}
            }
        }
        found.into_iter().max().map(|(_, folder)| folder)
    }

    /// True if no good archive of its collection is older than the `unfinished` one.
    fn has_none_before(&self, unfinished: &Entry) -> bool {
        !self.archives.iter().any(|archived| {
            archived.status().is_good()
                && archived.entry.has_objects()
                && archived.entry.timestamp <= unfinished.timestamp
                && short_name(&archived.entry.collection) == unfinished.collection
        })
    }

    fn looks_like_backup(&self, storage: &dyn Storage, name: &str) -> bool {
        if name.ends_with(".json") && self.names.get(name).is_some_and(|it| *it <= SMALL_FILE) {
            let bytes = storage.read_whole(name, SMALL_FILE).unwrap_or_default();
            let text = String::from_utf8_lossy(&bytes);
            return ["\"objects\"", "\"properties\""]
                .iter()
                .any(|it| text.contains(it));
        }
        let mut endings = name.split('.').skip(1);
        endings.any(|it| ["json", "jsonl", "ndjson", "parquet"].contains(&it))
            || storage
                .has_file(&format!("{name}/metadata.json"))
                .unwrap_or(false)
    }
}
