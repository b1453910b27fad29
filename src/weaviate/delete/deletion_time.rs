//! Finds the time that a batch deletion must carry in a collection with replicas.
//!
//! Over REST, the server dates a batch deletion only if the request does. A repair lets the later version win, so a replica
//! that is a moment behind would bring the objects of an undated deletion back to all others (1.39). The time is later than
//! the objects and does not come from our own clock, so that a write after the deletion still wins.

use std::collections::BTreeSet;

use crate::error::Result;
use crate::model::{CollectionName, Key};
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::client::Client;
use crate::weaviate::replicas::options::ConsistencyLevel;

/// The time stamp that a deletion must carry, and the objects that it must spare, from a check just before it is sent.
/// It is empty in a collection without replicas.
#[derive(Default)]
pub(super) struct DeletionTiming {
    /// The time that the deletion must carry, in Unix milliseconds on the server's clock.
    pub time: Option<i64>,
    /// The objects that were updated too late to be deleted.
    pub too_new: BTreeSet<Key>,
}

impl Client {
    /// Finds the time that the deletion of these objects of one tenant must carry, and the objects that must stay
    /// because they were updated after `until`.
    pub(super) async fn choose_deletion_time(
        &self,
        name: &CollectionName,
        keys: &[Key],
        until: Option<i64>,
    ) -> Result<DeletionTiming> {
        if self.replication(name).is_none() {
            return Ok(DeletionTiming::default());
        }
        let Some(first) = keys.first() else {
            return Ok(DeletionTiming::default());
        };
        let request = PageRequest {
            collection: name,
            tenant: &first.tenant,
            after: None,
            limit: keys.len() as u32,
        };
        let stamps = match self
            .update_times_of_keys(ConsistencyLevel::One, &request, keys)
            .await
        {
            Err(error) if error.is_transient() => return Err(error),
            // The deletion itself finds out what became of the tenant.
            listed => listed.unwrap_or_default(),
        };
        let updated = |key: &Key| stamps.get(&key.id).copied().flatten();
        let too_new = keys
            .iter()
            .filter(|key| until.is_some() && updated(key) > until);
        // The time of a reply is rounded down to seconds, so an object may be later.
        let after_all = keys
            .iter()
            .filter_map(updated)
            .max()
            .map(|it| it.saturating_add(1));
        Ok(DeletionTiming {
            time: after_all.max(self.server_time_of_last_reply()),
            too_new: too_new.cloned().collect(),
        })
    }
}
