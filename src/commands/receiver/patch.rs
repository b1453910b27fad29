//! Applies a schema patch: a JSON merge patch (RFC 7396) whose `properties` may also be an object by name.
//!
//! By name, `null` drops a property, `name` renames it, and other members change its settings. The settings that name a
//! property follow it. The same holds for `nestedProperties`.

use serde_json::{Map, Value};

use crate::error::{Error, Kind, Result};
use crate::model::{DataType, PropertyType, closest, stored_name};

pub(super) const NESTED: &str = "nestedProperties";

/// The settings of a property in Weaviate 1.39.
const SETTINGS: [&str; 12] = [
    "name",
    "dataType",
    "description",
    "disableDuplicatedReferences",
    "indexFilterable",
    "indexInverted",
    "indexRangeFilters",
    "indexSearchable",
    "moduleConfig",
    NESTED,
    "textAnalyzer",
    "tokenization",
];

/// The changes that a patch makes to properties by their names; none for a patch with a list.
#[derive(Clone, Copy, Default)]
pub(in crate::commands) struct ByName<'a>(Option<&'a Map<String, Value>>);

impl<'a> ByName<'a> {
    pub fn of(patch: Option<&'a Value>) -> Self {
        ByName(patch.and_then(|patch| patch["properties"].as_object()))
    }

    pub fn is_empty(self) -> bool {
        self.0.is_none()
    }

    /// The names that it changes or adds.
    pub fn names(self) -> impl Iterator<Item = &'a String> {
        self.0.into_iter().flat_map(Map::keys)
    }

    fn change_of(self, name: &str) -> Option<&'a Value> {
        let (name, mut all) = (stored_name(name), self.0?.iter());
        all.find(|it| stored_name(it.0) == name).map(|it| it.1)
    }

    /// The name of a property of the source after the patch; `None` if it is dropped.
    pub fn new_name(self, name: &str) -> Option<String> {
        match self.change_of(name) {
            Some(Value::Null) => None,
            change => {
                let new = change.and_then(|it| it["name"].as_str());
                Some(new.map_or_else(|| name.to_owned(), stored_name))
            }
        }
    }

    /// The changes to the members of a property.
    pub fn nested(self, name: &str) -> Self {
        ByName(self.change_of(name).and_then(|it| it[NESTED].as_object()))
    }

    /// Gives the properties of a definition their new names, also in its settings. Nothing is dropped.
    pub fn rename_in(self, class: &mut Value) {
        let rename = |name: &mut Value| {
            if let Some(new) = name.as_str().and_then(|old| self.new_name(old)) {
                *name = new.into();
            }
        };
        let properties = class.get_mut("properties").and_then(Value::as_array_mut);
        let names = properties
            .into_iter()
            .flatten()
            .filter_map(|it| it.get_mut("name"));
        names.for_each(rename);
        for (_, setting) in settings_with_names(class) {
            match setting {
                Value::Array(names) => names.iter_mut().for_each(rename),
                name => rename(name),
            }
        }
    }
}

pub(super) fn refusal(message: impl Into<String>, hint: impl Into<String>) -> Error {
    Error::new(Kind::Usage, message.into())
        .with_kept("nothing was written")
        .with_hint(hint.into())
}

/// True for a setting of a module that holds the names of properties.
pub(super) fn names_properties(setting: &str) -> bool {
    matches!(
        setting,
        "properties" | "referenceProperties" | "titleProperty"
    ) || setting.ends_with("Fields")
}

/// The settings of a definition that name properties, each with its path.
fn settings_with_names(class: &mut Value) -> Vec<(String, &mut Value)> {
    let mut found = Vec::new();
    let mut of_modules = Vec::new();
    for (name, value) in class.as_object_mut().into_iter().flatten() {
        match name.as_str() {
            "moduleConfig" => of_modules.push((name.clone(), value)),
            "vectorConfig" => {
                for (vector, settings) in value.as_object_mut().into_iter().flatten() {
                    let path = format!("vectorConfig.{vector}.vectorizer");
                    of_modules.extend(settings.get_mut("vectorizer").map(|it| (path, it)));
                }
            }
            "objectTtlConfig" if value["enabled"] == true => {
                found.extend(
                    value
                        .get_mut("deleteOn")
                        .map(|it| (format!("{name}.deleteOn"), it)),
                );
            }
            _ => {}
        }
    }
    for (path, modules) in of_modules {
        for (module, settings) in modules.as_object_mut().into_iter().flatten() {
            let settings = settings.as_object_mut().into_iter().flatten();
            let settings = settings.filter(|(name, _)| names_properties(name));
            found.extend(settings.map(|(name, value)| (format!("{path}.{module}.{name}"), value)));
        }
    }
    found
}

/// Applies the patch to a definition.
pub(super) fn apply(class: &mut Value, patch: &Value) -> Result<()> {
    let by_name = ByName::of(Some(patch));
    let Some(changes) = by_name.0 else {
        merge(class, patch);
        return Ok(());
    };
    let properties = changed(&class["properties"], changes, "")?;
    for (_, setting) in settings_with_names(class) {
        let stays = |name: &Value| {
            name.as_str()
                .is_none_or(|it| by_name.new_name(it).is_some())
        };
        if let Some(names) = setting.as_array_mut().filter(|it| it.iter().any(stays)) {
            names.retain(stays);
        }
    }
    by_name.rename_in(class);
    let mut patch = patch.clone();
    patch["properties"] = properties.clone();
    merge(class, &patch);
    let is_gone =
        |name: &&str| by_name.new_name(name).is_none() && position(&properties, name).is_none();
    for (path, setting) in settings_with_names(class) {
        let names = setting
            .as_array()
            .map_or(std::slice::from_ref(&*setting), Vec::as_slice);
        if let Some(name) = names.iter().filter_map(Value::as_str).find(is_gone) {
            return Err(refusal(
                format!("the patch drops `{name}`, which `{path}` needs"),
                format!("keep `{name}`, or change that setting in the same patch"),
            ));
        }
    }
    Ok(())
}

