//! Tells the destination which tenants a restore leaves missing, so that `status` and retention know it on any machine.
//!
//! Such a tenant is *awaited* until a restore adds it or somebody accepts its loss. Without that, a tenant that a killed
//! restore has left half empty, or that an application has created again, would pass for whole.

use std::collections::{BTreeMap, BTreeSet};

use super::ArchivePlan;
use super::collection_restore::CollectionRestore;
use super::facts::MemberFacts;
use super::precheck::selection::selected_backed_up_tenants;
use crate::archive::Archive;
use crate::catalog::{TenantHash, is_half_or_more_lost};
use crate::commands::request::RestoreOptions;
use crate::count::counted;
use crate::error::{Kind, Result};
use crate::inventory::points::{GapCause, update_awaited_tenant_marks};
use crate::inventory::restore_point_summary;
use crate::job::Job;
use crate::listing::reconcile::parse_reject_reasons;
use crate::live::tenants::TENANTS_PER_WINDOW;
use crate::live::tenants::scope::TenantScope;
use crate::model::{CollectionName, Tenant};
use crate::pipe::RejectCause;
use crate::receiver::MergeOutcomeCounts;
use crate::weaviate::TenantStatus;

/// A tenant that a merge has left unchanged, and that has fewer objects than its holder.
struct ShrunkenTenant {
    name: String,
    /// True if half of the objects are gone, or more, so that the tenant counts as missing.
    is_halved: bool,
}

/// The hash of each of these tenant names.
fn hash_tenant_names<'a>(names: impl IntoIterator<Item = &'a str>) -> BTreeSet<TenantHash> {
    names.into_iter().map(TenantHash::from_name).collect()
}

impl RestoreOptions {
    /// True if this restore writes whole tenants of `archive`, under their own names, to a `target` with the name of
    /// the archived collection.
    pub(super) fn restores_tenants_in_place(
        &self,
        archive: &Archive,
        target: &CollectionName,
    ) -> bool {
        let is_part = self.subset.selects_objects() || self.skip_data || self.retry.is_some();
        !is_part
            && archive.is_ours()
            && !archive.tenants().is_empty()
            && archive.tenant_move().is_none()
            && *target == archive.header().collection
    }

    /// True if the server at `address` is not the one that was backed up, so that the restore makes a copy and does not
    /// take the place of the original collection. A server that has moved is recognised by the profile that backs it
    /// up, or by the address in the archive's summary.
    fn restores_to_unrelated_server(&self, archive: &Archive, address: &str) -> bool {
        let source = archive.header().options.cluster.as_str();
        source.contains("://")
            && source != address
            && self.everything.is_none()
            && self.backup_label.as_deref() != Some(source)
            && restore_point_summary(archive).is_none_or(|it| it.backup.address != address)
    }
}

impl ArchivePlan {
    /// Marks the tenants of a restore point that the job is about to create as awaited, so that they count as missing
    /// if the job never finishes.
    pub(super) fn mark_tenants_as_awaited(&self) {
        let request = &self.request;
        let address = self.target.client.address();
        let Some(sources) = &request.tenant_sources else {
            return;
        };
        if !request.restores_tenants_in_place(&self.archive, &self.target.name)
            || request.restores_to_unrelated_server(&self.archive, address)
        {
            return;
        }
        // A tenant that is named for a merge may exist already, so it is not marked as awaited.
        let named = if request.merge {
            &request.tenants[..]
        } else {
            &[]
        };
        let existing = named.iter().chain(&sources.merged).map(String::as_str);
        let mut awaited =
            &hash_tenant_names(sources.tenants_from_holders()) - &hash_tenant_names(existing);
        if !request.merge || request.fills {
            let all =
                selected_backed_up_tenants(&self.archive, &self.selection).unwrap_or_default();
            awaited.extend(hash_tenant_names(all.iter().map(Tenant::as_str)));
        }
        // Many restores have no write access to the destination, so a failure is ignored here. Such a job warns if it
        // ends with missing tenants.
        let _ = update_awaited_tenant_marks(&self.archive, address, &BTreeSet::new(), &awaited);
    }
}

