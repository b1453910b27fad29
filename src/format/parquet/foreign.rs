//! Reads Parquet files of other programs as lines of JSON, one object in each, in the form used in documents.
//!
//! Two layouts are supported. In the server's own export, properties and named vectors are JSON text, and the file
//! metadata names the collection and the tenant. Every other file is a table, whose columns a restore maps itself, and
//! reads as [cells](super::cells). Null values are left out.

use std::io::{BufReader, Read};
use std::sync::Arc;

use arrow_array::{Array, ArrayRef};
use bytes::Bytes;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReader,
    ParquetRecordBatchReaderBuilder,
};
use parquet::errors::ParquetError;
use parquet::file::reader::{ChunkReader, Length};

use super::any_value::{write_id, write_value_as_json, write_vector};
use super::cells::{ForeignTableColumn, with_int96_as_microseconds};
use super::pages::{PageSizeGuard, ReadErrorSlot};
use super::read::{catch_decoder_panic, rows_per_batch};
use super::show::validated_json;
use super::{FILE_METADATA_KEY, damaged_parquet_error};
use crate::error::{Error, Kind, Result};
use crate::format::line::write_string;

/// A file that can be read at any offset.
pub trait Input: Send + Sync + 'static {
    /// The length in bytes.
    fn length(&self) -> u64;

    /// Fills `buffer` with the bytes at `offset`.
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> Result<()>;
}

impl Input for Bytes {
    fn length(&self) -> u64 {
        self.len() as u64
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> Result<()> {
        let start = usize::try_from(offset).map_err(damaged_parquet_error)?;
        let end = start.saturating_add(buffer.len());
        let part = self.get(start..end);
        buffer.copy_from_slice(part.ok_or_else(|| damaged_parquet_error("the file is truncated"))?);
        Ok(())
    }
}

/// Reads a Parquet file that another program wrote, and returns each row as a JSON line.
pub struct ForeignReader {
    batches: ParquetRecordBatchReader,
    /// Reads the columns with INT96 times again, with nanoseconds; with the indexes of these columns.
    fine: Option<(ParquetRecordBatchReader, Vec<usize>)>,
    kept_error: ReadErrorSlot,
    roles: Vec<ColumnRole>,
    /// The columns of the batch that is read, its number of rows, and how many of them were read.
    current: Vec<ForeignTableColumn>,
    rows: usize,
    done: usize,
    count: u64,
    collection: Option<String>,
    tenant: Option<String>,
    index: Option<PandasRangeIndex>,
    line: Vec<u8>,
}

/// A pandas `RangeIndex`: row labels that grow by a fixed step. It has no column; only the file's metadata describes
/// it.
struct PandasRangeIndex {
    name: String,
    /// Its value in the row that was read last.
    value: i128,
    step: i128,
}

impl PandasRangeIndex {
    /// Parses the index from the metadata of pandas. Returns `None` if the index only numbers the rows, or was written
    /// for other rows or columns.
    fn from_pandas_metadata(note: &str, columns: &[&str], count: u64) -> Option<Self> {
        let note: serde_json::Value = serde_json::from_str(note).ok()?;
        let index = note.pointer("/index_columns/0")?;
        let number = |name: &str| index.get(name)?.as_i64().map(i128::from);
        let start = number("start")?;
        let stop = number("stop")?;
        let step = number("step")?;
        let name = match index["name"].as_str() {
            None if (start, step) == (0, 1) => return None,
            name => name.unwrap_or("__index_level_0__"),
        };
        let length = (stop - start + step - step.signum()).checked_div(step)?;
        (length == i128::from(count) && !columns.contains(&name)).then(|| PandasRangeIndex {
            name: name.to_owned(),
            value: start - step,
            step,
        })
    }
}

/// Which part of an object a column of another program's file supplies, such as the id, the vector or a property.
#[derive(Clone, Debug, PartialEq, Eq)]
enum ColumnRole {
    Id,
    Vector,
    Property(String),
    /// The column becomes a top-level JSON member with the column's name.
    Cell(String),
    /// The column has the creation or update time, which becomes the JSON member with this name.
    Time(&'static str),
    /// All properties as JSON text.
    Properties,
    /// Named vectors as JSON text.
    Vectors,
}

impl ForeignReader {
    /// The names of the columns that [`ForeignReader::open`] turns into top-level members.
    pub(crate) fn flat_table_column_names(&self) -> impl Iterator<Item = &str> {
        self.roles.iter().filter_map(|role| match role {
            ColumnRole::Cell(name) => Some(name.as_str()),
            _ => None,
        })
    }

