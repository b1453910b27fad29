//! The plot of objects per second and memory over time, as SVG.
//!
//! The runs of a job follow each other on the time axis. The time between them is cut out, because it may be days.

use std::ops::Range;

use jiff::Timestamp;
use maud::{Markup, html};

use crate::cli::listeners::to_ing_form;
use crate::cli::numbers;
use crate::cli::render::clean;
use crate::count::counted;
use crate::journal::history::{AttemptRecord, History, Sample};

/// The width of the picture in its own units; the browser scales it.
const WIDTH: f64 = 960.0;
const LEFT_MARGIN: f64 = 76.0;
const RIGHT_MARGIN: f64 = 8.0;
/// The room between two runs.
const GAP_BETWEEN_RUNS: f64 = 10.0;
/// The least width of a run.
const MIN_RUN_WIDTH: f64 = 3.0;
/// The width of one bin, which shows one value of the plot.
const BIN_WIDTH: f64 = 4.0;
/// The width that the label with a time of day needs below the time axis.
const TIME_LABEL_WIDTH: f64 = 66.0;
/// The width of one letter in the label of a stage.
const LETTER_WIDTH: f64 = 6.4;

/// The top and the height of the panel with the objects per second.
const RATE_PANEL_TOP_AND_HEIGHT: (f64, f64) = (12.0, 170.0);
const MEMORY_PANEL_TOP_AND_HEIGHT: (f64, f64) = (202.0, 64.0);
const STAGES_PANEL_TOP_AND_HEIGHT: (f64, f64) = (278.0, 20.0);
const TIME_LABELS_Y: f64 = 316.0;
const HEIGHT: f64 = 324.0;

/// The possible intervals between two marks of the time axis, in milliseconds.
const TICK_STEPS_MILLIS: [i64; 15] = [
    1_000, 2_000, 5_000, 10_000, 30_000, 60_000, 120_000, 300_000, 600_000, 1_800_000, 3_600_000,
    7_200_000, 21_600_000, 43_200_000, 86_400_000,
];

/// An attempt of a job with its position and width on the time axis.
struct AttemptSpan<'a> {
    run: &'a AttemptRecord,
    left: f64,
    width: f64,
}

impl AttemptSpan<'_> {
    /// The x coordinate of a time within this run.
    fn x(&self, millis: i64) -> f64 {
        let share = (millis - self.run.started) as f64 / self.run.duration_millis() as f64;
        self.left + self.width * share.clamp(0.0, 1.0)
    }

    /// The number of bins that fit into the width of this run.
    fn bin_count(&self) -> usize {
        (self.width / BIN_WIDTH).max(1.0) as usize
    }

    /// The start and the end of a bin, in milliseconds since the start of the run.
    fn bin_time_range(&self, at: usize) -> Range<f64> {
        let length = self.run.duration_millis() as f64 / self.bin_count() as f64;
        length * at as f64..length * (at + 1) as f64
    }

    /// Objects per second, one value for each bin.
    fn rates(&self) -> Vec<f64> {
        let rate = |bin: Range<f64>| {
            let objects = interpolate_objects_at(self.run, bin.end)
                - interpolate_objects_at(self.run, bin.start);
            objects * 1000.0 / (bin.end - bin.start)
        };
        (0..self.bin_count())
            .map(|at| rate(self.bin_time_range(at)))
            .collect()
    }

    /// The highest memory in each bin. Between two samples it is that of the earlier one.
    fn peak_memory_per_bin(&self) -> Vec<f64> {
        let mut last = 0.0;
        let mut samples = self.run.samples.iter().peekable();
        let mut highest = |end: f64| {
            let mut highest: f64 = last;
            while let Some(Sample(_, _, memory)) = samples.next_if(|sample| sample.0 as f64 <= end)
            {
                last = memory.unwrap_or(0) as f64;
                highest = highest.max(last);
            }
            highest
        };
        (0..self.bin_count())
            .map(|at| highest(self.bin_time_range(at).end))
            .collect()
    }
}

