//! A visitor that writes pages to a Parquet file.
//!
//! Values are collected in columns and encoded when they reach 128 KiB; plain vectors need no encoding. A row group is
//! closed at two megabytes, whatever the length of the part. So a writer needs little memory besides the part itself.

use std::sync::Arc;

use arrow_array::{ArrayRef, TimestampMillisecondArray};
use parquet::file::metadata::KeyValue;
use serde_json::json;

use super::columns::Columns;
use super::file::FileWriter;
use super::fill::{PropertyColumnBuilder, TextColumnBuilder, VectorColumnBuilder};
use super::numbers::NumberStyle;
use super::scalars::{ByteStrings, UTC, take_keeping_capacity};
use super::{COLUMN_LAYOUT_VERSION, FILE_METADATA_KEY, write_error};
use crate::error::{Error, Kind, Result};
use crate::format::line::write_string;
use crate::format::write_base64_vector;
use crate::model::{Key, Times};
use crate::pipe::{Vector, Visit, check_length, decode_vector};

/// The number of collected bytes at which values are encoded. With much larger chunks, the allocator keeps returning
/// memory to the system, and a backup takes a tenth longer.
const ENCODE_THRESHOLD_BYTES: usize = 128 << 10;
/// The number of bytes at which a row group is closed.
const ROW_GROUP_BYTES: usize = 2 << 20;
/// The estimated size of an object besides its values: id, times and nulls.
const ROW_OVERHEAD_BYTES: usize = 64;

/// A visitor that writes objects into an in-memory Parquet file, which becomes one part of an archive. After
/// [`PartWriter::restart`] it writes the next part.
pub struct PartWriter {
    columns: Arc<Columns>,
    file: Option<FileWriter>,
    /// The bytes of the finished part.
    stored: Vec<u8>,
    /// The reused memory of the previous part.
    room: Vec<u8>,
    numbers: NumberStyle,
    /// The number of complete objects that are not encoded yet.
    rows: usize,
    /// The size of the objects that are not encoded yet, in bytes, without plain vectors.
    bytes: usize,
    /// The number of complete objects in the open row group, encoded or not.
    group_rows: usize,
    /// The size of the plain vectors in the open row group, in bytes.
    vector_bytes: usize,
    is_inside: bool,
    ids: ByteStrings,
    created: Vec<i64>,
    updated: Vec<i64>,
    tenants: TextColumnBuilder,
    properties: Vec<PropertyColumnBuilder>,
    vectors: Vec<VectorColumnBuilder>,
    extra: TextColumnBuilder,
    unknown: UndeclaredValuesWriter,
    scratch: Vec<u8>,
}

impl PartWriter {
    /// A writer for parts with these columns.
    pub fn new(columns: Arc<Columns>) -> Self {
        PartWriter {
            properties: columns
                .properties
                .iter()
                .map(PropertyColumnBuilder::new)
                .collect(),
            vectors: columns
                .vectors
                .iter()
                .map(VectorColumnBuilder::new)
                .collect(),
            columns,
            file: None,
            stored: Vec::new(),
            room: Vec::new(),
            numbers: NumberStyle::default(),
            rows: 0,
            bytes: 0,
            group_rows: 0,
            vector_bytes: 0,
            is_inside: false,
            ids: ByteStrings::default(),
            created: Vec::new(),
            updated: Vec::new(),
            tenants: TextColumnBuilder::default(),
            extra: TextColumnBuilder::default(),
            unknown: UndeclaredValuesWriter::default(),
            scratch: Vec::new(),
        }
    }

    /// The approximate size of the part in bytes if it ended now.
    pub fn size(&self) -> usize {
        self.file
            .as_ref()
            .map_or(0, FileWriter::closed_row_groups_bytes)
            + self.open_row_group_bytes()
    }

    fn open_row_group_bytes(&self) -> usize {
        self.file
            .as_ref()
            .map_or(0, FileWriter::open_row_group_bytes)
            + self.bytes
            + self.vector_bytes
    }

