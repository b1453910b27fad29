//! The tables of the page. Long ones show their most important rows and say how many more there are.

use std::cmp::Reverse;

use jiff::Timestamp;
use maud::{Markup, html};
use serde_json::Value;

use crate::cli::exit::ExitCode;
use crate::cli::render::clean;
use crate::cli::report::account::{self, attempt_end_text, duration_text};
use crate::count::{counted, grouped};
use crate::journal::history::{AttemptRecord, History, Outage};

/// The maximum number of rows in a table of the HTML report.
const MAX_ROWS: usize = 50;
/// The maximum number of characters that the HTML report shows of a value, such as a list of tenants.
const MAX_VALUE_CHARS: usize = 500;

/// A table with a title and a row of column headings. The columns in `numbers` are right-aligned.
struct Table<'a> {
    title: &'a str,
    heading: &'a [&'a str],
    numbers: &'a [usize],
    rows: Vec<Vec<String>>,
    /// The sentence below, if rows are left out.
    more: Option<String>,
}

impl Table<'_> {
    fn render(&self) -> Markup {
        let class = |column: usize| self.numbers.contains(&column).then_some("number");
        html! {
            @if !self.rows.is_empty() {
                section {
                    h2 { (self.title) }
                    div.wide {
                        table {
                            thead { tr {
                                @for (column, name) in self.heading.iter().enumerate() {
                                    th scope="col" class=[class(column)] { (name) }
                                }
                            } }
                            tbody {
                                @for row in &self.rows {
                                    tr { @for (column, cell) in row.iter().enumerate() {
                                        td class=[class(column)] { (cell) }
                                    } }
                                }
                            }
                        }
                    }
                    @if let Some(more) = &self.more { p.more { (more) } }
                }
            }
        }
    }
}

/// Renders pairs of names and values as HTML.
pub fn fields(fields: &[(String, String)]) -> Markup {
    html! {
        dl.fields {
            @for (name, value) in fields { dt { (clean(name)) } dd { (truncated(value)) } }
        }
    }
}

