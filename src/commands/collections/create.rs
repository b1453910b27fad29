//! The command `col create`, which creates collections from a schema file or an archive with single requests and
//! without a job.
//!
//! It reads the schemas, refuses those that the server cannot take or that exist already, and checks that each created
//! collection has the schema that was sent. It restores no objects.

use std::path::Path;

use serde_json::Value;

use crate::archive::{Archive, ForeignFileOptions};
use crate::error::{Error, IoContext, Kind, Remedy, Result};
use crate::event::Plan;
use crate::live::lookup;
use crate::live::obligations::definition;
use crate::model::{CollectionName, DataType, Definition};
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::receiver::{
    check_handwritten_schema, find_missing_modules, find_replication_node_shortage,
    find_unacceptable_reference_property,
};
use crate::session::Session;
use crate::storage::hurried;
use crate::weaviate::{
    Client, Collection, Connection, Role, SettingDifference, creation_requests_with_final_settings,
    definition_holds, is_vectorless, refused_index_settings, stays_vectorless, with_name,
    without_default_vectorizer,
};

/// The file that a schema comes from.
#[derive(Clone, Copy)]
pub(crate) struct SchemaFile<'a> {
    path: &'a Path,
    /// True if one of our jobs has read the schema from a server.
    is_from_server: bool,
}

