//! Definitions as old servers (before 1.24) and old files have them, translated as the server translates them; and the
//! names that the Python client has for some settings.

use serde_json::{Map, Value, json};

use super::Definition;
use crate::error::Result;

impl Definition {
    /// The definition as a current server stores it, and one sentence for each change.
    pub fn translated(&self) -> Result<(Self, Vec<String>)> {
        let mut value = self.value()?;
        let mut notes = Vec::new();
        if let Some(Value::String(class)) = value.get_mut("class") {
            let name = with_first_letter(class, char::to_ascii_uppercase);
            if *class != name {
                notes.push(format!(
                    "collection `{class}` has the name `{name}` on the server"
                ));
                *class = name;
            }
        }
        let properties = value.get_mut("properties").and_then(Value::as_array_mut);
        let properties = properties.into_iter().flatten();
        for property in properties.filter_map(Value::as_object_mut) {
            translate(property, &mut notes);
        }
        translate_index(value.get_mut("vectorIndexConfig"), &mut notes);
        let named = value.get_mut("vectorConfig").and_then(Value::as_object_mut);
        for vector in named.into_iter().flat_map(Map::values_mut) {
            translate_index(vector.get_mut("vectorIndexConfig"), &mut notes);
        }
        if notes.is_empty() {
            Ok((self.clone(), notes))
        } else {
            Ok((Definition::parse(value.to_string())?, notes))
        }
    }
}

/// The name under which the server stores a property: its first letter is in lower case.
pub fn stored_name(name: &str) -> String {
    with_first_letter(name, char::to_ascii_lowercase)
}

fn with_first_letter(name: &str, change: fn(&char) -> char) -> String {
    let mut letters = name.chars();
    let first = letters.next().map(|letter| change(&letter));
    first.into_iter().chain(letters).collect()
}

/// The server ignores the client's names in silence.
fn translate_index(settings: Option<&mut Value>, notes: &mut Vec<String>) {
    let Some(Value::Object(settings)) = settings else {
        return;
    };
    for (theirs, ours) in [
        ("distanceMetric", "distance"),
        ("internalBitCompression", "bitCompression"),
    ] {
        if settings
            .get(ours)
            .is_none_or(|it| Some(it) == settings.get(theirs))
            && let Some(value) = settings.remove(theirs)
        {
            settings.insert(ours.to_owned(), value);
            let note = format!("the setting `{theirs}` has the name `{ours}` on the server");
            if !notes.contains(&note) {
                notes.push(note);
            }
        }
    }
    for inner in settings.values_mut() {
        translate_index(Some(inner), notes);
    }
}

fn translate(property: &mut Map<String, Value>, notes: &mut Vec<String>) {
    let name = property.get("name").and_then(Value::as_str);
    let name = name.unwrap_or_default().to_owned();
    let stored = stored_name(&name);
    if name != stored {
        notes.push(format!(
            "property `{name}` has the name `{stored}` on the server"
        ));
        property.insert("name".to_owned(), json!(stored));
    }

    let data_type = property.get("dataType").and_then(|types| types.get(0));
    let data_type = data_type
        .and_then(Value::as_str)
        .unwrap_or_default()
        .to_owned();
    let tokenization = property.get("tokenization").and_then(Value::as_str);
    let tokenization = tokenization.unwrap_or_default().to_owned();
    if let "string" | "string[]" = data_type.as_str() {
        let text = data_type.replace("string", "text");
        let kept = if tokenization == "field" {
            "field"
        } else {
            "whitespace"
        };
        notes.push(format!(
            "property `{stored}` has the data type `{text}` with the tokenization `{kept}` instead of `{data_type}`"
        ));
        property.insert("dataType".to_owned(), json!([text]));
        property.insert("tokenization".to_owned(), json!(kept));
    } else if !tokenization.is_empty() && is_without_tokenization(&data_type) {
        notes.push(format!(
            "property `{stored}` has no tokenization: its data type is `{data_type}`"
        ));
        property.remove("tokenization");
    }

    if property.remove("cardinality").is_some() {
        notes.push(format!(
            "property `{stored}` has no `cardinality`: servers no longer know it"
        ));
    }

    if let Some(index) = property.remove("indexInverted") {
        notes.push(format!(
            "property `{stored}` has `indexFilterable` and `indexSearchable` instead of `indexInverted`"
        ));
        if index == json!(false) {
            property.insert("indexFilterable".to_owned(), json!(false));
            property.insert("indexSearchable".to_owned(), json!(false));
        }
    }
}

/// True for the simple data types without text. A reference has the name of a collection.
fn is_without_tokenization(data_type: &str) -> bool {
    let simple = data_type.trim_end_matches("[]");
    [
        "int",
        "number",
        "boolean",
        "date",
        "uuid",
        "geoCoordinates",
        "phoneNumber",
        "blob",
    ]
    .contains(&simple)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn translated(property: Value) -> (Value, usize) {
        let definition = json!({"class": "A", "properties": [property]});
        let definition = Definition::parse(definition.to_string()).unwrap();
        let (translated, notes) = definition.translated().unwrap();
        (
            translated.value().unwrap()["properties"][0].clone(),
            notes.len(),
        )
    }

    /// As 1.40 stores them.
    #[test]
    fn old_properties_become_what_the_server_makes_of_them() {
        for (old, new, notes) in [
            (
                json!({"name": "a", "dataType": ["text"]}),
                json!({"name": "a", "dataType": ["text"]}),
                0,
            ),
            (
                json!({"name": "Title", "dataType": ["text"]}),
                json!({"name": "title", "dataType": ["text"]}),
                1,
            ),
            (
                json!({"name": "a", "dataType": ["string"]}),
                json!({"name": "a", "dataType": ["text"], "tokenization": "whitespace"}),
                1,
            ),
            (
                json!({"name": "a", "dataType": ["string"], "tokenization": "word"}),
                json!({"name": "a", "dataType": ["text"], "tokenization": "whitespace"}),
                1,
            ),
            (
                json!({"name": "a", "dataType": ["string[]"], "tokenization": "field"}),
                json!({"name": "a", "dataType": ["text[]"], "tokenization": "field"}),
                1,
            ),
            (
                json!({"name": "a", "dataType": ["int"], "tokenization": "word"}),
                json!({"name": "a", "dataType": ["int"]}),
                1,
            ),
            (
                json!({"name": "a", "dataType": ["int"], "indexInverted": false}),
                json!({"name": "a", "dataType": ["int"], "indexFilterable": false, "indexSearchable": false}),
                1,
            ),
            (
                json!({"name": "a", "dataType": ["text"], "indexInverted": true}),
                json!({"name": "a", "dataType": ["text"]}),
                1,
            ),
            (
                json!({"name": "a", "dataType": ["Other"]}),
                json!({"name": "a", "dataType": ["Other"]}),
                0,
            ),
        ] {
            assert_eq!(translated(old), (new, notes));
        }
    }

    #[test]
    fn a_class_starts_with_a_capital_letter_and_a_current_definition_keeps_its_text() {
        let old = Definition::parse(r#"{"class":"tryArt"}"#.to_owned()).unwrap();
        let (new, notes) = old.translated().unwrap();
        assert_eq!((new.text(), notes.len()), (r#"{"class":"TryArt"}"#, 1));
        let spaced = Definition::parse(r#"{ "class": "A" }"#.to_owned()).unwrap();
        assert_eq!(spaced.translated().unwrap().0.text(), spaced.text());
    }
}
