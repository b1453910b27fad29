//! Applies the patch of `--schema-patch` to the schema of a collection.
//!
//! The patch is a JSON merge patch (RFC 7396) with one extension: `properties` may be an object that maps the names of
//! properties to changes, instead of a list that replaces them all. In such a change, `null` drops the property, `name`
//! renames it, and other members change its settings. The same holds for `nestedProperties`. Settings that mention a
//! property, such as the inputs of a vectorizer, follow when it is renamed or dropped.

use serde_json::{Map, Value};

use crate::error::{Error, Kind, Result};
use crate::model::{DataType, PropertyType, closest, stored_name};

/// The member of a property's JSON schema that lists its nested properties.
pub(super) const NESTED_PROPERTIES: &str = "nestedProperties";

/// The members that the JSON schema of a property can have in Weaviate 1.39. They are used to find typing errors in a
/// patch.
const PROPERTY_SETTINGS: [&str; 12] = [
    "name",
    "dataType",
    "description",
    "disableDuplicatedReferences",
    "indexFilterable",
    "indexInverted",
    "indexRangeFilters",
    "indexSearchable",
    "moduleConfig",
    NESTED_PROPERTIES,
    "textAnalyzer",
    "tokenization",
];

/// The part of a schema patch that maps the names of properties to their changes. It is empty if the patch gives
/// `properties` as a list, or not at all.
#[derive(Clone, Copy, Default)]
pub(crate) struct PropertyPatches<'a>(Option<&'a Map<String, Value>>);

impl<'a> PropertyPatches<'a> {
    /// Takes the changes by property name from a schema patch, if it has any.
    pub fn from_schema_patch(patch: Option<&'a Value>) -> Self {
        PropertyPatches(patch.and_then(|patch| patch["properties"].as_object()))
    }

    /// True if there is no schema patch, or if its `properties` is not an object with changes by name.
    pub fn is_empty(self) -> bool {
        self.0.is_none()
    }

    /// The names of the properties that the schema patch drops, changes or adds.
    pub fn property_names(self) -> impl Iterator<Item = &'a String> {
        self.0.into_iter().flat_map(Map::keys)
    }

    /// The patch's entry for the property `name`. The case of the name's first letter does not matter.
    fn patch_entry_for_property(self, name: &str) -> Option<&'a Value> {
        let name = stored_name(name);
        let mut all = self.0?.iter();
        all.find(|(key, _)| stored_name(key) == name)
            .map(|(_, entry)| entry)
    }

    /// The name that a property of the source has after the schema patch; `None` if the patch drops it.
    pub fn property_name_after_patch(self, name: &str) -> Option<String> {
        match self.patch_entry_for_property(name) {
            Some(Value::Null) => None,
            change => {
                let new = change.and_then(|it| it["name"].as_str());
                Some(new.map_or_else(|| name.to_owned(), stored_name))
            }
        }
    }

    /// The patch's changes to the properties that are nested in the property `name`.
    pub fn patches_for_nested_properties(self, name: &str) -> Self {
        PropertyPatches(
            self.patch_entry_for_property(name)
                .and_then(|it| it[NESTED_PROPERTIES].as_object()),
        )
    }

    /// Renames the top-level properties in the JSON schema `class` as the patch says, also in the settings that mention
    /// them. No property is dropped.
    pub fn rename_properties_in_schema(self, class: &mut Value) {
        let rename = |name: &mut Value| {
            if let Some(new) = name
                .as_str()
                .and_then(|old| self.property_name_after_patch(old))
            {
                *name = new.into();
            }
        };
        let names = properties_mut(class).filter_map(|it| it.get_mut("name"));
        names.for_each(rename);
        for (_, setting) in settings_that_name_properties(class) {
            match setting {
                Value::Array(names) => names.iter_mut().for_each(rename),
                name => rename(name),
            }
        }
    }
}

/// The usage error for an invalid schema patch or schema, which also tells the user that nothing was written.
pub(super) fn invalid_schema_error(message: impl Into<String>, hint: impl Into<String>) -> Error {
    Error::new(Kind::Usage, message)
        .with_nothing_written()
        .with_hint(hint)
}

