//! `col restore --all`, unless it merges, replaces or switches: then the user has said what becomes of each collection.

use std::collections::BTreeSet;

use super::access::command_to_restore_omitted_roles;
use super::request::Connections;
use super::restore::{build_restore_request, open_chosen_archives, options_from_flags};
use super::{CommandContext, CommandOutcome, same_selection};
use crate::api::RestoreOptions;
use crate::cli::config::Purpose;
use crate::cli::exit::ExitCode;
use crate::cli::flags::backups::destination;
use crate::cli::flags::restore::RestoreArgs;
use crate::cli::flags::values::expand_list;
use crate::commands::request::{LeftOut, RestoreAllRequest};
use crate::commands::{
    EarlierRestore, OpenedArchives, RestoreOperation, Triage, Triaged, warn_of_left_out_access,
};
use crate::error::{Error, Kind, Result};
use crate::inventory::{self, ChosenArchives, StandIns};
use crate::job::Verdict;
use crate::printed;
use crate::recorded::RecordedJob;
use crate::session::{Session, Unfinished};

pub(super) async fn run(run: &CommandContext, args: &RestoreArgs) -> Result<CommandOutcome> {
    let from = args.choice.from.as_deref().unwrap_or_default();
    let ends = Connections::to(run.connect(Purpose::Write)?);
    let mut session = run.session_for_jobs(&args.job.tuning, &args.resume)?;
    let everything = build_restore_all_request(run, args, from)?;

    let mut earlier = EarlierRestore::find_unfinished(&session, &everything)?;
    if args.resume.resume
        && let Some(earlier) = &earlier
    {
        same_selection::continue_or_restart_job(run, args, &mut session, &ends, earlier).await?;
    }
    let restarted = earlier.take_if(|_| session.unfinished == Unfinished::Restart);

    let options = options_from_flags(run, args)?;
    let chosen = match &earlier {
        Some(earlier) => archives_of_unfinished_job(run, args, &options, from, earlier).await?,
        None => run.choose_archives(args, &options, from).await?,
    };

    let mut requests = Vec::new();
    let mut left_out = Vec::new();
    if !chosen.paths.is_empty() {
        let mut opened = open_chosen_archives(run, &session, &ends, args, options, &chosen)?;
        Box::pin(opened.match_tenant_patterns(&session, earlier.is_some())).await?;
        OpenedArchives { requests, left_out } = opened;
    }
    let omitted_access = run.find_omitted_access(&session, args, &requests).await?;
    for request in &mut requests {
        request.everything = Some(everything.clone());
    }

    let mut is_incomplete = false;
    if let Some(earlier) = earlier {
        for (request, recorded) in requests.iter_mut().zip(&earlier.options) {
            if recorded.fills {
                request.enable_merge_into_empty();
            }
        }
        left_out.extend(earlier.left_out);
    } else {
        let mut held: Vec<LeftOut> = chosen
            .held
            .iter()
            .map(|(name, error)| LeftOut::from_error(name, error))
            .collect();
        (requests, is_incomplete) = select_restores_to_run(
            run,
            &session,
            &ends,
            args,
            requests,
            &mut held,
            restarted.as_ref(),
        )
        .await?;
        // The last error is that of the command, and should be a cause.
        left_out.extend(held.into_iter().rev());
    }

    let mut done = CommandOutcome::default();
    if !requests.is_empty() || !left_out.is_empty() {
        let mut request = build_restore_request(run, args, requests, left_out)?;
        request.omitted_access = omitted_access;
        done = run.run_new_request(&session, &ends, request).await?;
    } else {
        if let Some(omitted) = omitted_access {
            let target = &ends.servers().main;
            is_incomplete |= Box::pin(omitted.warn_if_missing(&session, target)).await?;
        }
        if !is_incomplete {
            run.screen.note("everything is restored; nothing to do");
        }
    }
    if is_incomplete && done.code == ExitCode::DONE {
        done.code = ExitCode::INCOMPLETE;
    }
    Ok(done)
}

fn build_restore_all_request(
    run: &CommandContext,
    args: &RestoreArgs,
    from: &str,
) -> Result<RestoreAllRequest> {
    let place = crate::live::lookup::absolute_path(&destination(from)?)?;
    let label = args.choice.cluster_label.as_ref();
    let mut exclude = expand_list(&args.choice.exclude)?;
    exclude.sort();
    let exclude: String = exclude
        .iter()
        .map(|it| format!(" --exclude {it}"))
        .collect();
    let at = String::from_iter(run.flags_to_repeat("at").iter().map(ToString::to_string));
    Ok(RestoreAllRequest {
        source: place.trim_end_matches('/').to_owned()
            + &label.map(|it| format!(" ({it})")).unwrap_or_default(),
        // As it was typed, because an age means another time in each run.
        selection: format!("--all{at}{exclude}"),
    })
}

