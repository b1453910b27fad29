//! `col restore`.

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

use super::super::config::Purpose;
use super::super::protect::refuse_protected;
use super::request::Connections;
use super::{CommandContext, CommandOutcome, jobs, meant_job, same_selection};
use crate::api::{Limits, Request, RestoreOptions};
use crate::archive::Reading;
use crate::cli::flags::backups::destination;
use crate::cli::flags::receiver::SchemaChangeFlags;
use crate::cli::flags::restore::{RestoreArgs, is_latest, parse_renames};
use crate::cli::flags::values::expand_list;
use crate::cli::numbers;
use crate::cli::run::access::{refuse_access_flag_with_pipe, restore_if_access_only};
use crate::cli::run::archives::refuse_target_name_among_archives;
use crate::cli::run::clear::PreDeletionBackupSettings;
use crate::cli::usage::usage_error_nothing_changed;
use crate::commands::request::LeftOut;
use crate::commands::{self, CommonRestoreOptions, OpenedArchives};
use crate::error::{AdvisedOption, Error, IoContext, Kind, Remedy, Result};
use crate::inventory::{self, ChosenArchives};
use crate::model::{CollectionName, Definition};
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::receiver::Reshape;
use crate::session::Session;
use crate::storage::read_small_text;

/// Restores archives, or the one on standard input.
pub(super) async fn run(run: &CommandContext, args: &RestoreArgs) -> Result<CommandOutcome> {
    if let Some(job) = &args.retry_rejects {
        return jobs::retry_rejects(run, args, job).await;
    }
    if let Some(done) = restore_if_access_only(run, args).await? {
        return Ok(done);
    }
    if args.files != ["-"] {
        return restore_chosen_archives(run, args).await;
    }
    refuse_access_flag_with_pipe(args.access.with_access)?;
    run.refuse_pipe_with_checkpoint()?;
    run.with_stdin_archive(async |file| {
        let args = RestoreArgs {
            files: vec![file],
            ..args.clone()
        };
        restore_chosen_archives(run, &args).await
    })
    .await
}

