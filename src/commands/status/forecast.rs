//! Reports what `col restore --all` would refuse, have to compute, or be unable to bring back.
//!
//! The checks are the restore's own, and `recovery.rs` has run them on the chosen archives. This module only turns
//! their results into findings: a refusal is a problem, and a cost or an omission is a note.

use super::context::StatusContext;
use super::finding::Finding;
use crate::error::Kind;

impl StatusContext<'_> {
    /// The findings about what `col restore --all` would do with each chosen archive: the collections that it would
    /// refuse, the vectors that the server may have to compute, and the data or inactive tenants that it would leave
    /// out.
    pub fn restore_forecast_findings(&self) -> Vec<Finding> {
        let forecast = &self.recovery.forecast;
        let mut findings = Vec::new();
        for chosen in self
            .collections_to_check_for_restore()
            .into_iter()
            .filter(|it| it.is_included_in_restore())
        {
            if chosen.archive.is_none() {
                continue;
            }
            let name = chosen.collection;
            if let Some(error) = forecast.refusals.get(name) {
                let message = format!("a restore of everything would refuse `{name}`: {error}");
                let backup = format!("`{}`", self.suggested_backup_command());
                let remedy = if error.kind() != Kind::Difference {
                    error.hint()
                } else {
                    None
                };
                findings.push(
                    Finding::problem("backups", message, remedy.unwrap_or(&backup))
                        .with_collections(&[name]),
                );
            }
            let mut notes = Vec::from_iter(forecast.omissions.get(name).cloned());
            notes.extend(forecast.costs.get(name).cloned());
            for note in notes {
                let message = format!("in a restore of `{name}`, {note}");
                findings
                    .push(Finding::neutral_note("destination", message).with_collections(&[name]));
            }
            findings.extend(self.skipped_tenant_findings(chosen));
        }
        findings
    }
}
