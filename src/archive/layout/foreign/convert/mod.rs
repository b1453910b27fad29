//! Converts an object that another program wrote to a JSON line in our archive format.
//!
//! Nothing is dropped silently: a member that has no meaning is reported by name, and an object that cannot be restored
//! keeps its key and says why.

mod members;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::value::RawValue;

use super::columns::ObservedColumns;
use super::json_text::{TextPosition, without_parser_position};
use super::mapping::ColumnMapping;
use crate::archive::wrong_class::class_of;
use crate::error::{Error, Kind, Result};
use crate::format::parquet::ArchiveColumnRecognizer;
use crate::format::values::cells::{ValueConversion, ValueOrigin};
use crate::format::values::json::{
    JsonObjectWriter, RawJsonMember, identifying_members_only, integer_digits,
    invalid_vector_reason, is_map_of_vectors, is_uuid, members_of, replace_non_finite_with_null,
    short_excerpt, unquote_if_json_string, vectors_by_name,
};
use crate::format::values::{dates, references};
use crate::model::{CollectionName, DataType, ObjectId};
use members::MembersByMeaning;

/// An object from a file of another program, before its conversion.
#[derive(Clone, Default)]
pub(super) struct Row {
    /// The object as JSON text, spelled as in the file.
    pub text: String,
    /// The object's member name, if its list is a JSON object. That name is its id.
    pub name: String,
    pub origin: ValueOrigin,
    /// The object's file, if a folder is read.
    pub file: String,
    /// The object's line in a table of text, else its place among the objects, from 1.
    pub number: u64,
    /// Where the object begins, if its file is a JSON text.
    pub start: Option<TextPosition>,
    /// Why the object cannot be restored, if its reader knows that already.
    pub fault: Option<String>,
    /// True if the row's first member is an index that only the metadata of its file has.
    pub has_index: bool,
    /// What the header of the row's table shows about the column names of our own archives; `None` without a header.
    pub own_names: Option<ArchiveColumnRecognizer>,
    /// The names of the columns in the header of the row's table. The row has no member for an empty cell.
    pub header: Arc<[String]>,
}

impl Row {
    /// The position of the row for a message, such as `line 7`, with its file if a folder is read.
    pub fn describe_position(&self) -> String {
        let word = match self.origin {
            ValueOrigin::Text(_) => "line",
            ValueOrigin::Parquet | ValueOrigin::Server => "row",
            ValueOrigin::Json | ValueOrigin::Property => "object",
        };
        match self.file.as_str() {
            "" => format!("{word} {}", self.number),
            file => format!("{word} {} of `{file}`", self.number),
        }
    }

    /// Adds the position of the row to an `error` about it.
    pub fn locate(&self, error: Error) -> Error {
        let reason = without_parser_position(error.message());
        let error = Error::new(error.kind(), reason).with_hint_of(&error);
        match self.start {
            Some(start) => {
                self.within_file(start.locate(error.within(format_args!("object {}", self.number))))
            }
            None => error.within(self.describe_position()),
        }
    }

    /// The error for a row of a JSON text that is not JSON.
    pub fn find_syntax_error(&self) -> Option<Error> {
        let error = self.start?.find_syntax_error(&self.text)?;
        Some(self.within_file(error))
    }

    /// Adds the row's file to an `error`, if a folder is read.
    pub fn within_file(&self, error: Error) -> Error {
        match self.file.as_str() {
            "" => error,
            file => error.within(format_args!("`{file}`")),
        }
    }

    fn rejection_message(&self, column: &str, reason: &str) -> String {
        format!(
            "{}, `{}`: {reason}",
            self.describe_position(),
            short_excerpt(column)
        )
    }
}

