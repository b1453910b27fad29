//! Where the objects lie in a JSON text, found by reading it once in constant memory.
//!
//! Objects stand in lists: an array, an object that has them by id, or the text itself with one object after another. A
//! list may lie below other names, such as `data.Get.Article`.

use std::sync::Arc;

use serde::de::IgnoredAny;
use serde_json::Value;

use super::convert::{Converter, Row};
use super::findings::ObjectListStatistics;
use super::json_text::{JsonScanner, TextPosition};
use super::sequence::{MAX_FIRST_OBJECT_BYTES, is_object_sequence};
use super::source::ForeignSource;
use super::text::{
    BROKEN_LINE_HINT, ListShape, OBJECT_LIST_NAMES, each_member, next_object, read_member_name,
};
use crate::error::{Error, Kind, Result};
use crate::format::values::json::short_excerpt;
use crate::format::{damaged, none_if_malformed};

/// The maximum depth of nested members in which lists are searched.
const MAX_DEPTH: usize = 4;
/// Members that documents of ours have beside the objects.
const ARCHIVE_MEMBER_NAMES: [&str; 8] = [
    "tenants",
    "aliases",
    "notes",
    "lost",
    "doubts",
    "definition_at_end",
    "other_tenants",
    "integrity",
];

/// Members with which a reply says that another page follows.
const PAGINATION_MEMBER_NAMES: [&str; 5] = [
    "next_page_offset",
    "next_page_token",
    "nextPageToken",
    "next_cursor",
    "has_more",
];

/// The position, shape and length of a list of objects in a JSON text.
#[derive(Clone, Copy, Debug)]
pub(super) struct ListLocation {
    /// Where the list's first object begins, in bytes of text.
    pub start: u64,
    pub shape: ListShape,
    /// How many objects the list has, of all collections.
    pub count: u64,
}

/// A list of objects that the first pass has found in a file: where it is, and what it holds.
#[derive(Clone)]
pub(super) struct ObjectList {
    /// The member names that lead to the list; empty if the list is the whole file.
    pub path: Vec<String>,
    pub place: ListLocation,
    pub findings: ObjectListStatistics,
}

/// A list whose elements are lists of numbers, as vectors are.
#[derive(Clone)]
pub(super) struct NumberLists {
    /// The member names that lead to the list.
    pub path: Vec<String>,
    /// The number of its elements.
    pub count: u64,
}

/// The structure of a JSON text: its lists of objects, its schema and its other members.
#[derive(Clone, Default)]
pub(super) struct DocumentStructure {
    pub metadata: Option<String>,
    pub schema: Option<String>,
    /// Where the `schema` begins, if it is a member of the text.
    pub schema_start: Option<TextPosition>,
    /// The collection that the document names.
    pub class: Option<String>,
    pub stated_count: Option<u64>,
    pub has_seal: bool,
    pub lists: Vec<ObjectList>,
    pub number_lists: Vec<NumberLists>,
    /// The members of the document that [`ARCHIVE_MEMBER_NAMES`] names.
    pub others: serde_json::Map<String, Value>,
    /// Members that hold neither objects nor anything else that is known.
    pub unknown: Vec<String>,
    /// Members that were skipped although objects may be in them.
    pub skipped: Vec<String>,
    /// The member that says that another page follows.
    pub next_page: Option<String>,
    /// True if a member is a list of plain values, or has them by row number.
    has_column: bool,
    /// The first name of a text that has several members, all of which are objects with names of no known meaning.
    pub first_key: Option<String>,
}

