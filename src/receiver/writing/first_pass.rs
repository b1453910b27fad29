//! The sink of the first pass. In a new collection, it looks before each batch whether applications have written
//! objects with the batch's ids, and leaves those out.
//!
//! A batch is encoded before the look, and sent unchanged if the look finds nothing. The server has no conditional
//! write, so a write between the look and the end of the batch is lost. `foreign_objects` decides who has written an
//! object. A merge does not look here, because `conflicts` reads its existing objects.
//!
//! If the target has early references, `linked_objects` writes the objects that have some, right after the look. The
//! batch is then encoded without those that the server has stored.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use crate::error::{Error, Kind, Result};
use crate::job::{Job, Lane, Receipt, TenantTally};
use crate::listing::versions::Versions;
use crate::live::handle::{CollectionHandle, Fields};
use crate::live::identity::IdentityGuard;
use crate::model::{Key, Tenant};
use crate::pipe::{Appetite, Applied, Page, Reject, Sink};
use crate::receiver::conflicts::ConflictSink;
use crate::receiver::conflicts::decision::PassScope;
use crate::receiver::writing::foreign_objects::{ForeignObject, ForeignObjects};
use crate::receiver::writing::linked_objects::{LinkedBatch, LinkedObjectWriter, LinkedObjects};
use crate::receiver::writing::sinks::SinkFactory;
use crate::sync::erased;
use crate::weaviate::{ExistenceCheck, Recognise};

/// Writes the objects of the first pass to a target, except those that the job keeps.
pub(crate) struct FirstPassSink {
    sink: ConflictSink,
    look: Option<Look>,
    /// `None` if the first pass writes no references.
    linker: Option<LinkedObjectWriter>,
    /// True if receipts count the objects of each tenant.
    counts_tenants: bool,
    on_unwritten: Option<Arc<OnUnwritten>>,
}

impl SinkFactory<'_> {
    /// Builds the sink of the first pass, which writes objects with only their early references. `expected` is the number
    /// of objects; with `None`, the sink counts those of each tenant. With `has_second_pass`, the sink leaves the existing
    /// objects that may be overwritten to the second pass, which has their references.
    pub fn first_pass_sink(
        &self,
        job: &Job,
        expected: Option<u64>,
        has_second_pass: bool,
    ) -> Result<FirstPassSink> {
        let mut sink = self.object_sink_without_references()?;
        if expected.is_none() {
            sink = sink.counting_tenants();
        }
        if !self.target.may_have_received_batches(job) {
            sink = sink.beginning_with(expected.unwrap_or(u64::MAX));
        }
        let leaves = has_second_pass && self.target.rules.may_overwrite_existing();
        let scope = if leaves {
            PassScope::Missing
        } else {
            PassScope::All
        };
        let look = self.foreign_objects(job)?.map(|foreign| Look {
            live: self.target.collection_handle(self.made),
            guard: self.target.guard.clone(),
            foreign,
        });
        Ok(FirstPassSink {
            counts_tenants: sink.is_counting_tenants(),
            sink: ConflictSink::new(sink, self.conflict_resolver_if_merging(scope)?),
            look,
            linker: self.linked_object_writer()?,
            on_unwritten: None,
        })
    }
}

/// A callback that gets the keys of a batch's existing objects which were not written.
type OnUnwritten = dyn Fn(&[Key]) -> Result<()> + Send + Sync;

/// What a [`FirstPassSink`] needs to look for foreign objects.
pub(super) struct Look {
    pub live: CollectionHandle,
    pub guard: Arc<IdentityGuard>,
    pub foreign: ForeignObjects,
}

/// A batch of a [`FirstPassSink`]. A retry continues with the step that has failed.
pub(crate) struct FirstPassBatch {
    lane: Lane,
    /// Empty if the sink neither looks nor writes references.
    pages: Vec<Page>,
    sent: <ConflictSink as Sink>::Batch,
    /// `None` until the look has begun.
    check: Option<ExistenceCheck>,
    /// `None` until the look has ended.
    foreign: Option<BTreeMap<Key, ForeignObject>>,
    /// `None` until the write of the objects with early references has begun.
    linking: Option<LinkedBatch>,
    /// `None` until that write has ended.
    linked: Option<LinkedObjects>,
    /// The result of the batch without its foreign objects, once that is written.
    applied: Option<Applied>,
}

impl FirstPassSink {
    /// Announces how many objects the source has for these tenants, which a merge needs to know.
    pub fn expect_objects(&self, counts: impl IntoIterator<Item = (Tenant, u64)>) {
        self.sink.expect_objects(counts);
    }

    /// Makes the sink add the keys of all objects that were not rejected to the file `stored`.
    pub fn recording_accepted_keys_in(self, stored: Versions) -> Self {
        let sink = self.sink.recording_accepted_keys_in(stored);
        FirstPassSink { sink, ..self }
    }

