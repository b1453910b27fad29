//! The notes of `status` about tenants that one of the last two backups has seen, and that the server no longer has or
//! that are empty now.
//!
//! Applications delete and empty tenants routinely, so that alone is no problem. But whoever
//! misses a customer should find the command that brings the tenant back.

use std::collections::{BTreeMap, BTreeSet};

use super::context::StatusContext;
use super::counts::last_saved_states;
use super::finding::{Finding, join_first_few_names};
use crate::catalog::{CollectionChoice, TenantHash};
use crate::count::counted;
use crate::inventory::points::{AwaitedTenants, MAX_PRINTED_TENANTS, TenantRestore};
use crate::printed::{Flag, PrintedCommand, Verb};

/// How the server has lost the objects of a tenant.
#[derive(Clone, Copy)]
enum TenantLoss {
    Vanished,
    Emptied,
}

impl StatusContext<'_> {
    /// The tenants that have objects in the restore point of the archive at index `place`, and that are active and empty
    /// on the server. Empty if the archive cannot be read, or hides its counts.
    fn emptied_archived_tenants(&self, place: usize) -> BTreeSet<TenantHash> {
        let emptied = || {
            let empty = &self
                .server?
                .active_tenants_of(self.collection_at(place))?
                .empty;
            let stock = &self.overview?.stock;
            let saved = last_saved_states(stock, place, empty.iter().copied()).ok()?;
            let had_objects = saved.tenants_where(|line| line.objects.is_some_and(|it| it > 0));
            Some(had_objects.collect())
        };
        emptied().unwrap_or_default()
    }

    /// The tenants that the restore point of the archive at index `place` holds, and that are missing from its
    /// collection on the server. Empty if the archive cannot be read; the forecast of the restore reports that archive.
    pub fn vanished_archived_tenants(&self, place: usize) -> BTreeSet<TenantHash> {
        let name = &self.catalog_entry_at(place).collection;
        let lacking = || {
            let present = self.server?.tenants.get(name)?;
            let stock = &self.overview?.stock;
            let mut listed = BTreeSet::from_iter(stock.read_archive_tenants(place).ok()?.listed());
            for tenant in present.keys() {
                listed.remove(&TenantHash::from_name(tenant));
            }
            stock.tenants_in_restore_point(place, &listed).ok()
        };
        lacking().unwrap_or_default()
    }

    /// The tenants that one of a collection's two newest usable archives lists and that have this `loss`,
    /// grouped by the newest archive that lists them. Awaited tenants are left out, because they are reported as a
    /// problem of their own.
    fn lost_tenants_of(
        &self,
        chosen: &CollectionChoice<'_>,
        loss: TenantLoss,
    ) -> Vec<AwaitedTenants> {
        let archives = &self.choice.holdings.archives;
        let awaited = self.overview.iter().flat_map(|it| &it.awaited);
        let awaited = awaited.filter(|it| archives[it.place].entry.collection == chosen.collection);
        let mut known = BTreeSet::from_iter(awaited.flat_map(|it| it.tenants.iter().copied()));
        let usable = chosen
            .archives
            .iter()
            .rev()
            .filter(|at| archives[**at].is_usable_for_restore());
        let mut all = Vec::new();
        for &place in usable.take(2) {
            let mut tenants = match loss {
                TenantLoss::Vanished => self.vanished_archived_tenants(place),
                TenantLoss::Emptied => self.emptied_archived_tenants(place),
            };
            tenants.retain(|it| known.insert(*it));
            all.extend((!tenants.is_empty()).then(|| AwaitedTenants {
                place,
                address: self.address.to_owned(),
                tenants,
            }));
        }
        all
    }

    /// The `col restore` command for one of the `vanished` tenants, with the placeholder `--tenant NAME` for the
    /// operator to fill in. It is suggested if encrypted archives hide the names of the tenants.
    fn restore_command_with_placeholder(
        &self,
        vanished: &[AwaitedTenants],
        flags: Vec<Flag>,
    ) -> PrintedCommand {
        let entries = vanished.iter().rev();
        let entries = entries.map(|it| self.catalog_entry_at(it.place));
        let newest =
            BTreeMap::from_iter(entries.map(|it| (it.collection.clone(), it.file.clone())));
        PrintedCommand::new(Verb::Restore)
            .with([Flag::Latest(newest.keys().cloned().collect())])
            .with(self.request.remedy_flags.from.clone())
            .with(newest.into_values().map(Flag::UseArchive))
            .with([Flag::Open("tenant", "NAME")])
            .with(flags)
    }

    /// True if the server has every collection that `col restore --all` takes, with its archived schema, and no job
    /// writes to one.
    fn is_server_as_archived(&self) -> bool {
        let all = self.choice.collections.values();
        let mut restored = all.filter(|it| it.is_included_in_restore());
        self.unfinished_targets.is_empty()
            && restored.all(|chosen| {
                let matches = |at| self.live_schema_matches_archive(self.catalog_entry_at(at));
                self.choice.obstacle_to_restore(chosen).is_none()
                    && chosen.archive.is_some_and(matches)
            })
    }

    /// True if each archived collection with tenants has lost all of `names`. Otherwise a merge of all collections would
    /// bring back deleted objects, or fail for a tenant that only older archives have.
    fn has_lost_everywhere(&self, restores: &[TenantRestore], names: &[&str]) -> bool {
        let Some(server) = self.server else {
            return false;
        };
        let is_archived = |name: &str| self.choice.collections.contains_key(name);
        let mut archived = server.schemas.iter().filter(|(name, _)| is_archived(name));
        archived.all(|(name, schema)| {
            let has_lost =
                |it: &TenantRestore| it.collection == *name && it.tenants.len() == names.len();
            matches!(schema.has_tenants(), Ok(false)) || restores.iter().any(has_lost)
        })
    }

    /// The note, if there is one, about the tenants that have vanished since the backup before the last one. Collections
    /// that one of the `problems` is about are left out.
    pub fn vanished_tenants_note(&self, problems: &[Finding]) -> Option<Finding> {
        self.lost_tenants_note(problems, TenantLoss::Vanished)
    }

    /// Like [`Self::vanished_tenants_note`], for the tenants that were emptied.
    pub fn emptied_tenants_note(&self, problems: &[Finding]) -> Option<Finding> {
        self.lost_tenants_note(problems, TenantLoss::Emptied)
    }

    fn lost_tenants_note(&self, problems: &[Finding], loss: TenantLoss) -> Option<Finding> {
        let stock = &self.overview?.stock;
        let reported = BTreeSet::from_iter(
            problems
                .iter()
                .filter(|it| it.is_problem)
                .flat_map(|it| &it.collections),
        );
        let mut checked = self.collections_to_check_for_restore();
        checked.retain(|chosen| {
            !self.is_unfinished_job_target(chosen.collection)
                && !reported.contains(&chosen.collection.to_owned())
        });

        let mut vanished = Vec::from_iter(
            checked
                .into_iter()
                .flat_map(|it| self.lost_tenants_of(it, loss)),
        );
        let all = BTreeSet::from_iter(vanished.iter().flat_map(|it| it.tenants.iter().copied()));
        let last_printed = *all.iter().take(MAX_PRINTED_TENANTS).next_back()?;
        let entries = vanished.iter().map(|it| self.catalog_entry_at(it.place));
        let collections = Vec::from_iter(BTreeSet::from_iter(
            entries.map(|it| it.collection.as_str()),
        ));
        vanished
            .iter_mut()
            .for_each(|group| group.tenants.retain(|it| *it <= last_printed));

        let restores = stock.plan_awaited_tenant_restores(&vanished);
        let names = restores
            .iter()
            .flat_map(|it| it.tenants.iter().map(String::as_str));
        let names = Vec::from_iter(BTreeSet::from_iter(names));

        let is_in_last = vanished.iter().all(|group| {
            let chosen = self.choice.collections.get(self.collection_at(group.place));
            chosen.is_some_and(|own| own.newest == Some(group.place) && own.archive == own.newest)
        });
        let backup = if is_in_last {
            "last backup"
        } else {
            "backup before the last"
        };
        let verb = match loss {
            TenantLoss::Vanished => "vanished",
            TenantLoss::Emptied if all.len() == 1 => "was emptied",
            TenantLoss::Emptied => "were emptied",
        };
        let mut message = format!(
            "{} of {} {verb} since the {backup}",
            counted(all.len() as u64, "tenant"),
            join_first_few_names(&collections)
        );

        let is_plain = is_in_last && reported.is_empty() && self.is_server_as_archived();
        let mut flags = TenantRestore::flags_for_merging_restore();
        // Without names, the command is for archives whose schemas are hidden too.
        if is_plain || names.is_empty() {
            flags.retain(|it| *it != Flag::ForceSchema);
        }
        flags.extend(
            self.recovery
                .revectorize_flag_if_needed(collections.iter().copied()),
        );
        let remedy = if names.is_empty() {
            let restore = self.restore_command_with_placeholder(&vanished, flags);
            format!(
                "only if that was not intended, bring one back with `{restore}` and the key of the \
                 archives (--decrypt-with or --passphrase-file), with which `status` also names the tenants and compares the schemas"
            )
        } else {
            let commands = if is_plain && self.has_lost_everywhere(&restores, &names) {
                self.recovery.suggested_restore_of_tenants(&names)
            } else {
                let commands = TenantRestore::printed_commands(&restores, &flags).into_iter();
                Vec::from_iter(commands.map(|(_, command)| command)).join(" and ")
            };
            let which = if names.len() < all.len() {
                "some of them"
            } else {
                "them"
            };
            message += &format!(": {}", join_first_few_names(&names));
            format!("only if that was not intended, bring {which} back with {commands}")
        };

        let explanation = (!is_plain && !names.is_empty())
            .then(|| self.explain_forced_schema_of_tenants(&restores));
        let note = Finding::neutral_note("tenants", message).with_remedy(remedy);
        Some(
            note.with_explanation(explanation)
                .with_collections(&collections),
        )
    }
}
