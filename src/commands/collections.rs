//! `col ls|show|create`: single requests, without a job.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use super::session::Session;
use crate::archive::{Archive, Told};
use crate::commands::live::obligations::definition;
use crate::commands::live::{lookup, permissions};
use crate::commands::receiver::{
    check_handwritten_schema, find_missing_modules, find_node_shortage,
    find_reference_property_server_refuses,
};
use crate::commands::restore::drill::is_scratch;
use crate::error::{Error, IoContext, Kind, Remedy, Result};
use crate::event::{Event, Plan};
use crate::model::{CollectionName, DataType, Definition, PropertyType, Tenant, is_meant};
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::storage::hurried;
use crate::weaviate::{
    Client, Collection, Connection, Role, SettingDifference, TenantStatus, creatable_as_it_is,
    definition_holds, with_name,
};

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
    /// The names of its vectors, as text.
    pub vectors: String,
}

/// A collection in the list, with the figures that [`CollectionRow`] lacks.
pub(crate) struct CollectionDetails {
    pub row: CollectionRow,
    /// The number of tenants whose objects are not counted; `None` for a collection without tenants.
    pub inactive_tenants: Option<usize>,
    pub replicas: usize,
    /// The number of shards, where each tenant is one; `None` if the server does not tell.
    pub shards: Option<u64>,
}

/// All collections of a server, sorted by name.
pub async fn list_collections(
    session: &Session,
    connection: &Connection,
) -> Result<Vec<CollectionRow>> {
    let (all, _) = list_details(session, connection, &[]).await?;
    Ok(all.into_iter().map(|details| details.row).collect())
}

/// Like [`list_collections`], with more figures, for the collections that `patterns` select. Also returns all names.
pub(crate) async fn list_details(
    session: &Session,
    connection: &Connection,
    patterns: &[String],
) -> Result<(Vec<CollectionDetails>, Vec<CollectionName>)> {
    let client = Client::new(connection, Role::Source)?;
    lookup::connect_and_check_version(session, &client).await?;
    client.stop_waiting_for_shards();
    let (mut rows, mut names) = (Vec::new(), Vec::new());
    for definition in session.server_handle(&client).collections().await? {
        let name = definition.name()?;
        if patterns.is_empty() || patterns.iter().any(|it| is_meant(it, name.as_str())) {
            rows.push(details(session, &client, &definition).await?);
            lookup::warn_of_slow_counts(session, &client);
        }
        names.push(name);
    }
    Ok((rows, names))
}

/// The definitions of all collections of a server, by name, without the scratch collections of drills. Nothing is counted.
pub async fn definitions(session: &Session, connection: &Connection) -> Result<Vec<Definition>> {
    let client = Client::new(connection, Role::Source)?;
    lookup::connect_and_check_version(session, &client).await?;
    permissions::warn_of_hidden_collections(session, &client).await?;
    let listed = session.server_handle(&client).collections();
    let mut all = listed.await?;
    all.retain(|it| !it.name().is_ok_and(|name| is_scratch(&name)));
    Ok(all)
}

/// Adds the collections that `names` refer to, directly or through others, in the order in which they are found.
pub fn add_referenced(names: &mut Vec<CollectionName>, all: &[Definition]) -> Result<()> {
    let mut references = BTreeMap::new();
    for definition in all {
        references.insert(definition.name()?, definition.references()?);
    }
    let mut at = 0;
    while let Some(name) = names.get(at) {
        at += 1;
        let properties = references.get(name).into_iter().flatten();
        let targets: Vec<CollectionName> = properties
            .flat_map(PropertyType::targets)
            .cloned()
            .collect();
        for target in targets {
            if !names.contains(&target) {
                names.push(target);
            }
        }
    }
    Ok(())
}

async fn details(
    session: &Session,
    client: &Client,
    definition: &Definition,
) -> Result<CollectionDetails> {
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
        let active: Vec<Tenant> = tenants
            .iter()
            .filter(|tenant| tenant.status == TenantStatus::Hot)
            .map(|tenant| Tenant::named(&tenant.name))
            .collect();
        let count = unless_unloaded(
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
        (unless_unloaded(session, count).ok().flatten(), None, None)
    };
    let shards = definition.value()?["shardingConfig"]["desiredCount"].as_u64();
    Ok(CollectionDetails {
        row: CollectionRow {
            name,
            count,
            tenants,
            vectors: words.join(", "),
        },
        inactive_tenants,
        replicas: definition.replicas()?,
        shards: tenants.map(|tenants| tenants as u64).or(shards),
    })
}

