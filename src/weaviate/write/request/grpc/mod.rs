//! Encodes objects for gRPC: writes BatchObject directly from JSON values and the bytes of f32.
//!
//! Lists and objects are written to separate containers, like the official clients do, because only new servers
//! accept a Struct with lists. Empty lists are listed by name. Vectors are copied bit for bit, including NaN and
//! infinity.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::value::RawValue;

use crate::error::{Error, Kind, Result};
use crate::model::{CollectionName, IdSpelling, Key, plain_json_string};
use crate::pipe::{Vector, decode_vector};
use crate::weaviate::wire::members::for_each_json_member;
use crate::weaviate::wire::protobuf::WriteProtobufFields;
use crate::weaviate::write::request::EncodeObject;

/// The field numbers of BatchObject.Properties and of ObjectPropertiesValue, which have the same content.
#[derive(Clone, Copy)]
struct PropertyFieldNumbers {
    plain: u32,
    numbers: u32,
    texts: u32,
    bools: u32,
    object: u32,
    objects: u32,
    empty: u32,
}

const TOP_LEVEL_FIELD_NUMBERS: PropertyFieldNumbers = PropertyFieldNumbers {
    plain: 1,
    numbers: 4,
    texts: 6,
    bools: 7,
    object: 8,
    objects: 9,
    empty: 10,
};

const NESTED_FIELD_NUMBERS: PropertyFieldNumbers = PropertyFieldNumbers {
    plain: 1,
    numbers: 2,
    texts: 4,
    bools: 5,
    object: 6,
    objects: 7,
    empty: 10,
};

/// Encodes one object at a time for a gRPC batch request.
pub(in crate::weaviate) struct GrpcObjectEncoder {
    head: Vec<u8>,
    properties: EncodedProperties,
    vectors: Vec<u8>,
    floats: Vec<u8>,
    decoded: Vec<u8>,
}

impl Default for GrpcObjectEncoder {
    fn default() -> Self {
        GrpcObjectEncoder {
            head: Vec::new(),
            properties: EncodedProperties::new(TOP_LEVEL_FIELD_NUMBERS),
            vectors: Vec::new(),
            floats: Vec::new(),
            decoded: Vec::new(),
        }
    }
}

impl EncodeObject for GrpcObjectEncoder {
    fn begin(
        &mut self,
        collection: &CollectionName,
        key: &Key,
        spelling: IdSpelling,
    ) -> Result<()> {
        self.head.clear();
        self.properties.clear();
        self.vectors.clear();
        let mut buffer = [0; 36];
        let id = spelling.encode(key.id.0, &mut buffer);
        self.head.add_bytes(1, id.as_bytes());
        self.head.add_bytes(4, collection.as_str().as_bytes());
        if let Some(tenant) = key.tenant.name() {
            self.head.add_bytes(5, tenant.as_bytes());
        }
        Ok(())
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        self.properties.add(name, json)
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<Option<&'static str>> {
        const LEGACY: u32 = 6;
        const NAMED: u32 = 23;
        const SINGLE_FP32: u64 = 1;
        const MULTI_FP32: u64 = 2;
        let decoded = match vector {
            Vector::Json(json) => decode_vector(json, &mut self.decoded)?,
            vector => Some(vector),
        };
        let (floats, kind) = match decoded {
            Some(Vector::Single(bytes)) => (bytes, SINGLE_FP32),
            Some(Vector::Multi { dimensions, rows }) => {
                self.floats.clear();
                add_multi_vector(&mut self.floats, dimensions, rows)?;
                (&self.floats[..], MULTI_FP32)
            }
            Some(Vector::Json(_)) | None => return Ok(None),
        };
        match name {
            None if kind == MULTI_FP32 => {
                return Ok(Some("is a multi-vector, which only named vectors can be"));
            }
            None => self.vectors.add_bytes(LEGACY, floats),
            Some(name) => {
                self.vectors.add_message(NAMED, |vector| {
                    vector.add_bytes(1, name.as_bytes());
                    vector.add_bytes(3, floats);
                    vector.add_number(4, kind);
                });
            }
        }
        Ok(None)
    }

    fn end(&mut self, request: &mut Vec<u8>) {
        const OBJECTS: u32 = 1;
        const PROPERTIES: u32 = 3;
        // Written even if it is empty: without the message, the object would have no properties at all.
        self.head
            .add_message(PROPERTIES, |properties| self.properties.write(properties));
        request.add_pieces(OBJECTS, &[&self.head, &self.vectors]);
    }
}

/// Adds a multi-vector: the number of dimensions, then the rows.
fn add_multi_vector(floats: &mut Vec<u8>, dimensions: usize, rows: &[u8]) -> Result<()> {
    let dimensions = u16::try_from(dimensions).map_err(|_| {
        Error::new(
            Kind::Failed,
            "a multi-vector has more than 65535 dimensions",
        )
    })?;
    floats.extend_from_slice(&dimensions.to_le_bytes());
    floats.extend_from_slice(rows);
    Ok(())
}

/// The properties of an object or a nested object, sorted into their containers.
struct EncodedProperties {
    containers: PropertyFieldNumbers,
    /// The fields of a Struct.
    plain: Vec<u8>,
    /// All other containers.
    others: Vec<u8>,
}

