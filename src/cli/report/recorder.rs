//! Records the events of a run, and writes the reports of its jobs at the end.

use std::path::PathBuf;

use serde_json::Value;

use crate::cli::listeners::Slots;
use crate::cli::output::Clock;
use crate::cli::report::history::{Ended, History, RunRecord, Shown};
use crate::cli::report::page::{self, Facts};
use crate::commands;
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Reporter};
use crate::job::JobId;
use crate::journal::{State, StateDir, Stopped};
use crate::sync::Mutex;

const HISTORY: &str = "history.json";
const PAGE: &str = "report.html";

/// Between two writes of the history, in milliseconds. After a kill, the report lacks at most this time.
const SAVE_EVERY: i64 = 2_000;

/// A listener that records the history of each job.
pub struct Recorder {
    jobs: StateDir,
    clock: Clock,
    recording: Mutex<Slots<Recording>>,
}

struct Recording {
    /// The current run. Its job is unknown until it starts.
    run: RunRecord,
    /// The plans and warnings of the current job, and its earlier runs.
    earlier: History,
    /// The plans of the next job. During a job there are others, such as that of a comparison.
    plans: Vec<Shown>,
    job: Option<JobId>,
    is_finished: bool,
    saved: i64,
    /// All jobs of this slot, in order.
    all: Vec<JobId>,
}

impl Recording {
    fn starting(now: i64) -> Self {
        Recording {
            run: RunRecord::starting(now),
            earlier: History::default(),
            plans: Vec::new(),
            job: None,
            is_finished: false,
            saved: now,
            all: Vec::new(),
        }
    }

    /// True if the event belongs to another job than the events before it.
    fn is_of_next(&self, event: &Event<'_>) -> bool {
        match event {
            Event::Started { .. } => self.job.is_some(),
            Event::Planned(_) | Event::Retry { .. } => self.is_finished,
            _ => false,
        }
    }

    fn update(&mut self, event: &Event<'_>, now: i64) {
        let run = &mut self.run;
        match event {
            Event::Planned(plan) => Shown::add(&mut self.plans, &plan.title, &plan.fields),
            Event::Stage { doing } => run.stage(now, doing),
            Event::Fetched { .. } => {
                run.stage(now, "objects");
                run.succeeded(now);
            }
            Event::Committed { tally, .. } => {
                run.finished(tally.accepted + tally.rejected);
                run.succeeded(now);
            }
            Event::Retry {
                doing,
                error,
                delay,
                ..
            } => run.retry(now, delay.as_millis() as i64, doing, error.message()),
            Event::Warning(text) => self.earlier.warn(text),
            Event::Finished { summary, .. } => {
                run.finished(summary.tally.accepted + summary.tally.rejected);
                run.ending = Some(Ended {
                    exit_code: summary.verdict.exit_code(),
                    error: None,
                    hint: None,
                });
                self.is_finished = true;
                self.plans.clear();
            }
            _ => {}
        }
        let is_due = matches!(event, Event::Started { .. } | Event::Finished { .. });
        run.sample(now, is_due, used_memory);
    }
}

impl Recorder {
    /// Records the jobs in this state directory.
    pub fn new(jobs: StateDir, clock: Clock) -> Self {
        let now = clock.time().as_millisecond();
        Recorder {
            jobs,
            clock,
            recording: Mutex::new(Slots::starting_with(Recording::starting(now))),
        }
    }

    /// Combines the current run with the earlier ones of its job.
    fn begin(&self, recording: &mut Recording, job: &JobId, kept: u64) {
        recording.run.begin(kept);
        if let Some(earlier) = self.history(job) {
            let new = std::mem::replace(&mut recording.earlier, earlier);
            new.warnings
                .iter()
                .for_each(|text| recording.earlier.warn(text));
        }
        // A resumed run shows its plan again.
        let plans = std::mem::take(&mut recording.plans);
        if !plans.is_empty() {
            recording.earlier.plans = plans;
        }
        recording.job = Some(job.clone());
        recording.all.push(job.clone());
        // The next event saves it.
        recording.saved = 0;
    }

    fn history(&self, job: &JobId) -> Option<History> {
        let bytes = self.jobs.read_about(job, HISTORY).ok()?;
        History::parse(&bytes?)
    }

