//! The references in a value of another program's file.
//!
//! The server takes a list of beacons. Exports often have only the ids, and Weaviate's clients accept these if the property
//! refers to one collection.

use serde_json::Value;

use super::json::{elements_of, unquote_if_json_string};
use super::lists;
use crate::model::{CollectionName, DataType, ObjectId};

/// Converts an id, or a list with ids, to a JSON list of beacons. `None` if the text has no id, or if the property has
/// several `targets`.
///
/// The beacons name no collection. The server adds it, so they stay right if the collection is renamed.
pub(crate) fn beacons_from_ids(text: &str, targets: &[CollectionName]) -> Option<String> {
    let beacon = |id: &str| {
        let id = ObjectId::parse(id.trim()).ok()?;
        Some(format!(r#"{{"beacon":"weaviate://localhost/{id}"}}"#))
    };
    if targets.len() != 1 {
        return None;
    }
    if let Some(only) = beacon(text) {
        return Some(format!("[{only}]"));
    }
    let list = lists::printed_list_to_json(text).ok()?;
    let elements = elements_of(&list).ok()?;
    let is_reference =
        |element: &str| element.starts_with('{') && id_in_graphql_reply(element).is_none();
    if elements.iter().all(|it| is_reference(it)) {
        return None;
    }
    let converted = elements.into_iter().map(|element| {
        if is_reference(element) {
            Some(element.to_owned())
        } else {
            beacon(&id_in_graphql_reply(element).unwrap_or_else(|| unquote_if_json_string(element)))
        }
    });
    let converted: Vec<String> = converted.collect::<Option<_>>()?;
    Some(format!("[{}]", converted.join(",")))
}

/// The id of a referenced object as a GraphQL reply has it: `{"_additional": {"id": …}}`.
fn id_in_graphql_reply(element: &str) -> Option<String> {
    if !element.contains("_additional") {
        return None;
    }
    let object: Value = serde_json::from_str(element).ok()?;
    if object.get("beacon").is_some() {
        return None;
    }
    object["_additional"]["id"].as_str().map(str::to_owned)
}

/// The message for a value that is not a valid reference to one of `targets`. It shows the accepted forms.
pub(super) fn invalid_reference_reason(targets: &[CollectionName]) -> String {
    let reason = "is not a list of references in JSON";
    if let Some(hint) = targets.first().and_then(DataType::meant_by) {
        return format!("{reason}; {hint}");
    }
    let target = targets.first().map_or("COLLECTION", CollectionName::as_str);
    let form = format!(r#"[{{"beacon": "weaviate://localhost/{target}/UUID"}}]"#);
    match targets {
        [_] => format!("{reason}; write a UUID, a list of UUIDs, or {form}"),
        _ => format!("{reason}; the property refers to several collections, so write {form}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "00000000-0000-4000-8000-00000000000a";

    #[test]
    fn ids_are_references_only_if_the_property_has_one_target() {
        let targets = ["A", "B"].map(|it| CollectionName::parse(it).unwrap());
        let beacon = format!(r#"{{"beacon":"weaviate://localhost/{ID}"}}"#);
        for (text, count) in [
            (ID.to_owned(), Some(1)),
            (ID.to_uppercase(), Some(1)),
            (format!(r#"["{ID}", "{ID}"]"#), Some(2)),
            (format!("['{ID}']"), Some(1)),
            (format!("{{{ID},{ID}}}"), Some(2)),
            (format!(r#"[{beacon},"{ID}"]"#), Some(2)),
            (format!(r#"[{{"_additional":{{"id":"{ID}"}}}}]"#), Some(1)),
            (format!("[{beacon}]"), None),
            (format!(r#"["{ID}", "7"]"#), None),
            ("7".to_owned(), None),
        ] {
            let expected = count.map(|it| format!("[{}]", vec![&*beacon; it].join(",")));
            assert_eq!(beacons_from_ids(&text, &targets[..1]), expected, "{text}");
            assert_eq!(beacons_from_ids(&text, &targets), None, "{text}");
        }
    }
}