impl CollectionRestore<'_> {
    /// Records which tenants this restore has brought back, and which it has left missing. Returns the tenants that it
    /// has left unchanged although they have shrunk. Those that have lost half of their objects or more count as missing.
    pub(super) async fn update_awaited_tenants(
        &self,
        job: &Job,
        facts: &MemberFacts,
    ) -> Result<BTreeSet<String>> {
        let request = &self.request;
        let archive = &self.archive;
        if !request.restores_tenants_in_place(archive, &self.target.name) {
            return Ok(BTreeSet::new());
        }
        let address = self.target.client.address();
        let may_await = !request.restores_to_unrelated_server(archive, address);
        let mut missing = BTreeSet::new();
        let mut dwindled = BTreeSet::new();
        if may_await {
            missing = self.find_tenants_server_lacks().await?;
        }
        for tenant in Box::pin(self.find_shrunken_tenants(job, may_await)).await? {
            missing.extend((may_await && tenant.is_halved).then(|| tenant.name.clone()));
            dwindled.insert(tenant.name);
        }
        let missing = hash_tenant_names(missing.iter().map(String::as_str));
        let restored = selected_backed_up_tenants(archive, &self.selection)?;
        let unfinished = self.incompletely_restored_tenants(facts)?;
        let restored = hash_tenant_names(restored.difference(&unfinished).map(Tenant::as_str));
        if let Err(error) = update_awaited_tenant_marks(archive, address, &restored, &missing)
            && !missing.is_empty()
        {
            self.session.warn(&format!(
                "cannot record that tenants are missing, so retention may delete their archives \
                 after the next backup: {error}"
            ));
        }
        Ok(dwindled)
    }

    /// The restored tenants that lack half of their objects or more, or lack references that an interrupted restore has
    /// not written. They do not count as brought back, so a tenant that was awaited remains awaited.
    fn incompletely_restored_tenants(&self, facts: &MemberFacts) -> Result<BTreeSet<Tenant>> {
        let rejects = self.target.folder.rejected()?.unwrap_or_default();
        let reasons = parse_reject_reasons(&rejects, self.number)?.into_iter();
        let unlinked =
            reasons.filter(|(_, reason)| RejectCause::of(reason) == RejectCause::LacksReferences);
        let mut tenants = facts.half_restored_tenants()?;
        tenants.extend(unlinked.map(|(key, _)| key.tenant));
        Ok(tenants)
    }

    /// The tenants that the server lacks after this restore, although an archive may hold them.
    async fn find_tenants_server_lacks(&self) -> Result<BTreeSet<String>> {
        let request = &self.request;
        let client = &self.target.client;
        let name = &self.target.name;
        if !request.is_restore_point && (request.merge || !request.tenants.is_empty()) {
            return Ok(BTreeSet::new());
        }
        let mut missing = self.tenants_restorable_later();
        if request.merge && !request.fills {
            let server = self.session.server_handle(client);
            for existing in server.fetch_selected_tenant_states(name, &missing).await? {
                missing.remove(&existing.name);
            }
        }
        Ok(missing)
    }

    /// The existing tenants that the restore has left unchanged, and that have fewer objects than their holders. A tenant
    /// that a gap reports anyway is returned only at half or less, and only if the job `may_await` tenants. Warns of the
    /// tenants that may be part of a loss, and that are neither reported nor counted.
    ///
    /// Counting activates an inactive tenant, so that is done only in a recovery: if the plan has found a loss, or if the
    /// server lacked half of the merged objects.
    async fn find_shrunken_tenants(
        &self,
        job: &Job,
        may_await: bool,
    ) -> Result<Vec<ShrunkenTenant>> {
        let Some(sources) = &self.request.tenant_sources else {
            return Ok(Vec::new());
        };
        let is_recovery = sources.is_recovery
            || MergeOutcomeCounts::from_receipts(job, self.number).are_at_least_half_new();
        let reported = sources.tenants_with_gap_cause(|it| *it == GapCause::OnServer);
        let mut names = BTreeSet::from_iter(sources.left_alone.keys().cloned());
        names.retain(|it| may_await || !reported.contains(it));

        let server = self.session.server_handle(&self.target.client);
        let mut active = Vec::new();
        let mut inactive = Vec::new();
        let mut uncounted = sources.uncounted;
        for state in server
            .fetch_selected_tenant_states(&self.target.name, &names)
            .await?
        {
            match state.status {
                TenantStatus::Hot => active.push(state.name),
                TenantStatus::Cold if is_recovery => inactive.push(state.name),
                _ => uncounted += u64::from(!reported.contains(&state.name)),
            }
        }

        let counts = self.count_objects_per_tenant(&active).await?;
        let mut counts = BTreeMap::from_iter(active.iter().zip(counts));
        let policy = self.session.context().policy;
        let target = &self.target;
        let scope = TenantScope::new(&policy, &target.folder, &target.client, &target.name);
        for window in inactive.chunks(TENANTS_PER_WINDOW) {
            match scope
                .with_tenants_active(window, self.count_objects_per_tenant(window))
                .await
            {
                // A reported tenant that cannot be counted is not known to have its objects, so it stays awaited.
                Err(error) if error.kind() == Kind::Unauthorised => {
                    let (named, others): (Vec<_>, Vec<_>) =
                        window.iter().partition(|it| reported.contains(*it));
                    counts.extend(named.into_iter().map(|it| (it, 0)));
                    uncounted += others.len() as u64;
                }
                found => counts.extend(window.iter().zip(found?)),
            }
        }

        if uncounted > 0 {
            self.session.warn(&format!(
                "left alone and not counted: {} of `{}` that may be part of the loss; to merge one, \
                 name it with --tenant",
                counted(uncounted, "inactive or offloaded tenant"),
                target.name
            ));
        }

        let shrunken = counts.into_iter().filter_map(|(name, now)| {
            let then = *sources.left_alone.get(name)?;
            let is_halved = is_half_or_more_lost(then, now);
            (is_halved || now < then && !reported.contains(name)).then(|| ShrunkenTenant {
                name: name.clone(),
                is_halved,
            })
        });
        Ok(shrunken.collect())
    }

    /// The number of objects in each of the active tenants with these `names`, in the same order.
    async fn count_objects_per_tenant(&self, names: &[String]) -> Result<Vec<u64>> {
        if names.is_empty() {
            return Ok(Vec::new());
        }
        let tenants = Vec::from_iter(names.iter().map(|it| Tenant::named(it)));
        self.target
            .client
            .counts()
            .of_tenants(&self.target.name, &tenants)
            .await
    }
}
