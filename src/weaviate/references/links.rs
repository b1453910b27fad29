//! Collects the references of objects from the pages of a source.

use std::borrow::Cow;
use std::collections::HashSet;
use std::sync::Arc;

use serde::Deserialize;

use crate::error::Result;
use crate::model::{Beacon, Definition, Key, ObjectId, Renames, Times};
use crate::pipe::{Vector, Visit, Walk};

/// The references of one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ObjectReferences {
    pub key: Key,
    /// The references of each property, in the order of the visit.
    pub lists: Vec<ReferenceList>,
    /// The references that cannot be written, and why.
    pub faults: Vec<String>,
}

/// The complete list of references in one property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ReferenceList {
    pub property: Arc<str>,
    /// The beacons in order, including duplicates.
    pub targets: Vec<String>,
}

/// The properties of a collection that hold references.
#[derive(Debug)]
pub(super) struct ReferenceProperties(HashSet<Arc<str>>);

impl ReferenceProperties {
    pub fn of(definition: &Definition) -> Result<Self> {
        let references = definition.references()?.into_iter();
        let names = references.map(|reference| Arc::from(reference.name));
        Ok(ReferenceProperties(names.collect()))
    }
}

/// A visitor that collects the references of objects, with the new names of their collections.
pub(super) struct ReferenceCollector<'a> {
    properties: &'a ReferenceProperties,
    renames: &'a Renames,
    /// One entry for each object, including those without references.
    pub links_by_object: Vec<ObjectReferences>,
}

impl<'a> ReferenceCollector<'a> {
    pub fn new(properties: &'a ReferenceProperties, renames: &'a Renames) -> Self {
        ReferenceCollector {
            properties,
            renames,
            links_by_object: Vec::new(),
        }
    }
}

impl Definition {
    /// The beacons of all references in these `objects` of the collection.
    pub(crate) fn beacons_in(&self, objects: &dyn Walk) -> Result<Vec<String>> {
        let properties = ReferenceProperties::of(self)?;
        let renames = Renames::default();
        let mut collector = ReferenceCollector::new(&properties, &renames);
        objects.walk(&mut collector)?;
        let lists = collector
            .links_by_object
            .into_iter()
            .flat_map(|it| it.lists);
        Ok(lists.flat_map(|it| it.targets).collect())
    }
}

#[derive(Deserialize)]
struct Reference<'a> {
    #[serde(borrow)]
    beacon: Cow<'a, str>,
}

/// Parses the JSON value of the reference property `name`, and returns its beacons with the collections renamed. The
/// error says why the value is invalid.
pub(super) fn parse_and_rename_beacons(
    name: &str,
    json: &str,
    renames: &Renames,
) -> Result<Vec<String>, String> {
    let references: Vec<Reference<'_>> = serde_json::from_str(json)
        .map_err(|_| format!("`{name}` does not hold a list of references"))?;
    let beacons = references.iter().map(|reference| &*reference.beacon);
    let read = beacons.map(|beacon| match Beacon::parse(beacon) {
        Some(parsed) if ObjectId::parse(parsed.id).is_ok() => {
            Ok(renames.beacon(beacon).into_owned())
        }
        _ => Err(format!("`{name}` holds a beacon that names no object")),
    });
    read.collect()
}

impl Visit for ReferenceCollector<'_> {
    fn object(&mut self, key: &Key, _: Times) -> Result<()> {
        self.links_by_object.push(ObjectReferences {
            key: key.clone(),
            lists: Vec::new(),
            faults: Vec::new(),
        });
        Ok(())
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        let (Some(property), Some(links)) =
            (self.properties.0.get(name), self.links_by_object.last_mut())
        else {
            return Ok(());
        };
        if json.trim_ascii() == "null" {
            return Ok(());
        }
        match parse_and_rename_beacons(name, json, self.renames) {
            Ok(targets) => links.lists.push(ReferenceList {
                property: property.clone(),
                targets,
            }),
            Err(fault) => links.faults.push(fault),
        }
        Ok(())
    }

    fn vector(&mut self, _: Option<&str>, _: Vector<'_>) -> Result<()> {
        Ok(())
    }

    fn end(&mut self) -> Result<()> {
        Ok(())
    }

    fn needs_numbers(&self) -> bool {
        false
    }
}

impl ObjectReferences {
    /// The total number of references.
    pub fn count(&self) -> usize {
        self.lists.iter().map(|list| list.targets.len()).sum()
    }