/// The `count` of a collection, or `None` with a warning if the server has not loaded the collection.
fn unless_unloaded(session: &Session, count: Result<u64>) -> Result<Option<u64>> {
    match count {
        Err(error) if error.unloaded().is_some() => {
            session.warn(error.message());
            Ok(None)
        }
        count => count.map(Some),
    }
}

/// The main settings of a definition, for people.
pub(crate) fn summarise(definition: &Definition) -> Result<Plan> {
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
        plan.words("vector", vector_words(&value));
    }
    for (name, vector) in value["vectorConfig"].as_object().into_iter().flatten() {
        plan.words(format!("vector {name}"), vector_words(vector));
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
fn vector_words(settings: &Value) -> String {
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

/// The definition of a collection.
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

/// Creates a collection from a definition file or an archive. Without a `name`, all collections of the file are created,
/// and the last one is returned.
pub async fn create_collection(
    session: &Session,
    connection: &Connection,
    file: &Path,
    name: Option<CollectionName>,
) -> Result<Definition> {
    let mut all = definitions_in(session, file)?;
    if name.is_some() || all.len() < 2 {
        let wanted = Definition::choose(all, name.as_ref())?;
        all = vec![name.map_or(Ok(wanted.clone()), |name| with_name(&wanted, &name))?];
    }
    let client = Client::new(connection, Role::Target)?;
    let names: Vec<CollectionName> = all.iter().map(Definition::name).collect::<Result<_>>()?;
    check_creatable(session, &client, &names, &all, file).await?;
    // A reference to a collection that does not exist yet is added afterwards.
    let (mut postponed, mut made) = (Vec::new(), Vec::new());
    for (index, wanted) in all.iter().enumerate() {
        let mut waiting = wanted.references()?;
        waiting.retain(|it| {
            it.targets()
                .iter()
                .any(|target| names[index + 1..].contains(target))
        });
        let mut value = wanted.value()?;
        let first = match value["properties"].as_array_mut() {
            Some(properties) if !waiting.is_empty() && !session.is_dry_run => {
                let is_waiting =
                    |property: &mut Value| waiting.iter().any(|it| property["name"] == *it.name);
                postponed.extend(
                    properties
                        .extract_if(.., is_waiting)
                        .map(|it| (&names[index], it)),
                );
                Definition::parse(value.to_string())?
            }
            _ => wanted.clone(),
        };
        made.push(create_defined(session, connection, first, Some(file)).await?);
    }
    for (name, property) in &postponed {
        session
            .server_handle(&client)
            .add_property(name, property)
            .await?;
    }
    Definition::choose(made, names.last())
}

/// Refuses definitions of which the server would create only some.
async fn check_creatable(
    session: &Session,
    client: &Client,
    names: &[CollectionName],
    all: &[Definition],
    file: &Path,
) -> Result<()> {
    if all.len() > 1 {
        refuse_any_existing(session, client, names, file).await?;
    }
    let together: Vec<(&CollectionName, &Definition)> = names.iter().zip(all).collect();
    for definition in all {
        check_handwritten_schema(definition)?;
        check_server(session, client, definition, Some(file)).await?;
        let bad =
            find_reference_property_server_refuses(session, client, definition, &together).await?;
        if let Some((target, message)) = bad {
            let hint =
                format!("create `{target}` first, or create both from one file without --name");
            return Err(Error::new(Kind::Incompatible, message)
                .with_kept("nothing was created")
                .with_hint(DataType::meant_by(&target).unwrap_or(hint)));
        }
    }
    Ok(())
}

/// Refuses a definition for which the server lacks a module or nodes.
async fn check_server(
    session: &Session,
    client: &Client,
    definition: &Definition,
    file: Option<&Path>,
) -> Result<()> {
    let remedy = |flag: Flag, edit: &str| match file {
        None => format!("pass{flag}"),
        Some(file) => restore_command(file, flag).unwrap_or_else(|| edit.to_owned()),
    };
    let error = if let Some(lacking) = find_missing_modules(session, client, definition).await? {
        let remedy = remedy(Flag::WithoutVectorizers, "remove it from the file");
        Error::new(Kind::TargetRefused, lacking.message)
            .with_hint(format!("enable the module on the server, or {remedy}"))
    } else if let Some((nodes, error)) = find_node_shortage(session, client, definition).await? {
        let edit = format!("set `replicationConfig.factor` to {nodes} in the file");
        error.with_hint(remedy(Flag::ReplicationFactor(nodes as u64), &edit))
    } else {
        return Ok(());
    };
    Err(error.with_kept("nothing was created"))
}

/// The advice to create the collections of `file` by a restore, which has more flags; `None` if a restore cannot read
/// the file.
fn restore_command(file: &Path, flag: Flag) -> Option<String> {
    let is_readable = match Archive::open(file) {
        Ok(archive) => archive.foreign().is_none_or(|it| !it.lacks_definition),
        Err(_) => Archive::collections_at(file, &hurried(), &Told::default())
            .is_ok_and(|all| !all.is_empty()),
    };
    let restore = PrintedCommand::of(Verb::Restore, file.to_str()?).with([Flag::SkipData, flag]);
    is_readable.then(|| format!("run `{restore}`"))
}

/// Refuses a file with several collections of which one exists, and says how to create the others.
async fn refuse_any_existing(
    session: &Session,
    client: &Client,
    names: &[CollectionName],
    file: &Path,
) -> Result<()> {
    let (mut existing, mut missing) = (None, None);
    for name in names {
        match session.server_handle(client).collection(name).await? {
            Collection::Missing => missing.get_or_insert(name),
            _ => existing.get_or_insert(name),
        };
    }
    let Some(existing) = existing else {
        return Ok(());
    };
    let error = already_exists_error(existing).with_kept("nothing was created");
    Err(
        error.with_hint(match (missing, restore_command(file, Flag::Merge)) {
            (None, _) => format!(
                "all collections of the file exist; `{}` prints the schema of one",
                PrintedCommand::of(Verb::Show, "NAME")
            ),
            (Some(name), None) => {
                format!("create each missing collection by itself, such as with --name {name}")
            }
            (Some(name), Some(run)) => {
                format!("{run} to create the missing collections, or choose one with --name {name}")
            }
        }),
    )
}

fn already_exists_error(name: &CollectionName) -> Error {
    Error::new(
        Kind::TargetRefused,
        format!("collection `{name}` already exists"),
    )
}

async fn refuse_existing(session: &Session, client: &Client, name: &CollectionName) -> Result<()> {
    match session.server_handle(client).collection(name).await? {
        Collection::Missing => Ok(()),
        _ => Err(already_exists_error(name)
            .with_hint("pass --name <NEW> to create it under another name")),
    }
}

/// Creates a collection with this definition. The plan names its `file`, if it has one.
pub(crate) async fn create_defined(
    session: &Session,
    connection: &Connection,
    wanted: Definition,
    file: Option<&Path>,
) -> Result<Definition> {
    let name = wanted.name()?;
    let client = Client::new(connection, Role::Target)?;
    let version = lookup::connect_and_check_version(session, &client).await?;
    let mut plan = Plan::new(format!("create collection `{name}`"));
    plan.server(client.address(), &version);
    if let Some(file) = file {
        plan.field("from", file.display());
    }
    lookup::add_schema_summary_to_plan(&mut plan, &wanted);
    session.show_plan(&plan);
    refuse_existing(session, &client, &name).await?;
    // The definitions of a file were checked together, before the first one was created.
    if file.is_none() {
        check_server(session, &client, &wanted, None).await?;
    }
    if session.is_dry_run {
        return Ok(wanted);
    }
    let creatable = creatable_as_it_is(&wanted)?;
    creatable
        .left_out
        .iter()
        .for_each(|left_out| session.warn(left_out));
    let made = client.create(&creatable.create).await?;
    if let Some(update) = &creatable.then_update {
        session.server_handle(&client).update(&name, update).await?;
    }
    let mut differences = definition_holds(&wanted, &made)?;
    if let Some(dropped) = SettingDifference::take_dropped_tuning(&mut differences) {
        session.warn(&format!("collection `{name}`: {dropped}"));
    }
    if !differences.is_empty() {
        let listed: Vec<String> = differences.iter().map(ToString::to_string).collect();
        return Err(Error::new(
            Kind::Incompatible,
            format!(
                "the server ignored or changed settings of the schema: {}",
                listed.join("; ")
            ),
        )
        .with_kept(format!("collection `{name}` was created without them"))
        .with_hint(format!(
            "if that is wrong, run `{}` and correct the schema",
            PrintedCommand::of(Verb::Remove, &name)
        )));
    }
    session
        .reporter
        .event(&Event::Note(&format!("collection `{name}` is created")));
    Ok(made)
}

/// Reads definitions from a definition file, from the `definition.json` of a clear, or from an archive. Those of old
/// servers are translated, with a warning for each change.
pub fn definitions_in(session: &Session, file: &Path) -> Result<Vec<Definition>> {
    let translated = |definition: Definition| {
        let (definition, notes) = definition.translated()?;
        notes.iter().for_each(|note| session.warn(note));
        Ok(definition)
    };
    let all = read_definitions(file)?.into_iter();
    let all = all.map(|it| without_objects(session, it));
    all.collect::<Result<Vec<_>>>()?
        .into_iter()
        .map(translated)
        .collect()
}

/// Removes the objects and the other lists that an export has beside the members of its schema, with a note. The only list in
/// a schema is that of its properties.
fn without_objects(session: &Session, definition: Definition) -> Result<Definition> {
    let Value::Object(members) = definition.value()? else {
        return Ok(definition);
    };
    let is_data = |(name, value): &(String, Value)| {
        name == "objects" || value.is_array() && name != "properties"
    };
    let (data, schema): (Vec<_>, Vec<_>) = members.into_iter().partition(is_data);
    if data.is_empty() {
        return Ok(definition);
    }
    let names = Vec::from_iter(data.into_iter().map(|it| it.0)).join("`, `");
    let note =
        format!("only the schema in the file is used; these members were not read: `{names}`");
    session.reporter.event(&Event::Note(&note));
    Definition::parse(Value::from_iter(schema).to_string())
}

fn read_definitions(file: &Path) -> Result<Vec<Definition>> {
    let text = if file.is_file() {
        read_small(file)?
    } else {
        None
    };
    let read = |text: &str| {
        let kept = definition::parse_saved_definition(text).map(|one| vec![one]);
        kept.or_else(|| Definition::all_in(text).ok())
    };
    if let Some(definitions) = text.as_deref().and_then(read) {
        return Ok(definitions);
    }
    match Archive::open(file) {
        // The file is too large to be read whole, and its first pass has found no more of the schema than the name.
        Ok(archive)
            if text.is_none() && archive.foreign().is_some_and(|it| it.lacks_definition) =>
        {
            let message = format!("`{}` has objects, and no member `schema`", file.display());
            Err(Error::new(Kind::Incompatible, message).with_hint(ONLY_SCHEMA))
        }
        Ok(archive) => Ok(vec![archive.definition().clone()]),
        // The flags in such a hint say how a restore reads objects, and none are read here.
        Err(error) if file.is_file() && error.remedy() == Some(&Remedy::DescribeFile) => {
            let document = text.and_then(|it| it.parse::<Value>().ok());
            let definitions = document.and_then(|it| read(&it["schema"].to_string()));
            definitions.ok_or_else(|| error.with_hint(ONLY_SCHEMA))
        }
        Err(error) => Err(error),
    }
}

const ONLY_SCHEMA: &str =
    "pass a file with only the schema: a JSON object with the members `class` and `properties`";

/// The maximum size of a definition file, in bytes. A larger file must be an archive, and is not read as a whole.
const LARGEST_DEFINITION: u64 = 16 << 20;

/// The text of a file; `None` if it is too large for a definition, or not text.
fn read_small(file: &Path) -> Result<Option<String>> {
    use std::io::Read as _;
    let doing = || format!("cannot read `{}`", file.display());
    let mut text = Vec::new();
    let input = std::fs::File::open(file).doing(doing)?;
    let mut input = input.take(LARGEST_DEFINITION + 1);
    input.read_to_end(&mut text).doing(doing)?;
    let is_small = text.len() as u64 <= LARGEST_DEFINITION;
    Ok(is_small
        .then(|| crate::storage::decode_text(&text))
        .flatten())
}
