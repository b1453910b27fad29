//! The question that a sink asks right before each request, if applications may write the same objects.
//!
//! The server has no conditional write. So the time between the answer and the end of the request remains unprotected.

use futures_util::future::BoxFuture;

use crate::error::Result;
use crate::model::Key;

/// Watches the objects of one batch for writes of applications, so that the sink does not overwrite those.
pub(crate) trait ConcurrentWriteLookout: Send + Sync {
    /// Those of these objects that must no longer be written.
    fn keys_to_skip(&self, keys: Vec<Key>) -> BoxFuture<'_, Result<Vec<Key>>>;

    /// The maximum number of objects in the next request.
    fn max_objects(&self) -> usize {
        usize::MAX
    }

    /// Those of these objects to which references may be appended: they exist, have none, and need not be skipped.
    fn keys_to_append_to(&self, _keys: Vec<Key>) -> BoxFuture<'_, Result<Vec<Key>>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Learns that the references of this object are about to be appended, or may have been appended by an earlier run.
    fn note_append_request(&self, _key: &Key) {}

    /// Learns whether the server has accepted all references that were appended to this object.
    fn note_append_reply(&self, _key: &Key, _is_accepted: bool) {}
}
