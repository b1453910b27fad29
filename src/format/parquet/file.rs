//! Assembles a Parquet file from row groups. Vectors are encoded by [`VectorChunk`], everything else by the library.

use std::sync::Arc;

use arrow_array::RecordBatch;
use arrow_array::cast::AsArray;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_writer::{ArrowColumnWriter, ArrowRowGroupWriterFactory, compute_leaves};
use parquet::errors::Result;
use parquet::file::metadata::KeyValue;
use parquet::file::writer::SerializedFileWriter;

use super::columns::{Columns, vectors};
use super::vector_pages::VectorChunk;

/// The number of encoded bytes at which a row group is closed.
const ROW_GROUP: usize = 2 << 20;

/// A Parquet file in memory that is being written.
pub(super) struct FileWriter {
    columns: Arc<Columns>,
    file: SerializedFileWriter<Vec<u8>>,
    factory: ArrowRowGroupWriterFactory,
    /// One chunk for each column, since each has a single leaf. Empty between two row groups.
    group: Vec<Chunk>,
}

/// One column of the open row group.
enum Chunk {
    Vectors(VectorChunk),
    Other(Box<ArrowColumnWriter>),
}

impl FileWriter {
    /// Writes to the empty buffer `room`.
    pub(super) fn new(columns: Arc<Columns>, room: Vec<u8>) -> Result<Self> {
        let (schema, settings) = (columns.schema.clone(), columns.settings.clone());
        let (file, factory) =
            ArrowWriter::try_new(room, schema, Some(settings))?.into_serialized_writer()?;
        Ok(FileWriter {
            columns,
            file,
            factory,
            group: Vec::new(),
        })
    }

    /// The approximate size of the file in bytes, without its footer.
    pub(super) fn size(&self) -> usize {
        self.file.bytes_written() + self.group_size()
    }

    /// Adds rows.
    pub(super) fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        if self.group.is_empty() {
            self.open_group(batch)?;
        }
        let columns = self.columns.schema.fields().iter().zip(batch.columns());
        for (chunk, (field, values)) in self.group.iter_mut().zip(columns) {
            match chunk {
                Chunk::Vectors(chunk) => chunk.add_page(values.as_list())?,
                Chunk::Other(chunk) => {
                    for leaf in compute_leaves(field, values)? {
                        chunk.write(&leaf)?;
                    }
                }
            }
        }
        if self.group_size() >= ROW_GROUP {
            self.close_group()?;
        }
        Ok(())
    }

    /// Writes the footer with this entry, and returns the bytes of the file.
    pub(super) fn finish(mut self, note: KeyValue) -> Result<Vec<u8>> {
        if !self.group.is_empty() {
            self.close_group()?;
        }
        self.file.append_key_value_metadata(note);
        self.file.into_inner()
    }

    fn group_size(&self) -> usize {
        let sizes = self.group.iter().map(|chunk| match chunk {
            Chunk::Vectors(chunk) => chunk.size(),
            Chunk::Other(chunk) => chunk.get_estimated_total_bytes(),
        });
        sizes.sum()
    }

    /// The `first` rows show what share of the row group each column will take.
    fn open_group(&mut self, first: &RecordBatch) -> Result<()> {
        let writers = self
            .factory
            .create_column_writers(self.file.flushed_row_groups().len())?;
        let leaves = self.file.schema_descr().columns().iter().zip(writers);
        let (single, total) = (vectors(false), first.get_array_memory_size());
        for ((leaf, writer), values) in leaves.zip(first.columns()) {
            self.group.push(if *values.data_type() == single {
                let expected = ROW_GROUP * values.get_array_memory_size() / total;
                Chunk::Vectors(VectorChunk::new(
                    leaf.clone(),
                    self.columns.buffers.take(expected),
                ))
            } else {
                Chunk::Other(Box::new(writer))
            });
        }
        Ok(())
    }

    fn close_group(&mut self) -> Result<()> {
        let mut group = self.file.next_row_group()?;
        for chunk in self.group.drain(..) {
            match chunk {
                Chunk::Vectors(chunk) => chunk.append_to(&mut group)?,
                Chunk::Other(chunk) => chunk.close()?.append_to_row_group(&mut group)?,
            }
        }
        group.close().map(drop)
    }
}
