//! Removes an object, or all objects of a folder.

use std::future::ready;
use std::sync::Arc;

use futures_util::{StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{Error as Cause, ObjectStore, ObjectStoreExt as _, Result};

use super::reply::{RefusalReason, StoreErrorReply};
use super::service::ObjectStoreProvider;
use crate::retry::Progress;

/// Deletes the object at `location` and all objects below it. Each object that is deleted counts as `progress`, because
/// a large folder can take longer than the retries may last.
pub(super) async fn remove_recursively(
    store: Arc<dyn ObjectStore>,
    location: Path,
    service: ObjectStoreProvider,
    progress: Progress,
) -> Result<()> {
    let within = store.list(Some(&location));
    let within = within.map_ok(|object| object.location).boxed();
    let removed = store.delete_stream(within);
    let removed = removed.inspect_ok(|_| progress.touch()).map(ignore_missing);
    removed.try_for_each(|()| ready(Ok(()))).await?;
    // With a hierarchical namespace, directories remain, and only an empty one can be deleted.
    let mut paths = vec![location];
    let mut next = 0;
    while service == ObjectStoreProvider::Azure
        && let Some(folder) = paths.get(next)
    {
        let below = store.list_with_delimiter(Some(folder)).await?;
        paths.extend(below.common_prefixes);
        next += 1;
    }
    for path in paths.iter().rev() {
        ignore_missing(store.delete(path).await)?;
    }
    Ok(())
}

/// Treats a delete as successful if the object is missing or is a directory. Another run may have been faster, and a
/// directory that stays holds nothing of what was to be removed.
pub(super) fn ignore_missing<T>(outcome: Result<T>) -> Result<()> {
    let is_directory = |it: StoreErrorReply| it.refusal_reason() == RefusalReason::Directory;
    match outcome {
        Ok(_) | Err(Cause::NotFound { .. }) => Ok(()),
        Err(cause) if StoreErrorReply::from_client_error(&cause).is_some_and(is_directory) => {
            Ok(())
        }
        Err(cause) => Err(cause),
    }
}
