//! Makes the tenants due that `--verify` has seen in use, although the record of the archive lets them rest.
//!
//! The record is sealed before the verification, and never changes. So these tenants get a [`RestoreMark`] without an
//! address. Like the mark of a restore to another address, it makes them due and leaves their holder valid.

use std::collections::BTreeSet;

use super::facts::BackupFacts;
use super::job::Backup;
use crate::archive::short_name;
use crate::catalog::{RestoreMark, TenantHash, TenantsFromArchive};
use crate::compare::diff::SinceBackup;
use crate::error::Result;
use crate::live::tenants::temporary_activation::{
    record_use_by_others, tenants_to_deactivate, was_used_by_others,
};
use crate::model::Tenant;

impl Backup<'_> {
    /// Records in the job's state that other programs use the inactive tenants in which a comparison has found a change.
    pub(super) fn record_changed_inactive_tenants(&self, since: &SinceBackup) -> Result<()> {
        let changed = since.lacking.changed_inactive_tenants();
        record_use_by_others(&self.folder, &self.request.collection, &changed, &[])
    }

    /// Marks the tenants that the archive has read and lists as inactive, and that other programs have activated or
    /// changed. Call it at the end of the verification.
    pub(super) async fn mark_tenants_used_since_seal(&self, facts: &BackupFacts) -> Result<()> {
        // A clear changes the tenants anyway, and an archive in a pipe holds none.
        if self.seen.to_activate.is_empty()
            || self.is_before_clear
            || self.request.delivery.is_some()
        {
            return Ok(());
        }
        let name = &self.request.collection;
        // A write may show only when its tenant is to be deactivated.
        if !tenants_to_deactivate(&self.folder, &self.client, name)?.is_empty() {
            self.undo_changes_if_same_collection().await?;
        }
        let state = self.folder.state()?;
        let archived = facts.tenants.iter().flat_map(|it| &it.states);
        let used = archived.filter(|listed| {
            let tenant = Tenant::named(&listed.name);
            listed.status == "COLD"
                && self.seen.to_activate.contains(&tenant)
                && (self.seen.presence.is_active(&tenant)
                    || was_used_by_others(&state, name, &listed.name))
        });
        let changed = BTreeSet::from_iter(used.map(|it| TenantHash::from_name(&it.name)));
        if changed.is_empty() {
            return Ok(());
        }
        let labels = &self.request.labels;
        let mark = RestoreMark {
            id: RestoreMark::new_id(state.job.as_str()),
            short_name: short_name(name.as_str()),
            cluster: labels
                .cluster_label_or_address(self.client.address())
                .to_owned(),
            tenants: vec![TenantsFromArchive {
                changed,
                ..TenantsFromArchive::default()
            }],
            ..RestoreMark::default()
        };
        mark.save(&*self.storage)
    }
}
