//! The work of the committer: it commits the submitted steps, one group after another.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use super::{Barrier, CommitAction, Message, Request};
use crate::engine::stop;
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Reporter};
use crate::job::{Job, Lane, LaneId, Pass, Phase, Place, Step};
use crate::journal::{Entry, JobFolder, Rejects, State, Stopped, Store};
use crate::retry::Progress;

/// The longest time between two updates of `state.json` while batches are committed.
const MAX_STATE_AGE: Duration = Duration::from_secs(1);

/// The journal and the state of the job, owned by the committer's thread.
pub(super) struct CommitterThread {
    /// The open journal, or `None` after a failed commit. Its files are then closed at once, so that nothing more is
    /// written to a full disk.
    store: Option<Box<dyn Store>>,
    /// The state of the job. The running stage shares it, so it is copied only if a commit changes it meanwhile.
    job: Arc<Job>,
    folder: Arc<JobFolder>,
    state_written: Instant,
    rejects: Rejects,
    reporter: Arc<dyn Reporter>,
    progress: Progress,
    repeats: Arc<AtomicU64>,
    /// The numbers of retries and of repeated batches in the job's earlier attempts.
    before: (u64, u64),
    /// The number of retries that the process had counted before this attempt began. They do not belong to the job.
    retries_elsewhere: u64,
    barrier: Option<Barrier>,
    /// The file offset at which the next batch of a single-file archive must start; `None` until it is known.
    place: Option<u64>,
    /// The batches of a single-file archive that wait until the bytes before them are committed, by file offset.
    waiting: BTreeMap<u64, Request>,
    is_abandoned: bool,
    /// The kind and message of the error that has stopped all commits. After a failed commit, `job` may be ahead of the
    /// journal.
    poison: Option<(Kind, String)>,
}

impl CommitterThread {
    /// Creates the committer's state for a job, and removes from `rejects.jsonl` the lines after the last commit.
    pub fn new(
        store: Box<dyn Store>,
        job: Job,
        folder: Arc<JobFolder>,
        reporter: Arc<dyn Reporter>,
        progress: Progress,
        repeats: Arc<AtomicU64>,
    ) -> Result<Self> {
        let before = folder.state()?;
        let mut rejects = folder.rejects()?;
        rejects.truncate(job.rejects_length)?;
        Ok(CommitterThread {
            place: job
                .receipts
                .iter()
                .filter_map(|receipt| receipt.place)
                .map(|place| place.offset + place.length)
                .max(),
            store: Some(store),
            job: Arc::new(job),
            folder,
            state_written: Instant::now(),
            rejects,
            reporter,
            // `progress` counts the retries of the whole session; those before this attempt are subtracted.
            retries_elsewhere: progress.retries(),
            progress,
            repeats,
            before: (before.retries, before.repeats),
            barrier: None,
            waiting: BTreeMap::new(),
            is_abandoned: false,
            poison: None,
        })
    }

    pub fn process_messages_until_closed(mut self, messages: &Receiver<Message>) {
        while let Ok(first) = messages.recv() {
            let mut group = Vec::new();
            let mut closing = None;
            for message in std::iter::once(first).chain(messages.try_iter()) {
                match message {
                    Message::Commit(request) => self.enqueue_request(request, &mut group),
                    Message::Serve { barrier, origin } => self.register_sink(barrier, origin),
                    Message::Abandon => self.refuse_waiting_batches(),
                    Message::Show(reply) => {
                        let _ = reply.send(self.job.clone());
                    }
                    Message::Close { stopped, done } => closing = Some((stopped, done)),
                }
            }
            self.add_contiguous_batches(&mut group);
            self.commit_group_and_reply(group);
            if let Some((stopped, done)) = closing {
                self.write_final_state(stopped);
                // The caller may delete the journal or open it again, so close it before answering.
                drop(self);
                let _ = done.send(());
                return;
            }
        }
    }

    fn register_sink(&mut self, barrier: Barrier, origin: Option<u64>) {
        self.barrier = Some(barrier);
        if origin.is_some() && self.place.is_some_and(|place| origin != Some(place)) {
            // No batch could ever be the next one, so report an error instead of waiting forever.
            self.poison.get_or_insert_with(|| {
                let message = "the unfinished archive does not end where the journal says";
                (Kind::JournalDamaged, message.to_owned())
            });
        }
        self.place = self.place.or(origin);
    }

