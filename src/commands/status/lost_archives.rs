//! The findings of `status` about collections whose newest archive is damaged, missing or incomplete, or may be another cluster's.
//!
//! A restore of such a collection brings back an older state, so every remedy that restores it says so.

use super::context::StatusContext;
use super::finding::{Finding, join_first_few_names};
use crate::catalog::{Absence, CollectionChoice, LossCause};
use crate::inventory::{OlderCopy, format_to_minute};
use crate::printed::{Flag, PrintedCommand, Verb};

/// The words by which a remedy is known to have a command that restores archives.
const RESTORE_COMMAND: &str = "col restore";

/// A collection whose newest archive is lost, with the archive that a restore takes instead.
pub(super) struct LostNewest<'a> {
    chosen: &'a CollectionChoice<'a>,
    older: OlderCopy,
}

impl LostNewest<'_> {
    fn is_named_in(&self, finding: &Finding) -> bool {
        let mut names = self.older.taken.collection_and_alias();
        names.any(|name| finding.collections.iter().any(|it| it == name))
    }
}

impl<'a> StatusContext<'a> {
    /// The checked collections whose newest archive is lost.
    pub(super) fn lost_newest_archives(&self) -> Vec<LostNewest<'a>> {
        let find = |chosen: &'a CollectionChoice<'a>| {
            let stock = &self.overview?.stock;
            let older = stock.older_copy(self.choice, chosen, chosen.newest?, None)?;
            Some(LostNewest { chosen, older })
        };
        let all = self.collections_to_check_for_restore().into_iter();
        all.filter_map(find).collect()
    }

    /// The finding about a `lost` archive. It is only a note if the collection is gone since, because no backup could
    /// end that alarm. `has_losses` is true if the server lacks data, which a backup must not save.
    pub(super) fn lost_archive_finding(&self, lost: &LostNewest<'_>, has_losses: bool) -> Finding {
        let LostNewest { chosen, older } = lost;
        let name = chosen.collection;
        let message = format!(
            "a restore of `{name}` will exit with 3, because the later {older}; it restores the older state of {}",
            format_to_minute(older.taken.timestamp)
        );
        if older.is_deleted_since || matches!(chosen.absence, Some(Absence::Replaced { .. })) {
            return Finding::neutral_note("backups", message).with_collections(&[name]);
        }

        let step = if has_losses {
            "make a backup once the losses are solved".to_owned()
        } else {
            self.step_that_ends_alarm(lost)
        };
        let copy = match older.cause {
            LossCause::Incomplete => "",
            _ => "put an intact copy of that archive back, or ",
        };
        let remedy = format!("{copy}{step}; until then, a restore brings back an older state");
        Finding::problem("backups", message, remedy).with_collections(&[name])
    }

    /// The advice to make the backup that follows the `lost` one, or to give up a collection that no backup selects.
    fn step_that_ends_alarm(&self, lost: &LostNewest<'_>) -> String {
        let entry = &lost.older.taken;
        let name = entry.alias_used_for_backup().unwrap_or(&entry.collection);
        let newest = lost
            .chosen
            .newest
            .map(|at| &self.choice.holdings.archives[at]);
        let summary = newest.and_then(|it| it.summary.as_ref());
        if entry
            .collection_and_alias()
            .any(|it| self.request.selector.selects(it))
        {
            return match summary.and_then(|it| it.backup.activate_every) {
                Some(_) => format!("run {}", self.due_tenants_backup_command()),
                None => format!("run `{}`", self.suggested_backup_command()),
            };
        }
        if self
            .server
            .is_none_or(|it| it.has_collection_or_alias(name))
        {
            return format!("run `{}`", self.suggested_backup_command_for(&[name]));
        }
        let retire = PrintedCommand::of(Verb::Prune, name)
            .with([Flag::Retire])
            .with(self.request.remedy_flags.from.clone());
        format!("delete the archives with `{retire}` if the collection was deleted on purpose")
    }

    /// The notes about collections whose two newest archives come from different clusters with the same name.
    pub(super) fn shared_name_notes(&self) -> Vec<Finding> {
        let note = |chosen: &CollectionChoice<'_>| {
            let file = &self.catalog_entry_at(chosen.archive?).file;
            let shared = self
                .overview?
                .stock
                .shared_name(self.choice, chosen, file)?;
            let name = chosen.collection;
            let message = format!("a restore of `{name}` will exit with 3, because {shared}");
            let note = Finding::neutral_note("backups", message).with_collections(&[name]);
            (shared.is_in_doubt && chosen.is_included_in_restore()).then_some(note)
        };
        let all = self.collections_to_check_for_restore().into_iter();
        all.filter_map(note).collect()
    }
}

/// Adds to each remedy that restores a collection with a `lost` archive that it restores an older state.
pub(super) fn mention_older_state(findings: &mut [Finding], lost: &[LostNewest<'_>]) {
    for finding in findings {
        let named = lost.iter().filter(|it| it.is_named_in(finding));
        let names = Vec::from_iter(named.map(|it| it.chosen.collection));
        if let Some(remedy) = &mut finding.remedy
            && remedy.contains(RESTORE_COMMAND)
            && !names.is_empty()
        {
            *remedy += &format!(
                "; this restores an older state of {}, because the newest archive is lost or incomplete",
                join_first_few_names(&names)
            );
        }
    }
}
