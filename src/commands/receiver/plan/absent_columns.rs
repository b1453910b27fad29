//! The properties and vectors of a collection for which a merged file has no column, and what messages say about them.
//!
//! Overwriting an object would erase its values in these columns. `restore/precheck` finds the columns,
//! `merge_data_loss` refuses the merge in advance, and the conflict policy keeps the objects that this check cannot see.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::commands::receiver::schema::computed_vectors::vectors_label_for_message;
use crate::error::{Error, Result};
use crate::format::values::json::list_first_names_for_message;
use crate::model::{CollectionName, Definition};
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::weaviate::dropped_vectors;

/// Properties and vectors of a target that a file has no column for, by their names in the target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::commands) struct AbsentColumns {
    pub properties: BTreeSet<String>,
    /// The unnamed vector has an empty name.
    pub vectors: BTreeSet<String>,
}

/// Those of the vectors that a source is `lacking` which an overwritten object of the collection `found` would lose. A
/// vector that the server computes or has dropped is no loss.
pub(in crate::commands) fn erasable_vectors(
    lacking: &BTreeSet<String>,
    found: &Definition,
) -> Result<BTreeSet<String>> {
    let mut spared = found.computed_vectors()?;
    spared.extend(dropped_vectors(found)?);
    Ok(lacking - &spared)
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