    fn refuse_waiting_batches(&mut self) {
        self.is_abandoned = true;
        for (_, request) in std::mem::take(&mut self.waiting) {
            let _ = request.reply.send(Err(stop::interrupted_error()));
        }
    }

    /// Adds a request to the `group` that is committed next. A batch with bytes in a single-file archive is held back
    /// instead, until the bytes before it are committed.
    fn enqueue_request(&mut self, request: Request, group: &mut Vec<Request>) {
        match batch_position_in_file(&request.ask) {
            Some(place) if place.length > 0 && self.poison.is_none() => {
                self.waiting.insert(place.offset, request);
            }
            _ => group.push(request),
        }
    }

    /// Moves the waiting batches that continue a single-file archive without a gap into the `group` that is committed
    /// next. If a lane has failed, the batches that still wait are refused.
    fn add_contiguous_batches(&mut self, group: &mut Vec<Request>) {
        let Some(mut next) = self.place else {
            return;
        };
        while let Some(request) = self.waiting.remove(&next) {
            next += batch_position_in_file(&request.ask).map_or(0, |place| place.length);
            group.push(request);
        }
        if self.is_abandoned {
            self.refuse_waiting_batches();
        }
    }

    fn commit_group_and_reply(&mut self, mut group: Vec<Request>) {
        if group.is_empty() {
            return;
        }
        let phase = std::mem::discriminant(&self.job.phase);
        match self.make_durable(&mut group) {
            Ok(halves) => {
                self.write_state_if_due(phase);
                self.answer_requests(group, halves);
            }
            Err(error) => {
                self.poison
                    .get_or_insert_with(|| (error.kind(), error.message().to_owned()));
                for request in group {
                    let _ = request.reply.send(Err(clone_error_without_cause(&error)));
                }
            }
        }
    }

    /// Makes a group of requests durable: first what the sink has written, then the rejects, then the journal entries.
    /// Returns the two resulting lanes of each split, in order.
    fn make_durable(&mut self, group: &mut [Request]) -> Result<Vec<(Lane, Lane)>> {
        if let Some((kind, message)) = &self.poison {
            return Err(Error::new(*kind, message));
        }
        self.folder.check_space()?;
        if let Some(barrier) = &self.barrier
            && group.iter().any(|request| is_batch_receipt(&request.ask))
        {
            barrier()?;
        }
        self.record_rejects(group)?;
        let mut entries = Vec::new();
        let mut halves = Vec::new();
        for request in group.iter() {
            let entry = journal_entry_for_action(&request.ask, &self.job);
            // Moved, not cloned, because the state grows with the job. After an error it is not used any more.
            let job = Arc::make_mut(&mut self.job);
            *job = std::mem::take(job)
                .next(entry.step.clone())
                .map_err(illegal_step_error)?;
            if let Step::Split { parent, child, .. } = entry.step
                && let (Some(parent), Some(child)) = (self.job.lane(parent), self.job.lane(child))
            {
                halves.push((parent.clone(), child.clone()));
            }
            entries.push(entry);
        }
        self.append_to_journal(&entries)?;
        Ok(halves)
    }

    fn append_to_journal(&mut self, entries: &[Entry]) -> Result<()> {
        let Some(store) = &mut self.store else {
            return Err(Error::new(Kind::Failed, "the journal is closed"));
        };
        store.append(entries).inspect_err(|_| self.store = None)
    }

    fn record_rejects(&mut self, group: &mut [Request]) -> Result<()> {
        let mut is_dirty = false;
        for request in group {
            if let CommitAction::Entry(Entry {
                step: Step::Committed(lane, receipt, _),
                ..
            }) = &mut request.ask
            {
                if !request.rejects.is_empty() {
                    let member = self.job.lane(*lane).map_or(0, |lane| lane.member);
                    let lines = request.rejects.iter();
                    self.rejects
                        .append(lines.map(|reject| reject.line(member)))?;
                    is_dirty = true;
                }
                receipt.rejects_length = self.rejects.length();
            }
        }
        if is_dirty {
            self.rejects.sync()
        } else {
            Ok(())
        }
    }

    fn write_state_if_due(&mut self, phase_before: std::mem::Discriminant<Phase>) {
        let is_phase_new = phase_before != std::mem::discriminant(&self.job.phase);
        self.progress.touch();
        if is_phase_new || self.state_written.elapsed() >= MAX_STATE_AGE {
            self.write_state_file(None);
        }
    }

