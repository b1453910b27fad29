//! Says in plain words how the schema of an existing collection differs from the one that a merge wants.
//!
//! A merge adds missing properties, and changes nothing else in the schema. So the differences that give searches other
//! results outlast it, and the user must hear of them first. `merge_compatibility` decides which merges are refused.

use std::collections::BTreeMap;

use serde_json::Value;

use super::computed_vectors::vector_names;
use super::unnamed_vector::VectorPatch;
use crate::error::Result;
use crate::model::Definition;
use crate::weaviate::{SettingDifference, definitions_match};

/// The greatest number of differences of one kind, such as the types of properties, that are named.
const MAX_NAMED_PER_KIND: usize = 5;

/// The differences between a wanted schema and that of an existing collection, each as a phrase about that collection.
#[derive(Debug, Default)]
pub(crate) struct SchemaChanges {
    /// The differences that change the results of searches, such as in the distance, a type, a tokenization or the
    /// vectors.
    pub serious: Vec<String>,
    /// The differences in the list of properties and in other settings.
    pub minor: Vec<String>,
}

impl SchemaChanges {
    /// Compares the `wanted` schema with the schema `found` on the server.
    pub fn between(wanted: &Definition, found: &Definition) -> Result<Self> {
        let mut all = definitions_match(wanted, found)?;
        let mut serious = take_renamed_vectors(wanted, found, &mut all)?;
        if wanted.has_tenants()? != found.has_tenants()? {
            all.retain(|it| !it.path.starts_with("/shardingConfig"));
            let has = if found.has_tenants()? { "has" } else { "lacks" };
            serious.push(format!("it {has} multi-tenancy (which a merge refuses)"));
        }

        // Another type brings other indexes and another tokenization, which need no mention.
        let retyped = all.iter().filter_map(|it| it.path.split_once("/dataType"));
        let retyped = Vec::from_iter(retyped.map(|(property, _)| format!("{property}/")));
        all.retain(|difference| {
            let path = &difference.path;
            path.contains("/dataType") || !retyped.iter().any(|it| path.starts_with(it))
        });

        let (changing, others): (Vec<_>, Vec<_>) = all.into_iter().partition(changes_searches);
        serious.extend(describe_first_of_each_kind(&changing));
        Ok(SchemaChanges {
            serious,
            minor: describe_minor_differences(&others),
        })
    }

    /// Like [`Self::between`], for a merge with a `patch`. The name of the vector is then serious only beside another
    /// serious difference.
    pub fn despite_patch(
        wanted: &Definition,
        found: &Definition,
        patch: &VectorPatch,
    ) -> Result<Self> {
        let mut changes = Self::between(&patch.apply(wanted)?, found)?;
        if !changes.serious.is_empty() {
            let renamed = describe_renamed_vector("", &patch.name);
            changes.serious.insert(0, renamed);
        }
        Ok(changes)
    }
}

/// If the two schemas have vectors of different names, takes the differences that only repeat this out of
/// `differences`, and returns phrases for them. A single vector is compared in its distance, whatever its name.
pub(super) fn take_renamed_vectors(
    wanted: &Definition,
    found: &Definition,
    differences: &mut Vec<SettingDifference>,
) -> Result<Vec<String>> {
    let mut old = vector_names(wanted)?;
    let mut new = vector_names(found)?;
    old.sort();
    new.sort();
    if old == new {
        return Ok(Vec::new());
    }
    differences.retain(|it| !is_whole_vector(it));

    let ([old], [new]) = (&old[..], &new[..]) else {
        let [old, new] = [old, new].map(|all| Vec::from_iter(all.iter().map(|it| label(it))));
        let [old, new] = [old, new].map(|all| all.join(", "));
        return Ok(vec![format!("the vectors are ({new}) instead of ({old})")]);
    };
    let mut phrases = vec![describe_renamed_vector(old, new)];
    let distance = SettingDifference {
        path: "/vectorIndexConfig/distance".to_owned(),
        one: distance_of(wanted, old)?,
        two: distance_of(found, new)?,
    };
    if distance.one != distance.two {
        phrases.push(describe(&distance));
    }
    Ok(phrases)
}

