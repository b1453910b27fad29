//! Divides the line of the progress bar between the name of a step, the bar and the progress.
//!
//! The layout depends only on the width of the terminal, the name of the step and its total. Each figure gets the room
//! of its longest value, so the bar keeps its place and its length for the whole step.

use std::time::Duration;

use crate::cli::listeners::words::ProgressForm;
use crate::cli::listeners::{RunState, load_of};
use crate::cli::numbers;
use crate::cli::wrap::first_words_that_fit;
use crate::count::grouped;

/// The bar is shorter only if the name of the step would get less than [`MIN_STEP_COLUMNS`].
const MIN_BAR_CELLS: usize = 10;
const MIN_STEP_COLUMNS: usize = 20;

/// The columns of the spinner, and of the three spaces between the parts of the line.
const SPINNER_AND_SPACES: usize = 4;
/// The columns between two figures.
const GAP: usize = 2;

/// The forms of the progress, from the widest to the narrowest.
const FORMS: [ProgressForm; 4] = [ProgressForm::WHOLE, SHORT, WITHOUT_RATE, NARROWEST];
const SHORT: ProgressForm = ProgressForm {
    has_long_estimate: false,
    ..ProgressForm::WHOLE
};
const WITHOUT_RATE: ProgressForm = ProgressForm {
    has_rate: false,
    ..SHORT
};
const NARROWEST: ProgressForm = ProgressForm {
    has_counts: false,
    ..WITHOUT_RATE
};

/// The line in which a bar is drawn.
#[derive(Clone, Copy)]
pub(super) struct BarLine {
    /// The columns of the terminal.
    pub width: usize,
    /// The columns of the brackets around the bar.
    pub brackets: usize,
    /// True if the workers and the batch size are wanted, too.
    pub wants_load: bool,
}

/// The texts before and after the bar. Their lengths stay the same during a step.
#[derive(Default)]
pub(super) struct BarLabels {
    pub step: String,
    pub progress: String,
}

impl BarLine {
    /// The texts for the current step of `run`.
    pub fn labels(self, run: &RunState, now: Duration) -> BarLabels {
        let step = run.current_step_label();
        let has_bar = run.total_of_step().is_some();
        let bar = if has_bar {
            MIN_BAR_CELLS + self.brackets
        } else {
            0
        };
        let room = self.width.saturating_sub(SPINNER_AND_SPACES + bar);
        let free = room.saturating_sub(step.chars().count());

        let load_columns = GAP + "16 workers  batches of 1,000  999.9 MB".len();
        let has_load = self.wants_load && columns_of(SHORT, run) + load_columns <= free;
        let load_columns = if has_load { load_columns } else { 0 };
        let fits = |form: &ProgressForm| columns_of(*form, run) + load_columns <= free;
        let form = FORMS.into_iter().find(fits).unwrap_or(NARROWEST);
        let columns = columns_of(form, run);

        let mut progress = text_within(columns, form, run, now);
        if has_load && run.load.is_some() {
            progress = format!("{progress}  {}", load_of(run));
        }
        if has_bar {
            progress = format!("{progress:<0$}", columns + load_columns);
        }
        BarLabels {
            step: shorten_step(&step, room.saturating_sub(columns).max(MIN_STEP_COLUMNS)),
            progress,
        }
    }
}

/// The columns that the progress of the current step needs in this `form`.
fn columns_of(form: ProgressForm, run: &RunState) -> usize {
    let wait = "stalled for 59m 59s".len();
    if run.is_in_stage_without_counts() {
        return wait;
    }
    let Some(total) = run.total_of_step() else {
        return "999,999,999 objects".len() + GAP + wait;
    };

    let time = if form.has_long_estimate {
        "about 59m 59s left in this step"
    } else {
        "step: 9m 59s left"
    };
    let mut columns = "99%".len() + GAP + time.len();
    if form.has_counts {
        columns += 2 * grouped(total).len() + "/".len() + GAP;
    }
    if form.has_rate {
        columns += "999,999/s".len() + GAP;
    }
    columns
}

