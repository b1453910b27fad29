//! Parses JSON text into typed values.
//!
//! A value is accepted only if [`super::show`] writes it back with the same characters. All other values are kept as
//! JSON text in a second column.

use std::sync::Arc;

use arrow_array::{
    ArrayRef, BinaryArray, BooleanArray, Float64Array, Int64Array, StringArray,
    TimestampNanosecondArray,
};
use arrow_buffer::{BooleanBuffer, Buffer, NullBuffer, OffsetBuffer, ScalarBuffer};
use arrow_schema::{DataType, TimeUnit};
use base64_simd::STANDARD;

use super::numbers::{NumberStyle, parse_date_if_round_trips, parse_int_if_round_trips};
use super::write_error;
use crate::error::Result;
use crate::model;

/// The type of the values in a property's Parquet column, or of the elements if the column holds lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ScalarType {
    Int,
    Number,
    Boolean,
    Text,
    Date,
    Blob,
}

pub(super) const UTC: &str = "UTC";

impl ScalarType {
    /// The column type for values of this Weaviate data type; `None` if they can only be stored as JSON text.
    pub(super) fn of(data_type: &model::DataType) -> Option<Self> {
        Some(match data_type {
            model::DataType::Int => ScalarType::Int,
            model::DataType::Number => ScalarType::Number,
            model::DataType::Boolean => ScalarType::Boolean,
            model::DataType::Text | model::DataType::Uuid | model::DataType::BlobHash => {
                ScalarType::Text
            }
            model::DataType::Date => ScalarType::Date,
            model::DataType::Blob => ScalarType::Blob,
            _ => return None,
        })
    }

    pub(super) fn arrow_type(self) -> DataType {
        match self {
            ScalarType::Int => DataType::Int64,
            ScalarType::Number => DataType::Float64,
            ScalarType::Boolean => DataType::Boolean,
            ScalarType::Text => DataType::Utf8,
            ScalarType::Date => DataType::Timestamp(TimeUnit::Nanosecond, Some(UTC.into())),
            ScalarType::Blob => DataType::Binary,
        }
    }
}

/// Consecutive byte strings in one buffer.
#[derive(Default)]
pub(super) struct ByteStrings {
    ends: Vec<usize>,
    bytes: Vec<u8>,
}

impl ByteStrings {
    pub(super) fn push(&mut self, piece: &[u8]) {
        self.bytes.extend_from_slice(piece);
        self.ends.push(self.bytes.len());
    }

    fn truncate(&mut self, length: usize) {
        self.ends.truncate(length);
        self.bytes.truncate(self.ends.last().copied().unwrap_or(0));
    }

    /// Takes the strings as Arrow offsets and bytes. Leaves `self` empty, with room for as many.
    fn take(&mut self) -> Result<(OffsetBuffer<i32>, Buffer)> {
        let ends = take_keeping_capacity(&mut self.ends);
        Ok((
            arrow_offsets(&ends)?,
            Buffer::from_vec(take_keeping_capacity(&mut self.bytes)),
        ))
    }

    pub(super) fn finish_string_array(&mut self, nulls: Option<NullBuffer>) -> Result<ArrayRef> {
        let (offsets, bytes) = self.take()?;
        let array = StringArray::try_new(offsets, bytes, nulls).map_err(write_error)?;
        Ok(Arc::new(array))
    }
}

/// Takes the values and leaves an empty vector with room for as many, because the next chunk has about the same
/// size.
pub(super) fn take_keeping_capacity<T>(values: &mut Vec<T>) -> Vec<T> {
    let room = Vec::with_capacity(values.len());
    std::mem::replace(values, room)
}

/// Converts the ends of the strings to Arrow's offsets, which start with a zero.
pub(super) fn arrow_offsets(ends: &[usize]) -> Result<OffsetBuffer<i32>> {
    if i32::try_from(ends.last().copied().unwrap_or(0)).is_err() {
        return Err(write_error("an object is larger than 2 GB"));
    }
    let offsets = std::iter::once(0).chain(ends.iter().map(|end| *end as i32));
    Ok(OffsetBuffer::new(offsets.collect::<ScalarBuffer<i32>>()))
}

/// Collects values of one type, parsed from JSON text, and turns them into an Arrow array.
pub(super) enum ScalarArrayBuilder {
    Int(Vec<i64>),
    Number(Vec<f64>),
    Boolean(Vec<bool>),
    Text(ByteStrings),
    Date(Vec<i64>),
    Blob(ByteStrings),
}

impl ScalarArrayBuilder {
    pub(super) fn new(scalar: ScalarType) -> Self {
        match scalar {
            ScalarType::Int => ScalarArrayBuilder::Int(Vec::new()),
            ScalarType::Number => ScalarArrayBuilder::Number(Vec::new()),
            ScalarType::Boolean => ScalarArrayBuilder::Boolean(Vec::new()),
            ScalarType::Text => ScalarArrayBuilder::Text(ByteStrings::default()),
            ScalarType::Date => ScalarArrayBuilder::Date(Vec::new()),
            ScalarType::Blob => ScalarArrayBuilder::Blob(ByteStrings::default()),
        }
    }

    pub(super) fn len(&self) -> usize {
        match self {
            ScalarArrayBuilder::Int(values) | ScalarArrayBuilder::Date(values) => values.len(),
            ScalarArrayBuilder::Number(values) => values.len(),
            ScalarArrayBuilder::Boolean(values) => values.len(),
            ScalarArrayBuilder::Text(pieces) | ScalarArrayBuilder::Blob(pieces) => {
                pieces.ends.len()
            }
        }
    }

