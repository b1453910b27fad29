//! Activates inactive tenants for a while, and undoes only that: a tenant that an application has activated before, or
//! has written to since, stays active. No call retries, and each may be repeated.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::commands::live::tenants::presence::with_status;
use crate::commands::live::tenants::record::TenantRecord;
use crate::error::Result;
use crate::job::JobKind;
use crate::journal::{JobFolder, Note, Obligation};
use crate::model::{CollectionName, Tenant};
use crate::weaviate::{Client, Role, TenantState, TenantStatus};

/// In the state of a job that only reads: its [`ActivationTimes`], as JSON.
const ACTIVATED_AT: Note<String> = Note::named("tenants activated at");

/// When the job has activated each tenant that it must still deactivate, in Unix milliseconds, by [`key`].
type ActivationTimes = BTreeMap<String, i64>;

/// Activates those of these tenants that are inactive now. The job records them first, so that the next run or
/// `jobs cancel` deactivates them after a crash.
pub(crate) async fn activate(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<()> {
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
    if !inactive.is_empty() && !has_own_record(folder, client, name)? {
        if only_reads(folder, client)? {
            note_times(folder, name, &inactive)?;
        }
        folder.save_obligation(&obligation(client, name, inactive.clone()))?;
    }
    change(
        client,
        name,
        inactive,
        TenantStatus::Cold,
        TenantStatus::Hot,
    )
    .await
}

/// Undoes [`activate`] for these tenants.
pub(crate) async fn deactivate_own(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<()> {
    if has_own_record(folder, client, name)? {
        return deactivate(client, name, tenants).await;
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
pub(super) async fn deactivate_unused(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<usize> {
    let mut unused = with_status(client, name, tenants, TenantStatus::Hot).await?;
    if only_reads(folder, client)? {
        let times = activation_times(folder)?;
        let written = Box::pin(written_since(client, name, &unused, &times)).await;
        unused.retain(|it| !written.contains(&Tenant::named(it)));
    }
    let count = unused.len();
    change(client, name, unused, TenantStatus::Hot, TenantStatus::Cold).await?;
    Ok(count)
}

/// Those of these active tenants in which an object was stored since their activation. A request that fails shows none:
/// the job may be ending because objects cannot be read, and that must not leave its tenants active.
async fn written_since(
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
    times: &ActivationTimes,
) -> Vec<Tenant> {
    let tenants: Vec<Tenant> = tenants.iter().map(|it| Tenant::named(it)).collect();
    let before = client.counts_of(name, &tenants).await;
    let mut written = Vec::new();
    for tenant in &tenants {
        let since = times.get(&key(name.as_str(), tenant.as_str())).copied();
        if let Some(since) = since
            && matches!(client.is_written_since(name, tenant, since).await, Ok(true))
        {
            written.push(tenant.clone());
        }
    }
    // The listings take a while. One last request finds what was inserted meanwhile.
    let after = client.counts_of(name, &tenants).await;
    if let (Ok(before), Ok(after)) = (before, after) {
        for (tenant, (before, after)) in tenants.into_iter().zip(before.into_iter().zip(after)) {
            written.extend((after > before).then_some(tenant));
        }
    }
    written
}

/// Deactivates those of these tenants that are active, whoever has activated them.
pub(crate) async fn deactivate(
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<()> {
    let active = with_status(client, name, tenants, TenantStatus::Hot).await?;
    change(client, name, active, TenantStatus::Hot, TenantStatus::Cold).await
}

/// The server refuses the request if one tenant was deleted a moment ago. Then it is repeated for the others.
async fn change(
    client: &Client,
    name: &CollectionName,
    mut tenants: Vec<String>,
    from: TenantStatus,
    status: TenantStatus,
) -> Result<()> {
    loop {
        let states = Vec::from_iter(tenants.into_iter().map(|name| TenantState { name, status }));
        let error = match client.set_tenants(name, &states).await {
            Err(error) if error.kind() == client.role().refused() => error,
            done => return done,
        };
        let asked = Vec::from_iter(states.into_iter().map(|it| it.name));
        match with_status(client, name, &asked, from).await {
            Ok(left) if left.len() < asked.len() => tenants = left,
            _ => return Err(error),
        }
    }
}

/// A job has a record of its own for the tenants that it keeps inactive in a target.
fn has_own_record(folder: &JobFolder, client: &Client, name: &CollectionName) -> Result<bool> {
    Ok(client.role() == Role::Target && !TenantRecord::read(folder, name)?.tenants.is_empty())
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

/// Records that these tenants are activated now.
fn note_times(folder: &JobFolder, name: &CollectionName, activated: &[String]) -> Result<()> {
    let (mut earlier, mut times) = (activation_times(folder)?, ActivationTimes::new());
    for owed in folder.obligations()? {
        if let Obligation::WokenTenants {
            collection,
            tenants,
            ..
        } = owed
        {
            times.extend(
                tenants
                    .iter()
                    .filter_map(|it| earlier.remove_entry(&key(&collection, it))),
            );
        }
    }
    let now = Timestamp::now().as_millisecond();
    times.extend(activated.iter().map(|it| (key(name.as_str(), it), now)));
    let text = serde_json::json!(times).to_string();
    folder
        .note_state(|state| ACTIVATED_AT.set(state, &text))
        .map(drop)
}

/// Empty for a job of an earlier release.
fn activation_times(folder: &JobFolder) -> Result<ActivationTimes> {
    let text = ACTIVATED_AT.of(&folder.state()?)?;
    Ok(text
        .and_then(|text| serde_json::from_str(&text).ok())
        .unwrap_or_default())
}

/// A hash, because the state of an encrypted backup must name no tenant.
fn key(collection: &str, tenant: &str) -> String {
    blake3::hash(format!("{collection}/{tenant}").as_bytes()).to_hex()[..16].to_owned()
}
