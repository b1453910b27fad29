//! The released functions. Each runs a single job with the limits of its session, and asks nothing: the caller gets the
//! questions from functions of their own. New programs use `api`.

use std::slice;
use std::sync::Arc;

use super::requests::{BackupRequest, ClearRequest, CopyRequest, RestoreRequest};
use crate::commands::backup::{FollowUpBackup, back_up};
use crate::commands::check::repair_collection;
use crate::commands::clear::{self as clearing, ClearPlan};
use crate::commands::copy::{self as copying, CopyOperation};
use crate::commands::driver::{Driver, Operation};
use crate::commands::earlier::{Earlier, Fate};
use crate::commands::live::identity::check_server_address_unchanged;
use crate::commands::live::lookup;
use crate::commands::recorded::RecordedJob;
use crate::commands::request::{ClearMethod, CopyOptions, Limits, Request, RestoreOptions, Work};
use crate::commands::restore::{self as restoring, RestoreOperation};
use crate::commands::run::jobs;
use crate::commands::run::recorded_request::{RecordedCommand, check_resumable};
use crate::commands::run::released_jobs::rebuild_job_options;
use crate::commands::session::question::{Question, Risk};
use crate::commands::session::server::{Server, Servers};
use crate::commands::session::{OperationFuture, Outcome, Session, Unfinished};
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::job::JobId;
use crate::journal::State;
use crate::model::CollectionName;
use crate::storage::Storage;
use crate::weaviate::{Connection, Role};

fn request_of(session: &Session, server: &Server, work: Work) -> Request {
    let limits = Limits {
        tuning: session.tuning.clone(),
        part_size: session.tuning.part_bytes,
        retry_for: session.policy.patience,
        resume_within: session.resume_within,
        allow_degraded: server.connection.allow_degraded,
        ..Limits::default()
    };
    Request::new(work, limits)
}

/// The unfinished job of an operation, as the driver would find it.
fn earlier_of(session: &Session, operation: &impl Operation) -> Result<Option<Earlier>> {
    let earlier = Earlier::find_and_lock(
        session,
        operation.unfinished_job_lookup_key(),
        session.unfinished,
    )?;
    if let Some(earlier) = earlier.as_ref().filter(|it| !it.blocks_new_command()) {
        operation.check_same_servers(&earlier.state)?;
    }
    Ok(earlier)
}

fn with_names(questions: Vec<Question>) -> Vec<(Plan, CollectionName)> {
    let named = |Question { plan, risk }| match risk {
        Risk::DataLoss(name) => Some((plan, name)),
        _ => None,
    };
    questions.into_iter().filter_map(named).collect()
}

fn with_texts(questions: Vec<Question>) -> Vec<(Plan, String)> {
    let worded = |Question { plan, risk }| match risk {
        Risk::Cost(text) | Risk::FlatObjects(text) => Some((plan, text)),
        Risk::DataLoss(_) | Risk::EmptyArchives(_) => None,
    };
    questions.into_iter().filter_map(worded).collect()
}

/// Backs up one collection. The outcome has the path of the archive, which appears there only when it is complete.
pub async fn backup(session: &Session, request: &BackupRequest) -> Result<Outcome> {
    backup_into(
        session,
        request,
        request.options().open_destination_storage(session)?,
    )
    .await
}

/// Like [`backup`], with a `storage` whose root is the destination of the request.
pub async fn backup_into(
    session: &Session,
    request: &BackupRequest,
    storage: Arc<dyn Storage>,
) -> Result<Outcome> {
    let server = Server::from_connection(&request.connection);
    let options = request.options();
    let request = request_of(session, &server, Work::Backup(vec![options.clone()]));
    back_up(
        &Driver::new(session, &request),
        &server,
        &options,
        storage,
        FollowUpBackup::IfOld,
    )
    .await
}

