//! Reports the tenants that a restore does not bring back, with the commands that add them.
//!
//! A selected tenant that the archive lists and that is not restored as it was last saved makes the restore incomplete. That
//! also holds when the command is repeated.

use std::collections::BTreeSet;

use super::ArchivePlan;
use super::collection_restore::CollectionRestore;
use super::facts::MemberFacts;
use super::holders::new_holder_search;
use super::scratch::is_scratch_collection;
use crate::archive::Archive;
use crate::catalog::TenantHash;
use crate::commands::request::RestoreOptions;
use crate::count::some_of;
use crate::error::Result;
use crate::inventory::DestinationContents;
use crate::inventory::points::{
    AwaitedTenants, GapCause, HolderCheck, MAX_PRINTED_TENANTS, TenantRestore,
};
use crate::job::Verdict;
use crate::model::CollectionName;
use crate::printed::Flag;
use crate::session::{Session, run_on_blocking_thread};
use crate::weaviate::Collection;

pub(super) fn abridge_names(names: &BTreeSet<String>) -> String {
    some_of(&Vec::from_iter(names.iter().map(String::as_str)))
}

/// The verdict on the `dwindled` tenants, which a merge has left unchanged although they have fewer objects than their
/// holders. Any such tenant makes the restore incomplete, and is named in `notes`.
pub(super) fn verdict_on_shrunken_tenants(
    dwindled: &BTreeSet<String>,
    notes: &mut Vec<String>,
) -> Verdict {
    if dwindled.is_empty() {
        return Verdict::Complete;
    }
    notes.push(format!(
        "these tenants exist and are left alone, but have fewer objects than their older archives: {}",
        abridge_names(dwindled)
    ));
    Verdict::Incomplete
}

impl RestoreOptions {
    /// The part of a printed command that restores these `tenants` of `archive` into `target`. `wanted` has the
    /// tenants that any collection gets.
    fn printed_tenant_restore_arguments(
        &self,
        archive: &Archive,
        target: &CollectionName,
        tenants: BTreeSet<String>,
        wanted: &BTreeSet<String>,
    ) -> Result<TenantRestore> {
        let shared_tenants = archive
            .tenants()
            .iter()
            .map(|it| &it.name)
            .filter(|it| wanted.contains(*it) && !tenants.contains(*it))
            .cloned()
            .collect();
        let collection = &archive.header().collection;
        let references = archive.last_definition().referred_collections()?;
        Ok(TenantRestore {
            collection: collection.to_string(),
            archive: self.archive.clone(),
            new_name: (target != collection).then(|| target.to_string()),
            references: references.iter().map(ToString::to_string).collect(),
            tenants,
            shared_tenants,
        })
    }
}

