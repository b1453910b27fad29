//! Runs a command line and returns its exit code.
//!
//! This module turns the flags of each command into a request; no module below it uses flags.

mod access;
mod archives;
mod backup;
mod backups;
mod check;
mod checkpoint;
mod clear;
mod collections;
mod completion;
mod connect;
mod connect_job;
mod cron;
mod drill;
mod ends;
mod exclusions;
mod from_profile;
mod init;
mod jobs;
mod keys;
mod leftovers;
mod limits;
mod local_job;
mod manual;
mod meant_job;
mod monitor;
mod ping_audience;
mod pipes;
mod replicas;
mod request;
mod restore;
mod restore_all;
mod rows;
mod runs;
mod same_command;
mod same_selection;
mod several;
mod signals;
mod status;
mod surroundings;
mod tools;
mod unfinished;
mod waiting;

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::config::profile::Profile;
use super::config::{Purpose, find_named_or_default_profile};
use super::exit::ExitCode;
use super::output::ColorChoice;
use super::screen::{Screen, Settings, Streams, end_early};
use crate::cli::flags::collections::ColCommand;
use crate::cli::flags::job::{ResumeArgs, TuningArgs};
use crate::cli::flags::job_commands::JobsCommand;
use crate::cli::flags::keys::KeyCommand;
use crate::cli::flags::limits::UnreadableLimit;
use crate::cli::flags::setup::ConfigCommand;
use crate::cli::flags::{self, Command, CommandLine, Environment, Refusal, env_file, suggestions};
use crate::cli::listeners::Ending;
use crate::engine;
use crate::error::{Error, Kind, Result};
use crate::job::JobId;
use crate::journal::{Obligation, StateDir};
use crate::printed;
use crate::recorded::unfinished::with_obligations;
use crate::session::{FIRST_LOOK, Session, Unfinished};
use checkpoint::JobStateLocation;
use connect::ResolvedConnection;
use from_profile::ProfileAdditions;
use leftovers::PendingCleanupReporter;
use monitor::OutcomeNotifier;
use surroundings::ResumedJobSettings;

/// The result of a command.
#[derive(Debug, Default)]
pub(super) struct CommandOutcome {
    code: ExitCode,
    archives: Vec<String>,
    error: Option<Error>,
    /// True if another process has the result of the job.
    is_step: bool,
}

impl From<Error> for CommandOutcome {
    fn from(error: Error) -> Self {
        CommandOutcome {
            code: (&error).into(),
            error: Some(error),
            ..CommandOutcome::default()
        }
    }
}

