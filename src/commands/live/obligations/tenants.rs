//! Activates inactive tenants for a while, and undoes only that: a tenant that an application has activated before, or
//! has written to since, stays active. No call retries, and each may be repeated.

use jiff::Timestamp;

use crate::commands::live::tenants::presence::with_status;
use crate::commands::live::tenants::record::TenantRecord;
use crate::error::Result;
use crate::job::JobKind;
use crate::journal::{JobFolder, Note, Obligation};
use crate::model::{CollectionName, Tenant};
use crate::weaviate::{Client, Role, TenantState, TenantStatus};

/// In the state of a job that only reads: when it has activated the first of the tenants that it must still deactivate,
/// in Unix milliseconds.
const ACTIVATED_AT: Note<i64> = Note::named("tenants activated at");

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
        let is_activation = |owed: &Obligation| matches!(owed, Obligation::WokenTenants { .. });
        if only_reads(folder, client)? && !folder.obligations()?.iter().any(is_activation) {
            folder
                .note_state(|state| ACTIVATED_AT.set(state, &Timestamp::now().as_millisecond()))?;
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
    let since = if only_reads(folder, client)? {
        ACTIVATED_AT.of(&folder.state()?)?
    } else {
        None
    };
    let mut unused = Vec::new();
    for tenant in with_status(client, name, tenants, TenantStatus::Hot).await? {
        // The job may be ending because objects cannot be read. That must not leave its tenants active.
        let is_written = match since {
            Some(since) => Box::pin(client.is_written_since(name, &Tenant::named(&tenant), since))
                .await
                .is_ok_and(|it| it),
            None => false,
        };
        unused.extend((!is_written).then_some(tenant));
    }
    let count = unused.len();
    change(client, name, unused, TenantStatus::Hot, TenantStatus::Cold).await?;
    Ok(count)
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
