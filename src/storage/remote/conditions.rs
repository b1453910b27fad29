//! Writes that happen only if an object is still what it was, and whether a store honours their conditions.
//!
//! Amazon S3, Google Cloud Storage and Azure do. Some stores with the API of S3 ignore the condition and write, which would
//! make two runs believe that they are alone. So the store is asked first, with writes that it must refuse.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use object_store::path::Path;
use object_store::{
    Error as Cause, ObjectStore, ObjectStoreExt as _, PutMode, PutPayload, UpdateVersion,
};

use super::reply::{RefusalReason, StoreErrorReply};
use crate::storage::Swapped;

/// The maximum number of attempts at a conditional write, when the object changes between the read and the write.
const MAX_WRITE_ATTEMPTS: u32 = 8;

/// The pause before a throttled write is repeated. Google and R2 allow one write of a key in a second.
const THROTTLED_WRITE_PAUSE: Duration = Duration::from_millis(1_100);

type StoreResult<T> = object_store::Result<T>;

/// Writes `to` only if the object's content is `from`, or if the object is missing and `from` is `None`.
/// Succeeds without a write if the content is already `to`.
pub(super) async fn compare_and_swap(
    store: Arc<dyn ObjectStore>,
    location: Path,
    from: Option<Bytes>,
    to: Bytes,
) -> StoreResult<Swapped> {
    let mut tries = MAX_WRITE_ATTEMPTS;
    let mut refused = None;
    // How often the store has refused the tag that it still shows.
    let mut false_refusals = 0;
    loop {
        let found = read_with_version(&store, &location).await?;
        let tag = found.as_ref().and_then(|(_, it)| it.e_tag.clone());
        false_refusals = if tag.is_some() && tag == refused {
            false_refusals + 1
        } else {
            0
        };
        let is_bare = false_refusals % 2 == 1;
        let mode = match found {
            // Also after a write whose answer was lost.
            Some((value, _)) if value == to => return Ok(Swapped::Yes),
            Some(_) if false_refusals == MAX_WRITE_ATTEMPTS - 1 => return Ok(Swapped::Unsupported),
            Some((value, mut version)) if Some(&value) == from.as_ref() => {
                // Some versions of Ceph accept a tag only without its quotes.
                if is_bare {
                    version.e_tag = version.e_tag.map(|it| it.replace('"', ""));
                }
                PutMode::Update(version)
            }
            None if from.is_none() => PutMode::Create,
            other => return Ok(Swapped::No(other.map(|(value, _)| value.to_vec()))),
        };
        let written = store.put_opts(&location, PutPayload::from(to.clone()), mode.into());
        tries -= 1;
        match written.await {
            Ok(_) => return Ok(Swapped::Yes),
            Err(cause) if is_failed_precondition(&cause) && tries > 0 => {
                refused = if has_status(&cause, 412) { tag } else { None };
            }
            Err(cause) if is_bare && is_condition_unsupported(&cause) && tries > 0 => {}
            Err(cause) => return Err(cause),
        }
    }
}

/// Writes an object only if none exists at `location`. Also succeeds if the existing one has the same bytes.
pub(super) async fn create_if_absent(
    store: Arc<dyn ObjectStore>,
    location: Path,
    bytes: Bytes,
) -> StoreResult<Swapped> {
    let payload = PutPayload::from(bytes.clone());
    let written = store.put_opts(&location, payload, PutMode::Create.into());
    let Err(cause) = written.await else {
        return Ok(Swapped::Yes);
    };
    // A store may check the permission to replace an object before the condition.
    let may_exist = |it: StoreErrorReply| {
        matches!(
            it.refusal_reason(),
            RefusalReason::Denied | RefusalReason::Locked
        )
    };
    if !is_failed_precondition(&cause)
        && !is_condition_unsupported(&cause)
        && !StoreErrorReply::from_client_error(&cause).is_some_and(may_exist)
    {
        return Err(cause);
    }
    match read_with_version(&store, &location).await {
        // Also after a write whose answer was lost.
        Ok(Some((value, _))) if value == bytes => Ok(Swapped::Yes),
        Ok(Some((value, _))) => Ok(Swapped::No(Some(value.to_vec()))),
        Ok(None) if is_condition_unsupported(&cause) => Ok(Swapped::Unsupported),
        // Another write of the object is under way.
        Ok(None) if is_failed_precondition(&cause) => Err(super::not_yet_visible_error()),
        Ok(None) => Err(cause),
        Err(unread) => Err(unread),
    }
}

