//! `col …`.

use std::path::Path;

use serde_json::{Value, json};

use super::super::config::Purpose;
use super::ends::{copy, diff, verify};
use super::{
    CommandContext, CommandOutcome, backup, check, clear, meant_job, restore, restore_all,
    same_selection,
};
use crate::cli::exit::ExitCode;
use crate::cli::flags::collections::{ColCommand, CreateArgs, LsArgs, ShowArgs};
use crate::cli::render::render_plan;
use crate::commands;
use crate::count::grouped;
use crate::error::{Error, Kind, Result};
use crate::model::is_meant;
use crate::model::{CollectionName, Definition};
use crate::storage::Destination;

pub(super) async fn run(run: &CommandContext, command: &ColCommand) -> Result<CommandOutcome> {
    let mention = |error| meant_job::mention_in_refusal(run, error, &[]);
    let mut done = dispatch(run, command).await.map_err(mention)?;
    done.error = done.error.map(mention);
    Ok(done)
}

async fn dispatch(run: &CommandContext, command: &ColCommand) -> Result<CommandOutcome> {
    match command {
        ColCommand::Ls(args) => list(run, args).await,
        ColCommand::Show(args) => show(run, args).await,
        ColCommand::Create(args) => create(run, args).await,
        ColCommand::Rm(args) => clear::remove(run, args).await,
        ColCommand::Backup(args) => backup::run(run, args).await,
        ColCommand::Restore(args) => {
            let done = if args.choice.all && !args.may_change_existing_collection() {
                restore_all::run(run, args).await
            } else {
                restore::run(run, args).await
            };
            done.map_err(|error| same_selection::mention_job_without_archive(run, error))
        }
        ColCommand::Clear(args) => clear::run(run, args).await,
        ColCommand::Verify(args) => verify::verify(run, args).await,
        ColCommand::Copy(args) => copy::run(run, args).await,
        ColCommand::Diff(args) => diff::diff(run, args).await,
        ColCommand::Check(args) => check::run(run, args).await,
    }
}

/// The columns of `col ls -v`. Without `-v`, only the first four are shown.
const COLUMNS: [&str; 6] = [
    "collection",
    "objects",
    "tenants",
    "vectors",
    "replicas",
    "shards",
];
const JSON_MEMBERS: [&str; 7] = [
    "collection",
    "objects",
    "tenants",
    "vectors",
    "replication_factor",
    "shards",
    "inactive_tenants",
];

/// The values for [`JSON_MEMBERS`]. For people, a count that lacks inactive tenants has a mark.
fn collection_row_cells(row: &commands::CollectionRow, is_json: bool) -> [Value; 7] {
    let (objects, tenants) = match (row.count, row.tenants, row.inactive_tenants) {
        (Some(count), Some(tenants), Some(inactive @ 1..)) if !is_json => (
            format!("{}+", grouped(count)).into(),
            format!(
                "{} ({} inactive)",
                grouped(tenants as u64),
                grouped(inactive as u64)
            )
            .into(),
        ),
        _ => (row.count.into(), row.tenants.into()),
    };
    [
        row.name.as_str().into(),
        objects,
        tenants,
        row.vectors.as_str().into(),
        row.replicas.into(),
        row.shards.into(),
        row.inactive_tenants.into(),
    ]
}

fn aliases_cell(row: &commands::CollectionRow, is_json: bool) -> Value {
    match &row.aliases {
        Some(aliases) if is_json => aliases.clone().into(),
        Some(aliases) if !aliases.is_empty() => aliases.join(", ").into(),
        _ => Value::Null,
    }
}

