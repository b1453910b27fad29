//! `jobs …`.

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use super::super::config::Purpose;
use super::request::Connections;
use super::{CommandContext, CommandOutcome, connect, connect_job};
use crate::api::{Limits, Request};
use crate::cli::flags::job::ResumeArgs;
use crate::cli::flags::job_commands::{
    FinishArgs, JobArgs, JobsCancelArgs, JobsCommand, JobsLsArgs, JobsPruneArgs, JobsResumeArgs,
    ResumeOrFinishFlags,
};
use crate::cli::flags::restore::{RestoreArgs, is_path, refuse_verify_with_kept_references};
use crate::cli::numbers::{duration, format_to_minute};
use crate::cli::render::narrow_table::NarrowTableLayout;
use crate::cli::report::{account, overview};
use crate::cli::run::connect::override_node_addresses;
use crate::cli::usage::usage_error_nothing_changed;
use crate::commands::request::{Task, Work};
use crate::commands::{self, Endpoint, JobOrRun, RecordedCommand};
use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Remedy, Result};
use crate::event::Plan;
use crate::journal::{Listed, State, StateDir};
use crate::printed::{self, Flag, PrintedCommand};
use crate::recorded::{JobList, RecordedJob, RunState, RunStatus, named};
use crate::session::Session;
use crate::session::server::Servers;

pub(super) async fn run(run: &CommandContext, command: &JobsCommand) -> Result<CommandOutcome> {
    match command {
        JobsCommand::Ls(args) => list(run, args),
        JobsCommand::Show(args) => show(run, args),
        JobsCommand::Watch(args) => super::monitor::watch::watch(run, args, job_as_json).await,
        JobsCommand::Resume(args) => resume(run, args).await,
        JobsCommand::Cancel(args) => cancel(run, args).await,
        JobsCommand::Prune(args) => prune(run, args),
        JobsCommand::Finish(args) => finish_partitioned_job(run, args).await,
    }
}

fn list(run: &CommandContext, args: &JobsLsArgs) -> Result<CommandOutcome> {
    let state = run.state_dir_with_partition_progress()?;
    let all = JobList::all(&state)?.with_latest_counts(&state);
    let mut runs = RunState::all(&state)?;
    let jobs = all.shown(args.unfinished);
    runs.retain(|it| !args.unfinished || it.status(&all) == RunStatus::Unfinished);
    if run.line.output.json {
        for job in jobs {
            run.screen.data_of("job", String::new, job_as_json(job))?;
        }
        for it in &runs {
            run.print_plan("run", &commands::describe_run(&state, it, &all)?)?;
        }
        return Ok(CommandOutcome::default());
    }
    let terminal = run.screen.table_width();
    let is_narrow = terminal.is_some_and(|it| it < WIDE_TERMINAL_COLUMNS);
    // A run stands in front of its first job.
    let mut rows = Vec::new();
    for job in jobs {
        let own = |it: &RunState| job.state.as_ref().is_ok_and(|job| it.has(job));
        if let Some(at) = runs.iter().position(own) {
            rows.push(row_of_run(&state, &runs.remove(at), &all)?);
        }
        rows.push(row(&state, job, is_narrow));
    }
    for it in &runs {
        rows.push(row_of_run(&state, it, &all)?);
    }
    let table = NarrowTableLayout {
        numbers: &[4, 5, 7],
        names: 2,
        // `jobs show` has the duration and the start. Scripts get every column.
        optional: if terminal.is_some() { &[7, 6] } else { &[] },
        wanted_name: 12,
    };
    let heading = run.screen.headings_with_time_zone(&HEADING);
    run.screen
        .table(&table.render(&heading, rows, terminal.unwrap_or(ASSUMED_PIPE_COLUMNS)))?;
    Ok(CommandOutcome::default())
}

/// In a pipe, the names of collections are shortened as for a terminal of this width.
const ASSUMED_PIPE_COLUMNS: usize = 80;

/// The terminal width in columns below which `jobs ls` shows the progress of an unfinished job only as a percentage.
const WIDE_TERMINAL_COLUMNS: usize = 100;

