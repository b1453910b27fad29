//! The sink of the second pass, which writes references.
//!
//! A batch with an unknown outcome is never appended again. Instead, the complete lists of its objects are replaced,
//! which may be repeated, once the server has finished the append. The intent of the batch is durable before the first
//! request, so a later run knows this too.
//!
//! Measured on 1.40 with one node, two busy cores and three references in each object: replacing writes about 500
//! objects per second, however many requests run in parallel. Appending writes about 3,500, over REST and gRPC alike.
//! So only REST is used; servers before 1.40 do not have this call over gRPC. Both keep order and duplicates.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use futures_util::future::{BoxFuture, join_all};
use tokio::sync::OnceCell;
use tokio_util::sync::CancellationToken;

use crate::error::Result;
use crate::job::Lane;
use crate::model::{Centroids, CollectionName, Definition, Key, Renames};
use crate::pipe::{Appetite, Applied, Page, Portion, Sink};
use crate::sync::Mutex;
use crate::weaviate::api::incarnation::Recognise;
use crate::weaviate::client::Client;
use crate::weaviate::index::reindexer::Reindexer;
use crate::weaviate::references::append_queue::AppendQueue;
use crate::weaviate::references::appendable::AppendRule;
use crate::weaviate::references::batch::{
    CentroidState, ObjectWriteProgress, ReferenceBatch, ReferenceWriteState,
};
use crate::weaviate::references::calls::ReferenceWriteOutcome;
use crate::weaviate::references::dead_lists::{DeadListJudge, DeadListWay};
use crate::weaviate::references::links::{ReferenceCollector, ReferenceProperties};
use crate::weaviate::write::lookout::ConcurrentWriteLookout;

/// The reason that is reported for an object that was deleted before its references were written.
pub(super) const OBJECT_DELETED_REASON: &str = "it was deleted before its references were written";

/// The reason that is reported for an object whose references another program has written.
pub(super) const REFERENCES_CHANGED_REASON: &str =
    "its references were changed in the meantime and are kept";

/// The reason that is reported for an object that another program has changed after the job stored it, and before its
/// references were written.
const OBJECT_REWRITTEN_REASON: &str =
    "it has changed since the job wrote it, so its references were not written";

/// The reason that is reported for an object whose references a later batch must write.
const POSTPONED_REASON: &str = "it refers to an object that is not written yet";

/// Creates the [`ConcurrentWriteLookout`] that detects other programs' writes to the objects of a page.
type OverwriteGuardFactory =
    Box<dyn Fn(&Page) -> Result<Arc<dyn ConcurrentWriteLookout>> + Send + Sync>;

/// A callback that receives the keys of the objects in a finished batch whose references are all written.
type OnReferencesWritten = Box<dyn Fn(Vec<Key>) -> BoxFuture<'static, Result<()>> + Send + Sync>;

/// The maximum number of objects of a batch whose lists are replaced at the same time.
const MAX_PARALLEL_REPLACEMENTS: usize = 16;

/// Writes the references of one collection.
pub struct ReferenceSink {
    pub(super) client: Arc<Client>,
    pub(super) name: CollectionName,
    pub(super) properties: ReferenceProperties,
    pub(super) append_rule: AppendRule,
    /// True if a module computes the vectors that a write lacks.
    pub(super) has_vectorizer: bool,
    centroids: Centroids,
    renames: Renames,
    identity: Arc<dyn Recognise>,
    pub(super) are_new: bool,
    pub(super) reindexer: Option<Arc<Reindexer>>,
    /// True if an earlier run worked on the same objects.
    is_resumed: bool,
    /// True if objects were written together with their references, unless the server refused that.
    may_be_complete: bool,
    /// True to keep references that were not written by an earlier job.
    pub(super) keeps_others: bool,
    /// True to report an object whose list has a missing target, and not to append that list.
    postpones_dangling: bool,
    /// False if the server is known to be a single node; empty until that matters.
    pub(super) may_be_cluster: OnceCell<bool>,
    /// The maximum size of appending calls learned from time-outs, for all lanes.
    pub(super) portion: Mutex<Portion>,
    /// The number of objects whose references were written so far.
    pub(super) written: AtomicU64,
    /// Decides about lists with a missing target; set only if an append outdates indexes.
    pub(super) judge: Option<Box<dyn DeadListJudge>>,
    /// True once the judge has recorded an object ahead of its append.
    pub(super) has_announced_append: AtomicBool,
    /// True once a wait for a lost append has compared two reads.
    pub(super) has_paused: AtomicBool,
    /// Cancelled to end a wait for a lost append.
    pub(super) stop: CancellationToken,
    watch: Option<OverwriteGuardFactory>,
    on_written: Option<OnReferencesWritten>,
}

