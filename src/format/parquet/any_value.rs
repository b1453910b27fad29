//! Converts values of any Parquet type to JSON.

use arrow_array::cast::AsArray;
use arrow_array::types::{
    ArrowPrimitiveType, Date32Type, Decimal32Type, Decimal64Type, Decimal128Type, Decimal256Type,
    DecimalType, Float16Type, Float32Type, Float64Type, Int8Type, Int16Type, Int32Type, Int64Type,
    TimestampMicrosecondType, TimestampMillisecondType, TimestampNanosecondType, UInt8Type,
    UInt16Type, UInt32Type, UInt64Type,
};
use arrow_array::{Array, ArrayRef};
use arrow_schema::{DataType, TimeUnit};
use base64_simd::STANDARD;
use jiff::SignedDuration;
use jiff::civil::date;

use super::damaged_parquet_error;
use super::show::validated_json;
use crate::error::{Error, Kind, Result};
use crate::model::write_json_string;

pub(super) const NANOSECONDS_PER_DAY: i128 = 86_400_000_000_000;

/// Appends the id in `row` as text: a string unchanged, 16 bytes of a fixed-size column as a UUID, other bytes as
/// UTF-8, and a number as its digits.
pub(super) fn write_id(column: &ArrayRef, row: usize, out: &mut String) -> Result<()> {
    if let Some(texts) = column.as_string_opt::<i32>() {
        out.push_str(texts.value(row));
        return Ok(());
    }
    match binary_value(column, row) {
        Some(bytes) => match <[u8; 16]>::try_from(bytes) {
            Ok(uuid) if column.data_type() != &DataType::Binary => {
                out.push_str(&uuid::Uuid::from_bytes(uuid).to_string());
            }
            _ => out.push_str(std::str::from_utf8(bytes).map_err(damaged_parquet_error)?),
        },
        None => write_value_as_json(column, row, out)?,
    }
    Ok(())
}

pub(super) fn binary_value(column: &ArrayRef, row: usize) -> Option<&[u8]> {
    let fixed = column.as_fixed_size_binary_opt();
    let varied = column.as_binary_opt::<i32>();
    varied
        .map(|values| values.value(row))
        .or_else(|| fixed.map(|values| values.value(row)))
}

/// Appends the value in a row as JSON. Bytes become base64, and times become dates in UTC. NaN becomes null, because
/// some programs write it for a missing number.
pub(super) fn write_value_as_json(column: &ArrayRef, row: usize, out: &mut String) -> Result<()> {
    if column.is_null(row) {
        out.push_str("null");
        return Ok(());
    }
    if let Some(bytes) = binary_value(column, row) {
        out.push('"');
        STANDARD.encode_append(bytes, out);
        out.push('"');
        return Ok(());
    }
    match column.data_type() {
        DataType::Boolean => out.push_str(if column.as_boolean().value(row) {
            "true"
        } else {
            "false"
        }),
        DataType::Utf8 => write_json_string(column.as_string::<i32>().value(row), out),
        DataType::Int8 => write_int::<Int8Type>(column, row, out),
        DataType::Int16 => write_int::<Int16Type>(column, row, out),
        DataType::Int32 => write_int::<Int32Type>(column, row, out),
        DataType::Int64 => write_int::<Int64Type>(column, row, out),
        DataType::UInt8 => write_int::<UInt8Type>(column, row, out),
        DataType::UInt16 => write_int::<UInt16Type>(column, row, out),
        DataType::UInt32 => write_int::<UInt32Type>(column, row, out),
        DataType::UInt64 => write_int::<UInt64Type>(column, row, out),
        DataType::Float16 => write_f32(
            column.as_primitive::<Float16Type>().value(row).to_f32(),
            out,
        ),
        DataType::Float32 => write_f32(column.as_primitive::<Float32Type>().value(row), out),
        DataType::Float64 => match column.as_primitive::<Float64Type>().value(row) {
            number if number.is_finite() => out.push_str(zmij::Buffer::new().format_finite(number)),
            _ => out.push_str("null"),
        },
        DataType::Decimal32(..) => write_decimal::<Decimal32Type>(column, row, out),
        DataType::Decimal64(..) => write_decimal::<Decimal64Type>(column, row, out),
        DataType::Decimal128(..) => write_decimal::<Decimal128Type>(column, row, out),
        DataType::Decimal256(..) => write_decimal::<Decimal256Type>(column, row, out),
        DataType::Date32 => {
            let days = column.as_primitive::<Date32Type>().value(row);
            write_json_timestamp(i128::from(days) * NANOSECONDS_PER_DAY, out)?;
        }
        DataType::Timestamp(unit, _) => {
            write_json_timestamp(timestamp_in_nanoseconds(column, row, *unit)?, out)?
        }
        DataType::List(_) => {
            let values = column.as_list::<i32>().value(row);
            out.push('[');
            for index in 0..values.len() {
                out.push_str(if index > 0 { "," } else { "" });
                write_value_as_json(&values, index, out)?;
            }
            out.push(']');
        }
        DataType::Null => out.push_str("null"),
        DataType::Struct(_) => write_struct(column, row, out)?,
        other => return Err(unsupported_type_error(other)),
    }
    Ok(())
}

fn unsupported_type_error(data_type: &DataType) -> Error {
    Error::new(
        Kind::Incompatible,
        format!("no property can have the type {data_type}"),
    )
    .with_hint("write the file without this column, or with it as text")
}