/// The number of finished objects at a time, on a straight line between two samples.
fn interpolate_objects_at(run: &AttemptRecord, millis: f64) -> f64 {
    let next = run
        .samples
        .partition_point(|sample| (sample.0 as f64) < millis);
    let value = |sample: &Sample| (sample.0 as f64, sample.1 as f64);
    let before = next.checked_sub(1).and_then(|at| run.samples.get(at));
    match (before.map(value), run.samples.get(next).map(value)) {
        (Some((from, start)), Some((to, end))) => {
            start + (end - start) * (millis - from) / (to - from).max(1.0)
        }
        (Some((_, objects)), None) | (None, Some((_, objects))) => objects,
        (None, None) => 0.0,
    }
}

fn lay_out_attempt_spans(runs: &[AttemptRecord]) -> Vec<AttemptSpan<'_>> {
    let gaps = GAP_BETWEEN_RUNS * runs.len().saturating_sub(1) as f64;
    let room = (WIDTH - LEFT_MARGIN - RIGHT_MARGIN - gaps).max(MIN_RUN_WIDTH * runs.len() as f64);
    let total: f64 = runs.iter().map(|run| run.duration_millis() as f64).sum();
    let widths = runs
        .iter()
        .map(|run| (room * run.duration_millis() as f64 / total).max(MIN_RUN_WIDTH));
    let widths: Vec<f64> = widths.collect();
    // Short runs got more than their share.
    let scale = room / widths.iter().sum::<f64>();
    let mut left = LEFT_MARGIN;
    let mut place = |(run, width): (_, f64)| {
        let span = AttemptSpan {
            run,
            left,
            width: width * scale,
        };
        left += span.width + GAP_BETWEEN_RUNS;
        span
    };
    runs.iter().zip(widths).map(&mut place).collect()
}

/// Rounds up to one significant digit, and to at least 1.
fn round_up_to_leading_digit(value: f64) -> f64 {
    let ten = 10f64.powf(value.max(1.0).log10().floor());
    (value.max(1.0) / ten).ceil() * ten
}

/// The SVG path of the area below a step chart, with one step for each value.
fn step_area_path(span: &AttemptSpan<'_>, values: &[f64], top: f64, y: f64, height: f64) -> String {
    let width = span.width / values.len().max(1) as f64;
    let bottom = y + height;
    let mut path = format!("M{:.1} {bottom:.1}", span.left);
    for (at, value) in values.iter().enumerate() {
        let level = bottom - height * (value / top).clamp(0.0, 1.0);
        path.push_str(&format!(
            "V{level:.1}H{:.1}",
            span.left + width * (at + 1) as f64
        ));
    }
    path + &format!("V{bottom:.1}Z")
}

/// One chart of the plot, such as speed or memory: its position, its values for each attempt, and the format of its
/// labels.
struct Panel {
    class: &'static str,
    place: (f64, f64),
    values: Vec<Vec<f64>>,
    show: fn(f64) -> String,
}

