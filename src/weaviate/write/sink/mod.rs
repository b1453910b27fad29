//! A collection as the sink of a job.
//!
//! A batch replaces complete objects. After an unknown or failed outcome they are in doubt: they may be stored and not
//! indexed, which a plain repetition would not change. The result of each object is
//! evaluated. A batch that is refused as a whole is split until the object that causes it is found. Objects that gRPC
//! refuses are sent over REST, which accepts some more values. Objects that are refused again are read back, because
//! FAILED does not prove that they were not stored. The incarnation is checked regularly and after every lost
//! connection: if the collection was deleted, auto-schema would create it again and report SUCCESS for all objects.

mod batch;
mod first;
mod flush;
mod grpc_probe;
mod repeat;
mod replicas;
mod spelling;
mod witness;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, MutexGuard};
use std::time::Instant;

use crate::error::{Error, Reaction, Result};
use crate::job::Lane;
use crate::model::{CollectionName, Definition, IdSpelling, Key};
use crate::pipe::{Appetite, Applied, Buffers, Masked, Pace, Page, Portion, Sink, Walk};
use crate::sync::Mutex;
use crate::weaviate::api::incarnation::Recognise;
use crate::weaviate::api::properties::PropertyRules;
use crate::weaviate::client::Client;
use crate::weaviate::grpc::Method;
use crate::weaviate::index::reindexer::Reindexer;
use crate::weaviate::references::ReferenceRenamer;
use crate::weaviate::wire::protobuf::WriteProtobufFields;
use crate::weaviate::write::outcomes::{
    ObjectWriteOutcome, error_if_postponed, outcomes_from_grpc_reply, outcomes_from_rest_reply,
    whole_batch_failure,
};
use crate::weaviate::write::request::{EncodedBatchRequest, Protocol, RequestWriter, Requirements};
use batch::{MAX_FAILED_REINDEX_ATTEMPTS, SelectionFilter, outcome_of_batch};
use first::FirstBatchGate;
use grpc_probe::GrpcProbeResult;
use repeat::ReindexOnRetry;

pub use batch::Batch;

/// An object is rejected after it has failed this many times while the server accepted another one.
const FAILURES_BEFORE_REJECTION: u32 = 6;
/// The lowest limit on the size of a request that a proxy is assumed to have, in bytes. The refusal of a smaller
/// request has another cause.
const MIN_PROXY_SIZE_LIMIT: usize = 4 << 10;

/// Writes the objects of one collection.
pub struct CollectionSink {
    client: Arc<Client>,
    name: CollectionName,
    rules: PropertyRules,
    requirements: Requirements,
    /// True if receipts count the objects of each tenant.
    counts_tenants: bool,
    identity: Arc<dyn Recognise>,
    /// The number of objects that the server accepted so far.
    accepted: AtomicU64,
    grpc_target: tokio::sync::Mutex<GrpcProbeResult>,
    /// True once this sink has overwritten a witness (an object by which the job recognises the collection) in a
    /// request of its own.
    has_renewed_witness: tokio::sync::Mutex<bool>,
    /// True if the target had only usual ids before the sink wrote any. Set only for a source with another spelling.
    has_usual_ids: tokio::sync::OnceCell<bool>,
    buffers: Buffers,
    /// The maximum request size learned from time-outs, for all lanes.
    portion: Mutex<Portion>,
    pace: Mutex<Pace>,
    /// The maximum bytes of a request in each [`Protocol`], learned from refusals.
    size_limits: [AtomicUsize; 2],
    /// The state of the first batch of the job.
    first: FirstBatchGate,
    /// True if objects expire. gRPC does not return expired ones.
    has_ttl: bool,
    /// How writes with an unknown outcome are repeated. `None` outside of a job, where nothing could record a nudge.
    repeats: Option<ReindexOnRetry>,
    /// Set if objects are sent with their references, which needs REST.
    renaming: Option<ReferenceRenamer>,
    /// False if nobody reports the refused objects, so that they are not read back.
    reports_rejects: bool,
}

