//! `col …`.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use serde_json::{Value, json};

use super::super::args::added::DefinitionFlags;
use super::super::args::backup::{BackupArgs, Compression, Format as FormatArg};
use super::super::args::collections::{
    ClearArgs, ClearMethod as MethodArg, ColCommand, CreateArgs, LsArgs, RmArgs, ShowArgs,
};
use super::super::config::Purpose;
use super::super::protect::refuse_protected;
use super::connect::Connected;
use super::ends::{copy, diff, verify};
use super::several::{Choice, Several, choose, complete_archive, is_meant};
use super::{Done, Run, pipes, restore};
use crate::archive::Format;
use crate::cli::render::render_plan;
use crate::cli::screen::Slot;
use crate::commands::{
    self, BackupRequest, BlockedUntil, ClearInactive, ClearMethod, ClearRequest, Inactive, Labels,
    Outcome, Session, Subset, Unfinished,
};
use crate::count::grouped;
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Reporter};
use crate::format::Codec;
use crate::model::{CollectionName, Definition};
use crate::retry::Policy;

pub(super) async fn run(run: &Run, command: &ColCommand) -> Result<Done> {
    match command {
        ColCommand::Ls(args) => list(run, args).await,
        ColCommand::Show(args) => show(run, args).await,
        ColCommand::Create(args) => create(run, args).await,
        ColCommand::Rm(args) => remove(run, args).await,
        ColCommand::Backup(args) => backup(run, args).await,
        ColCommand::Restore(args) => restore::run(run, args).await,
        ColCommand::Clear(args) => clear(run, args).await,
        ColCommand::Verify(args) => verify::verify(run, args).await,
        ColCommand::Copy(args) => copy::run(run, args).await,
        ColCommand::Diff(args) => diff::diff(run, args).await,
    }
}

async fn backup(run: &Run, args: &BackupArgs) -> Result<Done> {
    let purpose = match args.block_writes {
        true => Purpose::Write,
        false => Purpose::Read,
    };
    let mut connection = run.connect(purpose)?.connection;
    connection.allow_degraded = args.tuning.allow_degraded;
    let mut session = run.session(&args.tuning, &args.resume)?;
    session.resume_within = args.resume_within;
    session.tuning.part_bytes = Some(args.part_size);
    let choice = Choice {
        names: &args.names,
        all: args.all,
        exclude: &args.exclude,
        with_references: args.with_references,
    };
    let names = choose(&session, &connection, choice).await?;
    let destination = match args.is_piped() {
        true => run.outgoing(&session).await?,
        false => args.folder()?,
    };
    let (format, codec) = layout(args)?;
    let request = |name: &CollectionName| BackupRequest {
        connection: connection.clone(),
        collection: name.clone(),
        group: if names.len() > 1 {
            names.clone()
        } else {
            Vec::new()
        },
        destination: destination.clone(),
        format,
        codec,
        with_data: !args.schema_only,
        verify: args.verify,
        with_vectors: !args.skip_vectors,
        tenants: args.tenants.clone(),
        inactive: match (args.activate_tenants, args.skip_inactive) {
            (true, _) => Inactive::Activate,
            (false, true) => Inactive::Skip,
            (false, false) => Inactive::Refuse,
        },
        subset: args.subset.subset(),
        is_group_readable: args.group_readable,
        labels: labels(args),
        block_writes: args
            .block_writes
            .then_some(BlockedUntil::Read(args.block_writes_at_most)),
        delivery: args.is_piped().then(pipes::to_output),
        keep_last: args.keep_last,
    };
    let (mut all, made) =
        back_up_all(run, &session, args, names.iter().map(request).collect()).await;
    if args.is_piped() {
        run.release(destination).await?;
        return Ok(Done {
            archives: Vec::new(),
            ..all.done()
        });
    }
    run.prune_after(&session, (destination, args.keep_last), made, &mut all)
        .await;
    Ok(all.done())
}

/// Runs one job for each collection, some at the same time. Also returns the names of the complete archives.
async fn back_up_all(
    run: &Run,
    session: &Session,
    args: &BackupArgs,
    mut waiting: VecDeque<BackupRequest>,
) -> (Several, Vec<String>) {
    let slots = waiting.len().min(args.parallel_collections.get() as usize);
    let back_up = async |slot: usize, request: BackupRequest| {
        let session = Session {
            reporter: Arc::new(Slot(run.screen.clone(), slot)),
            // The progress of one job must not make another one retry for ever.
            policy: Policy {
                progress: Default::default(),
                ..session.policy.clone()
            },
            tuning: session.tuning.shared_by(slots),
            ..session.clone()
        };
        let outcome = Box::pin(commands::backup(&session, &request)).await;
        (slot, request.collection, outcome)
    };
    let first = waiting.drain(..slots).enumerate();
    let mut running: FuturesUnordered<_> = first
        .map(|(slot, request)| back_up(slot, request))
        .collect();
    let (mut all, mut made) = (Several::default(), Vec::new());
    while let Some((slot, name, outcome)) = running.next().await {
        made.extend(outcome.iter().filter_map(complete_archive));
        if !all.add(run, name.as_str(), outcome, args.fail_fast) {
            waiting.clear();
        }
        running.extend(waiting.pop_front().map(|request| back_up(slot, request)));
    }
    (all, made)
}

