//! What a restore of everything has left to the operator. A later backup does not decide it.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::finding::{Finding, few};
use super::scene::Scene;
use crate::catalog::Absence;
use crate::commands::inventory::accept_command;
use crate::storage::Storage;

impl Scene<'_> {
    /// Leaves out the collections that have a problem among the `others` already.
    pub fn undecided(&self, others: &[Finding]) -> Vec<Finding> {
        let Some(storage) = self.overview.map(|it| &*it.stock.storage) else {
            return Vec::new();
        };
        let problems = others.iter().filter(|it| it.is_problem);
        let told = problems
            .flat_map(|it| &it.collections)
            .filter_map(|it| self.choice.named(it));
        let told = BTreeSet::from_iter(told.map(|it| it.collection));
        let (mut findings, mut gone) = (Vec::new(), Vec::new());
        for chosen in self.restored() {
            let name = chosen.collection;
            let is_replaced = matches!(chosen.absence, Some(Absence::Replaced { .. }));
            if told.contains(name) || self.is_unfinished(name) || is_replaced {
                continue;
            }
            let held = self.past.held.get(name);
            match (
                held.and_then(|time| self.held_archive(name, *time)),
                self.server,
            ) {
                (Some(place), Some(server)) if server.has(name) => {
                    findings.extend(self.created_again(place, storage))
                }
                (Some(place), Some(_)) if chosen.newest == Some(place) => {
                    gone.push(self.entry(place))
                }
                _ => {}
            }
        }
        if !gone.is_empty() {
            let names = Vec::from_iter(gone.iter().map(|it| it.collection.as_str()));
            let message = format!(
                "held back by a restore of everything, and not on the server: {}",
                few(&names)
            );
            let (restore, accept) = (
                self.recovery.of_names(&names),
                accept_command(storage, gone),
            );
            let remedy = format!("{restore}; or, if the loss is intended, `{accept}`");
            findings.push(Finding::problem("shrunk", message, remedy).about(&names));
        }
        findings
    }

    /// The last archive from before the restore that started at this time, unless its loss is accepted.
    fn held_archive(&self, name: &str, time: Timestamp) -> Option<usize> {
        let archives = &self.choice.holdings.archives;
        let mut own = self.choice.collections.get(name)?.archives.iter().copied();
        let last = own.rfind(|at| archives[*at].is_usable() && archives[*at].finished <= time)?;
        (!archives[last].is_accepted).then_some(last)
    }

    /// The problem if the server seems to have another collection of this name than the archived one.
    fn created_again(&self, place: usize, storage: &dyn Storage) -> Option<Finding> {
        let (archives, entry) = (&self.choice.holdings.archives, self.entry(place));
        let (name, traits) = (entry.collection.as_str(), &archives[place].traits);
        let last = &archives[self.choice.collections.get(name)?.newest?];
        let count = self
            .server?
            .counts
            .get(name)
            .and_then(|it| *it.as_ref().ok()?);
        let is_other = if last.entry == *entry {
            count.is_some_and(|it| it < entry.object_count)
        } else {
            !traits.is_empty() && !last.traits.iter().any(|it| traits.contains(it))
        };
        is_other.then(|| {
            let message = format!("a restore of everything has held `{name}` back, and no job has restored `{}` since", entry.file);
            let (merge, accept) = (self.merge_of(place), accept_command(storage, [entry]));
            let remedy = format!("{merge} adds the archived objects; or, to do without them, run `{accept}`");
            Finding::problem("shrunk", message, remedy).about(&[name])
        })
    }
}
