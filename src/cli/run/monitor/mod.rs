//! Tells others about the job of this run: metrics, hooks, pings, and the progress that `jobs watch` shows.
//!
//! Nothing here changes the result of the run. What fails is a warning.

mod hook;
mod ping;
mod summary;
pub(super) mod watch;

use std::path::PathBuf;
use std::time::Duration;

use super::signals;
use super::surroundings::ResumedJobSettings;
use crate::cli::config::HookSettings;
use crate::cli::exit::ExitCode;
use crate::cli::flags::job::MonitoringArgs;
use crate::cli::flags::job_commands::JobsCommand;
use crate::cli::flags::{Command, CommandLine, Environment};
use crate::cli::listeners::{Metrics, ProgressFile};
use crate::cli::output::Clock;
use crate::cli::screen::Screen;
use crate::error::{IoContext, Result};
use crate::journal::StateDir;
use hook::Hook;
use ping::Ping;
use summary::CapturedJsonSummary;

/// The default time limit of a hook.
const DEFAULT_HOOK_TIMEOUT: Duration = Duration::from_secs(60);

/// The hooks to run and the ping to send at the end of the run.
#[derive(Default)]
pub(super) struct OutcomeNotifier {
    on_success: Option<Hook>,
    on_failure: Option<Hook>,
    ping: Option<Ping>,
    summary: CapturedJsonSummary,
    /// The collections as typed, for a run that fails before its job starts.
    names: String,
    /// Where hooks run.
    directory: Option<PathBuf>,
}

impl OutcomeNotifier {
    /// Starts the metrics, the progress file and the ping, and prepares the hooks, as the flags and the profile ask.
    /// Does nothing for a dry run, or for a command that runs no job.
    pub(super) fn start(
        line: &CommandLine,
        environment: &Environment,
        of_profile: HookSettings,
        resumed: &ResumedJobSettings,
        state_dir: Option<PathBuf>,
        screen: &mut Screen,
    ) -> Result<OutcomeNotifier> {
        let command = &line.command;
        let Some(args) = &command.monitoring() else {
            return Ok(OutcomeNotifier::default());
        };
        attach_requested_metrics(args, screen);
        // Without a state directory the command fails.
        if let Some(path) = state_dir {
            let jobs = StateDir::look(&path);
            screen.attach(ProgressFile::start(jobs, Clock::system()));
        }

        let job = resumed.monitored_job(command);
        let settings = HookSettings {
            on_success: args.on_success.clone().or(of_profile.on_success),
            on_failure: args.on_failure.clone().or(of_profile.on_failure),
            timeout: args.hook_timeout.or(of_profile.timeout),
            ping_url: job.ping_address(line, environment, of_profile.ping_url),
        };
        let time_limit = settings.timeout.unwrap_or(DEFAULT_HOOK_TIMEOUT);
        let hook = |command: Option<String>| {
            let command = command.map(|command| Hook::parse(&command, time_limit));
            command.transpose()
        };
        // A task does not know yet whether it will tell the end.
        let is_task = command.partition().is_some()
            || matches!(command, Command::Jobs(JobsCommand::Finish(_)));
        let ping = |url| {
            Ping::new(url).map(|ping| {
                if is_task {
                    ping
                } else {
                    ping.send_start_in_background()
                }
            })
        };

        let monitor = OutcomeNotifier {
            on_success: hook(settings.on_success)?,
            on_failure: hook(settings.on_failure)?,
            ping: settings.ping_url.as_ref().map(ping).transpose()?,
            summary: CapturedJsonSummary::default(),
            names: match command {
                Command::Col(command) => command.typed_names().join(","),
                _ => String::new(),
            },
            directory: resumed.directory.clone(),
        };
        if monitor.on_success.is_some() || monitor.on_failure.is_some() {
            screen.attach(monitor.summary.listener());
        }
        Ok(monitor)
    }

    /// Sends the ping and runs the hook for the exit code `code`, which nothing here changes. With `is_step`, another
    /// task reports the result of the partitioned job, so only the failure hook can run.
    pub(super) fn finish(mut self, code: ExitCode, is_step: bool, screen: &Screen) {
        if is_step {
            self.on_success = None;
            self.ping = None;
        }

        let (name, hook) = match code {
            ExitCode::DONE => ("success", self.on_success),
            _ => ("failure", self.on_failure),
        };
        if hook.is_none() && self.ping.is_none() {
            return;
        }

        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .doing(|| "cannot run hooks".to_owned());
        let runtime = match runtime {
            Ok(runtime) => runtime,
            Err(error) => return screen.warn_after_end(&error.to_string(), code),
        };

        // The ping comes first, because a hook may take a minute.
        if let Some(ping) = self.ping {
            let sent = runtime.block_on(async {
                tokio::select! {
                    sent = ping.finish(code) => sent,
                    () = signals::wait_for_interrupt() => Err("the ping was not sent, because a signal arrived".to_owned()),
                }
            });
            if let Err(why) = sent {
                screen.warn_after_end(&why, code);
            }
        }

        if let Some(hook) = hook {
            let (text, mut variables) =
                self.summary.into_json_and_hook_variables(code, &self.names);
            variables.push(("ELYSIACTL_HOOK", name.to_owned()));
            if let Err(why) =
                runtime.block_on(hook.run(text, self.directory.as_deref(), &variables))
            {
                let program = hook.program();
                screen.warn_after_end(&format!("the hook `{program}` {why}"), code);
            }
        }

        // A process that the hook has left behind may hold its output open.
        crate::sync::shut_down(runtime);
    }
}

/// Attaches the metrics that the flags ask for. A job runs without those that cannot be written or served.
fn attach_requested_metrics(args: &MonitoringArgs, screen: &mut Screen) {
    if args.metrics_listen.is_none() && args.metrics_file.is_none() {
        return;
    }
    let file = args.metrics_file.as_deref();
    let (metrics, failures) = Metrics::open(args.metrics_listen, file, Clock::system());
    for failure in failures {
        screen.warn_despite_quiet(&format!("the job runs without these metrics: {failure}"));
    }
    if let Some(address) = metrics.address() {
        screen.note(&format!("metrics: http://{address}/metrics"));
    }
    screen.attach_metrics(metrics);
}
