//! Converts the property values of a gRPC reply to the JSON that REST would return.

use std::sync::LazyLock;

use memchr::memmem::Finder;

use crate::error::Result;
use crate::model::{DEPTH_LIMIT, TOO_DEEP, write_json_string};
use crate::weaviate::wire::protobuf::{ProtobufFields, WireValue, malformed, packed_varints};

/// The fields of the message Value.
mod field {
    pub const NUMBER: u64 = 1;
    pub const BOOL: u64 = 3;
    pub const OBJECT: u64 = 4;
    pub const LIST: u64 = 5;
    pub const DATE: u64 = 6;
    pub const UUID: u64 = 7;
    pub const INT: u64 = 8;
    pub const GEO: u64 = 9;
    pub const BLOB: u64 = 10;
    pub const PHONE: u64 = 11;
    pub const NULL: u64 = 12;
    pub const TEXT: u64 = 13;
}

/// The fields of the message ListValue.
mod list {
    pub const NUMBERS: u64 = 2;
    pub const BOOLS: u64 = 3;
    pub const OBJECTS: u64 = 4;
    pub const DATES: u64 = 5;
    pub const UUIDS: u64 = 6;
    pub const INTS: u64 = 7;
    pub const TEXTS: u64 = 8;
}

/// Values of `int` that may not be exact. The server converts f64 to i64 with Go's conversion. Values out of range
/// become -2^63 on amd64 and the nearest limit on arm64.
const POSSIBLY_CLAMPED_INTS: [i64; 2] = [i64::MIN, i64::MAX];

/// False if these bytes cannot contain one of [`POSSIBLY_CLAMPED_INTS`]. Searches for its encodings as a varint and as
/// the eight bytes in a list.
pub(in crate::weaviate) fn may_hold_clamped_int(properties: &[u8]) -> bool {
    const MIN_INT_VARINT: [u8; 10] = [0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 1];
    const MIN_INT_IN_LIST: [u8; 8] = i64::MIN.to_le_bytes();
    /// The bytes of the largest `int` in a list. Its varint has one more 0xff at the start.
    const MAX_INT_IN_LIST: [u8; 8] = i64::MAX.to_le_bytes();
    static ENCODING_FINDERS: LazyLock<[Finder<'static>; 3]> = LazyLock::new(|| {
        let spellings: [&[u8]; 3] = [&MIN_INT_VARINT, &MIN_INT_IN_LIST, &MAX_INT_IN_LIST];
        spellings.map(|spelling| Finder::new(spelling).into_owned())
    });
    let holds = |spelling: &Finder<'_>| spelling.find(properties).is_some();
    ENCODING_FINDERS.iter().any(holds)
}

/// Calls `take` with the name and the Value of each entry in Properties.
pub(in crate::weaviate) fn for_each_property<'a>(
    properties: &'a [u8],
    mut take: impl FnMut(&'a str, &'a [u8]) -> Result<()>,
) -> Result<()> {
    for entry in ProtobufFields::of(properties) {
        let (1, WireValue::Bytes(entry)) = entry? else {
            continue;
        };
        let mut name = "";
        let mut value = &[][..];
        for part in ProtobufFields::of(entry) {
            match part? {
                (1, part) => name = part.text()?,
                (2, part) => value = part.bytes(),
                _ => {}
            }
        }
        take(name, value)?;
    }
    Ok(())
}

/// True if the value contains an `int` that may not be exact.
pub(in crate::weaviate) fn has_possibly_clamped_int(value: &[u8]) -> Result<bool> {
    for kind in ProtobufFields::of(value) {
        let is_doubtful = match kind? {
            (field::INT, int) => POSSIBLY_CLAMPED_INTS.contains(&(int.number() as i64)),
            (field::LIST, list) => list_has_clamped_int(list.bytes())?,
            _ => false,
        };
        if is_doubtful {
            return Ok(true);
        }
    }
    Ok(false)
}

fn list_has_clamped_int(value: &[u8]) -> Result<bool> {
    for kind in ProtobufFields::of(value) {
        if let (list::INTS, ints) = kind? {
            return Ok(eight_byte_chunks(packed_number_bytes(ints.bytes())?)?
                .any(|bytes| POSSIBLY_CLAMPED_INTS.contains(&i64::from_le_bytes(bytes))));
        }
    }
    Ok(false)
}

