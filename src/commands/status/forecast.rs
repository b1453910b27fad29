//! Turns the answers of the restore's own checks into findings.

use super::finding::{Finding, few};
use super::recovery::Recovery;
use super::scene::Scene;
use crate::error::Kind;

impl Scene<'_> {
    /// What the restore of everything would refuse, compute or leave out.
    pub fn forecast(&self) -> Vec<Finding> {
        let Recovery { forecast, gaps, .. } = self.recovery;
        let mut findings = Vec::new();
        for chosen in self.restored().into_iter().filter(|it| it.is_restored()) {
            let (name, Some(place)) = (chosen.collection, chosen.archive) else {
                continue;
            };
            if let Some(error) = forecast.refusals.get(name) {
                let message = format!("a restore of everything would refuse `{name}`: {error}");
                let backup = format!("`{}`", self.backup_command());
                let remedy = error.hint().filter(|_| error.kind() != Kind::Difference);
                findings.push(
                    Finding::problem("backups", message, remedy.unwrap_or(&backup)).about(&[name]),
                );
            }
            let mut notes = Vec::from_iter(forecast.omissions.get(name).cloned());
            notes.extend(forecast.costs.get(name).cloned());
            if let Some(tenants) = gaps.lacking.get(&place) {
                let names = few(&Vec::from_iter(tenants.iter().map(String::as_str)));
                let colon = if names.is_empty() { "" } else { ": " };
                notes.push(format!(
                    "its last archive lacks inactive or offloaded tenants{colon}{names}"
                ));
            } else if let Some(last) = chosen.last_usable.filter(|it| Some(*it) != chosen.newest) {
                let [taken, last] = [place, last].map(|at| &self.entry(at).file);
                notes.push(format!(
                    "`{taken}` is used, because the newer `{last}` lacks tenants"
                ));
            }
            for note in notes {
                let message = format!("in a restore of `{name}`, {note}");
                findings.push(Finding::note("destination", message).about(&[name]));
            }
        }
        findings
    }
}
