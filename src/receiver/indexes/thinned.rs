//! Makes sure that searches find what remains in the *thinned* tenants of a copy's target: those with a graph index
//! from which the job has deleted objects.
//!
//! Searches pass through the deleted nodes of a graph only until its tenant is loaded again, and an inactive tenant gets
//! no cleanup. So the job checks such a tenant after it has deactivated it. Tenants that stay active are left to the
//! server. A tenant is recorded from before the deletion until after its check, so a resumed job makes up for the check.

use std::collections::BTreeSet;

use crate::error::Result;
use crate::job::Bounds;
use crate::journal::{Encoding, FilePerCollection, JobRecord, OnDamage, OnRestart};
use crate::listing::versions::{Version, Versions};
use crate::live::handle::Fields;
use crate::live::tenants::change::pair_tenants_with_status;
use crate::model::{Key, Tenant};
use crate::pipe::Budget;
use crate::receiver::Target;
use crate::receiver::indexes::searchable::IndexStageJob;
use crate::session::OperationFuture;
use crate::weaviate::{CollectionIndexSettings, TenantStatus};

/// The record of the thinned tenants of one target that the job has not checked yet.
const THINNED_TENANTS: JobRecord<FilePerCollection, BTreeSet<Tenant>> = JobRecord {
    file: FilePerCollection::Topic("thinned"),
    encoding: Encoding::JSON,
    on_restart: OnRestart::Dropped,
    on_damage: OnDamage::Delete {
        consequence: Some("searches may then miss objects of inactive tenants"),
    },
};

const PAGE_OF_KEYS: Budget = Budget::of(1_000, 4 << 20);

impl Target<'_> {
    /// Records the tenants of these objects as thinned, if they have a graph index. Call this before the deletion.
    pub fn record_thinned_tenants(&self, deleted: &[Key]) -> Result<()> {
        let indexes = CollectionIndexSettings::of(&self.definition);
        let has_graph = indexes.is_ok_and(|all| all.vectors.iter().any(|it| it.is_graph));
        if !has_graph || !self.definition.has_tenants()? {
            return Ok(());
        }
        let mut thinned = self.thinned_tenants()?;
        let before = thinned.len();
        thinned.extend(deleted.iter().map(|key| key.tenant.clone()));
        if thinned.len() > before {
            self.save_thinned_tenants(&thinned)?;
        }
        Ok(())
    }

    /// The thinned tenants that the job has not checked yet.
    pub fn thinned_tenants(&self) -> Result<BTreeSet<Tenant>> {
        let record = THINNED_TENANTS.in_folder(&self.folder, self.name.as_str());
        Ok(record.read()?.unwrap_or_default())
    }

    fn save_thinned_tenants(&self, thinned: &BTreeSet<Tenant>) -> Result<()> {
        let record = THINNED_TENANTS.in_folder(&self.folder, self.name.as_str());
        record.save(thinned)
    }

    /// Searches for every object of the thinned tenants that the job keeps inactive, and repairs the missed ones. Sends
    /// no request if there is no such tenant.
    pub fn make_thinned_tenants_searchable(&self) -> OperationFuture<'_, ()> {
        Box::pin(async move {
            let mut thinned = self.thinned_tenants()?;
            let mut due = thinned.clone();
            due.retain(|it| self.inactive.manages_tenant(it));
            if due.is_empty() {
                return Ok(());
            }

            let policy = self.session.context().policy;
            self.deactivate_and_list_inactive_tenants().await?;
            let find = || {
                let states = pair_tenants_with_status(&due, TenantStatus::Cold);
                self.find_deleted_tenants(states)
            };
            let deleted = policy.run("list tenants", find).await?;
            for window in self.windows_of_inactive_tenants(due.difference(&deleted)) {
                for tenant in &window {
                    let reload = || Box::pin(self.inactive.reload_if_kept_for_witness(tenant));
                    policy.run("deactivate tenants", reload).await?;
                }
                let check = Box::pin(self.search_for_remaining_objects(&window));
                self.with_tenants_active_until_done(&window, check).await?;
                thinned.retain(|it| !window.contains(it));
                self.save_thinned_tenants(&thinned)?;
            }
            Ok(())
        })
    }

    /// Has the server load those of these tenants again that the job keeps inactive, and has activated for a check.
    /// Returns them. They take turns, so that those which identify the collection are never inactive together.
    pub fn reload_activated_tenants<'s>(
        &'s self,
        tenants: &'s BTreeSet<Tenant>,
    ) -> OperationFuture<'s, BTreeSet<Tenant>> {
        Box::pin(async move {
            let policy = self.session.context().policy;
            let mut reloaded = BTreeSet::new();
            for tenant in tenants {
                let reload = || Box::pin(self.inactive.reload_if_activated(tenant));
                if policy.run("deactivate tenants", reload).await? {
                    reloaded.insert(tenant.clone());
                }
            }
            Ok(reloaded)
        })
    }

    /// Lists the objects of these sorted tenants, which are active now, and makes sure that searches find them.
    async fn search_for_remaining_objects(&self, window: &[Tenant]) -> Result<()> {
        let tenants = BTreeSet::from_iter(window.iter().cloned());
        self.forget_tenant_check_results(&tenants)?;

        let keys = self.open_emptied_keys_file("remaining")?;
        let live = self.collection_handle(&self.definition);
        let source = live.new_object_source(Fields::Keys, window.to_vec());
        let mut pages = live.page_reader_for_ranges(&source, vec![Bounds::ALL_KEYS], PAGE_OF_KEYS);
        while let Some(page) = pages.next().await? {
            keys.set_version_of_keys(&page.keys, Version::Uncertain)?;
        }

        let remaining = RemainingObjects { target: self, keys };
        self.make_searchable_in_active_tenants(&remaining, &tenants)
            .await
    }
}

/// The keys of the objects that remain in some thinned tenants.
struct RemainingObjects<'a> {
    target: &'a Target<'a>,
    keys: Versions,
}

impl IndexStageJob for RemainingObjects<'_> {
    fn written_keys(&self) -> OperationFuture<'_, &Versions> {
        Box::pin(async { Ok(&self.keys) })
    }

    /// False, so that no object is deleted for a repair: nothing here could write it again.
    fn is_only_writer_of_target(&self) -> bool {
        false
    }

    fn copies_missing_objects_itself(&self) -> bool {
        true
    }

    fn has_thinned_graphs(&self) -> bool {
        true
    }

    fn reload_thinned_tenants<'s>(
        &'s self,
        tenants: &'s BTreeSet<Tenant>,
    ) -> OperationFuture<'s, BTreeSet<Tenant>> {
        self.target.reload_activated_tenants(tenants)
    }
}
