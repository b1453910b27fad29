//! Makes writes reach every replica.
//!
//! No level proves that: a write succeeds while a node is down, also at level ALL, and that node lacks it afterwards. So
//! written objects are checked later, while all nodes are up. The server repairs a replica if it may; otherwise the object
//! is written or deleted once more.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};

use crate::error::{Error, Result};
use crate::model::{CollectionName, Key};
use crate::weaviate::api::calls::{ObjectRequest, PageRequest};
use crate::weaviate::client::Client;
use crate::weaviate::http::text::is_read_only;
use crate::weaviate::replicas::object::{ReplicaVersions, is_consistency_failure};
use crate::weaviate::replicas::options::ConsistencyLevel;
use crate::weaviate::replicas::state::ReplicatedCollection;

/// The maximum number of ids in one request.
const MAX_IDS_PER_REQUEST: usize = 1_000;
/// The number of objects that are checked one by one at the same time.
const PARALLEL_OBJECT_CHECKS: usize = 8;
/// How often the replicas are asked for an object after it was written again.
const MAX_POLLS_AFTER_REWRITE: usize = 20;

/// What a job did to some objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ObjectChangeKind {
    Written,
    Deleted,
}

fn replicas_agree(poll: &ReplicaVersions) -> bool {
    poll.outdated_node().is_none() || poll.has_equal_contents()
}

impl Client {
    /// Returns once every replica has the same version of these objects, or none has a deleted one. The keys must be
    /// sorted and of active tenants. Returns those that were written again, which changes their times. A node that is down
    /// is a transient error; if nothing shows whether one is, the client is [degraded](Client::degraded).
    pub(crate) async fn propagate_to_all_replicas(
        &self,
        name: &CollectionName,
        keys: &[Key],
        effect: ObjectChangeKind,
    ) -> Result<Vec<Key>> {
        let (Some(collection), Some(first)) =
            (self.collection_if_replicas_checked(name), keys.first())
        else {
            return Ok(Vec::new());
        };
        // A quorum has every write, and the job ends incomplete.
        if self.has_refusing_replica() {
            return Ok(Vec::new());
        }
        if !self
            .check_replica_nodes_up(&collection, &first.tenant)
            .await?
        {
            self.note_possibly_down_node(name);
        }
        let mut rewritten = Vec::new();
        for of_tenant in keys.chunk_by(|one, two| one.tenant == two.tenant) {
            for some in of_tenant.chunks(MAX_IDS_PER_REQUEST) {
                let unsure = match effect {
                    ObjectChangeKind::Written => {
                        self.keys_not_proven_equal(&collection, some).await?
                    }
                    ObjectChangeKind::Deleted => some.iter().collect(),
                };
                let aligned: Vec<_> = unsure
                    .into_iter()
                    .map(|key| self.align_object_replicas(&collection, key, effect))
                    .collect();
                let aligned = stream::iter(aligned).buffered(PARALLEL_OBJECT_CHECKS);
                let aligned: Vec<Option<Key>> = aligned.try_collect().await?;
                rewritten.extend(aligned.into_iter().flatten());
            }
        }
        // Level ALL leaves out a node that went down in the meantime.
        self.check_replica_nodes_up(&collection, &first.tenant)
            .await?;
        Ok(rewritten)
    }

    /// Repairs the objects on which the replicas disagreed while writes were blocked. Call it after the block has
    /// ended. It only helps later readers, so it stops at the first failure and reports nothing.
    pub(crate) async fn repair_disputed(&self, name: &CollectionName) {
        let Some(collection) = self
            .collection_if_replicas_checked(name)
            .filter(|it| !it.settings().deletes_on_conflict)
        else {
            return;
        };
        let disputed = collection.block.lock().disputed.clone();
        let mut patience = MAX_POLLS_AFTER_REWRITE;
        for key in &disputed {
            let repair = || {
                self.fetch_at_level(
                    ConsistencyLevel::All,
                    ObjectRequest::for_timestamps(name, key),
                )
            };
            let mut repaired = repair().await;
            // The last node may not have ended the block yet.
            while patience > 0
                && repaired
                    .as_ref()
                    .is_err_and(|it| is_read_only(it.message()))
            {
                patience -= 1;
                tokio::time::sleep(Duration::from_millis(50)).await;
                repaired = repair().await;
            }
            if repaired.is_err_and(|error| !is_consistency_failure(&error)) {
                return;
            }
        }
    }

