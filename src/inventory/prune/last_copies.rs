//! Keeps the last copy of what later backups lack although they have their objects: of a previous source, of a dropped
//! vector, and of the roles and users. Each stays until somebody accepts its loss.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::Fate;
use crate::catalog::{self, RunRecord};
use crate::inventory::accept_loss_command;
use crate::inventory::listing::Listing;
use crate::inventory::source_history::GroupHistory;
use crate::inventory::stock::DestinationContents;

/// Changes `fates` so that the last copies among the archives of the `listing` are kept.
pub(super) fn keep_last_copies(
    stock: &DestinationContents,
    listing: &Listing,
    now: Timestamp,
    fates: &mut [Fate],
) {
    let mut reasons = BTreeMap::from_iter(archives_with_last_access(stock));
    reasons.extend(archives_around_vector_drops(stock));
    for group in GroupHistory::for_all_groups(listing, &*stock.storage, now) {
        for (at, why) in group.last_archives_of_previous_sources() {
            reasons.insert(&listing.archives[at].entry.file, why);
        }
    }
    for (archived, fate) in listing.archives.iter().zip(fates) {
        if *fate == Fate::Deleted
            && let Some(why) = reasons.remove(archived.entry.file.as_str())
        {
            *fate = Fate::Needed(why);
        }
    }
}

/// The archives of each cluster's last run with roles and users, each with the reason to keep it. The record of a run is
/// deleted with its last archive, so a run without any does not count.
fn archives_with_last_access(stock: &DestinationContents) -> Vec<(&str, String)> {
    let holdings = &stock.holdings;
    let present = BTreeSet::from_iter(holdings.archives.iter().map(|it| &it.entry.file));
    let is_present = |run: &&RunRecord| run.archives().any(|it| present.contains(&it.file));
    let mut kept = Vec::new();
    for cluster in BTreeSet::from_iter(holdings.runs.iter().map(|it| &it.cluster)) {
        let own = holdings.runs.iter().filter(|it| it.cluster == *cluster);
        let Some(run) = catalog::last_run_with_access(own.filter(is_present)) else {
            continue;
        };
        let why = format!(
            "run {} has the last saved roles and users; to let it go, run `{}`",
            run.id,
            run.accept_loss_command(&*stock.storage)
        );
        kept.extend(run.archives().map(|it| (it.file.as_str(), why.clone())));
    }
    kept
}

/// The archives before each dropped vector, and those that show the drop, each with the reason to keep it.
fn archives_around_vector_drops(stock: &DestinationContents) -> BTreeMap<&str, String> {
    let holdings = &stock.holdings;
    let mut kept = BTreeMap::new();
    for found in holdings.open_vector_drops() {
        let before = holdings.entry_of_archive(found.before);
        let accept = accept_loss_command(&*stock.storage, [before]);
        let why = format!("a named vector was dropped after it; to let it go, run `{accept}`");
        kept.insert(before.file.as_str(), why);
        kept.entry(holdings.entry_of_archive(found.proof).file.as_str())
            .or_insert_with(|| format!("it shows that a vector of `{}` was dropped", before.file));
    }
    kept
}
