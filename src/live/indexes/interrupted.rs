//! Deals with the effects of an interrupted job on the indexes of its targets.
//!
//! It keeps the job's doubts (writes whose outcome is unknown) in the job's folder. It undoes the nudges (one-bit
//! changes of a vector that make the server index an object again) that an interrupted attempt has left. And it warns
//! that a cancelled job may leave objects which no search finds.

use std::sync::Arc;

use crate::error::Result;
use crate::journal::{Encoding, FilePerCollection, JobFolder, JobRecord, OnDamage, OnRestart};
use crate::live::server::ServerHandle;
use crate::live::tenants::scope::TenantScope;
use crate::model::{CollectionName, Definition, Key};
use crate::printed::{PrintedCommand, Verb};
use crate::recorded::ExactKind;
use crate::retry::Policy;
use crate::session::Session;
use crate::session::progress_counter::ProgressCounter;
use crate::weaviate::{Client, Collection, Doubts, Reindexer};

/// The record of the writes to one collection whose outcome is unknown, and of the nudges that must be undone there.
pub(crate) const DOUBTS: JobRecord<FilePerCollection, Doubts> = JobRecord {
    file: FilePerCollection::TopicAndFullName("doubts"),
    encoding: Encoding {
        decode: |bytes| Ok(Doubts::parse(bytes)?),
        encode: |doubts| Ok(doubts.to_bytes()?),
    },
    on_restart: OnRestart::Inherited,
    on_damage: OnDamage::Delete {
        consequence: Some("when the job has ended, run `col check` and compare the collection"),
    },
};

/// Reads the job's doubts about one collection: its writes whose outcome is unknown. Without a record there are none.
pub(crate) fn read_recorded_doubts(folder: &JobFolder, collection: &str) -> Result<Doubts> {
    let doubts = DOUBTS.in_folder(folder, collection).read()?;
    Ok(doubts.unwrap_or_default())
}

/// Creates the `Reindexer` that has objects of one collection indexed again, and that keeps its doubts in the job's
/// folder. An attempt must have only one for each collection.
pub(crate) fn reindexer_with_recorded_doubts(
    client: &Arc<Client>,
    folder: &Arc<JobFolder>,
    definition: &Definition,
) -> Result<Arc<Reindexer>> {
    let folder = folder.clone();
    let name = definition.name()?;
    let doubts = read_recorded_doubts(&folder, name.as_str())?;
    let save =
        Box::new(move |bytes: &[u8]| DOUBTS.in_folder(&folder, name.as_str()).save_encoded(bytes));
    Reindexer::new(client.clone(), definition, doubts, save).map(Arc::new)
}

/// The targets of a job in which an object may still have a nudged vector or coordinates, each with its recorded
/// doubts.
fn targets_with_nudged_vectors(folder: &JobFolder) -> Result<Vec<(CollectionName, Doubts)>> {
    let mut all = Vec::new();
    let identity = folder.state()?.spec.identity;
    if ExactKind::of(&identity).only_reads() {
        return Ok(all);
    }
    // A clear has no target, and repairs the collection that it deletes from.
    let names = match ExactKind::of(&identity) {
        ExactKind::Clear => vec![identity.source.as_str()],
        _ => identity.targets().collect(),
    };
    for name in names {
        let doubts = read_recorded_doubts(folder, name)?;
        if !doubts.keys_with_flipped_bits().is_empty() {
            all.push((CollectionName::parse(name)?, doubts));
        }
    }
    Ok(all)
}

/// True if the job may have left an object with a nudged value, so that `undo_nudges` needs the server.
pub(crate) fn has_nudges_to_undo(folder: &JobFolder) -> Result<bool> {
    Ok(!targets_with_nudged_vectors(folder)?.is_empty())
}

/// Restores the true vector or coordinates of every object that the job has left with a nudge. Call this before the
/// job's objects are compared with anything, and before the job is deleted. The collection needs no identity check,
/// because the nudged value itself proves that the object is the job's.
pub(crate) async fn undo_nudges(
    session: &Session,
    client: &Arc<Client>,
    folder: &JobFolder,
) -> Result<()> {
    for (name, doubts) in targets_with_nudged_vectors(folder)? {
        let policy = session.first_contact_retry_policy();
        ServerHandle::new(&policy, client).meta().await?;
        let found = ServerHandle::new(&policy, client).collection(&name);
        let Collection::Found(definition) = found.await? else {
            continue;
        };
        let keys = doubts.keys_with_flipped_bits();
        // The record of the doubts is not updated, because a request with a nudge may still arrive at the server.
        let reindexer = Reindexer::new(client.clone(), &definition, doubts, Box::new(|_| Ok(())))?;
        let tenants: Vec<&[Key]> = keys.chunk_by(|one, two| one.tenant == two.tenant).collect();
        let policy = session.context().policy;
        let scope = TenantScope::new(&policy, folder, client, &name);
        let mut counter = ProgressCounter::start(session, "repair interrupted writes", keys.len());
        for keys in tenants {
            Box::pin(undo_nudges_in_tenant(
                &scope,
                &policy,
                &reindexer,
                keys,
                &mut counter,
            ))
            .await?;
        }
    }
    Ok(())
}

/// Restores the true values of nudged objects of one tenant, and activates the tenant for that if necessary. A tenant
/// that was activated is deactivated again even after a failure.
async fn undo_nudges_in_tenant(
    scope: &TenantScope<'_>,
    policy: &Policy,
    reindexer: &Reindexer,
    keys: &[Key],
    counter: &mut ProgressCounter<'_>,
) -> Result<()> {
    let tenants = Vec::from_iter(keys[0].tenant.name().map(str::to_owned));
    let work = async {
        for some in keys.chunks(Reindexer::OBJECTS_PER_CALL) {
            policy
                .run("put vectors back", || reindexer.undo_stored_bit_flips(some))
                .await?;
            counter.add_done(some.len());
        }
        Ok(())
    };
    scope.with_tenants_active(&tenants, work).await
}

/// Tells the user who cancels an unfinished job that searches may miss objects in its targets, and how to find those
/// objects. The `missing` collections are not mentioned.
pub(crate) fn warn_of_unindexed_objects(
    session: &Session,
    folder: &JobFolder,
    missing: &[CollectionName],
) -> Result<()> {
    let state = folder.state()?;
    let mut names = Vec::from_iter(state.spec.identity.targets());
    names.retain(|name| missing.iter().all(|it| it.as_str() != *name));
    if let Some(url) = &state.address
        && !state.is_done
        && !names.is_empty()
    {
        let check = PrintedCommand::new(Verb::Check)
            .operands(names)
            .on_server(url);
        session.emit_note(&format!(
            "searches may miss objects that the job was writing; `{check}` finds them"
        ));
    }
    Ok(())
}