/// True if a change declares a property that the source may lack.
pub(super) fn is_addition(name: &str, change: &Value) -> bool {
    !change["dataType"].is_null() && (change["name"].is_null() || change["name"] == name)
}

/// The place of a property in a list.
pub(super) fn position(list: &Value, name: &str) -> Option<usize> {
    let is_it = |it: &Value| it["name"].as_str().map(stored_name) == Some(stored_name(name));
    list.as_array()?.iter().position(is_it)
}

/// A list of properties with these changes. `within` is the path of their parent with a dot, or empty.
fn changed(list: &Value, changes: &Map<String, Value>, within: &str) -> Result<Value> {
    let old = list.as_array().map_or(&[][..], Vec::as_slice);
    let mut all: Vec<Option<Value>> = old.iter().cloned().map(Some).collect();
    for (name, change) in changes {
        let path = format!("{within}{name}");
        check_change(&path, change)?;
        match position(list, name) {
            Some(at) if change.is_null() => all[at] = None,
            Some(at) => all[at] = Some(with_change(old[at].clone(), change, &path)?),
            None if !is_addition(name, change) => {
                let names = || old.iter().filter_map(|it| it["name"].as_str());
                let hint = match closest(name, names()) {
                    Some(meant) => format!("did you mean `{within}{meant}`?"),
                    None => format!("the properties are: {}", Vec::from_iter(names()).join(", ")),
                };
                return Err(refusal(
                    format!("the patch names `{path}`, which is not a property of the source"),
                    format!("{hint} (a new property needs a `dataType`)"),
                ));
            }
            None => all.push(Some(with_change(
                serde_json::json!({"name": name}),
                change,
                &path,
            )?)),
        }
    }
    Ok(all.into_iter().flatten().collect())
}

/// Refuses what the server would ignore.
fn check_change(path: &str, change: &Value) -> Result<()> {
    let example = "write the settings that change, such as {\"name\": \"other\"} or {\"dataType\": [\"int\"]}, or null to drop the property";
    let settings = match change {
        Value::Null => return Ok(()),
        Value::Object(settings) => settings,
        _ => {
            return Err(refusal(
                format!("in the patch, `{path}` is not an object"),
                example,
            ));
        }
    };
    for (name, value) in settings {
        if value.is_null() && matches!(name.as_str(), "name" | "dataType") {
            return Err(refusal(
                format!("the patch removes the `{name}` of `{path}`"),
                example,
            ));
        }
        let hint = match name.as_str() {
            name if SETTINGS.contains(&name) => continue,
            "skip" => "write {\"moduleConfig\": {\"<MODULE>\": {\"skip\": true}}}".to_owned(),
            "type" | "rename" | "newName" | "drop" => example.to_owned(),
            // Any other name may be a setting of a newer server.
            name => match closest(name, SETTINGS) {
                Some(meant) => format!("did you mean `{meant}`?"),
                None => continue,
            },
        };
        return Err(refusal(
            format!("in the patch, `{name}` of `{path}` is not a setting of a property"),
            hint,
        ));
    }
    Ok(())
}

fn with_change(mut property: Value, change: &Value, path: &str) -> Result<Value> {
    let mut change = change.clone();
    if let Some(nested) = change[NESTED].as_object() {
        change[NESTED] = changed(&property[NESTED], nested, &format!("{path}."))?;
    }
    if let Some(name) = change["name"].as_str() {
        change["name"] = stored_name(name).into();
    }
    if let (Some(old), Some(new)) = (type_of(&property), type_of(&change))
        && let Some(settings) = property.as_object_mut()
    {
        // A text gets the defaults of a text, and is found by keyword searches.
        let is_text = |it: &PropertyType| it.data_type == DataType::Text;
        let becomes_text = is_text(&new) && !is_text(&old);
        settings.retain(|name, _| fits(name, &new) && !(becomes_text && name == "indexSearchable"));
    }
    merge(&mut property, &change);
    Ok(property)
}

/// The type of a property, without its nested properties.
pub(super) fn type_of(property: &Value) -> Option<PropertyType> {
    Some(PropertyType::new("", property["dataType"][0].as_str()?))
}

/// False for a setting that the server refuses to switch on for a property of this type.
pub(super) fn fits(setting: &str, property: &PropertyType) -> bool {
    let data_type = &property.data_type;
    match setting {
        _ if matches!(data_type, DataType::Other(_)) => true,
        "tokenization" | "textAnalyzer" | "indexSearchable" => *data_type == DataType::Text,
        "indexRangeFilters" => {
            !property.is_list
                && matches!(data_type, DataType::Int | DataType::Number | DataType::Date)
        }
        NESTED => *data_type == DataType::Object,
        _ => true,
    }
}

/// RFC 7396: objects are merged by member, null removes a member, and any other value replaces the old one.
pub(super) fn merge(target: &mut Value, patch: &Value) {
    let Value::Object(members) = patch else {
        *target = patch.clone();
        return;
    };
    if !target.is_object() {
        *target = Value::Object(serde_json::Map::new());
    }
    let Value::Object(into) = target else { return };
    for (name, value) in members {
        match value {
            Value::Null => drop(into.remove(name)),
            value => merge(into.entry(name).or_insert(Value::Null), value),
        }
    }
}
