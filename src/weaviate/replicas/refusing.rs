//! Detects a replica that refuses requests although its node is up: it is read-only, or its node is in `MAINTENANCE_NODES`.
//!
//! The cluster calls such a node healthy, and applications still write at QUORUM. Only level ALL fails (1.39). For a client
//! that may continue without a replica, this one counts as missing, so later requests use QUORUM.

use std::sync::atomic::Ordering;

use crate::error::{Error, Result};
use crate::model::{CollectionName, Key, Tenant};
use crate::sync::erased;
use crate::weaviate::api::calls::ObjectRequest;
use crate::weaviate::client::Client;

const MAINTENANCE_REASON: &str = "a node with a replica is in maintenance mode";

impl Client {
    /// Makes the client continue without a replica, if `error` says that the replica refuses requests and missing
    /// replicas are allowed.
    pub(in crate::weaviate) fn note_refusing_replica(&self, error: &Error) {
        if let Some(why) = replica_refusal_reason(error.message())
            && self.allows_degraded()
        {
            self.continue_without_replica(why);
        }
    }

    fn continue_without_replica(&self, why: &str) {
        self.missing.lacking.get_or_init(|| why.to_owned());
        self.missing.is_refusing.store(true, Ordering::Relaxed);
        self.missing
            .is_in_maintenance
            .fetch_or(why == MAINTENANCE_REASON, Ordering::Relaxed);
    }

    /// True if the job continues without a replica whose node is up but refuses requests. No write can repair that
    /// replica.
    pub(in crate::weaviate) fn has_refusing_replica(&self) -> bool {
        self.missing.is_refusing.load(Ordering::Relaxed)
    }

    /// Finds out whether a node with a replica is in maintenance, if the client may continue without it. Call it before
    /// a count, or a listing at level ALL. These wait up to a minute for a node in maintenance, while a request to one
    /// replica fails at once.
    pub(in crate::weaviate) async fn detect_node_in_maintenance(
        &self,
        name: &CollectionName,
        tenant: &Tenant,
    ) -> Result<()> {
        let is_due = self.allows_degraded()
            && self.degraded().is_none()
            && !self.missing.are_asked.load(Ordering::Relaxed);
        if is_due && let Some(collection) = self.collection_if_replicas_checked(name) {
            let key = Key::last_in(tenant);
            let request = ObjectRequest::for_timestamps(name, &key);
            // A node in maintenance need not hold a replica.
            if let Some(poll) =
                erased(self.fetch_each_replica_version(&collection, request)).await?
                && poll.answer_count() < collection.settings().factor
                && poll
                    .failure
                    .is_some_and(|it| is_in_maintenance(it.message()))
            {
                self.continue_without_replica(MAINTENANCE_REASON);
            }
            self.missing.are_asked.store(true, Ordering::Relaxed);
        }
        Ok(())
    }
}

fn is_in_maintenance(said: &str) -> bool {
    said.contains("418 Maintenance mode") || said.contains("server is in maintenance mode")
}

/// Why a replica refuses, if the server's text about a consistency level says so.
fn replica_refusal_reason(said: &str) -> Option<&'static str> {
    let is_of_level = said.contains("cannot reach enough replicas")
        || said.contains("cannot achieve consistency level");
    if is_of_level && is_in_maintenance(said) {
        return Some(MAINTENANCE_REASON);
    }
    // If no majority accepts writes, QUORUM fails, too.
    let (required, rest) = said
        .split_once(": required ")?
        .1
        .split_once(" replicas, got ")?;
    let (got, cause) = rest.split_once(':')?;
    let has_majority = got.parse::<u32>().ok()? > required.parse::<u32>().ok()? / 2;
    (has_majority && cause.contains(": read only \"")).then_some("a replica is read-only")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_minority_that_is_read_only_counts_as_missing() {
        for (required, got, cause, is_missing) in [
            (3, 2, r#"read only "s""#, true),
            (3, 1, r#"read only "s""#, false),
            (2, 1, r#"read only "s""#, false),
            (3, 2, "context deadline exceeded", false),
        ] {
            let said = format!(
                r#"cannot reach enough replicas: required {required} replicas, got {got}: replica "a": "a": {cause}"#
            );
            assert_eq!(
                replica_refusal_reason(&said).is_some(),
                is_missing,
                "{said}"
            );
        }
        assert_eq!(
            replica_refusal_reason("store is read-only due to: disk usage"),
            None
        );
    }
}
