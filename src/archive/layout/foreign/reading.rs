//! The user's options for reading a file of another program. They supply what the file does not state.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::format::values::cells::VectorType;
use crate::model::{CollectionName, Definition};

/// How to read a file that another program wrote. Archives of ours ignore everything but `tenant_for_all` and
/// `coerce_dates`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Reading {
    /// Definitions for files that have none, such as a list of objects.
    #[serde(skip)]
    pub definitions: Vec<Definition>,
    /// The collections that the user names, to take one of them out of a file that has several.
    #[serde(skip)]
    pub collections: Vec<CollectionName>,
    /// Members that an object has beside `properties` are properties, too.
    pub flat: bool,
    /// An id that is not a UUID becomes one: UUIDv5 of its text, as the clients of Weaviate derive it.
    pub derive_ids: bool,
    /// The tenant of objects that name none.
    pub tenant_for_all: Option<String>,
    /// Dates without time or zone get `T00:00:00Z` or `Z`.
    pub coerce_dates: bool,
    /// The member or column of the ids; without it `id` or `uuid`.
    pub id_column: Option<String>,
    /// The member or column of the vectors; without it `vector`.
    pub vector_column: Option<String>,
}

impl Reading {
    /// True if no option is set that changes the objects of a file. Definitions and collection names do not count.
    pub fn is_plain(&self) -> bool {
        let said = Reading {
            definitions: Vec::new(),
            collections: Vec::new(),
            ..self.clone()
        };
        said == Reading::default()
    }

    /// The collection that the user names, if the user names exactly one of `all`. If `all` is empty, any name counts,
    /// because the objects of a file that names no collection may belong to any.
    pub(super) fn sole_requested_collection(
        &self,
        all: &BTreeSet<CollectionName>,
    ) -> Option<&CollectionName> {
        let is_there = |name: &&CollectionName| all.is_empty() || all.contains(*name);
        let mut wanted = self.collections.iter().filter(is_there);
        match (wanted.next(), wanted.next()) {
            (Some(only), None) => Some(only),
            _ => None,
        }
    }
}

/// The user's options for mapping the columns of another program's file: new names, the member with the properties, and
/// the decoding of vectors. They add to a [`Reading`], which gets no field because other programs build it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ColumnMappingOptions {
    /// The new names of columns. A column whose new name is empty is left out, as is a member of a document or a file of
    /// arrays in a folder.
    pub renames: BTreeMap<String, String>,
    /// The member that holds the properties; without it `properties`.
    pub properties_from: Option<String>,
    /// How bytes are read as a vector. Without it they are f32, and a restore refuses bytes that may be anything else.
    pub vector_type: Option<VectorType>,
    /// If all collections of the file are restored together: the others, beside the one that the [`Reading`] names.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub siblings: BTreeSet<CollectionName>,
}

impl ColumnMappingOptions {
    /// True if the user has passed no option for columns.
    pub fn has_no_user_options(&self) -> bool {
        self.renames.is_empty() && self.properties_from.is_none() && self.vector_type.is_none()
    }
}

/// All of the user's options for reading a file of another program.
#[derive(Clone, Debug, Default)]
pub(crate) struct ForeignFileOptions {
    pub reading: Reading,
    pub columns: ColumnMappingOptions,
    /// The properties that are restored; empty means all.
    pub selected: Vec<String>,
    /// The `properties` of a patch: a list that replaces that of the definition, or changes by name.
    pub patched: Option<serde_json::Value>,
    /// True to pass an empty cell on as null, so that a merge can tell it from an absent column.
    pub marks_empty_cells: bool,
}

impl From<&Reading> for ForeignFileOptions {
    fn from(reading: &Reading) -> Self {
        ForeignFileOptions {
            reading: reading.clone(),
            ..ForeignFileOptions::default()
        }
    }
}
