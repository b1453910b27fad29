//! The HTML report of a job: what was asked, how it ended, and what happened meanwhile.

use std::path::Path;

use jiff::Timestamp;
use maud::{DOCTYPE, Markup, PreEscaped, html};
use serde_json::Value;

use crate::cli::exit::ExitCode;
use crate::cli::numbers;
use crate::cli::render::{clean, size_text_if_backup};
use crate::cli::report::{account, plot, tables};
use crate::commands;
use crate::count::grouped;
use crate::error::{Error, Kind, Result};
use crate::journal::history::History;
use crate::journal::{State, StateDir};
use crate::printed;
use crate::recorded::{ExactKind, RecordedJob};

/// The policy that forbids scripts and other files: whatever a name in the page may contain, a browser loads and runs
/// nothing.
const CONTENT_SECURITY_POLICY: &str = concat!("default-src 'none';", "style-src 'unsafe-inline'");

const STYLE: &str = include_str!("page.css");

/// The data from which the HTML report of a job is rendered.
pub struct ReportData<'a> {
    /// The job.
    pub state: &'a State,
    /// `report.json`; null if the job is not finished.
    pub report: &'a Value,
    /// The attempts of the job.
    pub history: &'a History,
    /// The folder of the job.
    pub folder: &'a Path,
    /// When the page is written.
    pub now: Timestamp,
}

/// Writes the page into the folder of the job and beside the archive of a backup, and returns the path to show. `hint`
/// says how an unfinished job continues.
pub fn write_html_report(jobs: &StateDir, state: &State, hint: Option<&str>) -> Result<String> {
    const REPORT_FILE_NAME: &str = "report.html";
    let mut history = jobs.read_history(&state.job);
    if let Some(ending) = history.runs.last_mut().and_then(|it| it.ending.as_mut()) {
        ending.hint = hint.map(str::to_owned);
    }
    let report: Value = match jobs.read_about(&state.job, "report.json")? {
        Some(text) => serde_json::from_slice(&text).map_err(|cause| {
            Error::new(Kind::Failed, "cannot read the report of the job").with_cause(cause)
        })?,
        None => Value::Null,
    };
    let page = render(&ReportData {
        state,
        report: &report,
        history: &history,
        folder: &jobs.folder(&state.job),
        now: Timestamp::now(),
    });
    let path = jobs.write_about(&state.job, REPORT_FILE_NAME, page.as_bytes())?;
    let beside = commands::put_beside_archive(state, REPORT_FILE_NAME, page.as_bytes())?;
    Ok(beside.unwrap_or(path).display().to_string())
}

/// Renders the whole HTML report of a job.
pub fn render(facts: &ReportData<'_>) -> String {
    let state = facts.state;
    let history = facts.history;
    let kind = RecordedJob::of(state).kind().noun();
    let title = format!("{} of {}", capitalised(kind), job_subject_name(state));

    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content=(CONTENT_SECURITY_POLICY);
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { (title) }
                style { (PreEscaped(STYLE)) }
            }
            body {
                header {
                    h1 { (capitalised(kind)) " of " span.name { (job_subject_name(state)) } }
                    (render_verdict(facts))
                }
                main {
                    (render_key_statistics(facts))
                    (notes("Notes", facts.report["notes"].as_array()))
                    (render_settings_and_plan(state, history))
                    (plot::timeline(history))
                    (tables::render_attempts_table(history))
                    (tables::outages(history))
                    (tables::stages(history))
                    (tables::collections(&facts.report["collections"]))
                    (tables::tenants(&facts.report["tenants"]))
                    (tables::rejects(&facts.report["rejects"]))
                    (tables::render_checksums_and_verification(facts.report))
                    (render_not_restored_section(facts.report))
                    (warnings(history))
                }
                footer {
                    p {
                        "Job " code { (state.job.as_str()) }
                        ", written by elysiactl " (env!("CARGO_PKG_VERSION"))
                        " at " (tables::time(facts.now)) ". All times are in UTC."
                    }
                    p { "All details: " code { (clean(&facts.folder.display().to_string())) } }
                }
            }
        }
    };
    page.into_string()
}

