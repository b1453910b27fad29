//! The one rule for which references may be appended, for every kind of job.
//!
//! An append is the fastest way to write short lists, and keeps a reference that an application has added meanwhile.
//! But the server does less for it than for a write that replaces the list. This module decides from the server's
//! version, the schema and the object. Whether a job may append at all, for example if its source repeats ids, is left
//! to the caller.

use std::collections::HashSet;

use crate::error::Result;
use crate::model::Definition;
use crate::weaviate::capabilities::{Capability, Release};
use crate::weaviate::references::links::{ObjectReferences, ReferenceList};

/// The maximum number of references that are appended to one object. The server rewrites the whole object for each of
/// them, so the time grows with the square of their number.
const MAX_APPENDED_PER_OBJECT: usize = 100;

/// What the schema of a collection says about appending references.
#[derive(Debug)]
pub(super) struct AppendRule {
    /// True if the collection indexes null states or times. The server updates neither index when it appends (1.39).
    /// Filters then find the list null, and a time to live counts from an outdated time.
    pub outdates_indexes: bool,
    /// True if each replica gives an appended object another time. The server then repairs the replicas that seem
    /// outdated, and does not index the references that it copies (1.30).
    splits_replicas: bool,
    /// True if the server looks up both ends of all references of an append before it stores one, as it does with tenants.
    pub looks_up_ends: bool,
    /// The properties in which the server drops a target that is appended twice.
    without_duplicates: HashSet<String>,
}

impl Definition {
    /// True if the collection has one of the indexes that the server does not update when it appends a reference.
    pub(crate) fn indexes_null_states_or_times(&self) -> Result<bool> {
        let value = self.value()?;
        let indexes = &value["invertedIndexConfig"];
        Ok(indexes["indexNullState"] == true || indexes["indexTimestamps"] == true)
    }
}

impl AppendRule {
    pub fn of(definition: &Definition, server: Release) -> Result<Self> {
        let value = definition.value()?;
        let properties = value["properties"].as_array().into_iter().flatten();
        let without_duplicates = properties
            .filter(|property| property["disableDuplicatedReferences"] == true)
            .filter_map(|property| property["name"].as_str().map(str::to_owned));
        let has_replicas = value["replicationConfig"]["factor"].as_u64() > Some(1);
        Ok(AppendRule {
            splits_replicas: has_replicas && !Capability::SharedAppendTime.is_in(server),
            outdates_indexes: definition.indexes_null_states_or_times()?,
            looks_up_ends: definition.has_tenants()?,
            without_duplicates: without_duplicates.collect(),
        })
    }

    /// True if these references may be appended to an object that has none. Otherwise its lists must be replaced.
    pub fn allows(&self, links: &ObjectReferences) -> bool {
        !self.outdates_indexes
            && !self.splits_replicas
            && links.count() <= MAX_APPENDED_PER_OBJECT
            && links.lists.iter().all(|list| self.stores_whole(list))
    }

    /// True if appending to an absent property stores the complete list. An empty list has nothing to append.
    fn stores_whole(&self, list: &ReferenceList) -> bool {
        let drops_duplicates = self.without_duplicates.contains(&*list.property);
        !(list.targets.is_empty() || drops_duplicates && has_duplicates(&list.targets))
    }
}

fn has_duplicates(targets: &[String]) -> bool {
    let mut seen = HashSet::new();
    !targets.iter().all(|target| seen.insert(target))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::model::{Key, ObjectId};

    fn rule(indexes: Value) -> AppendRule {
        let properties = json!([{"name": "by", "dataType": ["B"]},
            {"name": "once", "dataType": ["B"], "disableDuplicatedReferences": true}]);
        let schema =
            json!({"class": "A", "invertedIndexConfig": indexes, "properties": properties});
        rule_on("1.39.0", &schema)
    }

    fn rule_on(version: &str, schema: &Value) -> AppendRule {
        let definition = Definition::parse(schema.to_string()).unwrap();
        AppendRule::of(&definition, version.into()).unwrap()
    }

    fn object(lists: &[(&str, Vec<usize>)]) -> ObjectReferences {
        let lists = lists.iter().map(|(property, targets)| ReferenceList {
            property: (*property).into(),
            targets: targets.iter().map(usize::to_string).collect(),
        });
        ObjectReferences {
            key: Key::of(ObjectId::NIL),
            lists: lists.collect(),
            faults: Vec::new(),
        }
    }

    #[test]
    fn duplicates_are_not_appended_where_the_server_drops_them() {
        let rule = rule(json!({}));
        assert!(rule.allows(&object(&[("by", vec![1, 1])])));
        assert!(rule.allows(&object(&[("once", vec![1, 2])])));
        assert!(!rule.allows(&object(&[("once", vec![1, 2, 1])])));
        assert!(!rule.allows(&object(&[("by", vec![])])));
    }

    #[test]
    fn the_limit_counts_all_lists_of_an_object() {
        let rule = rule(json!({}));
        let first = |count| Vec::from_iter(0..count);
        assert!(rule.allows(&object(&[("by", first(100))])));
        assert!(rule.allows(&object(&[("by", first(60)), ("once", first(40))])));
        assert!(!rule.allows(&object(&[("by", first(60)), ("once", first(41))])));
    }

    #[test]
    fn nothing_is_appended_if_null_states_or_times_are_indexed() {
        for (indexes, expected) in [
            (json!({"indexNullState": true}), false),
            (json!({"indexTimestamps": true}), false),
            (
                json!({"indexNullState": false, "indexPropertyLength": true}),
                true,
            ),
        ] {
            let allows = rule(indexes.clone()).allows(&object(&[("by", vec![1])]));
            assert_eq!(allows, expected, "{indexes}");
        }
    }

    #[test]
    fn nothing_is_appended_to_replicas_that_each_take_their_own_time() {
        for (version, factor, expected) in [
            ("1.30.23", 1, true),
            ("1.30.23", 3, false),
            ("1.37.7", 3, false),
            ("1.37.8", 3, true),
            ("1.38.0", 3, true),
        ] {
            let schema = json!({"class": "A", "replicationConfig": {"factor": factor}});
            let allows = rule_on(version, &schema).allows(&object(&[("by", vec![1])]));
            assert_eq!(allows, expected, "{version}, {factor}");
        }
    }
}