impl ReferenceSink {
    /// Writes references in the collection with this definition while `identity` confirms that it is the same one.
    /// Pages contain the objects as they were read. `renames` maps the collections in their beacons to new names,
    /// including that of this collection if it was renamed. A page may contain only objects that this job has
    /// written.
    pub fn new(
        client: Arc<Client>,
        definition: &Definition,
        renames: Renames,
        identity: Arc<dyn Recognise>,
    ) -> Result<Self> {
        Ok(ReferenceSink {
            append_rule: AppendRule::of(definition, client.version())?,
            client,
            name: definition.name()?,
            properties: ReferenceProperties::of(definition)?,
            has_vectorizer: !definition.vectorizers()?.is_empty(),
            centroids: definition.centroids()?,
            renames,
            identity,
            are_new: false,
            reindexer: None,
            is_resumed: false,
            may_be_complete: false,
            keeps_others: false,
            postpones_dangling: false,
            may_be_cluster: OnceCell::new(),
            portion: Mutex::default(),
            written: AtomicU64::new(0),
            judge: None,
            has_announced_append: AtomicBool::new(false),
            has_paused: AtomicBool::new(false),
            stop: CancellationToken::new(),
            watch: None,
            on_written: None,
        })
    }

    /// Makes the sink append references, for many objects at a time, where the schema and the object allow that. Only
    /// for a collection that this job created, and whose objects it stored without references and with unique ids.
    #[must_use]
    pub fn appending_to_new_objects(self) -> Self {
        ReferenceSink {
            are_new: true,
            ..self
        }
    }

    /// Tells the sink that an earlier run of the job has worked on the same objects. A damaged disk can make the
    /// journal forget its last batches, so each object is looked at before anything is appended to it.
    #[must_use]
    pub fn after_an_earlier_run(self) -> Self {
        ReferenceSink {
            is_resumed: true,
            ..self
        }
    }

    /// Tells the sink that most objects were written together with their references. It then reads the objects first,
    /// and leaves those alone that have their lists.
    pub(crate) fn skipping_complete_objects(self) -> Self {
        ReferenceSink {
            may_be_complete: true,
            ..self
        }
    }

    /// Keeps the references that others have written. Use it for objects that an earlier job has written, perhaps with
    /// a part of their references. An object that now has other references is reported and not changed.
    #[must_use]
    pub fn keeping_others(self) -> Self {
        ReferenceSink {
            keeps_others: true,
            ..self
        }
    }

    /// Makes the sink report an object whose list has a missing target, for a caller that has yet to write the targets
    /// and then writes that object again.
    pub(crate) fn postponing_missing_targets(self) -> Self {
        ReferenceSink {
            postpones_dangling: true,
            ..self
        }
    }

    /// Protects objects that applications may write at the same time. Right before each request, a lookout is asked. It
    /// also decides which objects get their references by an append.
    pub(crate) fn with_overwrite_guard(self, watch: OverwriteGuardFactory) -> Self {
        let watch = Some(watch);
        ReferenceSink { watch, ..self }
    }

    pub(crate) fn reporting_writes_to(self, on_written: OnReferencesWritten) -> Self {
        let on_written = Some(on_written);
        ReferenceSink { on_written, ..self }
    }

    /// Lets `judge` decide about the lists with a missing target, if the collection has indexes that an append outdates.
    pub(crate) fn with_dead_list_judge(mut self, judge: impl DeadListJudge + 'static) -> Self {
        if self.append_rule.outdates_indexes {
            self.judge = Some(Box::new(judge));
        }
        self
    }

    /// Makes a wait for a lost append fail once `stop` is cancelled, unless that append seems to be finished.
    pub(crate) fn stopping_at(self, stop: CancellationToken) -> Self {
        ReferenceSink { stop, ..self }
    }

    /// Lets `reindexer` index objects again after a write with an unknown outcome, and after an append that outdates
    /// indexes. Computing a centroid again does that by itself.
    pub(crate) fn with_reindexer(self, reindexer: Arc<Reindexer>) -> Self {
        ReferenceSink {
            reindexer: self.centroids.vectors.is_empty().then_some(reindexer),
            ..self
        }
    }

