//! Undoes the temporary changes of a job on the server: activated tenants, blocked writes, and changed settings for the
//! automatic creation and activation of tenants.
//!
//! Each change is recorded as an obligation in the job's folder before it is made, and is discharged (removed from that
//! record) once it is undone. Changes are undone only in the collection in which they were made, so its identity is
//! checked first. If it is another collection, the obligations stay recorded. Only a block of writes needs no such
//! check, as long as one of its shards is still read-only.

pub(crate) mod block_limit;
pub(crate) mod blocked_writes;
pub(crate) mod definition;
pub(crate) mod drain;
mod unblock;

use std::collections::BTreeSet;

use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::journal::{JobFolder, Obligation, State};
use crate::live::identity::{
    CollectionAge, IdentityGuard, IdentityMarks, IsSameCollection, SchemaTolerance,
    compare_object_ages_with_job, identify_despite_schema_change, is_at_job_address,
    state_with_source_as_target, user_vouches_at_job_address,
};
use crate::live::tenants::presence::fetch_tenants_with_status;
use crate::live::tenants::temporary_activation::{
    deactivate_unless_written_by_others, tenants_to_deactivate,
};
use crate::model::CollectionName;
use crate::printed::{self, Flag};
use crate::recorded::{ExactKind, RecordedJob};
use crate::session::Session;
use crate::weaviate::{Client, Collection, Role, ShardState, TenantStatus, with_automation};

/// The recorded obligations of a job that concern the server of `client`. Only a copy has two servers: it activates
/// tenants of its source and blocks writes to the source, and everything else concerns its target.
pub(crate) fn obligations_at_server(
    folder: &JobFolder,
    client: &Client,
) -> Result<Vec<Obligation>> {
    filter_obligations_at_server(folder, client, |_| true)
}

/// Those of a job's obligations at the server of `client` for which `is_wanted` returns true.
pub(crate) fn filter_obligations_at_server(
    folder: &JobFolder,
    client: &Client,
    is_wanted: impl Fn(&Obligation) -> bool,
) -> Result<Vec<Obligation>> {
    let is_copy = ExactKind::of(&folder.cached_state()?.spec.identity).has_source_server();
    let is_source = client.role() == Role::Source;
    let all = folder.cached_obligations()?;
    let here = all
        .iter()
        .filter(|owed| !is_copy || is_activation_or_write_block(owed) == is_source);
    Ok(here.filter(|owed| is_wanted(owed)).cloned().collect())
}

/// The recorded obligations of a job that concern the collection `name` on the server of `client`. In a job with
/// several collections, those of the others are left out, because each collection is identified separately.
pub(crate) fn obligations_in_collection(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
) -> Result<Vec<Obligation>> {
    let is_group = folder.cached_state()?.spec.identity.is_group();
    filter_obligations_at_server(folder, client, |owed| {
        !is_group || owed.place().is_some_and(|(_, of)| of == name.as_str())
    })
}

/// True for the kinds of obligation that a copy has at its source: activated tenants and blocked writes.
fn is_activation_or_write_block(owed: &Obligation) -> bool {
    matches!(
        owed,
        Obligation::WokenTenants { .. } | Obligation::BlockedWrites { .. }
    )
}

/// Undoes the temporary changes of a job in the collection `name`, except a block of writes that is meant to outlast
/// the job. The caller must have checked the collection's identity. Safe to repeat.
pub(crate) async fn undo_changes_without_identity_check(
    session: &Session,
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
) -> Result<()> {
    let policy = session.first_contact_retry_policy();
    let owed = obligations_in_collection(folder, client, name)?.into_iter();
    for owed in owed.filter(|owed| !owed.may_stay()) {
        if blocked_writes::is_write_block(&owed) {
            drain::wait_before_unblocking_source(session, folder, client).await?;
        }
        let is_met = policy
            .run("undo temporary changes", || {
                undo_one_change(folder, client, &owed, None)
            })
            .await?;
        if let Some(note) = is_met {
            remove_obligation_and_notify(session, folder, &owed, &note)?;
        }
    }
    Ok(())
}

/// Removes the obligation for a change that was undone from the job's folder, and shows `note` to the user. Shards may
/// have been blocked in several steps, so the note that writes are allowed appears only when the last step is undone.
fn remove_obligation_and_notify(
    session: &Session,
    folder: &JobFolder,
    owed: &Obligation,
    note: &str,
) -> Result<()> {
    folder.discharge(owed)?;
    let blocks_it =
        |other: &Obligation| blocked_writes::is_write_block(other) && other.place() == owed.place();
    let is_still_blocked = blocks_it(owed) && folder.obligations()?.iter().any(blocks_it);
    if !note.is_empty() && !is_still_blocked {
        session.emit_note(note);
    }
    Ok(())
}