    /// True if the file has a pandas range index. Such an index has no column, and becomes the first member of each
    /// JSON line.
    pub(crate) fn has_pandas_range_index(&self) -> bool {
        self.index.is_some()
    }

    /// Reads the footer of a file. Each column of a table becomes a top-level member of the JSON line.
    pub(crate) fn open(input: impl Input) -> Result<Self> {
        let input: Arc<dyn Input> = Arc::new(input);
        let kept_error = ReadErrorSlot::default();
        let input = || {
            PageSizeGuard(
                InputChunkReader(input.clone(), kept_error.clone()),
                kept_error.clone(),
            )
        };
        // Ignore the Arrow types that the writer recorded: they are variants of the types in the file.
        let options = ArrowReaderOptions::new().with_skip_arrow_metadata(true);
        let file = catch_decoder_panic(|| ArrowReaderMetadata::load(&input(), options))
            .map_err(|error| kept_error.take_stored_error_or(error))?;
        let metadata = file.metadata().clone();

        let note = |key: &str| {
            let notes = metadata.file_metadata().key_value_metadata();
            let note = notes.into_iter().flatten().find(|note| note.key == key);
            note.and_then(|note| note.value.clone())
        };
        // pyarrow keeps our note when it saves an edited part, but names itself as the writer.
        let writer = metadata.file_metadata().created_by();
        if note(FILE_METADATA_KEY).is_some() && writer.is_none_or(|it| it.starts_with("elysiactl"))
        {
            let message = "the file is a part of an archive of elysiactl";
            return Err(Error::new(Kind::Incompatible, message)
                .with_hint("restore the folder that has a `manifest.json`"));
        }

        let columns: Vec<&str> = file
            .schema()
            .fields()
            .iter()
            .map(|field| field.name().as_str())
            .collect();
        let collection = if is_server_export(&columns) {
            note("collection")
        } else {
            None
        };
        let tenant = if collection.is_some() {
            note("tenant")
        } else {
            None
        };
        let role = |name: &&str| match collection {
            Some(_) => server_export_column_role(name),
            None => ColumnRole::Cell((*name).to_owned()),
        };
        let roles = columns.iter().map(role).collect();

        let count =
            u64::try_from(metadata.file_metadata().num_rows()).map_err(damaged_parquet_error)?;
        let index = if collection.is_none() {
            note("pandas")
                .and_then(|note| PandasRangeIndex::from_pandas_metadata(&note, &columns, count))
        } else {
            None
        };

        let rows = rows_per_batch(&metadata, count, 0);
        let builder = |file| {
            ParquetRecordBatchReaderBuilder::new_with_metadata(input(), file).with_batch_size(rows)
        };

        let leaves = file.parquet_schema().columns().iter();
        let mut is_int96 = leaves.map(|leaf| leaf.physical_type() == parquet::basic::Type::INT96);
        let fields = file.schema().fields();
        let coarse: Vec<_> = fields
            .iter()
            .map(|field| with_int96_as_microseconds(field, &mut is_int96))
            .collect();
        let changed: Vec<usize> = (0..fields.len())
            .filter(|at| fields[*at] != coarse[*at])
            .collect();
        let (file, fine) = if changed.is_empty() {
            (file.clone(), None)
        } else {
            let mask = ProjectionMask::roots(file.parquet_schema(), changed.iter().copied());
            let fine = catch_decoder_panic(|| builder(file.clone()).with_projection(mask).build())?;
            let options =
                ArrowReaderOptions::new().with_schema(Arc::new(arrow_schema::Schema::new(coarse)));
            (
                catch_decoder_panic(|| ArrowReaderMetadata::try_new(metadata.clone(), options))?,
                Some((fine, changed)),
            )
        };

        Ok(ForeignReader {
            tenant,
            batches: catch_decoder_panic(|| builder(file).build())?,
            fine,
            kept_error,
            roles,
            current: Vec::new(),
            rows: 0,
            done: 0,
            count,
            collection,
            index,
            line: Vec::new(),
        })
    }

    /// The number of objects in the file.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// The name of the collection that the objects come from, if the file is an export of the server and names it.
    pub fn collection(&self) -> Option<&str> {
        self.collection.as_deref()
    }

