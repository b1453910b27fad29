//! What a sink of references asks its job about a list in which a target is missing, and what it tells the job.
//!
//! Both matter only in a collection that indexes null states or times. The server takes such a list only by an append,
//! which leaves these indexes outdated for good.

use futures_util::future::BoxFuture;

use crate::error::Result;
use crate::model::{Key, Tenant};

/// How a list with a missing target is written.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum DeadListWay {
    Append,
    /// The list is not written, because the job writes a missing target later, and then the object again.
    Postpone,
    /// The list is replaced without the targets that have `true` at their position.
    LeaveOut(Vec<bool>),
}

/// The part of a job that decides about lists with a missing target.
pub(crate) trait DeadListJudge: Send + Sync {
    /// Chooses the way for a list with these `beacons`, of an object in this `tenant`.
    fn choose_way<'a>(
        &'a self,
        tenant: &'a Tenant,
        beacons: &'a [String],
    ) -> BoxFuture<'a, Result<DeadListWay>>;

    /// Durably records that an append outdates the indexes of these objects. An object may be named more than once.
    fn record_outdated(&self, keys: &[Key]) -> Result<()>;
}
