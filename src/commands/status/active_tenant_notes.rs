//! Reports the losses of active tenants that are too small for a problem, with the way to undo them.

use super::context::StatusContext;
use super::finding::Finding;

impl StatusContext<'_> {
    /// The notes about the collections whose active tenants have lost objects without being a problem.
    pub fn active_tenant_notes(&self) -> Vec<Finding> {
        let Some(server) = self.server else {
            return Vec::new();
        };
        let mut notes = Vec::new();
        for archived in self.selected_collections_with_usable_archive() {
            let name = archived.name;
            let Some(active) = server.active_tenants_of(name) else {
                continue;
            };
            if server.halvings.contains_key(name) {
                continue;
            }
            let Some(message) = active.note(name) else {
                continue;
            };
            let note = Finding::neutral_note("tenants", message).with_collections(&[name]);
            notes.push(match self.merge_for_loss(archived.place) {
                Ok(merge) => note
                    .with_remedy(format!(
                        "only if that was not intended, bring the objects back with {}",
                        merge.commands
                    ))
                    .with_explanation(merge.explanation),
                Err(conflict) => note.with_remedy(format!(
                    "only if that was not intended, first {}",
                    conflict.remedy()
                )),
            });
        }
        notes
    }
}