/// The members of a JSON object. Any other value has none.
pub(super) fn members_of(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// The top-level properties of the schema `class`.
pub(super) fn properties_mut(class: &mut Value) -> impl Iterator<Item = &mut Value> {
    let properties = class.get_mut("properties").and_then(Value::as_array_mut);
    properties.into_iter().flatten()
}

/// True if the module setting with this name holds names of properties, as `properties` and `imageFields` do.
pub(super) fn setting_holds_property_names(setting: &str) -> bool {
    matches!(
        setting,
        "properties" | "referenceProperties" | "titleProperty"
    ) || setting.ends_with("Fields")
}

/// The settings in the JSON schema `class` that hold names of properties, each with its path: the inputs of modules,
/// and the date property of a time to live.
fn settings_that_name_properties(class: &mut Value) -> Vec<(String, &mut Value)> {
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
            let settings = settings.filter(|(name, _)| setting_holds_property_names(name));
            found.extend(settings.map(|(name, value)| (format!("{path}.{module}.{name}"), value)));
        }
    }
    found
}

/// Applies a schema patch to the JSON schema `class`, and updates the settings that mention renamed or dropped
/// properties. Refuses a patch that drops a property which a setting still needs.
pub(super) fn apply_schema_patch(class: &mut Value, patch: &Value) -> Result<()> {
    let by_name = PropertyPatches::from_schema_patch(Some(patch));
    let Some(changes) = by_name.0 else {
        apply_merge_patch(class, patch);
        return Ok(());
    };
    let properties = patch_property_list(&class["properties"], changes, "")?;
    for (_, setting) in settings_that_name_properties(class) {
        let stays = |name: &Value| {
            name.as_str()
                .is_none_or(|it| by_name.property_name_after_patch(it).is_some())
        };
        if let Some(names) = setting.as_array_mut().filter(|it| it.iter().any(stays)) {
            names.retain(stays);
        }
    }
    by_name.rename_properties_in_schema(class);
    let mut patch = patch.clone();
    patch["properties"] = properties.clone();
    apply_merge_patch(class, &patch);
    let is_gone = |name: &&str| {
        by_name.property_name_after_patch(name).is_none()
            && index_of_property(&properties, name).is_none()
    };
    for (path, setting) in settings_that_name_properties(class) {
        let names = setting
            .as_array()
            .map_or(std::slice::from_ref(&*setting), Vec::as_slice);
        if let Some(name) = names.iter().filter_map(Value::as_str).find(is_gone) {
            return Err(invalid_schema_error(
                format!("the patch drops `{name}`, which `{path}` needs"),
                format!("keep `{name}`, or change that setting in the same patch"),
            ));
        }
    }
    Ok(())
}

/// True if the patch's `change` for the property `name` can add it as a new property: it has a `dataType` and is no
/// rename.
pub(super) fn can_entry_add_property(name: &str, change: &Value) -> bool {
    !change["dataType"].is_null() && (change["name"].is_null() || change["name"] == name)
}

/// The index of the property `name` in a JSON list of properties. The case of the name's first letter does not matter.
pub(super) fn index_of_property(list: &Value, name: &str) -> Option<usize> {
    let is_it = |it: &Value| it["name"].as_str().map(stored_name) == Some(stored_name(name));
    list.as_array()?.iter().position(is_it)
}

/// Returns the JSON `list` of properties with the patch's `changes` by name applied, and refuses a change to a property
/// that is not in the list. `within` is the path of the parent property with a trailing dot, or empty at the top level.
fn patch_property_list(list: &Value, changes: &Map<String, Value>, within: &str) -> Result<Value> {
    let old = list.as_array().map_or(&[][..], Vec::as_slice);
    let mut all: Vec<Option<Value>> = old.iter().cloned().map(Some).collect();
    for (name, change) in changes {
        let path = format!("{within}{name}");
        check_patch_entry(&path, change)?;
        match index_of_property(list, name) {
            Some(at) if change.is_null() => all[at] = None,
            Some(at) => all[at] = Some(patch_property(old[at].clone(), change, &path)?),
            None if !can_entry_add_property(name, change) => {
                let names = || old.iter().filter_map(|it| it["name"].as_str());
                let hint = match closest(name, names()) {
                    Some(meant) => format!("did you mean `{within}{meant}`?"),
                    None => format!("the properties are: {}", Vec::from_iter(names()).join(", ")),
                };
                return Err(invalid_schema_error(
                    format!("the patch names `{path}`, which is not a property of the source"),
                    format!("{hint} (a new property needs a `dataType`)"),
                ));
            }
            None => all.push(Some(patch_property(
                serde_json::json!({"name": name}),
                change,
                &path,
            )?)),
        }
    }
    Ok(all.into_iter().flatten().collect())
}

