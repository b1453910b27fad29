//! Assembles a Parquet file from row groups. Vectors are encoded by [`VectorPageBuilder`], everything else by the library.

use std::sync::Arc;

use arrow_array::ArrayRef;
use arrow_schema::Field;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_writer::{ArrowColumnWriter, ArrowRowGroupWriterFactory, compute_leaves};
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::KeyValue;
use parquet::file::writer::SerializedFileWriter;

use super::columns::{Columns, vector_data_type};
use super::vector_pages::VectorPageBuilder;

/// A Parquet file in memory that is being written.
pub(super) struct FileWriter {
    columns: Arc<Columns>,
    file: SerializedFileWriter<Vec<u8>>,
    factory: ArrowRowGroupWriterFactory,
    /// One writer for each column, since each has a single leaf. Empty between two row groups.
    group: Vec<ArrowColumnWriter>,
    group_size: usize,
}

impl FileWriter {
    /// Starts a Parquet file with these columns in the empty buffer `room`.
    pub(super) fn new(columns: Arc<Columns>, room: Vec<u8>) -> Result<Self> {
        let schema = columns.schema.clone();
        let settings = columns.settings.clone();
        let (file, factory) =
            ArrowWriter::try_new(room, schema, Some(settings))?.into_serialized_writer()?;
        Ok(FileWriter {
            columns,
            file,
            factory,
            group: Vec::new(),
            group_size: 0,
        })
    }

    /// The size of the closed row groups, in bytes.
    pub(super) fn closed_row_groups_bytes(&self) -> usize {
        self.file.bytes_written()
    }

    /// The approximate size of the open row group without its vectors, in bytes.
    pub(super) fn open_row_group_bytes(&self) -> usize {
        self.group_size
    }

    /// Adds rows to the open row group. `arrays` are the columns in the order of the schema, except those of type
    /// `list<float32>`.
    pub(super) fn write(&mut self, arrays: &[ArrayRef]) -> Result<()> {
        if self.group.is_empty() {
            let number = self.file.flushed_row_groups().len();
            self.group = self.factory.create_column_writers(number)?;
        }
        let columns = self.columns.schema.fields().iter().zip(&mut self.group);
        let columns = columns.filter(|(field, _)| !is_f32_list_column(field));
        self.group_size = 0;
        for ((field, writer), values) in columns.zip(arrays) {
            for leaf in compute_leaves(field, values)? {
                writer.write(&leaf)?;
            }
            self.group_size += writer.get_estimated_total_bytes();
        }
        Ok(())
    }

    /// Completes the open row group, which has this number of rows. `vectors` are its columns of type
    /// `list<float32>`, in the order of the schema.
    pub(super) fn close_row_group<'a>(
        &mut self,
        rows: usize,
        mut vectors: impl Iterator<Item = &'a mut VectorPageBuilder>,
    ) -> Result<()> {
        let leaves = self.file.schema_descr().columns().to_vec();
        let fields = self.columns.schema.fields().iter().zip(leaves);
        let mut group = self.file.next_row_group()?;
        for ((field, leaf), writer) in fields.zip(self.group.drain(..)) {
            if is_f32_list_column(field) {
                let missing = || ParquetError::General(format!("no column `{}`", field.name()));
                let chunk = vectors.next().ok_or_else(missing)?;
                chunk.flush_into_row_group(&mut group, leaf, rows)?;
            } else {
                writer.close()?.append_to_row_group(&mut group)?;
            }
        }
        self.group_size = 0;
        group.close().map(drop)
    }

    /// Writes the footer, with `note` in its key-value metadata, and returns the bytes of the file. No row group may be
    /// open.
    pub(super) fn finish(mut self, note: KeyValue) -> Result<Vec<u8>> {
        self.file.append_key_value_metadata(note);
        self.file.into_inner()
    }
}

fn is_f32_list_column(field: &Field) -> bool {
    *field.data_type() == vector_data_type(false)
}
