//! Tracks the states of the tenants that take part in a job, and makes every change to those states.
//!
//! A tenant that is active only for a while is recorded before it is activated, so that a resume or a cancellation can
//! deactivate it. `temporary_activation` does that for existing tenants, through `borrowed` at the server of a target,
//! and `record` for tenants that the job creates. `change` sends the requests. `presence` tracks the tenants that
//! applications delete or deactivate, and `writes` finds those that they have begun to use.
//!
//! `activation` and `window` activate tenants for a job that reads. `inactive` and `sink` share a few active tenants
//! among the lanes of a job that writes. `scope` does one piece of work with tenants active, and `paused` makes tenants
//! inactive for a moment. `undo` puts back the states that a job has left changed in its targets. `window_size` decides
//! how many tenants may be active together, and `visits` lets a stage use the windows of a reader.

pub(crate) mod activation;
pub(crate) mod borrowed;
pub(crate) mod change;
pub(crate) mod inactive;
pub(crate) mod paused;
pub(crate) mod presence;
pub(crate) mod record;
pub(crate) mod scope;
pub(crate) mod sink;
pub(crate) mod temporary_activation;
pub(crate) mod undo;
pub(crate) mod visits;
mod window;
pub(crate) mod window_size;
pub(crate) mod writes;

/// The maximum number of inactive tenants that are activated together, apart from those that are known to be small.
pub(crate) const TENANTS_PER_WINDOW: usize = 8;
