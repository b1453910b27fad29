//! Decides how a list with a missing target is written to a collection that indexes null states or times.
//!
//! An append would outdate these indexes, so it is the last resort. A tenant drops the references to missing objects in
//! any case, so it gets the others by a replacement. A job that follows its source waits for a target that it has yet to
//! copy. Any other list is appended, and its object is recorded.

use std::sync::Arc;

use futures_util::future::BoxFuture;

use crate::error::{Kind, Result};
use crate::journal::JobFolder;
use crate::model::{Beacon, CollectionName, Key, Renames, Tenant};
use crate::receiver::writing::dangling_references::DanglingReferenceFinder;
use crate::receiver::writing::outdated_objects::record_outdated_objects;
use crate::retry::Policy;
use crate::weaviate::{Client, DeadListJudge, DeadListWay};

/// Decides about the lists with a missing target in one collection of a job.
pub(in crate::receiver) struct MissingTargetJudge {
    /// The client of the target's server.
    pub client: Arc<Client>,
    pub policy: Policy,
    pub folder: Arc<JobFolder>,
    pub name: CollectionName,
    /// Set if the job later copies what its source has gained, and writes its rejected objects again. It holds the
    /// client of the source, and the names that the job's collections have there.
    pub followed_source: Option<(Arc<Client>, Renames)>,
}

impl MissingTargetJudge {
    /// Says for each of the `beacons` whether the server of `client` certainly lacks its object.
    async fn find_missing(
        &self,
        client: &Client,
        renames: Renames,
        tenant: &Tenant,
        beacons: &[String],
    ) -> Result<Vec<bool>> {
        let mut finder = DanglingReferenceFinder::new(client, &self.policy, renames, &|_, _| true);
        let mut missing = Vec::new();
        for beacon in beacons {
            match finder.is_referenced_object_missing(tenant, beacon).await {
                Err(error) if error.kind() == Kind::Unauthorised => missing.push(false),
                is_missing => missing.push(is_missing?),
            }
        }
        Ok(missing)
    }

    /// True if the job is going to copy every object of these `beacons` that the target's server lacks.
    async fn will_copy_missing_targets(&self, beacons: &[String]) -> Result<bool> {
        let Some((source, renames)) = &self.followed_source else {
            return Ok(false);
        };
        let tenant = Tenant::NONE;
        let missing = self
            .find_missing(&self.client, Renames::default(), &tenant, beacons)
            .await?;
        let mut awaited = Vec::new();
        for (beacon, is_missing) in beacons.iter().zip(missing) {
            awaited.extend(is_missing.then(|| beacon.clone()));
        }

        let state = self.folder.cached_state()?;
        let is_in_job = |beacon: &String| {
            let name = Beacon::parse(beacon).and_then(|it| it.collection);
            name.is_some_and(|name| state.spec.identity.targets().any(|it| it == name))
        };
        if awaited.is_empty() || !awaited.iter().all(is_in_job) {
            return Ok(false);
        }
        let dead = self
            .find_missing(source, renames.clone(), &tenant, &awaited)
            .await?;
        Ok(!dead.contains(&true))
    }
}

impl DeadListJudge for MissingTargetJudge {
    fn choose_way<'a>(
        &'a self,
        tenant: &'a Tenant,
        beacons: &'a [String],
    ) -> BoxFuture<'a, Result<DeadListWay>> {
        Box::pin(async move {
            if *tenant != Tenant::NONE {
                let missing = self.find_missing(&self.client, Renames::default(), tenant, beacons);
                Ok(DeadListWay::LeaveOut(missing.await?))
            } else if self.will_copy_missing_targets(beacons).await? {
                Ok(DeadListWay::Postpone)
            } else {
                Ok(DeadListWay::Append)
            }
        })
    }

    fn record_outdated(&self, keys: &[Key]) -> Result<()> {
        record_outdated_objects(&self.folder, &self.name, keys)
    }
}
