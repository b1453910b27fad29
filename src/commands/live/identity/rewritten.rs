//! An import by upsert gives every witness a new creation time. Nothing tells it from a collection that was created again
//! with the same ids. So a job that reads may take the new times, if it then reads or compares everything once more.

use super::{Marks, Witness};
use crate::commands::live::tenants::presence::with_status;
use crate::error::Result;
use crate::model::CollectionName;
use crate::weaviate::{Client, TenantStatus};

/// When a job takes new creation times for its witnesses, after none of them has its old one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Renewal {
    Never,
    /// For a job that will read or compare everything again.
    IfAnyExists,
    /// For that second reading: some applications rewrite their objects all the time.
    IfAllExist,
}

impl Renewal {
    /// The witnesses in active tenants with their new times; empty if the job must not take them.
    pub(super) async fn witnesses(
        self,
        client: &Client,
        name: &CollectionName,
        marks: &Marks,
    ) -> Result<Vec<Witness>> {
        let mut renewed = Vec::new();
        if self == Renewal::Never {
            return Ok(renewed);
        }
        let mut active = marks.witness_tenants();
        if !active.is_empty() {
            active = with_status(client, name, &active, TenantStatus::Hot).await?;
        }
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
                _ if self == Renewal::IfAllExist => return Ok(Vec::new()),
                _ => {}
            }
        }
        Ok(renewed)
    }
}