/// Creates a collection from a definition file or an archive. Without a `name`, all collections of the file are created,
/// and the last one is returned.
pub async fn create_collection(
    session: &Session,
    connection: &Connection,
    file: &Path,
    name: Option<CollectionName>,
) -> Result<Definition> {
    let (mut all, is_from_server) = definitions_and_origin(session, file)?;
    if name.is_some() || all.len() < 2 {
        let wanted = Definition::choose(all, name.as_ref())?;
        all = vec![name.map_or(Ok(wanted.clone()), |name| with_name(&wanted, &name))?];
    }

    let client = Client::new(connection, Role::Target)?;
    let names: Vec<CollectionName> = all.iter().map(Definition::name).collect::<Result<_>>()?;
    check_schemas_creatable(session, &client, &names, &all, file).await?;

    // A reference to a collection that does not exist yet is added afterwards.
    let mut postponed = Vec::new();
    let mut made = Vec::new();
    for (index, wanted) in all.iter().enumerate() {
        let mut waiting = wanted.references()?;
        waiting.retain(|reference| {
            reference
                .targets()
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
        let origin = SchemaFile {
            path: file,
            is_from_server,
        };
        made.push(create_from_schema(session, connection, first, Some(origin)).await?);
    }

    for (name, property) in &postponed {
        session
            .server_handle(&client)
            .add_property(name, property)
            .await?;
    }
    Definition::choose(made, names.last())
}

/// Checks all schemas of a file before the first collection is created, so that the server does not create only some.
/// Refuses an invalid schema, missing modules or nodes, a reference that the server would refuse, and, if there are
/// several schemas, a collection that exists.
async fn check_schemas_creatable(
    session: &Session,
    client: &Client,
    names: &[CollectionName],
    all: &[Definition],
    file: &Path,
) -> Result<()> {
    if all.len() > 1 {
        refuse_any_existing_collection(session, client, names, file).await?;
    }
    let together: Vec<(&CollectionName, &Definition)> = names.iter().zip(all).collect();
    for definition in all {
        check_handwritten_schema(definition)?;
        check_modules_and_nodes(session, client, definition, Some(file)).await?;
        let bad =
            find_unacceptable_reference_property(session, client, definition, &together).await?;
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

/// Refuses a schema if the server lacks one of its modules, or has fewer nodes than its replication factor.
async fn check_modules_and_nodes(
    session: &Session,
    client: &Client,
    definition: &Definition,
    file: Option<&Path>,
) -> Result<()> {
    let remedy = |flag: Flag, edit: &str| match file {
        None => format!("pass{flag}"),
        Some(file) => hint_to_use_restore(file, flag).unwrap_or_else(|| edit.to_owned()),
    };
    let error = if let Some(lacking) = find_missing_modules(session, client, definition).await? {
        let remedy = remedy(Flag::WithoutVectorizers, "remove it from the file");
        Error::new(Kind::TargetRefused, lacking.message)
            .with_hint(format!("enable the module on the server, or {remedy}"))
    } else if let Some((nodes, error)) =
        find_replication_node_shortage(session, client, definition).await?
    {
        let edit = format!("set `replicationConfig.factor` to {nodes} in the file");
        error.with_hint(remedy(Flag::ReplicationFactor(nodes as u64), &edit))
    } else {
        return Ok(());
    };
    Err(error.with_kept("nothing was created"))
}

/// The advice to create the collections of `file` by a restore, which has more flags; `None` if a restore cannot read
/// the file.
fn hint_to_use_restore(file: &Path, flag: Flag) -> Option<String> {
    let is_readable = match Archive::open(file) {
        Ok(archive) => archive.foreign().is_none_or(|it| !it.lacks_definition),
        Err(_) => {
            Archive::collections_in_combined_file(file, &hurried(), &ForeignFileOptions::default())
                .is_ok_and(|all| !all.is_empty())
        }
    };
    let restore = PrintedCommand::of(Verb::Restore, file.to_str()?).with([Flag::SkipData, flag]);
    is_readable.then(|| format!("run `{restore}`"))
}

/// Refuses a file with several collections of which one exists, and says how to create the others.
async fn refuse_any_existing_collection(
    session: &Session,
    client: &Client,
    names: &[CollectionName],
    file: &Path,
) -> Result<()> {
    let mut existing = None;
    let mut missing = None;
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
        error.with_hint(match (missing, hint_to_use_restore(file, Flag::Merge)) {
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

async fn refuse_existing_collection(
    session: &Session,
    client: &Client,
    name: &CollectionName,
) -> Result<()> {
    match session.server_handle(client).collection(name).await? {
        Collection::Missing => Ok(()),
        _ => Err(already_exists_error(name)
            .with_hint("pass --name <NEW> to create it under another name")),
    }
}

/// Shows the plan, creates a collection with the schema `wanted`, and returns the schema that the server has stored.
/// Fails if the collection exists, or if the server has changed settings. The plan names the `file` that the schema
/// comes from, if there is one.
pub(crate) async fn create_from_schema(
    session: &Session,
    connection: &Connection,
    mut wanted: Definition,
    file: Option<SchemaFile<'_>>,
) -> Result<Definition> {
    let name = wanted.name()?;
    let client = Client::new(connection, Role::Target)?;
    let version = lookup::connect_and_check_version(session, &client).await?;

    let mut plan = Plan::new(format!("create collection `{name}`"));
    plan.server(client.address(), &version);
    if let Some(file) = file {
        plan.field("from", file.path.display());
    }
    lookup::add_schema_summary(&mut plan, &wanted);
    session.show_plan(&plan);

    refuse_existing_collection(session, &client, &name).await?;
    // The definitions of a file were checked together, before the first one was created.
    if file.is_none() {
        check_modules_and_nodes(session, &client, &wanted, None).await?;
    }
    if let Some(refused) = refused_index_settings(&wanted.value()?, version.as_str().into()) {
        let message = format!(
            "Weaviate {version} cannot create `{name}` with {}",
            refused.description
        );
        return Err(Error::new(Kind::Incompatible, message).with_hint(format!(
            "change the schema, or restore it with --skip-data --schema-patch <FILE>, \
             with a file that holds {}",
            refused.patch
        )));
    }
    if session.is_dry_run {
        return Ok(wanted);
    }

    let original = file.is_some_and(|it| it.is_from_server).then_some(&wanted);
    if is_vectorless(&wanted)? && !stays_vectorless(&wanted, original, version.as_str().into())? {
        wanted = without_default_vectorizer(&wanted)?;
    }
    let creatable = creation_requests_with_final_settings(&wanted)?;
    creatable
        .left_out
        .iter()
        .for_each(|left_out| session.warn(left_out));
    let made = client.create(&creatable.create).await?;
    if let Some(update) = &creatable.then_update {
        session.server_handle(&client).update(&name, update).await?;
    }

    let mut differences = definition_holds(&wanted, &made)?;
    if let Some(dropped) = SettingDifference::take_dropped_tuning_as_warning(&mut differences) {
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

    session.emit_note(&format!("collection `{name}` is created"));
    Ok(made)
}

/// Reads definitions from a definition file, from the `definition.json` of a clear, or from an archive. Definitions
/// from old servers are translated, with a warning for each change.
pub fn definitions_in(session: &Session, file: &Path) -> Result<Vec<Definition>> {
    definitions_and_origin(session, file).map(|(all, _)| all)
}

/// Like [`definitions_in`], with true if one of our jobs has read the definitions from a server.
fn definitions_and_origin(session: &Session, file: &Path) -> Result<(Vec<Definition>, bool)> {
    let translated = |definition: Definition| {
        let (definition, notes) = definition.translated()?;
        notes.iter().for_each(|note| session.warn(note));
        Ok(definition)
    };
    let (all, is_from_server) = read_schemas_from_file(session, file)?;
    let all = all
        .into_iter()
        .map(|it| strip_exported_objects(session, it));
    let all = all.collect::<Result<Vec<_>>>()?.into_iter().map(translated);
    Ok((all.collect::<Result<_>>()?, is_from_server))
}

/// Removes the objects and the other lists that an export has beside the members of its schema, with a note. The only list in
/// a schema is that of its properties.
fn strip_exported_objects(session: &Session, definition: Definition) -> Result<Definition> {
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
    let names = Vec::from_iter(data.into_iter().map(|(name, _)| name)).join("`, `");
    session.emit_note(&format!(
        "only the schema in the file is used; these members were not read: `{names}`"
    ));
    Definition::parse(Value::from_iter(schema).to_string())
}

fn read_schemas_from_file(session: &Session, file: &Path) -> Result<(Vec<Definition>, bool)> {
    let text = if file.is_file() {
        read_text_if_small(file)?
    } else {
        None
    };
    let read = |text: &str| {
        let kept = definition::parse_saved_definition(text).map(|one| (vec![one], true));
        kept.or_else(|| Some((Definition::all_in(text).ok()?, false)))
    };
    if let Some(definitions) = text.as_deref().and_then(read) {
        return Ok(definitions);
    }
    match Archive::open_by(file, &session.context().policy) {
        // The file is too large to be read whole, and its first pass has found no more of the schema than the name.
        Ok(archive)
            if text.is_none() && archive.foreign().is_some_and(|it| it.lacks_definition) =>
        {
            let message = format!("`{}` has objects, and no member `schema`", file.display());
            Err(Error::new(Kind::Incompatible, message).with_hint(ONLY_SCHEMA))
        }
        Ok(archive) => Ok((vec![archive.definition().clone()], archive.is_ours())),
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
fn read_text_if_small(file: &Path) -> Result<Option<String>> {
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