fn describe_renamed_vector(old: &str, new: &str) -> String {
    format!("the vector is {} instead of {}", label(new), label(old))
}

/// True if one of the schemas lacks a whole vector, or a top-level setting of the unnamed vector.
fn is_whole_vector(difference: &SettingDifference) -> bool {
    let names = Vec::from_iter(difference.path.split('/').skip(1));
    (difference.one.is_null() || difference.two.is_null())
        && matches!(
            names[..],
            ["vectorizer" | "vectorIndexType" | "vectorIndexConfig" | "vectorConfig"]
                | ["vectorConfig", _]
        )
}

/// The name of a vector for a message. The unnamed vector has the empty name.
fn label(vector: &str) -> String {
    match vector {
        "" => "unnamed".to_owned(),
        name => format!("`{name}`"),
    }
}

/// The distance of a `vector` of the schema, or the server's default if the schema has none.
fn distance_of(schema: &Definition, vector: &str) -> Result<Value> {
    let schema = schema.value()?;
    let settings = match vector {
        "" => &schema,
        name => &schema["vectorConfig"][name],
    };
    let distance = settings["vectorIndexConfig"]["distance"].as_str();
    Ok(distance.unwrap_or("cosine").into())
}

/// True if searches get other results because of this difference, which includes another vectorizer or model.
fn changes_searches(difference: &SettingDifference) -> bool {
    let is_of_vectors = ["/vector", "/moduleConfig"]
        .iter()
        .any(|it| difference.path.starts_with(it));
    difference.permanently_changes_query_results()
        || is_of_vectors && !difference.keeps_meaning_of_objects()
}

/// Phrases for the first few `differences` in each setting, so that many of one kind do not hide another kind.
fn describe_first_of_each_kind(differences: &[SettingDifference]) -> Vec<String> {
    let mut counts = BTreeMap::new();
    let mut phrases = Vec::new();
    for difference in differences {
        let count = counts
            .entry(difference.path.rsplit('/').next())
            .or_insert(0);
        *count += 1;
        if *count <= MAX_NAMED_PER_KIND {
            phrases.push(describe(difference));
        }
    }
    if phrases.len() < differences.len() {
        phrases.push(format!("and {} more", differences.len() - phrases.len()));
    }
    phrases
}

/// One phrase for each kind among these `differences`: missing properties, further properties and other settings.
fn describe_minor_differences(differences: &[SettingDifference]) -> Vec<String> {
    let mut missing = Vec::new();
    let mut further = Vec::new();
    let mut settings = Vec::new();
    for difference in differences {
        let property = property_path(&difference.path).filter(|it| !it.contains('/'));
        match property {
            Some(name) if difference.two.is_null() => missing.push(format!("`{name}`")),
            Some(name) => further.push(format!("`{name}`")),
            None => settings.push(difference.path.clone()),
        }
    }

    let kinds = [
        ("it lacks the properties", missing),
        ("it has the further properties", further),
        ("it has other settings in", settings),
    ];
    let phrase = |(words, mut names): (&str, Vec<String>)| {
        if names.len() > MAX_NAMED_PER_KIND {
            let count = names.split_off(MAX_NAMED_PER_KIND).len();
            names.push(format!("and {count} more"));
        }
        (!names.is_empty()).then(|| format!("{words} {}", names.join(", ")))
    };
    kinds.into_iter().filter_map(phrase).collect()
}

/// The rest of a JSON pointer into a property, with a dot before each nested property, such as `meta.source/dataType`.
fn property_path(path: &str) -> Option<String> {
    let rest = path.strip_prefix("/properties/")?;
    Some(rest.replace("/nestedProperties/", "."))
}