impl CollectionRestore<'_> {
    /// The selected tenants that are missing because the archive is restored without its holders.
    fn tenants_needing_holder_search(&self) -> BTreeSet<String> {
        match self.request.tenant_sources {
            None if self.archive.tenant_move().is_none() => {
                self.request.selected_tenants_archive_omits(&self.archive)
            }
            _ => BTreeSet::new(),
        }
    }

    /// The tenants that the archive has left out and that are not restored from a holder either. `is_meant` selects
    /// them by the cause.
    pub(super) fn unrestored_tenants_by_cause(
        &self,
        is_meant: fn(&GapCause) -> bool,
    ) -> BTreeSet<String> {
        let sources = self.request.tenant_sources.as_ref();
        sources
            .map(|it| it.tenants_with_gap_cause(is_meant))
            .unwrap_or_default()
    }

    /// The missing tenants that a later restore of the whole restore point may add.
    pub(super) fn tenants_restorable_later(&self) -> BTreeSet<String> {
        let unusable =
            self.unrestored_tenants_by_cause(|it| matches!(it, GapCause::UnusableHolder(_)));
        &unusable | &self.tenants_needing_holder_search()
    }

    /// Adds to `notes` where the inactive tenants come from and which do not come back, and returns the verdict on
    /// them. `group` has all collections of the job.
    pub(super) fn verdict_on_inactive_tenants(
        &self,
        group: &[CollectionRestore<'_>],
        notes: &mut Vec<String>,
    ) -> Result<Verdict> {
        if self.request.retry.is_some() {
            return Ok(Verdict::Complete);
        }

        let not_searched = self.tenants_needing_holder_search();
        if !not_searched.is_empty() {
            notes.push(format!(
                "inactive or offloaded tenants are not in the archive and are not restored: {}",
                abridge_names(&not_searched)
            ));
        }
        // Tenants without their objects would keep a later merge from using their holders.
        if self.request.skip_data && self.request.is_restore_point {
            return Ok(Verdict::Complete);
        }

        let mut is_complete = not_searched.is_empty();
        if let Some(sources) = &self.request.tenant_sources {
            notes.extend(
                sources
                    .describe_holders()
                    .map(|it| format!("restored {it}")),
            );
            notes.extend(sources.gaps.iter().map(|it| it.to_sentence()));
            is_complete &= sources.gaps.is_empty();
        }

        if is_complete {
            return Ok(Verdict::Complete);
        }
        let is_part = self.request.skip_data || self.request.subset.selects_objects();
        if !is_part && !is_scratch_collection(&self.target.name) {
            let when = if not_searched.is_empty() {
                "to add them once their archives can be used"
            } else {
                "to add them from older archives"
            };
            let adding = self.tenant_restore_command(
                group,
                CollectionRestore::tenants_restorable_later,
                &TenantRestore::flags_for_merging_restore(),
                MAX_PRINTED_TENANTS,
            )?;
            notes.extend(adding.map(|command| format!("{when}, run {command}")));

            let mode = if self.request.replace {
                vec![Flag::Replace, Flag::Verify]
            } else {
                let policy = Flag::on_conflict(self.request.on_conflict);
                vec![Flag::Merge, policy, Flag::Verify]
            };
            let left_alone = |it: &CollectionRestore<'_>| {
                it.unrestored_tenants_by_cause(|cause| *cause == GapCause::OnServer)
            };
            let all = BTreeSet::from_iter(group.iter().flat_map(left_alone));
            let named = BTreeSet::from_iter(all.iter().take(MAX_PRINTED_TENANTS).cloned());
            let on_server = |it: &CollectionRestore<'_>| &left_alone(it) & &named;
            let them = if named.len() < all.len() {
                "them, as in this command for the first ones"
            } else {
                "them"
            };
            let consent =
                self.tenant_restore_command(group, on_server, &mode, MAX_PRINTED_TENANTS)?;
            notes.extend(consent.map(|command| {
                format!("to restore the existing tenants from their older archives all the same, name {them}: {command}")
            }));
        }
        Ok(Verdict::Incomplete)
    }

    /// The note with the command that adds the archived objects of the tenants which the merge has left unchanged although
    /// they have shrunk. Linked collections share one command, because references need their targets. `facts` are those
    /// of the whole `group`.
    pub(super) fn shrunken_tenants_advice(
        &self,
        group: &[CollectionRestore<'_>],
        facts: &[MemberFacts],
    ) -> Result<Option<String>> {
        // The note about the gap has a command for the others.
        let unreported = |it: &CollectionRestore<'_>| {
            let reported = it.unrestored_tenants_by_cause(|cause| *cause == GapCause::OnServer);
            let facts = facts.get(it.number as usize);
            facts.map(|it| &it.dwindled - &reported).unwrap_or_default()
        };
        if unreported(self).is_empty() {
            return Ok(None);
        }
        // Without their names, the command would leave these tenants alone again.
        let adding = self.tenant_restore_command(
            group,
            unreported,
            &TenantRestore::flags_for_merging_restore(),
            usize::MAX,
        )?;
        Ok(adding.map(|command| {
            format!("unless their objects were deleted on purpose, add them with {command}")
        }))
    }

    /// The printed commands that restore the `tenants` of this collection. `None` if there are none, or if an earlier
    /// collection of the `group` prints the same ones. Each names the tenants if there are at most `max_named`.
    fn tenant_restore_command<'m>(
        &self,
        group: &[CollectionRestore<'m>],
        tenants: impl Fn(&CollectionRestore<'m>) -> BTreeSet<String>,
        mode: &[Flag],
        max_named: usize,
    ) -> Result<Option<String>> {
        let wanted = BTreeSet::from_iter(group.iter().flat_map(&tenants));
        let mut all = Vec::new();
        for it in group {
            let own = tenants(it);
            let mut listed = it.archive.tenants().iter();
            if !own.is_empty() || listed.any(|tenant| wanted.contains(&tenant.name)) {
                all.push(it.request.printed_tenant_restore_arguments(
                    &it.archive,
                    &it.target.name,
                    own,
                    &wanted,
                )?);
            }
        }
        let mut flags = self.request.flags_to_repeat(&self.archive, mode);
        if wanted.len() > max_named {
            flags.push(Flag::Tenants(self.request.tenants.clone()));
        }
        let own = self.archive.header().collection.as_str();
        let commands: Vec<String> =
            TenantRestore::printed_commands_naming_up_to(max_named, &all, &flags)
                .into_iter()
                .filter(|(collections, _)| collections[0] == own)
                .map(|(_, command)| command)
                .collect();
        Ok((!commands.is_empty()).then(|| commands.join(" and ")))
    }
}

