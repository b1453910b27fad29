//! Inspects the collection that a backup or a copy reads, and selects its tenants. Changes nothing.

mod choice;
mod inspect;

pub use choice::Inactive;
pub(crate) use inspect::{SourceState, describe_aliases};

use crate::job::Bounds;
use crate::model::CollectionName;

/// What a job reads of a collection.
#[derive(Clone, Copy)]
pub(crate) struct Reads<'a> {
    pub collection: &'a CollectionName,
    /// The selected tenants, as names or patterns; empty means all.
    pub tenants: &'a [String],
    pub inactive: Inactive,
    /// False to read only the definition.
    pub with_data: bool,
    pub with_vectors: bool,
    /// The ranges of a share. Only their tenants are counted.
    pub within: Option<&'a [Bounds]>,
}