/// Inspects the collection and chooses the method. Changes nothing.
pub async fn plan_clear(session: &Session, request: &ClearRequest) -> Result<ClearPlan> {
    let client = Server::from_connection(&request.connection).new_client(Role::Target)?;
    let options = request.options();
    let key = clearing::job_identity_of_clear(&options, ClearMethod::Auto);
    let earlier = match Earlier::find_and_lock(session, &key, session.unfinished) {
        // The clear itself refuses a job that is running.
        Err(error) if error.kind() == Kind::Locked && session.unfinished == Unfinished::Refuse => {
            None
        }
        found => found?,
    };
    if let Some(earlier) = earlier.as_ref().filter(|it| !it.blocks_new_command()) {
        check_server_address_unchanged(session, &earlier.state, &client)?;
    }
    clearing::plan_clear(session, &client, &options, earlier.as_ref()).await
}

/// Clears a collection as planned. The user has seen and confirmed the plan.
pub fn clear<'a>(
    session: &'a Session,
    request: &'a ClearRequest,
    plan: ClearPlan,
) -> OperationFuture<'a, Outcome> {
    Box::pin(async move {
        let server = Server::from_connection(&request.connection);
        let options = request.options();
        let request = request_of(session, &server, Work::Clear(vec![options.clone()]));
        clearing::clear(
            &Driver::new(session, &request),
            &server,
            &options,
            Some(plan),
        )
        .await
    })
}

fn restore_options(requests: &[RestoreRequest]) -> Result<(Server, Vec<RestoreOptions>)> {
    let first = requests
        .first()
        .ok_or_else(|| Error::new(Kind::Usage, "no archive was named"))?;
    Ok((
        Server::from_connection(&first.connection),
        requests.iter().map(RestoreRequest::options).collect(),
    ))
}

/// Restores one archive.
pub async fn restore(session: &Session, request: &RestoreRequest) -> Result<Outcome> {
    restore_group(session, slice::from_ref(request)).await
}

/// Restores archives as one job: first all definitions, then all objects, then all references.
pub fn restore_group<'a>(
    session: &'a Session,
    requests: &'a [RestoreRequest],
) -> OperationFuture<'a, Outcome> {
    Box::pin(async move {
        let (server, options) = restore_options(requests)?;
        let request = request_of(session, &server, Work::Restore(options.clone()));
        restoring::restore(&Driver::new(session, &request), &server, &options).await
    })
}

/// Puts archives in the order in which their job keeps them: the order in which they are named is no part of it.
pub fn put_in_order(requests: &mut [RestoreRequest]) -> Result<()> {
    lookup::sort_by_absolute_path(requests, |request| &request.archive)
}

/// The archives whose collections refer to one that is neither restored with them nor on the server, directly or through
/// others, by their places.
pub async fn without_targets(
    session: &Session,
    requests: &[RestoreRequest],
) -> Result<Vec<(usize, Error)>> {
    let (server, options) = restore_options(requests)?;
    RestoreOperation::open_archives(session, &server, options)?
        .archives_lacking_reference_targets()
        .await
}

/// The questions before a restart: what it deletes and the name to type for each collection. Empty if it deletes no
/// data.
pub async fn restart_questions(
    session: &Session,
    requests: &[RestoreRequest],
) -> Result<Vec<(Plan, CollectionName)>> {
    let Ok((server, options)) = restore_options(requests) else {
        return Ok(Vec::new());
    };
    let operation = RestoreOperation::open_archives(session, &server, options)?;
    let Some(earlier) = Earlier::find_and_lock(
        session,
        operation.unfinished_job_lookup_key(),
        Unfinished::Restart,
    )?
    else {
        return Ok(Vec::new());
    };
    operation.check_same_servers(&earlier.state)?;
    operation
        .questions_before_restart(&earlier)
        .await
        .map(with_names)
}

/// The questions before a merge: the plan and the name to type for each collection. Empty if no data would be
/// overwritten, or if the user has already confirmed the unfinished job.
pub async fn merge_questions(
    session: &Session,
    requests: &[RestoreRequest],
) -> Result<Vec<(Plan, CollectionName)>> {
    let (server, options) = restore_options(requests)?;
    let operation = RestoreOperation::open_archives(session, &server, options)?;
    let group = operation.plan_targets().await?;
    let earlier = earlier_of(session, &operation)?;
    let questions = restoring::overwrite_confirmation_questions(session, &group, earlier.as_ref());
    questions.await.map(with_names)
}

