//! Where the objects lie in a JSON text, found by reading it once in constant memory.
//!
//! Objects stand in lists: an array, an object that has them by id, or the text itself with one object after another. A
//! list may lie below other names, such as `data.Get.Article`.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::de::IgnoredAny;
use serde_json::Value;

use super::columns::Ambiguity;
use super::convert::{Converter, Row};
use super::findings::ObjectListStatistics;
use super::json_text::{JsonScanner, MAX_KEPT_BYTES, TextPosition};
use super::sequence::{MAX_FIRST_OBJECT_BYTES, is_object_sequence};
use super::source::ForeignSource;
use super::text::{
    BROKEN_LINE_HINT, ListShape, OBJECT_LIST_NAMES, each_member, next_object, read_member_name,
};
use super::unused_members::{DocumentMembers, Member};
use crate::archive::header::{METADATA_NAMES, sealed_flag};
use crate::error::{Error, Kind, Result};
use crate::format::values::json::{JsonObjectWriter, short_excerpt};
use crate::format::{MAX_LINE, damaged, none_if_malformed};
use crate::model::CollectionName;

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

/// A list or a map whose elements are lists of numbers, as vectors are.
#[derive(Clone)]
pub(super) struct NumberLists {
    /// The member names that lead to it.
    pub path: Vec<String>,
    /// The number of its elements.
    pub count: u64,
    /// The size of its elements, in bytes of text.
    pub bytes: u64,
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
    pub members: DocumentMembers,
    pub number_lists: Vec<NumberLists>,
    /// The paths of the objects that have lists of numbers by name, as vectors by id are.
    pub number_maps: Vec<Vec<String>>,
    /// The objects that have nothing but lists of numbers and empty values.
    pub pure_number_maps: Vec<NumberLists>,
    /// What the lines of a table leave open.
    pub table_ambiguity: Option<Ambiguity>,
    /// The members of the document that [`ARCHIVE_MEMBER_NAMES`] names.
    pub others: serde_json::Map<String, Value>,
    /// Members that hold neither objects nor anything else that is known.
    pub unknown: Vec<String>,
    /// The paths of the members that were skipped although objects may be in them.
    pub skipped: Vec<Vec<String>>,
    /// The member that says that another page follows.
    pub next_page: Option<String>,
    /// True if a member is a list of plain values, or has them by row number.
    has_column: bool,
    /// True if the text has a table of contents of ours.
    has_table_of_contents: bool,
    /// The first name of a text that has several members, all of which are objects with names of no known meaning.
    pub first_key: Option<String>,
}

