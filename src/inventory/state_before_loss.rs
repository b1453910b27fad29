//! Builds the one command with which `col restore --all` gets past a backup of a broken server.
//!
//! Such a backup causes several errors, and `--use-archive` settles only one of them at a time. `--at` settles all. But
//! the same run restores the other collections from their last archives, so the command must keep those archives.

use std::collections::BTreeMap;

use crate::catalog::{self, Choice, Obstacle};
use crate::inventory::chooser::Chooser;
use crate::inventory::loss::has_size_again;
use crate::printed::{Flag, PrintedCommand};

impl Chooser<'_> {
    /// The running command with the `--at` that gives each collection with an unaccepted loss its last archive before
    /// that loss. `None` if no single time does so, as after losses on different days, and if only one collection has
    /// shrunk.
    pub(super) fn command_for_state_before_losses(
        &self,
        choice: &Choice<'_>,
    ) -> Option<PrintedCommand> {
        if self.until.is_some() || !self.replacements.is_empty() {
            return None;
        }
        let holdings = self.holdings;

        let mut lost = BTreeMap::new();
        let mut others = BTreeMap::new();
        let mut has_deletion = false;
        for (_, chosen) in choice.selected_collections(&self.selector) {
            let name = chosen.collection;
            match choice.obstacle_to_restore(chosen) {
                Some(Obstacle::Shrunk { intact, chosen }) => {
                    if has_size_again(holdings, intact, chosen) {
                        return None;
                    }
                    lost.insert(name, intact);
                }
                Some(Obstacle::Deleted(_)) => {
                    has_deletion = true;
                    lost.insert(name, chosen.archive?);
                }
                Some(_) => return None,
                None if chosen.is_included_in_restore() => {
                    others.extend(chosen.archive.map(|at| (name, at)));
                }
                None => {}
            }
        }
        if !has_deletion && lost.len() < 2 {
            return None;
        }

        let times = lost
            .values()
            .map(|at| holdings.time_that_selects_archive(*at));
        let time = times.max()??;
        let then = holdings.snapshot_at_earlier_time(time);
        let earlier = catalog::choose_archives_to_restore(&then, choice.server);

        let mut flags = vec![Flag::Repeated("at".to_owned(), time.to_string())];
        for (_, chosen) in earlier.selected_collections(&self.selector) {
            if earlier.obstacle_to_restore(chosen).is_some() {
                return None;
            }
            let Some(place) = chosen.archive else {
                continue;
            };
            if !chosen.is_included_in_restore() {
                continue;
            }
            let is_taken =
                |at: usize| holdings.entry_of_archive(at) == then.entry_of_archive(place);
            if let Some(before) = lost.remove(chosen.collection) {
                if !is_taken(before) {
                    return None;
                }
            } else {
                let last = others.remove(chosen.collection)?;
                flags
                    .extend((!is_taken(last)).then(|| Flag::use_archive(&self.archive_path(last))));
            }
        }
        (lost.is_empty() && others.is_empty()).then(|| PrintedCommand::same().with(flags))
    }
}
