//! Compares the active tenants of a collection with the same tenants in its newest restore point.
//!
//! Inactive tenants cannot be counted, so they would hide that a collection was emptied. But one customer who tidies up
//! is no loss. So halved active tenants are a problem only if the loss is large, or if it has emptied several of them.

use std::collections::{BTreeMap, BTreeSet};

use crate::catalog::{ArchiveRef, Halving, PointRecord, TenantHash, is_half_or_more_lost};
use crate::count::{counted, grouped};

/// A loss is large if it is at least this part of the restore point: a tenth.
const LARGE_LOSS_DIVISOR: u64 = 10;

/// How the active tenants of one collection compare with their last saved states. Tenants that no backup has read, or
/// whose saved count is hidden, are not compared.
#[derive(Default)]
pub(super) struct ActiveTenants {
    /// The number of compared tenants.
    compared: u64,
    /// The number of objects that the compared tenants have in the restore point.
    before: u64,
    /// The number of objects that the compared tenants have on the server.
    after: u64,
    /// The number of compared tenants that had objects, and now have none.
    emptied: u64,
    /// The number of objects in the whole restore point.
    archived: u64,
    /// The number of saved tenants whose counts are hidden, if no saved tenant that is active has an object; otherwise 0.
    empty_with_hidden_count: u64,
    /// All active tenants without objects.
    pub empty: BTreeSet<TenantHash>,
}

impl ActiveTenants {
    /// Compares the `counts` of the active tenants with what is `saved` of them, in a restore point with `archived`
    /// objects.
    pub fn compare(counts: &BTreeMap<TenantHash, u64>, saved: &PointRecord, archived: u64) -> Self {
        let mut active = ActiveTenants {
            archived,
            ..ActiveTenants::default()
        };
        let mut hidden: BTreeMap<&ArchiveRef, Vec<u64>> = BTreeMap::new();
        for (tenant, &now) in counts {
            active.empty.extend((now == 0).then_some(*tenant));
            let Some(line) = saved.tenants.get(tenant) else {
                continue;
            };
            match (line.objects, line.holder()) {
                (Some(before), _) => {
                    active.add(1, before, now);
                    active.emptied += u64::from(before > 0 && now == 0);
                }
                (None, Some(holder)) => hidden.entry(holder).or_default().push(now),
                (None, None) => {}
            }
        }

        let mut uncompared = Vec::new();
        for (holder, counts) in hidden {
            let tenants = counts.len() as u64;
            // Even an encrypted archive shows its total.
            if holder.tenants == Some(tenants) || holder.objects == 0 {
                let now = counts.into_iter().fold(0, u64::saturating_add);
                active.add(tenants, holder.objects, now);
            } else {
                uncompared.extend(counts);
            }
        }
        if active.after == 0 && uncompared.iter().all(|it| *it == 0) {
            active.empty_with_hidden_count = uncompared.len() as u64;
        }
        active
    }

    fn add(&mut self, tenants: u64, before: u64, after: u64) {
        self.compared += tenants;
        self.before = self.before.saturating_add(before);
        self.after = self.after.saturating_add(after);
    }

    /// True if the active tenants together have lost half of their objects or more.
    pub fn is_halved(&self) -> bool {
        is_half_or_more_lost(self.before, self.after)
    }

    /// True if the active tenants are halved, or if one of them was emptied.
    pub fn have_lost_objects(&self) -> bool {
        self.is_halved() || self.emptied > 0
    }

    /// The number of objects by which the active tenants have shrunk.
    pub fn lost_objects(&self) -> u64 {
        self.before.saturating_sub(self.after)
    }

    /// The loss of the active tenants, if it is a problem.
    pub fn loss(&self) -> Option<Halving> {
        let is_large = self.lost_objects().saturating_mul(LARGE_LOSS_DIVISOR) >= self.archived;
        (self.is_halved() && (is_large || self.emptied > 1)).then_some(Halving {
            noun: "object",
            before: self.before,
            after: self.after,
        })
    }

    /// The note for the collection `name`, if its active tenants are halved, or are all empty while encrypted archives hide
    /// what they had. Tenants that are known to be emptied have a note of their own.
    pub fn note(&self, name: &str) -> Option<String> {
        if self.is_halved() && (self.after > 0 || self.emptied == 0) {
            return Some(self.describe(name));
        }
        (self.empty_with_hidden_count > 0).then(|| {
            format!(
                "`{name}`: its {} 0 objects, and the encrypted archive hides the saved number",
                active_tenants_have(self.empty_with_hidden_count)
            )
        })
    }

    /// Says what was counted in the collection `name`.
    pub fn describe(&self, name: &str) -> String {
        format!(
            "`{name}`: its {} {}, and had {}",
            active_tenants_have(self.compared),
            counted(self.after, "object"),
            grouped(self.before)
        )
    }
}

/// Such as "7 active tenants have".
fn active_tenants_have(count: u64) -> String {
    let verb = if count == 1 { "has" } else { "have" };
    format!("{} {verb}", counted(count, "active tenant"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::RecordedTenant;

    /// Compares active tenants, each with its saved and its present count, in a restore point of 1,000 objects.
    fn compare(tenants: &[(Option<u64>, u64)]) -> ActiveTenants {
        let mut counts = BTreeMap::new();
        let mut saved = PointRecord::default();
        for (nth, &(objects, now)) in tenants.iter().enumerate() {
            let tenant = TenantHash::from_name(&nth.to_string());
            counts.insert(tenant, now);
            let line = RecordedTenant {
                objects,
                ..RecordedTenant::default()
            };
            saved.tenants.insert(tenant, line);
        }
        ActiveTenants::compare(&counts, &saved, 1_000)
    }

    #[test]
    fn halved_tenants_are_a_problem_if_a_tenth_is_lost_or_several_are_emptied() {
        for (tenants, is_halved, is_problem) in [
            (&[(Some(200), 100)][..], true, true),
            (&[(Some(198), 99)], true, false),
            (&[(Some(400), 201)], false, false),
            (&[(Some(99), 0)], true, false),
            (&[(Some(99), 0), (Some(0), 0)], true, false),
            (&[(Some(1), 0), (Some(1), 0)], true, true),
            (&[(Some(1), 0), (Some(1), 0), (Some(9), 9)], false, false),
            (&[(Some(200), 0), (None, 500)], true, true),
            (&[(None, 0), (None, 0)], false, false),
        ] {
            let active = compare(tenants);
            assert_eq!(active.is_halved(), is_halved, "{tenants:?}");
            assert_eq!(active.loss().is_some(), is_problem, "{tenants:?}");
        }
    }
}
