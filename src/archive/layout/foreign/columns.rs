//! The columns that a file has, and what the user is told about them.

use std::collections::{BTreeMap, BTreeSet};

use super::guess::DataTypeGuess;
use super::mapping::{
    ColumnMapping, ColumnTarget, DUMP_METADATA_NAMES, LEFT_OUT_BY_FLAG, RowContext,
};
use super::named_columns::PropertyAndVectorNames;
use super::reading::ForeignFileOptions;
use crate::error::{Error, Kind, Result};
use crate::format::values::cells::{ValueOrigin, is_base64_of_numbers};
use crate::format::values::json::{
    MAX_COLUMNS, is_map_of_vectors, is_uuid, list_first_names_for_message, members_of,
    short_excerpt, unquote_if_json_string,
};
use crate::model::{DataType, PropertyType, stored_name};
use crate::pipe::{decode_vector, dimensions};

/// What becomes of the columns of a file.
#[derive(Clone, Default)]
pub(crate) struct ColumnPlan {
    /// One line for each column.
    pub lines: Vec<String>,
    /// The properties that get values.
    pub properties: BTreeSet<String>,
    /// The properties and vectors that have a column, also one without values.
    pub named: PropertyAndVectorNames,
    /// The properties that the definition lacks and that can be added to it, each with its data type.
    pub undeclared: BTreeMap<String, String>,
    /// The column from which the ids are derived, if no property keeps its values.
    pub unstored_keys: Option<String>,
    /// A member of the first object without `properties`.
    pub first_flat: Option<String>,
    /// True if any object has a vector.
    pub has_vectors: bool,
    pub advice: FlagSuggestions,
    /// What the file leaves open about its columns and its lists.
    pub ambiguities: Vec<Ambiguity>,
    /// The note about the members that are left out without a flag.
    pub left_out_note: Option<String>,
}

/// Something that a file leaves open.
#[derive(Clone)]
pub(crate) struct Ambiguity {
    pub message: String,
    /// The flag or the command that settles it.
    pub hint: String,
    /// True if it does not matter to a restore without vectors.
    pub concerns_only_vectors: bool,
}

/// Flags to suggest to the user for columns that match nothing in the definition.
#[derive(Clone, Default)]
pub(crate) struct FlagSuggestions {
    /// Flags for the columns that look like ids, vectors or properties, as they are typed.
    flags: Vec<String>,
    /// True if one of the flags names or derives the ids.
    supplies_ids: bool,
    /// The name of a column that matches nothing and has no suggested flag, quoted for a shell.
    other: Option<String>,
    /// True if a flag names the member with the properties.
    pub names_properties: bool,
    /// True if the user has already passed `--derive-ids`.
    pub derives_ids: bool,
}

impl FlagSuggestions {
    /// The hint with the suggested flags; `None` if no column looks like ids, vectors or properties.
    pub fn hint_if_any_flags(&self) -> Option<String> {
        if self.flags.is_empty() {
            return None;
        }
        self.hint()
    }

    /// Like [`Self::hint_if_any_flags`], for a file without usable ids. Also suggests `--derive-ids`, unless the ids
    /// are already derived or a suggested flag supplies them.
    pub fn hint_for_missing_ids(&self) -> Option<String> {
        let mut advice = self.clone();
        if !(self.flags.is_empty() || self.derives_ids || self.supplies_ids) {
            advice.flags.push("--derive-ids".to_owned());
        }
        advice.hint_if_any_flags()
    }

