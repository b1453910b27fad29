//! Decompresses frames as a stream, in constant memory.
//!
//! A [`Decoder`] reads all frames of its input. Input that ends within a frame is an error, never the end of the
//! text. lz4_flex reports an end both after a complete frame and at a truncation. So its frames are read one by one,
//! and a wrapper records whether the input ended.

use std::io::{self, BufRead, ErrorKind, Read};

use super::codec::Codec;
use super::damaged;
use crate::error::{Error, Result};

/// A reader that returns the text of compressed frames.
pub enum Decoder<R: BufRead> {
    /// Uncompressed text.
    None(R),
    /// gzip members.
    Gzip(Box<flate2::bufread::MultiGzDecoder<R>>),
    /// zstd frames.
    Zstd(Box<zstd::stream::read::Decoder<'static, R>>),
    /// lz4 frames.
    Lz4(Box<Lz4Frames<R>>),
}

impl<R: BufRead> Decoder<R> {
    /// Creates a reader that decompresses all frames of `input` with `codec`.
    pub fn new(codec: Codec, input: R) -> Result<Self> {
        Ok(match codec {
            Codec::None => Decoder::None(input),
            Codec::Gzip => Decoder::Gzip(Box::new(flate2::bufread::MultiGzDecoder::new(input))),
            Codec::Zstd => Decoder::Zstd(Box::new(
                zstd::stream::read::Decoder::with_buffer(input)
                    .map_err(|cause| decoding_error(cause, codec))?,
            )),
            Codec::Lz4 => Decoder::Lz4(Box::new(Lz4Frames::new(input))),
        })
    }
}

impl<R: BufRead> Read for Decoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Decoder::None(input) => input.read(buffer),
            Decoder::Gzip(decoder) => decoder.read(buffer),
            Decoder::Zstd(decoder) => decoder.read(buffer),
            Decoder::Lz4(decoder) => decoder.read(buffer),
        }
    }
}

/// Decodes `stored`, which must be exactly one frame with at most `limit` bytes of text.
pub fn decode_exact(codec: Codec, stored: &[u8], limit: usize) -> Result<Vec<u8>> {
    let mut rest = stored;
    let mut text = Vec::new();
    let outcome = read_frame(codec, &mut rest, |frame| {
        frame.take(limit as u64 + 1).read_to_end(&mut text)
    });
    outcome.map_err(|cause| decoding_error(cause, codec))?;
    if text.len() > limit {
        return Err(damaged(format!("a frame holds more than {limit} bytes")));
    }
    if !rest.is_empty() {
        return Err(damaged(format!(
            "data follow the end of a frame: {} bytes",
            rest.len()
        )));
    }
    Ok(text)
}

/// Decodes the frame at the start of `stored` as far as possible. Returns at most `limit` bytes of its text, and the
/// frame's length in `stored` if it is undamaged and within the limit.
pub fn decode_damaged(codec: Codec, stored: &[u8], limit: usize) -> (Vec<u8>, Option<usize>) {
    /// The bytes decoded per call. Small, because a decoder discards the output of the call that finds the damage.
    const STEP: usize = 256;
    let mut rest = stored;
    let mut text = Vec::new();
    let outcome = read_frame(codec, &mut rest, |frame| {
        let mut buffer = [0; STEP];
        loop {
            match frame.read(&mut buffer)? {
                0 => return Ok(true),
                count if text.len() + count > limit => return Ok(false),
                count => text.extend_from_slice(&buffer[..count]),
            }
        }
    });
    let is_whole = outcome.unwrap_or(false);
    (text, is_whole.then(|| stored.len() - rest.len()))
}

/// Passes the text of the frame at the start of `rest` to `read`, and moves `rest` behind the frame.
fn read_frame<T>(
    codec: Codec,
    rest: &mut &[u8],
    read: impl FnOnce(&mut dyn Read) -> io::Result<T>,
) -> io::Result<T> {
    match codec {
        Codec::None => read(rest),
        Codec::Gzip => read(&mut flate2::bufread::GzDecoder::new(rest)),
        Codec::Zstd => {
            let decoder = zstd::stream::read::Decoder::with_buffer(rest)?;
            read(&mut decoder.single_frame())
        }
        Codec::Lz4 => read(&mut single_lz4_frame_reader(rest)),
    }
}

fn decoding_error(cause: io::Error, codec: Codec) -> Error {
    damaged(format!(
        "the {} data are damaged or truncated: {cause}",
        codec.name()
    ))
    .with_cause(cause)
}

fn single_lz4_frame_reader<R: BufRead>(input: R) -> Lz4Frames<R> {
    let mut frames = Lz4Frames::new(input);
    frames.only_one = true;
    frames
}

/// A reader that decompresses consecutive lz4 frames. Input that ends within a frame is an error.
pub struct Lz4Frames<R: BufRead> {
    state: Lz4State<R>,
    only_one: bool,
}

enum Lz4State<R: BufRead> {
    Between(R),
    Inside(lz4_flex::frame::FrameDecoder<EofTracker<R>>),
    Over,
}

