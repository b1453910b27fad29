//! The one conversion from a value of a file or of a collection to a property or a vector.
//!
//! The result has exactly the same value. Where that is impossible, or the spelling has two meanings, the error
//! shows the value and says what would help. Such an error costs one object.

use base64_simd::STANDARD;
use serde::{Deserialize, Serialize};

use super::json::{
    JsonObjectWriter, elements_of, members_of, plain_text, quoted, short_excerpt, vector_refusal,
};
use super::numbers::{Number, as_server_spells, may_have_thousands_separator};
use super::{dates, lists, references};
use crate::format::parquet::TaggedValue;
use crate::model::{CollectionName, DataType, PropertyType};

/// How programs write a missing value. In a property of type `text` these words are text.
const MISSING_VALUE_WORDS: [&str; 9] =
    ["", "null", "\\N", "none", "nan", "nat", "na", "n/a", "<na>"];

/// Values are converted down to this depth; the server accepts no deeper ones.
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

/// Where a value comes from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Origin {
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

impl Origin {
    pub fn is_table(self) -> bool {
        matches!(self, Origin::Text(_) | Origin::Parquet)
    }
}

/// How the values of one object are converted.
#[derive(Clone, Copy)]
pub(crate) struct ValueConversion {
    pub origin: Origin,
    pub coerce_dates: bool,
    pub vector_type: Option<VectorType>,
    /// True if the object has the form of the server's own, with `properties`.
    pub is_of_server: bool,
    /// How many lists and objects are around the value.
    pub depth: u8,
}

/// The converted value as JSON text, or the reason why it cannot be converted.
type Converted = Result<String, String>;

impl ValueConversion {
    fn tagged(self, json: &str) -> Option<TaggedValue> {
        if self.origin == Origin::Parquet {
            TaggedValue::parse(json)
        } else {
            None
        }
    }

