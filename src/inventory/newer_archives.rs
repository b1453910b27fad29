//! Tells the user when the archive that is taken for a collection is not its newest one.
//!
//! A newer archive may be missing, damaged or incomplete, or hold only a part of the collection; the user is told so.
//! One that may be intact, and that only this process cannot read, is an error. `catalog/choice` decides which archive
//! is taken, and `stand_ins.rs` describes the cases that change the result of a command.

use crate::catalog::{Choice, CollectionChoice, Condition, Entry, Holdings, LossCause};
use crate::error::{Error, Result};
use crate::inventory::stand_ins::OlderCopy;
use crate::inventory::stock::DestinationContents;

impl OlderCopy {
    /// The warning that the newer archive is missing; `None` if it is at the destination, and so has its own warning.
    pub(super) fn missing_archive_warning(&self) -> Option<String> {
        let file = &self.taken.file;
        (self.cause == LossCause::Missing)
            .then(|| format!("`{file}` is used, because the newer {self}"))
    }
}

impl DestinationContents {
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
