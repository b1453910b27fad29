//! The properties and vectors for which a file has a column, whether or not that column has values.
//!
//! A column exists if a header, a Parquet schema or any row names it, even as null. A merge warns of the absent columns,
//! and its comparisons ignore them.

use std::collections::BTreeSet;

use crate::format::values::json::MAX_COLUMNS;

/// The names of the properties and vectors that a file names. The unnamed vector has an empty name.
#[derive(Clone, Default)]
pub(crate) struct PropertyAndVectorNames {
    pub properties: BTreeSet<String>,
    pub vectors: BTreeSet<String>,
}

impl PropertyAndVectorNames {
    pub(super) fn add_property(&mut self, name: &str) {
        insert_within_limit(&mut self.properties, name);
    }

    pub(super) fn add_vector(&mut self, name: &str) {
        insert_within_limit(&mut self.vectors, name);
    }

    pub(super) fn join(&mut self, other: PropertyAndVectorNames) {
        self.properties.extend(other.properties);
        self.vectors.extend(other.vectors);
    }
}

/// Adds a name unless the set is full. The limit keeps memory constant for a file whose rows all have other members.
fn insert_within_limit(names: &mut BTreeSet<String>, name: &str) {
    if names.len() < MAX_COLUMNS && !names.contains(name) {
        names.insert(name.to_owned());
    }
}
