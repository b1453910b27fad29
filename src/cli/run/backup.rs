//! `col backup`.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::api::{BackupOptions, Differential, Limits, Request};
use crate::archive::Format;
use crate::cli::config::Purpose;
use crate::cli::exit::ExitCode;
use crate::cli::flags::backup::{
    ArchiveFlags, BackupArgs, ChangeDetection, Compression, DifferentialFlags, Format as FormatArg,
};
use crate::cli::flags::variable_name_for_flag;
use crate::cli::run::access::refuse_access_flag_with_pipe;
use crate::cli::run::request::Connections;
use crate::cli::run::several::{ChosenCollections, choose_collections_to_save};
use crate::cli::run::{CommandContext, CommandOutcome, pipes, unfinished};
use crate::cli::usage::usage_error_nothing_changed;
use crate::commands::request::{AccessOptions, KeptPeriods, LeftOut};
use crate::commands::run::unlisted_collections::EarlierBackups;
use crate::commands::{self, BlockedUntil, FruitlessBackup, ImpliedAccess, Labels};
use crate::count::some_of;
use crate::error::{Error, Kind, Result};
use crate::format::Codec;
use crate::live::source::Inactive;
use crate::model::{CollectionName, Selector};
use crate::printed::{self, Flag, PrintedCommand, Verb};
use crate::session::Session;
use crate::storage::StorageWriteOptions;

pub(super) async fn run(run: &CommandContext, args: &BackupArgs) -> Result<CommandOutcome> {
    let differential = differential_from_flags(&args.differential);
    let encrypt_to = run.encrypt_to()?;
    let mut archive = args.archive.clone();
    match (differential, &encrypt_to) {
        (Some(_), _) => require_folder_archive(&archive, "a differential archive")?,
        (_, Some(_)) => require_folder_archive(&archive, "an encrypted archive")?,
        _ => {}
    }

    let purpose = if args.block_writes {
        Purpose::Write
    } else {
        Purpose::Read
    };
    let ends = Connections::to(run.connect(purpose)?);
    let is_append_only = archive.append_only || !archive.is_piped() && run.profile()?.append_only;
    if differential.is_some() || encrypt_to.is_some() || is_append_only || run.place.0.is_some() {
        archive.format.get_or_insert(FormatArg::Jsonl);
    }
    let session = run.session_for_jobs(&args.job.tuning, &args.resume)?;

    if run.from_profile.is_output_implied {
        let folder = archive.folder()?;
        commands::check_destination_of_profile(&session, &folder)?;
        if !args.dry_run {
            // The backup itself reports a folder that it cannot write.
            let _ = commands::mark_as_backup_destination(&folder, archive.group_readable);
        }
    }

    let connection = &ends.main.connection;
    let address = connection.address()?;
    let mut earlier = None;
    if !archive.is_piped() {
        earlier = Some(EarlierBackups {
            destination: archive.folder()?,
            cluster: archive.cluster_label.clone().unwrap_or(address.clone()),
        });
    }
    let chosen = choose_collections_to_save(&session, connection, &selector(args), earlier).await;
    // No run starts in this case. Without a record, a tenant that is created again and becomes inactive would get
    // its holder from the deleted collection.
    if chosen.as_ref().is_err_and(|it| it.kind() == Kind::NotFound) {
        record_if_collections_deleted(&session, &ends, args, is_append_only).await;
    }
    let ChosenCollections {
        names,
        existing,
        unmatched,
        forbidden,
    } = chosen?;
    if let Some((metrics, existing)) = run.screen.metrics().zip(existing) {
        metrics.set_existing_collections(existing);
    }

    let destination = open_destination(run, args, &archive, &session).await?;
    drop_unused_keep_tags(run, &mut archive);
    // Two profiles that share a destination and a state directory would otherwise share their jobs and their locks.
    if run.from_profile.table.is_some()
        && !commands::has_unfinished_unlabelled_backup(&session.state, &address)?
    {
        archive.cluster_label.get_or_insert(address.clone());
    }

    let options = |name| BackupOptions {
        is_append_only,
        differential,
        encrypt_to: encrypt_to.clone(),
        ..apply_flags(BackupOptions::new(name, &destination), run, args, &archive)
    };
    let all = Vec::from_iter(names.into_iter().map(options));
    let is_whole = !all.iter().any(BackupOptions::omits_part_of_collection);
    let mut request = Request::backup(all).limits(Limits {
        part_size: Some(archive.part_size),
        resume_within: args.resume_within,
        fail_fast: args.fail_fast,
        parallel_collections: args.parallel_collections,
        ..run.override_limits_with_flags(&args.job, Limits::default())?
    });
    request.selector = Some(selector(args));
    request.has_typed_names = !args.all && !run.from_profile.are_names_implied;
    request.left_out = unmatched;
    let mut with_access = args.with_access;
    if !with_access && is_whole && implies_access(run, args) {
        let servers = ends.servers();
        let cluster = archive.cluster_label.as_deref().unwrap_or(&address);
        let decided = ImpliedAccess::decide(&session, &servers.main, &destination, cluster);
        match Box::pin(decided).await? {
            ImpliedAccess::Included => with_access = true,
            ImpliedAccess::LeftOut => {}
            ImpliedAccess::Missing(error) => {
                request
                    .left_out
                    .push(LeftOut::from_error("--with-access", &error));
            }
        }
    }
    request.access = with_access.then_some(AccessOptions { new_keys_to: None });

    let began = Instant::now();
    let mut done = run.run_new_request(&session, &ends, request).await?;
    if done.code == ExitCode::NOT_FOUND {
        record_if_collections_deleted(&session, &ends, args, is_append_only).await;
    }

    done.error = done
        .error
        .map(|error| with_hint_for_forbidden(error, &forbidden, &destination));

    if args.resume.resume && !args.dry_run && !done.is_step {
        let place = crate::live::lookup::absolute_path(&destination).ok();
        let failed_at = if done.error.is_some() {
            place.as_deref()
        } else {
            None
        };
        // Jobs that cannot be read do not change the result of this one; `status` reports them.
        let _ = unfinished::mention_other_unfinished_backups(run, &address, failed_at);
    }

    if archive.is_piped() {
        run.delete_folder_unless_resumable(destination).await?;
        done.archives.clear();
    }

    if let Some(kept) = run.from_profile.keep_jobs
        && done.code == ExitCode::DONE
        && !args.dry_run
        && let Err(error) = prune_old_jobs_silently(run, kept.saturating_add(began.elapsed()))
    {
        run.screen.warn(&format!("old jobs are kept: {error}"));
    }
    Ok(done)
}