const HEADING: [&str; 8] = [
    "job",
    "kind",
    "collection",
    "status",
    "objects",
    "exit",
    "started",
    "took",
];

fn row(jobs: &StateDir, listed: &Listed, is_narrow: bool) -> Vec<String> {
    let dash = || "-".to_owned();
    let status = commands::status(listed).to_owned();
    let mut row = vec![dash(); HEADING.len()];
    row[0] = listed.id.to_string();
    row[3] = status;
    if let Ok(state) = &listed.state {
        let history = jobs.read_history(&listed.id);
        let done = state.tally.accepted + state.tally.rejected + history.unchanged;
        row[1] = RecordedJob::of(state).kind().noun().to_owned();
        row[2] = state.collection().to_owned();
        row[2].extend(
            RecordedJob::of(state)
                .partitioned_run_id()
                .map(|id| format!(" ({id})")),
        );
        row[4] = match state.total {
            Some(total @ 1..) if !state.is_done && is_narrow => {
                format!("{}%", (done.saturating_mul(100) / total).min(100))
            }
            Some(total) if !state.is_done => {
                format!("{}/{}", grouped(done), grouped(total))
            }
            _ => grouped(done),
        };
        row[5] = state
            .last_exit_code()
            .map_or_else(dash, |code| code.to_string());
        row[6] = state.started_at().map_or_else(|_| dash(), format_to_minute);
        if !history.runs.is_empty() {
            row[7] = account::duration_text(history.running_time_millis());
        }
    }
    row
}

fn row_of_run(jobs: &StateDir, run: &RunState, all: &JobList) -> Result<Vec<String>> {
    Ok(vec![
        run.id.to_string(),
        "run".to_owned(),
        run.collections.join(", "),
        commands::status_of_run(jobs, run, all)?.to_owned(),
        "-".to_owned(),
        run.exit_code
            .map_or("-".to_owned(), |code| code.to_string()),
        format_to_minute(run.started),
        run.lasted.map_or("-".to_owned(), duration),
    ])
}

pub(super) fn job_as_json(listed: &Listed) -> Value {
    let status = commands::status(listed);
    match &listed.state {
        Err(error) => {
            json!({"job": listed.id.as_str(), "status": status, "error": error.to_string()})
        }
        Ok(state) => {
            let identity = &state.spec.identity;
            json!({
                "job": listed.id.as_str(),
                "status": status,
                "kind": identity.kind.to_string(),
                "collection": state.collection(),
                "source": identity.source,
                "target": identity.target,
                "objects_done": state.tally.accepted + state.tally.rejected,
                "objects_rejected": state.tally.rejected,
                "objects_total": state.total,
                "exit_code": state.last_exit_code(),
                "started": state.started,
                "run": RecordedJob::of(state).run_id(),
                "run_id": RecordedJob::of(state).partitioned_run_id(),
            })
        }
    }
}

fn show(run: &CommandContext, args: &JobArgs) -> Result<CommandOutcome> {
    let state = run.state_dir_with_partition_progress()?;
    let all = JobList::all(&state)?.with_latest_counts(&state);
    let id = match JobOrRun::find(&state, args.id.as_deref().unwrap_or_default())? {
        JobOrRun::Job(id) => id,
        JobOrRun::Run(found) => {
            run.print_plan("run", &commands::describe_run(&state, &found, &all)?)?;
            return Ok(CommandOutcome::default());
        }
    };
    let listed = all
        .get(&id)
        .ok_or_else(|| Error::new(Kind::NotFound, format!("job {id} was deleted meanwhile")))?;
    let mut plan = commands::describe_job(&state, listed)?;
    overview::build_job_overview(&mut plan, &state, listed);
    plan.member("job", id.as_str());
    run.print_plan("job", &plan)?;
    Ok(CommandOutcome::default())
}

