//! Deletes objects by id, as the sink of a job that clears a collection.
//!
//! Deleting an object that no longer exists changes nothing, so a batch may be repeated. One call can delete as many
//! objects as the server's maximum page size; a batch is a page and therefore smaller. Deletions use REST, which is
//! as fast as gRPC here. So nothing is ever deleted on another server that gRPC may reach.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, MutexGuard};
use std::time::Instant;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use reqwest::Method;
use serde::Deserialize;
use serde_json::json;

use crate::error::{Error, Reaction, Result};
use crate::job::{Conflicts, Lane, LaneId, Receipt, Written};
use crate::model::{CollectionName, Key, Tenant, Times};
use crate::pipe::{Appetite, Applied, Page, Portion, Reject, Sink, Suspicion, TimeOuts};
use crate::sync::Mutex;
use crate::weaviate::api::incarnation::Recognise;
use crate::weaviate::client::Client;
use crate::weaviate::http::connection::TimeoutKind;

/// The number of objects whose times are asked for at the same time.
const PARALLEL_TIMESTAMP_READS: usize = 8;

/// Deletes objects by id.
pub struct CollectionEraser {
    client: Arc<Client>,
    name: CollectionName,
    identity: Arc<dyn Recognise>,
    /// The maximum request size learned from time-outs and from the limits of gateways, for all lanes.
    portion: Mutex<Portion>,
    /// Objects that were updated later are kept. Unix milliseconds on the server's clock.
    updated_until: Option<i64>,
    is_thorough: bool,
    /// True once a filter has missed an id. Until then, filters have only the usual spelling, which is faster.
    needs_spellings: AtomicBool,
}

/// True if the error says that the server or a shard is read-only, so that no single object is the cause.
pub fn is_closed(error: &Error) -> bool {
    error.message().contains("read-only")
}

/// The keys of the objects to delete.
pub struct DeleteBatch {
    lane: LaneId,
    seq: u64,
    keys: Vec<Key>,
    /// The number of deleted objects.
    done: usize,
    /// The objects before this position are deleted one by one.
    singly_until: usize,
    time_outs: TimeOuts,
    suspicion: Suspicion,
    /// True if an earlier run may have started this batch. Its objects may have been written again since then.
    is_repeated: bool,
    /// Objects that are kept because they were written again.
    written_again: Vec<Key>,
}

#[derive(Deserialize)]
struct DeleteReply {
    results: DeleteResults,
}

#[derive(Deserialize)]
struct DeleteResults {
    matches: u64,
    successful: u64,
    failed: u64,
    objects: Option<Vec<DeleteFailure>>,
}

#[derive(Deserialize)]
struct DeleteFailure {
    errors: Option<serde_json::Value>,
}

impl CollectionEraser {
    /// Deletes from this collection while `identity` confirms that it is the same one.
    pub fn new(client: Arc<Client>, name: CollectionName, identity: Arc<dyn Recognise>) -> Self {
        CollectionEraser {
            client,
            name,
            identity,
            portion: Mutex::default(),
            updated_until: None,
            is_thorough: false,
            needs_spellings: AtomicBool::new(false),
        }
    }

    /// Makes the eraser keep objects that were updated after `until`. The source skips them too, but a repeated batch
    /// was listed some time ago.
    #[must_use]
    pub fn sparing_updated_since(self, until: Option<i64>) -> Self {
        CollectionEraser {
            updated_until: until,
            ..self
        }
    }

    /// Makes the eraser delete the objects of a batch one by one if the batch deletion misses any. It is for a caller
    /// that does not check what is left. A batch works through the index of ids, and a crash of the server during a
    /// deletion leaves objects that this index lacks (1.39).
    pub(crate) fn with_single_delete_fallback(self) -> Self {
        CollectionEraser {
            is_thorough: true,
            ..self
        }
    }

    /// Removes objects from a repeated batch that were updated in the meantime.
    async fn spare_updated_objects(&self, batch: &mut DeleteBatch) -> Result<()> {
        if !batch.is_repeated {
            return Ok(());
        }
        let Some(until) = self.updated_until else {
            return Ok(());
        };
        let left = &batch.keys[batch.done..];
        let times = left
            .iter()
            .map(|key| self.client.times(&self.name, key))
            .collect::<Vec<_>>();
        let times = stream::iter(times).buffered(PARALLEL_TIMESTAMP_READS);
        let times: Vec<Option<Times>> = times.try_collect().await?;
        let left = batch.keys.split_off(batch.done);
        for (key, times) in left.into_iter().zip(times) {
            if times.is_some_and(|times| times.updated > until) {
                batch.written_again.push(key)
            } else {
                batch.keys.push(key)
            }
        }
        Ok(())
    }

