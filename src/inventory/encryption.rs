//! Refuses a plain archive of a collection whose newest whole archive from the same cluster is encrypted.
//!
//! The recipients are never taken from the destination, because whoever can write there could add a key. One backup
//! that was encrypted by mistake would then stop all later ones, so `backups rm` may delete such a *stray* archive.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::archive::short_name;
use crate::catalog::{self, Entry, REPORT};
use crate::error::{Error, Kind, Result};
use crate::inventory::listing::Listing;
use crate::model::Selector;
use crate::printed::{self, Flag, PrintedCommand, Verb};
use crate::storage::Storage;

/// The greatest number of encrypted archives after a plain one that may still be a mistake.
const MOST_STRAYS: usize = 3;

/// The cluster that a backup reads.
pub(crate) struct SourceCluster<'a> {
    /// The label of the cluster; empty if the command has none.
    pub label: &'a str,
    pub address: &'a str,
    /// The shard names of the collection; empty if they do not identify it.
    pub shards: &'a [String],
}

impl SourceCluster<'_> {
    /// True if the archive of `entry` comes from this cluster. A command without a label, such as one with
    /// `--backup-to`, also recognises the labelled archives of its collection.
    fn has_made(&self, listing: &Listing, entry: &Entry) -> bool {
        if !self.label.is_empty() {
            return entry.cluster == self.label;
        }
        let origin = listing.origins.get(&entry.file);
        let summary = origin.and_then(|it| it.summary.as_ref());
        let mut shards = listing.source_shard_names(entry).iter();
        entry.cluster == self.address
            || summary.is_some_and(|it| it.backup.address == self.address)
            || shards.any(|it| self.shards.contains(it))
    }
}

/// Fails with [`Kind::Usage`] if a new archive of `collection` must be encrypted. It opens no archive if their names and
/// reports show that all are plain.
pub(crate) fn check_plain_archive_allowed(
    storage: &Arc<dyn Storage>,
    collection: &str,
    cluster: &SourceCluster<'_>,
) -> Result<()> {
    let start = short_name(collection);
    let mut names = BTreeMap::from_iter(storage.list_starting(&format!("{start}_"))?);
    if !names.keys().any(|it| is_folder_archive(it)) {
        return Ok(());
    }
    names.extend(storage.list_starting(&catalog::hidden_prefix(&start))?);
    if !may_have_encrypted_archive(&names) {
        return Ok(());
    }
    let listing = Listing::read_from_listed_names(storage, names, &[], |_| true)?;
    listing.check_plain_archive_allowed(&**storage, collection, cluster)
}

/// Like [`check_plain_archive_allowed`], for every archived collection that the `selector` selects.
pub(crate) fn check_plain_backups_allowed(
    storage: &Arc<dyn Storage>,
    selector: &Selector,
    cluster: &SourceCluster<'_>,
) -> Result<()> {
    let names = BTreeMap::from_iter(storage.list("")?);
    if !may_have_encrypted_archive(&names) {
        return Ok(());
    }
    let listing = Listing::read_from_listed_names(storage, names, &[], |_| true)?;
    let entries = listing.archives.iter().map(|it| &it.entry);
    let selected = entries.filter(|it| it.collection_and_alias().any(|it| selector.selects(it)));
    BTreeSet::from_iter(selected.map(|it| &it.collection))
        .into_iter()
        .try_for_each(|it| listing.check_plain_archive_allowed(&**storage, it, cluster))
}

/// True for the name of an archive with objects that is a folder. Only such an archive can be encrypted.
fn is_folder_archive(name: &str) -> bool {
    !name.contains('.') && Entry::from_archive_name(name).is_some()
}

/// True if `names` have a folder archive without a plain report. The report of a whole archive is encrypted if the
/// archive is.
fn may_have_encrypted_archive(names: &BTreeMap<String, u64>) -> bool {
    let deleted = BTreeSet::from_iter(catalog::leftovers(names.keys().map(String::as_str)));
    names.keys().any(|name| {
        is_folder_archive(name)
            && !names.contains_key(&REPORT.name(name))
            && !deleted.contains(name)
    })
}

fn is_whole(entry: &Entry) -> bool {
    entry.has_objects() && entry.selection_by_user().is_empty()
}

impl Listing {
    fn is_encrypted(&self, entry: &Entry) -> bool {
        let outline = self.outlines.get(&entry.file);
        outline.is_some_and(|it| it.features.encryption.is_some())
    }

    fn check_plain_archive_allowed(
        &self,
        storage: &dyn Storage,
        collection: &str,
        cluster: &SourceCluster<'_>,
    ) -> Result<()> {
        let mut entries = self.archives.iter().map(|it| &it.entry);
        let newest = entries
            .rfind(|it| it.collection == collection && is_whole(it) && cluster.has_made(self, it));
        let Some(newest) = newest.filter(|it| self.is_encrypted(it)) else {
            return Ok(());
        };

        let from = Flag::From(printed::absolute(&storage.path("")));
        let removals = Vec::from_iter(self.stray_encrypted_archives(newest).iter().map(|stray| {
            let remove = PrintedCommand::of(Verb::RemoveArchive, &stray.id).with([from.clone()]);
            format!("`{remove}`")
        }));
        let otherwise = if removals.is_empty() {
            "plain archives need another destination".to_owned()
        } else {
            format!(
                "if the encryption was a mistake, run {}",
                removals.join(" and ")
            )
        };
        let message = format!(
            "a new archive of `{collection}` would not be encrypted, but `{}` is",
            newest.file
        );
        Err(Error::new(Kind::Usage, message)
            .with_nothing_written()
            .with_hint(format!(
                "pass --encrypt-to or --passphrase-file; {otherwise}"
            )))
    }

    /// The few encrypted whole archives that follow the last good plain one, newest first, for the collection and the
    /// cluster of `like`. There are none without such a plain archive, because they are then the only backups.
    pub(super) fn stray_encrypted_archives(&self, like: &Entry) -> Vec<&Entry> {
        let mut strays = Vec::new();
        for archived in self.archives.iter().rev() {
            let entry = &archived.entry;
            if entry.collection != like.collection
                || entry.cluster != like.cluster
                || !is_whole(entry)
            {
                continue;
            }
            if self.is_encrypted(entry) {
                strays.push(entry);
            } else if archived.status().is_good() && strays.len() <= MOST_STRAYS {
                return strays;
            }
        }
        Vec::new()
    }
}
