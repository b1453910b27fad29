//! Reads objects from parts, as a stream of batches in limited memory.
//!
//! The column types are taken from the file itself, never from a definition that may have been edited. Properties are
//! visited in the order of their names, like in the server's gRPC replies.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::TimestampMillisecondType;
use arrow_array::{Array, ArrayRef, RecordBatch, StringArray, TimestampMillisecondArray};
use arrow_schema::Schema;
use bytes::Bytes;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{ParquetRecordBatchReader, ParquetRecordBatchReaderBuilder};
use parquet::file::metadata::{KeyValue, ParquetMetaData};
use serde::Deserialize;

use super::columns;
use super::extra::{UndeclaredValues, visit_vector};
use super::numbers::NumberStyle;
use super::pages::{PageSizeGuard, ReadErrorSlot};
use super::show::{PropertyReader, VectorReader, as_string_array};
use super::vector_pages::vectors_as_slices;
use super::{
    COLUMN_LAYOUT_VERSION, CREATION_TIME_COLUMN, EXACT_JSON_PREFIX, FILE_METADATA_KEY,
    FIXED_COLUMNS, ID_COLUMN, NAMED_VECTOR_PREFIX, PROPERTY_PREFIX, TENANT_COLUMN,
    UNDECLARED_VALUES_COLUMN, UPDATE_TIME_COLUMN, VECTOR_COLUMN, damaged_parquet_error,
};
use crate::error::{Error, Kind, Result};
use crate::model::{Key, ObjectId, Tenant, Times};
use crate::pipe::{Vector, Visit, Walk};

/// The size of a decoded batch of objects, in bytes. The allocator reuses the memory of small batches better.
const DECODED_BATCH_BYTES: u64 = 128 << 10;

/// The size of the largest part whose vectors are read as slices, in bytes. The vectors of larger parts are copied,
/// because a slice keeps the whole part in memory.
const MAX_ZERO_COPY_PART_BYTES: usize = 8 << 20;

/// Reads the objects of one part in order.
pub struct PartReader {
    batches: ParquetRecordBatchReader,
    /// The columns that `batches` leaves out.
    sliced: Vec<ZeroCopyVectorColumn>,
    numbers: NumberStyle,
    current: Option<(Arc<DecodedObjectBatch>, usize)>,
}

impl PartReader {
    /// Opens the bytes of a Parquet part for reading. Fails if its footer is damaged or has an unknown layout version.
    pub fn open(part: Bytes) -> Result<Self> {
        let file = catch_decoder_panic(|| {
            ParquetRecordBatchReaderBuilder::try_new(PageSizeGuard(
                part.clone(),
                ReadErrorSlot::default(),
            ))
        })?;
        let metadata = file.metadata().clone();
        let numbers = read_number_style(&metadata)?;
        let count =
            u64::try_from(metadata.file_metadata().num_rows()).map_err(damaged_parquet_error)?;
        let sliced = catch_decoder_panic(|| {
            Ok::<_, Error>(ZeroCopyVectorColumn::find_all_in_part(
                &part,
                &metadata,
                file.schema(),
            ))
        })?;
        let decoded = (0..file.parquet_schema().num_columns())
            .filter(|leaf| sliced.iter().all(|column| column.leaf != *leaf));
        let decoded = ProjectionMask::leaves(file.parquet_schema(), decoded);
        let sliced_bytes = sliced
            .iter()
            .map(|column| total_bytes(column.vectors.as_slice()));
        let rows = rows_per_batch(&metadata, count, sliced_bytes.sum());
        Ok(PartReader {
            batches: catch_decoder_panic(|| {
                file.with_projection(decoded).with_batch_size(rows).build()
            })?,
            sliced,
            numbers,
            current: None,
        })
    }

    /// The next objects: at least one if any is left, at most `objects`, and no more than fit into about `bytes`
    /// bytes.
    pub fn take(&mut self, objects: usize, bytes: usize) -> Result<Rows> {
        let mut rows = Rows::default();
        while rows.is_empty() || rows.len() < objects && rows.bytes() < bytes {
            let Some((batch, start)) = self.current_or_next_batch()? else {
                break;
            };
            let by_bytes = bytes.saturating_sub(rows.bytes()).div_ceil(batch.row_bytes);
            let wanted = objects.saturating_sub(rows.len()).min(by_bytes).max(1);
            let end = batch.keys.len().min(start.saturating_add(wanted));
            rows.push(batch.clone(), start..end);
            self.set_position_in_batch(batch, end);
        }
        Ok(rows)
    }