    fn lock_request_size_limit(&self) -> MutexGuard<'_, Portion> {
        self.portion.lock()
    }

    /// Deletes the remaining objects of the batch. The size of a request is limited by earlier time-outs.
    async fn delete_all(&self, batch: &mut DeleteBatch) -> Result<()> {
        while let Some(first) = batch.keys.get(batch.done) {
            if batch.done < batch.singly_until {
                self.client.delete_object(&self.name, first).await?;
                batch.done += 1;
                continue;
            }

            let most = self.lock_request_size_limit().most();
            let left = batch.keys[batch.done..].iter().take(most);
            let count = left.take_while(|key| key.tenant == first.tenant).count();
            let keys = &batch.keys[batch.done..batch.done + count];

            let dated = Box::pin(self.client.choose_deletion_time(
                &self.name,
                keys,
                self.updated_until,
            ))
            .await?;
            if !dated.too_new.is_empty() {
                batch.keys.retain(|key| !dated.too_new.contains(key));
                batch.written_again.extend(dated.too_new);
                continue;
            }

            let began = Instant::now();
            match self
                .delete_by_id_filter(&first.tenant, keys, dated.time)
                .await
            {
                Ok(false) if self.is_thorough => batch.singly_until = batch.done + count,
                Ok(_) => {
                    self.lock_request_size_limit()
                        .went_well(count, began.elapsed());
                    batch.time_outs.clear();
                    batch.done += count;
                }
                Err(error) if error.reaction() == Reaction::TooLarge && count > 1 => {
                    self.lock_request_size_limit().halve(count, began.elapsed());
                }
                Err(error) => {
                    if error.is_time_out() && batch.time_outs.count() {
                        self.lock_request_size_limit().halve(count, began.elapsed());
                    }
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    /// Deletes the objects one by one, because one of them makes the batch fail. An object that still fails is
    /// skipped; the final count reveals it.
    async fn delete_singly(&self, batch: &mut DeleteBatch) -> Result<()> {
        while let Some(key) = batch.keys.get(batch.done) {
            match self.client.delete_object(&self.name, key).await {
                Err(error) if error.reaction() == Reaction::Suspect && !is_closed(&error) => {}
                done => done?,
            }
            batch.done += 1;
        }
        Ok(())
    }

    /// Deletes these objects by a filter on their ids. Returns false if it matched fewer than were asked for.
    async fn delete_by_id_filter(
        &self,
        tenant: &Tenant,
        keys: &[Key],
        time: Option<i64>,
    ) -> Result<bool> {
        // Replicas store the usual spelling, and `choose_deletion_time` has checked the age of no other.
        let has_replicas = self.client.replication(&self.name).is_some();
        let mut deleted = 0;
        if has_replicas || !self.needs_spellings.load(Ordering::Relaxed) {
            let ids = keys.iter().map(|key| key.id.to_string()).collect();
            deleted = self.send_batch_delete(tenant, ids, time).await?;
        }
        if deleted < keys.len() && !has_replicas {
            self.needs_spellings.store(true, Ordering::Relaxed);
            let ids = keys.iter().flat_map(|key| key.id.spellings()).collect();
            deleted = deleted.saturating_add(self.send_batch_delete(tenant, ids, time).await?);
        }
        Ok(deleted >= keys.len())
    }

    /// Sends one deletion, and returns how many of the `ids` it matched. In a deleted tenant, all count as matched.
    async fn send_batch_delete(
        &self,
        tenant: &Tenant,
        ids: Vec<String>,
        time: Option<i64>,
    ) -> Result<usize> {
        let mut body = json!({
            "match": {"class": self.name.as_str(), "where": {"path": ["id"], "operator": "ContainsAny", "valueTextArray": ids}},
            "output": "minimal",
            "dryRun": false,
        });
        if let Some(time) = time {
            body["deletionTimeUnixMilli"] = time.into();
        }
        let path = match tenant.name() {
            Some(tenant) => format!("batch/objects?tenant={tenant}"),
            None => "batch/objects".to_owned(),
        };

        let reply = self
            .client
            .send_json(Method::DELETE, &path, &body, TimeoutKind::Write)
            .await?;
        if reply.server_message().contains("tenant not found") {
            // The tenant was deleted in the meantime, and its objects too, unless the server has not loaded it yet.
            let refused = self
                .client
                .http
                .unexpected_reply_error("delete a batch", &reply);
            let believed = self.client.reclassify_error_by_server_state(refused).await;
            return if believed.is_transient() {
                Err(believed)
            } else {
                Ok(ids.len())
            };
        }

        let reply: DeleteReply = self.client.parse("delete a batch", &reply)?;
        let results = reply.results;
        if results.failed > 0 || results.successful != results.matches {
            let why = results
                .objects
                .into_iter()
                .flatten()
                .find_map(|failure| failure.errors)
                .map(|errors| errors.to_string());
            let why = why.unwrap_or_else(|| {
                format!("{} of {} were deleted", results.successful, results.matches)
            });
            return Err(partial_deletion_error(&why));
        }
        Ok(results.matches as usize)
    }
}

fn partial_deletion_error(why: &str) -> Error {
    Error::transient(format!(
        "the server did not delete every object of a batch: {why}"
    ))
    .with_reaction(Reaction::Suspect)
}

impl Sink for CollectionEraser {
    type Batch = DeleteBatch;
    const NEEDS_INTENT: bool = true;
    /// The page size with the highest measured speed. With larger pages, one lane finishes later than the others.
    const MAX_PAGE_OBJECTS: u32 = 1_000;

    fn begin(&self, lane: &Lane) -> DeleteBatch {
        DeleteBatch {
            lane: lane.id,
            seq: lane.seq,
            keys: Vec::new(),
            done: 0,
            singly_until: 0,
            time_outs: TimeOuts::default(),
            suspicion: Suspicion::default(),
            is_repeated: lane.intent.is_some(),
            written_again: Vec::new(),
        }
    }

    fn append(&self, batch: &mut DeleteBatch, page: &Page) -> Result<Appetite> {
        batch.keys.extend_from_slice(&page.keys);
        Ok(Appetite::Full)
    }

    async fn apply(&self, batch: &mut DeleteBatch) -> Result<Applied> {
        let checked = self.identity.check_if_stale().await;
        // The next try may come minutes after the listing.
        batch.is_repeated |= checked.is_err();
        checked?;

        self.spare_updated_objects(batch).await?;
        // If the deletion fails, applications may write these objects again before the next try.
        batch.is_repeated = true;
        let deleted = self.delete_all(batch).await;
        if deleted.is_err() {
            self.identity.distrust();
        }

        match deleted {
            Err(error) if error.reaction() == Reaction::Suspect && !is_closed(&error) => {
                if !batch.suspicion.grows_certain(&error) {
                    return Err(error);
                }
                let deleted = self.delete_singly(batch).await;
                self.client
                    .shards()
                    .explain_read_only(&self.name, deleted)
                    .await?;
            }
            done => {
                self.client
                    .shards()
                    .explain_read_only(&self.name, done)
                    .await?
            }
        }

        let rejects: Vec<Reject> = batch
            .written_again
            .iter()
            .map(|key| Reject {
                key: key.clone(),
                reason: "it was changed after the start of the job and is kept".to_owned(),
            })
            .collect();
        let count = batch.keys.len() as u32;
        let rejected = rejects.len() as u32;
        let receipt = Receipt {
            lane: batch.lane,
            seq: batch.seq,
            place: None,
            count: count + rejected,
            bytes: 0,
            span: batch.keys.first().cloned().zip(batch.keys.last().cloned()),
            hash: [0; 32],
            accepted: count,
            rejected,
            rejects_length: 0,
            conflicts: Conflicts::default(),
            tenants: Vec::new(),
            written: Written::default(),
        };

        Ok(Applied {
            receipt,
            rejects,
            left: Vec::new(),
        })
    }

    fn done(batch: &DeleteBatch) -> usize {
        batch.done
    }

    /// Nothing to do: an acknowledged deletion is durable on the server.
    fn barrier(&self) -> Result<()> {
        Ok(())
    }
}