/// Runs the command line of this process.
pub fn run() -> ExitCode {
    let words: Vec<OsString> = std::env::args_os().collect();
    let mut environment = Environment::of_process().with_file_cache([]);
    if completion::print_completions_if_requested(&words, &environment) {
        return ExitCode::DONE;
    }
    if let Some((text, code)) = manual::answer(&words) {
        return print_text(&text, code);
    }
    crate::disk::allow_many_files();
    let prepared =
        signals::handle_file_size_signal().and_then(|()| env_file::apply(&words, &environment));
    super::spool::start();
    let mut from_profile = ProfileAdditions::default();
    let parsed = match prepared {
        Ok(()) => from_profile::parse_with_profile_flags(&words, &environment, &mut from_profile),
        Err(error) => Err(Refusal::Usage(error)),
    };
    let mut place = JobStateLocation::default();
    let mut unreadable = Vec::new();
    let recalled = parsed.and_then(|line| {
        unreadable =
            limits::unreadable_limits_of_command(&words, &line, &environment, &from_profile);
        if unreadable.iter().any(|it| it.stops) {
            // The command is refused once its hooks and its monitor can hear of that.
            return Ok((line, ResumedJobSettings::default()));
        }
        place = JobStateLocation::open(&line, &environment).map_err(Refusal::Usage)?;
        if local_job::goes_without_checkpoint(&line, &environment, &place) {
            place.leave_checkpoint();
        }
        let (words, line) = unfinished::fill_in_unfinished_job(&words, line, &place, &environment);
        surroundings::apply_recorded_flags_and_environment(&words, line, &place, &mut environment)
    });
    let code = match recalled {
        Ok((line, resumed)) => {
            if let Some(effect) = resumed.effect {
                unreadable.extend(limits::unreadable_limits_of_resume(
                    &line,
                    &environment,
                    effect,
                ));
            }
            run_command_line(
                line,
                environment,
                from_profile,
                resumed,
                place.clone(),
                unreadable,
            )
        }
        Err(Refusal::Text { text, code }) => print_text(&text, code),
        Err(Refusal::Usage(error)) => {
            let error = meant_job::mention_in_invalid_line(&words, &environment, error);
            let settings = Settings {
                json: flags::wants_json(&words, &environment),
                ..Settings::default()
            };
            end_early(settings, Streams::of_process(ColorChoice::Auto), &error)
        }
    };
    place
        .0
        .inspect(|checkpoint| checkpoint.delete_scratch_dir());
    signals::wait_for_output(code)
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

fn run_command_line(
    line: CommandLine,
    environment: Environment,
    from_profile: ProfileAdditions,
    resumed: ResumedJobSettings,
    place: JobStateLocation,
    unreadable_limits: Vec<UnreadableLimit>,
) -> ExitCode {
    let settings = line.output.settings(line.command.is_dry_run());
    let color = settings.color;
    let mut streams = Streams::of_process(color);
    // A progress bar shows one job.
    let is_parallel = matches!(&line.command, Command::Col(it) if it.is_parallel());
    streams
        .terminal
        .take_if(|_| is_parallel || resumed.is_parallel);
    let mut screen = match Screen::open(settings.clone(), streams) {
        Ok(screen) => screen,
        Err(error) => return end_early(settings, Streams::of_process(color), &error),
    };

    let state_dir = place.path(&line, &environment).ok();
    same_command::set_printed_command_locations(&line, &environment, &place);
    // An unreadable limit has a message of its own.
    let unreported = environment.without(|name| unreadable_limits.iter().any(|it| it.name == name));
    print_opening_warnings(&screen, &line, &unreported, &from_profile, &resumed);
    let is_refused = unreadable_limits.iter().any(|it| it.stops);
    let has_left_checkpoint =
        line.command.checkpoint_location().is_some() && place.0.is_none() && !is_refused;
    if has_left_checkpoint && matches!(line.command, Command::Col(_)) {
        screen.note(local_job::NOTE);
    }
    // The command reports a mistake in the profile when it needs the profile.
    let profile = read_profile(&line, &environment, &resumed).ok();
    // A hook that itself runs elysiactl does not run the hooks of the profile again.
    let hooks = match &profile {
        Some(profile) if environment.get("ELYSIACTL_HOOK").is_none() => profile.hooks.clone(),
        _ => Default::default(),
    };

    let monitor = match OutcomeNotifier::start(
        &line,
        &environment,
        hooks,
        &resumed,
        state_dir,
        &mut screen,
    ) {
        Ok(monitor) => monitor,
        Err(error) => return screen.end(&Ending::of(&error)),
    };
    let screen = Arc::new(screen);

    let runtime = match engine::threads() {
        Ok(runtime) => runtime,
        Err(error) => {
            let code = screen.end(&Ending::of(&error));
            monitor.finish(code, false, &screen);
            return code;
        }
    };

    let run = CommandContext {
        line,
        from_profile,
        environment,
        screen: screen.clone(),
        resumed,
        place,
        unreadable_limits,
    };

    let ticks = screen.clone().start_periodic_refresh();
    let leftovers = run.pending_cleanup_reporter();
    let mut done = signals::with_signals_announced(&screen, leftovers.clone(), || {
        let done = runtime.block_on(run.execute_until_grace_expires());
        // Everything important is durable by now, so running tasks are dropped.
        crate::sync::shut_down(runtime);
        done.unwrap_or_else(CommandOutcome::from)
    });

    done.error = done
        .error
        .map(|error| screen.names.in_error(error.with_hint_about_files()));
    if let Some(leftovers) = leftovers {
        done.error = leftovers.report(&screen, done.error, done.code != ExitCode::DONE);
    }
    if let Some(warning) = crate::disk::owner::take_warning() {
        screen.warn(&warning);
    }
    drop(ticks);

    let rejects = run.reject_file_paths(&done.archives);
    let reports = screen.write_reports(done.error.as_ref());
    let code = screen.end(&Ending {
        code: done.code,
        error: done.error.as_ref(),
        archives: &done.archives,
        rejects: &rejects,
        reports: &reports,
    });

    if let Some(checkpoint) = &run.place.0 {
        // The error of a job that still owes a change names the files that describe it.
        let state = StateDir::look(checkpoint.scratch_dir_path());
        let owing = if done.error.is_some() {
            with_obligations(&state)
        } else {
            Vec::new()
        };
        let files = rejects.iter().chain(&reports).map(Into::into);
        checkpoint.keep_scratch_if_containing(files.chain(owing.iter().map(|id| state.folder(id))));
    }

    monitor.finish(code, done.is_step, &screen);
    code
}

/// Prints what the user must know about the variables, the profile and a resumed job before the command starts.
fn print_opening_warnings(
    screen: &Screen,
    line: &CommandLine,
    environment: &Environment,
    from_profile: &ProfileAdditions,
    resumed: &ResumedJobSettings,
) {
    if let Some(variable) = line.globals.variables.get("dry-run")
        && line.command.is_dry_run()
    {
        screen.note(&format!("this is a dry run, because `{variable}` is set"));
    }
    if let Some(note) = &from_profile.note {
        screen.note(note);
    }
    let unknown = suggestions::misspelt_variable_warnings(environment);
    for warning in unknown
        .iter()
        .chain(&from_profile.warnings)
        .chain(&resumed.warnings)
    {
        screen.warn(warning);
    }
    for warning in &from_profile.loud_warnings {
        screen.warn_despite_quiet(warning);
    }
}

/// Reads the command's profile, which has the hooks and the settings for archives. A job continues with the profile of
/// its first run.
fn read_profile(
    line: &CommandLine,
    environment: &Environment,
    resumed: &ResumedJobSettings,
) -> Result<Profile> {
    let name = match (&line.command, &resumed.profile) {
        (Command::Jobs(_), None) => return Ok(Profile::default()),
        (Command::Jobs(_), recorded) => recorded,
        _ => &line.globals.connection.profile,
    };
    find_named_or_default_profile(name.as_deref(), environment).map(Option::unwrap_or_default)
}

/// What every command works with: its command line, the additions from the profile, the environment, the screen, and
/// the location of its jobs.
pub(super) struct CommandContext {
    line: CommandLine,
    from_profile: ProfileAdditions,
    environment: Environment,
    screen: Arc<Screen>,
    resumed: ResumedJobSettings,
    place: JobStateLocation,
    unreadable_limits: Vec<UnreadableLimit>,
}

/// How long a command without `--grace` may take to finish after a signal.
const DEFAULT_GRACE_PERIOD: Duration = Duration::from_secs(20);

impl CommandContext {
    /// Runs the command until it ends, or until the grace period after a signal is over. Requests that take too long
    /// after a signal are dropped. This is like a crash, which every job survives.
    async fn execute_until_grace_expires(&self) -> Result<CommandOutcome> {
        tokio::select! {
            done = self.execute_command() => done,
            () = signals::wait_until_grace_expires() => Err(self.grace_expired_error()),
        }
    }

    /// Creates the reporter that names, at the exit, what jobs have left to clean up; `None` for a command that works
    /// on no job.
    fn pending_cleanup_reporter(&self) -> Option<PendingCleanupReporter> {
        let command = &self.line.command;
        let has_jobs = command.monitoring().is_some()
            || matches!(
                command,
                Command::Jobs(JobsCommand::Cancel(_)) | Command::Col(ColCommand::Rm(_))
            );
        if !has_jobs {
            return None;
        }
        Some(PendingCleanupReporter {
            state_dir: self.state_dir().ok()?,
            is_shared: self.place.0.is_some(),
        })
    }

    fn grace_expired_error(&self) -> Error {
        let error = Error::new(
            Kind::Interrupted,
            "interrupted: the job could not finish its current step within --grace",
        );
        match self.screen.job() {
            Some(job) => {
                let owed = || {
                    self.read_only_state_dir()?
                        .obligations_of(&JobId::parse(&job)?)
                };
                let mut hint = format!("to continue, run `{}`", printed::jobs_resume(&job));
                // A cancellation keeps the collections that the job has created. Every exit names blocks and tenants.
                let is_undone = |it: &&Obligation| {
                    !matches!(
                        it,
                        Obligation::CreatedCollection { .. }
                            | Obligation::BlockedWrites { .. }
                            | Obligation::WokenTenants { .. }
                    )
                };
                if let Some(owed) = owed().unwrap_or_default().iter().find(is_undone) {
                    hint += &format!("; {owed}, which `{}` undoes", printed::jobs_cancel(&job));
                }
                error.with_hint(hint)
            }
            None if !self.screen.started_jobs().is_empty() => {
                error.with_hint("run the same command again")
            }
            None => error
                .with_kept("no job was started")
                .with_hint("run the same command again"),
        }
    }

    async fn execute_command(&self) -> Result<CommandOutcome> {
        self.refuse_unreadable_limits()?;
        // `config init` tries the keys together with everything else, and `jobs cancel` opens no archive.
        if !matches!(
            self.line.command,
            Command::Config(_) | Command::Jobs(JobsCommand::Cancel(_))
        ) {
            self.load_keyring_if_needed()?;
        }
        self.fetch_jobs()?;
        self.set_printed_command_line();
        match &self.line.command {
            command if command.lacks_job_id() => unfinished::list_candidate_jobs_and_fail(self),
            Command::Col(command) => collections::run(self, command).await,
            Command::Backups(command) => backups::run(self, command).await,
            Command::Jobs(command) => jobs::run(self, command).await,
            Command::Health => tools::health(self).await,
            Command::Status(args) => status::run(self, args).await,
            Command::Config(ConfigCommand::Show) => tools::show_config(self),
            Command::Config(ConfigCommand::Init(args)) => init::run(self, args).await,
            Command::Completions(args) => tools::completions(self, args),
            Command::Man(args) => tools::manual(self, args),
            Command::Sandbox(args) => tools::sandbox(self, args).await,
            Command::Demo(args) => tools::demo(self, args).await,
            Command::Key(KeyCommand::New { file }) => keys::generate_key_file(self, file),
        }
    }

    fn profile(&self) -> Result<Profile> {
        read_profile(&self.line, &self.environment, &self.resumed)
    }

    fn connect(&self, purpose: Purpose) -> Result<ResolvedConnection> {
        let connected = connect::connect(&self.line.globals, &self.environment, purpose, None)?;
        printed::set_server_address(&connected.connection.url);
        Ok(self.register_connection_with_screen(connected))
    }

    fn register_connection_with_screen(&self, connected: ResolvedConnection) -> ResolvedConnection {
        self.screen.name_origin(&connected.origin);
        self.screen
            .names
            .set_hint_replacements(&connected.connection, &connected.hints);
        for warning in &connected.warnings {
            self.screen.warn(warning);
        }
        connected
    }

    fn state_dir(&self) -> Result<PathBuf> {
        self.place.path(&self.line, &self.environment)
    }

    /// Opens the state directory for a job. A dry run only reads it, because it changes nothing, not even on this
    /// machine.
    fn open_state_dir(&self) -> Result<StateDir> {
        if self.is_dry_run() {
            self.read_only_state_dir()
        } else {
            let state = StateDir::open(&self.state_dir()?)?.with_checkpoint(self.place.0.clone());
            if let Some(warning) = state.warning() {
                self.screen.warn(warning);
            }
            self.screen.start_recording_history(&state);
            Ok(state)
        }
    }

    fn is_dry_run(&self) -> bool {
        self.line.command.is_dry_run()
    }

    /// A session for jobs. Listens for signals.
    fn session_for_jobs(&self, tuning: &TuningArgs, resume: &ResumeArgs) -> Result<Session> {
        let mut session = self.base_session(self.open_state_dir()?, Some(tuning.grace))?;
        if tuning.report.is_some() {
            self.screen.record(&session.state);
        }
        session.unfinished = unfinished_job_policy(resume);
        session.is_moved = resume.moved;
        session.policy.patience = tuning.patience();
        Ok(session)
    }

    /// A session for comparisons, which may sort on disk.
    fn session_for_comparison(&self) -> Result<Session> {
        self.base_session(StateDir::look(&self.state_dir()?), None)
    }

    /// A session for commands that change nothing; a signal stops them at once.
    fn read_only_session(&self) -> Result<Session> {
        // Without a state directory there are no journals to read.
        let state = self.state_dir().unwrap_or_default();
        let mut session = self.base_session(StateDir::look(&state), None)?;
        session.policy.first_contact = Some(FIRST_LOOK);
        Ok(session)
    }

    /// A session for commands that change something, but have no job to resume.
    fn session_for_changes_without_job(&self) -> Result<Session> {
        self.base_session(self.open_state_dir()?, Some(DEFAULT_GRACE_PERIOD))
    }

    /// Creates the basic session that others build on. `grace` is `None` for a session that only reads, and so needs no
    /// time after a signal.
    fn base_session(&self, state: StateDir, grace: Option<Duration>) -> Result<Session> {
        let stop = signals::register_stop_handle(grace)?;
        let mut session = Session::new(state, self.screen.clone(), stop);
        session.store = connect::journal_store(&self.environment)?;
        session.is_dry_run = self.is_dry_run();
        session.policy.patience = crate::retry::short_limit(20);
        session.policy.wait_for_server = self.line.globals.connection.wait_for_server;
        Ok(session)
    }
}

fn unfinished_job_policy(resume: &ResumeArgs) -> Unfinished {
    match (resume.resume, resume.restart) {
        (true, _) => Unfinished::Resume,
        (false, true) => Unfinished::Restart,
        (false, false) => Unfinished::Refuse,
    }
}