    /// True if the references that the server has `shown` contain each of these lists as it was written. The server
    /// adds the collection to beacons without one if the property can refer to only one.
    pub fn matches_stored(&self, shown: &ObjectReferences) -> bool {
        self.lists.iter().all(|list| {
            let mut found = shown.lists.iter();
            found.any(|found| {
                found.property == list.property
                    && found.targets.len() == list.targets.len()
                    && list
                        .targets
                        .iter()
                        .zip(&found.targets)
                        .all(|(written, shown)| matches_stored_beacon(written, shown))
            })
        })
    }

    /// True if a property has a target in `shown` that it does not have in `self`.
    pub fn lacks_targets_of(&self, shown: &ObjectReferences) -> bool {
        self.lists.iter().any(|list| {
            let mut same = shown.lists.iter();
            let shown = same.find(|shown| shown.property == list.property);
            let is_known = |shown: &String| {
                let mut written = list.targets.iter();
                written.any(|written| matches_stored_beacon(written, shown))
            };
            shown.is_some_and(|shown| !shown.targets.iter().all(is_known))
        })
    }
}

fn matches_stored_beacon(written: &str, shown: &str) -> bool {
    if written == shown {
        return true;
    }
    match (Beacon::parse(written), Beacon::parse(shown)) {
        (Some(written), Some(shown)) => {
            written.id.eq_ignore_ascii_case(shown.id)
                && (written.collection.is_none() || written.collection == shown.collection)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "00000001-0000-4000-8000-000000000001";

    fn properties() -> ReferenceProperties {
        let text = r#"{"class":"A","properties":[{"name":"t","dataType":["text"]},{"name":"by","dataType":["B"]}]}"#;
        ReferenceProperties::of(&Definition::parse(text.to_owned()).unwrap()).unwrap()
    }

    fn gathered(name: &str, json: &str) -> ObjectReferences {
        let properties = properties();
        let renames = Renames::default();
        let mut gatherer = ReferenceCollector::new(&properties, &renames);
        let key = Key::of(ObjectId::NIL);
        gatherer.object(&key, Times::default()).unwrap();
        gatherer.property(name, json).unwrap();
        gatherer.links_by_object.remove(0)
    }

    fn by(beacons: &[String]) -> ObjectReferences {
        let list: Vec<_> = beacons
            .iter()
            .map(|beacon| serde_json::json!({"beacon": beacon, "href": "/x"}))
            .collect();
        gathered("by", &serde_json::Value::from(list).to_string())
    }

    #[test]
    fn lists_keep_their_order_and_duplicates_and_an_empty_one_is_a_list() {
        let a = format!("weaviate://localhost/B/{ID}");
        let b = format!("weaviate://localhost/{ID}");
        let targets = [b.clone(), a.clone(), b];
        assert_eq!(by(&targets).lists[0].targets, targets);
        assert_eq!(by(&[]).lists.len(), 1);
        assert!(gathered("by", " null ").lists.is_empty());
        assert!(gathered("t", "[]").lists.is_empty());
    }

    #[test]
    fn an_invalid_reference_value_is_reported_and_not_sent() {
        for json in [
            "1",
            r#"["x"]"#,
            r#"[{"beacon":"weaviate://localhost/B/x"}]"#,
        ] {
            let links = gathered("by", json);
            assert_eq!((links.lists.len(), links.faults.len()), (0, 1), "{json}");
        }
    }

    #[test]
    fn references_are_lacking_only_if_another_program_has_written_them() {
        let beacon = |collection: &str| format!("weaviate://localhost/{collection}/{ID}");
        let a = beacon("A");
        let b = beacon("B");
        let both = by(&[a.clone(), b.clone()]);
        for (shown, expected) in [
            (vec![], false),
            (vec![b.clone()], false),
            (vec![beacon("C")], true),
        ] {
            assert_eq!(both.lacks_targets_of(&by(&shown)), expected, "{shown:?}");
        }
        assert!(by(&[]).lacks_targets_of(&by(&[b])));
        assert!(!gathered("by", "null").lacks_targets_of(&by(&[a])));
    }

    #[test]
    fn only_a_collection_that_was_not_named_may_be_added_by_the_server() {
        let short = format!("weaviate://localhost/{ID}");
        let long = format!("weaviate://localhost/B/{ID}");
        let other = format!("weaviate://localhost/C/{ID}");
        let of = |beacon: &str| by(&[beacon.to_owned()]);
        assert!(of(&short).matches_stored(&of(&long)));
        assert!(!of(&long).matches_stored(&of(&short)));
        assert!(!of(&long).matches_stored(&of(&other)));
        assert!(!by(&[]).matches_stored(&gathered("by", "null")));
        assert!(!by(&[long.clone(), long.clone()]).matches_stored(&of(&long)));
    }
}