    /// The next object as a JSON line; `None` at the end.
    pub fn next_line(&mut self) -> Result<Option<&str>> {
        let Some(row) = self.next_row()? else {
            return Ok(None);
        };
        self.line.clear();
        let mut line = JsonLineBuilder::default();
        if let Some(index) = &self.index {
            push_member(&mut line.properties, &index.name, &index.value.to_string());
        }
        line.add_row(&self.roles, &self.current, row)?;
        match self.roles.first() {
            Some(ColumnRole::Cell(_)) => self
                .line
                .extend([b"{", line.properties.as_bytes(), b"}"].concat()),
            _ => line.write(&mut self.line, self.tenant.as_deref()),
        }
        std::str::from_utf8(&self.line)
            .map(Some)
            .map_err(damaged_parquet_error)
    }

    /// Advances to the next row, reading a new batch if needed. Returns the row's index in its batch; `None` at the
    /// end.
    fn next_row(&mut self) -> Result<Option<usize>> {
        while self.done == self.rows {
            let batch = catch_decoder_panic(|| self.batches.next().transpose());
            let Some(batch) = batch.map_err(|error| self.kept_error.take_stored_error_or(error))?
            else {
                return Ok(None);
            };
            let cells = |values: &ArrayRef| ForeignTableColumn {
                values: values.clone(),
                fine: None,
            };
            self.current = batch.columns().iter().map(cells).collect();
            self.rows = batch.num_rows();
            self.done = 0;
            if let Some((reader, indexes)) = &mut self.fine {
                let fine = catch_decoder_panic(|| reader.next().transpose())
                    .map_err(|error| self.kept_error.take_stored_error_or(error))?
                    .filter(|it| it.num_rows() == self.rows);
                let fine =
                    fine.ok_or_else(|| damaged_parquet_error("the columns differ in length"))?;
                for (index, values) in indexes.iter().zip(fine.columns()) {
                    self.current[*index].fine = Some(values.clone());
                }
            }
        }
        if let Some(index) = &mut self.index {
            index.value = index.value.saturating_add(index.step);
        }
        self.done += 1;
        Ok(Some(self.done - 1))
    }
}

/// True if `columns` include those of a Parquet file that Weaviate's own export writes.
fn is_server_export(columns: &[&str]) -> bool {
    ["id", "creation_time", "update_time", "properties"]
        .iter()
        .all(|name| columns.contains(name))
}

fn server_export_column_role(name: &str) -> ColumnRole {
    match name {
        "id" => ColumnRole::Id,
        "creation_time" => ColumnRole::Time("creationTimeUnix"),
        "update_time" => ColumnRole::Time("lastUpdateTimeUnix"),
        "vector" => ColumnRole::Vector,
        "named_vectors" | "multi_vectors" => ColumnRole::Vectors,
        "properties" => ColumnRole::Properties,
        other => ColumnRole::Property(other.to_owned()),
    }
}

/// Collects the id, properties, vectors and times of one Parquet row as JSON text, and writes them as one line.
#[derive(Default)]
struct JsonLineBuilder {
    id: String,
    properties: String,
    vector: String,
    vectors: String,
    times: String,
}

impl JsonLineBuilder {
    fn add_row(
        &mut self,
        roles: &[ColumnRole],
        columns: &[ForeignTableColumn],
        row: usize,
    ) -> Result<()> {
        for (role, column) in roles.iter().zip(columns) {
            if column.values.is_null(row) {
                continue;
            }
            let added = self.add_cell(role, column, row);
            added.map_err(|error| error.within(format_args!("row {row}, {role}")))?;
        }
        Ok(())
    }