/// The connections of a job, as it has recorded them. The source of a copy comes with its purpose. From now on, printed
/// commands reach the `main` server in the same way.
fn reconnect(
    run: &CommandContext,
    main: &Endpoint,
    purpose: Purpose,
    source: Option<(&Endpoint, Purpose)>,
) -> Result<Connections> {
    if source.is_some()
        && let Some(flag) = connect::typed_server_flag(&run.line.globals)
    {
        let message = format!(
            "--{flag} is ambiguous: job {} is a copy and has two servers",
            main.id
        );
        return Err(usage_error_nothing_changed(message).with_hint(
            "leave the flag out, or run `elysiactl col copy` again with --resume and both servers",
        ));
    }
    let connect =
        |end, purpose| connect_job::connect(&run.line.globals, &run.environment, end, purpose);
    let Some((source, purpose_of_source)) = source else {
        let only = connect(main, purpose)?;
        run.set_printed_server_from_job(&only.reached);
        return Ok(Connections::to(run.register_connection_with_screen(only)));
    };
    let mut from = connect(source, purpose_of_source)?;
    let mut to = connect(main, purpose)?;
    let flag = if from.connection.url == to.connection.url {
        "--grpc-url"
    } else {
        "--target-grpc-url"
    };
    from.set_resumed_copy_grpc_hints(source.reached.as_ref(), "--grpc-url");
    to.set_resumed_copy_grpc_hints(main.reached.as_ref(), flag);
    run.set_printed_server_from_job(&to.reached);
    Ok(Connections {
        source: Some(run.register_connection_with_screen(from)),
        main: run.register_connection_with_screen(to),
    })
}

/// The connections for a recorded request, if the profiles allow it as they are now.
fn reconnect_for_request(run: &CommandContext, recorded: &RecordedCommand) -> Result<Connections> {
    let RecordedCommand {
        main,
        source,
        needs,
        ..
    } = recorded;
    let source = source.as_ref().zip(needs.source.map(Purpose::from));
    let ends = reconnect(run, main, needs.main.into(), source)?;
    ends.refuse_destroying_protected(needs)?;
    Ok(ends)
}

fn session_to_resume_or_restart(
    run: &CommandContext,
    flags: &ResumeOrFinishFlags,
    restart: bool,
) -> Result<Session> {
    let wish = ResumeArgs {
        resume: !restart,
        restart,
        moved: flags.moved,
    };
    run.session_for_jobs(&flags.job.tuning, &wish)
}

/// Carries out a recorded request with the limits of this command line.
async fn run_recorded_command(
    run: &CommandContext,
    flags: &ResumeOrFinishFlags,
    session: &Session,
    ends: &Connections,
    mut recorded: RecordedCommand,
) -> Result<CommandOutcome> {
    let request = &mut recorded.request;
    request.limits = run.override_limits_with_flags(&flags.job, request.limits.clone())?;
    request.limits.resume_within = flags.resume_within.unwrap_or(request.limits.resume_within);
    let runner = run.runner(session, ends, request)?;
    run.report_request_outcomes(
        session,
        &recorded.request,
        runner.run_recorded(&recorded).await,
    )
}

/// The folder in which the `words` of `--use-archive` are looked up as ids: that of the restore's first archive. `None` if
/// a word may be the name of a file in the working directory.
fn folder_for_archive_ids<'w>(work: &'w Work, words: &[String]) -> Option<&'w str> {
    let Work::Restore(restores) = work else {
        return None;
    };
    let is_id =
        |word: &str| word.chars().all(|it| it.is_ascii_hexdigit()) && !Path::new(word).exists();
    if !words.iter().all(|word| is_path(word) || is_id(word)) {
        return None;
    }
    let folder = restores.first()?.archive.parent()?.to_str()?;
    (!folder.is_empty()).then_some(folder)
}

