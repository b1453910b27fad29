//! Compares and counts the objects of collections and archives in one pass over their sorted keys, in constant memory.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::archive::Archive;
use crate::error::{Error, Kind, Reaction, Result};
use crate::job::{Bounds, Member};
use crate::journal::{JobFolder, StageProgress};
use crate::listing::key_merge::{KeyMerge, KeyStream, Pair};
use crate::listing::keys::{KeyScan, Keys};
use crate::model::{CollectionName, Key, ObjectId, Tenant, Times};
use crate::pipe::{Source, Suspicion};
use crate::retry::Policy;
use crate::weaviate::{Client, CollectionSource, is_closed};

/// The number of live objects that an archive lacks or has with another update time, and the earliest update among
/// them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Unarchived {
    pub count: u64,
    /// The earliest update time of the unarchived objects, in Unix milliseconds by the server's clock; `None` if there
    /// are none.
    pub earliest: Option<i64>,
}

/// Counts the objects of the `live` collection that the archive lacks or has with another update time.
pub(crate) async fn count_unarchived_objects(
    policy: &Policy,
    live: &impl Source,
    archive: &Archive,
) -> Result<Unarchived> {
    let archived = archive.source();
    let archived = Keys::within(policy, &archived, key_ordered_archive_lanes(archive));
    let live = Keys::of(policy, live);
    let mut keys = KeyMerge::new(archived, live);
    let mut found = Unarchived::default();
    while let Some((_, pair)) = keys.next().await? {
        let updated = match pair {
            Pair::Second(now) => now.updated,
            Pair::Both(then, now) if then.updated != now.updated => now.updated,
            Pair::First(_) | Pair::Both(..) => continue,
        };
        found.count += 1;
        found.earliest = Some(found.earliest.unwrap_or(updated).min(updated));
    }
    Ok(found)
}

/// The latest update time in an archive, in Unix milliseconds by the server's clock; 0 for an empty archive.
pub(crate) async fn latest_update_in_archive(policy: &Policy, archive: &Archive) -> Result<i64> {
    let source = archive.source();
    let mut archived = Keys::of(policy, &source);
    let mut last = 0;
    while let Some((_, times)) = archived.next().await? {
        last = last.max(times.updated);
    }
    Ok(last)
}

/// The ids of the objects of a source, each once, even if several tenants have it.
pub(crate) async fn distinct_ids(
    policy: &Policy,
    source: &impl Source,
) -> Result<BTreeSet<ObjectId>> {
    let mut keys = Keys::of(policy, source);
    let mut ids = BTreeSet::new();
    while let Some((key, _)) = keys.next().await? {
        ids.insert(key.id);
    }
    Ok(ids)
}

/// The number of distinct ids in a collection. The listing continues where `progress` says.
pub(crate) async fn count_distinct_ids(
    policy: &Policy,
    live: &impl Source,
    progress: &StageProgress,
) -> Result<u64> {
    let mut ids = BTreeSet::new();
    let mut new = Vec::new();
    let walk = progress.resume_key_walk(|step: Vec<ObjectId>| ids.extend(step))?;
    let mut scan = KeyScan::resume(policy, live, walk);
    while let Some(page) = scan.next().await? {
        let listed = page.into_iter().map(|(key, _)| key.id);
        new.extend(listed.filter(|id| ids.insert(*id)));
        if scan.is_step_due() {
            scan.record_step(&std::mem::take(&mut new))?;
        }
    }
    Ok(ids.len() as u64)
}

/// One lane for each frame of the archive, sorted by their first keys. The lanes of a backup do not overlap, so this is
/// the order of keys.
pub(crate) fn key_ordered_archive_lanes(archive: &Archive) -> Vec<Bounds> {
    let frames = archive
        .trailer()
        .map(|trailer| trailer.integrity.frames.as_slice())
        .unwrap_or_default();
    let mut order: Vec<(Option<&Key>, u64)> = frames
        .iter()
        .zip(0..)
        .map(|(frame, index)| (frame.first.as_ref().map(|key| &key.0), index))
        .collect();
    order.sort();
    order
        .into_iter()
        .map(|(_, index)| Bounds::Frames {
            from: index,
            to: index + 1,
        })
        .collect()
}

/// What remains in a collection after a clear by id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RemainingObjects {
    /// The number of objects that cannot be deleted.
    pub stuck: u64,
    /// The number of objects that were created or changed after the clear started.
    pub newer: u64,
    /// The number of objects that cannot be read, so that a clear with a filter cannot tell whether to delete them.
    #[serde(default)]
    pub unread: u64,
}

