//! Warns when a backup files a server under a new address, as after one backup through a tunnel.
//!
//! The destination then seems to have two clusters, so a restore no longer knows which one is meant.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::archive::short_name;
use crate::catalog::{SUMMARY, counts_for_cluster, split_collection_from_archive_name};
use crate::inventory::archived::timestamp_in_archive_name;
use crate::inventory::description::Description;
use crate::inventory::{parent_folder, quoted};
use crate::printed::{self, Flag, PrintedCommand, Verb};
use crate::session::Session;
use crate::storage;

/// Warns if the new `archives` of one backup are filed under an address, and the earlier archives of their collections
/// only under another name. Archives that cannot be read cause no warning.
pub(crate) fn warn_if_first_of_address(session: &Session, archives: &[PathBuf]) {
    let folder = archives.first().map(|it| parent_folder(it));
    if let Some(warning) = folder.and_then(|it| describe_new_address(session, it, archives)) {
        session.warn(&warning);
    }
}

fn describe_new_address(session: &Session, folder: &Path, archives: &[PathBuf]) -> Option<String> {
    // A warning is not worth a long wait.
    let storage = storage::open(folder, &session.with_short_retries().context().policy).ok()?;
    let names = BTreeSet::from_iter(storage.list("").ok()?.into_iter().map(|(name, _)| name));
    let read = |name: &str| {
        let found = Description::read(&storage, name, names.contains(&SUMMARY.name(name)));
        found.ok()?.map(|it| it.entry)
    };
    let new = BTreeSet::from_iter(archives.iter().filter_map(|it| it.file_name()?.to_str()));

    let mut earlier = Vec::new();
    for file in &new {
        let (collection, _) = split_collection_from_archive_name(file)?;
        let start = short_name(collection) + "_";
        let own = names
            .range(start.clone()..)
            .take_while(|it| it.starts_with(&start));
        let own = own.filter(|it| !new.contains(it.as_str()));
        earlier.extend(own.filter(|it| timestamp_in_archive_name(it, collection).is_some()));
    }
    earlier.last()?;

    // A label is a decision of the user.
    let address = read(new.first()?)?.cluster;
    if !address.contains("://") {
        return None;
    }
    // A scheduled backup finds its address in the first archive that it opens.
    let mut other = None;
    for name in earlier.into_iter().rev() {
        let cluster = read(name)?.cluster;
        if counts_for_cluster(&cluster, &address) {
            return None;
        }
        other.get_or_insert(cluster);
    }

    let other = other?;
    let collections = new.iter().filter_map(|it| Some(read(it)?.collection));
    let retire = PrintedCommand::new(Verb::Prune)
        .operands(collections)
        .with([
            Flag::Retire,
            Flag::ClusterLabel(address.clone()),
            Flag::From(printed::absolute(folder)),
        ]);
    Some(format!(
        "this backup is filed under {address}, and the earlier ones under {other}, so restores now need \
         --cluster-label; if both are one server, back it up with `--cluster-label {}`, and then delete \
         this backup with `{retire}`",
        quoted(&other)
    ))
}
