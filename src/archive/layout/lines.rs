//! Units with JSON lines in compressed frames, for documents and for `jsonl` folders.

use std::io::Cursor as Bytes;
use std::sync::Arc;

use super::{Encoder, UnitPage, UnitReader};
use crate::archive::wrong_class::wrong_class_reject;
use crate::error::Result;
use crate::format::{
    self, Codec, Decoder, Framing, InMemoryLineReader, LineSplitter, LineWriter, Lines, Vectors,
};
use crate::model::{CollectionName, Key, Times};
use crate::pipe::{Budget, Buffer, Buffers, Reject, Vector, Visit};

/// Lines are compressed in pieces of this size, while they are in the CPU's cache.
const COMPRESSION_CHUNK_BYTES: usize = 256 << 10;

/// The size at which a unit is full, measured before or after compression.
#[derive(Clone, Copy)]
pub(super) enum UnitSizeLimit {
    /// A unit is full at this number of bytes of text.
    Text(usize),
    /// A unit is full at this number of compressed bytes.
    Stored(u64),
}

/// Compresses lines as they arrive, so that the text of a page is never in memory as a whole.
pub(super) struct LineEncoder {
    writer: LineWriter,
    encoder: format::Encoder,
    /// Stored bytes at the start of every unit.
    opening: Vec<u8>,
    stored: Vec<u8>,
    text_bytes: usize,
    limit: UnitSizeLimit,
}

impl LineEncoder {
    pub fn new(
        writer: LineWriter,
        codec: Codec,
        opening: Vec<u8>,
        limit: UnitSizeLimit,
    ) -> Result<Self> {
        Ok(LineEncoder {
            writer,
            encoder: format::Encoder::new(codec)?,
            stored: opening.clone(),
            opening,
            text_bytes: 0,
            limit,
        })
    }

    /// Creates the writer for the objects of a document: elements of a JSON array, with vectors as decimal numbers.
    pub fn json_array_writer(class: &str) -> LineWriter {
        LineWriter::new(class, Vectors::Decimal, Framing::Array)
    }

    /// Creates the writer for the objects of a part: one JSON object per line, with vectors in base64.
    pub fn json_lines_writer(class: &str) -> LineWriter {
        LineWriter::new(class, Vectors::Base64, Framing::Lines)
    }

    fn compress(&mut self) -> Result<()> {
        if let UnitSizeLimit::Stored(bytes) = self.limit
            && self.stored.capacity() == 0
        {
            // A growing buffer may take up to twice the memory that it needs.
            let room = usize::try_from(bytes)
                .unwrap_or(COMPRESSION_CHUNK_BYTES)
                .min(8 << 20);
            self.stored.reserve_exact(room + room / 8);
        }
        self.encoder.write(self.writer.text(), &mut self.stored)?;
        self.text_bytes += self.writer.text().len();
        self.writer.clear();
        Ok(())
    }
}

impl Visit for LineEncoder {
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
        self.writer.end()?;
        if self.writer.text().len() >= COMPRESSION_CHUNK_BYTES {
            self.compress()
        } else {
            Ok(())
        }
    }
}

impl Encoder for LineEncoder {
    fn is_full(&self) -> bool {
        match self.limit {
            UnitSizeLimit::Text(bytes) => self.text_bytes + self.writer.text().len() >= bytes,
            UnitSizeLimit::Stored(bytes) => self.stored.len() as u64 >= bytes,
        }
    }

    fn finish(&mut self) -> Result<&[u8]> {
        self.compress()?;
        self.encoder.finish(&mut self.stored)?;
        Ok(&self.stored)
    }

    fn restart(&mut self) {
        self.writer.restart();
        self.stored.clear();
        self.stored.extend_from_slice(&self.opening);
        self.text_bytes = 0;
    }
}

/// Reads lines from the stored bytes of a unit; decodes only as far as the budget allows.
pub(super) struct LineReader {
    lines: LineSplitter<Decoder<Bytes<Buffer>>>,
    buffers: Buffers,
    /// If set, objects that name another collection are returned as unreadable.
    own: Option<CollectionName>,
}

impl LineReader {
    /// Creates a reader for the lines in `stored`, beginning at the byte `start`.
    pub fn new(codec: Codec, stored: Buffer, start: usize, buffers: &Buffers) -> Result<Self> {
        let mut stored = Bytes::new(stored);
        stored.set_position(start as u64);
        Ok(LineReader {
            lines: LineSplitter::new(Decoder::new(codec, stored)?),
            buffers: buffers.clone(),
            own: None,
        })
    }

    /// Also checks the collection of each object, for lines that may have been edited.
    pub fn with_collection_check(self, own: &CollectionName) -> Self {
        let own = Some(own.clone());
        LineReader { own, ..self }
    }
}

impl UnitReader for LineReader {
    fn take(&mut self, budget: Budget) -> Result<UnitPage> {
        let mut lines = Lines::with_capacity(budget.bytes, &self.buffers);
        let mut unreadable = Vec::new();
        while has_room(&lines, &unreadable, budget) {
            let Some(line) = self.lines.next_line()? else {
                break;
            };
            push_or_reject_wrong_class(line, self.own.as_ref(), &mut lines, &mut unreadable)?;
        }
        Ok(page_from_lines(lines, unreadable))
    }

    fn skip(&mut self, count: u64) -> Result<()> {
        for _ in 0..count {
            if self.lines.next_line()?.is_none() {
                break;
            }
        }
        Ok(())
    }
}

impl UnitReader for InMemoryLineReader {
    fn take(&mut self, budget: Budget) -> Result<UnitPage> {
        let lines = self.take_while(|lines| has_room(lines, &[], budget))?;
        Ok(page_from_lines(lines, Vec::new()))
    }

    fn skip(&mut self, count: u64) -> Result<()> {
        self.take_while(|lines| (lines.len() as u64) < count)
            .map(drop)
    }
}

/// True if the budget allows another object; at least one is always allowed.
pub(super) fn has_room(lines: &Lines, unreadable: &[Reject], budget: Budget) -> bool {
    let taken = lines.len() + unreadable.len();
    taken == 0 || taken < budget.objects as usize && lines.bytes() < budget.bytes
}

/// Adds an object to `lines`, or to `unreadable` if it belongs to another collection than `own`.
pub(super) fn push_or_reject_wrong_class(
    object: &str,
    own: Option<&CollectionName>,
    lines: &mut Lines,
    unreadable: &mut Vec<Reject>,
) -> Result<()> {
    match own.map(|own| wrong_class_reject(object, own)).transpose()? {
        Some(Some(reject)) => unreadable.push(reject),
        _ => lines.push(object)?,
    }
    Ok(())
}

pub(in crate::archive) fn page_from_lines(lines: Lines, unreadable: Vec<Reject>) -> UnitPage {
    UnitPage {
        keys: lines.keys(),
        bytes: lines.bytes(),
        objects: Arc::new(lines),
        unreadable,
    }
}
