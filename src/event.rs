//! The events of a run, and the trait of their listeners.
//!
//! Progress bars, JSON output, log files and crash tests are all listeners. Everything that is reported as done is
//! committed.
//!
//! A *notice* is like an event, but only the program's own display and the history of a job get it, because other
//! programs match every variant of [`Event`].

use std::time::Duration;

use serde_json::{Map, Value};

use crate::count::grouped;
use crate::error::Error;
use crate::job::{JobId, JobKind, LaneId, Summary, Tally, Verdict};

/// The note in the summary of a backup that was verified by its stored bytes and by the hashes of its objects.
pub(crate) const UNDECRYPTED_NOTE: &str =
    "archives are verified without the private key, so decryption was not tried";

/// What a run would do: names and values in display order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The operation and its object, such as "back up `Article`".
    pub title: String,
    /// Names and values for display.
    pub fields: Vec<(String, String)>,
    /// The same data for programs, with snake_case names and JSON types.
    pub members: Map<String, Value>,
}

impl Plan {
    /// An empty plan.
    pub fn new(title: impl Into<String>) -> Self {
        Plan {
            title: title.into(),
            fields: Vec::new(),
            members: Map::new(),
        }
    }

    /// Adds a line with text.
    pub fn field(&mut self, name: impl Into<String>, value: impl ToString) -> &mut Self {
        let text = value.to_string();
        self.typed(name, &text, text.as_str())
    }

    /// Adds a line with a number.
    pub fn number(&mut self, name: impl Into<String>, value: u64) -> &mut Self {
        self.typed(name, grouped(value), value)
    }

    /// Adds a line with yes or no.
    pub fn flag(&mut self, name: impl Into<String>, value: bool) -> &mut Self {
        self.typed(name, if value { "yes" } else { "no" }, value)
    }

    /// Adds a line whose text differs from its JSON value.
    pub fn typed(
        &mut self,
        name: impl Into<String>,
        words: impl ToString,
        value: impl Into<Value>,
    ) -> &mut Self {
        let name = name.into();
        self.member(&member_name(&name), value);
        self.words(name, words)
    }

    /// Adds a line for display only.
    pub fn words(&mut self, name: impl Into<String>, words: impl ToString) -> &mut Self {
        self.fields.push((name.into(), words.to_string()));
        self
    }

    /// Adds or replaces a JSON value without a line for display.
    pub fn member(&mut self, name: &str, value: impl Into<Value>) -> &mut Self {
        self.members.insert(name.to_owned(), value.into());
        self
    }

    /// The whole text of the line with this name, if that line is abridged for people. JSON has the whole text.
    pub(crate) fn unabridged(&self, name: &str) -> Option<&str> {
        let member = match name {
            "schema changed" => "definition_changed",
            "settings kept" => "settings_kept",
            _ => return None,
        };
        self.members.get(member)?.as_str()
    }

    /// Adds the address and the version of the server.
    pub fn server(&mut self, address: impl ToString, version: &str) -> &mut Self {
        let address = address.to_string();
        let words = format!("{address} (Weaviate {version})");
        self.typed("server", words, address)
            .member("weaviate_version", version)
    }
}

/// The JSON name of a line: `replication factor` becomes `replication_factor`. `type` and `job` are renamed, because
/// the JSON event itself has members with these names.
fn member_name(name: &str) -> String {
    match name {
        "type" => "contents".to_owned(),
        "job" => "kind".to_owned(),
        _ => name
            .to_lowercase()
            .replace(|letter: char| !letter.is_ascii_alphanumeric(), "_"),
    }
}

/// What a run uses at the moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// The number of parallel workers.
    pub workers: u64,
    /// The maximum number of objects in the next batch.
    pub batch_size: u64,
    /// The memory of the process, if known.
    pub memory_bytes: Option<u64>,
}

