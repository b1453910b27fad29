//! Chooses the listeners of a run by its flags, and prints the result at the end.

mod canvas;
mod failures;
mod names;
mod plans;
mod streams;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use indicatif::ProgressDrawTarget;
use serde_json::Value;

use crate::cli::exit::ExitCode;
use crate::cli::listeners::{
    Drawing, Ending, JsonLines, Lines, Listener, Log, Metrics, Quiet, Slots, Terminal,
};
use crate::cli::output::{Clock, Out};
use crate::cli::render::{clean, print_archive, render_error};
use crate::cli::report::{JobHistoryRecorder, write_html_report};
use crate::cli::wrap::fold_table_to_width;
use crate::commands::run::CollectionResult;
use crate::error::{Error, Result};
use crate::event::{Event, Notice, Plan, Reporter, UNDECRYPTED_NOTE};
use crate::job::{JobId, Summary};
use crate::journal::StateDir;
use crate::sync::{Heartbeat, Mutex};
use failures::FailureWarningGrouper;
use names::MessageRewriter;
use plans::{is_shown_in_prompt, render_plans};
pub use streams::{Settings, Streams};

/// The time between two writes of a history.
const HISTORY_WRITE_INTERVAL: Duration = Duration::from_secs(1);
/// The types of output records whose text consists of sentences. On a terminal, that text is wrapped between words.
const PROSE_DATA_TYPES: [&str; 5] = ["finding", "job", "run", "backup", "index_check"];

/// The output of a run. It passes each event to all listeners, such as the terminal, the log and the JSON lines, and
/// prints results.
pub struct Screen {
    people: Box<dyn Listener>,
    log: Option<Log>,
    machine: Option<JsonLines>,
    /// Listeners that print nothing.
    others: Vec<Box<dyn Listener>>,
    metrics: Option<Metrics>,
    stdout: Out,
    stderr: Out,
    settings: Settings,
    job: Mutex<Slots<Option<String>>>,
    /// The slot of the last event of a parallel job. Locked while the listeners hear such an event.
    slot: Mutex<usize>,
    with_rejects: Mutex<Vec<JobId>>,
    /// The origins of server addresses, by the plan's field with the address.
    origins: Mutex<BTreeMap<String, String>>,
    /// The warnings so far.
    warnings: Mutex<BTreeSet<String>>,
    failures: Mutex<FailureWarningGrouper>,
    /// The plans of a dry run that were not printed yet.
    plans: Mutex<Vec<Plan>>,
    /// True while a question has no answer.
    is_asking: AtomicBool,
    /// True once people have been told that verifications lack the private key.
    has_noted_missing_key: AtomicBool,
    recorder: Mutex<JobHistoryRecorder>,
    /// The state directory of the jobs that get an HTML report; set by `--report`.
    reported: OnceLock<StateDir>,
    /// What is printed instead of the paths of some files.
    pub names: MessageRewriter,
}

impl Screen {
    /// Opens the log, if `--log-file` is given, and chooses the listeners.
    pub fn open(settings: Settings, streams: Streams) -> Result<Screen> {
        let Streams {
            stdout,
            stderr,
            terminal,
            is_unicode,
            clock,
        } = streams;

        let log = match &settings.log_file {
            Some(path) => Some(Log::open(
                path,
                settings.log_format,
                settings.verbosity,
                clock.clone(),
            )?),
            None => None,
        };
        let machine = settings
            .json
            .then(|| JsonLines::new(stdout.clone(), clock.clone()));
        let people = listener_for_people(&settings, &stderr, terminal, is_unicode, clock.clone());

        Ok(Screen {
            people,
            log,
            machine,
            others: Vec::new(),
            metrics: None,
            stdout,
            stderr,
            settings,
            job: Mutex::default(),
            slot: Mutex::default(),
            with_rejects: Mutex::default(),
            origins: Mutex::default(),
            warnings: Mutex::default(),
            failures: Mutex::default(),
            plans: Mutex::default(),
            is_asking: AtomicBool::new(false),
            has_noted_missing_key: AtomicBool::new(false),
            recorder: Mutex::new(JobHistoryRecorder::new(clock)),
            reported: OnceLock::new(),
            names: MessageRewriter::default(),
        })
    }

