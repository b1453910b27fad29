//! Definitions that refer to each other: renames collections in them, and creates them in an order that the server
//! accepts.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::error::Result;
use crate::model::without_namespace;
use crate::model::{CollectionName, Definition, Renames, set_member};

/// The definition with another name. References to its own collection are renamed too.
pub fn with_name(definition: &Definition, name: &CollectionName) -> Result<Definition> {
    let renames = Renames::of([(definition.name()?, name.clone())])?;
    with_names(definition, &renames)
}

/// The definition with new names for its own collection and those that it refers to.
pub fn with_names(definition: &Definition, renames: &Renames) -> Result<Definition> {
    if renames.is_empty() {
        return Ok(definition.clone());
    }
    let mut value = definition.value()?;
    let name = definition.name()?;
    let name = Value::from(renames.name(name.as_str()));
    set_member(&mut value, &["class"], name)?;
    let properties = value.get_mut("properties").and_then(Value::as_array_mut);
    let targets = properties
        .into_iter()
        .flatten()
        .filter_map(|property| property.get_mut("dataType")?.as_array_mut())
        .flatten();
    for target in targets {
        if let Some(name) = target.as_str().map(|name| renames.name(name).to_owned()) {
            *target = Value::from(name);
        }
    }
    Definition::parse(value.to_string())
}

/// The definition without the properties that hold references.
pub fn without_references(definition: &Definition) -> Result<Definition> {
    let references = definition.references()?;
    retain_properties(definition, |property| {
        let mut names = references.iter();
        !names.any(|reference| property["name"] == *reference.name)
    })
}

/// The definition with only these properties.
pub fn with_properties(definition: &Definition, names: &BTreeSet<String>) -> Result<Definition> {
    retain_properties(definition, |property| {
        property["name"]
            .as_str()
            .is_some_and(|name| names.contains(name))
    })
}

fn retain_properties(
    definition: &Definition,
    is_kept: impl Fn(&Value) -> bool,
) -> Result<Definition> {
    let mut value = definition.value()?;
    if let Some(properties) = value.get_mut("properties").and_then(Value::as_array_mut) {
        properties.retain(is_kept);
    }
    Definition::parse(value.to_string())
}

/// The definition with multi-tenancy enabled.
pub(crate) fn with_multi_tenancy_enabled(definition: Definition) -> Result<Definition> {
    if definition.has_tenants()? {
        return Ok(definition);
    }
    let mut value = definition.value()?;
    set_member(&mut value, &["multiTenancyConfig", "enabled"], true.into())?;
    Definition::parse(value.to_string())
}

/// Removes properties from `create`, the body of a creation, and returns them. The server refuses a definition that refers
/// to a missing collection. So the first property that refers to a collection outside of `existing` is removed, and all
/// properties after it. Add them in the returned order after all collections exist; this keeps the order of the properties.
pub fn split_references(create: &mut Value, existing: &BTreeSet<CollectionName>) -> Vec<Value> {
    let own = create.get("class").cloned();
    let is_there = |target: &Value| {
        let name = target.as_str().unwrap_or_default();
        let is_reference =
            without_namespace(name).starts_with(|first: char| first.is_ascii_uppercase());
        !is_reference
            || Some(target) == own.as_ref()
            || existing.iter().any(|existing| existing.as_str() == name)
    };
    let Some(properties) = create.get_mut("properties").and_then(Value::as_array_mut) else {
        return Vec::new();
    };
    let is_ready = |property: &Value| {
        let types = property["dataType"].as_array();
        types.into_iter().flatten().all(is_there)
    };
    let kept = properties.iter().take_while(|property| is_ready(property));
    let kept = kept.count();
    properties.split_off(kept)
}

/// The properties of other collections that refer to this one, in the form `Book.by`.
pub fn referring(name: &CollectionName, collections: &[Definition]) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for definition in collections {
        let other = definition.name()?;
        let references = definition.references()?.into_iter();
        let to_it =
            references.filter(|reference| other != *name && reference.targets().contains(name));
        found.extend(to_it.map(|reference| format!("{other}.{}", reference.name)));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn name(name: &str) -> CollectionName {
        CollectionName::parse(name).unwrap()
    }

    fn definition() -> Definition {
        let text = json!({"class": "A", "properties": [
            {"name": "t", "dataType": ["text"]}, {"name": "own", "dataType": ["A"]},
            {"name": "by", "dataType": ["B", "A", "C"]}, {"name": "u", "dataType": ["text"]}]});
        Definition::parse(text.to_string()).unwrap()
    }

    #[test]
    fn a_renamed_collection_refers_to_itself_with_its_new_name() {
        let renamed = with_name(&definition(), &name("N")).unwrap();
        assert_eq!(renamed.name().unwrap(), name("N"));
        let properties = renamed.value().unwrap()["properties"].clone();
        assert_eq!(properties[2]["dataType"], json!(["B", "N", "C"]));
    }

    #[test]
    fn data_types_follow_the_new_names_of_a_group() {
        let renames = Renames::of([(name("A"), name("B")), (name("B"), name("A2"))]).unwrap();
        let renamed = with_names(&definition(), &renames).unwrap();
        assert_eq!(renamed.name().unwrap(), name("B"));
        let properties = renamed.value().unwrap()["properties"].clone();
        assert_eq!(properties[1]["dataType"], json!(["B"]));
        assert_eq!(properties[2]["dataType"], json!(["A2", "B", "C"]));
        assert_eq!(properties[0]["dataType"], json!(["text"]));
    }

    #[test]
    fn a_definition_without_references_keeps_its_other_properties() {
        let without = without_references(&definition()).unwrap();
        let properties = without.value().unwrap()["properties"].clone();
        let names = [&properties[0]["name"], &properties[1]["name"]];
        assert_eq!(names, ["t", "u"]);
        assert_eq!(properties.as_array().unwrap().len(), 2);
    }

    #[test]
    fn properties_that_refer_to_a_collection_are_found() {
        let all = [definition()];
        assert_eq!(referring(&name("C"), &all).unwrap(), ["A.by"]);
        assert!(referring(&name("A"), &all).unwrap().is_empty());
    }

    #[test]
    fn all_properties_from_the_first_with_a_missing_target_are_removed() {
        let split = |existing: &[&str]| {
            let mut create = definition().value().unwrap();
            let existing = existing.iter().map(|existing| name(existing)).collect();
            let later = split_references(&mut create, &existing);
            let names = |list: &[Value]| -> Vec<String> {
                let names = list
                    .iter()
                    .map(|it| it["name"].as_str().unwrap().to_owned());
                names.collect()
            };
            (
                names(create["properties"].as_array().unwrap()),
                names(&later),
            )
        };
        let all = |(kept, later): (Vec<String>, Vec<String>)| (kept.join(" "), later.join(" "));
        assert_eq!(all(split(&["B"])), ("t own".into(), "by u".into()));
        assert_eq!(
            all(split(&["B", "C"])),
            ("t own by u".into(), String::new())
        );
    }
}