/// A phrase for one difference, such as "the distance is `cosine` instead of `dot`".
fn describe(difference: &SettingDifference) -> String {
    let path = property_path(&difference.path).unwrap_or_else(|| difference.path.clone());
    let setting = match Vec::from_iter(path.split('/'))[..] {
        ["", "vectorIndexConfig", "distance"] => "the distance".to_owned(),
        ["", "vectorConfig", name, "vectorIndexConfig", "distance"] => {
            format!("the distance of `{name}`")
        }
        [name, "dataType", ..] => format!("the type of `{name}`"),
        [name, "tokenization"] => format!("the tokenization of `{name}`"),
        _ => difference.path.clone(),
    };
    let [old, new] = [&difference.one, &difference.two].map(|value| match value {
        Value::Null => "unset".to_owned(),
        Value::String(text) => format!("`{text}`"),
        other => format!("`{other}`"),
    });
    format!("{setting} is {new} instead of {old}")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn changes(mut wanted: Value, mut found: Value) -> SchemaChanges {
        wanted["class"] = json!("A");
        found["class"] = json!("A");
        let [wanted, found] = [wanted, found].map(|it| Definition::parse(it.to_string()).unwrap());
        SchemaChanges::between(&wanted, &found).unwrap()
    }

    #[test]
    fn many_changed_types_do_not_hide_a_tokenization() {
        let schema = |data_type: &str, tokenization: &str| {
            let number = |nth| json!({"name": format!("n{nth}"), "dataType": [data_type]});
            let mut all = Vec::from_iter((0..8).map(number));
            all.push(json!({"name": "sku", "dataType": ["text"], "tokenization": tokenization}));
            json!({"properties": all})
        };
        let found = changes(schema("int", "field"), schema("number", "word")).serious;
        assert_eq!(
            found[4..],
            [
                "the type of `n4` is `number` instead of `int`",
                "the tokenization of `sku` is `word` instead of `field`",
                "and 3 more"
            ]
        );
    }

    #[test]
    fn a_vector_with_another_name_is_compared_in_its_distance() {
        let index = |distance| json!({"vectorIndexType": "hnsw", "vectorIndexConfig": {"distance": distance}});
        let named = json!({"vectorConfig": {"default": index("dot")}});
        assert_eq!(
            changes(named, index("cosine")).serious,
            [
                "the vector is unnamed instead of `default`",
                "the distance is `cosine` instead of `dot`"
            ]
        );
    }

    #[test]
    fn a_patch_leaves_every_serious_difference_of_a_vector_but_its_name() {
        let parse = |schema: Value| Definition::parse(schema.to_string()).unwrap();
        let model = json!({"text2vec-ollama": {"model": "small"}});
        let wanted = parse(
            json!({"class": "A", "vectorizer": "text2vec-ollama", "moduleConfig": model, "vectorIndexType": "hnsw"}),
        );
        for (vectorizer, index, expected) in [
            (model.clone(), "hnsw", None),
            (model.clone(), "flat", Some("`flat` instead of `hnsw`")),
            (json!({"none": {}}), "hnsw", Some("text2vec-ollama")),
        ] {
            let vector = json!({"vectorizer": vectorizer, "vectorIndexType": index});
            let found = parse(json!({"class": "A", "vectorConfig": {"default": vector}}));
            let patch = VectorPatch::for_merge(&wanted, &found).unwrap();
            let changes = SchemaChanges::despite_patch(&wanted, &found, &patch).unwrap();
            let said = changes.serious.join(", ");
            assert_eq!(said.is_empty(), expected.is_none(), "{said}");
            assert!(said.contains(expected.unwrap_or_default()), "{said}");
        }
    }

    #[test]
    fn properties_and_tuning_are_minor_changes() {
        let schema = |name: &str, ef: u32| json!({"properties": [{"name": name, "dataType": ["int"]}], "vectorIndexConfig": {"ef": ef}});
        let found = changes(schema("old", 1), schema("new", 2));
        assert!(found.serious.is_empty(), "{found:?}");
        assert_eq!(
            found.minor,
            [
                "it lacks the properties `old`",
                "it has the further properties `new`",
                "it has other settings in /vectorIndexConfig/ef"
            ]
        );
    }
}
