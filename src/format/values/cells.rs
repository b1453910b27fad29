//! The one conversion from a value of a file or of a collection to a property or a vector.
//!
//! The result has exactly the same value. Where that is impossible, or the spelling has two meanings, the error
//! shows the value and says what would help. Such an error costs one object.

use base64_simd::STANDARD;
use serde::{Deserialize, Serialize};

use super::json::{
    JsonObjectWriter, elements_of, invalid_vector_reason, members_of, quoted, short_excerpt,
    unquote_if_json_string,
};
use super::numbers::{
    NumberWithOriginalDigits, format_number_like_server, may_have_thousands_separator,
};
use super::{dates, lists, references};
use crate::format::parquet::NonJsonValue;
use crate::model::{CollectionName, DataType, PropertyType};

/// The words that programs write for a missing value. In a property of type `text` these words are ordinary text.
const MISSING_VALUE_WORDS: [&str; 9] =
    ["", "null", "\\N", "none", "nan", "nat", "na", "n/a", "<na>"];

/// The minus sign of typographers and of some locales.
const MINUS_SIGN: char = '\u{2212}';

/// The maximum nesting depth of a value that is converted. The server accepts no deeper values.
const MAX_DEPTH: u8 = 128;

/// The type of the numbers in a vector that is stored as bytes, little-endian.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum VectorType {
    F16,
    Bf16,
    F32,
    F64,
    I8,
}

/// The kind of source that a value was read from, such as a JSON file or a table. It decides how the value is
/// converted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ValueOrigin {
    #[default]
    Json,
    /// The export of a server.
    Server,
    /// A table of text with this separator.
    Text(u8),
    Parquet,
    /// An existing property that is converted to a new type. Words such as `n/a` do not mean a missing value there.
    Property,
}

impl ValueOrigin {
    pub fn is_table(self) -> bool {
        matches!(self, ValueOrigin::Text(_) | ValueOrigin::Parquet)
    }
}

/// Converts the values of one object, given as JSON text from a file or a collection, to the types of the target's
/// properties and to vectors. Its fields say where the values come from and how to read them.
#[derive(Clone, Copy)]
pub(crate) struct ValueConversion {
    pub origin: ValueOrigin,
    pub coerce_dates: bool,
    pub vector_type: Option<VectorType>,
    /// True if the object has the form of the server's own, with `properties`.
    pub is_of_server: bool,
    /// How many lists and objects are around the value.
    pub depth: u8,
}

/// The converted value as JSON text, or the reason why it cannot be converted.
type ConversionResult = Result<String, String>;

impl ValueConversion {
    fn parse_non_json_value(self, json: &str) -> Option<NonJsonValue> {
        if self.origin == ValueOrigin::Parquet {
            NonJsonValue::parse(json)
        } else {
            None
        }
    }

    /// Converts a value to the type of `property`, or to its natural JSON form without a property. `null` means no
    /// value.
    pub fn convert_to_property(
        mut self,
        json: &str,
        property: Option<&PropertyType>,
    ) -> ConversionResult {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(format!("it is nested more than {MAX_DEPTH} levels deep"));
        }

        let tagged = self.parse_non_json_value(json);
        match tagged {
            Some(NonJsonValue::Unreadable(reason)) => return Err(reason),
            Some(NonJsonValue::F32(bytes)) => {
                return self.convert_to_property(&float_bytes_to_json_list(&bytes, 4)?, property);
            }
            Some(NonJsonValue::F64(bytes)) => {
                return self.convert_to_property(&float_bytes_to_json_list(&bytes, 8)?, property);
            }
            _ if json == "null" => return Ok(json.to_owned()),
            _ => {}
        }

        let Some(property) = property else {
            return self.convert_untyped(json, tagged);
        };
        if self.origin == ValueOrigin::Property {
            return self.convert_to_new_property_type(json, property);
        }
        if !property.is_list {
            return self.convert_single_value(json, property);
        }

