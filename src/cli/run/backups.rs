//! `backups …`.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::super::numbers;
use super::super::render::render_table;
use super::drill::{self, Drills, RequiredDrills};
use super::{Done, GRACE, Run, keys, runs};
use crate::archive::Outline;
use crate::catalog::{Policy, is_differential_archive_name};
use crate::cli::flags::backups::{
    BackupsCheckArgs, BackupsCommand, BackupsLsArgs, BackupsPruneArgs, BackupsRmArgs,
    BackupsShowArgs, ScopeArgs, destination,
};
use crate::cli::flags::retention_time;
use crate::cli::flags::values::expand_list;
use crate::commands::{
    self, Archived, CheckedCollection, CheckedScope, Fate, PrunePlan, PruneRequest, PrunedArchives,
    Scope, Session, Verdict, format_to_minute, run_on_blocking_thread,
};
use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Plan, Reporter};
use crate::journal::StateDir;
use crate::printed::{self, Flag, PrintedCommand, Verb};

/// The maximum number of archives that a question names.
const MOST_NAMED: usize = 20;

pub(super) async fn run(run: &Run, command: &BackupsCommand) -> Result<Done> {
    match command {
        BackupsCommand::Ls(args) if args.runs => {
            runs::list(run, destination(&args.scope.from)?, scope(&args.scope)).await
        }
        BackupsCommand::Ls(args) => list(run, args).await,
        BackupsCommand::Show(args) => show(run, args).await,
        BackupsCommand::Check(args) => check(run, args).await,
        BackupsCommand::Prune(args) => prune(run, args).await,
        BackupsCommand::Rm(args) => remove(run, args).await,
        BackupsCommand::Drill(args) => drill::run(run, args).await,
        BackupsCommand::Rekey(args) => keys::rekey(run, args).await,
    }
}

fn scope(args: &ScopeArgs) -> Scope {
    Scope {
        collections: args.collections.clone(),
        cluster: args.cluster_label.clone(),
    }
}

async fn list(run: &Run, args: &BackupsLsArgs) -> Result<Done> {
    let session = run.looking_session()?;
    let from = destination(&args.scope.from)?;
    let scope = scope(&args.scope);
    let listing =
        run_on_blocking_thread(move || commands::list_archives(&session, &from, &scope)).await;
    let folder = args
        .scope
        .collections
        .iter()
        .find(|it| std::path::Path::new(it).is_dir());
    let hint = folder.map(|it| {
        let list = printed::backups_ls().with([Flag::From(it.clone())]);
        format!("`{it}` is taken for a collection; for that folder, run `{list}`")
    });
    let listing = listing.map_err(|error| hint.iter().fold(error, Error::with_hint))?;
    if let Some(hint) = hint.filter(|_| listing.archives.is_empty()) {
        run.screen.event(&Event::Note(&hint));
    }
    let (mut archives, drills) = (listing.archives.clone(), Drills(listing.drills.clone()));
    let is_tagged = |it: &Archived| it.entry.tags.iter().any(|tag| args.tags.contains(tag));
    archives.retain(|archived| args.tags.is_empty() || is_tagged(archived));
    archives.retain(|it| {
        args.note
            .as_ref()
            .is_none_or(|text| it.entry.note.contains(text))
    });
    if run.line.output.json {
        for archived in &archives {
            let mut members =
                with_outline(members(archived), &listing.outline_of_archive(archived));
            members["drill"] = drill::members(drills.of_archive(archived));
            if archived.entry.has_left_out_tenants() {
                members["restore_point_objects"] =
                    listing.objects_in_restore_point(archived).into();
            }
            run.screen.data_of("backup", String::new, members)?;
        }
        return Ok(Done::default());
    }
    let labels = |it: &Archived| [it.entry.tags.join(","), it.entry.note.clone()];
    let has_labels = archives
        .iter()
        .flat_map(labels)
        .any(|label| !label.is_empty());
    let columns = if has_labels { 2 } else { 0 };
    // A terminal has no room for a column of drills, so there the status names the drill.
    let is_narrow = run.screen.folds_tables();
    let drilled =
        usize::from(!is_narrow && archives.iter().any(|it| drills.of_archive(it).is_some()));
    let heading = [
        &HEADING,
        &["drill"][..drilled],
        &["tags", "note"][..columns],
    ]
    .concat();
    let rows = archives.iter().map(|it| {
        let status = match drills
            .of_archive(it)
            .filter(|_| is_narrow && it.status().is_good())
        {
            Some(drill) if drill.is_passed() => "drilled",
            Some(_) => "drill failed",
            None => it.status().name(),
        };
        let mut cells = cells(it, status);
        cells[3] = holds_with(it, &listing.outline_of_archive(it));
        cells[4] = match listing.objects_in_restore_point(it) {
            Some(objects) => grouped(objects),
            None => format!("{} + unknown", cells[4]),
        };
        let drill = [drill::cell(drills.of_archive(it))];
        [&cells, &drill[..drilled], &labels(it)[..columns]].concat()
    });
    run.screen.table(&render_table(
        &run.screen.with_zone(&heading),
        rows,
        &NUMBERS,
    ))?;
    Ok(Done::default())
}

