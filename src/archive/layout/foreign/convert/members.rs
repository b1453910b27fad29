//! Sorts the members of a foreign object by their meaning, as the mapping says. Their values stay as they are.

use std::borrow::Cow;
use std::collections::BTreeSet;

use crate::archive::layout::foreign::columns::ObservedColumns;
use crate::archive::layout::foreign::mapping::{
    ColumnMapping, ColumnTarget, LEFT_OUT_BY_FLAG, RowContext,
};
use crate::archive::layout::foreign::named_columns::PropertyAndVectorNames;
use crate::error::{Error, Kind, Result};
use crate::format::values::cells::{ValueConversion, as_missing_value_word};
use crate::format::values::json::{
    MAX_COLUMNS, RawJsonMember, is_map_of_vectors, members_of, short_excerpt,
    too_many_columns_error,
};

/// The maximum length of the name of a column, in bytes.
const MAX_COLUMN_NAME_BYTES: usize = 1_000;

/// The names of the metadata members that a search reply adds to an object.
const SEARCH_METADATA: [&str; 16] = [
    "distance",
    "certainty",
    "score",
    "explainScore",
    "isConsistent",
    "rerank",
    "group",
    "generate",
    "answer",
    "summary",
    "tokens",
    "classification",
    "featureProjection",
    "nearestNeighbors",
    "interpretation",
    "semanticPath",
];

