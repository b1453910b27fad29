//! Finds the collections that an earlier attempt of a job has created, and deletes them for `--restart` or
//! `--remove-target`.
//!
//! A name does not identify a collection, because somebody may have deleted and re-created it. So a collection is
//! deleted only if it is proven to be the job's, or the user vouches for it. The proof comes from `live::identity`;
//! this module adds the cases in which the job has committed no object yet.

use std::sync::Arc;

use crate::error::{Error, Kind, Result};
use crate::journal::{JobFolder, Obligation, State};
use crate::live::handle::CollectionHandle;
use crate::live::identity::{
    IdentityDoubt, IdentityMarks, IsSameCollection, cannot_continue_error,
    holds_only_unfinished_batches, identify_collection, identify_collection_activating_tenants,
};
use crate::live::obligations::definition::active_tenants_among;
use crate::model::{CollectionName, Definition, Tenant};
use crate::printed;
use crate::proof::Deletion;
use crate::receiver::target_setup::terms::merge_advice_for;
use crate::session::Session;
use crate::weaviate::{Client, Collection, TenantStatus};

/// The reason for not deleting a collection that holds objects, and that nothing identifies as the job's.
const MAY_HOLD_OTHERS: &str = "it may hold objects that do not belong to the job";

/// A collection that a job has created or was about to create, according to the obligations in the job's folder.
pub(crate) struct CreatedCollection {
    pub name: CollectionName,
    /// What the job has recorded in order to recognise the collection.
    pub marks: IdentityMarks,
}

/// Whether the collection that now has the name of a job's target is the one that the job created.
pub(crate) enum Ownership {
    /// No collection has the name.
    Missing,
    /// The collection, which has this schema, is proven to be the job's, or the user vouches for it with `--moved`.
    Ours(Definition),
    /// The collection is empty, and nothing identifies it yet. The job can use it, but nobody can prove who created it.
    EmptyAndUnproven,
    /// Nothing identifies the collection yet, and it holds only objects of the batches that the job was writing. A
    /// restart may delete the collection, because it writes these objects again.
    OnlyFirstBatches(Definition),
    /// The collection cannot be identified as the job's; the text says why.
    NotIdentified(String),
}

impl CreatedCollection {
    /// Finds among a job's obligations the record that the job has created the collection `name`, or was about to.
    /// `None` if there is no such record.
    pub fn find_creation_obligation<'o>(
        owed: &'o [Obligation],
        name: &CollectionName,
    ) -> Option<&'o Obligation> {
        let is_it = |owed: &&Obligation| {
            let is_created = matches!(owed, Obligation::CreatedCollection { .. });
            is_created
                && owed
                    .place()
                    .is_some_and(|(_, other)| other == name.as_str())
        };
        // The obligation is saved before the creation and again after it, with the shards; the last one counts.
        owed.iter().rfind(is_it)
    }

    /// Lists the collections that a job has created or was about to create, each once.
    pub fn all_of_job(folder: &JobFolder, state: &State) -> Result<Vec<CreatedCollection>> {
        let mut all: Vec<CreatedCollection> = Vec::new();
        for owed in folder.obligations()? {
            let Obligation::CreatedCollection { name, .. } = owed else {
                continue;
            };
            let name = CollectionName::parse(&name)?;
            if all.iter().all(|known| known.name != name) {
                let mut marks = IdentityMarks::read(folder, state, &name)?;
                // Whoever has changed the schema uses the collection, so the job continues in it but does not delete it.
                marks.accepted = None;
                all.push(CreatedCollection { name, marks });
            }
        }
        Ok(all)
    }

    /// Asks the server whether the collection with this name still exists and is the one that the job created.
    pub async fn determine_ownership(
        &self,
        session: &Session,
        client: &Arc<Client>,
        folder: &JobFolder,
    ) -> Result<Ownership> {
        let policy = session.context().policy;
        let Collection::Found(found) = session.server_handle(client).collection(&self.name).await?
        else {
            return Ok(Ownership::Missing);
        };
        match verify_job_target_identity(session, client, &self.name, &self.marks, folder).await? {
            IsSameCollection::Yes(_) => return Ok(Ownership::Ours(found)),
            IsSameCollection::No(why) => return Ok(Ownership::NotIdentified(why)),
            // The job wrote objects that could be checked; if they are missing, this is probably another collection.
            IsSameCollection::Unknown(
                doubt @ (IdentityDoubt::NotFound(..) | IdentityDoubt::Inactive(_)),
            ) => {
                return Ok(Ownership::NotIdentified(doubt.to_string()));
            }
            IsSameCollection::Unknown(_) => {}
        };
        // Nothing identifies the collection yet, so the job has committed no object. Objects in it may be anybody's,
        // whatever the user vouches for.
        let is_empty = || is_collection_empty(client, &self.name, &found);
        if policy.run("count objects", is_empty).await? {
            return Ok(if session.is_moved {
                Ownership::Ours(found)
            } else {
                Ownership::EmptyAndUnproven
            });
        }
        if Box::pin(self.holds_only_interrupted_writes(session, client, folder, &found)).await? {
            return Ok(Ownership::OnlyFirstBatches(found));
        }
        Ok(Ownership::NotIdentified(MAY_HOLD_OTHERS.into()))
    }

    /// True if the collection holds only objects of the batches that the job was writing when it stopped. False also if
    /// inactive tenants or a damaged journal prevent the check.
    async fn holds_only_interrupted_writes(
        &self,
        session: &Session,
        client: &Arc<Client>,
        folder: &JobFolder,
        found: &Definition,
    ) -> Result<bool> {
        let identity = folder.state()?.spec.identity;
        let live = CollectionHandle::new(session, client, &self.name, found);
        let Some((member, _)) = (0..)
            .zip(identity.targets())
            .find(|(_, target)| *target == self.name.as_str())
        else {
            return Ok(false);
        };
        let is_readable = || has_only_active_tenants(client, &self.name, found);
        if !live.policy.run("list tenants", is_readable).await? {
            return Ok(false);
        }
        match holds_only_unfinished_batches(&live, folder, member).await {
            Err(error) if error.kind() == Kind::JournalDamaged => Ok(false),
            found => found,
        }
    }

    /// Builds the error for a collection that cannot be identified as the one that the job created, for the reason
    /// `why`.
    pub fn not_identified_error(&self, state: &State, why: &str) -> Error {
        cannot_continue_error(
            state,
            &format!(
                "collection `{}` cannot be identified as the one that the job created: {why}",
                self.name
            ),
        )
        .with_hint(hint_for_replaced_collection(state))
    }
}

