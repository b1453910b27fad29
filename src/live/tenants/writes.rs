//! Finds out whether applications have written to a tenant since a job has activated it. Such a tenant stays active.
//!
//! Update times and object counts show the writes. A merge writes to the tenant itself, so it records its own writes in
//! [`OwnWritesFile`] to tell them apart. A request that fails counts as no write.

use std::path::PathBuf;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::journal::JobFolder;
use crate::listing::versions::{Version, Versions};
use crate::model::{CollectionName, Key, Tenant};
use crate::weaviate::{Client, Collection, TenantWriteCheck};

/// The number of milliseconds by which the clocks of the server's nodes may differ from each other. The difference
/// between the server's clock and ours is measured instead.
const CLOCK_MARGIN_MILLIS: i64 = 100;

/// The time at which the job activated a tenant, and its object count then. They show later whether other programs have
/// written to the tenant.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Activation {
    /// A time just before the job saw the tenant inactive and activated it, in Unix milliseconds.
    pub time: i64,
    /// The number of objects in the tenant right after its activation, if known. It shows writes that update times
    /// miss: a deletion leaves no time, and a slow batch leaves an early one.
    pub count: Option<u64>,
}

/// What a check has found out about the writes to some active tenants.
pub(super) struct DetectedWrites {
    /// The tenants that were written to.
    pub tenants: Vec<String>,
    /// False if a request has failed, so that the other tenants may have been written to as well.
    pub is_complete: bool,
}

/// Finds those of the active `tenants` that anybody has written to since their activation. A request that fails
/// counts as no write: the job may be ending because objects cannot be read, and that must not leave its tenants
/// active.
pub(super) async fn tenants_written_since_activation(
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
    activation: &(dyn Fn(&str) -> Option<Activation> + Sync),
) -> DetectedWrites {
    let first: Option<Vec<u64>> = tenants.iter().map(|it| activation(it)?.count).collect();
    let (is_exact, before) = match first {
        Some(first) => (true, first),
        None => (false, object_counts_or_empty(client, name, tenants).await),
    };
    let watched = tenants.iter().enumerate().filter_map(|(at, tenant)| {
        Some(TenantWriteCheck {
            tenant: Tenant::named(tenant),
            since: activation(tenant)?.time,
            count: before.get(at).copied(),
        })
    });
    let watched = Vec::from_iter(watched);
    let answers = client
        .are_written_since(name, &watched, &|_, _, _| Ok(()))
        .await;
    let are_listed = answers.iter().all(Result::is_ok);
    let mut written = tenants_with_detected_writes(&watched, answers);
    // The listings take a while, so the single request that counts all tenants comes last.
    let after = object_counts_or_empty(client, name, tenants).await;
    let is_complete = are_listed && before.len().min(after.len()) == tenants.len();
    for (tenant, (before, after)) in tenants.iter().zip(before.into_iter().zip(after)) {
        if after > before || after < before && is_exact && has_no_time_to_live(client, name).await {
            written.push(tenant.clone());
        }
    }
    DetectedWrites {
        tenants: written,
        is_complete,
    }
}

/// The names of the `watched` tenants that were written to. `answers` has one result for each tenant, and an error
/// counts as no write.
fn tenants_with_detected_writes(
    watched: &[TenantWriteCheck],
    answers: Vec<Result<bool>>,
) -> Vec<String> {
    let written = watched
        .iter()
        .zip(answers)
        .filter(|(_, answer)| matches!(answer, Ok(true)));
    written.map(|(watch, _)| watch.tenant.to_string()).collect()
}

/// The number of objects in each of `tenants`, in their order. The list is empty if the request fails.
pub(super) async fn object_counts_or_empty(
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Vec<u64> {
    let tenants = Vec::from_iter(tenants.iter().map(|it| Tenant::named(it)));
    client
        .counts()
        .of_tenants(name, &tenants)
        .await
        .unwrap_or_default()
}

/// True if the collection is known to have no time to live, so that the server never deletes objects by itself.
async fn has_no_time_to_live(client: &Client, name: &CollectionName) -> bool {
    let found = client.collection(name).await;
    matches!(found, Ok(Collection::Found(it)) if matches!(it.has_ttl(), Ok(false)))
}

/// A file of the objects that a merge may have written, which tells its writes apart from those of applications. It has
/// the time of each object's last write, once that write has ended. The file is local and is not copied to a
/// checkpoint.
pub(crate) struct OwnWritesFile(Versions);

impl OwnWritesFile {
    fn path(folder: &JobFolder, name: &CollectionName) -> Result<PathBuf> {
        let file = JobFolder::file_name_for_collection("sent", name.as_str());
        Ok(folder.prepare_versions_file_path(0)?.with_file_name(file))
    }

    /// True if the job has a file of its own writes to this collection.
    pub fn exists(folder: &JobFolder, name: &CollectionName) -> Result<bool> {
        Ok(Self::path(folder, name)?.exists())
    }

    /// Opens or creates the file of the job's own writes to a collection. Only one `OwnWritesFile` at a time may write
    /// to that file.
    pub fn open(folder: &JobFolder, name: &CollectionName) -> Result<Self> {
        let path = Self::path(folder, name)?;
        let file = Versions::open(&path)?;
        JobFolder::sync_parent_folder(&path).map(|()| OwnWritesFile(file))
    }

    /// Records that the job is about to write these objects. The record is durable on return.
    pub fn record_write_start(&self, keys: &[Key]) -> Result<()> {
        if keys.is_empty() {
            return Ok(());
        }
        self.0.set_version_of_keys(keys, Version::Uncertain)?;
        self.0.make_durable()
    }

    /// Records that the job has finished writing these objects, so that later updates count as those of other programs.
    pub fn record_write_end(&self, keys: &[Key]) -> Result<()> {
        self.0.set_version_of_keys(
            keys,
            Version::Updated(Timestamp::now().as_millisecond() + CLOCK_MARGIN_MILLIS),
        )
    }

    /// Returns those of `keys` that the job has recorded as its own writes.
    pub fn keys_written_by_job<'k>(&self, keys: impl Iterator<Item = &'k Key>) -> Result<Vec<Key>> {
        self.0.keys_with_version(keys).map(Vec::from_iter)
    }

    /// The names of those active tenants that another program has written to. The job's recorded writes do not count,
    /// and a request that fails counts as no write.
    pub(super) async fn tenants_written_by_others(
        &self,
        client: &Client,
        name: &CollectionName,
        watched: &[TenantWriteCheck],
    ) -> Vec<String> {
        let excuse = |keys: &[Key], times: &mut [i64], since: i64| {
            let mut recorded = self.0.reader_for_keys(keys);
            for (key, time) in keys.iter().zip(times) {
                match recorded.version_of_key(key)? {
                    Some(Version::Updated(until)) => *time -= (until - since).max(0),
                    Some(_) => *time = 0,
                    None => {}
                }
            }
            Ok(())
        };
        tenants_with_detected_writes(
            watched,
            client.are_written_since(name, watched, &excuse).await,
        )
    }
}
