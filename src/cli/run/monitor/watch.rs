//! `jobs watch`: follows a job that another process runs. It reads small files in the folder of the job, never the
//! journal.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::super::{CommandContext, CommandOutcome};
use crate::cli::exit::ExitCode;
use crate::cli::flags::job_commands::JobsWatchArgs;
use crate::cli::listeners::{RunState, build_status_body, load_of, progress_of};
use crate::cli::render::clean;
use crate::cli::report::account;
use crate::commands;
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Load, Notice};
use crate::job::{JobId, Tally};
use crate::journal::history::{AttemptEnd, AttemptRecord, History, MOVING};
use crate::journal::{Holder, Listed, State, StateDir};
use crate::printed;
use crate::recorded::{RecordedJob, named};

/// The time between two reads of the state of the watched job.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The time between two polls of a job at a checkpoint, where each poll takes requests.
const CHECKPOINT_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How long a scheduler may take to start the next task of a partitioned job.
const NEXT_TASK_TIMEOUT: Duration = Duration::from_mins(1);
/// The minimum time between two lines in a pipe.
const PIPED_LINE_INTERVAL: Duration = Duration::from_secs(10);

/// The members of a job's progress file that `jobs watch` shows.
#[derive(Deserialize)]
struct ProgressFileFields {
    schema: u64,
    doing: Option<String>,
    stopping: bool,
    objects_done: u64,
    objects_rejected: u64,
    bytes: u64,
    batches: u64,
    workers: Option<u64>,
    batch_size: Option<u64>,
    memory_bytes: Option<u64>,
}

/// Follows a job to its end. The result is a success, whatever the result of the job. `members` describes a job as
/// `jobs ls --json` does.
pub(in crate::cli::run) async fn watch(
    run: &CommandContext,
    args: &JobsWatchArgs,
    members: fn(&Listed) -> Value,
) -> Result<CommandOutcome> {
    let jobs = run.read_only_state_dir()?;
    reload_partition_progress(&jobs, None)?;
    let id = match args.id.as_ref().or(args.run_id.as_ref()) {
        Some(id) => crate::recorded::named::find_job(&jobs, id)?,
        None => only_running_job(&jobs)?,
    };
    let mut view = JobProgressView::new(run);
    let mut holder: Option<Holder> = None;
    let mut is_seen_ended = false;
    let ended = loop {
        let listed = jobs.job(&id).ok_or_else(|| job_deleted_error(&id))?;
        if !listed.is_running {
            // A run that starts releases its lock for a moment.
            if is_seen_ended {
                break listed;
            }
            is_seen_ended = true;
        } else {
            is_seen_ended = false;
            holder = listed.holder.clone().or(holder);
            view.show(&listed.state?, jobs.progress(&id)?, &jobs.read_history(&id))?;
        }
        let every = jobs
            .checkpoint()
            .map_or(POLL_INTERVAL, |_| CHECKPOINT_POLL_INTERVAL);
        tokio::time::sleep(every).await;
        reload_partition_progress(&jobs, Some(&id))?;
    };
    view.end(&ended, holder.as_ref(), members(&ended))?;
    Ok(CommandOutcome::default())
}

/// Reads the progress of partitioned jobs from the checkpoint again, and adds up their shares. With `id`, reads only
/// that job. Does nothing without a checkpoint.
fn reload_partition_progress(jobs: &StateDir, id: Option<&JobId>) -> Result<()> {
    let Some(checkpoint) = jobs.checkpoint() else {
        return Ok(());
    };
    if let Some(log) = id.and_then(|id| checkpoint.log_name_of_job(id)) {
        checkpoint.fetch_log(&log)?;
    }
    commands::sum_up_share_progress(checkpoint, id, NEXT_TASK_TIMEOUT)
}

fn job_deleted_error(id: &JobId) -> Error {
    Error::new(Kind::NotFound, format!("job {id} was deleted meanwhile"))
}

/// The only running job. With none or several, the user must choose.
fn only_running_job(jobs: &StateDir) -> Result<JobId> {
    let mut running = named::running(jobs)?;
    let names = running.iter().map(|job| match &job.state {
        Ok(state) => format!(
            "{} ({} of `{}`)",
            job.id,
            RecordedJob::of(state).kind().noun(),
            state.collection()
        ),
        Err(_) => job.id.to_string(),
    });
    let names: Vec<String> = names.collect();
    match (running.pop(), names.len()) {
        (Some(job), 1) => Ok(job.id),
        (None, _) => Err(Error::new(Kind::NotFound, "no job is running")
            .with_hint(format!("run `{}` for a list of jobs", printed::jobs_ls()))),
        _ => Err(Error::new(
            Kind::Usage,
            format!("several jobs are running: {}", names.join(", ")),
        )
        .with_hint(format!("run `{}`", printed::jobs_watch(&"ID")))),
    }
}

