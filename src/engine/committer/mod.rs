//! The committer: the only owner of the journal. It makes steps durable in groups, in an order that leaves a consistent
//! state after a crash at any point.
//!
//! Lanes submit steps and wait. The steps that arrive while one group is written form the next group. For each group,
//! the committer first makes the sink durable, then writes the rejects, then commits to the journal, and only then
//! answers the lanes. Batches of a single-file archive are committed in file order, whichever lane finishes first. The
//! committed receipts then cover the file without gaps, so a resume can truncate the file after the last one without
//! losing a committed batch.

mod work;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::mpsc::{Sender, channel};

use tokio::sync::oneshot;

use crate::error::{Error, IoContext, Kind, Result};
use crate::event::Reporter;
use crate::job::{Cursor, Job, Lane, LaneId};
use crate::journal::{Entry, JobFolder, Store};
use crate::pipe::{Reject, Sink};
use crate::retry::Progress;
use work::CommitterThread;

type Barrier = Arc<dyn Fn() -> Result<()> + Send + Sync>;

/// A handle to the committer, the thread that writes the job's journal. The handle is cheap to clone.
#[derive(Clone)]
pub struct Committer {
    inbox: Sender<Message>,
    /// Whether lanes may be split. It is false in a partitioned job, where other processes could give a new lane the
    /// same number.
    pub(super) may_split: bool,
}

enum Message {
    Commit(Request),
    Serve {
        barrier: Barrier,
        origin: Option<u64>,
    },
    Abandon,
    Show(oneshot::Sender<Arc<Job>>),
    Close {
        stopped: Option<(Kind, String)>,
        done: oneshot::Sender<()>,
    },
}

struct Request {
    ask: CommitAction,
    rejects: Vec<Reject>,
    reply: oneshot::Sender<Result<()>>,
}

enum CommitAction {
    Entry(Entry),
    /// Splits the lane `parent` at `end`. The committer gives the new lane its number when it processes the request.
    Split {
        parent: LaneId,
        end: Cursor,
        reply: oneshot::Sender<(Lane, Lane)>,
    },
}

/// A handle with which to wait until a step that was submitted to the journal is durable.
#[must_use = "a step is durable only after `durable` returns"]
pub struct Submitted(oneshot::Receiver<Result<()>>);

impl Submitted {
    /// Waits until the submitted step is durable in the journal. After an error, the step may or may not be durable.
    pub async fn wait_until_durable(self) -> Result<()> {
        self.0.await.map_err(|_| journal_closed_error())?
    }
}

impl Committer {
    /// Starts the committer on a thread of its own, which takes ownership of the journal. Returns the handle to it.
    pub fn start(
        store: Box<dyn Store>,
        job: Job,
        folder: Arc<JobFolder>,
        reporter: Arc<dyn Reporter>,
        progress: Progress,
        repeats: Arc<AtomicU64>,
    ) -> Result<Self> {
        let work = CommitterThread::new(store, job, folder, reporter, progress, repeats)?;
        let (inbox, messages) = channel();
        std::thread::Builder::new()
            .name("committer".to_owned())
            .spawn(move || work.process_messages_until_closed(&messages))
            .doing(|| "cannot start the committer".to_owned())?;
        Ok(Committer {
            inbox,
            may_split: true,
        })
    }

    /// Returns the state of the job after the last commit, like [`Committer::job`], but shares it instead of copying
    /// it.
    pub(crate) async fn committed_job(&self) -> Result<Arc<Job>> {
        let (reply, job) = oneshot::channel();
        self.inbox
            .send(Message::Show(reply))
            .map_err(|_| journal_closed_error())?;
        job.await.map_err(|_| journal_closed_error())
    }

    /// Commits a step to the journal and waits until it is durable. After an error, the step may or may not be durable.
    pub async fn commit(&self, entry: Entry) -> Result<()> {
        self.submit(entry, Vec::new())?.wait_until_durable().await
    }

    /// Submits a journal entry and the rejected objects of its batch, and returns a handle to wait for the commit. The
    /// entry becomes durable only after all that the sink has written before.
    pub fn submit(&self, entry: Entry, rejects: Vec<Reject>) -> Result<Submitted> {
        self.send_commit_request(CommitAction::Entry(entry), rejects)
    }

    /// Splits a lane and returns both parts; the split is durable on return.
    pub async fn split(&self, parent: LaneId, end: Cursor) -> Result<(Lane, Lane)> {
        let (reply, halves) = oneshot::channel();
        let ask = CommitAction::Split { parent, end, reply };
        self.send_commit_request(ask, Vec::new())?
            .wait_until_durable()
            .await?;
        halves.await.map_err(|_| journal_closed_error())
    }

    fn send_commit_request(&self, ask: CommitAction, rejects: Vec<Reject>) -> Result<Submitted> {
        let (reply, answer) = oneshot::channel();
        self.inbox
            .send(Message::Commit(Request {
                ask,
                rejects,
                reply,
            }))
            .map_err(|_| journal_closed_error())?;
        Ok(Submitted(answer))
    }

    /// Sets the sink whose effects must be durable before each commit.
    pub(super) fn register_sink<K: Sink>(&self, sink: &Arc<K>) {
        let origin = sink.origin();
        let sink = sink.clone();
        // If the committer has ended, the next request reports the error.
        let _ = self.inbox.send(Message::Serve {
            barrier: Arc::new(move || sink.barrier()),
            origin,
        });
    }

    /// Makes the committer drop the registered sink. Call this after the last batch is committed.
    pub(super) fn release_sink(&self) {
        // A committer that has ended holds no sink.
        let _ = self.inbox.send(Message::Serve {
            barrier: Arc::new(|| Ok(())),
            origin: None,
        });
    }

    /// Tells the committer that a lane has failed. It then refuses the batches that wait for an earlier position in a
    /// single-file archive, because this attempt will never fill the gap.
    pub(super) fn report_failed_lane(&self) {
        let _ = self.inbox.send(Message::Abandon);
    }

    /// Records in `state.json` the error that has ended the attempt, if any, and closes the journal. Returns when the
    /// journal's files are closed.
    pub(super) async fn close(self, error: Option<&Error>) {
        let (done, is_closed) = oneshot::channel();
        let stopped = error.map(|error| (error.kind(), error.message().to_owned()));
        if self.inbox.send(Message::Close { stopped, done }).is_ok() {
            let _ = is_closed.await;
        }
    }
}

fn journal_closed_error() -> Error {
    Error::new(
        Kind::Failed,
        "the journal is closed after an error; pass --resume to continue",
    )
}
