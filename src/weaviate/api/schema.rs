//! Converts a definition that was read to one that can be created, and reads the settings that this depends on.

use serde_json::{Map, Value};

use crate::error::{Error, Kind, Result};
use crate::model::{Definition, set_member};
use crate::weaviate::api::settings;
use crate::weaviate::capabilities::{Capability, Release};

/// The requests that create a collection with the same definition.
#[derive(Clone, Debug, PartialEq)]
pub struct CreationRequests {
    /// The body for POST /schema.
    pub create: Value,
    /// The body for PUT /schema/{name} afterwards. A class with an unnamed vector and named vectors cannot be created
    /// in one request.
    pub then_update: Option<Value>,
    /// The parts that had to be left out, one sentence each.
    pub left_out: Vec<String>,
}

/// Converts a definition that was read to one that can be created, with the automatic creation and activation of tenants
/// turned off.
pub fn creatable(definition: &Definition) -> Result<CreationRequests> {
    build_creation_requests(definition, disable_auto_tenant_flags)
}

/// Like [`creatable`], but keeps the automatic creation and activation of tenants as they are, so that the collection
/// needs no later update. Any later update of the definition would train PQ and SQ for good.
pub(crate) fn creation_requests_with_final_settings(
    definition: &Definition,
) -> Result<CreationRequests> {
    build_creation_requests(definition, |_| {})
}

/// Builds the requests that create a collection with this definition. `with_tenants` changes a class that has tenants.
fn build_creation_requests(
    definition: &Definition,
    with_tenants: fn(&mut Map<String, Value>),
) -> Result<CreationRequests> {
    let mut value = definition.value()?;
    let mut left_out = Vec::new();
    settings::remove_unsendable_settings(&mut value);
    let class = if is_vectorless(definition)? {
        members_of_class(&mut value)?
    } else {
        default_vectorizer_to_none(&mut value)?
    };
    if definition.has_tenants()? {
        with_tenants(class);
    }
    remove_dropped_vectors(class, &mut left_out);
    let then_update = defer_named_vectors_to_update(class);
    Ok(CreationRequests {
        create: value,
        then_update,
        left_out,
    })
}

/// Sets the vectorizer to `none` if the class has neither a vectorizer nor named vectors, and returns its members.
/// Otherwise the server would take the default of its own configuration.
pub(super) fn default_vectorizer_to_none(class: &mut Value) -> Result<&mut Map<String, Value>> {
    let class = members_of_class(class)?;
    if !class.contains_key("vectorizer") && !class.contains_key("vectorConfig") {
        class.insert("vectorizer".to_owned(), "none".into());
    }
    Ok(class)
}

fn members_of_class(class: &mut Value) -> Result<&mut Map<String, Value>> {
    let no_object = || Error::new(Kind::Incompatible, "the schema is not a JSON object");
    class.as_object_mut().ok_or_else(no_object)
}

/// True if the definition has no setting of an unnamed vector, and no named vector but dropped ones. From 1.40 on, a
/// server creates no vector index for it. [`without_default_vectorizer`] gives it an index on every server.
pub(crate) fn is_vectorless(definition: &Definition) -> Result<bool> {
    let value = definition.value()?;
    let unnamed = ["vectorizer", "vectorIndexType", "vectorIndexConfig"];
    let mut named = value["vectorConfig"].as_object().into_iter().flatten();
    Ok(unnamed.iter().all(|name| is_unset_or_empty(&value[*name]))
        && named.all(|(_, vector)| is_index_dropped(vector)))
}

/// True if a collection with the definition `wanted` is created without a vector index: a server had the collection
/// without one, the user has added none, and a server of this `release` can do that. `original` is the definition as a
/// job has read it from a server. It is `None` for any other, whose author may rely on the default index.
pub(crate) fn stays_vectorless(
    wanted: &Definition,
    original: Option<&Definition>,
    release: Release,
) -> Result<bool> {
    Ok(Capability::VectorlessCollections.is_in(release)
        && original.map_or(Ok(false), is_vectorless)?
        && is_vectorless(wanted)?)
}

fn disable_auto_tenant_flags(class: &mut Map<String, Value>) {
    if let Some(config) = class
        .get_mut("multiTenancyConfig")
        .and_then(Value::as_object_mut)
    {
        for flag in AUTO_TENANT_FLAGS {
            if config.contains_key(flag) {
                config.insert(flag.to_owned(), Value::Bool(false));
            }
        }
    }
}

