//! `col copy`.

use std::num::NonZeroU32;

use crate::api::{CopyOptions, Limits, Request};
use crate::cli::args::added::CopyFlags;
use crate::cli::args::ends::copy::CopyArgs;
use crate::cli::config::Purpose;
use crate::cli::run::backup::inactive;
use crate::cli::run::ends::names::{self, Names};
use crate::cli::run::ends::{Second, Servers};
use crate::cli::run::request::Connections;
use crate::cli::run::restore::read_patch;
use crate::cli::run::{Done, Run};
use crate::commands::{BlockWrites, Reshape};
use crate::error::Result;

pub(in crate::cli::run) async fn run(run: &Run, args: &CopyArgs) -> Result<Done> {
    let (one, two) = names::ends(args)?;
    let servers = Servers {
        run,
        target: &args.server,
    };
    servers.check_flags(&[&one, &two])?;
    // Blocking the wrong server would stop its applications.
    let purpose = if args.block_writes {
        Purpose::Destroy
    } else {
        Purpose::Read
    };
    let source = servers.connect(&one, None, purpose)?;
    let (source_text, target_text) = (one.to_string(), two.to_string());
    let second = Second {
        typed: &target_text,
        first: one.profile().map(|profile| (profile, source_text.as_str())),
    };
    let added = run.line.added::<CopyFlags>()?;
    let replaces = args.merge || added.sync || !args.switch_alias.is_empty();
    let purpose = if replaces {
        Purpose::Destroy
    } else {
        Purpose::Write
    };
    let target = servers.connect(&two, Some(second), purpose)?;
    let mut session = run.session(&args.tuning, &args.resume)?;
    run.look_first(
        &mut session,
        args.force || !args.merge || args.resume.resume,
    );
    let names = names::all(&session, &source.connection, args).await?;
    let reshape = reshape(args)?;
    let all = names
        .into_iter()
        .map(|names| options(args, &added, names, reshape.clone()));
    let mut request = Request::copy(all).limits(run.limits(&args.tuning, Limits::default())?);
    request.is_forced = args.force;
    request.access = run.access_options()?;
    let ends = Connections {
        main: target,
        source: Some(source),
    };
    run.carry_out(&session, &ends, request).await
}

fn options(args: &CopyArgs, added: &CopyFlags, names: Names, reshape: Reshape) -> CopyOptions {
    CopyOptions {
        tenants: args.tenants.clone(),
        inactive: inactive(args.activate_tenants, args.skip_inactive),
        subset: args.subset.subset(),
        skip_vectors: args.skip_vectors,
        revectorize: args.revectorize,
        skip_references: args.skip_references,
        merge: args.merge,
        on_conflict: args.on_conflict.into(),
        force_schema: args.force_schema,
        reshape,
        verify: args.verify,
        catch_up: args.catch_up,
        switch_alias: names.alias.map(|alias| alias.to_string()),
        block_writes: args.block_writes.then_some(BlockWrites {
            at_most: args.block_writes_at_most,
            stays: args.leave_blocked,
            drain: args.drain,
        }),
        tenant_for_all: added.tenant_for_all.clone(),
        sync: added.sync.then_some(added.max_deletes),
        ..CopyOptions::new(names.source, names.target)
    }
}

/// The requested changes of the definition.
fn reshape(args: &CopyArgs) -> Result<Reshape> {
    Ok(Reshape {
        schema: None,
        patch: args.schema_patch.as_deref().map(read_patch).transpose()?,
        replication_factor: args.replication_factor.map(NonZeroU32::get),
        shards: args.shards.map(NonZeroU32::get),
        without_vectorizers: args.vectorizer.is_some(),
    })
}
