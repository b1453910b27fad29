//! Finds out whether applications have written to a tenant since a job has activated it. Such a tenant stays active.

use std::path::PathBuf;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::commands::listing::versions::{Version, Versions};
use crate::error::Result;
use crate::journal::JobFolder;
use crate::model::{CollectionName, Key, Tenant};
use crate::weaviate::{Client, Collection};

/// The clocks of the nodes may differ by this many milliseconds. The difference from our own clock is measured.
const MARGIN: i64 = 100;

/// What shows whether others have written to a tenant since the job has activated it.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Activation {
    /// Before the tenant was seen inactive, in Unix milliseconds.
    pub time: i64,
    /// Its objects right after the activation. A deletion leaves no time, and a slow batch an early one.
    pub count: Option<u64>,
}

/// Those of these active tenants that were written to since their activation. A request that fails shows none: the job
/// may be ending because objects cannot be read, and that must not leave its tenants active.
pub(super) async fn written_to(
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
    activation: &(dyn Fn(&str) -> Option<Activation> + Sync),
) -> Vec<String> {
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
                    .is_written_since(name, &Tenant::named(tenant), time, &|_, _| Ok(()))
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
pub(super) async fn counts(client: &Client, name: &CollectionName, tenants: &[String]) -> Vec<u64> {
    let tenants = Vec::from_iter(tenants.iter().map(|it| Tenant::named(it)));
    client.counts_of(name, &tenants).await.unwrap_or_default()
}

/// False if the server itself may delete objects, at the end of their time to live.
async fn keeps_objects(client: &Client, name: &CollectionName) -> bool {
    let found = client.collection(name).await;
    matches!(found, Ok(Collection::Found(it)) if matches!(it.has_ttl(), Ok(false)))
}

/// The objects that a merge may have written, each with the time of its last write once that has ended. The file stays on
/// this machine.
pub(crate) struct OwnWrites(Versions);

impl OwnWrites {
    fn path(folder: &JobFolder, name: &CollectionName) -> Result<PathBuf> {
        let file = JobFolder::file_about("sent", name.as_str());
        Ok(folder.versions_path(0)?.with_file_name(file))
    }

    pub fn exists(folder: &JobFolder, name: &CollectionName) -> Result<bool> {
        Ok(Self::path(folder, name)?.exists())
    }

    /// Opens or creates the file. Only one value may write to it.
    pub fn open(folder: &JobFolder, name: &CollectionName) -> Result<Self> {
        let path = Self::path(folder, name)?;
        let file = Versions::open(&path)?;
        JobFolder::sync_names(&path).map(|()| OwnWrites(file))
    }

    /// Records objects before they are written. The record is durable on return.
    pub fn intend(&self, keys: &[Key]) -> Result<()> {
        if keys.is_empty() {
            return Ok(());
        }
        self.0.set(keys, Version::Uncertain)?;
        self.0.make_durable()
    }

    /// Records that later updates of these objects come from others.
    pub fn finish(&self, keys: &[Key]) -> Result<()> {
        self.0.set(
            keys,
            Version::Updated(Timestamp::now().as_millisecond() + MARGIN),
        )
    }

    /// Those of these objects that are recorded.
    pub fn among<'k>(&self, keys: impl Iterator<Item = &'k Key>) -> Result<Vec<Key>> {
        self.0.among(keys).map(Vec::from_iter)
    }

    /// True if others have written to an active tenant since this time. A request that fails shows no write.
    pub(super) async fn has_others(
        &self,
        client: &Client,
        name: &CollectionName,
        tenant: &str,
        since: i64,
    ) -> bool {
        let excuse = |keys: &[Key], times: &mut [i64]| {
            let mut recorded = self.0.around(keys);
            for (key, time) in keys.iter().zip(times) {
                match recorded.of(key)? {
                    Some(Version::Updated(until)) => *time -= (until - since).max(0),
                    Some(_) => *time = 0,
                    None => {}
                }
            }
            Ok(())
        };
        let tenant = Tenant::named(tenant);
        matches!(
            client.is_written_since(name, &tenant, since, &excuse).await,
            Ok(true)
        )
    }
}
