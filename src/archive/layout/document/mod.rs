//! The document layout: one JSON document that grows frame by frame.

mod appender;
pub(in crate::archive) mod bytes;
mod contiguity;
pub(in crate::archive) mod stream;

use std::sync::Arc;

use appender::FrameAppender;
use bytes::{encode_header, encode_trailer_and_seal, read_document_header, read_trailer_and_seal};
use contiguity::ContiguousReceipts;

use super::lines::LineReader;
use super::sealed_units::{ChecksummedUnits, OpenUnitReader};
use super::{ArchiveContents, Layout, Location, SealInputs, Sealed, UnitWriter};
use crate::archive::header::Header;
use crate::archive::trailer::{
    Trailer, broken_seal_error, check_counts, fill_header_from_trailer, hex,
};
use crate::error::{Error, Kind, Restart, Result};
use crate::format::{Codec, InMemoryLineReader, SEPARATOR, damaged};
use crate::job::Receipt;
use crate::storage::AppendFile;

/// The layout of an archive that is a single JSON document, whose frames are compressed with this codec.
pub(crate) struct DocumentLayout(pub Codec);

impl DocumentLayout {
    fn head_length(&self, header: &Header) -> u64 {
        encode_header(self.0, header, false).len() as u64
    }
}

impl Layout for DocumentLayout {
    fn name(&self) -> &'static str {
        "json"
    }

    fn codec(&self) -> Codec {
        self.0
    }

    fn extension(&self) -> String {
        format!(".json{}", self.0.extension())
    }

    fn begin(&self, at: &Location, header: &Header) -> Result<Box<dyn UnitWriter>> {
        let head = encode_header(self.0, header, false);
        at.storage.put(&at.key, &head)?;
        let end = head.len() as u64;
        let file = at.storage.append_file(&at.key)?;
        Ok(Box::new(FrameAppender::new(
            at,
            file,
            header,
            self.0,
            end..end,
            0,
        )))
    }

    fn is_begun(&self, _: &Location) -> Result<bool> {
        // The header is written in one step.
        Ok(true)
    }

    fn reopen(
        &self,
        at: &Location,
        header: &Header,
        receipts: &[&Receipt],
    ) -> Result<Box<dyn UnitWriter>> {
        let start = self.head_length(header);
        let contiguous = ContiguousReceipts::of(receipts, start)?;
        let file = at.storage.append_file(&at.key)?;
        check_length(at, &*file, contiguous.end)?;
        file.truncate(contiguous.end)?;
        // After a crash while sealing, the header may already be overwritten, or damaged.
        file.write_at(&encode_header(self.0, header, false), 0)?;
        let frames = contiguous.receipts.len() as u64;
        let written = start..contiguous.end;
        Ok(Box::new(FrameAppender::new(
            at, file, header, self.0, written, frames,
        )))
    }

    fn seal(&self, at: &Location, header: &Header, end: &SealInputs<'_>) -> Result<Sealed> {
        let contiguous = ContiguousReceipts::of(end.receipts, self.head_length(header))?;
        let trailer = Trailer::new(
            end.receipts,
            contiguous.frames(),
            end.ending,
            end.has_digest,
        );
        let head = encode_header(self.0, header, true);
        let (tail, seal) = encode_trailer_and_seal(self.0, &head, &trailer, contiguous.end)?;
        let file = at.storage.append_file(&at.key)?;
        check_length(at, &*file, contiguous.end)?;
        file.truncate(contiguous.end)?;
        file.write_at(&tail, contiguous.end)?;
        // Last, and in one write: if the header says `sealed`, everything after it is complete.
        file.write_at(&head, 0)?;
        file.sync()?;
        Ok(Sealed {
            seal: hex(&seal),
            object_count: trailer.object_count,
            bytes: contiguous.end + tail.len() as u64,
        })
    }

    fn open(&self, at: &Location) -> Result<ArchiveContents> {
        open_if_ours(at)?.ok_or_else(broken_seal_error)
    }
}

/// Opens a document that starts like one of ours; otherwise `None`.
pub(in crate::archive) fn open_if_ours(at: &Location) -> Result<Option<ArchiveContents>> {
    let Some(mut opening) = read_document_header(&*at.storage, &at.key)? else {
        return Ok(None);
    };
    let handle = at.storage.read(&at.key)?;
    let closing = read_trailer_and_seal(&*handle, &opening)?;
    if opening.header.is_streamed {
        fill_header_from_trailer(&mut opening.header, &closing.trailer);
        opening.is_sealed = true;
    }
    check_counts(&opening.header, opening.is_sealed, &closing.trailer)?;
    let trailer = Arc::new(closing.trailer);
    let codec = opening.codec;
    let separator = codec.stored(SEPARATOR);
    let decode: OpenUnitReader = Box::new(move |index, mut stored, buffers| {
        let start = if index == 0 { 0 } else { separator.len() };
        if index > 0 && !stored.starts_with(&separator) {
            return Err(damaged("the separator before it is missing"));
        }
        if codec == Codec::None {
            let text = std::mem::take(&mut *stored);
            Ok(Box::new(InMemoryLineReader::new(text, start, buffers)?))
        } else {
            Ok(Box::new(LineReader::new(codec, stored, start, buffers)?))
        }
    });
    Ok(Some(ArchiveContents {
        units: Box::new(ChecksummedUnits::new(at, &trailer, decode)),
        header: opening.header,
        object_count: trailer.object_count,
        hash: hex(&closing.seal),
        bytes: handle.length()?,
        doubt: trailer.incompleteness_reason(),
        foreign: None,
        trailer: Some(trailer),
    }))
}

fn check_length(at: &Location, file: &dyn AppendFile, end: u64) -> Result<()> {
    if file.length()? < end {
        Err(Error::new(
            Kind::Mismatch,
            format!(
                "the unfinished archive `{}` is too short",
                at.path().display()
            ),
        )
        .with_restart_hint(Restart::start_over().preceded_by("restore the original file, or ")))
    } else {
        Ok(())
    }
}