async fn resume(run: &CommandContext, args: &JobsResumeArgs) -> Result<CommandOutcome> {
    let session = session_to_resume_or_restart(run, &args.later, args.restart)?;
    let mut recorded = JobOrRun::find(&session.state, args.id.as_deref().unwrap_or_default())?
        .command_to_resume(&session.state)?;
    let ends = reconnect_for_request(run, &recorded)?;
    let request = &mut recorded.request;

    if args.restart
        && matches!(&request.work, Work::Copy(all) if all.iter().any(|it| it.reshape_hash.is_some()))
    {
        let message =
            "the job has not recorded its changes to the schema, so it cannot start over by its id";
        return Err(Error::new(Kind::Usage, message)
            .with_hint("run `elysiactl col copy` again with --restart"));
    }
    if args.no_wait_for_index
        && matches!(&request.work, Work::Copy(all) if all.iter().any(|it| it.switch_alias.is_some()))
    {
        let message = "the job switches an alias, so it must wait for the index";
        return Err(Error::new(Kind::Usage, message).with_hint("leave --no-wait-for-index out"));
    }

    let from = folder_for_archive_ids(&request.work, &args.use_archive);
    let replacements = run
        .replacement_archive_paths(&args.use_archive, from)
        .await?;
    if !replacements.is_empty() {
        let limits = run.override_limits_with_flags(&args.later.job, request.limits.clone())?;
        let session = limits.session_with_limits(&session);
        commands::apply_use_archive_flag(&session, &recorded.main.id, request, &replacements)?;
    }

    request.names_no_job = args.bare.is_typed;
    if args.bare.adds_verify {
        enable_verify(&mut request.work)?;
    }
    request.limits.skips_index_wait |= args.no_wait_for_index;
    override_node_addresses(&mut request.limits.target_node_urls, &args.target_node_url)?;
    // The first command has not confirmed what a restart deletes.
    request.is_forced = args.force || request.is_forced && recorded.is_trusted && !args.restart;

    let may_be_bare = matches!(request.work, Work::Restore(_) | Work::Backup(_));
    let restart = printed::jobs_resume(&recorded.main.id).with([Flag::Restart]);
    let mut done = run_recorded_command(run, &args.later, &session, &ends, recorded).await?;
    if may_be_bare {
        // The typed command may be `--resume` alone, which does not take that flag.
        done.error = done
            .error
            .map(|it| with_restart_command_in_hint(it, &restart));
    }
    Ok(done)
}

/// Turns `--verify` on in a recorded backup or restore.
fn enable_verify(work: &mut Work) -> Result<()> {
    match work {
        Work::Backup(all) => all.iter_mut().for_each(|it| it.verify = true),
        Work::Restore(all) if all.iter().all(|it| it.retry.is_none()) => {
            for options in all.iter_mut().filter(|it| !it.verify) {
                refuse_verify_with_kept_references(
                    options.merge && !options.fills && options.skip_references,
                    true,
                )?;
                options.verify = true;
            }
        }
        _ => {
            return Err(usage_error_nothing_changed("this job cannot be verified")
                .with_hint("leave --verify out"));
        }
    }
    Ok(())
}

/// If the hint of `error` advises to start over, makes it name this `command` in the place of `--restart`.
fn with_restart_command_in_hint(error: Error, command: &PrintedCommand) -> Error {
    let Some(Remedy::Restart(restart)) = error.remedy() else {
        return error;
    };
    let hint = restart.sentence_for_command(&command.to_string());
    error.with_hint(hint)
}

/// Runs `jobs finish`, with the request and the connection that the tasks of the partitioned job have recorded.
async fn finish_partitioned_job(run: &CommandContext, args: &FinishArgs) -> Result<CommandOutcome> {
    let session = session_to_resume_or_restart(run, &args.later, false)?;
    let Some(job) = named::newest(&session.state)? else {
        let message = format!(
            "no task has started a job with the run id `{}`",
            args.run_id
        );
        return Err(Error::new(Kind::NotFound, message).with_hint(format!(
            "run `{}` for a list of jobs, and read the output of the tasks",
            printed::jobs_ls()
        )));
    };
    let mut recorded = RecordedCommand::load_from_job(&session.state, &job.state?)?;
    let ends = reconnect_for_request(run, &recorded)?;
    let request = &mut recorded.request;
    request
        .partition
        .iter_mut()
        .for_each(|it| it.task = Task::Finish);
    run_recorded_command(run, &args.later, &session, &ends, recorded).await
}