    fn add_cell(
        &mut self,
        role: &ColumnRole,
        cells: &ForeignTableColumn,
        row: usize,
    ) -> Result<()> {
        let column = &cells.values;
        // JSON text may be stored as text or as bytes, like an id.
        let text = || {
            let mut text = String::new();
            write_id(column, row, &mut text).map(|()| text)
        };
        match role {
            ColumnRole::Id => write_id(column, row, &mut self.id)?,
            ColumnRole::Vector => write_vector(column, row, &mut self.vector)?,
            ColumnRole::Property(name) | ColumnRole::Cell(name) => {
                let mut json = String::new();
                match role {
                    ColumnRole::Cell(_) => cells.write_cell_as_json(row, &mut json),
                    _ => write_value_as_json(column, row, &mut json)?,
                }
                if json != "null" {
                    push_member(&mut self.properties, name, &json);
                }
            }
            ColumnRole::Time(name) => {
                let mut json = String::new();
                write_value_as_json(column, row, &mut json)?;
                self.times.push_str(&format!(",\"{name}\":{json}"));
            }
            ColumnRole::Properties => {
                push_members_of_object(&mut self.properties, validated_json(&text()?)?)?
            }
            ColumnRole::Vectors => {
                push_members_of_object(&mut self.vectors, validated_json(&text()?)?)?
            }
        }
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>, tenant: Option<&str>) {
        out.extend_from_slice(b"{");
        if !self.id.is_empty() {
            out.extend_from_slice(b"\"id\":");
            write_string(out, &self.id);
            out.push(b',');
        }
        let mut rest = format!("\"properties\":{{{}}}", self.properties);
        if !self.vector.is_empty() {
            rest.push_str(&format!(",\"vector\":{}", self.vector));
        }
        if !self.vectors.is_empty() {
            rest.push_str(&format!(",\"vectors\":{{{}}}", self.vectors));
        }
        rest.push_str(&self.times);
        out.extend_from_slice(rest.as_bytes());
        if let Some(tenant) = tenant {
            out.extend_from_slice(b",\"tenant\":");
            write_string(out, tenant);
        }
        out.push(b'}');
    }
}

impl std::fmt::Display for ColumnRole {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            ColumnRole::Id => f.write_str("the id"),
            ColumnRole::Vector => f.write_str("the vector"),
            ColumnRole::Vectors => f.write_str("the named vectors"),
            ColumnRole::Properties => f.write_str("the properties"),
            ColumnRole::Property(name) | ColumnRole::Cell(name) => write!(f, "property `{name}`"),
            ColumnRole::Time(name) => write!(f, "`{name}`"),
        }
    }
}

fn push_member(members: &mut String, name: &str, json: &str) {
    let mut named = Vec::new();
    write_string(&mut named, name);
    let comma = if members.is_empty() { "" } else { "," };
    members.push_str(comma);
    members.push_str(&String::from_utf8_lossy(&named));
    members.push(':');
    members.push_str(json);
}

/// Appends the members of the JSON object `object` to the comma-separated list `members`. `null` adds nothing.
fn push_members_of_object(members: &mut String, object: &str) -> Result<()> {
    let inner = object
        .strip_prefix('{')
        .and_then(|rest| rest.strip_suffix('}'));
    let inner = match inner {
        Some(inner) => inner.trim(),
        None if object == "null" => "",
        None => return Err(damaged_parquet_error("it is not a JSON object")),
    };
    if !inner.is_empty() {
        members.push_str(if members.is_empty() { "" } else { "," });
        members.push_str(inner);
    }
    Ok(())
}

/// Adapts an [`Input`] to the Parquet reader.
struct InputChunkReader(Arc<dyn Input>, ReadErrorSlot);

struct SequentialInputReader {
    input: Arc<dyn Input>,
    kept_error: ReadErrorSlot,
    offset: u64,
}

impl Read for SequentialInputReader {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let left = self.input.length().saturating_sub(self.offset);
        let count = usize::try_from(left).map_or(buffer.len(), |left| left.min(buffer.len()));
        self.input
            .read_exact_at(&mut buffer[..count], self.offset)
            .map_err(|error| {
                std::io::Error::other(self.kept_error.store_and_return_message(error))
            })?;
        self.offset += count as u64;
        Ok(count)
    }
}

impl Length for InputChunkReader {
    fn len(&self) -> u64 {
        self.0.length()
    }
}

impl ChunkReader for InputChunkReader {
    type T = BufReader<SequentialInputReader>;

    fn get_read(&self, offset: u64) -> parquet::errors::Result<Self::T> {
        let stream = SequentialInputReader {
            input: self.0.clone(),
            kept_error: self.1.clone(),
            offset,
        };
        // Only headers of pages are read in this way; what is read beyond them is read again.
        Ok(BufReader::with_capacity(256, stream))
    }

    fn get_bytes(&self, start: u64, length: usize) -> parquet::errors::Result<Bytes> {
        let end = start.saturating_add(length as u64);
        if end > self.0.length() {
            return Err(ParquetError::EOF("the file is truncated".to_owned()));
        }
        let mut bytes = vec![0; length];
        let outcome = self.0.read_exact_at(&mut bytes, start);
        outcome.map_err(|error| ParquetError::General(self.1.store_and_return_message(error)))?;
        Ok(bytes.into())
    }
}
