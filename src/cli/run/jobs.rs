//! `jobs …`.

use std::path::PathBuf;
use std::time::Duration;

use serde_json::{Value, json};

use super::super::args::added::JobsResumeFlags;
use super::super::args::job::{ResumeArgs, TuningArgs};
use super::super::args::restore::RestoreArgs;
use super::super::args::tools::{
    JobArgs, JobsCancelArgs, JobsCommand, JobsLsArgs, JobsPruneArgs, JobsResumeArgs,
};
use super::super::config::Purpose;
use super::super::protect::refuse_protected;
use super::super::render::render_table;
use super::several::{Several, complete_archive};
use super::{Done, Run, connect};
use crate::commands::{self, Session};
use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Plan, Reporter};
use crate::job::JobKind;
use crate::journal::{Listed, State, StateDir};
use crate::weaviate::Connection;

pub(super) async fn run(run: &Run, command: &JobsCommand) -> Result<Done> {
    match command {
        JobsCommand::Ls(args) => list(run, args),
        JobsCommand::Show(args) => show(run, args),
        JobsCommand::Watch(args) => super::monitor::watch::watch(run, args, members).await,
        JobsCommand::Resume(args) => resume(run, args).await,
        JobsCommand::Cancel(args) => cancel(run, args).await,
        JobsCommand::Prune(args) => prune(run, args),
    }
}

fn list(run: &Run, args: &JobsLsArgs) -> Result<Done> {
    let state = StateDir::look(&run.state_dir()?);
    let jobs = commands::list_jobs(&state)?;
    let jobs: Vec<&Listed> = jobs
        .iter()
        .filter(|job| !args.unfinished || !matches!(commands::status(job), "done" | "failed"))
        .collect();
    if run.invocation.cli.output.json {
        for job in jobs {
            run.screen.data_of("job", String::new, members(job))?;
        }
        return Ok(Done::default());
    }
    run.screen.table(&table(&jobs))?;
    Ok(Done::default())
}

/// The table fits into a terminal of this width.
const WIDTH: usize = 80;

/// The minimum length of a shortened collection name.
const SHORTEST_NAME: usize = 12;

const HEADING: [&str; 7] = [
    "job",
    "kind",
    "collection",
    "status",
    "objects",
    "exit",
    "started",
];

/// The table of jobs, one line each. `jobs show` and `--json` have more details.
fn table(jobs: &[&Listed]) -> String {
    let mut rows: Vec<Vec<String>> = jobs.iter().map(|job| row(job)).collect();
    let width = |column: usize| {
        let cells = rows.iter().map(|row| row[column].chars().count());
        cells.max().unwrap_or(0).max(HEADING[column].len())
    };
    let others: usize = [0, 1, 3, 4, 5, 6]
        .map(|column| width(column) + 2)
        .iter()
        .sum();
    let room = WIDTH.saturating_sub(others).max(SHORTEST_NAME);
    for row in &mut rows {
        row[2] = shortened(&row[2], room);
    }
    render_table(&HEADING, rows, &[4, 5])
}

fn shortened(name: &str, room: usize) -> String {
    match name.chars().count() > room {
        true => name.chars().take(room - 1).chain(['…']).collect(),
        false => name.to_owned(),
    }
}

fn row(listed: &Listed) -> Vec<String> {
    let dash = || "-".to_owned();
    let status = commands::status(listed).to_owned();
    let mut row = vec![dash(); HEADING.len()];
    (row[0], row[3]) = (listed.id.to_string(), status);
    if let Ok(state) = &listed.state {
        let done = state.tally.accepted + state.tally.rejected;
        row[1] = state.spec.identity.kind.to_string();
        row[2] = collection(state).to_owned();
        row[4] = match state.total {
            Some(total) if !state.is_done => {
                format!("{}/{}", grouped(done), grouped(total))
            }
            _ => grouped(done),
        };
        row[5] = exit_code(state).map_or_else(dash, |code| code.to_string());
        // The start without seconds, such as 2026-02-01 10:30.
        row[6] = state
            .started
            .chars()
            .take(16)
            .collect::<String>()
            .replace('T', " ");
    }
    row
}