/// An object after its conversion to a JSON line in our archive format.
pub(super) struct ConvertedObject<'a> {
    /// The JSON line. For an object that cannot be restored, it has only the key.
    pub line: Cow<'a, str>,
    /// Why the object cannot be restored.
    pub refusal: Option<String>,
    /// The first member that was taken as a property because the object has no `properties`.
    pub flat: Option<String>,
    /// The names of the members that have data but no known meaning.
    pub unknown: Vec<String>,
    /// True if the object has an id, or `properties`.
    pub is_recognised: bool,
    /// True if the object has no id that can be used.
    pub lacks_id: bool,
    /// True if the object has no id, and gets one that is derived from its values.
    pub has_invented_id: bool,
    /// True if the object's id is derived from a key that is no UUID.
    pub has_derived_id: bool,
    /// The object's words for missing values, such as `n/a`, each after its property; `None` for a vector. Only the
    /// first pass gets them.
    pub missing: Vec<(Option<String>, String)>,
}

/// Converts the objects of another program to JSON lines in our archive format.
pub(super) struct Converter {
    pub mapping: ColumnMapping,
    /// False to leave all values as they are, as in a document that was ours.
    pub converts: bool,
}

/// The line of an object with these `members`, whose properties are replaced by the JSON text `properties`.
fn replace_properties(members: &[RawJsonMember<'_>], properties: &str) -> String {
    let mut line = JsonObjectWriter::default();
    for (name, value) in members {
        let value = if name == "properties" {
            properties
        } else {
            *value
        };
        line.add_raw_member(name, Some(value));
    }
    line.close()
}

impl Converter {
    pub fn new(mapping: ColumnMapping) -> Self {
        Converter {
            mapping,
            converts: true,
        }
    }

    /// Converts one object to a JSON line in our archive format, and records its columns in `seen`. Fails if the text
    /// is not a JSON object.
    pub fn convert<'a>(
        &self,
        row: &'a Row,
        seen: Option<&mut ObservedColumns>,
    ) -> Result<ConvertedObject<'a>> {
        let mut converted = match members_of(&row.text) {
            Ok(members) => self.convert_members(row, members, seen)?,
            Err(error) => self.reject_non_finite_numbers(row, seen).ok_or(error)?,
        };
        if let (Some(refusal), Some(start)) = (&mut converted.refusal, row.start) {
            *refusal += &format!(" (line {})", start.line);
        }
        Ok(converted)
    }

    /// True if the object belongs to another collection that is restored from the same file.
    pub fn belongs_to_sibling_collection(&self, row: &Row) -> bool {
        let siblings = &self.mapping.file_options.columns.siblings;
        let class = || {
            let class = class_of(&self.convert(row, None).ok()?.line).ok()??;
            CollectionName::parse(&class).ok()
        };
        !siblings.is_empty() && class().is_some_and(|it| siblings.contains(&it))
    }

    /// Converts an object with `NaN` or `Infinity`, which are not JSON, to a refused object that keeps only its key.
    /// `None` if the text has no such value, or has another fault.
    fn reject_non_finite_numbers<'a>(
        &self,
        row: &Row,
        seen: Option<&mut ObservedColumns>,
    ) -> Option<ConvertedObject<'a>> {
        let (text, found) = replace_non_finite_with_null(&row.text)?;
        let row = Row {
            text,
            ..row.clone()
        };
        let converted = self
            .convert_members(&row, members_of(&row.text).ok()?, seen)
            .ok()?;
        Some(ConvertedObject {
            line: Cow::Owned(identifying_members_only(&converted.line)?),
            refusal: Some(format!(
                "it has the value `{found}`, which is not valid JSON"
            )),
            ..converted
        })
    }

    /// True if the object's members already have the names and forms of our archive format, and no option changes them.
    /// The values of its properties are not checked.
    fn is_in_archive_format(&self, members: &[RawJsonMember<'_>]) -> bool {
        let has = |name: &str| members.iter().any(|(member, _)| member == name);
        let reading = &self.mapping.file_options.reading;
        let columns = &self.mapping.file_options.columns;
        let changes_all = reading.tenant_for_all.is_some() && !has("tenant")
            || reading.id_column.is_some()
            || reading.vector_column.is_some()
            || reading.flat && !has("properties")
            || !columns.has_no_user_options();
        let may_repeat_vector = self.converts
            && self.mapping.has_one_kind_of_vectors
            && has("vector")
            && has("vectors");
        !changes_all
            && !may_repeat_vector
            && has("id")
            && members.iter().all(|(name, value)| match &**name {
                "id" => is_uuid(value),
                "vector" => !is_map_of_vectors(value) && invalid_vector_reason(value).is_none(),
                "properties" => *value == "null" || value.starts_with('{'),
                "vectors" => vectors_by_name(value).is_ok_and(|all| {
                    all.iter()
                        .all(|(_, it)| invalid_vector_reason(it).is_none())
                }),
                "class" | "tenant" => matches!(value.as_bytes().first(), Some(b'"' | b'n')),
                "creationTimeUnix" | "lastUpdateTimeUnix" => value.parse::<i64>().is_ok(),
                "vectorWeights" | "additional" => matches!(*value, "null" | "{}"),
                _ => false,
            })
    }

    fn convert_members<'a>(
        &self,
        row: &'a Row,
        members: Vec<RawJsonMember<'_>>,
        mut seen: Option<&mut ObservedColumns>,
    ) -> Result<ConvertedObject<'a>> {
        let context = self.mapping.context(&members, row.origin, row.own_names);
        let conversion = self.mapping.conversion(context);
        let given = self.raw_properties_json(row, &members, conversion);
        let inner = members_of(if given == "null" { "{}" } else { &given });
        let fault = inner.is_err().then(|| {
            format!(
                "its `properties` are not an object: {}",
                short_excerpt(&given)
            )
        });

        let mut parts = MembersByMeaning::default();
        let (index, others) = members.split_at(usize::from(row.has_index).min(members.len()));
        let mut of_index = context;
        of_index.is_index = true;
        parts.assign(&self.mapping, index, of_index, &mut seen)?;
        parts.assign(&self.mapping, others, context, &mut seen)?;
        if self.mapping.file_options.marks_empty_cells && row.origin.is_table() {
            parts.assign_empty_cells(&self.mapping, &row.header, &members, context);
        }
        let mut within = context;
        within.is_inner = true;
        parts.assign(&self.mapping, &inner.unwrap_or_default(), within, &mut seen)?;

        let extra = parts
            .extra
            .filter(|it| *it != "null")
            .map(unquote_if_json_string);
        for (name, value) in extra.as_deref().map_or(Ok(Vec::new()), members_of)? {
            match &*name {
                "properties" => {
                    parts.assign(&self.mapping, &members_of(value)?, within, &mut seen)?
                }
                "vectors" => parts.vectors.extend(vectors_by_name(value)?),
                "vector" if matches!(parts.vector, None | Some("null")) => {
                    parts.vector = Some(value)
                }
                _ => parts.unknown.push((name, value)),
            }
        }
        if let Some(seen) = &mut seen {
            parts.add_names_to(&mut seen.named_by_rows, conversion);
        }

        let (id, id_fault) = self.resolve_object_id(row, parts.id, conversion);
        let lacks_id = id_fault.is_some() && row.fault.is_none();
        let needs_invented_id = id_fault.is_none()
            && row.name.is_empty()
            && matches!(parts.id, None | Some("null" | "\"\""));
        // Such a row, like an action in a file for Elasticsearch's `_bulk`, would become an empty object.
        let id_fault = if needs_invented_id && parts.are_all_values_left_out() {
            Some("it has no id, and --column leaves out all its values".to_owned())
        } else {
            id_fault
        };
        let has_invented_id = needs_invented_id && id_fault.is_none();
        // A UUID that the file spells out is taken as it is.
        let has_derived_id = self.mapping.file_options.reading.derive_ids
            && id_fault.is_none()
            && !has_invented_id
            && parts
                .id
                .map_or(Ok(row.name.clone()), |it| {
                    conversion.convert_to_plain_text(it)
                })
                .is_ok_and(|key| ObjectId::parse(key.trim()).is_err());

        let fault = row.fault.clone().or(id_fault).or(fault).map(|fault| {
            if row.origin.is_table() {
                format!("{}: {fault}", row.describe_position())
            } else {
                fault
            }
        });
        let properties =
            fault.map_or_else(|| self.convert_properties(row, &parts, conversion), Err);
        let has_data = |(_, value): &&RawJsonMember<'_>| !matches!(*value, "null" | "{}" | "[]");
        let unknown = parts.unknown.iter().filter(has_data);

        let mut converted = ConvertedObject {
            line: Cow::Borrowed(&row.text),
            refusal: None,
            flat: if context.has_properties {
                None
            } else {
                parts.flat.take()
            },
            unknown: unknown.map(|(name, _)| name.to_string()).collect(),
            is_recognised: parts.id.is_some() || context.has_properties,
            lacks_id,
            has_invented_id,
            has_derived_id,
            missing: Vec::new(),
        };
        if seen.is_some() && !self.is_written_by_server(row, conversion) {
            converted.missing = parts.missing_value_placeholders();
        }

        if let Ok(properties) = &properties
            && !row.origin.is_table()
            && converted.flat.is_none()
            && self.is_in_archive_format(&members)
        {
            if *properties != given {
                converted.line = Cow::Owned(replace_properties(&members, properties));
            }
            return Ok(converted);
        }

        let mut line = JsonObjectWriter::default();
        line.add_string_member("id", &id.to_string());
        converted.refusal = self.add_members(row, &parts, properties, conversion, &mut line)?;
        converted.line = Cow::Owned(line.close());
        Ok(converted)
    }

    /// The JSON text of the member that holds the properties of an object; `{}` if it has none.
    fn raw_properties_json<'m>(
        &self,
        row: &Row,
        members: &[RawJsonMember<'m>],
        conversion: ValueConversion,
    ) -> Cow<'m, str> {
        let holder = members
            .iter()
            .find(|(name, _)| self.mapping.holds_properties(name, row.origin));
        match holder {
            None | Some((_, "null")) => Cow::Borrowed("{}"),
            // A table has them as JSON text.
            Some((_, cell)) if row.origin.is_table() => conversion
                .convert_to_plain_text(cell)
                .map_or(Cow::Borrowed(*cell), Cow::Owned),
            Some((_, given)) => Cow::Borrowed(*given),
        }
    }

    /// Adds all members but the id to the `line` of an object. Returns why the object cannot be restored, if it cannot;
    /// the line then lacks its properties and times.
    fn add_members(
        &self,
        row: &Row,
        parts: &MembersByMeaning<'_>,
        properties: Result<String, String>,
        conversion: ValueConversion,
        line: &mut JsonObjectWriter,
    ) -> Result<Option<String>> {
        line.add_raw_member("class", parts.class);
        let tenant = parts
            .tenant
            .filter(|tenant| !matches!(*tenant, "null" | "\"\""));
        match (tenant, &self.mapping.file_options.reading.tenant_for_all) {
            (None, Some(tenant)) => line.add_string_member("tenant", tenant),
            (Some(cell), _) if row.origin.is_table() || cell.parse::<i64>().is_ok() => {
                line.add_string_member(
                    "tenant",
                    conversion
                        .convert_to_plain_text(cell)
                        .as_deref()
                        .unwrap_or(cell)
                        .trim(),
                );
            }
            (tenant, _) => line.add_raw_member("tenant", tenant),
        }
        let refusal = match &properties {
            Ok(_) => self.add_vectors(row, parts, conversion, line)?,
            Err(refusal) => Some(refusal.clone()),
        };
        if refusal.is_none() {
            line.add_raw_member("properties", properties.as_deref().ok());
            line.add_raw_member(
                "creationTimeUnix",
                parts.created.and_then(parse_unix_milliseconds).as_deref(),
            );
            line.add_raw_member(
                "lastUpdateTimeUnix",
                parts.updated.and_then(parse_unix_milliseconds).as_deref(),
            );
        }
        Ok(refusal)
    }

    /// Returns the object's id. If it has no usable id, returns a substitute for reports, and the reason.
    fn resolve_object_id(
        &self,
        row: &Row,
        id: Option<&str>,
        conversion: ValueConversion,
    ) -> (ObjectId, Option<String>) {
        let derives = self.mapping.file_options.reading.derive_ids;
        let id = id.filter(|id| !matches!(*id, "null" | "\"\""));
        let spelled = match id.map(|id| conversion.convert_to_plain_text(id)) {
            Some(Ok(spelled)) => spelled,
            Some(Err(_)) => {
                return (
                    ObjectId::derived_from(&row.text),
                    Some("its id is neither text nor a UUID".to_owned()),
                );
            }
            None if !row.name.is_empty() => row.name.clone(),
            None => {
                return (
                    ObjectId::derived_from(&row.text),
                    (!derives).then(|| "it has no id".to_owned()),
                );
            }
        };
        if let Ok(id) = ObjectId::parse(spelled.trim()) {
            return (id, None);
        }
        let refusal = format!("its id `{}` is not a UUID", short_excerpt(&spelled));
        let is_simple = !id.is_some_and(|id| id.starts_with(['{', '[']) && id == spelled);
        (
            ObjectId::derived_from(&spelled),
            (!derives || !is_simple).then_some(refusal),
        )
    }

    /// True if a server wrote the row for its own definition. The check of such values is left to the server.
    fn is_written_by_server(&self, row: &Row, conversion: ValueConversion) -> bool {
        row.origin == ValueOrigin::Server
            || row.origin == ValueOrigin::Json
                && conversion.is_of_server
                && self.mapping.file_options.reading.definitions.is_empty()
    }

    /// All properties as one JSON object, or why the object cannot be restored.
    fn convert_properties(
        &self,
        row: &Row,
        parts: &MembersByMeaning<'_>,
        conversion: ValueConversion,
    ) -> Result<String, String> {
        let is_trusted = self.is_written_by_server(row, conversion);
        let mut all = JsonObjectWriter::default();
        let mut names = BTreeSet::new();
        for ((column, cell), name) in &parts.exact {
            let mut typed = parts.properties.iter();
            if *cell == "null"
                || typed.any(|((_, value), it)| it == name && *value != "null")
                || !names.insert(name)
            {
                continue;
            }
            let json = unquote_if_json_string(cell);
            let of_json = ValueConversion {
                origin: ValueOrigin::Json,
                is_of_server: true,
                ..conversion
            };
            let converted = serde_json::from_str::<&RawValue>(&json)
                .map_err(|_| format!("`{}` is not JSON", short_excerpt(&json)))
                .and_then(|it| of_json.convert_to_property(it.get(), self.mapping.property(name)));
            match converted {
                Ok(converted) => all.add_raw_member(name, Some(&converted)),
                Err(_) if !self.mapping.is_selected(name) => {}
                Err(reason) => return Err(row.rejection_message(column, &reason)),
            }
        }

        let marks_empty_cells = self.mapping.file_options.marks_empty_cells;
        let exact = std::mem::take(&mut names);
        for ((column, value), name) in &parts.properties {
            if exact.contains(name) {
                continue;
            }
            if !names.insert(name) {
                return Err(format!("it has the property `{name}` twice"));
            }

            let declared = if self.converts {
                self.mapping.property(name)
            } else {
                None
            };
            let may_be_rounded = |it: &DataType| {
                *it == DataType::Int
                    && value
                        .trim_start_matches(['-', '['])
                        .starts_with(|it: char| it.is_ascii_digit())
                    && value.len() > 15
            };
            let property = declared.filter(|property| {
                !is_trusted
                    || may_be_rounded(&property.data_type)
                    || property.data_type == DataType::Date && conversion.coerce_dates
            });

            let respelled = if let Some(declared) = declared
                && property.is_none()
                && row.origin == ValueOrigin::Json
            {
                match &declared.data_type {
                    DataType::Reference(targets) => {
                        references::beacons_from_ids(&unquote_if_json_string(value), targets)
                    }
                    _ => dates::with_normalized_dates(value, declared),
                }
            } else {
                None
            };

            match respelled.map_or_else(|| conversion.convert_to_property(value, property), Ok) {
                Ok(converted) if converted == "null" && *value != "null" && !marks_empty_cells => {}
                Ok(converted) => all.add_raw_member(name, Some(&converted)),
                Err(_) if !self.mapping.is_selected(name) => {}
                Err(reason) => return Err(row.rejection_message(column, &reason)),
            }
        }

        for name in &parts.empty {
            if !exact.contains(name) && names.insert(name) {
                all.add_raw_member(name, Some("null"));
            }
        }
        Ok(all.close())
    }

    /// Adds all vectors, or none and returns why one of them is invalid.
    fn add_vectors(
        &self,
        row: &Row,
        parts: &MembersByMeaning<'_>,
        conversion: ValueConversion,
        line: &mut JsonObjectWriter,
    ) -> Result<Option<String>> {
        let mut given: Vec<RawJsonMember<'_>> = parts.vectors.clone();
        let cells = parts.vector_cells.iter();
        let cells: Vec<_> = cells
            .map(|(column, cell)| {
                (
                    column,
                    conversion.convert_to_plain_text(cell).unwrap_or_default(),
                )
            })
            .collect();
        for (column, text) in &cells {
            match vectors_by_name(text) {
                Ok(vectors) => given.extend(vectors),
                Err(_) => {
                    return Ok(Some(
                        row.rejection_message(column, "it does not have vectors by name"),
                    ));
                }
            }
        }

        let mut unnamed = None;
        match parts.vector {
            None | Some("null") => {}
            Some(vector) if is_map_of_vectors(vector) && !vector.starts_with("{\"$") => {
                given.extend(vectors_by_name(vector)?)
            }
            Some(vector) => match conversion.convert_to_vector(vector) {
                Ok(vector) => unnamed = Some(vector),
                Err(reason) => {
                    return Ok(Some(row.rejection_message(&parts.vector_column, &reason)));
                }
            },
        }

        let mut vectors = Vec::new();
        for (name, vector) in given {
            match conversion.convert_to_vector(vector) {
                Ok(vector) if vector == "null" => {}
                Ok(vector) => vectors.push((name, vector)),
                Err(reason) => return Ok(Some(row.rejection_message(&name, &reason))),
            }
        }

        // Clients call the vector without a name `default`.
        if self.mapping.named_vectors.is_empty()
            && let Some(at) = vectors.iter().position(|(name, _)| name == "default")
        {
            let (_, vector) = vectors.remove(at);
            if unnamed
                .as_ref()
                .is_some_and(|other| other != "null" && !is_same_vector(other, &vector))
            {
                return Err(Error::new(
                    Kind::Incompatible,
                    "it has two different vectors without a name",
                ));
            }
            unnamed = Some(vector);
        }

        // Some programs repeat one of the named vectors without its name.
        if self.mapping.has_one_kind_of_vectors
            && !self.mapping.named_vectors.is_empty()
            && let Some(vector) = unnamed
                .as_deref()
                .filter(|it| !matches!(*it, "null" | "[]"))
        {
            if vectors
                .iter()
                .any(|(_, named)| is_same_vector(named, vector))
            {
                unnamed = None;
            } else if vectors.iter().any(|(name, _)| name == "default") {
                return Ok(Some(row.rejection_message(
                    &parts.vector_column,
                    "it differs from the vector `default`",
                )));
            }
        }

        line.add_raw_member("vector", unnamed.as_deref());
        if !vectors.is_empty() {
            let mut all = JsonObjectWriter::default();
            for (name, vector) in &vectors {
                all.add_raw_member(name, Some(vector));
            }
            line.add_raw_member("vectors", Some(&all.close()));
        }
        Ok(None)
    }
}

/// The creation or update time of an object in Unix milliseconds, from that number or from a date.
fn parse_unix_milliseconds(value: &str) -> Option<String> {
    integer_digits(value).map(str::to_owned).or_else(|| {
        let time: jiff::Timestamp = dates::normalize(&unquote_if_json_string(value))?
            .text
            .parse()
            .ok()?;
        Some(time.as_millisecond().to_string())
    })
}

/// True if two vectors have the same numbers, however these are spelled.
fn is_same_vector(one: &str, two: &str) -> bool {
    let flat = |text| {
        serde_json::from_str::<Vec<f32>>(text)
            .ok()
            .map(|it| vec![it])
    };
    let rows = |text| flat(text).or_else(|| serde_json::from_str(text).ok());
    one == two || rows(one).is_some_and(|it| Some(it) == rows(two))
}