impl Panel {
    fn render(&self, spans: &[AttemptSpan<'_>]) -> Markup {
        let highest = self.values.iter().flatten().copied().fold(0.0, f64::max);
        let top = round_up_to_leading_digit(highest);
        let (y, height) = self.place;
        html! {
            @for (share, value) in [(0.0, top), (0.5, top / 2.0), (1.0, 0.0)] {
                @let line = y + height * share;
                line.grid x1=(LEFT_MARGIN) x2=(WIDTH - RIGHT_MARGIN) y1=(line) y2=(line) {}
                text.axis x=(LEFT_MARGIN - 8.0) y=(line + 4.0) text-anchor="end" {
                    @if value > 0.0 { ((self.show)(value)) } @else { "0" }
                }
            }
            @for (span, values) in spans.iter().zip(&self.values) {
                path class=(self.class) d=(step_area_path(span, values, top, y, height)) {}
            }

        }
    }
}

/// Renders the plot of a job's speed, memory and stages over time, with its legend.
pub fn timeline(history: &History) -> Markup {
    if history.runs.is_empty() {
        return html! {
            section { h2 { "Timeline" } p.more { "The attempt was not recorded." } }
        };
    }

    let spans = lay_out_attempt_spans(&history.runs);
    let rates = Panel {
        class: "rate",
        place: RATE_PANEL_TOP_AND_HEIGHT,
        values: spans.iter().map(AttemptSpan::rates).collect(),
        show: numbers::rate,
    };
    let memory = Panel {
        class: "memory",
        place: MEMORY_PANEL_TOP_AND_HEIGHT,
        values: spans.iter().map(AttemptSpan::peak_memory_per_bin).collect(),
        show: |bytes| numbers::bytes(bytes as u64),
    };
    let highest = rates.values.iter().flatten().copied().fold(0.0, f64::max);
    let has_outages = history.runs.iter().any(|run| !run.outages.is_empty());

    html! {
        section {
            h2 { "Timeline" }
            figure {
                div.wide {
                    svg viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } role="img"
                        aria-label={ "Objects per second and memory over time; at most " (numbers::rate(highest)) } {
                        @for span in &spans { (render_outages(span)) (render_stage_strip(span)) }
                        (rates.render(&spans))
                        (memory.render(&spans))
                        (render_time_axis(&spans))
                    }
                }
                figcaption {
                    span.key.rate {} "objects per second "
                    span.key.memory {} "memory "
                    @if has_outages { span.key.outage {} "requests failed and were retried " }
                    @if spans.len() > 1 { p { "The time between two attempts is cut out." } }
                }
            }
        }
    }
}

fn render_outages(span: &AttemptSpan<'_>) -> Markup {
    let bottom = MEMORY_PANEL_TOP_AND_HEIGHT.0 + MEMORY_PANEL_TOP_AND_HEIGHT.1;
    html! {
        @for outage in &span.run.outages {
            @let (from, to) = (span.x(outage.from), span.x(outage.to));
            rect.outage x=(round_to_tenths(from)) y=(RATE_PANEL_TOP_AND_HEIGHT.0) width=(round_to_tenths((to - from).max(1.5))) height=(bottom - RATE_PANEL_TOP_AND_HEIGHT.0) {
                title { (clean(&outage.doing)) ": " (clean(&outage.describe_cause())) " (" (counted(outage.retries, "retry attempt")) ")" }
            }
        }
    }
}

/// Renders the stages of an attempt as a strip below the plot.
fn render_stage_strip(span: &AttemptSpan<'_>) -> Markup {
    let stages = &span.run.stages;
    let ends = stages.iter().skip(1).map(|(at, _)| *at);
    let ends = ends.chain([span.run.last]);
    let (y, height) = STAGES_PANEL_TOP_AND_HEIGHT;
    html! {
        @for ((at, doing), end) in stages.iter().zip(ends) {
            @let doing = &to_ing_form(&clean(doing));
            @let (from, to) = (span.x(*at), span.x(end));
            @let width = (to - from - 1.0).max(0.5);
            rect.stage x=(round_to_tenths(from)) y=(y) width=(round_to_tenths(width)) height=(height) { title { (doing) } }
            @if doing.chars().count() as f64 * LETTER_WIDTH + 8.0 < width {
                text.stage x=(round_to_tenths(from + 5.0)) y=(y + 14.0) { (doing) }
            }
        }
    }
}

fn round_to_tenths(value: f64) -> f64 {
    (value * 10.0).round() / 10.0
}