    /// Converts a value to the type of `property`, or to its natural JSON form without a property. `null` means no
    /// value.
    pub fn property(mut self, json: &str, property: Option<&PropertyType>) -> Converted {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(format!("it is nested more than {MAX_DEPTH} levels deep"));
        }
        let tagged = self.tagged(json);
        match tagged {
            Some(TaggedValue::Unreadable(reason)) => return Err(reason),
            Some(TaggedValue::F32(bytes)) => {
                return self.property(&float_list(&bytes, 4)?, property);
            }
            Some(TaggedValue::F64(bytes)) => {
                return self.property(&float_list(&bytes, 8)?, property);
            }
            _ if json == "null" => return Ok(json.to_owned()),
            _ => {}
        }
        let Some(property) = property else {
            return self.convert_untyped(json, tagged);
        };
        if self.origin == Origin::Property {
            return self.retyped(json, property);
        }
        if !property.is_list {
            return self.convert_single_value(json, property);
        }
        let text = self.text(json)?;
        if is_missing(&text) {
            return Ok("null".to_owned());
        }
        let list = lists::as_json(&text).map_err(|reason| value_error(&text, reason))?;
        // A list in a cell has its own separators, whatever those of the table are.
        let inner = match self.origin {
            Origin::Text(_) => ValueConversion {
                origin: Origin::Json,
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

    /// Converts the value of an existing property to a new type. A single value and a list of one stand for each other.
    /// A text that holds a list in JSON stands for that list.
    fn retyped(self, json: &str, property: &PropertyType) -> Converted {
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
        let text = plain_text(json);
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

    fn convert_untyped(self, json: &str, tagged: Option<TaggedValue>) -> Converted {
        match tagged {
            Some(TaggedValue::Bytes(bytes)) => Ok(quoted(&STANDARD.encode_to_string(bytes))),
            Some(TaggedValue::Day(day)) => Ok(quoted(&format!("{day}T00:00:00Z"))),
            Some(_) => self.text(json).map(|text| quoted(&text)),
            None if self.origin != Origin::Parquet => Ok(json.to_owned()),
            None if json.starts_with('[') => {
                convert_elements(json, |element| self.property(element, None))
            }
            None if json.starts_with('{') => self.object(json, &[]),
            None => Ok(json.to_owned()),
        }
    }

    /// The value as text: a string without its quotes, bytes as UTF-8, anything else as it is spelled.
    pub fn text(self, json: &str) -> Converted {
        match self.tagged(json) {
            Some(TaggedValue::Bytes(bytes)) => String::from_utf8(bytes).map_err(|_| {
                "the bytes are not UTF-8 text; declare the property as `blob`".to_owned()
            }),
            Some(TaggedValue::Uuid(uuid)) => Ok(uuid.to_string()),
            Some(TaggedValue::Day(day)) => Ok(day),
            Some(TaggedValue::Unreadable(reason)) => Err(reason),
            _ => Ok(plain_text(json)),
        }
    }

    fn convert_single_value(self, json: &str, property: &PropertyType) -> Converted {
        let tagged = self.tagged(json);
        let is_nested = tagged.is_none() && json.starts_with(['[', '{']);
        match (&property.data_type, tagged) {
            _ if json == "null" => Ok(json.to_owned()),
            (_, Some(TaggedValue::F32(_) | TaggedValue::F64(_))) => {
                Err("it is a list in a list".to_owned())
            }
            (DataType::Text, None) if json.starts_with('"') => Ok(json.to_owned()),
            (DataType::Text, _) if is_nested => Err(value_error(
                json,
                "is not text; declare the property as a list or as `object`",
            )),
            (DataType::Text, None) if self.origin == Origin::Property => {
                Ok(quoted(&as_server_spells(json)))
            }
            (DataType::Text, _) => self.text(json).map(|text| quoted(&text)),
            (DataType::Blob | DataType::BlobHash, Some(TaggedValue::Uuid(uuid))) => {
                Ok(quoted(&STANDARD.encode_to_string(uuid.as_bytes())))
            }
            (DataType::Uuid, Some(TaggedValue::Bytes(bytes))) if bytes.len() == 16 => {
                let uuid = uuid::Uuid::from_slice(&bytes).map_err(|cause| cause.to_string())?;
                Ok(quoted(&uuid.to_string()))
            }
            (DataType::Blob | DataType::BlobHash, tagged @ Some(TaggedValue::Bytes(_)))
            | (DataType::Date, tagged @ Some(TaggedValue::Day(_)))
            | (DataType::Other(_), tagged) => self.convert_untyped(json, tagged),
            _ => {
                let text = self.text(json)?;
                let is_blob = matches!(property.data_type, DataType::Blob | DataType::BlobHash);
                if is_missing(&text) && !is_blob && self.origin != Origin::Property {
                    return Ok("null".to_owned());
                }
                self.parse_as_property(text.trim(), property)
            }
        }
    }

    /// Parses `text` as a value of a property whose type is not text, such as a number, a boolean or a date.
    fn parse_as_property(self, text: &str, property: &PropertyType) -> Converted {
        let wrong = |reason: &str| value_error(text, reason);
        match &property.data_type {
            DataType::Int | DataType::Number => self
                .number(text, &property.data_type)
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
            DataType::Reference(targets) => self.references(text, targets),
            _ => self.object(text, &property.nested),
        }
    }

    fn references(self, text: &str, targets: &[CollectionName]) -> Converted {
        let is_list = text.starts_with('[') && elements_of(text).is_ok();
        let text = if is_list {
            &self.convert_untyped(text, None)?
        } else {
            text
        };
        // The references of a collection are written in a pass that takes only those of the source.
        if self.origin != Origin::Property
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

    fn number(self, text: &str, data_type: &DataType) -> Converted {
        if self.origin == Origin::Text(b';') && may_have_thousands_separator(text) {
            return Err(
                "is ambiguous in a table with semicolons: the point may separate \
                 thousands; write it without the point, or with another number of decimals"
                    .to_owned(),
            );
        }
        // Typographers and some locales have a minus sign of their own.
        let text = match text.strip_prefix('\u{2212}') {
            Some(rest) => &format!("-{rest}"),
            None => text,
        };
        let number = Number::parse(text)?;
        match data_type {
            DataType::Int => number.as_int().or_else(|reason| {
                // The server itself writes a large integer with the digits of its f64 and zeros.
                let is_own = text
                    .parse::<i128>()
                    .is_ok_and(|it| it.unsigned_abs() < 9_223_372_036_854_776_001);
                let is_own = self.is_of_server && is_own && number.as_float().is_ok();
                is_own.then(|| text.to_owned()).ok_or(reason)
            }),
            _ => number.as_float().map(|shortest| {
                let is_json = serde_json::from_str::<serde_json::Number>(text).is_ok();
                if is_json { text.to_owned() } else { shortest }
            }),
        }
    }

    fn object(self, json: &str, nested: &[PropertyType]) -> Converted {
        let members =
            members_of(json).map_err(|_| value_error(json, "is not an object in JSON"))?;
        let inner = match self.origin {
            Origin::Text(_) => ValueConversion {
                origin: Origin::Json,
                ..self
            },
            _ => self,
        };
        let mut object = JsonObjectWriter::default();
        for (name, value) in members {
            let property = nested.iter().find(|property| property.name == name);
            if self.origin == Origin::Property && property.is_none() && !nested.is_empty() {
                let reason = format!("has the undeclared member `{}`", short_excerpt(&name));
                return Err(value_error(json, &reason));
            }
            let value = inner.property(value, property);
            let value = value.map_err(|reason| format!("`{}`: {reason}", short_excerpt(&name)))?;
            object.raw(&name, Some(&value));
        }
        Ok(object.close())
    }

    /// Converts a value to a vector, in one of the forms that the JSON lines of an archive use.
    pub fn vector(self, json: &str) -> Converted {
        let vector = match self.tagged(json) {
            Some(TaggedValue::F32(bytes)) => vector_from_bytes(&bytes, VectorType::F32)?,
            Some(TaggedValue::F64(bytes)) => vector_from_bytes(&bytes, VectorType::F64)?,
            Some(TaggedValue::Bytes(bytes)) => {
                vector_from_bytes(&bytes, self.binary_vector_type())?
            }
            Some(TaggedValue::Uuid(uuid)) => {
                vector_from_bytes(uuid.as_bytes(), self.binary_vector_type())?
            }
            Some(_) => return Err(value_error(&self.text(json)?, "is not a vector")),
            None if json.starts_with('"') => self.vector_in_text(json)?,
            None => json.to_owned(),
        };
        let Some(refusal) = vector_refusal(&vector) else {
            return Ok(vector);
        };
        if !vector.starts_with('[') {
            return Err(refusal);
        }
        unquoted_numbers(&vector)
            .ok()
            .filter(|it| vector_refusal(it).is_none())
            .ok_or(refusal)
    }

    fn binary_vector_type(self) -> VectorType {
        self.vector_type.unwrap_or(VectorType::F32)
    }

    /// True if the value is raw bytes. The file does not say which type of numbers such a vector has.
    pub fn is_bytes(self, json: &str) -> bool {
        matches!(
            self.tagged(json),
            Some(TaggedValue::Bytes(_) | TaggedValue::Uuid(_))
        )
    }

    fn vector_in_text(self, json: &str) -> Converted {
        let text = plain_text(json);
        let text = text.trim();
        if is_missing(text) {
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
            return vector_from_bytes(&bytes, self.binary_vector_type());
        }
        let list = lists::as_json(text).map_err(|reason| value_error(text, reason))?;
        if !list.contains('"') || list == text {
            return Ok(list);
        }
        // numpy writes `1.` and `1.e-05`, which are no numbers in JSON.
        unquoted_numbers(&list)
    }
}

/// Converts the quoted numbers in a JSON list to numbers: `["0.5"]` becomes `[0.5]`.
fn unquoted_numbers(list: &str) -> Converted {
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
pub(crate) fn word_for_missing(json: &str) -> Option<String> {
    let text = (json.len() < 16 && json.starts_with('"')).then(|| plain_text(json))?;
    (is_missing(&text) && !text.trim().is_empty()).then(|| text.trim().to_owned())
}

/// True if words such as `n/a` and `null` mean a missing value in a property of this type.
pub(crate) fn has_words_for_missing(property: &PropertyType) -> bool {
    let takes_any = matches!(
        property.data_type,
        DataType::Text | DataType::Blob | DataType::BlobHash | DataType::Other(_)
    );
    property.is_list || !takes_any
}

fn is_missing(text: &str) -> bool {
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
fn convert_elements(list: &str, convert: impl Fn(&str) -> Converted) -> Converted {
    let elements = elements_of(list).map_err(|error| value_error(list, error.message()))?;
    let converted: Result<Vec<String>, String> = elements.into_iter().map(convert).collect();
    Ok(format!("[{}]", converted?.join(",")))
}

fn array<const N: usize>(bytes: &[u8]) -> [u8; N] {
    bytes.try_into().unwrap_or([0; N])
}

/// Floats of `size` bytes each as a JSON list.
fn float_list(bytes: &[u8], size: usize) -> Converted {
    let spelled = |bytes: &[u8]| {
        let mut buffer = zmij::Buffer::new();
        let text = match size {
            4 => buffer.format(f32::from_le_bytes(array(bytes))),
            _ => buffer.format(f64::from_le_bytes(array(bytes))),
        };
        match text {
            "NaN" | "inf" | "-inf" => Err(value_error(text, "in the list is not a finite number")),
            text => Ok(text.to_owned()),
        }
    };
    let numbers: Result<Vec<String>, String> = bytes.chunks_exact(size).map(spelled).collect();
    Ok(format!("[{}]", numbers?.join(",")))
}

/// Numbers of this type as base64 of f32. Those of double precision are rounded as the server rounds them.
fn vector_from_bytes(bytes: &[u8], vector_type: VectorType) -> Converted {
    let (size, read): (usize, fn(&[u8]) -> f32) = match vector_type {
        VectorType::I8 => (1, |it| f32::from(i8::from_le_bytes(array(it)))),
        VectorType::F16 => (2, |it| half::f16::from_le_bytes(array(it)).to_f32()),
        VectorType::Bf16 => (2, |it| {
            f32::from_bits(u32::from(u16::from_le_bytes(array(it))) << 16)
        }),
        VectorType::F32 => (4, |it| f32::from_le_bytes(array(it))),
        VectorType::F64 => (8, |it| f64::from_le_bytes(array(it)) as f32),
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
    vector_from_bytes(
        &numbers.flat_map(f32::to_le_bytes).collect::<Vec<u8>>(),
        VectorType::F32,
    )
}
