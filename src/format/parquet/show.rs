//! Writes the values of columns back as their original JSON text.

use arrow_array::cast::AsArray;
use arrow_array::types::{Float32Type, Float64Type, Int64Type, TimestampNanosecondType};
use arrow_array::{
    Array, ArrayRef, BinaryArray, BooleanArray, Float32Array, Float64Array, Int64Array, ListArray,
    StringArray, TimestampNanosecondArray,
};
use arrow_schema::{DataType, TimeUnit};
use base64_simd::STANDARD;
use serde_json::value::RawValue;

use super::damaged_parquet_error;
use super::numbers::{NumberStyle, write_date};
use crate::error::Result;
use crate::model::write_json_string;
use crate::pipe::Vector;

/// An Arrow array, downcast to one of the types that a property column can have.
enum ScalarArray {
    Int(Int64Array),
    Number(Float64Array),
    Boolean(BooleanArray),
    Text(StringArray),
    Date(TimestampNanosecondArray),
    Blob(BinaryArray),
}

impl ScalarArray {
    fn of(array: &ArrayRef) -> Result<Self> {
        Ok(match array.data_type() {
            DataType::Int64 => ScalarArray::Int(array.as_primitive::<Int64Type>().clone()),
            DataType::Float64 => ScalarArray::Number(array.as_primitive::<Float64Type>().clone()),
            DataType::Boolean => ScalarArray::Boolean(array.as_boolean().clone()),
            DataType::Utf8 => ScalarArray::Text(array.as_string().clone()),
            DataType::Binary => ScalarArray::Blob(array.as_binary().clone()),
            DataType::Timestamp(TimeUnit::Nanosecond, Some(_)) => {
                ScalarArray::Date(array.as_primitive::<TimestampNanosecondType>().clone())
            }
            other => {
                return Err(damaged_parquet_error(format_args!(
                    "no property has the type {other}"
                )));
            }
        })
    }

    fn write_value_as_json(
        &self,
        index: usize,
        numbers: NumberStyle,
        out: &mut String,
    ) -> Result<()> {
        match self {
            ScalarArray::Int(values) => {
                out.push_str(itoa::Buffer::new().format(values.value(index)))
            }
            ScalarArray::Number(values) => match values.value(index) {
                number if number.is_finite() => numbers.write(number, out),
                number => {
                    return Err(damaged_parquet_error(format_args!(
                        "JSON has no number {number}"
                    )));
                }
            },
            ScalarArray::Boolean(values) => {
                out.push_str(if values.value(index) { "true" } else { "false" })
            }
            ScalarArray::Text(values) => write_json_string(values.value(index), out),
            ScalarArray::Date(values) => {
                out.push('"');
                write_date(values.value(index), out);
                out.push('"');
            }
            ScalarArray::Blob(values) => {
                out.push('"');
                STANDARD.encode_append(values.value(index), out);
                out.push('"');
            }
        }
        Ok(())
    }
}

/// Checks that text from a file is a single JSON value, because it is copied into requests unchanged.
pub(super) fn validated_json(json: &str) -> Result<&str> {
    let raw: &RawValue = serde_json::from_str(json).map_err(damaged_parquet_error)?;
    Ok(raw.get())
}

/// Reads the values of one property from its Parquet columns, as their original JSON text.
pub(super) struct PropertyReader {
    values: PropertyColumnValues,
    exact: Option<StringArray>,
}

enum PropertyColumnValues {
    Json(StringArray),
    One(ScalarArray),
    List(ListArray, ScalarArray),
}

impl PropertyReader {
    /// Creates a reader for the column of a property and its `exact:` column, if it has one. A text column without an
    /// `exact:` column holds JSON; with one, it holds plain strings.
    pub(super) fn of(column: &ArrayRef, exact: Option<&ArrayRef>) -> Result<Self> {
        let values = match (column.data_type(), exact) {
            (DataType::Utf8, None) => PropertyColumnValues::Json(column.as_string().clone()),
            (DataType::List(_), _) => {
                let lists = column.as_list::<i32>();
                let values = lists.values();
                if values.null_count() > 0 {
                    return Err(damaged_parquet_error("a list of values has a null in it"));
                }
                PropertyColumnValues::List(lists.clone(), ScalarArray::of(values)?)
            }
            _ => PropertyColumnValues::One(ScalarArray::of(column)?),
        };
        Ok(PropertyReader {
            values,
            exact: exact.map(as_string_array).transpose()?,
        })
    }

