//! Backup, restore, copy and clear for other programs. The command line uses the same calls.
//!
//! Build a [`Request`] from options, then let a [`Runner`] plan or run it. Every job records its request, so
//! [`Runner::resume`] needs only an id, and so does `elysiactl jobs resume`.
//!
//! ```no_run
//! use elysiactl::api::{BackupOptions, CollectionName, Connection, Request, Runner};
//!
//! # async fn nightly() -> elysiactl::api::Result<()> {
//! let runner = Runner::new("/var/lib/app/jobs", Connection::to("http://localhost:8080"))?;
//! let options = BackupOptions::new(CollectionName::parse("Article")?, "/backups").verify(true);
//! let outcomes = runner.run(&Request::backup([options])).await;
//! assert_eq!(outcomes.exit_code(), 0, "{:?}", outcomes.error());
//! # Ok(())
//! # }
//! ```
//!
//! Only `Outcomes::exit_code() == 0` means that the whole request is done. A runner refuses to delete or overwrite data
//! unless [`Runner::confirm`] gives it a function that approves the plan. It reads no profile and no environment
//! variable, and runs no hook.
//!
//! The calls need a Tokio runtime with several threads. `examples/round_trip.rs` is a whole program.

mod options;
mod test_hooks;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

pub use crate::archive::{Format, Reading};
pub use crate::commands::request::Differential;
pub use crate::commands::request::{
    BackupOptions, ClearOptions, CopyOptions, Limits, Request, RestoreOptions,
};
pub use crate::commands::run::Outcomes;
use crate::commands::run::{Caller, NamedBy};
pub use crate::commands::{BlockWrites, BlockedUntil, ClearInactive, ClearMethod, Labels};
use crate::commands::{JobOrRun, RecordedCommand};
pub use crate::engine::Stop;
pub use crate::error::{Error, Kind, Result};
use crate::event::Silent;
pub use crate::event::{Event, Plan, Reporter};
pub use crate::format::Codec;
pub use crate::job::{ConflictPolicy, JobId, Tuning};
use crate::journal::StateDir;
pub use crate::live::source::Inactive;
pub use crate::model::CollectionName;
pub use crate::receiver::Reshape;
use crate::session::question::Confirm;
pub use crate::session::question::{Question, Risk};
use crate::session::server::{Server, Servers};
pub use crate::session::subset::Subset;
use crate::session::{OperationFuture, Session};
pub use crate::session::{Outcome, Unfinished};
use crate::sync::Mutex;
pub use crate::weaviate::{Connection, Transport};

/// Plans, runs and resumes requests on one server. Cheap to clone.
#[derive(Clone)]
pub struct Runner(pub(crate) Caller);

impl Runner {
    /// A runner that keeps its jobs in `state_dir`, which is created if it is missing. It reports nothing, confirms
    /// nothing, and refuses a request that has an unfinished job. For a copy, `server` is the target.
    pub fn new(state_dir: impl AsRef<Path>, server: Connection) -> Result<Self> {
        let state = StateDir::open(state_dir.as_ref())?;
        let server = Server::from_connection(&server);
        Ok(Runner(Caller {
            session: Session::new(state, Arc::new(Silent), Stop::new(Duration::from_secs(20))),
            servers: Servers {
                source: Some(server.clone()),
                main: server,
            },
            confirm: Arc::new(Answers(|_: &Question| false)),
            slots: None,
        }))
    }

    /// Copies read from this server, and not from that of their target.
    #[must_use]
    pub fn source(mut self, server: Connection) -> Self {
        self.0.servers.source = Some(Server::from_connection(&server));
        self
    }

    /// Sends the events of every job to `reporter`. [`Event::Started`] has the id of a job.
    #[must_use]
    pub fn events(mut self, reporter: Arc<dyn Reporter>) -> Self {
        self.0.session.reporter = reporter;
        self
    }

    /// Asks `answer` before data is deleted or overwritten, and before something costs money.
    #[must_use]
    pub fn confirm(mut self, answer: impl Fn(&Question) -> bool + Send + Sync + 'static) -> Self {
        self.0.confirm = Arc::new(Answers(answer));
        self
    }

    /// Lets `stop` end a job early; it can then be resumed.
    #[must_use]
    pub fn stop(mut self, stop: Stop) -> Self {
        self.0.session.stop = stop;
        self
    }

    /// Sets what [`Runner::run`] does with an unfinished job that has the same source and target.
    #[must_use]
    pub fn unfinished(mut self, unfinished: Unfinished) -> Self {
        self.0.session.unfinished = unfinished;
        self
    }

    /// What the request would do, one plan for each collection. Fails as the real run would before its first write, and
    /// changes nothing.
    pub async fn plan(&self, request: &Request) -> Result<Vec<Plan>> {
        let mut caller = self.0.clone();
        let plans = Arc::new(Plans::default());
        caller.session.is_dry_run = true;
        caller.session.reporter = plans.clone();
        match caller.run_request(request, NamedBy::Options).await.error {
            Some((_, error)) => Err(error),
            None => Ok(std::mem::take(&mut *plans.0.lock())),
        }
    }

    /// Carries out the request. One collection that fails does not stop the others.
    pub async fn run(&self, request: &Request) -> Outcomes {
        self.0.run_request(request, NamedBy::Options).await
    }

    /// Continues the job or the run with this id, with its recorded options and limits. The id of a job that belongs to a
    /// run continues the whole run. Fails if there is nothing to resume.
    pub async fn resume(&self, id: &JobId) -> Result<Outcomes> {
        let jobs = &self.0.session.state;
        let recorded = JobOrRun::find(jobs, id.as_str())?.command_to_resume(jobs)?;
        let runner = self.clone().unfinished(Unfinished::Resume);
        Ok(runner.run_recorded(&recorded).await)
    }

    pub(crate) async fn run_recorded(&self, recorded: &RecordedCommand) -> Outcomes {
        self.0
            .run_request(&recorded.request, recorded.named_as_job_or_run())
            .await
    }
}

/// Answers questions with a function.
struct Answers<F>(F);

impl<F: Fn(&Question) -> bool + Send + Sync> Confirm for Answers<F> {
    fn confirm<'a>(&'a self, question: &'a Question) -> OperationFuture<'a, ()> {
        Box::pin(async move {
            if self.0(question) {
                return Ok(());
            }
            let message = format!("not confirmed: {}", question.plan.title);
            Err(Error::new(Kind::Declined, message).with_kept("nothing was changed"))
        })
    }

    fn can_ask(&self) -> bool {
        true
    }
}

/// Collects the plans of a dry run.
#[derive(Default)]
struct Plans(Mutex<Vec<Plan>>);

impl Reporter for Plans {
    fn event(&self, event: &Event<'_>) {
        if let Event::Planned(plan) = event {
            self.0.lock().push(Plan::clone(plan));
        }
    }
}