    /// Adds a listener that prints nothing.
    pub fn attach(&mut self, listener: impl Listener + 'static) {
        self.others.push(Box::new(listener));
    }

    /// Adds the listener for metrics.
    pub(crate) fn attach_metrics(&mut self, metrics: Metrics) {
        self.metrics = Some(metrics);
    }

    /// The metrics, if the run has any.
    pub(crate) fn metrics(&self) -> Option<&Metrics> {
        self.metrics.as_ref()
    }

    fn silent_listeners(&self) -> impl Iterator<Item = &dyn Listener> {
        let metrics = self.metrics.iter().map(|it| it as &dyn Listener);
        metrics.chain(self.others.iter().map(|it| &**it))
    }

    /// Keeps the history of the jobs in `state` from now on.
    pub(crate) fn start_recording_history(&self, state: &StateDir) {
        self.recorder
            .lock()
            .jobs
            .get_or_insert_with(|| state.clone());
    }

    /// Records the history of the jobs in `state` from now on, and turns on their HTML reports.
    pub fn record(&self, state: &StateDir) {
        self.start_recording_history(state);
        self.reported.get_or_init(|| state.clone());
    }

    /// Calls `hear` with the history recorder, and then announces the recorder's news.
    fn with_recorder(&self, hear: impl FnOnce(&mut JobHistoryRecorder)) {
        let mut recorder = self.recorder.lock();
        hear(&mut recorder);
        for news in recorder.take_news() {
            self.people.news(&news);
            self.log.iter().for_each(|it| it.news(&news));
        }
    }

    /// Keeps the histories and the progress bar current while no event arrives, until the result is dropped.
    pub(crate) fn start_periodic_refresh(self: Arc<Self>) -> Option<Heartbeat> {
        let tick = move || {
            self.with_recorder(JobHistoryRecorder::save_open_attempts);
            self.people.notice(Notice::Silence(crate::retry::silence()));
            ControlFlow::Continue(())
        };
        Heartbeat::start("history", HISTORY_WRITE_INTERVAL, tick).ok()
    }

    /// Records that a second signal ends the process.
    pub(crate) fn record_forced_exit(&self, code: ExitCode) {
        self.recorder.lock().record_forced_exit(code.0);
    }

    /// Ends the attempts that are still open. Announces that their outage is over, unless `error` shows that it
    /// continues.
    pub(crate) fn end_attempts(&self, error: Option<&Error>) {
        self.with_recorder(|it| it.end_open_attempts(error));
    }

    /// Writes the reports, if they were recorded, and returns their paths. `error` has ended the run.
    pub fn write_reports(&self, error: Option<&Error>) -> Vec<String> {
        self.end_attempts(error);
        let Some(jobs) = self.reported.get() else {
            return Vec::new();
        };
        let started = self.recorder.lock().started.clone();
        // Of parallel jobs, any may have caused the error.
        let is_sequential = self.job.lock().all().len() == 1;
        let last = if is_sequential { started.last() } else { None };
        let mut paths = Vec::new();
        let mut seen = BTreeSet::new();
        // A job that the server has refused at once is deleted, and has no report.
        for job in started
            .iter()
            .filter(|it| seen.insert(*it))
            .filter_map(|it| jobs.job(it))
        {
            let hint = if last == Some(&job.id) {
                error.and_then(Error::hint)
            } else {
                None
            };
            let outcome = job
                .state
                .and_then(|state| write_html_report(jobs, &state, hint));
            match outcome {
                Ok(path) => paths.push(path),
                Err(error) => {
                    self.warn(&format!("a report is missing: {error}"));
                }
            }
        }
        paths
    }

    /// Sets the origin of the server's address, which plans show.
    pub fn name_origin(&self, origin: &str) {
        self.name_origin_of("server", origin);
    }

    /// Like [`Self::name_origin`], for a plan with several servers; `field` has the address.
    pub fn name_origin_of(&self, field: &str, origin: &str) {
        let mut origins = self.origins.lock();
        origins.insert(field.to_owned(), origin.to_owned());
    }

