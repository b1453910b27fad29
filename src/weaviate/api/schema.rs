//! Converts a definition that was read to one that can be created, and compares definitions.

use std::fmt;

use serde_json::{Map, Value};

use crate::error::{Error, Kind, Result};
use crate::model::{Definition, is_same_setting, set_member};
use crate::weaviate::api::quantization::forget_declining;

/// Members that the server adds to the definitions it returns. On creation they are refused or have no meaning.
const DERIVED: [&str; 3] = [
    "bucketGeneration",
    "searchableBlockmax",
    "trackDefaultQuantization",
];

/// Settings that the server leaves out of a definition if they are false.
const OMITTED_IF_FALSE: [&str; 5] = [
    "/indexNullState",
    "/indexPropertyLength",
    "/indexTimestamps",
    "/usingBlockMaxWAND",
    "/asciiFold",
];

/// The requests that create a collection with the same definition.
#[derive(Clone, Debug, PartialEq)]
pub struct Creatable {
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
pub fn creatable(definition: &Definition) -> Result<Creatable> {
    convert(definition, pin_automation)
}

/// Like [`creatable`], with the final settings. Any later update of the definition would train PQ and SQ for good.
pub(crate) fn creatable_as_it_is(definition: &Definition) -> Result<Creatable> {
    convert(definition, |_| {})
}

/// `with_tenants` changes a class that has tenants.
fn convert(
    definition: &Definition,
    with_tenants: fn(&mut Map<String, Value>),
) -> Result<Creatable> {
    let mut value = definition.value()?;
    let mut left_out = Vec::new();
    remove_derived(&mut value);
    let Some(class) = value.as_object_mut() else {
        return Err(Error::new(
            Kind::Incompatible,
            "the definition is not a JSON object",
        ));
    };
    // Without both, the server takes the default vectorizer of its own configuration.
    if !class.contains_key("vectorizer") && !class.contains_key("vectorConfig") {
        class.insert("vectorizer".to_owned(), "none".into());
    }
    if class
        .get("multiTenancyConfig")
        .and_then(|config| config.get("enabled"))
        == Some(&Value::Bool(true))
    {
        // The server returns zeros here, and refuses them: "cannot have both shardingConfig and multiTenancyConfig".
        class.remove("shardingConfig");
        with_tenants(class);
    }
    if let Some(replication) = class
        .get_mut("replicationConfig")
        .and_then(Value::as_object_mut)
    {
        replication.remove("asyncEnabled");
    }
    drop_dropped_vectors(class, &mut left_out);
    let then_update = split_vectors(class);
    Ok(Creatable {
        create: value,
        then_update,
        left_out,
    })
}

fn pin_automation(class: &mut Map<String, Value>) {
    if let Some(config) = class
        .get_mut("multiTenancyConfig")
        .and_then(Value::as_object_mut)
    {
        for flag in AUTOMATION {
            if config.contains_key(flag) {
                config.insert(flag.to_owned(), Value::Bool(false));
            }
        }
    }
}

fn remove_derived(value: &mut Value) {
    match value {
        Value::Object(map) => {
            DERIVED.iter().for_each(|name| {
                map.remove(*name);
            });
            map.values_mut().for_each(remove_derived);
        }
        Value::Array(list) => list.iter_mut().for_each(remove_derived),
        _ => {}
    }
}

/// Removes named vectors whose index was dropped. The server returns them with the index type `none`, and refuses to
/// create that.
fn drop_dropped_vectors(class: &mut Map<String, Value>, left_out: &mut Vec<String>) {
    let Some(named) = class.get_mut("vectorConfig").and_then(Value::as_object_mut) else {
        return;
    };
    named.retain(|name, vector| {
        let is_dropped = is_dropped(vector);
        if is_dropped {
            left_out.push(format!("the index of vector `{name}` was dropped at the source; its vectors are not restored"));
        }
        !is_dropped
    });
    // The server refuses an empty member. Without the member, the class gets an unnamed vector, which remains unused.
    if named.is_empty() {
        class.remove("vectorConfig");
    }
}

fn is_dropped(vector: &Value) -> bool {
    vector.get("vectorIndexType").and_then(Value::as_str) == Some("none")
}

/// The named vectors whose index was dropped. Such vectors can be read but not written.
pub fn dropped_vectors(definition: &Definition) -> Result<Vec<String>> {
    let value = definition.value()?;
    let named = value.get("vectorConfig").and_then(Value::as_object);
    let dropped = named
        .into_iter()
        .flatten()
        .filter(|(_, vector)| is_dropped(vector));
    Ok(dropped.map(|(name, _)| name.clone()).collect())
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
        .filter(|(_, vector)| is_skipped(vector));
    Ok(unindexed.map(|(name, _)| name.to_owned()).collect())
}

fn is_skipped(vector: &Value) -> bool {
    let kind = vector.get("vectorIndexType").and_then(Value::as_str);
    let skip = vector.pointer("/vectorIndexConfig/skip");
    kind.is_none_or(|kind| kind == "hnsw") && skip == Some(&Value::Bool(true))
}

/// The flags for the automatic creation and activation of tenants.
const AUTOMATION: [&str; 2] = ["autoTenantCreation", "autoTenantActivation"];

/// The automation flags that are enabled in a definition.
pub fn automation(definition: &Definition) -> Result<Vec<String>> {
    let value = definition.value()?;
    let is_on = |flag: &&str| value["multiTenancyConfig"][*flag] == Value::Bool(true);
    let on = AUTOMATION.into_iter().filter(is_on);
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

fn split_vectors(class: &mut Map<String, Value>) -> Option<Value> {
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

/// A setting that differs between two definitions.
#[derive(Clone, Debug, PartialEq)]
pub struct SettingDifference {
    /// A JSON pointer to the setting.
    pub path: String,
    /// The value in the first definition; null if it is not set there.
    pub one: Value,
    /// The value in the second definition; null if it is not set there.
    pub two: Value,
}

impl SettingDifference {
    /// The property that only the second definition has. The name of a nested one is its path, such as `meta.source`.
    pub(crate) fn added_property(&self) -> Option<String> {
        let path = self
            .path
            .strip_prefix("/properties/")?
            .replace("/nestedProperties/", ".");
        (self.one.is_null() && !path.contains('/')).then_some(path)
    }

    /// True if queries get other results with the second value, and the server does not allow changing it later.
    pub(crate) fn changes_results_for_good(&self) -> bool {
        const MEANINGS: [&str; 6] = [
            "distance",
            "dataType",
            "vectorIndexType",
            "tokenization",
            "textAnalyzer",
            "skip",
        ];
        // A query that needs one of these indexes fails without it. A further index does no harm.
        const INDEXES: [&str; 5] = [
            "indexFilterable",
            "indexSearchable",
            "indexNullState",
            "indexPropertyLength",
            "indexTimestamps",
        ];
        let is_serious =
            |name| MEANINGS.contains(&name) || INDEXES.contains(&name) && self.one == true;
        self.added_property().is_none()
            && (self.path.ends_with("/multivector/enabled") || self.path.split('/').any(is_serious))
    }
}

impl fmt::Display for SettingDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SettingDifference { path, one, two } = self;
        match self.added_property() {
            Some(name) => write!(f, "it has the further property `{name}`"),
            None => write!(f, "{path}: expected {one}, found {two}"),
        }
    }
}

/// The settings that differ between two definitions; empty if they match. Members added by the server, the order of
/// members, and the automation flags of tenants are ignored.
pub fn definitions_match(one: &Definition, two: &Definition) -> Result<Vec<SettingDifference>> {
    let mut differences = Vec::new();
    compare(
        "",
        &comparable(one)?,
        &comparable(two)?,
        false,
        &mut differences,
    );
    Ok(differences)
}

/// Like [`definitions_match`], but settings that `asked` does not contain may have any value in `made`. Documents of
/// other programs leave out defaults, and older servers had fewer settings.
pub fn definition_holds(asked: &Definition, made: &Definition) -> Result<Vec<SettingDifference>> {
    let mut differences = Vec::new();
    compare(
        "",
        &comparable(asked)?,
        &comparable(made)?,
        true,
        &mut differences,
    );
    Ok(differences)
}

fn comparable(definition: &Definition) -> Result<Value> {
    let creatable = creatable(definition)?;
    let mut value = creatable.then_update.unwrap_or(creatable.create);
    forget_declining(&mut value);
    sort_by_name(value.get_mut("properties"));
    Ok(value)
}

/// Sorts the properties, because an update may change their order.
fn sort_by_name(properties: Option<&mut Value>) {
    if let Some(list) = properties.and_then(Value::as_array_mut) {
        list.sort_by_key(|property| {
            property
                .get("name")
                .and_then(Value::as_str)
                .unwrap_or_default()
                .to_owned()
        });
        list.iter_mut()
            .for_each(|property| sort_by_name(property.get_mut("nestedProperties")));
    }
}

fn compare(
    path: &str,
    one: &Value,
    two: &Value,
    may_be_silent: bool,
    differences: &mut Vec<SettingDifference>,
) {
    if let Some(names) = names_of(one, two) {
        for name in names {
            let path = format!("{path}/{name}");
            let (one, two) = (named(one, name), named(two, name));
            compare(&path, one, two, may_be_silent, differences);
        }
        return;
    }
    match (one, two) {
        (Value::Object(ours), Value::Object(theirs)) => {
            let names: std::collections::BTreeSet<&String> =
                ours.keys().chain(theirs.keys()).collect();
            for name in names {
                if may_be_silent && !ours.contains_key(name) {
                    continue;
                }
                let (one, two) = (
                    ours.get(name).unwrap_or(&Value::Null),
                    theirs.get(name).unwrap_or(&Value::Null),
                );
                compare(
                    &format!("{path}/{name}"),
                    one,
                    two,
                    may_be_silent,
                    differences,
                );
            }
        }
        (Value::Array(ours), Value::Array(theirs)) if ours.len() == theirs.len() => {
            for (index, (one, two)) in ours.iter().zip(theirs).enumerate() {
                compare(
                    &format!("{path}/{index}"),
                    one,
                    two,
                    may_be_silent,
                    differences,
                );
            }
        }
        _ if is_same_setting(one, two) || (is_void(one) && is_void(two)) => {}
        (Value::Bool(false), Value::Null) | (Value::Null, Value::Bool(false))
            if OMITTED_IF_FALSE.iter().any(|name| path.ends_with(name)) => {}
        // A class with only named vectors has no member `vectorizer`, which means the same as no module.
        _ if path == "/vectorizer" && is_no_module(one) && is_no_module(two) => {}
        _ => differences.push(SettingDifference {
            path: path.to_owned(),
            one: one.clone(),
            two: two.clone(),
        }),
    }
}

/// The names in both lists of properties; one of the lists may be missing. `None` for other values.
fn names_of<'a>(one: &'a Value, two: &'a Value) -> Option<std::collections::BTreeSet<&'a str>> {
    let names = |list: &'a Value| match list {
        Value::Null => Some(Vec::new()),
        Value::Array(list) => list
            .iter()
            .map(|entry| entry.get("name")?.as_str())
            .collect::<Option<Vec<&str>>>(),
        _ => None,
    };
    let all = [names(one)?, names(two)?].concat();
    (!all.is_empty()).then(|| all.into_iter().collect())
}