/// The marks of the time axis: the start of each run, and round times, as far as there is room.
fn render_time_axis(spans: &[AttemptSpan<'_>]) -> Markup {
    let mut marks: Vec<(f64, String)> = Vec::new();
    let mut day = None;
    for span in spans {
        let run = span.run;
        let step = tick_interval_millis(span);
        let first = run.started - run.started.rem_euclid(step) + step;
        let round = (0..).map(|count| first + count * step);
        let round = round.take_while(|at| *at < run.last);
        for at in [run.started].into_iter().chain(round) {
            let x = span.x(at);
            let has_room = marks
                .last()
                .is_none_or(|(last, _)| x - last >= TIME_LABEL_WIDTH);
            let Ok(time) = Timestamp::from_millisecond(at) else {
                continue;
            };
            if !has_room || x + TIME_LABEL_WIDTH > WIDTH {
                continue;
            }
            let date = time.strftime("%-d %b").to_string();
            let is_new_day = day.replace(date.clone()).is_some_and(|day| day != date);
            let text = if is_new_day {
                date
            } else {
                time.strftime("%H:%M:%S").to_string()
            };
            marks.push((x, text));
        }
    }
    let bottom = STAGES_PANEL_TOP_AND_HEIGHT.0 + STAGES_PANEL_TOP_AND_HEIGHT.1;
    html! {
        @for (x, text) in marks {
            line.tick x1=(round_to_tenths(x)) x2=(round_to_tenths(x)) y1=(bottom) y2=(bottom + 6.0) {}
            text.axis x=(round_to_tenths(x + 3.0)) y=(TIME_LABELS_Y) { (text) }
        }
    }
}

/// The time between two marks of the time axis in milliseconds, chosen so that their labels have room.
fn tick_interval_millis(span: &AttemptSpan<'_>) -> i64 {
    let least = span.run.duration_millis() as f64 * (TIME_LABEL_WIDTH + 10.0) / span.width;
    let step = TICK_STEPS_MILLIS
        .into_iter()
        .find(|step| *step as f64 >= least);
    step.unwrap_or_else(|| least.ceil() as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(started: i64, seconds: i64, per_second: u64) -> AttemptRecord {
        let mut run = AttemptRecord::starting_at(started);
        for second in 0..=seconds {
            run.raise_done_count_to(second as u64 * per_second);
            run.add_sample_if_due(started + second * 1_000, true, || Some(50_000_000));
        }
        run
    }

    #[test]
    fn the_rate_is_that_of_the_commits_and_zero_while_nothing_happens() {
        let mut one = run(0, 100, 500);
        // A minute without progress, then the objects of ten seconds.
        one.add_sample_if_due(160_000, true, || None);
        one.raise_done_count_to(55_000);
        one.add_sample_if_due(170_000, true, || None);
        let runs = [one];
        let spans = lay_out_attempt_spans(&runs);
        let rates = spans[0].rates();
        let at = |second: usize| rates[second * rates.len() / 170];
        for (second, expected) in [(1, 500.0), (99, 500.0), (130, 0.0), (165, 500.0)] {
            assert!(
                (at(second) - expected).abs() < 1.0,
                "{second}: {}",
                at(second)
            );
        }
    }

    #[test]
    fn runs_share_the_width_by_their_length_and_all_are_visible() {
        let mut runs = vec![run(0, 1_000, 1), run(10_000_000_000, 1_000, 1)];
        runs.extend((0..98).map(|at| run(20_000_000_000 + at, 0, 0)));
        let spans = lay_out_attempt_spans(&runs);
        assert!(spans.iter().all(|span| span.width > 0.5));
        assert!((spans[0].width - spans[1].width).abs() < 0.1);
        assert!(spans[0].width > 10.0 * spans[2].width || spans[0].width > 1.0);
    }

    #[test]
    fn the_scale_ends_at_a_round_number() {
        for (value, expected) in [
            (0.0, 1.0),
            (1.0, 1.0),
            (3.1, 4.0),
            (51_204.0, 60_000.0),
            (20.0, 20.0),
            (96.0, 100.0),
        ] {
            assert_eq!(round_up_to_leading_digit(value), expected, "{value}");
        }
    }
}