    /// A copy of `plan` for display: each server's address is followed by a field that says where it came from, and
    /// temporary paths are replaced by their names.
    pub fn with_origin(&self, plan: &Plan) -> Plan {
        let mut plan = plan.clone();
        let origins = self.origins.lock();
        for (field, origin) in &*origins {
            let label = match field.as_str() {
                "server" => "address from".to_owned(),
                field => format!("address of {field} from"),
            };
            if let Some(at) = plan.fields.iter().position(|(name, _)| name == field) {
                let member = label.replace(' ', "_").to_lowercase();
                plan.member(&member, origin.as_str());
                plan.fields.insert(at + 1, (label, origin.clone()));
            }
        }
        self.names.in_plan(&mut plan);
        plan
    }

    /// The plan in the form that is shown before a confirmation prompt.
    pub(crate) fn plan_for_prompt(&self, plan: &Plan) -> Plan {
        let mut plan = self.with_origin(plan);
        if self.settings.verbosity == 0 {
            plan.fields
                .retain(|(name, value)| is_shown_in_prompt(name, value));
        }
        plan
    }

    /// Records whether a question waits for its answer. A signal then has no requests to wait for.
    pub(crate) fn set_prompt_open(&self, is_asking: bool) {
        self.is_asking.store(is_asking, Ordering::SeqCst);
    }

    /// The id of a job that this process has started and not finished; `None` if there is no such job.
    pub fn job(&self) -> Option<String> {
        self.job.lock().all().iter().flatten().next().cloned()
    }

    fn track_current_job(&self, event: &Event<'_>) {
        let mut slots = self.job.lock();
        let current = slots.of(event);
        *current = match event {
            Event::Started { job, .. } => Some(job.to_string()),
            Event::Finished { job, summary } => {
                if summary.tally.rejected > 0 {
                    self.with_rejects.lock().push((*job).clone());
                }
                None
            }
            _ => return,
        };
    }

    /// A table on standard output, for people.
    pub fn table(&self, text: &str) -> Result<()> {
        self.clear();
        self.stdout.data(&fold_table_to_width(
            text,
            self.stdout.width().unwrap_or(usize::MAX),
        ))
    }

    /// The width of standard output, if it is a terminal.
    pub(crate) fn table_width(&self) -> Option<usize> {
        self.stdout.width()
    }

    /// True if standard output is a terminal that folds wide tables.
    pub(crate) fn folds_tables(&self) -> bool {
        self.stdout.width().is_some()
    }