const HEADING: [&str; 7] = [
    "id",
    "collection",
    "started",
    "holds",
    "objects",
    "size",
    "status",
];

/// The columns with numbers.
const NUMBERS: [usize; 2] = [4, 5];

/// The row of an archive; the last column depends on the command.
fn cells(archived: &Archived, last: &str) -> Vec<String> {
    let entry = &archived.entry;
    vec![
        entry.id.clone(),
        entry.collection.clone(),
        numbers::minute(entry.timestamp),
        holds(archived).to_owned(),
        grouped(entry.object_count),
        numbers::bytes(entry.size),
        last.to_owned(),
    ]
}

fn holds(archived: &Archived) -> &str {
    match archived.entry.selection.is_empty() {
        true if is_differential_archive_name(&archived.entry.file) => "differential",
        true => &archived.entry.contents,
        false => "a selection",
    }
}

/// Like [`holds`], but describes the whole restore point, and adds the features of the archive.
fn holds_with(
    archived: &Archived,
    Outline {
        features, changes, ..
    }: &Outline,
) -> String {
    let changes = changes.map(|it| format!("+{} -{}", grouped(it.stored), grouped(it.deleted)));
    let entry = &archived.entry;
    let is_point = entry.has_left_out_tenants() && entry.selection_by_user().is_empty();
    let contents = if is_point {
        "restore point"
    } else {
        holds(archived)
    };
    let words = [
        Some(contents.to_owned()).filter(|it| changes.is_none() || it != "differential"),
        changes.map(|changes| format!("differential {changes}")),
        features.is_base().then(|| "base".to_owned()),
        features.encryption.as_ref().map(|_| "encrypted".to_owned()),
    ];
    Vec::from_iter(words.into_iter().flatten()).join(", ")
}

/// Adds the members of an archive of version 2.0.
fn with_outline(
    mut members: Value,
    Outline {
        features, changes, ..
    }: &Outline,
) -> Value {
    if let Some((base, changes)) = features.base.as_ref().zip(*changes) {
        members["differential"] = base.members(&changes);
    }
    if features.is_base() {
        members["is_base"] = true.into();
    }
    if let Some(encryption) = &features.encryption {
        members["encrypted_for"] = encryption.recipients.names().into();
    }
    members
}

fn members(archived: &Archived) -> Value {
    let (entry, status) = (&archived.entry, archived.status());
    let verified = archived.verification.as_ref().map(|it| it.time.to_string());
    json!({
        "id": entry.id,
        "collection": entry.collection,
        "started": entry.timestamp.to_string(),
        "file": entry.file,
        "contents": entry.contents,
        "selection": entry.selection,
        "objects": entry.object_count,
        "bytes": entry.size,
        "format": entry.format,
        "compression": entry.compression,
        "cluster": entry.cluster,
        "weaviate_version": entry.weaviate_version,
        "tags": entry.tags,
        "note": entry.note,
        "status": status.name(),
        "verified": verified,
    })
}

