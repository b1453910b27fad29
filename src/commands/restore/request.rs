//! The identity of a restore job, and the requests that are rebuilt from it to resume or to cancel the job.

use std::path::PathBuf;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::archive::{Archive, Reading};
use crate::commands::backups::reading;
use crate::commands::identity::check_address;
use crate::commands::lookup;
use crate::commands::restore::retry::{Retry, rejects_of, restrict, retried};
use crate::commands::restore::{
    FORCE_SCHEMA, Looked, RestoreRequest, merge_questions, restore_group,
};
use crate::commands::session::cancel::{forget, must_be_asked, remove};
use crate::commands::session::{Outcome, Session};
use crate::commands::subset::Subset;
use crate::commands::target::{
    Reshape, Wanted, cancel_targets, decode_definitions, encode_definitions,
};
use crate::error::{Error, Kind, Result};
use crate::job::{Identity, JobId, JobKind};
use crate::journal::{JobFolder, Note, State};
use crate::model::{CollectionName, Definition};
use crate::weaviate::{Client, Connection, Role};

/// A setting of the job's identity: the hash of the definition, if it differs from the archived one.
const DEFINITION: &str = "definition";
/// A setting of the identity: how files of other programs are read, as JSON.
const READING: &str = "reading";

/// A setting of the identity, set if cross-references are left out.
const REFERENCES: &str = "references";

/// The archives of a job with more than one, each with the new name of its collection, as JSON.
pub(super) const PARTS: Note<String> = Note::named("archives");

#[derive(Serialize, Deserialize)]
struct ArchivePart {
    archive: PathBuf,
    name: Option<String>,
}

/// One of the archives.
pub(super) struct Part {
    pub archive: Archive,
    /// The name of its target collection.
    pub name: CollectionName,
    pub wanted: Wanted,
}

/// Puts archives in the order in which their job keeps them: the order in which they are named is no part of it.
pub fn put_in_order(requests: &mut [RestoreRequest]) -> Result<()> {
    for request in &*requests {
        lookup::absolute(&request.archive)?;
    }
    requests.sort_by_cached_key(|request| lookup::absolute(&request.archive).unwrap_or_default());
    Ok(())
}

/// What a later run of the job must match.
pub(super) fn identity(requests: &[RestoreRequest], parts: &[Part]) -> Result<Identity> {
    let [request, ..] = requests else {
        return Err(Error::new(Kind::Usage, "no archive was named"));
    };
    let (mut sources, mut hashes, mut definitions) = (Vec::new(), Vec::new(), Vec::new());
    for (request, part) in requests.iter().zip(parts) {
        sources.push(lookup::absolute(&request.archive)?);
        hashes.push(part.archive.hash());
        definitions.push(part.wanted.definition.text());
    }
    let names: Vec<&str> = parts.iter().map(|part| part.name.as_str()).collect();
    let is_reshaped = requests.iter().any(|request| !request.reshape.is_empty());
    let hash = || blake3::hash(definitions.concat().as_bytes()).to_hex()[..16].to_owned();
    let archived = parts.iter().map(|part| &part.archive.header().collection);
    let mut settings = Vec::new();
    if is_reshaped {
        settings.push((DEFINITION.to_owned(), hash()));
    }
    if !request.reading.is_plain() {
        settings.push((READING.to_owned(), encode(&request.reading)?));
    }
    if request.skip_references {
        settings.push((REFERENCES.to_owned(), "no".to_owned()));
    }
    settings.extend(request.retry.iter().map(Retry::setting));
    let retry = request.retry.as_ref();
    Ok(request.subset.identify(Identity {
        settings,
        tenants: request.tenants.clone(),
        with_vectors: !request.skip_vectors,
        with_data: !request.skip_data,
        merge: retry.map_or(request.merge, |retry| retry.is_merge),
        conflict: request.on_conflict,
        archive_hash: hashes.join(", "),
        collections: archived.map(CollectionName::to_string).collect(),
        ..Identity::of(JobKind::Restore, &sources.join(", "), &names.join(", "))
    }))
}

/// The value of [`PARTS`]; `None` for a job with one archive, whose identity is sufficient.
pub(super) fn parts(requests: &[RestoreRequest]) -> Result<Option<String>> {
    if requests.len() < 2 {
        return Ok(None);
    }
    let mut parts = Vec::new();
    for request in requests {
        parts.push(ArchivePart {
            archive: PathBuf::from(lookup::absolute(&request.archive)?),
            name: request.name.as_ref().map(CollectionName::to_string),
        });
    }
    encode(&parts).map(Some)
}

/// Changed definitions, recorded because the file with them may be missing when the job is resumed by its id.
pub(super) fn definitions(requests: &[RestoreRequest], group: &[Looked]) -> Option<String> {
    let is_reshaped = requests.iter().any(|request| !request.reshape.is_empty());
    is_reshaped.then(|| encode_definitions(group.iter().map(|it| &it.wanted.definition)))
}

fn encode(value: &impl Serialize) -> Result<String> {
    serde_json::to_string(value)
        .map_err(|cause| Error::new(Kind::Failed, "cannot record the job").with_cause(cause))
}

fn decode<T: DeserializeOwned>(text: &str) -> Result<T> {
    serde_json::from_str(text).map_err(|cause| {
        Error::new(
            Kind::JournalDamaged,
            "the job's record of its archives is damaged",
        )
        .with_cause(cause)
        .with_hint("pass --restart to start over")
    })
}

