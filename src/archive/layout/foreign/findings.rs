//! What the objects of a list are like, found by reading all of them once.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::columns::{FlagSuggestions, ObservedColumns};
use super::convert::{Converter, Row};
use super::mapping::ColumnMapping;
use crate::archive::wrong_class::ClassCounts;
use crate::count::counted;
use crate::error::{Error, Kind, Remedy, Result};
use crate::format::Lines;
use crate::format::values::cells::treats_null_words_as_missing;
use crate::format::values::json::{MAX_COLUMNS, members_of, short_excerpt, vectors_by_name};

/// The maximum number of member names that are kept.
const MAX_MEMBER_NAMES: usize = 100;
/// The maximum number of names in a message.
const MAX_NAMES_IN_MESSAGE: usize = 5;

/// The maximum size of an object that is kept as a sample, in bytes.
const MAX_SAMPLE_BYTES: usize = 1 << 20;

/// True if the converted `line` of an object has a vector that is not empty.
fn has_vector(line: &str) -> bool {
    let is_filled = |value: &str| !matches!(value, "null" | "[]" | "\"\"");
    let members = members_of(line).unwrap_or_default();
    members.iter().any(|(name, value)| match &**name {
        "vector" => is_filled(value),
        "vectors" => {
            vectors_by_name(value).is_ok_and(|all| all.iter().any(|&(_, vector)| is_filled(vector)))
        }
        _ => false,
    })
}

/// What the first pass has found in the objects of a list: counts, columns and faults.
#[derive(Clone, Default)]
pub(super) struct ObjectListStatistics {
    pub objects: u64,
    /// The number of objects that have an id or `properties`.
    pub recognised: u64,
    /// The number of objects whose members are taken as properties.
    pub flat: u64,
    /// The first member that was taken as a property of an object without `properties`.
    pub first_flat: Option<String>,
    /// The number of objects that cannot be restored.
    refused: u64,
    first_refusal: Option<String>,
    /// True if the first object has no id, or one that is no UUID.
    first_lacks_id: bool,
    /// The number of objects without an id that get one from their values.
    invented: u64,
    /// The position in the file of the first object whose id is derived from its values.
    first_invented: Option<String>,
    /// True if an id is derived from a key that is no UUID.
    pub has_derived_ids: bool,
    /// True if an object has a vector.
    pub has_vectors: bool,
    /// Members without a meaning, with the number of objects that have them.
    unknown: BTreeMap<String, u64>,
    /// The words for missing values in each property, or in vectors: their number, and the first with its place.
    missing: BTreeMap<Option<String>, (u64, String)>,
    /// The collections that the objects name.
    pub named_collections: ClassCounts,
    pub columns: ObservedColumns,
    /// The first object, so that it need not be read again for a check.
    pub sample: Option<Row>,
    /// What made the list unreadable.
    pub failure: Option<Arc<Error>>,
}

impl ObjectListStatistics {
    /// Converts one object, and adds the result to the findings. After a `failure`, the object is only counted.
    pub fn add(&mut self, converter: &Converter, row: &Row) -> Result<()> {
        let added = match self.failure {
            None => self.try_add(converter, row),
            Some(_) => Ok(()),
        };
        if self.objects == 0 && row.text.len() <= MAX_SAMPLE_BYTES {
            self.sample = Some(row.clone());
        }
        self.objects += 1;
        added
    }

    fn try_add(&mut self, converter: &Converter, row: &Row) -> Result<()> {
        let converted = converter.convert(row, Some(&mut self.columns))?;
        Lines::default().push(&converted.line)?;
        self.named_collections.add(&converted.line)?;
        self.has_vectors = self.has_vectors || has_vector(&converted.line);
        self.first_lacks_id |= self.objects == 0 && converted.lacks_id;
        self.recognised += u64::from(converted.is_recognised);
        self.flat += u64::from(converted.flat.is_some());
        self.first_flat = self.first_flat.take().or(converted.flat);
        self.has_derived_ids |= converted.has_derived_id;
        if converted.has_invented_id {
            self.invented += 1;
            self.first_invented
                .get_or_insert_with(|| row.describe_position());
        }
        for (name, word) in converted.missing {
            if self.missing.len() < MAX_COLUMNS || self.missing.contains_key(&name) {
                let first = || (0, format!("`{word}` in {}", row.describe_position()));
                self.missing.entry(name).or_insert_with(first).0 += 1;
            }
        }
        for name in converted.unknown {
            if self.unknown.len() < MAX_MEMBER_NAMES || self.unknown.contains_key(&name) {
                *self.unknown.entry(name).or_default() += 1;
            }
        }
        if let Some(refusal) = converted.refusal {
            self.refused += 1;
            self.first_refusal.get_or_insert(refusal);
        }
        Ok(())
    }

    /// Adds the findings of another list.
    pub fn join(&mut self, other: ObjectListStatistics) {
        self.sample = self.sample.take().or(other.sample);
        self.first_lacks_id |= self.objects == 0 && other.first_lacks_id;
        self.objects += other.objects;
        self.recognised += other.recognised;
        self.flat += other.flat;
        self.first_flat = self.first_flat.take().or(other.first_flat);
        self.refused += other.refused;
        self.first_refusal = self.first_refusal.take().or(other.first_refusal);
        self.has_derived_ids |= other.has_derived_ids;
        self.has_vectors |= other.has_vectors;
        self.invented += other.invented;
        self.first_invented = self.first_invented.take().or(other.first_invented);
        self.failure = self.failure.take().or(other.failure);
        self.named_collections.join(other.named_collections);
        self.columns.join(other.columns);
        for (name, (count, first)) in other.missing {
            self.missing.entry(name).or_insert((0, first)).0 += count;
        }
        for (name, count) in other.unknown {
            *self.unknown.entry(name).or_default() += count;
        }
    }

