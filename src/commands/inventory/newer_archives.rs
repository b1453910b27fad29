//! Tells the user when the archive that is taken for a collection is not its newest one.
//!
//! A newer archive may be missing, damaged or incomplete, or hold only a part of the collection; that causes a warning.
//! One that may be intact, and that only this process cannot read, is an error. `catalog/choice` decides which archive
//! is taken.

use crate::catalog::{Choice, CollectionChoice, Condition, Entry, Holdings};
use crate::commands::inventory::archived::timestamp_in_archive_name;
use crate::commands::inventory::stock::DestinationContents;
use crate::error::{Error, Result};

impl DestinationContents {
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
            self.later_missing_archive_name(choice.holdings.entry_of_archive(chosen.newest?))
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
        let newer = choice
            .newer_archives_passed_over(chosen, chosen.newest)
            .into_iter();
        let damaged = newer.map(|at| &archives[at]).find(|it| {
            matches!(it.condition, Condition::Damaged | Condition::Unreadable)
                && it.is_unfiltered_backup()
        });
        let damaged = damaged.map(|it| format!("`{}` is damaged", it.entry.file));
        damaged.or_else(|| {
            Some(format!(
                "`{}` is missing",
                self.missing_newer_archive(choice, chosen)?
            ))
        })
    }

    /// The name of the last archive after `entry` of which only the report is left. A backup of one collection leaves
    /// no other trace.
    fn later_missing_archive_name(&self, entry: &Entry) -> Option<&str> {
        let own = timestamp_in_archive_name(&entry.file, &entry.collection)?;
        let (stamp, file) = self
            .report_only_archives(&entry.collection)
            .filter_map(|it| Some((timestamp_in_archive_name(it, &entry.collection)?, it)))
            .max()?;
        // A report does not show its server, so it counts only if the destination has archives of a single one.
        (stamp > own && self.holdings.servers().len() == 1).then_some(file)
    }

    /// Fails if using the archive at index `taken` would pass over a newer archive that may be intact, because only
    /// this process cannot read that archive.
    pub(super) fn refuse_unreadable_newer_archive(
        &self,
        choice: &Choice<'_>,
        chosen: &CollectionChoice<'_>,
        taken: usize,
    ) -> Result<()> {
        let (holdings, mut newer) = (
            choice.holdings,
            choice
                .newer_archives_passed_over(chosen, Some(taken))
                .into_iter(),
        );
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
    let (holdings, mut all) = (
        choice.holdings,
        choice.newer_archives_passed_over(chosen, Some(taken)),
    );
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
    let (file, newer) = (
        &holdings.entry_of_archive(taken).file,
        &holdings.archives[place],
    );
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
    format!(
        "`{file}` is used, because the newer `{}` {why}",
        newer.entry.file
    )
}