/// Allows writes again wherever a shard that the job has blocked is still read-only, except for blocks that are meant
/// to outlast the job. The read-only shard alone shows that the collection is the same: its objects may have changed
/// too much to identify it.
pub(crate) async fn release_temporary_write_blocks(
    session: &Session,
    folder: &JobFolder,
    client: &Client,
) -> Result<()> {
    let mut owed = obligations_at_server(folder, client)?;
    owed.retain(|owed| !owed.may_stay());
    release_write_blocks(session, folder, client, &owed).await
}

/// Allows writes again for each block of writes among `changes` that is on this server and still has a read-only shard.
/// All blocks are released before that is recorded, because the disk may be full.
async fn release_write_blocks(
    session: &Session,
    folder: &JobFolder,
    client: &Client,
    changes: &[Obligation],
) -> Result<()> {
    let policy = session.first_contact_retry_policy();
    let mut due = Vec::new();
    for block in unblock::join_blocks(changes) {
        if let Obligation::BlockedWrites {
            url,
            collection,
            shards,
            ..
        } = &block
            && url == client.address()
        {
            let name = CollectionName::parse(collection)?;
            let look = || unblock::find_blocked_shards(folder, client, &name, shards);
            let blocked = policy.run("check the shards", look).await?;
            if !blocked.is_empty() {
                due.push((block, Some(blocked)));
            }
        }
    }

    if !due.is_empty() && drain::is_wait_pending(folder)? {
        drain::wait_before_unblocking_source(session, folder, client).await?;
        // A tenant may have been deactivated meanwhile, and a request for its shard would load it.
        for (_, found_blocked) in &mut due {
            *found_blocked = None;
        }
    }

    let mut tries = policy.tries("allow writes");
    let mut released = Vec::new();
    while !due.is_empty() {
        // One collection that must wait for a node does not keep the others blocked.
        let mut failure = None;
        for (block, blocked) in std::mem::take(&mut due) {
            match undo_one_change(folder, client, &block, blocked).await {
                Ok(note) => released.push((block, note.unwrap_or_default())),
                Err(error) => {
                    failure.get_or_insert(error);
                    due.push((block, None));
                }
            }
        }
        if let Some(error) = failure {
            tries.pause(error).await?;
        }
    }

    for (block, note) in released {
        let is_part =
            |it: &&Obligation| blocked_writes::is_write_block(it) && it.place() == block.place();
        for owed in changes.iter().filter(is_part) {
            remove_obligation_and_notify(session, folder, owed, &note).map_err(|error| {
                error.within("writes are allowed again, but that is not recorded")
            })?;
        }
    }
    Ok(())
}

/// Undoes the temporary changes of a job that is running or has just finished: first its temporary blocks of writes,
/// and then the rest, after `guard` has checked that the collection is still the same. If it is another collection, the
/// call fails and the obligations stay recorded, unless `--moved` says to drop them.
pub(crate) async fn check_identity_and_undo_changes(
    session: &Session,
    folder: &JobFolder,
    client: &Client,
    guard: &IdentityGuard,
) -> Result<()> {
    release_temporary_write_blocks(session, folder, client).await?;
    let name = guard.collection_name();
    if !obligations_in_collection(folder, client, name)?
        .iter()
        .any(is_temporary_change)
    {
        return Ok(());
    }
    let policy = session.first_contact_retry_policy();
    let same = policy.run("check the collection", || guard.ask_if_same_collection());
    match same.await? {
        IsSameCollection::Yes(_) => {}
        // This attempt has just changed the collection, which has no objects to identify it by.
        same if same.has_no_comparable_witness() => {}
        same => {
            let state = state_for_identity_check(&folder.state()?, client)?;
            return undo_changes_if_identified(session, folder, &state, client, name, &same).await;
        }
    }
    undo_changes_without_identity_check(session, folder, client, name).await
}

/// Returns a copy of the job's state for checking the address and identity of the server of `client`. If that server is
/// the source of a copy, the returned state has the source in the place of the target.
fn state_for_identity_check(state: &State, client: &Client) -> Result<State> {
    if is_source_of_copy(state, client) {
        state_with_source_as_target(state)
    } else {
        Ok(state.clone())
    }
}

fn is_source_of_copy(state: &State, client: &Client) -> bool {
    RecordedJob::of(state).kind().has_source_server() && client.role() == Role::Source
}