impl EncodedProperties {
    fn new(containers: PropertyFieldNumbers) -> Self {
        EncodedProperties {
            containers,
            plain: Vec::new(),
            others: Vec::new(),
        }
    }

    fn clear(&mut self) {
        self.plain.clear();
        self.others.clear();
    }

    fn write(&self, message: &mut Vec<u8>) {
        message.add_bytes(self.containers.plain, &self.plain);
        message.extend_from_slice(&self.others);
    }

    /// Adds a value, given as JSON text.
    fn add(&mut self, name: &str, json: &str) -> Result<()> {
        match json.as_bytes().first() {
            Some(b'[') => self.add_list(name, &parse::<Vec<&RawValue>>(name, json)?),
            Some(b'{') => self.add_object(name, json),
            _ => self.add_plain(name, json),
        }
    }

    fn add_object(&mut self, name: &str, json: &str) -> Result<()> {
        let object = encode_nested_object(name, json)?;
        self.others.add_message(self.containers.object, |message| {
            message.add_message(1, |value| object.write(value));
            message.add_bytes(2, name.as_bytes());
        });
        Ok(())
    }

    /// Adds a string, number, boolean or null, given as JSON text, to the protobuf `Struct` of plain properties.
    fn add_plain(&mut self, name: &str, json: &str) -> Result<()> {
        const NULL: u32 = 1;
        const NUMBER: u32 = 2;
        const TEXT: u32 = 3;
        const BOOL: u32 = 4;
        self.plain.add_message(1, |entry| {
            entry.add_bytes(1, name.as_bytes());
            entry.add_message(2, |value| {
                match json.as_bytes().first() {
                    Some(b'"') => value.add_bytes(TEXT, decode_json_string(name, json)?.as_bytes()),
                    Some(b't' | b'f') => value.add_bool(BOOL, parse(name, json)?),
                    Some(b'n') => value.add_number(NULL, 0),
                    _ => value.add_double(NUMBER, parse(name, json)?),
                }
                Ok(())
            })
        })
    }

    fn add_list(&mut self, name: &str, list: &[&RawValue]) -> Result<()> {
        let Some(kind) = list.first().map(|first| ListKind::of(first.get())) else {
            self.others
                .add_bytes(self.containers.empty, name.as_bytes());
            return Ok(());
        };
        let mut values = Vec::new();
        for element in list {
            kind.add(&mut values, name, element.get())?;
        }
        self.others
            .add_message(kind.field(self.containers), |message| {
                match kind {
                    ListKind::Numbers => message.add_bytes(3, &values),
                    ListKind::Bools => message.add_bytes(1, &values),
                    ListKind::Texts | ListKind::Objects => message.extend_from_slice(&values),
                }
                message.add_bytes(2, name.as_bytes());
            });
        Ok(())
    }
}

/// The type of the elements in a list.
#[derive(Clone, Copy)]
enum ListKind {
    /// A list of numbers. Also used for `int` lists, because the server stores both as f64.
    Numbers,
    Texts,
    Bools,
    Objects,
}

impl ListKind {
    fn of(first: &str) -> Self {
        match first.as_bytes().first() {
            Some(b'"') => ListKind::Texts,
            Some(b't' | b'f') => ListKind::Bools,
            Some(b'{') => ListKind::Objects,
            _ => ListKind::Numbers,
        }
    }

    fn field(self, containers: PropertyFieldNumbers) -> u32 {
        match self {
            ListKind::Numbers => containers.numbers,
            ListKind::Texts => containers.texts,
            ListKind::Bools => containers.bools,
            ListKind::Objects => containers.objects,
        }
    }

    /// Adds an element in the format of its container.
    fn add(self, values: &mut Vec<u8>, name: &str, json: &str) -> Result<()> {
        match self {
            ListKind::Numbers => values.extend_from_slice(&parse::<f64>(name, json)?.to_le_bytes()),
            ListKind::Bools => values.push(u8::from(parse::<bool>(name, json)?)),
            ListKind::Texts => values.add_bytes(1, decode_json_string(name, json)?.as_bytes()),
            ListKind::Objects => {
                let object = encode_nested_object(name, json)?;
                values.add_message(1, |message| object.write(message));
            }
        }
        Ok(())
    }
}

/// Encodes a nested object.
fn encode_nested_object(name: &str, json: &str) -> Result<EncodedProperties> {
    let mut properties = EncodedProperties::new(NESTED_FIELD_NUMBERS);
    let add = |member: &str, value: &str| properties.add(member, value);
    for_each_json_member(json, add, |cause| unwritable_property_error(name, cause))?;
    Ok(properties)
}

/// The text of a JSON string. Without escapes it is borrowed.
fn decode_json_string<'a>(name: &str, json: &'a str) -> Result<Cow<'a, str>> {
    match plain_json_string(json) {
        Some(plain) => Ok(Cow::Borrowed(plain)),
        None => parse::<String>(name, json).map(Cow::Owned),
    }
}

fn parse<'a, T: Deserialize<'a>>(name: &str, json: &'a str) -> Result<T> {
    serde_json::from_str(json).map_err(|cause| unwritable_property_error(name, cause))
}

fn unwritable_property_error(name: &str, cause: serde_json::Error) -> Error {
    Error::new(
        Kind::Failed,
        format!("property `{name}` holds a value that gRPC cannot carry"),
    )
    .with_cause(cause)
}

#[cfg(test)]
mod tests;
