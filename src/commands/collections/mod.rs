//! The commands `col ls` and `col show`, which read collections with single requests and without a job. The submodule
//! `create` has the command `col create`.

mod create;

use std::collections::BTreeMap;

use serde_json::Value;

use crate::commands::restore::scratch::is_scratch_collection;
use crate::error::{Kind, Result};
use crate::event::Plan;
use crate::live::obligations::definition::active_tenants_among;
use crate::live::{lookup, permissions};
use crate::model::{CollectionName, Definition, ReferenceGraph, Tenant, is_meant, is_pattern};
use crate::session::Session;
use crate::weaviate::{Client, Collection, Connection, Role};
pub(crate) use create::create_from_schema;
pub use create::{create_collection, definitions_in};

/// One collection in the list of `col ls`.
#[derive(Clone, Debug)]
pub struct CollectionRow {
    /// The name of the collection.
    pub name: CollectionName,
    /// The number of objects, in active tenants only, because counting would activate the others. `None` if counting
    /// failed.
    pub count: Option<u64>,
    /// The number of tenants; `None` for a collection without tenants.
    pub tenants: Option<usize>,
    /// The names of the collection's vectors, separated by commas; the unnamed vector is listed as "unnamed".
    pub vectors: String,
    /// The number of tenants that are not active, and whose objects are therefore not counted; `None` for a collection
    /// without tenants.
    pub inactive_tenants: Option<usize>,
    /// The replication factor.
    pub replicas: usize,
    /// The number of shards, where each tenant is one; `None` if the server does not tell.
    pub shards: Option<u64>,
    /// The aliases that lead to the collection, sorted; `None` if the server does not list them.
    pub aliases: Option<Vec<String>>,
}

/// True if `word` is one of the `aliases`. A pattern selects collections only by their own names.
pub(crate) fn names_alias(word: &str, aliases: Option<&[String]>) -> bool {
    !is_pattern(word) && aliases.into_iter().flatten().any(|it| is_meant(word, it))
}

/// Lists the collections that `patterns` select (all, if there is no pattern), each with its numbers of objects,
/// tenants, replicas and shards. Also returns the names of all collections of the server.
pub async fn list_collections(
    session: &Session,
    connection: &Connection,
    patterns: &[String],
) -> Result<(Vec<CollectionRow>, Vec<CollectionName>)> {
    let client = Client::new(connection, Role::Source)?;
    lookup::connect_and_check_version(session, &client).await?;
    client.stop_waiting_for_shards();
    let all_aliases = aliases_unless_refused(session, &client).await?;
    let mut rows = Vec::new();
    let mut names = Vec::new();
    for definition in session
        .server_handle(&client)
        .collections_unless_hidden()
        .await?
    {
        let name = definition.name()?;
        let aliases = all_aliases.as_ref().map(|all| {
            let own = all.iter().filter(|(_, target)| *target == name.as_str());
            Vec::from_iter(own.map(|(alias, _)| alias.clone()))
        });
        let selects =
            |it: &String| is_meant(it, name.as_str()) || names_alias(it, aliases.as_deref());
        if patterns.is_empty() || patterns.iter().any(selects) {
            rows.push(read_collection_row(session, &client, &definition, aliases).await?);
            lookup::warn_if_counting_by_listing(session, &client);
        }
        names.push(name);
    }
    Ok((rows, names))
}

/// Every alias with its collection; `None` if the server refuses the list, which must not hide the collections.
async fn aliases_unless_refused(
    session: &Session,
    client: &Client,
) -> Result<Option<BTreeMap<String, String>>> {
    let list = || async move {
        match client.aliases().all().await {
            Err(error) if !error.is_transient() => Ok(None),
            all => all.map(Some),
        }
    };
    let policy = session.context().policy;
    policy.run("list aliases", list).await
}

/// The definitions of all collections of a server, by name, without the scratch collections of drills. Nothing is counted.
pub async fn definitions(session: &Session, connection: &Connection) -> Result<Vec<Definition>> {
    let client = Client::new(connection, Role::Source)?;
    lookup::connect_and_check_version(session, &client).await?;
    permissions::warn_of_hidden_collections(session, &client).await?;
    let listed = session.server_handle(&client).collections_unless_hidden();
    let mut all = listed.await?;
    all.retain(|it| !it.name().is_ok_and(|name| is_scratch_collection(&name)));
    Ok(all)
}

/// Appends to `names` the collections that those in `names` refer to, directly or through others, in the order in which
/// they are found. `all` are the schemas in which the references are looked up.
pub fn add_referenced(names: &mut Vec<CollectionName>, all: &[Definition]) -> Result<()> {
    let mut references = Vec::new();
    for definition in all {
        let name = definition.name()?;
        for property in definition.references()? {
            references.extend(
                property
                    .targets()
                    .iter()
                    .map(|it| (name.clone(), it.clone())),
            );
        }
    }
    let graph =
        ReferenceGraph::from_iter(references.iter().map(|(name, reference)| (name, reference)));
    let needed = graph.needs(&Vec::from_iter(names.iter()));
    let needed = Vec::from_iter(needed.iter().map(|it| it.collection.clone()));
    names.extend(needed);
    Ok(())
}

