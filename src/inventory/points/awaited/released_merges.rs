//! Reads which tenants the restores of release 0.1.4 have left in other archives.
//!
//! That release restored one archive of each collection, printed merges for the other tenants, and recorded those in the
//! request of its job. The names here are the ones that it wrote.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::AwaitedTenants;
use crate::catalog::TenantHash;
use crate::inventory::points::record::TenantSources;
use crate::inventory::stock::DestinationContents;
use crate::job::Verdict;
use crate::journal::{State, StateDir};
use crate::model::matches_glob;
use crate::recorded::{JobSettings, past};

#[derive(Deserialize)]
struct RecordedRequest {
    work: RecordedWork,
}

#[derive(Deserialize)]
struct RecordedWork {
    restore: Vec<RecordedRestore>,
}

#[derive(Deserialize)]
struct RecordedRestore {
    archive: PathBuf,
    #[serde(default)]
    tenant_merges: Vec<RecordedMerge>,
}

#[derive(Deserialize)]
struct RecordedMerge {
    /// The path of the older archive that holds the tenants, by the name of its collection.
    archives: BTreeMap<String, PathBuf>,
    tenants: Vec<String>,
}

/// Returns the tenants that restores of release 0.1.4 have left missing, printing a merge command for them instead, and
/// that no later job has restored. A job that cannot be read is ignored.
pub(super) fn legacy_awaited_tenants(
    stock: &DestinationContents,
    jobs: &StateDir,
) -> Vec<AwaitedTenants> {
    let restores = past::restores_and_repairs_without_difference(jobs);
    let place_of = |path: &Path| {
        let mut archives = stock.holdings.archives.iter();
        archives.position(|it| it.could_be_opened() && path.ends_with(&it.entry.file))
    };

    let mut found = Vec::new();
    for (nth, job) in restores.iter().enumerate() {
        let identity = &job.spec.identity;
        let later = restores[nth + 1..]
            .iter()
            .filter(|it| it.address == job.address);
        let names = identity.collections.iter().zip(identity.targets());
        for (restore, (collection, target)) in
            read_recorded_restores(jobs, job).into_iter().zip(names)
        {
            for mut merge in restore.tenant_merges {
                let Some(path) = merge.archives.get(collection) else {
                    continue;
                };
                let Some(holder) = place_of(path) else {
                    continue;
                };

                for later in later.clone() {
                    let is_restored = predicate_for_restored_tenants(jobs, later, target, path);
                    merge.tenants.retain(|it| !is_restored(it));
                }
                let tenants =
                    BTreeSet::from_iter(merge.tenants.iter().map(|it| TenantHash::from_name(it)));
                let has_left_out = |at: &usize| {
                    let left_out = stock.holdings.archives[*at].tenants.left_out.as_ref();
                    left_out.is_some_and(|it| it.is_superset(&tenants))
                };

                if !stock.holdings.archives[holder].is_accepted {
                    found.push(AwaitedTenants {
                        place: place_of(&restore.archive)
                            .filter(has_left_out)
                            .unwrap_or(holder),
                        address: job.address.clone().unwrap_or_default(),
                        tenants,
                    });
                }
            }
        }
    }
    found
}

/// The restores in the recorded request of `job`, if it has ended as incomplete. Other jobs cannot have printed merges.
fn read_recorded_restores(jobs: &StateDir, job: &State) -> Vec<RecordedRestore> {
    if job.exit_code != Some(Verdict::Incomplete.exit_code()) {
        return Vec::new();
    }
    let bytes = jobs.read_about(&job.job, "request.json").ok().flatten();
    let request = bytes.and_then(|it| serde_json::from_slice::<RecordedRequest>(&it).ok());
    request.map(|it| it.work.restore).unwrap_or_default()
}

/// A predicate that is true for the tenants of `holder` that this job has restored into `target`.
fn predicate_for_restored_tenants<'a>(
    jobs: &StateDir,
    job: &'a State,
    target: &str,
    holder: &Path,
) -> impl Fn(&str) -> bool + use<'a> {
    let identity = &job.spec.identity;
    let is_about_target = identity.targets().any(|it| it == target);
    let file = holder.file_name().unwrap_or_default();
    let reads_holder = JobSettings::of(identity)
        .sources()
        .any(|it| Path::new(it).ends_with(file));
    let sources = TenantSources::read(jobs, &job.job, target).ok().flatten();
    let has_gaps = sources.as_ref().is_some_and(|it| !it.gaps.is_empty());
    let supplied = sources.iter().flat_map(TenantSources::tenants_from_holders);
    let supplied = BTreeSet::from_iter(supplied.map(str::to_owned));
    move |tenant| {
        let is_selected = identity.tenants.iter().any(|it| matches_glob(it, tenant));
        let is_from_own_archive = if reads_holder {
            is_selected || identity.tenants.is_empty()
        } else {
            is_selected && !has_gaps && job.exit_code == Some(0)
        };
        is_about_target && (supplied.contains(tenant) || is_from_own_archive)
    }
}