/// An event of a run.
#[derive(Debug)]
pub enum Event<'a> {
    /// Jobs run in parallel, and the next events belong to this slot. Within a slot, jobs follow each other. Events before
    /// the first one belong to slot 0.
    Slot(usize),
    /// The plan is complete.
    Planned(&'a Plan),
    /// A job is resumed with other settings: name, previous value, new value.
    Differences(&'a [(String, String, String)]),
    /// A job starts or continues.
    Started {
        /// Its id.
        job: &'a JobId,
        /// Its verb.
        kind: JobKind,
        /// The subject of the job, such as "Article".
        subject: &'a str,
        /// The total number of objects, if known.
        total: Option<u64>,
        /// Counts of what earlier runs committed.
        kept: Tally,
        /// True if an earlier run has already done a part.
        is_resumed: bool,
    },
    /// The job that has just started handles only a part of its collection, such as some tenants or the definition.
    Partial,
    /// A stage before or after the data starts.
    Stage {
        /// The operation, such as "create the collection".
        doing: &'a str,
    },
    /// A lane has received a page.
    Fetched {
        /// The lane.
        lane: LaneId,
        /// Objects in the page.
        objects: usize,
    },
    /// The intent of a batch is durable.
    Intended {
        /// The lane.
        lane: LaneId,
        /// The number of the batch.
        seq: u64,
    },
    /// A batch was applied but is not committed yet.
    Applied {
        /// The lane.
        lane: LaneId,
        /// The number of the batch.
        seq: u64,
        /// The time since the worker began to gather the batch.
        took: Duration,
    },
    /// A batch is committed.
    Committed {
        /// The lane.
        lane: LaneId,
        /// The number of the batch.
        seq: u64,
        /// The total committed so far, including this batch.
        tally: Tally,
    },
    /// What the run uses; at most once a second, while objects are moved.
    Load(Load),
    /// The progress of a comparison, counted on the larger side.
    Compared {
        /// Number of objects compared.
        objects: u64,
        /// The total number of objects, if known.
        total: Option<u64>,
    },
    /// A lane was split.
    Split {
        /// The lane that was cut.
        parent: LaneId,
        /// The new lane.
        child: LaneId,
    },
    /// An operation failed and will be retried.
    Retry {
        /// The operation.
        doing: &'a str,
        /// Why it failed.
        error: &'a Error,
        /// The number of attempts so far.
        tries: u32,
        /// The delay before the next attempt.
        delay: Duration,
    },
    /// An object was refused or could not be read.
    Reject {
        /// Its id and tenant.
        key: &'a str,
        /// The reason as the server gives it.
        reason: &'a str,
    },
    /// A warning for the user.
    Warning(&'a str),
    /// Information for the user.
    Note(&'a str),
    /// A stop was requested: no new work starts, and batches in progress finish.
    Stopping,
    /// The job has ended.
    Finished {
        /// Its id.
        job: &'a JobId,
        /// How it ended.
        summary: &'a Summary,
    },
}

/// What the program's own display and the history of a job need besides the events, to which none may be added.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Notice<'a> {
    /// This process begins to continue a job that has had this many attempts. [`Event::Started`] follows its checks.
    Resuming(&'a JobId, u32),
    /// An activity starts that is shown like an [`Event::Stage`], if it takes long.
    Activity(&'a str),
    /// The current activity has done this many objects, of this total.
    Counted(u64, Option<u64>),
    /// The pass over the objects starts.
    Moving,
    /// The pass has accepted this many objects, including those in batches that are not yet committed because they take long.
    Gathered(u64),
    /// The operation of the next [`Event::Retry`] is given up after this time, if ever.
    GivesUpIn(Option<Duration>),
    /// An operation needs no more retries. Its last try began this long ago.
    Recovered(Duration),
    /// A transfer that is under way has been without a byte for this long.
    Silence(Duration),
    /// The warning with this text, which follows, must reach even a user who wants to hear only of failures.
    Alert(&'a str),
    /// `--verify` has compared a collection.
    Verified(Verdict),
    /// The job handles only the schema, so its result has no number of objects.
    SchemaOnly,
    /// The job has also deleted the objects of this many inactive tenants, without counting them.
    UncountedTenants(u64),
    /// The job is a differential backup, whose archive also holds this many unchanged objects of its base.
    Unchanged(u64),
    /// A note that only `-v` shows.
    Detail(&'a str),
    /// The job is done, and its report is written next.
    Judged(&'a JobId, &'a Summary),
    /// The attempt ends before its job: with an error, or because other processes do the rest.
    Left(&'a JobId, Option<&'a Error>),
}

/// A listener. It is called from many threads, must not block for long, and cannot fail.
pub trait Reporter: Send + Sync {
    /// Receives an event.
    fn event(&self, event: &Event<'_>);

    /// Receives a notice.
    #[doc(hidden)]
    fn notice(&self, _: Notice<'_>) {}
}

/// A listener that ignores everything.
pub struct Silent;

impl Reporter for Silent {
    fn event(&self, _: &Event<'_>) {}
}
