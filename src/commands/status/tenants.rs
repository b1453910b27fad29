//! The findings of `status` about the inactive or offloaded tenants that backups have left out.
//!
//! A restore takes such a tenant from an older archive, its holder. This module reports how old the holders are, and
//! which tenants a restore would lack. It also reports awaited tenants: those that an earlier restore has left missing
//! on the server, although an archive holds them. `commands/inventory/points` does the search for holders.

use std::collections::{BTreeMap, BTreeSet};

use super::context::StatusContext;
use super::finding::{Finding, format_rough_duration, join_first_few_names, time_since};
use crate::catalog::{ArchiveRef, CollectionChoice, LastCopy, TenantHash};
use crate::commands::inventory::accept_loss_command;
use crate::commands::inventory::points::{AwaitedTenants, Gap, GapCause, TenantRestore};
use crate::count::counted;
use crate::printed::Flag;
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
                "only the key of the archives shows whether they hold {} of `{name}`; if not, a restore \
                 will exit with 3",
                counted(point.sources.unconfirmed, "inactive tenant")
            );
            findings.push(Finding {
                remedy: Some(format!(
                    "to save them, run {}",
                    self.due_tenants_backup_command()
                )),
                is_always_shown: true,
                ..Finding::neutral_note("destination", message)
            });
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
                GapCause::NoCopy if !self.should_have_saved_any_tenant(name, tenants) => Finding {
                    remedy: Some(format!("to save the inactive ones, run {backup}")),
                    is_always_shown: true,
                    ..Finding::neutral_note("destination", message)
                },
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

    /// The notes about the tenants of a collection whose references a restore may be unable to write, because it takes
    /// the referred tenant from a holder of another run. Only the objects would show whether a target is missing.
    pub fn mismatched_copies_notes(&self, chosen: &CollectionChoice<'_>) -> Vec<Finding> {
        let (name, mut notes) = (chosen.collection, Vec::new());
        let schema = self.server.and_then(|it| it.schemas.get(name));
        let referred = schema.and_then(|it| it.referred_collections().ok());
        let archived = chosen.archive.map(|at| &self.choice.holdings.archives[at]);
        let mut targets = BTreeSet::from_iter(archived.into_iter().flat_map(|it| it.references()));
        // An encrypted archive hides its references, so those on the server count, too.
        targets.extend(referred.iter().flatten().map(|it| it.as_str()));
        targets.retain(|it| *it != name && self.recovery.points.contains_key(*it));
        for target in targets {
            let tenants = self
                .tenants_from_different_runs(chosen, target)
                .unwrap_or_default();
            if tenants.is_empty() {
                continue;
            }
            let live = self.server.and_then(|it| it.tenants.get(name));
            let live = live
                .into_iter()
                .flat_map(BTreeMap::keys)
                .map(String::as_str);
            let names =
                Vec::from_iter(live.filter(|it| tenants.contains(&TenantHash::from_name(it))));
            let mut which = counted(tenants.len() as u64, "tenant");
            if !names.is_empty() {
                which += &format!(" ({})", join_first_few_names(&names));
            }
            let message = format!(
                "a restore of `{name}` will exit with 3 if its references lack their targets, because \
                 different backups have last read {which} in `{name}` and in `{target}`"
            );
            let backup = self
                .suggested_backup_command()
                .with([Flag::ActivateTenants]);
            let note = Finding {
                remedy: Some(format!("to save both together, run `{backup}`")),
                is_always_shown: true,
                ..Finding::neutral_note("destination", message)
            };
            notes.push(note.with_collections(&[name, target]));
        }
        notes
    }

    /// The tenants with objects in the `chosen` collection that the restore point of the collection `target` takes from
    /// a holder of another run. `None` without both records.
    fn tenants_from_different_runs(
        &self,
        chosen: &CollectionChoice<'_>,
        target: &str,
    ) -> Option<BTreeSet<TenantHash>> {
        let (stock, holdings) = (&self.overview?.stock, self.choice.holdings);
        let (place, other) = (
            chosen.archive?,
            self.choice.collections.get(target)?.archive?,
        );
        let summaries = [place, other]
            .into_iter()
            .flat_map(|at| &holdings.archives[at].summary);
        let run_of = |at: usize| holdings.timeline.run_that_made_archive(at);
        let named = summaries.flat_map(|it| it.named_archives());
        let runs: BTreeMap<&ArchiveRef, Option<usize>> = named
            .map(|it| (it, holdings.find_named(it).and_then(run_of)))
            .collect();
        let run_of_holder = |holder: &ArchiveRef| runs.get(holder).copied().flatten();
        let ours = stock.read_archive_tenants(place).ok()?;
        let theirs = stock.read_archive_tenants(other).ok()?;
        let (ours, theirs) = (ours.record.as_ref()?, theirs.record.as_ref()?);
        let mismatched = ours.tenants.iter().filter(|(tenant, line)| {
            let own = match &line.copy {
                LastCopy::Own => run_of(place),
                LastCopy::In(holder) => run_of_holder(holder),
                LastCopy::None | LastCopy::Unknown => return false,
            };
            let holder = theirs.tenants.get(*tenant).and_then(|it| it.holder());
            line.objects != Some(0)
                && holder.is_some_and(|it| own.is_none() || run_of_holder(it) != own)
        });
        Some(mismatched.map(|it| *it.0).collect())
    }

    /// True if the profile's backups should have saved at least one of these `tenants` of the collection `name`: the
    /// tenant is inactive but not offloaded, and the profile does not skip inactive tenants.
    fn should_have_saved_any_tenant(&self, name: &str, tenants: &[String]) -> bool {
        let states = self.server.and_then(|it| it.tenants.get(name));
        let inactive = states
            .into_iter()
            .flatten()
            .filter(|it| *it.1 == TenantStatus::Cold);
        let inactive = BTreeSet::from_iter(inactive.map(|it| TenantHash::from_name(it.0)));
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
                ["", self.choice.server].contains(&entry.cluster.as_str())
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
        let mut restore = Vec::from_iter(commands.map(|it| it.1)).join(" and ");
        let mut message = format!(
            "a restore has left tenants of `{}` in other archives",
            names.join("`, `")
        );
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
        vec![Finding::problem("shrunk", message, remedy).with_collections(&names)]
    }
}