impl DocumentStructure {
    /// Reads the whole text, and finds its lists of objects and its other members.
    pub fn of(source: &ForeignSource, converter: &Converter) -> Result<Self> {
        let mut outline = DocumentStructure::default();
        if source.is_table() {
            outline.lists.push(ObjectList::of_table(source, converter)?);
            return Ok(outline);
        }
        let mut text = source.open()?;
        if is_object_sequence(source)? {
            let start = text.position();
            let path = Vec::new();
            outline
                .scan_object_list(&mut text, start, ListShape::Lines, path, converter)
                .map_err(with_broken_line_hint)?;
        } else if text.peek_token()? == Some(b'[') {
            outline.find_nested_lists(&mut text, Vec::new(), converter)?;
        } else {
            let mut first = None;
            let mut count = 0_u64;
            let mut are_keys = true;
            each_member(&mut text, |text, name| {
                first.get_or_insert_with(|| name.to_owned());
                count += 1;
                are_keys &= text.peek_token()? == Some(b'{')
                    && !OBJECT_LIST_NAMES.contains(&name)
                    && !matches!(name, "schema" | "metadata");
                outline.scan_top_level_member(text, name, converter)
            })?;
            if are_keys && count > 1 {
                outline.first_key = first;
            }
        }
        text.expect_end()?;
        outline.or_bare_schema(source)
    }

    /// If the text is nothing but the schema of one collection, returns a structure with only that schema. Otherwise
    /// returns `self`.
    fn or_bare_schema(self, source: &ForeignSource) -> Result<Self> {
        let is_properties = |list: &ObjectList| list.path == ["properties"];
        let may_have_objects = |list: &ObjectList| {
            list.findings.recognised > 0
                || list
                    .path
                    .iter()
                    .any(|it| OBJECT_LIST_NAMES.contains(&it.as_str()))
        };
        if self.class.is_none()
            || self.schema.is_some()
            || !self.lists.iter().any(is_properties)
            || self.lists.iter().any(may_have_objects)
        {
            return Ok(self);
        }
        // A text that is too long to be read whole is no schema.
        let text = none_if_malformed(source.scan_first_bytes(MAX_FIRST_OBJECT_BYTES)?.text())?;
        let is_schema = |text: &String| {
            let value: Value = serde_json::from_str(text).unwrap_or_default();
            let properties = value["properties"].as_array();
            properties.is_some_and(|all| all.iter().all(|it| it.get("dataType").is_some()))
        };
        Ok(match text.filter(is_schema) {
            Some(schema) => DocumentStructure {
                schema: Some(schema),
                ..DocumentStructure::default()
            },
            None => self,
        })
    }

    /// True if the members of the text may be the columns of a table: at least one member looks like a column, and the
    /// text has no schema, no seal and no list with objects.
    pub fn may_be_column_oriented(&self) -> bool {
        let has_objects = |list: &ObjectList| match &list.path[..] {
            [name] if !OBJECT_LIST_NAMES.contains(&name.as_str()) => {
                list.findings.recognised > 0 && name != "metadatas"
            }
            _ => list.place.count > 0 || list.path.is_empty(),
        };
        self.has_column
            && self.schema.is_none()
            && !self.has_seal
            && !self.lists.iter().any(has_objects)
    }

    /// True if a list has objects that could be restored.
    pub fn has_objects(&self) -> bool {
        self.lists.iter().any(|list| {
            list.findings.has_restorable_objects()
                && (list.findings.recognised > 0 || list.path.is_empty())
        })
    }

    fn scan_top_level_member(
        &mut self,
        text: &mut JsonScanner,
        name: &str,
        converter: &Converter,
    ) -> Result<()> {
        let is_known = ARCHIVE_MEMBER_NAMES.contains(&name);
        match name {
            "metadata" => read_unique_member(&mut self.metadata, text),
            "schema" | "classes" => {
                read_unique_member(&mut self.schema, text)?;
                self.schema_start = Some(text.last());
                if name == "classes" {
                    self.schema = self
                        .schema
                        .take()
                        .map(|all| format!("{{\"classes\":{all}}}"));
                }
                Ok(())
            }
            _ if !is_known && matches!(text.peek_token()?, Some(b'{' | b'[')) && name != "seal" => {
                let is_twice = self.lists.iter().any(|list| list.path == [name]);
                if is_twice {
                    Err(text.last().locate(duplicate_member_error(name)))
                } else {
                    self.find_nested_lists(text, vec![name.to_owned()], converter)
                }
            }
            _ => self.record_metadata_member(text, name),
        }
    }

