//! The one rule for what a merge may erase, and what messages say about the parts that another program's file lacks.
//!
//! A stored value or vector is erased only if the incoming data says that it is empty:
//!
//! - An archive of this program and a live source say so for each property of their schema.
//! - A row of another program's file says so for each property that it names, as null or with an empty cell.
//! - Nothing says so for a vector or a `blobHash`. A vector that the server computes is no loss.
//!
//! `format` judges each object by this rule. The conflict policy keeps and reports an object that would lose something,
//! and `merge_data_loss` refuses a file of another program in advance.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::format::values::json::list_first_names_for_message;
use crate::format::{PartNames, ProtectedParts};
use crate::model::{CollectionName, DataType, Definition, PropertyType, stored_name};
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::receiver::TargetRules;
use crate::receiver::schema::computed_vectors::{
    possible_source_vector_names, vector_names, vectors_label_for_message,
};
use crate::weaviate::dropped_vectors;

/// Properties and vectors of a target about which a file, or some of its rows, say nothing, by their names in the
/// target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AbsentColumns {
    pub properties: BTreeSet<String>,
    /// The unnamed vector has an empty name.
    pub vectors: BTreeSet<String>,
}

/// Those of the vectors that a source is `lacking` which an overwritten object of the collection `found` would lose. A
/// vector that the server computes or has dropped is no loss.
pub(crate) fn erasable_vectors(
    lacking: &BTreeSet<String>,
    found: &Definition,
) -> Result<BTreeSet<String>> {
    let mut spared = found.computed_vectors()?;
    spared.extend(dropped_vectors(found)?);
    Ok(lacking - &spared)
}

/// A property of a schema, or a nested member of one.
struct PropertyPath {
    path: String,
    data_type: DataType,
    /// True for a member of the objects in a list. A list is one value, so such a member is not judged by itself.
    is_in_list: bool,
}

/// Lists all properties of a schema, and their nested members at any depth.
fn property_paths(definition: &Definition) -> Result<Vec<PropertyPath>> {
    fn add(all: &mut Vec<PropertyPath>, path: String, property: PropertyType, is_in_list: bool) {
        for member in property.nested {
            let path = format!("{path}.{}", member.name);
            add(all, path, member, is_in_list || property.is_list);
        }
        all.push(PropertyPath {
            path,
            data_type: property.data_type,
            is_in_list,
        });
    }
    let mut all = Vec::new();
    for property in definition.properties()? {
        add(&mut all, stored_name(&property.name), property, false);
    }
    Ok(all)
}

impl TargetRules {
    /// The parts of the objects in the collection `found` that this job erases only if its source says that they are
    /// empty.
    ///
    /// `source` is the schema of a live source or of our own archive, with the new names of its properties, and `None`
    /// for a file of another program. `skips_vectors` is true with `--skip-vectors`. `absent_vectors` are those that the
    /// whole source lacks; a merge of selected properties keeps them even with `--force-schema`.
    pub fn protected_parts(
        &self,
        found: &Definition,
        source: Option<&Definition>,
        skips_vectors: bool,
        absent_vectors: &BTreeSet<String>,
    ) -> Result<Arc<ProtectedParts>> {
        let mut protected = ProtectedParts::default();
        if !self.may_overwrite_existing() {
            return Ok(Arc::new(protected));
        }

        let mut vectors = BTreeSet::from_iter(vector_names(found)?);
        if self.force_schema || skips_vectors {
            vectors.retain(|name| self.is_narrowed && absent_vectors.contains(name));
        }
        for name in erasable_vectors(&vectors, found)? {
            let incoming_names = possible_source_vector_names(found, &name)?;
            protected.add_vector(name, incoming_names);
        }
        if self.force_schema {
            return Ok(Arc::new(protected));
        }

        let declared = source.map_or(Ok(Vec::new()), property_paths)?;
        let declared = BTreeSet::from_iter(declared.into_iter().map(|it| it.path));
        for property in property_paths(found)? {
            match property.data_type {
                DataType::BlobHash => protected.add_unwritable_property(property.path),
                DataType::Reference(_) if self.skip_references => {}
                _ if property.is_in_list || declared.contains(&property.path) => {}
                _ => protected.add_property(property.path),
            }
        }
        Ok(Arc::new(protected))
    }
}

impl From<PartNames> for AbsentColumns {
    fn from(names: PartNames) -> Self {
        AbsentColumns {
            properties: names.properties,
            vectors: names.vectors,
        }
    }
}

impl AbsentColumns {
    pub fn is_empty(&self) -> bool {
        self.properties.is_empty() && self.vectors.is_empty()
    }

    /// Names the columns as parts of objects, such as "vectors and values of `name`".
    pub fn describe(&self) -> String {
        let mut parts = Vec::from_iter(self.vectors.iter().map(|it| vectors_label_for_message(it)));
        if !self.properties.is_empty() {
            parts.push(format!(
                "values of {}",
                list_first_names_for_message(self.properties.iter())
            ));
        }
        parts.join(" and ")
    }

    /// Completes an `offer` of `--force-schema` for the collection `name`. The way that loses nothing comes before the
    /// offer, and what the flag erases comes after it. Without absent columns, the offer stays as it is.
    pub fn qualify_offer(&self, name: &CollectionName, offer: &str) -> String {
        if self.is_empty() {
            return offer.to_owned();
        }
        let format = Flag::Repeated("format".to_owned(), "parquet".to_owned());
        let backup = PrintedCommand::of(Verb::Backup, name).with([format]);
        format!(
            "to keep the other values, make a Parquet archive with `{backup}`, edit its \
             `objects.parquet`, and merge the edited table; or {offer}; with --force-schema, \
             overwritten objects lose their {}",
            self.describe()
        )
    }

    /// Applies [`Self::qualify_offer`] to the hint of an error that offers `--force-schema`.
    pub fn qualify_hint(&self, name: &CollectionName, error: Error) -> Error {
        match error.hint() {
            Some(offer) if !self.is_empty() => {
                let hint = self.qualify_offer(name, offer);
                error.with_nothing_written().with_hint(hint)
            }
            _ => error,
        }
    }
}