/// Undoes the temporary changes of a job at the end of an attempt, like [`check_identity_and_undo_changes`]. If the
/// attempt's `outcome` is a failure, a second error is only a warning. What could not be undone stays recorded for the
/// next attempt or for `jobs cancel`.
pub(crate) async fn undo_changes_after_attempt<T>(
    outcome: &Result<T>,
    session: &Session,
    folder: &JobFolder,
    client: &Client,
    guard: &IdentityGuard,
) -> Result<()> {
    match (
        check_identity_and_undo_changes(session, folder, client, guard).await,
        outcome,
    ) {
        (Err(error), Err(_)) => {
            session.warn(&format!("temporary changes could not be undone: {error}"));
            Ok(())
        }
        (settled, _) => settled,
    }
}

/// True if a later attempt of a job may undo its temporary changes in the collection `name`, because the identity check
/// `same` or the user's `--moved` says that they were made in this collection.
///
/// A job must activate a tenant before it can record a witness in it. So activations are also undone if no witness
/// could be compared, the server has the job's address, and there are no other changes. The exception is a job that
/// writes no objects there and finds only new ones in those tenants, as in a re-created collection.
pub(crate) async fn identity_allows_undoing_changes(
    session: &Session,
    folder: &JobFolder,
    state: &State,
    client: &Client,
    name: &CollectionName,
    same: &IsSameCollection,
) -> Result<bool> {
    if same.is_proven() || user_vouches_at_job_address(session, state, client, same) {
        return Ok(true);
    }
    let is_other_change = |owed: &Obligation| match owed {
        Obligation::WokenTenants { .. } => false,
        // The status of a shard is undone without an identity.
        Obligation::BlockedWrites { flags, .. } if flags.is_empty() => false,
        _ => is_temporary_change(owed),
    };
    let has_other_changes = obligations_in_collection(folder, client, name)?
        .iter()
        .any(is_other_change);
    if !same.has_no_comparable_witness() || !is_at_job_address(state, client) || has_other_changes {
        return Ok(false);
    }
    let tenants = tenants_to_deactivate(folder, client, name)?;
    // New objects may be those of the job itself.
    let writes = client.role() == Role::Target && !RecordedJob::of(state).kind().only_deletes();
    if writes || tenants.is_empty() {
        return Ok(true);
    }
    let look = || async {
        let active = fetch_tenants_with_status(client, name, &tenants, TenantStatus::Hot).await?;
        Box::pin(compare_object_ages_with_job(client, name, &active, state)).await
    };
    Ok(session
        .first_contact_retry_policy()
        .run("check the collection", look)
        .await?
        != CollectionAge::Unknown)
}

/// Undoes the temporary changes of a job in the collection `name` if [`identity_allows_undoing_changes`] allows that
/// for the identity check `same`, and fails otherwise. If the collection is gone or replaced and the user confirms that
/// with `--moved`, the obligations are discharged without any change on the server.
pub(crate) async fn undo_changes_if_identified(
    session: &Session,
    folder: &JobFolder,
    state: &State,
    client: &Client,
    name: &CollectionName,
    same: &IsSameCollection,
) -> Result<()> {
    if identity_allows_undoing_changes(session, folder, state, client, name, same).await? {
        return undo_changes_without_identity_check(session, folder, client, name).await;
    }
    let is_home = is_at_job_address(state, client);
    match same {
        IsSameCollection::No(why) if session.is_moved && is_home => {
            session.warn(&format!(
                "{why}: temporary changes are not undone, because of --moved"
            ));
            for owed in obligations_in_collection(folder, client, name)? {
                folder.discharge(&owed)?;
            }
            Ok(())
        }
        same => {
            let error = cannot_undo_error(state, folder, &same.reason_unproven());
            Err(match &state.address {
                Some(home) if !is_home => error.with_hint(format!("pass --url {home}")),
                _ => error,
            })
        }
    }
}

/// Undoes all temporary changes of a cancelled job on the server of `client`, including blocks of writes that were
/// meant to outlast the job. A change is undone only in the collection in which it was made.
pub(crate) async fn undo_cancelled_job_changes(
    session: &Session,
    folder: &JobFolder,
    state: &State,
    client: &Client,
) -> Result<()> {
    undo_changes_except_in(session, folder, state, client, &[]).await
}

