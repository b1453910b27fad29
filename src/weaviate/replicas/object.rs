//! Reads the true version of one object.
//!
//! The server decides if it can, and repairs the replicas. It cannot during a block, nor after a deletion that it may not
//! resolve; and with `DeleteOnConflict` it must not be asked. Then each node is asked for its own version. A write that a
//! quorum acknowledged is on a majority, so an object exists if a majority has it, and its newest version counts.

use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use serde_json::{Map, Value};

use crate::error::{Error, Result};
use crate::model::{CollectionName, Key};
use crate::sync::erased;
use crate::weaviate::api::calls::ObjectRequest;
use crate::weaviate::client::Client;
use crate::weaviate::read::list_page::RestPage;
use crate::weaviate::replicas::options::{Consistency, ConsistencyLevel};
use crate::weaviate::replicas::state::ReplicatedCollection;

/// The server's text for a read on which the replicas disagree and that it could not repair.
const READ_REPAIR_FAILED_TEXT: &str = "read repair error";
/// The server's words in a failed read repair, if a read-only replica refused to store the object (1.40).
const OBJECT_IS_NEWER_TEXT: &str = "overwrite stale object";
/// The server's words in a failed read repair, if a read-only replica refused to store the deletion (1.40).
const DELETION_IS_NEWER_TEXT: &str = "overwrite deleted object";

/// One version of an object.
#[derive(Clone)]
pub(in crate::weaviate) struct StoredObjectVersion {
    /// The object as the server returned it.
    pub body: Bytes,
    pub updated: i64,
}

/// What the replicas of an object hold.
#[derive(Default)]
pub(in crate::weaviate) struct ReplicaVersions {
    /// The nodes that answered, each with its version.
    answers: Vec<(String, Option<StoredObjectVersion>)>,
    /// Why a node did not answer.
    pub failure: Option<Error>,
}

impl ReplicaVersions {
    pub fn answer_count(&self) -> usize {
        self.answers.len()
    }

    fn holder_count(&self) -> usize {
        self.answers.iter().filter(|(_, it)| it.is_some()).count()
    }

    pub fn newest(&self) -> Option<&StoredObjectVersion> {
        let versions = self.answers.iter().filter_map(|(_, it)| it.as_ref());
        versions.max_by_key(|version| version.updated)
    }

    /// True if every node has the object with the same contents. A node skips a write that changes nothing, so their times
    /// may differ for good.
    pub fn has_equal_contents(&self) -> bool {
        let contents = |version: &Option<StoredObjectVersion>| {
            let mut members: Map<String, Value> =
                serde_json::from_slice(&version.as_ref()?.body).ok()?;
            members.remove("creationTimeUnix");
            members.remove("lastUpdateTimeUnix");
            Some(members)
        };
        let mut all = self.answers.iter().map(|(_, version)| contents(version));
        let first = all.next().flatten();
        first.is_some() && all.all(|other| other == first)
    }

    /// A node that lacks the newest version.
    pub fn outdated_node(&self) -> Option<&str> {
        let newest = self.newest()?.updated;
        let is_behind =
            |it: &Option<StoredObjectVersion>| it.as_ref().is_none_or(|it| it.updated < newest);
        let behind = self.answers.iter().find(|(_, version)| is_behind(version));
        behind.map(|(node, _)| node.as_str())
    }
}

impl Client {
    /// Fetches one object as the server returns it; `None` if it does not exist. In a replicated collection, it is
    /// normally the newest version that a quorum has.
    pub(in crate::weaviate) async fn fetch_newest_object(
        &self,
        request: ObjectRequest<'_>,
    ) -> Result<Option<Bytes>> {
        erased(async move {
            let Some(collection) = self.replicated.get(request.collection) else {
                return self.fetch_raw_object(request, "").await;
            };
            if self.replicas().consistency == Consistency::One
                && collection.settings().deletes_on_conflict
            {
                return self.fetch_at_level(ConsistencyLevel::One, request).await;
            }
            // Nothing is repaired during a block. A quorum could then miss for good a version that the pages show.
            let level = if collection.are_writes_blocked() {
                self.highest_consistency_level()
            } else {
                ConsistencyLevel::Quorum
            };
            self.read_authoritative_version(&collection, request, level)
                .await
        })
        .await
    }

    /// One object with its vectors.
    pub(in crate::weaviate) async fn fetch_object_with_vectors(
        &self,
        name: &CollectionName,
        key: &Key,
    ) -> Result<Option<Bytes>> {
        self.fetch_newest_object(ObjectRequest::including_vectors(name, key))
            .await
    }

    pub(in crate::weaviate) async fn fetch_at_level(
        &self,
        level: ConsistencyLevel,
        request: ObjectRequest<'_>,
    ) -> Result<Option<Bytes>> {
        self.fetch_raw_object(request, &format!("consistency_level={}", level.name()))
            .await
    }

