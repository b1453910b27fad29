//! Checks that the server has the modules that a definition uses.

use serde_json::{Value, json};

use crate::commands::session::Session;
use crate::error::Result;
use crate::model::Definition;
use crate::weaviate::Client;

/// The modules of a definition that a server lacks.
pub(in crate::commands) struct LackingModules {
    pub message: String,
    /// True if one of them computes vectors.
    pub has_vectorizer: bool,
    /// The merge patch that removes them from the definition.
    pub patch: Value,
}

/// Finds the modules for whose lack the server would refuse the definition.
pub(in crate::commands) async fn lacking_modules(
    session: &Session,
    client: &Client,
    definition: &Definition,
) -> Result<Option<LackingModules>> {
    let (named, mut others) = (definition.vectorizers()?, other_modules(definition)?);
    // Without a named vector or a vectorizer, the server looks at no module (1.39).
    if named.is_empty() && (others.is_empty() || definition.vectors()?.named.is_empty()) {
        return Ok(None);
    }
    let meta = session.at(client).meta().await?;
    let lacks = |(_, module): &&(String, String)| meta.lacks_module(module);
    let lacking: Vec<(String, String)> = named.iter().filter(lacks).cloned().collect();
    others.retain(|module| meta.lacks_module(module));
    if lacking.is_empty() && others.is_empty() {
        return Ok(None);
    }
    let mut patch = without_modules(&lacking);
    for module in &others {
        patch["moduleConfig"][module] = Value::Null;
    }
    let has_vectorizer = !lacking.is_empty();
    let (what, mut names) = match has_vectorizer {
        true => (
            "the vectorizer module",
            lacking.into_iter().map(|it| it.1).collect(),
        ),
        false => ("a module", others),
    };
    names.dedup();
    let (address, name, names) = (client.address(), definition.name()?, names.join("`, `"));
    Ok(Some(LackingModules {
        message: format!("{address} does not have {what} of `{name}`: `{names}`"),
        has_vectorizer,
        patch,
    }))
}

/// The modules that have settings in a definition and compute no vector of it, such as generative ones and rerankers.
pub(in crate::commands) fn other_modules(definition: &Definition) -> Result<Vec<String>> {
    let (class, vectorizers) = (definition.value()?, definition.vectors()?.vectorizers);
    let names = class["moduleConfig"]
        .as_object()
        .into_iter()
        .flatten()
        .map(|it| it.0);
    Ok(names
        .filter(|name| *name != "none" && !vectorizers.contains(name))
        .cloned()
        .collect())
}

/// A merge patch that removes the settings of these modules.
pub(in crate::commands) fn without_settings(modules: &[String]) -> Value {
    json!({"moduleConfig": Value::from_iter(modules.iter().map(|name| (name.clone(), Value::Null)))})
}

/// A merge patch that removes these vectorizers from the definition.
pub(super) fn without_modules(lacking: &[(String, String)]) -> Value {
    let mut patch = json!({});
    for (vector, module) in lacking {
        match vector.as_str() {
            "" => {
                patch["vectorizer"] = "none".into();
                patch["moduleConfig"][module] = Value::Null;
            }
            vector => {
                patch["vectorConfig"][vector]["vectorizer"] = json!({module: null, "none": {}})
            }
        }
    }
    patch
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_patch_removes_each_module() {
        let of = |vector: &str| (vector.to_owned(), "text2vec-x".to_owned());
        let (own, named) = (of(""), of("a"));
        assert_eq!(
            without_modules(&[own]),
            json!({"vectorizer": "none", "moduleConfig": {"text2vec-x": null}})
        );
        assert_eq!(
            without_modules(&[named]),
            json!({"vectorConfig": {"a": {"vectorizer": {"text2vec-x": null, "none": {}}}}})
        );
    }
}