async fn read_collection_row(
    session: &Session,
    client: &Client,
    definition: &Definition,
    aliases: Option<Vec<String>>,
) -> Result<CollectionRow> {
    let name = definition.name()?;
    let vectors = definition.vectors()?;
    let mut words: Vec<String> = if vectors.has_legacy {
        vec!["unnamed".to_owned()]
    } else {
        Vec::new()
    };
    words.extend(vectors.named);

    let (count, tenants, inactive_tenants) = if definition.has_tenants()? {
        let tenants = session.server_handle(client).tenants(&name).await?;
        let active = active_tenants_among(&tenants);
        let count = count_unless_unloaded(
            session,
            session.server_handle(client).count_in(&name, &active).await,
        )?;
        let inactive = tenants.len() - active.len();
        (count, Some(tenants.len()), Some(inactive))
    } else {
        let count = session
            .server_handle(client)
            .count(&name, &Tenant::NONE)
            .await;
        (
            count_unless_unloaded(session, count).ok().flatten(),
            None,
            None,
        )
    };

    let shards = definition.value()?["shardingConfig"]["desiredCount"].as_u64();
    Ok(CollectionRow {
        name,
        count,
        tenants,
        vectors: words.join(", "),
        inactive_tenants,
        replicas: definition.replicas()?,
        shards: tenants.map(|tenants| tenants as u64).or(shards),
        aliases,
    })
}

/// Returns the object `count` of a collection. If counting has failed because the server has not loaded the collection,
/// warns and returns `None`.
fn count_unless_unloaded(session: &Session, count: Result<u64>) -> Result<Option<u64>> {
    match count {
        Err(error) if error.unloaded().is_some() => {
            session.warn(error.message());
            Ok(None)
        }
        count => count.map(Some),
    }
}

/// Lists the main settings of a schema for display: its description, replicas, shards, vectors and properties.
pub(crate) fn summarise_schema(definition: &Definition) -> Result<Plan> {
    let value = definition.value()?;
    let mut plan = Plan::new(format!("collection `{}`", definition.name()?));
    if let Some(description) = value["description"].as_str() {
        plan.words("description", description);
    }
    plan.words("replication factor", definition.replicas()?);
    if definition.has_tenants()? {
        plan.words("shards", "one for each tenant");
    } else if let Some(shards) = value["shardingConfig"]["desiredCount"].as_u64() {
        plan.words("shards", shards);
    }
    if definition.vectors()?.has_legacy {
        plan.words("vector", describe_vector_settings(&value));
    }
    for (name, vector) in value["vectorConfig"].as_object().into_iter().flatten() {
        plan.words(format!("vector {name}"), describe_vector_settings(vector));
    }
    for property in value["properties"].as_array().into_iter().flatten() {
        let types = property["dataType"].as_array().into_iter().flatten();
        let types: Vec<&str> = types.filter_map(Value::as_str).collect();
        let name = property["name"].as_str().unwrap_or_default();
        plan.words(format!("property {name}"), types.join(", "));
    }
    Ok(plan)
}

/// The settings of a vector as a phrase such as "index hnsw, distance cosine, vectorizer none". A named vector has its
/// vectorizer as the only key of an object.
fn describe_vector_settings(settings: &Value) -> String {
    let vectorizer = match &settings["vectorizer"] {
        Value::Object(modules) => modules.keys().next().map(String::as_str),
        other => other.as_str(),
    };
    let parts = [
        ("index", settings["vectorIndexType"].as_str()),
        (
            "distance",
            settings["vectorIndexConfig"]["distance"].as_str(),
        ),
        ("vectorizer", vectorizer),
    ];
    let known = parts
        .iter()
        .filter_map(|(name, value)| Some(format!("{name} {}", (*value)?)));
    known.collect::<Vec<_>>().join(", ")
}

/// Reads the schema of the collection `name` from the server.
pub async fn show_collection(
    session: &Session,
    connection: &Connection,
    name: &CollectionName,
) -> Result<Definition> {
    let client = Client::new(connection, Role::Source)?;
    Ok(lookup::connect_and_find_collection(session, &client, name)
        .await?
        .definition)
}

/// Like [`show_collection`], but follows an alias.
pub(crate) async fn show_collection_or_alias(
    session: &Session,
    connection: &Connection,
    name: &CollectionName,
) -> Result<Definition> {
    let refusal = match show_collection(session, connection, name).await {
        Err(error) if error.kind() == Kind::Usage => error,
        shown => return shown,
    };
    let client = Client::new(connection, Role::Source)?;
    let Ok(Collection::Alias(real)) = session.server_handle(&client).collection(name).await else {
        return Err(refusal);
    };
    session.emit_note(&format!("alias `{name}` leads to `{real}`"));
    show_collection(session, connection, &real).await
}