fn write_int<T: ArrowPrimitiveType>(column: &ArrayRef, row: usize, out: &mut String)
where
    T::Native: itoa::Integer,
{
    out.push_str(itoa::Buffer::new().format(column.as_primitive::<T>().value(row)));
}

fn write_f32(number: f32, out: &mut String) {
    if number.is_finite() {
        out.push_str(zmij::Buffer::new().format_finite(number))
    } else {
        out.push_str("null")
    }
}

fn write_decimal<T: DecimalType>(column: &ArrayRef, row: usize, out: &mut String) {
    out.push_str(&column.as_primitive::<T>().value_as_string(row));
}

pub(super) fn timestamp_in_nanoseconds(
    column: &ArrayRef,
    row: usize,
    unit: TimeUnit,
) -> Result<i128> {
    Ok(match unit {
        TimeUnit::Millisecond => {
            i128::from(column.as_primitive::<TimestampMillisecondType>().value(row)) * 1_000_000
        }
        TimeUnit::Microsecond => {
            i128::from(column.as_primitive::<TimestampMicrosecondType>().value(row)) * 1_000
        }
        TimeUnit::Nanosecond => {
            i128::from(column.as_primitive::<TimestampNanosecondType>().value(row))
        }
        TimeUnit::Second => return Err(unsupported_type_error(column.data_type())),
    })
}

pub(super) fn write_json_timestamp(nanoseconds: i128, out: &mut String) -> Result<()> {
    const NANOSECONDS_PER_SECOND: i128 = 1_000_000_000;
    // A `Timestamp` ends before the last day of 9999, which databases use for "no end".
    let seconds = i64::try_from(nanoseconds / NANOSECONDS_PER_SECOND).ok();
    let since = seconds
        .map(|seconds| SignedDuration::new(seconds, (nanoseconds % NANOSECONDS_PER_SECOND) as i32));
    let time = since.and_then(|since| date(1970, 1, 1).at(0, 0, 0, 0).checked_add(since).ok());
    let time = time.filter(|time| time.year() >= 0).ok_or_else(|| {
        Error::new(
            Kind::Incompatible,
            "the date is not within the years 0 to 9999",
        )
    })?;
    out.push_str(&format!("\"{time}Z\""));
    Ok(())
}

fn write_struct(column: &ArrayRef, row: usize, out: &mut String) -> Result<()> {
    let members = column.as_struct();
    out.push('{');
    for (index, (field, values)) in members.fields().iter().zip(members.columns()).enumerate() {
        out.push_str(if index > 0 { "," } else { "" });
        write_json_string(field.name(), out);
        out.push(':');
        write_value_as_json(values, row, out)?;
    }
    out.push('}');
    Ok(())
}

/// Appends the vector in `row` as JSON: base64 of f32, with `dimensions` for a multi-vector. The column may hold lists
/// of floats of any precision, lists of such lists, the bytes of little-endian f32, or JSON text, which is copied
/// unchanged. An empty vector counts as absent.
pub(super) fn write_vector(column: &ArrayRef, row: usize, out: &mut String) -> Result<()> {
    if let Some(texts) = column.as_string_opt::<i32>() {
        out.push_str(validated_json(texts.value(row))?);
        return Ok(());
    }
    if let Some(bytes) = binary_value(column, row) {
        write_value_as_json(column, row, out)?;
        return crate::pipe::check_length(bytes, None);
    }
    let Some(lists) = column.as_list_opt::<i32>() else {
        return Err(unsupported_type_error(column.data_type()));
    };
    let values = lists.value(row);
    let Some(rows) = values.as_list_opt::<i32>() else {
        let numbers = to_f32_bytes(&values)?;
        out.push_str(&format!("\"{}\"", STANDARD.encode_to_string(numbers)));
        return Ok(());
    };
    let dimensions = if rows.is_empty() {
        0
    } else {
        rows.value(0).len()
    };
    let mut numbers = Vec::new();
    for row in rows.iter() {
        let row = row.filter(|row| row.len() == dimensions && dimensions > 0);
        let row = row
            .ok_or_else(|| damaged_parquet_error("the rows of a multi-vector differ in length"))?;
        numbers.append(&mut to_f32_bytes(&row)?);
    }
    let base64 = STANDARD.encode_to_string(numbers);
    out.push_str(&match dimensions {
        0 => "null".to_owned(),
        _ => format!("{{\"dimensions\":{dimensions},\"f32\":\"{base64}\"}}"),
    });
    Ok(())
}

/// Converts numbers to the bytes of f32. Numbers of double precision are rounded like the server rounds them.
fn to_f32_bytes(values: &ArrayRef) -> Result<Vec<u8>> {
    if values.null_count() > 0 {
        return Err(damaged_parquet_error("a number is missing in it"));
    }
    let numbers: Vec<f32> = match values.data_type() {
        DataType::Float32 => values.as_primitive::<Float32Type>().values().to_vec(),
        DataType::Float64 => {
            let numbers = values.as_primitive::<Float64Type>().values();
            numbers.iter().map(|number| *number as f32).collect()
        }
        DataType::Float16 => {
            let numbers = values.as_primitive::<Float16Type>().values();
            numbers.iter().map(|number| number.to_f32()).collect()
        }
        other => return Err(unsupported_type_error(other)),
    };
    Ok(numbers
        .iter()
        .flat_map(|number| number.to_le_bytes())
        .collect())
}