fn labels(args: &BackupArgs) -> Labels {
    Labels {
        tags: args.tags.clone(),
        note: args.note.clone().unwrap_or_default(),
        cluster: args.cluster_label.clone().unwrap_or_default(),
    }
}

fn layout(args: &BackupArgs) -> Result<(Format, Codec)> {
    let format = match args.chosen_format() {
        FormatArg::Json => Format::Json,
        FormatArg::Jsonl => Format::Jsonl,
        FormatArg::Parquet => Format::Parquet,
    };
    let codec = match args.chosen_compression() {
        Compression::None => Codec::None,
        Compression::Gzip => Codec::Gzip,
        Compression::Zstd => Codec::Zstd,
        Compression::Lz4 => Codec::Lz4,
    };
    Ok((format, codec))
}

async fn clear(run: &Run, args: &ClearArgs) -> Result<Done> {
    let mut connected = run.connect(Purpose::Destroy)?;
    connected.connection.allow_degraded = args.tuning.allow_degraded;
    let names = all_unprotected(&args.names, &connected.protect)?;
    let mut session = run.session(&args.tuning, &args.resume)?;
    run.look_first(&mut session, args.force || args.resume.resume);
    let mut all = Several::default();
    for name in &names {
        let outcome = clear_one(run, args, &session, &connected, name).await;
        if !all.add(run, name.as_str(), outcome, false) {
            break;
        }
    }
    Ok(all.done())
}

async fn clear_one(
    run: &Run,
    args: &ClearArgs,
    session: &Session,
    connected: &Connected,
    name: &CollectionName,
) -> Result<Outcome> {
    let request = ClearRequest {
        connection: connected.connection.clone(),
        collection: name.clone(),
        delete_schema: args.delete_schema,
        method: match args.method {
            MethodArg::Auto => ClearMethod::Auto,
            MethodArg::Recreate => ClearMethod::Recreate,
            MethodArg::ById => ClearMethod::ById,
        },
        tenants: args.tenants.clone(),
        subset: args.objects.subset(),
        backup_to: args.backup_folder()?,
        inactive: inactive(args),
        with_new: args.with_new,
        block_writes: args.block_writes,
    };
    let plan = commands::plan_clear(session, &request).await?;
    run.screen.event(&Event::Planned(&plan.plan));
    if run.is_dry_run() {
        return commands::clear(session, &request, plan).await;
    }
    // The user has already confirmed a resumed job.
    let force = args.force || plan.is_resumed;
    let shown = run.screen.with_origin(&plan.plan);
    run.confirm(session, &shown, name.as_str(), force, &connected.protect)
        .await?;
    commands::clear(session, &request, plan).await
}

/// Refuses all of them if one is protected.
fn all_unprotected(names: &[String], protect: &[String]) -> Result<Vec<CollectionName>> {
    let names = names.iter().map(|name| unprotected(name, protect));
    names.collect()
}

/// Checks that a collection may be deleted: its name as typed and as the server writes it must not be protected. Sends
/// no request.
fn unprotected(name: &str, protect: &[String]) -> Result<CollectionName> {
    refuse_protected(name, protect)?;
    let name = CollectionName::parse(name)?;
    refuse_protected(name.as_str(), protect)?;
    Ok(name)
}

/// The columns of `col ls -v`, and the members of `col ls --json`.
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
fn cells(details: &commands::CollectionDetails, is_json: bool) -> [Value; 7] {
    let row = &details.row;
    let (objects, tenants) = match (row.count, row.tenants, details.inactive_tenants) {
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
        details.replicas.into(),
        details.shards.into(),
        details.inactive_tenants.into(),
    ]
}

async fn list(run: &Run, args: &LsArgs) -> Result<Done> {
    let connection = run.connect(Purpose::Read)?.connection;
    let session = run.looking_session()?;
    let rows = commands::list_details(&session, &connection).await?;
    let names: Vec<CollectionName> = rows.iter().map(|it| it.row.name.clone()).collect();
    let is_wanted = |name: &str| {
        args.names.is_empty() || args.names.iter().any(|pattern| is_meant(pattern, name))
    };
    let missing = args.names.iter().find(|pattern| {
        let is_there = |name: &CollectionName| is_meant(pattern, name.as_str());
        !names.iter().any(is_there)
    });
    let output = &run.invocation.cli.output;
    let columns = match (output.json, output.verbose) {
        (true, _) => &JSON_MEMBERS[..],
        (false, 0) => &COLUMNS[..4],
        (false, _) => &COLUMNS[..],
    };
    let rows: Vec<Vec<Value>> = rows
        .iter()
        .filter(|it| is_wanted(it.row.name.as_str()))
        .map(|it| cells(it, output.json)[..columns.len()].to_vec())
        .collect();
    // A table with only a heading would look like a result.
    if !rows.is_empty() || missing.is_none() {
        run.print_rows("collection", columns, rows)?;
    }
    match missing {
        None => Ok(Done::default()),
        Some(name) => Err(Error::new(
            Kind::NotFound,
            format!("there is no collection `{name}` at {}", connection.url),
        )
        .with_hint(commands::hint_for(name, &names))),
    }
}

