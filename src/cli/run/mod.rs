//! Runs a command line and returns its exit code.
//!
//! This module turns the flags of each command into a request; no module below it uses flags. It also handles signals:
//! the first one asks the run to stop, the second one exits at once.

mod archives;
mod backups;
mod collections;
mod completion;
mod connect;
mod connect_job;
mod ends;
mod jobs;
mod monitor;
mod pipes;
mod restore;
mod rows;
mod several;
mod signals;
mod tools;

use std::ffi::OsString;
use std::io::IsTerminal;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::Notify;

use super::args::job::{ResumeArgs, TuningArgs};
use super::args::{self, Command, CommandLine, Environment, Invocation, Refusal, env_file};
use super::config::Purpose;
use super::confirm::{Confirmer, Input, Policy as Answers};
use super::exit::ExitCode;
use super::output::ColorChoice;
use super::screen::{Screen, Settings, Streams, end_early};
use crate::cli::listeners::Ending;
use crate::commands::{FIRST_LOOK, Outcome, Session, Unfinished};
use crate::engine::{self, Stop};
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Plan, Reporter};
use crate::job::Tuning;
use crate::journal::{Reached, State, StateDir};
use crate::retry::Policy;
use connect::Connected;
use monitor::Monitor;

/// The result of a command.
#[derive(Debug, Default)]
pub(super) struct Done {
    code: ExitCode,
    archives: Vec<String>,
    error: Option<Error>,
}

impl From<Outcome> for Done {
    fn from(outcome: Outcome) -> Self {
        let archives = outcome
            .archive
            .iter()
            .map(|path| path.display().to_string())
            .collect();
        Done {
            code: ExitCode(outcome.exit_code),
            archives,
            error: None,
        }
    }
}

impl From<Error> for Done {
    fn from(error: Error) -> Self {
        Done {
            code: (&error).into(),
            archives: Vec::new(),
            error: Some(error),
        }
    }
}

/// Runs the command line of this process.
pub fn run() -> ExitCode {
    let words: Vec<OsString> = std::env::args_os().collect();
    let environment = Environment::of_process();
    if completion::answer(&words, &environment) {
        return ExitCode::DONE;
    }
    let parsed = match env_file::apply(&words, &environment) {
        Ok(()) => CommandLine::parse(words.clone(), &environment),
        Err(error) => Err(Refusal::Usage(error)),
    };
    match parsed {
        Ok(line) => run_line(line, environment),
        Err(Refusal::Text { text, code }) => print_text(&text, code),
        Err(Refusal::Usage(error)) => {
            let settings = Settings {
                json: args::wants_json(&words, &environment),
                ..Settings::default()
            };
            end_early(settings, Streams::of_process(ColorChoice::Auto), &error)
        }
    }
}

fn print_text(text: &str, code: ExitCode) -> ExitCode {
    let streams = Streams::of_process(ColorChoice::Auto);
    let out = if code == ExitCode::DONE {
        streams.stdout
    } else {
        streams.stderr
    };
    // A closed pipe is not an error.
    let _ = out.data(text.trim_end());
    code
}

fn run_line(line: CommandLine, environment: Environment) -> ExitCode {
    let invocation = line.invocation.clone();
    let settings = invocation.cli.output.settings(invocation.is_dry_run());
    let color = settings.color;
    let mut streams = Streams::of_process(color);
    // A progress bar shows one job.
    streams
        .terminal
        .take_if(|_| matches!(&invocation.cli.command, Command::Col(it) if it.is_parallel()));
    let mut screen = match Screen::open(settings.clone(), streams) {
        Ok(screen) => screen,
        Err(error) => return end_early(settings, Streams::of_process(color), &error),
    };
    let monitor = match Monitor::start(&invocation, &environment, &mut screen) {
        Ok(monitor) => monitor,
        Err(error) => return screen.end(&Ending::of(&error)),
    };
    let screen = Arc::new(screen);
    let runtime = match engine::threads().and_then(|runtime| {
        runtime.block_on(async { signals::survive_large_files() })?;
        Ok(runtime)
    }) {
        Ok(runtime) => runtime,
        Err(error) => {
            let code = screen.end(&Ending::of(&error));
            monitor.finish(code, &screen);
            return code;
        }
    };
    let run = Run {
        line,
        invocation,
        environment,
        screen: screen.clone(),
        gave_up: Arc::default(),
        reached: OnceLock::new(),
    };
    let done = runtime
        .block_on(run.command_or_signal())
        .unwrap_or_else(Done::from);
    // Everything important is durable by now, so running tasks are dropped.
    runtime.shutdown_timeout(Duration::from_millis(200));
    let rejects = run.rejects(&done.archives);
    let reports = screen.write_reports(done.error.as_ref());
    let code = screen.end(&Ending {
        code: done.code,
        error: done.error.as_ref(),
        archives: &done.archives,
        rejects: &rejects,
        reports: &reports,
    });
    monitor.finish(code, &screen);
    code
}