impl DocumentStructure {
    /// Reads the whole text, and finds its lists of objects and its other members.
    pub fn of(source: &ForeignSource, converter: &Converter) -> Result<Self> {
        let mut outline = DocumentStructure::default();
        if source.is_table() {
            outline.scan_table(source, converter)?;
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
            if outline.has_table_of_contents {
                outline.members.forget_named(&ARCHIVE_MEMBER_NAMES);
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

    /// Removes the members that `--column NAME=` drops, with the lists in them. Returns the names among the `renames` that
    /// mean such a member, and so no column.
    pub fn drop_flagged_members(&mut self, renames: &BTreeMap<String, String>) -> Vec<String> {
        let columns = self.lists.iter().flat_map(|list| {
            let names = list.findings.columns.names();
            names.map(move |name| (name, list.place.start))
        });
        self.members.compare_names_with(columns);

        let mut names = Vec::new();
        for (name, _) in renames.iter().filter(|(_, new)| new.is_empty()) {
            for Member { path, range, .. } in self.members.remove(name) {
                self.lists.retain(|it| !range.contains(&it.place.start));
                self.number_lists.retain(|it| !it.path.starts_with(&path));
                self.pure_number_maps
                    .retain(|it| !it.path.starts_with(&path));
                self.skipped.retain(|it| !it.starts_with(&path));
                names.push(name.clone());
            }
        }
        names
    }

    fn scan_table(&mut self, source: &ForeignSource, converter: &Converter) -> Result<()> {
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
        self.lists.push(list);
        self.table_ambiguity = rows.ambiguity;
        Ok(())
    }

    fn scan_top_level_member(
        &mut self,
        text: &mut JsonScanner,
        name: &str,
        converter: &Converter,
    ) -> Result<()> {
        match name {
            "metadata" => self.scan_metadata(text),
            "schema" | "classes" => {
                let schema = read_valid_json(text)?;
                self.schema_start = Some(text.last());
                let schema = if name == "classes" {
                    format!("{{\"classes\":{schema}}}")
                } else {
                    schema
                };
                set_unique_member(&mut self.schema, schema, text.last())
            }
            "seal" => {
                self.has_seal = true;
                text.short_json().map(drop)
            }
            _ if ARCHIVE_MEMBER_NAMES.contains(&name) => self.scan_archive_member(text, name),
            _ if matches!(text.peek_token()?, Some(b'{' | b'['))
                && self.lists.iter().any(|list| list.path == [name]) =>
            {
                Err(text.last().locate(duplicate_member_error(name)))
            }
            _ => self
                .scan_member(text, vec![name.to_owned()], converter)
                .map(drop),
        }
    }

    /// Keeps the part of `metadata` that a header is parsed from. Other programs use that name for data of their objects,
    /// so a large rest counts as a member that is not used.
    fn scan_metadata(&mut self, text: &mut JsonScanner) -> Result<()> {
        let is_object = text.peek_token()? == Some(b'{');
        let position = text.last();
        let start = text.position();
        let mut header = JsonObjectWriter::default();
        let mut header_bytes = 0;
        let mut other_bytes = 0;
        let is_empty = if is_object {
            each_member(text, |text, name| {
                text.peek_token()?;
                let start = text.position();
                if METADATA_NAMES.contains(&name) {
                    header.add_raw_member(name, Some(&read_valid_json(text)?));
                    header_bytes += text.position() - start;
                } else {
                    text.short_json()?;
                    other_bytes += name.len() as u64 + text.position() - start;
                }
                Ok(())
            })?;
            other_bytes == 0
        } else {
            text.short_json()?.is_some_and(|it| is_empty_value(&it))
        };

        let mut member = Member::new(vec!["metadata".to_owned()], start..text.position());
        let is_header = header_bytes > 0;
        if is_header {
            member.bytes = other_bytes;
        }
        if member.is_large() || !(is_header || is_empty) {
            self.members.add(member);
        }
        set_unique_member(&mut self.metadata, header.close(), position)
    }

    /// Reads a member that [`ARCHIVE_MEMBER_NAMES`] names. Without a table of contents of ours, only lists of tenants and
    /// of aliases are understood: the `notes` of another program may be anything.
    fn scan_archive_member(&mut self, text: &mut JsonScanner, name: &str) -> Result<()> {
        let path = vec![name.to_owned()];
        let is_list = text.peek_token()? == Some(b'[');
        let start = text.position();
        let is_understood = is_list && matches!(name, "tenants" | "aliases");
        let is_ours = self.metadata.as_deref().and_then(sealed_flag).is_some();
        let value = if is_understood || is_ours || name == "integrity" && !is_list {
            Some(read_valid_json(text)?)
        } else {
            text.short_json()?
        };

        if !is_understood && !value.as_deref().is_some_and(is_empty_value) {
            self.members
                .add(Member::new(path.clone(), start..text.position()));
        }
        match value {
            None => self.skipped.push(path),
            Some(value) if name == "integrity" => {
                self.has_table_of_contents = value.contains("\"frames\"")
            }
            Some(value) => {
                self.others
                    .insert(name.to_owned(), text.parse_last(&value)?);
            }
        }
        Ok(())
    }

    /// Reads the member at `path`, and records it with the lists of objects in it. Returns true if it could be a vector:
    /// a list without texts and objects, or a member without data.
    fn scan_member(
        &mut self,
        text: &mut JsonScanner,
        path: Vec<String>,
        converter: &Converter,
    ) -> Result<bool> {
        let name = path.last().map_or("", String::as_str);
        let is_nested = matches!(text.peek_token()?, Some(b'{' | b'['));
        let start = text.position();
        let is_admitted = self.members.admit(&path) || OBJECT_LIST_NAMES.contains(&name);

        let mut has_only_numbers = false;
        let has_data = if !is_nested {
            text.short_json()?.is_none_or(|value| {
                let is_header = self.record_header(name, &value, path.len() == 1);
                !is_header && !is_empty_value(&value)
            })
        } else if is_admitted {
            let list_count = self.lists.len();
            has_only_numbers = self.find_nested_lists(text, path.clone(), converter)?;
            // Without a list of objects, no part of the member can be used.
            if self.lists.len() == list_count {
                self.members.forget_after(start);
            }
            text.position() - start > "[]".len() as u64
        } else {
            let mut value = Vec::new();
            read_unchecked_value(text, &mut value)?;
            has_only_numbers = is_number_list(&value);
            true
        };

        let member = Member::new(path, start..text.position());
        if has_data && is_admitted {
            self.members.add(member);
        } else if has_data {
            self.members.add_to_remainder(member);
        }
        Ok(has_only_numbers || !has_data)
    }

    /// Records what a plain value says about the objects of the document. Returns false if it says nothing.
    fn record_header(&mut self, name: &str, value: &str, is_top_level: bool) -> bool {
        match name {
            "object_count" | "totalResults" if is_top_level => {
                self.stated_count = value.parse().ok();
                self.stated_count.is_some()
            }
            "class" | "collection" if is_top_level => {
                self.class = serde_json::from_str(value).ok();
                let is_name = |it: &str| CollectionName::parse(it).is_ok();
                self.class.as_deref().is_some_and(is_name)
            }
            _ if PAGINATION_MEMBER_NAMES.contains(&name) => {
                if !matches!(value, "null" | "false" | "\"\"") {
                    self.next_page = Some(name.to_owned());
                }
                true
            }
            _ => false,
        }
    }

    /// Reads an array or an object, and records the lists of objects in it. Returns true for an array without texts and
    /// objects.
    fn find_nested_lists(
        &mut self,
        text: &mut JsonScanner,
        path: Vec<String>,
        converter: &Converter,
    ) -> Result<bool> {
        if text.peek_token()? == Some(b'[') {
            text.token(b'[')?;
            return match text.peek_token()? {
                Some(b'{' | b']') => {
                    let start = text.position();
                    self.scan_object_list(text, start, ListShape::Array, path, converter)?;
                    Ok(false)
                }
                first => {
                    if matches!(first, Some(b'-' | b'0'..=b'9'))
                        && let [outer @ .., _] = &path[..]
                        && self.number_maps.last().is_none_or(|last| last != outer)
                    {
                        self.number_maps.push(outer.to_vec());
                    }
                    self.has_column |= path.len() == 1;
                    self.unknown
                        .push(format!("`{}` (a list, not of objects)", path.join(".")));
                    let is_for_objects = path
                        .first()
                        .is_some_and(|name| OBJECT_LIST_NAMES.contains(&name.as_str()));
                    let start = text.position();
                    let array = skip_array(text)?;
                    if array.may_have_objects || is_for_objects {
                        self.skipped.push(path.clone());
                    }
                    if array.has_number_list {
                        let count = array.count;
                        // Rows with texts are more than vectors, so none of their bytes are excused.
                        let bytes = if array.has_text {
                            0
                        } else {
                            text.position() - start
                        };
                        self.number_lists.push(NumberLists { path, count, bytes });
                    }
                    Ok(!array.has_text)
                }
            };
        }

        if path.len() > MAX_DEPTH {
            self.skipped.push(path);
            read_unchecked_value(text, &mut Vec::new())?;
            return Ok(false);
        }

        text.token(b'{')?;
        text.peek_token()?;
        let start = text.position();
        if text.peek_token()? == Some(b'}') {
            self.scan_object_list(text, start, ListShape::Map, path, converter)?;
            return Ok(false);
        }

        let mut name = read_member_name(text)?;
        // GraphQL replies have their lists below `data.Get`.
        if text.peek_token()? == Some(b'{') && name != "Get" {
            let list = ObjectList::new(start, ListShape::Map, path);
            self.scan_map_of_objects(text, list, name, converter)?;
            return Ok(false);
        }

        self.has_column |= path.len() == 1 && name.parse::<u64>().is_ok();
        let mut count = 0;
        let mut are_vectors = true;
        loop {
            let below = path.iter().cloned().chain([name]).collect();
            are_vectors &= self.scan_member(text, below, converter)?;
            count += 1;
            if text.peek_token()? != Some(b',') {
                break;
            }
            text.token(b',')?;
            name = read_member_name(text)?;
        }
        text.token(b'}')?;

        if are_vectors {
            let bytes = text.position() - start;
            self.pure_number_maps
                .push(NumberLists { path, count, bytes });
        }
        Ok(false)
    }

    fn scan_object_list(
        &mut self,
        text: &mut JsonScanner,
        start: u64,
        shape: ListShape,
        path: Vec<String>,
        converter: &Converter,
    ) -> Result<()> {
        let mut list = ObjectList::new(start, shape, path);
        let mut row = Row::default();
        while next_object(text, shape, list.place.count, &mut row)? {
            list.add(converter, &row)?;
        }
        self.lists.push(list);
        Ok(())
    }

    /// Reads the rest of a map whose first member, `name`, is an object. Under a name of no known meaning, such a member
    /// may be a whole index and no object of a collection, so it is not read beyond a limit.
    fn scan_map_of_objects(
        &mut self,
        text: &mut JsonScanner,
        mut list: ObjectList,
        mut name: String,
        converter: &Converter,
    ) -> Result<()> {
        let is_for_objects = |name: &String| OBJECT_LIST_NAMES.contains(&name.as_str());
        let max_bytes = if list.path.iter().any(is_for_objects) {
            MAX_LINE
        } else {
            MAX_FIRST_OBJECT_BYTES as usize
        };
        loop {
            if let Some(object) = text.text_up_to(max_bytes)? {
                let row = Row {
                    text: object,
                    start: Some(text.last()),
                    name,
                    number: list.place.count + 1,
                    ..Row::default()
                };
                list.add(converter, &row)?;
            } else {
                list.add_too_long_object(text.last(), max_bytes);
            }
            if text.peek_token()? == Some(b'}') {
                self.lists.push(list);
                return text.token(b'}');
            }
            text.token(b',')?;
            name = read_member_name(text)?;
        }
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

    /// Counts an object that was passed over. The list cannot be restored then.
    fn add_too_long_object(&mut self, start: TextPosition, max_bytes: usize) {
        let message = format!("the object is longer than {} MiB", max_bytes >> 20);
        let error = start.locate(Error::new(Kind::Incompatible, message));
        self.place.count += 1;
        self.findings.objects += 1;
        self.findings.failure.get_or_insert(Arc::new(error));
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
    /// True if an element is a text or has one, also as the name of a member.
    has_text: bool,
}

/// Skips the rest of an array.
fn skip_array(text: &mut JsonScanner) -> Result<SkippedArray> {
    let mut value = Vec::new();
    let mut array = SkippedArray::default();
    loop {
        read_unchecked_value(text, &mut value)?;
        array.count += 1;
        array.may_have_objects |= value.contains(&b'{') && value.contains(&b':');
        array.has_text |= value.contains(&b'"');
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

/// Reads a value of an array or an object, and puts its start into `out`. It is parsed only if no comma or closing bracket
/// follows, because the value has then usually ended in the wrong place.
fn read_unchecked_value(text: &mut JsonScanner, out: &mut Vec<u8>) -> Result<()> {
    text.start_of_value(out, MAX_KEPT_BYTES)?;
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

fn is_empty_value(json: &str) -> bool {
    matches!(json, "null" | "\"\"" | "[]" | "{}")
}

/// Stores the `value` of a member that begins at `start`, and that a document may have only once.
fn set_unique_member(slot: &mut Option<String>, value: String, start: TextPosition) -> Result<()> {
    match slot.replace(value) {
        Some(_) => Err(start.locate(duplicate_member_error("metadata` or `schema"))),
        None => Ok(()),
    }
}

fn duplicate_member_error(name: &str) -> Error {
    damaged(format!("the document has `{}` twice", short_excerpt(name)))
}
