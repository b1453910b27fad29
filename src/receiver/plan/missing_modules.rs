//! Checks that the target server has the Weaviate modules that a schema uses, such as vectorizers and rerankers.
//!
//! The server refuses to create a collection whose modules are not enabled. This check finds them beforehand, and
//! builds the schema patch that removes them, which the hint of the error offers to the user.

use serde_json::{Value, json};

use crate::error::Result;
use crate::model::{Address, Definition};
use crate::session::Session;
use crate::weaviate::Client;

/// The Weaviate modules that a schema uses and that are not enabled on the target server.
pub(crate) struct MissingModules {
    /// The error message, which names the server, the collection and the missing modules.
    pub message: String,
    /// True if one of the missing modules is a vectorizer, which computes vectors.
    pub has_vectorizer: bool,
    /// A JSON merge patch that removes the missing modules from the schema.
    pub patch: Value,
}

/// Finds the modules that the schema uses and the server does not have; `None` if no missing module would make the
/// server refuse the schema. Warns of a vectorizer that the server has, but that works only in Weaviate Cloud.
pub(crate) async fn find_missing_modules(
    session: &Session,
    client: &Client,
    definition: &Definition,
) -> Result<Option<MissingModules>> {
    let named = definition.vectorizers()?;
    let mut others = non_vectorizer_modules(definition)?;
    // If a schema has neither a named vector nor a vectorizer, Weaviate 1.39 checks none of its modules.
    if named.is_empty() && (others.is_empty() || definition.vectors()?.named.is_empty()) {
        return Ok(None);
    }
    let meta = session.server_handle(client).meta().await?;
    let lacks = |(_, module): &&(String, String)| meta.lacks_module(module);
    let lacking: Vec<(String, String)> = named.iter().filter(lacks).cloned().collect();
    others.retain(|module| meta.lacks_module(module));
    if lacking.is_empty() && others.is_empty() {
        if let Some(warning) = cloud_vectorizer_warning(definition, client.address())? {
            session.warn(&warning);
        }
        return Ok(None);
    }
    let mut patch = patch_removing_vectorizers(&lacking);
    for module in &others {
        patch["moduleConfig"][module] = Value::Null;
    }
    let has_vectorizer = !lacking.is_empty();
    let (what, mut names) = if has_vectorizer {
        (
            "the vectorizer module",
            lacking.into_iter().map(|(_, module)| module).collect(),
        )
    } else {
        ("a module", others)
    };
    names.dedup();
    let address = client.address();
    let name = definition.name()?;
    let names = names.join("`, `");
    Ok(Some(MissingModules {
        message: format!("{address} does not have {what} of `{name}`: `{names}`"),
        has_vectorizer,
        patch,
    }))
}

/// The warning for a schema with a vectorizer of Weaviate Embeddings, if the server at `address` is not in the cloud.
fn cloud_vectorizer_warning(definition: &Definition, address: &str) -> Result<Option<String>> {
    if Address::parse(address).is_ok_and(|it| it.cloud_url().is_some()) {
        return Ok(None);
    }
    let name = definition.name()?;
    let mut modules = definition
        .vectorizers()?
        .into_iter()
        .map(|(_, module)| module);
    Ok(modules.find(|it| it.ends_with("2vec-weaviate") || it.ends_with("2multivec-weaviate")).map(|module| {
        format!(
            "the vectorizer `{module}` of `{name}` needs the credentials of Weaviate Cloud, so {address} may refuse \
             text searches and new objects without a vector; to change it, see `elysiactl help -k schema#change-the-embedding-model`"
        )
    }))
}

/// The names of the modules that have settings in the schema but are not its vectorizers, such as generative modules
/// and rerankers.
pub(crate) fn non_vectorizer_modules(definition: &Definition) -> Result<Vec<String>> {
    let class = definition.value()?;
    let vectorizers = definition.vectors()?.vectorizers;
    let names = class["moduleConfig"]
        .as_object()
        .into_iter()
        .flatten()
        .map(|(name, _)| name);
    Ok(names
        .filter(|name| *name != "none" && !vectorizers.contains(name))
        .cloned()
        .collect())
}

/// A JSON merge patch that removes the settings of these modules from the `moduleConfig` of a schema.
pub(crate) fn patch_removing_module_settings(modules: &[String]) -> Value {
    let removals = Value::from_iter(modules.iter().map(|name| (name.clone(), Value::Null)));
    json!({"moduleConfig": removals})
}

/// A JSON merge patch that replaces vectorizers in a schema with `none`. Each entry of `lacking` is the name of a
/// vector (empty for the unnamed one) and its module.
pub(in crate::receiver) fn patch_removing_vectorizers(lacking: &[(String, String)]) -> Value {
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
    fn the_vectorizers_of_the_cloud_get_a_warning_only_outside_it() {
        for (module, address, is_warned) in [
            ("text2vec-weaviate", "http://localhost:8080", true),
            ("multi2multivec-weaviate", "https://db", true),
            ("text2vec-weaviate", "https://a.gcp.weaviate.cloud", false),
            ("text2vec-ollama", "http://localhost:8080", false),
        ] {
            let schema = json!({"class": "Note", "vectorizer": module});
            let definition = Definition::parse(schema.to_string()).unwrap();
            let warning = cloud_vectorizer_warning(&definition, address).unwrap();
            assert_eq!(warning.is_some(), is_warned, "{module} {address}");
        }
    }

    #[test]
    fn the_patch_removes_each_module() {
        let of = |vector: &str| (vector.to_owned(), "text2vec-x".to_owned());
        let own = of("");
        let named = of("a");
        assert_eq!(
            patch_removing_vectorizers(&[own]),
            json!({"vectorizer": "none", "moduleConfig": {"text2vec-x": null}})
        );
        assert_eq!(
            patch_removing_vectorizers(&[named]),
            json!({"vectorConfig": {"a": {"vectorizer": {"text2vec-x": null, "none": {}}}}})
        );
    }
}
