//! Activates inactive tenants for a while, and deactivates them again.
//!
//! Each activation is recorded first, so that it can be undone after a crash. Only the job's own change is undone: a
//! tenant stays active if an application had activated it before, or has written to it since. No call retries, and each
//! may be repeated.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use crate::error::Result;
use crate::journal::{Flag, JobFolder, Note, NoteName, Obligation, State};
use crate::live::tenants::borrowed;
use crate::live::tenants::change::{change_status_skipping_deleted_tenants, deactivate_if_active};
use crate::live::tenants::presence::fetch_tenants_with_status;
use crate::live::tenants::record::CreatedTenantsRecord;
use crate::live::tenants::writes::{
    Activation, DetectedWrites, object_counts_or_empty, tenants_written_since_activation,
};
use crate::model::{CollectionName, Tenant};
use crate::recorded::ExactKind;
use crate::sync::erased;
use crate::weaviate::{Client, Role, TenantStatus};

/// An entry in the state of a job that only reads: when it activated each tenant and how many objects the tenant had
/// then, as JSON.
const ACTIVATIONS: Note<String> = Note::new(NoteName::ACTIVATIONS);

/// A flag in the state of a backup for each tenant that another program has activated, written to or deactivated while
/// the backup meant to have it active only for itself.
const USED_BY_OTHERS: Flag = Flag::new(NoteName::USED_BY_OTHERS);

/// The time and the object count of the activation of each tenant that the job must still deactivate, by a hash of the
/// names of collection and tenant.
type Activations = BTreeMap<String, Activation>;