async fn show(run: &Run, args: &ShowArgs) -> Result<Done> {
    let connection = run.connect(Purpose::Read)?.connection;
    let session = run.looking_session()?;
    for name in &args.names {
        let name = CollectionName::parse(name)?;
        let definition = commands::show_collection(&session, &connection, &name).await?;
        let summary = commands::summarise(&definition)?;
        let definition = definition.value()?;
        run.screen.data_of(
            "definition",
            || format!("{definition:#}"),
            json!({"collection": definition["class"], "definition": definition}),
        )?;
        // Standard output stays a file for `col create`. The summary comes last, where a terminal still shows it.
        let output = &run.invocation.cli.output;
        if !output.json && !output.quiet {
            let stderr = run.screen.stderr();
            stderr.line(&render_plan(&summary, stderr.paint()));
        }
    }
    Ok(Done::default())
}

/// A definition without properties.
fn definition_of(name: &CollectionName, args: &DefinitionFlags) -> Result<Definition> {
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

async fn create(run: &Run, args: &CreateArgs) -> Result<Done> {
    let connection = run.connect(Purpose::Write)?.connection;
    let session = run.changing_session()?;
    let name = args
        .name
        .as_deref()
        .map(CollectionName::parse)
        .transpose()?;
    if let Some(name) = name.as_ref().filter(|_| args.file.is_empty()) {
        let wanted = definition_of(name, &run.line.added()?)?;
        commands::create_defined(&session, &connection, wanted, None).await?;
        return Ok(Done::default());
    }
    let source = args.source()?;
    let word = source.path().display().to_string();
    let found = run.find_archives(&[word], args.from.as_deref()).await?;
    let source = found.first().map_or(source.path(), Path::new);
    commands::create_collection(&session, &connection, source, name).await?;
    Ok(Done::default())
}

fn inactive(args: &ClearArgs) -> ClearInactive {
    match (
        args.activate_tenants,
        args.skip_inactive,
        args.with_inactive,
    ) {
        (true, ..) => ClearInactive::Activate,
        (_, true, _) => ClearInactive::Skip,
        (.., true) => ClearInactive::Delete,
        _ => ClearInactive::Refuse,
    }
}

async fn remove(run: &Run, args: &RmArgs) -> Result<Done> {
    let mut connected = run.connect(Purpose::Destroy)?;
    // All nodes delete the collection, including nodes that are down now, as soon as they are up again.
    connected.connection.allow_degraded = true;
    // `rm` has no --resume: it always continues an interrupted deletion.
    let mut session = Session {
        unfinished: Unfinished::Resume,
        ..run.changing_session()?
    };
    run.look_first(&mut session, args.force);
    let names = all_unprotected(&args.names, &connected.protect)?;
    let mut all = Several::default();
    for name in &names {
        let outcome = remove_one(run, args, &session, &connected, name).await;
        if !all.add(run, name.as_str(), outcome, false) {
            break;
        }
    }
    Ok(all.done())
}

async fn remove_one(
    run: &Run,
    args: &RmArgs,
    session: &Session,
    connected: &Connected,
    name: &CollectionName,
) -> Result<Outcome> {
    let request = ClearRequest {
        connection: connected.connection.clone(),
        collection: name.clone(),
        delete_schema: true,
        method: ClearMethod::Auto,
        tenants: Vec::new(),
        subset: Subset::default(),
        backup_to: None,
        // Inactive tenants are deleted, too.
        inactive: ClearInactive::Delete,
        with_new: args.with_new,
        block_writes: false,
    };
    let mut plan = commands::plan_clear(session, &request).await?;
    plan.plan.title = format!("delete collection `{name}`");
    run.screen.event(&Event::Planned(&plan.plan));
    if run.is_dry_run() {
        return Ok(Outcome::default());
    }
    let shown = run.screen.with_origin(&plan.plan);
    let (force, protect) = (args.force || plan.is_resumed, &connected.protect);
    run.confirm(session, &shown, name.as_str(), force, protect)
        .await?;
    let removed = commands::clear(session, &request, plan).await;
    removed.map_err(|error| match error.kind() {
        // `rm` has no --resume and no --restart.
        Kind::Mismatch => error.with_hint(
            "find the unfinished job with `elysiactl jobs ls`, then run `elysiactl jobs resume` or `elysiactl jobs cancel`",
        ),
        _ => error,
    })
}
