//! The findings of `status` about the inactive or offloaded tenants that backups have left out.
//!
//! A restore takes such a tenant from an older archive, its holder. This module reports how old the holders are, and
//! which tenants a restore would lack. It also reports awaited tenants: those that an earlier restore has left missing
//! on the server, although an archive holds them. `inventory/points` does the search for holders.

use std::collections::{BTreeMap, BTreeSet};

use super::context::StatusContext;
use super::finding::{Finding, format_rough_duration, join_first_few_names, time_since};
use crate::catalog::{CollectionChoice, TenantHash, counts_for_cluster};
use crate::count::counted;
use crate::inventory::accept_loss_command;
use crate::inventory::points::{AwaitedTenants, Gap, GapCause, TenantRestore};
use crate::weaviate::TenantStatus;

impl StatusContext<'_> {
    /// The findings about the tenants that the chosen archive of a collection has left out: how old the archives are
    /// from which a restore would take them, and which tenants it would lack or get only in an outdated copy.
    pub fn skipped_tenant_findings(&self, chosen: &CollectionChoice<'_>) -> Vec<Finding> {
        let name = chosen.collection;
        let Some(point) = self.recovery.points.get(name) else {
            return Vec::new();
        };

        let mut findings = Vec::new();
        if let Some(oldest) = point.sources.oldest_holder_time() {
            let supplied = point
                .sources
                .holders
                .iter()
                .map(|it| it.tenants.len() as u64);
            let confirmed = supplied
                .sum::<u64>()
                .saturating_sub(point.sources.unconfirmed);
            let tenants = counted(confirmed, "inactive tenant");
            let age = format_rough_duration(time_since(oldest));
            let message = format!(
                "a restore of `{name}` takes {tenants} from older archives, at most {age} old"
            );
            findings.extend((confirmed > 0).then(|| Finding::neutral_note("destination", message)));
        }

        if point.sources.unconfirmed > 0 {
            let message = format!(
                "only the key of the archives shows whether they hold {} of `{name}`; if not, or without that key, a restore \
                 will exit with 3",
                counted(point.sources.unconfirmed, "inactive tenant")
            );
            findings.push(
                Finding::neutral_note("destination", message)
                    .with_remedy(format!(
                        "to save them, run {}",
                        self.due_tenants_backup_command()
                    ))
                    .always_shown(),
            );
        }

        for Gap { cause, tenants } in &point.sources.gaps {
            let mut which = counted(tenants.len() as u64, "inactive or offloaded tenant");
            if point.shows_names {
                which += &format!(
                    " ({})",
                    join_first_few_names(&Vec::from_iter(tenants.iter().map(String::as_str)))
                );
            }
            let fate = match cause {
                GapCause::NoCopy | GapCause::OnServer => format!("there is no copy of {which}"),
                GapCause::ChangedByRestore => {
                    format!("no backup has read {which} since a restore has changed them")
                }
                GapCause::UnusableHolder(why) => format!("it lacks {which}, because {why}"),
                GapCause::Outdated(why) => {
                    format!("it has only older copies of {which}, because {why}")
                }
            };

            let message = format!("a restore of `{name}` will exit with 3: {fate}");
            let backup = self.due_tenants_backup_command();
            findings.push(match cause {
                GapCause::NoCopy if !self.should_have_saved_any_tenant(name, tenants) => {
                    Finding::neutral_note("destination", message)
                        .with_remedy(format!("to save the inactive ones, run {backup}"))
                        .always_shown()
                }
                GapCause::NoCopy | GapCause::ChangedByRestore => {
                    Finding::problem("backups", message, backup)
                }
                _ => {
                    let remedy = format!(
                        "make that archive usable, or save the tenants that the server still \
                         has with {backup}; a lifecycle rule of a bucket must spare the \
                         archives that a prune keeps"
                    );
                    Finding::problem("destination", message, remedy)
                }
            });
        }
        Vec::from_iter(findings.into_iter().map(|it| it.with_collections(&[name])))
    }

    /// True if the profile's backups should have saved at least one of these `tenants` of the collection `name`: the
    /// tenant is inactive but not offloaded, and the profile does not skip inactive tenants.
    fn should_have_saved_any_tenant(&self, name: &str, tenants: &[String]) -> bool {
        let inactive = self.inactive_tenants(name).into_iter();
        let inactive = BTreeSet::from_iter(inactive.map(TenantHash::from_name));
        // Without the key, a tenant is named by its hash.
        let is_inactive = |it: &String| {
            inactive.contains(&TenantHash::from_name(it))
                || TenantHash::parse(it).is_some_and(|hash| inactive.contains(&hash))
        };
        self.request.is_of_profile
            && !self.request.skips_inactive
            && tenants.iter().any(is_inactive)
    }

    /// The problem, if there is one, that a restore has left tenants missing on the checked server although an archive
    /// holds them. The remedy has the commands that add these tenants, and the command that accepts their loss.
    pub fn awaited_tenant_problems(&self) -> Vec<Finding> {
        let Some((overview, server)) = self.overview.zip(self.server) else {
            return Vec::new();
        };
        let stock = &overview.stock;

        let counting = BTreeSet::from_iter(
            self.collections_to_check_for_restore()
                .iter()
                .map(|it| it.collection),
        );
        let is_missed_here = |it: &&AwaitedTenants| {
            let entry = self.catalog_entry_at(it.place);
            let name = entry.collection.as_str();
            // Another machine may have reached the same server by another address.
            let lacks_all = |all: &BTreeMap<String, TenantStatus>| {
                counts_for_cluster(&entry.cluster, self.choice.server)
                    && !all
                        .keys()
                        .any(|name| it.tenants.contains(&TenantHash::from_name(name)))
            };
            server.has_collection_or_alias(name)
                && !self.is_unfinished_job_target(name)
                && (counting.contains(name) || !self.request.is_narrowed)
                && (it.address == self.address || server.tenants.get(name).is_some_and(lacks_all))
        };
        let awaited = Vec::from_iter(overview.awaited.iter().filter(is_missed_here).cloned());
        if awaited.is_empty() {
            return Vec::new();
        }

        let entries = BTreeMap::from_iter(
            awaited
                .iter()
                .map(|it| (it.place, self.catalog_entry_at(it.place))),
        );
        let names = BTreeSet::from_iter(entries.values().map(|it| it.collection.as_str()));
        let names = Vec::from_iter(names);
        let restores = stock.plan_awaited_tenant_restores(&awaited);
        let tenants = BTreeSet::from_iter(restores.iter().flat_map(|it| &it.tenants));

        let mut flags = TenantRestore::flags_for_merging_restore();
        flags.extend(
            self.recovery
                .revectorize_flag_if_needed(names.iter().copied()),
        );
        let commands = TenantRestore::printed_commands(&restores, &flags).into_iter();
        let mut restore = Vec::from_iter(commands.map(|(_, command)| command)).join(" and ");
        let mut message = format!(
            "a restore has left tenants of `{}` in other archives",
            names.join("`, `")
        );
        let explanation =
            (!restore.is_empty()).then(|| self.explain_forced_schema_of_tenants(&restores));
        if restore.is_empty() {
            restore = self.recovery.dry_run_command() + " prints the command that adds them";
        } else {
            message += &format!(
                ": {}",
                join_first_few_names(&Vec::from_iter(tenants.iter().map(|it| it.as_str())))
            );
        }

        let accept = accept_loss_command(&*stock.storage, entries.into_values());
        let remedy = format!("{restore}; or, to do without them, `{accept}`");
        let problem = Finding::problem("shrunk", message, remedy);
        vec![
            problem
                .with_explanation(explanation)
                .with_collections(&names),
        ]
    }
}