/// Warns, when a restore is repeated, of the inactive tenants that the existing collections of `group` still lack, with
/// the commands that add them. Returns true if there are any. `is_refused` is true for a collection that no known job
/// has restored. Such a collection may lack more than these tenants, so the merge in the hint of its refusal is the
/// command to run.
pub(super) async fn warn_of_missing_tenants(
    session: &Session,
    group: &[&ArchivePlan],
    is_refused: &(dyn Fn(&ArchivePlan) -> bool + Sync),
) -> Result<bool> {
    let mut lacking = Vec::new();
    for planned in group {
        let archive = &planned.stored;
        let target = &planned.target;
        let Collection::Found(found) = &target.current_collection else {
            continue;
        };
        if !archive.is_ours()
            || planned.request.skip_data
            || planned.archive.tenant_move().is_some()
            || !found.has_tenants()?
        {
            continue;
        }

        let mut absent = planned.request.selected_tenants_archive_omits(archive);
        if !absent.is_empty() {
            let server = session.server_handle(&target.client);
            for existing in server
                .fetch_selected_tenant_states(&target.name, &absent)
                .await?
            {
                absent.remove(&existing.name);
            }
        }
        lacking.push(LackingCollection {
            archive: archive.clone(),
            target: target.name.clone(),
            absent,
            is_refused: is_refused(planned),
        });
    }

    if lacking.is_empty() {
        return Ok(false);
    }
    let Some(first) = group.first() else {
        return Ok(false);
    };

    let address = first.target.client.address().to_owned();
    let flags = first
        .request
        .flags_to_repeat(&first.archive, &TenantRestore::flags_for_merging_restore());
    let own = session.clone();
    let warnings =
        run_on_blocking_thread(move || missing_tenant_warnings(&own, &address, &lacking, &flags))
            .await?;
    warnings.iter().for_each(|it| session.warn(it));
    Ok(!warnings.is_empty())
}

/// An existing collection that may lack some tenants of its archive.
struct LackingCollection {
    archive: Archive,
    target: CollectionName,
    /// The tenants that the archive has left out and that the collection does not have.
    absent: BTreeSet<String>,
    /// True if the restore has refused the collection, because it holds objects of unknown origin.
    is_refused: bool,
}

/// The warnings about the tenants that `all` these collections lack, with the commands that add them. Reads the
/// destination of the first archive, and blocks meanwhile.
fn missing_tenant_warnings(
    session: &Session,
    address: &str,
    all: &[LackingCollection],
    flags: &[Flag],
) -> Result<Vec<String>> {
    let mut stock =
        DestinationContents::read_for_restore_points(session, all.iter().map(|it| &it.archive))?;
    stock.load_aliases_and_references(None, |_| true)?;
    let target_of = |collection: &str| {
        let found = all
            .iter()
            .find(|it| it.archive.header().collection.as_str() == collection);
        found.map(|it| it.target.as_str())
    };
    let mut awaited = stock.awaited_tenants(&session.state)?;
    awaited.retain(|tenants| {
        let collection = &stock.holdings.entry_of_archive(tenants.place).collection;
        tenants.address == address && target_of(collection) == Some(collection)
    });

    let mut warnings = Vec::new();
    for it in all.iter().filter(|it| !it.absent.is_empty()) {
        let wanted = it
            .absent
            .iter()
            .map(|name| (TenantHash::from_name(name), name.clone()));
        let search = new_holder_search(session, &stock, &it.archive, HolderCheck::Summary);
        let (sources, _) = search.find_holders(&wanted.collect())?;
        let gaps = sources.gaps.iter().filter(|gap| {
            !matches!(
                gap.cause,
                GapCause::Outdated(_) | GapCause::ChangedByRestore
            )
        });
        warnings.extend(gaps.map(|gap| format!("`{}`: {}", it.target, gap.to_sentence())));

        if it.is_refused {
            let mut names = Vec::from_iter(sources.tenants_from_holders());
            let is_awaited = |name| awaited.iter().any(|it| it.tenants.contains(&name));
            names.retain(|it| !is_awaited(TenantHash::from_name(it)));
            warnings.extend((!names.is_empty()).then(|| {
                format!(
                    "`{}` lacks tenants that older archives hold: {}; the merge that is suggested for it adds them",
                    it.target,
                    some_of(&names)
                )
            }));
            continue;
        }

        let tenants = BTreeSet::from_iter(
            sources
                .tenants_from_holders()
                .into_iter()
                .map(TenantHash::from_name),
        );
        if !tenants.is_empty()
            && let Some(place) = stock.index_of_archive(&it.archive)
        {
            awaited.push(AwaitedTenants {
                place,
                address: address.to_owned(),
                tenants,
            });
        }
    }

    let mut restores = stock.plan_awaited_tenant_restores(&awaited);
    for it in &mut restores {
        let renamed = target_of(&it.collection).filter(|name| *name != it.collection);
        it.new_name = renamed.map(str::to_owned);
    }
    for (collections, command) in TenantRestore::printed_commands(&restores, flags) {
        let own = restores
            .iter()
            .filter(|it| collections.contains(&it.collection));
        let names = abridge_names(&own.flat_map(|it| it.tenants.iter().cloned()).collect());
        warnings.push(format!(
            "`{}` still lacks tenants that older archives hold: {names}; to add them, run {command}",
            collections.join("`, `")
        ));
    }
    Ok(warnings)
}
