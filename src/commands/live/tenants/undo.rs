//! Puts back the states of the tenants that an interrupted job has changed in its targets, and that its obligations do not name.

use std::collections::BTreeSet;

use crate::commands::live::identity::{Marks, ask};
use crate::commands::live::obligations::may_undo;
use crate::commands::live::server::ServerHandle;
use crate::commands::live::tenants::record::TenantRecord;
use crate::commands::live::tenants::scope::TenantScope;
use crate::commands::live::tenants::{owed, paused};
use crate::commands::session::Session;
use crate::error::Result;
use crate::journal::{JobFolder, State};
use crate::model::{CollectionName, Tenant};
use crate::weaviate::{Client, TenantStatus};

/// True if [`in_targets`] needs the server.
pub(crate) fn is_due(folder: &JobFolder, state: &State) -> Result<bool> {
    Ok(!changed_targets(folder, state)?.is_empty())
}

/// For a job that ends. Changes only the collections in which it [may undo](may_undo) its changes.
pub(crate) async fn in_targets(
    session: &Session,
    client: &Client,
    folder: &JobFolder,
    state: &State,
) -> Result<()> {
    let policy = session.first_contact();
    for name in changed_targets(folder, state)? {
        let marks = Marks::read(folder, state, &name)?;
        let same = ask(&policy, client, &name, &marks).await?;
        if !may_undo(session, (folder, state), (client, &name), &same).await? {
            continue;
        }
        let end_pause = || Box::pin(paused::end(folder, client, &name));
        policy.run("activate tenants", end_pause).await?;
        let (record, mut left) = (
            TenantRecord::read(folder, &name)?,
            owed::in_target_of_copy(folder, &name)?,
        );
        let listed = ServerHandle::new(&policy, client)
            .tenants(&name)
            .await?
            .into_iter();
        let active = listed
            .filter(|it| it.status == TenantStatus::Hot)
            .map(|it| it.name);
        left.extend(active.filter(|it| record.tenants.contains(&Tenant::named(it))));
        TenantScope::new(&policy, folder, client, &name)
            .leave(&Vec::from_iter(left))
            .await?;
    }
    Ok(())
}

fn changed_targets(folder: &JobFolder, state: &State) -> Result<BTreeSet<CollectionName>> {
    let recorded = TenantRecord::all(folder)?.into_keys();
    let mut all: BTreeSet<_> = recorded
        .map(|it| CollectionName::parse(&it))
        .collect::<Result<_>>()?;
    for name in state.spec.identity.targets() {
        let name = CollectionName::parse(name)?;
        if !owed::in_target_of_copy(folder, &name)?.is_empty()
            || !paused::recorded(folder, &name)?.is_empty()
        {
            all.insert(name);
        }
    }
    Ok(all)
}