    fn record_metadata_member(&mut self, text: &mut JsonScanner, name: &str) -> Result<()> {
        self.has_seal |= name == "seal";
        let value = read_valid_json(text)?;
        self.detect_pagination_field(name, &value);
        match name {
            "object_count" | "totalResults" => self.stated_count = value.parse().ok(),
            "class" | "collection" => self.class = serde_json::from_str(&value).ok(),
            name if ARCHIVE_MEMBER_NAMES.contains(&name) && name != "integrity" => {
                self.others
                    .insert(name.to_owned(), text.parse_last(&value)?);
            }
            _ => {}
        }
        Ok(())
    }

    fn detect_pagination_field(&mut self, name: &str, value: &str) {
        if PAGINATION_MEMBER_NAMES.contains(&name) && !matches!(value, "null" | "false" | "\"\"") {
            self.next_page = Some(name.to_owned());
        }
    }

    /// Reads an array or an object, and records the lists of objects in it.
    fn find_nested_lists(
        &mut self,
        text: &mut JsonScanner,
        path: Vec<String>,
        converter: &Converter,
    ) -> Result<()> {
        if text.peek_token()? == Some(b'[') {
            text.token(b'[')?;
            return match text.peek_token()? {
                Some(b'{' | b']') => {
                    let start = text.position();
                    self.scan_object_list(text, start, ListShape::Array, path, converter)
                }
                _ => {
                    self.has_column |= path.len() == 1;
                    self.unknown
                        .push(format!("`{}` (a list, not of objects)", path.join(".")));
                    let is_for_objects = path
                        .first()
                        .is_some_and(|name| OBJECT_LIST_NAMES.contains(&name.as_str()));
                    let array = skip_array(text)?;
                    if array.may_have_objects || is_for_objects {
                        self.skipped.push(format!("`{}`", path.join(".")));
                    }
                    if array.has_number_list {
                        let count = array.count;
                        self.number_lists.push(NumberLists { path, count });
                    }
                    Ok(())
                }
            };
        }

        if path.len() > MAX_DEPTH {
            self.skipped.push(format!("`{}`", path.join(".")));
            return read_unchecked_value(text, &mut Vec::new());
        }

        text.token(b'{')?;
        text.peek_token()?;
        let start = text.position();
        if text.peek_token()? == Some(b'}') {
            return self.scan_object_list(text, start, ListShape::Map, path, converter);
        }

        let mut name = read_member_name(text)?;
        // GraphQL replies have their lists below `data.Get`.
        if text.peek_token()? == Some(b'{') && name != "Get" {
            let mut list = ObjectList::new(start, ListShape::Map, path);
            let text_of_first = text.text()?;
            let first = Row {
                text: text_of_first,
                start: Some(text.last()),
                name,
                number: 1,
                ..Row::default()
            };
            list.add(converter, &first)?;
            return self.scan_rest_of_list(text, list, converter);
        }

        self.has_column |= path.len() == 1 && name.parse::<u64>().is_ok();
        loop {
            match text.peek_token()? {
                Some(b'{' | b'[') => {
                    let below = path.iter().cloned().chain([name]).collect();
                    self.find_nested_lists(text, below, converter)?;
                }
                _ => self.detect_pagination_field(&name, &read_valid_json(text)?),
            }
            if text.peek_token()? != Some(b',') {
                return text.token(b'}');
            }
            text.token(b',')?;
            name = read_member_name(text)?;
        }
    }

    fn scan_object_list(
        &mut self,
        text: &mut JsonScanner,
        start: u64,
        shape: ListShape,
        path: Vec<String>,
        converter: &Converter,
    ) -> Result<()> {
        self.scan_rest_of_list(text, ObjectList::new(start, shape, path), converter)
    }

    fn scan_rest_of_list(
        &mut self,
        text: &mut JsonScanner,
        mut list: ObjectList,
        converter: &Converter,
    ) -> Result<()> {
        let mut row = Row::default();
        while next_object(text, list.place.shape, list.place.count, &mut row)? {
            list.add(converter, &row)?;
        }
        self.lists.push(list);
        Ok(())
    }
}

