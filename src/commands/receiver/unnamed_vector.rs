//! Turns the unnamed vector of a collection into a named one, which inherits its index and its vectorizer.

use serde_json::{Value, json};

use crate::commands::receiver::index_type::kept_settings;
use crate::commands::receiver::patch::merge;
use crate::error::Result;
use crate::model::set_member;

const SETTINGS: [&str; 3] = ["vectorizer", "vectorIndexType", "vectorIndexConfig"];

/// The name that clients give the unnamed vector. The server refuses a vector with this name beside it.
pub(super) const DEFAULT: &str = "default";

/// True if a definition has an unnamed vector.
pub(super) fn has_unnamed(class: &Value) -> bool {
    !class["vectorIndexType"].is_null()
        || class["vectorConfig"]
            .as_object()
            .is_none_or(|it| it.is_empty())
}

/// The named vector of `target` that gets the unnamed vectors of `source`: a new `default`, or its only vector.
pub(super) fn heir<'a>(source: &Value, target: &'a Value) -> Option<&'a str> {
    let named = target["vectorConfig"]
        .as_object()
        .filter(|_| has_unnamed(source))?;
    let is_only = named.len() == 1 && !has_unnamed(target);
    let is_heir =
        |name: &&String| source["vectorConfig"][*name].is_null() && (is_only || *name == DEFAULT);
    named.keys().find(is_heir).map(String::as_str)
}

/// Moves the settings of the unnamed vector of `source` to its heir in `target`, unless the patch has given it others.
pub(super) fn move_settings(source: &Value, target: &mut Value) -> Result<()> {
    let Some(name) = heir(source, target).map(str::to_owned) else {
        return Ok(());
    };
    // The patch may have changed these settings, or removed them.
    let old = |setting: &str| {
        if target[setting].is_null() {
            source
        } else {
            &*target
        }
    };
    let asked = target["vectorConfig"][&name].clone();
    let mut index = json!({"vectorIndexType": old("vectorIndexType")["vectorIndexType"].as_str().unwrap_or("hnsw")});
    let settings = &old("vectorIndexConfig")["vectorIndexConfig"];
    if !settings.is_null() {
        index["vectorIndexConfig"] = settings.clone();
    }
    if let Some(kept) = kept_settings(&index, &asked) {
        index["vectorIndexConfig"] = kept;
    }
    let module = old("vectorizer")["vectorizer"]
        .as_str()
        .filter(|it| !it.is_empty())
        .unwrap_or("none");
    if asked["vectorizer"].is_null() || !asked["vectorizer"][module].is_null() {
        let mut all = [&*target, source]
            .into_iter()
            .map(|it| &it["moduleConfig"][module]);
        let settings = all.find(|it| it.is_object()).cloned();
        index["vectorizer"] = json!({module: settings.unwrap_or_else(|| json!({}))});
    }
    merge(&mut index, &asked);
    if let Some(class) = target.as_object_mut() {
        class.retain(|name, _| !SETTINGS.contains(&name.as_str()));
    }
    set_member(target, &["vectorConfig", &name], index)
}