async fn restore_chosen_archives(
    run: &CommandContext,
    args: &RestoreArgs,
) -> Result<CommandOutcome> {
    let asks = args.may_change_existing_collection();
    let connect = || -> Result<(Connections, Session)> {
        let purpose = if asks {
            Purpose::Destroy
        } else {
            Purpose::Write
        };
        let ends = Connections::to(run.connect(purpose)?);
        let mut session = run.session_for_jobs(&args.job.tuning, &args.resume)?;
        run.fail_fast_if_interactive(&mut session);
        Ok((ends, session))
    };

    let earlier = same_selection::find_matching_unfinished_restore(run, args)?;
    // Without such a job, a mistake in the names of the archives is reported before anything else.
    let connected = earlier.as_ref().map(|_| connect()).transpose()?;
    let mut of_job = None;
    if let Some((earlier, (ends, session))) = earlier.as_ref().zip(connected.as_ref())
        && args.resume.resume
    {
        of_job = same_selection::archives_of_resumed_job(run, args, session, ends, earlier).await?;
    }

    let is_continued = of_job.is_some();
    let options = options_from_flags(run, args)?;
    let (mut chosen, left_out) = of_job.unwrap_or_default();
    match &args.choice.from {
        _ if is_continued => {}
        Some(from) if args.choice.selects_by_collection_name() => {
            chosen = run.choose_archives(args, &options, from).await?;
        }
        _ => chosen = find_explicitly_named_archives(run, args).await?,
    }

    // A merge is asked about as a whole. Any other restore handles the other collections.
    if asks && let Some((_, error)) = chosen.held.drain(..).next() {
        return Err(error.with_kept("nothing was changed"));
    }
    args.check_names(chosen.paths.len())?;
    backup_before_deletion_settings(run, args)?;

    let (ends, session) = connected.map_or_else(connect, Ok)?;
    let target = &ends.main.connection;
    Box::pin(super::exclusions::refuse_unknown_exclusions_of_restore(
        &session, target, args, &chosen,
    ))
    .await?;
    let mut restarted = if args.resume.restart { earlier } else { None };
    // A job must not be given an archive that this command is going to refuse, so stand-ins are checked first.
    if let Some(earlier) = restarted.take_if(|_| chosen.stand_ins.is_empty()) {
        commands::hand_over_to_restart(&session, &earlier, &chosen.paths)?;
    }

    let mut opened = open_chosen_archives(run, &session, &ends, args, options, &chosen)?;
    refuse_target_name_among_archives(args, &opened)?;
    Box::pin(opened.match_tenant_patterns(&session, is_continued)).await?;
    let server = &ends.servers().main;
    let held = chosen.held.iter();
    opened
        .left_out
        .extend(held.map(|(name, error)| LeftOut::from_error(name, error)));
    opened.leave_out_dependents(&session, server).await?;

    if is_continued {
        opened.left_out.extend(left_out);
    } else if !args.choice.selects_by_collection_name() {
        opened.warn_of_shrunk_archives(&session).await?;
    } else {
        if args.replace && args.choice.all {
            let excluded = expand_list(&args.choice.exclude)?;
            Box::pin(opened.leave_out_unreplaceable(&session, server, &excluded)).await?;
        }
        if asks {
            opened
                .drop_unneeded_tenantless_collections(&session, server, &args.files)
                .await?;
        }
        if !args.force && (args.choice.run.is_some() || args.choice.at.is_some()) {
            opened.mark_archives_emptied_by_loss(&chosen);
        }
    }

    Box::pin(opened.refuse_overwriting_with_stand_ins(&session, server, &chosen.stand_ins)).await?;
    if let Some(earlier) = restarted {
        commands::hand_over_to_restart(&session, &earlier, &chosen.paths)?;
    }

    let omitted_access = run
        .find_omitted_access(&session, args, &opened.requests)
        .await?;
    let creation = hint_to_create_reference_targets(args, &opened.requests);
    let mut request = build_restore_request(run, args, opened.requests, opened.left_out)?;
    request.omitted_access = omitted_access;
    let mut done = run.run_new_request(&session, &ends, request).await?;
    if let Some(hint) = creation {
        done.error = done.error.map(|error| match error.remedy() {
            Some(Remedy::UseOptions(all)) if all.contains(&AdvisedOption::SkipReferences) => {
                error.with_hint(hint)
            }
            _ => error,
        });
    }
    done.error = done
        .error
        .map(|error| meant_job::mention_in_refusal(run, error, &chosen.paths));
    Ok(done)
}

/// The hint to create the collections of `--schema` first. `None` unless a restored collection refers to one that the
/// file defines and this command does not restore.
fn hint_to_create_reference_targets(
    args: &RestoreArgs,
    requests: &[RestoreOptions],
) -> Option<String> {
    if args.may_change_existing_collection() {
        return None;
    }
    let file = args.schema.as_ref()?;
    let defined = &requests.first()?.reading.definitions;
    let restored = Vec::from_iter(requests.iter().filter_map(|it| it.reshape.schema.as_ref()));
    let has = |all: &[&Definition], name: &CollectionName| {
        all.iter()
            .any(|schema| schema.name().is_ok_and(|own| own == *name))
    };
    let mut referred = restored
        .iter()
        .flat_map(|it| it.referred_collections().unwrap_or_default());
    referred.find(|it| has(&Vec::from_iter(defined), it) && !has(&restored, it))?;
    Some(format!(
        "create the collections of the schema with `{}`, and then run `{}`; or pass --skip-references",
        PrintedCommand::of(Verb::Create, file.display()),
        PrintedCommand::same().with([Flag::Merge])
    ))
}