    /// Reads the version of an object that counts when its replicas differ; `None` if the object does not exist. Where
    /// the server may, it repairs the replicas of this level.
    pub(in crate::weaviate) async fn read_authoritative_version(
        &self,
        collection: &ReplicatedCollection,
        request: ObjectRequest<'_>,
        level: ConsistencyLevel,
    ) -> Result<Option<Bytes>> {
        let settings = collection.settings();
        let mut refusal = None;
        // With `DeleteOnConflict`, a read above level ONE would delete a live object that has an older tombstone.
        if !settings.deletes_on_conflict {
            match self.fetch_at_level(level, request).await {
                Err(error) if is_consistency_failure(&error) => refusal = Some(error),
                shown => return shown,
            }
        }

        let Some(poll) = self.fetch_each_replica_version(collection, request).await? else {
            let Some(refusal) = refusal else {
                collection.evidence.lock().is_unchecked = true;
                return self.fetch_at_level(ConsistencyLevel::One, request).await;
            };
            return Err(Error::transient(refusal.message()).with_hint(
                "grant the key read_cluster, or pass the address of each node with --node-url",
            ));
        };

        let holders = poll.holder_count();
        let answers = poll.answer_count();
        let majority = settings.majority().max(answers / 2 + 1);
        let is_decided = holders.max(answers - holders) >= majority;
        if !is_decided && answers < settings.factor {
            match poll.failure {
                Some(failure) if answers == 0 => return Err(failure),
                _ => self.fail_unless_degraded_allowed(format!(
                    "only {answers} of {} replicas answer for object {}",
                    settings.factor, request.key
                ))?,
            }
        }

        let says = |words| {
            refusal
                .as_ref()
                .is_some_and(|it| it.message().contains(words))
        };
        // Only the server sees tombstones, so only it can recognise a write that a single replica has acknowledged.
        let exists = says(OBJECT_IS_NEWER_TEXT)
            || !says(DELETION_IS_NEWER_TEXT) && answers - holders < majority;
        let newest = if exists { poll.newest() } else { None };

        if let Some(node) = poll.outdated_node() {
            collection.record_replica_disagreement(request.key);
            let is_old = newest.is_some_and(|it| self.http.had_time_to_replicate(it.updated));
            if is_old
                && holders < answers
                && !collection.are_writes_blocked()
                && settings.deletes_on_conflict
            {
                collection.evidence.lock().lacking =
                    Some(format!("`{node}` lacks object {}", request.key));
            }
        }

        Ok(newest.map(|version| version.body.clone()))
    }

    /// Asks each replica for its own version, which repairs nothing. `None` if the nodes are not known.
    pub(in crate::weaviate) async fn fetch_each_replica_version(
        &self,
        collection: &ReplicatedCollection,
        request: ObjectRequest<'_>,
    ) -> Result<Option<ReplicaVersions>> {
        let factor = collection.settings().factor;
        let tenant = &request.key.tenant;
        let names = self.node_names(collection, tenant).await?;
        let named = names
            .iter()
            .map(|name| (self, name.as_str(), format!("node_name={name}")));
        let mut ways: Vec<(&Client, &str, String)> = named.collect();
        // A node without a replica would answer with that of another node.
        if ways.is_empty() && self.nodes.len() <= factor {
            let own = format!("consistency_level={}", ConsistencyLevel::One.name());
            ways.extend(
                self.nodes
                    .iter()
                    .map(|node| (node, node.address(), own.clone())),
            );
        }
        if ways.is_empty() {
            return Ok(None);
        }

        let mut asked = FuturesUnordered::new();
        for (client, node, query) in &ways {
            asked.push(async move { (*node, client.fetch_raw_object(request, query).await) });
        }

        let mut poll = ReplicaVersions::default();
        // Nodes without a replica fail, and only after many attempts.
        while poll.answer_count() < collection.settings().most
            && let Some((node, answer)) = asked.next().await
        {
            let version = |body: Bytes| {
                let updated = RestPage::parse_single_object(body.clone(), tenant)?
                    .times(0)
                    .updated;
                Ok(StoredObjectVersion { body, updated })
            };
            match answer.and_then(|body| body.map(version).transpose()) {
                Ok(version) => poll.answers.push((node.to_owned(), version)),
                Err(error) if error.is_transient() => poll.failure = Some(error),
                Err(error) => return Err(error),
            }
        }
        Ok(Some(poll))
    }
}

/// True if the server could not make its replicas agree, or could not reach enough of them.
pub(in crate::weaviate) fn is_consistency_failure(error: &Error) -> bool {
    let said = error.message();
    error.is_transient()
        && (said.contains(READ_REPAIR_FAILED_TEXT)
            || said.contains("cannot achieve consistency level"))
}
