//! Trains the vector compression of a target while the objects arrive, so that the target never needs much more memory
//! than its source.
//!
//! The sink counts what it writes. Once the tenants that are due for training hold `trainingLimit` objects together,
//! the next batch waits for their training, and so do all other lanes. The stage that makes the objects searchable
//! trains the rest.

use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::{RwLock, RwLockReadGuard};

use crate::archive::QuantizerTrainingStates;
use crate::error::Result;
use crate::job::Lane;
use crate::live::indexes::training::{
    CompressionTrainer, FillProgress, is_compression_training_due,
};
use crate::model::Tenant;
use crate::pipe::{Appetite, Applied, Page, Sink};
use crate::sync::Mutex;

/// A function that returns in which tenants the source's vector compression is trained, as far as that is known now. A
/// copy learns this for an inactive tenant only when it reads the tenant.
pub(crate) type SourceTraining = Box<dyn Fn() -> Result<QuantizerTrainingStates> + Send + Sync>;

/// A sink that passes batches on to another one, and trains the target's vector compression between them once that is
/// due. It must be wrapped by the sink that activates tenants, not the other way round: a lane that waits to activate a
/// tenant would block a training.
pub(crate) struct TrainingSink<K> {
    sink: K,
    early: Option<TrainingDuringWrites>,
}

/// Decides when to train a target's vector compression while objects are still being written, and holds back all writes
/// during a training.
pub(crate) struct TrainingDuringWrites {
    trainer: CompressionTrainer,
    source: SourceTraining,
    /// The final number of objects of each tenant for which that is known.
    totals: BTreeMap<Tenant, u64>,
    /// The lock that keeps writes and training apart. Each write holds it shared, and a training holds it exclusively.
    gate: RwLock<()>,
    fill: Mutex<WrittenObjects>,
}

/// How many objects each tenant of the target holds as far as this attempt knows, and which tenants are due for
/// training. The trainer counts the objects again before it trains.
#[derive(Default)]
struct WrittenObjects {
    source: QuantizerTrainingStates,
    objects: BTreeMap<Tenant, u64>,
    /// The tenants that are due for training and wait for it.
    due: BTreeSet<Tenant>,
    /// The total number of objects in the `due` tenants, each counted at the moment when it became due for training.
    objects_due: u64,
    /// The tenants that were due for training and that the trainer has already handled. They do not become due again.
    settled: BTreeSet<Tenant>,
    /// True until the trainer has counted the objects that earlier attempts have written.
    is_unknown: bool,
}

impl TrainingDuringWrites {
    /// Prepares to train the vector compression during the writes. `totals` are the final numbers of objects of the
    /// tenants, where they are known. `has_begun` is true if an earlier attempt has written objects.
    pub fn new(
        trainer: CompressionTrainer,
        source: SourceTraining,
        totals: BTreeMap<Tenant, u64>,
        has_begun: bool,
    ) -> Result<Self> {
        let fill = WrittenObjects {
            source: source()?,
            is_unknown: has_begun,
            ..WrittenObjects::default()
        };
        Ok(TrainingDuringWrites {
            gate: RwLock::new(()),
            fill: Mutex::new(fill),
            trainer,
            source,
            totals,
        })
    }

    /// Adds the objects of a written batch to the numbers of their tenants, and notes the tenants that become due for
    /// training.
    fn add_written_object_counts(&self, written: Vec<(Tenant, u64)>) {
        let mut fill = self.fill.lock();
        let limit = self.trainer.quantizers.objects_for_full_training();
        for (tenant, more) in written {
            let objects = fill.objects.entry(tenant.clone()).or_default();
            *objects += more;
            let objects = *objects;
            let is_whole =
                FillProgress::Partly(&self.totals).is_tenant_completely_written(&tenant, objects);
            if is_compression_training_due(
                fill.source.is_trained(&tenant),
                objects,
                limit,
                is_whole,
            ) && !fill.settled.contains(&tenant)
                && fill.due.insert(tenant)
            {
                fill.objects_due += objects;
            }
        }
    }

