//! The way back for a restore whose target the server lists and has not loaded.

use crate::archive::Contents;
use crate::commands::inventory::minute;
use crate::commands::restore::RestoreOperation;
use crate::error::Error;
use crate::printed::{PrintedCommand, Verb};

impl RestoreOperation<'_> {
    /// Adds to the hint how the other collections of the job can be restored meanwhile.
    pub(super) fn offer_exclusion(&self, error: Error) -> Error {
        let mut parts = self.group.parts.iter();
        let broken = error
            .unloaded()
            .and_then(|unloaded| parts.find(|it| it.name.as_str() == unloaded.collection));
        let is_chosen = self.requests.iter().all(|it| it.is_restore_point);
        let Some(part) = broken.filter(|_| is_chosen && self.requests.len() > 1) else {
            return error;
        };
        error.with_further_hint(&format!(
            "to restore only the other collections, add --exclude {}",
            part.archive.header().collection
        ))
    }

    /// Adds `col rm` to the hint, if no node has loaded a shard of the target and its archive has all of it.
    pub(super) fn offer_removal(&self, error: Error) -> Error {
        let Some(unloaded) = error.unloaded().filter(|it| it.is_whole) else {
            return error;
        };
        let mut all = self.requests.iter().zip(&self.group.parts);
        let Some((request, part)) = all.find(|it| it.1.name.as_str() == unloaded.collection) else {
            return error;
        };
        let (archive, header) = (&part.archive, part.archive.header());
        let rules = request.rules(archive);
        let is_whole = archive.is_ours()
            && archive.is_complete()
            && header.collection == part.name
            && header.contents == Contents::Full
            && header.options.tenants.is_empty()
            && archive.skipped_tenants().is_empty();
        let restores_all = rules.with_vectors
            && !(rules.is_selection || rules.is_narrowed || request.skip_data)
            && request.tenants.is_empty();
        if !is_whole || !restores_all {
            return error;
        }
        let last_resort = format!(
            "as the last resort, run `{}` and repeat this restore, \
             which loses the writes since {}",
            PrintedCommand::of(Verb::Remove, &part.name),
            minute(header.started)
        );
        error.with_further_hint(&last_resort)
    }
}