        let text = self.convert_to_plain_text(json)?;
        if is_missing_value_word(&text) {
            return Ok("null".to_owned());
        }
        let list =
            lists::printed_list_to_json(&text).map_err(|reason| value_error(&text, reason))?;

        // A list in a cell has its own separators, whatever those of the table are.
        let inner = match self.origin {
            ValueOrigin::Text(_) => ValueConversion {
                origin: ValueOrigin::Json,
                ..self
            },
            _ => self,
        };
        convert_elements(&list, |element| {
            match inner.convert_single_value(element, property)? {
                value if value == "null" => {
                    Err(value_error(&text, "lacks a value, which a list cannot do"))
                }
                value => Ok(value),
            }
        })
    }

    /// Converts the value of an existing property to a new type. A single value becomes a list of one if the new type
    /// is a list, and the reverse. A text that holds a JSON list is read as that list if the new type is a list.
    fn convert_to_new_property_type(self, json: &str, property: &PropertyType) -> ConversionResult {
        let one = |json: &str| {
            let is_of_server = !json.starts_with('"');
            ValueConversion {
                is_of_server,
                ..self
            }
            .convert_single_value(json, property)
        };
        if !property.is_list {
            if !json.starts_with('[') {
                return one(json);
            }
            return match elements_of(json).as_deref() {
                Ok([]) => Ok("null".to_owned()),
                Ok([only]) => one(only),
                _ => Err(value_error(
                    json,
                    "has several values; declare the property as a list",
                )),
            };
        }
        let text = unquote_if_json_string(json);
        let fits =
            |element: &&str| property.data_type != DataType::Text || element.starts_with('"');
        if !json.starts_with('[') && !elements_of(&text).is_ok_and(|all| all.iter().all(fits)) {
            return Ok(format!("[{}]", one(json)?));
        }
        convert_elements(&text, |element| match element {
            "null" => Err(value_error(&text, "lacks a value, which a list cannot do")),
            element => one(element),
        })
    }

    fn convert_untyped(self, json: &str, tagged: Option<NonJsonValue>) -> ConversionResult {
        match tagged {
            Some(NonJsonValue::Bytes(bytes)) => Ok(quoted(&STANDARD.encode_to_string(bytes))),
            Some(NonJsonValue::Day(day)) => Ok(quoted(&format!("{day}T00:00:00Z"))),
            Some(_) => self.convert_to_plain_text(json).map(|text| quoted(&text)),
            None if self.origin != ValueOrigin::Parquet => Ok(json.to_owned()),
            None if json.starts_with('[') => {
                convert_elements(json, |element| self.convert_to_property(element, None))
            }
            None if json.starts_with('{') => self.convert_object_members(json, &[]),
            None => Ok(json.to_owned()),
        }
    }

    /// Converts a JSON value to plain text: a string without its quotes, bytes as UTF-8, anything else as it is
    /// spelled.
    pub fn convert_to_plain_text(self, json: &str) -> ConversionResult {
        match self.parse_non_json_value(json) {
            Some(NonJsonValue::Bytes(bytes)) => String::from_utf8(bytes).map_err(|_| {
                "the bytes are not UTF-8 text; declare the property as `blob`".to_owned()
            }),
            Some(NonJsonValue::Uuid(uuid)) => Ok(uuid.to_string()),
            Some(NonJsonValue::Day(day)) => Ok(day),
            Some(NonJsonValue::Unreadable(reason)) => Err(reason),
            _ => Ok(unquote_if_json_string(json)),
        }
    }

    fn convert_single_value(self, json: &str, property: &PropertyType) -> ConversionResult {
        let tagged = self.parse_non_json_value(json);
        let is_nested = tagged.is_none() && json.starts_with(['[', '{']);
        match (&property.data_type, tagged) {
            _ if json == "null" => Ok(json.to_owned()),
            (_, Some(NonJsonValue::F32(_) | NonJsonValue::F64(_))) => {
                Err("it is a list in a list".to_owned())
            }
            (DataType::Text, None) if json.starts_with('"') => Ok(json.to_owned()),
            (DataType::Text, _) if is_nested => Err(value_error(
                json,
                "is not text; declare the property as a list or as `object`",
            )),
            (DataType::Text, None) if self.origin == ValueOrigin::Property => {
                Ok(quoted(&format_number_like_server(json)))
            }
            (DataType::Text, _) => self.convert_to_plain_text(json).map(|text| quoted(&text)),
            (DataType::Blob | DataType::BlobHash, Some(NonJsonValue::Uuid(uuid))) => {
                Ok(quoted(&STANDARD.encode_to_string(uuid.as_bytes())))
            }
            (DataType::Uuid, Some(NonJsonValue::Bytes(bytes))) if bytes.len() == 16 => {
                let uuid = uuid::Uuid::from_slice(&bytes).map_err(|cause| cause.to_string())?;
                Ok(quoted(&uuid.to_string()))
            }
            (DataType::Blob | DataType::BlobHash, tagged @ Some(NonJsonValue::Bytes(_)))
            | (DataType::Date, tagged @ Some(NonJsonValue::Day(_)))
            | (DataType::Other(_), tagged) => self.convert_untyped(json, tagged),
            _ => {
                let text = self.convert_to_plain_text(json)?;
                let is_blob = matches!(property.data_type, DataType::Blob | DataType::BlobHash);
                if is_missing_value_word(&text) && !is_blob && self.origin != ValueOrigin::Property
                {
                    return Ok("null".to_owned());
                }
                let text = text.trim();
                // The numbers of Parquet, such as decimals, have a type that says what their point means.
                let is_text_cell = self.origin.is_table() && json.starts_with(['"', '{']);
                if is_text_cell
                    && property.data_type == DataType::Int
                    && may_have_thousands_separator(text.trim_start_matches(MINUS_SIGN))
                {
                    return Err(value_error(
                        text,
                        "is ambiguous: the point may separate thousands; write a whole number \
                         without a point, such as 45000 or 45",
                    ));
                }
                self.parse_as_property(text, property)
            }
        }
    }

    /// Parses `text` as a value of a property whose type is not text, such as a number, a boolean or a date.
    fn parse_as_property(self, text: &str, property: &PropertyType) -> ConversionResult {
        let wrong = |reason: &str| value_error(text, reason);
        match &property.data_type {
            DataType::Int | DataType::Number => self
                .convert_to_number(text, &property.data_type)
                .map_err(|reason| wrong(&reason)),
            DataType::Boolean => match text.to_ascii_lowercase().as_str() {
                "true" | "t" | "yes" | "y" | "1" | "1.0" => Ok("true".to_owned()),
                "false" | "f" | "no" | "n" | "0" | "0.0" => Ok("false".to_owned()),
                _ => Err(wrong("is not a boolean; write true or false")),
            },
            DataType::Date => match dates::normalize(text) {
                Some(date) if date.is_assumed && !self.coerce_dates => Err(wrong(
                    "lacks the time or the zone of an RFC3339 date; pass --coerce-dates for midnight and UTC",
                )),
                Some(date) => Ok(quoted(&date.text)),
                None => Err(wrong(
                    "is not an RFC3339 date; write year, month and day, such as 2024-03-05T10:30:00Z",
                )),
            },
            DataType::Uuid => match uuid::Uuid::parse_str(text) {
                Ok(uuid) => Ok(quoted(&uuid.to_string())),
                Err(_) => Err(wrong("is not a UUID")),
            },
            DataType::Blob | DataType::BlobHash => match STANDARD.check(text.as_bytes()) {
                Err(_) if property.data_type == DataType::Blob => Err(wrong("is not base64")),
                _ => Ok(quoted(text)),
            },
            DataType::Reference(targets) => self.convert_to_references(text, targets),
            _ => self.convert_object_members(text, &property.nested),
        }
    }

    fn convert_to_references(self, text: &str, targets: &[CollectionName]) -> ConversionResult {
        let is_list = text.starts_with('[') && elements_of(text).is_ok();
        let text = if is_list {
            &self.convert_untyped(text, None)?
        } else {
            text
        };
        // The references of a collection are written in a pass that takes only those of the source.
        if self.origin != ValueOrigin::Property
            && let Some(beacons) = references::beacons_from_ids(text, targets)
        {
            return Ok(beacons);
        }
        let are_objects = |all: Vec<&str>| all.iter().all(|it| it.starts_with('{'));
        if is_list && elements_of(text).is_ok_and(are_objects) {
            return Ok(text.to_owned());
        }
        Err(value_error(
            text,
            &references::invalid_reference_reason(targets),
        ))
    }

    fn convert_to_number(self, text: &str, data_type: &DataType) -> ConversionResult {
        if self.origin == ValueOrigin::Text(b';') && may_have_thousands_separator(text) {
            return Err(
                "is ambiguous in a table with semicolons: the point may separate \
                 thousands; write it without the point, or with another number of decimals"
                    .to_owned(),
            );
        }
        let text = match text.strip_prefix(MINUS_SIGN) {
            Some(rest) => &format!("-{rest}"),
            None => text,
        };
        let number = NumberWithOriginalDigits::parse(text)?;
        match data_type {
            DataType::Int => number.to_lossless_json_int().or_else(|reason| {
                // The server itself writes a large integer with the digits of its f64 and zeros.
                let is_own = text
                    .parse::<i128>()
                    .is_ok_and(|it| it.unsigned_abs() < 9_223_372_036_854_776_001);
                let is_own = self.is_of_server && is_own && number.to_lossless_json_float().is_ok();
                is_own.then(|| text.to_owned()).ok_or(reason)
            }),
            _ => number.to_lossless_json_float().map(|shortest| {
                let is_json = serde_json::from_str::<serde_json::Number>(text).is_ok();
                if is_json { text.to_owned() } else { shortest }
            }),
        }
    }

    fn convert_object_members(self, json: &str, nested: &[PropertyType]) -> ConversionResult {
        let members =
            members_of(json).map_err(|_| value_error(json, "is not an object in JSON"))?;
        let inner = match self.origin {
            ValueOrigin::Text(_) => ValueConversion {
                origin: ValueOrigin::Json,
                ..self
            },
            _ => self,
        };
        let mut object = JsonObjectWriter::default();
        for (name, value) in members {
            let property = nested.iter().find(|property| property.name == name);
            if self.origin == ValueOrigin::Property && property.is_none() && !nested.is_empty() {
                let reason = format!("has the undeclared member `{}`", short_excerpt(&name));
                return Err(value_error(json, &reason));
            }
            let value = inner.convert_to_property(value, property);
            let value = value.map_err(|reason| format!("`{}`: {reason}", short_excerpt(&name)))?;
            object.add_raw_member(&name, Some(&value));
        }
        Ok(object.close())
    }

    /// Converts a value to a vector, in one of the forms that the JSON lines of an archive use.
    pub fn convert_to_vector(self, json: &str) -> ConversionResult {
        let vector = match self.parse_non_json_value(json) {
            Some(NonJsonValue::F32(bytes)) => bytes_to_base64_f32_vector(&bytes, VectorType::F32)?,
            Some(NonJsonValue::F64(bytes)) => bytes_to_base64_f32_vector(&bytes, VectorType::F64)?,
            Some(NonJsonValue::Bytes(bytes)) => {
                bytes_to_base64_f32_vector(&bytes, self.vector_type_or_f32())?
            }
            Some(NonJsonValue::Uuid(uuid)) => {
                bytes_to_base64_f32_vector(uuid.as_bytes(), self.vector_type_or_f32())?
            }
            Some(_) => {
                return Err(value_error(
                    &self.convert_to_plain_text(json)?,
                    "is not a vector",
                ));
            }
            None if json.starts_with('"') => self.parse_vector_from_string(json)?,
            None => json.to_owned(),
        };
        let Some(refusal) = invalid_vector_reason(&vector) else {
            return Ok(vector);
        };
        if !vector.starts_with('[') {
            return Err(refusal);
        }
        unquote_numbers(&vector)
            .ok()
            .filter(|it| invalid_vector_reason(it).is_none())
            .ok_or(refusal)
    }

    fn vector_type_or_f32(self) -> VectorType {
        self.vector_type.unwrap_or(VectorType::F32)
    }

    /// True if the value is raw bytes from a Parquet file. If they are a vector, the file does not say which type its
    /// numbers have.
    pub fn is_parquet_binary(self, json: &str) -> bool {
        matches!(
            self.parse_non_json_value(json),
            Some(NonJsonValue::Bytes(_) | NonJsonValue::Uuid(_))
        )
    }

    fn parse_vector_from_string(self, json: &str) -> ConversionResult {
        let text = unquote_if_json_string(json);
        let text = text.trim();
        if is_missing_value_word(text) {
            return Ok("null".to_owned());
        }
        if text.starts_with("{\"") && members_of(text).is_ok() {
            return Ok(text.to_owned());
        }
        if !text.starts_with(['[', '(', '{']) {
            let bytes = STANDARD.decode_to_vec(text);
            let bytes = bytes.map_err(|_| {
                value_error(
                    text,
                    "is not a vector; write it as a list, such as [0.5, 1]",
                )
            })?;
            return bytes_to_base64_f32_vector(&bytes, self.vector_type_or_f32());
        }
        let list = lists::printed_list_to_json(text).map_err(|reason| value_error(text, reason))?;
        if !list.contains('"') || list == text {
            return Ok(list);
        }
        // numpy writes `1.` and `1.e-05`, which are no numbers in JSON.
        unquote_numbers(&list)
    }
}

