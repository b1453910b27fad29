//! Shows without a key, and without opening a holder, that the holder's objects fit a later schema.
//!
//! The proof works in one direction only. A schema that fails it may fit all the same; a restore then opens the holder
//! and compares the two schemas, and a backup reads the tenants again.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::error::Result;
use crate::model::Definition;

/// A checksum of what in a schema gives its objects their meaning: the names and types of the properties, and the
/// vectors with their models. The default fits no schema.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct SchemaShape {
    /// The number of properties that the checksum covers.
    properties: usize,
    checksum: String,
}

impl SchemaShape {
    pub fn of(definition: &Definition) -> Result<Self> {
        Ok(SchemaShape::of_first(&definition.value()?, usize::MAX))
    }

    /// True if the `later` schema has this shape, apart from properties that were added at its end.
    pub fn fits(&self, later: &Definition) -> bool {
        let later = later.value();
        later.is_ok_and(|it| SchemaShape::of_first(&it, self.properties) == *self)
    }

    /// The shape of `schema` with at most `count` of its properties.
    fn of_first(schema: &Value, count: usize) -> Self {
        let properties = schema["properties"].as_array().into_iter().flatten();
        let properties = Vec::from_iter(properties.take(count).map(name_and_type));
        let named = schema["vectorConfig"].as_object().into_iter().flatten();
        let named = Vec::from_iter(named.map(|(name, it)| json!([name, it["vectorizer"]])));
        let module = schema["vectorizer"].as_str().unwrap_or_default();
        let text = json!([properties, named, module, schema["moduleConfig"][module]]).to_string();
        SchemaShape {
            properties: properties.len(),
            checksum: blake3::hash(text.as_bytes()).to_hex()[..32].to_owned(),
        }
    }
}

/// The name and the type of a property, with those of its nested properties.
fn name_and_type(property: &Value) -> Value {
    let nested = property["nestedProperties"]
        .as_array()
        .into_iter()
        .flatten();
    let nested = Vec::from_iter(nested.map(name_and_type));
    json!([property["name"], property["dataType"], nested])
}