pub(super) fn build_restore_request(
    run: &CommandContext,
    args: &RestoreArgs,
    mut requests: Vec<RestoreOptions>,
    left_out: Vec<LeftOut>,
) -> Result<Request> {
    // The order in which the archives are named is no part of the job.
    crate::live::lookup::sort_by_absolute_path(&mut requests, |options| &options.archive)?;
    if args.choice.from.is_some() {
        requests.iter().for_each(|it| announce_archive(run, it));
    }
    let mut request = Request::restore(requests)
        .limits(run.override_limits_with_flags(&args.job, Limits::default())?);
    request.is_forced = args.force;
    request.left_out = left_out;
    request.access = args.access.options()?;
    request.limits.skips_index_wait = args.write.no_wait_for_index;
    Ok(request)
}

/// Prints which archive is restored and when it was made. Prints nothing for a file of another program, which has no
/// such time.
fn announce_archive(run: &CommandContext, request: &RestoreOptions) {
    if let Some(archive) = request.opened.as_ref().filter(|it| it.is_ours()) {
        let path = request.archive.display();
        let time = numbers::format_utc_time(archive.header().started);
        run.screen
            .note(&format!("using `{path}`, the backup of {time}"));
    }
}

/// Builds the restore options that follow from the flags alone, and so depend on neither an archive nor the server.
pub(super) fn options_from_flags(
    run: &CommandContext,
    args: &RestoreArgs,
) -> Result<RestoreOptions> {
    let definitions = match &args.schema {
        Some(file) => commands::definitions_in(&run.session_for_archive_selection()?, file)?,
        None => Vec::new(),
    };
    Ok(RestoreOptions {
        reading: foreign_file_options(args, definitions)?,
        columns: args.columns()?,
        subset: args.selection.subset.subset(),
        reshape: requested_definition_changes(&args.definition)?,
        skip_data: args.skip_data,
        verify: args.verify,
        skip_vectors: args.selection.skip_vectors,
        skip_references: args.skip_references,
        revectorize: args.definition.revectorize,
        tenants: args.selection.tenants.clone(),
        merge: args.write.merge,
        replace: args.replace,
        on_conflict: args.write.on_conflict.into(),
        force_schema: args.definition.force_schema,
        ..RestoreOptions::new("")
    })
}

/// Opens the `chosen` archives and builds the restore options for each, starting from the `options` of
/// [`options_from_flags`].
pub(super) fn open_chosen_archives(
    run: &CommandContext,
    session: &Session,
    ends: &Connections,
    args: &RestoreArgs,
    options: RestoreOptions,
    chosen: &ChosenArchives,
) -> Result<OpenedArchives> {
    args.check_names(chosen.paths.len())?;
    let first = backup_before_deletion_settings(run, args)?;
    let backups = run
        .backup_settings_for_server(&ends.main.connection)
        .unwrap_or_default();
    let options = RestoreOptions {
        backup_to: first.backup_to,
        encrypt_to: first.encrypt_to,
        is_append_only: first.is_append_only,
        backups_at: backups.text("output").and_then(|it| destination(it).ok()),
        backup_label: backups.text("cluster_label").map(str::to_owned),
        ..options
    };
    let protect = &ends.main.protect;
    let wishes = CommonRestoreOptions {
        options,
        names: parse_renames(&args.names),
        name_suffix: args.name_suffix.as_deref(),
        switch_aliases: &args.switch_alias,
        check_target: &|name| refuse_protected(name.as_str(), protect),
    };
    wishes.open_chosen_archives(session, chosen)
}

fn backup_before_deletion_settings(
    run: &CommandContext,
    args: &RestoreArgs,
) -> Result<PreDeletionBackupSettings> {
    // The variable protects what is deleted, and other restores delete nothing.
    let applies = args.replace || !run.line.globals.variables.contains_key("backup-to");
    let folder = match args.backup_to.as_deref() {
        Some(typed) if applies => Some(destination(typed)?),
        _ => None,
    };
    if args.replace
        && let Some(folder) = &folder
        && let Some(from) = &args.choice.from
        && crate::live::lookup::absolute_path(folder)?
            == crate::live::lookup::absolute_path(&destination(from)?)?
    {
        let message = "the archive of --backup-to would become the latest one at --from";
        return Err(
            usage_error_nothing_changed(message).with_hint("pass another folder to --backup-to")
        );
    }
    PreDeletionBackupSettings::of(run, folder, args.append_only)
}

