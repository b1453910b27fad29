//! The scratch collections of a drill: their names, the obligation to delete them, and their deletion.

use crate::error::{Error, Result};
use crate::event::Event;
use crate::journal::{JobFolder, Obligation};
use crate::model::{CollectionName, without_namespace};
use crate::proof::Deletion;
use crate::session::Session;
use crate::weaviate::{Client, Collection};

const PREFIX: &str = "ELYSIACTL_drill_";

/// How many characters of the archived collection's name go into the name of its scratch collection, so that the whole
/// name is short enough for the server.
const KEPT_LETTERS: usize = 128;

/// The name of the scratch collection for the `archived` collection. It is the same for every drill of that collection
/// at a destination, so that one drill finds what another has left.
pub(super) fn scratch_name(destination: &str, archived: &CollectionName) -> Result<CollectionName> {
    let hash = blake3::hash(format!("{archived} {destination}").as_bytes()).to_hex();
    let own = without_namespace(archived.as_str());
    CollectionName::parse(&format!("{PREFIX}{}_{own:.KEPT_LETTERS$}", &hash[..8]))
}

/// True for the scratch collection of any drill.
pub(in crate::commands) fn is_scratch_collection(name: &CollectionName) -> bool {
    without_namespace(name.as_str()).starts_with(PREFIX)
}

/// Records the obligation of the job to delete the scratch collection with this name.
pub(super) fn record_deletion_obligation(
    client: &Client,
    folder: &JobFolder,
    name: &CollectionName,
) -> Result<()> {
    folder.save_obligation(&Obligation::ScratchCollection {
        url: client.address().to_owned(),
        name: name.to_string(),
        shards: Vec::new(),
    })
}

/// Deletes the scratch collections of a job, which ends all its obligations. Safe to repeat.
pub(super) async fn delete_job_scratches(
    session: &Session,
    client: &Client,
    folder: &JobFolder,
) -> Result<()> {
    let owed = folder.obligations()?;
    for owed in &owed {
        if let Obligation::ScratchCollection { name, .. } = owed {
            delete_scratch(session, client, &CollectionName::parse(name)?).await?;
        }
    }
    owed.iter().rev().try_for_each(|it| folder.discharge(it))
}

/// Deletes a scratch collection if it exists, and checks that it is gone, because the server also answers with an empty
/// 200 when its handler panics.
pub(super) async fn delete_scratch(
    session: &Session,
    client: &Client,
    name: &CollectionName,
) -> Result<()> {
    let doing = &format!("delete the scratch collection `{name}`");
    let delete = async || {
        if !matches!(client.collection(name).await?, Collection::Found(_)) {
            return Ok(());
        }
        session.reporter.event(&Event::Stage { doing });
        Deletion::Scratch.send(client, name).await?;
        match client.collection(name).await? {
            Collection::Found(_) => Err(Error::transient(format!("`{name}` still exists"))),
            Collection::Alias(_) | Collection::Missing => Ok(()),
        }
    };
    session.context().policy.run(doing, delete).await
}