    async fn write(&self, batch: &mut ReferenceBatch) -> Result<()> {
        // An interrupted batch may have stored a list that is not indexed, or whose append is not recorded.
        if self.keeps_others || self.may_be_complete && !batch.is_repeated {
            batch.require_read_before_write();
            self.verify_by_reading_back(&mut batch.objects).await?;
        }
        if self.are_new && !batch.is_repeated {
            if self.is_resumed {
                batch.require_read_before_write();
                self.verify_by_reading_back(&mut batch.objects).await?;
            }
            self.append_unsent_references(batch).await?;
        } else if !batch.is_repeated {
            Box::pin(self.append_where_guard_allows(batch)).await?;
        }

        while batch.has_open_objects() || Box::pin(self.reindex_where_needed(batch)).await? {
            self.replace_reference_lists(batch).await?;
            self.verify_by_reading_back(&mut batch.objects).await?;
        }

        for object in &mut batch.objects {
            self.compute_centroids(object, batch.is_repeated || self.is_resumed)
                .await?;
        }
        Ok(())
    }

    /// Gives an object with complete references the vectors that depend on them.
    async fn compute_centroids(
        &self,
        object: &mut ObjectWriteProgress,
        may_be_repeated: bool,
    ) -> Result<()> {
        let mut lists = object.links.lists.iter();
        let has_some = lists
            .any(|it| !it.targets.is_empty() && self.centroids.properties.contains(&*it.property));
        if !has_some || object.centroids == CentroidState::Done || !object.links.faults.is_empty() {
            return Ok(());
        }
        let is_in_doubt = may_be_repeated || object.centroids == CentroidState::InDoubt;
        object.state = ReferenceWriteState::Replacing(0);
        object.centroids = CentroidState::InDoubt;
        let computed =
            self.client
                .compute_centroids(&self.name, &object.links, &self.centroids, is_in_doubt);
        let answer = match computed.await {
            Err(error) if object.suspicion.grows_certain(&error) => {
                ReferenceWriteOutcome::Refused(error.message().to_owned())
            }
            answer => answer?,
        };
        let why = match answer {
            ReferenceWriteOutcome::Done => {
                object.state = ReferenceWriteState::Settled;
                object.centroids = CentroidState::Done;
                return Ok(());
            }
            ReferenceWriteOutcome::Missing => "it was deleted".to_owned(),
            ReferenceWriteOutcome::Dangling => "it refers to a missing object".to_owned(),
            ReferenceWriteOutcome::Refused(words) => words,
        };
        if is_in_doubt {
            self.replace_lists(object, None, &AppendQueue::default())
                .await?;
        }
        object.give_up(format!(
            "the server cannot compute its centroid vector: {why}"
        ));
        Ok(())
    }

    /// Replaces the lists of references in a batch, for several objects at a time. It begins with one, so that a
    /// failing server or link gets few requests.
    async fn replace_reference_lists(&self, batch: &mut ReferenceBatch) -> Result<()> {
        let mut at_once = 1;
        loop {
            // The wait comes first, because the lookout may take a growing list for an application's write.
            Box::pin(self.wait_for_lost_appends(batch)).await?;
            if skip_externally_changed(batch, at_once).await? {
                continue;
            }
            let mut keys = HashSet::new();
            let queue = AppendQueue::default();
            let lookout = batch.lookout.as_deref();
            let all = batch.objects.iter_mut().enumerate();
            let open = all.filter(|(_, it)| is_unsent(it));
            // Of an object that comes twice, the later lists must be written last.
            let chosen = open
                .take(at_once)
                .take_while(|(_, it)| keys.insert(it.links.key.clone()));
            let (places, calls): (Vec<_>, Vec<_>) = chosen
                .map(|(at, it)| (at, self.replace_lists(it, lookout, &queue)))
                .unzip();
            if places.is_empty() {
                return Ok(());
            }

            let results = join_all(calls).await;
            if batch.objects.iter().any(|it| it.has_lost_append) {
                batch.begin_append_wait();
            }

            let mut outcome = Ok(());
            for (index, result) in places.into_iter().zip(results) {
                let Err(error) = result else {
                    continue;
                };
                let object = &mut batch.objects[index];
                object.is_doubted = true;
                if outcome.is_ok()
                    && object.suspicion.grows_certain(&error)
                    && self.accepts_other_object(batch, index).await
                {
                    batch.objects[index].give_up(error.message());
                } else {
                    outcome = outcome.and(Err(error));
                }
            }
            outcome?;
            at_once = MAX_PARALLEL_REPLACEMENTS.min(at_once * 2);
        }
    }