impl CollectionSink {
    /// Writes to the collection with this definition while `identity` confirms that it is the same one.
    pub fn new(
        client: Arc<Client>,
        definition: Definition,
        identity: Arc<dyn Recognise>,
    ) -> Result<Self> {
        Ok(CollectionSink {
            name: definition.name()?,
            rules: PropertyRules::of(&definition.properties()?),
            has_ttl: definition.has_ttl()?,
            requirements: Requirements::default(),
            counts_tenants: false,
            client,
            identity,
            accepted: AtomicU64::new(0),
            grpc_target: tokio::sync::Mutex::new(GrpcProbeResult::Unknown),
            has_renewed_witness: tokio::sync::Mutex::default(),
            has_usual_ids: tokio::sync::OnceCell::new(),
            buffers: Buffers::default(),
            portion: Mutex::default(),
            pace: Mutex::default(),
            size_limits: [usize::MAX; 2].map(AtomicUsize::new),
            first: FirstBatchGate::already_open(),
            repeats: None,
            renaming: None,
            reports_rejects: true,
        })
    }

    /// Tells the sink that its job has sent nothing yet and will store this number of objects. If the first batch does
    /// not match the definition, nothing more is sent.
    pub fn beginning_with(self, objects: u64) -> Self {
        CollectionSink {
            first: FirstBatchGate::closed_for_new_job(objects),
            ..self
        }
    }

    /// Repeats writes with an unknown outcome in such a way that their objects are indexed. With `may_delete`, an
    /// object may be absent for a moment.
    pub(crate) fn with_reindexer(self, reindexer: Arc<Reindexer>, may_delete: bool) -> Self {
        CollectionSink {
            repeats: Some(ReindexOnRetry {
                reindexer,
                may_delete,
            }),
            ..self
        }
    }

    /// Sends objects together with their references. The server refuses an object that refers to a missing one.
    pub(crate) fn with_references(mut self, renaming: ReferenceRenamer) -> Self {
        self.rules.keep_references();
        let renaming = Some(renaming);
        CollectionSink { renaming, ..self }
    }

    /// Spares the reads of refused objects, for a caller that writes them again and does not report them.
    pub(crate) fn without_reading_rejects_back(self) -> Self {
        CollectionSink {
            reports_rejects: false,
            ..self
        }
    }

    /// Rejects objects that do not meet these requirements.
    pub fn requiring(self, requirements: Requirements) -> Self {
        CollectionSink {
            requirements,
            ..self
        }
    }

    /// Adds the number of objects of each tenant to the receipts.
    pub fn counting_tenants(self) -> Self {
        CollectionSink {
            counts_tenants: true,
            ..self
        }
    }

    /// True if receipts count the objects of each tenant.
    pub fn is_counting_tenants(&self) -> bool {
        self.counts_tenants
    }

