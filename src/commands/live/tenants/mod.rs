//! Which tenants take part, and every change of their states.
//!
//! `change` sends the requests. A tenant that is active only for a while is recorded before it is activated: `owed` does
//! that for tenants that exist, with `borrowed` at the server of a target, and `record` for those that the job creates.
//! `writes` finds the tenants that applications have begun to use. `inactive` shares a few active tenants among the lanes
//! of a job that writes, `scope` does some work with tenants active, and `paused` makes tenants inactive for a moment.
//! `undo` puts back what a job has left in its targets.

pub(crate) mod activation;
mod borrowed;
pub(crate) mod change;
pub(crate) mod inactive;
pub(crate) mod owed;
pub(crate) mod paused;
pub(crate) mod presence;
pub(crate) mod record;
pub(crate) mod scope;
pub(crate) mod sink;
pub(crate) mod undo;
mod window;
pub(crate) mod writes;

/// The maximum number of inactive tenants that are activated at the same time.
pub(crate) const WINDOW: usize = 8;
