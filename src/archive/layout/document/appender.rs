//! Appends frames to a document.
//!
//! A lock covers both the choice of the offset and the write, and the end moves only after the write has succeeded. So
//! a failed write frees its offset: the next frame of any lane overwrites what is left of it, and there is never a gap.
//! Anything that a failed last write left after the end is removed when the document is reopened or sealed. Waiting for
//! the lock means waiting for the disk, which all lanes do anyway.
//!
//! Receipts are created in the order of the file, but two lanes may pass them on in another order. The committer must
//! hold a receipt back until the one before it is committed.

use std::ops::Range;

use crate::archive::header::Header;
use crate::archive::layout::lines::{LineEncoder, UnitSizeLimit};
use crate::archive::layout::{Encoder, Location, UnitPlacement, UnitWriter};
use crate::error::Result;
use crate::format::{Codec, SEPARATOR};
use crate::job::{LaneId, Place};
use crate::storage::AppendFile;
use crate::sync::Mutex;

/// The maximum size of a frame's entry in the table of contents, in bytes.
const MAX_FRAME_ENTRY_BYTES: u64 = 512;

/// A frame takes pages until it has this much text: small pages share a frame, a page of the usual size has its own.
const TARGET_FRAME_TEXT_BYTES: usize = 2 << 20;

pub(super) struct FrameAppender {
    at: Location,
    file: Box<dyn AppendFile>,
    class: String,
    codec: Codec,
    start: u64,
    state: Mutex<AppendPosition>,
}

struct AppendPosition {
    end: u64,
    frames: u64,
}

impl FrameAppender {
    /// Creates an appender for the document `file`, which already holds `frames` frames in the byte range `written`.
    pub fn new(
        at: &Location,
        file: Box<dyn AppendFile>,
        header: &Header,
        codec: Codec,
        written: Range<u64>,
        frames: u64,
    ) -> Self {
        FrameAppender {
            at: at.clone(),
            file,
            class: header.collection.to_string(),
            codec,
            start: written.start,
            state: Mutex::new(AppendPosition {
                end: written.end,
                frames,
            }),
        }
    }
}

/// Creates an encoder for the frames of a document. Each frame begins with the separator between frames.
pub(super) fn frame_encoder(class: &str, codec: Codec) -> Result<Box<dyn Encoder>> {
    Ok(Box::new(LineEncoder::new(
        LineEncoder::json_array_writer(class),
        codec,
        codec.stored(SEPARATOR),
        UnitSizeLimit::Text(TARGET_FRAME_TEXT_BYTES),
    )?))
}

impl UnitWriter for FrameAppender {
    fn encoder(&self, _: u64) -> Result<Box<dyn Encoder>> {
        frame_encoder(&self.class, self.codec)
    }

    /// Appends a frame to the document. The first frame has no separator in front.
    fn place(&self, _: LaneId, _: u64, mut stored: &[u8]) -> Result<UnitPlacement> {
        let mut hash = blake3::hash(stored);
        let mut state = self.state.lock();
        if state.end == self.start && !stored.is_empty() {
            stored = &stored[self.codec.stored_length(SEPARATOR.len())..];
            hash = blake3::hash(stored);
        }
        let contents = (state.frames + 1).saturating_mul(MAX_FRAME_ENTRY_BYTES);
        let length = stored.len() as u64;
        self.at.check_space(length + contents)?;
        if !stored.is_empty() {
            self.file.write_at(stored, state.end).inspect_err(|_| {
                // On a full disk, half a frame would waste space. The error of the write is the one to report.
                let _ = self.file.truncate(state.end);
            })?;
        }
        let place = Place {
            offset: state.end,
            length,
        };
        state.end += length;
        state.frames += u64::from(length > 0);
        Ok(UnitPlacement {
            place: Some(place),
            length,
            hash: *hash.as_bytes(),
        })
    }

    fn next_offset(&self) -> Option<u64> {
        Some(self.state.lock().end)
    }

    fn sync(&self) -> Result<()> {
        self.file.sync()
    }
}