    /// Skips the next `count` objects, or all that are left.
    pub fn skip(&mut self, mut count: u64) -> Result<()> {
        while count > 0
            && let Some((batch, start)) = self.current_or_next_batch()?
        {
            let left = batch.keys.len() - start;
            let passed = usize::try_from(count).map_or(left, |count| count.min(left));
            count -= passed as u64;
            self.set_position_in_batch(batch, start + passed);
        }
        Ok(())
    }

    fn set_position_in_batch(&mut self, batch: Arc<DecodedObjectBatch>, place: usize) {
        self.current = (place < batch.keys.len()).then_some((batch, place));
    }

    /// Returns the current batch and the index of its next unread row. Decodes the next batch if the current one is
    /// used up; `None` at the end of the part.
    fn current_or_next_batch(&mut self) -> Result<Option<(Arc<DecodedObjectBatch>, usize)>> {
        while self.current.is_none() {
            let batches = &mut self.batches;
            let Some(batch) = catch_decoder_panic(|| batches.next().transpose())? else {
                return Ok(None);
            };
            if batch.num_rows() > 0 {
                let batch = DecodedObjectBatch::read(&batch, &mut self.sliced, self.numbers)?;
                self.current = Some((Arc::new(batch), 0));
            }
        }
        Ok(self.current.clone())
    }
}

/// A vector column that is read as slices of the part's bytes, without decoding or copying.
struct ZeroCopyVectorColumn {
    leaf: usize,
    /// The name of the vector.
    name: Option<String>,
    /// The vectors of the rows that were not read yet.
    vectors: std::vec::IntoIter<Bytes>,
}

impl ZeroCopyVectorColumn {
    fn find_all_in_part(part: &Bytes, metadata: &ParquetMetaData, schema: &Schema) -> Vec<Self> {
        if part.len() > MAX_ZERO_COPY_PART_BYTES {
            return Vec::new();
        }
        let leaves = metadata.file_metadata().schema_descr();
        let single = columns::vector_data_type(false);
        let column = |leaf| {
            let field = schema.fields().get(leaves.get_column_root_idx(leaf));
            let name = match field
                .filter(|field| *field.data_type() == single)?
                .name()
                .as_str()
            {
                VECTOR_COLUMN => None,
                other => Some(other.strip_prefix(NAMED_VECTOR_PREFIX)?.to_owned()),
            };
            let vectors = vectors_as_slices(part, metadata, leaf)?.into_iter();
            Some(ZeroCopyVectorColumn {
                leaf,
                name,
                vectors,
            })
        };
        (0..leaves.num_columns()).filter_map(column).collect()
    }

    fn take(&mut self, rows: usize) -> Result<Vec<Bytes>> {
        if self.vectors.len() >= rows {
            Ok(self.vectors.by_ref().take(rows).collect())
        } else {
            Err(damaged_parquet_error("the columns differ in length"))
        }
    }
}

fn total_bytes(vectors: &[Bytes]) -> usize {
    vectors.iter().map(Bytes::len).sum()
}

/// One vector column of a batch of rows: either slices of the part's bytes, or an array that the library decoded.
enum BatchVectorColumn {
    Sliced(Vec<Bytes>),
    Decoded(Box<VectorReader>),
}

impl BatchVectorColumn {
    fn decoded(column: &ArrayRef) -> Result<Self> {
        Ok(BatchVectorColumn::Decoded(Box::new(VectorReader::of(
            column,
        )?)))
    }

    fn vector(&self, row: usize) -> Result<Option<Vector<'_>>> {
        match self {
            BatchVectorColumn::Sliced(vectors) => Ok(Some(Vector::Single(&vectors[row]))),
            BatchVectorColumn::Decoded(vectors) => vectors.vector(row),
        }
    }
}

/// Runs the Parquet decoder and turns its panics into errors; it panics on some damaged files.
pub(super) fn catch_decoder_panic<T, E: std::fmt::Display>(
    decode: impl FnOnce() -> std::result::Result<T, E>,
) -> Result<T> {
    match catch_unwind(AssertUnwindSafe(decode)) {
        Ok(outcome) => outcome.map_err(damaged_parquet_error),
        Err(_) => Err(damaged_parquet_error("they cannot be decoded")),
    }
}

