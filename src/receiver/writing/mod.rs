//! Writes objects to a target: the sinks of the first pass, the references of the second pass, and the check that every
//! replica has the objects.
//!
//! What happens to objects that the target has already is decided in `conflicts`, and for a new collection in
//! `foreign_objects`. A collection that indexes null states or times has rules of its own: `early_references` for what
//! the first pass writes, and `missing_targets` for lists that the server does not replace.

pub(super) mod dangling_references;
mod dead_references;
pub(super) mod direct_batch;
pub(super) mod early_references;
pub(super) mod first_pass;
mod foreign_objects;
mod linked_objects;
pub(super) mod missing_targets;
pub(super) mod outdated_objects;
pub(super) mod references;
pub(super) mod replicas;
pub(super) mod second_pass;
pub(super) mod sinks;