/// Runs `col restore --retry-rejects`, with the connection that the earlier job has recorded.
pub(super) async fn retry_rejects(
    run: &CommandContext,
    args: &RestoreArgs,
    id: &str,
) -> Result<CommandOutcome> {
    let session = run.session_for_jobs(&args.job.tuning, &args.resume)?;
    let id = crate::recorded::named::find_job(&session.state, id)?;
    let options = commands::options_to_resend_rejects(&session, &id, args.definition.force_schema)?;
    let job = commands::state_of_job(&session.state, &id)?;
    let ends = reconnect_for_request(run, &RecordedCommand::load_from_job(&session.state, &job)?)?;
    let mut request = Request::restore(options)
        .limits(run.override_limits_with_flags(&args.job, Limits::default())?);
    request.limits.skips_index_wait = args.write.no_wait_for_index;
    run.run_new_request(&session, &ends, request).await
}

async fn cancel(run: &CommandContext, args: &JobsCancelArgs) -> Result<CommandOutcome> {
    // Without the check for free space: a full disk must not keep a collection blocked.
    let mut session =
        run.base_session(run.read_only_state_dir()?, Some(Duration::from_secs(20)))?;
    session.is_moved = args.moved;
    let connect = async |job: &State| connect_to_cancel(run, &session, args, job).await;
    commands::cancel_by_id(&session, &args.id, args.remove_target, connect).await?;
    Ok(CommandOutcome::default())
}

/// Connects to the servers of a job that is to be cancelled, and has the user confirm `--remove-target`.
async fn connect_to_cancel(
    run: &CommandContext,
    session: &Session,
    args: &JobsCancelArgs,
    job: &State,
) -> Result<Servers> {
    let id = &job.job;
    let purpose = if args.remove_target {
        Purpose::Destroy
    } else if RecordedJob::of(job).kind().only_reads() {
        Purpose::Read
    } else {
        Purpose::Write
    };
    let source = Endpoint::of_copy_source(job)?;
    let source = source.as_ref().map(|source| (source, Purpose::Read));
    let ends = reconnect(run, &Endpoint::from_job_state(job), purpose, source)?;
    if args.remove_target {
        for target in job.spec.identity.targets() {
            let mut plan = Plan::new(format!("cancel job {id} and delete collection `{target}`"));
            plan.field("server", &ends.main.connection.url);
            RecordedJob::of(job).add_foreign_objects_to_deletion_plan(target, &mut plan)?;
            let asker = run.confirmation_prompter(session, args.force, &ends.main.protect);
            asker.confirm_deletion_by_name(&plan, target).await?;
        }
    }
    Ok(ends.servers())
}

fn prune(run: &CommandContext, args: &JobsPruneArgs) -> Result<CommandOutcome> {
    // Without the check for free space: this command frees it.
    let state = run.read_only_state_dir()?;
    let pruned = commands::prune_jobs(&state, args.older_than, args.dry_run)?;
    if !args.dry_run
        && let Some(checkpoint) = state.checkpoint()
    {
        commands::delete_jobless_logs(checkpoint)?;
    }
    let word = if args.dry_run {
        "would be deleted"
    } else {
        "deleted"
    };
    run.screen.note(&format!(
        "{} {word}",
        counted(pruned.removed.len() as u64, "job")
    ));
    for id in &pruned.removed {
        run.screen
            .data_of("pruned_job", || id.to_string(), json!({"job": id.as_str()}))?;
    }
    let Some((_, first)) = pruned.refused.first() else {
        return Ok(CommandOutcome::default());
    };
    let kind = first.kind();
    for (id, error) in &pruned.refused {
        let why = format!("job {id} is kept: {error}");
        run.screen.warn(&why);
    }
    let count = counted(pruned.refused.len() as u64, "job");
    Err(
        Error::new(kind, format!("{count} could not be read or deleted")).with_hint(format!(
            "run `{}` for details; delete a folder by hand only if it is damaged",
            printed::jobs_show(&"ID")
        )),
    )
}
