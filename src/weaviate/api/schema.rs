//! Converts a definition that was read to one that can be created, and compares definitions.

use std::fmt;

use serde_json::{Map, Value};

use crate::error::{Error, Kind, Result};
use crate::model::{Definition, is_same_setting, set_member};
use crate::weaviate::api::settings::{self, REPAIR_FLAG};
use crate::weaviate::capabilities::Release;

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
    settings::remove_unsent(&mut value);
    let class = with_vectorizer(&mut value)?;
    if definition.has_tenants()? {
        with_tenants(class);
    }
    drop_dropped_vectors(class, &mut left_out);
    let then_update = split_vectors(class);
    Ok(Creatable {
        create: value,
        then_update,
        left_out,
    })
}

/// The members of a class, with the vectorizer `none` if it names neither one nor named vectors. The server would take the
/// default of its own configuration.
fn with_vectorizer(class: &mut Value) -> Result<&mut Map<String, Value>> {
    let no_object = || Error::new(Kind::Incompatible, "the schema is not a JSON object");
    let class = class.as_object_mut().ok_or_else(no_object)?;
    if !class.contains_key("vectorizer") && !class.contains_key("vectorConfig") {
        class.insert("vectorizer".to_owned(), "none".into());
    }
    Ok(class)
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
    /// The difference in whether the replicas of two replicated collections are repaired in the background, if the servers of
    /// all these releases leave that to the definition. [`definitions_match`] does not report it, so that it stops no job.
    pub(crate) fn in_repair(
        one: &Definition,
        two: &Definition,
        releases: &[Release],
    ) -> Result<Option<SettingDifference>> {
        if one.replicas()?.min(two.replicas()?) < 2
            || !settings::is_stored_by(REPAIR_FLAG, releases)
        {
            return Ok(None);
        }
        let [one, two] = [one.value()?, two.value()?].map(|it| it.pointer(REPAIR_FLAG).cloned());
        let differing = one.zip(two).filter(|(one, two)| one != two);
        Ok(differing.map(|(one, two)| SettingDifference {
            path: REPAIR_FLAG.to_owned(),
            one,
            two,
        }))
    }

    /// The property that only the second definition has. The name of a nested one is its path, such as `meta.source`.
    pub(crate) fn added_property(&self) -> Option<String> {
        let path = self
            .path
            .strip_prefix("/properties/")?
            .replace("/nestedProperties/", ".");
        (self.one.is_null() && !path.contains('/')).then_some(path)
    }

    /// True if the second definition lacks a setting that only tunes the speed of replication or of an index. Newer servers
    /// drop such settings.
    pub(crate) fn is_dropped_tuning(&self) -> bool {
        self.two.is_null() && settings::only_tunes_speed(&self.path, &self.one)
    }

    /// Takes the settings out of `differences` that the server has dropped without harm, and returns the warning about them.
    pub(crate) fn take_dropped_tuning(differences: &mut Vec<SettingDifference>) -> Option<String> {
        let dropped = differences.extract_if(.., |it| it.is_dropped_tuning());
        let dropped = Vec::from_iter(dropped.map(|it| format!("{} was {}", it.path, it.one)));
        (!dropped.is_empty()).then(|| {
            format!(
                "the server has dropped settings that only tune its speed: {}",
                dropped.join("; ")
            )
        })
    }

    /// The names on the path of the setting. Those of properties and vectors are left out, because users choose them.
    fn setting_names(&self) -> Vec<&str> {
        let (mut path, mut names) = (self.path.split('/').skip(1), Vec::new());
        while let Some(name) = path.next() {
            let is_list = match name {
                "properties" | "vectorConfig" => names.is_empty(),
                "nestedProperties" => names == ["properties"],
                _ => false,
            };
            if is_list {
                path.next();
            }
            if !is_list || names.is_empty() {
                names.push(name);
            }
        }
        names
    }

    /// True if a collection with the second value takes the same objects and gives them the same meaning: it differs in
    /// replication, sharding, the tuning of an index, a description, or a module that only serves queries.
    pub(crate) fn is_operational(&self) -> bool {
        let names = self.setting_names();
        let is_candidate = match names[..] {
            ["vectorIndexConfig", ref within @ ..]
            | ["vectorConfig", "vectorIndexConfig", ref within @ ..] => !matches!(
                within,
                [] | ["multivector"] | ["multivector", "aggregation"]
            ),
            ["replicationConfig" | "shardingConfig" | "description", ..] => true,
            ["invertedIndexConfig", setting, ..] => {
                setting.starts_with("index")
                    || ["bm25", "cleanupIntervalSeconds", "stopwords"].contains(&setting)
            }
            ["moduleConfig", module, ..] => {
                module.starts_with("generative-") || module.starts_with("reranker-")
            }
            ["properties", setting] => setting == "description" || setting.starts_with("index"),
            _ => false,
        };
        is_candidate && !self.changes_results_for_good()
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
            && (self.path.ends_with("/multivector/enabled")
                || self.setting_names().into_iter().any(is_serious))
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

/// The settings that differ between two definitions; empty if they match. The order of members is ignored, and so are
/// the settings that only describe the server's internal state or that a job changes.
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
    let mut value = definition.value()?;
    settings::remove_uncompared(&mut value);
    // Callers report a dropped vector through `Creatable::left_out`.
    drop_dropped_vectors(with_vectorizer(&mut value)?, &mut Vec::new());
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
        (zero, Value::Null) | (Value::Null, zero)
            if (*zero == false || zero.as_f64() == Some(0.0))
                && settings::is_zero_if_absent(path) => {}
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
    fn the_repair_flag_is_compared_only_where_both_servers_store_it() {
        let of = |flag: bool| {
            definition(&format!(
                r#"{{"class":"A","replicationConfig":{{"factor":3,"asyncEnabled":{flag}}}}}"#
            ))
        };
        assert!(definitions_match(&of(true), &of(false)).unwrap().is_empty());
        for (other, is_compared) in [("1.37.14", true), ("1.38.0", false), ("unknown", false)] {
            let found = SettingDifference::in_repair(
                &of(true),
                &of(false),
                &["1.28.16".into(), other.into()],
            );
            assert_eq!(found.unwrap().is_some(), is_compared, "{other}");
        }
    }

    #[test]
    fn a_collection_from_before_the_new_keyword_index_equals_its_copy() {
        let old =
            definition(r#"{"class":"A","invertedIndexConfig":{"cleanupIntervalSeconds":60}}"#);
        let new = old.text().replace("60", r#"60,"usingBlockMaxWAND":true"#);
        assert!(
            definitions_match(&old, &definition(&new))
                .unwrap()
                .is_empty()
        );
    }

    #[test]
    fn only_settings_that_keep_the_meaning_of_objects_are_operational() {
        for (path, is_operational) in [
            ("/replicationConfig/factor", true),
            ("/shardingConfig/desiredCount", true),
            ("/vectorIndexConfig/ef", true),
            ("/vectorIndexConfig/hnsw/rq/enabled", true),
            ("/vectorConfig/a/vectorIndexConfig/maxConnections", true),
            ("/invertedIndexConfig/bm25/b", true),
            ("/moduleConfig/generative-openai", true),
            ("/properties/a/description", true),
            ("/vectorIndexConfig/distance", false),
            ("/vectorIndexConfig/skip", false),
            (
                "/vectorConfig/a/vectorIndexConfig/multivector/enabled",
                false,
            ),
            ("/vectorConfig/a/vectorizer/text2vec-x/model", false),
            ("/vectorConfig/description", false),
            ("/vectorIndexType", false),
            ("/moduleConfig/text2vec-x/model", false),
            ("/invertedIndexConfig/tokenizerUserDict", false),
            ("/objectTtlConfig/defaultTtl", false),
            ("/properties/description", false),
            ("/properties/a/dataType/0", false),
            ("/properties/a/tokenization", false),
            ("/properties/a/indexFilterable", false),
        ] {
            let difference = SettingDifference {
                path: path.to_owned(),
                one: true.into(),
                two: false.into(),
            };
            assert_eq!(difference.is_operational(), is_operational, "{path}");
        }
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
