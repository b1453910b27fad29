//! Which tenants take part, and every change of their states.
//!
//! `change` sends the requests. A tenant that is active only for a while is recorded before it is activated: `owed` does
//! that for tenants that exist, and `inactive` for those that the job creates. `scope` does some work with tenants active,
//! `paused` makes tenants inactive for a moment, and `undo` puts back what an interrupted job has left in its targets.

pub(crate) mod activation;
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

/// The maximum number of inactive tenants that are activated at the same time.
pub(crate) const WINDOW: usize = 8;
