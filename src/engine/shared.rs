//! The state that the lanes of a pass share: the source, the sink, the queue of lanes, and the learned page size.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, MutexGuard};
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::engine::Context;
use crate::engine::batch_limit::BatchLimit;
use crate::engine::committer::Committer;
use crate::engine::lane_queue::LaneQueue;
use crate::engine::memory::Memory;
use crate::engine::page_size;
use crate::engine::page_size::{PageSize, SourceMemoryNeeds};
use crate::engine::rate::RateLimiter;
use crate::engine::write_size::WriteSize;
use crate::event::{Event, Load, Notice};
use crate::job::{Lane, Tuning};
use crate::journal::KeptIds;
use crate::pipe::{Sink, Source};
use crate::sync::Mutex;

/// The number of objects from which a pass uses several workers. A smaller pass has at most about five pages, and one
/// lane moves those as fast as several lanes.
const WORTH_SEVERAL_LANES: u64 = 5_000;

/// The minimum time between two events that report the workers, the batch size and the memory.
const LOAD_EVERY: Duration = Duration::from_secs(1);

/// The minimum time between two progress notices that count the objects in batches which are not committed yet.
const GATHERED_EVERY: Duration = Duration::from_secs(1);

/// The unfinished lanes of a pass, with the counts from which the pass continues.
pub(super) struct PendingLanes {
    pub lanes: LaneQueue,
    /// The number of objects of the whole pass, if known.
    pub expected: Option<u64>,
    /// True if the server may compute vectors, so that even a short pass may take long.
    pub has_vectorizer: bool,
    /// True if the first batches of each lane are short.
    pub commits_early: bool,
    /// The number of accepted objects that are committed so far.
    pub committed: u64,
    /// The number of objects whose references earlier attempts have written.
    pub linked: u64,
}

/// The state that all lanes of a pass share.
pub(super) struct PassState<S: Source, K: Sink> {
    pub source: Arc<S>,
    pub sink: Arc<K>,
    pub context: Context,
    pub committer: Committer,
    pub ids: Arc<KeptIds>,
    /// The rate limiter for the source. The sink has its own, because the pages that were read during an outage of the
    /// sink must not be written in a burst.
    pub read_rate: RateLimiter,
    pub write_rate: RateLimiter,
    /// The page size after the last page of any lane. A new lane starts with it.
    size: Mutex<PageSize>,
    /// The learned number of objects in a write; `None` if the sink is not a server, or if the user has chosen a batch
    /// size.
    pub write_size: Option<Mutex<WriteSize>>,
    /// True if the first batches of each lane are short.
    commits_early: bool,
    /// The number of objects that the references pass has handled. The tally of the job does not count them.
    linked: AtomicU64,
    expected: Option<u64>,
    /// The number of objects that are committed or in an unfinished batch, and when that number was last reported.
    gathered: Mutex<(u64, Instant)>,
    /// How many times larger the pages of the last batch were than the bytes that the sink wrote for them; `None`
    /// before the first batch.
    pub page_multiple: Mutex<Option<f64>>,
    /// A token that is cancelled when no new work may start, because of a signal or because a lane failed.
    pub halt: CancellationToken,
    pub workers: AtomicUsize,
    /// The maximum number of workers, however small the objects are.
    max_workers: usize,
    is_chosen: bool,
    is_reported: AtomicBool,
    load_reported: Mutex<Option<Instant>>,
    lane_queue: Mutex<LaneQueue>,
    pub lane_added: Notify,
    /// The lock that a reader holds while it splits its lane. Two splits for one idle worker would leave a lane that
    /// runs alone at the end.
    pub splitting: tokio::sync::Mutex<()>,
    /// The tasks that read pages. A task uses the source and the sink until it has really ended, which may be some time
    /// after it was stopped.
    pub readers: TaskTracker,
}

impl<S: Source, K: Sink> PassState<S, K> {
    pub fn new(
        source: Arc<S>,
        sink: Arc<K>,
        context: &Context,
        committer: &Committer,
        ids: &Arc<KeptIds>,
        work: PendingLanes,
        far: Option<SourceMemoryNeeds>,
    ) -> Self {
        let total = work.expected;
        let workers = initial_worker_count::<K>(context, total);
        let size = first_page_size::<S, K>(&context.tuning, workers, total);
        let may_add = workers > 1
            && context.tuning.workers.is_none()
            && !page_size::is_limited_by_memory(&context.tuning);
        let (workers, size) = match far {
            Some(far) if may_add => (far.max_workers().max(workers), size.for_distant_sink(far)),
            _ => (workers, size),
        };

        if page_size::is_limited_by_memory(&context.tuning) {
            context.reporter.event(&Event::Warning(
                "using smaller pages to stay within --max-memory; this is slower",
            ));
        }

        let is_timed = K::NEEDS_INTENT && context.tuning.batch_size.is_none();
        let write_size = WriteSize::new(workers, if work.has_vectorizer { None } else { total });

        PassState {
            source,
            sink,
            committer: committer.clone(),
            ids: ids.clone(),
            read_rate: RateLimiter::new(&context.tuning),
            write_rate: RateLimiter::new(&context.tuning),
            size: Mutex::new(size),
            write_size: is_timed.then(|| Mutex::new(write_size)),
            commits_early: work.commits_early,
            linked: work.linked.into(),
            expected: total,
            gathered: Mutex::new((work.committed, Instant::now())),
            page_multiple: Mutex::default(),
            halt: context.stop.cancellation_token().child_token(),
            context: context.clone(),
            workers: AtomicUsize::new(workers),
            max_workers: workers,
            is_chosen: context.tuning.workers.is_some(),
            is_reported: AtomicBool::new(false),
            load_reported: Mutex::default(),
            lane_queue: Mutex::new(work.lanes),
            lane_added: Notify::new(),
            splitting: tokio::sync::Mutex::default(),
            readers: TaskTracker::new(),
        }
    }