/// True if the JSON value is a string that would be read as the base64 of f32 numbers, were it a vector. The string does
/// not say which type its numbers have.
pub(crate) fn is_base64_of_numbers(json: &str) -> bool {
    let Some(inner) = json.strip_prefix('"') else {
        return false;
    };
    // Most texts show at once that they are none.
    let mut start = inner.trim_matches([' ', '"']).bytes().take(64);
    if !start.all(|it| it.is_ascii_alphanumeric() || b"+/=\\".contains(&it)) {
        return false;
    }
    let text = unquote_if_json_string(json);
    let text = text.trim().as_bytes();
    let is_whole = |length: usize| length > 0 && length.is_multiple_of(size_of::<f32>());
    STANDARD.check(text).is_ok() && STANDARD.decoded_length(text).is_ok_and(is_whole)
}

/// Converts the quoted numbers in a JSON list to numbers: `["0.5"]` becomes `[0.5]`.
fn unquote_numbers(list: &str) -> ConversionResult {
    let number = |(index, part): (usize, &str)| match part.parse::<f64>() {
        _ if index % 2 == 0 => Ok(part.to_owned()),
        Ok(number) if number.is_finite() => {
            Ok(zmij::Buffer::new().format_finite(number).to_owned())
        }
        _ => Err(value_error(part, "is not a finite number")),
    };
    list.split('"').enumerate().map(number).collect()
}

