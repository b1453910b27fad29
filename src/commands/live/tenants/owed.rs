//! Activates inactive tenants for a while, and undoes only that: a tenant that an application has activated before, or
//! has written to since, stays active. No call retries, and each may be repeated.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::commands::live::tenants::change::{deactivate, switch};
use crate::commands::live::tenants::presence::with_status;
use crate::commands::live::tenants::record::TenantRecord;
use crate::error::Result;
use crate::job::JobKind;
use crate::journal::{JobFolder, Note, Obligation};
use crate::model::{CollectionName, Tenant};
use crate::weaviate::{Client, Collection, Role, TenantStatus};

/// In the state of a job that only reads: its [`Activations`], as JSON.
const ACTIVATIONS: Note<String> = Note::named("activations");

/// The tenants that the job must still deactivate, by [`key`].
type Activations = BTreeMap<String, Activation>;

/// What shows whether others have written to a tenant since the job has activated it.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Activation {
    /// Before the tenant was seen inactive, in Unix milliseconds.
    time: i64,
    /// Its objects right after the activation. A deletion leaves no time, and a slow batch an early one.
    count: Option<u64>,
}

/// Activates those of these tenants that are inactive now. The job records them first, so that the next run or
/// `jobs cancel` deactivates them after a crash.
pub(crate) async fn activate(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<()> {
    // An application may activate a tenant and write to it between the look and our own request.
    let time = Timestamp::now().as_millisecond();
    let mut inactive = with_status(client, name, tenants, TenantStatus::Cold).await?;
    if client.has_grpc() {
        // gRPC may lead to a copy of the server, so REST must confirm that the others need nothing.
        let others = Vec::from_iter(tenants.iter().filter(|it| !inactive.contains(it)));
        let states = client.asked_states(name, &others).await?.into_iter();
        inactive.extend(
            states
                .filter(|it| it.status == TenantStatus::Cold)
                .map(|it| it.name),
        );
    }
    let (_, owed) = split_created(folder, client, name, &inactive)?;
    let is_watched = !owed.is_empty() && only_reads(folder, client)?;
    if is_watched {
        note_activations(folder, name, &inactive, time, &[])?;
    }
    if !owed.is_empty() && is_target_of_copy(folder, client)? {
        let mut all = in_target_of_copy(folder, name)?;
        all.extend(owed);
        save_in_target_of_copy(folder, name, all)?;
    } else if !owed.is_empty() {
        folder.save_obligation(&obligation(client, name, owed))?;
    }
    switch(
        client,
        name,
        inactive.clone(),
        TenantStatus::Cold,
        TenantStatus::Hot,
    )
    .await?;
    // The repair of a replica changes counts, too.
    if is_watched && client.replication(name).is_none() {
        let counts = counts(client, name, &inactive).await;
        note_activations(folder, name, &inactive, time, &counts)?;
    }
    Ok(())
}

/// Undoes [`activate`] for these tenants.
pub(crate) async fn deactivate_own(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<()> {
    let (created, _) = split_created(folder, client, name, tenants)?;
    if !created.is_empty() {
        deactivate(client, name, &created).await?;
    }
    if is_target_of_copy(folder, client)? {
        let (own, others): (BTreeSet<String>, _) = in_target_of_copy(folder, name)?
            .into_iter()
            .partition(|it| tenants.contains(it));
        if !own.is_empty() {
            deactivate(client, name, &Vec::from_iter(own)).await?;
            save_in_target_of_copy(folder, name, others)?;
        }
        return Ok(());
    }
    for all in recorded(folder, client, name)? {
        let (own, others): (Vec<String>, Vec<String>) =
            all.iter().cloned().partition(|it| tenants.contains(it));
        if own.is_empty() {
            continue;
        }
        deactivate_unused(folder, client, name, &own).await?;
        if !others.is_empty() {
            folder.save_obligation(&obligation(client, name, others))?;
        }
        folder.discharge(&obligation(client, name, all))?;
    }
    Ok(())
}

/// The tenants that the job has activated and must still deactivate.
pub(crate) fn activated(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
) -> Result<Vec<String>> {
    Ok(recorded(folder, client, name)?.concat())
}

/// Deactivates tenants that the job has activated, except those that others have written to. Returns their number.
pub(in crate::commands::live) async fn deactivate_unused(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<usize> {
    let mut unused = with_status(client, name, tenants, TenantStatus::Hot).await?;
    if only_reads(folder, client)? {
        let activations = activations(folder)?;
        // It can take a second to date a write, so the other tenants get another look.
        while !unused.is_empty() {
            let written = Box::pin(written_to(client, name, &unused, &activations)).await;
            if written.is_empty() {
                break;
            }
            unused.retain(|it| !written.contains(it));
        }
    }
    let count = unused.len();
    switch(client, name, unused, TenantStatus::Hot, TenantStatus::Cold).await?;
    Ok(count)
}

/// Those of these active tenants that were written to since their activation. A request that fails shows none: the job
/// may be ending because objects cannot be read, and that must not leave its tenants active.
async fn written_to(
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
    activations: &Activations,
) -> Vec<String> {
    let activation = |tenant: &str| activations.get(&key(name.as_str(), tenant)).copied();
    let first: Option<Vec<u64>> = tenants.iter().map(|it| activation(it)?.count).collect();
    let (is_exact, before) = match first {
        Some(first) => (true, first),
        None => (false, counts(client, name, tenants).await),
    };
    let mut written = Vec::new();
    for tenant in tenants {
        if let Some(Activation { time, .. }) = activation(tenant)
            && matches!(
                client
                    .is_written_since(name, &Tenant::named(tenant), time)
                    .await,
                Ok(true)
            )
        {
            written.push(tenant.clone());
        }
    }
    // The listings take a while, so the one request for all tenants comes last.
    let after = counts(client, name, tenants).await;
    for (tenant, (before, after)) in tenants.iter().zip(before.into_iter().zip(after)) {
        if after > before || after < before && is_exact && keeps_objects(client, name).await {
            written.push(tenant.clone());
        }
    }
    written
}

/// The number of objects in each of these tenants; empty after a failure.
async fn counts(client: &Client, name: &CollectionName, tenants: &[String]) -> Vec<u64> {
    let tenants = Vec::from_iter(tenants.iter().map(|it| Tenant::named(it)));
    client.counts_of(name, &tenants).await.unwrap_or_default()
}

/// False if the server itself may delete objects, at the end of their time to live.
async fn keeps_objects(client: &Client, name: &CollectionName) -> bool {
    let found = client.collection(name).await;
    matches!(found, Ok(Collection::Found(it)) if matches!(it.has_ttl(), Ok(false)))
}

/// The tenants that a copy has activated in a target. Its obligations concern the source, so a file names them.
pub(crate) fn in_target_of_copy(
    folder: &JobFolder,
    name: &CollectionName,
) -> Result<BTreeSet<String>> {
    let text = folder.text(&file_of(name))?.unwrap_or_default();
    Ok(text.lines().map(str::to_owned).collect())
}

fn save_in_target_of_copy(
    folder: &JobFolder,
    name: &CollectionName,
    tenants: BTreeSet<String>,
) -> Result<()> {
    folder.save(
        &file_of(name),
        Vec::from_iter(tenants).join("\n").as_bytes(),
    )
}

fn file_of(name: &CollectionName) -> String {
    format!("activated-{name}")
}

fn is_target_of_copy(folder: &JobFolder, client: &Client) -> Result<bool> {
    Ok(client.role() == Role::Target && folder.state()?.spec.identity.kind == JobKind::Copy)
}

/// Splits tenants into those that the job has created as inactive, which have their own record, and all others.
pub(super) fn split_created(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<(Vec<String>, Vec<String>)> {
    let record = match client.role() {
        Role::Target => TenantRecord::read(folder, name)?,
        Role::Source => TenantRecord::default(),
    };
    Ok(tenants
        .iter()
        .cloned()
        .partition(|it| record.tenants.contains(&Tenant::named(it))))
}

/// True if every write at this server is that of somebody else.
fn only_reads(folder: &JobFolder, client: &Client) -> Result<bool> {
    let kind = folder.state()?.spec.identity.kind;
    Ok(kind == JobKind::Backup || kind == JobKind::Copy && client.role() == Role::Source)
}

fn obligation(client: &Client, name: &CollectionName, tenants: Vec<String>) -> Obligation {
    Obligation::WokenTenants {
        url: client.address().to_owned(),
        collection: name.to_string(),
        tenants,
    }
}

/// The tenants of each recorded activation in this collection.
fn recorded(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
) -> Result<Vec<Vec<String>>> {
    let all = folder.obligations()?.into_iter();
    let here = all.filter(|owed| owed.place() == Some((client.address(), name.as_str())));
    let tenants = here.filter_map(|owed| match owed {
        Obligation::WokenTenants { tenants, .. } => Some(tenants),
        _ => None,
    });
    Ok(tenants.collect())
}

/// Records the activation of these tenants, with their counts if they are known.
fn note_activations(
    folder: &JobFolder,
    name: &CollectionName,
    activated: &[String],
    time: i64,
    counts: &[u64],
) -> Result<()> {
    let (mut earlier, mut all) = (activations(folder)?, Activations::new());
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
                    .filter_map(|it| earlier.remove_entry(&key(&collection, it))),
            );
        }
    }
    for (at, tenant) in activated.iter().enumerate() {
        let count = counts.get(at).copied();
        all.insert(key(name.as_str(), tenant), Activation { time, count });
    }
    let text = serde_json::json!(all).to_string();
    folder
        .note_state(|state| ACTIVATIONS.set(state, &text))
        .map(drop)
}

/// Empty for a job of an earlier release.
fn activations(folder: &JobFolder) -> Result<Activations> {
    let text = ACTIVATIONS.of(&folder.state()?)?;
    Ok(text
        .and_then(|text| serde_json::from_str(&text).ok())
        .unwrap_or_default())
}

/// A hash, because the state of an encrypted backup must name no tenant.
fn key(collection: &str, tenant: &str) -> String {
    blake3::hash(format!("{collection}/{tenant}").as_bytes()).to_hex()[..16].to_owned()
}
