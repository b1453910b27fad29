//! `jobs watch`: follows a job that another process runs. It reads small files in the folder of the job, never the
//! journal.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::super::{Done, Run};
use crate::cli::exit::ExitCode;
use crate::cli::flags::job_commands::JobsWatchArgs;
use crate::cli::listeners::{RunState, load_of, progress_of, status};
use crate::cli::render::clean;
use crate::commands;
use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Load};
use crate::job::{JobId, Tally};
use crate::journal::{Holder, Listed, State, StateDir};

/// The time between two looks at the job.
const EVERY: Duration = Duration::from_millis(500);
/// The same for a job at a checkpoint, where each look takes requests.
const AT_CHECKPOINT: Duration = Duration::from_secs(2);
/// How long a scheduler may take to start the next task of a partitioned job.
const BETWEEN_TASKS: Duration = Duration::from_mins(1);
/// The minimum time between two lines in a pipe.
const LINE_EVERY: Duration = Duration::from_secs(10);

/// The members of the progress that are shown.
#[derive(Deserialize)]
struct Progress {
    schema: u64,
    stage: Option<String>,
    stopping: bool,
    objects_done: u64,
    objects_rejected: u64,
    bytes: u64,
    batches: u64,
    retries: u64,
    last_error: Option<String>,
    workers: Option<u64>,
    batch_size: Option<u64>,
    memory_bytes: Option<u64>,
}

/// Follows a job to its end. The result is a success, whatever the result of the job. `members` describes a job as
/// `jobs ls --json` does.
pub(in crate::cli::run) async fn watch(
    run: &Run,
    args: &JobsWatchArgs,
    members: fn(&Listed) -> Value,
) -> Result<Done> {
    let jobs = run.jobs()?;
    refresh(&jobs, None)?;
    let id = match args.id.as_ref().or(args.run_id.as_ref()) {
        Some(id) => commands::find_job(&jobs, id)?,
        None => only_running(&jobs)?,
    };
    let mut view = View::new(run);
    let mut holder: Option<Holder> = None;
    let mut is_seen_ended = false;
    let ended = loop {
        let listed = jobs.job(&id).ok_or_else(|| deleted(&id))?;
        if !listed.is_running {
            // A run that starts releases its lock for a moment.
            if is_seen_ended {
                break listed;
            }
            is_seen_ended = true;
        } else {
            is_seen_ended = false;
            holder = listed.holder.clone().or(holder);
            view.show(&listed.state?, jobs.progress(&id)?)?;
        }
        let every = jobs.checkpoint().map_or(EVERY, |_| AT_CHECKPOINT);
        tokio::time::sleep(every).await;
        refresh(&jobs, Some(&id))?;
    };
    view.end(&ended, holder.as_ref(), members(&ended))?;
    Ok(Done::default())
}

/// Reads the shares of the jobs in a checkpoint again, or one job with its shares.
fn refresh(jobs: &StateDir, id: Option<&JobId>) -> Result<()> {
    let Some(checkpoint) = jobs.checkpoint() else {
        return Ok(());
    };
    if let Some(log) = id.and_then(|id| checkpoint.log_of_job(id)) {
        checkpoint.fetch(&log)?;
    }
    commands::add_up_shares(checkpoint, id, BETWEEN_TASKS)
}

fn deleted(id: &JobId) -> Error {
    Error::new(Kind::NotFound, format!("job {id} was deleted meanwhile"))
}

/// The only running job. With none or several, the user must choose.
fn only_running(jobs: &StateDir) -> Result<JobId> {
    let mut running = jobs.jobs()?;
    running.retain(|job| job.is_running);
    let names = running.iter().map(|job| match &job.state {
        Ok(state) => format!(
            "{} ({} of `{}`)",
            job.id,
            state.spec.identity.kind,
            state.collection()
        ),
        Err(_) => job.id.to_string(),
    });
    let names: Vec<String> = names.collect();
    match (running.pop(), names.len()) {
        (Some(job), 1) => Ok(job.id),
        (None, _) => Err(Error::new(Kind::NotFound, "no job is running")
            .with_hint("run `elysiactl jobs ls` for a list of jobs")),
        _ => Err(Error::new(
            Kind::Usage,
            format!("several jobs are running: {}", names.join(", ")),
        )
        .with_hint("run `elysiactl jobs watch ID`")),
    }
}

/// How the job is shown: one line that is drawn again, or lines in a pipe, or JSON.
struct View<'a> {
    run: &'a Run,
    bar: Option<ProgressBar>,
    state: RunState,
    began: Instant,
    printed: Option<Instant>,
    /// The last JSON line, to print none twice.
    last: Vec<u8>,
}

