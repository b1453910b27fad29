//! Decides whether an object that a search has missed is a finding, or only has not been indexed yet.
//!
//! A miss counts once the server's indexing queue has passed the object, and a second search misses the same version.
//! An object that was stored before the check began is never excused by a queue: the check waits for it, or fails.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::error::Result;
use crate::live::indexes::{Findings, IndexCheck, Miss, QueueWait, keys_of_misses};
use crate::model::Key;

/// What a check allows for the writes that other programs make at the same time. The default allows nothing.
#[derive(Clone, Copy, Default)]
pub(crate) struct OtherWriters {
    /// The time that their batch may need between storing an object and indexing it.
    pub grace: Duration,
    /// The start of the check, in Unix milliseconds by the server's clock. For objects that were written since, the
    /// check does not wait on a queue that stands still. With `None`, it waits for all objects.
    pub since: Option<i64>,
}

impl IndexCheck<'_> {
    /// Waits until the server has indexed its queued vectors, searches for the objects with these sorted `keys` again,
    /// and returns the misses, sorted.
    pub async fn search_again_after_indexing(&self, keys: &[Key]) -> Result<Vec<Miss>> {
        let tenants = keys.iter().map(|it| it.tenant.clone());
        self.wait_for_indexing_queue(&tenants.collect()).await?;
        self.search_again(keys).await
    }

    /// Searches again for missed objects, and returns, sorted, those that are missed twice in the same version.
    ///
    /// Another program's batch is stored before it is indexed. So a miss counts only once the object is older than
    /// `grace`, or has been watched for that long.
    pub async fn confirm_misses(
        &self,
        mut misses: Vec<Miss>,
        OtherWriters { grace, since }: OtherWriters,
    ) -> Result<Vec<Miss>> {
        let began = Instant::now();
        let mut confirmed = Vec::new();
        while !misses.is_empty() {
            let mut old = i64::MAX;
            let is_last = began.elapsed() >= grace;
            if !is_last {
                let now = self.live.server_handle().server_time();
                old = now.await?.unwrap_or(0) - grace.as_millis() as i64;
            }
            misses.sort();
            let keys = keys_of_misses(&misses);
            let again = match since {
                Some(since) => self.search_again_beside_writers(&keys, since).await?,
                None => {
                    self.wait_for_doubtful_objects(&keys).await?;
                    self.search_again_after_indexing(&keys).await?
                }
            };
            let is_sure = |it: &Miss| it.updated < old && misses.binary_search(it).is_ok();
            let (sure, open): (Vec<Miss>, Vec<Miss>) = again.into_iter().partition(is_sure);
            confirmed.extend(sure);
            misses = if is_last { Vec::new() } else { open };
            if !misses.is_empty() {
                self.sleep_unless_stopped(
                    began.elapsed().min(grace.saturating_sub(began.elapsed())),
                )
                .await?;
            }
        }
        confirmed.sort();
        confirmed.dedup();
        Ok(confirmed)
    }

    /// Like [`IndexCheck::search_again_after_indexing`], but does not wait on a queue that stands still if all missed
    /// objects were written at or after `since`. It then returns no miss, and records a gap of the check.
    async fn search_again_beside_writers(&self, keys: &[Key], since: i64) -> Result<Vec<Miss>> {
        let tenants = BTreeSet::from_iter(keys.iter().map(|it| it.tenant.clone()));
        let mut wait = QueueWait::new(self, &tenants);
        let mut awaited = keys.to_vec();
        let mut has_newer = false;
        while !wait.while_queue_moves().await? {
            let mut misses = self.search_again(&awaited).await?;
            has_newer |= misses.iter().any(|it| it.updated >= since);
            misses.retain(|it| it.updated < since);
            awaited = keys_of_misses(&misses);
            if awaited.is_empty() {
                if has_newer {
                    let note = "objects that were written during the check were not checked, \
                        because the server has not worked off its indexing queue yet";
                    self.record_unchecked_part(note.to_owned());
                }
                return Ok(Vec::new());
            }
        }
        self.search_again(keys).await
    }

    /// Searches for the objects with these sorted `keys` at once, and returns the misses, sorted.
    async fn search_again(&self, keys: &[Key]) -> Result<Vec<Miss>> {
        let mut found = Findings::default();
        Box::pin(self.collect_search_misses(keys, true, &mut found)).await?;
        found.misses.sort();
        Ok(found.misses)
    }
}
