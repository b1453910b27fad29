//! The basic types of Weaviate that all modules use: names, ids, keys, definitions and times.
//!
//! This module does no I/O.

mod access;
pub(crate) mod address;
mod beacon;
mod definitions;
mod filter;
#[cfg(test)]
mod fuzz_tests;
mod id_spelling;
mod ids;
mod json;
pub(crate) mod key;
mod object_id;
mod older;
mod property;
mod reference_graph;
mod selector;
mod similar;
pub(crate) mod tenant;
mod time_to_live;

pub(crate) use access::{
    AccessItem, AccessRules, Assignment, Dialect, HolderKind, METADATA_READER, Permission, User,
};
pub(crate) use address::Address;
pub(crate) use beacon::{Beacon, Renames};
pub(crate) use filter::{Evaluation, Filter};
pub(crate) use id_spelling::IdSpelling;
pub use ids::IdSet;
pub(crate) use json::is_same_setting;
pub(crate) use json::{
    DEPTH_LIMIT, TOO_DEEP, is_too_deep, plain_json_string, set_member, write_json_string,
};
pub(crate) use key::{Key, Times};
pub use object_id::ObjectId;
pub(crate) use older::stored_name;
pub use property::{DataType, PropertyType};
pub(crate) use reference_graph::{Reached, ReferenceGraph, reachable_from};
pub(crate) use selector::{Selector, is_meant, is_pattern};
pub(crate) use similar::closest;
pub(crate) use tenant::Tenant;
pub(crate) use time_to_live::{ExpirySettings, HiddenObjects};

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::error::{Error, Kind, Result};

/// The name of a collection as the server writes it, with a capital first letter.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct CollectionName(String);

impl CollectionName {
    /// Checks a name against the server's rules (letters, digits and `_`, starting with a letter, at most 255
    /// characters) and capitalises its first letter, like the server. A namespace may come first: `acme:Movie`.
    pub fn parse(name: &str) -> Result<Self> {
        let own = without_namespace(name);
        let mut letters = own.chars();
        let well_formed = letters
            .next()
            .is_some_and(|first| first.is_ascii_alphabetic())
            && letters.all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
            && name.len() <= 255;
        if !well_formed {
            return Err(
                Error::new(Kind::Usage, format!("`{name}` is not a collection name")).with_hint(
                    "use letters, digits and `_`, with a letter first, at most 255 characters",
                ),
            );
        }
        let first = name.len() - own.len();
        let mut name = name.to_owned();
        name[first..=first].make_ascii_uppercase();
        Ok(CollectionName(name))
    }

    /// The name.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// A key that belongs to no namespace sees each collection with its namespace in front.
pub(crate) fn without_namespace(name: &str) -> &str {
    let is_allowed = |letter: u8| matches!(letter, b'a'..=b'z' | b'0'..=b'9' | b'-');
    match name.split_once(':') {
        Some((namespace, own)) if namespace.len() >= 3 && namespace.bytes().all(is_allowed) => own,
        _ => name,
    }
}

impl fmt::Display for CollectionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// True if `name` matches `pattern`, where `*` stands for any characters and `?` for one. Case matters.
pub(crate) fn matches_glob(pattern: &str, name: &str) -> bool {
    wildmatch::WildMatch::new(pattern).matches(name)
}

/// The names that a pattern selects: the name that equals it, or else all names that match it.
pub(crate) fn selected_by<'a>(
    pattern: &str,
    names: impl Iterator<Item = &'a str> + Clone,
) -> Vec<&'a str> {
    match names.clone().find(|name| *name == pattern) {
        Some(name) => vec![name],
        None => names.filter(|name| matches_glob(pattern, name)).collect(),
    }
}

/// The definition of a collection, exactly as the server returned it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Definition(Box<RawValue>);

/// The vector settings of a definition.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct VectorSettings {
    /// True if the collection has an unnamed vector.
    pub has_legacy: bool,
    /// The names of its named vectors, sorted.
    pub named: Vec<String>,
    /// The modules that compute vectors, without `none`.
    pub vectorizers: Vec<String>,
}

/// The vectors that are the mean of the vectors that an object refers to.
#[derive(Clone, Debug, Default)]
pub(crate) struct Centroids {
    /// Their names; empty for the unnamed one.
    pub vectors: BTreeSet<String>,
    /// The properties with these references.
    pub properties: BTreeSet<String>,
}

impl Centroids {
    pub const MODULE: &str = "ref2vec-centroid";
}