/// One run of the program.
pub(super) struct Run {
    line: CommandLine,
    invocation: Invocation,
    environment: Environment,
    screen: Arc<Screen>,
    /// Notified at the end of the grace period after a signal.
    gave_up: Arc<Notify>,
    /// How the server is reached, once that is known; a new job records it.
    reached: OnceLock<Reached>,
}

/// The lease timeout: ten times the interval of renewals.
const SILENCE: Duration = Duration::from_mins(5);

/// The time to finish after a signal, for commands without --grace.
const GRACE: Duration = Duration::from_secs(20);

/// The engine stops within --grace by itself; all other tasks are dropped this much later.
const AFTER_GRACE: Duration = Duration::from_secs(1);

impl Run {
    /// Requests that take too long after a signal are dropped. This is like a crash, which every job survives.
    async fn command_or_signal(&self) -> Result<Done> {
        tokio::select! {
            done = self.command() => done,
            () = self.gave_up.notified() => Err(self.given_up()),
        }
    }

    fn given_up(&self) -> Error {
        let error = Error::new(
            Kind::Interrupted,
            "interrupted: running requests did not finish within --grace",
        );
        match self.screen.job() {
            Some(job) => error.with_hint(format!("to continue, run `elysiactl jobs resume {job}`")),
            None => error
                .with_kept("no job was started")
                .with_hint("run the same command again"),
        }
    }

    async fn command(&self) -> Result<Done> {
        match &self.invocation.cli.command {
            Command::Col(command) => collections::run(self, command).await,
            Command::Backups(command) => backups::run(self, command).await,
            Command::Jobs(command) => jobs::run(self, command).await,
            Command::Health => tools::health(self).await,
            Command::Config(_) => tools::show_config(self),
            Command::Completions(args) => tools::completions(self, args),
            Command::Man(args) => tools::manual(self, args),
            Command::Sandbox(args) => tools::sandbox(self, args).await,
            Command::Demo(args) => tools::demo(self, args).await,
        }
    }

    fn connect(&self, purpose: Purpose) -> Result<Connected> {
        let connected = connect::connect(&self.invocation, &self.environment, purpose, None)?;
        Ok(self.told(connected))
    }

    /// The connection of a job: as recorded by the job, independent of the environment.
    fn connect_to_job(&self, state: &State, purpose: Purpose) -> Result<Connected> {
        let connected = connect_job::connect(&self.invocation, &self.environment, state, purpose)?;
        Ok(self.told(connected))
    }

    fn told(&self, connected: Connected) -> Connected {
        self.screen.name_origin(&connected.origin);
        for warning in &connected.warnings {
            self.screen.event(&Event::Warning(warning));
        }
        // A run uses only one server for its job.
        let _ = self.reached.set(connected.reached.clone());
        connected
    }

    fn state_dir(&self) -> Result<PathBuf> {
        connect::state_dir(&self.invocation, &self.environment)
    }

    /// A dry run changes nothing, not even on this machine.
    fn state(&self) -> Result<StateDir> {
        let path = self.state_dir()?;
        match self.is_dry_run() {
            true => Ok(StateDir::look(&path)),
            false => {
                let state = StateDir::open(&path)?;
                if let Some(warning) = state.warning() {
                    self.screen.event(&Event::Warning(warning));
                }
                Ok(state)
            }
        }
    }

    fn is_dry_run(&self) -> bool {
        self.invocation.is_dry_run()
    }

    /// A session for jobs. Listens for signals.
    fn session(&self, tuning: &TuningArgs, resume: &ResumeArgs) -> Result<Session> {
        let stop = Stop::new(tuning.grace);
        self.hear_signals(&stop)?;
        let state = self.state()?;
        if tuning.report.is_some() {
            self.screen.record(&state);
        }
        Ok(Session {
            state,
            store: connect::journal_store(&self.environment)?,
            unfinished: unfinished(resume),
            resume_within: Duration::from_secs(24 * 3600),
            silence: SILENCE,
            is_moved: resume.moved,
            is_dry_run: self.is_dry_run(),
            reporter: self.screen.clone(),
            policy: Policy {
                patience: tuning.patience(),
                wait_for_server: self.invocation.cli.connection.wait_for_server,
                ..Policy::default()
            },
            stop,
            tuning: tuning.tuning(),
            reached: self.reached.get().cloned(),
        })
    }

