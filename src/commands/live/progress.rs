//! Whether a stage that reads a live collection records its progress, and what it must record of the read.
//!
//! The checks of a read compare the listed objects with the server's counts. A read that several attempts share must
//! give them the same numbers as one that was never interrupted.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::commands::live::tenants::TENANTS_PER_WINDOW;
use crate::commands::session::Session;
use crate::error::Result;
use crate::job::Tuning;
use crate::journal::StageProgress;
use crate::model::{CollectionName, Tenant};
use crate::weaviate::{Client, Evidence, Uptime};

/// A stage with at most this many objects needs only a few requests.
const FEW_OBJECTS: u64 = 4_000;

/// True if a stage with about this many objects and tenants is too short to be worth a record. That does not hold for a
/// job that was interrupted before, whatever its size.
pub(crate) fn is_short_stage(tuning: &Tuning, objects: u64, tenants: usize) -> bool {
    let rate = tuning.objects_per_second.or(tuning.bytes_per_second);
    rate.is_none() && objects <= FEW_OBJECTS && tenants <= TENANTS_PER_WINDOW
}

/// Limits `progress` to the time until the server restarts, because a restart may undo the job's last changes. Nothing
/// is recorded if a restart could go unnoticed.
pub(crate) async fn until_restart(
    session: &Session,
    client: &Client,
    progress: StageProgress,
) -> Result<StageProgress> {
    let uptime = session.server_handle(client).uptime().await?;
    match uptime.map(Uptime::without_needless_entries) {
        Some(uptime) => progress.based_on(&uptime),
        None => Ok(StageProgress::unrecorded()),
    }
}

/// The objects that a part of a read has listed, selected or not, and what the read has shown about the replicas.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct ListedObjects {
    /// The number of objects in each tenant, by the name that the server knows.
    pub counts: BTreeMap<Tenant, u64>,
    /// The evidence of the whole read so far, without its counts; `None` if replicas are not compared.
    evidence: Option<Evidence>,
}

impl ListedObjects {
    /// These counts of tenants, which may repeat, with what the client's pages of a collection have shown so far.
    pub fn of(counts: Vec<(Tenant, u64)>, client: &Client, name: &CollectionName) -> Self {
        let mut listed = ListedObjects::default();
        listed.add_counts(counts);
        listed.add_evidence(client, name);
        listed
    }

    fn add_counts(&mut self, counts: impl IntoIterator<Item = (Tenant, u64)>) {
        for (tenant, count) in counts {
            *self.counts.entry(tenant).or_default() += count;
        }
    }

    /// Counts one more object of a tenant.
    pub fn count_object(&mut self, tenant: &Tenant) {
        match self.counts.get_mut(tenant) {
            Some(count) => *count += 1,
            None => drop(self.counts.insert(tenant.clone(), 1)),
        }
    }

    /// The number of objects that were listed in a tenant.
    pub fn count_in_tenant(&self, tenant: &Tenant) -> u64 {
        self.counts.get(tenant).copied().unwrap_or(0)
    }

    /// Adds what the client's pages of a collection have shown about its replicas so far.
    pub fn add_evidence(&mut self, client: &Client, name: &CollectionName) {
        self.evidence = client.evidence_without_counts(name);
    }

    /// Adds a later part of the same read.
    pub fn add(&mut self, later: ListedObjects) {
        self.add_counts(later.counts);
        self.evidence = later.evidence;
    }

    /// Tells the client that its next pages of a collection continue this read.
    pub fn continue_read(&self, client: &Client, name: &CollectionName) {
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
        client.replace_evidence(name, evidence);
    }
}