async fn list(run: &CommandContext, args: &LsArgs) -> Result<CommandOutcome> {
    let connection = run.connect(Purpose::Read)?.connection;
    let session = run.read_only_session()?;
    let (rows, names) = commands::list_collections(&session, &connection, &args.names).await?;
    let missing = args.names.iter().find(|pattern| {
        let is_there = |name: &CollectionName| is_meant(pattern, name.as_str());
        let has_alias =
            |row: &commands::CollectionRow| commands::names_alias(pattern, row.aliases.as_deref());
        !names.iter().any(is_there) && !rows.iter().any(has_alias)
    });
    let output = &run.line.output;
    let columns = match (output.json, output.verbose) {
        (true, _) => &JSON_MEMBERS[..],
        (false, 0) => &COLUMNS[..4],
        (false, _) => &COLUMNS[..],
    };
    // People see the column only if it has an entry.
    let mut aliases = rows.iter().flat_map(|row| row.aliases.iter().flatten());
    let shows_aliases = output.json || aliases.next().is_some();
    let heading = [columns, &["aliases"][..usize::from(shows_aliases)]].concat();
    let cells = |row: &commands::CollectionRow| {
        let mut cells = collection_row_cells(row, output.json)[..columns.len()].to_vec();
        cells.extend(shows_aliases.then(|| aliases_cell(row, output.json)));
        cells
    };
    let rows: Vec<Vec<Value>> = rows.iter().map(cells).collect();
    // A table with only a heading would look like a result.
    if !rows.is_empty() || missing.is_none() {
        run.print_rows("collection", &heading, rows)?;
    }
    match missing {
        None => Ok(CommandOutcome::default()),
        Some(name) => Err(Error::new(
            Kind::NotFound,
            format!("there is no collection `{name}` at {}", connection.url),
        )
        .with_hint(crate::live::lookup::hint_for(name, &names))),
    }
}

async fn show(run: &CommandContext, args: &ShowArgs) -> Result<CommandOutcome> {
    let connection = run.connect(Purpose::Read)?.connection;
    let session = run.read_only_session()?;
    for name in &args.names {
        let name = CollectionName::parse(name)?;
        let definition = commands::show_collection_or_alias(&session, &connection, &name).await?;
        let summary = commands::summarise_schema(&definition)?;
        let definition = definition.value()?;
        run.screen.data_of(
            "definition",
            || format!("{definition:#}"),
            json!({"collection": definition["class"], "definition": definition}),
        )?;
        // Standard output stays a file for `col create`. The summary comes last, where a terminal still shows it.
        let output = &run.line.output;
        if !output.json && !output.quiet {
            let stderr = run.screen.stderr();
            stderr.line(&render_plan(&summary, stderr.paint()));
        }
    }
    Ok(CommandOutcome::default())
}

/// Builds the schema for `col create` from its flags alone. The schema has no properties.
fn definition_from_flags(name: &CollectionName, args: &CreateArgs) -> Result<Definition> {
    let mut definition =
        json!({"class": name.as_str(), "vectorizer": args.vectorizer.as_deref().unwrap_or("none")});
    if let Some(factor) = args.replication_factor {
        definition["replicationConfig"] = json!({"factor": factor});
    }
    if let Some(shards) = args.shards {
        definition["shardingConfig"] = json!({"desiredCount": shards});
    }
    Definition::parse(definition.to_string())
}

async fn create(run: &CommandContext, args: &CreateArgs) -> Result<CommandOutcome> {
    let connection = run.connect(Purpose::Write)?.connection;
    let session = run.session_for_changes_without_job()?;
    let name = args
        .name
        .as_deref()
        .map(CollectionName::parse)
        .transpose()?;
    if args.file.is_empty()
        && let Some(name) = &name
    {
        let wanted = definition_from_flags(name, args)?;
        commands::create_from_schema(&session, &connection, wanted, None).await?;
        return Ok(CommandOutcome::default());
    }
    let source = Destination::parse(&args.file)?;
    let word = source.path().display().to_string();
    let (found, stand_ins) = run
        .find_archives_and_stand_ins(&[word], args.from.as_deref())
        .await?;
    let source = found.first().map_or(source.path(), Path::new);
    commands::create_collection(&session, &connection, source, name).await?;

    let mut done = CommandOutcome::default();
    for older in stand_ins.older_copies.values() {
        run.screen
            .warn(&format!("the schema may be outdated, because {older}"));
        done.code = ExitCode::INCOMPLETE;
    }
    Ok(done)
}
