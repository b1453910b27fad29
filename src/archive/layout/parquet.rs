//! Parts in Parquet format: `objects.parquet/part-….parquet`.
//!
//! Other programs read the folder as one table. [`crate::format::parquet`] describes the columns.

use std::sync::Arc;

use super::folder::part_format::PartFormat;
use super::{Encoder, UnitPage, UnitReader};
use crate::archive::header::Header;
use crate::error::Result;
use crate::format::Codec;
use crate::format::parquet::{Columns, PartReader, PartWriter};
use crate::model::{Key, Times};
use crate::pipe::{Budget, Buffer, Buffers, Vector, Visit};

/// Parquet columns; text columns are compressed with this codec.
pub(crate) struct ParquetPartFormat(pub Codec);

impl PartFormat for ParquetPartFormat {
    fn name(&self) -> &'static str {
        "parquet"
    }

    fn codec(&self) -> Codec {
        self.0
    }

    fn folder(&self) -> &'static str {
        "objects.parquet"
    }

    fn extension(&self) -> String {
        ".parquet".to_owned()
    }

    fn encoder(&self, header: &Header, part_bytes: u64) -> Result<Box<dyn Encoder>> {
        let columns = Columns::of(&header.definition, self.0)?;
        Ok(Box::new(PartEncoder {
            writer: PartWriter::new(columns),
            part_bytes,
        }))
    }

    fn reader(&self, _: &Header, stored: Buffer, _: &Buffers) -> Result<Box<dyn UnitReader>> {
        Ok(Box::new(PartReader::open(stored.share())?))
    }
}

struct PartEncoder {
    writer: PartWriter,
    part_bytes: u64,
}

impl Visit for PartEncoder {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.writer.object(key, times)
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        self.writer.property(name, json)
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        self.writer.vector(name, vector)
    }

    fn end(&mut self) -> Result<()> {
        self.writer.end()
    }
}

impl Encoder for PartEncoder {
    fn is_full(&self) -> bool {
        self.writer.size() as u64 >= self.part_bytes
    }

    fn finish(&mut self) -> Result<&[u8]> {
        self.writer.finish()
    }

    fn restart(&mut self) {
        self.writer.restart();
    }
}

impl UnitReader for PartReader {
    fn take(&mut self, budget: Budget) -> Result<UnitPage> {
        let rows = PartReader::take(self, budget.objects as usize, budget.bytes)?;
        Ok(UnitPage {
            keys: rows.keys(),
            bytes: rows.bytes(),
            objects: Arc::new(rows),
            unreadable: Vec::new(),
        })
    }

    fn skip(&mut self, count: u64) -> Result<()> {
        PartReader::skip(self, count)
    }
}
