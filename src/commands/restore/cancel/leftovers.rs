//! What a cancelled restore leaves in its collections: objects that may be stored and not indexed, and objects without
//! their references.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::commands::live::identity::{Marks, ask};
use crate::commands::live::indexes::{IndexCheck, mender_of};
use crate::commands::live::tenants::presence::with_status;
use crate::commands::session::server::Server;
use crate::commands::session::{Session, notes};
use crate::count::counted;
use crate::error::Result;
use crate::event::Event;
use crate::job::{Lane, Pass};
use crate::journal::{JobFolder, Opened};
use crate::model::{CollectionName, Key};
use crate::weaviate::{Collection, Role, TenantStatus};

/// The server tells its time in whole seconds.
const CLOCK_STEP: i64 = 1_000;

/// Has the objects of interrupted batches indexed again, and warns of missing references. Touches only active tenants of
/// collections that are proven to be the job's. After an error, the job may have nudges to put back.
pub(super) async fn tidy(
    session: &Session,
    server: &Server,
    folder: &Arc<JobFolder>,
) -> Result<()> {
    let (state, client) = (folder.state()?, server.client(Role::Target)?);
    if state.address.as_deref() != Some(client.address()) {
        return Ok(());
    }
    let (Opened { job, ids, .. }, policy) = (folder.open_store()?, session.first_contact());
    for (member, name) in (0..).zip(state.spec.identity.targets()) {
        let lanes = Vec::from_iter(job.lanes.iter().filter(|it| it.member == member));
        let mut keys = BTreeSet::new();
        for lane in lanes.iter().filter(|it| it.intent.is_some()) {
            keys.extend(ids.pending(lane.id)?.into_iter().flat_map(|it| it.keys));
        }
        if keys.is_empty() && lanes.iter().all(|it| it.seq == 0) {
            continue;
        }
        let name = CollectionName::parse(name)?;
        policy.run("ask for the version", || client.meta()).await?;
        let found = policy.run("find the collection", || client.collection(&name));
        let Collection::Found(definition) = found.await? else {
            continue;
        };
        if !definition.references()?.is_empty() && !are_references_written(&lanes) {
            session.warn(&format!(
                "objects that the job has written to `{name}` may lack their references; a restore of the same archive with --merge or --replace adds them"
            ));
        }
        let marks = Marks::read(folder, &state, &name)?;
        if keys.is_empty() || !ask(&policy, &client, &name, &marks).await?.is_yes() {
            continue;
        }
        let tenants = BTreeSet::from_iter(keys.iter().filter_map(|it| it.tenant.name()));
        let tenants = Vec::from_iter(tenants.into_iter().map(str::to_owned));
        let look = || with_status(&client, &name, &tenants, TenantStatus::Hot);
        let active = policy.run("list tenants", look).await?;
        let is_active = |key: &Key| {
            key.tenant
                .name()
                .is_none_or(|it| active.iter().any(|name| name == it))
        };
        let keys = Vec::from_iter(keys.into_iter().filter(is_active));
        let mender = mender_of(&client, folder, &definition)?;
        let check = IndexCheck::new(session, client.clone(), definition)?;
        let written =
            Box::pin(check.updated_since(&keys, notes::began(&state)? - CLOCK_STEP)).await?;
        let count = Box::pin(check.index_again(&mender, &written)).await?;
        if count > 0 {
            let objects = counted(count as u64, "object");
            let note = format!("indexed again in `{name}`: {objects} that the job was writing");
            session.reporter.event(&Event::Note(&note));
        }
    }
    Ok(())
}

fn are_references_written(lanes: &[&Lane]) -> bool {
    lanes.iter().any(|it| it.pass == Pass::References) && lanes.iter().all(|it| it.is_drained)
}