    /// The column headings of a table, with `started (UTC)` for `started` on a terminal. Scripts get the headings
    /// unchanged, as earlier releases printed them.
    pub(crate) fn headings_with_time_zone<'a>(&self, heading: &[&'a str]) -> Vec<&'a str> {
        let is_time = |name| name == "started" && self.folds_tables();
        heading
            .iter()
            .map(|it| if is_time(*it) { "started (UTC)" } else { it })
            .collect()
    }

    /// Wraps text to the width of standard output, if that is a terminal.
    pub(crate) fn wrap_to_stdout_width(&self, text: &str) -> String {
        self.stdout.wrap_to_terminal_width(text)
    }

    /// Prints data on standard output: `text`, or with `--json` a line of this type with these members.
    pub fn data_of(&self, kind: &str, text: impl FnOnce() -> String, members: Value) -> Result<()> {
        self.clear();
        match (&self.machine, members) {
            (Some(machine), Value::Object(members)) => machine.data(kind, members),
            (Some(machine), value) => machine.data(
                kind,
                serde_json::Map::from_iter([("value".to_owned(), value)]),
            ),
            (None, _) if PROSE_DATA_TYPES.contains(&kind) => {
                self.stdout.data(&self.wrap_to_stdout_width(&text()))
            }
            (None, _) => self.stdout.data(&text()),
        }
    }

    /// The stream for human text, such as a question. Clears the progress bar first.
    pub fn stderr(&self) -> &Out {
        self.clear();
        &self.stderr
    }

    /// Clears the progress bar, and prints the plans that were held back.
    pub fn clear(&self) {
        self.people.clear();
        let plans = std::mem::take(&mut *self.plans.lock());
        for line in render_plans(&plans, self.stdout.paint()) {
            self.stdout.line(&line);
        }
    }

    /// The jobs that this process has started or continued, in order.
    pub(crate) fn started_jobs(&self) -> Vec<JobId> {
        self.recorder.lock().started.clone()
    }

    /// Passes the result of each collection to the JSON output and to the listeners that print nothing, for the
    /// summary. `run` is the id of the run that the collections belong to.
    pub(crate) fn send_collection_results(
        &self,
        run: Option<&JobId>,
        mut results: Vec<CollectionResult>,
    ) {
        for result in &mut results {
            result.error = result.error.take().map(|it| self.names.in_error(it));
            result.archive = result
                .archive
                .take()
                .map(|it| self.names.in_text(&it).into_owned());
        }
        let machine = self.machine.iter().map(|it| it as &dyn Listener);
        for listener in machine.chain(self.silent_listeners()) {
            listener.results(run, &results);
        }
    }

    /// The jobs of this run with rejected objects.
    pub fn jobs_with_rejects(&self) -> Vec<JobId> {
        self.with_rejects.lock().clone()
    }

    /// Prints the end of the run: the last lines for people, the log, then the JSON summary or the paths of the
    /// archives. Returns the exit code of the process: that of the run, or 1 if a successful run cannot write its
    /// result.
    pub fn end(&self, ending: &Ending<'_>) -> ExitCode {
        self.clear();
        for other in self.silent_listeners() {
            // What others do not learn does not change the result of the run.
            if let Err(error) = other.end(ending) {
                self.warn(&error.to_string());
            }
        }
        let has_started = !self.recorder.lock().started.is_empty();
        let failed = if has_started {
            self.failures.lock().take_grouped_warning(ending.error)
        } else {
            self.failures
                .lock()
                .take_warning_unless_redundant(ending.error)
        };
        if let Some(warning) = failed {
            self.people.event(&Event::Warning(&warning));
        }
        // Neither can fail: both are best effort.
        let _ = self.people.end(ending);
        let _ = self.log.as_ref().map(|log| log.end(ending));
        match self.print_summary_or_archive_paths(ending) {
            Ok(()) => ending.code,
            Err(error) => {
                self.stderr.line(&render_error(&error, self.stderr.paint()));
                if ending.code == ExitCode::DONE {
                    ExitCode::FAILED
                } else {
                    ending.code
                }
            }
        }
    }

    /// Prints a warning after the end of the run, unless `--quiet` forbids it.
    pub fn warn_after_end(&self, text: &str, code: ExitCode) {
        if let Some(log) = &self.log {
            log.event(&Event::Warning(text));
        }
        if !self.settings.quiet || code != ExitCode::DONE {
            let label = self.stderr.paint().doubtful("warning:");
            self.stderr.line(&format!("{label} {}", clean(text)));
        }
    }

    fn print_summary_or_archive_paths(&self, ending: &Ending<'_>) -> Result<()> {
        if let Some(machine) = &self.machine {
            return machine.end(ending);
        }
        ending
            .archives
            .iter()
            .try_for_each(|archive| print_archive(&self.stdout, archive))
    }
}

fn listener_for_people(
    settings: &Settings,
    stderr: &Out,
    terminal: Option<ProgressDrawTarget>,
    is_unicode: bool,
    clock: Clock,
) -> Box<dyn Listener> {
    let verbosity = settings.verbosity;
    match terminal {
        _ if settings.quiet => Box::new(Quiet::new(stderr.clone(), clock)),
        Some(target) if !settings.json => Box::new(Terminal::new(
            target,
            stderr.clone(),
            clock,
            verbosity,
            Drawing {
                turns: true,
                is_unicode,
            },
        )),
        _ => Box::new(Lines::new(stderr.clone(), clock, verbosity, !settings.json)),
    }
}

/// The reporter of one of the jobs that run in parallel.
pub struct Slot(pub Arc<Screen>, pub usize);

impl Slot {
    fn with_own_slot_selected(&self, tell: impl FnOnce(&Screen)) {
        let Slot(screen, slot) = self;
        let mut current = screen.slot.lock();
        if std::mem::replace(&mut *current, *slot) != *slot {
            screen.event(&Event::Slot(*slot));
        }
        tell(screen);
    }
}

impl Reporter for Slot {
    fn event(&self, event: &Event<'_>) {
        self.with_own_slot_selected(|screen| screen.event(event));
    }

