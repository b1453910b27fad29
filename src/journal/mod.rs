//! The durable state of jobs, which survives a crash at any moment.
//!
//! A [`StateDir`] holds one [`JobFolder`] for each job; opening a folder takes its lock. The journal of a job is a
//! [`Store`], a log of steps from which the state of the job is computed. [`Store::append`] returns when the steps
//! are durable. Any error closes the handle, because it is then unknown what reached the disk. There are two stores
//! with the same guarantees: a sled database and an append-only file. A journal whose content has changed is reported
//! as [`Kind::JournalDamaged`]. A journal that has lost its last commits is detected with the commit number in
//! `state.json` and reported as [`Rollback`]. Data that exists nowhere else is stored in plain files beside the
//! journal. The engine decides how to continue.
//!
//! [`Kind::JournalDamaged`]: crate::error::Kind::JournalDamaged

#![allow(
    clippy::disallowed_methods,
    reason = "the journal makes the raw lists of jobs"
)]

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::error::{Error, Kind, Result};
use crate::job::{Job, Step};
use crate::model::Key;

pub(crate) mod checkpoint;
mod durable;
mod facts;
mod folder;
pub(crate) mod history;
mod index;
mod job_record;
mod lock;
mod merges;
mod note;
mod note_names;
mod obligation;
mod process;
mod progress;
mod reached;
mod rejects;
mod report_excerpt;
mod runs;
mod space;
mod stamp;
mod standbys;
mod state;
mod state_dir;

mod store;
#[cfg(test)]
mod tests;

pub(crate) use checkpoint::Checkpoint;
pub use folder::JobFolder;
pub(crate) use index::IndexEntry;
pub(crate) use job_record::{
    Encoding, FilePerCollection, InheritedFile, JobRecord, OnDamage, OnRestart, OneFile,
};
pub use lock::{Claim, Holder};
pub(crate) use merges::MergeFolder;
pub use note::{Flag, Note};
pub(crate) use note::{LOCAL_START_TIME, RUN, VERIFY};
pub(crate) use note_names::NoteName;
pub use obligation::Obligation;
pub(crate) use process::Process;
#[cfg(test)]
pub(crate) use progress::tests::job as job_for_tests;
pub(crate) use progress::{KeyWalk, StageProgress, UnitWalk};
pub use reached::{HeaderFrom, KeyFrom, Reached};
pub use rejects::Rejects;
pub(crate) use runs::RunFolder;
pub(crate) use standbys::StandbyFolder;
pub use state::{State, Stopped};
pub use state_dir::{Listed, StateDir};
pub use store::retained_ids::KeptIds;

/// One entry of a journal: a step of the job, and the keys of that step's batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The change of the job that the entry records.
    pub step: Step,
    /// The keys of an intended or committed batch, in lane order; empty for every other step.
    pub keys: Vec<Key>,
}

impl From<Step> for Entry {
    fn from(step: Step) -> Self {
        Entry {
            step,
            keys: Vec::new(),
        }
    }
}

/// A journal that is open for appending.
///
/// A call blocks for about 1 ms, sometimes 15 ms. Call it from a separate thread, never from an async task.
pub trait Store: Send {
    /// Commits all entries, or none of them.
    ///
    /// The entries are durable on return. After an error they may or may not be in the journal. The handle then
    /// refuses every further call: drop it and open the journal again. The caller checks with `Job::next` whether a
    /// step is legal; only the sequence of batches in a lane is checked here. Without entries nothing is committed.
    fn append(&mut self, entries: &[Entry]) -> Result<()>;

    /// The number of the last durable commit; 0 before the first one.
    fn last_number(&self) -> u64;
}

/// The optional additions that a state directory passes on to its jobs: a checkpoint, and the hooks of tests. The
/// default has none.
#[derive(Clone, Default)]
struct Hooks {
    checkpoint: Option<Arc<Checkpoint>>,
    wrap: Option<Arc<Wrap>>,
    /// A test hook whose result is used instead of the free space that the file system reports.
    free_bytes: Option<Arc<dyn Fn() -> u64 + Send + Sync>>,
}

type Wrap = dyn Fn(Box<dyn Store>) -> Box<dyn Store> + Send + Sync;

impl Hooks {
    /// Calls `news` with the checkpoint, to report a change to that checkpoint. Does nothing if there is no checkpoint.
    fn notify_checkpoint(&self, news: impl FnOnce(&Checkpoint) -> Result<()>) -> Result<()> {
        self.checkpoint.as_deref().map_or(Ok(()), news)
    }

    fn free_bytes(&self, path: &std::path::Path) -> Result<u64> {
        match &self.free_bytes {
            Some(free_bytes) => Ok(free_bytes()),
            None => space::free_bytes(path),
        }
    }

    fn wrap_store(&self, store: Box<dyn Store>) -> Box<dyn Store> {
        match &self.wrap {
            Some(wrap) => wrap(store),
            None => store,
        }
    }
}

impl fmt::Debug for Hooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.wrap.is_some() {
            "wrapped"
        } else {
            "bare"
        })
    }
}

/// A journal that was opened and read: the store for further commits, and the job's progress as recovered from it.
pub struct Opened {
    /// The store to append to.
    pub store: Box<dyn Store>,
    /// The state of the job after all steps in the journal.
    pub job: Job,
    /// The keys of pending intents and of the last batches of each lane.
    pub ids: KeptIds,
    /// The loss of commits, if the journal has fewer than `state.json` says. The caller must then warn the user, and
    /// compare the job with its source and sink.
    pub rollback: Option<Rollback>,
}

/// Describes a journal that has lost acknowledged commits: how many it should have, and how many it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rollback {
    /// The number of the last commit according to `state.json`.
    pub expected: u64,
    /// The number of the last commit in the journal.
    pub found: u64,
}

impl fmt::Display for Rollback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the journal has only {} of {} commits; the work of the others is repeated",
            self.found, self.expected
        )
    }
}

/// The storage format of a journal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StoreKind {
    /// The journal is stored in a sled database.
    #[default]
    Sled,
    /// The journal is stored in one append-only file.
    File,
}

impl StoreKind {
    /// Parses the name of a journal format, `sled` or `file`, as the user has typed it.
    pub fn parse(text: &str) -> Result<Self> {
        match text {
            "sled" => Ok(StoreKind::Sled),
            "file" => Ok(StoreKind::File),
            _ => Err(
                Error::new(Kind::Usage, format!("unknown journal store `{text}`"))
                    .with_hint("use `sled` or `file`"),
            ),
        }
    }
}

impl fmt::Display for StoreKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            StoreKind::Sled => "sled",
            StoreKind::File => "file",
        })
    }
}
