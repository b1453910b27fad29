//! Parts with JSON lines: `objects/part-….jsonl.zst`.
//!
//! A part consists of one or more compressed frames, which plain tools decompress as one file.

use super::folder::part_format::PartFormat;
use super::lines::{LineEncoder, LineReader, UnitSizeLimit};
use super::{Encoder, UnitReader};
use crate::archive::header::Header;
use crate::error::Result;
use crate::format::Codec;
use crate::pipe::{Buffer, Buffers};

/// The format of parts that hold one JSON object per line, compressed with this codec.
pub(crate) struct JsonLinesPartFormat(pub Codec);

impl PartFormat for JsonLinesPartFormat {
    fn name(&self) -> &'static str {
        "jsonl"
    }

    fn codec(&self) -> Codec {
        self.0
    }

    fn folder(&self) -> &'static str {
        "objects"
    }

    fn extension(&self) -> String {
        format!(".jsonl{}", self.0.extension())
    }

    fn encoder(&self, header: &Header, part_bytes: u64) -> Result<Box<dyn Encoder>> {
        let writer = LineEncoder::json_lines_writer(header.collection.as_str());
        let limit = UnitSizeLimit::Stored(part_bytes);
        let encoder = LineEncoder::new(writer, self.0, Vec::new(), limit)?;
        Ok(Box::new(encoder))
    }

    fn reader(&self, _: &Header, stored: Buffer, buffers: &Buffers) -> Result<Box<dyn UnitReader>> {
        Ok(Box::new(LineReader::new(self.0, stored, 0, buffers)?))
    }

    fn reader_for_edited_part(
        &self,
        header: &Header,
        stored: Buffer,
        buffers: &Buffers,
    ) -> Result<Box<dyn UnitReader>> {
        let reader = LineReader::new(self.0, stored, 0, buffers)?;
        Ok(Box::new(reader.with_collection_check(&header.collection)))
    }
}
