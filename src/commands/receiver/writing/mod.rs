//! Writes objects to a target: the sinks of the first pass, the references of the second pass, and the check that every
//! replica has the objects.
//!
//! What happens to objects that the target has already is decided in `conflicts`, and for a new collection in
//! `foreign_objects`.

pub(super) mod dangling_references;
pub(super) mod direct_batch;
pub(super) mod first_pass;
mod foreign_objects;
pub(super) mod references;
pub(super) mod replicas;
pub(super) mod second_pass;
pub(super) mod sinks;