async fn show(run: &Run, args: &BackupsShowArgs) -> Result<Done> {
    let session = run.looking_session()?;
    let (from, id) = (destination(&args.from)?, args.id.clone());
    let found = run_on_blocking_thread(move || {
        let (archived, path) = commands::show_archive(&session, &from, &id)?;
        Ok((commands::read_archive_details(&path)?, archived, path))
    });
    let (details, archived, path) = found.await?;
    let Outline {
        features, changes, ..
    } = &details.outline;
    let entry = &archived.entry;
    let mut plan = Plan::new(format!("archive {}", entry.id));
    plan.field("id", &entry.id)
        .field("archive", path.display())
        .field("collection", &entry.collection)
        .field("started", entry.timestamp)
        .field("status", archived.status().name());
    if let Some(verification) = &archived.verification {
        plan.field("last verified", verification.time);
    }
    plan.field(
        "type",
        changes.map_or(entry.contents.as_str(), |_| "differential"),
    );
    for (name, value) in [
        ("selection", &entry.selection),
        ("cluster", &entry.cluster),
        ("tags", &entry.tags.join(", ")),
        ("note", &entry.note),
    ] {
        if !value.is_empty() {
            plan.field(name, value);
        }
    }
    plan.number("objects", entry.object_count)
        .field("size", numbers::bytes(entry.size))
        .field("format", &entry.format)
        .field("compression", &entry.compression)
        .field("weaviate version", &entry.weaviate_version);
    if let Some((base, changes)) = features.base.as_ref().zip(*changes) {
        plan.field("base", &base.name)
            .number("stored objects", changes.stored)
            .number("deleted objects", changes.deleted)
            .field("saved", numbers::bytes(base.saved_bytes(&changes)));
    }
    if let Some(encryption) = &features.encryption {
        plan.field("encrypted for", &encryption.recipients);
    }
    if let Value::Object(members) = with_outline(members(&archived), &details.outline) {
        plan.members = members;
        plan.member("archive", path.display().to_string());
    }
    if let Some(query) = &details.query {
        plan.field("query", query);
    }
    run.print_plan("backup", &plan)?;
    Ok(Done::default())
}

async fn check(run: &Run, args: &BackupsCheckArgs) -> Result<Done> {
    let session = run.looking_session()?;
    let (from, now) = (destination(&args.scope.from)?, Timestamp::now());
    let (scope, age) = (scope(&args.scope), args.max_age);
    let drills = RequiredDrills::read(args.max_drill_age, &session, &from).await?;
    let exclude = expand_list(&args.exclude)?;
    let scope = CheckedScope {
        scope,
        own_server: run.from_profile.server.clone(),
        exclude,
    };
    let check = move || commands::check_freshness_of_collections(&session, &from, &scope, age, now);
    let found = run_on_blocking_thread(check).await?;
    let row = |it| [fresh_row(it, now), drills.values(it)].concat();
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
        run.print_rows("freshness", &[&heading, drills.heading()].concat(), rows)?;
    } else {
        let rows = found
            .iter()
            .map(|it| [fresh_cells(it, now), drills.cells(it)].concat());
        let heading = [
            "collection",
            "last complete archive",
            "age",
            "status",
            "cluster",
        ];
        let heading = [&heading, drills.heading()].concat();
        run.screen.table(&render_table(&heading, rows, &[]))?;
    }
    if let Some(archive) = found.iter().find_map(|it| it.freshness.last.as_ref()) {
        let verify = PrintedCommand::of(Verb::Verify, &archive.entry.id)
            .with([Flag::From(args.scope.from.clone())]);
        run.screen.event(&Event::Note(&format!(
            "this check has read no objects; to read all of an archive, run `{verify}`"
        )));
    }
    let stale: Vec<&CheckedCollection> = found.iter().filter(|it| !it.freshness.is_fresh).collect();
    let Some(first) = stale.first() else {
        if let Some(damage) = found.iter().find_map(|it| it.damage.clone()) {
            return Err(
                Error::new(Kind::Difference, damage).with_hint("back up again with --with-access")
            );
        }
        return drills.check(&found, now).map(|()| Done::default());
    };
    let (name, age) = (
        &first.freshness.collection,
        humantime::format_duration(args.max_age),
    );
    let mut message = match &first.missed_by {
        Some(id) => {
            format!("run {id} was to save `{name}`, and has left no complete archive of it")
        }
        None => format!("`{name}` has no complete archive from the last {age}"),
    };
    if stale.len() > 1 {
        message = format!("{} collections fail the check: {message}", stale.len());
    }
    Err(Error::new(Kind::Difference, message).with_hint(
        "look at the last backup; if a collection was deleted on purpose, pass --exclude, or delete its archives with `backups prune --retire`",
    ))
}

fn fresh_row(checked: &CheckedCollection, now: Timestamp) -> Vec<Value> {
    let it = &checked.freshness;
    let entry = it.last.as_ref().map(|last| &last.entry);
    let age = entry.map(|entry| now.duration_since(entry.timestamp).as_secs());
    vec![
        it.collection.clone().into(),
        it.cluster.clone().into(),
        entry.map(|entry| entry.file.clone()).into(),
        entry.map(|entry| entry.timestamp.to_string()).into(),
        age.into(),
        it.is_fresh.into(),
        checked.missed_by.clone().into(),
    ]
}

