//! `col backup`.

use crate::api::{BackupOptions, Differential, Limits, Request};
use crate::archive::Format;
use crate::cli::args::added::AppendFlags;
use crate::cli::args::backup::{BackupArgs, Compression, Format as FormatArg};
use crate::cli::args::keys::{Compare, DifferentialFlags};
use crate::cli::config::{Purpose, profile};
use crate::cli::run::request::Connections;
use crate::cli::run::several::{Choice, ChosenCollections, choose};
use crate::cli::run::{Done, Run, pipes};
use crate::commands::request::AccessOptions;
use crate::commands::{BlockedUntil, Inactive, Labels};
use crate::error::{Error, Kind, Result};
use crate::format::Codec;
use crate::model::Selector;

pub(super) async fn run(run: &Run, args: &BackupArgs) -> Result<Done> {
    let (differential, encrypt_to) = (differential(run.line.added()?), run.encrypt_to()?);
    let args = &match (differential, &encrypt_to) {
        (Some(_), _) => as_folder(args, "a differential archive")?,
        (_, Some(_)) => as_folder(args, "an encrypted archive")?,
        _ => args.clone(),
    };
    let purpose = if args.block_writes {
        Purpose::Write
    } else {
        Purpose::Read
    };
    let ends = Connections::to(run.connect(purpose)?);
    let is_append_only = is_append_only(run, &ends, !args.is_piped())?;
    let needs_folder = is_append_only || run.place.0.is_some();
    let args = &BackupArgs {
        format: args.format.or(needs_folder.then_some(FormatArg::Jsonl)),
        ..args.clone()
    };
    let session = run.session(&args.tuning, &args.resume)?;
    let choice = Choice {
        names: &args.names,
        all: args.all,
        exclude: &args.exclude,
        with_references: args.with_references,
    };
    let ChosenCollections { names, existing } =
        choose(&session, &ends.main.connection, choice).await?;
    if let Some((metrics, existing)) = run.screen.metrics().zip(existing) {
        metrics.set_existing(existing);
    }
    let destination = if args.is_piped() {
        run.refuse_piped_access()?;
        run.refuse_pipe_with_checkpoint()?;
        run.outgoing(&session).await?
    } else {
        args.folder()?
    };
    let options = |name| BackupOptions {
        format: format(args),
        codec: codec(args),
        schema_only: args.schema_only,
        verify: args.verify,
        skip_vectors: args.skip_vectors,
        tenants: args.tenants.clone(),
        inactive: inactive(args.activate_tenants, args.skip_inactive),
        subset: args.subset.subset(),
        is_group_readable: args.group_readable,
        is_append_only,
        labels: Labels {
            tags: args.tags.clone(),
            note: args.note.clone().unwrap_or_default(),
            cluster: args.cluster_label.clone().unwrap_or_default(),
        },
        block_writes: args
            .block_writes
            .then_some(BlockedUntil::Read(args.block_writes_at_most)),
        delivery: args.is_piped().then(pipes::to_output),
        keep_last: args.keep_last,
        differential,
        encrypt_to: encrypt_to.clone(),
        ..BackupOptions::new(name, &destination)
    };
    let mut request = Request::backup(names.into_iter().map(options)).limits(Limits {
        part_size: Some(args.part_size),
        resume_within: args.resume_within,
        fail_fast: args.fail_fast,
        parallel_collections: args.parallel_collections,
        ..run.limits(&args.tuning, Limits::default())?
    });
    request.selector = Some(Selector {
        names: args.names.clone(),
        all: args.all,
        exclude: args.exclude.clone(),
        with_references: args.with_references,
    });
    let access = AccessOptions { new_keys_to: None };
    request.access = run.is_with_access()?.then_some(access);
    let mut done = run.carry_out(&session, &ends, request).await?;
    if args.is_piped() {
        run.release(destination).await?;
        done.archives.clear();
    }
    Ok(done)
}

fn differential(flags: DifferentialFlags) -> Option<Differential> {
    flags.differential.then(|| Differential {
        full_every: flags
            .full_every
            .unwrap_or(Differential::default().full_every),
        compares_content: flags.compare == Some(Compare::Content),
    })
}

/// The arguments with a folder as the default format; refuses a document.
fn as_folder(args: &BackupArgs, what: &str) -> Result<BackupArgs> {
    let hint = match args.format {
        _ if args.is_piped() => "pass a folder with --output",
        Some(FormatArg::Json) => "leave --format out, or pass --format jsonl or --format parquet",
        format => {
            let format = format.or(Some(FormatArg::Jsonl));
            return Ok(BackupArgs {
                format,
                ..args.clone()
            });
        }
    };
    Err(
        Error::new(Kind::Usage, format!("{what} is a folder, not a document"))
            .with_kept("nothing was changed")
            .with_hint(hint),
    )
}

/// What `--append-only` says, or the profile if the command `has_destination`.
pub(super) fn is_append_only(run: &Run, ends: &Connections, has_destination: bool) -> Result<bool> {
    let args: AppendFlags = run.line.added()?;
    match &ends.main.profile {
        _ if args.append_only => Ok(true),
        Some(name) if has_destination => profile::is_append_only(name, &run.environment),
        _ => Ok(false),
    }
}

/// What `--activate-tenants` and `--skip-inactive` say.
pub(super) fn inactive(activate_tenants: bool, skip_inactive: bool) -> Inactive {
    match (activate_tenants, skip_inactive) {
        (true, _) => Inactive::Activate,
        (false, true) => Inactive::Skip,
        (false, false) => Inactive::Refuse,
    }
}

fn format(args: &BackupArgs) -> Format {
    match args.chosen_format() {
        FormatArg::Json => Format::Json,
        FormatArg::Jsonl => Format::Jsonl,
        FormatArg::Parquet => Format::Parquet,
    }
}

fn codec(args: &BackupArgs) -> Codec {
    match args.chosen_compression() {
        Compression::None => Codec::None,
        Compression::Gzip => Codec::Gzip,
        Compression::Zstd => Codec::Zstd,
        Compression::Lz4 => Codec::Lz4,
    }
}