    fn lock_request_size_limit(&self) -> MutexGuard<'_, Portion> {
        self.portion.lock()
    }

    async fn send_splitting_on_failure(&self, batch: &mut Batch) -> Result<()> {
        let mut suspects = Vec::new();
        // A stack of ranges, so that finished objects stay finished if the attempt is interrupted.
        let mut ranges = batch.unsettled_ranges();

        while let Some(range) = ranges.pop() {
            let range = self.take_request_sized_range(batch, range, &mut ranges);
            let limit = &self.size_limits[batch.request.protocol() as usize];
            let bytes = batch.request.bytes_of(range.clone());
            if range.len() > 1 && bytes > limit.load(Ordering::Relaxed) {
                push_both_halves(range, &mut ranges);
                continue;
            }

            if batch.skip_externally_changed(range.clone()).await? {
                ranges = batch.unsettled_ranges();
                continue;
            }

            let began = Instant::now();
            let Err(error) = self.send(batch, range.clone()).await else {
                if batch.settled[range.clone()].contains(&None) {
                    ranges = batch.unsettled_ranges();
                    continue;
                }
                self.lock_request_size_limit()
                    .went_well(range.len(), began.elapsed());
                self.pace.lock().carried(bytes, began.elapsed());
                batch.time_outs.clear();
                continue;
            };

            let shrinks = if error.is_time_out() {
                self.pace.lock().lost(bytes, began.elapsed())
            } else {
                error.is_transient() && self.pace.lock().failed(bytes, began.elapsed())
            };
            if shrinks && range.len() > 1 {
                batch.displacements = MAX_FAILED_REINDEX_ATTEMPTS;
            }
            if error.is_time_out() && batch.time_outs.count() {
                self.lock_request_size_limit()
                    .halve(range.len(), began.elapsed());
                if range.len() > 1 {
                    batch.displacements = MAX_FAILED_REINDEX_ATTEMPTS;
                }
            }
            if error.reaction() == Reaction::TooLarge {
                // With a margin, because the next batch has nearly the same size.
                limit.fetch_min((bytes / 4 * 3).max(MIN_PROXY_SIZE_LIMIT), Ordering::Relaxed);
            }

            if error.is_object_limit() && batch.lookout.is_some() && range.len() > 1 {
                // The server counts overwrites as new objects, so there may be room for fewer.
                push_both_halves(range, &mut ranges);
                continue;
            }

            let is_suspicious = batch.suspicion.grows_certain(&error);
            match error.reaction() {
                Reaction::Split | Reaction::TooLarge if range.len() == 1 => {
                    batch.settled[range.start] =
                        Some(ObjectWriteOutcome::Rejected(error.message().to_owned()));
                }
                Reaction::Suspect if is_suspicious && range.len() == 1 => {
                    suspects.push((range.start, error))
                }
                Reaction::Split | Reaction::TooLarge => push_both_halves(range, &mut ranges),
                Reaction::Suspect if is_suspicious => push_both_halves(range, &mut ranges),
                _ => return Err(error),
            }
        }

        self.reject_objects_causing_failure(batch, suspects).await
    }

    /// The start of a range, as large as a request may be. The rest is pushed back to `ranges`.
    fn take_request_sized_range(
        &self,
        batch: &Batch,
        range: Range<usize>,
        ranges: &mut Vec<Range<usize>>,
    ) -> Range<usize> {
        let watched = batch
            .lookout
            .as_ref()
            .map_or(usize::MAX, |it| it.max_objects());
        let bytes = batch.request.bytes_of(range.clone());
        let mut pace = self.pace.lock();
        pace.probe_before(bytes);
        let timely = range.len().div_ceil(bytes.div_ceil(pace.most()).max(1));
        let end = range.start
            + timely
                .min(self.lock_request_size_limit().most())
                .min(watched);
        if end < range.end {
            ranges.push(end..range.end);
        }
        range.start..end
    }

    /// Rejects each of the `suspects` that causes its own failure. An object is the cause only if the server accepts
    /// another one after its failure; otherwise the server is.
    async fn reject_objects_causing_failure(
        &self,
        batch: &mut Batch,
        suspects: Vec<(usize, Error)>,
    ) -> Result<()> {
        for (index, error) in suspects {
            let message = error.message().to_owned();
            if self.object_causes_failure(batch, index, error).await? {
                batch.settled[index] = Some(ObjectWriteOutcome::Rejected(message));
            }
        }
        Ok(())
    }

    /// True if this object causes the failure. Repeats the object alternately with one that the server accepts, because
    /// a few equal failures prove nothing if requests fail at random. Returns `failure` as an error if the server does
    /// not accept the other object either.
    async fn object_causes_failure(
        &self,
        batch: &mut Batch,
        index: usize,
        failure: Error,
    ) -> Result<bool> {
        let has_witness = batch.settled.contains(&Some(ObjectWriteOutcome::Accepted));
        for _ in 0..if has_witness {
            FAILURES_BEFORE_REJECTION
        } else {
            1
        } {
            if !self.server_accepts_other_objects(batch).await {
                return Err(failure);
            }
            if batch.skip_externally_changed(index..index + 1).await? {
                return Ok(false);
            }
            match self.send(batch, index..index + 1).await {
                Ok(()) => return Ok(false),
                Err(error) if error.reaction() == Reaction::Suspect => {}
                Err(error) if error.is_transient() => return Err(error),
                Err(_) => return Ok(true),
            }
        }
        Ok(true)
    }

    /// True if the server still accepts other objects. Stores an object again that was accepted a moment ago. If the
    /// batch has none, progress of other lanes between two failures is used instead.
    async fn server_accepts_other_objects(&self, batch: &mut Batch) -> bool {
        let taken =
            |outcome: &Option<ObjectWriteOutcome>| *outcome == Some(ObjectWriteOutcome::Accepted);
        if let Some(index) = batch.settled.iter().position(taken) {
            return matches!(
                batch.skip_externally_changed(index..index + 1).await,
                Ok(false)
            ) && self.send(batch, index..index + 1).await.is_ok();
        }
        let accepted = self.accepted.load(Ordering::Relaxed);
        let before = batch.accepted_at_failure.replace(accepted);
        before.is_some_and(|before| accepted > before)
    }

    /// Sends one request. The server answers only when every replica has applied it.
    async fn store(
        &self,
        request: &mut EncodedBatchRequest,
        range: &Range<usize>,
    ) -> Result<Vec<ObjectWriteOutcome>> {
        let outcomes = self.send_over_rest_or_grpc(request, range).await;
        let may_have_stored = match &outcomes {
            Ok(outcomes) => outcomes.contains(&ObjectWriteOutcome::Accepted),
            Err(error) => error.is_transient() || error.reaction() == Reaction::Split,
        };
        if may_have_stored && let Some(repeats) = &self.repeats {
            repeats.reindexer.note_possibly_stored();
        }
        outcomes
    }

    async fn send_over_rest_or_grpc(
        &self,
        request: &mut EncodedBatchRequest,
        range: &Range<usize>,
    ) -> Result<Vec<ObjectWriteOutcome>> {
        let mut message = request.body_for_range(range);
        let level = self.client.write_consistency_level(&self.name);
        let (Protocol::Grpc, Some(grpc)) = (request.protocol(), self.client.grpc.get()) else {
            let reply = self
                .client
                .post_batch_with_consistency(level, message)
                .await?;
            return outcomes_from_rest_reply(&reply, range.clone().map(|at| request.key(at)));
        };
        if let Some(level) = level {
            let mut with_level = message.to_vec();
            with_level.add_number(2, level as u64);
            message = with_level.into();
        }
        let reply = self.client.call(grpc, Method::BatchObjects, message);
        outcomes_from_grpc_reply(&reply.await?, range.len())
    }

    /// Sends a range of the batch and records the results. Some objects may stay without a result, if the lookout
    /// excludes others after the stored ones were displaced (changed or deleted, so that they are indexed again).
    async fn send(&self, batch: &mut Batch, range: Range<usize>) -> Result<()> {
        let sent = self.store_forcing_reindex(batch, range).await;
        if sent
            .as_ref()
            .is_err_and(|it| it.message().contains("pick entrypoint"))
        {
            Box::pin(self.replace_deleted_entry_points(batch)).await?;
        }
        match sent {
            Err(error) => Err(self
                .client
                .explain_error_if_unloaded(&self.name, error)
                .await),
            sent => sent,
        }
    }

    async fn store_forcing_reindex(&self, batch: &mut Batch, range: Range<usize>) -> Result<()> {
        let displaced = Box::pin(self.alter_or_delete_for_reindex(batch, &range)).await?;
        if !displaced.is_empty() && batch.skip_externally_changed(range.clone()).await? {
            return Ok(());
        }

        let outcomes = self.store(&mut batch.request, &range).await;
        if let Some(error) = outcomes.as_ref().err().filter(|it| it.is_transient()) {
            self.client.note_refusing_replica(error);
            // The server may have stored these objects without indexing them, which a plain repetition would not
            // change.
            batch.mark_range_for_reindex(range.clone());
            batch.displacements = match error.reaction() {
                // Further writes would blur the search for the object that causes it.
                Reaction::Suspect => 0,
                _ => batch
                    .displacements
                    .saturating_sub((!displaced.is_empty()).into()),
            };
        }

        let outcomes = outcomes?;
        if !displaced.is_empty() {
            batch.displacements = MAX_FAILED_REINDEX_ATTEMPTS;
        }
        if let Some(reason) = whole_batch_failure(&outcomes) {
            let refused = self.client.http.refusal_error(reason);
            return Err(refused.with_reaction(Reaction::Split));
        }

        let accepted = outcomes
            .iter()
            .filter(|outcome| **outcome == ObjectWriteOutcome::Accepted)
            .count();
        let postponed = error_if_postponed(&outcomes, |at| batch.request.key(range.start + at));
        if accepted < outcomes.len() && postponed.is_none() {
            // The server may also refuse an object because the class is not loaded yet.
            let ready = self.client.fail_if_any_node_loading("").await;
            ready.inspect_err(|_| batch.mark_range_for_reindex(range.clone()))?;
        }

        self.accepted.fetch_add(accepted as u64, Ordering::Relaxed);
        for (index, outcome) in range.clone().zip(outcomes) {
            batch.settled[index] = match outcome {
                ObjectWriteOutcome::Postponed(_) => None,
                outcome => Some(outcome),
            };
        }
        self.update_possibly_unindexed(batch, range, &displaced)?;
        postponed.map_or(Ok(()), Err)
    }

    fn empty_batch_request(&self, protocol: Protocol) -> EncodedBatchRequest {
        EncodedBatchRequest::new(protocol, &self.buffers)
    }

    fn protocol(&self) -> Protocol {
        // A collection that was empty on both ports is enough, because `confirm_grpc_by_write` comes before the first
        // write.
        let may_be_same = self
            .client
            .confirmations
            .evidence_from(&self.name)
            .is_some();
        if may_be_same && self.client.reaches_grpc() && self.renaming.is_none() {
            Protocol::Grpc
        } else {
            Protocol::Rest
        }
    }

    /// Adds the objects that `walk` visits to the request.
    fn encode_into_batch(
        &self,
        batch: &mut Batch,
        walk: impl FnOnce(&mut RequestWriter<'_>) -> Result<()>,
    ) -> Result<()> {
        let spelling = self.id_spelling();
        batch.has_unusual_ids |= spelling != IdSpelling::Usual;
        let mut writer = RequestWriter::new(
            &mut batch.request,
            &self.name,
            (&self.rules, &self.requirements),
        )
        .with_id_spelling(spelling);
        walk(&mut writer)?;
        let refusals = std::mem::take(&mut writer.refusals);
        let settled = refusals
            .into_iter()
            .map(|refusal| refusal.map(ObjectWriteOutcome::Rejected));
        batch.settled.extend(settled);
        Ok(())
    }

    /// Sends objects over REST that gRPC refused. For example, an `int` of 2^63 cannot be encoded exactly in a gRPC
    /// message.
    async fn resend_over_rest(&self, batch: &mut Batch) -> Result<()> {
        if batch.request.protocol() == Protocol::Rest {
            return Ok(());
        }
        let mut second = match batch.second.take() {
            Some(second) => second,
            None => Box::new(self.encode_selected_for_rest(batch, &batch.rejected_keys())?),
        };
        let settled = self.send_splitting_on_failure(&mut second).await;
        if settled.is_ok() {
            batch.adopt_retry_outcomes(&second);
        }
        batch.second = Some(second);
        settled
    }

    /// The selected objects of a batch, encoded for REST.
    fn encode_selected_for_rest(&self, batch: &Batch, wanted: &BTreeSet<Key>) -> Result<Batch> {
        let mut second = Batch::new(
            self.empty_batch_request(Protocol::Rest),
            batch.lane,
            batch.seq,
        );
        second.pages = batch.pages.clone();
        second.doubted = batch.doubted.clone();
        second.lookout.clone_from(&batch.lookout);
        if wanted.is_empty() {
            return Ok(second);
        }
        second.refused = batch.rejected_keys();
        for page in &batch.pages {
            self.encode_into_batch(&mut second, |writer| {
                Masked(page.clone(), SelectionFilter(wanted)).walk(writer)
            })?;
        }
        Ok(second)
    }

    /// Reads refused objects back, because an object may be stored although the server reported FAILED. It stays
    /// rejected with the server's text, to which a note is added if the collection has an object with its id.
    async fn annotate_stored_rejects(&self, batch: &mut Batch) -> Result<()> {
        while self.reports_rejects && batch.read_back < batch.request.len() {
            let index = batch.read_back;
            if let Some(ObjectWriteOutcome::Rejected(reason)) = &batch.settled[index] {
                let key = batch.request.key(index).clone();
                let is_there = self
                    .client
                    .fetch_object_with_vectors(&self.name, &key)
                    .await?
                    .is_some();
                let found = if is_there {
                    "; the collection has an object with this id"
                } else {
                    ""
                };
                batch.settled[index] =
                    Some(ObjectWriteOutcome::Rejected(format!("{reason}{found}")));
            }
            batch.read_back += 1;
        }
        Ok(())
    }
}

