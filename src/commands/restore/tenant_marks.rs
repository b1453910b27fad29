//! Tells the destination what a restore does with inactive tenants, so that `status` and retention know it on any machine.
//!
//! Neither a backup that skips inactive tenants nor `status` looks into them. Without these marks, a tenant that a killed
//! restore has left half empty would pass for whole, and one that was brought back would have no holder.

use std::collections::BTreeSet;

use super::ArchivePlan;
use super::collection_restore::CollectionRestore;
use super::missing_tenants::some_names;
use super::precheck::selection::archived_tenants;
use crate::archive::Archive;
use crate::catalog::TenantHash;
use crate::commands::inventory::points::{GapCause, link_restored_tenants, note_restored_tenants};
use crate::commands::request::RestoreOptions;
use crate::commands::session::run_on_blocking_thread;
use crate::error::Result;
use crate::model::{CollectionName, Tenant};
use crate::weaviate::TenantStatus;

fn hashes<'a>(names: impl IntoIterator<Item = &'a str>) -> BTreeSet<TenantHash> {
    names.into_iter().map(TenantHash::from_name).collect()
}

impl RestoreOptions {
    /// True if whole tenants of `archive` return to a collection with its name.
    fn returns_tenants(&self, archive: &Archive, target: &CollectionName) -> bool {
        let is_part = self.subset.selects_objects() || self.skip_data || self.retry.is_some();
        !is_part
            && archive.is_ours()
            && !archive.tenants().is_empty()
            && archive.tenant_move().is_none()
            && *target == archive.header().collection
    }

    /// True for a copy on another server, which does not take the place of the collection that the backups save.
    fn is_copy(&self, archive: &Archive, address: &str) -> bool {
        let source = archive.header().options.cluster.as_str();
        source.contains("://") && source != address && self.everything.is_none()
    }
}

impl ArchivePlan {
    /// Marks the tenants that the job is about to create from holders as awaited, in case it never ends.
    pub(super) fn mark_tenants_as_awaited(&self) {
        let (request, address) = (&self.request, self.target.client.address());
        let Some(sources) = &request.tenant_sources else {
            return;
        };
        if !request.returns_tenants(&self.archive, &self.target.name)
            || request.is_copy(&self.archive, address)
        {
            return;
        }
        // A tenant that is named for a merge may exist.
        let named = request.tenants.iter().filter(|_| request.merge);
        let awaited = &hashes(sources.supplied()) - &hashes(named.map(String::as_str));
        // Many restores may only read the destination. Such a job warns if it ends with missing tenants.
        let _ = note_restored_tenants(&self.archive, address, &BTreeSet::new(), &awaited);
    }
}

impl CollectionRestore<'_> {
    /// Records which tenants this restore has brought back, and which it has left missing.
    pub(super) async fn mark_restored_tenants(&self) -> Result<()> {
        let (request, archive) = (&self.request, &self.archive);
        if !request.returns_tenants(archive, &self.target.name) {
            return Ok(());
        }
        let address = self.target.client.address();
        let is_copy = request.is_copy(archive, address);
        let missing = match is_copy {
            true => BTreeSet::new(),
            false => self.missing_tenants().await?,
        };
        let missing = hashes(missing.iter().map(String::as_str));
        let restored = archived_tenants(archive, &self.selection)?;
        let restored_hashes = hashes(restored.iter().map(Tenant::as_str));
        if let Err(error) = note_restored_tenants(archive, address, &restored_hashes, &missing)
            && !missing.is_empty()
        {
            self.session.warn(&format!(
                "cannot record that tenants are missing, so retention may delete their archives after the next backup: {error}"
            ));
        }
        if is_copy {
            return Ok(());
        }
        let (session, own) = (self.session.clone(), archive.clone());
        let linked =
            run_on_blocking_thread(move || link_restored_tenants(&session, &own, &restored_hashes))
                .await;
        let advice = "a backup that skips inactive tenants does not save";
        let remedy = "make the next backup with --activate-tenants";
        match linked {
            Ok(outdated) if outdated.is_empty() => {}
            Ok(outdated) => {
                let names = restored.iter().map(Tenant::to_string);
                let names = names.filter(|it| outdated.contains(&TenantHash::from_name(it)));
                let names = some_names(&names.collect());
                self.session.warn(&format!(
                    "{advice} what was restored into {names}; {remedy}"
                ));
            }
            Err(error) => self.session.warn(&format!(
                "cannot record that tenants are back ({error}), so {advice} them; {remedy}"
            )),
        }
        Ok(())
    }

    /// The tenants that the server lacks after this restore, although an archive may hold them.
    async fn missing_tenants(&self) -> Result<BTreeSet<String>> {
        let (request, client, name) = (&self.request, &self.target.client, &self.target.name);
        if !request.is_restore_point && (request.merge || !request.tenants.is_empty()) {
            return Ok(BTreeSet::new());
        }
        let mut missing = self.addable();
        let left_alone = self.in_gaps(|cause| *cause == GapCause::OnServer);
        if !request.merge || request.fills || missing.is_empty() && left_alone.is_empty() {
            return Ok(missing);
        }
        let mut active = Vec::new();
        for existing in client.tenants(name).await? {
            missing.remove(&existing.name);
            if existing.status == TenantStatus::Hot && left_alone.contains(&existing.name) {
                active.push(Tenant::named(&existing.name));
            }
        }
        if !active.is_empty() {
            // An application has probably created an empty tenant again.
            let counts = client.counts_of(name, &active).await?;
            let empty = active.iter().zip(counts).filter(|it| it.1 == 0);
            missing.extend(empty.map(|it| it.0.to_string()));
        }
        Ok(missing)
    }
}
