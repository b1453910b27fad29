//! `backups ls --runs`.

use std::path::PathBuf;

use serde_json::{Value, json};

use crate::catalog::RunMember;
use crate::cli::numbers::format_to_minute;
use crate::cli::render::narrow_table::{NarrowTableLayout, uniform_columns};
use crate::cli::run::{CommandContext, CommandOutcome};
use crate::count::{grouped, some_of};
use crate::error::Result;
use crate::inventory::{self, ArchiveFate, ListedRun, Scope};
use crate::session::run_on_blocking_thread;

const HEADING: [&str; 8] = [
    "run",
    "started",
    "selection",
    "archives",
    "objects",
    "status",
    "cluster",
    "lacks",
];

pub(super) async fn list(
    run: &CommandContext,
    from: PathBuf,
    scope: Scope,
) -> Result<CommandOutcome> {
    let session = run.read_only_session()?;
    let all = run_on_blocking_thread(move || inventory::list_runs(&session, &from, &scope)).await?;
    if run.line.output.json {
        for listed in &all {
            run.screen
                .data_of("backup_run", String::new, run_as_json(listed))?;
        }
    } else {
        let rows = Vec::from_iter(all.iter().map(run_row_cells));
        let optional = uniform_columns(&rows, &[6]);
        let table = NarrowTableLayout {
            numbers: &[3, 4],
            names: 2,
            optional: &optional,
            wanted_name: usize::MAX,
        };
        let width = run.screen.table_width().unwrap_or(usize::MAX);
        run.screen.table(&table.render(
            &run.screen.headings_with_time_zone(&HEADING),
            rows,
            width,
        ))?;
    }
    Ok(CommandOutcome::default())
}

fn run_row_cells(listed: &ListedRun) -> Vec<String> {
    let ListedRun { record, remains } = listed;
    let collections = || record.collections.iter().zip(remains);
    let good = collections().filter(|(_, remains)| remains.is_good());
    let objects: Vec<u64> = good
        .filter_map(|(it, _)| Some(it.archive.as_ref()?.objects))
        .collect();
    let lack = |(member, remains): (&RunMember, &ArchiveFate)| match (remains, member.exit_code) {
        (ArchiveFate::NotSaved, Some(code)) => format!("{} (exit code {code})", member.name),
        _ => format!("{} ({})", member.name, remains.name()),
    };
    let lacks = collections().filter(|(_, remains)| !remains.is_good() && record.end.is_some());
    let lacks: Vec<String> = lacks.map(lack).collect();
    let part = if record.is_partial { " (a part)" } else { "" };
    vec![
        record.id.clone(),
        format_to_minute(record.started),
        format!("{}{part}", record.selector),
        format!("{}/{}", objects.len(), remains.len()),
        grouped(objects.iter().copied().fold(0, u64::saturating_add)),
        listed.status().to_owned(),
        record.cluster.clone(),
        some_of(&lacks.iter().map(String::as_str).collect::<Vec<_>>()),
    ]
}

fn run_as_json(listed: &ListedRun) -> Value {
    let record = &listed.record;
    let collection = |(member, remains): (&RunMember, &ArchiveFate)| {
        let archive = member.archive.as_ref();
        json!({
            "collection": member.name,
            "status": remains.name(),
            "exit_code": member.exit_code,
            "file": archive.map(|it| &it.file),
            "checksum": archive.map(|it| &it.seal),
            "objects": archive.map(|it| it.objects),
        })
    };
    let collections = record.collections.iter().zip(&listed.remains);
    json!({
        "id": record.id,
        "started": record.started.to_string(),
        "ended": record.end.map(|it| it.time.to_string()),
        "exit_code": record.end.map(|it| it.exit_code),
        "cluster": record.cluster,
        "selection": record.selector.to_string(),
        "is_partial": record.is_partial,
        "status": listed.status(),
        "collections": collections.map(collection).collect::<Vec<_>>(),
    })
}