/// Undoes the temporary changes of a cancelled job like [`undo_cancelled_job_changes`], but in the collections
/// `except` it only releases blocked writes. A collection that cannot be identified causes an error, but does not stop
/// the work on the others.
pub(crate) async fn undo_changes_except_in(
    session: &Session,
    folder: &JobFolder,
    state: &State,
    client: &Client,
    except: &[&CollectionName],
) -> Result<()> {
    release_write_blocks(
        session,
        folder,
        client,
        &obligations_at_server(folder, client)?,
    )
    .await?;
    blocked_writes::mark_blocks_as_temporary(folder)?;
    let changed = collections_with_temporary_changes(&obligations_at_server(folder, client)?)?;
    let at_end = state_for_identity_check(state, client)?;
    let mut outcome = Ok(());
    for name in changed.iter().filter(|name| !except.contains(name)) {
        let marks = if is_source_of_copy(state, client) {
            IdentityMarks::read_for_copy_source(folder, name)?
        } else {
            IdentityMarks::read(folder, state, name)?
        };
        let policy = session.first_contact_retry_policy();
        let tolerance = SchemaTolerance::Everything;
        let same = identify_despite_schema_change(&policy, client, name, &marks, tolerance);
        let same = Box::pin(same).await?;
        outcome = outcome
            .and(undo_changes_if_identified(session, folder, &at_end, client, name, &same).await);
    }
    outcome
}

/// The names of the collections in which the given obligations record a temporary change that must be undone.
pub(crate) fn collections_with_temporary_changes(
    owed: &[Obligation],
) -> Result<BTreeSet<CollectionName>> {
    let changes = owed.iter().filter(|owed| is_temporary_change(owed));
    let places = changes.filter_map(Obligation::place);
    places
        .map(|(_, name)| CollectionName::parse(name))
        .collect()
}

/// True if the obligation is a temporary change that this module must undo: activated tenants, changed tenant settings,
/// or blocked writes that are not meant to outlast the job.
fn is_temporary_change(owed: &Obligation) -> bool {
    is_activation_or_write_block(owed) && !owed.may_stay()
        || matches!(owed, Obligation::PinnedFlags { .. })
}

/// Undoes one temporary change on the server, and returns a sentence that tells the user what was done, which is empty
/// if nothing was left to do. Returns `None` for the kinds of obligation that other modules discharge.
async fn undo_one_change(
    folder: &JobFolder,
    client: &Client,
    owed: &Obligation,
    found_blocked: Option<Vec<ShardState>>,
) -> Result<Option<String>> {
    match owed {
        Obligation::WokenTenants {
            collection,
            tenants,
            ..
        } => {
            let name = CollectionName::parse(collection)?;
            let Collection::Found(_) = client.collection(&name).await? else {
                return Ok(Some(format!(
                    "collection `{name}` and its tenants no longer exist"
                )));
            };
            let count = deactivate_unless_written_by_others(folder, client, &name, tenants).await?;
            Ok(Some(match count as u64 {
                0 => String::new(),
                count => format!("deactivated {} of `{name}` again", counted(count, "tenant")),
            }))
        }
        Obligation::PinnedFlags {
            collection, flags, ..
        } => {
            let name = CollectionName::parse(collection)?;
            let Collection::Found(found) = client.collection(&name).await? else {
                return Ok(Some(format!(
                    "collection `{name}` no longer exists; there are no settings to undo"
                )));
            };
            client
                .update(&name, &with_automation(&found, flags)?)
                .await?;
            Ok(Some(format!(
                "the automatic tenant settings of `{name}` are restored"
            )))
        }
        Obligation::BlockedWrites {
            collection,
            shards,
            flags,
            ..
        } => {
            let name = CollectionName::parse(collection)?;
            let Collection::Found(found) = client.collection(&name).await? else {
                return Ok(Some(format!(
                    "collection `{name}` no longer exists; its writes were blocked"
                )));
            };
            unblock::unblock_shards_and_restore_settings(
                folder,
                client,
                &name,
                &found,
                shards,
                flags,
                found_blocked,
            )
            .await?;
            Ok(Some(format!("writes to `{name}` are allowed again")))
        }
        _ => Ok(None),
    }
}

/// The error for a job that cannot undo its temporary changes, because the collection is not proven to be the one in
/// which they were made.
pub(crate) fn cannot_undo_error(state: &State, folder: &JobFolder, why: &str) -> Error {
    let path = folder.path().join("obligations.json");
    Error::new(
        Kind::Mismatch,
        format!(
            "job {} cannot undo its temporary changes now: {why}",
            state.job
        ),
    )
    .with_kept(format!("the changes are listed in `{}`", path.display()))
    .with_hint(format!(
        "pass --moved if you know that it is the same collection; if it no longer exists, run \
         `{}`",
        printed::jobs_cancel(&state.job).with([Flag::Moved])
    ))
}