struct EofTracker<R> {
    input: R,
    saw_end: bool,
}

impl<R: Read> Read for EofTracker<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        self.saw_end |= count == 0 && !buffer.is_empty();
        Ok(count)
    }
}

impl<R: BufRead> Lz4Frames<R> {
    fn new(input: R) -> Self {
        Lz4Frames {
            state: Lz4State::Between(input),
            only_one: false,
        }
    }
}

impl<R: BufRead> Read for Lz4Frames<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            match std::mem::replace(&mut self.state, Lz4State::Over) {
                Lz4State::Over => return Ok(0),
                Lz4State::Between(mut input) => {
                    if input.fill_buf()?.is_empty() {
                        return Ok(0);
                    }
                    self.state = Lz4State::Inside(lz4_flex::frame::FrameDecoder::new(EofTracker {
                        input,
                        saw_end: false,
                    }));
                }
                Lz4State::Inside(mut frame) => {
                    let count = frame.read(buffer)?;
                    if count > 0 || buffer.is_empty() {
                        self.state = Lz4State::Inside(frame);
                        return Ok(count);
                    }
                    let EofTracker { input, saw_end } = frame.into_inner();
                    if saw_end {
                        return Err(ErrorKind::UnexpectedEof.into());
                    }
                    if self.only_one {
                        return Ok(0);
                    }
                    self.state = Lz4State::Between(input);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts() -> Vec<Vec<u8>> {
        let noise: Vec<u8> = (0..300_000u32)
            .map(|n| (n.wrapping_mul(2_654_435_761) >> 13) as u8)
            .collect();
        vec![
            b"".to_vec(),
            b",".to_vec(),
            b"{\"a\":1}".repeat(1000),
            noise,
        ]
    }

    fn read_all(codec: Codec, stored: &[u8]) -> std::io::Result<Vec<u8>> {
        let mut text = Vec::new();
        Decoder::new(codec, stored)
            .map_err(std::io::Error::other)?
            .read_to_end(&mut text)?;
        Ok(text)
    }

    #[test]
    fn frames_can_be_decoded_one_by_one_and_as_a_stream() {
        for codec in Codec::ALL {
            let mut row = Vec::new();
            let mut whole = Vec::new();
            for text in texts() {
                for stored in [codec.compress(&text).unwrap(), codec.stored(&text)] {
                    assert_eq!(decode_exact(codec, &stored, 1 << 20).unwrap(), text);
                    row.extend_from_slice(&stored);
                    whole.extend_from_slice(&text);
                }
                assert_eq!(codec.stored(&text).len(), codec.stored_length(text.len()));
            }
            assert_eq!(read_all(codec, &row).unwrap(), whole, "{codec:?}");
        }
    }

    #[test]
    fn truncation_at_any_byte_is_an_error() {
        for codec in [Codec::Gzip, Codec::Zstd, Codec::Lz4] {
            let first = codec.compress(b"first, first, first").unwrap();
            let stored = [first.clone(), codec.stored(b"second")].concat();
            for length in 1..stored.len() {
                let is_whole = length == first.len();
                assert_eq!(
                    read_all(codec, &stored[..length]).is_ok(),
                    is_whole,
                    "{codec:?} {length}"
                );
                assert_eq!(
                    decode_exact(codec, &stored[..length], 100).is_ok(),
                    is_whole,
                    "{codec:?} {length}"
                );
            }
        }
    }

    #[test]
    fn a_frame_that_expands_beyond_the_limit_is_refused() {
        for codec in Codec::ALL {
            let stored = codec.compress(&vec![b' '; 1 << 22]).unwrap();
            assert!(decode_exact(codec, &stored, 1 << 20).is_err());
        }
    }

    #[test]
    fn a_damaged_frame_gives_its_text_before_the_damage() {
        let text: Vec<u8> = (0..40_000)
            .flat_map(|number: u32| format!("line {number}\n").into_bytes())
            .collect();
        for codec in [Codec::Gzip, Codec::Zstd, Codec::Lz4] {
            let stored = [codec.compress(&text).unwrap(), vec![7; 9]].concat();
            let whole = (text.clone(), Some(stored.len() - 9));
            assert_eq!(decode_damaged(codec, &stored, 1 << 20), whole);
            assert_eq!(decode_damaged(codec, &stored, 999).1, None);
            let cut = &stored[..stored.len() * 3 / 4];
            let (found, length) = decode_damaged(codec, cut, 1 << 20);
            assert_eq!(length, None);
            assert!(found.len() > text.len() / 4, "{codec:?}: {}", found.len());
            assert!(text.starts_with(&found));
        }
    }

    #[test]
    fn bytes_after_a_frame_are_an_error() {
        for codec in [Codec::Gzip, Codec::Zstd, Codec::Lz4] {
            let stored = [codec.compress(b"x").unwrap(), vec![0]].concat();
            assert!(decode_exact(codec, &stored, 10).is_err());
        }
    }
}