    fn note_possibly_down_node(&self, name: &CollectionName) {
        self.missing.lacking.get_or_init(|| {
            format!("a node with `{name}` may be down: the key lacks the permission read_cluster, and the addresses of the nodes were not given")
        });
    }

    /// Those of these objects of one tenant that a listing does not show as equal on all replicas.
    async fn keys_not_proven_equal<'k>(
        &self,
        collection: &ReplicatedCollection,
        keys: &'k [Key],
    ) -> Result<Vec<&'k Key>> {
        let request = PageRequest {
            collection: &collection.name,
            tenant: &keys[0].tenant,
            after: None,
            limit: keys.len() as u32,
        };
        let settings = collection.settings();
        let lists = if self.may_list_above_level_one(&collection.name) {
            vec![
                self.update_times_of_keys(self.highest_consistency_level(), &request, keys)
                    .await?,
            ]
        } else if self.nodes.len()
            >= self
                .cluster_member_names()
                .await?
                .len()
                .max(settings.factor)
            && self.degraded().is_none()
        {
            let lists = self
                .nodes
                .iter()
                .map(|node| node.update_times_of_keys(ConsistencyLevel::One, &request, keys));
            try_join_all(lists).await?
        } else {
            Vec::new()
        };
        let is_agreed = |key: &Key| {
            let mut stamps = lists
                .iter()
                .map(|list| list.get(&key.id).copied().flatten());
            let first = stamps.next().flatten();
            first.is_some() && stamps.all(|stamp| stamp == first)
        };
        Ok(keys.iter().filter(|key| !is_agreed(key)).collect())
    }

    /// Makes the replicas of one object equal. Returns its key if it was written again.
    async fn align_object_replicas(
        &self,
        collection: &ReplicatedCollection,
        key: &Key,
        effect: ObjectChangeKind,
    ) -> Result<Option<Key>> {
        let name = &collection.name;
        // With `DeleteOnConflict`, a read above level ONE would delete a live object that has an older tombstone.
        if !collection.settings().deletes_on_conflict {
            match self
                .fetch_at_level(
                    self.highest_consistency_level(),
                    ObjectRequest::for_timestamps(name, key),
                )
                .await
            {
                Ok(_) => return Ok(None),
                Err(error) if error.is_transient() && !error.is_unavailable() => {}
                Err(error) => return Err(error),
            }
        }

        let Some(poll) = self.poll_all_replicas(collection, key).await? else {
            return Ok(None);
        };
        match (effect, poll.newest()) {
            (ObjectChangeKind::Written, Some(newest)) if !replicas_agree(&poll) => {
                let batch = [&b"{\"objects\":["[..], &newest.body, b"]}"].concat();
                self.post_batch(Bytes::from(batch)).await?;
            }
            (ObjectChangeKind::Deleted, Some(_)) => self.delete_object(name, key).await?,
            _ => return Ok(None),
        }

        // The reply comes as soon as a quorum has the write, so the last replica may need a moment.
        for _ in 0..MAX_POLLS_AFTER_REWRITE {
            let poll = self
                .poll_all_replicas(collection, key)
                .await?
                .unwrap_or_default();
            match effect {
                ObjectChangeKind::Written if replicas_agree(&poll) => return Ok(Some(key.clone())),
                ObjectChangeKind::Deleted if poll.newest().is_none() => return Ok(None),
                _ => {}
            }
        }
        Err(Error::transient(format!(
            "the replicas of `{name}` still disagree on object {key}"
        )))
    }

    /// The versions of all replicas that must answer; `None` if the nodes are not known or none can read the object.
    async fn poll_all_replicas(
        &self,
        collection: &ReplicatedCollection,
        key: &Key,
    ) -> Result<Option<ReplicaVersions>> {
        let request = ObjectRequest::including_vectors(&collection.name, key);
        let Some(poll) = self.fetch_each_replica_version(collection, request).await? else {
            self.note_possibly_down_node(&collection.name);
            return Ok(None);
        };
        let answers = poll.answer_count();
        let factor = collection.settings().factor;
        if answers == 0 && poll.failure.as_ref().is_some_and(|it| !it.is_unavailable()) {
            return Ok(None);
        }
        if answers < factor {
            self.fail_unless_degraded_allowed(format!(
                "only {answers} of {factor} replicas answer for object {key}"
            ))?;
        }
        Ok(Some(poll))
    }
}