    /// Makes the sink call `on_left` with the keys of each batch's existing objects that were not written. The call
    /// comes before the batch is committed.
    pub fn with_unwritten_keys_callback(
        self,
        on_left: impl Fn(&[Key]) -> Result<()> + Send + Sync + 'static,
    ) -> Self {
        let on_left: Arc<OnUnwritten> = Arc::new(on_left);
        let of_merge = on_left.clone();
        FirstPassSink {
            sink: (self.sink).with_unwritten_keys_callback(move |keys| of_merge(keys)),
            on_unwritten: Some(on_left),
            ..self
        }
    }

    /// Finds and records the foreign objects of the batch, and takes them out of its request.
    async fn leave_out_foreign_objects(
        &self,
        look: &Look,
        batch: &mut FirstPassBatch,
    ) -> Result<()> {
        let foreign = look.find_foreign_objects(batch).await;
        let foreign = foreign.inspect_err(|_| look.guard.distrust())?;
        look.foreign.record_before_write(&batch.pages, &foreign)?;

        if !foreign.is_empty() && self.linker.is_none() {
            batch.sent = self.encode_without(batch, |key| foreign.contains_key(key))?;
        }
        batch.foreign = Some(foreign);
        Ok(())
    }

    /// Encodes the objects of a batch without their references, except those for which `is_left_out` is true.
    fn encode_without(
        &self,
        batch: &FirstPassBatch,
        is_left_out: impl Fn(&Key) -> bool,
    ) -> Result<<ConflictSink as Sink>::Batch> {
        let mut request = self.sink.begin(&batch.lane);
        for page in &batch.pages {
            // The keys stay in the page, so that the later checks cover the other objects too.
            let rest = Page {
                objects: page.only(|key| !is_left_out(key)).objects,
                ..page.clone()
            };
            self.sink.append(&mut request, &rest)?;
        }
        Ok(request)
    }

    /// Writes the objects of a batch that have early references, and takes the stored ones out of its request.
    async fn write_linked_objects(
        &self,
        linker: &LinkedObjectWriter,
        batch: &mut FirstPassBatch,
    ) -> Result<()> {
        let foreign = &batch.foreign;
        let is_own = |key: &Key| foreign.as_ref().is_none_or(|it| !it.contains_key(key));
        let linking = match batch.linking.take() {
            Some(linking) => linking,
            None => linker.prepare(&batch.lane, &batch.pages, is_own)?,
        };
        let linked = linker.write(batch.linking.insert(linking)).await?;
        if !linked.keys.is_empty() {
            self.sink.note_stored_by_other_sink();
        }
        batch.sent = self.encode_without(batch, |key| !is_own(key) || linked.keys.contains(key))?;
        batch.sent.mark_for_reindex(&linked.doubted);
        batch.linked = Some(linked);
        Ok(())
    }

    /// Writes the objects of a batch that are not foreign.
    async fn write_own_objects(&self, batch: &mut FirstPassBatch) -> Result<Applied> {
        if let Some(linker) = &self.linker
            && batch.linked.is_none()
        {
            erased(self.write_linked_objects(linker, batch)).await?;
        }
        let mut applied = self.sink.apply(&mut batch.sent).await?;

        if let Some(linked) = batch.linked.as_ref().filter(|it| !it.keys.is_empty()) {
            let receipt = &mut applied.receipt;
            let keys = || batch.pages.iter().flat_map(|page| &page.keys);
            let stored = Vec::from_iter(keys().filter(|key| linked.keys.contains(*key)));
            self.count_unsent(receipt, &stored);
            receipt.bytes += linked.bytes;
            receipt.span = keys().next().cloned().zip(keys().next_back().cloned());
        }
        Ok(applied)
    }

    /// Adds the objects that were left out of a batch's request to its receipt, as accepted ones.
    fn count_unsent(&self, receipt: &mut Receipt, unsent: &[&Key]) {
        receipt.count += unsent.len() as u32;
        receipt.accepted += unsent.len() as u32;
        if !self.counts_tenants {
            return;
        }
        for key in unsent {
            let tallies = &mut receipt.tenants;
            match tallies.iter_mut().find(|it| it.tenant == key.tenant) {
                Some(tally) => tally.count += 1,
                None => tallies.push(TenantTally {
                    tenant: key.tenant.clone(),
                    count: 1,
                    digest: [0; 32],
                    vectors: None,
                }),
            }
        }
    }