    fn notice(&self, notice: Notice<'_>) {
        self.with_own_slot_selected(|screen| screen.notice(notice));
    }
}

impl Reporter for Screen {
    fn notice(&self, notice: Notice<'_>) {
        if let Notice::Detail(text) = notice
            && self.settings.verbosity > 0
        {
            self.event(&Event::Note(text));
        }
        if let Notice::Alert(text) = notice
            && self.settings.quiet
            && self.warnings.lock().insert(text.to_owned())
        {
            self.warn_despite_quiet(&self.names.in_text(text));
        }
        self.with_recorder(|it| it.record_notice(notice));
        self.people.notice(notice);
        self.log.iter().for_each(|it| it.notice(notice));
        self.machine.iter().for_each(|it| it.notice(notice));
        self.silent_listeners().for_each(|it| it.notice(notice));
    }

    fn event(&self, event: &Event<'_>) {
        self.track_current_job(event);
        self.with_recorder(|it| it.record_event(event));
        match event {
            Event::Planned(plan) => self.dispatch_plan(&self.with_origin(plan)),
            Event::Warning(message) => {
                // Several steps of a run may notice the same.
                let is_new = self.warnings.lock().insert((*message).to_owned());
                if is_new {
                    self.dispatch_warning(&self.names.in_text(message));
                }
            }
            Event::Note(message) => {
                self.send_to_all_listeners(&Event::Note(&self.names.in_text(message)))
            }
            Event::Finished { job, summary } => {
                let notes = summary
                    .notes
                    .iter()
                    .map(|note| self.names.in_text(note).into_owned());
                let summary = &Summary {
                    notes: notes.collect(),
                    ..**summary
                };
                let for_people = self.take_out_note_on_missing_key(summary);
                self.people.event(&Event::Finished {
                    job,
                    summary: &for_people,
                });
                self.send_to_machine_listeners(&Event::Finished { job, summary });
            }
            Event::Stopping if self.is_asking.load(Ordering::SeqCst) => {
                self.send_to_machine_listeners(event)
            }
            event => self.send_to_all_listeners(event),
        }
    }
}

impl Screen {
    fn dispatch_plan(&self, plan: &Plan) {
        if !self.settings.prints_plan {
            return self.send_to_all_listeners(&Event::Planned(plan));
        }
        // The plan is the result of a dry run and is printed once.
        if self.machine.is_none() {
            self.plans.lock().push(plan.clone());
            if self.settings.verbosity > 0 {
                self.clear();
            }
        }
        self.send_to_machine_listeners(&Event::Planned(plan));
    }

    /// Returns `summary` without the note that its verification lacks the private key. That holds for all collections of
    /// a command, so people read it only once.
    fn take_out_note_on_missing_key(&self, summary: &Summary) -> Summary {
        let mut rest = summary.clone();
        rest.notes.retain(|it| it != UNDECRYPTED_NOTE);
        if rest.notes.len() < summary.notes.len()
            && !self.has_noted_missing_key.swap(true, Ordering::SeqCst)
        {
            self.people.event(&Event::Note(UNDECRYPTED_NOTE));
        }
        rest
    }

    fn dispatch_warning(&self, warning: &str) {
        let now = self.failures.lock().hold_back_or_pass_warning(warning);
        if let Some(warning) = now {
            self.people.event(&Event::Warning(&warning));
        }
        self.send_to_machine_listeners(&Event::Warning(warning));
    }

    fn send_to_all_listeners(&self, event: &Event<'_>) {
        self.people.event(event);
        self.send_to_machine_listeners(event);
    }

    fn send_to_machine_listeners(&self, event: &Event<'_>) {
        if let Some(log) = &self.log {
            log.event(event);
        }
        if let Some(machine) = &self.machine {
            machine.event(event);
        }
        for other in self.silent_listeners() {
            other.event(event);
        }
    }
}

/// Ends a run that failed before its screen could be opened.
pub fn end_early(settings: Settings, streams: Streams, error: &Error) -> ExitCode {
    let settings = Settings {
        log_file: None,
        ..settings
    };
    match Screen::open(settings, streams) {
        Ok(screen) => screen.end(&Ending::of(error)),
        Err(_) => ExitCode::from(error),
    }
}