impl Definition {
    /// Parses a definition, which must be a JSON object with a `class`.
    pub fn parse(text: String) -> Result<Self> {
        let raw = RawValue::from_string(text).map_err(|cause| {
            Error::new(Kind::Incompatible, "the schema is not JSON").with_cause(cause)
        })?;
        let definition = Definition(raw);
        definition.name()?;
        Ok(definition)
    }

    /// The text as the server returned it.
    pub fn text(&self) -> &str {
        self.0.get()
    }

    /// The definition as a JSON value.
    pub fn value(&self) -> Result<serde_json::Value> {
        serde_json::from_str(self.0.get()).map_err(|cause| {
            Error::new(Kind::Incompatible, "the schema is not JSON").with_cause(cause)
        })
    }

    /// The name of the collection.
    pub fn name(&self) -> Result<CollectionName> {
        match self.value()?.get("class").and_then(|name| name.as_str()) {
            Some(name) => {
                CollectionName::parse(name).map_err(|error| error.with_kind(Kind::Incompatible))
            }
            None => Err(Error::new(Kind::Incompatible, "the schema names no class")),
        }
    }

    /// True if the collection has tenants.
    pub fn has_tenants(&self) -> Result<bool> {
        Ok(self
            .value()?
            .pointer("/multiTenancyConfig/enabled")
            .and_then(|on| on.as_bool())
            .unwrap_or(false))
    }

    /// The configured number of replicas of each shard.
    pub fn replicas(&self) -> Result<usize> {
        let value = self.value()?;
        let factor = value.pointer("/replicationConfig/factor");
        Ok(factor.and_then(|factor| factor.as_u64()).unwrap_or(1) as usize)
    }

    /// True if objects expire (time to live).
    pub fn has_ttl(&self) -> Result<bool> {
        let value = self.value()?;
        let is_on = value.pointer("/objectTtlConfig/enabled");
        Ok(is_on.and_then(|on| on.as_bool()).unwrap_or(false))
    }

    /// The types of the properties, in the order of the definition.
    pub fn properties(&self) -> Result<Vec<PropertyType>> {
        Ok(PropertyType::all(self.value()?.get("properties")))
    }

    /// The properties that hold cross-references.
    pub fn references(&self) -> Result<Vec<PropertyType>> {
        let mut properties = self.properties()?;
        properties.retain(PropertyType::is_reference);
        Ok(properties)
    }

    /// The names of the properties that hold cross-references.
    pub fn reference_names(&self) -> Result<BTreeSet<String>> {
        Ok(self.references()?.into_iter().map(|it| it.name).collect())
    }

    /// The collections that its properties refer to.
    pub(crate) fn referred_collections(&self) -> Result<BTreeSet<CollectionName>> {
        Ok(self
            .references()?
            .iter()
            .flat_map(|it| it.targets())
            .cloned()
            .collect())
    }

    /// The first collection that its properties refer to and for which `is_meant` is true.
    pub(crate) fn first_reference_target(
        &self,
        is_meant: impl Fn(&str) -> bool,
    ) -> Result<Option<CollectionName>> {
        let references = self.references()?;
        let mut targets = references.iter().flat_map(|it| it.targets());
        Ok(targets.find(|it| is_meant(it.as_str())).cloned())
    }

    /// The modules that compute vectors: the name of each vector, empty for the unnamed one, and its module.
    pub fn vectorizers(&self) -> Result<Vec<(String, String)>> {
        let value = self.value()?;
        let mut found = Vec::new();
        if let Some(module) = value.get("vectorizer").and_then(|module| module.as_str()) {
            found.push((String::new(), module.to_owned()));
        }
        let named = value
            .get("vectorConfig")
            .and_then(|named| named.as_object());
        for (name, vector) in named.into_iter().flatten() {
            let modules = vector
                .get("vectorizer")
                .and_then(|module| module.as_object());
            let modules = modules.into_iter().flatten();
            found.extend(modules.map(|(module, _)| (name.clone(), module.clone())));
        }
        found.retain(|(_, module)| module != "none" && !module.is_empty());
        Ok(found)
    }

    /// What the module `ref2vec-centroid` computes.
    pub(crate) fn centroids(&self) -> Result<Centroids> {
        let value = self.value()?;
        let mut found = Centroids::default();
        let all = self.vectorizers()?.into_iter();
        for (vector, module) in all.filter(|(_, module)| module == Centroids::MODULE) {
            let modules = match vector.as_str() {
                "" => &value["moduleConfig"],
                name => &value["vectorConfig"][name]["vectorizer"],
            };
            let names = modules[module]["referenceProperties"]
                .as_array()
                .into_iter()
                .flatten();
            found
                .properties
                .extend(names.filter_map(|it| Some(it.as_str()?.to_owned())));
            found.vectors.insert(vector);
        }
        Ok(found)
    }

