//! Formats events as lines for people, for terminals and pipes alike.

use std::time::Duration;

use crate::cli::listeners::{Ending, RunState, SHOWN_REJECTS};
use crate::cli::numbers;
use crate::cli::output::Paint;
use crate::cli::render::{
    clean, render_custom_summary, render_error, render_plan, render_table,
    result_object_count_text, summary_line_parts,
};
use crate::cli::report::{News, account};
use crate::count::{self, counted, counted_of, grouped};
use crate::event::Event;

/// How the lines for people are written: their verbosity and their colours.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Detail {
    /// The number of `-v`: 1 adds plans, every stage and splits, 2 adds every batch.
    pub verbosity: u8,
    /// The colours of the labels.
    pub paint: Paint,
}

impl Detail {
    /// The lines for an event, which `run` already includes.
    pub(super) fn lines_for_event(
        self,
        event: &Event<'_>,
        run: &RunState,
        now: Duration,
    ) -> Vec<String> {
        match event {
            Event::Planned(plan) if self.verbosity > 0 => vec![render_plan(plan, self.paint)],
            Event::Started { .. } if run.is_resumed => vec![self.resume_line(run)],
            Event::Retry {
                doing,
                error,
                tries,
                delay,
            } if self.verbosity > 0 => vec![format!(
                "{} {}: {}; retry {tries} in {}",
                self.paint.doubtful("retry:"),
                clean(doing),
                clean(error.message()),
                numbers::duration(*delay)
            )],
            Event::Reject { key, reason } if run.rejects <= SHOWN_REJECTS => {
                vec![format!(
                    "{} {}: {}",
                    self.paint.bad("rejected:"),
                    clean(key),
                    clean(reason)
                )]
            }
            Event::Warning(text) => vec![format!(
                "{} {}",
                self.paint.doubtful("warning:"),
                clean(text)
            )],
            Event::Differences(differences) => vec![describe_differences(differences)],
            Event::Note(text) => vec![format!("note: {}", clean(text))],
            Event::Stopping => {
                vec![
                    "stopping: waiting for running requests; a second signal exits at once"
                        .to_owned(),
                ]
            }
            Event::Finished { .. } => self.result_lines(run, now),
            event => self.batch_event_line(event).into_iter().collect(),
        }
    }

    /// The `outage:` or `recovered:` message for the start or the end of a server outage; `None` for other [`News`].
    pub(super) fn outage_text(self, news: &News) -> Option<String> {
        match news {
            News::Outage {
                cause,
                hint,
                gives_up,
            } => {
                let end = gives_up.map_or("retrying without a time limit".to_owned(), |it| {
                    format!("retrying until {}", account::timestamp_text(it))
                });
                let mut text =
                    format!("{} {}; {end}", self.paint.doubtful("outage:"), clean(cause));
                let hint = hint
                    .as_ref()
                    .map(|it| clean(it.trim_end_matches(", then resume")));
                text.extend(hint.map(|it| format!("\n  {} {it}", self.paint.helpful("hint:"))));
                Some(text)
            }
            News::Recovery { millis, retries } => Some(format!(
                "{} after {} and {}",
                self.paint.good("recovered:"),
                account::duration_text(*millis),
                count::retries(*retries)
            )),
            News::LargeGroup { .. } | News::Done { .. } => None,
        }
    }

    /// The progress, and with `-v` what the run uses.
    pub(super) fn progress(self, run: &RunState, now: Duration) -> String {
        let progress = progress_of(run, now);
        match run.load {
            Some(_) if self.verbosity > 0 => format!("{progress}  {}", load_of(run)),
            _ => progress,
        }
    }

    fn batch_event_line(self, event: &Event<'_>) -> Option<String> {
        let is_shown = match event {
            Event::Split { .. } => self.verbosity > 0,
            _ => self.verbosity > 1,
        };
        let text = match event {
            Event::Split { parent, child } => {
                format!("worker {parent}: split its range with worker {child}")
            }
            Event::Fetched { lane, objects } => {
                format!("worker {lane}: read {}", counted(*objects as u64, "object"))
            }
            Event::Intended { lane, seq } => format!("worker {lane}: batch {seq} is recorded"),
            Event::Applied { lane, seq, .. } => format!("worker {lane}: batch {seq} is written"),
            Event::Committed { lane, seq, .. } => {
                format!("worker {lane}: batch {seq} is committed")
            }
            _ => return None,
        };
        is_shown.then_some(text)
    }

    fn resume_line(self, run: &RunState) -> String {
        format!(
            "resumed: {}, {} done",
            run.heading(),
            counted_of(run.done(), run.total, "object")
        )
    }