impl<'a> View<'a> {
    fn new(run: &'a Run) -> Self {
        let is_drawn = std::io::stdout().is_terminal() && !run.line.output.json;
        let bar = is_drawn.then(|| {
            let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stdout());
            let style = ProgressStyle::with_template("{wide_msg}");
            bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()))
        });
        View {
            run,
            bar,
            state: RunState::default(),
            began: Instant::now(),
            printed: None,
            last: Vec::new(),
        }
    }

    fn show(&mut self, state: &State, progress: Option<Vec<u8>>) -> Result<()> {
        let bytes = progress.unwrap_or_default();
        // Without a readable file, for example just after the start, there is only the state.
        let progress: Option<Progress> = serde_json::from_slice(&bytes).ok();
        let progress = progress.filter(|progress| progress.schema == 1);
        let is_readable = progress.is_some();
        self.update(state, progress);
        if self.run.line.output.json {
            return self.print_json(bytes, is_readable);
        }
        let line = self.line();
        match &self.bar {
            Some(bar) => bar.set_message(line),
            None if self.printed.is_none_or(|time| time.elapsed() >= LINE_EVERY) => {
                self.printed = Some(Instant::now());
                self.run.screen.table(&line)?;
            }
            None => {}
        }
        Ok(())
    }

    /// Prints the progress as the job wrote it. The sum of shares has no speed, which is measured here.
    fn print_json(&mut self, bytes: Vec<u8>, is_readable: bool) -> Result<()> {
        if !is_readable || bytes == self.last {
            return Ok(());
        }
        let members: Map<String, Value> = serde_json::from_slice(&bytes).unwrap_or_default();
        self.last = bytes;
        let is_common = |name: &str| ["schema", "type", "time"].contains(&name);
        let mut all = json!(status(&self.state, self.began.elapsed()));
        all["job"] = json!(self.state.job.as_ref().map(JobId::as_str));
        for (name, value) in members.into_iter().filter(|(name, _)| !is_common(name)) {
            all[name] = value;
        }
        self.run.screen.data_of("status", String::new, all)
    }

    fn update(&mut self, state: &State, progress: Option<Progress>) {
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
        self.state.doing = progress.stage;
        self.state.is_stopping = progress.stopping;
        self.state.retries = progress.retries;
        self.state.last_error = progress.last_error;
        self.state.load = progress.workers.map(|workers| Load {
            workers,
            batch_size: progress.batch_size.unwrap_or_default(),
            memory_bytes: progress.memory_bytes,
        });
    }

    fn line(&self) -> String {
        let state = &self.state;
        let mut parts = vec![
            format!("{}:", state.heading()),
            progress_of(state, self.began.elapsed()),
            load_of(state),
        ];
        if state.retries > 0 {
            parts.push(match state.retries {
                1 => "1 retry".to_owned(),
                more => format!("{} retries", grouped(more)),
            });
        }
        if let Some(error) = &state.last_error {
            parts.push(format!("last error: {}", clean(error)));
        }
        parts.retain(|part| !part.is_empty());
        parts.join("  ")
    }

    /// Shows how the job ended. `holder` is the process that ran it, if it was seen.
    fn end(&self, ended: &Listed, holder: Option<&Holder>, mut members: Value) -> Result<()> {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
        let has_died = has_died(ended, holder);
        if has_died {
            members["exit_code"] = Value::Null;
        }
        let words = || match &ended.state {
            Err(error) => format!("job {} cannot be read: {error}", ended.id),
            Ok(_) if has_died => format!(
                "died: {} ended without a result; to continue, run `elysiactl jobs resume {}`",
                holder.map_or_else(|| "the process".to_owned(), ToString::to_string),
                ended.id
            ),
            Ok(state) => result(state),
        };
        let screen = &self.run.screen;
        screen.data_of(
            "job",
            || screen.names.in_text(&words()).into_owned(),
            members,
        )
    }
}

fn result(state: &State) -> String {
    let code = ExitCode(state.last_exit_code().unwrap_or_default());
    let what = format!("{} of `{}`", state.spec.identity.kind, state.collection());
    let done = counted(state.tally.accepted, "object");
    let why = state.stopped.as_ref().filter(|_| !state.is_done);
    let why = why.map(|stopped| format!(": {}", clean(&stopped.message)));
    format!(
        "ended with exit code {code} ({}): {what}, {done}{}",
        code.meaning(),
        why.unwrap_or_default()
    )
}

/// True if the last run of the job left no result: it was killed, or its machine failed.
fn has_died(ended: &Listed, holder: Option<&Holder>) -> bool {
    let Ok(state) = &ended.state else {
        return false;
    };
    let is_of_this_run = |at: &str| holder.is_none_or(|holder| at >= holder.since.as_str());
    let stopped = state.stopped.as_ref();
    !state.is_done && !stopped.is_some_and(|stopped| is_of_this_run(&stopped.at))
}
