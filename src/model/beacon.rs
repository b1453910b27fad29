//! Cross-references: parses beacons and renames the collections in them.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::error::{Error, Kind, Result};
use crate::model::CollectionName;

/// The target of a cross-reference, such as `weaviate://localhost/Author/00000001-0000-4000-8000-000000000001`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Beacon<'a> {
    /// Scheme and host, including the slash after them.
    host: &'a str,
    /// The collection; `None` in old beacons without one.
    pub collection: Option<&'a str>,
    /// The id of the object, as written in the beacon.
    pub id: &'a str,
}

impl<'a> Beacon<'a> {
    /// Parses a beacon; `None` if it has another form.
    pub fn parse(text: &'a str) -> Option<Self> {
        let host_end = text.find("://")? + 3;
        let path_start = host_end + text[host_end..].find('/')? + 1;
        let (host, path) = text.split_at(path_start);
        let (collection, id) = match path.split_once('/') {
            Some((collection, id)) => (Some(collection), id),
            None => (None, path),
        };
        let is_whole = collection != Some("") && !id.is_empty() && !id.contains('/');
        is_whole.then_some(Beacon {
            host,
            collection,
            id,
        })
    }

    /// The same id in another collection, or without a collection.
    #[must_use]
    pub fn in_collection(self, collection: Option<&'a str>) -> Beacon<'a> {
        Beacon { collection, ..self }
    }

    /// The same collection with another id.
    #[must_use]
    pub fn with_id(self, id: &'a str) -> Beacon<'a> {
        Beacon { id, ..self }
    }
}

impl fmt::Display for Beacon<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.collection {
            Some(collection) => write!(f, "{}{collection}/{}", self.host, self.id),
            None => write!(f, "{}{}", self.host, self.id),
        }
    }
}

/// New names for collections that are restored or compared under other names. All other collections keep their names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Renames(BTreeMap<String, String>);

impl Renames {
    /// Creates the map from pairs of an old and a new name. Two collections cannot get the same name.
    pub fn of(pairs: impl IntoIterator<Item = (CollectionName, CollectionName)>) -> Result<Self> {
        let mut renames = BTreeMap::new();
        let mut old_names = BTreeMap::new();
        for (old, new) in pairs {
            let old = old.as_str().to_owned();
            let new = new.as_str().to_owned();
            let other = old_names.insert(new.clone(), old.clone());
            if other.is_some_and(|other| other != old && renames.get(&other) == Some(&new)) {
                return Err(Error::new(
                    Kind::Usage,
                    format!("two collections cannot both be named `{new}`"),
                ));
            }
            renames.insert(old, new);
        }
        // Each collection of a job has a copy of the map, so the names that stay are left out.
        renames.retain(|old, new| old != new);
        Ok(Renames(renames))
    }

    /// True if no name changes.
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|(old, new)| old == new)
    }

    /// The new name of a collection; unchanged if it is not in the map.
    pub fn name<'a>(&'a self, old: &'a str) -> &'a str {
        self.0.get(old).map_or(old, String::as_str)
    }

    /// The beacon with the new name of its collection.
    pub fn beacon<'a>(&self, beacon: &'a str) -> Cow<'a, str> {
        let renamed = || {
            let parsed = Beacon::parse(beacon)?;
            let collection = self.0.get(parsed.collection?)?;
            Some(parsed.in_collection(Some(collection)).to_string())
        };
        renamed().map_or(Cow::Borrowed(beacon), Cow::Owned)
    }

    /// Maps the new names back to the old ones.
    #[must_use]
    pub fn reversed(&self) -> Renames {
        let pairs = self.0.iter();
        Renames(pairs.map(|(old, new)| (new.clone(), old.clone())).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn renames(pairs: &[(&str, &str)]) -> Result<Renames> {
        let name = |name: &str| CollectionName::parse(name).unwrap();
        Renames::of(pairs.iter().map(|(old, new)| (name(old), name(new))))
    }

    #[test]
    fn a_beacon_is_parsed_and_written_back_unchanged() {
        for (text, collection, id) in [
            ("weaviate://localhost/A/1", Some("A"), "1"),
            ("weaviate://localhost/1", None, "1"),
            ("weaviate://other.host/B_2/3-4", Some("B_2"), "3-4"),
        ] {
            let beacon = Beacon::parse(text).unwrap();
            assert_eq!((beacon.collection, beacon.id), (collection, id));
            assert_eq!(beacon.to_string(), text);
        }
        for text in [
            "",
            "A/1",
            "weaviate://localhost",
            "weaviate://localhost/",
            "weaviate://localhost//1",
            "weaviate://localhost/A/",
            "weaviate://localhost/A/1/by",
        ] {
            assert_eq!(Beacon::parse(text), None, "{text}");
        }
    }

    #[test]
    fn a_beacon_gets_the_new_name_of_its_collection() {
        let renames = renames(&[("A", "B"), ("B", "A"), ("C", "C2")]).unwrap();
        for (old, new) in [
            ("A", "B"),
            ("B", "A"),
            ("C", "C2"),
            ("C2", "C2"),
            ("AA", "AA"),
        ] {
            let beacon = |name: &str| format!("weaviate://localhost/{name}/1");
            assert_eq!(renames.beacon(&beacon(old)), beacon(new));
            assert_eq!(
                renames.reversed().name(renames.name(old)),
                if old == "C2" { "C" } else { old }
            );
        }
        for other in ["weaviate://localhost/1", "A", "weaviate://localhost/A/1/x"] {
            assert_eq!(renames.beacon(other), other);
        }
    }

    #[test]
    fn two_collections_cannot_get_the_same_name() {
        assert!(renames(&[("A", "X"), ("B", "X")]).is_err());
        assert!(renames(&[("A", "X"), ("A", "X")]).is_ok());
        assert!(renames(&[("A", "A")]).unwrap().is_empty());
    }
}
