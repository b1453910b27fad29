//! Compression in consecutive frames. Every prefix up to a checkpoint can be read with the standard tools.
//!
//! An [`Encoder`] produces frames (gzip members, zstd frames or lz4 frames) and returns their bytes as soon as they
//! are ready. [`Codec::stored`] wraps text without compressing it, so the length of the result depends only on the
//! length of the text. A header can therefore be replaced in place, and a seal can be found from the end of the file.

use std::io::{self, Write};
use std::mem;

use crate::error::{Error, Kind, Result};

/// The comma between two frames of a JSON document. It separates the last object of one frame from the first of the
/// next.
pub const SEPARATOR: &[u8] = b",";

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
const LZ4_MAGIC: [u8; 4] = [0x04, 0x22, 0x4d, 0x18];

/// The compression of an archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Codec {
    /// Uncompressed.
    None,
    /// gzip members.
    Gzip,
    /// zstd frames with checksum, level 1.
    Zstd,
    /// lz4 frames with checksum.
    Lz4,
}

impl Codec {
    /// Every codec.
    pub const ALL: [Codec; 4] = [Codec::None, Codec::Gzip, Codec::Zstd, Codec::Lz4];

    /// The name used on the command line and in the header: `none`, `gzip`, `zstd` or `lz4`.
    pub fn name(self) -> &'static str {
        match self {
            Codec::None => "none",
            Codec::Gzip => "gzip",
            Codec::Zstd => "zstd",
            Codec::Lz4 => "lz4",
        }
    }

    /// The codec with this name.
    pub fn parse(name: &str) -> Result<Self> {
        let known = Codec::ALL.into_iter().find(|codec| codec.name() == name);
        known.ok_or_else(|| {
            Error::new(Kind::Usage, format!("unknown compression `{name}`"))
                .with_hint("use gzip, zstd, lz4 or none")
        })
    }

    /// The file extension, including the dot; empty for [`Codec::None`].
    pub fn extension(self) -> &'static str {
        match self {
            Codec::None => "",
            Codec::Gzip => ".gz",
            Codec::Zstd => ".zst",
            Codec::Lz4 => ".lz4",
        }
    }

    /// Recognises a codec by the first bytes of a file. Anything unknown is [`Codec::None`].
    pub fn recognise(start: &[u8]) -> Self {
        if start.starts_with(&GZIP_MAGIC) {
            Codec::Gzip
        } else if start.starts_with(&ZSTD_MAGIC) {
            Codec::Zstd
        } else if start.starts_with(&LZ4_MAGIC) {
            Codec::Lz4
        } else {
            Codec::None
        }
    }

    /// Wraps `text` in one frame of this codec's format, without compressing it.
    pub fn stored(self, text: &[u8]) -> Vec<u8> {
        match self {
            Codec::None => text.to_vec(),
            Codec::Gzip => uncompressed_gzip_frame(text),
            Codec::Zstd => uncompressed_zstd_frame(text),
            Codec::Lz4 => uncompressed_lz4_frame(text),
        }
    }

    /// The length of [`Codec::stored`] for a text of `length` bytes.
    pub fn stored_length(self, length: usize) -> usize {
        match self {
            Codec::None => length,
            Codec::Gzip => length + 18 + 5 * length.div_ceil(MAX_GZIP_BLOCK_BYTES).max(1),
            Codec::Zstd => length + 6 + 3 * length.div_ceil(MAX_ZSTD_BLOCK_BYTES).max(1),
            Codec::Lz4 => length + 11 + 4 * length.div_ceil(MAX_LZ4_BLOCK_BYTES),
        }
    }

    /// Compresses `text` into one frame of this codec's format.
    pub fn compress(self, text: &[u8]) -> Result<Vec<u8>> {
        let mut encoder = Encoder::new(self)?;
        let mut out = Vec::new();
        encoder.write(text, &mut out)?;
        encoder.finish(&mut out)?;
        Ok(out)
    }
}

