//! Puts back the states of the tenants that an interrupted job has changed in its targets.
//!
//! It activates paused tenants, and deactivates borrowed tenants and those that the job has created as inactive. It
//! checks the identity of each collection first. Changes that are recorded as obligations are left to `obligations`.

use std::collections::BTreeSet;

use crate::count::some_of;
use crate::error::Result;
use crate::journal::{JobFolder, State};
use crate::live::identity::{
    IdentityMarks, IsSameCollection, SchemaTolerance, identify_collection,
    identify_despite_schema_change, is_at_job_address,
};
use crate::live::obligations::definition::active_tenants_among;
use crate::live::obligations::identity_allows_undoing_changes;
use crate::live::server::ServerHandle;
use crate::live::tenants::presence::fetch_visible_tenants;
use crate::live::tenants::record::CreatedTenantsRecord;
use crate::live::tenants::scope::TenantScope;
use crate::live::tenants::{borrowed, paused};
use crate::model::{CollectionName, Tenant};
use crate::session::Session;
use crate::weaviate::{Client, TenantStatus};

/// True if the job has records of created, paused or borrowed tenants, so that `restore_tenant_states` needs the
/// server.
pub(crate) fn has_tenant_changes_to_undo(folder: &JobFolder, state: &State) -> Result<bool> {
    Ok(!targets_with_tenant_changes(folder, state)?.is_empty()
        || !borrowed::read_borrowed_tenant_records(folder)?.is_empty())
}

/// Returns the tenants of a target that the job keeps inactive and that are active now: those that it has borrowed, and
/// those that it has created. Does not retry.
pub(crate) async fn find_tenants_left_active(
    client: &Client,
    folder: &JobFolder,
    name: &CollectionName,
) -> Result<BTreeSet<Tenant>> {
    let borrowed = borrowed::borrowed_tenants_to_deactivate(folder, name)?;
    let mut active = BTreeSet::from_iter(borrowed.keys().map(|it| Tenant::named(it)));
    let created = CreatedTenantsRecord::read(folder, name)?.tenants;
    if !created.is_empty() {
        let listed = active_tenants_among(&fetch_visible_tenants(client, name).await?);
        active.extend(listed.into_iter().filter(|it| created.contains(it)));
    }
    Ok(active)
}

/// Puts back the tenant states in the targets of a job that ends: activates paused tenants, and deactivates borrowed
/// ones and those created as inactive. Changes only the collections in which the job may undo its changes.
pub(crate) async fn restore_tenant_states(
    session: &Session,
    client: &Client,
    folder: &JobFolder,
    state: &State,
) -> Result<()> {
    let policy = session.first_contact_retry_policy();
    for name in targets_with_tenant_changes(folder, state)? {
        let marks = IdentityMarks::read(folder, state, &name)?;
        let tolerance = SchemaTolerance::Everything;
        let same = identify_despite_schema_change(&policy, client, &name, &marks, tolerance);
        let same = Box::pin(same).await?;
        if !identity_allows_undoing_changes(session, folder, state, client, &name, &same).await? {
            continue;
        }
        let end_pause = || Box::pin(paused::activate_paused_tenants(folder, client, &name));
        policy.run("activate tenants", end_pause).await?;
        let record = CreatedTenantsRecord::read(folder, &name)?;
        let listed = ServerHandle::new(&policy, client)
            .tenants(&name)
            .await?
            .into_iter();
        let active = listed
            .filter(|it| it.status == TenantStatus::Hot)
            .map(|it| it.name);
        let left = Vec::from_iter(active.filter(|it| record.tenants.contains(&Tenant::named(it))));
        TenantScope::new(&policy, folder, client, &name)
            .undo_tenant_activations(&left)
            .await?;
    }
    deactivate_borrowed_tenants(session, client, folder).await
}

/// Deactivates the existing tenants that a restore or a copy has activated. Warns of those that stay active because
/// another program has written to them.
pub(crate) async fn deactivate_borrowed_tenants(
    session: &Session,
    client: &Client,
    folder: &JobFolder,
) -> Result<()> {
    let policy = session.first_contact_retry_policy();
    for (name, entry) in borrowed::read_borrowed_tenant_records(folder)? {
        let name = CollectionName::parse(&name)?;
        let state = folder.cached_state()?;
        let mut marks = IdentityMarks::default();
        if state.spec.identity.targets().any(|it| it == name.as_str()) {
            marks = IdentityMarks::read(folder, &state, &name)?;
            marks.definition = None;
        }
        // A collection that was re-created meanwhile has only new objects, and these keep their tenants active.
        let same = identify_collection(&policy, client, &name, &marks).await?;
        if same.is_proven()
            || is_at_job_address(&state, client) && !matches!(same, IsSameCollection::No(_))
        {
            let tenants = Vec::from_iter(entry.active.into_keys());
            TenantScope::new(&policy, folder, client, &name)
                .undo_tenant_activations(&tenants)
                .await?;
        } else if !is_at_job_address(&state, client) {
            continue;
        }
        let mut in_use = BTreeSet::new();
        borrowed::update_borrowed_tenants_record(folder, &name, |entry| {
            in_use = std::mem::take(entry).in_use
        })?;
        if !in_use.is_empty() {
            let names = some_of(&Vec::from_iter(in_use.iter().map(String::as_str)));
            let warning = format!(
                "these tenants of `{name}` stay active, because another program has written to \
                 them since the job activated them: {names}"
            );
            session.warn(&warning);
        }
    }
    Ok(())
}

/// The targets of a job in which it has recorded tenants as created inactive or as paused.
fn targets_with_tenant_changes(
    folder: &JobFolder,
    state: &State,
) -> Result<BTreeSet<CollectionName>> {
    let recorded = CreatedTenantsRecord::read_all(folder)?.into_keys();
    let mut all: BTreeSet<_> = recorded
        .map(|it| CollectionName::parse(&it))
        .collect::<Result<_>>()?;
    for name in state.spec.identity.targets() {
        let name = CollectionName::parse(name)?;
        if !paused::paused_tenants(folder, &name)?.is_empty() {
            all.insert(name);
        }
    }
    Ok(all)
}
