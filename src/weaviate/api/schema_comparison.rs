//! Compares two definitions setting by setting, and says what each difference means for the objects and their queries.
//!
//! `settings.rs` lists the settings that are not compared, because they only record the state of the server.

use std::collections::BTreeSet;
use std::fmt;

use serde_json::Value;

use crate::error::Result;
use crate::model::{Definition, is_same_setting};
use crate::weaviate::api::schema::{
    default_vectorizer_to_none, is_unset_or_empty, remove_dropped_vectors,
};
use crate::weaviate::api::settings::{self, ASYNC_REPLICATION_FLAG};
use crate::weaviate::capabilities::Release;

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
    /// Compares the flag for asynchronous replication (the repair of replicas in the background) in two definitions.
    /// `None` if it is equal, if a collection is not replicated, or if a server of one of these releases does not leave
    /// the flag to the definition. [`definitions_match`] does not report this difference, so that it stops no job.
    pub(crate) fn in_async_replication(
        one: &Definition,
        two: &Definition,
        releases: &[Release],
    ) -> Result<Option<SettingDifference>> {
        if one.replicas()?.min(two.replicas()?) < 2
            || !settings::is_stored_unchanged_by(ASYNC_REPLICATION_FLAG, releases)
        {
            return Ok(None);
        }
        let [one, two] =
            [one.value()?, two.value()?].map(|it| it.pointer(ASYNC_REPLICATION_FLAG).cloned());
        let differing = one.zip(two).filter(|(one, two)| one != two);
        Ok(differing.map(|(one, two)| SettingDifference {
            path: ASYNC_REPLICATION_FLAG.to_owned(),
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

    /// True if the first definition lacks a setting that only tunes the speed of replication or of an index. Newer servers
    /// add such settings.
    pub(crate) fn is_added_tuning(&self) -> bool {
        self.one.is_null() && settings::only_tunes_speed(&self.path, &self.two)
    }

    /// True if only the second definition has a named vector, or has any at all.
    pub(crate) fn adds_named_vectors(&self) -> bool {
        self.one.is_null() && self.setting_names() == ["vectorConfig"]
    }

    /// True if only the second definition has the setting, and it is known to give queries other results.
    pub(crate) fn is_new_and_changes_results(&self) -> bool {
        let removal = SettingDifference {
            path: self.path.clone(),
            one: self.two.clone(),
            two: Value::Null,
        };
        self.one.is_null()
            && self.two != false
            && (removal.permanently_changes_query_results()
                || self.path.ends_with("/tokenizerUserDict"))
    }

    /// True if an upgrade of the server may have made the second definition from the first. An upgrade drops tuning,
    /// and adds settings with defaults that turn nothing on.
    pub(crate) fn may_come_from_upgrade(&self) -> bool {
        const SET_ONLY_BY_USERS: [&str; 4] = [
            "description",
            "moduleConfig",
            "stopwordPresets",
            "stopwords",
        ];
        let names = self.setting_names();
        let is_chosen = self.added_property().is_some()
            || self.adds_named_vectors()
            || self.two["enabled"] == true
            || self.is_new_and_changes_results()
            || names.iter().any(|it| SET_ONLY_BY_USERS.contains(it));
        self.one.is_null() && !is_chosen || self.is_dropped_tuning()
    }

    /// Takes the settings out of `differences` that the server has dropped without harm, and returns the warning about them.
    pub(crate) fn take_dropped_tuning_as_warning(
        differences: &mut Vec<SettingDifference>,
    ) -> Option<String> {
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
        let mut path = self.path.split('/').skip(1);
        let mut names = Vec::new();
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
    pub(crate) fn keeps_meaning_of_objects(&self) -> bool {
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
        is_candidate && !self.permanently_changes_query_results()
    }

    /// True if queries get other results with the second value, and the server does not allow changing it later.
    pub(crate) fn permanently_changes_query_results(&self) -> bool {
        const RESULT_CHANGING_SETTINGS: [&str; 6] = [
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
        let is_serious = |name| {
            RESULT_CHANGING_SETTINGS.contains(&name) || INDEXES.contains(&name) && self.one == true
        };
        self.added_property().is_none()
            && (self.path.ends_with("/multivector/enabled")
                || self.setting_names().into_iter().any(is_serious))
    }

    /// A phrase for the difference, with its values as `show` writes them.
    pub(crate) fn describe(&self, show: fn(&Value) -> String) -> String {
        let SettingDifference { path, one, two } = self;
        match self.added_property() {
            Some(name) => format!("it has the further property `{name}`"),
            None => format!("{path}: expected {}, found {}", show(one), show(two)),
        }
    }
}

impl fmt::Display for SettingDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(Value::to_string))
    }
}

/// The value of a setting as JSON, with `{…}` for each object that has members. One such object can fill a screen.
pub(crate) fn abridged(value: &Value) -> String {
    match value {
        Value::Object(members) if !members.is_empty() => "{…}".to_owned(),
        Value::Array(all) => format!("[{}]", Vec::from_iter(all.iter().map(abridged)).join(",")),
        other => other.to_string(),
    }
}

/// The settings that differ between two definitions; empty if they match. The order of members is ignored, and so are
/// the settings that only describe the server's internal state or that a job changes.
pub fn definitions_match(one: &Definition, two: &Definition) -> Result<Vec<SettingDifference>> {
    all_differences(one, two, false)
}

/// Like [`definitions_match`], but settings that `asked` does not contain may have any value in `made`. Documents of
/// other programs leave out defaults, and older servers had fewer settings.
pub fn definition_holds(asked: &Definition, made: &Definition) -> Result<Vec<SettingDifference>> {
    all_differences(asked, made, true)
}

/// The settings that differ between two definitions. With `skips_unset`, a setting that `one` does not contain may have
/// any value in `two`.
fn all_differences(
    one: &Definition,
    two: &Definition,
    skips_unset: bool,
) -> Result<Vec<SettingDifference>> {
    let one = comparable_definition(one)?;
    let two = comparable_definition(two)?;
    let mut all = Vec::new();
    collect_differences("", &one, &two, skips_unset, &mut all);
    Ok(all)
}

fn comparable_definition(definition: &Definition) -> Result<Value> {
    let mut value = definition.value()?;
    settings::remove_uncompared_settings(&mut value);
    // Callers report a dropped vector through `CreationRequests::left_out`.
    remove_dropped_vectors(default_vectorizer_to_none(&mut value)?, &mut Vec::new());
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

fn collect_differences(
    path: &str,
    one: &Value,
    two: &Value,
    skips_unset: bool,
    differences: &mut Vec<SettingDifference>,
) {
    if let Some(names) = union_of_property_names(one, two) {
        for name in names {
            let path = format!("{path}/{name}");
            let one = property_named(one, name);
            let two = property_named(two, name);
            collect_differences(&path, one, two, skips_unset, differences);
        }
        return;
    }
    match (one, two) {
        (Value::Object(ours), Value::Object(theirs)) => {
            let names: BTreeSet<&String> = ours.keys().chain(theirs.keys()).collect();
            for name in names {
                if skips_unset && !ours.contains_key(name) {
                    continue;
                }
                let one = ours.get(name).unwrap_or(&Value::Null);
                let two = theirs.get(name).unwrap_or(&Value::Null);
                collect_differences(
                    &format!("{path}/{name}"),
                    one,
                    two,
                    skips_unset,
                    differences,
                );
            }
        }
        (Value::Array(ours), Value::Array(theirs)) if ours.len() == theirs.len() => {
            for (index, (one, two)) in ours.iter().zip(theirs).enumerate() {
                collect_differences(
                    &format!("{path}/{index}"),
                    one,
                    two,
                    skips_unset,
                    differences,
                );
            }
        }
        _ if is_same_setting(one, two) || (is_unset_or_empty(one) && is_unset_or_empty(two)) => {}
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
fn union_of_property_names<'a>(one: &'a Value, two: &'a Value) -> Option<BTreeSet<&'a str>> {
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
fn property_named<'a>(list: &'a Value, name: &str) -> &'a Value {
    let entries = list.as_array().into_iter().flatten();
    let mut named = entries.filter(|entry| entry["name"] == name);
    named.next().unwrap_or(&Value::Null)
}

fn is_no_module(value: &Value) -> bool {
    is_unset_or_empty(value) || value == "none"
}

#[cfg(test)]
mod tests {
    use super::*;

    fn definition(text: &str) -> Definition {
        Definition::parse(text.to_owned()).unwrap()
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
            let found = SettingDifference::in_async_replication(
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
            assert_eq!(
                difference.keeps_meaning_of_objects(),
                is_operational,
                "{path}"
            );
        }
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