    async fn look_and_write(&self, look: &Look, batch: &mut FirstPassBatch) -> Result<Applied> {
        if batch.foreign.is_none() {
            erased(self.leave_out_foreign_objects(look, batch)).await?;
        }
        if batch.applied.is_none() {
            batch.applied = Some(self.write_own_objects(batch).await?);
        }
        let (Some(foreign), Some(applied)) = (&batch.foreign, &batch.applied) else {
            return Err(Error::new(Kind::Failed, "a batch was not prepared"));
        };

        let (unsent, written) = unsent_and_written_keys(&batch.pages, foreign, &applied.rejects);
        erased(look.foreign.record_own_writes(&written)).await?;
        if written.is_empty()
            && !unsent.is_empty()
            && !look.guard.current_identity_marks().has_any_mark()
        {
            // A job that has committed a batch resumes only if something identifies its collection.
            let keys = Vec::from_iter(foreign.keys().cloned());
            look.guard.wrote(keys).await?;
        }

        let mut applied = applied.clone();
        self.count_unsent(&mut applied.receipt, &unsent);
        count_foreign_objects(&mut applied, foreign);
        if !applied.left.is_empty()
            && let Some(on_left) = &self.on_unwritten
        {
            on_left(&applied.left)?;
        }
        Ok(applied)
    }
}

impl Look {
    async fn find_foreign_objects(
        &self,
        batch: &mut FirstPassBatch,
    ) -> Result<BTreeMap<Key, ForeignObject>> {
        let pages = &batch.pages;
        if batch.lane.intent.is_some() {
            return self.foreign.of_interrupted_batch(pages).await;
        }
        let check = (batch.check)
            .get_or_insert_with(|| ExistenceCheck::of(pages.iter().flat_map(|page| &page.keys)));
        let target = self.live.new_object_source(Fields::Keys, []);
        // The write would wait for this check too, and a look may have failed because the collection was deleted.
        let identity = self.guard.check_if_stale();
        let look = erased(target.find_existing_keys(check));
        let client = &self.live.client;
        client
            .run_concurrently_if_high_latency(identity, look)
            .await?;
        if check.has_skipped_keys() {
            self.foreign.record_refused_look()?;
        }
        self.foreign.among_found(pages, check.found_keys()).await
    }
}

/// Returns the keys of a batch's `foreign` objects, and those of the objects that the server has accepted. A key that
/// the `pages` hold twice is returned twice.
fn unsent_and_written_keys<'p>(
    pages: &'p [Page],
    foreign: &BTreeMap<Key, ForeignObject>,
    rejects: &[Reject],
) -> (Vec<&'p Key>, Vec<&'p Key>) {
    let rejected: HashSet<&Key> = rejects.iter().map(|it| &it.key).collect();
    let keys = pages.iter().flat_map(|page| &page.keys);
    keys.filter(|key| !rejected.contains(*key))
        .partition(|key| foreign.contains_key(*key))
}

/// Adds what became of the `foreign` objects to the result of their batch, which has so far counted them as accepted.
fn count_foreign_objects(applied: &mut Applied, foreign: &BTreeMap<Key, ForeignObject>) {
    let receipt = &mut applied.receipt;
    for (key, object) in foreign {
        let key = key.clone();
        match object {
            ForeignObject::Equal => receipt.conflicts.equal += 1,
            ForeignObject::Kept(_) => receipt.conflicts.kept += 1,
            ForeignObject::Rejected(reason) => {
                receipt.accepted = receipt.accepted.saturating_sub(1);
                receipt.rejected += 1;
                let reason = (*reason).to_owned();
                applied.rejects.push(Reject { key, reason });
                continue;
            }
        }
        applied.left.push(key);
    }
}

impl Sink for FirstPassSink {
    type Batch = FirstPassBatch;
    const NEEDS_INTENT: bool = ConflictSink::NEEDS_INTENT;
    const WORKERS: u32 = ConflictSink::WORKERS;
    const MAX_PAGE_OBJECTS: u32 = ConflictSink::MAX_PAGE_OBJECTS;
    const PAGES_PER_LANE: usize = ConflictSink::PAGES_PER_LANE;

    fn begin(&self, lane: &Lane) -> FirstPassBatch {
        FirstPassBatch {
            lane: lane.clone(),
            pages: Vec::new(),
            sent: self.sink.begin(lane),
            check: None,
            foreign: None,
            linking: None,
            linked: None,
            applied: None,
        }
    }

    fn append(&self, batch: &mut FirstPassBatch, page: &Page) -> Result<Appetite> {
        if self.look.is_some() || self.linker.is_some() {
            batch.pages.push(page.clone());
        }
        if self.linker.is_some() {
            return Ok(Appetite::Full);
        }
        self.sink.append(&mut batch.sent, page)
    }

    async fn apply(&self, batch: &mut FirstPassBatch) -> Result<Applied> {
        match &self.look {
            Some(look) => erased(self.look_and_write(look, batch)).await,
            None => erased(self.write_own_objects(batch)).await,
        }
    }

    fn done(batch: &FirstPassBatch) -> usize {
        let answered = batch.check.as_ref().map(ExistenceCheck::answered_count);
        let linked = batch.linking.as_ref().map(LinkedBatch::done);
        answered.unwrap_or(0) + linked.unwrap_or(0) + ConflictSink::done(&batch.sent)
    }

    fn barrier(&self) -> Result<()> {
        self.sink.barrier()
    }
}