    /// Sends the lists of an object one after another. For each list, the server reads and writes the whole object,
    /// so parallel requests would lose one of them. The caller has asked the lookout before the first request.
    async fn replace_lists(
        &self,
        object: &mut ObjectWriteProgress,
        mut lookout: Option<&dyn ConcurrentWriteLookout>,
        queue: &AppendQueue,
    ) -> Result<()> {
        let mut next = match object.state {
            ReferenceWriteState::Unseen | ReferenceWriteState::New => 0,
            ReferenceWriteState::Replacing(next) => next,
            ReferenceWriteState::Unproven | ReferenceWriteState::Settled => return Ok(()),
        };

        let mut later = None;
        while let Some(list) = object.links.lists.get(next) {
            object.state = ReferenceWriteState::Replacing(next);
            if must_skip(std::mem::replace(&mut later, lookout), &object.links.key).await? {
                object.give_up(OBJECT_REWRITTEN_REASON);
                return Ok(());
            }

            let faults = object.links.faults.len();
            let replaced = self
                .client
                .replace_references(&self.name, &object.links.key, list);
            let mut answer = replaced.await?;
            if answer == ReferenceWriteOutcome::Dangling {
                match self.choose_way_for_dead_list(object, next).await? {
                    DeadListWay::Append => {}
                    DeadListWay::Postpone => {
                        object.give_up(POSTPONED_REASON);
                        return Ok(());
                    }
                    DeadListWay::LeaveOut(missing) => {
                        if must_skip(lookout, &object.links.key).await? {
                            object.give_up(OBJECT_REWRITTEN_REASON);
                            return Ok(());
                        }
                        answer = Box::pin(self.replace_without(object, next, &missing)).await?;
                    }
                }
            }
            let answer = match answer {
                ReferenceWriteOutcome::Dangling if self.has_slow_lookups().await => {
                    let Some(mut has_lost_append) = queue.next_turn().await else {
                        // The object stays open, and continues after the wait for that append.
                        return Ok(());
                    };
                    let appended = Box::pin(self.append_dangling(object, next, lookout)).await;
                    *has_lost_append = object.has_lost_append;
                    appended?
                }
                ReferenceWriteOutcome::Dangling => {
                    Box::pin(self.append_dangling(object, next, lookout)).await?
                }
                answer => Some(answer),
            };
            let Some(answer) = answer else {
                object.give_up(OBJECT_REWRITTEN_REASON);
                return Ok(());
            };

            match answer {
                ReferenceWriteOutcome::Done => {
                    if object.links.faults.len() > faults {
                        // The server took only a part of the list, which the lookout would take for an application's write.
                        lookout = None;
                        later = None;
                    }
                    next += 1;
                }
                ReferenceWriteOutcome::Missing => {
                    object.give_up(OBJECT_DELETED_REASON);
                    return Ok(());
                }
                // No references of the list are left to write.
                ReferenceWriteOutcome::Dangling => {
                    object.links.lists.remove(next);
                }
                ReferenceWriteOutcome::Refused(words) => {
                    let list = object.links.lists.remove(next);
                    let fault = format!(
                        "the server refuses the references of `{}`: {words}",
                        list.property
                    );
                    object.links.faults.push(fault);
                }
            }
        }

        object.state = ReferenceWriteState::Unproven;
        self.written.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// Chooses how to write the list at position `at` of an object, in which the server has missed a target.
    async fn choose_way_for_dead_list(
        &self,
        object: &ObjectWriteProgress,
        at: usize,
    ) -> Result<DeadListWay> {
        if self.postpones_dangling {
            return Ok(DeadListWay::Postpone);
        }
        let Some(judge) = &self.judge else {
            return Ok(DeadListWay::Append);
        };
        let links = &object.links;
        let way = judge.choose_way(&links.key.tenant, &links.lists[at].targets);
        way.await
    }

    /// True if the server accepts the references of another object, so that the failing object is the cause itself.
    /// If the batch has no other object, progress of other lanes between two failures is used instead.
    async fn accepts_other_object(&self, batch: &mut ReferenceBatch, failing: usize) -> bool {
        let others = batch.objects.iter().enumerate();
        // An object with faults may have references that must be kept.
        let mut others =
            others.filter(|(index, other)| *index != failing && other.links.faults.is_empty());
        let other =
            others.find_map(|(_, other)| Some((&other.links.key, other.links.lists.first()?)));
        if let Some((key, list)) = other {
            if !matches!(must_skip(batch.lookout.as_deref(), key).await, Ok(false)) {
                return false;
            }
            let replaced = self.client.replace_references(&self.name, key, list);
            return replaced.await.is_ok();
        }
        let written = self.written.load(Ordering::Relaxed);
        let before = batch.written_at_failure.replace(written);
        before.is_some_and(|before| written > before)
    }
}

fn is_unsent(object: &ObjectWriteProgress) -> bool {
    !matches!(
        object.state,
        ReferenceWriteState::Unproven | ReferenceWriteState::Settled
    )
}

/// True if the lookout says that the object with this key must no longer be written.
pub(super) async fn must_skip(
    lookout: Option<&dyn ConcurrentWriteLookout>,
    key: &Key,
) -> Result<bool> {
    match lookout {
        Some(lookout) => Ok(!lookout.keys_to_skip(vec![key.clone()]).await?.is_empty()),
        None => Ok(false),
    }
}

/// Asks the [`ConcurrentWriteLookout`] which of the next `count` unsent objects must no longer be written, and marks them as failed.
/// True if there are any.
async fn skip_externally_changed(batch: &mut ReferenceBatch, count: usize) -> Result<bool> {
    let Some(lookout) = &batch.lookout else {
        return Ok(false);
    };
    let next = batch.objects.iter().filter(|it| is_unsent(it)).take(count);
    let keys = next.map(|it| it.links.key.clone()).collect();
    let skipped = lookout.keys_to_skip(keys).await?;
    for object in &mut batch.objects {
        if skipped.contains(&object.links.key) {
            object.give_up(OBJECT_REWRITTEN_REASON);
        }
    }
    Ok(!skipped.is_empty())
}

impl Sink for ReferenceSink {
    type Batch = ReferenceBatch;
    const NEEDS_INTENT: bool = true;
    /// The default number of workers. One worker keeps the server busy; the second one fills the time between its
    /// requests.
    const WORKERS: u32 = 2;

