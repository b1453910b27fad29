//! Keeps the doubts of a job in its folder, and undoes the nudges that an interrupted run has left.

use std::sync::Arc;

use crate::commands::live::server::ServerHandle;
use crate::commands::live::tenants::scope::TenantScope;
use crate::commands::session::Session;
use crate::commands::session::counter::Counter;
use crate::error::Result;
use crate::event::Event;
use crate::job::JobKind;
use crate::journal::JobFolder;
use crate::model::{CollectionName, Definition, Key};
use crate::retry::Policy;
use crate::weaviate::{Client, Collection, Doubts, Mender};

/// The mender for one collection of a job. A run must have only one.
pub(crate) fn mender_of(
    client: &Arc<Client>,
    folder: &Arc<JobFolder>,
    definition: &Definition,
) -> Result<Arc<Mender>> {
    let (folder, name) = (folder.clone(), definition.name()?);
    let doubts = Doubts::parse(&folder.doubts(name.as_str())?)?;
    let save = Box::new(move |bytes: &[u8]| folder.save_doubts(name.as_str(), bytes));
    Mender::new(client.clone(), definition, doubts, save).map(Arc::new)
}

/// The collections of a job in which an object may have a nudged value.
fn with_nudges(folder: &JobFolder) -> Result<Vec<(CollectionName, Doubts)>> {
    let mut all = Vec::new();
    let identity = folder.state()?.spec.identity;
    for name in identity
        .targets()
        .filter(|_| identity.kind != JobKind::Backup)
    {
        let doubts = Doubts::parse(&folder.doubts(name)?)?;
        if !doubts.nudged().is_empty() {
            all.push((CollectionName::parse(name)?, doubts));
        }
    }
    Ok(all)
}

/// True if [`put_back`] needs the server.
pub(crate) fn has_nudges(folder: &JobFolder) -> Result<bool> {
    Ok(!with_nudges(folder)?.is_empty())
}

/// Gives every object that the job has left with a nudge its true value. Call this before the job's objects are compared
/// with anything, and before the job is deleted. The nudged value itself proves that the object is the job's.
pub(crate) async fn put_back(
    session: &Session,
    client: &Arc<Client>,
    folder: &JobFolder,
) -> Result<()> {
    for (name, doubts) in with_nudges(folder)? {
        let policy = session.first_contact();
        ServerHandle::new(&policy, client).meta().await?;
        let found = ServerHandle::new(&policy, client).collection(&name);
        let Collection::Found(definition) = found.await? else {
            continue;
        };
        let keys = doubts.nudged();
        // Its record stays as it is, because a request with a nudge may still arrive.
        let mender = Mender::new(client.clone(), &definition, doubts, Box::new(|_| Ok(())))?;
        let tenants: Vec<&[Key]> = keys.chunk_by(|one, two| one.tenant == two.tenant).collect();
        let policy = session.context().policy;
        let scope = TenantScope::new(&policy, folder, client, &name);
        let mut counter = Counter::start(session, "repair interrupted writes", keys.len());
        for keys in tenants {
            Box::pin(put_back_in_tenant(
                &scope,
                &policy,
                &mender,
                keys,
                &mut counter,
            ))
            .await?;
        }
    }
    Ok(())
}

/// A run that fails deactivates the tenants that it has activated.
async fn put_back_in_tenant(
    scope: &TenantScope<'_>,
    policy: &Policy,
    mender: &Mender,
    keys: &[Key],
    counter: &mut Counter<'_>,
) -> Result<()> {
    let tenants = Vec::from_iter(keys[0].tenant.name().map(str::to_owned));
    let work = async {
        for some in keys.chunks(Mender::AT_ONCE) {
            policy
                .run("put vectors back", || mender.put_back(some))
                .await?;
            counter.add(some.len());
        }
        Ok(())
    };
    scope.with_active(&tenants, work).await
}

/// Tells whoever cancels a job that it may leave objects which no search finds.
pub(crate) fn warn_of_holes(
    session: &Session,
    folder: &JobFolder,
    missing: &[CollectionName],
) -> Result<()> {
    let state = folder.state()?;
    let mut names = Vec::from_iter(state.spec.identity.targets());
    names.retain(|name| missing.iter().all(|it| it.as_str() != *name));
    let names = names.join(" ");
    if let Some(url) = state
        .address
        .as_ref()
        .filter(|_| !state.is_done && !names.is_empty())
    {
        session.reporter.event(&Event::Note(&format!(
            "searches may miss objects that the job was writing; `elysiactl col check {names} --url {url}` finds them"
        )));
    }
    Ok(())
}