fn fresh_cells(checked: &CheckedCollection, now: Timestamp) -> Vec<String> {
    let it = &checked.freshness;
    let entry = it.last.as_ref().map(|last| &last.entry);
    let dash = || "-".to_owned();
    let age = entry.map(|entry| now.duration_since(entry.timestamp));
    let status = match (it.is_fresh, age) {
        (true, _) => "fresh",
        (false, None) => "missing",
        (false, Some(_)) if checked.missed_by.is_some() => "not saved",
        (false, Some(age)) if age.is_negative() => "in the future",
        (false, Some(_)) => "too old",
    };
    vec![
        it.collection.clone(),
        entry.map_or_else(dash, |entry| entry.file.clone()),
        age.map_or_else(dash, |age| numbers::duration(age.unsigned_abs())),
        status.to_owned(),
        Some(it.cluster.clone())
            .filter(|name| !name.is_empty())
            .unwrap_or_else(dash),
    ]
}

async fn prune(run: &Run, args: &BackupsPruneArgs) -> Result<Done> {
    if !args.accept_loss.is_empty() {
        return accept_losses(run, args).await;
    }
    let times = run.line.given("keep_within").into_iter().flatten();
    for warning in times.filter_map(|it| retention_time::warning(&it.to_string_lossy())) {
        run.screen.warn_despite_quiet(&warning);
    }
    // The jobs are only read, and their disk may be the one that is full.
    let session = run.plain_session(StateDir::look(&run.state_dir()?), Some(GRACE))?;
    let mut scope = scope(&args.scope);
    // The retention of a profile is that of its own server.
    scope.cluster = scope.cluster.or(run.from_profile.server.clone());
    let request = PruneRequest {
        from: destination(&args.scope.from)?,
        scope,
        groups_of: Vec::new(),
        policy: args.policy(),
    };
    let plan = planned(&session, &request, args.retire).await?;
    if args.deletion.dry_run {
        return show_fates(run, &plan);
    }
    delete(run, &session, request, plan, args.deletion.force)
        .await
        .map(|_| Done::default())
}

async fn remove(run: &Run, args: &BackupsRmArgs) -> Result<Done> {
    let session = run.plain_session(StateDir::look(&run.state_dir()?), Some(GRACE))?;
    let request = PruneRequest {
        from: destination(&args.from)?,
        scope: Scope::default(),
        groups_of: Vec::new(),
        policy: Policy {
            tags: args.keep_tags.clone(),
            ..Policy::default()
        },
    };
    let (own, asked, id) = (session.clone(), request.clone(), args.id.clone());
    let plan = run_on_blocking_thread(move || {
        commands::plan_single_archive_removal(&own, &asked, &id, Timestamp::now())
    })
    .await?;
    if args.deletion.dry_run {
        return show_fates(run, &plan);
    }
    let pruned = delete(run, &session, request, plan, args.deletion.force).await?;
    if pruned.deleted.is_empty() && pruned.by_others == 0 {
        return Err(Error::new(
            Kind::Failed,
            format!("archive `{}` was not deleted", args.id),
        ));
    }
    Ok(Done::default())
}

/// Asks, deletes, and prints the result.
async fn delete(
    run: &Run,
    session: &Session,
    request: PruneRequest,
    plan: PrunePlan,
    force: bool,
) -> Result<PrunedArchives> {
    let count = plan.deleted().count();
    if count > 0 && !force {
        let question = question(&request, &plan);
        let wanted = format!("{} will be deleted.", counted(count as u64, "archive"));
        run.asker(session, false, &[])
            .agree(&question, wanted, "--force")
            .await?;
    }
    run.show_needed(&plan);
    let judged = plan.verdicts.len();
    let pruned = pruned(session, request, plan).await?;
    run.show_pruned(&pruned, judged, true)?;
    Ok(pruned)
}

async fn accept_losses(run: &Run, args: &BackupsPruneArgs) -> Result<Done> {
    let mut session = run.looking_session()?;
    session.is_dry_run = args.deletion.dry_run;
    let (from, wanted) = (destination(&args.scope.from)?, args.accept_loss.clone());
    let verb = if args.deletion.dry_run {
        "could"
    } else {
        "may"
    };
    for file in
        run_on_blocking_thread(move || commands::accept_losses(&session, &from, &wanted)).await?
    {
        run.screen.event(&Event::Note(&format!(
            "later prunes {verb} delete `{file}`"
        )));
    }
    Ok(Done::default())
}

