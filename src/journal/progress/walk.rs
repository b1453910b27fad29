//! The progress of a stage that goes through a range of keys in order: where it continues, and when a step is due.

use std::collections::BTreeMap;
use std::time::Instant;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{FLUSH_EVERY, STEPS_PER_DOUBLING, StageProgress};
use crate::error::Result;
use crate::job::Bounds;
use crate::model::{Key, Tenant};

/// The least work between two recorded steps of a stage, counted in objects. That is about the size of the first page
/// of a read.
const STEP_WORK: u64 = 100;
/// The work, counted in objects, that each tenant adds towards the next recorded step besides its own objects. Eight
/// tenants, which is one window, are enough for a step.
const TENANT_WORK: u64 = STEP_WORK / 8;

/// Tracks a stage that goes through one range of keys in order: which keys are left, and when a step is to be recorded.
pub(crate) struct KeyWalk {
    progress: StageProgress,
    /// The keys of the range that no recorded step covers yet; `None` if the range is finished.
    rest: Option<Bounds>,
    is_resumed: bool,
    tenant: Option<Tenant>,
    work: u64,
    /// The amount of work that was done when the last step was recorded, and the time of that step.
    recorded: (u64, Instant),
}

impl StageProgress {
    /// Returns a walk for each of these ranges that continues where earlier attempts have stopped. `add` gets the index
    /// of the range and the findings of each earlier step. A step counts only if no gap lies between it and the start
    /// of its range.
    pub fn resume_range_walks<T: DeserializeOwned>(
        &self,
        ranges: &[Bounds],
        mut add: impl FnMut(usize, T),
    ) -> Result<Vec<KeyWalk>> {
        let mut walks = Vec::from_iter(ranges.iter().map(|it| KeyWalk::new(self, it.clone())));
        self.for_each_valid_step(|keys, found| {
            if let Some(at) = walks
                .iter_mut()
                .position(|it| it.try_skip_leading_range(&keys))
            {
                walks[at].is_resumed = true;
                add(at, found);
            }
        })?;
        Ok(walks)
    }

    /// Returns one walk through all keys that continues where earlier attempts have stopped, like
    /// [`StageProgress::resume_range_walks`]. `add` gets the findings of each earlier step.
    pub fn resume_key_walk<T: DeserializeOwned>(&self, mut add: impl FnMut(T)) -> Result<KeyWalk> {
        let walks = self.resume_range_walks(&[Bounds::ALL_KEYS], |_, found| add(found))?;
        let fresh = || KeyWalk::new(self, Bounds::ALL_KEYS);
        Ok(walks.into_iter().next().unwrap_or_else(fresh))
    }

    /// Like [`StageProgress::resume_range_walks`], for a stage that goes through one tenant after another in any order.
    /// Returns the walks of the tenants that earlier attempts have begun.
    pub fn resume_tenant_walks<T: DeserializeOwned>(
        &self,
        mut add: impl FnMut(T),
    ) -> Result<BTreeMap<Tenant, KeyWalk>> {
        let mut walks = BTreeMap::new();
        self.for_each_valid_step(|keys, found| {
            if let Bounds::Keys {
                until: Some(last), ..
            } = &keys
            {
                let walk = walks.entry(last.tenant.clone());
                let walk = walk.or_insert_with(|| self.new_tenant_walk(&last.tenant));
                if walk.try_skip_leading_range(&keys) {
                    walk.is_resumed = true;
                    add(found);
                }
            }
        })?;
        Ok(walks)
    }

    /// Returns a walk from the start of a tenant, which [`StageProgress::resume_tenant_walks`] can continue.
    pub fn new_tenant_walk(&self, tenant: &Tenant) -> KeyWalk {
        let until = Some(Key::last_in(tenant));
        KeyWalk::new(self, Bounds::Keys { after: None, until })
    }
}

impl KeyWalk {
    fn new(progress: &StageProgress, range: Bounds) -> Self {
        KeyWalk {
            progress: progress.clone(),
            rest: Some(range),
            is_resumed: false,
            tenant: None,
            work: 0,
            recorded: (0, Instant::now()),
        }
    }

    /// Returns the keys that the stage has still to go through; `None` if the range is finished.
    pub fn remaining_keys(&self) -> Option<&Bounds> {
        self.rest.as_ref()
    }

    /// Returns the last key that the walk has finished; `None` at the start of all keys, and if the range is finished.
    pub fn cursor(&self) -> Option<&Key> {
        match &self.rest {
            Some(Bounds::Keys { after, .. }) => after.as_ref(),
            _ => None,
        }
    }

    /// True if keys of this tenant may be left.
    pub fn has_keys_left_in(&self, tenant: &Tenant) -> bool {
        self.remaining_keys()
            .is_some_and(|it| it.has_keys_left_in_tenant(tenant))
    }

    /// True if an earlier attempt has done a part of the range.
    pub fn is_resumed(&self) -> bool {
        self.is_resumed
    }

    /// True if the walk records its steps for later attempts. Otherwise it starts again in each attempt, so its steps
    /// need no findings.
    pub fn is_recorded(&self) -> bool {
        self.progress.is_recorded()
    }

    /// Removes the range `keys` from the start of the walk's remaining keys. Returns false, and changes nothing, if the
    /// remaining keys do not start with that range.
    fn try_skip_leading_range(&mut self, keys: &Bounds) -> bool {
        let (
            Some(Bounds::Keys { after, until }),
            Bounds::Keys {
                after: from,
                until: to,
            },
        ) = (&mut self.rest, keys)
        else {
            return false;
        };
        let is_inside = |key: &Key| until.as_ref().is_none_or(|until| key < until);
        if after != from || until != to && !to.as_ref().is_some_and(is_inside) {
            return false;
        }
        if until == to {
            self.rest = None;
        } else {
            after.clone_from(to);
        }
        true
    }

    /// Counts the work on one object, and on its tenant if that is new, towards the next step.
    pub fn count_key_as_work(&mut self, key: &Key) {
        self.work += 1;
        if self.tenant.as_ref() != Some(&key.tenant) {
            self.tenant = Some(key.tenant.clone());
            self.work += TENANT_WORK;
        }
    }

    /// Counts a request that has returned no object as enough work for a step.
    pub fn count_empty_page_as_work(&mut self) {
        self.work += STEP_WORK;
    }

    /// True if enough was done since the last step to record another one.
    pub fn is_step_due(&self) -> bool {
        let (work, time) = self.recorded;
        self.is_recorded()
            && (self.work - work >= STEP_WORK.max(work / STEPS_PER_DOUBLING)
                || time.elapsed() >= FLUSH_EVERY)
    }

    /// Records a step: all keys up to `last` are done, or the whole range for `None`. `found` is what the stage has
    /// found since the previous step. `last` must lie within the range.
    pub fn record_keys_done_through(
        &mut self,
        last: Option<&Key>,
        found: &impl Serialize,
    ) -> Result<()> {
        let Some(mut keys) = self.rest.clone() else {
            return Ok(());
        };
        if let (Bounds::Keys { until, .. }, Some(last)) = (&mut keys, last) {
            *until = Some(last.clone());
        }
        self.recorded = (self.work, Instant::now());
        if self.try_skip_leading_range(&keys) {
            self.progress.record_step(&keys, found)?;
        }
        Ok(())
    }
}
