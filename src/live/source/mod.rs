//! Inspects the collection that a backup or a copy reads, and selects its tenants.
//!
//! The caller describes what it wants to read in a [`ReadScope`], and gets an [`InspectedSource`] with the tenants and
//! their object counts. Nothing is changed on the server; the job itself activates tenants and reads the objects.

mod choice;
mod inspect;

pub use choice::Inactive;
pub(crate) use inspect::{InspectedSource, add_aliases_to_plan};

use crate::job::Bounds;
use crate::model::CollectionName;

/// Which parts of a source collection a backup or a copy is to read: which tenants, and whether objects and vectors.
#[derive(Clone, Copy)]
pub(crate) struct ReadScope<'a> {
    pub collection: &'a CollectionName,
    /// The names or patterns of the tenants that `--tenant` selects; an empty list selects all tenants.
    pub tenants: &'a [String],
    /// What the job does with selected tenants that are inactive.
    pub inactive: Inactive,
    /// True if the job blocks writes while it reads, which rules out `--activate-tenants`.
    pub is_blocked: bool,
    /// True if the job reads the objects of the collection, and false if it reads only the schema.
    pub with_data: bool,
    /// True if the job reads the vectors of the objects.
    pub with_vectors: bool,
    /// The key ranges of this process's share, if `--partition` divides the job. Only the tenants that these ranges
    /// touch are counted.
    pub within: Option<&'a [Bounds]>,
}
