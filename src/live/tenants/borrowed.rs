//! Records and deactivates borrowed tenants: existing inactive tenants that a restore or a copy has activated at the
//! server of its targets. The record is a file in the job's folder.
//!
//! A borrowed tenant belongs to a target, or to a collection that a target refers to. Each is recorded before it is
//! activated, and stays active if an application has written to it since. No call retries, and each may be repeated.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::journal::{
    Encoding, FilePerCollection, JobFolder, JobRecord, Note, NoteName, Obligation, OnDamage,
    OnRestart, OneFile, State, StateDir,
};
use crate::live::tenants::change::change_status_skipping_deleted_tenants;
use crate::live::tenants::presence::fetch_tenants_with_status;
use crate::live::tenants::record::INACTIVE_TENANTS;
use crate::live::tenants::writes::{Activation, OwnWritesFile, tenants_written_since_activation};
use crate::model::{CollectionName, Tenant};
use crate::recorded::{ExactKind, RecordedJob};
use crate::session::leftovers::{Leftover, find_leftovers};
use crate::weaviate::{Client, Role, TenantStatus, TenantWriteCheck};

/// The record of the tenants that a job has borrowed, by the names of their collections.
const BORROWED_TENANTS: JobRecord<OneFile, BTreeMap<String, BorrowedTenants>> = JobRecord {
    file: OneFile("borrowed-tenants.json"),
    encoding: Encoding::SORTED_JSON,
    on_restart: OnRestart::Dropped,
    on_damage: OnDamage::Delete {
        consequence: Some("some tenants may then stay active"),
    },
};

/// The record in which a copy of release 0.1.3 has listed the borrowed tenants of one target. It is only read.
const ACTIVATED_TENANTS: JobRecord<FilePerCollection, Vec<String>> = JobRecord {
    file: FilePerCollection::Topic("activated"),
    encoding: Encoding::LINES,
    on_restart: OnRestart::Dropped,
    on_damage: OnDamage::Delete {
        consequence: Some("some tenants may then stay active"),
    },
};

/// The note that is true while a copy has ended its writes to a target and expects applications there. Every write to a
/// borrowed tenant is then theirs.
pub(crate) const IS_LEFT_TO_APPLICATIONS: Note<bool> = Note::new(NoteName::LEFT_TO_APPLICATIONS);

/// The record of the inactive tenants that a restore or a copy has activated in one collection.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct BorrowedTenants {
    /// The tenants that the job must still deactivate, each with the time of its activation in Unix milliseconds.
    /// Release 0.1.3 recorded no times.
    pub active: BTreeMap<String, Option<i64>>,
    /// The tenants that stay active because other programs have written to them. They are listed here until the user
    /// has been warned of them.
    pub in_use: BTreeSet<String>,
}

/// The tenants that a restore or a copy must still deactivate, in the form of obligations. The job need not be locked.
/// Only its `target` server knows which of those that it has created are active, so they count only if that answers.
pub(crate) async fn still_active(
    jobs: &StateDir,
    job: &State,
    target: Option<&Client>,
) -> Result<Vec<Obligation>> {
    let mut all = BORROWED_TENANTS
        .read_unlocked(jobs, &job.job)?
        .unwrap_or_default();
    if let Some(client) = target {
        for (name, created) in INACTIVE_TENANTS
            .read_unlocked(jobs, &job.job)?
            .unwrap_or_default()
        {
            let listed = client.tenants().list(&CollectionName::parse(&name)?).await;
            let active = listed.into_iter().flatten().filter(|it| {
                it.status == TenantStatus::Hot && created.tenants.contains(&Tenant::named(&it.name))
            });
            all.entry(name)
                .or_default()
                .active
                .extend(active.map(|it| (it.name, None)));
        }
    }
    Ok(as_obligations(job, all))
}

/// Finds the blocked writes and activated tenants of all jobs, including borrowed tenants. Asks no server.
pub(crate) fn find_all_leftovers(jobs: &StateDir) -> Result<Vec<Leftover>> {
    find_leftovers(jobs, |job| {
        let all = BORROWED_TENANTS
            .read_unlocked(jobs, &job.job)
            .ok()
            .flatten();
        match all {
            Some(all) if !job.is_done => as_obligations(job, all),
            _ => Vec::new(),
        }
    })
}

fn as_obligations(job: &State, all: BTreeMap<String, BorrowedTenants>) -> Vec<Obligation> {
    let owed = |(collection, tenants): (String, BorrowedTenants)| Obligation::WokenTenants {
        url: job.address.clone().unwrap_or_default(),
        collection,
        tenants: tenants.active.into_keys().collect(),
    };
    all.into_iter().map(owed).collect()
}

/// True if the job records its activations at this server as borrowed tenants, as a restore or a copy does at its
/// target unless it is a repair. All other activations are recorded as obligations. So are those of a finished job,
/// because `status` and `jobs cancel` attend to such a job only while it has obligations.
pub(super) fn job_records_borrowed_tenants(folder: &JobFolder, client: &Client) -> Result<bool> {
    let state = folder.cached_state()?;
    Ok(client.role() == Role::Target
        && !state.is_done
        && RecordedJob::of(&state).kind().fills_collections())
}

/// Reads the records of the borrowed tenants of a job, by the names of their collections.
pub(super) fn read_borrowed_tenant_records(
    folder: &JobFolder,
) -> Result<BTreeMap<String, BorrowedTenants>> {
    let entries = BORROWED_TENANTS.in_folder(folder).read()?;
    entries.map_or_else(|| read_legacy_borrowed_tenants(folder), Ok)
}

