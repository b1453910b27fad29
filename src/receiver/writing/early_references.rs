//! Decides which references the first pass writes inside their objects, and which collections wait for others.
//!
//! In a collection that indexes null states or times, a list cannot be appended, and replacing it makes the server
//! index the whole object again. Keyword searches then count the object twice until the server merges its segments. So a
//! new collection of that kind gets each object once, with its references, after the collections to which it refers.
//!
//! A reference is *early* if its property can have no target that waits for the referring collection. The others, and
//! all references of any other collection, are left to the second pass.

use std::collections::BTreeSet;

use crate::error::Result;
use crate::model::{CollectionName, Definition, ReferenceGraph};
use crate::receiver::Target;
use crate::session::shares::SHARES;

/// The references that the first pass writes to one target. It is empty for most targets.
#[derive(Debug, Default)]
pub(in crate::receiver) struct EarlyReferences {
    pub properties: BTreeSet<String>,
    /// The collections to which these properties refer.
    pub collections: BTreeSet<CollectionName>,
}

impl EarlyReferences {
    /// Finds the early references of each of a job's `targets`, in their order.
    pub fn of_each(targets: &[Target<'_>]) -> Result<Vec<Self>> {
        let mut schemas = Vec::new();
        for target in targets {
            let schema = target
                .may_get_references_early()?
                .then_some(&target.definition);
            schemas.push((&target.name, schema));
        }
        EarlyReferences::among(&schemas)
    }

    /// Finds the early references of each collection that is given with its schema. The others get none.
    fn among(collections: &[(&CollectionName, Option<&Definition>)]) -> Result<Vec<Self>> {
        let mut awaited = Vec::new();
        for (name, schema) in collections {
            let referred = schema.map(Definition::referred_collections).transpose()?;
            awaited.push((*name, referred.unwrap_or_default()));
        }
        let graph = ReferenceGraph::among(&awaited);

        let mut all = Vec::new();
        for (place, (name, schema)) in collections.iter().enumerate() {
            let mut later = BTreeSet::from([*name]);
            for dependent in graph.dependents(&[place]) {
                let (name, _) = collections[dependent.collection];
                later.insert(name);
            }
            let mut early = EarlyReferences::default();
            let properties = schema.map(Definition::references).transpose()?;
            for property in properties.unwrap_or_default() {
                if !property.targets().iter().any(|it| later.contains(it)) {
                    early.collections.extend(property.targets().iter().cloned());
                    early.properties.insert(property.name);
                }
            }
            all.push(early);
        }
        Ok(all)
    }
}

impl Target<'_> {
    /// True if the first pass writes those references of the target whose collections can come first.
    fn may_get_references_early(&self) -> Result<bool> {
        let schema = &self.definition;
        // A share could deactivate a referred tenant to which another share is still writing.
        let shares_tenants = SHARES.is_in(&*self.folder.cached_state()?) && schema.has_tenants()?;
        // The second pass writes an object with a centroid again in any case.
        let has_centroids = !schema.centroids()?.vectors.is_empty();
        Ok(schema.indexes_null_states_or_times()?
            && !(self.rules.merge || shares_tenants || has_centroids))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The early properties of each collection. A collection is given as its letter and the targets of each property,
    /// such as `A B AC`. With a lower-case letter, it has no index that needs early references.
    fn early_properties(collections: &[&str]) -> Vec<String> {
        let parsed = Vec::from_iter(collections.iter().map(|text| {
            let (letter, properties) = text.split_at(1);
            let name = letter.to_uppercase();
            let properties = Vec::from_iter(properties.split_whitespace().map(|targets| {
                let types = Vec::from_iter(targets.chars().map(String::from));
                json!({"name": format!("to{targets}"), "dataType": types})
            }));
            let schema = json!({"class": name, "properties": properties}).to_string();
            let schema = (name == letter).then(|| Definition::parse(schema).unwrap());
            (CollectionName::parse(&name).unwrap(), schema)
        }));
        let given = Vec::from_iter(parsed.iter().map(|(name, schema)| (name, schema.as_ref())));
        let all = EarlyReferences::among(&given).unwrap().into_iter();
        all.map(|it| Vec::from_iter(it.properties).join(" "))
            .collect()
    }

    #[test]
    fn a_reference_is_early_unless_its_target_may_wait_for_it() {
        let early = early_properties;
        assert_eq!(early(&["A B X", "B C", "C"]), ["toB toX", "toC", ""]);
        assert_eq!(early(&["A A AB B", "B"]), ["toB", ""]);
        assert_eq!(early(&["A B X", "B C", "C A"]), ["toX", "", ""]);
        assert_eq!(early(&["A B", "b A"]), ["toB", ""]);
    }
}
