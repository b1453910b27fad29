//! Lets a job continue after applications have rewritten all its witnesses.
//!
//! An import by upsert gives every witness a new creation time. That cannot be told apart from a collection that was
//! re-created with the same ids. So a job that reads the collection may accept the new times (a renewal), provided that
//! it then reads or compares everything once more.

use super::{IdentityMarks, Witness};
use crate::error::Result;
use crate::live::tenants::presence::fetch_tenants_with_status;
use crate::model::CollectionName;
use crate::weaviate::{Client, TenantStatus};

/// The rule for when a job accepts new creation times for its witnesses, after none of them has its recorded time any
/// more.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WitnessRenewalRule {
    /// The job never accepts new creation times for its witnesses, and stops if all of them were rewritten.
    Never,
    /// The job accepts new creation times if at least one witness still exists, with a later time. This is for a job
    /// that will then read or compare everything again.
    IfAnyExists,
    /// The job accepts new creation times only if all witnesses in active tenants still exist, with later times. This
    /// is for a job that is already reading for the second time: some applications rewrite their objects all the time.
    IfAllExist,
}

impl WitnessRenewalRule {
    /// Reads the witnesses in active tenants again, and returns those that were rewritten, with their new creation
    /// times. The list is empty if this rule does not let the job accept the new times.
    pub(super) async fn read_renewed_witnesses(
        self,
        client: &Client,
        name: &CollectionName,
        marks: &IdentityMarks,
    ) -> Result<Vec<Witness>> {
        let mut renewed = Vec::new();
        if self == WitnessRenewalRule::Never {
            return Ok(renewed);
        }
        let active = fetch_active_witness_tenants(client, name, marks).await?;
        for old in &marks.witnesses {
            let key = old.key.clone();
            if key
                .tenant
                .name()
                .is_some_and(|tenant| active.iter().all(|it| it != tenant))
            {
                continue;
            }
            match client.created(name, &key).await? {
                Some(created) if created > old.created => renewed.push(Witness { key, created }),
                _ if self == WitnessRenewalRule::IfAllExist => return Ok(Vec::new()),
                _ => {}
            }
        }
        Ok(renewed)
    }
}

/// The witnesses in active tenants that were rewritten or deleted. Failed requests are not retried.
pub(crate) async fn find_changed_witnesses(
    client: &Client,
    name: &CollectionName,
    marks: &IdentityMarks,
) -> Result<Vec<Witness>> {
    let active = fetch_active_witness_tenants(client, name, marks).await?;
    let mut changed = Vec::new();
    for witness in &marks.witnesses {
        if active.iter().any(|it| it == witness.key.tenant.as_str())
            && client.created(name, &witness.key).await? != Some(witness.created)
        {
            changed.push(witness.clone());
        }
    }
    Ok(changed)
}

/// The active ones among the tenants of the witnesses. Sends no request if no witness has a tenant.
pub(super) async fn fetch_active_witness_tenants(
    client: &Client,
    name: &CollectionName,
    marks: &IdentityMarks,
) -> Result<Vec<String>> {
    let tenants = marks.witness_tenant_names();
    if tenants.is_empty() {
        return Ok(tenants);
    }
    fetch_tenants_with_status(client, name, &tenants, TenantStatus::Hot).await
}
