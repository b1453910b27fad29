//! `col copy`.

use crate::api::{CopyOptions, Limits, Request};
use crate::cli::config::Purpose;
use crate::cli::flags::copy::CopyArgs;
use crate::cli::run::backup::inactive_tenant_policy;
use crate::cli::run::connect::override_node_addresses;
use crate::cli::run::ends::names::{self, SourceAndTargetNames};
use crate::cli::run::ends::{SecondSideSettings, SideConnector};
use crate::cli::run::exclusions::refuse_unknown_exclusions_of_copy;
use crate::cli::run::request::Connections;
use crate::cli::run::restore::requested_definition_changes;
use crate::cli::run::{CommandContext, CommandOutcome};
use crate::commands::{BlockWrites, show_collection};
use crate::error::Result;
use crate::printed;
use crate::receiver::Reshape;

pub(in crate::cli::run) async fn run(
    run: &CommandContext,
    args: &CopyArgs,
) -> Result<CommandOutcome> {
    let (one, two) = names::parse_source_and_target(args)?;
    let servers = SideConnector {
        run,
        target: &args.server,
    };
    servers.refuse_unused_connection_flags(&[&one, &two])?;

    // Blocking the wrong server would stop its applications.
    let purpose = if args.changes.block_writes {
        Purpose::Destroy
    } else {
        Purpose::Read
    };
    let source = servers.connect(&one, None, purpose)?;
    if one.profile().is_none() {
        printed::set_server_address(&source.connection.url);
    }

    let source_text = one.to_string();
    let target_text = two.to_string();
    let second = SecondSideSettings {
        headers: &args.target_headers,
        typed: &target_text,
        first: one.profile().map(|profile| (profile, source_text.as_str())),
    };
    let replaces = args.write.merge || args.changes.sync || !args.changes.switch_alias.is_empty();
    let purpose = if replaces {
        Purpose::Destroy
    } else {
        Purpose::Write
    };
    let target = servers.connect(&two, Some(second), purpose)?;

    let mut session = run.session_for_jobs(&args.job.tuning, &args.resume)?;
    run.fail_fast_if_interactive(&mut session);
    let names = names::collections_to_copy(&session, &source.connection, args).await?;
    let copied = Vec::from_iter(names.iter().map(|it| it.source.to_string()));
    let both = [&source.connection, &target.connection];
    Box::pin(refuse_unknown_exclusions_of_copy(
        &session, both, args, &copied,
    ))
    .await?;
    let reshape = requested_definition_changes(&args.definition)?;
    let options = |names| options(args, names, reshape.clone());
    let mut all = Vec::from_iter(names.into_iter().map(options));
    if all.len() > 1 && reshape.patch.is_some() {
        let mut group = Vec::new();
        for options in &mut all {
            let schema = show_collection(&session, &source.connection, &options.collection).await?;
            group.push((&mut options.reshape, schema));
        }
        Reshape::divide_patch_among_collections(group)?;
    }

    let mut request =
        Request::copy(all).limits(run.override_limits_with_flags(&args.job, Limits::default())?);
    request.is_forced = args.force;
    request.access = args.access.options()?;
    request.limits.skips_index_wait = args.write.no_wait_for_index;
    override_node_addresses(&mut request.limits.target_node_urls, &args.target_node_url)?;

    let ends = Connections {
        main: target,
        source: Some(source),
    };
    run.run_new_request(&session, &ends, request).await
}

fn options(args: &CopyArgs, names: SourceAndTargetNames, reshape: Reshape) -> CopyOptions {
    CopyOptions {
        tenants: args.selection.tenants.clone(),
        inactive: inactive_tenant_policy(args.activate_tenants, args.skip_inactive),
        subset: args.selection.subset.subset(),
        skip_vectors: args.selection.skip_vectors,
        revectorize: args.definition.revectorize,
        skip_references: args.skip_references,
        merge: args.write.merge,
        on_conflict: args.write.on_conflict.into(),
        force_schema: args.definition.force_schema,
        reshape,
        verify: args.verify,
        catch_up: args.changes.catch_up,
        switch_alias: names.alias.map(|alias| alias.to_string()),
        block_writes: args.changes.block_writes.then_some(BlockWrites {
            at_most: args.changes.block_writes_at_most,
            stays: args.changes.leave_blocked,
            drain: args.changes.drain,
        }),
        coerce_dates: args.coerce_dates,
        tenant_for_all: args.tenant_for_all.clone(),
        sync: args
            .changes
            .sync
            .then_some(args.changes.max_deletes.unwrap_or_default()),
        adopts: args.changes.adopt,
        is_matched: !names::is_named_literally(args, &names.source),
        ..CopyOptions::new(names.source, names.target)
    }
}