/// The name of what the job is about.
fn job_subject_name(state: &State) -> String {
    clean(state.collection())
}

fn capitalised(word: &str) -> String {
    let mut letters = word.chars();
    let first = letters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(letters).collect()
}

/// How the job ended, in words and with a sign, because colours alone are not seen by everybody.
fn render_verdict(facts: &ReportData<'_>) -> Markup {
    let state = facts.state;
    let last = facts
        .history
        .runs
        .last()
        .and_then(|run| run.ending.as_ref());
    let code = if state.is_done {
        facts.report["exit_code"]
            .as_u64()
            .or(state.exit_code.map(u64::from))
    } else {
        last.map(|ending| u64::from(ending.exit_code))
    };
    let code = code.map(|code| ExitCode(u8::try_from(code).unwrap_or(1)));
    let (class, sign) = match code {
        Some(ExitCode::DONE) => ("good", "✓"),
        Some(code) if code == ExitCode::INCOMPLETE || code.can_be_resumed() => ("doubtful", "!"),
        _ => ("bad", "✗"),
    };
    let meaning = match code {
        Some(code) => format!("{} (exit code {code})", code.meaning()),
        None => "not finished".to_owned(),
    };
    let error = last.and_then(|ending| ending.error.as_deref());
    let hint = last.and_then(|ending| ending.hint.clone());
    let resume = || format!("to continue, run `{}`", printed::jobs_resume(&state.job));
    html! {
        p.verdict.(class) { span.sign aria-hidden="true" { (sign) } " " (meaning) }
        @if facts.history.final_verify_verdict().is_some() { p { "Verification: " (account::verification_result_text(facts.history)) } }
        @if !state.is_done {
            @if let Some(error) = error { p { (clean(error)) } }
            p { (capitalised(&clean(&hint.unwrap_or_else(resume)))) }
        }
    }
}

fn render_key_statistics(facts: &ReportData<'_>) -> Markup {
    let state = facts.state;
    let history = facts.history;
    let tally = &state.tally;
    let objects = match state.total {
        Some(total) if !state.is_done => {
            format!("{} of {}", grouped(tally.accepted), grouped(total))
        }
        _ => grouped(tally.accepted + history.unchanged),
    };
    let memory = facts.report["peak_memory_bytes"].as_u64();
    let mut figures = vec![
        ("objects", objects),
        ("rejected", grouped(tally.rejected)),
        (
            "running time",
            account::duration_text(history.running_time_millis()),
        ),
        ("attempts", grouped(history.attempt_count())),
        ("retries", grouped(history.retry_count())),
        ("repeated batches", grouped(state.repeats)),
    ];
    let size = size_text_if_backup(state.spec.identity.kind, tally.bytes);
    figures.extend(size.map(|size| ("data", size)));
    figures.extend(memory.map(|memory| ("highest memory", numbers::bytes(memory))));
    html! {
        dl.figures {
            @for (name, value) in figures { div { dt { (name) } dd { (value) } } }
        }
    }
}

fn notes(title: &str, notes: Option<&Vec<Value>>) -> Markup {
    let notes = notes.into_iter().flatten().filter_map(Value::as_str);
    render_list_section(title, notes.map(clean).collect())
}

/// The maximum number of sentences in a list of the report. A group of collections may have many.
const MAX_LIST_ITEMS: usize = 50;

fn render_list_section(title: &str, sentences: Vec<String>) -> Markup {
    let more = sentences.len().saturating_sub(MAX_LIST_ITEMS);
    html! {
        @if !sentences.is_empty() {
            section {
                h2 { (title) }
                ul {
                    @for sentence in sentences.iter().take(MAX_LIST_ITEMS) { li { (sentence) } }
                    @if more > 0 { li { "and " (grouped(more as u64)) " more in report.json" } }
                }
            }
        }
    }
}