/// True if the backup is of all collections, or of those of its profile, can store roles and users, and nothing declines
/// them. The caller has seen that `--with-access` is not set, so its variable can only turn it off.
fn implies_access(run: &CommandContext, args: &BackupArgs) -> bool {
    let is_of_everything =
        args.all || run.from_profile.are_names_implied || args.names.iter().any(|it| it == "*");
    let can_store = !args.archive.is_piped() && args.partition.partition.is_none();
    let variable = run.environment.get(&variable_name_for_flag("with-access"));
    is_of_everything && can_store && variable.is_none() && !run.from_profile.declines_access
}

/// Adds to a refusal of the key how to end it if the `forbidden` collections were deleted, because the server gives the
/// same answer then.
fn with_hint_for_forbidden(
    error: Error,
    forbidden: &[CollectionName],
    destination: &Path,
) -> Error {
    if forbidden.is_empty() || error.kind() != Kind::Unauthorised {
        return error;
    }
    let names = Vec::from_iter(forbidden.iter().map(CollectionName::as_str));
    let retire = PrintedCommand::new(Verb::Prune)
        .operands(&names)
        .with([Flag::Retire, Flag::From(printed::absolute(destination))]);
    error.with_further_hint(&format!(
        "if {} should no longer be saved, use --exclude or `exclude` in the profile, or delete the \
         archives with `{retire}`",
        some_of(&names)
    ))
}

fn selector(args: &BackupArgs) -> Selector {
    Selector {
        names: args.names.clone(),
        all: args.all,
        exclude: args.exclude.clone(),
        with_references: args.with_references,
    }
}

/// Records at the destination that the server has none of the selected collections, if that is why the backup fails.
async fn record_if_collections_deleted(
    session: &Session,
    ends: &Connections,
    args: &BackupArgs,
    is_append_only: bool,
) {
    let archive = &args.archive;
    let connection = &ends.main.connection;
    if !args.dry_run
        && !archive.is_piped()
        && let (Ok(destination), Ok(address)) = (archive.folder(), connection.address())
    {
        let backup = FruitlessBackup {
            selector: selector(args),
            cluster: archive.cluster_label.clone().unwrap_or(address),
            destination,
            writing: StorageWriteOptions {
                is_group_readable: archive.group_readable,
                is_append_only,
            },
        };
        Box::pin(backup.record_if_all_deleted(session, connection)).await;
    }
}

/// The folder that the backup writes to: that of `--output`, or a temporary one if the archive goes into a pipe.
async fn open_destination(
    run: &CommandContext,
    args: &BackupArgs,
    archive: &ArchiveFlags,
    session: &Session,
) -> Result<PathBuf> {
    let destination = if archive.is_piped() {
        refuse_access_flag_with_pipe(args.with_access)?;
        run.refuse_pipe_with_checkpoint()?;
        run.folder_for_stdout_archive(session).await?
    } else {
        archive.folder()?
    };
    if ["json", "yaml"]
        .iter()
        .any(|it| destination.as_os_str() == *it)
    {
        let note = "--output names the folder for the archives; for output as JSON, pass --json";
        run.screen.note(note);
    }
    Ok(destination)
}

