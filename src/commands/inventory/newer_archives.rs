//! Tells the user when the archive that is taken for a collection is not its newest one.
//!
//! A newer archive may be missing, damaged or incomplete, or hold only a part of the collection; that causes a warning.
//! One that may be intact, and that only this process cannot read, is an error. `catalog/choice` decides which archive
//! is taken.

use jiff::Timestamp;
use serde_json::Value;

use crate::catalog::{self, Choice, CollectionChoice, Condition, Entry, Holdings, REPORT};
use crate::commands::inventory::archived::{archive_name_timestamp, timestamp_in_archive_name};
use crate::commands::inventory::stock::DestinationContents;
use crate::error::{Error, Result};
use crate::storage::small_file;

/// An older copy that a restore takes unasked, because the last one is damaged or missing.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct OlderCopy {
    /// What it is a copy of, such as "tenant `north`".
    pub subject: String,
    /// A phrase that names the last copy, and says what has become of it.
    pub why: String,
    /// The flag with which the user chooses the older copy.
    pub choice: Option<String>,
}

impl DestinationContents {
    /// Describes the archive at index `taken` if it stands in for a lost one from before the time `until`.
    pub(super) fn older_copy(
        &self,
        choice: &Choice<'_>,
        taken: usize,
        until: Option<Timestamp>,
    ) -> Option<OlderCopy> {
        let entry = choice.holdings.entry_of_archive(taken);
        let chosen = choice.collections.get(entry.collection.as_str())?;
        Some(OlderCopy {
            why: self.lost_archive_after(choice, chosen, taken, until)?,
            subject: format!("`{}`", entry.collection),
            choice: Some(format!("--use-archive {}", entry.file)),
        })
    }

    /// The warning for an archive that is `taken` because a newer one is not at the destination.
    pub(super) fn missing_newer_archive_warning(
        &self,
        choice: &Choice<'_>,
        chosen: &CollectionChoice<'_>,
        taken: usize,
    ) -> Option<String> {
        let missing = self.missing_newer_archive(choice, chosen)?;
        let file = &choice.holdings.entry_of_archive(taken).file;
        Some(format!(
            "`{file}` is used, because the newer `{missing}` is missing"
        ))
    }

    /// The name of an archive that is known to be newer than the newest usable one, and is not at the destination.
    fn missing_newer_archive<'a>(
        &'a self,
        choice: &Choice<'a>,
        chosen: &CollectionChoice<'_>,
    ) -> Option<&'a str> {
        let recorded = choice
            .newer_archive_recorded_but_missing(chosen)
            .filter(|it| !self.listing.names.contains_key(*it));
        recorded.or_else(|| {
            self.later_missing_archive_name(choice.holdings.entry_of_archive(chosen.newest?), None)
        })
    }

    /// Returns a phrase that says which later archive is damaged or missing, if the newest usable archive of a
    /// collection was made with `--activate-every`. Such backups promise to recover all that the last backup has seen,
    /// so a restore of the older archive is incomplete.
    pub fn describe_lost_later_archive(
        &self,
        choice: &Choice<'_>,
        chosen: &CollectionChoice<'_>,
    ) -> Option<String> {
        let archives = &choice.holdings.archives;
        archives[chosen.newest?]
            .summary
            .as_ref()?
            .backup
            .activate_every?;
        self.lost_archive_after(choice, chosen, chosen.newest?, None)
    }

    /// A phrase that names a damaged or missing archive between the one at index `taken` and the time `until`.
    fn lost_archive_after(
        &self,
        choice: &Choice<'_>,
        chosen: &CollectionChoice<'_>,
        taken: usize,
        until: Option<Timestamp>,
    ) -> Option<String> {
        let archives = &choice.holdings.archives;
        let newer = choice.newer_archives_passed_over(chosen, Some(taken));
        for archive in newer
            .iter()
            .map(|at| &archives[*at])
            .filter(|it| it.is_unfiltered_backup())
        {
            let file = &archive.entry.file;
            if matches!(
                archive.condition,
                Condition::Damaged | Condition::Unreadable
            ) {
                return Some(format!("`{file}` is damaged"));
            }
            if self.listing.lacks_base(file) {
                return Some(format!("`{file}` has lost its base"));
            }
        }
        let missing = match until {
            // The record of an earlier run also names the archives that a prune has deleted.
            Some(_) => self.later_missing_archive_name(&archives[taken].entry, until),
            None => self.missing_newer_archive(choice, chosen),
        };
        Some(format!("`{}` is missing", missing?))
    }

    /// The name of the last archive between `entry` and the time `until` of which only the report is left. A backup of one
    /// collection leaves no other trace.
    fn later_missing_archive_name(&self, entry: &Entry, until: Option<Timestamp>) -> Option<&str> {
        let end = until.map(archive_name_timestamp);
        let is_pruned = |file: &str| {
            let names = self.listing.names.keys().map(String::as_str);
            catalog::leftovers(names).iter().any(|it| it == file)
        };
        let own = timestamp_in_archive_name(&entry.file, &entry.collection)?;
        let (_, file) = self
            .report_only_archives(&entry.collection)
            .filter_map(|it| Some((timestamp_in_archive_name(it, &entry.collection)?, it)))
            .filter(|&(stamp, file)| {
                end.as_deref()
                    .is_none_or(|end| stamp < end && !is_pruned(file))
            })
            .filter(|&(stamp, file)| stamp > own && self.may_be_of_same_server(file, entry))
            .max()?;
        Some(file)
    }

    /// True unless the report of the missing archive `file` shows another server than that of `entry`. An encrypted report
    /// shows none, and a needless warning is better than a restore that passes over a lost archive.
    fn may_be_of_same_server(&self, file: &str, entry: &Entry) -> bool {
        let address = |file: &str| {
            let report =
                small_file::read_json_if_valid::<Value>(&*self.storage, &REPORT.name(file))
                    .ok()??;
            Some(report.get("address")?.as_str()?.to_owned())
        };
        let mut entries = self.holdings.archives.iter().map(|it| &it.entry);
        let is_shared =
            entries.any(|it| it.collection == entry.collection && it.cluster != entry.cluster);
        !is_shared
            || self.holdings.servers().len() == 1
            || address(file)
                .zip(address(&entry.file))
                .is_none_or(|(lost, own)| lost == own)
    }

    /// Fails if using the archive at index `taken` would pass over a newer archive that may be intact, because only
    /// this process cannot read that archive.
    pub(super) fn refuse_unreadable_newer_archive(
        &self,
        choice: &Choice<'_>,
        chosen: &CollectionChoice<'_>,
        taken: usize,
    ) -> Result<()> {
        let holdings = choice.holdings;
        let mut newer = choice
            .newer_archives_passed_over(chosen, Some(taken))
            .into_iter();
        let refused = newer.find(|at| holdings.archives[*at].condition == Condition::Refused);
        let Some(error) =
            refused.and_then(|at| self.error_from_opening_archive(holdings.entry_of_archive(at)))
        else {
            return Ok(());
        };
        let Entry { file, id, .. } = holdings.entry_of_archive(taken);
        let older = format!(
            "to use the older `{file}`, name its id {id}, or pass --use-archive {id} with --latest or --all"
        );
        let hints: Vec<&str> = error.hint().into_iter().chain([older.as_str()]).collect();
        Err(Error::new(error.kind(), error.message()).with_hint(hints.join("; ")))
    }
}

