//! Activates inactive tenants for the comparison of `--replace`, which comes before the user is asked and so before the
//! job exists.
//!
//! A *provisional* job records the activated tenants meanwhile, and is deleted once they are inactive again. After a
//! crash it is never continued, because nobody has confirmed it: the next attempt deactivates its tenants and starts
//! over.

use std::sync::Arc;

use crate::commands::driver::{NewJob, unwrap_job_folder_arc};
use crate::commands::restore::provisional::PROVISIONAL;
use crate::earlier::Earlier;
use crate::error::Result;
use crate::job::Identity;
use crate::journal::{JobFolder, State};
use crate::live::handle::CollectionHandle;
use crate::live::identity::{IdentityMarks, read_witnesses_across_tenants};
use crate::live::tenants::activation::TenantsToActivate;
use crate::live::tenants::scope::TenantScope;
use crate::live::tenants::undo;
use crate::live::tenants::writes::OwnWritesFile;
use crate::model::Tenant;
use crate::session::Session;

/// The temporary activation of the inactive tenants that one comparison reads.
pub(super) struct Activation<'a> {
    live: &'a CollectionHandle,
    tenants: &'a [Tenant],
    folder: Arc<JobFolder>,
    /// The marks by which the provisional job identifies the collection. `None` if the folder is that of an earlier
    /// job, which has its own marks.
    marks: Option<IdentityMarks>,
}

impl<'a> Activation<'a> {
    /// Chooses the folder that records the activation: that of the `earlier` job, or that of a new provisional one.
    /// Changes nothing on the server.
    pub async fn in_earlier_or_provisional_job(
        live: &'a CollectionHandle,
        tenants: &'a [Tenant],
        active: &[Tenant],
        earlier: Option<&Earlier>,
        new: NewJob<'_>,
        job: Identity,
    ) -> Result<Self> {
        let (folder, marks) = if let Some(earlier) = earlier {
            (earlier.folder.clone(), None)
        } else {
            let mut marks = IdentityMarks::from_shard_names(Vec::new());
            marks.of = IdentityMarks::storage_key(&job, &live.name);
            marks.add_witnesses(read_witnesses_across_tenants(live, active).await?);
            let note = |state: &mut State| {
                PROVISIONAL.set(state);
                state.address = Some(live.client.address().to_owned());
            };
            let claimed = new.create(job, |folder| marks.save(folder), note)?;
            // The comparison writes nothing, so every write that it meets comes from others.
            OwnWritesFile::open(&claimed.folder, &live.name)?;
            (claimed.folder, Some(marks))
        };
        Ok(Activation {
            live,
            tenants,
            folder,
            marks,
        })
    }

    /// A handle that changes the states of the collection's tenants, and records the changes in the job's folder.
    fn tenant_scope(&self) -> TenantScope<'_> {
        let live = self.live;
        TenantScope::new(&live.policy, &self.folder, &live.client, &live.name)
    }

    /// Activates the `first` tenants until the comparison ends, because their objects may be all that identifies the
    /// collection. Returns the tenants that the comparison has to activate as it goes.
    pub async fn activate_witness_tenants(
        &mut self,
        first: &[Tenant],
    ) -> Result<TenantsToActivate> {
        let live = self.live;
        self.tenant_scope()
            .activate_tenants(&tenant_names(first))
            .await?;
        if let Some(marks) = &mut self.marks {
            marks.add_witnesses(read_witnesses_across_tenants(live, first).await?);
            marks.save(&self.folder)?;
        }
        Ok(TenantsToActivate {
            tenants: self.tenants.iter().cloned().collect(),
            folder: self.folder.clone(),
            visitor: None,
        })
    }

    /// Deactivates the tenants that were activated for the comparison, and removes the provisional job. The caller must
    /// do this even if the comparison has failed.
    pub async fn deactivate_and_clean_up(self, session: &Session) -> Result<()> {
        self.tenant_scope()
            .undo_tenant_activations(&tenant_names(self.tenants))
            .await?;
        undo::deactivate_borrowed_tenants(session, &self.live.client, &self.folder).await?;
        if self.marks.is_some() {
            unwrap_job_folder_arc(self.folder)?.remove()?;
        }
        Ok(())
    }
}

fn tenant_names(tenants: &[Tenant]) -> Vec<String> {
    tenants.iter().map(Tenant::to_string).collect()
}
