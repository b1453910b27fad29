//! Describes the archives of a destination as attempts, so that `catalog` can tell which of them are retries.
//!
//! Two failures last and leave good archives: replicas that cannot be measured, and what the API key may not read. Each
//! fails the whole run, so the scheduler also saves the run's other collections again.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::catalog::retries::{Attempt, find_retries};
use crate::catalog::{Entry, REPEATED};
use crate::error::Kind;
use crate::inventory::listing::Listing;
use crate::inventory::source_history::GroupHistory;
use crate::inventory::stock::DestinationContents;

/// The names of the archives of the `listing` that are retries, and have no mark for that yet.
pub(super) fn unmarked_retries(
    stock: &DestinationContents,
    listing: &Listing,
    now: Timestamp,
) -> Vec<String> {
    let is_unmeasured = |file: &str| listing.origins.get(file).is_some_and(|it| it.is_unmeasured);
    let mut failed_runs = BTreeMap::new();
    for run in &stock.holdings.runs {
        if let Some(end) = run.end
            && (end.exit_code == Kind::Unauthorised.exit_code()
                || run.archives().any(|it| is_unmeasured(&it.file)))
        {
            failed_runs.extend(run.archives().map(|it| (&it.file, [run.started, end.time])));
        }
    }
    let attempt = |entry: &Entry| {
        let finished = listing.origins.get(&entry.file).and_then(|it| it.finished);
        let of_run = failed_runs.get(&entry.file).copied();
        let [started, ended] =
            of_run.unwrap_or([entry.timestamp, finished.unwrap_or(entry.timestamp)]);
        Attempt {
            started,
            ended,
            has_lasting_failure: of_run.is_some() || is_unmeasured(&entry.file),
            is_marked: listing.has_hidden_file(REPEATED, &entry.file),
        }
    };

    let mut found = Vec::new();
    let groups = GroupHistory::for_all_groups(listing, &*stock.storage, now);
    for places in groups
        .iter()
        .flat_map(GroupHistory::interchangeable_archive_lists)
    {
        let archives = places.iter().map(|at| &listing.archives[*at]);
        let good = Vec::from_iter(archives.filter(|it| it.status().is_good()));
        let attempts = Vec::from_iter(good.iter().map(|it| attempt(&it.entry)));
        for (nth, is_retry) in find_retries(&attempts).into_iter().enumerate() {
            if is_retry && !attempts[nth].is_marked {
                found.push(good[nth].entry.file.clone());
            }
        }
    }
    found
}