/// Removes named vectors whose index was dropped. The server returns them with the index type `none`, and refuses to
/// create that.
pub(super) fn remove_dropped_vectors(class: &mut Map<String, Value>, left_out: &mut Vec<String>) {
    let Some(named) = class.get_mut("vectorConfig").and_then(Value::as_object_mut) else {
        return;
    };
    named.retain(|name, vector| {
        let is_index_dropped = is_index_dropped(vector);
        if is_index_dropped {
            left_out.push(format!("the index of vector `{name}` was dropped at the source; its vectors are not restored"));
        }
        !is_index_dropped
    });
    // The server refuses an empty member.
    if named.is_empty() {
        class.remove("vectorConfig");
    }
}

fn is_index_dropped(vector: &Value) -> bool {
    vector.get("vectorIndexType").and_then(Value::as_str) == Some("none")
}

/// The named vectors whose index was dropped. Such vectors can be read but not written.
pub fn dropped_vectors(definition: &Definition) -> Result<Vec<String>> {
    let value = definition.value()?;
    let named = value.get("vectorConfig").and_then(Value::as_object);
    let dropped = named
        .into_iter()
        .flatten()
        .filter(|(_, vector)| is_index_dropped(vector));
    Ok(dropped.map(|(name, _)| name.clone()).collect())
}

/// The named vectors that were dropped in `source`, and that `target` has no index for. Objects keep such a vector
/// until the server has removed it from all of them, which it cannot do in an inactive tenant.
pub(crate) fn abandoned_vectors(source: &Definition, target: &Definition) -> Result<Vec<String>> {
    let mut dropped = dropped_vectors(source)?;
    if !dropped.is_empty() {
        let named = &target.value()?["vectorConfig"];
        dropped.retain(|name| named.get(name).is_none_or(is_index_dropped));
    }
    Ok(dropped)
}

/// The names of the vectors whose index is skipped, with an empty name for the unnamed one. The server accepts them
/// with any number of dimensions.
pub fn unindexed_vectors(definition: &Definition) -> Result<Vec<String>> {
    let value = definition.value()?;
    let named = value.get("vectorConfig").and_then(Value::as_object);
    let named = named.into_iter().flatten();
    let all = named.map(|(name, vector)| (name.as_str(), vector));
    let unindexed = all
        .chain([("", &value)])
        .filter(|(_, vector)| is_index_skipped(vector));
    Ok(unindexed.map(|(name, _)| name.to_owned()).collect())
}

fn is_index_skipped(vector: &Value) -> bool {
    let kind = vector.get("vectorIndexType").and_then(Value::as_str);
    let skip = vector.pointer("/vectorIndexConfig/skip");
    kind.is_none_or(|kind| kind == "hnsw") && skip == Some(&Value::Bool(true))
}

/// The flags for the automatic creation and activation of tenants.
const AUTO_TENANT_FLAGS: [&str; 2] = ["autoTenantCreation", "autoTenantActivation"];

/// The names of the flags for the automatic creation and activation of tenants that a definition enables.
pub fn automation(definition: &Definition) -> Result<Vec<String>> {
    let value = definition.value()?;
    let is_on = |flag: &&str| value["multiTenancyConfig"][*flag] == Value::Bool(true);
    let on = AUTO_TENANT_FLAGS.into_iter().filter(is_on);
    Ok(on.map(str::to_owned).collect())
}

/// The body for PUT /schema/{name} that changes only automation flags of a definition that was just read. The server
/// accepts everything else that it returned, including the zeros in the sharding settings and dropped vectors.
pub fn with_automation(read: &Definition, flags: &[(String, bool)]) -> Result<Value> {
    let mut value = read.value()?;
    for (flag, is_on) in flags {
        set_member(
            &mut value,
            &["multiTenancyConfig", flag],
            Value::Bool(*is_on),
        )?;
    }
    Ok(value)
}

fn defer_named_vectors_to_update(class: &mut Map<String, Value>) -> Option<Value> {
    let has_legacy = class
        .get("vectorIndexType")
        .and_then(Value::as_str)
        .is_some_and(|kind| !kind.is_empty());
    let has_named = class
        .get("vectorConfig")
        .and_then(Value::as_object)
        .is_some_and(|named| !named.is_empty());
    if !(has_legacy && has_named) {
        return None;
    }
    let whole = Value::Object(class.clone());
    class.remove("vectorConfig");
    // The server refuses the settings of a property for a module that no vector has yet. The update brings them (1.39).
    let named = whole["vectorConfig"].as_object().into_iter().flatten();
    let modules = named
        .filter_map(|(_, vector)| vector["vectorizer"].as_object())
        .flat_map(Map::keys);
    let later = Vec::from_iter(modules.filter(|module| whole["vectorizer"] != **module));
    let properties = class.get_mut("properties").and_then(Value::as_array_mut);
    for property in properties.into_iter().flatten() {
        if let Some(settings) = property
            .get_mut("moduleConfig")
            .and_then(Value::as_object_mut)
        {
            settings.retain(|module, _| !later.contains(&module));
        }
    }
    Some(whole)
}

