//! Where the objects lie in a JSON text, found by reading it once in constant memory.
//!
//! Objects stand in lists: an array, an object that has them by id, or the text itself with one object after another. A
//! list may lie below other names, such as `data.Get.Article`.

use serde::de::IgnoredAny;
use serde_json::Value;

use super::convert::{Converter, Row};
use super::findings::ObjectListStatistics;
use super::source::ForeignSource;
use super::text::{JsonScanner, ListShape, invalid_json_error, next_object, read_member_name};
use crate::error::{Error, Result};
use crate::format::values::json::{members_of, short_excerpt};
use crate::format::{Scanner, damaged, none_if_malformed};

/// The maximum depth of nested members in which lists are searched.
const MAX_DEPTH: usize = 4;
/// The maximum size in bytes of the first object in a file that has one object after another.
const MAX_FIRST_OBJECT_BYTES: u64 = 16 << 20;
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

/// The member names under which other programs commonly store their list of objects.
pub(super) const OBJECT_LIST_NAMES: [&str; 9] = [
    "objects",
    "data",
    "documents",
    "items",
    "records",
    "rows",
    "results",
    "entries",
    "collections",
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

/// The structure of a JSON text: its lists of objects, its schema and its other members.
#[derive(Clone, Default)]
pub(super) struct DocumentStructure {
    pub metadata: Option<String>,
    pub schema: Option<String>,
    /// The collection that the document names.
    pub class: Option<String>,
    pub stated_count: Option<u64>,
    pub has_seal: bool,
    pub lists: Vec<ObjectList>,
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
            outline.scan_object_list(&mut text, start, ListShape::Lines, path, converter)?;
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
        match text.peek_token()? {
            Some(byte) => Err(text.unexpected(Some(byte))),
            None => outline.or_bare_schema(source),
        }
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
                    Err(duplicate_member_error(name))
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
                let value = serde_json::from_str(&value);
                let value = value.map_err(|cause| invalid_json_error(cause, text.position()))?;
                self.others.insert(name.to_owned(), value);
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
                    if skip_array(text)? || is_for_objects {
                        self.skipped.push(format!("`{}`", path.join(".")));
                    }
                    Ok(())
                }
            };
        }
        if path.len() > MAX_DEPTH {
            self.skipped.push(format!("`{}`", path.join(".")));
            return text.value(&mut Vec::new());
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
            list.add(
                converter,
                &Row {
                    text: text_of_first,
                    name,
                    number: 1,
                    ..Row::default()
                },
            );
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
            list.add(converter, &row);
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
        while list.findings.failure.is_none() && rows.next(&mut row)? {
            list.add(converter, &row);
        }
        let context = converter.mapping.context(&[], row.origin, row.own_names);
        for name in &rows.names {
            list.findings
                .columns
                .record_value(&converter.mapping, name, "null", context);
        }
        Ok(list)
    }

    fn add(&mut self, converter: &Converter, row: &Row) {
        if !converter.belongs_to_sibling_collection(row) {
            self.findings.add(converter, row);
        }
        self.place.count += 1;
    }
}

/// True if the file is one object after another, or a single one, and not a document that holds them.
fn is_object_sequence(source: &ForeignSource) -> Result<bool> {
    let is_document = |names: &[String]| {
        let mut names = names.iter();
        names.any(|name| ["schema", "objects", "classes"].contains(&name.as_str()))
    };
    // Most documents show it at once, and need not be read to their end.
    if is_document(&top_level_member_names(source.scan_first_bytes(64 << 10)?)?) {
        return Ok(false);
    }
    let mut text = source.scan_first_bytes(MAX_FIRST_OBJECT_BYTES)?;
    if text.peek_token()? != Some(b'{') {
        return Ok(false);
    }
    // The first value may be too long or wrong; those who read it find out.
    let first = none_if_malformed(text.text())?;
    let names = match &first {
        Some(first) => top_level_member_names(Scanner::new(first.as_bytes()))?,
        None => top_level_member_names(source.scan_first_bytes(MAX_FIRST_OBJECT_BYTES)?)?,
    };
    let has = |wanted: &[&str]| names.iter().any(|name| wanted.contains(&name.as_str()));
    if first.is_none() {
        let is_object = has(&["id", "uuid", "properties", "vector"]) && !has(&OBJECT_LIST_NAMES);
        return Ok(!is_document(&names) && (is_object || source.has_jsonl_extension()));
    }
    let is_by_columns = has(&["id"])
        && first
            .as_deref()
            .and_then(|first| members_of(first).ok())
            .is_some_and(|members| {
                members
                    .iter()
                    .all(|(_, value)| value.starts_with(['{', '[']))
            });
    let is_object = (has(&["id", "uuid", "_additional"]) || source.has_jsonl_extension())
        && !has(&OBJECT_LIST_NAMES)
        && !is_by_columns;
    Ok(!is_document(&names) && (is_object || matches!(text.peek_token(), Ok(Some(b'{')))))
}

/// The names of the top-level members of a JSON object, up to the first syntax error.
fn top_level_member_names(mut text: Scanner<impl std::io::Read>) -> Result<Vec<String>> {
    let mut names = Vec::new();
    let mut read = || -> Result<()> {
        text.token(b'{')?;
        loop {
            let name = text.text()?;
            names.push(serde_json::from_str(&name).unwrap_or(name));
            text.token(b':')?;
            text.value(&mut Vec::new())?;
            text.token(b',')?;
        }
    };
    // It ends at the closing brace at the latest.
    none_if_malformed(read())?;
    Ok(names)
}

fn each_member(
    text: &mut JsonScanner,
    mut take: impl FnMut(&mut JsonScanner, &str) -> Result<()>,
) -> Result<()> {
    text.token(b'{')?;
    if text.peek_token()? == Some(b'}') {
        return text.token(b'}');
    }
    loop {
        let name = read_member_name(text)?;
        take(text, &name)?;
        match text.peek_token()? {
            Some(b',') => text.token(b',')?,
            _ => return text.token(b'}'),
        }
    }
}

/// Skips the rest of an array. Returns true if objects may be in it.
fn skip_array(text: &mut JsonScanner) -> Result<bool> {
    let mut value = Vec::new();
    let mut has_objects = false;
    loop {
        text.value(&mut value)?;
        has_objects |= value.contains(&b'{') && value.contains(&b':');
        match text.peek_token()? {
            Some(b',') => text.token(b',')?,
            _ => return text.token(b']').map(|()| has_objects),
        }
    }
}

/// The next value, which must be JSON.
fn read_valid_json(text: &mut JsonScanner) -> Result<String> {
    let value = text.text()?;
    let _: IgnoredAny =
        serde_json::from_str(&value).map_err(|cause| invalid_json_error(cause, text.position()))?;
    Ok(value)
}

fn read_unique_member(slot: &mut Option<String>, text: &mut JsonScanner) -> Result<()> {
    match slot.replace(read_valid_json(text)?) {
        Some(_) => Err(duplicate_member_error("metadata` or `schema")),
        None => Ok(()),
    }
}

fn duplicate_member_error(name: &str) -> Error {
    damaged(format!("the document has `{}` twice", short_excerpt(name)))
}
