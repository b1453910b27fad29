//! `col backup`.

use crate::api::{BackupOptions, Limits, Request};
use crate::archive::Format;
use crate::cli::args::backup::{BackupArgs, Compression, Format as FormatArg};
use crate::cli::config::Purpose;
use crate::cli::run::request::Connections;
use crate::cli::run::several::{Choice, ChosenCollections, choose};
use crate::cli::run::{Done, Run, pipes};
use crate::commands::request::AccessOptions;
use crate::commands::{BlockedUntil, Inactive, Labels};
use crate::error::Result;
use crate::format::Codec;
use crate::model::Selector;

pub(super) async fn run(run: &Run, args: &BackupArgs) -> Result<Done> {
    let purpose = if args.block_writes {
        Purpose::Write
    } else {
        Purpose::Read
    };
    let ends = Connections::to(run.connect(purpose)?);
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
