//! Allows the writes again that a job has blocked.
//!
//! A shard whose state is unknown counts as blocked. Its obligation stays until the server lists it as writable.

use std::collections::BTreeSet;

use crate::count::some_of;
use crate::error::{Error, Result};
use crate::journal::{JobFolder, Obligation};
use crate::live::obligations::blocked_writes::{fetch_shard_states, is_migration};
use crate::model::{CollectionName, Definition};
use crate::weaviate::{Client, ShardState, ShardStatus, automation, with_automation};

/// Joins the blocks among `changes` into one for each collection, so that their end needs one list of its shards. A job
/// records another block whenever a tenant wakes.
pub(super) fn join_blocks(changes: &[Obligation]) -> Vec<Obligation> {
    let mut joined: Vec<Obligation> = Vec::new();
    for owed in changes {
        let Obligation::BlockedWrites { shards, flags, .. } = owed else {
            continue;
        };
        match joined.iter_mut().find(|it| it.place() == owed.place()) {
            Some(Obligation::BlockedWrites {
                shards: all_shards,
                flags: all_flags,
                ..
            }) => {
                all_shards.extend_from_slice(shards);
                all_flags.extend_from_slice(flags);
            }
            _ => joined.push(owed.clone()),
        }
    }
    joined
}

/// Looks for those of the given shards that refuse writes. After a lasting error there are none, because the collection
/// may be deleted.
pub(super) async fn find_blocked_shards(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    shards: &[String],
) -> Result<Vec<ShardState>> {
    match read_only_shards_among(folder, client, name, shards).await {
        Err(error) if !error.is_transient() => Ok(Vec::new()),
        found => found,
    }
}

/// Those of the given shards that may be read-only on at least one replica.
async fn read_only_shards_among(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    shards: &[String],
) -> Result<Vec<ShardState>> {
    if shards.is_empty() {
        return Ok(Vec::new());
    }
    let ours: BTreeSet<&String> = shards.iter().collect();
    let mut states = fetch_shard_states(folder, client, name).await?;
    states.retain(|shard| {
        matches!(shard.status, ShardStatus::ReadOnly | ShardStatus::Mixed)
            && ours.contains(&shard.name)
    });
    Ok(states)
}

/// Allows writes to the given shards again, and gives the automatic tenant settings their previous values, `flags`.
/// Shards and settings that are already as before are not changed, because the API key may not have been allowed to
/// change them in the first place. A migration, whose block has a limit, does not look again for the shards that the
/// caller has `found_blocked`.
pub(super) async fn unblock_shards_and_restore_settings(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    found: &Definition,
    shards: &[String],
    flags: &[(String, bool)],
    found_blocked: Option<Vec<ShardState>>,
) -> Result<()> {
    let is_migration = is_migration(folder)?;
    let names = |shards: &[ShardState]| Vec::from_iter(shards.iter().map(|it| it.name.clone()));
    let mut blocked = match found_blocked {
        Some(blocked) if is_migration => blocked,
        _ => read_only_shards_among(folder, client, name, shards).await?,
    };
    client
        .shards()
        .set_statuses(name, &names(&blocked), false)
        .await?;
    client.repair_disputed(name).await;
    let is_on = automation(found)?;
    let is_changed = |(flag, value): &(String, bool)| is_on.contains(flag) != *value;
    if flags.iter().any(is_changed) {
        client.update(name, &with_automation(found, flags)?).await?;
    }
    if !is_migration {
        return Ok(());
    }
    blocked.retain(|it| it.status == ShardStatus::Mixed);
    let unknown = read_only_shards_among(folder, client, name, &names(&blocked)).await?;
    if unknown.is_empty() {
        return Ok(());
    }
    let unknown = some_of(&Vec::from_iter(unknown.iter().map(|it| it.name.as_str())));
    Err(Error::transient(format!(
        "not every node shows that these shards of `{name}` accept writes again: {unknown}"
    )))
}
