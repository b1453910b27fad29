//! The notes of `status` about the tenants that had already shrunk before a loss showed.
//!
//! With `--activate-every`, backups read the tenants that one accident has damaged on different days. The merge that
//! repairs the loss takes the last restore point with twice the objects, which has the first of them in their damaged
//! state. Nothing tells their loss from a deliberate deletion, so the commands that undo it are optional.
//!
//! The accident may also have damaged a referred collection whose tenants are not due yet. The merge then cannot write
//! its references, so an optional command takes that collection too.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::catalog::TenantHash;
use crate::commands::inventory::points::{AwaitedTenants, TenantRestore};
use crate::commands::status::context::StatusContext;
use crate::commands::status::finding::{Finding, format_rough_duration, join_first_few_names};
use crate::count::counted;
use crate::printed::{Flag, PrintedCommand, Verb};

impl StatusContext<'_> {
    /// The notes about the existing tenants that have shrunk during the onset of a loss, or whose counts are hidden.
    pub fn loss_onset_notes(&self) -> Vec<Finding> {
        let Some((overview, server)) = self.overview.zip(self.server) else {
            return Vec::new();
        };
        let (stock, holdings) = (&overview.stock, self.choice.holdings);
        let mut archived = self.unaccepted_losses_between_archives();
        archived.retain(|it| it.is_on_server && it.objects.unexplained > 0);
        let mut live = self.selected_collections_with_usable_archive();
        live.retain(|it| server.halvings.contains_key(it.name));
        let archived = archived.iter().map(|it| it.objects.before);
        let places = BTreeSet::from_iter(archived.chain(live.iter().map(|it| it.place)));
        let mut shrunk: BTreeMap<usize, BTreeSet<TenantHash>> = BTreeMap::new();
        let (mut hidden, mut length) = (BTreeSet::new(), Duration::ZERO);
        let mut unread = BTreeSet::new();
        for place in places {
            let entry = self.catalog_entry_at(place);
            let tenants = server.tenants.get(&entry.collection);
            let tenants = tenants.or(entry
                .alias_used_for_backup()
                .and_then(|it| server.tenants.get(it)));
            let Some((onset, tenants)) = holdings.onset_of_loss_after(place).zip(tenants) else {
                continue;
            };
            length = length.max(onset.length);
            unread.extend(self.referred_archives_with_unread_tenants(place));
            let wanted = tenants.keys().map(|it| TenantHash::from_name(it));
            match holdings
                .tenants_shrunk_during(&onset, wanted, &|at| stock.read_tenants_with_key(at))
            {
                Ok(Some(found)) => {
                    for (at, tenants) in found {
                        shrunk.entry(at).or_default().extend(tenants);
                    }
                }
                // Counts that cannot be read now are reported as unknown, too.
                Ok(None) | Err(_) => drop(hidden.insert(entry.collection.as_str())),
            }
        }
        let time = format_rough_duration(length);
        let notes = [
            self.shrunken_tenants_note(shrunk, &time),
            self.hidden_counts_note(&Vec::from_iter(hidden), &time),
        ];
        let shown = |note: Finding| Finding {
            is_always_shown: true,
            ..note
        };
        let unread = unread.into_iter().map(|at| self.unread_tenants_note(at));
        notes
            .into_iter()
            .flatten()
            .chain(unread)
            .map(shown)
            .collect()
    }

    /// The note that the loss may include the collection of the archive at index `place`.
    fn unread_tenants_note(&self, place: usize) -> Finding {
        let name = self.catalog_entry_at(place).collection.as_str();
        let message = format!(
            "the lost objects refer to `{name}`, whose inactive tenants the last backup has not read"
        );
        let note = Finding {
            remedy: Some(format!(
                "only if they have lost objects too, first run {}; this also undoes deliberate deletions in `{name}`",
                self.merge_command_for_archive(place)
            )),
            ..Finding::neutral_note("shrunk", message)
        };
        note.with_collections(&[name])
    }

    /// The note that names the `shrunk` tenants, which are given by the archive that has each before it shrank. The
    /// archives of one run share a command.
    fn shrunken_tenants_note(
        &self,
        shrunk: BTreeMap<usize, BTreeSet<TenantHash>>,
        time: &str,
    ) -> Option<Finding> {
        let (stock, timeline) = (&self.overview?.stock, &self.choice.holdings.timeline);
        let all = BTreeSet::from_iter(shrunk.values().flatten()).len();
        let entries = shrunk.keys().map(|at| self.catalog_entry_at(*at));
        let collections = BTreeSet::from_iter(entries.map(|it| it.collection.as_str()));
        let collections = Vec::from_iter(collections);
        collections.first()?;
        let mut by_run: BTreeMap<Result<usize, usize>, Vec<AwaitedTenants>> = BTreeMap::new();
        for (place, tenants) in shrunk {
            let run = timeline.run_that_made_archive(place).ok_or(place);
            by_run.entry(run).or_default().push(AwaitedTenants {
                place,
                address: self.address.to_owned(),
                tenants,
            });
        }
        let mut restores = Vec::from_iter(
            by_run
                .values()
                .map(|it| stock.plan_awaited_tenant_restores(it)),
        );
        // A reference can be written only once its target is back.
        restores.sort_by_key(|together| {
            let is_other = |name: &String| together.iter().all(|it| it.collection != *name);
            together.iter().flat_map(|it| &it.references).any(is_other)
        });
        let flags = self.flags_for_onset_merge(&collections);
        let commands = restores
            .iter()
            .flat_map(|it| TenantRestore::printed_commands(it, &flags));
        let commands = Vec::from_iter(commands.map(|it| it.1)).join(" and ");
        let names = restores.iter().flatten().flat_map(|it| &it.tenants);
        let names = BTreeSet::from_iter(names.map(String::as_str));
        let message = format!(
            "{} of {} had already shrunk in the {time} before the loss, which its merge does not undo: {}",
            counted(all as u64, "tenant"),
            join_first_few_names(&collections),
            join_first_few_names(&Vec::from_iter(names))
        );
        let note = Finding {
            remedy: Some(format!(
                "only if that was not intended, first run {commands}; this also undoes deliberate deletions in these tenants"
            )),
            ..Finding::neutral_note("shrunk", message)
        };
        Some(note.with_collections(&collections))
    }

    /// The note that the archives of these `collections` do not show which tenants have shrunk.
    fn hidden_counts_note(&self, collections: &[&str], time: &str) -> Option<Finding> {
        collections.first()?;
        let message = format!(
            "it is unknown whether tenants of {} had already shrunk in the {time} before the loss, because the archives hide their counts",
            join_first_few_names(collections)
        );
        let restore = PrintedCommand::new(Verb::Restore)
            .operands(collections)
            .with(self.request.remedy_flags.from.clone())
            .with([Flag::Open("at", "TIME"), Flag::Open("tenant", "NAME")])
            .with(self.flags_for_onset_merge(collections));
        let note = Finding {
            remedy: Some(format!(
                "if a tenant still lacks objects after the merge, add them from an earlier backup with `{restore}` \
                 and the key of the archives, before you accept the loss"
            )),
            ..Finding::neutral_note("shrunk", message)
        };
        Some(note.with_collections(collections))
    }

    /// The flags of a merge into these `collections` whose result does not depend on the order of such merges.
    fn flags_for_onset_merge(&self, collections: &[&str]) -> Vec<Flag> {
        let newer = Flag::on_conflict("newer");
        let mut flags = vec![Flag::Merge, newer, Flag::ForceSchema, Flag::Verify];
        flags.extend(
            self.recovery
                .revectorize_flag_if_needed(collections.iter().copied()),
        );
        flags
    }
}
