//! `col copy`.

use std::num::NonZeroU32;

use crate::cli::args::ends::copy::CopyArgs;
use crate::cli::args::restore::OnConflict;
use crate::cli::config::Purpose;
use crate::cli::protect::refuse_protected;
use crate::cli::run::connect::Connected;
use crate::cli::run::ends::names::{self, Names};
use crate::cli::run::ends::{Second, Servers};
use crate::cli::run::restore::read_patch;
use crate::cli::run::{Done, Run};
use crate::commands::{self, BlockWrites, CopyAnswer, CopyRequest, Inactive, Reshape, Session};
use crate::error::{Error, Kind, Result};
use crate::weaviate::Connection;

pub(in crate::cli::run) async fn run(run: &Run, args: &CopyArgs) -> Result<Done> {
    let (one, two) = names::ends(args)?;
    let servers = Servers {
        run,
        target: &args.server,
    };
    servers.check_flags(&[&one, &two])?;
    if (args.catch_up || args.block_writes) && args.on_conflict != OnConflict::Overwrite {
        return Err(Error::new(
            Kind::Usage,
            "--catch-up and --block-writes replace what was changed, so they can be used only with --on-conflict overwrite",
        ));
    }
    let source = servers.connect(
        &one,
        None,
        match args.block_writes {
            // Blocking the wrong server would stop its applications.
            true => Purpose::Destroy,
            false => Purpose::Read,
        },
    )?;
    let (source_text, target_text) = (one.to_string(), two.to_string());
    let second = Second {
        typed: &target_text,
        first: one.profile().map(|profile| (profile, source_text.as_str())),
    };
    let purpose = match args.merge || !args.switch_alias.is_empty() {
        true => Purpose::Destroy,
        false => Purpose::Write,
    };
    let target = servers.connect(&two, Some(second), purpose)?;
    // The job records how the target is reached like any other job, and the source in addition.
    let _ = run.reached.set(target.reached.clone());
    let mut session = run.session(&args.tuning, &args.resume)?;
    run.look_first(
        &mut session,
        args.force || !args.merge || args.resume.resume,
    );
    let mut requests = Vec::new();
    for names in names::all(&session, &source.connection, args).await? {
        if args.merge {
            refuse_protected(names.target.as_str(), &target.protect)?;
        }
        requests.push(request(args, (&source, &target), names)?);
    }
    if !run.is_dry_run() {
        ask(run, args, &session, &mut requests, &target.protect).await?;
    }
    let outcome = commands::copy_group(&session, &requests).await;
    outcome.map(Done::from)
}

fn request(
    args: &CopyArgs,
    (source, target): (&Connected, &Connected),
    names: Names,
) -> Result<CopyRequest> {
    let server = |end: &Connected| Connection {
        allow_degraded: args.tuning.allow_degraded,
        ..end.connection.clone()
    };
    Ok(CopyRequest {
        source: server(source),
        source_reached: Some(source.reached.clone()),
        collection: names.source,
        target: server(target),
        name: names.target,
        tenants: args.tenants.clone(),
        inactive: match (args.activate_tenants, args.skip_inactive) {
            (true, _) => Inactive::Activate,
            (false, true) => Inactive::Skip,
            (false, false) => Inactive::Refuse,
        },
        subset: args.subset.subset(),
        skip_vectors: args.skip_vectors,
        revectorize: args.revectorize,
        skip_references: args.skip_references,
        merge: args.merge,
        on_conflict: args.on_conflict.into(),
        force_schema: args.force_schema,
        reshape: reshape(args)?,
        verify: args.verify,
        catch_up: args.catch_up,
        switch_alias: names.alias.map(|alias| alias.to_string()),
        block_writes: args.block_writes.then_some(BlockWrites {
            at_most: args.block_writes_at_most,
            stays: args.leave_blocked,
            drain: args.drain,
        }),
    })
}

/// Asks before data is deleted or overwritten, and before something costs money.
async fn ask(
    run: &Run,
    args: &CopyArgs,
    session: &Session,
    requests: &mut [CopyRequest],
    protect: &[String],
) -> Result<()> {
    let may_ask = args.merge
        || args.block_writes
        || !args.switch_alias.is_empty()
        || args.resume.restart
        || args.skip_vectors && !args.revectorize;
    if !may_ask {
        return Ok(());
    }
    for (plan, answer) in commands::copy_questions(session, requests).await? {
        let plan = run.screen.with_origin(&plan);
        match answer {
            CopyAnswer::Name(name) => {
                run.confirm(session, &plan, name.as_str(), args.force, protect)
                    .await?;
            }
            CopyAnswer::Cost(cost) => {
                run.agree(session, &plan, &format!("{cost}."), "--revectorize")
                    .await?;
                requests.iter_mut().for_each(|it| it.revectorize = true);
            }
        }
    }
    Ok(())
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
