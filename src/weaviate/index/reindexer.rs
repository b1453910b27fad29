//! Mends objects that may be missing from an index.
//!
//! To *mend* a stored object is to make the server index it again. That takes two writes: the first nudges a value (see
//! `doubts.rs`), and the second puts the true value back.
//!
//! An object is never absent, and only its update time changes. A nudge is recorded before it is sent. Both writes
//! follow a read, so that a vector which an application has written in the meantime stays.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures_util::future::join_all;
use reqwest::{Method, StatusCode};
use serde::Serialize;

use super::search::IndexQuery;
use crate::error::{Error, Kind, Reaction, Result};
use crate::model::{CollectionName, Definition, Key, Tenant};
use crate::pipe::Walk;
use crate::sync::Mutex;
use crate::weaviate::api::calls::ObjectRequest;
use crate::weaviate::checks::replicas::is_replica_down;
use crate::weaviate::client::Client;
use crate::weaviate::http::connection::TimeoutKind;
use crate::weaviate::index::batch_flushes::BatchFlushes;
use crate::weaviate::index::doubts::Doubts;
use crate::weaviate::index::flush::FlushIds;
use crate::weaviate::index::kinds::{CollectionIndexSettings, Index};
use crate::weaviate::index::outages::NodeObservation;
use crate::weaviate::index::points::{
    Coordinates, Embedding, Nudge, ObjectEmbeddings, ObjectsWithReplacedEmbeddings,
};
use crate::weaviate::read::list_page::RestPage;
use crate::weaviate::write::reasons::is_vector_length_mismatch;

/// The maximum number of attempts to read an object after transient errors. There is no pause between them.
const MAX_IMMEDIATE_READ_ATTEMPTS: usize = 4;
/// The maximum number of rounds of reindexing in which every object fails. Then the error is returned, and the caller
/// decides when to try again.
const MAX_ROUNDS_WITHOUT_PROGRESS: usize = 3;

/// Makes the encoded [`Doubts`] durable.
pub(crate) type SaveReindexState = Box<dyn Fn(&[u8]) -> Result<()> + Send + Sync>;

/// Makes the server index objects again that an interrupted write may have left out. It serves one collection and one
/// job.
pub(crate) struct Reindexer {
    client: Arc<Client>,
    name: CollectionName,
    indexes: Mutex<Arc<CollectionIndexSettings>>,
    doubts: Mutex<Doubts>,
    save: SaveReindexState,
    has_stored: AtomicBool,
    has_length_mismatch: AtomicBool,
    pub batch_flushes: BatchFlushes,
    pub flush_ids: Arc<FlushIds>,
}

impl Reindexer {
    /// The number of objects for one call. They are handled at the same time.
    pub const OBJECTS_PER_CALL: usize = 16;

    pub fn new(
        client: Arc<Client>,
        definition: &Definition,
        doubts: Doubts,
        save: SaveReindexState,
    ) -> Result<Self> {
        Ok(Reindexer {
            client,
            name: definition.name()?,
            indexes: Mutex::new(Arc::new(CollectionIndexSettings::of(definition)?)),
            doubts: Mutex::new(doubts),
            save,
            has_stored: AtomicBool::new(false),
            has_length_mismatch: AtomicBool::new(false),
            batch_flushes: BatchFlushes::default(),
            flush_ids: Arc::default(),
        })
    }

    /// Updates the known indexes from the definition that the server has now.
    pub fn update_indexes_from(&self, definition: &Definition) -> Result<()> {
        *self.indexes.lock() = Arc::new(CollectionIndexSettings::of(definition)?);
        Ok(())
    }

    pub(in crate::weaviate) fn indexes(&self) -> Arc<CollectionIndexSettings> {
        self.indexes.lock().clone()
    }

    /// True if a batch counts as done only after a flush, because no search can find the islands of some graph.
    pub fn flushes_each_batch(&self) -> bool {
        self.batch_flushes.are_needed_for(&self.indexes())
    }

    /// True if a module computes the vectors that an object lacks.
    pub fn has_vectorizer(&self) -> bool {
        !self.indexes().modules.is_empty()
    }

    /// Records that a batch may have stored an object, whatever becomes of the batch.
    pub(in crate::weaviate) fn note_possibly_stored(&self) {
        self.has_stored.store(true, Ordering::Relaxed);
    }

