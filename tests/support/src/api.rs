//! Runs the requests of a test through `api`, as the program does.

use std::error::Error as _;
use std::sync::{Arc, Mutex};

use elysiactl::api::{
    BackupOptions, ClearOptions, Connection, CopyOptions, Error, JobId, Kind, Limits, Outcome,
    Outcomes, Plan, Request, RestoreOptions, Result, Risk, Runner,
};
use elysiactl::testing::session::Session;

use crate::requests::{BackupRequest, ClearRequest, CopyRequest, RestoreRequest};

/// A runner that declines every question.
pub fn runner(session: &Session, server: &Connection) -> Runner {
    Runner::for_test(session.clone(), server)
}

/// The result of a request that has one job.
pub fn only(outcomes: &Outcomes) -> Result<Outcome> {
    if let Some(error) = outcomes.error() {
        return Err(copy_of_error(error));
    }
    let [(_, outcome)] = outcomes.finished().collect::<Vec<_>>()[..] else {
        panic!("{outcomes:?}");
    };
    Ok(outcome.clone())
}

fn copy_of_error(error: &Error) -> Error {
    let mut copy = Error::new(error.kind(), error.message()).with_reaction(error.reaction());
    if let Some(kept) = error.kept() {
        copy = copy.with_kept(kept);
    }
    if let Some(hint) = error.hint() {
        copy = copy.with_hint(hint);
    }
    if let Some(cause) = error.source() {
        copy = copy.with_cause(copy_of_cause(cause));
    }
    copy
}

/// Copies the texts of a cause and of its own causes.
fn copy_of_cause(cause: &dyn std::error::Error) -> Error {
    let copy = Error::new(Kind::Failed, cause.to_string());
    match cause.source() {
        Some(next) => copy.with_cause(copy_of_cause(next)),
        None => copy,
    }
}

fn limits_of(session: &Session) -> Limits {
    Limits::default()
        .tuning(session.tuning.clone())
        .part_size(session.tuning.part_bytes)
        .retry_for(session.policy.patience)
        .resume_within(session.resume_within)
}

async fn run(runner: Runner, session: &Session, request: Request) -> Result<Outcome> {
    only(&runner.run(&request.limits(limits_of(session))).await)
}

/// Does what `jobs resume` does with a job that belongs to no run.
pub async fn resume_job(session: &Session, id: &JobId, server: &Connection) -> Result<Outcome> {
    only(&runner(session, server).resume(id).await?)
}

/// Does what `jobs cancel` does with one job.
pub async fn cancel_job(session: &Session, id: &JobId, server: &Connection) -> Result<()> {
    runner(session, server).test_cancel(id).await
}

/// Gives the options these members of a request.
macro_rules! with {
    ($options:expr, $request:ident: $($member:ident)*) => {{
        let mut options = $options;
        $(options.$member.clone_from(&$request.$member);)*
        options
    }};
}

pub async fn backup(session: &Session, it: &BackupRequest) -> Result<Outcome> {
    let options = BackupOptions::new(it.collection.clone(), &it.destination)
        .schema_only(!it.with_data)
        .skip_vectors(!it.with_vectors);
    let options = with!(options, it: format codec verify tenants inactive subset labels block_writes keep_last
        is_group_readable);
    run(
        runner(session, &it.connection),
        session,
        Request::backup([options]),
    )
    .await
}

pub async fn restore(session: &Session, request: &RestoreRequest) -> Result<Outcome> {
    restore_group(session, std::slice::from_ref(request)).await
}

fn request_to_restore(all: &[RestoreRequest]) -> Request {
    Request::restore(all.iter().map(|given| {
        with!(RestoreOptions::new(&given.archive), given: name skip_data verify skip_vectors skip_references revectorize
            tenants subset merge on_conflict force_schema reshape reading)
    }))
}

/// Agrees to every question.
pub async fn restore_group(session: &Session, all: &[RestoreRequest]) -> Result<Outcome> {
    let runner = runner(session, &all[0].connection);
    run(runner.confirm(|_| true), session, request_to_restore(all)).await
}

/// Agrees to every question except those about costs. Returns the result, and the costs that were declined.
pub async fn restore_declining_costs(
    session: &Session,
    request: &RestoreRequest,
) -> (Result<Outcome>, Vec<String>) {
    let costs: Arc<Mutex<Vec<String>>> = Arc::default();
    let declined = costs.clone();
    let runner = runner(session, &request.connection).confirm(move |question| {
        let Risk::Cost(cost) = &question.risk else {
            return true;
        };
        declined.lock().unwrap().push(cost.clone());
        false
    });
    let request = request_to_restore(std::slice::from_ref(request));
    let outcome = run(runner, session, request).await;
    let costs = costs.lock().unwrap().clone();
    (outcome, costs)
}

/// Agrees to every question.
pub async fn copy_group(session: &Session, all: &[CopyRequest]) -> Result<Outcome> {
    let request = Request::copy(all.iter().map(|given| {
        with!(CopyOptions::new(given.collection.clone(), given.name.clone()), given: tenants inactive subset
            skip_vectors revectorize skip_references merge on_conflict force_schema reshape verify catch_up
            switch_alias block_writes)
    }));
    let runner = runner(session, &all[0].target).source(all[0].source.clone());
    run(runner.confirm(|_| true), session, request).await
}

fn request_to_clear(it: &ClearRequest) -> Request {
    let options = with!(ClearOptions::new(it.collection.clone()), it: delete_schema method tenants subset backup_to
        inactive with_new block_writes);
    Request::clear([options])
}

/// The plan that a dry run of the clear shows.
pub async fn plan_clear(session: &Session, it: &ClearRequest) -> Result<Plan> {
    let request = request_to_clear(it).limits(limits_of(session));
    let plans = runner(session, &it.connection).plan(&request).await?;
    let [plan]: [Plan; 1] = plans.try_into().unwrap();
    Ok(plan)
}

/// `is_agreed` answers the question.
pub async fn clear(session: &Session, it: &ClearRequest, is_agreed: bool) -> Result<Outcome> {
    let runner = runner(session, &it.connection).confirm(move |_| is_agreed);
    run(runner, session, request_to_clear(it)).await
}

/// Calls `meanwhile` while the user reads the plan, and then agrees. Requires that exactly one question is asked.
pub async fn clear_after(
    session: &Session,
    it: &ClearRequest,
    meanwhile: impl FnOnce() + Send + 'static,
) -> Result<Outcome> {
    let waiting = Arc::new(Mutex::new(Some(meanwhile)));
    let action = waiting.clone();
    let runner = runner(session, &it.connection).confirm(move |_| {
        let meanwhile = action.lock().unwrap().take().expect("a second question");
        meanwhile();
        true
    });
    let outcome = run(runner, session, request_to_clear(it)).await;
    let was_asked = waiting.lock().unwrap().is_none();
    assert!(was_asked, "no question was asked: {outcome:?}");
    outcome
}

/// Agrees to every question.
pub async fn restore_with(
    session: &Session,
    server: &Connection,
    options: &RestoreOptions,
) -> Result<Outcome> {
    run(
        runner(session, server).confirm(|_| true),
        session,
        Request::restore([options.clone()]),
    )
    .await
}