    /// The JSON text in a row; `None` if the object does not have the property.
    pub(super) fn json<'a>(
        &'a self,
        row: usize,
        numbers: NumberStyle,
        scratch: &'a mut String,
    ) -> Result<Option<&'a str>> {
        if let Some(exact) = self.exact.as_ref().filter(|exact| exact.is_valid(row)) {
            return validated_json(exact.value(row)).map(Some);
        }
        scratch.clear();
        match &self.values {
            PropertyColumnValues::Json(texts) if texts.is_valid(row) => {
                return validated_json(texts.value(row)).map(Some);
            }
            PropertyColumnValues::One(values) if values.is_non_null(row) => {
                values.write_value_as_json(row, numbers, scratch)?
            }
            PropertyColumnValues::List(lists, values) if lists.is_valid(row) => {
                let (start, end) = list_bounds(lists, row);
                for index in start..end {
                    scratch.push(if index == start { '[' } else { ',' });
                    values.write_value_as_json(index, numbers, scratch)?;
                }
                scratch.push_str(if start == end { "[]" } else { "]" });
            }
            _ => return Ok(None),
        }
        Ok(Some(scratch))
    }
}

impl ScalarArray {
    fn is_non_null(&self, row: usize) -> bool {
        match self {
            ScalarArray::Int(values) => values.is_valid(row),
            ScalarArray::Number(values) => values.is_valid(row),
            ScalarArray::Boolean(values) => values.is_valid(row),
            ScalarArray::Text(values) => values.is_valid(row),
            ScalarArray::Date(values) => values.is_valid(row),
            ScalarArray::Blob(values) => values.is_valid(row),
        }
    }
}

fn list_bounds(lists: &ListArray, row: usize) -> (usize, usize) {
    let offsets = lists.value_offsets();
    (offsets[row] as usize, offsets[row + 1] as usize)
}

/// Downcasts `column` to a string array. Fails with an error about damaged data if it has another type.
pub(super) fn as_string_array(column: &ArrayRef) -> Result<StringArray> {
    let text = column.as_string_opt::<i32>().cloned();
    text.ok_or_else(|| {
        damaged_parquet_error(format_args!("a column of text is {}", column.data_type()))
    })
}

/// Reads vectors or multi-vectors, row by row, from a decoded Parquet column.
pub(super) struct VectorReader {
    lists: ListArray,
    rows: Option<ListArray>,
    numbers: Float32Array,
}

impl VectorReader {
    pub(super) fn of(column: &ArrayRef) -> Result<Self> {
        let list = |column: &ArrayRef| column.as_list_opt::<i32>().cloned();
        let no_vectors =
            || damaged_parquet_error(format_args!("a vector is {}", column.data_type()));
        let lists = list(column).ok_or_else(no_vectors)?;
        let rows = list(lists.values());
        let inner = rows.as_ref().unwrap_or(&lists).values();
        let numbers = inner.as_primitive_opt::<Float32Type>().cloned();
        let numbers = numbers.ok_or_else(no_vectors)?;
        if numbers.null_count() > 0 || rows.as_ref().is_some_and(|rows| rows.null_count() > 0) {
            return Err(damaged_parquet_error("a vector has a null in it"));
        }
        Ok(VectorReader {
            lists,
            rows,
            numbers,
        })
    }

    /// The vector in a row; `None` if the object has none.
    pub(super) fn vector(&self, row: usize) -> Result<Option<Vector<'_>>> {
        if self.lists.is_null(row) {
            return Ok(None);
        }
        let (start, end) = list_bounds(&self.lists, row);
        if start == end {
            return Ok(None);
        }
        let Some(rows) = &self.rows else {
            return Ok(Some(Vector::Single(self.bytes(start, end))));
        };
        let first = list_bounds(rows, start).0;
        let dimensions = rows.value(start).len();
        let is_even = (start..end).all(|row| {
            let (start, end) = list_bounds(rows, row);
            end - start == dimensions
        });
        if !is_even || dimensions == 0 {
            return Err(damaged_parquet_error(
                "the rows of a multi-vector differ in length",
            ));
        }
        let rows = self.bytes(first, first + (end - start) * dimensions);
        Ok(Some(Vector::Multi { dimensions, rows }))
    }

    /// The numbers at the indexes `start..end` as the bytes of f32. Their byte order in memory is the same as in a
    /// file.
    fn bytes(&self, start: usize, end: usize) -> &[u8] {
        &self.numbers.values().inner().as_slice()[start * 4..end * 4]
    }
}