    /// True if a batch of this run may have stored an object; see [`Reindexer::note_possibly_stored`].
    pub fn may_have_stored_objects(&self) -> bool {
        self.has_stored.load(Ordering::Relaxed)
    }

    /// True if the server has refused to index an object in this attempt, because its vector has another length than
    /// those in the index. With `ASYNC_INDEXING`, the server stores such vectors while the index is still empty.
    pub fn has_vector_length_mismatch(&self) -> bool {
        self.has_length_mismatch.load(Ordering::Relaxed)
    }

    fn update_and_save_state(&self, change: impl FnOnce(&mut Doubts)) -> Result<()> {
        let mut doubts = self.doubts.lock();
        change(&mut doubts);
        (self.save)(&doubts.to_bytes()?)
    }

    /// Records that these objects get new values by a write that has no intent in the journal. Returns those that were
    /// in doubt already.
    pub fn record_unfinished_writes(&self, keys: &[Key]) -> Result<Vec<Key>> {
        let mut earlier = Vec::new();
        self.update_and_save_state(|doubts| {
            let is_known = |key: &&Key| !doubts.unfinished.insert((*key).clone());
            earlier.extend(keys.iter().filter(is_known).cloned());
        })?;
        Ok(earlier)
    }

    /// Records that the write of these objects has ended, so that no later run repairs them. A needless repair could
    /// overwrite the vector of an application that uses the collection by then.
    pub fn record_finished_writes(&self, keys: &[Key]) -> Result<()> {
        self.update_and_save_state(|doubts| {
            for key in keys {
                doubts.unfinished.remove(key);
            }
        })
    }

    /// Records the nudges (temporary changes of one bit) that are about to be sent in a batch, so that they can be
    /// undone.
    pub(in crate::weaviate) fn record_planned_nudges(
        &self,
        nudges: Vec<(Key, Nudge)>,
    ) -> Result<()> {
        let add = |doubts: &mut Doubts| {
            for (key, nudge) in nudges {
                doubts.add_nudge(key, nudge);
            }
        };
        self.update_and_save_state(add)
    }

