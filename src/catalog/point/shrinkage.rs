//! Keeps the earlier copy of a tenant that has shrunk, for as long as that may be the beginning of a loss.
//!
//! With `--activate-every`, backups read the tenants that one accident has damaged on different days, and a short
//! retention would delete the good copies of the first ones before the loss shows. So each backup names the holders of
//! the tenants that it has found smaller. They stay, and so does the restore point before that backup, which the merge
//! that repairs the loss may take. That ends when all tenants have been read again, or the interval has passed. A loss
//! has shown by then, and keeps the archives of its onset itself.
//!
//! Applications delete objects every day. So the tenants in use, which every backup reads anyway, count only if together
//! they have lost a tenth. The growth of one does not make up for the loss in another.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::record::{PointRecord, ReadTenant};
use crate::catalog::holdings::{Condition, Holdings};
use crate::catalog::tenant_hash::TenantHash;

/// The longest time before a loss in which tenants that have shrunk are reported with it, and keep their earlier copies.
pub(in crate::catalog) const LONGEST_LOSS_ONSET: Duration = Duration::from_hours(30 * 24);

impl PointRecord {
    /// The ids of the holders of the tenants that a backup has `read`, and that may have had more objects before. That
    /// holds for all of them if the new archive `hides_counts`. Call it before [`PointRecord::finish`].
    pub fn holders_of_shrunken_tenants(
        &self,
        read: &BTreeMap<TenantHash, ReadTenant>,
        hides_counts: bool,
    ) -> Vec<String> {
        let known = read.iter();
        let known = known.filter_map(|(tenant, it)| Some((self.tenants.get(tenant)?, it.objects)));
        let mut total = 0_u64;
        let mut lost = 0_u64;
        for (line, now) in known.clone().filter(|(line, _)| !line.is_resting) {
            let before = line.objects.unwrap_or(0);
            total = total.saturating_add(before);
            lost = lost.saturating_add(before.saturating_sub(now));
        }
        let is_tenth_lost = lost >= total.div_ceil(10);
        let holders = known.filter_map(|(line, now)| {
            let has_shrunk = |before: u64| before > now && (line.is_resting || is_tenth_lost);
            let may_have_shrunk = hides_counts || line.objects.is_none_or(has_shrunk);
            if may_have_shrunk { line.holder() } else { None }
        });
        let ids = BTreeSet::from_iter(holders.map(|it| &it.id));
        ids.into_iter().cloned().collect()
    }
}

impl Holdings {
    /// The archives that have a tenant before and after it shrank, and the restore point before, while the newest archive
    /// of their history still takes other tenants from before that time. Only histories whose newest archive is `kept`
    /// count.
    pub fn archives_around_recent_shrinkage(&self, kept: &BTreeSet<usize>) -> BTreeSet<usize> {
        let mut found = BTreeSet::new();
        for newest in self.newest_of_histories() {
            if !kept.contains(&newest) {
                continue;
            }
            let summary = self.archives[newest].summary.as_ref();
            let oldest = summary.and_then(|it| it.named_archives().min());
            let Some(oldest) = oldest else {
                continue;
            };
            let history = self.history_until(newest);
            for (nth, &later) in history.iter().enumerate() {
                let archive = &self.archives[later];
                let Some(backup) = archive.summary.as_ref().map(|it| &it.backup) else {
                    continue;
                };
                let wait = backup
                    .activate_every
                    .unwrap_or(0)
                    .min(LONGEST_LOSS_ONSET.as_secs());
                let age = self.timeline.seconds_between_archive_starts(later, newest);
                let earlier = &history[nth + 1..];
                if age.unsigned_abs() >= wait
                    || oldest.started >= archive.entry.timestamp
                    || self.is_shrinkage_accepted(earlier)
                {
                    continue;
                }
                let is_named = |at: &&usize| backup.shrunk.contains(&self.archives[**at].entry.id);
                let holders = Vec::from_iter(earlier.iter().filter(is_named));
                if !holders.is_empty() {
                    found.insert(later);
                    found.extend(holders);
                    found.extend(self.first_good_restore_point(earlier));
                }
            }
        }
        found
    }

    /// The first good one of these `archives` together with its holders.
    fn first_good_restore_point(&self, archives: &[usize]) -> Vec<usize> {
        let mut archives = archives.iter().copied();
        let good = archives.find(|at| self.archives[*at].condition == Condition::Good);
        let summary = good.and_then(|at| self.archives[at].summary.as_ref());
        let named = summary.into_iter().flat_map(|it| it.named_archives());
        let holders = named.filter_map(|it| self.find_named(it));
        holders.chain(good).collect()
    }
}
