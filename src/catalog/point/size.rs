//! How large a restore point is, and whether a later one has lost half of it.
//!
//! Encrypted archives hide the number of objects in each tenant, so the size of their restore points is often known
//! only within bounds. If the bounds neither prove nor rule out a loss, the numbers of tenants are compared, and then
//! the totals of two archives that have read the same tenants.

use std::fmt;

use super::summary::PointSummary;
use crate::catalog::entry::Entry;
use crate::catalog::tenant_hash::TenantHash;
use crate::count::counted;

/// True if a drop from `before` objects to `after` objects is a loss: half of the objects are gone, or more.
pub(crate) fn is_half_or_more_lost(before: u64, after: u64) -> bool {
    before > 0 && after <= before / 2
}

/// What is known about the size of a restore point, or of a collection on a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PointSize {
    /// The lower bound of the number of objects.
    pub at_least: u64,
    /// The upper bound of the number of objects.
    pub at_most: u64,
    /// The number of objects if all tenants of a holder had the same size. It weighs collections against each other,
    /// and makes retention keep archives, but raises no alarm.
    pub estimate: u64,
    /// The number of tenants, if it is known.
    pub tenants: Option<u64>,
    /// The checksum of the set of tenants that were counted together, and the number of their objects.
    pub counted: Option<(TenantHash, u64)>,
}

/// A drop to half or less, with the two numbers that show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Halving {
    /// What the numbers count: `object` or `tenant`.
    pub noun: &'static str,
    pub before: u64,
    pub after: u64,
}

impl Halving {
    /// The drop from `before` to `after`, if half or more is gone.
    fn of(noun: &'static str, before: u64, after: u64) -> Option<Self> {
        is_half_or_more_lost(before, after).then_some(Halving {
            noun,
            before,
            after,
        })
    }
}

impl PointSize {
    /// The size of something whose number of objects is known.
    pub fn exactly(objects: u64) -> Self {
        PointSize {
            at_least: objects,
            at_most: objects,
            estimate: objects,
            tenants: None,
            counted: None,
        }
    }

    /// The size of the restore point of the archive `entry`, which has this `summary`.
    pub fn of_summary(entry: &Entry, summary: &PointSummary) -> Self {
        let mut size = PointSize {
            tenants: Some(summary.tenants),
            counted: Some((summary.read_checksum, entry.object_count)),
            ..PointSize::exactly(entry.object_count)
        };
        for share in &summary.holders {
            let all = share.archive.objects;
            let read = share.archive.tenants.unwrap_or(share.tenants).max(1);
            let by_average = all.saturating_mul(share.tenants).div_ceil(read);
            match share.objects {
                Some(objects) => size.add(objects, objects, objects),
                None => size.add(0, by_average, all),
            }
        }
        for candidate in &summary.candidates {
            size.add(0, candidate.objects, candidate.objects);
        }
        size
    }

    fn add(&mut self, at_least: u64, estimate: u64, at_most: u64) {
        self.at_least = self.at_least.saturating_add(at_least);
        self.estimate = self.estimate.saturating_add(estimate);
        self.at_most = self.at_most.saturating_add(at_most);
    }

    /// The number of objects, if the bounds agree on it.
    pub fn exact(&self) -> Option<u64> {
        (self.at_least == self.at_most).then_some(self.at_least)
    }

    /// The numbers which show that half of this size or more is gone in `later`, or `None` if there is no such loss.
    pub fn halving(&self, later: &PointSize) -> Option<Halving> {
        if !is_half_or_more_lost(self.at_most, later.at_least) {
            return None;
        }
        let of_tenants = || Halving::of("tenant", self.tenants?, later.tenants?);
        let of_same_tenants = || {
            let (checksum, before) = self.counted?;
            let (later_checksum, after) = later.counted?;
            if checksum != later_checksum {
                return None;
            }
            Halving::of("object", before, after)
        };
        Halving::of("object", self.at_least, later.at_most)
            .or_else(of_tenants)
            .or_else(of_same_tenants)
    }
}

/// Such as "20 objects", or "4 tenants" if the number of objects is not known.
impl fmt::Display for PointSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&match (self.exact(), self.tenants) {
            (None, Some(tenants)) => counted(tenants, "tenant"),
            _ => counted(self.at_least, "object"),
        })
    }
}