/// Shows the progress of the job that `jobs watch` follows: redrawn on a terminal, as lines in a pipe, or as JSON.
struct JobProgressView<'a> {
    run: &'a CommandContext,
    bar: Option<ProgressBar>,
    state: RunState,
    began: Instant,
    printed: Option<Instant>,
    /// The last JSON line, to print none twice.
    last: Vec<u8>,
}

impl<'a> JobProgressView<'a> {
    fn new(run: &'a CommandContext) -> Self {
        let is_drawn = std::io::stdout().is_terminal() && !run.line.output.json;
        let bar = is_drawn.then(|| {
            let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stdout());
            let style = ProgressStyle::with_template("{msg}");
            bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()))
        });
        JobProgressView {
            run,
            bar,
            state: RunState::default(),
            began: Instant::now(),
            printed: None,
            last: Vec::new(),
        }
    }

    fn show(&mut self, state: &State, progress: Option<Vec<u8>>, history: &History) -> Result<()> {
        let bytes = progress.unwrap_or_default();
        // Without a readable file, for example just after the start, there is only the state.
        let progress: Option<ProgressFileFields> = serde_json::from_slice(&bytes).ok();
        let progress = progress.filter(|progress| progress.schema == 1);
        let is_readable = progress.is_some();
        let stage = progress.as_ref().and_then(|it| it.doing.clone());
        self.update(state, progress);
        match history.runs.last().filter(|it| it.ending.is_none()) {
            Some(attempt) => self.update_stage_from_attempt(attempt),
            None => self.state.doing = stage,
        }
        if self.run.line.output.json {
            return self.print_json(bytes, is_readable, history);
        }
        let lines = self.lines(history);
        match &self.bar {
            Some(bar) => bar.set_message(self.run.screen.wrap_to_stdout_width(&lines.join("\n"))),
            None if self
                .printed
                .is_none_or(|time| time.elapsed() >= PIPED_LINE_INTERVAL) =>
            {
                self.printed = Some(Instant::now());
                self.run.screen.table(&format!(
                    "{}  at {:.0}",
                    lines.join("  "),
                    jiff::Timestamp::now()
                ))?;
            }
            None => {}
        }
        Ok(())
    }

    /// Prints the job's progress file, whose content is `bytes`, as a JSON `status` line, unless it is unchanged or
    /// unreadable. The summed progress of a partitioned job has no speed, so the line gets the speed that this view
    /// measures.
    fn print_json(&mut self, bytes: Vec<u8>, is_readable: bool, history: &History) -> Result<()> {
        if !is_readable || bytes == self.last {
            return Ok(());
        }
        let members: Map<String, Value> = serde_json::from_slice(&bytes).unwrap_or_default();
        self.last = bytes;
        let is_common = |name: &str| ["schema", "type", "time"].contains(&name);
        let mut all = json!(build_status_body(&self.state, self.began.elapsed()));
        all["job"] = json!(self.state.job.as_ref().map(JobId::as_str));
        for (name, value) in members.into_iter().filter(|(name, _)| !is_common(name)) {
            all[name] = value;
        }
        all["job_attempts"] = history.attempt_count().into();
        all["job_retries"] = history.retry_count().into();
        self.run.screen.data_of("status", String::new, all)
    }

    fn update(&mut self, state: &State, progress: Option<ProgressFileFields>) {
        let now = self.began.elapsed();
        if self.state.job.is_none() {
            self.state.update(
                &Event::Started {
                    job: &state.job,
                    kind: state.spec.identity.kind,
                    subject: state.collection(),
                    total: state.total,
                    kept: state.tally,
                    is_resumed: false,
                },
                now,
            );
        }
        self.state.total = state.total;

        let Some(progress) = progress else {
            return;
        };
        let tally = Tally {
            accepted: progress
                .objects_done
                .saturating_sub(progress.objects_rejected),
            rejected: progress.objects_rejected,
            bytes: progress.bytes,
            batches: progress.batches,
        };
        self.state.update(
            &Event::Committed {
                lane: 0,
                seq: 0,
                tally,
            },
            now,
        );

        self.state.is_stopping = progress.stopping;
        self.state.load = progress.workers.map(|workers| Load {
            workers,
            batch_size: progress.batch_size.unwrap_or_default(),
            memory_bytes: progress.memory_bytes,
        });
    }

    /// Updates the shown stage, its counts and the outage from the `attempt`. The history is the source because it also
    /// has the stages before the job has started.
    fn update_stage_from_attempt(&mut self, attempt: &AttemptRecord) {
        let now = self.began.elapsed();
        self.state
            .set_waiting_for_server(attempt.current_outage().is_some(), now);
        let doing = attempt.latest_stage().filter(|it| *it != MOVING);
        if doing != self.state.doing.as_ref() {
            self.state
                .apply_notice(doing.map_or(Notice::Moving, |it| Notice::Activity(it)), now);
        }
        if let Some((done, total)) = attempt.counted {
            self.state.apply_notice(Notice::Counted(done, total), now);
        }
    }

    /// The lines that show the job: its progress; its workers, memory, attempts and retries; a current outage; and its
    /// last error.
    fn lines(&self, history: &History) -> Vec<String> {
        let state = &self.state;
        let attempt = history.runs.last();
        let progress = match attempt.and_then(|it| Some((it, it.stages.last()?.0))) {
            // The stage may have begun before this command.
            Some((attempt, began)) if state.is_in_stage_without_counts() => {
                format!("for {}", account::duration_text(attempt.last - began))
            }
            _ => progress_of(state, self.began.elapsed()),
        };
        let mut lines = vec![
            format!("{}:  {progress}", state.current_step_label()),
            format!(
                "{}  {}",
                load_of(state),
                account::summary_line_remarks(history, state.kind).join("  ")
            )
            .trim()
            .to_owned(),
        ];
        lines.extend(
            attempt
                .and_then(AttemptRecord::current_outage)
                .map(|it| format!("outage since {}", account::timestamp_text(it.time_of_day()))),
        );
        lines.extend(
            history
                .outages()
                .next_back()
                .map(|it| format!("last error: {}", clean(&it.error))),
        );
        lines.retain(|line| !line.is_empty());
        lines
    }

    /// Shows how the job ended. `holder` is the process that ran it, if it was seen.
    fn end(&self, ended: &Listed, holder: Option<&Holder>, mut members: Value) -> Result<()> {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
        let history = self.run.read_only_state_dir()?.read_history(&ended.id);
        let found = ended
            .state
            .as_ref()
            .map(|it| (it, last_attempt_end(it, &history, holder)));
        if let Ok((_, ending)) = &found {
            members["exit_code"] = ending.as_ref().map(|it| it.exit_code).into();
        }
        let words = || match &found {
            Err(error) => format!("job {} cannot be read: {error}", ended.id),
            Ok((_, None)) => format!(
                "died: {} ended without a result; to continue, run `{}`",
                holder.map_or_else(|| "the process".to_owned(), ToString::to_string),
                printed::jobs_resume(&ended.id)
            ),
            Ok((state, Some(ending))) => describe_job_result(state, ending, &history),
        };
        let screen = &self.run.screen;
        screen.data_of(
            "job",
            || screen.names.in_text(&words()).into_owned(),
            members,
        )
    }
}

fn describe_job_result(state: &State, ending: &AttemptEnd, history: &History) -> String {
    let code = ExitCode(ending.exit_code);
    let what = format!(
        "{} of `{}`",
        RecordedJob::of(state).kind().noun(),
        state.collection()
    );
    let done = [
        vec![counted(state.tally.accepted + history.unchanged, "object")],
        account::summary_line_remarks(history, Some(state.spec.identity.kind)),
    ]
    .concat()
    .join(", ");
    let why = ending.error.as_ref().map(|it| format!(": {}", clean(it)));
    format!(
        "ended with exit code {code} ({}): {what}, {done}{}",
        code.meaning(),
        why.unwrap_or_default()
    )
}

/// How the last attempt has ended; `None` if it was killed, or its machine failed.
fn last_attempt_end(
    state: &State,
    history: &History,
    holder: Option<&Holder>,
) -> Option<AttemptEnd> {
    match history
        .runs
        .last()
        .filter(|it| !it.is_part && !state.is_done)
    {
        Some(attempt) => attempt.ending.clone(),
        None => {
            let since = holder.and_then(|it| it.since.parse::<jiff::Timestamp>().ok());
            AttemptEnd::from_job_state(state, since.map_or(0, |it| it.as_millisecond()))
        }
    }
}