// The maximum size of an uncompressed block in each format.
const MAX_GZIP_BLOCK_BYTES: usize = 0xffff;
const MAX_ZSTD_BLOCK_BYTES: usize = 128 << 10;
const MAX_LZ4_BLOCK_BYTES: usize = 4 << 20;

fn blocks_with_last_flag(text: &[u8], size: usize) -> impl Iterator<Item = (bool, &[u8])> {
    // An empty text still has one block.
    let count = text.len().div_ceil(size).max(1);
    (0..count).map(move |index| {
        let end = text.len().min((index + 1) * size);
        (index + 1 == count, &text[index * size..end])
    })
}

/// Wraps `text` in a gzip member (RFC 1952) of uncompressed blocks (RFC 1951).
fn uncompressed_gzip_frame(text: &[u8]) -> Vec<u8> {
    let mut out = vec![0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 255];
    for (is_last, block) in blocks_with_last_flag(text, MAX_GZIP_BLOCK_BYTES) {
        let length = block.len() as u16;
        out.push(u8::from(is_last));
        out.extend_from_slice(&length.to_le_bytes());
        out.extend_from_slice(&(!length).to_le_bytes());
        out.extend_from_slice(block);
    }
    out.extend_from_slice(&crc32fast::hash(text).to_le_bytes());
    out.extend_from_slice(&(text.len() as u32).to_le_bytes());
    out
}

/// Wraps `text` in a zstd frame (RFC 8878) of raw blocks, with a window of 128 KB and no content size or checksum.
fn uncompressed_zstd_frame(text: &[u8]) -> Vec<u8> {
    let mut out = ZSTD_MAGIC.to_vec();
    out.extend_from_slice(&[0x00, 0x38]);
    for (is_last, block) in blocks_with_last_flag(text, MAX_ZSTD_BLOCK_BYTES) {
        let header = (block.len() as u32) << 3 | u32::from(is_last);
        out.extend_from_slice(&header.to_le_bytes()[..3]);
        out.extend_from_slice(block);
    }
    out
}

/// Wraps `text` in an uncompressed frame. LZ4 frame format 1.6: independent blocks of 4 MB, no checksums. 0x73 is the
/// checksum of this descriptor.
fn uncompressed_lz4_frame(text: &[u8]) -> Vec<u8> {
    let mut out = LZ4_MAGIC.to_vec();
    out.extend_from_slice(&[0x60, 0x70, 0x73]);
    for block in text.chunks(MAX_LZ4_BLOCK_BYTES) {
        out.extend_from_slice(&(block.len() as u32 | 1 << 31).to_le_bytes());
        out.extend_from_slice(block);
    }
    out.extend_from_slice(&[0; 4]);
    out
}

/// Compresses text piece by piece into a buffer of the caller. zstd writes one frame for each piece; the others write
/// one frame until [`Encoder::finish`]. The encoder can then be used again and keeps its memory.
pub struct Encoder {
    inner: EncoderState,
    has_begun: bool,
}

enum EncoderState {
    None,
    Gzip(Option<Box<flate2::write::GzEncoder<Vec<u8>>>>),
    /// A zstd context that compresses each piece in one call. Compressing a whole frame takes a fifth less time than
    /// streaming.
    Zstd(Box<zstd::bulk::Compressor<'static>>),
    Lz4(Option<Box<lz4_flex::frame::FrameEncoder<Vec<u8>>>>),
}

impl Encoder {
    /// An encoder for this codec.
    pub fn new(codec: Codec) -> Result<Self> {
        Ok(Encoder {
            inner: match codec {
                Codec::None => EncoderState::None,
                Codec::Gzip => EncoderState::Gzip(None),
                Codec::Zstd => {
                    EncoderState::Zstd(Box::new(zstd_context().map_err(compression_error)?))
                }
                Codec::Lz4 => EncoderState::Lz4(None),
            },
            has_begun: false,
        })
    }