/// The questions before the server computes vectors: the plan and the cost for each collection.
pub async fn vectorize_questions(
    session: &Session,
    requests: &[RestoreRequest],
) -> Result<Vec<(Plan, String)>> {
    let (server, options) = restore_options(requests)?;
    let operation = RestoreOperation::open_archives(session, &server, options)?;
    let group = operation.plan_targets().await?;
    let earlier = earlier_of(session, &operation)?;
    let questions = restoring::vector_cost_questions(session, &group, earlier.as_ref());
    questions.await.map(with_texts)
}

/// The questions before the members of objects without `properties` are restored as their properties: each plan, and
/// what is asked.
pub async fn flat_questions(
    session: &Session,
    requests: &[RestoreRequest],
) -> Result<Vec<(Plan, String)>> {
    let (server, options) = restore_options(requests)?;
    let operation = RestoreOperation::open_archives(session, &server, options)?;
    operation
        .questions_about_missing_properties_key()
        .await
        .map(with_texts)
}

/// Sends the rejected objects of a finished restore again. Objects that were changed in the collection since are kept.
/// With `force_schema`, differences of the definition are accepted.
pub async fn retry_rejects(
    session: &Session,
    id: &JobId,
    connection: &Connection,
    force_schema: bool,
) -> Result<Outcome> {
    let server = Server::from_connection(connection);
    let options = jobs::options_to_resend_rejects(session, id, force_schema)?;
    let request = request_of(session, &server, Work::Restore(options.clone()));
    restoring::restore(&Driver::new(session, &request), &server, &options).await
}

/// The source, the target and the options.
fn copy_options(requests: &[CopyRequest]) -> Result<(Server, Server, Vec<CopyOptions>)> {
    let first = requests
        .first()
        .ok_or_else(|| Error::new(Kind::Usage, "no collection was named"))?;
    let source = Server {
        reached: first.source_reached.clone(),
        ..Server::from_connection(&first.source)
    };
    Ok((
        source,
        Server::from_connection(&first.target),
        requests.iter().map(CopyRequest::options).collect(),
    ))
}

/// Copies a collection: its definition, tenants with their states, objects, references and aliases. Objects that were
/// changed in the source in the meantime are counted.
pub async fn copy(session: &Session, request: &CopyRequest) -> Result<Outcome> {
    copy_group(session, slice::from_ref(request)).await
}

/// Copies collections as one job: first all definitions, then all objects, then all references. The requests may differ
/// only in their names and aliases. Their order is part of the job's identity.
pub async fn copy_group(session: &Session, requests: &[CopyRequest]) -> Result<Outcome> {
    let (source, target, options) = copy_options(requests)?;
    let request = request_of(session, &target, Work::Copy(options.clone()));
    copying::copy(&Driver::new(session, &request), &source, &target, &options).await
}

/// How a question is answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyAnswer {
    /// By typing the name of the collection whose data is deleted or overwritten, or may get lost.
    Name(CollectionName),
    /// With yes or no: this costs money.
    Cost(String),
}

/// The questions before a copy. Empty if there is nothing to ask, or if the user has already confirmed the unfinished job.
pub async fn copy_questions(
    session: &Session,
    requests: &[CopyRequest],
) -> Result<Vec<(Plan, CopyAnswer)>> {
    let (source, target, options) = copy_options(requests)?;
    let mut operation = CopyOperation::connect(session, &source, &target, &options).await?;
    let earlier = earlier_of(session, &operation)?;
    let mut questions = match earlier.as_ref().filter(|it| it.fate == Fate::Restarts) {
        Some(earlier) => operation.questions_before_restart(earlier).await?,
        None => Vec::new(),
    };
    let plan = operation.plan(earlier.as_ref()).await?;
    questions.extend(
        operation
            .questions_to_confirm(&plan, earlier.as_ref())
            .await?,
    );
    let answered = |Question { plan, risk }| match risk {
        Risk::DataLoss(name) => (plan, CopyAnswer::Name(name)),
        Risk::Cost(text) | Risk::FlatObjects(text) => (plan, CopyAnswer::Cost(text)),
        Risk::EmptyArchives(flags) => (plan, CopyAnswer::Cost(flags.join(" "))),
    };
    Ok(questions.into_iter().map(answered).collect())
}