/// How many rows to decode at once, so that a batch has about [`DECODED_BATCH_BYTES`]. `count` is the number of rows in
/// the file, and `skipped` the number of its bytes that are not decoded.
pub(super) fn rows_per_batch(metadata: &ParquetMetaData, count: u64, skipped: usize) -> usize {
    let groups = metadata.row_groups().iter();
    let bytes: u64 = groups
        .map(|group| u64::try_from(group.total_byte_size()).unwrap_or(0))
        .fold(0, u64::saturating_add);
    let average = (bytes.saturating_sub(skipped as u64) / count.max(1)).max(1);
    (DECODED_BATCH_BYTES / average).clamp(1, 8192) as usize
}

/// Reads the number style that the [`PartWriter`](super::PartWriter) stored in the file metadata. Fails if the file has
/// another version of the column layout.
fn read_number_style(metadata: &ParquetMetaData) -> Result<NumberStyle> {
    #[derive(Deserialize)]
    struct Wire {
        version: String,
        numbers: String,
    }
    let notes = metadata.file_metadata().key_value_metadata();
    let is_ours = |entry: &&KeyValue| entry.key == FILE_METADATA_KEY;
    let note = notes.into_iter().flatten().find(is_ours);
    let note = note
        .and_then(|entry| entry.value.as_deref())
        .ok_or_else(|| damaged_parquet_error("the file was not written by elysiactl"))?;
    let wire: Wire = serde_json::from_str(note).map_err(damaged_parquet_error)?;
    if wire.version != COLUMN_LAYOUT_VERSION {
        return Err(Error::new(
            Kind::Incompatible,
            format!("the Parquet files have version {}", wire.version),
        )
        .with_hint("use a newer version of elysiactl"));
    }
    NumberStyle::parse(&wire.numbers).ok_or_else(|| {
        damaged_parquet_error(format_args!("unknown number format `{}`", wire.numbers))
    })
}

/// The columns of one decoded batch of Parquet rows, ready to be visited as objects.
struct DecodedObjectBatch {
    keys: Vec<Key>,
    created: TimestampMillisecondArray,
    updated: TimestampMillisecondArray,
    /// The property columns, sorted by name.
    properties: Vec<(String, PropertyReader)>,
    /// The vector columns, sorted by name, the unnamed vector first.
    vectors: Vec<(Option<String>, BatchVectorColumn)>,
    extra: StringArray,
    numbers: NumberStyle,
    row_bytes: usize,
}

impl DecodedObjectBatch {
    fn read(
        batch: &RecordBatch,
        sliced: &mut [ZeroCopyVectorColumn],
        numbers: NumberStyle,
    ) -> Result<Self> {
        let column = |name: &str| {
            let column = batch.column_by_name(name);
            column.ok_or_else(|| damaged_parquet_error(format_args!("there is no column `{name}`")))
        };

        let mut properties = Vec::new();
        let mut vectors = Vec::new();
        let schema = batch.schema();
        for (field, values) in schema.fields().iter().zip(batch.columns()) {
            let name = field.name().as_str();
            if name == VECTOR_COLUMN {
                vectors.push((None, BatchVectorColumn::decoded(values)?));
            } else if let Some(name) = name.strip_prefix(NAMED_VECTOR_PREFIX) {
                vectors.push((Some(name.to_owned()), BatchVectorColumn::decoded(values)?));
            } else if !FIXED_COLUMNS.contains(&name) && !name.starts_with(EXACT_JSON_PREFIX) {
                let name = name.strip_prefix(PROPERTY_PREFIX).unwrap_or(name);
                let exact = batch.column_by_name(&format!("{EXACT_JSON_PREFIX}{name}"));
                properties.push((name.to_owned(), PropertyReader::of(values, exact)?));
            }
        }

        let mut bytes = batch.get_array_memory_size();
        for column in sliced {
            let slices = column.take(batch.num_rows())?;
            bytes += total_bytes(&slices);
            vectors.push((column.name.clone(), BatchVectorColumn::Sliced(slices)));
        }
        properties.sort_by(|one, two| one.0.cmp(&two.0));
        vectors.sort_by(|one, two| one.0.cmp(&two.0));

        Ok(DecodedObjectBatch {
            keys: parse_keys(
                &as_string_array(column(ID_COLUMN)?)?,
                &as_string_array(column(TENANT_COLUMN)?)?,
            )?,
            created: as_timestamp_array(column(CREATION_TIME_COLUMN)?)?,
            updated: as_timestamp_array(column(UPDATE_TIME_COLUMN)?)?,
            properties,
            vectors,
            extra: as_string_array(column(UNDECLARED_VALUES_COLUMN)?)?,
            numbers,
            row_bytes: (bytes / batch.num_rows().max(1)).max(1),
        })
    }

