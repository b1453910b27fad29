//! Writes cross-references after all objects exist.
//!
//! An object cannot be stored with references to objects that do not exist yet, so references are written in a second
//! pass. Each property gets its complete list in one call. One call replaces the list and may be repeated. Another
//! one appends references to many objects at a time; it is used only for objects that the job has written
//! without references, and never repeated. `appendable` decides which references may be appended, and `lost_append`
//! keeps a retry from overtaking an append. `dangling` writes a list with a missing target.

mod append;
mod append_queue;
mod append_wait;
mod appendable;
mod batch;
mod calls;
mod centroids;
mod dangling;
mod dead_lists;
mod definition;
mod doubts;
mod links;
mod lost_append;
mod read_back;
mod renamed;
mod sink;
#[cfg(test)]
mod tests;

pub(crate) use calls::{is_inactive_tenant_message, is_missing_target_message};
pub(crate) use dead_lists::{DeadListJudge, DeadListWay};
pub(crate) use definition::with_multi_tenancy_enabled;
pub use definition::{
    referring, split_references, with_name, with_names, with_properties, without_references,
};
pub(crate) use renamed::ReferenceRenamer;
pub use sink::ReferenceSink;