/// Continues an unfinished job with its recorded settings and the connection of this run.
pub async fn resume_job(session: &Session, id: &JobId, connection: &Connection) -> Result<Outcome> {
    let job = jobs::state_of_job(&session.state, id)?;
    check_resumable(&job)?;
    resume(session, &job, &one_server(&job, connection)?).await
}

/// Continues an unfinished copy with its recorded settings. A merge that the user has not confirmed is refused.
pub async fn resume_copy(
    session: &Session,
    id: &JobId,
    ends: (&Connection, &Connection),
) -> Result<Outcome> {
    let job = jobs::state_of_job(&session.state, id)?;
    check_resumable(&job)?;
    let (source, target) = ends;
    resume(session, &job, &two_servers(&job, source, target)).await
}

/// Continues this job alone, also if it is a part of a run or of a clear.
fn resume<'a>(
    session: &'a Session,
    job: &'a State,
    servers: &'a Servers,
) -> OperationFuture<'a, Outcome> {
    Box::pin(async move {
        let request = &RecordedCommand::load_from_job(&session.state, job)?.request;
        let server = &servers.main;
        let mut driver = Driver {
            is_resumed_by_id: true,
            unfinished: Unfinished::Resume,
            ..Driver::new(session, request)
        };

        let mut work = request.work.clone();
        if work.kind() != job.spec.identity.kind {
            driver.enclosing_work = Some(std::mem::replace(
                &mut work,
                rebuild_job_options(&session.state, job)?,
            ));
        }

        let empty = || {
            Error::new(
                Kind::JournalDamaged,
                "the request of the job names no collection",
            )
        };
        match &work {
            Work::Backup(all) => {
                let options = all.first().ok_or_else(empty)?;
                back_up(
                    &driver,
                    server,
                    options,
                    options.open_destination_storage(session)?,
                    FollowUpBackup::of_command(&driver),
                )
                .await
            }
            Work::Restore(all) => restoring::restore(&driver, server, all).await,
            Work::Copy(all) => copying::copy(&driver, servers.source_of_copy()?, server, all).await,
            Work::Repair(all) => {
                repair_collection(&driver, server, all.first().ok_or_else(empty)?).await
            }
            Work::Drill(all) => {
                restoring::drill::run_drill(&driver, server, all.first().ok_or_else(empty)?).await
            }
            Work::Clear(all) => {
                clearing::clear(&driver, server, all.first().ok_or_else(empty)?, None).await
            }
        }
    })
}

/// Cancels a job: undoes its temporary changes, then deletes its unfinished archive and its folder. Collections are
/// kept, unless `remove_target` is set and the job created the collection. A collection that cannot be identified as
/// the job's is not changed; then the job and its obligations are kept.
pub async fn cancel_job(
    session: &Session,
    id: &JobId,
    connection: &Connection,
    remove_target: bool,
) -> Result<()> {
    let servers = one_server(&jobs::state_of_job(&session.state, id)?, connection)?;
    jobs::cancel::cancel_and_undo_job(session, &servers, id, remove_target).await
}

/// Cancels an unfinished copy: deactivates tenants of the source and restores settings of the target. The target is kept,
/// unless `remove_target` is set and the job created it.
pub async fn cancel_copy(
    session: &Session,
    id: &JobId,
    ends: (&Connection, &Connection),
    remove_target: bool,
) -> Result<()> {
    let (source, target) = ends;
    let servers = two_servers(&jobs::state_of_job(&session.state, id)?, source, target);
    jobs::cancel::cancel_and_undo_job(session, &servers, id, remove_target).await
}

fn one_server(job: &State, connection: &Connection) -> Result<Servers> {
    if RecordedJob::of(job).kind().has_source_server() {
        let message = format!("job {} is a copy and has two servers", job.job);
        return Err(Error::new(Kind::Usage, message));
    }
    Ok(Servers {
        main: Server::from_connection(connection),
        source: None,
    })
}

fn two_servers(job: &State, source: &Connection, target: &Connection) -> Servers {
    Servers {
        main: Server::from_connection(target),
        source: Some(Server {
            reached: job.source_reached.clone(),
            ..Server::from_connection(source)
        }),
    }
}
