//! Identifies a collection by the age of its objects. This serves a job that has recorded no witness, because the
//! tenants were inactive or empty.
//!
//! The server sets the creation time of each object. So a collection that holds an object from before the start of the
//! job has not been re-created since. That says nothing about another server, so it counts only at the job's address.

use super::is_at_job_address;
use crate::error::Result;
use crate::journal::{JobFolder, State};
use crate::live::lookup::match_tenant_patterns;
use crate::live::tenants::{TENANTS_PER_WINDOW, temporary_activation};
use crate::model::{CollectionName, Tenant};
use crate::recorded::notes::LOCAL_START_TIME;
use crate::weaviate::{Client, Collection, TenantStatus};

/// Whether a collection holds an object from before the start of a job, which proves that it was not re-created since.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CollectionAge {
    /// The tenants that were examined have no objects, so there is no creation time to compare with the start of the
    /// job.
    Empty,
    /// No object is known to be older than the job, so the collection may have been re-created since the job began.
    Unknown,
    /// An object is older than the job, so the collection is the one that was there at the start of the job.
    OlderThanJob,
}

/// Searches the active tenants of a multi-tenant collection for an object that is older than the job, without retries.
/// With `may_activate`, also activates and searches the inactive tenants that the job has selected, a few at a time,
/// until some of them have objects. The answer is unknown for a collection without tenants or at another address than
/// the job's.
pub(crate) async fn compare_age_with_job(
    client: &Client,
    name: &CollectionName,
    folder: &JobFolder,
    may_activate: bool,
) -> Result<CollectionAge> {
    let state = folder.state()?;
    match client.collection(name).await? {
        Collection::Found(found) if is_at_job_address(&state, client) && found.has_tenants()? => {}
        _ => return Ok(CollectionAge::Unknown),
    }
    let tenants = client.tenants().list(name).await?;
    let with = |status| {
        let some = tenants.iter().filter(|it| it.status == status);
        Vec::from_iter(some.map(|it| it.name.clone()))
    };
    let of_active =
        compare_object_ages_with_job(client, name, &with(TenantStatus::Hot), &state).await?;
    if of_active == CollectionAge::OlderThanJob || !may_activate {
        return Ok(of_active);
    }
    let mut inactive = with(TenantStatus::Cold);
    let patterns = &state.spec.identity.tenants;
    if !patterns.is_empty() {
        let names = tenants.iter().map(|it| it.name.as_str());
        // A restore may not have created its tenants yet.
        let (selected, _) = match_tenant_patterns(patterns, names);
        inactive.retain(|it| selected.contains(it));
    }
    for some in inactive.chunks(TENANTS_PER_WINDOW) {
        temporary_activation::record_and_activate_tenants(folder, client, name, some).await?;
        let found = compare_object_ages_with_job(client, name, some, &state).await;
        temporary_activation::undo_tenant_activations(folder, client, name, some).await?;
        if !matches!(found, Ok(CollectionAge::Empty)) {
            return found;
        }
    }
    Ok(of_active)
}

/// Searches the first objects of each of the given tenants, which must be active, for one that was created before the
/// start of `job`.
pub(crate) async fn compare_object_ages_with_job(
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
    job: &State,
) -> Result<CollectionAge> {
    // Earlier releases have recorded the start of the job only to the second, rounded down.
    let start = LOCAL_START_TIME
        .of(job)?
        .unwrap_or(job.started_at()?.as_millisecond());
    let mut found = CollectionAge::Empty;
    for tenant in tenants {
        let tenant = Tenant::named(tenant);
        match client
            .has_object_created_before(name, &tenant, start)
            .await?
        {
            Some(true) => return Ok(CollectionAge::OlderThanJob),
            Some(false) => found = CollectionAge::Unknown,
            None => {}
        }
    }
    Ok(found)
}