/// The archives of a job.
fn parts_of(state: &State) -> Result<Vec<ArchivePart>> {
    let identity = &state.spec.identity;
    match PARTS.of(state)? {
        Some(parts) => decode(&parts),
        None => Ok(vec![ArchivePart {
            archive: PathBuf::from(&identity.source),
            name: Some(identity.target.clone())
                .filter(|name| identity.collections != [name.clone()]),
        }]),
    }
}

/// The requests as the job recorded them. The user has confirmed them; the job itself knows whether to verify.
pub(super) fn requests(
    session: &Session,
    state: &State,
    definition: Option<String>,
    connection: &Connection,
) -> Result<Vec<RestoreRequest>> {
    let (identity, parts) = (&state.spec.identity, parts_of(state)?);
    let subset = Subset::of(session, state)?;
    // The changed definition is recorded, not the user's changes.
    let setting = |wanted: &str| identity.settings.iter().find(|(name, _)| name == wanted);
    let is_reshaped = setting(DEFINITION).is_some();
    let skip_references = setting(REFERENCES).is_some();
    let reading: Option<Reading> = setting(READING).map(|(_, said)| decode(said)).transpose()?;
    let reading = reading.unwrap_or_default();
    let mut definitions: Vec<String> = match definition.filter(|_| is_reshaped) {
        None => Vec::new(),
        Some(text) => decode_definitions(text, identity)?,
    };
    definitions.reverse();
    let mut archived = identity.collections.iter();
    let request = |part: ArchivePart| -> Result<RestoreRequest> {
        let name = part.name.as_deref().map(CollectionName::parse);
        let schema = definitions.pop().map(Definition::parse).transpose()?;
        Ok(RestoreRequest {
            connection: connection.clone(),
            archive: part.archive,
            name: name.transpose()?,
            skip_data: !identity.with_data,
            skip_vectors: !identity.with_vectors,
            skip_references,
            revectorize: true,
            tenants: identity.tenants.clone(),
            subset: subset.clone(),
            verify: false,
            merge: identity.merge,
            on_conflict: identity.conflict,
            force_schema: FORCE_SCHEMA.is_in(state),
            reading: Reading {
                definitions: schema.iter().cloned().collect(),
                collections: archived
                    .next()
                    .map(|name| CollectionName::parse(name))
                    .transpose()?
                    .into_iter()
                    .collect(),
                ..reading.clone()
            },
            reshape: Reshape {
                schema,
                ..Reshape::default()
            },
            retry: None,
        })
    };
    parts.into_iter().map(request).collect()
}

/// Continues an unfinished restore. A merge that the user has not confirmed is refused.
pub(in crate::commands) async fn resume(
    session: &Session,
    (state, definition): (&State, Option<String>),
    connection: &Connection,
) -> Result<Outcome> {
    let mut requests = requests(session, state, definition, connection)?;
    if let Some(job) = retried(&state.spec.identity)? {
        let rejects = session.state.open_job(&state.job)?.retried()?;
        restrict(&mut requests, &job, state, &rejects.unwrap_or_default())?;
        return restore_group(session, &requests).await;
    }
    if state.spec.identity.merge && !merge_questions(session, &requests).await?.is_empty() {
        return Err(must_be_asked(state, "elysiactl col restore --merge"));
    }
    restore_group(session, &requests).await
}

/// Sends the rejected objects of a finished restore again. Objects that were changed in the collection since are kept. With
/// `force_schema`, differences of the definition are accepted.
pub async fn retry_rejects(
    session: &Session,
    id: &JobId,
    connection: &Connection,
    force_schema: bool,
) -> Result<Outcome> {
    let folder = session.state.open_job(id)?;
    let (state, definition) = (folder.state()?, folder.definition()?);
    let rejects = rejects_of(&folder, &state)?;
    // The new job locks it again when it begins.
    drop(folder);
    let mut requests = requests(session, &state, definition, connection)?;
    restrict(&mut requests, id, &state, &rejects)?;
    let policy = session.context().policy;
    for request in &mut requests {
        request.force_schema |= force_schema;
        let opened = Archive::open_as_told(&request.archive, &policy, &request.reading);
        opened.map_err(|error| match error.kind() {
            Kind::NotFound => error
                .within(format!("the rejected objects of job {id} cannot be read"))
                .with_hint("put the archive back, or restore another one with --merge"),
            _ => error,
        })?;
    }
    restore_group(session, &requests).await
}

/// Cancels an unfinished restore. The collection is kept, unless `remove_target` is set and the job created it.
pub(in crate::commands) async fn cancel(
    session: &Session,
    folder: JobFolder,
    state: &State,
    connection: &Connection,
    remove_target: bool,
) -> Result<()> {
    if !folder.obligations()?.is_empty() {
        let client = Client::new(connection, Role::Target)?;
        check_address(session, state, &client)?;
        cancel_targets(
            session,
            &client,
            (&folder, state),
            (remove_target, |name: &CollectionName| {
                format!("the partly restored collection `{name}` is kept")
            }),
        )
        .await?;
    }
    forget(Arc::new(folder), state, |folder| {
        remove(session, folder, state)
    })?;
    let archives = parts_of(state)?;
    let archives = archives.iter().map(|part| part.archive.as_path());
    reading::forget(&state.spec.identity, archives).or_else(|error| {
        let why =
            format!("`backups prune` will keep the archives of this job for another week: {error}");
        session.warn(&why);
        Ok(())
    })
}