async fn planned(session: &Session, request: &PruneRequest, retire: bool) -> Result<PrunePlan> {
    let (session, request) = (session.clone(), request.clone());
    let plan = if retire {
        commands::plan_deleted_collections_prune
    } else {
        commands::plan_prune
    };
    run_on_blocking_thread(move || plan(&session, &request, Timestamp::now())).await
}

async fn pruned(
    session: &Session,
    request: PruneRequest,
    plan: PrunePlan,
) -> Result<PrunedArchives> {
    let session = session.clone();
    run_on_blocking_thread(move || commands::prune(&session, &request, &plan, Timestamp::now()))
        .await
}

fn show_fates(run: &Run, plan: &PrunePlan) -> Result<Done> {
    let deleted = plan.deleted().count();
    if run.line.output.json {
        for verdict in &plan.verdicts {
            let (fate, reasons) = fate(verdict);
            let mut members = members(&verdict.archived);
            members["fate"] = fate.into();
            members["reasons"] = reasons.into();
            run.screen.data_of("pruned_backup", String::new, members)?;
        }
    } else {
        let rows = plan.verdicts.iter().map(|verdict| {
            let (fate, reasons) = fate(verdict);
            let last = match reasons.is_empty() {
                true => fate.to_owned(),
                false => format!("{fate}: {}", reasons.join(", ")),
            };
            cells(&verdict.archived, &last)
        });
        let mut heading = HEADING;
        heading[6] = "fate";
        run.screen.table(&render_table(
            &run.screen.with_zone(&heading),
            rows,
            &NUMBERS,
        ))?;
    }
    run.screen.event(&Event::Note(&format!(
        "{} would be deleted, {} kept",
        counted(deleted as u64, "archive"),
        grouped((plan.verdicts.len() - deleted) as u64)
    )));
    Ok(Done::default())
}

fn fate(verdict: &Verdict) -> (&'static str, Vec<String>) {
    match &verdict.fate {
        Fate::Deleted => ("delete", Vec::new()),
        Fate::Needed(by) => ("keep", vec![by.clone()]),
        Fate::Renamed => ("keep", vec!["renamed".to_owned()]),
        Fate::Kept(reasons) => {
            let names = reasons.iter().map(|reason| reason.name().to_owned());
            ("keep", names.collect())
        }
    }
}

fn question(request: &PruneRequest, plan: &PrunePlan) -> Plan {
    let mut question = Plan::new(format!("delete archives in `{}`", request.from.display()));
    for archived in plan.deleted().take(MOST_NAMED) {
        let entry = &archived.entry;
        let what = format!(
            "{} of {}, {}, {}",
            entry.collection,
            format_to_minute(entry.timestamp),
            counted(entry.object_count, "object"),
            numbers::bytes(entry.size)
        );
        question.words(&entry.id, what);
    }
    let more = plan.deleted().count().saturating_sub(MOST_NAMED);
    if more > 0 {
        question.words("…", format!("and {more} more; --dry-run lists all"));
    }
    question
}

impl Run {
    /// Says which archives are kept only for now.
    pub(super) fn show_needed(&self, plan: &PrunePlan) {
        for verdict in &plan.verdicts {
            if let Fate::Needed(by) = &verdict.fate {
                let file = &verdict.archived.entry.file;
                let note = format!("`{file}` is kept for now, because it is needed: {by}");
                self.screen.event(&Event::Note(&note));
            }
        }
    }

    /// Prints what was deleted. With `is_result`, the names are the output of the command.
    pub(super) fn show_pruned(
        &self,
        pruned: &PrunedArchives,
        judged: usize,
        is_result: bool,
    ) -> Result<()> {
        for archived in &pruned.deleted {
            let mut members = members(archived);
            members["fate"] = "delete".into();
            members["reasons"] = Value::Array(Vec::new());
            if is_result || self.line.output.json {
                let name = || archived.entry.file.clone();
                self.screen.data_of("pruned_backup", name, members)?;
            }
        }
        let deleted = pruned.deleted.len();
        let mut note = format!(
            "{} deleted, {} kept",
            counted(deleted as u64, "archive"),
            grouped((judged - deleted - pruned.by_others) as u64)
        );
        if pruned.by_others > 0 {
            note += &format!(", {} deleted by another process", pruned.by_others);
        }
        if pruned.later > 0 {
            note += "; the files of folder archives stay on disk until a prune runs at least one hour from now";
        }
        self.screen.event(&Event::Note(&note));
        Ok(())
    }
}