    /// Completes the Parquet file and returns its bytes. A second call returns the same bytes. A part without objects
    /// still has all columns.
    pub fn finish(&mut self) -> Result<&[u8]> {
        if self.stored.is_empty() {
            if self.is_inside {
                return Err(write_error("the last object is incomplete"));
            }
            self.close_row_group()?;
            let note = json!({"version": COLUMN_LAYOUT_VERSION, "numbers": self.numbers.name()});
            let note = KeyValue::new(FILE_METADATA_KEY.to_owned(), note.to_string());
            self.stored = self
                .take_or_create_file_writer()?
                .finish(note)
                .map_err(write_error)?;
        }
        Ok(&self.stored)
    }

    /// Discards the part and keeps its memory. The next object starts a new part.
    pub fn restart(&mut self) {
        let mut stored = std::mem::take(&mut self.stored);
        if self.is_inside || self.group_rows > 0 || self.file.is_some() {
            *self = PartWriter::new(self.columns.clone());
        }
        stored.clear();
        self.room = stored;
        self.numbers = NumberStyle::default();
    }

    /// Takes the file writer of this part out of `self`, or creates it if nothing was encoded yet.
    fn take_or_create_file_writer(&mut self) -> Result<FileWriter> {
        if let Some(file) = self.file.take() {
            return Ok(file);
        }
        FileWriter::new(self.columns.clone(), std::mem::take(&mut self.room)).map_err(write_error)
    }

    /// Encodes the objects that are buffered in the columns into the open row group.
    fn encode_buffered_rows(&mut self) -> Result<()> {
        if self.rows == 0 {
            return Ok(());
        }
        let mut file = self.take_or_create_file_writer()?;
        file.write(&self.take_column_arrays()?)
            .map_err(write_error)?;
        self.rows = 0;
        self.bytes = 0;
        self.file = Some(file);
        Ok(())
    }

    /// Completes the open row group, if there is one.
    fn close_row_group(&mut self) -> Result<()> {
        if self.group_rows == 0 {
            return Ok(());
        }
        self.encode_buffered_rows()?;
        let mut file = self.take_or_create_file_writer()?;
        let vectors = self
            .vectors
            .iter_mut()
            .filter_map(VectorColumnBuilder::as_single_mut);
        file.close_row_group(self.group_rows, vectors)
            .map_err(write_error)?;
        self.group_rows = 0;
        self.vector_bytes = 0;
        self.file = Some(file);
        Ok(())
    }

    /// Takes the buffered rows as Arrow arrays, in the order of the schema. The `list<float32>` vector columns are left
    /// out, because they are written separately.
    fn take_column_arrays(&mut self) -> Result<Vec<ArrayRef>> {
        let rows = self.rows;
        let time = |times: &mut Vec<i64>| -> ArrayRef {
            let times = TimestampMillisecondArray::new(take_keeping_capacity(times).into(), None);
            Arc::new(times.with_timezone(UTC))
        };
        let mut arrays = vec![
            self.ids.finish_string_array(None)?,
            time(&mut self.created),
            time(&mut self.updated),
            self.tenants.finish(rows)?,
        ];
        for property in &mut self.properties {
            arrays.push(property.finish(rows)?);
        }
        for vector in self
            .vectors
            .iter_mut()
            .filter_map(VectorColumnBuilder::as_multi_mut)
        {
            arrays.push(vector.finish(rows)?);
        }
        for exact in self
            .properties
            .iter_mut()
            .filter_map(|one| one.exact_json_column())
        {
            arrays.push(exact.finish(rows)?);
        }
        arrays.push(self.extra.finish(rows)?);
        Ok(arrays)
    }

    fn check_inside_object(&self) -> Result<()> {
        if self.is_inside {
            Ok(())
        } else {
            Err(Error::new(
                Kind::Failed,
                "a part of an object was visited outside of an object",
            ))
        }
    }
}