/// A quick test of whether properties may be nested too deeply. False if there are too few members for [`DEPTH_LIMIT`]
/// levels. A member adds at most two levels: a list and its object.
pub(in crate::weaviate) fn may_be_too_deep(properties: &[u8]) -> bool {
    /// The tag before the value of each member. As a control character, it is rare in text.
    const VALUE_TAG: u8 = 2 << 3 | 2;
    memchr::memchr_iter(VALUE_TAG, properties).count() >= DEPTH_LIMIT / 2
}

/// True if the value has [`DEPTH_LIMIT`] levels or more. Follows objects and object lists, without recursion.
pub(in crate::weaviate) fn is_too_deep(value: &[u8]) -> Result<bool> {
    let is_nested = |kind: &(u64, WireValue<'_>)| matches!(kind.0, field::OBJECT | field::LIST);
    if !ProtobufFields::of(value)
        .last()
        .transpose()?
        .is_some_and(|kind| is_nested(&kind))
    {
        return Ok(false);
    }
    let mut left = vec![(value, 0usize)];
    while let Some((value, depth)) = left.pop() {
        if depth >= DEPTH_LIMIT {
            return Ok(true);
        }
        match ProtobufFields::of(value).last().transpose()? {
            Some((field::OBJECT, object)) => {
                for_each_property(object.bytes(), |_, value| {
                    left.push((value, depth + 1));
                    Ok(())
                })?;
            }
            Some((field::LIST, list)) => {
                let Some((list::OBJECTS, objects)) =
                    ProtobufFields::of(list.bytes()).last().transpose()?
                else {
                    continue;
                };
                for object in ProtobufFields::of(objects.bytes()) {
                    for_each_property(object?.1.bytes(), |_, value| {
                        left.push((value, depth + 2));
                        Ok(())
                    })?;
                }
            }
            _ => {}
        }
    }
    Ok(false)
}

/// Writes a Value as JSON. Returns false and writes nothing if it is null or absent.
pub(in crate::weaviate) fn write_value(value: &[u8], json: &mut String) -> Result<bool> {
    write_value_at(value, json, 0)
}

/// Writes a Value at this depth; a value that is nested too deeply is an error.
fn write_value_at(value: &[u8], json: &mut String, depth: usize) -> Result<bool> {
    if depth >= DEPTH_LIMIT {
        return Err(malformed(&format!("a value {TOO_DEEP}")));
    }
    // The value is a oneof, so the last field counts.
    let Some(kind) = ProtobufFields::of(value).last() else {
        return Ok(false);
    };
    match kind? {
        (field::NULL, _) => return Ok(false),
        (field::NUMBER, number) => write_number(number.double(), json)?,
        (field::BOOL, is) => json.push_str(if is.number() != 0 { "true" } else { "false" }),
        (field::INT, int) => write_int(int.number() as i64, json),
        (field::TEXT | field::DATE | field::UUID | field::BLOB, text) => {
            write_json_string(text.text()?, json)
        }
        (field::LIST, list) => write_list(list.bytes(), json, depth)?,
        (field::OBJECT, object) => write_object(object.bytes(), json, depth)?,
        (field::GEO, geo) => write_geo(geo.bytes(), json)?,
        (field::PHONE, phone) => write_phone(phone.bytes(), json)?,
        (other, _) => return Err(malformed(&format!("a value of the unknown kind {other}"))),
    }
    Ok(true)
}

fn write_number(number: f64, json: &mut String) -> Result<()> {
    if !number.is_finite() {
        return Err(malformed("a property is not a finite number"));
    }
    json.push_str(zmij::Buffer::new().format_finite(number));
    Ok(())
}

fn write_int(int: i64, json: &mut String) {
    json.push_str(itoa::Buffer::new().format(int));
}

fn write_list(value: &[u8], json: &mut String, depth: usize) -> Result<()> {
    json.push('[');
    if let Some(kind) = ProtobufFields::of(value).last() {
        let (kind, values) = kind?;
        write_elements(kind, values.bytes(), json, depth)?;
    }
    json.push(']');
    Ok(())
}

fn write_elements(kind: u64, values: &[u8], json: &mut String, depth: usize) -> Result<()> {
    match kind {
        list::NUMBERS => {
            for bytes in eight_byte_chunks(packed_number_bytes(values)?)? {
                push_comma_unless_first(json);
                write_number(f64::from_le_bytes(bytes), json)?;
            }
        }
        list::INTS => {
            for bytes in eight_byte_chunks(packed_number_bytes(values)?)? {
                push_comma_unless_first(json);
                write_int(i64::from_le_bytes(bytes), json);
            }
        }
        list::BOOLS => write_bools(values, json)?,
        list::TEXTS | list::DATES | list::UUIDS => {
            for text in ProtobufFields::of(values) {
                push_comma_unless_first(json);
                write_json_string(text?.1.text()?, json);
            }
        }
        list::OBJECTS => {
            for object in ProtobufFields::of(values) {
                push_comma_unless_first(json);
                write_object(object?.1.bytes(), json, depth + 1)?;
            }
        }
        other => return Err(malformed(&format!("a list of the unknown kind {other}"))),
    }
    Ok(())
}

/// Adds a comma, except at the start of a list.
fn push_comma_unless_first(json: &mut String) {
    if !json.ends_with('[') {
        json.push(',');
    }
}

fn write_bools(values: &[u8], json: &mut String) -> Result<()> {
    for field in ProtobufFields::of(values) {
        match field?.1 {
            WireValue::Bytes(packed) => {
                for is in packed_varints(packed) {
                    push_comma_unless_first(json);
                    json.push_str(if is? != 0 { "true" } else { "false" });
                }
            }
            single => {
                push_comma_unless_first(json);
                json.push_str(if single.number() != 0 {
                    "true"
                } else {
                    "false"
                });
            }
        }
    }
    Ok(())
}

/// Writes an object. gRPC may return null for absent members; a null is written as null.
fn write_object(properties: &[u8], json: &mut String, depth: usize) -> Result<()> {
    json.push('{');
    let mut is_first = true;
    for_each_property(properties, |name, value| {
        if !std::mem::take(&mut is_first) {
            json.push(',');
        }
        write_json_string(name, json);
        json.push(':');
        if !write_value_at(value, json, depth + 1)? {
            json.push_str("null");
        }
        Ok(())
    })?;
    json.push('}');
    Ok(())
}

fn write_geo(geo: &[u8], json: &mut String) -> Result<()> {
    let mut longitude = 0.0;
    let mut latitude = 0.0;
    for field in ProtobufFields::of(geo) {
        match field? {
            (1, value) => longitude = value.float(),
            (2, value) => latitude = value.float(),
            _ => {}
        }
    }
    if !f32::is_finite(longitude) || !f32::is_finite(latitude) {
        return Err(malformed("coordinates are not finite numbers"));
    }
    let mut buffer = zmij::Buffer::new();
    json.push_str("{\"latitude\":");
    json.push_str(buffer.format_finite(latitude));
    json.push_str(",\"longitude\":");
    json.push_str(buffer.format_finite(longitude));
    json.push('}');
    Ok(())
}

/// Writes the fields of a phone number that can be restored; the server computes the others from them.
fn write_phone(phone: &[u8], json: &mut String) -> Result<()> {
    let mut country = "";
    let mut input = "";
    for field in ProtobufFields::of(phone) {
        match field? {
            (2, value) => country = value.text()?,
            (3, value) => input = value.text()?,
            _ => {}
        }
    }
    json.push_str("{\"defaultCountry\":");
    write_json_string(country, json);
    json.push_str(",\"input\":");
    write_json_string(input, json);
    json.push('}');
    Ok(())
}

/// The packed bytes of the numbers in a gRPC `NumberValues` or `IntValues` message.
fn packed_number_bytes(values: &[u8]) -> Result<&[u8]> {
    match ProtobufFields::of(values).last() {
        Some(field) => Ok(field?.1.bytes()),
        None => Ok(&[]),
    }
}

fn eight_byte_chunks(bytes: &[u8]) -> Result<impl Iterator<Item = [u8; 8]>> {
    let (eight_byte_chunks, rest) = bytes.as_chunks::<8>();
    match rest {
        [] => Ok(eight_byte_chunks.iter().copied()),
        _ => Err(malformed("a list of numbers ends within a number")),
    }
}

#[cfg(test)]
mod tests;
