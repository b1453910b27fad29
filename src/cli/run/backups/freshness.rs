//! `backups check`: prints the age of each collection's last complete archive, and fails if one is too old or missing.

use jiff::Timestamp;
use serde_json::Value;

use super::scope;
use crate::cli::flags::backups::{BackupsCheckArgs, destination};
use crate::cli::flags::values::expand_list;
use crate::cli::numbers;
use crate::cli::render::narrow_table::{NarrowTableLayout, uniform_columns};
use crate::cli::run::drill::RecentDrillRequirement;
use crate::cli::run::{CommandContext, CommandOutcome};
use crate::error::{Error, Kind, Result};
use crate::inventory::{self, CheckedScope, Freshness};
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::session::run_on_blocking_thread;

pub(super) async fn check(run: &CommandContext, args: &BackupsCheckArgs) -> Result<CommandOutcome> {
    let session = run.read_only_session()?;
    let from = destination(&args.scope.from)?;
    let now = Timestamp::now();
    let scope = scope(&args.scope);
    let age = args.max_age;
    let drills = RecentDrillRequirement::read(args.max_drill_age, &session, &from).await?;
    let exclude = expand_list(&args.exclude)?;
    let scope = CheckedScope {
        scope,
        own_server: run.from_profile.server.clone(),
        exclude,
    };
    let check = move || inventory::check_fresh(&session, &from, &scope, age, now);
    let found = run_on_blocking_thread(check).await?;

    let row = |it| {
        [
            freshness_json_values(it, now),
            drills.last_drill_json_values(it),
        ]
        .concat()
    };
    let rows = found.iter().map(row).collect();
    let heading = [
        "collection",
        "cluster",
        "archive",
        "started",
        "age_seconds",
        "is_fresh",
        "missed_by_run",
    ];
    if run.line.output.json {
        run.print_rows(
            "freshness",
            &[&heading, drills.column_headings()].concat(),
            rows,
        )?;
    } else {
        let rows = found
            .iter()
            .map(|it| [freshness_cells(it, now), drills.last_drill_cells(it)].concat());
        let heading = [
            "collection",
            "last complete archive",
            "age",
            "status",
            "cluster",
        ];
        let heading = [&heading, drills.column_headings()].concat();
        let rows = Vec::from_iter(rows);
        let optional = uniform_columns(&rows, &[4]);
        let table = NarrowTableLayout {
            numbers: &[],
            names: 1,
            optional: &optional,
            wanted_name: usize::MAX,
        };
        let width = run.screen.table_width().unwrap_or(usize::MAX);
        run.screen.table(&table.render(&heading, rows, width))?;
    }

    if let Some(archive) = found.iter().find_map(|it| it.last.as_ref()) {
        let verify = PrintedCommand::of(Verb::Verify, &archive.entry.id)
            .with([Flag::From(args.scope.from.clone())]);
        run.screen.note(&format!(
            "this check has read no objects; to read all of an archive, run `{verify}`"
        ));
    }

    let stale: Vec<&Freshness> = found.iter().filter(|it| !it.is_fresh).collect();
    let Some(first) = stale.first() else {
        if let Some(damage) = found.iter().find_map(|it| it.damage.clone()) {
            return Err(
                Error::new(Kind::Difference, damage).with_hint("back up again with --with-access")
            );
        }
        return drills
            .check(&found, now)
            .map(|()| CommandOutcome::default());
    };

    let name = &first.collection;
    let age = humantime::format_duration(args.max_age);
    let mut message = match &first.missed_by {
        Some(id) => {
            format!("run {id} was to save `{name}`, and has left no complete archive of it")
        }
        None => format!("`{name}` has no complete archive from the last {age}"),
    };
    if stale.len() > 1 {
        message = format!("{} collections fail the check: {message}", stale.len());
    }
    // Without its only collection, the check would fail for having none.
    let mut exclusion = String::new();
    if found.iter().any(|it| it.collection != *name) {
        let without = PrintedCommand::same().with([Flag::Exclude(name.clone())]);
        exclusion = format!("run `{without}`, or ");
    }
    let retire = inventory::retire_command(&destination(&args.scope.from)?, name, &first.cluster);
    Err(Error::new(Kind::Difference, message).with_hint(format!(
        "look at the last backup; if `{name}` was deleted on purpose, {exclusion}delete its archives with `{retire}`"
    )))
}

fn freshness_json_values(checked: &Freshness, now: Timestamp) -> Vec<Value> {
    let entry = checked.last.as_ref().map(|last| &last.entry);
    let age = entry.map(|entry| now.duration_since(entry.timestamp).as_secs());
    vec![
        checked.collection.clone().into(),
        checked.cluster.clone().into(),
        entry.map(|entry| entry.file.clone()).into(),
        entry.map(|entry| entry.timestamp.to_string()).into(),
        age.into(),
        checked.is_fresh.into(),
        checked.missed_by.clone().into(),
    ]
}

fn freshness_cells(checked: &Freshness, now: Timestamp) -> Vec<String> {
    let entry = checked.last.as_ref().map(|last| &last.entry);
    let dash = || "-".to_owned();
    let age = entry.map(|entry| now.duration_since(entry.timestamp));
    let status = match (checked.is_fresh, age) {
        (true, _) => "fresh",
        (false, None) => "missing",
        (false, Some(_)) if checked.missed_by.is_some() => "not saved",
        (false, Some(age)) if age.is_negative() => "in the future",
        (false, Some(_)) => "too old",
    };
    vec![
        checked.collection.clone(),
        entry.map_or_else(dash, |entry| entry.file.clone()),
        age.map_or_else(dash, |age| numbers::duration(age.unsigned_abs())),
        status.to_owned(),
        Some(checked.cluster.clone())
            .filter(|name| !name.is_empty())
            .unwrap_or_else(dash),
    ]
}
