//! Converts objects to bytes and back: JSON lines, vectors as text, compression frames, Parquet files and canonical
//! digests. This module does no I/O and reads no clock.
//!
//! A [`LineWriter`] turns a page into lines, and [`Lines`] holds lines whose objects can be visited again. One reader
//! reads all lines: those of documents, with decimal vectors, and those of parts, with base64. The input may be
//! hostile: all memory is limited, nothing panics, and damaged data is reported as `Kind::Difference`.

mod canonical;
mod codec;
mod conversion;
mod declared;
mod decode;
mod digest;
#[cfg(test)]
mod fuzz_tests;
mod line;
mod object_diff;
mod packed_keys;
pub mod parquet;
mod read;
mod scan;
mod tally;
mod unstated;
pub(crate) mod values;
mod vector;

pub use codec::{Codec, Encoder, SEPARATOR};
pub(crate) use conversion::{ObjectConversion, PropertyChange, PropertyChanges};
pub(crate) use declared::{DeclaredPropertiesAndVectors, undeclared_member_paths};
pub use decode::{Decoder, decode_damaged, decode_exact};
pub use digest::{Both, Digester, Shape};
pub use line::{Framing, LineWriter, Vectors};
pub use object_diff::{ContentCollector, ObjectContent, Part};
pub(crate) use packed_keys::KeySequenceCodec;
pub(crate) use read::InMemoryLineReader;
pub use read::{LineSplitter, Lines, MAX_LINE};
pub use scan::Scanner;
pub(crate) use scan::unreadable_text_error;
pub use tally::{Digest, Tallies};
pub(crate) use unstated::{PartNames, ProtectedParts};
pub use vector::write_base64_vector;

use crate::error::{Error, Kind, Result};

/// Creates the error, of kind `Difference`, for stored data that are damaged or malformed.
pub(crate) fn damaged(message: impl Into<String>) -> Error {
    Error::new(Kind::Difference, message)
}

/// Turns an error about damaged or incompatible data into `None`, for a caller that tests whether a file has a certain
/// format. An error of the system or the store says nothing about the format, and is passed on.
pub(crate) fn none_if_malformed<T>(read: Result<T>) -> Result<Option<T>> {
    match read {
        Err(error) if matches!(error.kind(), Kind::Difference | Kind::Incompatible) => Ok(None),
        read => read.map(Some),
    }
}