/// Returns the warnings for a restore that uses the archive at index `taken` although a newer archive exists, of the
/// whole collection or of a part. Newer archives of another collection behind the same alias cause no warning if
/// `is_restored` is true for that collection.
pub(super) fn skipped_newer_archive_warnings(
    choice: &Choice<'_>,
    chosen: &CollectionChoice<'_>,
    taken: usize,
    is_restored: impl Fn(&str) -> bool,
) -> Vec<String> {
    let holdings = choice.holdings;
    let mut all = choice.newer_archives_passed_over(chosen, Some(taken));
    all.retain(|at| {
        let collection = &holdings.entry_of_archive(*at).collection;
        collection == chosen.collection || !is_restored(collection)
    });
    let (whole, parts): (Vec<usize>, Vec<usize>) = all
        .iter()
        .partition(|at| holdings.archives[**at].is_unfiltered_backup());
    let is_sound = |at: &&usize| {
        holdings.archives[**at].is_usable_for_restore()
            && !holdings.timeline.is_dated_in_future(**at)
    };
    let named = [whole.iter().find(is_sound).or(whole.first()), parts.first()];
    named
        .into_iter()
        .flatten()
        .map(|at| skipped_newer_archive_message(holdings, taken, *at))
        .collect()
}

fn skipped_newer_archive_message(holdings: &Holdings, taken: usize, place: usize) -> String {
    let file = &holdings.entry_of_archive(taken).file;
    let newer = &holdings.archives[place];
    let why = match (newer.condition, newer.entry.job_still_filling_collection()) {
        (Condition::Damaged | Condition::Unreadable, _) => "is damaged".to_owned(),
        (Condition::Refused, _) => "cannot be read".to_owned(),
        (_, Some(job)) => format!("was made while job {job} was still filling the collection"),
        (Condition::Incomplete, _) => "is incomplete".to_owned(),
        _ if holdings.timeline.is_dated_in_future(place) => {
            "is dated in the future; a clock is wrong".to_owned()
        }
        _ if !newer.is_unfiltered_backup() => {
            format!("holds only a part: {}", newer.entry.selection)
        }
        _ => {
            return format!("`{file}` is used, although `{}` is newer", newer.entry.file);
        }
    };
    let mut message = format!(
        "`{file}` is used, because the newer `{}` {why}",
        newer.entry.file
    );
    if matches!(newer.condition, Condition::Damaged | Condition::Unreadable) {
        let size = holdings.point_size(taken);
        // The size of an unreadable archive is not known.
        if size.exact() == Some(0) || holdings.point_size(place).halving(&size).is_some() {
            message += &format!(
                "; the older archive holds only {size}, and `backups ls` lists the others"
            );
        }
    }
    message
}