    /// Best effort: without its history, the report shows less.
    fn save(&self, recording: &mut Recording, now: i64) {
        recording.saved = now;
        if let Some(job) = &recording.job {
            let history = recording.earlier.with(&recording.run);
            let _ = self.save_history(job, &history);
        }
    }

    fn save_history(&self, job: &JobId, history: &History) -> Result<PathBuf> {
        let bytes = history.to_json().map_err(|cause| {
            Error::new(Kind::Failed, "cannot write the history of the job").with_cause(cause)
        })?;
        self.jobs.write_about(job, HISTORY, &bytes)
    }

    /// Writes the report of each job of this run and returns their paths. `error` ended the run. Jobs that were deleted,
    /// because the server refused them before anything was done, have none.
    pub fn write(&self, error: Option<&Error>) -> Vec<Result<String>> {
        let now = self.clock.time().as_millisecond();
        let (mut slots, mut all) = (self.recording.lock(), Vec::new());
        for recording in slots.all() {
            self.save(recording, now);
            all.extend(recording.all.iter().cloned());
        }
        let mut seen = std::collections::BTreeSet::new();
        let states = all
            .iter()
            .filter(|id| seen.insert(*id))
            .filter_map(|id| self.jobs.job(id));
        // Of parallel jobs, any may have caused the error. Each has recorded its own.
        let last = all.last().filter(|_| slots.all().len() == 1);
        let written = states.map(|job| {
            let error = error.filter(|_| last == Some(&job.id));
            self.write_page(&job.state?, error)
        });
        written.collect()
    }

    fn write_page(&self, state: &State, error: Option<&Error>) -> Result<String> {
        let mut history = self.history(&state.job).unwrap_or_default();
        if let Some(run) = history.runs.last_mut().filter(|_| !state.is_done) {
            run.ending = run
                .ending
                .take()
                .or_else(|| ending(state, run.started, error));
            self.save_history(&state.job, &history)?;
        }
        let report = self.jobs.read_about(&state.job, "report.json")?;
        let report: Value = match report {
            Some(text) => serde_json::from_slice(&text).map_err(|cause| {
                Error::new(Kind::Failed, "cannot read the report of the job").with_cause(cause)
            })?,
            None => Value::Null,
        };
        let page = page::render(&Facts {
            state,
            report: &report,
            history: &history,
            folder: &self.jobs.folder(&state.job),
            now: self.clock.time(),
        });
        let path = self.jobs.write_about(&state.job, PAGE, page.as_bytes())?;
        let beside = commands::put_beside_archive(state, PAGE, page.as_bytes())?;
        Ok(beside.unwrap_or(path).display().to_string())
    }
}

/// How a run ended whose job is not finished: by the error of the process, or as the job recorded it.
fn ending(state: &State, started: i64, error: Option<&Error>) -> Option<Ended> {
    let by_error = error.map(|error| Ended {
        exit_code: error.kind().exit_code(),
        error: Some(error.message().to_owned()),
        hint: error.hint().map(str::to_owned),
    });
    // An earlier run may have recorded it.
    let is_of_run = |stopped: &&Stopped| {
        let at = stopped.at.parse::<jiff::Timestamp>();
        at.is_ok_and(|at| at.as_millisecond() >= started)
    };
    let recorded = state.stopped.as_ref().filter(is_of_run);
    let recorded = recorded.map(|stopped| Ended {
        exit_code: stopped.exit_code,
        error: Some(stopped.message.clone()),
        hint: None,
    });
    by_error.or(recorded)
}

impl Reporter for Recorder {
    fn event(&self, event: &Event<'_>) {
        let now = self.clock.time().as_millisecond();
        let mut slots = self.recording.lock();
        let recording = slots.of_or_else(event, || Recording::starting(now));
        if recording.is_of_next(event) {
            self.save(recording, now);
            let all = std::mem::take(&mut recording.all);
            let plans = std::mem::take(&mut recording.plans);
            *recording = Recording {
                all,
                plans,
                ..Recording::starting(now)
            };
        }
        if let Event::Started { job, kept, .. } = event {
            self.begin(recording, job, kept.accepted + kept.rejected);
        }
        recording.update(event, now);
        if now - recording.saved >= SAVE_EVERY {
            self.save(recording, now);
        }
    }
}

/// The memory of this process in bytes; `None` if the system does not tell.
fn used_memory() -> Option<u64> {
    crate::engine::Memory::now().map(|it| it.resident)
}
