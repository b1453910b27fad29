//! Decides which settings a vector index keeps when a schema patch changes its type, for example from HNSW to flat.
//!
//! The server refuses or ignores the settings of another index type, even those that are switched off. So the index
//! keeps only the settings that both types know, above all its distance metric.

use serde_json::{Value, json};

/// The kinds of vector compression that both HNSW and flat indexes support.
const HNSW_AND_FLAT_COMPRESSIONS: [&str; 2] = ["bq", "rq"];
/// The names of all settings of a vector index that configure a kind of compression.
const COMPRESSIONS: [&str; 4] = ["bq", "pq", "rq", "sq"];

/// The `vectorIndexConfig` that a vector index keeps when `patch` gives it another type. `old` and `patch` are each a
/// whole schema, or the entry of one named vector. `None` if the type stays the same, the index has no settings, or the
/// patch removes them all.
pub(super) fn settings_kept_after_type_change(old: &Value, patch: &Value) -> Option<Value> {
    let from = old["vectorIndexType"].as_str().unwrap_or("hnsw");
    let to = patch.get("vectorIndexType")?.as_str()?;
    let settings = old.get("vectorIndexConfig")?;
    let asked = patch.get("vectorIndexConfig");
    if from == to || asked.is_some_and(Value::is_null) {
        return None;
    }
    let mut kept = match (from, to) {
        ("hnsw" | "flat", "dynamic") => json!({ from: settings }),
        ("dynamic", _) if settings[to].is_object() => settings[to].clone(),
        ("hnsw", "flat") | ("flat", "hnsw") => {
            let mut kept = copy_named_settings(settings, &["vectorCacheMaxObjects"]);
            for name in HNSW_AND_FLAT_COMPRESSIONS {
                if is_index_feature_enabled(settings, name) {
                    kept[name] = copy_named_settings(&settings[name], &["enabled", "bits"]);
                }
            }
            kept
        }
        _ => json!({}),
    };
    if asked.is_some_and(enables_compression) {
        // An index has at most one compression.
        let members = kept.as_object_mut()?;
        members.retain(|name, _| !COMPRESSIONS.contains(&name.as_str()));
    }
    if let Some(distance) = settings.get("distance") {
        kept["distance"] = distance.clone();
    }
    // `multivector` describes the vectors themselves. It is kept, so that a type that cannot hold them is refused.
    if is_index_feature_enabled(settings, "multivector") {
        kept["multivector"] = settings["multivector"].clone();
    }
    Some(kept)
}

/// A copy of the JSON object `settings` with only the members that have these names.
fn copy_named_settings(settings: &Value, names: &[&str]) -> Value {
    let member = |name: &&str| Some(((*name).to_owned(), settings.get(name)?.clone()));
    Value::Object(names.iter().filter_map(member).collect())
}

/// True if the feature `name`, such as a compression, has `"enabled": true` in the settings of a vector index.
fn is_index_feature_enabled(settings: &Value, name: &str) -> bool {
    settings[name]["enabled"] == true
}

/// True if the settings of a vector index switch on a compression, also in the HNSW or flat part of a dynamic index.
pub(super) fn enables_compression(settings: &Value) -> bool {
    let parts = [settings, &settings["hnsw"], &settings["flat"]];
    let has_one = |part: &Value| {
        COMPRESSIONS
            .iter()
            .any(|name| is_index_feature_enabled(part, name))
    };
    parts.into_iter().any(has_one)
}
