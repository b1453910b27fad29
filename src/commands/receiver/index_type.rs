//! The settings of a vector index whose type a patch changes.
//!
//! The server refuses or ignores the settings of another type, even those that are switched off. So the index keeps only
//! what both types know, above all its distance.

use serde_json::{Value, json};

/// The compressions that HNSW and flat indexes both have.
const SHARED_COMPRESSIONS: [&str; 2] = ["bq", "rq"];
const COMPRESSIONS: [&str; 4] = ["bq", "pq", "rq", "sq"];

/// The settings that `old` keeps under the type that `patch` gives it. Both are a definition or a named vector of one.
/// `None` if the type stays, or if the patch removes all settings.
pub(super) fn kept_settings(old: &Value, patch: &Value) -> Option<Value> {
    let from = old["vectorIndexType"].as_str().unwrap_or("hnsw");
    let to = patch.get("vectorIndexType")?.as_str()?;
    let (settings, asked) = (
        old.get("vectorIndexConfig")?,
        patch.get("vectorIndexConfig"),
    );
    if from == to || asked.is_some_and(Value::is_null) {
        return None;
    }
    let mut kept = match (from, to) {
        ("hnsw" | "flat", "dynamic") => json!({ from: settings }),
        ("dynamic", _) if settings[to].is_object() => settings[to].clone(),
        ("hnsw", "flat") | ("flat", "hnsw") => {
            let mut kept = only(settings, &["vectorCacheMaxObjects"]);
            for name in SHARED_COMPRESSIONS {
                if is_enabled(settings, name) {
                    kept[name] = only(&settings[name], &["enabled", "bits"]);
                }
            }
            kept
        }
        _ => json!({}),
    };
    if asked.is_some_and(is_compressed) {
        // An index has at most one compression.
        let members = kept.as_object_mut()?;
        members.retain(|name, _| !COMPRESSIONS.contains(&name.as_str()));
    }
    if let Some(distance) = settings.get("distance") {
        kept["distance"] = distance.clone();
    }
    // It describes the vectors: a type that cannot take them must be refused.
    if is_enabled(settings, "multivector") {
        kept["multivector"] = settings["multivector"].clone();
    }
    Some(kept)
}

fn only(settings: &Value, names: &[&str]) -> Value {
    let member = |name: &&str| Some(((*name).to_owned(), settings.get(name)?.clone()));
    Value::Object(names.iter().filter_map(member).collect())
}

fn is_enabled(settings: &Value, name: &str) -> bool {
    settings[name]["enabled"] == true
}

/// True if these settings of an index switch a compression on.
pub(super) fn is_compressed(settings: &Value) -> bool {
    let parts = [settings, &settings["hnsw"], &settings["flat"]];
    let has_one = |part: &Value| COMPRESSIONS.iter().any(|name| is_enabled(part, name));
    parts.into_iter().any(has_one)
}
