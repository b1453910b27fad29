//! Notices that applications have started to use the target while a live migration was interrupted.
//!
//! Catching up would undo their writes, and on another server no alias shows that they have moved. So a running job
//! keeps recording the time, and a later attempt looks for objects that are clearly younger. Only the target's clock is
//! compared.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::collection_plan::CollectionPlan;
use crate::commands::copy::job_settings::first_entry_or_error;
use crate::count::counted;
use crate::earlier::Earlier;
use crate::error::{Error, Kind, Result};
use crate::journal::{JobFolder, Note, NoteName, State};
use crate::listing::key_merge::KeyStream;
use crate::listing::keys::Keys;
use crate::live::handle::Fields;
use crate::live::indexes::{has_nudges_to_undo, read_recorded_doubts, undo_nudges};
use crate::printed;
use crate::receiver::Target;
use crate::recorded::notes::CATCH_UP;
use crate::session::Session;
use crate::weaviate::{Client, Collection};

/// When the job was last running, by the target's clock, in Unix milliseconds.
const RUNNING_AT: Note<i64> = Note::new(NoteName::RUNNING_AT);
/// When the job was last undoing its nudges, by the same clock. It explains writes to the nudged objects alone.
const UNDOING_AT: Note<i64> = Note::new(NoteName::UNDOING_AT);
const INTERVAL: Duration = Duration::from_secs(30);
/// How long after the last recorded time the target may still store a write of the job itself, in milliseconds. It
/// allows one [`INTERVAL`], 90 s for a batch in flight, and 60 s between the clocks of two nodes.
const MARGIN: i64 = 180_000;

/// Awaits `run`. If the job is a sync or catches up in a collection or tenant of its own, it records the target's time
/// every [`INTERVAL`] meanwhile.
pub(in crate::commands::copy) async fn run_while_recording_heartbeat<T>(
    member: &CollectionCopy<'_>,
    run: impl Future<Output = Result<T>>,
) -> Result<T> {
    let Target {
        session,
        client,
        folder,
        ..
    } = &member.target;
    let request = &member.request;
    let follows = request.sync.is_some() || CATCH_UP.is_in(&folder.state()?);
    if !follows || request.merge && request.tenant_for_all.is_none() {
        return run.await;
    }
    record_heartbeat_during(session, client, folder, RUNNING_AT, run).await
}

/// Awaits `run`, and records the target's time in `note`, first at once and then every [`INTERVAL`].
async fn record_heartbeat_during<T>(
    session: &Session,
    client: &Client,
    folder: &JobFolder,
    note: Note<i64>,
    run: impl Future<Output = Result<T>>,
) -> Result<T> {
    let Some(time) = server_time(session, client).await? else {
        return run.await;
    };
    let offset = time - Timestamp::now().as_millisecond();
    let record = || {
        let now = Timestamp::now().as_millisecond() + offset;
        folder.update_state(|state| note.set(state, &now)).map(drop)
    };
    record()?;
    tokio::select! {
        outcome = run => outcome,
        never = record_heartbeat_forever(session, record) => match never {},
    }
}

/// Calls `record` every [`INTERVAL`] for ever. A failure is only a warning, because ending the job here could leave
/// writes blocked.
async fn record_heartbeat_forever(
    session: &Session,
    record: impl Fn() -> Result<()>,
) -> Infallible {
    loop {
        tokio::time::sleep(INTERVAL).await;
        if let Err(error) = record() {
            session.warn(&format!("cannot record that the job is running: {error}"));
        }
    }
}

async fn server_time(session: &Session, client: &Client) -> Result<Option<i64>> {
    session.server_handle(client).server_time().await
}

/// True if the job is resumed, and [`check_targets_unused`] will judge its targets by their update times. Such a job
/// must not write before that check, so it undoes its nudges afterwards, with [`undo_nudges_after_check`].
pub(in crate::commands::copy) fn awaits_check(earlier: &Earlier) -> Result<bool> {
    Ok(earlier.will_be_resumed() && RUNNING_AT.of(&earlier.state)?.is_some())
}

/// Undoes the nudges of a job that has passed [`check_targets_unused`]. It records the time, so that a later attempt
/// does not take these writes for an application's.
pub(in crate::commands::copy) async fn undo_nudges_after_check(
    session: &Session,
    client: &Arc<Client>,
    folder: &JobFolder,
) -> Result<()> {
    if !has_nudges_to_undo(folder)? {
        return Ok(());
    }
    let undo = undo_nudges(session, client, folder);
    record_heartbeat_during(session, client, folder, UNDOING_AT, undo).await
}

/// Refuses to continue a live migration if others have written to a target since its last attempt, unless the user
/// passes `--moved`.
pub(in crate::commands::copy) async fn check_targets_unused(
    session: &Session,
    group: &[CollectionPlan],
    earlier: &Earlier,
) -> Result<()> {
    let state = &earlier.state;
    // After the switch of an alias, the job expects such writes and keeps them.
    let is_switched = group.iter().any(|it| it.target.is_alias_already_switched());
    let Some(last) = RUNNING_AT.of(state)? else {
        return Ok(());
    };
    if is_switched || session.is_moved {
        return Ok(());
    }
    // Standbys are not checked here, because their records show exactly what others have written.
    let watched = || group.iter().filter(|it| !it.is_standby);
    let since = last.saturating_add(MARGIN);
    let now = server_time(session, &first_entry_or_error(group)?.ends.target).await?;
    if now.is_some_and(|now| now < since) {
        return Ok(());
    }
    for planned in watched() {
        let count = count_writes_of_others(session, planned, earlier, since).await?;
        if count > 0 {
            let what = format!("others have written {}", counted(count, "object"));
            return Err(target_in_use_error(planned, state, &what));
        }
    }
    Ok(())
}

/// Counts the objects in active tenants of the target that were created or changed after `since`, in Unix milliseconds
/// by the target's clock. It leaves out the job's own undoing of nudges.
async fn count_writes_of_others(
    session: &Session,
    planned: &CollectionPlan,
    earlier: &Earlier,
    since: i64,
) -> Result<u64> {
    let Collection::Found(found) = &planned.target.current_collection else {
        return Ok(0);
    };
    let mut nudged = BTreeSet::new();
    let mut undone_until = since;
    if let Some(time) = UNDOING_AT.of(&earlier.state)? {
        let doubts = read_recorded_doubts(&earlier.folder, planned.request.name.as_str())?;
        nudged.extend(doubts.keys_with_flipped_bits());
        undone_until = time.saturating_add(MARGIN);
    }
    let policy = session.context().policy;
    let tenants = planned.active_target_tenants(session, found).await?;
    let live = planned.target.existing_collection_handle(session, found);
    let source = live.new_object_source(Fields::Keys, tenants);
    let mut keys = Keys::of(&policy, &source);
    let mut count = 0;
    while let Some((key, times)) = keys.next().await? {
        let is_undoing = times.updated <= undone_until && nudged.contains(&key);
        count += u64::from(times.updated > since && !is_undoing);
    }
    Ok(count)
}

fn target_in_use_error(planned: &CollectionPlan, state: &State, what: &str) -> Error {
    let name = &planned.request.name;
    let job = &state.job;
    let message =
        format!("{what} to `{name}` since job {job} was interrupted, and the job may undo that");
    Error::new(Kind::Mismatch, message)
        .with_kept(format!("`{name}` was not changed"))
        .with_hint(format!(
            "run `{}` to keep their changes, or pass --moved to continue anyway",
            printed::jobs_cancel(&job)
        ))
}
