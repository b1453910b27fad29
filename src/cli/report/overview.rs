//! The lines of `jobs show` for people: the result first, then the history, then the settings that differ from the
//! defaults. `--json` has every setting and every count.

use std::collections::HashSet;

use crate::cli::exit::ExitCode;
use crate::cli::numbers;
use crate::cli::render::size_text_if_backup;
use crate::cli::report::account;
use crate::commands;
use crate::count::{counted, counted_of, grouped};
use crate::event::Plan;
use crate::journal::history::History;
use crate::journal::{Listed, Obligation, State, StateDir};
use crate::printed;
use crate::recorded::{ExactKind, RecordedJob};

/// The maximum number of notes that `jobs show` prints. The report has all notes of a job.
const MAX_SHOWN_NOTES: usize = 10;

/// Rewrites the fields of `plan`, the description of a job, into the overview of `jobs show`: the result, unfinished
/// work, notes, history and settings.
pub fn build_job_overview(plan: &mut Plan, jobs: &StateDir, listed: &Listed) {
    let Ok(state) = &listed.state else {
        return;
    };

    let history = jobs.read_history(&listed.id);
    let described = std::mem::take(&mut plan.fields);
    let keep = |plan: &mut Plan, names: &[&str]| {
        let kept = described
            .iter()
            .filter(|(name, _)| names.contains(&name.as_str()));
        plan.fields.extend(kept.cloned());
    };

    let (progress, written) =
        commands::describe_progress_by_collection(jobs, state).unwrap_or_default();
    add_result(plan, listed, state, &history, written);
    add_unfinished_work(plan, jobs, state, &progress);
    add_notes(plan, jobs, state);

    if history.runs.is_empty() {
        keep(plan, &["started", "stopped"]);
    }
    account::add_history_fields(plan, &history, listed.is_running);

    let identity = &state.spec.identity;
    match ExactKind::of(identity) {
        ExactKind::Copy | ExactKind::Sync => keep(plan, &["source"]),
        ExactKind::Backup if state.archives.is_empty() => keep(plan, &["target"]),
        ExactKind::Restore | ExactKind::Drill | ExactKind::Repair if state.archives.is_empty() => {
            keep(plan, &["source"])
        }
        ExactKind::Backup
        | ExactKind::Restore
        | ExactKind::Drill
        | ExactKind::Repair
        | ExactKind::Clear
        | ExactKind::Deletion => {}
    }
    keep(
        plan,
        &[
            "archive",
            "server",
            "profile",
            "run",
            "run id",
            "shares",
            "keep last",
        ],
    );
    // The collections of one file each name it as their archive.
    plan.fields.dedup();

    add_settings(plan, state);
    keep(plan, &["folder"]);
}

fn add_result(plan: &mut Plan, listed: &Listed, state: &State, history: &History, written: u64) {
    let id = &state.job;
    let noun = RecordedJob::of(state).kind().noun();
    plan.words("job", format!("{id}, {noun} of `{}`", state.collection()));
    let status = commands::status(listed);
    let exit_code = if state.is_done { state.exit_code } else { None };
    match exit_code.map(ExitCode) {
        Some(ExitCode::DONE) => plan.words("status", format!("{status} (exit code 0)")),
        Some(code) => plan.words("status", format!("{} (exit code {code})", code.meaning())),
        None => plan.words("status", status),
    };
    let tally = &state.tally;
    let total = if state.is_done { None } else { state.total };
    let mut parts = vec![counted_of(
        tally.accepted.max(written) + history.unchanged,
        total,
        "object",
    )];
    parts.extend((tally.rejected > 0).then(|| format!("{} rejected", grouped(tally.rejected))));
    parts.extend(size_text_if_backup(state.spec.identity.kind, tally.bytes));
    parts.extend(
        (!history.runs.is_empty()).then(|| account::duration_text(history.running_time_millis())),
    );
    parts.extend(account::summary_line_remarks(
        history,
        Some(state.spec.identity.kind),
    ));
    plan.words(
        if state.is_done { "result" } else { "so far" },
        parts.join(", "),
    );
    if state.is_done {
        plan.words("verification", account::verification_result_text(history));
    } else if !listed.is_running {
        plan.words("to continue", format!("`{}`", printed::jobs_resume(&id)));
    }
}

/// Adds to a job's overview the progress of each collection, and the changes that the job has not finished. A
/// collection that the job has created is listed as such a change only if there is no `progress`, as without a readable
/// journal.
fn add_unfinished_work(plan: &mut Plan, jobs: &StateDir, state: &State, progress: &[String]) {
    for line in progress {
        plan.words("written", line);
    }
    let mut seen = HashSet::new();
    // `describe_job` has reported obligations that cannot be read.
    for change in jobs.obligations_of(&state.job).unwrap_or_default() {
        let is_creation = matches!(change, Obligation::CreatedCollection { .. });
        if (!is_creation || progress.is_empty()) && seen.insert(change.to_string()) {
            plan.words("unfinished change", change);
        }
    }
}

/// Adds the notes that the screen has shown below the result. A report that cannot be read has none.
fn add_notes(plan: &mut Plan, jobs: &StateDir, state: &State) {
    let notes = jobs.read_report_excerpt(&state.job).notes;
    for note in notes.iter().take(MAX_SHOWN_NOTES) {
        plan.words("note", note);
    }
    if notes.len() > MAX_SHOWN_NOTES {
        let more = counted((notes.len() - MAX_SHOWN_NOTES) as u64, "more note");
        plan.words("note", format!("report.json has {more}"));
    }
}

fn add_settings(plan: &mut Plan, state: &State) {
    let tuning = &state.spec.tuning;
    for (name, value) in RecordedJob::of(state).settings().unusual() {
        plan.words(name, value);
    }
    let limits = [
        ("batch size", tuning.batch_size.map(|it| grouped(it.into()))),
        ("workers", tuning.workers.map(|it| it.to_string())),
        ("rate", tuning.objects_per_second.map(numbers::rate)),
        (
            "rate",
            tuning
                .bytes_per_second
                .map(|it| numbers::bytes(it as u64) + "/s"),
        ),
    ];
    for (name, value) in limits {
        plan.fields.extend(value.map(|it| (name.to_owned(), it)));
    }
}