    /// Refuses objects with data that would be lost, and a list of which no object can be restored.
    pub fn check_restorable_without_loss(&mut self, advice: &FlagSuggestions) -> Result<()> {
        if let Some(error) = self.failure.take() {
            return Err(Error::new(error.kind(), error.message()).with_hint_of(&error));
        }
        if !self.unknown.is_empty() {
            let named = self.unknown.iter().take(MAX_NAMES_IN_MESSAGE);
            let named = named.map(|(name, count)| format!("`{}` ({count})", short_excerpt(name)));
            let mut named: Vec<String> = named.collect();
            if self.unknown.len() > MAX_NAMES_IN_MESSAGE {
                named.push("others".to_owned());
            }
            let message = format!(
                "objects have members that are not restored: {}",
                named.join(", ")
            );
            let general = "pass --flat if they are properties, or remove them from the objects; \
                           --column NAME= leaves one out";
            let flags = if self.first_lacks_id && self.refused == self.objects {
                advice.hint_for_missing_ids()
            } else {
                advice.hint_if_any_flags()
            };
            let hint = flags.unwrap_or_else(|| general.to_owned());
            return Err(incompatible_file_error(message).with_remedy(Remedy::DescribeFile, hint));
        }
        match &self.first_refusal {
            Some(first) if self.refused == self.objects => {
                Err(self.nothing_restorable_error("no object", first, advice))
            }
            _ => Ok(()),
        }
    }

    /// The error for a file without restorable objects. `which` is the subject of the message, and `first` is the
    /// reason for the first object.
    pub fn nothing_restorable_error(
        &self,
        which: &str,
        first: &str,
        advice: &FlagSuggestions,
    ) -> Error {
        let error = incompatible_file_error(format!(
            "{which} can be restored; the reason for the first: {first}"
        ));
        if !self.first_lacks_id {
            return error;
        }
        if advice.derives_ids {
            let hint = "an id must be a text or a number; change the ids in the file, \
                        or take them from another column with --id-column <NAME>";
            return error.with_remedy(Remedy::DescribeFile, hint);
        }
        if let Some(flags) = advice.hint_for_missing_ids() {
            return error.with_remedy(Remedy::DescribeFile, flags);
        }
        let hint = format!(
            "pass --derive-ids to derive the ids from their texts, \
             or --id-column <NAME> to name the column with the ids; the columns are {}",
            self.columns.names_for_message()
        );
        error.with_remedy(Remedy::DescribeFile, hint)
    }

    /// True if the list is readable and at least one object can be restored.
    pub fn has_restorable_objects(&self) -> bool {
        self.failure.is_none() && self.objects > self.refused
    }

    /// The note about objects without an id, whose ids are derived from their values; `None` if there are none.
    pub fn derived_ids_note(&self, mapping: &ColumnMapping) -> Option<String> {
        let first = self.first_invented.as_ref()?;
        if !self.columns.has_ids(mapping) {
            return Some(
                "the file has no ids, so --derive-ids derives them from all values of a row, and \
                 a corrected row becomes a second object at the next merge; --id-column <NAME> \
                 derives them from one column"
                    .to_owned(),
            );
        }
        Some(format!(
            "the id is empty in {}, first in {first}; --derive-ids derives it from the other values",
            counted(self.invented, "object")
        ))
    }

    /// The note that counts the cells that are read as empty because of a word such as `n/a`. The first pass may not
    /// have known the types of their properties.
    pub fn missing_values_note(&self, mapping: &ColumnMapping) -> Option<String> {
        let is_emptied = |name: &str| {
            mapping.is_selected(name)
                && mapping
                    .property(name)
                    .is_some_and(treats_null_words_as_missing)
        };
        let all = Vec::from_iter(
            self.missing
                .iter()
                .filter(|(name, _)| name.as_deref().is_none_or(is_emptied)),
        );
        let (_, (_, first)) = all.first()?;
        let named = all
            .iter()
            .take(MAX_NAMES_IN_MESSAGE)
            .map(|(name, (count, _))| {
                format!(
                    "`{}` ({count})",
                    short_excerpt(name.as_deref().unwrap_or("vector"))
                )
            });
        let named = Vec::from_iter(
            named.chain((all.len() > MAX_NAMES_IN_MESSAGE).then(|| "others".to_owned())),
        );
        let cells = counted(all.iter().map(|(_, (count, _))| count).sum(), "cell");
        Some(format!(
            "{cells} read as empty, such as {first}: {}",
            named.join(", ")
        ))
    }

    /// Says that objects without `properties` are restored with their other members; `None` if there are no such objects.
    pub fn flat_objects_note(&self) -> Option<String> {
        Some(format!(
            "{} without `properties`; other members, such as `{}`, are restored as properties",
            counted(self.flat, "object"),
            self.first_flat.as_ref()?
        ))
    }

    /// True if every object names its collection.
    pub fn all_have_class(&self) -> bool {
        self.named_collections.count() == self.objects
    }

    /// The warning that some objects cannot be restored, with the first reason; `None` if all can.
    pub fn unrestorable_objects_warning(&self) -> Option<String> {
        let first = self.first_refusal.as_ref()?;
        let count = counted(self.refused, "object");
        Some(format!(
            "{count} cannot be restored; the reason for the first: {first}"
        ))
    }
}

fn incompatible_file_error(message: String) -> Error {
    Error::new(Kind::Incompatible, message).with_nothing_written()
}