    fn visit_row(&self, row: usize, visit: &mut dyn Visit, scratch: &mut String) -> Result<()> {
        let times = Times {
            created: self.created.value(row),
            updated: self.updated.value(row),
        };
        visit.object(&self.keys[row], times)?;
        let extra = if self.extra.is_valid(row) {
            UndeclaredValues::parse(self.extra.value(row))?
        } else {
            UndeclaredValues::default()
        };
        let mut unknown = extra.properties.iter().peekable();
        for (name, property) in &self.properties {
            while let Some((name, json)) = unknown.next_if(|(other, _)| other < name) {
                visit.property(name, json)?;
            }
            if let Some(json) = property.json(row, self.numbers, scratch)? {
                visit.property(name, json)?;
            }
        }
        unknown.try_for_each(|(name, json)| visit.property(name, json))?;
        self.visit_vectors(row, &extra, visit)?;
        visit.end()
    }

    fn visit_vectors(
        &self,
        row: usize,
        extra: &UndeclaredValues,
        visit: &mut dyn Visit,
    ) -> Result<()> {
        let mut unknown = extra.vectors.iter().peekable();
        for (name, vectors) in &self.vectors {
            while let Some((name, json)) = unknown.next_if(|(other, _)| other < name) {
                visit_vector(name.as_deref(), json, visit)?;
            }
            if let Some(vector) = vectors.vector(row)? {
                visit.vector(name.as_deref(), vector)?;
            }
        }
        unknown.try_for_each(|(name, json)| visit_vector(name.as_deref(), json, visit))
    }
}

fn as_timestamp_array(column: &ArrayRef) -> Result<TimestampMillisecondArray> {
    let times = column.as_primitive_opt::<TimestampMillisecondType>();
    let times = times.filter(|times| times.null_count() == 0).cloned();
    times.ok_or_else(|| {
        damaged_parquet_error(format_args!(
            "the times have the type {}",
            column.data_type()
        ))
    })
}

fn parse_keys(ids: &StringArray, tenants: &StringArray) -> Result<Vec<Key>> {
    let mut last = Tenant::NONE;
    let mut keys = Vec::with_capacity(ids.len());
    for (id, tenant) in ids.iter().zip(tenants) {
        let id = id.ok_or_else(|| damaged_parquet_error("an object has no id"))?;
        let id = ObjectId::parse(id).map_err(|error| error.with_kind(Kind::Difference))?;
        let tenant = tenant.unwrap_or_default();
        // Consecutive objects of a tenant share one copy of its name.
        if tenant != last.as_str() {
            last = Tenant::named(tenant);
        }
        let tenant = last.clone();
        keys.push(Key { tenant, id });
    }
    Ok(keys)
}

/// A batch of objects that a [`PartReader`] has read from a Parquet part. Cheap to clone.
#[derive(Clone, Default)]
pub struct Rows {
    runs: Vec<(Arc<DecodedObjectBatch>, Range<usize>)>,
    count: usize,
    bytes: usize,
}

impl Rows {
    fn push(&mut self, batch: Arc<DecodedObjectBatch>, range: Range<usize>) {
        self.count += range.len();
        self.bytes += range.len() * batch.row_bytes;
        self.runs.push((batch, range));
    }

    /// The number of objects.
    pub fn len(&self) -> usize {
        self.count
    }

    /// True if there are no objects.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The approximate memory in use, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The key (tenant and id) of each object, in order.
    pub fn keys(&self) -> Vec<Key> {
        let keys = self.runs.iter();
        keys.flat_map(|(batch, range)| batch.keys[range.clone()].iter().cloned())
            .collect()
    }
}

impl Walk for Rows {
    fn walk(&self, visit: &mut dyn Visit) -> Result<()> {
        let mut scratch = String::new();
        for (batch, range) in &self.runs {
            for row in range.clone() {
                let shown = batch.visit_row(row, visit, &mut scratch);
                shown.map_err(|error| error.within(format_args!("object {}", batch.keys[row])))?;
            }
        }
        Ok(())
    }
}