/// The members of one object from another program's file, sorted into id, class, tenant, vectors, times and properties.
#[derive(Default)]
pub(super) struct MembersByMeaning<'a> {
    pub id: Option<&'a str>,
    pub class: Option<&'a str>,
    pub vector: Option<&'a str>,
    /// The column that the vector comes from.
    pub vector_column: Cow<'a, str>,
    pub vectors: Vec<RawJsonMember<'a>>,
    /// Cells whose text has vectors by name.
    pub vector_cells: Vec<RawJsonMember<'a>>,
    pub tenant: Option<&'a str>,
    pub created: Option<&'a str>,
    pub updated: Option<&'a str>,
    /// The member that holds the properties; a second one is reported.
    holder: Option<&'a str>,
    /// The members that are properties, each with the name of its property.
    pub properties: Vec<(RawJsonMember<'a>, String)>,
    /// Cells with the JSON of a value, each with the name of its property.
    pub exact: Vec<(RawJsonMember<'a>, String)>,
    /// The declared properties whose cells are empty. A row of a table has no members for them.
    pub empty: Vec<String>,
    /// The cell with the properties and vectors for which an archive had no column.
    pub extra: Option<&'a str>,
    /// The first property that is not within `properties`.
    pub flat: Option<String>,
    /// Members without a meaning, which are no properties either.
    pub unknown: Vec<RawJsonMember<'a>>,
    /// True if `--column` has left out a value.
    has_left_out_value: bool,
}

impl<'a> MembersByMeaning<'a> {
    /// Assigns each member of an object to the field that `mapping` chooses for it: id, vector, property and so on.
    /// Also records the values in `seen`.
    pub fn assign(
        &mut self,
        mapping: &ColumnMapping,
        members: &[RawJsonMember<'a>],
        context: RowContext,
        seen: &mut Option<&mut ObservedColumns>,
    ) -> Result<()> {
        if members.len() > MAX_COLUMNS {
            return Err(too_many_columns_error());
        }

        for (name, value) in members.iter().cloned() {
            if name.len() > MAX_COLUMN_NAME_BYTES {
                let message = format!(
                    "the name of column `{}` is longer than {MAX_COLUMN_NAME_BYTES} bytes",
                    short_excerpt(&name)
                );
                return Err(Error::new(Kind::Incompatible, message));
            }

            if let Some(seen) = seen {
                seen.record_value(mapping, &name, value, context);
            }

            let (target, also) = mapping.target(&name, value, context);
            self.properties
                .extend(also.map(|property| ((name.clone(), value), property)));
            match target {
                ColumnTarget::Id => {
                    self.set_field_or_record_conflict(|parts| &mut parts.id, &name, value)
                }
                ColumnTarget::Class => {
                    self.set_field_or_record_conflict(|parts| &mut parts.class, &name, value)
                }
                ColumnTarget::Tenant => {
                    self.set_field_or_record_conflict(|parts| &mut parts.tenant, &name, value)
                }
                ColumnTarget::Created => {
                    self.set_field_or_record_conflict(|parts| &mut parts.created, &name, value)
                }
                ColumnTarget::Updated => {
                    self.set_field_or_record_conflict(|parts| &mut parts.updated, &name, value)
                }
                ColumnTarget::Vector => {
                    self.set_field_or_record_conflict(|parts| &mut parts.vector, &name, value);
                    self.vector_column = name;
                }
                ColumnTarget::NamedVector(vector) => self.vectors.push((vector.into(), value)),
                ColumnTarget::Vectors if context.origin.is_table() => {
                    self.vector_cells.push((name, value))
                }
                ColumnTarget::Vectors => self.collect_named_vectors(value)?,
                ColumnTarget::Additional => self.collect_graphql_additional(value)?,
                ColumnTarget::Property(property) => {
                    self.flat.get_or_insert_with(|| name.to_string());
                    self.properties.push(((name, value), property));
                }
                ColumnTarget::Exact(property) => self.exact.push(((name, value), property)),
                ColumnTarget::Extra => {
                    self.set_field_or_record_conflict(|parts| &mut parts.extra, &name, value)
                }
                ColumnTarget::Unknown => self.unknown.push((name, value)),
                ColumnTarget::Properties => {
                    self.set_field_or_record_conflict(|parts| &mut parts.holder, &name, value)
                }
                ColumnTarget::LeftOut(LEFT_OUT_BY_FLAG) => {
                    self.has_left_out_value |= value != "null"
                }
                ColumnTarget::LeftOut(_) | ColumnTarget::Index => {}
            }
        }
        Ok(())
    }

    /// Records the declared properties for which the `header` of a table has a column, and its row none of these
    /// `members`.
    pub fn assign_empty_cells(
        &mut self,
        mapping: &ColumnMapping,
        header: &[String],
        members: &[RawJsonMember<'_>],
        context: RowContext,
    ) {
        let filled = BTreeSet::from_iter(members.iter().map(|(name, _)| &**name));
        for column in header.iter().filter(|it| !filled.contains(it.as_str())) {
            let (target, also) = mapping.target(column, "null", context);
            self.empty.extend(also);
            if let ColumnTarget::Property(name) = target
                && mapping.property(&name).is_some()
            {
                self.empty.push(name);
            }
        }
    }

    /// True if `--column` has left out a value, and no property and no vector has one.
    pub fn are_all_values_left_out(&self) -> bool {
        let properties = self.properties.iter().chain(&self.exact);
        let vectors = self.vectors.iter().chain(&self.vector_cells);
        let members = properties.map(|(member, _)| member).chain(vectors);
        let mut values = members.map(|(_, value)| *value).chain(self.vector);
        self.has_left_out_value && values.all(|value| value == "null")
    }

    /// Adds the properties and vectors that the object names, with or without a value.
    pub fn add_names_to(&self, named: &mut PropertyAndVectorNames, conversion: ValueConversion) {
        for (_, name) in &self.properties {
            named.add_property(name);
        }
        for (name, _) in &self.vectors {
            named.add_vector(name);
        }
        let mut add_vectors_in = |json: &str| {
            for (name, _) in members_of(json).unwrap_or_default() {
                named.add_vector(&name);
            }
        };
        for (_, cell) in &self.vector_cells {
            add_vectors_in(&conversion.convert_to_plain_text(cell).unwrap_or_default());
        }
        match self.vector {
            Some(vector) if is_map_of_vectors(vector) => add_vectors_in(vector),
            // A column of its own is judged later, because the definition may make it a property.
            Some(_) if self.vector_column.is_empty() => named.add_vector(""),
            _ => {}
        }
    }

    /// Keeps the members of a JSON object with vectors by name, also those that are null.
    fn collect_named_vectors(&mut self, value: &'a str) -> Result<()> {
        if value != "null" {
            self.vectors.extend(members_of(value)?);
        }
        Ok(())
    }

    pub fn missing_value_placeholders(&self) -> Vec<(Option<String>, String)> {
        let properties = self
            .properties
            .iter()
            .map(|((_, value), name)| (Some(name), *value));
        let vectors = self
            .vectors
            .iter()
            .map(|(_, value)| *value)
            .chain(self.vector);
        let all = properties.chain(vectors.map(|value| (None, value)));
        all.filter_map(|(name, value)| {
            as_missing_value_word(value).map(|word| (name.cloned(), word))
        })
        .collect()
    }

    /// Stores a member's value in the field that `place` selects. If the field already had a different value, that
    /// earlier value is added to the unknown members.
    fn set_field_or_record_conflict(
        &mut self,
        place: fn(&mut Self) -> &mut Option<&'a str>,
        name: &str,
        value: &'a str,
    ) {
        match place(self).replace(value) {
            Some(old) if old != value => self.unknown.push((name.to_owned().into(), old)),
            _ => {}
        }
    }

    /// Takes the id, vectors and times from `_additional`, in which GraphQL replies keep everything that is not a
    /// property. Ignores search metadata, and records other members as unknown.
    fn collect_graphql_additional(&mut self, value: &'a str) -> Result<()> {
        if !value.starts_with('{') {
            self.unknown.push(("_additional".into(), value));
            return Ok(());
        }
        for (name, value) in members_of(value)? {
            match &*name {
                "id" => self.set_field_or_record_conflict(|parts| &mut parts.id, &name, value),
                "vector" => {
                    self.set_field_or_record_conflict(|parts| &mut parts.vector, &name, value)
                }
                "vectors" => self.collect_named_vectors(value)?,
                "creationTimeUnix" => {
                    self.set_field_or_record_conflict(|parts| &mut parts.created, &name, value)
                }
                "lastUpdateTimeUnix" => {
                    self.set_field_or_record_conflict(|parts| &mut parts.updated, &name, value)
                }
                name if SEARCH_METADATA.contains(&name) => {}
                _ => self.unknown.push((name, value)),
            }
        }
        Ok(())
    }
}