/// The definition with an explicit `vectorizer` if it names none. Otherwise the server would use its default
/// vectorizer and request vectors from it.
pub fn without_default_vectorizer(definition: &Definition) -> Result<Definition> {
    let mut value = definition.value()?;
    let has_legacy = value
        .get("vectorIndexType")
        .is_some_and(|kind| !is_unset_or_empty(kind));
    let named = value.get("vectorConfig").and_then(Value::as_object);
    let has_named =
        named.is_some_and(|named| named.values().any(|vector| !is_index_dropped(vector)));
    let names_one = value
        .get("vectorizer")
        .is_some_and(|name| !is_unset_or_empty(name));
    if names_one || (has_named && !has_legacy) {
        return Ok(definition.clone());
    }
    if let Some(class) = value.as_object_mut() {
        class.insert("vectorizer".to_owned(), "none".into());
    }
    Definition::parse(value.to_string())
}

/// True if a setting has no value. In a definition, absent, null and empty mean the same.
pub(super) fn is_unset_or_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Array(list) => list.is_empty(),
        Value::Object(map) => map.is_empty(),
        Value::String(text) => text.is_empty(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn definition(text: &str) -> Definition {
        Definition::parse(text.to_owned()).unwrap()
    }

    #[test]
    fn for_a_multi_tenant_class_sharding_is_removed_and_automation_disabled() {
        let read = definition(concat!(
            r#"{"class":"A","shardingConfig":{"desiredCount":0},"#,
            r#""multiTenancyConfig":{"enabled":true,"autoTenantCreation":true},"#,
            r#""replicationConfig":{"factor":3,"asyncEnabled":true}}"#,
        ));
        let made = creatable(&read).unwrap().create;
        assert!(made.get("shardingConfig").is_none());
        assert_eq!(made["multiTenancyConfig"]["autoTenantCreation"], false);
        assert_eq!(
            made["replicationConfig"],
            read.value().unwrap()["replicationConfig"]
        );
    }

    #[test]
    fn unnamed_and_named_vectors_need_two_requests_and_a_dropped_index_is_reported() {
        let read = definition(
            r#"{"class":"A","vectorIndexType":"hnsw","vectorConfig":{"a":{"vectorIndexType":"hnsw"},"b":{"vectorIndexType":"none"}}}"#,
        );
        let made = creatable(&read).unwrap();
        assert!(made.create.get("vectorConfig").is_none());
        assert!(made.then_update.unwrap()["vectorConfig"].get("b").is_none());
        assert_eq!(made.left_out.len(), 1);
    }

    #[test]
    fn vectors_whose_index_is_skipped_are_known() {
        let read = definition(concat!(
            r#"{"class":"A","vectorIndexConfig":{"skip":true},"#,
            r#""vectorConfig":{"a":{"vectorIndexType":"hnsw","#,
            r#""vectorIndexConfig":{"skip":true}},"b":{"vectorIndexType":"flat","#,
            r#""vectorIndexConfig":{"skip":true}},"#,
            r#""c":{"vectorIndexConfig":{"skip":false}}}}"#,
        ));
        assert_eq!(unindexed_vectors(&read).unwrap(), ["a", ""]);
    }

    #[test]
    fn settings_of_properties_for_the_module_of_a_later_vector_come_with_the_update() {
        let read = definition(
            r#"{"class":"A","vectorizer":"one","vectorIndexType":"hnsw","vectorConfig":{"b":{"vectorizer":{"two":{}}}},
            "properties":[{"name":"p","moduleConfig":{"one":{},"two":{"skip":true}}}]}"#,
        );
        let found = creatable(&read).unwrap();
        let settings = |class: &Value| class["properties"][0]["moduleConfig"].to_string();
        assert_eq!(settings(&found.create), r#"{"one":{}}"#);
        assert_eq!(
            settings(&found.then_update.unwrap()),
            r#"{"one":{},"two":{"skip":true}}"#
        );
    }
}