/// Splits a range in two and adds the halves to the stack `ranges`. Pushes the first half last, so that objects are
/// processed in order.
fn push_both_halves(range: Range<usize>, ranges: &mut Vec<Range<usize>>) {
    let middle = range.start + range.len() / 2;
    ranges.push(middle..range.end);
    ranges.push(range.start..middle);
}

impl Sink for CollectionSink {
    type Batch = Batch;
    const NEEDS_INTENT: bool = true;
    /// The default number of workers. Two workers keep the server busy; a third one fills the time between the requests
    /// of a lane.
    const WORKERS: u32 = 3;
    /// The memory of one lane, in pages. A request takes about twice the memory of its page, there may be two of them,
    /// and REST returns the whole content.
    const PAGES_PER_LANE: usize = 8;

    fn begin(&self, lane: &Lane) -> Batch {
        Batch {
            is_repeated: lane.intent.is_some(),
            ..Batch::new(self.empty_batch_request(self.protocol()), lane.id, lane.seq)
        }
    }

    fn append(&self, batch: &mut Batch, page: &Page) -> Result<Appetite> {
        let objects = match &self.renaming {
            Some(renaming) => renaming.apply_to(page.objects.clone()),
            None => page.objects.clone(),
        };
        self.encode_into_batch(batch, |writer| objects.walk(writer))?;
        batch.pages.push(objects);
        if batch.is_repeated {
            batch.mark_range_for_reindex(0..batch.request.len());
        }
        batch.unreadable.extend_from_slice(&page.unreadable);
        if page.is_last && self.protocol() == Protocol::Grpc {
            self.client.reopen_connections_for_checks();
        }
        // One page for each request, because larger requests only add latency.
        Ok(Appetite::Full)
    }