/// Reads the borrowed tenants that a copy of release 0.1.3 has recorded, by the names of their collections.
fn read_legacy_borrowed_tenants(folder: &JobFolder) -> Result<BTreeMap<String, BorrowedTenants>> {
    let job = &folder.cached_state()?.spec.identity;
    let mut entries = BTreeMap::<_, BorrowedTenants>::new();
    if !ExactKind::of(job).has_source_server() {
        return Ok(entries);
    }
    for name in job.targets() {
        let tenants = ACTIVATED_TENANTS.in_folder(folder, name).read()?;
        for tenant in tenants.unwrap_or_default() {
            let entry = entries.entry(name.to_owned()).or_default();
            entry.active.insert(tenant, None);
        }
    }
    Ok(entries)
}

/// The borrowed tenants of one collection that the job must still deactivate, each with the time of its activation if
/// that is known.
pub(super) fn borrowed_tenants_to_deactivate(
    folder: &JobFolder,
    name: &CollectionName,
) -> Result<BTreeMap<String, Option<i64>>> {
    Ok(read_borrowed_tenant_records(folder)?
        .remove(name.as_str())
        .unwrap_or_default()
        .active)
}

/// Applies `change` to the record of the borrowed tenants of one collection. The change is durable on return.
pub(super) fn update_borrowed_tenants_record(
    folder: &JobFolder,
    name: &CollectionName,
    change: impl FnOnce(&mut BorrowedTenants),
) -> Result<()> {
    BORROWED_TENANTS.in_folder(folder).update(|entries| {
        let mut entries = entries.map_or_else(|| read_legacy_borrowed_tenants(folder), Ok)?;
        change(entries.entry(name.to_string()).or_default());
        entries.retain(|_, entry| *entry != BorrowedTenants::default());
        Ok(Some(entries))
    })
}

/// Records that the job is about to activate these tenants, which were inactive at `time`, in Unix milliseconds.
pub(super) fn record_tenants_as_borrowed(
    folder: &JobFolder,
    name: &CollectionName,
    tenants: &[String],
    time: i64,
) -> Result<()> {
    update_borrowed_tenants_record(folder, name, |entry| {
        entry
            .active
            .extend(tenants.iter().map(|it| (it.clone(), Some(time))));
        entry.in_use.retain(|it| !tenants.contains(it));
    })
}

/// Deactivates those of `tenants` that the job has borrowed, unless other programs have written to them since their
/// activation. A caller that has the record of the job's own writes open passes it as `own`.
pub(super) async fn deactivate_borrowed_unless_written(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
    own: Option<&OwnWritesFile>,
) -> Result<()> {
    let mut due = borrowed_tenants_to_deactivate(folder, name)?;
    due.retain(|tenant, _| tenants.contains(tenant));
    if due.is_empty() {
        return Ok(());
    }
    let names = Vec::from_iter(due.keys().cloned());
    let mut unused = fetch_tenants_with_status(client, name, &names, TenantStatus::Hot).await?;
    due.retain(|tenant, _| unused.contains(tenant));
    let in_use = Box::pin(tenants_written_by_others(folder, client, name, &due, own)).await?;
    unused.retain(|it| !in_use.contains(it));
    change_status_skipping_deleted_tenants(
        client,
        name,
        unused,
        TenantStatus::Hot,
        TenantStatus::Cold,
    )
    .await?;
    update_borrowed_tenants_record(folder, name, |entry| {
        entry.active.retain(|it, _| !names.contains(it));
        entry.in_use.extend(in_use);
    })
}

/// Returns those of the active `tenants` that other programs have written to since the job activated them.
async fn tenants_written_by_others(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &BTreeMap<String, Option<i64>>,
    own: Option<&OwnWritesFile>,
) -> Result<Vec<String>> {
    let activation = |tenant: &str| {
        let time = (*tenants.get(tenant)?)?;
        Some(Activation { time, count: None })
    };
    let mut names = Vec::from_iter(tenants.keys().cloned());

    let state = folder.cached_state()?;
    let target = (0..)
        .zip(state.spec.identity.targets())
        .find(|(_, target)| *target == name.as_str());
    let job_writes = match target {
        Some((member, _)) => IS_LEFT_TO_APPLICATIONS.of_member(member).of(&state)? != Some(true),
        None => false,
    };
    if !job_writes {
        return Ok(
            tenants_written_since_activation(client, name, &names, &activation)
                .await
                .tenants,
        );
    }

    let mut opened = None;
    if own.is_none() && OwnWritesFile::exists(folder, name)? {
        // The file of the job's own writes may be long, so it is read only if anybody has written.
        names = tenants_written_since_activation(client, name, &names, &activation)
            .await
            .tenants;
        opened = (!names.is_empty())
            .then(|| OwnWritesFile::open(folder, name))
            .transpose()?;
    }
    // Without that file, any write may be the job's own, so no tenant counts as used by others.
    let Some(own) = own.or(opened.as_ref()) else {
        return Ok(Vec::new());
    };

    let watched = names.iter().filter_map(|tenant| {
        Some(TenantWriteCheck {
            tenant: Tenant::named(tenant),
            since: activation(tenant)?.time,
            count: None,
        })
    });
    let watched = Vec::from_iter(watched);
    Ok(own.tenants_written_by_others(client, name, &watched).await)
}