impl ObjectList {
    fn new(start: u64, shape: ListShape, path: Vec<String>) -> Self {
        ObjectList {
            path,
            place: ListLocation {
                start,
                shape,
                count: 0,
            },
            findings: ObjectListStatistics::default(),
        }
    }

    fn of_table(source: &ForeignSource, converter: &Converter) -> Result<Self> {
        let mut list = ObjectList::new(0, ListShape::Lines, Vec::new());
        let mut rows = source.rows();
        let mut row = Row::default();
        while rows.next(&mut row)? {
            list.add(converter, &row)?;
        }
        let context = converter.mapping.context(&[], row.origin, row.own_names);
        for name in &rows.names {
            list.findings
                .columns
                .record_value(&converter.mapping, name, "null", context);
        }
        Ok(list)
    }

    /// Adds a row. Fails if it is not JSON, because nothing that follows can be trusted, and for any fault in a list that is
    /// the whole file. Other faults count only if the list is restored.
    fn add(&mut self, converter: &Converter, row: &Row) -> Result<()> {
        self.place.count += 1;
        if converter.belongs_to_sibling_collection(row) {
            return Ok(());
        }
        let Err(error) = self.findings.add(converter, row) else {
            return Ok(());
        };
        if let Some(error) = row.find_syntax_error() {
            return Err(error);
        }
        let error = row.locate(error);
        if self.path.is_empty() {
            return Err(error);
        }
        self.findings.failure = Some(Arc::new(error));
        Ok(())
    }
}

fn with_broken_line_hint(error: Error) -> Error {
    if error.kind() == Kind::Difference && error.hint().is_none() {
        error.with_hint(BROKEN_LINE_HINT)
    } else {
        error
    }
}

/// What an array that is not a list of objects holds.
#[derive(Default)]
struct SkippedArray {
    count: u64,
    may_have_objects: bool,
    /// True if an element is a list of numbers, or a list of such lists.
    has_number_list: bool,
}

/// Skips the rest of an array.
fn skip_array(text: &mut JsonScanner) -> Result<SkippedArray> {
    let mut value = Vec::new();
    let mut array = SkippedArray::default();
    loop {
        read_unchecked_value(text, &mut value)?;
        array.count += 1;
        array.may_have_objects |= value.contains(&b'{') && value.contains(&b':');
        array.has_number_list = array.has_number_list || is_number_list(&value);
        match text.peek_token()? {
            Some(b',') => text.token(b',')?,
            _ => return text.token(b']').map(|()| array),
        }
    }
}

/// True if the JSON `value` is a list with numbers and without texts, at any depth.
fn is_number_list(value: &[u8]) -> bool {
    value.starts_with(b"[") && !value.contains(&b'"') && value.iter().any(u8::is_ascii_digit)
}

/// Reads a value of an array or an object into `out`. It is parsed only if no comma or closing bracket follows, because
/// the value has then usually ended in the wrong place.
fn read_unchecked_value(text: &mut JsonScanner, out: &mut Vec<u8>) -> Result<()> {
    text.value(out)?;
    let start = text.last();
    if matches!(text.peek_token()?, Some(b',' | b']' | b'}')) {
        return Ok(());
    }
    let fault = start.find_syntax_error(&String::from_utf8_lossy(out));
    fault.map_or(Ok(()), Err)
}

/// The next value, which must be JSON.
fn read_valid_json(text: &mut JsonScanner) -> Result<String> {
    let value = text.text()?;
    text.parse_last::<IgnoredAny>(&value)?;
    Ok(value)
}

fn read_unique_member(slot: &mut Option<String>, text: &mut JsonScanner) -> Result<()> {
    match slot.replace(read_valid_json(text)?) {
        Some(_) => Err(text
            .last()
            .locate(duplicate_member_error("metadata` or `schema"))),
        None => Ok(()),
    }
}

fn duplicate_member_error(name: &str) -> Error {
    damaged(format!("the document has `{}` twice", short_excerpt(name)))
}