    fn result_lines(self, run: &RunState, now: Duration) -> Vec<String> {
        let mut lines: Vec<String> = unshown_rejects_line(run).into_iter().collect();
        if let (Some(kind), Some(summary)) = (run.kind, &run.summary_without_shown_rejects()) {
            let (took, remarks) = run.account.clone().unwrap_or((run.took(now), Vec::new()));
            let mut objects =
                result_object_count_text(summary.tally.accepted + run.unchanged, &run.kept);
            if run.is_schema_only {
                objects = "schema only".to_owned();
            } else if run.uncounted_tenants > 0 {
                objects += &format!(
                    ", and those of {}",
                    counted(run.uncounted_tenants, "inactive tenant")
                );
            }
            let mut details = summary_line_parts(kind, objects, &summary.tally, took);
            details.extend(remarks);
            lines.push(render_custom_summary(
                &run.job_noun(kind),
                &run.collections_label(),
                &details,
                summary,
                self.paint,
            ));
        }
        lines
    }

    /// The last lines of a run: the number of further rejects, the error, the files with the rejected objects, and the
    /// reports.
    pub(super) fn final_lines(self, ending: &Ending<'_>, run: &RunState) -> Vec<String> {
        let unsaid = if run.summary.is_none() {
            unshown_rejects_line(run)
        } else {
            None
        };
        let error = ending.error.map(|error| render_error(error, self.paint));
        let files = ending
            .rejects
            .iter()
            .map(|file| format!("{} {}", self.paint.bad("rejected objects:"), clean(file)));
        let reports = ending.reports.iter();
        let reports = reports.map(|file| format!("report: {}", clean(file)));
        let lines = unsaid.into_iter().chain(error).chain(files);
        lines.chain(reports).collect()
    }
}

fn describe_differences(differences: &[(String, String, String)]) -> String {
    let or_dash = |text: &String| {
        if text.is_empty() {
            "-".to_owned()
        } else {
            text.clone()
        }
    };
    let rows = differences
        .iter()
        .map(|(name, then, now)| vec![name.clone(), or_dash(then), or_dash(now)]);
    render_table(&["", "first attempt", "this command"], rows, &[])
}

fn unshown_rejects_line(run: &RunState) -> Option<String> {
    let more = run
        .rejects
        .checked_sub(SHOWN_REJECTS)
        .filter(|more| *more > 0)?;
    Some(format!("… and {} more in rejects.jsonl", grouped(more)))
}

/// What the run uses: `4 workers  batches of 500  92 MB`.
pub fn load_of(run: &RunState) -> String {
    let Some(load) = &run.load else {
        return String::new();
    };
    let mut parts = vec![
        counted(load.workers, "worker"),
        format!("batches of {}", grouped(load.batch_size)),
    ];
    parts.extend(load.memory_bytes.map(numbers::bytes));
    parts.join("  ")
}

/// The progress of the current step: `34%  41,300/120,000  8,123/s  about 10s left in this step`.
pub fn progress_of(run: &RunState, now: Duration) -> String {
    ProgressForm::WHOLE.text(run, now, Some(numbers::duration))
}

/// Which parts a text about the progress has. A narrow terminal has no room for all.
#[derive(Clone, Copy)]
pub(super) struct ProgressForm {
    pub has_counts: bool,
    pub has_rate: bool,
    /// True for `about 10s left in this step`, false for `step: 10s left`.
    pub has_long_estimate: bool,
}

impl ProgressForm {
    pub const WHOLE: ProgressForm = ProgressForm {
        has_counts: true,
        has_rate: true,
        has_long_estimate: true,
    };

    /// The progress in this form. `format_time` formats the estimate or the wait; without it, they are left out.
    pub fn text(
        self,
        run: &RunState,
        now: Duration,
        format_time: Option<fn(Duration) -> String>,
    ) -> String {
        let mut parts = Vec::new();
        let shown = run.stage_or_job_state();
        if !run.is_in_stage_without_counts() {
            parts.extend(shown.percent().map(|percent| format!("{percent}%")));
            if parts.is_empty() || self.has_counts {
                parts.push(match shown.total {
                    Some(total) => format!("{}/{}", grouped(shown.done()), grouped(total)),
                    None => counted(shown.done(), "object"),
                });
            }
            if self.has_rate && run.outage_wait_time(now).is_none() {
                parts.extend(shown.rate(now).map(numbers::rate));
            }
        }
        parts.extend(format_time.and_then(|format| self.time_text(run, now, format)));
        if run.is_stopping {
            parts.push("stopping".to_owned());
        }
        parts.join("  ")
    }

    /// How long the job has waited, how long a stage without counts has taken, or else the estimate.
    fn time_text(
        self,
        run: &RunState,
        now: Duration,
        format: fn(Duration) -> String,
    ) -> Option<String> {
        if let Some(waited) = run.outage_wait_time(now) {
            return Some(format!("stalled for {}", format(waited)));
        }
        if run.is_in_stage_without_counts() {
            return Some(format!(
                "for {}",
                format(now.saturating_sub(run.stage_began))
            ));
        }
        let left = format(run.stage_or_job_state().left(now)?);
        Some(if self.has_long_estimate {
            format!("about {left} left in this step")
        } else {
            format!("step: {left} left")
        })
    }
}
