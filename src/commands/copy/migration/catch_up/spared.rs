//! Keeps the catch-up of a merge from erasing what the source says nothing about, such as a vector that only the
//! target's object has. The job's own objects are not protected, because they hold only what came from the source.

use std::collections::BTreeMap;

use super::CatchUp;
use crate::commands::copy::migration::batch::{BatchOutcome, Copier};
use crate::error::Result;
use crate::model::Key;
use crate::pipe::{Reject, RejectCause};
use crate::sync::erased;

impl CatchUp<'_> {
    /// Copies the objects with these sorted keys, except those that would lose a protected part. These count as refused,
    /// unless they are equal in everything else.
    pub(super) async fn copy_unless_erasing(
        &self,
        copier: &Copier,
        keys: &[Key],
    ) -> Result<BatchOutcome> {
        let comparison = &copier.comparison;
        let (Some(existing), Some(own)) = (&self.existing, &comparison.own) else {
            return copier.copy_objects(self.member, keys).await;
        };
        let page = comparison.source.read_objects(keys).await?;
        let mut written = own.among(&page.keys)?;
        // An interrupted attempt may have planned a write that the next one had to refuse.
        let was_spared = |key: &Key| {
            let reason = self.rejected.get(key);
            reason.is_some_and(|it| RejectCause::of(it) == RejectCause::PreventedLoss)
        };
        written.retain(|key| !was_spared(key));

        let others = page.only(|key| !written.contains(key));
        let look = || erased(existing.find_objects_to_spare(&others));
        let spared: BTreeMap<_, _> = comparison.policy.run("read objects", look).await?;

        let mut rest = page.only(|key| !spared.contains_key(key));
        rest.unreadable.clone_from(&page.unreadable);
        own.add(&rest.keys)?;
        let mut outcome = copier.write_page(self.member, rest).await?;
        let rejects = spared.into_iter().filter_map(|(key, reason)| {
            let reason = reason?.to_owned();
            Some(Reject { key, reason })
        });
        outcome.refused.extend(rejects);
        Ok(outcome)
    }
}
