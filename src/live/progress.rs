//! Decides whether a stage that reads a live collection records its progress, and defines what the stage must record of
//! the read.
//!
//! The checks of a read compare the listed objects with the server's counts. A read that several attempts share must
//! give those checks the same numbers as a read that was never interrupted.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::job::Tuning;
use crate::journal::StageProgress;
use crate::live::tenants::TENANTS_PER_WINDOW;
use crate::model::{CollectionName, Tenant};
use crate::session::Session;
use crate::weaviate::{Client, Evidence, Uptime};

/// The most objects with which a stage counts as too short to record its progress, because it needs only a few
/// requests.
const FEW_OBJECTS: u64 = 4_000;

/// True if a stage with about this many objects and tenants, and without a rate limit, is too short for recording its
/// progress to be worthwhile. The caller must record the progress anyway if the job was interrupted before.
pub(crate) fn is_not_worth_recording(tuning: &Tuning, objects: u64, tenants: usize) -> bool {
    let rate = tuning.objects_per_second.or(tuning.bytes_per_second);
    rate.is_none() && objects <= FEW_OBJECTS && tenants <= TENANTS_PER_WINDOW
}

/// Returns `progress` tied to the server's current uptime, so that recorded steps become invalid when the server
/// restarts: a restart may undo the job's last changes. If a restart could go unnoticed, the returned progress records
/// nothing.
pub(crate) async fn valid_until_server_restart(
    session: &Session,
    client: &Client,
    progress: StageProgress,
) -> Result<StageProgress> {
    let uptime = session
        .server_handle(client)
        .cluster_restart_state()
        .await?;
    match uptime.map(Uptime::without_redundant_log_length) {
        Some(uptime) => progress.with_basis(&uptime),
        None => Ok(StageProgress::unrecorded()),
    }
}

/// How many objects one part of a read of a live collection has listed, whether or not the job selects them, and what
/// the read has shown about the replicas.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct ListedObjects {
    /// The number of listed objects in each tenant, by the name that the tenant has on the server.
    pub counts: BTreeMap<Tenant, u64>,
    /// What the whole read has shown about the replicas so far, without the object counts; `None` if replicas are not
    /// compared.
    evidence: Option<Evidence>,
}

impl ListedObjects {
    /// Builds the value from the numbers of listed objects per tenant, and from what the client's pages of the
    /// collection have shown about its replicas so far. The numbers of a tenant that appears several times are summed.
    pub fn from_counts_and_evidence(
        counts: Vec<(Tenant, u64)>,
        client: &Client,
        name: &CollectionName,
    ) -> Self {
        let mut listed = ListedObjects::default();
        listed.add_counts(counts);
        listed.copy_evidence_from_client(client, name);
        listed
    }

    fn add_counts(&mut self, counts: impl IntoIterator<Item = (Tenant, u64)>) {
        for (tenant, count) in counts {
            *self.counts.entry(tenant).or_default() += count;
        }
    }

    /// Adds one to the number of listed objects of a tenant.
    pub fn increment_tenant_count(&mut self, tenant: &Tenant) {
        match self.counts.get_mut(tenant) {
            Some(count) => *count += 1,
            None => drop(self.counts.insert(tenant.clone(), 1)),
        }
    }

    /// The number of objects that were listed in a tenant.
    pub fn count_in_tenant(&self, tenant: &Tenant) -> u64 {
        self.counts.get(tenant).copied().unwrap_or(0)
    }

    /// Replaces the stored evidence about the replicas by what the client's pages of the collection have shown so far.
    pub fn copy_evidence_from_client(&mut self, client: &Client, name: &CollectionName) {
        self.evidence = client.replica_evidence_without_counts(name);
    }

    /// Adds the object counts of a later part of the same read, and takes over that part's evidence about the replicas.
    pub fn merge_later_listing(&mut self, later: ListedObjects) {
        self.add_counts(later.counts);
        self.evidence = later.evidence;
    }

    /// Gives the client these object counts and this evidence about the replicas, so that its next pages of the
    /// collection count as a continuation of the same read.
    pub fn copy_evidence_to_client(&self, client: &Client, name: &CollectionName) {
        if self.counts.is_empty() && self.evidence.is_none() {
            return;
        }
        let unchecked = || Evidence {
            is_unchecked: true,
            ..Evidence::default()
        };
        let evidence = Evidence {
            listed: self.counts.clone(),
            ..self.evidence.clone().unwrap_or_else(unchecked)
        };
        client.replace_replica_evidence(name, evidence);
    }
}