/// The progress in at most `columns`. If necessary, its time has only the largest unit, or gives way to `stopping`.
fn text_within(columns: usize, form: ProgressForm, run: &RunState, now: Duration) -> String {
    let formats: [fn(Duration) -> String; 2] = [numbers::duration, largest_unit];
    formats
        .into_iter()
        .map(|format| form.text(run, now, Some(format)))
        .find(|text| text.len() <= columns)
        .unwrap_or_else(|| form.text(run, now, None))
}

/// `32m` for 32 minutes and 25 seconds.
fn largest_unit(time: Duration) -> String {
    let mut text = numbers::duration(time);
    text.truncate(text.find(' ').unwrap_or(text.len()));
    text
}

/// Cuts the name of a step to `columns`. If it ends with a collection, the words before that go first.
fn shorten_step(step: &str, columns: usize) -> String {
    if step.chars().count() <= columns {
        return step.to_owned();
    }
    let Some((words, name)) = step
        .rsplit_once(' ')
        .filter(|(_, last)| last.starts_with('`'))
    else {
        return first_words_that_fit(step, columns);
    };

    let words = first_words_that_fit(words, columns.saturating_sub(name.chars().count() + 1));
    let step = format!("{words} {name}");
    if step.chars().count() <= columns {
        return step;
    }
    step.chars().take(columns - 1).chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::cli::listeners::testing::{job, tally};
    use crate::event::Event;
    use crate::job::JobKind;

    const LINE: BarLine = BarLine {
        width: 80,
        brackets: 2,
        wants_load: false,
    };

    /// The labels of a restore at each tenth of its objects, also during a wait and after a signal.
    fn labels_of_restore(subject: &str, total: u64, seconds_per_tenth: u64) -> Vec<BarLabels> {
        let mut run = RunState::default();
        let started = Event::Started {
            job: &job(),
            kind: JobKind::Restore,
            subject,
            total: Some(total),
            kept: tally(0),
            is_resumed: false,
        };
        run.update(&started, Duration::ZERO);

        let mut labels = Vec::new();
        for tenth in 0..=10 {
            let now = Duration::from_secs(tenth * seconds_per_tenth);
            let committed = Event::Committed {
                lane: 0,
                seq: tenth,
                tally: tally(total / 10 * tenth),
            };
            run.update(&committed, now);
            labels.push(LINE.labels(&run, now));
            let mut waiting = run.clone();
            waiting.set_waiting_for_server(true, now);
            labels.push(LINE.labels(&waiting, now + Duration::from_secs(754)));
            waiting.update(&Event::Stopping, now);
            labels.push(LINE.labels(&waiting, now + Duration::from_secs(754)));
        }
        labels
    }

    #[test]
    fn a_step_keeps_one_layout_with_ten_cells_at_any_size_and_speed() {
        for subject in ["A", "Restored", &"Long".repeat(20)] {
            for total in [3_000, 400_000, 4_000_000_000] {
                for seconds in [1, 400, 50_000] {
                    let labels = labels_of_restore(subject, total, seconds);
                    let lengths = |it: &BarLabels| (it.step.chars().count(), it.progress.len());
                    let layouts = Vec::from_iter(BTreeSet::from_iter(labels.iter().map(lengths)));
                    let [(step, progress)] = layouts[..] else {
                        panic!("{subject} {total} {seconds}: {layouts:?}");
                    };
                    assert!(80 - SPINNER_AND_SPACES - LINE.brackets - step - progress >= 10);
                    assert!(labels[3].step.contains(&format!("`{subject:.8}")));
                    assert!(
                        labels[3].progress.contains(" left"),
                        "{}",
                        labels[3].progress
                    );
                    assert!(labels[4].progress.contains("stalled for 12m"));
                    assert!(labels[5].progress.contains("stopping"));
                }
            }
        }
    }

    #[test]
    fn a_long_step_keeps_its_collection() {
        let step = "checking that searches find the objects of `Restored`";
        assert_eq!(
            shorten_step(step, 44),
            "checking that searches find the… `Restored`"
        );
        assert_eq!(shorten_step(step, 16), "checking… `Rest…");
    }

    #[test]
    fn the_estimate_is_shortened_before_the_counts_or_the_name() {
        let labels = &labels_of_restore("Restored", 3_000, 1)[6];
        assert_eq!(labels.step, "writing objects of `Restored`");
        assert_eq!(labels.progress.trim_end(), "20%  600/3,000  step: 8s left");
    }
}