    /// The most objects that the next batch should have.
    pub fn max_batch_objects(&self) -> usize {
        self.write_size
            .as_ref()
            .map_or(usize::MAX, |it| it.lock().max_objects())
    }

    /// Adds `objects` to the number that the references pass has handled, and reports the sum to the progress display.
    pub fn report_references_progress(&self, objects: u64) {
        let done = self.linked.fetch_add(objects, Ordering::Relaxed) + objects;
        self.context
            .reporter
            .notice(Notice::Counted(done, self.expected));
    }

    /// Creates the limit that ends a new lane's batches before they are full.
    pub fn new_batch_limit(&self) -> BatchLimit {
        BatchLimit::new(self.has_file_per_batch(), self.commits_early)
    }

    /// True if the sink makes a file of each batch, as a folder archive does. It is false for a server, and for an
    /// archive that is a single file.
    fn has_file_per_batch(&self) -> bool {
        !K::NEEDS_INTENT && self.sink.origin().is_none()
    }

    /// Counts objects that were added to an unfinished batch, and reports the sum about once a second. It does so only
    /// if each batch becomes a file, because such batches are committed too rarely to show progress.
    pub fn report_uncommitted_objects(&self, objects: usize) {
        if !self.has_file_per_batch() {
            return;
        }
        let mut gathered = self.gathered.lock();
        gathered.0 += objects as u64;
        if gathered.1.elapsed() >= GATHERED_EVERY {
            gathered.1 = Instant::now();
            self.context.reporter.notice(Notice::Gathered(gathered.0));
        }
    }

    /// True if a worker is idle that could take a part of `lane`, so that the lane should be split.
    pub fn has_idle_worker_for(&self, lane: &Lane) -> bool {
        let workers = self.workers.load(Ordering::Relaxed);
        self.lock_lane_queue().has_room_for(lane.member, workers)
    }

    pub fn lock_lane_queue(&self) -> MutexGuard<'_, LaneQueue> {
        self.lane_queue.lock()
    }

    /// The page size that a new lane starts with.
    pub fn learned_page_size(&self) -> PageSize {
        self.size.lock().clone()
    }

    /// Stores the page size that a lane has learned, so that new lanes start with it. Also fits the number of workers
    /// to that size, and reports the load about once a second.
    pub fn store_learned_page_size(&self, size: &PageSize) {
        size.clone_into(&mut self.size.lock());
        self.fit_workers_to_memory(size);
        self.emit_load_if_due(size);
    }

    fn emit_load_if_due(&self, size: &PageSize) {
        let mut reported = self.load_reported.lock();
        if reported.is_some_and(|time| time.elapsed() < LOAD_EVERY) {
            return;
        }
        *reported = Some(Instant::now());
        drop(reported);
        self.context.reporter.event(&Event::Load(Load {
            workers: self.lock_lane_queue().active as u64,
            batch_size: self
                .read_rate
                .limit_page_budget(size.next_page_budget())
                .objects
                .into(),
            memory_bytes: Memory::now().map(|memory| memory.resident),
        }));
    }

    /// Reduces the number of workers if pages are large, so that all pages in memory stay within `--max-memory`, and
    /// warns the first time. The number grows again when objects become smaller. A number that the user chose is never
    /// changed.
    fn fit_workers_to_memory(&self, size: &PageSize) {
        if self.is_chosen {
            return;
        }
        let page_bytes = size.expected_next_page_bytes();
        let usual_bytes = page_size::PAGE_BYTES.max(size.next_page_budget().bytes);
        let lane = (page_bytes * K::PAGES_PER_LANE).max(1);
        let tuning = &self.context.tuning;
        let most = self.max_workers;
        // Pages of the usual size never reduce the workers, because the limit for pages is only a quarter of
        // `--max-memory`.
        let is_usual = page_bytes <= usual_bytes && !page_size::is_limited_by_memory(tuning);
        let affordable = if is_usual {
            most
        } else {
            page_size::max_bytes_in_flight(tuning)
                .div_ceil(lane)
                .clamp(1, most)
        };
        self.workers.store(affordable, Ordering::Relaxed);
        if affordable < most && !self.is_reported.swap(true, Ordering::Relaxed) {
            self.context.reporter.event(&Event::Warning(&format!(
                "using {affordable} instead of {most} workers to stay within --max-memory, because the objects are large"
            )));
        }
    }

    /// Queues a new lane for the next idle worker.
    pub fn enqueue_lane(&self, lane: Lane) {
        self.lock_lane_queue().add_split_lane(lane);
        self.lane_added.notify_one();
    }
}

fn first_page_size<S: Source, K: Sink>(
    tuning: &Tuning,
    workers: usize,
    total: Option<u64>,
) -> PageSize {
    let size = PageSize::new(
        tuning,
        workers,
        K::PAGES_PER_LANE,
        K::MAX_PAGE_OBJECTS,
        total,
    );
    if S::SIZE_UNKNOWN {
        size.with_small_first_page(tuning)
    } else {
        size
    }
}

fn initial_worker_count<K: Sink>(context: &Context, total: Option<u64>) -> usize {
    let chosen = if total.is_some_and(|total| total < WORTH_SEVERAL_LANES) {
        1
    } else {
        K::WORKERS
    };
    context.tuning.workers.unwrap_or(chosen).max(1) as usize
}