/// Renders the report's section "What cannot be restored". It skips the entries that `report.json` also lists as notes,
/// because the page shows those already.
fn render_not_restored_section(report: &Value) -> Markup {
    let notes = report["notes"].as_array();
    let is_new = |text: &&Value| !notes.is_some_and(|notes| notes.contains(text));
    let texts = report["not_restored"].as_array().into_iter().flatten();
    let texts = texts.filter(is_new).filter_map(Value::as_str);
    render_list_section("What cannot be restored", texts.map(clean).collect())
}

fn warnings(history: &History) -> Markup {
    let warnings = history.warnings.iter().map(|text| clean(text));
    render_list_section("Warnings", warnings.collect())
}

/// The settings of the job, which every run of it shares, and the last printed plan.
fn render_settings_and_plan(state: &State, history: &History) -> Markup {
    let identity = &state.spec.identity;
    let is_about_objects = ExactKind::of(identity).writes_objects();
    let is_asked = |name: &str| match name {
        "job" => false,
        "merge" | "on conflict" => is_about_objects,
        _ => true,
    };
    let mut fields: Vec<(String, String)> = identity
        .fields()
        .into_iter()
        .filter(|(name, value)| is_asked(name) && !value.is_empty())
        .map(|(name, value)| (name.to_owned(), value))
        .collect();
    let server = state
        .address
        .iter()
        .map(|url| ("server".to_owned(), url.clone()));
    fields.extend(server);
    html! {
        section {
            h2 { "What was asked" }
            (tables::fields(&fields))
            @for plan in &history.plans {
                details {
                    summary { "Plan: " (clean(&plan.title)) }
                    (tables::fields(&plan.fields))
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::job::{Identity, JobId, JobKind, Spec, Tuning};
    use crate::journal::StoreKind;
    use crate::journal::history::{AttemptEnd, AttemptRecord, ShownPlan};

    const HOSTILE: &str = "\"'><script>alert(1)</script><img src=x onerror=alert(1)>\u{202e}\n&lt;";

    fn state() -> State {
        let mut identity = Identity::of(JobKind::Restore, HOSTILE, HOSTILE);
        identity.tenants = vec![HOSTILE.to_owned(); 3];
        identity.add_setting(HOSTILE, HOSTILE);
        let spec = Spec {
            identity,
            tuning: Tuning::default(),
        };
        let mut state = State::new(JobId::parse("7f3c9a1b").unwrap(), spec, StoreKind::File);
        state.address = Some(HOSTILE.to_owned());
        state
    }

    fn history() -> History {
        let mut run = AttemptRecord::starting_at(0);
        run.record_stage_start(10, HOSTILE);
        run.record_retry(20, 1_000, HOSTILE, HOSTILE);
        run.add_sample_if_due(60_000, true, || None);
        run.ending = Some(AttemptEnd {
            exit_code: 5,
            error: Some(HOSTILE.to_owned()),
            hint: Some(HOSTILE.to_owned()),
        });
        let mut history = History::default();
        history.add_warning(HOSTILE);
        let fields = [(HOSTILE.to_owned(), HOSTILE.to_owned())];
        ShownPlan::append_unless_full(&mut history.plans, HOSTILE, &fields);
        history.with_attempt_added(&run).with_attempt_added(&run)
    }

    fn page(state: &State, report: &Value, history: &History) -> String {
        render(&ReportData {
            state,
            report,
            history,
            folder: Path::new(HOSTILE),
            now: Timestamp::UNIX_EPOCH,
        })
    }

    #[test]
    fn texts_of_others_cannot_add_a_tag_to_the_page() {
        let row = json!({"collection": HOSTILE, "archive": HOSTILE, "tenant": HOSTILE, "status": HOSTILE,
                         "digest": HOSTILE, "reason": HOSTILE, "such_as": HOSTILE, "hint": HOSTILE, "count": 1});
        let report = json!({
            "notes": [HOSTILE], "collections": [row], "tenants": [row], "rejects": {"by_reason": [row]},
            "not_restored": [format!("x{HOSTILE}")], "archive": {"digest": HOSTILE, "seal": HOSTILE},
            "verification": {"digest": HOSTILE},
        });
        let page = page(&state(), &report, &history());
        let tags = page.split('<').skip(1).map(|rest| {
            let name = rest.trim_start_matches(['/', '!']);
            name.split(|letter: char| !letter.is_ascii_alphanumeric())
                .next()
                .unwrap()
        });
        let tags: std::collections::BTreeSet<&str> = tags.collect();
        assert!(tags.contains("table") && tags.contains("svg"), "{tags:?}");
        for tag in ["script", "img", "link", "iframe", "a"] {
            assert!(!tags.contains(tag), "{tag}");
        }
        assert!(!page.contains("'><") && !page.contains('\u{202e}'));
        // Each place of the page shows it.
        let shown = page
            .matches("&lt;script&gt;alert(1)&lt;/script&gt;")
            .count();
        assert!(shown > 30, "{shown}");
    }

    #[test]
    fn a_page_about_ten_thousand_tenants_is_small() {
        let tenant = |number: u64| json!({"tenant": format!("t{number}"), "objects": number, "rejected": u64::from(number == 7)});
        let tenants: Vec<Value> = (0..10_000).map(tenant).collect();
        let page = page(&state(), &json!({"tenants": tenants}), &History::default());
        assert!(page.len() < 30_000, "{}", page.len());
        let place = |text: &str| page.find(text).unwrap();
        assert!(place("<td>t7</td>") < place("<td>t9999</td>"));
        assert!(
            page.contains("9,950 more tenants with 49,"),
            "the others are counted"
        );
    }

    #[test]
    fn counts_whose_sum_overflows_are_shown() {
        let report = json!({"tenants": vec![json!({"objects": u64::MAX}); 52]});
        let page = page(&state(), &report, &History::default());
        assert!(page.contains("2 more tenants with 18,446,"));
    }

    #[test]
    fn a_job_without_an_end_is_never_shown_as_done() {
        let mut state = state();
        let shown = |state: &State, report: Value| {
            let page = page(state, &report, &History::default());
            page.split("class=\"verdict ").nth(1).unwrap()[..8].to_owned()
        };
        assert_eq!(&shown(&state, Value::Null)[..3], "bad");
        state.is_done = true;
        assert_eq!(&shown(&state, Value::Null)[..3], "bad");
        state.exit_code = Some(0);
        assert_eq!(&shown(&state, Value::Null)[..4], "good");
        assert_eq!(&shown(&state, json!({"exit_code": 13}))[..3], "bad");
        assert_eq!(shown(&state, json!({"exit_code": 3})), "doubtful");
    }

    fn files() -> [Vec<u8>; 2] {
        let tenants = vec![json!({"objects": 1}); 53];
        let report = json!({"notes": ["a"], "collections": [{"exit_code": 3}], "tenants": tenants, "peak_memory_bytes": 1});
        [
            history().to_json().unwrap(),
            report.to_string().into_bytes(),
        ]
    }

    /// Shows the input as `history.json` and as `report.json`.
    fn show(input: &[u8]) -> bool {
        let Ok(report) = serde_json::from_slice::<Value>(input) else {
            return false;
        };
        let history =
            History::parse(input).map(|it| it.with_attempt_added(&AttemptRecord::starting_at(0)));
        history
            .iter()
            .for_each(|it| drop(it.json_members_for_report(false)));
        !page(&state(), &report, &history.unwrap_or_default()).contains("<script")
    }

    crate::fuzz::fuzz!(histories_and_reports, files(), show);
}
