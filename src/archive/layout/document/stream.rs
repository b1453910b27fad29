//! A document that is written strictly from start to end, for a pipe: version 1.1.
//!
//! The header is never overwritten, so the number of objects stands only in the trailer. A document that was cut short has
//! no seal and is not valid JSON. This module does no I/O: the caller takes the bytes and passes them on.

use std::sync::Arc;

use super::appender::frame_encoder;
use super::bytes::{encode_header, encode_trailer_and_seal};
use super::contiguity::ContiguousReceipts;
use crate::archive::header::{Header, format_time};
use crate::archive::layout::{Encoder, UnitPlacement, UnitWriter};
use crate::archive::trailer::{Ending, Trailer, hex};
use crate::error::{Error, Kind, Result};
use crate::format::{Codec, SEPARATOR};
use crate::job::{LaneId, Place, Receipt};
use crate::sync::Mutex;

/// A document on its way to a pipe.
pub struct StreamedDocument {
    pub(in crate::archive) header: Header,
    codec: Codec,
    head: Vec<u8>,
    state: Mutex<StreamBuffer>,
}

struct StreamBuffer {
    /// The length of the document so far.
    end: u64,
    /// The last bytes of the document, which the caller has not taken yet.
    pending: Vec<u8>,
}

impl StreamedDocument {
    /// Starts a document with its header.
    pub fn new(header: &Header, codec: Codec) -> Self {
        let mut header = header.for_new_archive("json", codec);
        header.is_streamed = true;
        let head = encode_header(codec, &header, false);
        let state = Mutex::new(StreamBuffer {
            end: head.len() as u64,
            pending: head.clone(),
        });
        StreamedDocument {
            header,
            codec,
            head,
            state,
        }
    }

    /// The bytes that were added since the last call. Call it after each batch: they are held in memory.
    pub fn take(&self) -> Vec<u8> {
        std::mem::take(&mut self.state.lock().pending)
    }

    /// Adds the end of the document. Returns the table of contents and the hexadecimal seal. Fails unless `receipts` are
    /// those of all frames.
    pub fn seal(&self, receipts: &[&Receipt], ending: &Ending) -> Result<(Trailer, String)> {
        let contiguous = ContiguousReceipts::of(receipts, self.head.len() as u64)?;
        let mut state = self.state.lock();
        if contiguous.end != state.end {
            return Err(Error::new(
                Kind::Failed,
                "the output has data that the job did not record",
            ));
        }
        let mut trailer = Trailer::new(receipts, contiguous.frames(), ending, true);
        trailer.finished = Some(format_time(&ending.finished));
        let (tail, seal) = encode_trailer_and_seal(self.codec, &self.head, &trailer, state.end)?;
        state.append(&tail);
        Ok((trailer, hex(&seal)))
    }
}

impl StreamBuffer {
    fn append(&mut self, bytes: &[u8]) -> Place {
        let place = Place {
            offset: self.end,
            length: bytes.len() as u64,
        };
        self.pending.extend_from_slice(bytes);
        self.end += place.length;
        place
    }
}

impl UnitWriter for Arc<StreamedDocument> {
    fn encoder(&self, _: u64) -> Result<Box<dyn Encoder>> {
        frame_encoder(self.header.collection.as_str(), self.codec)
    }

    /// Appends a frame to the pending bytes. The first frame has no separator in front.
    fn place(&self, _: LaneId, _: u64, mut stored: &[u8]) -> Result<UnitPlacement> {
        let mut state = self.state.lock();
        if state.end == self.head.len() as u64 && !stored.is_empty() {
            stored = &stored[self.codec.stored_length(SEPARATOR.len())..];
        }
        let place = state.append(stored);
        Ok(UnitPlacement {
            place: Some(place),
            length: place.length,
            hash: *blake3::hash(stored).as_bytes(),
        })
    }

    fn next_offset(&self) -> Option<u64> {
        Some(self.state.lock().end)
    }

    /// Does nothing: only the reader of a pipe can make the document durable.
    fn sync(&self) -> Result<()> {
        Ok(())
    }
}