    async fn apply(&self, batch: &mut Batch) -> Result<Applied> {
        let mut alone = self.first.wait().await?;
        Box::pin(self.keep_usual_ids_of_target(batch)).await?;
        Box::pin(self.mark_for_resend_after_crash(batch)).await?;
        if self.identity.knows_any(&mut batch.request.keys()) {
            self.identity.distrust();
        }
        self.identity.check_if_stale().await?;
        let _writing = self.identity.writes().read().await;
        let mut proven = self.confirm_grpc_by_write(batch, alone.is_some()).await;
        if let Some(alone) = alone.take_if(|_| self.accepted.load(Ordering::Relaxed) > 0) {
            alone.open_gate();
        }
        if proven.is_ok() {
            proven = Box::pin(self.overwrite_one_identifying_object(batch)).await;
        }
        let settled = match proven {
            Ok(()) => self.send_splitting_on_failure(batch).await,
            failed => failed,
        };
        if settled.is_err() {
            self.identity.distrust();
        }
        self.client
            .shards()
            .explain_read_only(&self.name, settled)
            .await?;
        self.resend_over_rest(batch).await?;
        alone.map_or(Ok(()), |alone| alone.fail_on_common_schema_rejection(batch))?;
        self.annotate_stored_rejects(batch).await?;
        if self.identity.wants_written() {
            self.identity.wrote(batch.accepted_keys()).await?;
        }
        Box::pin(self.reindex_possibly_unindexed(batch)).await?;
        let flushed = Box::pin(self.flush_before_batch_ends(batch)).await;
        flushed.inspect_err(|_| self.identity.distrust())?;
        if batch.request.protocol() == Protocol::Rest && batch.request.len() > 0 {
            let bytes = batch.request.bytes_of(0..batch.request.len());
            self.client
                .grpc_check()
                .retry_connection_if_due(&self.name, &batch.request.key(0).tenant, bytes)
                .await?;
        }
        Ok(outcome_of_batch(batch, self.counts_tenants))
    }

    fn done(batch: &Batch) -> usize {
        batch.progress_step_count()
    }

    /// Nothing to do: an acknowledged write is durable on the server.
    fn barrier(&self) -> Result<()> {
        Ok(())
    }
}