/// The name of the job's collection.
fn collection(state: &State) -> &str {
    state.collection()
}

fn exit_code(state: &State) -> Option<u8> {
    state.last_exit_code()
}

fn members(listed: &Listed) -> Value {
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
                "collection": collection(state),
                "source": identity.source,
                "target": identity.target,
                "objects_done": state.tally.accepted + state.tally.rejected,
                "objects_rejected": state.tally.rejected,
                "objects_total": state.total,
                "exit_code": exit_code(state),
                "started": state.started,
            })
        }
    }
}

fn show(run: &Run, args: &JobArgs) -> Result<Done> {
    let state = StateDir::look(&run.state_dir()?);
    let id = commands::find_job(&state, &args.id)?;
    let listed = commands::list_jobs(&state)?
        .into_iter()
        .find(|job| job.id == id);
    let listed = listed
        .ok_or_else(|| Error::new(Kind::NotFound, format!("job {id} was deleted meanwhile")))?;
    let mut plan = commands::describe_job(&state, &listed)?;
    plan.member("job", id.as_str());
    run.print_plan("job", &plan)?;
    Ok(Done::default())
}

/// What a resumed job does to its server.
fn purpose(state: &State) -> Purpose {
    let identity = &state.spec.identity;
    match identity.kind {
        JobKind::Backup => Purpose::Read,
        JobKind::Restore | JobKind::Copy if !identity.merge => Purpose::Write,
        JobKind::Restore | JobKind::Copy | JobKind::Clear => Purpose::Destroy,
    }
}

/// The profile may have been changed to protect the collection after the job started.
fn refuse_if_protected(state: &State, protect: &[String]) -> Result<()> {
    let identity = &state.spec.identity;
    match (purpose(state), identity.kind) {
        (Purpose::Destroy, JobKind::Clear) => refuse_protected(&identity.source, protect),
        (Purpose::Destroy, _) => identity
            .targets()
            .try_for_each(|name| refuse_protected(name, protect)),
        _ => Ok(()),
    }
}

/// The connection to the source of a copy, as recorded by the job; `None` for other jobs.
fn source_of_copy(run: &Run, state: &State) -> Result<Option<Connection>> {
    if state.spec.identity.kind != JobKind::Copy {
        return Ok(None);
    }
    if let Some(flag) = connect::typed_server_flag(&run.invocation) {
        return Err(Error::new(
            Kind::Usage,
            format!(
                "--{flag} is ambiguous: job {} is a copy and has two servers",
                state.job
            ),
        )
        .with_kept("nothing was changed")
        .with_hint(
            "leave the flag out, or run `elysiactl col copy` again with --resume and both servers",
        ));
    }
    let at_source = commands::state_at_source(state)?;
    let connected = run.connect_to_job(&at_source, Purpose::Read)?;
    Ok(Some(connected.connection))
}

async fn resume(run: &Run, args: &JobsResumeArgs) -> Result<Done> {
    let mut session = run.session(
        &args.tuning,
        &ResumeArgs {
            resume: true,
            restart: false,
            moved: args.moved,
        },
    )?;
    let added: JobsResumeFlags = run.line.added()?;
    session.resume_within = added.resume_within.unwrap_or(session.resume_within);
    let id = commands::find_job(&session.state, &args.id)?;
    let state = commands::state_of_job(&session.state, &id)?;
    let source = source_of_copy(run, &state)?;
    let connection = reconnect(run, &mut session, &state, &args.tuning)?;
    if let Some(mut source) = source {
        source.allow_degraded = args.tuning.allow_degraded;
        let ends = (&source, &connection);
        return commands::resume_copy(&session, &id, ends)
            .await
            .map(Done::from);
    }
    let outcome = commands::resume_job(&session, &id, &connection).await?;
    let made = complete_archive(&outcome).into_iter().collect();
    let folder = PathBuf::from(&state.spec.identity.target);
    let mut all = Several::default();
    all.add(run, state.collection(), Ok(outcome), false);
    run.prune_after(
        &session,
        (folder, commands::kept_after(&state)?),
        made,
        &mut all,
    )
    .await;
    Ok(all.done())
}

