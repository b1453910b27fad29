//! The data types of properties.

use std::fmt;

use serde_json::Value;

use crate::model::CollectionName;

/// The data type of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DataType {
    /// Text.
    Text,
    /// An integer; the server stores it as f64.
    Int,
    /// An f64.
    Number,
    /// True or false.
    Boolean,
    /// A time with a time zone.
    Date,
    /// A UUID.
    Uuid,
    /// Base64-encoded bytes.
    Blob,
    /// The hash of a blob, computed by the server.
    BlobHash,
    /// Latitude and longitude.
    GeoCoordinates,
    /// A phone number. The server computes most of its fields.
    PhoneNumber,
    /// An object with nested properties.
    Object,
    /// Cross-references to objects in these collections.
    Reference(Vec<CollectionName>),
    /// A type that this version does not know.
    Other(String),
}

impl DataType {
    /// A hint if the collection that a property refers to is a data type with a capital letter.
    pub(crate) fn meant_by(target: &CollectionName) -> Option<String> {
        let typed = target.as_str();
        let mut spellings = [typed.to_lowercase(), super::stored_name(typed)].into_iter();
        let meant = spellings.find(|name| !matches!(DataType::parse(name), DataType::Other(_)))?;
        Some(format!(
            "`{typed}` is not a data type; did you mean `{meant}`?"
        ))
    }

    /// Parses the name of a type, without the `[]` of a list.
    fn parse(name: &str) -> Self {
        match name {
            // `string` is the name of `text` before server version 1.19.
            "text" | "string" => DataType::Text,
            "int" => DataType::Int,
            "number" => DataType::Number,
            "boolean" => DataType::Boolean,
            "date" => DataType::Date,
            "uuid" => DataType::Uuid,
            "blob" => DataType::Blob,
            "blobHash" => DataType::BlobHash,
            "geoCoordinates" => DataType::GeoCoordinates,
            "phoneNumber" => DataType::PhoneNumber,
            "object" => DataType::Object,
            name => match reference_target(name) {
                Some(target) => DataType::Reference(vec![target]),
                None => DataType::Other(name.to_owned()),
            },
        }
    }
}

/// The names of data types start with a lower-case letter, those of collections with a capital.
fn reference_target(name: &str) -> Option<CollectionName> {
    let is_name =
        super::without_namespace(name).starts_with(|first: char| first.is_ascii_uppercase());
    if !is_name {
        return None;
    }
    CollectionName::parse(name).ok()
}

impl fmt::Display for DataType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            DataType::Text => "text",
            DataType::Int => "int",
            DataType::Number => "number",
            DataType::Boolean => "boolean",
            DataType::Date => "date",
            DataType::Uuid => "uuid",
            DataType::Blob => "blob",
            DataType::BlobHash => "blobHash",
            DataType::GeoCoordinates => "geoCoordinates",
            DataType::PhoneNumber => "phoneNumber",
            DataType::Object => "object",
            DataType::Reference(targets) => {
                let names: Vec<&str> = targets.iter().map(CollectionName::as_str).collect();
                return f.write_str(&names.join(", "));
            }
            DataType::Other(name) => name,
        })
    }
}

/// A property and its type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PropertyType {
    /// The name of the property.
    pub name: String,
    /// The type of its value, or of each value in its list.
    pub data_type: DataType,
    /// True if it has a list of values. False for references, although they are always lists.
    pub is_list: bool,
    /// The nested properties of an object.
    pub nested: Vec<PropertyType>,
}

impl PropertyType {
    /// True if the server accepts this name for a property. It reserves no names for nested ones.
    pub(crate) fn is_valid_name(name: &str, is_nested: bool) -> bool {
        const RESERVED: [&str; 3] = ["id", "_id", "_additional"];
        name.starts_with(|it: char| !it.is_ascii_digit())
            && name
                .chars()
                .all(|it| it.is_ascii_alphanumeric() || it == '_')
            && (is_nested || !RESERVED.contains(&super::stored_name(name).as_str()))
    }

    /// A property with a data type as written in a definition, such as `int[]`, without nested properties.
    pub fn new(name: &str, data_type: &str) -> Self {
        let element = data_type.strip_suffix("[]");
        PropertyType {
            name: name.to_owned(),
            data_type: DataType::parse(element.unwrap_or(data_type)),
            is_list: element.is_some(),
            nested: Vec::new(),
        }
    }

    /// The properties of a definition or of an object property.
    pub(super) fn all(properties: Option<&Value>) -> Vec<Self> {
        let list = properties.and_then(Value::as_array);
        list.into_iter().flatten().filter_map(Self::read).collect()
    }

    fn read(property: &Value) -> Option<Self> {
        let types = property.get("dataType")?.as_array()?;
        let types: Vec<&str> = types.iter().filter_map(Value::as_str).collect();
        let mut read = PropertyType::new(property.get("name")?.as_str()?, types.first()?);
        read.nested = PropertyType::all(property.get("nestedProperties"));
        if let DataType::Reference(targets) = &mut read.data_type {
            *targets = types.into_iter().filter_map(reference_target).collect();
        }
        Some(read)
    }

    /// The collections that it refers to; empty if it holds no cross-references.
    pub fn targets(&self) -> &[CollectionName] {
        match &self.data_type {
            DataType::Reference(targets) => targets,
            _ => &[],
        }
    }

    /// True if it holds cross-references.
    pub fn is_reference(&self) -> bool {
        matches!(self.data_type, DataType::Reference(_))
    }

    /// The data type as written in a definition.
    pub fn type_name(&self) -> String {
        let suffix = if self.is_list { "[]" } else { "" };
        format!("{}{suffix}", self.data_type)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_data_type_is_written_as_it_was_read() {
        for name in [
            "text",
            "int",
            "number",
            "boolean",
            "date",
            "uuid",
            "blob",
            "blobHash",
            "geoCoordinates",
            "phoneNumber",
            "object",
            "vector3000",
            "Author",
        ] {
            for spelled in [name.to_owned(), format!("{name}[]")] {
                let property = PropertyType::new("p", &spelled);
                assert_eq!(property.type_name(), spelled);
                assert_eq!(property.is_reference(), name == "Author");
            }
        }
        assert_eq!(PropertyType::new("p", "string[]").type_name(), "text[]");
    }
}