/// Asks whether the collection `name` is still the job's target. If the job has recorded its final counts, it may
/// itself have deactivated the tenants of all witnesses; the check may then activate tenants, except in a dry run.
pub(in crate::receiver) async fn verify_job_target_identity(
    session: &Session,
    client: &Client,
    name: &CollectionName,
    marks: &IdentityMarks,
    folder: &JobFolder,
) -> Result<IsSameCollection> {
    let policy = session.context().policy;
    if marks.left.is_some() && !session.is_dry_run {
        return Box::pin(identify_collection_activating_tenants(
            &policy, client, name, marks, folder,
        ))
        .await;
    }
    identify_collection(&policy, client, name, marks).await
}

/// Builds the hint for a job whose created collection may have been replaced by another one: cancel the job, and then
/// merge, use another name, or delete the collection by hand.
pub(in crate::receiver) fn hint_for_replaced_collection(state: &State) -> String {
    let first = match merge_advice_for(state) {
        Some(advice) => advice.hint(None) + "; or cancel it, and",
        None => format!("run `{}`, then", printed::jobs_cancel(&state.job)),
    };
    let server = state.address.as_deref().unwrap_or("the target");
    format!("{first} use another name or delete the collection at {server} yourself")
}

/// Deletes the collections that a job has created. Fails before it deletes any if one of them cannot be identified as
/// the job's.
///
/// A restart instead keeps an empty collection that cannot be proven to be the job's. Returns true if such a collection
/// was kept.
pub(super) async fn delete_created_collections(
    session: &Session,
    client: &Arc<Client>,
    all: &[CreatedCollection],
    folder: &JobFolder,
    state: &State,
    is_restart: bool,
) -> Result<bool> {
    let mut found = Vec::new();
    let mut has_bare = false;
    for created in all {
        match created.determine_ownership(session, client, folder).await? {
            Ownership::Missing => {}
            Ownership::Ours(_) => found.push(&created.name),
            Ownership::OnlyFirstBatches(_) if is_restart => found.push(&created.name),
            Ownership::OnlyFirstBatches(_) => {
                return Err(created.not_identified_error(state, MAY_HOLD_OTHERS));
            }
            Ownership::EmptyAndUnproven if is_restart => has_bare = true,
            Ownership::EmptyAndUnproven => {
                let why = "the job has not written to it yet";
                return Err(created.not_identified_error(state, why));
            }
            Ownership::NotIdentified(why) => return Err(created.not_identified_error(state, &why)),
        }
    }
    let policy = session.context().policy;
    for name in found {
        let delete = || Deletion::OwnTarget(&session.stop).send(client, name);
        policy.run("remove the collection", delete).await?;
        let note = format!("collection `{name}`, which the job created, is deleted");
        session.emit_note(&note);
    }
    Ok(has_bare)
}

/// True if all tenants of the collection are active, or it has no multi-tenancy. Only then can all its objects be
/// counted.
pub(crate) async fn has_only_active_tenants(
    client: &Client,
    name: &CollectionName,
    found: &Definition,
) -> Result<bool> {
    if !found.has_tenants()? {
        return Ok(true);
    }
    let tenants = client.tenants().list(name).await?;
    Ok(tenants
        .iter()
        .all(|tenant| tenant.status == TenantStatus::Hot))
}

/// True if the collection has no objects, and no inactive tenants that may hold some.
async fn is_collection_empty(
    client: &Client,
    name: &CollectionName,
    found: &Definition,
) -> Result<bool> {
    let mut tenants = vec![Tenant::NONE];
    if found.has_tenants()? {
        tenants = active_tenants_among(&client.tenants().list(name).await?);
    }
    Ok(has_only_active_tenants(client, name, found).await?
        && client.counts().total_of(name, &tenants).await? == 0)
}
