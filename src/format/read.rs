//! Reads objects from JSON lines of documents and parts, whoever wrote them.
//!
//! Each line is parsed once, and the positions of its members are kept; a visit reads the members from there. Members
//! may come in any order. Unknown members are ignored, missing times are 0, and a missing or null vector is absent.
//! Vectors are passed as bytes, however they are written. Numbers out of range are reported here, before the server
//! refuses them.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use serde::Deserialize;
use serde::de::{Deserializer as _, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::damaged;
use crate::error::{Error, Kind, Result};
use crate::model::{Key, ObjectId, Tenant, Times};
use crate::pipe::{Buffers, Vector, Visit, Walk, count_numbers, decode_vector};

/// Maximum length of a line, in bytes. No server accepts a larger object.
pub const MAX_LINE: usize = 256 << 20;

#[derive(Deserialize)]
struct Members<'a> {
    #[serde(borrow)]
    id: Option<Cow<'a, str>>,
    #[serde(borrow)]
    properties: Option<&'a RawValue>,
    #[serde(borrow)]
    vector: Option<&'a RawValue>,
    #[serde(borrow)]
    vectors: Option<&'a RawValue>,
    #[serde(borrow)]
    tenant: Option<Cow<'a, str>>,
    #[serde(rename = "creationTimeUnix")]
    created: Option<i64>,
    #[serde(rename = "lastUpdateTimeUnix")]
    updated: Option<i64>,
}

/// The index of one JSON line: the object's key and times, and the positions of its properties and vectors in the text.
#[derive(Clone, Debug)]
pub struct Record {
    /// The id and tenant.
    pub key: Key,
    times: Times,
    properties: Option<Range<usize>>,
    vector: Option<Range<usize>>,
    vectors: Option<Range<usize>>,
}

impl Record {
    fn parse(line: &str, at: usize, last_tenant: &Tenant) -> Result<Self> {
        let members: Members<'_> =
            serde_json::from_str(line).map_err(|cause| not_an_object_error(&cause))?;
        let id = members.id.ok_or_else(|| damaged("an object has no `id`"))?;
        let within = |part: Option<&RawValue>| {
            part.map(|part| range_within(line.as_bytes(), part.get().as_bytes(), at))
        };
        Ok(Record {
            key: Key {
                tenant: tenant_reusing_last(members.tenant.as_deref(), last_tenant),
                id: ObjectId::parse(&id).map_err(|error| error.with_kind(Kind::Difference))?,
            },
            times: Times {
                created: members.created.unwrap_or(0),
                updated: members.updated.unwrap_or(0),
            },
            properties: within(members.properties),
            vector: within(members.vector),
            vectors: within(members.vectors),
        })
    }
}

fn not_an_object_error(cause: &serde_json::Error) -> Error {
    damaged(format!("a line is not an object: {cause}"))
}

/// The tenant with this name. Reuses `last` if it matches, so that consecutive objects share one copy of the name.
fn tenant_reusing_last(name: Option<&str>, last: &Tenant) -> Tenant {
    match name {
        Some(name) if name == last.as_str() => last.clone(),
        Some(name) => Tenant::named(name),
        None => Tenant::NONE,
    }
}

/// The byte range of `part`, which must be a slice of `whole`, in a larger text where `whole` starts at offset `at`.
fn range_within(whole: &[u8], part: &[u8], at: usize) -> Range<usize> {
    let start = at + (part.as_ptr() as usize - whole.as_ptr() as usize);
    start..start + part.len()
}

/// A batch of objects, held as JSON text with the positions of their members, so that they can be visited repeatedly.
#[derive(Default)]
pub struct Lines {
    text: String,
    /// If set, the objects are in this range of the text of other lines.
    borrowed: Option<(Arc<Lines>, Range<usize>)>,
    records: Vec<Record>,
    home: Buffers,
}

impl Drop for Lines {
    fn drop(&mut self) {
        self.home
            .give_back(std::mem::take(&mut self.text).into_bytes());
    }
}

impl Lines {
    /// Creates an empty batch with room for about `bytes` bytes of text, taken from `buffers`. A buffer that grows by
    /// doubling could take up to twice as much.
    pub(crate) fn with_capacity(bytes: usize, buffers: &Buffers) -> Self {
        const MAX_PREALLOCATED_BYTES: usize = 7 << 20;
        Lines {
            text: buffers.take_text(bytes.min(MAX_PREALLOCATED_BYTES)),
            borrowed: None,
            records: Vec::new(),
            home: buffers.clone(),
        }
    }

    /// Adds an object, given as JSON text.
    pub fn push(&mut self, object: &str) -> Result<()> {
        self.parse_and_push_record(object, self.text.len())?;
        self.text.push_str(object);
        Ok(())
    }

