//! The notes of `status` about the tenants that had already shrunk before a loss showed.
//!
//! With `--activate-every`, backups read the tenants that one accident has damaged on different days. The merge that
//! repairs the loss takes the last restore point with twice the objects, which has the first of them in their damaged
//! state. Nothing tells their loss from a deliberate deletion, so the commands that undo it are optional.
//!
//! The accident may also have damaged a linked collection that shows no loss, so its tenants are examined too. For those
//! that are not due yet, an optional command merges that collection as well. The commands bring back the targets of
//! references first.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::catalog::{Holdings, TenantHash, TenantsByArchive};
use crate::commands::status::context::StatusContext;
use crate::commands::status::finding::{Finding, format_rough_duration, join_first_few_names};
use crate::count::counted;
use crate::inventory::points::{AwaitedTenants, TenantRestore};
use crate::model::ReferenceGraph;
use crate::printed::{Flag, PrintedCommand, Verb};

impl StatusContext<'_> {
    /// The notes about the existing tenants that have shrunk during the onset of a loss, or whose counts are hidden.
    pub fn loss_onset_notes(&self) -> Vec<Finding> {
        let Some((overview, server)) = self.overview.zip(self.server) else {
            return Vec::new();
        };
        let stock = &overview.stock;
        let holdings = self.choice.holdings;

        let mut archived = self.unaccepted_losses_between_archives();
        archived.retain(|it| it.is_on_server && it.objects.unexplained > 0);
        let mut live = self.selected_collections_with_usable_archive();
        live.retain(|it| server.halvings.contains_key(it.name));
        let archived = archived.iter().map(|it| it.objects.before);
        let places = BTreeSet::from_iter(archived.chain(live.iter().map(|it| it.place)));
        if places.is_empty() {
            return Vec::new();
        }

        let references = self.known_references();
        let repaired = self.points_after_repair(&places, &references);
        let mut shrunk = TenantsByArchive::new();
        let mut grown = TenantsByArchive::new();
        let mut hidden = BTreeMap::new();
        let mut length = Duration::ZERO;
        let mut unread = BTreeSet::new();
        for place in &places | &repaired.values().copied().collect() {
            let entry = self.catalog_entry_at(place);
            let tenants = server.tenants.get(&entry.collection);
            let tenants = tenants.or(entry
                .alias_used_for_backup()
                .and_then(|it| server.tenants.get(it)));
            let Some((onset, tenants)) = holdings.onset_of_loss_after(place).zip(tenants) else {
                continue;
            };
            length = length.max(onset.length);

            let wanted = tenants.keys().map(|it| TenantHash::from_name(it));
            let lists = |at| stock.read_tenants_with_key(at);
            if places.contains(&place) {
                unread.extend(self.linked_archives_with_unread_tenants(place));
                // The search below reports an archive that cannot be read.
                let found = Holdings::unread_tenants_grown_during(&onset, wanted.clone(), &lists);
                grown.extend(found.unwrap_or_default());
            }
            match holdings.tenants_shrunk_during(&onset, wanted, &lists) {
                Ok(Some(found)) => {
                    for (at, tenants) in found {
                        shrunk.entry(at).or_default().extend(tenants);
                    }
                }
                // Counts that cannot be read now are reported as unknown, too.
                Ok(None) | Err(_) => drop(hidden.insert(entry.collection.as_str(), place)),
            }
        }

        let time = format_rough_duration(length);
        let note = |tenants, fact, condition| {
            let merges = self.onset_merges(tenants, &repaired, &references);
            self.optional_merges_note(tenants, &merges, fact, condition)
        };
        let had_shrunk = format!(
            "had already shrunk in the {time} before the loss, which its merge does not undo"
        );
        let have_grown = "may be part of the loss, and had more objects than its merge brings back";
        let notes = [
            note(&shrunk, had_shrunk.as_str(), "that was not intended"),
            note(&grown, have_grown, "they have lost objects too"),
            self.hidden_counts_note(&hidden, &time),
        ];
        let unread = unread.into_iter().map(|at| self.unread_tenants_note(at));
        notes
            .into_iter()
            .flatten()
            .chain(unread)
            .map(Finding::always_shown)
            .collect()
    }

    /// The note that the loss may include the collection of the archive at index `place`.
    fn unread_tenants_note(&self, place: usize) -> Finding {
        let name = self.collection_at(place);
        let message = format!(
            "the lost objects are linked with `{name}`, whose inactive tenants the last backup has not read"
        );
        let note = Finding::neutral_note("shrunk", message).with_collections(&[name]);
        if let Some(conflict) = self.conflict_of_merge(place, None) {
            return note.with_remedy(conflict.remedy());
        }

        let merge = self.merge_command_for_archive(place);
        let remedy = format!(
            "only if they have lost objects too, first run {}; this also undoes deliberate deletions in `{name}`",
            merge.commands
        );
        note.with_remedy(remedy).with_explanation(merge.explanation)
    }

    /// For each collection that is linked with a loss after one of the archives at `places`, the restore point whose
    /// objects it is taken to have after the merges: the merged one, or else its newest.
    fn points_after_repair<'a>(
        &'a self,
        places: &BTreeSet<usize>,
        references: &ReferenceGraph<&'a str>,
    ) -> BTreeMap<&'a str, usize> {
        let linked = references
            .groups(places.iter().map(|at| self.collection_at(*at)))
            .concat();
        let newest = linked
            .into_iter()
            .filter_map(|it| self.choice.collections.get(it)?.newest);
        let merged = places.iter().flat_map(|at| self.archives_of_merge(*at));
        newest
            .chain(merged)
            .map(|at| (self.collection_at(at), at))
            .collect()
    }

    /// The merges that bring back the `shrunk` tenants, in the order in which they must run. Where the same tenant of a
    /// referred collection has not shrunk yet in its `repaired` restore point, it comes from there. Collections that need
    /// each other share a merge if their archives are from one run.
    fn onset_merges<'a>(
        &'a self,
        shrunk: &TenantsByArchive,
        repaired: &BTreeMap<&str, usize>,
        references: &ReferenceGraph<&'a str>,
    ) -> Vec<Vec<TenantRestore>> {
        let needed_by = |at: usize| references.needs(&[self.collection_at(at)]);
        let mut all = shrunk.clone();
        for (place, tenants) in shrunk {
            for &point in needed_by(*place)
                .iter()
                .filter_map(|it| repaired.get(it.collection))
            {
                let own = Vec::from_iter(
                    shrunk
                        .iter()
                        .filter(|(at, _)| self.collection_at(**at) == self.collection_at(point)),
                );
                let others = tenants
                    .iter()
                    .filter(|it| own.iter().all(|own| !own.1.contains(it)));
                all.entry(point).or_default().extend(others);
            }
        }
        let mut merges: BTreeMap<_, Vec<AwaitedTenants>> = BTreeMap::new();
        for (place, tenants) in all {
            let run = self.choice.holdings.timeline.run_that_made_archive(place);
            // A collection needs more others than any that it refers to, unless that one needs it in turn.
            let turn = (needed_by(place).len(), run.ok_or(place));
            merges.entry(turn).or_default().push(AwaitedTenants {
                place,
                address: self.address.to_owned(),
                tenants,
            });
        }
        let planned = merges.values().filter_map(|together| {
            let mut restores = self.overview?.stock.plan_awaited_tenant_restores(together);
            restores.retain(|it| !it.tenants.is_empty());
            Some(restores)
        });
        planned.collect()
    }

    /// The note that states a `fact` about the `shrunk` tenants, and offers the `restores` that bring their objects back
    /// under a `condition`.
    fn optional_merges_note(
        &self,
        shrunk: &TenantsByArchive,
        restores: &[Vec<TenantRestore>],
        fact: &str,
        condition: &str,
    ) -> Option<Finding> {
        let all = BTreeSet::from_iter(shrunk.values().flatten()).len();
        let entries = shrunk.keys().map(|at| self.catalog_entry_at(*at));
        let collections = BTreeSet::from_iter(entries.map(|it| it.collection.as_str()));
        let collections = Vec::from_iter(collections);
        collections.first()?;
        let merged = restores.iter().flatten().map(|it| it.collection.as_str());
        let flags = self.flags_for_onset_merge(&Vec::from_iter(merged), Some(Flag::ForceSchema));
        let commands = restores
            .iter()
            .flat_map(|it| TenantRestore::printed_commands(it, &flags));
        let commands = Vec::from_iter(commands.map(|(_, command)| command)).join(" and ");
        let names = restores.iter().flatten().flat_map(|it| &it.tenants);
        let names = BTreeSet::from_iter(names.map(String::as_str));
        let message = format!(
            "{} of {} {fact}: {}",
            counted(all as u64, "tenant"),
            join_first_few_names(&collections),
            join_first_few_names(&Vec::from_iter(names))
        );
        let remedy = format!(
            "only if {condition}, first run {commands}; this also undoes deliberate deletions in these tenants"
        );
        let note = Finding::neutral_note("shrunk", message).with_remedy(remedy);
        let explanation = self.explain_forced_schema_of_tenants(restores.iter().flatten());
        Some(
            note.with_explanation(Some(explanation))
                .with_collections(&collections),
        )
    }

    /// The note that the archives of some collections do not show which tenants have shrunk. `hidden` has the index of
    /// such an archive for each collection.
    fn hidden_counts_note(&self, hidden: &BTreeMap<&str, usize>, time: &str) -> Option<Finding> {
        let collections = &Vec::from_iter(hidden.keys().copied());
        collections.first()?;
        let message = format!(
            "it is unknown whether tenants of {} had already shrunk in the {time} before the loss, because the archives hide their counts",
            join_first_few_names(collections)
        );
        let force = self.force_schema_flag(hidden.values().copied());
        let restore = PrintedCommand::new(Verb::Restore)
            .operands(collections)
            .with(self.request.remedy_flags.from.clone())
            .with([Flag::Open("at", "TIME"), Flag::Open("tenant", "NAME")])
            .with(self.flags_for_onset_merge(collections, force));
        let remedy = format!(
            "if a tenant still lacks objects after the merge, add them from another backup with `{restore}` \
             and the key of the archives, before you accept the loss"
        );
        let note = Finding::neutral_note("shrunk", message).with_remedy(remedy);
        let explanation = self.explain_forced_schema(hidden.values().copied());
        Some(
            note.with_explanation(Some(explanation))
                .with_collections(collections),
        )
    }

    /// The flags of a merge into these `collections` whose result does not depend on the order of such merges.
    fn flags_for_onset_merge(&self, collections: &[&str], force: Option<Flag>) -> Vec<Flag> {
        let mut flags = vec![Flag::Merge, Flag::on_conflict("newer")];
        flags.extend(force);
        flags.push(Flag::Verify);
        flags.extend(
            self.recovery
                .revectorize_flag_if_needed(collections.iter().copied()),
        );
        flags
    }
}
