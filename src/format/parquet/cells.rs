//! The cells of a table as JSON that keeps what their types say, so that they can be converted for a definition later.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{
    Date32Type, Float16Type, Float32Type, Float64Type, Time32MillisecondType,
    Time64MicrosecondType, Time64NanosecondType,
};
use arrow_array::{Array, ArrayRef};
use arrow_schema::{DataType, FieldRef, TimeUnit};
use base64_simd::STANDARD;

use super::any_value::{
    NANOSECONDS_PER_DAY, binary_value, timestamp_in_nanoseconds, write_json_timestamp,
    write_value_as_json,
};
use crate::error::{Error, Kind, Result};
use crate::model::write_json_string;

/// A value that JSON has no type for. It is written as an object with one member whose name starts with `$`.
pub(crate) enum NonJsonValue {
    Bytes(Vec<u8>),
    /// Bytes with the fixed length 16.
    Uuid(uuid::Uuid),
    /// A date without a time, such as `2024-03-01`.
    Day(String),
    /// A list of floats, little-endian. Vectors would take much longer as decimal numbers.
    F32(Vec<u8>),
    F64(Vec<u8>),
    /// A value that cannot be converted to any property, with the reason.
    Unreadable(String),
}

impl NonJsonValue {
    /// Parses a tagged value, such as `{"$day":"2024-03-01"}`. Returns `None` for any other JSON value.
    pub(crate) fn parse(json: &str) -> Option<Self> {
        let (tag, value) = json
            .strip_prefix("{\"$")?
            .strip_suffix('}')?
            .split_once("\":")?;
        let bytes = || STANDARD.decode_to_vec(value.trim_matches('"')).ok();
        let text = || serde_json::from_str(value).ok();
        match tag {
            "bytes" => bytes().map(NonJsonValue::Bytes),
            "uuid" => uuid::Uuid::from_slice(&bytes()?)
                .ok()
                .map(NonJsonValue::Uuid),
            "f32" => bytes().map(NonJsonValue::F32),
            "f64" => bytes().map(NonJsonValue::F64),
            "day" => text().map(NonJsonValue::Day),
            "unreadable" => text().map(NonJsonValue::Unreadable),
            _ => None,
        }
    }
}

fn write_tagged_bytes(tag: &str, bytes: &[u8], out: &mut String) {
    out.push_str(&format!("{{\"${tag}\":\""));
    STANDARD.encode_append(bytes, out);
    out.push_str("\"}");
}

/// One column of a table in another program's Parquet file. A column with INT96 timestamps is read twice, because
/// nanoseconds overflow outside the years 1677 to 2262. `values` has microseconds, and only the last three digits come
/// from `fine`.
#[derive(Clone)]
pub(super) struct ForeignTableColumn {
    pub values: ArrayRef,
    pub fine: Option<ArrayRef>,
}

impl ForeignTableColumn {
    /// Appends the value in `row` as JSON, using the tagged forms of [`NonJsonValue`] where JSON has no type for it or
    /// it is unreadable. NaN becomes null, because programs write it for a missing number.
    pub(super) fn write_cell_as_json(&self, row: usize, out: &mut String) {
        let start = out.len();
        let written = match self
            .values
            .as_list_opt::<i32>()
            .filter(|it| it.is_valid(row))
        {
            Some(lists) if try_write_base64_floats(&lists.value(row), out) => Ok(()),
            _ => self.try_write_cell_as_json(row, out),
        };
        if let Err(error) = written {
            out.truncate(start);
            out.push_str("{\"$unreadable\":");
            write_json_string(error.message(), out);
            out.push('}');
        }
    }

    fn map_arrays(&self, of: impl Fn(&ArrayRef) -> ArrayRef) -> ForeignTableColumn {
        ForeignTableColumn {
            values: of(&self.values),
            fine: self.fine.as_ref().map(of),
        }
    }