    fn parse_and_push_record(&mut self, object: &str, at: usize) -> Result<()> {
        let last = self
            .records
            .last()
            .map(|last| last.key.tenant.clone())
            .unwrap_or_default();
        self.records.push(Record::parse(object, at, &last)?);
        Ok(())
    }

    fn text(&self) -> &str {
        match &self.borrowed {
            Some((owner, range)) => &owner.text[range.clone()],
            None => &self.text,
        }
    }

    /// The number of objects.
    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// True if there are no objects.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// The memory that the text of the objects and their positions take, in bytes.
    pub fn bytes(&self) -> usize {
        self.text().len() + self.records.len() * size_of::<Record>()
    }

    /// The key (tenant and id) of each object, in order.
    pub fn keys(&self) -> Vec<Key> {
        self.records
            .iter()
            .map(|record| record.key.clone())
            .collect()
    }

    fn visit_record(
        &self,
        record: &Record,
        visit: &mut dyn Visit,
        buffer: &mut Vec<u8>,
    ) -> Result<()> {
        visit.object(&record.key, record.times)?;
        if let Some(properties) = &record.properties {
            for_each_member(&self.text()[properties.clone()], |name, json| {
                visit.property(name, json)
            })?;
        }
        if let Some(vector) = &record.vector {
            visit_vector(None, &self.text()[vector.clone()], visit, buffer)?;
        }
        if let Some(vectors) = &record.vectors {
            for_each_member(&self.text()[vectors.clone()], |name, json| {
                visit_vector(Some(name), json, visit, buffer)
            })?;
        }
        visit.end()
    }
}

/// Reads objects from uncompressed JSON lines that are in memory as a whole. The pages that it returns share that text
/// instead of copying it.
pub(crate) struct InMemoryLineReader {
    owner: Arc<Lines>,
    /// Where the next line starts.
    at: usize,
}

impl InMemoryLineReader {
    /// Creates a reader for the lines of `text` from the byte offset `start`. The memory of `text` returns to `buffers`
    /// when the reader and all its pages are dropped.
    pub fn new(text: Vec<u8>, start: usize, buffers: &Buffers) -> Result<Self> {
        let text = String::from_utf8(text)
            .ok()
            .filter(|it| it.is_char_boundary(start));
        let mut owner = Lines::with_capacity(0, buffers);
        owner.text = text.ok_or_else(|| damaged("a line is not UTF-8"))?;
        Ok(InMemoryLineReader {
            owner: Arc::new(owner),
            at: start,
        })
    }

    /// Reads objects into a new page until `has_room` returns false or the text ends.
    pub fn take_while(&mut self, has_room: impl Fn(&Lines) -> bool) -> Result<Lines> {
        let mut page = Lines::default();
        let start = self.at;
        let text = &self.owner.text;
        while self.at < text.len() && has_room(&page) {
            let rest = &text.as_bytes()[self.at..];
            let length = memchr::memchr(b'\n', rest).map_or(rest.len(), |end| end + 1);
            let object = trim_commas(&rest[..length]);
            if !object.is_empty() {
                let object = range_within(rest, object, self.at);
                page.parse_and_push_record(&text[object.clone()], object.start - start)?;
            }
            self.at += length;
            page.borrowed = Some((self.owner.clone(), start..self.at));
        }
        Ok(page)
    }
}

fn visit_vector(
    name: Option<&str>,
    json: &str,
    visit: &mut dyn Visit,
    buffer: &mut Vec<u8>,
) -> Result<()> {
    if !visit.needs_numbers() && count_numbers(json)?.is_some() {
        return visit.vector(name, Vector::Json(json));
    }
    match decode_vector(json, buffer)? {
        Some(vector) => visit.vector(name, vector),
        None => Ok(()),
    }
}

impl Walk for Lines {
    fn walk(&self, visit: &mut dyn Visit) -> Result<()> {
        let mut buffer = Vec::new();
        for record in &self.records {
            self.visit_record(record, visit, &mut buffer)
                .map_err(|error| error.within(format_args!("object {}", record.key)))?;
        }
        Ok(())
    }
}