    pub(super) fn truncate(&mut self, length: usize) {
        match self {
            ScalarArrayBuilder::Int(values) | ScalarArrayBuilder::Date(values) => {
                values.truncate(length)
            }
            ScalarArrayBuilder::Number(values) => values.truncate(length),
            ScalarArrayBuilder::Boolean(values) => values.truncate(length),
            ScalarArrayBuilder::Text(pieces) | ScalarArrayBuilder::Blob(pieces) => {
                pieces.truncate(length)
            }
        }
    }

    /// Adds a placeholder for a null row.
    pub(super) fn push_placeholder(&mut self) {
        match self {
            ScalarArrayBuilder::Int(values) | ScalarArrayBuilder::Date(values) => values.push(0),
            ScalarArrayBuilder::Number(values) => values.push(0.0),
            ScalarArrayBuilder::Boolean(values) => values.push(false),
            ScalarArrayBuilder::Text(pieces) | ScalarArrayBuilder::Blob(pieces) => pieces.push(b""),
        }
    }

    /// Parses the value at the start of the JSON text and returns the rest of the text. `None` if the value has
    /// another type or would be written back differently; nothing is stored then.
    pub(super) fn parse_and_push_first_value<'a>(
        &mut self,
        json: &'a str,
        numbers: &mut NumberStyle,
    ) -> Option<&'a str> {
        let (token, rest) = split_first_scalar(json)?;
        match self {
            ScalarArrayBuilder::Int(values) => values.push(parse_int_if_round_trips(token)?),
            ScalarArrayBuilder::Number(values) => {
                values.push(numbers.parse_number_and_detect_style(token)?)
            }
            ScalarArrayBuilder::Boolean(values) => values.push(match token {
                "true" => true,
                "false" => false,
                _ => return None,
            }),
            ScalarArrayBuilder::Text(pieces) => push_text_if_round_trips(pieces, token)?,
            ScalarArrayBuilder::Date(values) => {
                values.push(parse_date_if_round_trips(string_without_escapes(token)?)?)
            }
            ScalarArrayBuilder::Blob(pieces) => {
                push_decoded_base64(pieces, string_without_escapes(token)?)?
            }
        }
        Some(rest)
    }

    /// Returns the collected values as an Arrow array with these `nulls`, and leaves the builder empty.
    pub(super) fn finish(&mut self, nulls: Option<NullBuffer>) -> Result<ArrayRef> {
        Ok(match self {
            ScalarArrayBuilder::Int(values) => {
                let values = take_keeping_capacity(values).into();
                Arc::new(Int64Array::new(values, nulls))
            }
            ScalarArrayBuilder::Number(values) => {
                let values = take_keeping_capacity(values).into();
                Arc::new(Float64Array::new(values, nulls))
            }
            ScalarArrayBuilder::Boolean(values) => {
                let values = BooleanBuffer::from(take_keeping_capacity(values));
                Arc::new(BooleanArray::new(values, nulls))
            }
            ScalarArrayBuilder::Date(values) => {
                let values = take_keeping_capacity(values).into();
                let dates = TimestampNanosecondArray::new(values, nulls);
                Arc::new(dates.with_timezone(UTC))
            }
            ScalarArrayBuilder::Text(pieces) => pieces.finish_string_array(nulls)?,
            ScalarArrayBuilder::Blob(pieces) => {
                let (offsets, bytes) = pieces.take()?;
                Arc::new(BinaryArray::try_new(offsets, bytes, nulls).map_err(write_error)?)
            }
        })
    }
}

/// Splits JSON text into its first value and the rest. `None` if that value is an object or a list.
fn split_first_scalar(json: &str) -> Option<(&str, &str)> {
    let bytes = json.as_bytes();
    let end = match bytes.first()? {
        b'"' => end_of_json_string(bytes)?,
        b'[' | b'{' => return None,
        _ => bytes
            .iter()
            .position(|byte| matches!(byte, b',' | b']'))
            .unwrap_or(bytes.len()),
    };
    json.split_at_checked(end)
}

/// Finds the end of the JSON string that `bytes` start with. Returns the offset after its closing quote; `None` if
/// there is no such quote.
fn end_of_json_string(bytes: &[u8]) -> Option<usize> {
    let mut at = 1;
    loop {
        let found = memchr::memchr2(b'"', b'\\', bytes.get(at..)?)?;
        if bytes[at + found] == b'"' {
            return Some(at + found + 1);
        }
        at += found + 2;
    }
}

/// The content of a JSON string token, without its quotes; `None` if it contains an escape or is not a string.
fn string_without_escapes(token: &str) -> Option<&str> {
    let inner = token.strip_prefix('"')?.strip_suffix('"')?;
    memchr::memchr(b'\\', inner.as_bytes())
        .is_none()
        .then_some(inner)
}

fn push_text_if_round_trips(pieces: &mut ByteStrings, token: &str) -> Option<()> {
    if let Some(plain) = string_without_escapes(token) {
        pieces.push(plain.as_bytes());
        return Some(());
    }
    let text: String = serde_json::from_str(token).ok()?;
    let written = serde_json::to_string(&text).ok()?;
    (written == token).then(|| pieces.push(text.as_bytes()))
}

fn push_decoded_base64(pieces: &mut ByteStrings, text: &str) -> Option<()> {
    let before = pieces.bytes.len();
    let is_read = STANDARD
        .decode_append(text.as_bytes(), &mut pieces.bytes)
        .is_ok();
    // The padding and the unused bits after the last byte must match too.
    let last = pieces.bytes[before..].chunks(3).last().unwrap_or_default();
    if !is_read || !text.ends_with(&STANDARD.encode_to_string(last)) {
        pieces.bytes.truncate(before);
        return None;
    }
    pieces.ends.push(pieces.bytes.len());
    Some(())
}