impl Visit for PartWriter {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        if self.is_inside {
            return Err(Error::new(
                Kind::Failed,
                "an object begins within another one",
            ));
        }
        self.ids.push(&key.id.to_ascii());
        self.created.push(times.created);
        self.updated.push(times.updated);
        if let Some(tenant) = key.tenant.name() {
            self.tenants.set(self.rows, tenant.as_bytes());
        }
        self.is_inside = true;
        Ok(())
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        self.check_inside_object()?;
        self.bytes += json.len();
        let place = self.columns.property_places.get(name);
        let is_taken = match place.and_then(|place| self.properties.get_mut(*place)) {
            Some(column) => column.set(self.rows, json, &mut self.numbers),
            None => false,
        };
        if !is_taken {
            self.unknown.add_property(name, json);
        }
        Ok(())
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        self.check_inside_object()?;
        let mut scratch = std::mem::take(&mut self.scratch);
        let outcome = self.add_vector(name, vector, &mut scratch);
        self.scratch = scratch;
        outcome
    }

    fn end(&mut self) -> Result<()> {
        self.check_inside_object()?;
        self.is_inside = false;
        if let Some(json) = self.unknown.take_json_object() {
            self.extra.set(self.rows, &json);
        }
        self.rows += 1;
        self.group_rows += 1;
        self.bytes += ROW_OVERHEAD_BYTES;
        if self.bytes >= ENCODE_THRESHOLD_BYTES {
            self.encode_buffered_rows()?;
        }
        if self.open_row_group_bytes() >= ROW_GROUP_BYTES {
            self.close_row_group()
        } else {
            Ok(())
        }
    }
}

impl PartWriter {
    fn add_vector(
        &mut self,
        name: Option<&str>,
        vector: Vector<'_>,
        scratch: &mut Vec<u8>,
    ) -> Result<()> {
        let vector = match vector {
            Vector::Json(text) => match decode_vector(text, scratch)? {
                Some(vector) => vector,
                None => return Ok(()),
            },
            vector => vector,
        };
        let (dimensions, bytes) = match vector {
            Vector::Single(bytes) => (None, bytes),
            Vector::Multi { dimensions, rows } => (Some(dimensions), rows),
            Vector::Json(text) => {
                return Err(write_error(format_args!("`{text}` is not a vector")));
            }
        };
        check_length(bytes, dimensions)?;
        // An empty vector counts as absent.
        if bytes.is_empty() {
            return Ok(());
        }
        let place = match name {
            None => Some(0),
            Some(name) => self.columns.vector_places.get(name).copied(),
        };
        let column = place.and_then(|place| self.vectors.get_mut(place));
        let (is_taken, size) = match (column, dimensions) {
            (Some(VectorColumnBuilder::Single(chunk)), None) => {
                (chunk.set(self.group_rows, bytes), &mut self.vector_bytes)
            }
            (Some(VectorColumnBuilder::Multi(column)), Some(dimensions)) => {
                (column.set(self.rows, dimensions, bytes), &mut self.bytes)
            }
            _ => (false, &mut self.bytes),
        };
        *size += bytes.len();
        if is_taken {
            Ok(())
        } else {
            self.unknown.add_vector(name, vector)
        }
    }
}

/// Collects the properties and vectors of one object that fit into no other column, as JSON for the column `extra`.
#[derive(Default)]
struct UndeclaredValuesWriter {
    properties: Vec<u8>,
    vector: Vec<u8>,
    vectors: Vec<u8>,
}

impl UndeclaredValuesWriter {
    fn add_property(&mut self, name: &str, json: &str) {
        begin_member(&mut self.properties, name);
        self.properties.extend_from_slice(json.as_bytes());
    }

    fn add_vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        let out = match name {
            Some(name) => {
                begin_member(&mut self.vectors, name);
                &mut self.vectors
            }
            None => {
                self.vector.clear();
                &mut self.vector
            }
        };
        write_base64_vector(out, vector, &mut Vec::new())
    }

    /// Returns the collected properties and vectors as one JSON object, and empties the writer; `None` if it has none.
    fn take_json_object(&mut self) -> Option<Vec<u8>> {
        let mut object = Vec::new();
        let members = [
            ("properties", &mut self.properties, true),
            ("vector", &mut self.vector, false),
            ("vectors", &mut self.vectors, true),
        ];
        for (name, value, is_open) in members {
            if !value.is_empty() {
                begin_member(&mut object, name);
                object.append(value);
                object.extend_from_slice(if is_open { b"}" } else { b"" });
            }
        }
        if !object.is_empty() {
            object.push(b'}');
        }
        (!object.is_empty()).then_some(object)
    }
}

fn begin_member(out: &mut Vec<u8>, name: &str) {
    out.push(if out.is_empty() { b'{' } else { b',' });
    write_string(out, name);
    out.push(b':');
}