/// Returns the word in a JSON string if it is a marker for a missing value, such as `n/a`. In a text property such a
/// word is ordinary text.
pub(crate) fn as_missing_value_word(json: &str) -> Option<String> {
    let text = (json.len() < 16 && json.starts_with('"')).then(|| unquote_if_json_string(json))?;
    (is_missing_value_word(&text) && !text.trim().is_empty()).then(|| text.trim().to_owned())
}

/// True if words such as `n/a` and `null` mean a missing value in a property of this type.
pub(crate) fn treats_null_words_as_missing(property: &PropertyType) -> bool {
    let takes_any = matches!(
        property.data_type,
        DataType::Text | DataType::Blob | DataType::BlobHash | DataType::Other(_)
    );
    property.is_list || !takes_any
}

fn is_missing_value_word(text: &str) -> bool {
    MISSING_VALUE_WORDS
        .iter()
        .any(|word| text.trim().eq_ignore_ascii_case(word))
}

fn value_error(value: &str, reason: &str) -> String {
    format!(
        "`{}` {reason}",
        short_excerpt(value).replace(['\r', '\n'], " ")
    )
}

/// Converts each element of a JSON list.
fn convert_elements(list: &str, convert: impl Fn(&str) -> ConversionResult) -> ConversionResult {
    let elements = elements_of(list).map_err(|error| value_error(list, error.message()))?;
    let converted: Result<Vec<String>, String> = elements.into_iter().map(convert).collect();
    Ok(format!("[{}]", converted?.join(",")))
}