/// The target of a job that continues, or whose rejects are sent again.
fn reconnect(
    run: &Run,
    session: &mut Session,
    state: &State,
    tuning: &TuningArgs,
) -> Result<Connection> {
    let connected = run.connect_to_job(state, purpose(state))?;
    refuse_if_protected(state, &connected.protect)?;
    session.reached = Some(connected.reached);
    Ok(Connection {
        allow_degraded: tuning.allow_degraded,
        ..connected.connection
    })
}

/// `col restore --retry-rejects`, with the connection that the earlier job has recorded.
pub(super) async fn retry_rejects(run: &Run, args: &RestoreArgs, id: &str) -> Result<Done> {
    let mut session = run.session(&args.tuning, &args.resume)?;
    let id = commands::find_job(&session.state, id)?;
    let state = commands::state_of_job(&session.state, &id)?;
    let connection = reconnect(run, &mut session, &state, &args.tuning)?;
    let outcome = commands::retry_rejects(&session, &id, &connection, args.force_schema).await;
    outcome.map(Done::from)
}

async fn cancel(run: &Run, args: &JobsCancelArgs) -> Result<Done> {
    // Without the check for free space: a full disk must not keep a collection blocked.
    let mut session =
        run.plain_session(StateDir::look(&run.state_dir()?), Duration::from_secs(20))?;
    session.is_moved = args.moved;
    let id = commands::find_job(&session.state, &args.id)?;
    let state = commands::state_of_job(&session.state, &id)?;
    let purpose = match (args.remove_target, state.spec.identity.kind) {
        (true, _) => Purpose::Destroy,
        (false, JobKind::Backup) => Purpose::Read,
        (false, _) => Purpose::Write,
    };
    let source = source_of_copy(run, &state)?;
    let connected = run.connect_to_job(&state, purpose)?;
    let connection = &connected.connection;
    for target in state.spec.identity.targets().filter(|_| args.remove_target) {
        let mut plan = Plan::new(format!("cancel job {id} and delete collection `{target}`"));
        plan.field("server", &connection.url);
        let plan = run.screen.with_origin(&plan);
        run.confirm(&session, &plan, target, args.force, &connected.protect)
            .await?;
    }
    match source {
        Some(source) => {
            let ends = (&source, connection);
            commands::cancel_copy(&session, &id, ends, args.remove_target).await?;
        }
        None => commands::cancel_job(&session, &id, connection, args.remove_target).await?,
    }
    Ok(Done::default())
}

fn prune(run: &Run, args: &JobsPruneArgs) -> Result<Done> {
    // Without the check for free space: this command frees it.
    let state = StateDir::look(&run.state_dir()?);
    let pruned = commands::prune_jobs(&state, args.older_than, args.dry_run)?;
    let word = if args.dry_run {
        "would be deleted"
    } else {
        "deleted"
    };
    run.screen.event(&Event::Note(&format!(
        "{} {word}",
        counted(pruned.removed.len() as u64, "job")
    )));
    for id in &pruned.removed {
        run.screen
            .data_of("pruned_job", || id.to_string(), json!({"job": id.as_str()}))?;
    }
    let Some((_, first)) = pruned.refused.first() else {
        return Ok(Done::default());
    };
    let kind = first.kind();
    for (id, error) in &pruned.refused {
        let why = format!("job {id} is kept: {error}");
        run.screen.event(&Event::Warning(&why));
    }
    let count = counted(pruned.refused.len() as u64, "job");
    Err(
        Error::new(kind, format!("{count} could not be read or deleted"))
            .with_hint("run `elysiactl jobs show ID` for details; delete a folder by hand only if it is damaged"),
    )
}
