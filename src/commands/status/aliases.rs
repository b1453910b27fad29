//! The note of `status` about aliases that the last backup has saved, and that the server no longer has.

use super::context::StatusContext;
use super::finding::{Finding, join_first_few_names};
use crate::inventory::quoted;

impl StatusContext<'_> {
    /// The note, if there is one, about the vanished aliases of the selected collections that are still on the server.
    /// An alias that the backups name is a problem of its own.
    pub fn vanished_aliases_note(&self) -> Option<Finding> {
        let server = self.server.filter(|it| it.are_aliases_listed)?;
        let named = self.explicitly_named_collections();
        let saved = self.choice.aliases.iter();
        let mut vanished = Vec::from_iter(saved.map(|(alias, target)| (*alias, *target)));
        vanished.retain(|&(alias, target)| {
            !server.aliases.contains_key(alias)
                && !server.collections.contains(alias)
                && !named.contains(alias)
                && server.collections.contains(target)
                && self.request.selector.selects(target)
                && !self.is_unfinished_job_target(target)
        });

        let (alias, target) = *vanished.first()?;
        let names = Vec::from_iter(vanished.iter().map(|(alias, _)| *alias));
        let message = format!(
            "aliases that have vanished since the last backup: {}",
            join_first_few_names(&names)
        );
        let body = serde_json::json!({"alias": alias, "class": target}).to_string();
        let remedy = format!(
            "only if that was not intended, create each again, as with `curl -H 'Content-Type: \
             application/json' -d {} {}` and your key",
            quoted(&body),
            quoted(&format!("{}/v1/aliases", self.address))
        );
        let note = Finding::neutral_note("aliases", message).with_remedy(remedy);
        Some(note.with_collections(&names))
    }
}