/// Activates those of `tenants` that are inactive now. The job records them first, so that the next attempt or `jobs
/// cancel` deactivates them after a crash.
pub(crate) async fn record_and_activate_tenants(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<()> {
    activate_recording_time_and_counts(folder, client, name, tenants)
        .await
        .map(drop)
}

/// Activates the inactive ones among `tenants` like [`record_and_activate_tenants`], and returns the number of objects
/// in each of `tenants`. The result is empty if the objects cannot be counted.
pub(super) async fn activate_and_count_objects(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<BTreeMap<Tenant, u64>> {
    let counts = activate_recording_time_and_counts(folder, client, name, tenants).await?;
    if counts.len() == tenants.len() {
        return Ok(counts);
    }
    let counts = object_counts_or_empty(client, name, tenants).await;
    Ok(tenants
        .iter()
        .map(|it| Tenant::named(it))
        .zip(counts)
        .collect())
}

/// Records and activates those of `tenants` that are inactive now. A job that only reads also records the time and,
/// without replicas, the object counts, by which it later notices the writes of applications. Returns those counts, or
/// an empty map if none were taken.
async fn activate_recording_time_and_counts(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<BTreeMap<Tenant, u64>> {
    client.tenants().wait_for_activation_turn().await;
    // The time is taken first: an application may activate a tenant and write to it between our request for its state
    // and our own activation.
    let time = Timestamp::now().as_millisecond();
    let mut inactive = fetch_tenants_with_status(client, name, tenants, TenantStatus::Cold).await?;
    if client.has_grpc() {
        // The gRPC address may lead to a copy of the server, so REST must confirm that the other tenants need no
        // activation.
        let others = Vec::from_iter(tenants.iter().filter(|it| !inactive.contains(it)));
        let states = client
            .tenants()
            .states_over_rest(name, &others)
            .await?
            .into_iter();
        inactive.extend(
            states
                .filter(|it| it.status == TenantStatus::Cold)
                .map(|it| it.name),
        );
    }

    if inactive.len() < tenants.len() {
        let own = [
            tenants_to_deactivate(folder, client, name)?,
            inactive.clone(),
        ]
        .concat();
        record_use_by_others(folder, name, tenants, &own)?;
    }

    let (_, owed) = split_off_created_tenants(folder, client, name, &inactive)?;
    let is_watched = !owed.is_empty() && job_only_reads_at_server(folder, client)?;
    let is_borrowed = !owed.is_empty() && borrowed::job_records_borrowed_tenants(folder, client)?;
    if is_watched {
        record_activation_times(folder, name, &inactive, time, &[])?;
    }
    // Each activation is recorded before it is made, so that it can be undone after a crash.
    if is_borrowed {
        borrowed::record_tenants_as_borrowed(folder, name, &owed, time)?;
    } else if !owed.is_empty() {
        folder.save_obligation(&build_tenant_deactivation_obligation(client, name, owed))?;
    }

    change_status_skipping_deleted_tenants(
        client,
        name,
        inactive.clone(),
        TenantStatus::Cold,
        TenantStatus::Hot,
    )
    .await?;

    // The repair of a replica changes counts too, so they show writes only in a collection without replicas.
    if is_watched && client.replication(name).is_none() {
        let counts = object_counts_or_empty(client, name, &inactive).await;
        record_activation_times(folder, name, &inactive, time, &counts)?;
        return Ok(inactive
            .iter()
            .map(|it| Tenant::named(it))
            .zip(counts)
            .collect());
    }
    Ok(BTreeMap::new())
}

/// Deactivates those of `tenants` that the job has activated with [`record_and_activate_tenants`] or has created as
/// inactive, and removes the records of the activations. An existing tenant stays active if an application is seen to
/// have written to it.
pub(crate) async fn undo_tenant_activations(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<()> {
    undo_activations_listing_untouched(folder, client, name, tenants)
        .await
        .map(drop)
}

/// Undoes activations like [`undo_tenant_activations`]. Returns the tenants that were active only for a job that reads:
/// it has activated and deactivated them itself, and a complete check has found no write.
pub(crate) async fn undo_activations_listing_untouched(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<Vec<String>> {
    let (created, _) = split_off_created_tenants(folder, client, name, tenants)?;
    if !created.is_empty() {
        deactivate_if_active(client, name, &created).await?;
    }
    if borrowed::job_records_borrowed_tenants(folder, client)? {
        borrowed::deactivate_borrowed_unless_written(folder, client, name, tenants, None).await?;
    }
    let mut owed = tenants_to_deactivate_per_obligation(folder, client, name)?;
    owed.retain(|all| all.iter().any(|it| tenants.contains(it)));
    if owed.is_empty() {
        return Ok(Vec::new());
    }
    let all = BTreeSet::from_iter(owed.concat()).into_iter();
    let (own, others): (Vec<String>, Vec<String>) = all.partition(|it| tenants.contains(it));
    let unused = deactivate_unused_tenants(folder, client, name, &own).await?;
    let obligation = |tenants| build_tenant_deactivation_obligation(client, name, tenants);
    let left = (!others.is_empty()).then(|| obligation(others));
    folder.replace_obligations(&Vec::from_iter(owed.into_iter().map(obligation)), left)?;
    Ok(if unused.is_certain {
        unused.tenants
    } else {
        Vec::new()
    })
}

/// The tenants of a collection that the job has activated and must still deactivate, according to its obligations.
pub(crate) fn tenants_to_deactivate(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
) -> Result<Vec<String>> {
    Ok(tenants_to_deactivate_per_obligation(folder, client, name)?.concat())
}

/// Deactivates tenants that the job has activated, and returns how many it has deactivated. A job that only reads at
/// this server spares the tenants that other programs have written to.
pub(in crate::live) async fn deactivate_unless_written_by_others(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<usize> {
    let unused = deactivate_unused_tenants(folder, client, name, tenants).await?;
    Ok(unused.tenants.len())
}

/// The tenants that are active only because the job has activated them: no other program is seen to have written there.
pub(crate) async fn tenants_active_only_for_job(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
) -> Result<Vec<String>> {
    let own = tenants_to_deactivate(folder, client, name)?;
    Ok(find_unused_tenants(folder, client, name, &own)
        .await?
        .tenants)
}

/// Tenants that the job has activated, that are still active, and in which it has seen no write of another program.
struct UnusedTenants {
    tenants: Vec<String>,
    /// True if the job has looked for writes, and no request has failed.
    is_certain: bool,
}

async fn find_unused_tenants(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<UnusedTenants> {
    let mut unused = fetch_tenants_with_status(client, name, tenants, TenantStatus::Hot).await?;
    let mut is_certain = false;
    if job_only_reads_at_server(folder, client)? {
        let activations = read_activation_times(folder)?;
        // It can take a second to find out when a write happened, so the remaining tenants are checked again.
        while !unused.is_empty() {
            let activation = |tenant: &str| {
                activations
                    .get(&hashed_tenant_key(name.as_str(), tenant))
                    .copied()
            };
            let DetectedWrites {
                tenants: written,
                is_complete,
            } = Box::pin(tenants_written_since_activation(
                client,
                name,
                &unused,
                &activation,
            ))
            .await;
            if written.is_empty() {
                is_certain = is_complete;
                break;
            }
            unused.retain(|it| !written.contains(it));
        }
    }
    Ok(UnusedTenants {
        tenants: unused,
        is_certain,
    })
}

async fn deactivate_unused_tenants(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<UnusedTenants> {
    let unused = erased(find_unused_tenants(folder, client, name, tenants)).await?;
    record_use_by_others(folder, name, tenants, &unused.tenants)?;
    change_status_skipping_deleted_tenants(
        client,
        name,
        unused.tenants.clone(),
        TenantStatus::Hot,
        TenantStatus::Cold,
    )
    .await?;
    Ok(unused)
}

/// In a backup, records that other programs use those of `tenants` that are not the job's `own`. Durable on return.
pub(crate) fn record_use_by_others(
    folder: &JobFolder,
    name: &CollectionName,
    tenants: &[String],
    own: &[String],
) -> Result<()> {
    let used = Vec::from_iter(tenants.iter().filter(|it| !own.contains(it)));
    if used.is_empty() || !ExactKind::of(&folder.cached_state()?.spec.identity).only_reads() {
        return Ok(());
    }
    let record = |state: &mut State| {
        for tenant in used {
            USED_BY_OTHERS.set_for(state, &hashed_tenant_key(name.as_str(), tenant));
        }
    };
    folder.update_state(record).map(drop)
}

/// True if the backup with this `state` has seen another program activate, change or deactivate a tenant that was
/// inactive at its start.
pub(crate) fn was_used_by_others(state: &State, name: &CollectionName, tenant: &str) -> bool {
    USED_BY_OTHERS.is_set_for(state, &hashed_tenant_key(name.as_str(), tenant))
}

/// Splits `tenants` into those that the job has created as inactive, which have their own record, and all others.
pub(super) fn split_off_created_tenants(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<(Vec<String>, Vec<String>)> {
    match client.role() {
        Role::Target => CreatedTenantsRecord::partition_created_tenants(folder, name, tenants),
        Role::Source => Ok((Vec::new(), tenants.to_vec())),
    }
}

/// True if the job only reads at this server, as a backup, the source of a copy and a finished job do. Every write
/// there then comes from another program.
fn job_only_reads_at_server(folder: &JobFolder, client: &Client) -> Result<bool> {
    let state = folder.cached_state()?;
    let kind = ExactKind::of(&state.spec.identity);
    Ok(state.is_done
        || kind.only_reads()
        || kind.has_source_server() && client.role() == Role::Source)
}

/// The obligation to deactivate these tenants of a collection again.
fn build_tenant_deactivation_obligation(
    client: &Client,
    name: &CollectionName,
    tenants: Vec<String>,
) -> Obligation {
    Obligation::WokenTenants {
        url: client.address().to_owned(),
        collection: name.to_string(),
        tenants,
    }
}

/// The job's obligations to deactivate tenants of this collection at this server, as one list of tenants for each
/// obligation.
fn tenants_to_deactivate_per_obligation(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
) -> Result<Vec<Vec<String>>> {
    let all = folder.cached_obligations()?;
    let here = all
        .iter()
        .filter(|owed| owed.place() == Some((client.address(), name.as_str())));
    let tenants = here.filter_map(|owed| match owed {
        Obligation::WokenTenants { tenants, .. } => Some(tenants.clone()),
        _ => None,
    });
    Ok(tenants.collect())
}

/// Records in the job's state when these tenants were activated, with their object counts if those are known. Drops the
/// entries of tenants that the job no longer has to deactivate.
fn record_activation_times(
    folder: &JobFolder,
    name: &CollectionName,
    activated: &[String],
    time: i64,
    counts: &[u64],
) -> Result<()> {
    let mut earlier = read_activation_times(folder)?;
    let mut all = Activations::new();
    for owed in folder.obligations()? {
        if let Obligation::WokenTenants {
            collection,
            tenants,
            ..
        } = owed
        {
            all.extend(
                tenants
                    .iter()
                    .filter_map(|it| earlier.remove_entry(&hashed_tenant_key(&collection, it))),
            );
        }
    }
    for (at, tenant) in activated.iter().enumerate() {
        let count = counts.get(at).copied();
        all.insert(
            hashed_tenant_key(name.as_str(), tenant),
            Activation { time, count },
        );
    }
    let text = serde_json::json!(all).to_string();
    folder
        .note_state(|state| ACTIVATIONS.set(state, &text))
        .map(drop)
}

/// Reads the times and object counts of the job's activations from its state. A job of an earlier release has none.
fn read_activation_times(folder: &JobFolder) -> Result<Activations> {
    let text = ACTIVATIONS.of(&*folder.cached_state()?)?;
    Ok(text
        .and_then(|text| serde_json::from_str(&text).ok())
        .unwrap_or_default())
}

/// The key under which the job's state records the activation of a tenant. It is a hash of the names, because the state
/// of an encrypted backup must name no tenant.
fn hashed_tenant_key(collection: &str, tenant: &str) -> String {
    blake3::hash(format!("{collection}/{tenant}").as_bytes()).to_hex()[..16].to_owned()
}
