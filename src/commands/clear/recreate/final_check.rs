//! Checks right before a deletion that the collection is as planned, and that the archive holds everything.

use std::collections::{HashMap, HashSet};

use crate::commands::clear::changed_since_plan_error;
use crate::commands::clear::recreate::Recreation;
use crate::count::{counted, grouped};
use crate::error::{Error, Result};
use crate::live::obligations::definition::{SavedSchema, active_tenants_among};
use crate::model::Tenant;

impl Recreation {
    /// Fails if the collection has objects or tenants that the user has not confirmed, or objects that the archive of
    /// `--backup-to` lacks. `--with-new` skips the check.
    pub(super) async fn refuse_unconfirmed_data(&self, kept: &SavedSchema) -> Result<()> {
        let Some(planned) = self.planned.as_ref().filter(|planned| !planned.with_new) else {
            return Ok(());
        };

        if let Some(copy) = &planned.archive {
            copy.check_holds_all_objects(
                &planned.safety,
                &kept.definition,
                &kept.tenants,
                &self.folder,
                planned.delete_schema,
            )
            .await?;
            if planned.is_blocked {
                return self.check_no_new_tenant(kept).await;
            }
        }

        let tenants = self.fetch_tenants(&kept.definition).await?;
        let planned_tenants: HashSet<_> = planned.tenants.iter().collect();
        for tenant in &tenants {
            if !planned_tenants.contains(tenant) {
                return Err(self.changed_collection_error(&format!(
                    "tenant `{}` was created, or its state changed",
                    tenant.name
                )));
            }
        }
        if tenants.len() < planned.tenants.len() {
            return Err(self.changed_collection_error("some of its tenants were deleted"));
        }

        if planned.archive.is_some() && self.client.counts_by_single_replica(&self.name) {
            // The counts of single replicas differ without any write, and the archive was just seen to hold every
            // object.
            return Ok(());
        }

        let active = if kept.definition.has_tenants()? {
            active_tenants_among(&tenants)
        } else {
            vec![Tenant::NONE]
        };
        let counts = self.client.counts().of_tenants(&self.name, &active).await?;
        let planned_counts: HashMap<_, _> = planned.counts.iter().cloned().collect();
        for (tenant, count) in active.into_iter().zip(counts) {
            let then = planned_counts.get(&tenant).copied().unwrap_or(0);
            if count > then {
                let whose = tenant.name().map(|name| format!("tenant `{name}` of "));
                return Err(self.changed_collection_error(&format!(
                    "{}it held {} and now holds {}",
                    whose.unwrap_or_default(),
                    counted(then, "object"),
                    grouped(count)
                )));
            }
        }
        Ok(())
    }

    /// Fails if a tenant was created or activated since the plan, because the block on writes does not cover such a
    /// tenant.
    async fn check_no_new_tenant(&self, kept: &SavedSchema) -> Result<()> {
        if !kept.definition.has_tenants()? {
            return Ok(());
        }
        let compared: HashSet<Tenant> = active_tenants_among(&kept.tenants).into_iter().collect();
        let now = active_tenants_among(&self.client.tenants().list(&self.name).await?);
        match now.iter().find(|it| !compared.contains(it)) {
            Some(tenant) => Err(self.changed_collection_error(&format!(
                "tenant `{tenant}` was created, or its state changed"
            ))),
            None => Ok(()),
        }
    }

    pub(super) fn changed_collection_error(&self, what: &str) -> Error {
        let planned = self.planned.as_ref();
        let delete_schema = planned.is_some_and(|planned| planned.delete_schema);
        changed_since_plan_error(&self.name, what, delete_schema)
    }
}
