//! Finds dangling references: counts the rejected objects that lack only references to objects which are in no archive
//! of the job.

use std::collections::{BTreeMap, BTreeSet};

use crate::commands::restore::archive_pages::archive_pages;
use crate::commands::restore::collection_restore::CollectionRestore;
use crate::commands::restore::facts::MemberFacts;
use crate::commands::restore::missing_targets::UnlinkedTargets;
use crate::commands::restore::precheck::selection::selected_backed_up_tenants;
use crate::error::Result;
use crate::job::Job;
use crate::model::{CollectionName, Tenant};
use crate::receiver::{DanglingReferenceFinder, Supplier};

/// Records in `facts` the number of rejected objects of `member` that lack only references to objects which the source
/// did not have either, and the shared collections that lack the targets of other references.
///
/// Only a tenant into which all objects of a complete backup were restored shows what the source lacked. A tenant from
/// a holder does so only for a copy from the same backup, because the source may have got the referred object later.
pub(super) async fn record_lacking_references(
    member: &CollectionRestore<'_>,
    job: &Job,
    facts: &mut MemberFacts,
    group: &[CollectionRestore<'_>],
) -> Result<()> {
    if job
        .references
        .get(&member.number)
        .is_none_or(|it| it.rejected == 0)
    {
        return Ok(());
    }
    let mut whole = BTreeMap::new();
    let referring = backups_of_held_tenants(member);
    for it in group
        .iter()
        .filter(|it| it.has_objects() && it.request.retry.is_none())
    {
        let archive = &it.archive;
        let target = &it.target;
        let is_stored = job.tally_of(it.number).rejected == 0 && !target.is_set_aside(job);
        if archive.is_ours() && archive.is_complete() && !target.rules.is_selection && is_stored {
            let mut read = selected_backed_up_tenants(archive, &it.selection)?;
            for (tenant, backup) in backups_of_held_tenants(it) {
                if referring.get(tenant) != Some(&backup) {
                    read.remove(&Tenant::named(tenant));
                }
            }
            let listed = BTreeSet::from_iter(archive.tenants().iter().map(|it| it.name.as_str()));
            whole.insert(&target.name, (archive, listed, read));
        }
    }
    let is_whole = |name: &CollectionName, tenant: &Tenant| {
        whole.get(name).is_some_and(|(archive, listed, read)| {
            let may_exist = || archive.other_tenants() > 0 || listed.contains(tenant.as_str());
            read.contains(tenant) || !may_exist()
        })
    };
    let (dangling, targets) = examine_rejects(member, facts, &is_whole).await?;
    facts.dangling = dangling;
    facts.missing_targets = member.save_missing_targets(targets).await?;
    Ok(())
}

/// For each tenant that `member` takes from a holder, the backup that has read it: the id of its run, or else the seal
/// of the holder.
fn backups_of_held_tenants<'a>(
    member: &'a CollectionRestore<'_>,
) -> BTreeMap<&'a String, &'a String> {
    let mut backups = BTreeMap::new();
    for holder in member
        .request
        .tenant_sources
        .iter()
        .flat_map(|it| &it.holders)
    {
        let backup = holder.run.as_ref().unwrap_or(&holder.seal);
        backups.extend(holder.tenants.iter().map(|it| (it, backup)));
    }
    backups
}

/// The number of rejected objects of `member` that lack only references to missing objects. `is_whole` says whether a
/// tenant of a collection has all objects of its source; only there does a missing object prove that a reference
/// dangles.
pub(super) async fn count_provably_dangling_rejects(
    member: &CollectionRestore<'_>,
    facts: &MemberFacts,
    is_whole: &(dyn Fn(&CollectionName, &Tenant) -> bool + Sync),
) -> Result<u64> {
    let (count, _) = examine_rejects(member, facts, is_whole).await?;
    Ok(count)
}

/// Compares the rejected objects of `member` with the archive. Returns the count of [`count_provably_dangling_rejects`],
/// and the targets of the lacking references that may not dangle.
async fn examine_rejects(
    member: &CollectionRestore<'_>,
    facts: &MemberFacts,
    is_whole: &(dyn Fn(&CollectionName, &Tenant) -> bool + Sync),
) -> Result<(u64, UnlinkedTargets)> {
    let mut unlinked = UnlinkedTargets::default();
    let target = &member.target;
    let policy = member.session.context().policy;
    let rejected = member.rejected_keys()?;
    if rejected.is_empty() || !target.definition.has_tenants()? {
        return Ok((0, unlinked));
    }
    let source = member.source_of_objects(facts, rejected)?;
    let existing = member
        .sink_factory(facts)?
        .existing_objects_reader(target.rules.with_vectors)?;
    let mut count = 0;
    let mut dangling =
        DanglingReferenceFinder::new(&target.client, &policy, target.renames.clone(), is_whole);
    let mut pages = archive_pages(&policy, &source);
    while let Some(page) = pages.next().await? {
        for tenant in BTreeSet::from_iter(page.keys.iter().map(|key| key.tenant.clone())) {
            member.session.stop.check()?;
            let tenant = [tenant];
            let own = [target.inactive.clone()];
            let in_use = target
                .activate_tenants_in_collections(&[&own[..], &target.referred].concat(), &tenant)
                .await?;
            let part = page.only(|key| tenant.contains(&key.tenant));
            let (ours, theirs) = policy
                .run("read objects", || existing.hash_source_and_target(&part))
                .await?;
            count += dangling
                .objects_lacking_only_dangling_references(&ours, &theirs)
                .await?
                .len() as u64;
            unlinked.add(&ours, &theirs, is_whole);
            drop(in_use);
        }
    }
    Ok((count, unlinked))
}
