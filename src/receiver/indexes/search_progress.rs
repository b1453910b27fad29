//! Records how far a job has come with searching for its written objects and with counting its inactive tenants, so
//! that a resumed job continues there.
//!
//! Only objects that searches have found count, and only while nothing can have changed that: a later write of the job
//! to their tenant and any restart of the server void the record. `receiver::progress` stores the steps.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::job::Bounds;
use crate::journal::StageProgress;
use crate::live::indexes::CheckGaps;
use crate::model::{Key, ObjectId, Tenant};
use crate::receiver::Target;

/// One recorded step of the search check: a group of found objects, or a window whose checks have all passed.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct SearchStep {
    /// For each tenant, the key up to which searches have found all written objects.
    found: Vec<Key>,
    /// The tenants of a window whose checks have all passed. Empty if the step only records found objects.
    finished: Vec<Tenant>,
    /// The number of objects that the job has written to the `finished` tenants.
    objects: u64,
    gaps: CheckGaps,
}

/// How far the search for the written objects has come in one target.
pub(super) struct SearchProgress<'a> {
    target: &'a Target<'a>,
    /// The journal's record of the search steps; `None` if the progress is not recorded.
    record: Option<StageProgress>,
    /// For each tenant that is not finished, the key up to which searches have found all written objects.
    found: BTreeMap<Tenant, Key>,
    /// The tenants that earlier attempts have finished, and the number of their written objects.
    finished: (BTreeSet<Tenant>, u64),
    /// What the searches of earlier attempts could not check for the objects that they have found.
    pub gaps: CheckGaps,
}

impl<'a> SearchProgress<'a> {
    /// Creates an empty search progress, which is not recorded until it is opened.
    pub fn new(target: &'a Target<'a>) -> Self {
        SearchProgress {
            record: None,
            found: BTreeMap::new(),
            finished: Default::default(),
            gaps: CheckGaps::default(),
            target,
        }
    }

    /// Loads the search progress that earlier attempts have recorded, and starts to record new progress. The numbers of
    /// `objects` and `tenants` to check decide whether the check is long enough to be recorded.
    pub async fn load_and_start_recording(&mut self, objects: u64, tenants: usize) -> Result<()> {
        let record = self
            .target
            .open_stage_progress("search", objects, tenants)
            .await?;
        record.for_each_valid_step(|_, step: SearchStep| {
            self.set_last_found_keys(step.found);
            for tenant in step.finished {
                self.found.remove(&tenant);
                self.finished.0.insert(tenant);
            }
            self.finished.1 += step.objects;
            self.gaps.merge(step.gaps);
        })?;
        // The repair of an interrupted write changes the index.
        for key in self.target.indexing.reindexer.keys_needing_repair() {
            self.finished.0.remove(&key.tenant);
        }
        self.record = Some(record).filter(StageProgress::is_recorded);
        Ok(())
    }

    pub fn is_recording_enabled(&self) -> bool {
        self.record.is_some()
    }

    /// True if an earlier attempt has done all checks of this tenant, without a finding.
    pub fn was_tenant_finished_earlier(&self, tenant: &Tenant) -> bool {
        self.finished.0.contains(tenant)
    }

    /// The number of written objects in the tenants that earlier attempts have finished.
    pub fn objects_in_finished_tenants(&self) -> u64 {
        self.finished.1
    }

    /// For each of these tenants, the key up to which searches have found all written objects. A tenant without
    /// progress has no entry.
    pub fn last_found_keys(&self, tenants: &BTreeSet<Tenant>) -> BTreeMap<Tenant, Key> {
        let last = |it: &Tenant| Some((it.clone(), self.found.get(it)?.clone()));
        tenants.iter().filter_map(last).collect()
    }

    /// Advances the progress over objects that searches have found. The keys must be sorted, and follow the earlier
    /// ones without a gap.
    pub fn record_found_keys(&mut self, keys: &[Key], gaps: CheckGaps) -> Result<()> {
        let (Some(record), Some(first)) = (&self.record, keys.first()) else {
            return Ok(());
        };
        let runs = keys.chunk_by(|one, two| one.tenant == two.tenant);
        let step = SearchStep {
            found: runs.filter_map(<[Key]>::last).cloned().collect(),
            gaps,
            ..SearchStep::default()
        };
        let range = Bounds::Keys {
            after: Some(Key::of(ObjectId::NIL).in_tenant(&first.tenant)),
            until: keys.last().cloned(),
        };
        record.record_step(&range, &step)?;
        self.set_last_found_keys(step.found);
        Ok(())
    }

    /// Records that all checks of these sorted tenants, which have this many written `objects`, have passed.
    pub fn record_finished_window(
        &mut self,
        window: &[Tenant],
        objects: u64,
        gaps: CheckGaps,
    ) -> Result<()> {
        let Some(record) = &self.record else {
            return Ok(());
        };
        for tenant in window {
            self.found.remove(tenant);
        }
        let step = SearchStep {
            finished: window.to_vec(),
            objects,
            gaps,
            ..SearchStep::default()
        };
        record.record_finished_tenants(window, &step)
    }

    /// Forgets the search progress of these tenants, and all other results for them. Call this before objects of the
    /// tenants are indexed again, because that can make other objects unreachable.
    pub fn reset_for_tenants(&mut self, tenants: &BTreeSet<Tenant>) -> Result<()> {
        for tenant in tenants {
            self.found.remove(tenant);
        }
        self.target.forget_tenant_check_results(tenants)
    }

    /// Remembers each key, in memory only, as the one up to which searches have found all objects of its tenant.
    fn set_last_found_keys(&mut self, found: Vec<Key>) {
        self.found
            .extend(found.into_iter().map(|key| (key.tenant.clone(), key)));
    }
}

/// The journal's record of the number of objects in each inactive tenant of a target, so that a resumed job need not
/// count these tenants again.
pub(super) struct CountProgress(StageProgress);

impl CountProgress {
    /// Reads the recorded number of objects of each tenant, for the tenants whose count is still valid.
    pub fn recorded_tenant_counts(&self) -> Result<Vec<(Tenant, u64)>> {
        let mut all = Vec::new();
        self.0
            .for_each_valid_step(|_, counts: Vec<(Tenant, u64)>| all.extend(counts))?;
        Ok(all)
    }

    /// Counts the objects in each of these sorted tenants, which are active now, and records the counts.
    pub async fn count_and_record_objects(
        &self,
        target: &Target<'_>,
        window: &[Tenant],
    ) -> Result<Vec<(Tenant, u64)>> {
        let server = target.session.server_handle(&target.client);
        let counts = server.counts_of(&target.name, window).await?;
        let counts = Vec::from_iter(window.iter().cloned().zip(counts));
        self.0.record_finished_tenants(window, &counts)?;
        target.forget_found_active(window)?;
        Ok(counts)
    }
}

impl Target<'_> {
    /// Opens the record of the object counts of the target's inactive tenants. `tenants` is the number of these
    /// tenants.
    pub(super) async fn open_count_progress(&self, tenants: usize) -> Result<CountProgress> {
        self.open_stage_progress("count", 0, tenants)
            .await
            .map(CountProgress)
    }

    /// Forgets what the checks have found in these tenants, in this attempt and in earlier ones. Call this before
    /// objects are written to them.
    pub(in crate::receiver) fn forget_tenant_check_results(
        &self,
        tenants: &BTreeSet<Tenant>,
    ) -> Result<()> {
        {
            let mut early = self.indexing.early.lock();
            early.comparison = None;
            for tenant in tenants {
                early.counts.remove(tenant);
            }
        }
        self.forget_progress_of_tenants(tenants)
    }
}