    /// The hint for columns that match nothing in the definition; `None` if there is nothing to suggest.
    pub fn hint(&self) -> Option<String> {
        let flags = (!self.flags.is_empty()).then(|| format!("pass {}", self.flags.join(" ")));
        let other = self.other.as_ref().map(|name| {
            format!("--column {name}=PROPERTY renames a column, and --column {name}= leaves it out")
        });
        let parts: Vec<String> = flags.into_iter().chain(other).collect();
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}

/// The name of a column as one word for a shell.
fn column_as_shell_word(name: &str) -> String {
    shlex::try_quote(name).map_or_else(|_| name.to_owned(), String::from)
}

/// The name of a column as a message shows it.
fn shown_column(name: &str) -> String {
    match name {
        "" => "the column without a name".to_owned(),
        name => format!("`{}`", short_excerpt(name)),
    }
}

/// Says what becomes of a column that holds the property `name`.
fn describe_property(mapping: &ColumnMapping, name: &str) -> String {
    match mapping.property(name) {
        _ if !mapping.is_selected(name) => "left out: not selected by --property".to_owned(),
        Some(property) => format!("property `{name}` ({})", property.type_name()),
        None => format!("property `{name}`, which the schema lacks"),
    }
}

const UNSTORED_ID_COLUMN_REASON: &str =
    "stored nowhere, and an id cannot be turned back into the value that it is derived from";

/// The warning for a column from which only the ids are derived.
fn unstored_id_column_warning(name: &str) -> String {
    let shown = short_excerpt(name);
    let word = column_as_shell_word(name);
    let remedy = if PropertyType::is_valid_name(name, false) {
        format!("declare a property `{}`", stored_name(shown))
    } else {
        format!("declare a property and pass --id-column {word} --column {word}=PROPERTY")
    };
    format!("`{shown}` is {UNSTORED_ID_COLUMN_REASON}; to keep it, {remedy}")
}

/// True if the JSON string `cell` has backslashes, and each begins an escape such as `\n` or `\\`.
fn has_text_format_escapes(cell: &str) -> bool {
    if !cell.contains(r"\\") {
        return false;
    }
    let text = unquote_if_json_string(cell);
    let mut letters = text.chars();
    while letters.any(|it| it == '\\') {
        if !matches!(
            letters.next(),
            Some('b' | 'f' | 'n' | 'r' | 't' | 'v' | '\\')
        ) {
            return false;
        }
    }
    true
}

/// True if the JSON `value` has vectors by name, also as the text of a cell, of which one is plain base64.
fn has_base64_by_name(value: &str) -> bool {
    let unquoted;
    let mut object = value;
    if value.starts_with("\"{") {
        unquoted = unquote_if_json_string(value);
        object = &unquoted;
    }
    // The reader of Parquet writes typed numbers as `{"$f32":…}`.
    if !object.starts_with('{') || object.starts_with("{\"$") {
        return false;
    }
    // Lists of numbers, which most rows have, are not worth parsing.
    let after_colons = object.split(':').skip(1);
    let has_string = after_colons
        .map(str::trim_start)
        .any(|it| it.starts_with('"'));
    if !has_string || !is_map_of_vectors(object) {
        return false;
    }
    let members = members_of(object).unwrap_or_default();
    members.iter().any(|(_, it)| is_base64_of_numbers(it))
}

/// True if the member `_additional` of a GraphQL reply has a vector that is plain base64.
fn has_base64_in_additional(value: &str) -> bool {
    let members = members_of(value).unwrap_or_default();
    members
        .iter()
        .any(|(name, vector)| matches!(&**name, "vector" | "vectors") && has_base64_vector(vector))
}

fn has_base64_vector(value: &str) -> bool {
    is_base64_of_numbers(value) || has_base64_by_name(value)
}

/// What the first pass has seen of each column of a file, such as its first value and its likely data type.
#[derive(Clone, Default)]
pub(super) struct ObservedColumns {
    by_name: BTreeMap<String, ObservedColumn>,
    /// What the rows have named, also within members such as `vectors`.
    pub named_by_rows: PropertyAndVectorNames,
}

#[derive(Clone)]
struct ObservedColumn {
    /// The start of the column's first value.
    sample: String,
    context: RowContext,
    /// The kind of the sample value, such as `text`, `number` or `object`.
    kind: &'static str,
    /// The length of the sample value, if it can be read as a vector.
    dimensions: Option<usize>,
    /// The number of the next row, as long as the values have counted the rows.
    next_number: Option<u64>,
    /// True if a cell is `\N`.
    has_null_mark: bool,
    /// True if a cell has backslashes, each of which may begin an escape of PostgreSQL's text format.
    has_escapes: bool,
    /// True if a value has bytes of an unknown type, raw in Parquet or as base64, also as a member of an object.
    has_bytes: bool,
    /// Tells whether a value has base64 where a vector could be.
    has_base64: fn(&str) -> bool,
    guess: DataTypeGuess,
    /// True if the column has lists of integers that differ in length, such as those of categories.
    is_ragged: bool,
}

impl ObservedColumn {
    /// The words that follow a vector's name in a message, such as `, 3 dimensions`; empty if the column is no vector.
    fn dimensions_suffix(&self) -> String {
        let shown = self.dimensions.map(|it| format!(", {it} dimensions"));
        shown.unwrap_or_default()
    }