/// Sets the `options` of one collection that follow directly from the flags and the profile.
fn apply_flags(
    options: BackupOptions,
    run: &CommandContext,
    args: &BackupArgs,
    archive: &ArchiveFlags,
) -> BackupOptions {
    // The two older flags win over --activate-every.
    let activate_every = if args.activate_tenants || args.skip_inactive {
        None
    } else {
        args.activate_every
    };
    let activates = args.activate_tenants || activate_every.is_some();
    BackupOptions {
        format: archive_format_from_flags(archive),
        codec: codec_from_flags(archive),
        schema_only: args.schema_only,
        verify: args.verify,
        skip_vectors: args.selection.skip_vectors,
        tenants: args.selection.tenants.clone(),
        inactive: inactive_tenant_policy(activates, args.skip_inactive),
        skips_offloaded: activates && (args.skip_inactive || args.activate_every.is_some()),
        activate_every,
        subset: args.selection.subset.subset(),
        is_group_readable: archive.group_readable,
        labels: Labels {
            tags: archive.tags.clone(),
            note: archive.note.clone().unwrap_or_default(),
            cluster: archive.cluster_label.clone().unwrap_or_default(),
        },
        block_writes: args
            .block_writes
            .then_some(BlockedUntil::Read(args.block_writes_at_most)),
        delivery: archive.is_piped().then(pipes::delivery_to_stdout),
        keep_last: archive.keep_last,
        keep_tags: archive.keep_tags.clone(),
        keep_periods: run.from_profile.periods,
        ..options
    }
}

/// Drops the values of `--keep-tag` if the backup has no other retention rule, because tags alone are no rule for a
/// backup. Warns unless a variable has set them.
fn drop_unused_keep_tags(run: &CommandContext, archive: &mut ArchiveFlags) {
    if archive.keep_last.is_some() || run.from_profile.periods != KeptPeriods::default() {
        return;
    }
    let tags = std::mem::take(&mut archive.keep_tags);
    // The variable may be set to protect archives from every command.
    if !tags.is_empty() && !run.line.globals.variables.contains_key("keep-tag") {
        run.screen.warn_despite_quiet(&format!(
            "--keep-tag `{}` is the only rule of retention, so this backup deletes no archive; add \
             --keep-last to delete old ones, or pass --tag to tag the new ones",
            tags.join(",")
        ));
    }
}

/// Deletes the records of old jobs. A job that cannot be removed stays without a warning; `status` and `jobs prune`
/// report it.
fn prune_old_jobs_silently(run: &CommandContext, older_than: Duration) -> Result<()> {
    let state = run.read_only_state_dir()?;
    commands::prune_jobs(&state, older_than, false)?;
    if let Some(checkpoint) = state.checkpoint() {
        commands::delete_jobless_logs(checkpoint)?;
    }
    Ok(())
}

fn differential_from_flags(flags: &DifferentialFlags) -> Option<Differential> {
    flags.differential.then(|| Differential {
        full_every: flags
            .full_every
            .unwrap_or(Differential::default().full_every),
        compares_content: flags.compare == Some(ChangeDetection::Content),
    })
}

fn require_folder_archive(archive: &ArchiveFlags, what: &str) -> Result<()> {
    let hint = match archive.format {
        _ if archive.is_piped() => "pass a folder with --output",
        Some(FormatArg::Json) => "leave --format out, or pass --format jsonl or --format parquet",
        _ => return Ok(()),
    };
    Err(usage_error_nothing_changed(format!("{what} is a folder, not a document")).with_hint(hint))
}

/// How inactive tenants are treated, according to `--activate-tenants` and `--skip-inactive`.
pub(super) fn inactive_tenant_policy(activate_tenants: bool, skip_inactive: bool) -> Inactive {
    match (activate_tenants, skip_inactive) {
        (true, _) => Inactive::Activate,
        (false, true) => Inactive::Skip,
        (false, false) => Inactive::Refuse,
    }
}

fn archive_format_from_flags(archive: &ArchiveFlags) -> Format {
    match archive.chosen_format() {
        FormatArg::Json => Format::Json,
        FormatArg::Jsonl => Format::Jsonl,
        FormatArg::Parquet => Format::Parquet,
    }
}

fn codec_from_flags(archive: &ArchiveFlags) -> Codec {
    match archive.chosen_compression() {
        Compression::None => Codec::None,
        Compression::Gzip => Codec::Gzip,
        Compression::Zstd => Codec::Zstd,
        Compression::Lz4 => Codec::Lz4,
    }
}
