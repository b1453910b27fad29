//! The findings of `status` about collections that the server lists in its schema but has not loaded.
//!
//! The intact shards of such a collection may have writes that no archive holds. So every remedy begins with steps that
//! lose nothing, and `col rm` is offered only if no node has loaded a shard and an archive can restore the collection.

use super::context::StatusContext;
use super::finding::Finding;
use super::server::ServerState;
use crate::error::Unloaded;
use crate::inventory::format_to_minute;
use crate::printed::{PrintedCommand, Verb};
use crate::weaviate::Client;

/// The command that prints the steps for an unloaded collection.
const RUNBOOK: &str = "`elysiactl help -k recover#a-collection-is-not-loaded`";

impl ServerState {
    /// Returns one problem, with the steps to repair it, for each collection that the server lists but has not loaded.
    /// `context` is `None` if the backup destination cannot be read, and then no restore is suggested.
    pub fn unloaded_collection_problems(
        &self,
        client: &Client,
        context: Option<&StatusContext<'_>>,
    ) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (name, error) in &self.unloaded {
            let Some(unloaded) = error.unloaded() else {
                continue;
            };
            let mut steps = vec![Client::FIRST_STEPS_IF_UNLOADED.to_owned()];
            if let Some(command) = client.deactivation_command(unloaded) {
                steps.push(format!(
                    "backups with --skip-inactive save the other tenants after {command}"
                ));
            } else if self.is_multi_tenant(name) {
                let step = "if the server's log names tenants, deactivate these and restart \
                            it, which brings the others back";
                steps.push(step.to_owned());
            }
            let removal = context.and_then(|it| it.delete_and_restore_remedy(unloaded));
            steps.push(removal.unwrap_or_else(|| format!("then follow {RUNBOOK}")));
            findings.push(
                Finding::problem("shards", error.message(), steps.join("; "))
                    .with_collections(&[name]),
            );
        }
        findings
    }

    /// True if the schema of the collection `name` enables multi-tenancy.
    fn is_multi_tenant(&self, name: &str) -> bool {
        let schema = self.schemas.get(name);
        schema.is_some_and(|it| it.has_tenants().is_ok_and(|has_tenants| has_tenants))
    }
}

impl StatusContext<'_> {
    /// The last-resort remedy for an unloaded collection: the commands that delete it and restore it from its archive.
    /// `None` unless it is certain that no shard is loaded, and the archive can restore the whole collection.
    fn delete_and_restore_remedy(&self, unloaded: &Unloaded) -> Option<String> {
        let name = unloaded.collection.as_str();
        let chosen = self.choice.collections.get(name)?;
        if !unloaded.is_whole {
            return None;
        }
        let place = chosen.archive?;
        if !chosen.is_included_in_restore() {
            return None;
        }
        let entry = self.catalog_entry_at(place);
        let stock = &self.overview?.stock;
        let point = self.recovery.points.get(name);
        let has_all_holders = point.is_some_and(|it| it.sources.gaps.is_empty());
        let is_restorable = self.choice.obstacle_to_restore(chosen).is_none()
            && !self.recovery.forecast.refusals.contains_key(name)
            && stock
                .listing
                .archives_in_cold_storage(&*stock.storage, &[entry.file.as_str()])
                .is_empty()
            && stock
                .open_as_far_as_key_allows(entry)
                .is_ok_and(|it| has_all_holders || it.skipped_tenants().is_empty());
        is_restorable.then(|| {
            format!(
                "as the last resort, run `{}` and {}, which loses the \
                 writes since {}; see {RUNBOOK}",
                PrintedCommand::of(Verb::Remove, name),
                self.recovery.suggested_restore_command_for(&[name]),
                format_to_minute(entry.timestamp)
            )
        })
    }
}