    fn record_value(&mut self, value: &str, context: RowContext) {
        self.has_bytes = self.has_bytes || !context.has_f32_bytes && (self.has_base64)(value);
        self.guess.widen_to_fit(value, self.context.origin);
        if self.guess != DataTypeGuess::Nothing
            && self.may_be_vector()
            && !self.has_fractions()
            && value.contains(',')
        {
            self.is_ragged = self.dimensions != Some(value.split(',').count());
        }
        match context.origin {
            ValueOrigin::Text(_) => {
                self.has_null_mark |= value == r#""\\N""#;
                self.has_escapes = self.has_escapes || has_text_format_escapes(value);
            }
            ValueOrigin::Parquet => {
                let tags = [r#"{"$bytes":"#, r#"{"$uuid":"#];
                let may_have_bytes = value.starts_with('{') && !value.starts_with(r#"{"$f"#);
                self.has_bytes |= may_have_bytes && tags.iter().any(|tag| value.contains(tag));
            }
            _ => {}
        }
        if let Some(next) = self.next_number
            && value != "null"
        {
            // Each file of a folder may count from 0 or 1.
            let number = value.trim_matches('"').parse::<u64>().ok();
            self.next_number = number.filter(|it| *it == next || *it <= 1).map(|it| it + 1);
        }
    }

    fn has_fractions(&self) -> bool {
        self.guess == DataTypeGuess::List(Some("number")) || self.sample.contains('.')
    }

    fn may_be_vector(&self) -> bool {
        let is_list =
            self.kind == "list" || ["\"[", "\"{"].iter().any(|it| self.sample.starts_with(it));
        is_list && !self.is_ragged && self.dimensions.is_some_and(|count| count > 0)
    }
}

impl ObservedColumns {
    /// Records one value of the column `name`.
    pub fn record_value(
        &mut self,
        mapping: &ColumnMapping,
        name: &str,
        value: &str,
        context: RowContext,
    ) {
        let is_full = self.by_name.len() >= MAX_COLUMNS;
        match self.by_name.get_mut(name) {
            Some(column) if column.sample != "null" || value == "null" => {
                return column.record_value(value, context);
            }
            None if is_full => return,
            _ => {}
        }

        let conversion = mapping.conversion(context);
        let dimensions = conversion.convert_to_vector(value).ok().and_then(|vector| {
            let mut buffer = Vec::new();
            decode_vector(&vector, &mut buffer).ok()?.map(dimensions)
        });
        let kind = match value.as_bytes().first() {
            _ if conversion.is_parquet_binary(value) => "bytes",
            Some(b'{') if context.origin == ValueOrigin::Parquet && value.starts_with("{\"$f") => {
                "list"
            }
            Some(b'{') if context.origin == ValueOrigin::Parquet && value.starts_with("{\"$") => {
                "value"
            }
            Some(b'{') => "object",
            Some(b'[') => "list",
            Some(b'"') => "text",
            Some(b't' | b'f') => "boolean",
            Some(b'n') => "empty",
            _ => "number",
        };

        let (target, _) = mapping.target(name, value, context);
        let mut column = ObservedColumn {
            sample: short_excerpt(value).to_owned(),
            context,
            kind,
            dimensions,
            next_number: Some(0),
            has_null_mark: false,
            has_escapes: false,
            has_bytes: false,
            // The first pass may not know the definition, which can make any column a named vector.
            has_base64: match target {
                ColumnTarget::Vector | ColumnTarget::Vectors => has_base64_vector,
                ColumnTarget::Additional => has_base64_in_additional,
                _ => is_base64_of_numbers,
            },
            is_ragged: false,
            // Only a column that may become a new property is worth the time.
            guess: match target {
                ColumnTarget::Property(name) if mapping.property(&name).is_none() => {
                    DataTypeGuess::Any
                }
                ColumnTarget::Id if mapping.file_options.reading.derive_ids => DataTypeGuess::Any,
                _ => DataTypeGuess::Nothing,
            },
        };
        column.record_value(value, context);
        self.by_name.insert(name.to_owned(), column);
    }

    pub fn join(&mut self, other: ObservedColumns) {
        self.named_by_rows.join(other.named_by_rows);
        for (name, column) in other.by_name {
            let guess = column.guess;
            let has_bytes = column.has_bytes;
            let known = self.by_name.entry(name).or_insert(column);
            known.guess = known.guess.common_type_with(guess);
            known.has_bytes |= has_bytes;
        }
    }

    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.by_name.keys()
    }

    pub fn names_for_message(&self) -> String {
        list_first_names_for_message(self.by_name.keys())
    }

    /// Refuses a flag that names a column that no row has. `--property` may name a property without a column if the
    /// file has its own definition and no flat objects (`is_defined`).
    pub fn check_flagged_columns_exist(
        &self,
        mapping: &ColumnMapping,
        is_defined: bool,
    ) -> Result<()> {
        let ForeignFileOptions {
            reading,
            columns,
            selected,
            ..
        } = &mapping.file_options;
        let missing = |flag: &str, name: &str| {
            Error::new(
                Kind::Usage,
                format!("{flag}: the file has no column `{name}`"),
            )
            .with_nothing_written()
            .with_hint(format!(
                "its columns are {}; --column FROM=TO renames one",
                self.names_for_message()
            ))
        };

        let flags = [
            ("--id-column", &reading.id_column),
            ("--vector-column", &reading.vector_column),
            ("--properties-from", &columns.properties_from),
        ];
        for (flag, name) in flags
            .iter()
            .filter_map(|(flag, name)| Some((flag, name.as_ref()?)))
        {
            if !self.by_name.contains_key(name) && !columns.renames.values().any(|new| new == name)
            {
                return Err(missing(flag, name));
            }
        }

        if let Some(name) = columns
            .renames
            .keys()
            .find(|name| !self.by_name.contains_key(*name))
        {
            return Err(missing("--column", name));
        }

        let filled = self
            .by_name
            .iter()
            .map(|(name, it)| mapping.target(name, &it.sample, it.context));
        let filled = filled.filter_map(|targets| match targets {
            (ColumnTarget::Property(name), _) | (_, Some(name)) => Some(name),
            _ => None,
        });
        let filled: BTreeSet<String> = filled.collect();
        let mut declared = selected
            .iter()
            .filter(|name| mapping.property(&stored_name(name)).is_some());
        match declared.find(|name| !is_defined && !filled.contains(&stored_name(name))) {
            Some(name) => Err(missing("--property", name)),
            None => Ok(()),
        }
    }

    fn targets(&self, mapping: &ColumnMapping) -> Vec<(&String, &ObservedColumn, ColumnTarget)> {
        let all = self.by_name.iter();
        all.map(|(name, it)| (name, it, mapping.target(name, &it.sample, it.context).0))
            .collect()
    }

    pub fn has_ids(&self, mapping: &ColumnMapping) -> bool {
        self.targets(mapping)
            .iter()
            .any(|(_, _, target)| *target == ColumnTarget::Id)
    }

    /// True if a column has values for a vector. The first pass may not have known the names of the vectors.
    pub fn has_vectors(&self, mapping: &ColumnMapping) -> bool {
        self.targets(mapping).iter().any(|(_, column, target)| {
            matches!(target, ColumnTarget::Vector | ColumnTarget::NamedVector(_))
                && column.dimensions.is_some_and(|it| it > 0)
        })
    }

    /// The properties and vectors that have a column. The first pass may not have known the definition, so the columns
    /// are mapped again.
    fn property_and_vector_names(&self, mapping: &ColumnMapping) -> PropertyAndVectorNames {
        let mut named = self.named_by_rows.clone();
        for (name, column) in &self.by_name {
            let (target, also) = mapping.target(name, &column.sample, column.context);
            named.properties.extend(also);
            match target {
                ColumnTarget::Property(name) => named.add_property(&name),
                ColumnTarget::NamedVector(name) => named.add_vector(&name),
                // An object has vectors by name.
                ColumnTarget::Vector if column.kind != "object" => named.add_vector(""),
                _ => {}
            }
        }
        named
    }

    pub fn suggest_flags(&self, mapping: &ColumnMapping) -> FlagSuggestions {
        let mut strange = self.targets(mapping);
        let find = |wanted: ColumnTarget| {
            strange
                .iter()
                .find(|(_, _, target)| *target == wanted)
                .map(|(_, column, _)| *column)
        };
        let mut ids = find(ColumnTarget::Id);
        let vectors = find(ColumnTarget::Vector);
        let holder = find(ColumnTarget::Properties);

        strange.retain(|(_, column, target)| match target {
            _ if column.kind == "empty" => false,
            ColumnTarget::Property(name) => {
                mapping.property(name).is_none() && mapping.is_selected(name)
            }
            target => *target == ColumnTarget::Unknown,
        });

        let mut advice = FlagSuggestions::default();
        let mut offer = |flag: &str, fits: &dyn Fn(&str, &ObservedColumn) -> bool| {
            let at = strange
                .iter()
                .position(|&(name, column, _)| fits(name, column))?;
            let (name, column, _) = strange.remove(at);
            advice
                .flags
                .push(format!("{flag} {}", column_as_shell_word(name)));
            Some(column)
        };

        let holds_properties = |name: &str, column: &ObservedColumn| {
            let is_within = |property: &String| column.sample.contains(&format!("\"{property}\":"));
            column.kind == "object"
                && (matches!(name, "payload" | "metadata" | "_source")
                    || mapping.property_names().any(is_within))
        };
        let names_properties =
            holder.is_none() && offer("--properties-from", &holds_properties).is_some();
        let lacks_ids = ids.is_none();
        if lacks_ids {
            ids = offer("--id-column", &|name: &str, _: &ObservedColumn| {
                name == "_id"
            });
        }
        if vectors.is_none() && mapping.named_vectors.len() <= 1 {
            offer("--vector-column", &|_: &str, column: &ObservedColumn| {
                column.may_be_vector()
            });
        }

        advice.supplies_ids = lacks_ids && ids.is_some();
        let has_other_ids =
            ids.is_some_and(|it| !is_uuid(&it.sample) && matches!(it.kind, "text" | "number"));
        if has_other_ids && !mapping.file_options.reading.derive_ids && !advice.flags.is_empty() {
            advice.supplies_ids = true;
            advice.flags.push("--derive-ids".to_owned());
        }

        strange.retain(|(name, _, _)| {
            !(names_properties && DUMP_METADATA_NAMES.contains(&name.as_str()))
        });
        let is_defined = mapping.property_names().next().is_some();
        // A column whose name no property can have needs the flag in any case.
        let invalid = strange
            .iter()
            .find(|(name, _, _)| !PropertyType::is_valid_name(name, false));
        let undeclared = if is_defined { strange.first() } else { None };
        advice.other = invalid
            .or(undeclared)
            .map(|(name, _, _)| column_as_shell_word(name));

        advice.names_properties = names_properties;
        advice.derives_ids = mapping.file_options.reading.derive_ids;
        advice
    }

    /// The column of the ids, unless a property keeps its values or the user has left it out.
    fn unstored_id_column(&self, mapping: &ColumnMapping) -> Option<&String> {
        let renames = &mapping.file_options.columns.renames;
        let mut ids = self.by_name.iter().filter(|(name, it)| {
            mapping.target(name, &it.sample, it.context) == (ColumnTarget::Id, None)
        });
        ids.next()
            .map(|(name, _)| name)
            .filter(|name| !renames.get(*name).is_some_and(String::is_empty))
    }

    /// The properties that columns fill but the definition lacks, with their guessed types. `keys` names a column of
    /// ids whose values need a property, too.
    fn undeclared_property_types(
        &self,
        mapping: &ColumnMapping,
        keys: Option<&String>,
    ) -> BTreeMap<String, String> {
        let all = self.targets(mapping);
        let has_vectors = all.iter().any(|(_, _, target)| {
            matches!(
                target,
                ColumnTarget::Vector | ColumnTarget::NamedVector(_) | ColumnTarget::Vectors
            )
        });
        let mut found = BTreeMap::new();
        for (name, column, target) in all {
            let (property, guess) = match target {
                // As a property, an embedding would leave its object without a vector.
                _ if !has_vectors && column.may_be_vector() && column.has_fractions() => continue,
                ColumnTarget::Property(property) => (property, column.guess),
                ColumnTarget::Id if keys == Some(name) => (
                    stored_name(
                        mapping
                            .file_options
                            .columns
                            .renames
                            .get(name)
                            .unwrap_or(name),
                    ),
                    column.guess,
                ),
                _ => continue,
            };
            if mapping.property(&property).is_none()
                && mapping.is_selected(&property)
                && PropertyType::is_valid_name(&property, false)
            {
                let known = found.entry(property).or_insert(DataTypeGuess::Any);
                *known = known.common_type_with(guess);
            }
        }
        found
            .into_iter()
            .filter_map(|(name, guess)| Some((name, guess.data_type()?)))
            .collect()
    }

    /// Finds a text that would keep the `\N` or the escapes of PostgreSQL's text format. Escapes count only in a table
    /// that has `\N` somewhere, because nothing else tells that format from a table with backslashes. They do not count
    /// in a table with commas, because programs such as ClickHouse write `\N` into CSV, which has no escapes.
    fn undecoded_text_format(&self, mapping: &ColumnMapping) -> Option<Ambiguity> {
        let (marked, _) = self.by_name.iter().find(|(_, it)| it.has_null_mark)?;
        let is_misread = |name: &str, column: &ObservedColumn| {
            let declared = mapping.property(name);
            let keeps_mark = column.has_null_mark && declared.is_none_or(|it| !it.is_list);
            let has_commas = column.context.origin == ValueOrigin::Text(b',');
            mapping.is_selected(name)
                && declared.is_none_or(|it| it.data_type == DataType::Text)
                && (keeps_mark || column.has_escapes && !has_commas)
        };
        let (name, column) = self.by_name.iter().find(|(name, column)| {
            match mapping.target(name, &column.sample, column.context) {
                (ColumnTarget::Property(name), _) | (_, Some(name)) => is_misread(&name, column),
                _ => false,
            }
        })?;

        let shown = shown_column(name);
        let message = if column.has_null_mark {
            format!("{shown} has `\\N`, which may be a text, or the NULL of PostgreSQL and MySQL")
        } else {
            format!(
                "{} has `\\N`, the NULL of PostgreSQL and MySQL, so the backslashes in {shown} may be escapes",
                shown_column(marked)
            )
        };
        Some(Ambiguity {
            message,
            hint:
                "export with `COPY … (FORMAT csv, HEADER)`; if the texts are meant as they stand, \
                   export JSON or Parquet"
                    .to_owned(),
            concerns_only_vectors: false,
        })
    }

    /// The note about a table that has both `\N` and backslashes that may be escapes.
    fn escapes_note(&self) -> Option<String> {
        let (marked, _) = self.by_name.iter().find(|(_, it)| it.has_null_mark)?;
        let (escaped, _) = self.by_name.iter().find(|(_, it)| it.has_escapes)?;
        Some(format!(
            "{} has `\\N`, the NULL of PostgreSQL and MySQL, but the backslashes in {} are not \
             read as escapes; if they are escapes, export with `COPY … (FORMAT csv, HEADER)`",
            shown_column(marked),
            shown_column(escaped)
        ))
    }

    /// Finds vectors that are raw bytes or base64, unless the user has named the type of their numbers.
    fn untyped_vector_bytes(&self, mapping: &ColumnMapping) -> Option<Ambiguity> {
        if mapping.file_options.columns.vector_type.is_some() {
            return None;
        }
        let (name, ..) = self
            .targets(mapping)
            .into_iter()
            .find(|(_, column, target)| {
                column.has_bytes
                    && matches!(
                        target,
                        ColumnTarget::Vector
                            | ColumnTarget::NamedVector(_)
                            | ColumnTarget::Vectors
                            | ColumnTarget::Additional
                    )
            })?;
        Some(Ambiguity {
            message: format!(
                "{} has vectors as bytes, and the file does not say which type their numbers have",
                shown_column(name)
            ),
            hint: "pass the type that wrote them: --vector-type f32, or f16, bf16, f64 or i8"
                .to_owned(),
            concerns_only_vectors: true,
        })
    }

    /// Describes what a restore does with each column. Adds to `notes` what the user may not expect, and to `doubts`
    /// what is lost.
    pub fn plan(
        &self,
        mapping: &ColumnMapping,
        has_derived_ids: bool,
        notes: &mut Vec<String>,
        doubts: &mut Vec<String>,
    ) -> ColumnPlan {
        let keys = if has_derived_ids {
            self.unstored_id_column(mapping)
        } else {
            None
        };
        notes.extend(keys.map(|name| unstored_id_column_warning(name)));
        if has_derived_ids && !self.has_ids(mapping) {
            notes.push(format!(
                "the keys of the objects are {UNSTORED_ID_COLUMN_REASON}"
            ));
        }

        let text_format = self.undecoded_text_format(mapping);
        if text_format.is_none() {
            notes.extend(self.escapes_note());
        }

        let mut plan = ColumnPlan {
            named: self.property_and_vector_names(mapping),
            undeclared: self.undeclared_property_types(mapping, keys),
            unstored_keys: keys
                .filter(|it| PropertyType::is_valid_name(it, false))
                .cloned(),
            ambiguities: text_format
                .into_iter()
                .chain(self.untyped_vector_bytes(mapping))
                .collect(),
            ..ColumnPlan::default()
        };

        let mut times = Vec::new();
        for (name, column) in &self.by_name {
            let (target, also) = mapping.target(name, &column.sample, column.context);
            let shown = shown_column(name);

            plan.properties.extend(also.clone());
            match &target {
                _ if column.kind == "empty" => {}
                // Without the column of the property itself, most objects would lack their value.
                ColumnTarget::Exact(name)
                    if self
                        .targets(mapping)
                        .iter()
                        .any(|(_, _, other)| *other == ColumnTarget::Property(name.clone())) =>
                {
                    plan.properties.extend([name.clone()])
                }
                ColumnTarget::Property(name) => plan.properties.extend([name.clone()]),
                _ => {}
            }

            // Other names than those of the server may be data of the user.
            let is_time = matches!(target, ColumnTarget::Created | ColumnTarget::Updated);
            if is_time && !name.ends_with("Unix") && column.kind != "empty" {
                times.push(name);
            }

            let mut words = self.describe_target(mapping, name, column, target, notes, doubts);
            words.extend(also.map(|name| format!(" and {}", describe_property(mapping, &name))));
            plan.lines
                .push(format!("{shown} ({}) -> {words}", column.kind));
        }

        if !times.is_empty() {
            notes.push(format!(
                "left out, because the server sets the times of an object: {}",
                list_first_names_for_message(times.into_iter())
            ));
        }

        plan.advice = self.suggest_flags(mapping);
        plan
    }

    /// Says what becomes of the column `name`, for its line in the plan. Adds to `notes` what the user may not expect
    /// of it, and to `doubts` what is lost with it.
    fn describe_target(
        &self,
        mapping: &ColumnMapping,
        name: &str,
        column: &ObservedColumn,
        target: ColumnTarget,
        notes: &mut Vec<String>,
        doubts: &mut Vec<String>,
    ) -> String {
        let shown = shown_column(name);
        let dimensions = column.dimensions_suffix();
        match target {
            ColumnTarget::Id => "id".to_owned(),
            ColumnTarget::Class => "collection".to_owned(),
            ColumnTarget::Tenant => "tenant".to_owned(),
            ColumnTarget::Vector => format!("vector{dimensions}"),
            ColumnTarget::NamedVector(name) => format!("vector `{name}`{dimensions}"),
            ColumnTarget::Vectors => "named vectors".to_owned(),
            ColumnTarget::Properties => "properties".to_owned(),
            ColumnTarget::Additional => "id and vectors".to_owned(),
            ColumnTarget::Created | ColumnTarget::Updated => {
                "left out: the server sets the times".to_owned()
            }
            _ if column.kind == "empty" => "left out: no values".to_owned(),
            ColumnTarget::Property(name) => describe_property(mapping, &name),
            ColumnTarget::Exact(name) => {
                if column.sample != r#""null""# {
                    notes.push(format!(
                        "some values of `{name}` come from {shown}; an edit that leaves \
                         `{name}` empty in these rows does not change them"
                    ));
                }
                format!(
                    "{}, where its column is empty",
                    describe_property(mapping, &name)
                )
            }
            ColumnTarget::Extra => "further properties and vectors".to_owned(),
            // The table of an archive has no index, so pandas has made this one, whatever order the rows have now.
            ColumnTarget::Index
                if column.next_number.is_some()
                    || column.context.own_names.is_ours
                        && matches!(name, "" | "__index_level_0__")
                        && self.has_ids(mapping) =>
            {
                notes.push(format!("{shown} is left out: it numbers the rows"));
                "left out: it numbers the rows".to_owned()
            }
            ColumnTarget::Index => {
                let name = column_as_shell_word(name);
                let said = format!(
                    "{shown} is left out, although it may hold keys, such as {}; --id-column \
                     {name} takes the ids from it, --column {name}=PROPERTY keeps it, and \
                     --column {name}= drops it",
                    column.sample
                );
                // Without ids, nothing else tells which row an object was.
                if self.has_ids(mapping) {
                    notes.push(said)
                } else {
                    doubts.push(said)
                }
                "left out: an index that no flag names".to_owned()
            }
            ColumnTarget::LeftOut("") | ColumnTarget::Unknown => {
                "left out: no data of the object".to_owned()
            }
            ColumnTarget::LeftOut(reason) => {
                if reason != LEFT_OUT_BY_FLAG {
                    notes.push(format!("{shown} is left out: {reason}"));
                }
                format!("left out: {reason}")
            }
        }
    }
}
