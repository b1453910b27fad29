//! The only way in which a command deletes a collection.

use super::SafetyProof;
use crate::engine::Stop;
use crate::error::Result;
use crate::model::CollectionName;
use crate::weaviate::Client;

/// The proof or the reason that allows the deletion of a collection.
#[derive(Clone, Copy)]
pub(crate) enum Deletion<'a> {
    /// The user has confirmed the clear or the removal of the collection.
    Confirmed(&'a BegunDeletion),
    /// The job has created the collection, and discards it to start again or because the user has asked for that.
    OwnTarget(&'a Stop),
    /// Cleanup: the job has created the collection and was then refused, so the collection is still empty.
    EmptyAfterRefusal,
    /// Cleanup: it is a scratch collection, which only this program uses.
    Scratch,
}

impl Deletion<'_> {
    /// Deletes the collection `name`, without retries.
    #[allow(
        clippy::disallowed_methods,
        reason = "`self` is the proof or the reason"
    )]
    pub async fn send(self, client: &Client, name: &CollectionName) -> Result<()> {
        match self {
            Deletion::OwnTarget(stop) => stop.check()?,
            Deletion::Confirmed(_proof) => {}
            Deletion::EmptyAfterRefusal | Deletion::Scratch => {}
        }
        client.delete(name).await
    }
}

/// Proves that a confirmed deletion has begun before any stop. It also covers the further deletions that the
/// re-creation needs against auto-schema.
pub(crate) struct BegunDeletion(());

impl BegunDeletion {
    /// Fails after a `stop`. Nothing that can wait may come between this call and the deletion.
    pub fn unless_stopped(stop: &Stop, _: &SafetyProof) -> Result<Self> {
        stop.check().map(BegunDeletion)
    }
}
