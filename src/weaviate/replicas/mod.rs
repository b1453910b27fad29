//! Reads and writes collections that have more than one replica.
//!
//! A node answers a listing from its own replica, which may have missed writes, and it does not say so. Therefore every
//! page is checked against the other replicas, and an object on which they disagree is read by its id. That makes each
//! returned object right. Whether objects are missing is known only if the ids of other replicas were seen; otherwise the
//! caller compares counts, with the [`Evidence`](state::Evidence) that the client has collected.
//!
//! A collection with one replica causes no request here, once that is known.

mod added;
pub(super) mod gap;
pub(super) mod nodes;
pub(super) mod object;
pub(super) mod options;
mod refusing;
pub(super) mod spread;
pub(super) mod stamps;
pub(super) mod state;
pub(super) mod unlisted;
