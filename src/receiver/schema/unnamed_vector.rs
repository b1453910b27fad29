//! Handles a schema change that turns the unnamed vector of a collection into a named one.
//!
//! The settings of the unnamed vector are at the top level of a schema, and those of a named vector in `vectorConfig`.
//! This module finds the named vector that takes over, and moves the settings of the index and the vectorizer there, so
//! that the user need not repeat them in the patch.

use serde_json::{Value, json};

use crate::error::Result;
use crate::model::{Definition, PropertyType, set_member};
use crate::receiver::schema::index_type_change::settings_kept_after_type_change;
use crate::receiver::schema::patch::apply_merge_patch;

/// The top-level members of a schema that configure its unnamed vector.
const UNNAMED_VECTOR_SETTINGS: [&str; 3] = ["vectorizer", "vectorIndexType", "vectorIndexConfig"];

/// The vector name `default`, which clients use for the unnamed vector. The server refuses a named vector with this
/// name beside an unnamed one.
pub(super) const DEFAULT_VECTOR_NAME: &str = "default";

/// True if the JSON schema `class` has an unnamed vector: it has a top-level index type, or no named vectors.
pub(super) fn has_unnamed_vector(class: &Value) -> bool {
    !class["vectorIndexType"].is_null()
        || class["vectorConfig"]
            .as_object()
            .is_none_or(|it| it.is_empty())
}

/// The schema patch that moves the unnamed vector to a name, as hints print it.
#[derive(PartialEq)]
pub(crate) struct VectorPatch {
    pub name: String,
}

impl VectorPatch {
    /// The patch that a merge needs if the `wanted` schema has an unnamed vector, and the existing collection `found`
    /// has a named one in its place.
    pub fn for_merge(wanted: &Definition, found: &Definition) -> Option<Self> {
        let wanted = wanted.value().ok()?;
        let found = found.value().ok()?;
        let name = name_replacing_unnamed_vector(&wanted, &found)?.to_owned();
        let is_alone = wanted["vectorConfig"]
            .as_object()
            .is_none_or(|it| it.is_empty());
        let can_move = !has_unnamed_vector(&found) && (is_alone || name == DEFAULT_VECTOR_NAME);
        // The name becomes a part of a shell command.
        (can_move && PropertyType::is_valid_name(&name, true)).then_some(VectorPatch { name })
    }

    /// The `wanted` schema with its unnamed vector under the new name, to compare it with that of the collection.
    pub(super) fn apply(&self, wanted: &Definition) -> Result<Definition> {
        let source = wanted.value()?;
        let mut patched = source.clone();
        let mut patch = json!({"vectorConfig": {&self.name: {}}});
        for setting in UNNAMED_VECTOR_SETTINGS {
            patch[setting] = Value::Null;
        }
        // A named vector has the settings of its vectorizer itself.
        if let Some(module) = source["vectorizer"].as_str()
            && source["moduleConfig"][module].is_object()
        {
            patch["moduleConfig"] = json!({module: null});
        }
        apply_merge_patch(&mut patched, &patch);
        move_settings_to_named_vector(&source, &mut patched)?;
        Definition::parse(patched.to_string())
    }

    pub fn file_name(&self) -> String {
        format!("{}-vector.json", self.name)
    }

    /// The shell command, between backticks, that writes the patch to its file.
    pub fn write_command(&self) -> String {
        let name = &self.name;
        let file = self.file_name();
        // A vector with another name is added beside the unnamed one, unless the patch removes that.
        let removal = match name.as_str() {
            DEFAULT_VECTOR_NAME => String::new(),
            _ => UNNAMED_VECTOR_SETTINGS
                .map(|it| format!(r#", "{it}": null"#))
                .concat(),
        };
        format!(r#"`echo '{{"vectorConfig": {{"{name}": {{}}}}{removal}}}' > {file}`"#)
    }
}

/// The name of the new named vector in the `target` schema that takes over from the unnamed vector of `source`: either
/// `default`, or the target's only vector. `None` if there is no such vector.
pub(super) fn name_replacing_unnamed_vector<'a>(
    source: &Value,
    target: &'a Value,
) -> Option<&'a str> {
    if !has_unnamed_vector(source) {
        return None;
    }
    let named = target["vectorConfig"].as_object()?;
    let is_only = named.len() == 1 && !has_unnamed_vector(target);
    let is_heir = |name: &&String| {
        source["vectorConfig"][*name].is_null() && (is_only || *name == DEFAULT_VECTOR_NAME)
    };
    named.keys().find(is_heir).map(String::as_str)
}

/// Moves the index and vectorizer settings of the unnamed vector of `source` to the named vector that replaces it in
/// `target`, if there is one. Settings that the patch has given the named vector take precedence.
pub(super) fn move_settings_to_named_vector(source: &Value, target: &mut Value) -> Result<()> {
    let Some(name) = name_replacing_unnamed_vector(source, target).map(str::to_owned) else {
        return Ok(());
    };
    // A setting comes from `target`, where the patch may have changed it, or from `source` if the patch has removed it.
    let old = |setting: &str| {
        if target[setting].is_null() {
            source
        } else {
            &*target
        }
    };
    let asked = target["vectorConfig"][&name].clone();
    let index_type = old("vectorIndexType")["vectorIndexType"]
        .as_str()
        .unwrap_or("hnsw");
    let mut index = json!({"vectorIndexType": index_type});
    let settings = &old("vectorIndexConfig")["vectorIndexConfig"];
    if !settings.is_null() {
        index["vectorIndexConfig"] = settings.clone();
    }
    if let Some(kept) = settings_kept_after_type_change(&index, &asked) {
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
    apply_merge_patch(&mut index, &asked);
    if let Some(class) = target.as_object_mut() {
        class.retain(|name, _| !UNNAMED_VECTOR_SETTINGS.contains(&name.as_str()));
    }
    set_member(target, &["vectorConfig", &name], index)
}