/// The archives that the unfinished restore job has chosen. A damaged one is chosen again, and `--use-archive` replaces
/// others.
async fn archives_of_unfinished_job(
    run: &CommandContext,
    args: &RestoreArgs,
    options: &RestoreOptions,
    from: &str,
    earlier: &EarlierRestore,
) -> Result<ChosenArchives> {
    let mut paths = Vec::from_iter(earlier.archives().map(|archive| archive.path.to_owned()));
    let mut replacements = Vec::new();
    let mut stand_ins = StandIns::default();
    if earlier.archives().any(|archive| archive.is_damaged) {
        let now = run.choose_archives(args, options, from).await?;
        let damaged = BTreeSet::from_iter(
            earlier
                .archives()
                .filter(|archive| archive.is_damaged)
                .map(|archive| archive.collection),
        );
        let named = now.collections.iter().zip(now.paths);
        replacements.extend(
            named
                .filter(|(name, _)| damaged.contains(name.as_str()))
                .map(|(_, path)| path),
        );
        stand_ins = now.stand_ins;
        stand_ins.retain(|path| replacements.contains(path));
    }
    let named = run
        .replacement_archive_paths(&args.choice.use_archive, Some(from))
        .await?;
    replacements.extend(named);
    let session = run.session_for_archive_selection()?;
    inventory::substitute_user_chosen_archives(&session, paths.iter_mut().collect(), &replacements)
        .map_err(|error| {
            let id = &earlier.job.job;
            error.with_hint(format!(
                "job {id} is unfinished; finish it with `{}`{}, then run this command again",
                printed::jobs_resume(&id),
                RecordedJob::of(&earlier.job).loss_remark()
            ))
        })?;

    let mut chosen = same_selection::recorded_archive_choice(earlier, &paths);
    chosen
        .superseded
        .retain(|path, _| !replacements.contains(path));
    chosen
        .doubtful_sources
        .retain(|path, _| !replacements.contains(path));
    run.add_stand_ins_of_latest(&args.choice, &mut stand_ins)
        .await?;
    chosen.stand_ins = stand_ins;
    Ok(chosen)
}

/// Sorts out which requests the job carries out. Also returns whether a collection that is already restored lacks
/// tenants, has a flawed archive or a stand-in, or is not wholly verified. Adds the collections that need a decision to `held`.
async fn select_restores_to_run(
    run: &CommandContext,
    session: &Session,
    ends: &Connections,
    args: &RestoreArgs,
    requests: Vec<RestoreOptions>,
    held: &mut Vec<LeftOut>,
    restarted: Option<&EarlierRestore>,
) -> Result<(Vec<RestoreOptions>, bool)> {
    if requests.is_empty() {
        return Ok((requests, false));
    }

    let operation =
        RestoreOperation::open_archives(session, &ends.servers().main, requests.clone())?;
    let names = held.iter().map(|it| it.subject.clone()).collect();
    let Triaged {
        results,
        lacks_tenants: mut is_incomplete,
    } = Box::pin(operation.triage_all_collections(names, restarted)).await?;

    let mut kept = Vec::new();
    let mut waiting = Vec::new();
    let mut with_access = Vec::new();
    let mut without_access = Vec::new();

    for (mut request, result) in requests.into_iter().zip(results) {
        let name = request
            .opened
            .as_ref()
            .map(|it| it.header().collection.to_string());
        let name = name.unwrap_or_default();
        match result {
            Triage::Create => kept.push(request),
            Triage::Fill => {
                run.screen.note(&format!(
                    "`{name}` exists and is empty; the archive is restored into it"
                ));
                request.enable_merge_into_empty();
                kept.push(request);
            }
            Triage::Done(earlier, verdict) => {
                is_incomplete |= verdict == Some(Verdict::Incomplete);
                is_incomplete |= request.warn_if_stand_in(session);
                let id = &earlier.job.job;
                run.report_already_restored(&request, id, verdict);
                run.screen
                    .note(&format!("job {id} has already restored `{name}`"));
                if earlier.has_access {
                    with_access.extend(request.opened);
                } else {
                    without_access.extend(request.opened);
                }
            }
            Triage::Held(error) if error.kind() == Kind::Declined => {
                waiting.push(LeftOut::from_error(&name, &error))
            }
            Triage::Held(error) => held.push(LeftOut::from_error(&name, &error)),
            Triage::Occupied(_, error) => {
                let mut part = LeftOut::from_error(&name, &error);
                part.is_named_elsewhere = true;
                held.push(part);
            }
        }
    }
    held.extend(waiting);

    if args.access.with_access && kept.is_empty() && !without_access.is_empty() {
        let error = Error::new(
            Kind::Mismatch,
            "the collections are restored already, but without roles and users",
        );
        let hint = match command_to_restore_omitted_roles(session, args, without_access).await? {
            Some(restore) => format!("to add these, run `{restore}`"),
            None => "the backups have no roles and users, so leave --with-access out".to_owned(),
        };
        held.push(LeftOut::from_error("--with-access", &error.with_hint(hint)));
    } else if args.access.with_access && kept.is_empty() && !with_access.is_empty() {
        let target = &ends.servers().main;
        is_incomplete |= Box::pin(warn_of_left_out_access(session, target, with_access)).await?;
    }

    Ok((kept, is_incomplete))
}
