//! Trains while the objects arrive, so that the target never needs much more memory than its source.
//!
//! The sink counts what it writes. Once the tenants that are due hold `trainingLimit` objects together, the next batch
//! waits for their training, and so do all other lanes. The last stage trains the rest.

use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::{RwLock, RwLockReadGuard};

use crate::archive::Training;
use crate::commands::live::indexes::training::{Filled, Trainer, is_due};
use crate::error::Result;
use crate::job::Lane;
use crate::model::Tenant;
use crate::pipe::{Appetite, Applied, Page, Sink};
use crate::sync::Mutex;

/// What is known about the source now. A copy learns the state of an inactive tenant when it reads the tenant.
pub(crate) type SourceTraining = Box<dyn Fn() -> Result<Training> + Send + Sync>;

/// Passes batches on. It must be inside of a sink that activates tenants: a lane that waits for room would block a training.
pub(crate) struct TrainingSink<K> {
    sink: K,
    early: Option<EarlyTraining>,
}

pub(crate) struct EarlyTraining {
    trainer: Trainer,
    source: SourceTraining,
    totals: BTreeMap<Tenant, u64>,
    /// Each write holds it shared.
    gate: RwLock<()>,
    fill: Mutex<Fill>,
}

/// The objects in the target, as far as this run knows. The trainer counts them again.
#[derive(Default)]
struct Fill {
    source: Training,
    objects: BTreeMap<Tenant, u64>,
    due: BTreeSet<Tenant>,
    /// The objects that these tenants had when they became due.
    objects_due: u64,
    /// The tenants that the trainer has dealt with.
    settled: BTreeSet<Tenant>,
    /// True until the trainer has seen what earlier runs have written.
    is_unknown: bool,
}

impl EarlyTraining {
    /// `totals` are the final numbers of objects, where they are known. `has_begun` if an earlier run has written.
    pub fn new(
        trainer: Trainer,
        source: SourceTraining,
        totals: BTreeMap<Tenant, u64>,
        has_begun: bool,
    ) -> Result<Self> {
        let fill = Fill {
            source: source()?,
            is_unknown: has_begun,
            ..Fill::default()
        };
        Ok(EarlyTraining {
            gate: RwLock::new(()),
            fill: Mutex::new(fill),
            trainer,
            source,
            totals,
        })
    }

    fn add(&self, written: Vec<(Tenant, u64)>) {
        let (mut fill, limit) = (self.fill.lock(), self.trainer.quantizers.limit());
        for (tenant, more) in written {
            let objects = fill.objects.entry(tenant.clone()).or_default();
            *objects += more;
            let objects = *objects;
            let is_whole = Filled::Partly(&self.totals).is_whole(&tenant, objects);
            if is_due(fill.source.is_trained(&tenant), objects, limit, is_whole)
                && !fill.settled.contains(&tenant)
                && fill.due.insert(tenant)
            {
                fill.objects_due += objects;
            }
        }
    }

    /// It stays true after a training that has failed, so that no lane writes to a paused tenant.
    fn must_train(&self) -> bool {
        let fill = self.fill.lock();
        fill.is_unknown || fill.objects_due >= self.trainer.quantizers.limit()
    }

    /// Returns once a batch may be written.
    async fn enter(&self) -> Result<RwLockReadGuard<'_, ()>> {
        let shared = self.gate.read().await;
        if !self.must_train() {
            return Ok(shared);
        }
        drop(shared);
        let alone = self.gate.write().await;
        if self.must_train() {
            Box::pin(self.train()).await?;
        }
        Ok(alone.downgrade())
    }

    async fn train(&self) -> Result<()> {
        let (session, source) = (&self.trainer.session, (self.source)()?);
        session.stop.check()?;
        let only = {
            let fill = self.fill.lock();
            (!fill.is_unknown).then(|| fill.due.clone())
        };
        let filled = Filled::Partly(&self.totals);
        // The last stage tries again, and reports what is left.
        let outcome = self.trainer.train(&source, only.as_ref(), filled).await?;
        let mut fill = self.fill.lock();
        let mut settled = std::mem::take(&mut fill.due);
        settled.retain(|it| !outcome.waiting.contains_key(it));
        fill.settled.append(&mut settled);
        fill.objects.extend(outcome.waiting);
        (fill.source, fill.objects_due, fill.is_unknown) = (source, 0, false);
        Ok(())
    }
}

impl<K> TrainingSink<K> {
    pub fn new(sink: K, early: Option<EarlyTraining>) -> Self {
        TrainingSink { sink, early }
    }
}

impl<K: Sink> Sink for TrainingSink<K> {
    /// With the number of objects in each of its tenants.
    type Batch = (K::Batch, Vec<(Tenant, u64)>);
    const NEEDS_INTENT: bool = K::NEEDS_INTENT;
    const WORKERS: u32 = K::WORKERS;
    const MAX_PAGE_OBJECTS: u32 = K::MAX_PAGE_OBJECTS;
    const PAGES_PER_LANE: usize = K::PAGES_PER_LANE;

    fn begin(&self, lane: &Lane) -> Self::Batch {
        (self.sink.begin(lane), Vec::new())
    }

    fn append(&self, (batch, counts): &mut Self::Batch, page: &Page) -> Result<Appetite> {
        if self.early.is_some() {
            let runs = page.keys.chunk_by(|one, two| one.tenant == two.tenant);
            counts.extend(runs.map(|run| (run[0].tenant.clone(), run.len() as u64)));
        }
        self.sink.append(batch, page)
    }

    async fn apply(&self, (batch, counts): &mut Self::Batch) -> Result<Applied> {
        let _writing = match &self.early {
            Some(early) => Some(early.enter().await?),
            None => None,
        };
        let applied = self.sink.apply(batch).await?;
        if let Some(early) = &self.early {
            early.add(std::mem::take(counts));
        }
        Ok(applied)
    }

    fn done((batch, _): &Self::Batch) -> usize {
        K::done(batch)
    }

    fn barrier(&self) -> Result<()> {
        self.sink.barrier()
    }
}
