//! The life of a target collection: its creation, its tenants, and what happens to it at a restart or a cancellation.
//!
//! It also decides whether a repeated command can skip a collection that an earlier job has finished.

pub(super) mod created_collection;
pub(super) mod creation;
pub(super) mod finished_target;
mod interrupted_writes;
pub(super) mod life_cycle;
mod tenant_windows;
pub(super) mod tenants;
pub(super) mod terms;