    fn try_write_cell_as_json(&self, row: usize, out: &mut String) -> Result<()> {
        let column = &self.values;
        if column.is_null(row) {
            return write_value_as_json(column, row, out);
        }
        if let Some(bytes) = binary_value(column, row) {
            let is_uuid = column.data_type() == &DataType::FixedSizeBinary(16);
            write_tagged_bytes(if is_uuid { "uuid" } else { "bytes" }, bytes, out);
            return Ok(());
        }
        if let Some(infinite) = float_value(column, row).filter(|it| it.is_infinite()) {
            let sign = if infinite < 0.0 { "-" } else { "" };
            let message =
                format!("`{sign}Infinity` is not a finite number, which the server cannot store");
            return Err(Error::new(Kind::Incompatible, message));
        }

        match column.data_type() {
            DataType::Date32 => {
                let mut time = String::new();
                write_json_timestamp(
                    i128::from(column.as_primitive::<Date32Type>().value(row))
                        * NANOSECONDS_PER_DAY,
                    &mut time,
                )?;
                out.push_str(&format!(
                    "{{\"$day\":{}\"}}",
                    time.split('T').next().unwrap_or_default()
                ));
            }
            DataType::Timestamp(unit, _) => {
                let mut time = timestamp_in_nanoseconds(column, row, *unit)?;
                if let Some(fine) = self
                    .fine
                    .as_ref()
                    .filter(|it| it.data_type() != column.data_type())
                {
                    let wrapped = timestamp_in_nanoseconds(fine, row, TimeUnit::Nanosecond)? as i64;
                    time += i128::from(wrapped.wrapping_sub(time as i64) % 1_000);
                }
                write_json_timestamp(time, out)?;
            }
            DataType::Time32(TimeUnit::Millisecond) => write_time_of_day(
                i128::from(column.as_primitive::<Time32MillisecondType>().value(row)) * 1_000_000,
                out,
            )?,
            DataType::Time64(TimeUnit::Microsecond) => write_time_of_day(
                i128::from(column.as_primitive::<Time64MicrosecondType>().value(row)) * 1_000,
                out,
            )?,
            DataType::Time64(TimeUnit::Nanosecond) => write_time_of_day(
                i128::from(column.as_primitive::<Time64NanosecondType>().value(row)),
                out,
            )?,
            DataType::List(_) => {
                let elements = self.map_arrays(|it| it.as_list::<i32>().value(row));
                out.push('[');
                for index in 0..elements.values.len() {
                    out.push_str(if index > 0 { "," } else { "" });
                    elements.try_write_cell_as_json(index, out)?;
                }
                out.push(']');
            }
            DataType::Struct(fields) => {
                out.push('{');
                for (index, field) in fields.iter().enumerate() {
                    out.push_str(if index > 0 { "," } else { "" });
                    write_json_string(field.name(), out);
                    out.push(':');
                    self.map_arrays(|it| it.as_struct().column(index).clone())
                        .try_write_cell_as_json(row, out)?;
                }
                out.push('}');
            }
            DataType::Map(..) => {
                let keys = column.as_map().value(row).column(0).clone();
                let values = self.map_arrays(|it| it.as_map().value(row).column(1).clone());
                out.push('{');
                for index in 0..keys.len() {
                    out.push_str(if index > 0 { "," } else { "" });
                    let mut key = String::new();
                    super::any_value::write_id(&keys, index, &mut key)?;
                    write_json_string(&key, out);
                    out.push(':');
                    values.try_write_cell_as_json(index, out)?;
                }
                out.push('}');
            }
            _ => write_value_as_json(column, row, out)?,
        }
        Ok(())
    }
}

fn float_value(column: &ArrayRef, row: usize) -> Option<f64> {
    match column.data_type() {
        DataType::Float16 => Some(column.as_primitive::<Float16Type>().value(row).to_f64()),
        DataType::Float32 => Some(column.as_primitive::<Float32Type>().value(row).into()),
        DataType::Float64 => Some(column.as_primitive::<Float64Type>().value(row)),
        _ => None,
    }
}

/// Appends a time of day as text.
fn write_time_of_day(nanoseconds: i128, out: &mut String) -> Result<()> {
    let mut time = String::new();
    write_json_timestamp(nanoseconds, &mut time)?;
    let clock = time
        .strip_prefix("\"1970-01-01T")
        .and_then(|it| it.strip_suffix("Z\""));
    let clock =
        clock.ok_or_else(|| Error::new(Kind::Incompatible, "the time is not within a day"))?;
    write_json_string(clock, out);
    Ok(())
}

/// Appends a list of floats as `{"$f32":…}` or `{"$f64":…}`, with their bytes in base64. Returns false and writes
/// nothing if the list has a null or another type.
fn try_write_base64_floats(values: &ArrayRef, out: &mut String) -> bool {
    match values.data_type() {
        _ if values.null_count() > 0 => return false,
        DataType::Float32 => {
            let numbers = values.as_primitive::<Float32Type>().values().iter();
            write_tagged_bytes(
                "f32",
                &numbers.flat_map(|it| it.to_le_bytes()).collect::<Vec<u8>>(),
                out,
            );
        }
        DataType::Float64 => {
            let numbers = values.as_primitive::<Float64Type>().values().iter();
            write_tagged_bytes(
                "f64",
                &numbers.flat_map(|it| it.to_le_bytes()).collect::<Vec<u8>>(),
                out,
            );
        }
        _ => return false,
    }
    true
}

/// Copies the field and changes the unit of its INT96 timestamps to microseconds. `is_int96` yields one flag for each
/// leaf of the schema, in order.
pub(super) fn with_int96_as_microseconds(
    field: &FieldRef,
    is_int96: &mut dyn Iterator<Item = bool>,
) -> FieldRef {
    let data_type = match field.data_type() {
        DataType::List(inner) => DataType::List(with_int96_as_microseconds(inner, is_int96)),
        DataType::Map(inner, is_sorted) => {
            DataType::Map(with_int96_as_microseconds(inner, is_int96), *is_sorted)
        }
        DataType::Struct(fields) => DataType::Struct(
            fields
                .iter()
                .map(|it| with_int96_as_microseconds(it, is_int96))
                .collect(),
        ),
        leaf => match (is_int96.next(), leaf) {
            (Some(true), DataType::Timestamp(_, zone)) => {
                DataType::Timestamp(TimeUnit::Microsecond, zone.clone())
            }
            _ => leaf.clone(),
        },
    };
    Arc::new(field.as_ref().clone().with_data_type(data_type))
}
