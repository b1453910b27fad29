//! Activates inactive tenants for a while, and undoes only that: a tenant that an application has activated before, or
//! has written to since, stays active. No call retries, and each may be repeated.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::commands::live::tenants::borrowed;
use crate::commands::live::tenants::change::{deactivate, switch};
use crate::commands::live::tenants::presence::with_status;
use crate::commands::live::tenants::record::TenantRecord;
use crate::commands::live::tenants::writes::{Activation, counts, written_to};
use crate::error::Result;
use crate::job::JobKind;
use crate::journal::{JobFolder, Note, Obligation};
use crate::model::{CollectionName, Tenant};
use crate::weaviate::{Client, Role, TenantStatus};

/// In the state of a job that only reads: its [`Activations`], as JSON.
const ACTIVATIONS: Note<String> = Note::named("activations");

/// The tenants that the job must still deactivate, by [`key`].
type Activations = BTreeMap<String, Activation>;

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
    let is_borrowed = !owed.is_empty() && borrowed::applies(folder, client)?;
    if is_watched {
        note_activations(folder, name, &inactive, time, &[])?;
    }
    if is_borrowed {
        borrowed::note(folder, name, &owed, time)?;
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
    if borrowed::applies(folder, client)? {
        borrowed::give_back(folder, client, name, tenants, None).await?;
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
            let activation = |tenant: &str| activations.get(&key(name.as_str(), tenant)).copied();
            let written = Box::pin(written_to(client, name, &unused, &activation)).await;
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