fn to_byte_array_or_zeros<const N: usize>(bytes: &[u8]) -> [u8; N] {
    bytes.try_into().unwrap_or([0; N])
}

/// Converts little-endian floats of `size` bytes each to a JSON list of numbers. Fails on NaN and infinity.
fn float_bytes_to_json_list(bytes: &[u8], size: usize) -> ConversionResult {
    let spelled = |bytes: &[u8]| {
        let mut buffer = zmij::Buffer::new();
        let text = match size {
            4 => buffer.format(f32::from_le_bytes(to_byte_array_or_zeros(bytes))),
            _ => buffer.format(f64::from_le_bytes(to_byte_array_or_zeros(bytes))),
        };
        match text {
            "NaN" | "inf" | "-inf" => Err(value_error(text, "in the list is not a finite number")),
            text => Ok(text.to_owned()),
        }
    };
    let numbers: Result<Vec<String>, String> = bytes.chunks_exact(size).map(spelled).collect();
    Ok(format!("[{}]", numbers?.join(",")))
}

/// Converts the bytes of a vector with numbers of `vector_type` to a JSON string with the base64 of f32. Numbers of
/// double precision are rounded as the server rounds them.
fn bytes_to_base64_f32_vector(bytes: &[u8], vector_type: VectorType) -> ConversionResult {
    let (size, read): (usize, fn(&[u8]) -> f32) = match vector_type {
        VectorType::I8 => (1, |it| {
            f32::from(i8::from_le_bytes(to_byte_array_or_zeros(it)))
        }),
        VectorType::F16 => (2, |it| {
            half::f16::from_le_bytes(to_byte_array_or_zeros(it)).to_f32()
        }),
        VectorType::Bf16 => (2, |it| {
            f32::from_bits(u32::from(u16::from_le_bytes(to_byte_array_or_zeros(it))) << 16)
        }),
        VectorType::F32 => (4, |it| f32::from_le_bytes(to_byte_array_or_zeros(it))),
        VectorType::F64 => (8, |it| {
            f64::from_le_bytes(to_byte_array_or_zeros(it)) as f32
        }),
    };
    if !bytes.len().is_multiple_of(size) {
        let count = bytes.len();
        return Err(format!(
            "{count} bytes are no vector with {size} bytes for each number; pass --vector-type"
        ));
    }
    if vector_type == VectorType::F32 {
        return Ok(format!("\"{}\"", STANDARD.encode_to_string(bytes)));
    }
    let numbers = bytes.chunks_exact(size).map(read);
    if numbers.clone().any(f32::is_infinite) {
        return Err("a number of the vector is infinite, or too large for f32".to_owned());
    }
    bytes_to_base64_f32_vector(
        &numbers.flat_map(f32::to_le_bytes).collect::<Vec<u8>>(),
        VectorType::F32,
    )
}