/// The property with this name, or null.
fn named<'a>(list: &'a Value, name: &str) -> &'a Value {
    let entries = list.as_array().into_iter().flatten();
    let mut named = entries.filter(|entry| entry["name"] == name);
    named.next().unwrap_or(&Value::Null)
}

fn is_no_module(value: &Value) -> bool {
    is_void(value) || value == "none"
}

/// The definition with an explicit `vectorizer` if it names none. Otherwise the server would use its default
/// vectorizer and request vectors from it.
pub fn without_default_vectorizer(definition: &Definition) -> Result<Definition> {
    let mut value = definition.value()?;
    let has_legacy = value
        .get("vectorIndexType")
        .is_some_and(|kind| !is_void(kind));
    let named = value.get("vectorConfig").and_then(Value::as_object);
    let has_named = named.is_some_and(|named| named.values().any(|vector| !is_dropped(vector)));
    let names_one = value.get("vectorizer").is_some_and(|name| !is_void(name));
    if names_one || (has_named && !has_legacy) {
        return Ok(definition.clone());
    }
    if let Some(class) = value.as_object_mut() {
        class.insert("vectorizer".to_owned(), "none".into());
    }
    Definition::parse(value.to_string())
}

/// In a definition, absent, null and empty mean the same.
fn is_void(value: &Value) -> bool {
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
        let read = definition(
            r#"{"class":"A","shardingConfig":{"desiredCount":0},"multiTenancyConfig":{"enabled":true,"autoTenantCreation":true},"replicationConfig":{"factor":1,"asyncEnabled":false}}"#,
        );
        let made = creatable(&read).unwrap().create;
        assert!(made.get("shardingConfig").is_none());
        assert_eq!(made["multiTenancyConfig"]["autoTenantCreation"], false);
        assert_eq!(made["replicationConfig"], serde_json::json!({"factor": 1}));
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
        let read = definition(
            r#"{"class":"A","vectorIndexConfig":{"skip":true},"vectorConfig":{"a":{"vectorIndexType":"hnsw","vectorIndexConfig":{"skip":true}},"b":{"vectorIndexType":"flat","vectorIndexConfig":{"skip":true}},"c":{"vectorIndexConfig":{"skip":false}}}}"#,
        );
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

    #[test]
    fn equivalent_definitions_match() {
        let one = definition(
            r#"{"class":"A","properties":[{"name":"a"},{"name":"b","description":""}],"x":{"bucketGeneration":2,"k":1}}"#,
        );
        let two =
            definition(r#"{"x":{"k":1},"class":"A","properties":[{"name":"b"},{"name":"a"}]}"#);
        assert!(definitions_match(&one, &two).unwrap().is_empty());
        let three =
            definition(r#"{"x":{"k":2},"class":"A","properties":[{"name":"b"},{"name":"a"}]}"#);
        let differences = definitions_match(&one, &three).unwrap();
        assert_eq!(differences[0].to_string(), "/x/k: expected 1, found 2");
        assert_eq!(differences.len(), 1);
    }
}
