//! Reports the collections that `col restore --all` has held back, and about which the operator has not decided yet.
//!
//! That restore holds a collection back, which means that it does not restore it, if for example the collection has
//! shrunk or already exists on the server. The operator then either restores it or accepts the loss. A later backup
//! does not count as a decision. Only the state directory of the machine that ran the restore knows these collections.

use std::collections::BTreeSet;

use super::context::StatusContext;
use super::finding::{Finding, join_first_few_names};
use super::job_history::JobStart;
use crate::catalog::Absence;
use crate::inventory::accept_loss_command;
use crate::storage::Storage;

impl StatusContext<'_> {
    /// The problems about collections that an earlier `col restore --all` did not restore, and which nobody has
    /// restored or given up since. Collections that already have a problem among `others` are left out.
    pub fn problems_for_unrestored_collections(&self, others: &[Finding]) -> Vec<Finding> {
        let Some(storage) = self.overview.map(|it| &*it.stock.storage) else {
            return Vec::new();
        };
        let problems = others.iter().filter(|it| it.is_problem);
        let reported = problems
            .flat_map(|it| &it.collections)
            .filter_map(|it| self.choice.collection_by_name_or_alias(it));
        let reported = BTreeSet::from_iter(reported.map(|it| it.collection));

        let mut findings = Vec::new();
        let mut gone = Vec::new();
        for chosen in self.collections_to_check_for_restore() {
            let name = chosen.collection;
            let is_replaced = matches!(chosen.absence, Some(Absence::Replaced { .. }));
            if reported.contains(name) || self.is_unfinished_job_target(name) || is_replaced {
                continue;
            }
            let held = self.history.held_back.get(name);
            match (
                held.and_then(|start| self.last_archive_before_restore(name, *start)),
                self.server,
            ) {
                (Some(place), Some(server)) if server.has_collection_or_alias(name) => {
                    findings.extend(self.recreated_without_objects_problem(place, storage))
                }
                (Some(place), Some(_)) if chosen.newest == Some(place) => {
                    gone.push(self.catalog_entry_at(place))
                }
                _ => {}
            }
        }

        if !gone.is_empty() {
            let names = Vec::from_iter(gone.iter().map(|it| it.collection.as_str()));
            let message = format!(
                "held back by a restore of everything, and not on the server: {}",
                join_first_few_names(&names)
            );
            let restore = self.recovery.suggested_restore_command_for(&names);
            let accept = accept_loss_command(storage, gone);
            let remedy = format!("{restore}; or, if the loss is intended, `{accept}`");
            findings.push(Finding::problem("shrunk", message, remedy).with_collections(&names));
        }
        findings
    }

    /// The index of the last usable archive of the collection `name` that was finished before the start of the
    /// restore that held the collection back. `None` if there is none, or if the user has accepted the loss of its
    /// objects.
    fn last_archive_before_restore(&self, name: &str, restore: JobStart) -> Option<usize> {
        let archives = &self.choice.holdings.archives;
        let mut own = self.choice.collections.get(name)?.archives.iter().copied();
        let last = own.rfind(|at| {
            let archive = &archives[*at];
            archive.is_usable_for_restore()
                && archive.finished <= restore.second
                && !self
                    .history
                    .backup_started_after_restore(&archive.entry, restore)
        })?;
        (!archives[last].is_accepted).then_some(last)
    }

    /// The problem, if there is one, that a collection which a restore has held back seems to have been created again
    /// without its archived objects. `place` is the index of the archive that was held back. The signs are fewer
    /// objects on the server, or a newer archive whose source has another identity.
    fn recreated_without_objects_problem(
        &self,
        place: usize,
        storage: &dyn Storage,
    ) -> Option<Finding> {
        let archives = &self.choice.holdings.archives;
        let entry = self.catalog_entry_at(place);
        let name = entry.collection.as_str();
        let traits = &archives[place].traits;
        let last = &archives[self.choice.collections.get(name)?.newest?];
        let count = self.server?.object_count(name);
        let is_other = if last.entry == *entry {
            count.is_some_and(|it| it < entry.object_count)
        } else {
            !traits.is_empty() && !last.traits.iter().any(|it| traits.contains(it))
        };
        is_other.then(|| {
            let message = format!(
                "a restore of everything has held `{name}` back, and no job has restored `{}` \
                 since",
                entry.file
            );
            let merge = match self.merge_for_loss(place) {
                Ok(merge) => merge,
                Err(conflict) => return conflict.problem(message, &[name]),
            };
            let accept = accept_loss_command(storage, [entry]);
            let remedy = format!(
                "{} adds the archived objects; or, to do without them, run `{accept}`",
                merge.commands
            );
            Finding::problem("shrunk", message, remedy)
                .with_explanation(merge.explanation)
                .with_collections(&[name])
        })
    }
}
