//! Finds the collection that an earlier run created, and removes it only if its identity is proven.

use crate::commands::live::identity::{Doubt, Marks, Same, ask, refused};
use crate::commands::live::obligations;
use crate::commands::live::obligations::definition::active;
use crate::commands::live::server::ServerHandle;
use crate::commands::live::tenants::undo;
use crate::commands::session::Session;
use crate::error::{Error, Result};
use crate::event::{Event, Plan};
use crate::journal::{JobFolder, Obligation, State};
use crate::model::{CollectionName, Definition, Tenant};
use crate::weaviate::{Client, Collection, TenantStatus};

/// A collection that a job created or was about to create, according to its obligations.
pub(in crate::commands) struct Created {
    name: CollectionName,
    marks: Marks,
}

/// The current collection with the name of the one that a job created.
pub(in crate::commands) enum Ownership {
    Missing,
    /// It is proven to be the job's collection, or the user vouches for it.
    Ours(Definition),
    /// It is empty and its creation was never acknowledged: it can be used, but nobody can prove who created it.
    Bare,
    /// It cannot be identified as the job's collection, for this reason.
    NotIdentified(String),
}

impl Created {
    /// The obligation for the creation of this collection, if the job created it or was about to.
    pub fn claim<'o>(owed: &'o [Obligation], name: &CollectionName) -> Option<&'o Obligation> {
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

    /// The collections that a job created or was about to create.
    pub fn all(folder: &JobFolder, state: &State) -> Result<Vec<Created>> {
        let mut all: Vec<Created> = Vec::new();
        for owed in folder.obligations()? {
            let Obligation::CreatedCollection { name, .. } = owed else {
                continue;
            };
            let name = CollectionName::parse(&name)?;
            if all.iter().all(|known| known.name != name) {
                let marks = Marks::read(folder, state, &name)?;
                all.push(Created { name, marks });
            }
        }
        Ok(all)
    }

    pub fn name(&self) -> &CollectionName {
        &self.name
    }

    pub async fn find(&self, session: &Session, client: &Client) -> Result<Ownership> {
        let policy = session.context().policy;
        let Collection::Found(found) = session.at(client).collection(&self.name).await? else {
            return Ok(Ownership::Missing);
        };
        match ask(&policy, client, &self.name, &self.marks).await? {
            Same::Yes(_) => return Ok(Ownership::Ours(found)),
            Same::No(why) => return Ok(Ownership::NotIdentified(why)),
            // The job wrote objects that could be checked; if they are missing, this is probably another collection.
            Same::Unknown(doubt @ (Doubt::NotFound(..) | Doubt::Inactive(_))) => {
                return Ok(Ownership::NotIdentified(doubt.to_string()));
            }
            Same::Unknown(_) => {}
        };
        // Nothing identifies the collection yet, so the job has committed no object. Objects in it may be anybody's,
        // whatever the user vouches for.
        let is_empty = async || {
            let tenants = match found.has_tenants()? {
                true => active(&client.tenants(&self.name).await?),
                false => vec![Tenant::NONE],
            };
            Ok(has_only_active_tenants(client, &self.name, &found).await?
                && client.count_in(&self.name, &tenants).await? == 0)
        };
        match policy.run("count objects", is_empty).await? {
            true if session.is_moved => Ok(Ownership::Ours(found)),
            true if !self.marks.know_anything() => Ok(Ownership::Bare),
            true => Ok(Ownership::NotIdentified(
                "the job has not written to it yet".into(),
            )),
            false => Ok(Ownership::NotIdentified(
                "it may hold objects that do not belong to the job".into(),
            )),
        }
    }

    pub fn not_identified(&self, state: &State, why: &str) -> Error {
        refused(
            state,
            &format!(
                "collection `{}` cannot be identified as the one that the job created: {why}",
                self.name
            ),
        )
        .with_hint(cancel_hint(state))
    }

    /// Removes the collection. The caller has just identified it.
    pub async fn remove(&self, session: &Session, client: &Client) -> Result<()> {
        let name = &self.name;
        session.reporter.event(&Event::Note(&format!(
            "collection `{name}`, which the job created, is deleted"
        )));
        session.at(client).delete(name).await
    }
}

/// What to do if the collection that a job has created may have been replaced.
pub(super) fn cancel_hint(state: &State) -> String {
    let (job, server) = (&state.job, state.address.as_deref().unwrap_or("the target"));
    format!(
        "run `elysiactl jobs cancel {job}`, then use another name or delete the collection at {server} yourself"
    )
}