    /// A session for comparisons, which may sort on disk.
    fn comparing_session(&self) -> Result<Session> {
        self.plain_session(StateDir::look(&self.state_dir()?), Duration::ZERO)
    }

    /// A session for commands that change nothing; a signal stops them at once.
    fn looking_session(&self) -> Result<Session> {
        // Without a state directory there are no journals to read.
        let state = self.state_dir().unwrap_or_default();
        let mut session = self.plain_session(StateDir::look(&state), Duration::ZERO)?;
        session.policy.first_contact = Some(FIRST_LOOK);
        Ok(session)
    }

    /// A session for commands that change something, but have no job to resume.
    fn changing_session(&self) -> Result<Session> {
        self.plain_session(self.state()?, GRACE)
    }

    fn plain_session(&self, state: StateDir, grace: Duration) -> Result<Session> {
        let stop = Stop::new(grace);
        self.hear_signals(&stop)?;
        Ok(Session {
            state,
            store: connect::journal_store(&self.environment)?,
            unfinished: Unfinished::Refuse,
            resume_within: Duration::from_secs(24 * 3600),
            silence: SILENCE,
            is_moved: false,
            is_dry_run: self.is_dry_run(),
            reporter: self.screen.clone(),
            policy: Policy {
                patience: Some(Duration::from_secs(20)),
                wait_for_server: self.invocation.cli.connection.wait_for_server,
                ..Policy::default()
            },
            stop,
            tuning: Tuning::default(),
            reached: self.reached.get().cloned(),
        })
    }

    /// If a question will be asked, reports an unreachable server within seconds.
    fn look_first(&self, session: &mut Session, force: bool) {
        let no_input = self.invocation.cli.output.no_input;
        if !force && !no_input && std::io::stdin().is_terminal() {
            session.policy.first_contact = Some(FIRST_LOOK);
        }
    }

    /// True if somebody is there to answer.
    fn can_ask(&self) -> bool {
        !self.invocation.cli.output.no_input && std::io::stdin().is_terminal()
    }

    /// Asks for confirmation before data is deleted. A signal while waiting means no.
    async fn confirm(
        &self,
        session: &Session,
        plan: &Plan,
        name: &str,
        force: bool,
        protect: &[String],
    ) -> Result<()> {
        let confirmer = self.confirmer(force, protect.to_vec());
        let (plan, name) = (plan.clone(), name.to_owned());
        ask(session, move || confirmer.destroy(&plan, &name)).await
    }

    /// Asks for confirmation before something costs money; `flag` confirms in advance.
    async fn agree(
        &self,
        session: &Session,
        plan: &Plan,
        question: &str,
        flag: &'static str,
    ) -> Result<()> {
        let confirmer = self.confirmer(false, Vec::new());
        let (plan, question) = (plan.clone(), question.to_owned());
        ask(session, move || confirmer.agree(&plan, &question, flag)).await
    }

    fn confirmer(&self, force: bool, protect: Vec<String>) -> Confirmer {
        let answers = Answers {
            force,
            no_input: self.invocation.cli.output.no_input,
            protect,
        };
        Confirmer::new(answers, Input::stdin(), self.screen.stderr().clone())
    }

    fn hear_signals(&self, stop: &Stop) -> Result<()> {
        for (mut signals, second) in signals::stopping()? {
            let (stop, screen, gave_up) = (stop.clone(), self.screen.clone(), self.gave_up.clone());
            tokio::spawn(async move {
                while signals.recv().await.is_some() {
                    if stop.is_asked() {
                        screen.clear();
                        std::process::exit(i32::from(second.0));
                    }
                    stop.ask();
                    screen.event(&Event::Stopping);
                    let (grace, gave_up) = (stop.grace() + AFTER_GRACE, gave_up.clone());
                    tokio::spawn(async move {
                        tokio::time::sleep(grace).await;
                        gave_up.notify_one();
                    });
                }
            });
        }
        Ok(())
    }
}

async fn ask(
    session: &Session,
    question: impl FnOnce() -> Result<()> + Send + 'static,
) -> Result<()> {
    let asked = tokio::task::spawn_blocking(question);
    tokio::select! {
        answer = asked => answer.map_err(|cause| {
            Error::new(Kind::Failed, "cannot ask for confirmation").with_cause(cause)
        })?,
        () = session.stop.asked() => {
            Err(Error::new(Kind::Declined, "not confirmed: interrupted while waiting for the answer")
                .with_kept("nothing was changed"))
        }
    }
}

fn unfinished(resume: &ResumeArgs) -> Unfinished {
    match (resume.resume, resume.restart) {
        (true, _) => Unfinished::Resume,
        (false, true) => Unfinished::Restart,
        (false, false) => Unfinished::Refuse,
    }
}
