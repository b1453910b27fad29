//! The source and the sink of a pass, with their types hidden from the rest of the engine.
//!
//! The passes of a verb use different types: the first one copies objects from an archive to a collection, the second
//! one adds references to the objects. Dynamic dispatch happens once in a pass, never for each batch.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use futures_util::future::BoxFuture;

use crate::engine::Context;
use crate::engine::committer::Committer;
use crate::engine::lane_queue::LaneQueue;
use crate::engine::lanes::run_all_lanes;
use crate::engine::page_size::SourceMemoryNeeds;
use crate::engine::shared::{PassState, PendingLanes};
use crate::error::Result;
use crate::job::{Bounds, Job, Lane, Member};
use crate::journal::KeptIds;
use crate::pipe::{Sink, Source};

/// The source that a pass reads and the sink that it writes, with the settings of that pass.
pub struct Ends {
    pair: Box<dyn SourceAndSink>,
    far: Option<SourceMemoryNeeds>,
    expected: Option<u64>,
    lanes: Option<Vec<(Member, Bounds)>>,
    last: Vec<Member>,
    awaited: BTreeMap<Member, Vec<Member>>,
    serial: Vec<Member>,
    has_vectorizer: bool,
}

impl Ends {
    /// Creates the ends of a pass that moves objects from `source` to `sink`, with default settings.
    pub fn new<S: Source, K: Sink>(source: S, sink: K) -> Self {
        Ends {
            pair: Box::new((Arc::new(source), Arc::new(sink))),
            far: None,
            expected: None,
            lanes: None,
            last: Vec::new(),
            awaited: BTreeMap::new(),
            serial: Vec::new(),
            has_vectorizer: false,
        }
    }

    /// Sets the number of objects that will be moved, if known.
    #[must_use]
    pub fn expecting(self, objects: Option<u64>) -> Self {
        Ends {
            expected: objects,
            ..self
        }
    }

    /// Sets the lanes with which a new pass starts. With `None`, the source chooses them.
    pub(crate) fn with_lanes(self, lanes: Option<Vec<(Member, Bounds)>>) -> Self {
        Ends { lanes, ..self }
    }

    /// Sets the collections whose lanes begin only when all other lanes have ended.
    pub(crate) fn with_last_collections(self, last: Vec<Member>) -> Self {
        Ends { last, ..self }
    }

    /// Sets for some collections the others whose lanes must have ended before theirs begin. There must be no circle.
    pub(crate) fn with_awaited_collections(self, awaited: BTreeMap<Member, Vec<Member>>) -> Self {
        Ends { awaited, ..self }
    }

    /// Sets the collections that get one batch at a time, however many workers the pass has.
    pub(crate) fn with_serial_collections(self, serial: Vec<Member>) -> Self {
        Ends { serial, ..self }
    }

    /// Sets whether the server may compute vectors for the written objects. Even a short pass then begins with a small
    /// write.
    pub(crate) fn with_vectorizer(self, has_vectorizer: bool) -> Self {
        Ends {
            has_vectorizer,
            ..self
        }
    }

    /// Sets whether the sink is a distant server, which needs as many batches in flight as memory allows. `source` says
    /// how much memory each lane then needs.
    pub(crate) fn with_distant_sink(self, is_far: bool, source: SourceMemoryNeeds) -> Self {
        Ends {
            far: is_far.then_some(source),
            ..self
        }
    }

    pub(super) fn expected_object_count(&self) -> Option<u64> {
        self.expected
    }

    pub(super) fn initial_lanes(&self) -> Vec<(Member, Bounds)> {
        self.lanes
            .clone()
            .unwrap_or_else(|| self.pair.initial_lane_bounds())
    }

    /// Registers the sink with the committer, which makes the sink's writes durable before each commit.
    pub(super) fn register_sink(&self, committer: &Committer) {
        self.pair.register_sink(committer);
    }

    /// Moves the objects of the job's unfinished lanes. The lanes of the collections that were passed to
    /// [`Ends::with_last_collections`] are left to a later call while any other lane is unfinished, and so are those
    /// that [wait for an unfinished collection](Ends::with_awaited_collections). With `commits_early`, the first batches of
    /// each lane are short.
    pub(super) fn run_lanes<'a>(
        &'a self,
        context: &'a Context,
        committer: &'a Committer,
        ids: &'a Arc<KeptIds>,
        job: &'a Job,
        commits_early: bool,
    ) -> BoxFuture<'a, Result<()>> {
        let is_early = |lane: &Lane| !self.last.contains(&lane.member);
        let mut lanes = VecDeque::from_iter(job.open_lanes().cloned());
        if lanes.iter().any(is_early) {
            lanes.retain(is_early);
        }
        let unfinished = BTreeSet::from_iter(lanes.iter().map(|lane| lane.member));
        lanes.retain(|lane| {
            let mut awaited = self.awaited.get(&lane.member).into_iter().flatten();
            !awaited.any(|it| unfinished.contains(it))
        });
        let work = PendingLanes {
            lanes: LaneQueue::new(lanes, &self.serial),
            expected: job.expected,
            has_vectorizer: self.has_vectorizer,
            commits_early,
            committed: job.tally.accepted,
            linked: job
                .references
                .values()
                .map(|it| it.accepted + it.rejected)
                .sum(),
        };
        self.pair
            .run_pending_lanes(context, committer, ids, work, self.far)
    }
}

trait SourceAndSink: Send + Sync {
    /// Returns the lanes that the source chooses for a new pass, each as its collection and its bounds.
    fn initial_lane_bounds(&self) -> Vec<(Member, Bounds)>;
    fn register_sink(&self, committer: &Committer);
    fn run_pending_lanes<'a>(
        &'a self,
        context: &'a Context,
        committer: &'a Committer,
        ids: &'a Arc<KeptIds>,
        work: PendingLanes,
        far: Option<SourceMemoryNeeds>,
    ) -> BoxFuture<'a, Result<()>>;
}

impl<S: Source, K: Sink> SourceAndSink for (Arc<S>, Arc<K>) {
    fn initial_lane_bounds(&self) -> Vec<(Member, Bounds)> {
        self.0.lanes_of_group()
    }

    fn register_sink(&self, committer: &Committer) {
        committer.register_sink(&self.1);
    }

    fn run_pending_lanes<'a>(
        &'a self,
        context: &'a Context,
        committer: &'a Committer,
        ids: &'a Arc<KeptIds>,
        work: PendingLanes,
        far: Option<SourceMemoryNeeds>,
    ) -> BoxFuture<'a, Result<()>> {
        let source = self.0.clone();
        let sink = self.1.clone();
        let shared = PassState::new(source, sink, context, committer, ids, work, far);
        Box::pin(run_all_lanes(Arc::new(shared)))
    }
}
