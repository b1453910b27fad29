//! Runs the requests of a test through `api`, as the program does.

use elysiactl::api::{
    BackupOptions, ClearOptions, CopyOptions, Error, Limits, Outcome, Outcomes, Request,
    RestoreOptions, Result, Runner,
};
use elysiactl::commands::{BackupRequest, ClearRequest, CopyRequest, RestoreRequest, Session};
use elysiactl::weaviate::Connection;

/// A runner that declines every question.
pub fn runner(session: &Session, server: &Connection) -> Runner {
    crate::budget::spend();
    Runner::for_test(session.clone(), server)
}

/// The result of a request that has one job.
pub fn only(outcomes: &Outcomes) -> Result<Outcome> {
    if let Some(error) = outcomes.error() {
        let mut copy = Error::new(error.kind(), error.to_string());
        if let Some(kept) = error.kept() {
            copy = copy.with_kept(kept);
        }
        if let Some(hint) = error.hint() {
            copy = copy.with_hint(hint);
        }
        return Err(copy);
    }
    let [(_, outcome)] = outcomes.finished().collect::<Vec<_>>()[..] else {
        panic!("{outcomes:?}");
    };
    Ok(outcome.clone())
}

async fn run(runner: Runner, session: &Session, request: Request) -> Result<Outcome> {
    let limits = Limits::default()
        .tuning(session.tuning.clone())
        .part_size(session.tuning.part_bytes)
        .retry_for(session.policy.patience)
        .resume_within(session.resume_within);
    only(&runner.run(&request.limits(limits)).await)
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

/// Agrees to every question.
pub async fn restore_group(session: &Session, all: &[RestoreRequest]) -> Result<Outcome> {
    let request = Request::restore(all.iter().map(|given| {
        with!(RestoreOptions::new(&given.archive), given: name skip_data verify skip_vectors skip_references revectorize
            tenants subset merge on_conflict force_schema reshape reading)
    }));
    let runner = runner(session, &all[0].connection);
    run(runner.confirm(|_| true), session, request).await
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

/// `is_agreed` answers the question.
pub async fn clear(session: &Session, it: &ClearRequest, is_agreed: bool) -> Result<Outcome> {
    let options = with!(ClearOptions::new(it.collection.clone()), it: delete_schema method tenants subset backup_to
        inactive with_new block_writes);
    let runner = runner(session, &it.connection).confirm(move |_| is_agreed);
    run(runner, session, Request::clear([options])).await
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