fn truncated(text: &str) -> String {
    let text = clean(text);
    match text.char_indices().nth(MAX_VALUE_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// The text of a member of a JSON object, cleaned and truncated; empty if the member is missing or no string.
fn json_field_text(value: &Value, member: &str) -> String {
    value[member].as_str().map(truncated).unwrap_or_default()
}

fn json_field_number(value: &Value, member: &str) -> u64 {
    value[member].as_u64().unwrap_or_default()
}

fn formatted_json_field_number(value: &Value, member: &str) -> String {
    grouped(json_field_number(value, member))
}

/// A time of day with its date.
pub fn time(at: Timestamp) -> String {
    at.strftime("%Y-%m-%d %H:%M:%S").to_string()
}

fn format_time(millis: i64) -> String {
    Timestamp::from_millisecond(millis).map_or_else(|_| "-".to_owned(), time)
}

/// The table of a job's attempts, if it needed several.
pub fn render_attempts_table(history: &History) -> Markup {
    let runs = &history.runs;
    let earlier = history.dropped_runs + runs.len().saturating_sub(MAX_ROWS) as u64;
    let is_first_known = earlier > 0 || runs.first().is_none_or(|run| run.kept == 0);
    if runs.len() < 2 && is_first_known {
        return html! {};
    }
    let row = |run: &AttemptRecord| {
        vec![
            format_time(run.started),
            duration_text(run.duration_millis()),
            grouped(run.done.saturating_sub(run.kept)),
            attempt_end_text(run.ending.as_ref()),
        ]
    };
    let shown = runs.iter().skip(runs.len().saturating_sub(MAX_ROWS));
    let more = match (earlier, is_first_known) {
        (0, true) => None,
        (0, false) => Some("Earlier attempts were not recorded.".to_owned()),
        (earlier, _) => Some(format!(
            "{} are not listed.",
            counted(earlier, "earlier attempt")
        )),
    };
    Table {
        title: "Attempts",
        heading: &["started", "took", "objects", "ended"],
        numbers: &[1, 2],
        rows: shown.map(row).collect(),
        more,
    }
    .render()
}

/// Renders a table with the time that each stage has taken, over all attempts.
pub fn stages(history: &History) -> Markup {
    let rows = account::notable_stage_durations(history)
        .into_iter()
        .take(MAX_ROWS);
    Table {
        title: "Stages",
        heading: &["stage", "took"],
        numbers: &[1],
        rows: rows.map(Vec::from).collect(),
        more: None,
    }
    .render()
}

/// Renders the table of outages, the times in which requests failed, the longest first.
pub fn outages(history: &History) -> Markup {
    let mut all: Vec<&Outage> = history.outages().collect();
    all.sort_by_key(|outage| Reverse(outage.to - outage.from));
    let more = all.len().saturating_sub(MAX_ROWS);
    let row = |outage: &&Outage| {
        vec![
            format_time(outage.time_of_day()),
            duration_text(outage.to - outage.from),
            grouped(outage.retries),
            clean(&outage.doing),
            clean(&outage.describe_cause()),
        ]
    };
    Table {
        title: "Failed requests",
        heading: &["from", "for", "retries", "while", "cause"],
        numbers: &[1, 2],
        rows: all.iter().take(MAX_ROWS).map(row).collect(),
        more: (more > 0).then(|| format!("{} shorter ones are not listed.", grouped(more as u64))),
    }
    .render()
}

/// Renders the table of the collections of a restore that has several.
pub fn collections(collections: &Value) -> Markup {
    let mut all = Vec::from_iter(collections.as_array().into_iter().flatten());
    all.sort_by_key(|one| {
        Reverse((
            json_field_number(one, "exit_code"),
            json_field_number(one, "rejected"),
        ))
    });
    let more = all.len().saturating_sub(MAX_ROWS);
    let row = |one: &&Value| {
        let code = ExitCode(u8::try_from(json_field_number(one, "exit_code")).unwrap_or(1));
        vec![
            json_field_text(one, "collection"),
            formatted_json_field_number(one, "accepted"),
            formatted_json_field_number(one, "rejected"),
            code.meaning().to_owned(),
            json_field_text(one, "archive"),
        ]
    };
    Table {
        title: "Collections",
        heading: &["collection", "objects", "rejected", "result", "archive"],
        numbers: &[1, 2],
        rows: all.iter().take(MAX_ROWS).map(row).collect(),
        more: (more > 0).then(|| format!("{} more are in report.json.", grouped(more as u64))),
    }
    .render()
}

/// Renders the table of tenants: those with rejected objects first, then the largest.
pub fn tenants(tenants: &Value) -> Markup {
    let mut all = Vec::from_iter(tenants.as_array().into_iter().flatten());
    all.sort_by_key(|one| {
        Reverse((
            json_field_number(one, "rejected"),
            json_field_number(one, "objects"),
        ))
    });
    let (shown, others) = all.split_at(all.len().min(MAX_ROWS));
    let row = |one: &&Value| {
        vec![
            json_field_text(one, "tenant"),
            json_field_text(one, "status").to_lowercase(),
            formatted_json_field_number(one, "objects"),
            formatted_json_field_number(one, "rejected"),
            json_field_text(one, "digest").chars().take(16).collect(),
        ]
    };
    let counts = others.iter().map(|one| json_field_number(one, "objects"));
    let objects = counts.fold(0, u64::saturating_add);
    Table {
        title: "Tenants",
        heading: &[
            "tenant",
            "status",
            "objects",
            "rejected",
            "digest begins with",
        ],
        numbers: &[2, 3],
        rows: shown.iter().map(row).collect(),
        more: (!others.is_empty()).then(|| {
            let others = counted(others.len() as u64, "more tenant");
            let objects = counted(objects, "object");
            format!("{others} with {objects} are in report.json.")
        }),
    }
    .render()
}

/// The rejected objects by reason, each with an example.
pub fn rejects(rejects: &Value) -> Markup {
    let groups = rejects["by_reason"].as_array().into_iter().flatten();
    let row = |group: &Value| {
        vec![
            formatted_json_field_number(group, "count"),
            json_field_text(group, "reason"),
            json_field_text(group, "such_as"),
            json_field_text(group, "hint"),
        ]
    };
    Table {
        title: "Rejected objects",
        heading: &["objects", "reason", "for example", "hint"],
        numbers: &[0],
        rows: groups.take(MAX_ROWS).map(row).collect(),
        more: Some("rejects.jsonl has all of them.".to_owned()),
    }
    .render()
}

/// The checksums that tell whether the archive and the collection are still the same, and the result of `--verify`.
pub fn render_checksums_and_verification(report: &Value) -> Markup {
    let archive = &report["archive"];
    let live = &report["verification"];
    let mut fields: Vec<(String, String)> = Vec::new();
    let mut add = |name: &str, value: String| {
        if !value.is_empty() {
            fields.push((name.to_owned(), value));
        }
    };

    add(
        "digest of the objects in the archive",
        json_field_text(archive, "digest"),
    );
    add("checksum of the archive", json_field_text(archive, "seal"));
    if live.is_object() {
        add(
            "digest of the objects in the collection",
            json_field_text(live, "digest"),
        );
        add(
            "objects in the collection",
            formatted_json_field_number(live, "objects"),
        );
        add(
            "differences",
            formatted_json_field_number(live, "differences"),
        );
        add(
            "not compared",
            formatted_json_field_number(live, "unreadable"),
        );
    }

    html! {
        @if !fields.is_empty() {
            section {
                h2 { "Checks" }
                (self::fields(&fields))
                @if !live.is_object() {
                    p.more { "The archive was not compared with the collection; --verify does that." }
                }
            }
        }
    }
}