/// Passes each member of a JSON object to `show`, with its value as text.
pub(super) fn for_each_member(
    json: &str,
    mut show: impl FnMut(&str, &str) -> Result<()>,
) -> Result<()> {
    struct MemberVisitor<'f, F> {
        show: &'f mut F,
        failed: &'f mut Option<Error>,
    }
    impl<'de, F: FnMut(&str, &str) -> Result<()>> Visitor<'de> for MemberVisitor<'_, F> {
        type Value = ();

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
            while let Some((Name(name), value)) = map.next_entry::<Name<'de>, &'de RawValue>()? {
                if let Err(error) = (self.show)(&name, value.get()) {
                    *self.failed = Some(error);
                    return Err(serde::de::Error::custom("stopped"));
                }
            }
            Ok(())
        }
    }
    let mut failed = None;
    let mut deserializer = serde_json::Deserializer::from_str(json);
    let outcome = deserializer.deserialize_map(MemberVisitor {
        show: &mut show,
        failed: &mut failed,
    });
    match (failed, outcome) {
        (Some(error), _) => Err(error),
        (None, Err(cause)) => Err(not_an_object_error(&cause)),
        (None, Ok(())) => Ok(()),
    }
}

#[derive(Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

/// Splits a stream of text into complete lines.
pub struct LineSplitter<R> {
    input: R,
    buffer: Vec<u8>,
    start: usize,
    is_over: bool,
}

impl<R: std::io::Read> LineSplitter<R> {
    /// Reads lines from `input`.
    pub fn new(input: R) -> Self {
        LineSplitter {
            input,
            buffer: Vec::new(),
            start: 0,
            is_over: false,
        }
    }

    /// The next line that is not empty, without its line break and without commas at its start and end.
    pub fn next_line(&mut self) -> Result<Option<&str>> {
        loop {
            let Some(range) = self.next_range()? else {
                return Ok(None);
            };
            let line = trim_commas(&self.buffer[range.clone()]);
            if !line.is_empty() {
                // Trimmed twice, because the borrow checker does not accept returning the first borrow from the loop.
                return simdutf8::basic::from_utf8(trim_commas(&self.buffer[range]))
                    .map(Some)
                    .map_err(|cause| damaged("a line is not UTF-8").with_cause(cause));
            }
        }
    }

    fn next_range(&mut self) -> Result<Option<Range<usize>>> {
        let mut searched = self.start;
        loop {
            if let Some(found) = memchr::memchr(b'\n', &self.buffer[searched..]) {
                let range = self.start..searched + found;
                self.start = range.end + 1;
                return Ok(Some(range));
            }
            if self.is_over {
                let range = self.start..self.buffer.len();
                self.start = range.end;
                return Ok((!range.is_empty()).then_some(range));
            }
            searched = self.read_more()?;
        }
    }

    /// Reads more text and returns the offset in the buffer where it starts.
    fn read_more(&mut self) -> Result<usize> {
        self.buffer.drain(..self.start);
        self.start = 0;
        let before = self.buffer.len();
        if before > MAX_LINE {
            return Err(damaged(format!("a line is longer than {MAX_LINE} bytes")));
        }
        self.buffer.resize(before + (before / 2).max(64 << 10), 0);
        let count = self.input.read(&mut self.buffer[before..]);
        self.buffer.truncate(before + *count.as_ref().unwrap_or(&0));
        let count = count.map_err(|cause| {
            damaged(format!("the data are damaged or truncated: {cause}")).with_cause(cause)
        })?;
        self.is_over = count == 0;
        Ok(before)
    }
}

fn trim_commas(line: &[u8]) -> &[u8] {
    let line = line.trim_ascii();
    let line = line.strip_prefix(b",").unwrap_or(line);
    line.strip_suffix(b",").unwrap_or(line).trim_ascii()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_complete_wherever_the_input_is_split() {
        let long = "x".repeat(200_000);
        let text = format!("\n{{1}},\n{{2}}\n,\n{{{long}}},\r\n\n{{4}}");
        let mut lines = LineSplitter::new(text.as_bytes());
        let mut found = Vec::new();
        while let Some(line) = lines.next_line().unwrap() {
            found.push(line.to_owned());
        }
        assert_eq!(
            found,
            [
                "{1}".to_owned(),
                "{2}".to_owned(),
                format!("{{{long}}}"),
                "{4}".to_owned()
            ]
        );
    }

    #[test]
    fn a_line_without_a_valid_id_is_refused() {
        let id = r#""id":"00000000-0000-0000-0000-000000000001""#;
        assert!(Lines::default().push(&format!("{{{id}}}")).is_ok());
        for line in [
            "{}".to_owned(),
            "[]".to_owned(),
            "{".to_owned(),
            r#"{"id":"x"}"#.to_owned(),
            r#"{"id":1}"#.to_owned(),
            format!("{{{id}}} {{{id}}}"),
            format!("{{{id},{id}}}"),
            format!(r#"{{{id},"creationTimeUnix":"now"}}"#),
        ] {
            assert!(Lines::default().push(&line).is_err(), "{line}");
        }
    }
}