    /// Compresses a piece of text and appends the finished bytes to `out`. Larger pieces compress better.
    pub fn write(&mut self, text: &[u8], out: &mut Vec<u8>) -> Result<()> {
        if text.is_empty() {
            return Ok(());
        }
        self.compress_piece(text, out).map_err(compression_error)
    }

    fn compress_piece(&mut self, text: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        self.has_begun = true;
        match &mut self.inner {
            EncoderState::None => out.extend_from_slice(text),
            EncoderState::Zstd(context) => append_zstd_frame(context, text, out)?,
            // These encoders own their output, so `out` is swapped in during the call to avoid a copy.
            EncoderState::Gzip(encoder) => {
                let encoder = encoder.get_or_insert_with(gzip_encoder);
                mem::swap(encoder.get_mut(), out);
                let written = encoder.write_all(text);
                mem::swap(encoder.get_mut(), out);
                written?;
            }
            EncoderState::Lz4(encoder) => {
                let encoder = encoder.get_or_insert_with(lz4_encoder);
                mem::swap(encoder.get_mut(), out);
                let written = encoder.write_all(text);
                mem::swap(encoder.get_mut(), out);
                written?;
            }
        }
        Ok(())
    }

    /// Completes the current frame and appends the rest of it to `out`. Without any text it appends an empty frame.
    pub fn finish(&mut self, out: &mut Vec<u8>) -> Result<()> {
        self.finish_frame(out).map_err(compression_error)
    }

    fn finish_frame(&mut self, out: &mut Vec<u8>) -> io::Result<()> {
        if !mem::take(&mut self.has_begun) {
            // Without a write, lz4 would not start a frame.
            self.compress_piece(b"", out)?;
            self.has_begun = false;
        }
        match &mut self.inner {
            EncoderState::None | EncoderState::Zstd(_) => {}
            EncoderState::Gzip(encoder) => {
                if let Some(mut encoder) = encoder.take() {
                    mem::swap(encoder.get_mut(), out);
                    *out = encoder.finish()?;
                }
            }
            EncoderState::Lz4(encoder) => {
                if let Some(mut encoder) = encoder.take() {
                    mem::swap(encoder.get_mut(), out);
                    *out = encoder.finish()?;
                }
            }
        }
        Ok(())
    }
}

fn gzip_encoder() -> Box<flate2::write::GzEncoder<Vec<u8>>> {
    let level = flate2::Compression::new(2);
    Box::new(flate2::write::GzEncoder::new(Vec::new(), level))
}

fn lz4_encoder() -> Box<lz4_flex::frame::FrameEncoder<Vec<u8>>> {
    let info = lz4_flex::frame::FrameInfo::new()
        .block_size(lz4_flex::frame::BlockSize::Max256KB)
        .content_checksum(true);
    Box::new(lz4_flex::frame::FrameEncoder::with_frame_info(
        info,
        Vec::new(),
    ))
}

/// Creates a zstd compressor that writes checksums. Level 1 is smaller and faster than level 3 for vectors written as
/// text.
fn zstd_context() -> io::Result<zstd::bulk::Compressor<'static>> {
    let mut context = zstd::bulk::Compressor::new(1)?;
    context.include_checksum(true)?;
    Ok(context)
}

/// Compresses `text` as one zstd frame and appends the frame to `out`.
fn append_zstd_frame(
    context: &mut zstd::bulk::Compressor<'static>,
    text: &[u8],
    out: &mut Vec<u8>,
) -> io::Result<()> {
    out.reserve(zstd::zstd_safe::compress_bound(text.len()));
    let end = out.len() as u64;
    let mut behind = io::Cursor::new(mem::take(out));
    behind.set_position(end);
    let compressed = context.compress_to_buffer(text, &mut behind);
    *out = behind.into_inner();
    if compressed.is_err() {
        out.truncate(end as usize);
    }
    compressed.map(|_| ())
}

fn compression_error(cause: io::Error) -> Error {
    Error::new(Kind::Failed, "cannot compress").with_cause(cause)
}
