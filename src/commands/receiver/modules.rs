//! Checks that the server has the modules that a definition uses.

use serde_json::{Value, json};

use crate::commands::receiver::{Wording, incompatible};
use crate::commands::session::Session;
use crate::error::Result;
use crate::model::Definition;
use crate::weaviate::Client;

/// Refuses a definition whose modules are missing on the server.
pub(in crate::commands) async fn check_modules(
    session: &Session,
    client: &Client,
    definition: &Definition,
    words: Wording,
) -> Result<()> {
    let (named, mut others) = (definition.vectorizers()?, other_modules(definition)?);
    // Without a named vector or a vectorizer, the server looks at no module (1.39).
    if named.is_empty() && (others.is_empty() || definition.vectors()?.named.is_empty()) {
        return Ok(());
    }
    let meta = session.at(client).meta();
    let Some(modules) = meta.await?.modules else {
        return Ok(());
    };
    let lacks = |(_, module): &&(String, String)| !modules.contains_key(module);
    let lacking: Vec<&(String, String)> = named.iter().filter(lacks).collect();
    others.retain(|module| !modules.contains_key(module));
    if lacking.is_empty() && others.is_empty() {
        return Ok(());
    }
    if lacking.is_empty() {
        let (address, name) = (client.address(), definition.name()?);
        let message = format!(
            "{address} does not have a module of `{name}`: `{}`",
            others.join("`, `")
        );
        return Err(incompatible(
            message,
            format!(
                "enable the module on the server, or {} without it: pass --schema-patch <FILE> with a file that holds {}",
                words.verb,
                without_settings(&others)
            ),
        ));
    }
    let mut names: Vec<String> = lacking
        .iter()
        .map(|(_, module)| format!("`{module}`"))
        .collect();
    names.dedup();
    Err(incompatible(
        format!(
            "{} does not have the vectorizer module of `{}`: {}",
            client.address(),
            definition.name()?,
            names.join(", ")
        ),
        format!(
            "enable the module on the server, or pass --vectorizer none to {} without it",
            words.verb
        ),
    ))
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