    /// The names of the vectors that modules compute; empty for the unnamed one.
    pub(crate) fn computed_vectors(&self) -> Result<BTreeSet<String>> {
        Ok(self
            .vectorizers()?
            .into_iter()
            .map(|(name, _)| name)
            .collect())
    }

    /// The vector settings.
    pub fn vectors(&self) -> Result<VectorSettings> {
        let value = self.value()?;
        let mut settings = VectorSettings {
            has_legacy: value.get("vectorIndexType").is_some(),
            ..Default::default()
        };
        let named = value
            .get("vectorConfig")
            .and_then(|named| named.as_object());
        settings.named = named
            .into_iter()
            .flatten()
            .map(|(name, _)| name.clone())
            .collect();
        for (_, module) in self.vectorizers()? {
            if !settings.vectorizers.contains(&module) {
                settings.vectorizers.push(module);
            }
        }
        settings.named.sort();
        Ok(settings)
    }

    /// The names of the named vectors, sorted; true for multi-vectors.
    pub fn named_vectors(&self) -> Result<Vec<(String, bool)>> {
        let value = self.value()?;
        let named = value
            .get("vectorConfig")
            .and_then(|named| named.as_object());
        let is_multi = |vector: &serde_json::Value| {
            // A dynamic index has the settings of both index types that it can use.
            ["/vectorIndexConfig", "/vectorIndexConfig/hnsw"]
                .iter()
                .any(|place| {
                    let is_on = vector.pointer(&format!("{place}/multivector/enabled"));
                    is_on.and_then(|on| on.as_bool()).unwrap_or(false)
                })
        };
        let vectors = named.into_iter().flatten();
        let mut vectors: Vec<_> = vectors
            .map(|(name, vector)| (name.clone(), is_multi(vector)))
            .collect();
        vectors.sort();
        Ok(vectors)
    }
}

impl PartialEq for Definition {
    fn eq(&self, other: &Self) -> bool {
        self.text() == other.text()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_ordered_by_tenant_then_by_the_bytes_of_the_id() {
        let key = |tenant: &str, id: u128| Key {
            tenant: Tenant::named(tenant),
            id: ObjectId::from_u128(id),
        };
        assert!(key("", 9) < key("a", 1));
        assert!(key("a", 9) < key("b", 1));
        assert!(key("a", 1) < key("a", 256));
    }

    #[test]
    fn a_collection_name_gets_its_capital_and_bad_ones_are_refused() {
        assert_eq!(
            CollectionName::parse("article").unwrap().as_str(),
            "Article"
        );
        assert_eq!(
            CollectionName::parse("acme:movie").unwrap().as_str(),
            "acme:Movie"
        );
        for bad in [
            "", "9a", "Bad-Name", "_a", "a b", "é", "acme:", "../a:B", "Acme:B",
        ] {
            assert_eq!(
                CollectionName::parse(bad).unwrap_err().kind(),
                Kind::Usage,
                "{bad}"
            );
        }
    }

    #[test]
    fn a_definition_has_typed_properties_and_vector_settings() {
        let text = concat!(
            r#"{"class":"A","vectorConfig":{"b":{"vectorizer":{"none":{}},"#,
            r#""vectorIndexType":"hnsw"},"a":{"vectorizer":{"text2vec-x":{}}}},"#,
            "\n",
            r#"            "properties":[{"name":"t","dataType":["text"]},{"name":"r","#,
            r#""dataType":["B"]},{"name":"o","dataType":["object"],"#,
            r#""nestedProperties":[{"name":"n","dataType":["int"]}]}]}"#,
        );
        let definition = Definition::parse(text.to_owned()).unwrap();
        let properties = definition.properties().unwrap();
        assert!(properties[1].is_reference() && !properties[0].is_reference());
        assert_eq!(properties[2].nested[0].data_type, DataType::Int);
        let vectors = definition.vectors().unwrap();
        assert_eq!(
            (vectors.has_legacy, vectors.named, vectors.vectorizers),
            (
                false,
                vec!["a".into(), "b".into()],
                vec!["text2vec-x".into()]
            )
        );
        assert_eq!(definition.text(), text);
    }
}