/// Finds the archives that the command names one by one. Only `latest` and those of `--use-archive` count as restore
/// points.
async fn find_explicitly_named_archives(
    run: &CommandContext,
    args: &RestoreArgs,
) -> Result<ChosenArchives> {
    let words = &args.files;
    let flags = &args.choice;
    let from = flags.from.as_deref();
    // The variable narrows a choice. An archive that is named needs none.
    let is_typed = !run.line.globals.variables.contains_key("cluster-label");
    if !flags.exclude.is_empty() || flags.cluster_label.is_some() && is_typed {
        let message = "--exclude and --cluster-label need --all, --latest, --run or --at";
        return Err(
            Error::new(Kind::Usage, message).with_hint("name only the archives that you want")
        );
    }

    let (found, mut stand_ins) = run.find_archives_and_stand_ins(words, from).await?;
    let mut paths: Vec<PathBuf> = found.into_iter().map(PathBuf::from).collect();
    let latest = words.iter().zip(&paths);
    let latest = latest.filter(|(word, _)| is_latest(word) && from.is_some());
    let mut points = BTreeSet::from_iter(latest.map(|(_, path)| path.clone()));

    let replacements = run
        .replacement_archive_paths(&flags.use_archive, from)
        .await?;
    points.extend(replacements.iter().cloned());
    if !replacements.is_empty() {
        inventory::substitute_user_chosen_archives(
            &run.session_for_archive_selection()?,
            paths.iter_mut().collect(),
            &replacements,
        )?;
    }

    stand_ins.retain(|path| paths.contains(path) && !replacements.contains(path));
    run.add_stand_ins_of_latest(flags, &mut stand_ins).await?;
    Ok(ChosenArchives {
        paths,
        points,
        stand_ins,
        ..ChosenArchives::default()
    })
}

/// Builds from the flags the options for reading a file that another program has written.
fn foreign_file_options(args: &RestoreArgs, definitions: Vec<Definition>) -> Result<Reading> {
    let renames = parse_renames(&args.names).into_iter();
    let named = renames.map(|(old, new)| CollectionName::parse(&old.unwrap_or(new)));
    let foreign = &args.foreign;
    Ok(Reading {
        definitions,
        collections: named.collect::<Result<_>>()?,
        flat: foreign.flat,
        derive_ids: foreign.derive_ids,
        tenant_for_all: foreign.tenant_for_all.clone(),
        coerce_dates: foreign.coerce_dates,
        id_column: foreign.id_column.clone(),
        vector_column: foreign.vector_column.clone(),
    })
}

/// The requested changes of the definition.
pub(super) fn requested_definition_changes(args: &SchemaChangeFlags) -> Result<Reshape> {
    Ok(Reshape {
        schema: None,
        without_vectorizers: args.vectorizer.is_some(),
        patch: args.schema_patch.as_deref().map(read_patch).transpose()?,
        replication_factor: args.replication_factor.map(NonZeroU32::get),
        shards: args.shards.map(NonZeroU32::get),
    })
}

fn read_patch(file: &Path) -> Result<serde_json::Value> {
    let text = read_small_text(file).doing(|| format!("cannot read `{}`", file.display()))?;
    let patch: serde_json::Value = serde_json::from_str(&text).map_err(|cause| {
        Error::new(Kind::Usage, format!("`{}` is not JSON", file.display())).with_cause(cause)
    })?;
    if !patch.is_object() {
        let message = format!(
            "`{}` is not a JSON merge patch: it must be an object",
            file.display()
        );
        return Err(Error::new(Kind::Usage, message));
    }
    Ok(patch)
}