/// Refuses a malformed change to the property at `path`, such as one with a misspelt setting that the server would
/// silently ignore.
fn check_patch_entry(path: &str, change: &Value) -> Result<()> {
    let example = "write the settings that change, such as {\"name\": \"other\"} \
        or {\"dataType\": [\"int\"]}, or null to drop the property";
    let settings = match change {
        Value::Null => return Ok(()),
        Value::Object(settings) => settings,
        _ => {
            return Err(invalid_schema_error(
                format!("in the patch, `{path}` is not an object"),
                example,
            ));
        }
    };
    for (name, value) in settings {
        if value.is_null() && matches!(name.as_str(), "name" | "dataType") {
            return Err(invalid_schema_error(
                format!("the patch removes the `{name}` of `{path}`"),
                example,
            ));
        }
        let hint = match name.as_str() {
            name if PROPERTY_SETTINGS.contains(&name) => continue,
            "skip" => "write {\"moduleConfig\": {\"<MODULE>\": {\"skip\": true}}}".to_owned(),
            "type" | "rename" | "newName" | "drop" => example.to_owned(),
            // Any other name may be a setting of a newer server.
            name => match closest(name, PROPERTY_SETTINGS) {
                Some(meant) => format!("did you mean `{meant}`?"),
                None => continue,
            },
        };
        return Err(invalid_schema_error(
            format!("in the patch, `{name}` of `{path}` is not a setting of a property"),
            hint,
        ));
    }
    Ok(())
}

/// Returns the JSON schema of one property with the patch's `change` applied. If the change sets a data type, the old
/// settings that this type cannot have are removed.
fn patch_property(mut property: Value, change: &Value, path: &str) -> Result<Value> {
    let mut change = change.clone();
    if let Some(nested) = change[NESTED_PROPERTIES].as_object() {
        change[NESTED_PROPERTIES] =
            patch_property_list(&property[NESTED_PROPERTIES], nested, &format!("{path}."))?;
    }
    if let Some(name) = change["name"].as_str() {
        change["name"] = stored_name(name).into();
    }
    if let (Some(old), Some(new)) = (
        data_type_of_property(&property),
        data_type_of_property(&change),
    ) && let Some(settings) = property.as_object_mut()
    {
        // A property that becomes a text gets the defaults of a text, so that keyword searches find it.
        let is_text = |it: &PropertyType| it.data_type == DataType::Text;
        let becomes_text = is_text(&new) && !is_text(&old);
        settings.retain(|name, _| {
            type_allows_setting(name, &new) && !(becomes_text && name == "indexSearchable")
        });
    }
    apply_merge_patch(&mut property, &change);
    Ok(property)
}

/// The data type in the JSON schema of a property, without its name and nested properties; `None` if it has no
/// `dataType`.
pub(super) fn data_type_of_property(property: &Value) -> Option<PropertyType> {
    Some(PropertyType::new("", property["dataType"][0].as_str()?))
}

/// True if the server allows this setting to be switched on for a property of this data type. For example, only a text
/// can have a `tokenization`.
pub(super) fn type_allows_setting(setting: &str, property: &PropertyType) -> bool {
    let data_type = &property.data_type;
    match setting {
        _ if matches!(data_type, DataType::Other(_)) => true,
        "tokenization" | "textAnalyzer" | "indexSearchable" => *data_type == DataType::Text,
        "indexRangeFilters" => {
            !property.is_list
                && matches!(data_type, DataType::Int | DataType::Number | DataType::Date)
        }
        NESTED_PROPERTIES => *data_type == DataType::Object,
        _ => true,
    }
}

/// Applies a JSON merge patch (RFC 7396) to `target`: objects are merged member by member, null removes a member, and
/// any other value replaces the old one.
pub(super) fn apply_merge_patch(target: &mut Value, patch: &Value) {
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
            value => apply_merge_patch(into.entry(name).or_insert(Value::Null), value),
        }
    }
}