    /// True if the trainer must run before the next write. It stays true after a training has failed, so that no lane
    /// writes to a tenant that was deactivated for the training.
    fn must_train_before_writing(&self) -> bool {
        let fill = self.fill.lock();
        fill.is_unknown || fill.objects_due >= self.trainer.quantizers.objects_for_full_training()
    }

    /// Trains the vector compression if that is due, and returns once a batch may be written. No training starts until
    /// the returned guard is dropped.
    async fn write_guard_after_training(&self) -> Result<RwLockReadGuard<'_, ()>> {
        let shared = self.gate.read().await;
        if !self.must_train_before_writing() {
            return Ok(shared);
        }
        drop(shared);
        let alone = self.gate.write().await;
        if self.must_train_before_writing() {
            Box::pin(self.train_compression_where_due()).await?;
        }
        Ok(alone.downgrade())
    }

    /// Trains the tenants that are due, and updates the numbers of objects from the trainer's counts.
    async fn train_compression_where_due(&self) -> Result<()> {
        let session = &self.trainer.session;
        let source = (self.source)()?;
        session.stop.check()?;
        let only = {
            let fill = self.fill.lock();
            (!fill.is_unknown).then(|| fill.due.clone())
        };
        let filled = FillProgress::Partly(&self.totals);
        // The notes of the outcome are dropped: the stage that makes the objects searchable tries again, and reports
        // what is left.
        let outcome = self
            .trainer
            .train_compression_where_due(&source, only.as_ref(), filled)
            .await?;
        let mut fill = self.fill.lock();
        let mut settled = std::mem::take(&mut fill.due);
        settled.retain(|it| !outcome.waiting.contains_key(it));
        fill.settled.append(&mut settled);
        fill.objects.extend(outcome.waiting);
        fill.source = source;
        fill.objects_due = 0;
        fill.is_unknown = false;
        Ok(())
    }
}

impl<K> TrainingSink<K> {
    pub fn new(sink: K, early: Option<TrainingDuringWrites>) -> Self {
        TrainingSink { sink, early }
    }
}

/// A batch of the inner sink, with the number of its objects in each tenant.
pub(crate) struct CountedBatch<B> {
    inner: B,
    counts: Vec<(Tenant, u64)>,
}

impl<K: Sink> Sink for TrainingSink<K> {
    type Batch = CountedBatch<K::Batch>;
    const NEEDS_INTENT: bool = K::NEEDS_INTENT;
    const WORKERS: u32 = K::WORKERS;
    const MAX_PAGE_OBJECTS: u32 = K::MAX_PAGE_OBJECTS;
    const PAGES_PER_LANE: usize = K::PAGES_PER_LANE;

    fn begin(&self, lane: &Lane) -> Self::Batch {
        CountedBatch {
            inner: self.sink.begin(lane),
            counts: Vec::new(),
        }
    }

    fn append(&self, batch: &mut Self::Batch, page: &Page) -> Result<Appetite> {
        if self.early.is_some() {
            let runs = page.keys.chunk_by(|one, two| one.tenant == two.tenant);
            let counts = runs.map(|run| (run[0].tenant.clone(), run.len() as u64));
            batch.counts.extend(counts);
        }
        self.sink.append(&mut batch.inner, page)
    }

    async fn apply(&self, batch: &mut Self::Batch) -> Result<Applied> {
        let _writing = match &self.early {
            Some(early) => Some(early.write_guard_after_training().await?),
            None => None,
        };
        let applied = self.sink.apply(&mut batch.inner).await?;
        if let Some(early) = &self.early {
            early.add_written_object_counts(std::mem::take(&mut batch.counts));
        }
        Ok(applied)
    }

    fn done(batch: &Self::Batch) -> usize {
        K::done(&batch.inner)
    }

    fn barrier(&self) -> Result<()> {
        self.sink.barrier()
    }
}
