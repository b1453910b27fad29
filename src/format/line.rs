//! Writes objects as lines of JSON.
//!
//! The members are always in this order: id, class, properties, vector, vectors, tenant, creationTimeUnix,
//! lastUpdateTimeUnix. Absent members are left out. Property values are copied unchanged. The writer builds no JSON
//! tree and reuses its buffers, so its cost depends only on the number of bytes.

use serde_json::ser::{CompactFormatter, Formatter};

use super::vector::{write_base64_vector, write_decimal_vector};
use crate::error::{Error, Kind, Result};
use crate::model::{Key, Times};
use crate::pipe::{Vector, Visit, decode_vector};

/// How a [`LineWriter`] encodes vectors: as decimal numbers or as base64.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Vectors {
    /// Lists of decimal numbers.
    Decimal,
    /// Base64 of little-endian f32. This takes a quarter of the time and less space.
    Base64,
}

/// How a [`LineWriter`] separates objects: as elements of a JSON array, or by line breaks alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Framing {
    /// `
    /// {…},
    /// {…}`: a part of a JSON array, without a comma at the start or end.
    Array,
    /// `{…}\n{…}\n`.
    Lines,
}

/// A visitor that writes objects as lines into its own buffer.
pub struct LineWriter {
    out: Vec<u8>,
    class: Vec<u8>,
    vectors: Vectors,
    framing: Framing,
    is_first: bool,
    key: Option<Key>,
    times: Times,
    has_property: bool,
    unnamed: Vec<u8>,
    named: Vec<u8>,
    scratch: Vec<u8>,
}

impl LineWriter {
    /// A writer for objects of the collection `class`.
    pub fn new(class: &str, vectors: Vectors, framing: Framing) -> Self {
        let mut name = Vec::new();
        write_string(&mut name, class);
        LineWriter {
            out: Vec::new(),
            class: name,
            vectors,
            framing,
            is_first: true,
            key: None,
            times: Times::default(),
            has_property: false,
            unnamed: Vec::new(),
            named: Vec::new(),
            scratch: Vec::new(),
        }
    }

    /// The lines written so far.
    pub fn text(&self) -> &[u8] {
        &self.out
    }

    /// Discards the lines after the caller has stored them. The next line continues the same array.
    pub fn clear(&mut self) {
        self.out.clear();
    }

    /// Discards everything. The next line starts a new array.
    pub fn restart(&mut self) {
        self.clear();
        self.key = None;
        self.is_first = true;
    }

    fn write_vector_key(&mut self, name: Option<&str>) {
        match name {
            None => {
                self.unnamed.clear();
                self.unnamed.extend_from_slice(b",\"vector\":");
            }
            Some(name) => {
                let opening: &[u8] = if self.named.is_empty() {
                    b",\"vectors\":{"
                } else {
                    b","
                };
                self.named.extend_from_slice(opening);
                write_string(&mut self.named, name);
                self.named.push(b':');
            }
        }
    }
}

impl Visit for LineWriter {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        match (self.framing, self.is_first) {
            (Framing::Array, true) => self.out.push(b'\n'),
            (Framing::Array, false) => self.out.extend_from_slice(b",\n"),
            (Framing::Lines, _) => {}
        }
        self.out.extend_from_slice(b"{\"id\":\"");
        self.out.extend_from_slice(&key.id.to_ascii());
        self.out.extend_from_slice(b"\",\"class\":");
        self.out.extend_from_slice(&self.class);
        self.out.extend_from_slice(b",\"properties\":{");
        self.key = Some(key.clone());
        self.times = times;
        self.has_property = false;
        self.unnamed.clear();
        self.named.clear();
        Ok(())
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        if self.key.is_none() {
            return Err(visit_order_error());
        }
        if self.has_property {
            self.out.push(b',');
        }
        self.has_property = true;
        write_string(&mut self.out, name);
        self.out.push(b':');
        write_on_one_line(&mut self.out, json);
        Ok(())
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        if self.key.is_none() {
            return Err(visit_order_error());
        }
        // An empty vector counts as absent.
        let is_absent = match vector {
            Vector::Single(bytes) => bytes.is_empty(),
            Vector::Multi { rows, .. } => rows.is_empty(),
            Vector::Json(text) => {
                text.len() < 3
                    || (text.len() < 8 && decode_vector(text, &mut self.scratch)?.is_none())
            }
        };
        if is_absent {
            return Ok(());
        }
        self.write_vector_key(name);
        let out = if name.is_none() {
            &mut self.unnamed
        } else {
            &mut self.named
        };
        match self.vectors {
            Vectors::Decimal => write_decimal_vector(out, vector),
            Vectors::Base64 => write_base64_vector(out, vector, &mut self.scratch),
        }
    }

    fn end(&mut self) -> Result<()> {
        let key = self.key.take().ok_or_else(visit_order_error)?;
        self.out.push(b'}');
        self.out.extend_from_slice(&self.unnamed);
        if !self.named.is_empty() {
            self.out.extend_from_slice(&self.named);
            self.out.push(b'}');
        }
        if let Some(tenant) = key.tenant.name() {
            self.out.extend_from_slice(b",\"tenant\":");
            write_string(&mut self.out, tenant);
        }
        write_prefixed_number(&mut self.out, b",\"creationTimeUnix\":", self.times.created);
        write_prefixed_number(
            &mut self.out,
            b",\"lastUpdateTimeUnix\":",
            self.times.updated,
        );
        self.out.push(b'}');
        if self.framing == Framing::Lines {
            self.out.push(b'\n');
        }
        self.is_first = false;
        Ok(())
    }
}

fn visit_order_error() -> Error {
    Error::new(
        Kind::Failed,
        "a part of an object was visited outside of an object",
    )
}

pub(crate) fn write_string(out: &mut Vec<u8>, text: &str) {
    // Neither writing to memory nor encoding a string can fail.
    let outcome = serde_json::to_writer(&mut *out, text);
    debug_assert!(outcome.is_ok());
}

fn write_prefixed_number(out: &mut Vec<u8>, name: &[u8], number: i64) {
    out.extend_from_slice(name);
    let outcome = CompactFormatter.write_i64(out, number);
    debug_assert!(outcome.is_ok());
}

/// Appends JSON text with its line breaks replaced by spaces. They occur only between tokens, where both mean the same.
fn write_on_one_line(out: &mut Vec<u8>, json: &str) {
    if memchr::memchr2(b'\n', b'\r', json.as_bytes()).is_none() {
        out.extend_from_slice(json.as_bytes());
        return;
    }
    let spaced = json.bytes().map(|byte| {
        if matches!(byte, b'\n' | b'\r') {
            b' '
        } else {
            byte
        }
    });
    out.extend(spaced);
}
