//! What a server refuses in the definition of a new collection, although an existing collection may have it.
//!
//! Reserved names and refused index settings follow from the version, so a plan can refuse them. The limits that an
//! operator has set, as in Weaviate Cloud, are not published: only the server's refusal shows them, and it gets a hint
//! here.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::error::AdvisedOption;
use crate::weaviate::capabilities::{Capability, Release};
use crate::weaviate::http::reply::Reply;

/// The endings that the server gives to the indexes of a property.
const RESERVED_SUFFIXES: [&str; 6] = [
    "_temp",
    "_searchable",
    "_rangeable",
    "_nullState",
    "_propertyLength",
    "__meta_count",
];

/// The ending for which a server of this release refuses a new property with this name. A nested one may have any.
pub(crate) fn reserved_suffix(property: &str, release: Release) -> Option<&'static str> {
    if !Capability::ReservedSuffixes.is_in(release) {
        return None;
    }
    let suffix = RESERVED_SUFFIXES.iter().find(|it| property.ends_with(*it));
    suffix.copied()
}

/// The settings of vector indexes with which a server refuses to create a collection.
pub(crate) struct RefusedSettings {
    /// A phrase for each of them, joined with semicolons.
    pub description: String,
    /// The schema patch after which the server accepts the collection.
    pub patch: Value,
}

/// The settings in the vector indexes of `class` that a server of this release refuses; `None` if there are none.
pub(crate) fn refused_index_settings(class: &Value, release: Release) -> Option<RefusedSettings> {
    let mut phrases = Vec::new();
    let mut patch = json!({});
    let named = class["vectorConfig"].as_object().into_iter().flatten();
    let named = named.map(|(name, vector)| (Some(name), vector));
    for (name, vector) in named.chain([(None, class)]) {
        let owner = name.map_or(String::new(), |name| format!(" (vector `{name}`)"));
        let index = &vector["vectorIndexConfig"];
        let distance = index["distance"].as_str().unwrap_or_default();
        // A dynamic index has the settings of two types, and one distance for both.
        for part in [None, Some("hnsw"), Some("flat")] {
            let settings = part.map_or(index, |part| &index[part]);
            let mut changes = json!({});
            if settings["filterStrategy"] == "pathseer" && !Capability::PathSeer.is_in(release) {
                phrases.push(format!("the filter strategy `pathseer`{owner}"));
                changes["filterStrategy"] = "acorn".into();
            }
            if settings["rq"]["enabled"] == true
                && ["hamming", "manhattan"].contains(&distance)
                && vector["vectorIndexType"] != "hfresh"
                && Capability::RqDistanceCheck.is_in(release)
            {
                phrases.push(format!(
                    "rotational quantization with the distance `{distance}`{owner}"
                ));
                changes["rq"]["enabled"] = false.into();
            }
            if changes != json!({}) {
                let path = name.into_iter().flat_map(|name| ["vectorConfig", name]);
                let path = path.chain(["vectorIndexConfig"]).chain(part);
                *path.fold(&mut patch, |patch, member| &mut patch[member]) = changes;
            }
        }
    }

    phrases.dedup();
    (!phrases.is_empty()).then(|| RefusedSettings {
        description: phrases.join("; "),
        patch,
    })
}

/// The body of a refusal because of `ALLOWED_VECTOR_INDEX_TYPES` or `ALLOWED_COMPRESSION_TYPES`.
#[derive(Deserialize)]
struct Violation {
    restriction: String,
    allowed: Vec<String>,
}

/// The option that changes the definition `class` so that the server accepts it, and a hint that names it; `None`
/// if the reply is not about a limit.
pub(super) fn hint_for_schema_limit(
    reply: &Reply,
    class: &Value,
) -> Option<(AdvisedOption, String)> {
    match serde_json::from_slice::<Violation>(&reply.body) {
        Ok(violation) => Some((
            AdvisedOption::SchemaPatch,
            hint_for_violation(&violation, class)?,
        )),
        Err(_) => Some((
            AdvisedOption::ReplicationFactor,
            replication_factor_hint(&reply.server_message())?,
        )),
    }
}

fn replication_factor_hint(said: &str) -> Option<String> {
    if said.contains("could not find enough weaviate nodes") {
        return Some("pass a --replication-factor that is at most the number of nodes".to_owned());
    }
    let limits = ["minimum replication factor of ", "caps replication at "];
    let (_, rest) = limits.iter().find_map(|words| said.split_once(words))?;
    let factor: u32 = rest.split(':').next()?.parse().ok()?;
    Some(format!("pass --replication-factor {factor}"))
}

fn hint_for_violation(violation: &Violation, class: &Value) -> Option<String> {
    let Violation {
        restriction,
        allowed,
    } = violation;
    if restriction != "vector_index_type" {
        let allowed = allowed.join(", ");
        return Some(format!(
            "restore or copy with a --schema-patch that chooses another {restriction}: {allowed}"
        ));
    }
    let kind = allowed.first()?;
    let is_refused = |vector: &Value| {
        let own = vector["vectorIndexType"].as_str();
        own.is_some_and(|own| allowed.iter().all(|it| it != own))
    };
    let mut patch = json!({});
    let named = class["vectorConfig"].as_object().into_iter().flatten();
    for (name, _) in named.filter(|(_, vector)| is_refused(vector)) {
        patch["vectorConfig"][name]["vectorIndexType"] = kind.as_str().into();
    }
    if class["vectorIndexType"].is_string() || patch == json!({}) {
        patch["vectorIndexType"] = kind.as_str().into();
    }
    Some(format!(
        "restore or copy with --schema-patch <FILE>, with a file that holds {patch}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suffixes_are_reserved_from_a_patch_release_on() {
        for (release, is_reserved) in [
            ("1.34.20", false),
            ("1.35.19", false),
            ("1.35.20", true),
            ("1.36.14", false),
            ("1.36.15", true),
            ("1.37.4", false),
            ("1.37.5", true),
            ("1.38.0", true),
        ] {
            let found = reserved_suffix("max_temp", release.into());
            assert_eq!(found.is_some(), is_reserved, "{release}");
            assert_eq!(reserved_suffix("max_temp_value", release.into()), None);
        }
    }

    #[test]
    fn both_parts_of_a_dynamic_index_are_patched() {
        let rq = json!({"rq": {"enabled": true}});
        let index = json!({"distance": "manhattan", "hnsw": rq, "flat": rq});
        let class = json!({"vectorIndexType": "dynamic", "vectorIndexConfig": index});
        let off = json!({"rq": {"enabled": false}});
        assert_eq!(
            refused_index_settings(&class, "1.41.0".into())
                .unwrap()
                .patch,
            json!({"vectorIndexConfig": {"hnsw": off, "flat": off}})
        );
        assert!(refused_index_settings(&class, "1.40.12".into()).is_none());
    }

    #[test]
    fn a_limit_of_the_replication_factor_names_the_flag() {
        for (limit, factor) in [
            ("requires a minimum replication factor of 3: got 1", 3),
            ("caps replication at 1: got 3", 1),
        ] {
            let hint =
                replication_factor_hint(&format!("invalid replication factor: setup {limit}"));
            assert_eq!(hint, Some(format!("pass --replication-factor {factor}")));
        }
    }
}