async fn read_with_version(
    store: &Arc<dyn ObjectStore>,
    location: &Path,
) -> StoreResult<Option<(Bytes, UpdateVersion)>> {
    let found = match store.get(location).await {
        Err(Cause::NotFound { .. }) => return Ok(None),
        found => found?,
    };
    let version = UpdateVersion {
        e_tag: found.meta.e_tag.clone(),
        version: found.meta.version.clone(),
    };
    Ok(Some((found.bytes().await?, version)))
}

/// Tests whether the store refuses writes whose condition does not hold. Leaves the test object `probe` behind.
pub(super) async fn probe_conditional_write_support(
    store: Arc<dyn ObjectStore>,
    probe: Path,
) -> StoreResult<bool> {
    let put = |mode| put_probe(&*store, &probe, mode);
    put(PutMode::Overwrite).await?;
    let other = UpdateVersion {
        e_tag: Some("\"00000000000000000000000000000000\"".to_owned()),
        version: Some("1".to_owned()),
    };
    Ok(
        is_refused_by_precondition(put(PutMode::Update(other)).await)?
            && is_refused_by_precondition(put(PutMode::Create).await)?,
    )
}

/// Writes the empty test object. If the store throttles the write, waits and tries once more: an ordinary retry would
/// repeat the whole probe, and be too fast again.
async fn put_probe(store: &dyn ObjectStore, probe: &Path, mode: PutMode) -> StoreResult<()> {
    // Without a body: a store that refuses a request before it has read the body closes the connection.
    let put = || store.put_opts(probe, PutPayload::new(), mode.clone().into());
    match put().await {
        Err(cause) if has_status(&cause, 429) => {
            tokio::time::sleep(THROTTLED_WRITE_PAUSE).await;
            put().await.map(drop)
        }
        outcome => outcome.map(drop),
    }
}

fn has_status(cause: &Cause, status: u16) -> bool {
    StoreErrorReply::from_client_error(cause).is_some_and(|it| it.status == status)
}

fn is_refused_by_precondition<T>(outcome: StoreResult<T>) -> StoreResult<bool> {
    match outcome {
        Ok(_) => Ok(false),
        Err(cause) if is_failed_precondition(&cause) => Ok(true),
        Err(cause) if is_condition_unsupported(&cause) => Ok(false),
        Err(cause) => Err(cause),
    }
}

/// True if the error says that the store does not support the condition of a write.
fn is_condition_unsupported(cause: &Cause) -> bool {
    let says_so = |it: StoreErrorReply| {
        matches!(it.status, 400 | 501) && it.refusal_reason() == RefusalReason::Unknown
    };
    matches!(cause, Cause::NotImplemented { .. })
        || StoreErrorReply::from_client_error(cause).is_some_and(says_so)
}

/// True if a write failed because its condition does not hold. False for a locked object, for which some stores answer
/// with the same status.
fn is_failed_precondition(cause: &Cause) -> bool {
    let is_locked = StoreErrorReply::from_client_error(cause)
        .is_some_and(|it| it.refusal_reason() == RefusalReason::Locked);
    let is_conflict = matches!(
        cause,
        Cause::AlreadyExists { .. } | Cause::Precondition { .. } | Cause::NotModified { .. }
    );
    is_conflict && !is_locked
}