    fn begin(&self, lane: &Lane) -> ReferenceBatch {
        ReferenceBatch::new(lane.id, lane.seq, lane.intent.is_some())
    }

    fn append(&self, batch: &mut ReferenceBatch, page: &Page) -> Result<Appetite> {
        let mut gatherer = ReferenceCollector::new(&self.properties, &self.renames);
        page.objects.walk(&mut gatherer)?;
        gatherer
            .links_by_object
            .into_iter()
            .for_each(|links| batch.add(links));
        batch.lookout = self.watch.as_ref().map(|watch| watch(page)).transpose()?;
        if batch.is_repeated {
            batch.expect_earlier_append();
        }
        if batch.is_repeated
            && !self.append_rule.outdates_indexes
            && let Some(lookout) = &batch.lookout
        {
            // An earlier run may have sent an append, which a crash of the server can cut short.
            for object in &batch.objects {
                lookout.note_append_request(&object.links.key);
            }
        }
        batch.keys.extend_from_slice(&page.keys);
        batch.unreadable += page.unreadable.len();
        Ok(Appetite::Full)
    }

    async fn apply(&self, batch: &mut ReferenceBatch) -> Result<Applied> {
        self.identity.check_if_stale().await?;
        let written = self.write(batch).await;
        if written.is_err() {
            self.identity.distrust();
        }
        self.record_outdated_objects(batch)?;
        self.client
            .shards()
            .explain_read_only(&self.name, written)
            .await?;
        if let Some(on_written) = &self.on_written {
            let whole = batch.objects.iter().filter(|it| it.links.faults.is_empty());
            let written = whole.filter(|it| !(self.may_be_complete && it.is_found_complete));
            let keys = written.map(|it| it.links.key.clone()).collect();
            on_written(keys).await?;
        }
        Ok(batch.to_outcome())
    }

    fn done(batch: &ReferenceBatch) -> usize {
        batch.progress_step_count()
    }

    /// Nothing to do: an acknowledged write is durable on the server.
    fn barrier(&self) -> Result<()> {
        Ok(())
    }
}