    fn answer_requests(&mut self, group: Vec<Request>, halves: Vec<(Lane, Lane)>) {
        let mut halves = halves.into_iter();
        for request in group {
            for reject in &request.rejects {
                self.reporter.event(&Event::Reject {
                    key: &reject.key.to_string(),
                    reason: &reject.reason,
                });
            }
            match request.ask {
                CommitAction::Entry(Entry {
                    step: Step::Committed(lane, receipt, _),
                    ..
                }) => {
                    if let Some(place) = receipt.place.filter(|place| place.length > 0) {
                        self.place = Some(place.offset + place.length);
                    }
                    self.reporter.event(&Event::Committed {
                        lane,
                        seq: receipt.seq,
                        tally: self.job.tally,
                    });
                }
                CommitAction::Split { reply, .. } => {
                    if let Some(both) = halves.next() {
                        let _ = reply.send(both);
                    }
                }
                CommitAction::Entry(_) => {}
            }
            let _ = request.reply.send(Ok(()));
        }
    }

    /// Writes the job's progress to `state.json`, which `jobs ls` reads. The journal is authoritative, so a failure
    /// here is only a warning.
    fn write_state_file(&mut self, stopped: Option<Stopped>) {
        self.state_written = Instant::now();
        let written = self.folder.note_state(|state| {
            state.stopped = stopped;
            state.retries = self.before.0 + self.progress.retries() - self.retries_elsewhere;
            state.repeats = self.before.1 + self.repeats.load(Ordering::Relaxed);
            if self.poison.is_none() {
                self.copy_progress_to_state(state);
            }
        });
        if let Err(error) = written {
            self.reporter.event(&Event::Warning(&format!(
                "the job's summary could not be written: {error}"
            )));
        }
    }

    fn copy_progress_to_state(&self, state: &mut State) {
        state.stage = phase_name(&self.job.phase).to_owned();
        state.is_done = self.job.is_done();
        state.exit_code = match &self.job.phase {
            Phase::Done(summary) => Some(summary.verdict.exit_code()),
            _ => None,
        };
        state.tally = self.job.tally;
        if let Some(store) = &self.store {
            state.commit_number = store.last_number();
        }
    }

    fn write_final_state(&mut self, stopped: Option<(Kind, String)>) {
        self.write_state_file(
            stopped.map(|(kind, message)| Stopped::now(&Error::new(kind, message))),
        );
    }
}

fn batch_position_in_file(ask: &CommitAction) -> Option<Place> {
    match ask {
        CommitAction::Entry(Entry {
            step: Step::Committed(_, receipt, _),
            ..
        }) => receipt.place,
        _ => None,
    }
}

fn is_batch_receipt(ask: &CommitAction) -> bool {
    matches!(
        ask,
        CommitAction::Entry(Entry {
            step: Step::Committed(..),
            ..
        })
    )
}

/// Returns the journal entry that records a commit action. A split gets the job's next lane number for its new lane.
fn journal_entry_for_action(ask: &CommitAction, job: &Job) -> Entry {
    match ask {
        CommitAction::Entry(entry) => entry.clone(),
        CommitAction::Split { parent, end, .. } => Step::Split {
            parent: *parent,
            end: end.clone(),
            child: job.lanes.len() as LaneId,
        }
        .into(),
    }
}

/// Returns the text for a job's phase that `state.json` stores, such as "preparing".
fn phase_name(phase: &Phase) -> &'static str {
    match phase {
        Phase::Planned => "planned",
        Phase::Preparing => "preparing",
        Phase::Moving(Pass::Objects) => State::MOVING_OBJECTS,
        Phase::Moving(Pass::References) => State::MOVING_REFERENCES,
        Phase::Finishing => "finishing",
        Phase::Done(_) => "done",
    }
}

fn illegal_step_error(cause: crate::job::IllegalStep) -> Error {
    Error::new(
        Kind::Failed,
        "a journal record is out of order; it was not written",
    )
    .with_cause(cause)
}

/// Copies the kind, message and hint of an error, so that each request of a failed group can get it.
fn clone_error_without_cause(error: &Error) -> Error {
    Error::new(error.kind(), error.message()).with_hint_of(error)
}