    /// Records that these objects have their true values and are indexed.
    pub(in crate::weaviate) fn mark_indexed<'k>(
        &self,
        keys: impl IntoIterator<Item = &'k Key>,
    ) -> Result<()> {
        let mut doubts = self.doubts.lock();
        match keys
            .into_iter()
            .filter(|key| doubts.mark_restored_and_indexed(key))
            .count()
        {
            0 => Ok(()),
            _ => (self.save)(&doubts.to_bytes()?),
        }
    }

    /// Adds `count` to the number of objects that may be missing from an index, and for which
    /// [`Reindexer::reindex_objects`] could do nothing.
    pub(in crate::weaviate) fn add_not_reindexed_count(&self, count: usize) -> Result<()> {
        match count {
            0 => Ok(()),
            _ => self.update_and_save_state(|doubts| doubts.unmended += count as u64),
        }
    }

    /// The number of objects that may be missing from an index, and that the server could not be made to index again.
    pub fn not_reindexed_count(&self) -> u64 {
        self.doubts.lock().unmended
    }

    /// The objects that interrupted writes have left for [`Reindexer::repair_interrupted_writes`], sorted.
    pub fn keys_needing_repair(&self) -> Vec<Key> {
        Vec::from_iter(self.doubts.lock().keys())
    }

    /// The sorted keys of the objects in these tenants that were indexed again. Only the first such objects are
    /// remembered.
    pub fn reindexed_keys(&self, tenants: &BTreeSet<Tenant>) -> Vec<Key> {
        let doubts = self.doubts.lock();
        let keys = doubts.indexed_again.iter();
        keys.filter(|key| tenants.contains(&key.tenant))
            .cloned()
            .collect()
    }

    /// Forgets which objects of these tenants were indexed again. Call it once they are checked.
    pub fn forget_reindexed_keys(&self, tenants: &BTreeSet<Tenant>) {
        let keys = &mut self.doubts.lock().indexed_again;
        keys.retain(|key| !tenants.contains(&key.tenant));
    }

    /// The outages of replicas so far; `None` until this run has looked at the nodes.
    pub fn replica_outage_count(&self) -> Option<u64> {
        let outages = &self.doubts.lock().outages;
        if outages.is_current {
            outages.count
        } else {
            None
        }
    }

    /// The server's time before the first write to replicas, in Unix milliseconds.
    pub fn replica_writes_began_at(&self) -> i64 {
        self.doubts.lock().outages.since
    }

    /// Resets the count of outages. Call it when all that the job has written is indexed and flushed.
    pub fn forget_outages(&self) -> Result<()> {
        match self.replica_outage_count() {
            Some(1..) => self.update_and_save_state(|doubts| doubts.outages.count = Some(0)),
            _ => Ok(()),
        }
    }

    /// Checks the nodes, and returns the number of outages so far; 0 if replicas are not checked. Fails with a
    /// transient error while a node is starting or a replica of this tenant is down, unless the client may continue
    /// without it.
    pub async fn check_for_outages(&self, tenant: &Tenant) -> Result<u64> {
        if !self.client.checks_replicas(&self.name) {
            return Ok(0);
        }
        let client = &self.client;
        let members = self.client.members().await?;
        let are_up = match members.starting_node_name() {
            Some(node) => client.fail_unless_degraded_allowed(format!("`{node}` is starting")),
            None if members.are_all_up() => Ok(()),
            None => {
                client
                    .indexes()
                    .expect_all_replicas_up(&self.name, tenant)
                    .await
            }
        };
        let mut doubts = self.doubts.lock();
        let before = doubts.outages.clone();
        if before.count.is_none() {
            doubts.outages.since = client.server_time_of_last_reply().unwrap_or(0);
        }
        let count = doubts.outages.record_observation(NodeObservation {
            starts: members.log_indexes_at_startup(),
            entries: members.raft_commit_index().unwrap_or(0),
            own_changes: client.http.shared.schema_changes.load(Ordering::Relaxed),
            is_replica_down: are_up.as_ref().is_err_and(is_replica_down),
        });
        if doubts.outages != before {
            (self.save)(&doubts.to_bytes()?)?;
        }
        are_up.map(|()| count)
    }

    /// Repairs these objects after an interrupted write. The server indexes those with an unfinished write again, and
    /// the others get their original values back. Objects that cannot be indexed again are only counted.
    pub async fn repair_interrupted_writes(&self, keys: &[Key]) -> Result<()> {
        let is_unfinished = |key: &Key| self.doubts.lock().unfinished.contains(key);
        let (unfinished, others): (Vec<Key>, Vec<Key>) =
            keys.iter().cloned().partition(is_unfinished);
        self.add_not_reindexed_count(self.reindex_objects(&unfinished).await?.len())?;
        self.undo_stored_bit_flips(&others).await?;
        self.update_and_save_state(|doubts| keys.iter().for_each(|key| doubts.forget(key)))
    }

    /// Makes every replica index these objects again, by changing one bit of a vector or of coordinates and restoring
    /// it. Returns those that have neither, or for which the server refuses the change. Ignores missing objects. After
    /// an error, the call must be repeated.
    pub async fn reindex_objects(&self, keys: &[Key]) -> Result<Vec<Key>> {
        let mut open = keys.to_vec();
        let mut stuck = Vec::new();
        let mut idle = 0;
        // On a bad link some requests of each round fail, so this continues while any object gets through.
        while !open.is_empty() {
            let mut failed = Box::pin(self.try_reindex(&open, &mut stuck)).await?;
            idle = if failed.len() < open.len() {
                0
            } else {
                idle + 1
            };
            open = failed.keys().cloned().collect();
            if let Some((_, error)) = failed.pop_first()
                && (idle == MAX_ROUNDS_WITHOUT_PROGRESS || !error.is_transient())
            {
                return Err(error);
            }
        }
        Ok(stuck)
    }

    /// Makes one attempt to have these objects indexed again, and adds those for which that is impossible to `stuck`.
    /// Returns the objects for which a request has failed. There must be at least one key.
    async fn try_reindex(
        &self,
        keys: &[Key],
        stuck: &mut Vec<Key>,
    ) -> Result<BTreeMap<Key, Error>> {
        // A replica that is down would still lack these objects in its indexes afterwards.
        self.client
            .indexes()
            .expect_all_replicas_up(&self.name, &keys[0].tenant)
            .await?;

        let indexes = self.indexes();
        let mut nudged = Vec::new();
        let mut failed = BTreeMap::new();
        for (key, read) in keys
            .iter()
            .zip(run_all_to_completion(keys, |key| self.read_vectors_and_coordinates(key)).await)
        {
            let was_nudged = self.doubts.lock().nudge_of(key).is_some();
            match read {
                Ok(None) => {}
                Ok(Some(mut points)) => {
                    // An earlier attempt may have stopped halfway.
                    self.undo_recorded_bit_flip(&mut points);
                    match points.flip_bit_to_force_reindex(&indexes) {
                        Some((index, nudge)) => nudged.push((points, index, nudge)),
                        None => stuck.push(key.clone()),
                    }
                }
                Err(error) if error.reaction() == Reaction::Suspect && !was_nudged => {
                    stuck.push(key.clone())
                }
                Err(error) => failed.extend([(key.clone(), error)]),
            }
        }

        // The nudges are recorded before they are sent, so that a later attempt can undo one that a crash has left.
        if !nudged.is_empty() {
            self.update_and_save_state(|doubts| {
                for (points, _, nudge) in &nudged {
                    doubts.unfinished.insert(points.key.clone());
                    doubts.add_nudge(points.key.clone(), *nudge);
                }
            })?;
        }

        let sent = run_all_to_completion(&nudged, |(points, index, _)| {
            self.flip_bit_and_restore(points, index)
        })
        .await;
        for ((points, ..), sent) in nudged.into_iter().zip(sent) {
            match sent {
                Ok(true) => {}
                Ok(false) => stuck.push(points.key),
                Err(error) => failed.extend([(points.key, error)]),
            }
        }

        self.mark_indexed(keys.iter().filter(|key| !failed.contains_key(key)))?;
        Ok(failed)
    }

    /// Writes a value with one changed bit and then the true value, so that the server indexes the object again. False
    /// if the server refuses the nudge.
    async fn flip_bit_and_restore(&self, nudged: &ObjectEmbeddings, index: &Index) -> Result<bool> {
        let sent = self.patch_vectors_and_coordinates(nudged, index).await;
        // Also after a failure, so that few objects wait with a nudge for the next attempt.
        self.undo_stored_bit_flip(&nudged.key).await?;
        match sent {
            // This refusal has status 500, like an outage, but no retry changes it.
            Err(error) if is_vector_length_mismatch(error.message()) => {
                self.has_length_mismatch.store(true, Ordering::Relaxed);
                Ok(false)
            }
            Err(error) if error.kind() == self.client.role().refused() => Ok(false),
            sent => sent.map(|()| true),
        }
    }

    /// Writes the original value back to those of these objects that still have a bit flipped for reindexing.
    pub async fn undo_stored_bit_flips(&self, keys: &[Key]) -> Result<()> {
        let results = run_all_to_completion(keys, |key| self.undo_stored_bit_flip(key)).await;
        results.into_iter().collect()
    }

    async fn undo_stored_bit_flip(&self, key: &Key) -> Result<()> {
        let is_nudged = self.doubts.lock().nudge_of(key).is_some();
        if is_nudged
            && let Some(mut points) = self.read_vectors_and_coordinates(key).await?
            && let Some(index) = self.undo_recorded_bit_flip(&mut points)
        {
            self.patch_vectors_and_coordinates(&points, &index).await?;
        }
        Ok(())
    }

    /// These stored objects as they are without the one-bit changes (nudges) that the job has made to have them
    /// indexed.
    pub fn with_bit_flips_undone(&self, objects: Arc<dyn Walk>) -> Result<Arc<dyn Walk>> {
        if self.doubts.lock().keys_with_flipped_bits().is_empty() {
            return Ok(objects);
        }
        let mut values = BTreeMap::new();
        for mut points in ObjectEmbeddings::of(&*objects, &self.indexes().geo)? {
            let index = self.undo_recorded_bit_flip(&mut points);
            let value = index.and_then(|index| points.values.remove_entry(&index));
            values.extend(value.map(|value| (points.key, value)));
        }
        Ok(Arc::new(ObjectsWithReplacedEmbeddings { objects, values }))
    }

    fn undo_recorded_bit_flip(&self, points: &mut ObjectEmbeddings) -> Option<Index> {
        let nudge = self.doubts.lock().nudge_of(&points.key)?;
        points.undo_bit_flip(nudge)
    }

    /// Reads the vectors and coordinates of an object, in the newest version that any replica has.
    async fn read_vectors_and_coordinates(&self, key: &Key) -> Result<Option<ObjectEmbeddings>> {
        let client = &self.client;
        let request = ObjectRequest::including_vectors(&self.name, key);
        let mut reads = 0;
        let body = loop {
            reads += 1;
            let read = match client.collection_if_replicas_checked(&self.name) {
                Some(it) => {
                    client
                        .read_authoritative_version(
                            &it,
                            request,
                            client.highest_consistency_level(),
                        )
                        .await
                }
                None => client.fetch_newest_object(request).await,
            };
            match read {
                Err(error) if error.is_transient() && reads < MAX_IMMEDIATE_READ_ATTEMPTS => {}
                read => break read?,
            }
        };
        let Some(body) = body else {
            return Ok(None);
        };
        let object = RestPage::parse_single_object(body, &key.tenant)?;
        Ok(ObjectEmbeddings::of(&object, &self.indexes().geo)?.pop())
    }

    /// Writes the value of `changed`. All vectors are sent, because the server would compute or drop the others.
    async fn patch_vectors_and_coordinates(
        &self,
        points: &ObjectEmbeddings,
        changed: &Index,
    ) -> Result<()> {
        let client = &self.client;
        let name = &self.name;
        let key = &points.key;
        let mut patch = Patch {
            class: name.as_str(),
            tenant: key.tenant.name(),
            ..Patch::default()
        };
        for (index, value) in &points.values {
            match index {
                Index::Vector(name) if name.is_empty() => patch.vector = Some(value),
                Index::Vector(name) => patch.vectors.extend([(name.as_str(), value)]),
                Index::Geo(name) if index == changed => {
                    patch.properties.insert(name, value.coordinates());
                }
                Index::Geo(_) | Index::Ids => {}
            }
        }
        let body = serde_json::to_vec(&patch).map_err(|cause| {
            Error::new(Kind::Failed, "a vector cannot be written as JSON").with_cause(cause)
        })?;
        let path = client.with_write_consistency(name, format!("objects/{name}/{}", key.id));
        let reply = client.send(
            Method::PATCH,
            &path,
            Some(Bytes::from(body)),
            TimeoutKind::Write,
        );
        let sent = reply.await.and_then(|reply| match reply.status {
            StatusCode::NO_CONTENT | StatusCode::NOT_FOUND => Ok(()),
            _ => Err(client
                .http
                .unexpected_reply_error("index an object again", &reply)),
        });
        if sent
            .as_ref()
            .is_err_and(|it| it.message().contains("update vector index"))
        {
            Box::pin(self.replace_deleted_entry_points(points)).await;
        }
        client.shards().explain_read_only(name, sent).await
    }

    /// Searches the indexes of an object, so that they replace a deleted entry point. An HNSW index that was emptied
    /// and loaded again may start at a deleted object (1.39). It then fails every write of its only object, until a
    /// search makes it choose another entry point.
    pub(in crate::weaviate) async fn replace_deleted_entry_points(
        &self,
        points: &ObjectEmbeddings,
    ) {
        for node in self.client.indexes().replica_search_clients(&self.name) {
            for (index, near) in &points.values {
                let query = IndexQuery {
                    collection: &self.name,
                    tenant: &points.key.tenant,
                    index,
                    near,
                    among: &[],
                    limit: 1,
                    with_distances: false,
                };
                // The caller reports the failure of the write, and repeats it.
                let _ = node.indexes().search(query).await;
            }
        }
    }
}

/// Runs `call` for all items at the same time. Lets every call end, because a cancelled write is in doubt.
fn run_all_to_completion<'a, T, F: Future>(
    items: &'a [T],
    call: impl Fn(&'a T) -> F,
) -> futures_util::future::JoinAll<F> {
    join_all(items.iter().map(call))
}

#[derive(Default, Serialize)]
struct Patch<'a> {
    class: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    vector: Option<&'a Embedding>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    vectors: BTreeMap<&'a str, &'a Embedding>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    properties: BTreeMap<&'a str, Coordinates>,
}