/// `jobs cancel`: restores the settings of the targets. Those that the job created are removed on request. `kept`
/// describes a collection that stays.
/// Returns the collections that were to be kept and do not exist.
pub(in crate::commands) async fn cancel_targets(
    session: &Session,
    client: &Client,
    (folder, state): (&JobFolder, &State),
    (remove, kept): (bool, impl Fn(&CollectionName) -> String),
) -> Result<Vec<CollectionName>> {
    let (all, mut missing) = (Created::all(folder, state)?, Vec::new());
    match remove {
        true => remove_created(session, client, &all, state).await?,
        false => {
            for Created { name, .. } in &all {
                let note = match client.collection(name).await {
                    Ok(Collection::Missing) => {
                        missing.push(name.clone());
                        format!("collection `{name}` does not exist")
                    }
                    _ => kept(name),
                };
                session.reporter.event(&Event::Note(&note));
            }
        }
    }
    // A collection that was never created, or was just deleted, has no settings to restore.
    let changed = obligations::changed_collections(&obligations::owed_at(folder, client)?)?;
    let (policy, mut gone) = (session.first_contact(), Vec::new());
    for Created { name, marks } in &all {
        if changed.contains(name) && (remove || !marks.know_anything()) {
            let found = ServerHandle::new(&policy, client).collection(name);
            if !matches!(found.await?, Collection::Found(_)) {
                gone.push(name);
            }
        }
    }
    obligations::put_back_except(session, (folder, state), client, &gone).await?;
    // Last, because only active tenants identify a collection.
    undo::in_targets(session, client, folder, state).await?;
    Ok(missing)
}

/// Removes the collections only if the job is proven to have created each of them.
async fn remove_created(
    session: &Session,
    client: &Client,
    all: &[Created],
    state: &State,
) -> Result<()> {
    let mut found = Vec::new();
    for created in all {
        match created.find(session, client).await? {
            Ownership::Missing => {}
            Ownership::Ours(_) => found.push(created),
            Ownership::Bare => {
                let why = "the server never confirmed its creation";
                return Err(created.not_identified(state, why));
            }
            Ownership::NotIdentified(why) => return Err(created.not_identified(state, &why)),
        }
    }
    for created in found {
        created.remove(session, client).await?;
    }
    Ok(())
}

/// Before a job starts over: removes the collections that it created. Returns how many of them are empty and cannot be
/// proven to be its own; the new job may use those.
pub(in crate::commands) async fn remove_all(
    session: &Session,
    client: &Client,
    (folder, state): (&JobFolder, &State),
) -> Result<usize> {
    let all = Created::all(folder, state)?;
    let (mut found, mut bare) = (Vec::new(), 0);
    for created in &all {
        match created.find(session, client).await? {
            Ownership::Missing => {}
            Ownership::Ours(_) => found.push(created),
            Ownership::Bare => bare += 1,
            Ownership::NotIdentified(why) => return Err(created.not_identified(state, &why)),
        }
    }
    for created in found {
        created.remove(session, client).await?;
    }
    let created: Vec<&CollectionName> = all.iter().map(Created::name).collect();
    obligations::put_back_except(session, (folder, state), client, &created).await?;
    Ok(bare)
}

/// The question before a collection that the job created is removed; `None` if that deletes no data. `then` tells what
/// follows.
pub(in crate::commands) async fn restart_question(
    session: &Session,
    (client, version): (&Client, &str),
    (created, state): (&Created, &State),
    then: &str,
) -> Result<Option<(Plan, CollectionName)>> {
    let definition = match created.find(session, client).await? {
        Ownership::Missing | Ownership::Bare => return Ok(None),
        Ownership::NotIdentified(why) => return Err(created.not_identified(state, &why)),
        Ownership::Ours(definition) => definition,
    };
    let name = created.name();
    let mut plan = Plan::new(format!(
        "remove collection `{name}`, which job {} created, and {then}",
        state.job
    ));
    plan.server(client.address(), version);
    if !definition.has_tenants()? {
        let count = session.at(client).count(name, &Tenant::NONE);
        match count.await? {
            0 => return Ok(None),
            count => plan.number("objects", count),
        };
    }
    Ok(Some((plan, name.clone())))
}

/// False if the collection has inactive tenants, whose objects cannot be counted.
pub(in crate::commands) async fn has_only_active_tenants(
    client: &Client,
    name: &CollectionName,
    found: &Definition,
) -> Result<bool> {
    if !found.has_tenants()? {
        return Ok(true);
    }
    let tenants = client.tenants(name).await?;
    Ok(tenants
        .iter()
        .all(|tenant| tenant.status == TenantStatus::Hot))
}
