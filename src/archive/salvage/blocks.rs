//! The blocks of a document without a table of contents, found by what separates them.

use std::io::{BufReader, Read as _};

use super::remains::MAX_BLOCK_BYTES;
use crate::archive::header::{Contents, Header};
use crate::archive::layout::Location;
use crate::archive::layout::document::bytes::encode_header;
use crate::error::{IoContext as _, Result};
use crate::format::{Codec, SEPARATOR};
use crate::storage::Stream;

/// The minimum size, in bytes, of the blocks into which a salvage splits an uncompressed document. The last block may
/// be smaller.
const PLAIN_TEXT_BLOCK_BYTES: usize = 2 << 20;

pub(super) struct DocumentBlockSplitter {
    input: BufReader<Stream>,
    codec: Codec,
    separator: Vec<u8>,
    buffer: Vec<u8>,
    is_at_end: bool,
}

impl DocumentBlockSplitter {
    /// Opens a document and skips its header.
    pub fn open(at: &Location, header: &Header) -> Result<Self> {
        let codec = Codec::parse(&header.options.compression)?;
        let mut input = BufReader::with_capacity(1 << 20, Stream::new(at.storage.read(&at.key)?));
        let start = encode_header(codec, header, false).len() as u64;
        std::io::copy(&mut input.by_ref().take(start), &mut std::io::sink())
            .doing(read_failure_message)?;
        Ok(DocumentBlockSplitter {
            input,
            codec,
            separator: codec.stored(SEPARATOR),
            buffer: Vec::new(),
            is_at_end: header.contents == Contents::SchemaOnly,
        })
    }

    /// The stored bytes of the next block; `None` at the end. The table of contents may follow the last one.
    pub fn next(&mut self) -> Result<Option<Vec<u8>>> {
        let mut searched = 0;
        loop {
            if let Some(end) = self.end_of_block(searched) {
                let rest = self.buffer.split_off(end);
                return Ok(Some(std::mem::replace(&mut self.buffer, rest)));
            }
            if self.is_at_end || self.buffer.len() > MAX_BLOCK_BYTES {
                let rest = std::mem::take(&mut self.buffer);
                return Ok((!rest.is_empty()).then_some(rest));
            }
            searched = self.buffer.len().saturating_sub(self.separator.len());
            let read = self
                .input
                .by_ref()
                .take(1 << 20)
                .read_to_end(&mut self.buffer);
            self.is_at_end = read.doing(read_failure_message)? == 0;
        }
    }

    /// The end of the first block in the buffer, if the buffer holds all of it.
    fn end_of_block(&self, searched: usize) -> Option<usize> {
        let length = self.separator.len();
        match self.codec {
            // Every object of a plain document is a line.
            Codec::None if self.buffer.len() < PLAIN_TEXT_BLOCK_BYTES => None,
            Codec::None => memchr::memrchr(b'\n', &self.buffer).map(|at| at + 1),
            _ => memchr::memmem::find(&self.buffer[searched..], &self.separator)
                .map(|at| searched + at + length),
        }
    }
}

fn read_failure_message() -> String {
    "cannot read the archive".to_owned()
}
