//! `backups ls` and `backups show`: print the archives at a destination, or the details of one. Neither changes anything.

use std::path::Path;
use std::sync::Arc;

use serde_json::{Value, json};

use super::rows::{HEADING, NUMERIC_COLUMNS, archive_as_json, archive_row_cells, contents_label};
use super::scope;
use crate::archive::FeatureOutline;
use crate::cli::flags::backups::{BackupsLsArgs, BackupsShowArgs, destination};
use crate::cli::flags::restore::split_archive_path;
use crate::cli::numbers;
use crate::cli::render::render_table;
use crate::cli::run::drill::{self, DrillHistory};
use crate::cli::run::{CommandContext, CommandOutcome};
use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::event::{Plan, Silent};
use crate::inventory::{self, Archived, Listing, Scope};
use crate::printed::{self, Flag, PrintedCommand, Verb};
use crate::session::{Session, run_on_blocking_thread};

pub(super) async fn list(run: &CommandContext, args: &BackupsLsArgs) -> Result<CommandOutcome> {
    let session = run.read_only_session()?;
    let from = destination(&args.scope.from)?;
    let scope = scope(&args.scope);
    let listing =
        run_on_blocking_thread(move || list_by_name_or_alias(session, &from, scope)).await;

    let folder = args
        .scope
        .collections
        .iter()
        .find(|it| Path::new(it).is_dir());
    let hint = folder.map(|folder| {
        let list = printed::backups_ls().with([Flag::From(folder.clone())]);
        format!("`{folder}` is taken for a collection; for that folder, run `{list}`")
    });
    let listing = listing.map_err(|error| hint.iter().fold(error, Error::with_hint))?;
    if listing.archives.is_empty()
        && let Some(hint) = hint
    {
        run.screen.note(&hint);
    }

    let mut archives = listing.archives.clone();
    let drills = DrillHistory(listing.drills.clone());
    let is_tagged = |it: &Archived| it.entry.tags.iter().any(|tag| args.tags.contains(tag));
    archives.retain(|archived| args.tags.is_empty() || is_tagged(archived));
    if let Some(text) = &args.note {
        archives.retain(|archived| archived.entry.note.contains(text));
    }

    if run.line.output.json {
        for archived in &archives {
            let mut members = with_feature_fields(
                archive_as_json(archived),
                &listing.outline_of_archive(archived),
            );
            members["drill"] = drill::drill_record_as_json(drills.of_archive(archived));
            if archived.entry.has_left_out_tenants() {
                members["restore_point_objects"] =
                    listing.objects_in_restore_point(archived).into();
            }
            run.screen.data_of("backup", String::new, members)?;
        }
        return Ok(CommandOutcome::default());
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

    let rows = archives.iter().map(|archived| {
        let shows_drill = is_narrow && archived.status().is_good();
        let status = match drills.of_archive(archived) {
            Some(drill) if shows_drill && drill.is_passed() => "drilled",
            Some(_) if shows_drill => "drill failed",
            _ => archived.status().name(),
        };
        let mut cells = archive_row_cells(archived, status);
        cells[3] = contents_label_with_features(archived, &listing.outline_of_archive(archived));
        cells[4] = match listing.objects_in_restore_point(archived) {
            Some(objects) => grouped(objects),
            None => format!("{} + unknown", cells[4]),
        };
        let drill = [drill::drill_record_cell(drills.of_archive(archived))];
        [&cells, &drill[..drilled], &labels(archived)[..columns]].concat()
    });

    run.screen.table(&render_table(
        &run.screen.headings_with_time_zone(&heading),
        rows,
        &NUMERIC_COLUMNS,
    ))?;
    Ok(CommandOutcome::default())
}

/// Lists the archives in `scope`, whose names may be aliases.
fn list_by_name_or_alias(mut session: Session, from: &Path, mut scope: Scope) -> Result<Listing> {
    let error = match inventory::list_archives(&session, from, &scope) {
        Err(error) if error.kind() == Kind::NotFound && !scope.collections.is_empty() => error,
        listing => return listing,
    };
    // The first listing has printed the warnings.
    session.reporter = Arc::new(Silent);
    match inventory::resolve_archived_aliases(&session, from, &scope.collections) {
        Ok(names) if names != scope.collections => scope.collections = names,
        _ => return Err(error),
    }
    inventory::list_archives(&session, from, &scope)
}

/// Like [`contents_label`], but describes the whole restore point, and adds the features of the archive.
fn contents_label_with_features(
    archived: &Archived,
    FeatureOutline {
        features, changes, ..
    }: &FeatureOutline,
) -> String {
    let changes = changes.map(|it| format!("+{} -{}", grouped(it.stored), grouped(it.deleted)));
    let entry = &archived.entry;
    let is_point = entry.has_left_out_tenants() && entry.selection_by_user().is_empty();
    let contents = if is_point {
        "restore point"
    } else {
        contents_label(archived)
    };
    let words = [
        Some(contents.to_owned()).filter(|it| changes.is_none() || it != "differential"),
        changes.map(|changes| format!("differential {changes}")),
        features.is_base().then(|| "base".to_owned()),
        features.encryption.as_ref().map(|_| "encrypted".to_owned()),
    ];
    Vec::from_iter(words.into_iter().flatten()).join(", ")
}

/// Adds to the JSON object of an archive the members for the features of format 2.0: `differential`, `is_base` and
/// `encrypted_for`.
fn with_feature_fields(
    mut members: Value,
    FeatureOutline {
        features, changes, ..
    }: &FeatureOutline,
) -> Value {
    if let Some((base, changes)) = features.base.as_ref().zip(*changes) {
        members["differential"] = base.differential_as_json(&changes);
    }
    if features.is_base() {
        members["is_base"] = true.into();
    }
    if let Some(encryption) = &features.encryption {
        members["encrypted_for"] = encryption.recipients.names().into();
    }
    members
}

pub(super) async fn show(run: &CommandContext, args: &BackupsShowArgs) -> Result<CommandOutcome> {
    let session = run.read_only_session()?;
    let by_path = split_archive_path(&args.id, &args.from)?;
    let path = by_path.as_ref().map(|(folder, name)| folder.join(name));
    let (from, id) = by_path.unwrap_or((destination(&args.from)?, args.id.clone()));
    let found = run_on_blocking_thread(move || {
        let (archived, path) = inventory::show_archive(&session, &from, &id)?;
        Ok((inventory::read_archive_details(&path)?, archived, path))
    });
    let (details, archived, path) = found.await.map_err(|error| match path {
        Some(path) if error.kind() == Kind::NotFound && path.exists() => {
            let message = format!(
                "`{}` is not an intact archive of this program",
                path.display()
            );
            let verify = PrintedCommand::of(Verb::Verify, path.display());
            Error::new(Kind::NotFound, message)
                .with_hint(format!("to see what it holds, run `{verify}`"))
        }
        _ => error,
    })?;

    let FeatureOutline {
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

    if let Value::Object(members) =
        with_feature_fields(archive_as_json(&archived), &details.outline)
    {
        plan.members = members;
        plan.member("archive", path.display().to_string());
    }
    if let Some(query) = &details.query {
        plan.field("query", query);
    }

    if run.line.output.verbose > 0 {
        add_aliases_and_tenants(run, &path, &mut plan).await;
    }

    run.print_plan("backup", &plan)?;
    Ok(CommandOutcome::default())
}

/// Adds the aliases of the archive at `path`, and a line for each tenant. Warns if they cannot be read, as without a key.
async fn add_aliases_and_tenants(run: &CommandContext, path: &Path, plan: &mut Plan) {
    let path = path.to_owned();
    let found =
        match run_on_blocking_thread(move || inventory::read_aliases_and_tenants(&path)).await {
            Ok(found) => found,
            Err(error) => {
                let hint = error.hint().map(|it| format!("; {it}"));
                run.screen.warn(&format!(
                    "aliases and tenants are not listed: {error}{}",
                    hint.unwrap_or_default()
                ));
                return;
            }
        };
    if !found.aliases.is_empty() {
        plan.words("aliases", found.aliases.join(", "));
    }
    let mut tenants = Vec::new();
    for (name, count) in found.tenants {
        let objects = count.map_or_else(|| "left out".to_owned(), |it| counted(it, "object"));
        plan.words(format!("tenant {name}"), objects);
        tenants.push(json!({"name": name, "objects": count}));
    }
    plan.member("aliases", found.aliases)
        .member("tenants", tenants);
}