/// Counts the remaining objects after every id was deleted: objects created after `began` (the server's time in Unix
/// milliseconds), and objects that cannot be deleted. Tries to delete each older object on its own, because the index
/// may have a different spelling of its id.
///
/// Objects updated after `updated_until` are not in the archive that was made before, and are kept. The listing
/// continues where `progress` says.
pub(crate) async fn retry_deletes_and_count_remaining(
    policy: &Policy,
    client: &Client,
    name: &CollectionName,
    live: &CollectionSource,
    began: i64,
    updated_until: Option<i64>,
    progress: &StageProgress,
) -> Result<RemainingObjects> {
    let mut found = RemainingObjects::default();
    // Each step has the sums up to its end.
    let walk = progress
        .with_basis(&(began, updated_until))?
        .resume_key_walk(|sums| found = sums)?;
    let mut scan = KeyScan::resume(policy, live, walk);
    while let Some(page) = scan.next().await? {
        for (key, times) in page {
            let is_spared = updated_until.is_some_and(|until| times.updated > until);
            if live.has_filters() && times == Times::default() {
                found.unread += 1;
            } else if is_spared || !may_be_created_before(times.created, began) {
                found.newer += 1;
            } else {
                found.stuck +=
                    u64::from(still_exists_after_delete(policy, client, name, &key).await?);
            }
        }
        if scan.is_step_due() {
            scan.record_step(&found)?;
        }
    }
    Ok(found)
}

/// True if an object that was `created` at this time may be older than the server's time `began`. A second is added,
/// because the server returns its time in whole seconds, rounded down.
pub(crate) fn may_be_created_before(created: i64, began: i64) -> bool {
    created < began + 1_000
}

/// Deletes one object by its id, and returns true if the object still exists afterwards. The deletion is given up once
/// the server has failed repeatedly on this object alone.
async fn still_exists_after_delete(
    policy: &Policy,
    client: &Client,
    name: &CollectionName,
    key: &Key,
) -> Result<bool> {
    let mut tries = policy.tries("delete an object");
    let mut suspicion = Suspicion::default();
    loop {
        match client.delete_object(name, key).await {
            Ok(()) => break,
            Err(error) if error.reaction() == Reaction::Suspect && !is_closed(&error) => {
                if suspicion.grows_certain(&error) {
                    break;
                }
                tries.pause(error).await?;
            }
            Err(error) => tries.pause(error).await?,
        }
    }
    policy
        .run("find an object", || client.has_object(name, key))
        .await
}

/// Counts the readable objects of a collection, and returns that number with the keys and times of the first `most` of
/// them.
pub(crate) async fn count_and_list_first(
    policy: &Policy,
    live: &CollectionSource,
    most: usize,
) -> Result<(u64, Vec<(Key, Times)>)> {
    let mut live = Keys::of(policy, live);
    let mut count = 0;
    let mut first = Vec::new();
    while let Some((key, times)) = live.next().await? {
        if times != Times::default() {
            count += 1;
            first.extend((first.len() < most).then_some((key, times)));
        }
    }
    Ok((count, first))
}

/// The first objects of a collection, at most `most`. An unreadable object has the time zero.
pub(crate) async fn first_keys_with_times(
    policy: &Policy,
    live: &CollectionSource,
    most: usize,
) -> Result<Vec<(Key, Times)>> {
    let mut live = Keys::of(policy, live);
    let mut first = Vec::new();
    while first.len() < most
        && let Some(next) = live.next().await?
    {
        first.push(next);
    }
    Ok(first)
}

/// The rejected keys of a collection, from the job's `rejects.jsonl`.
pub(crate) fn read_rejected_keys(folder: &JobFolder, of: Member) -> Result<BTreeSet<Key>> {
    parse_rejected_keys(&folder.rejected()?.unwrap_or_default(), of)
}

/// The rejected keys of a collection in the text of a `rejects.jsonl`.
pub(crate) fn parse_rejected_keys(text: &str, of: Member) -> Result<BTreeSet<Key>> {
    Ok(parse_reject_reasons(text, of)?.into_keys().collect())
}

/// The rejected keys of a collection in the text of a `rejects.jsonl`, each with the reason.
pub(crate) fn parse_reject_reasons(text: &str, of: Member) -> Result<BTreeMap<Key, String>> {
    #[derive(serde::Deserialize)]
    struct Line {
        id: String,
        tenant: Option<String>,
        #[serde(default)]
        member: Member,
        #[serde(default)]
        reason: String,
    }
    let mut keys = BTreeMap::new();
    for line in text.lines() {
        let line: Line = serde_json::from_str(line).map_err(|cause| {
            Error::new(Kind::Failed, "`rejects.jsonl` is damaged").with_cause(cause)
        })?;
        if line.member == of {
            let key = Key {
                tenant: Tenant::named(line.tenant.as_deref().unwrap_or("")),
                id: ObjectId::parse(&line.id)?,
            };
            keys.insert(key, line.reason);
        }
    }
    Ok(keys)
}
