//! Decides how many inactive tenants a job may keep active at one time.
//!
//! An active tenant costs the server memory, so a window has only a few tenants that may be large. It may have further
//! tenants that are known to be small, because each window costs the same round trips however many tenants it has.
//!
//! A window has eight tenants unless they are known to be small. No other module decides its size.

use std::collections::{BTreeMap, BTreeSet};

use crate::live::tenants::TENANTS_PER_WINDOW;
use crate::model::Tenant;

/// The most objects with which a tenant counts as small.
const SMALL_TENANT_OBJECTS: u64 = 200;
/// The most tenants in a window, including the small ones.
pub(super) const MAX_WINDOW_TENANTS: usize = 64;
/// The least number of windows into which a job's inactive tenants are divided before a window may have more than
/// [`TENANTS_PER_WINDOW`] tenants. An interruption then costs little of the job's work, and a job with few tenants
/// keeps its windows small.
const MIN_WINDOWS: usize = 16;

/// True if no more of these `tenants` may be large than in one window. A tenant without a count may be large.
pub(crate) fn are_nearly_all_small(tenants: &[Tenant], counts: &BTreeMap<Tenant, u64>) -> bool {
    let may_be_large =
        |tenant: &&Tenant| (counts.get(tenant)).is_none_or(|count| *count > SMALL_TENANT_OBJECTS);
    tenants.iter().filter(may_be_large).count() <= TENANTS_PER_WINDOW
}

/// Decides how many inactive tenants of one collection may be active together (a window), from the tenants that are
/// known to be small.
#[derive(Clone)]
pub(crate) struct WindowSize {
    /// The most tenants in a window, including the small ones.
    most: usize,
    small: BTreeSet<Tenant>,
}

impl Default for WindowSize {
    fn default() -> Self {
        WindowSize::from_inactive_tenant_count(0)
    }
}

impl WindowSize {
    /// Creates the rule for the window size of a job that activates this many tenants, none of which is known to be
    /// small yet.
    pub fn from_inactive_tenant_count(inactive: usize) -> Self {
        let groups = (inactive / MIN_WINDOWS / TENANTS_PER_WINDOW).max(1);
        WindowSize {
            most: (groups * TENANTS_PER_WINDOW).min(MAX_WINDOW_TENANTS),
            small: BTreeSet::new(),
        }
    }

    /// The most tenants in a window, including the small ones.
    pub fn max_tenants(&self) -> usize {
        self.most
    }

    /// Marks each of the given tenants as small or not small, according to its number of objects.
    pub fn mark_small_tenants<'t>(
        &mut self,
        counts: impl IntoIterator<Item = (&'t Tenant, &'t u64)>,
    ) {
        for (tenant, count) in counts {
            if *count <= SMALL_TENANT_OBJECTS {
                self.small.insert(tenant.clone());
            } else {
                self.small.remove(tenant);
            }
        }
    }

    /// Returns a copy of this rule for the window size that remembers only the small tenants among `tenants`.
    pub fn clone_for_tenant_subset(&self, tenants: &[Tenant]) -> Self {
        let small = tenants.iter().filter(|it| self.is_small_tenant(it));
        WindowSize {
            most: self.most,
            small: small.cloned().collect(),
        }
    }

    pub fn is_small_tenant(&self, tenant: &Tenant) -> bool {
        self.small.contains(tenant)
    }

    /// How many of these inactive tenants, from the first one on, fit into one window.
    pub fn count_fitting_tenants<'t>(
        &self,
        tenants: impl IntoIterator<Item = &'t Tenant>,
    ) -> usize {
        let mut large = 0;
        let fits = |tenant: &&Tenant| {
            large += usize::from(!self.is_small_tenant(tenant));
            large <= TENANTS_PER_WINDOW
        };
        tenants.into_iter().take(self.most).take_while(fits).count()
    }

    /// Sorts the distinct `tenants` and divides them into windows, in which only the inactive ones take room. Returns at
    /// least one window, which may be empty.
    pub fn divide_into_windows<'t>(
        &self,
        tenants: impl Iterator<Item = &'t Tenant>,
        is_inactive: impl Fn(&Tenant) -> bool,
    ) -> Vec<Vec<Tenant>> {
        let mut windows = Vec::new();
        let mut window = Vec::new();
        let mut inactive = Vec::new();
        for tenant in tenants.collect::<BTreeSet<_>>() {
            if is_inactive(tenant) {
                inactive.push(tenant);
                if self.count_fitting_tenants(inactive.iter().copied()) < inactive.len() {
                    windows.push(std::mem::take(&mut window));
                    inactive = vec![tenant];
                }
            }
            window.push(tenant.clone());
        }
        windows.push(window);
        windows
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lengths_of_windows(counts: &[u64]) -> Vec<usize> {
        let tenants =
            Vec::from_iter((0..counts.len()).map(|at| Tenant::named(&format!("t{at:04}"))));
        let mut size = WindowSize::from_inactive_tenant_count(tenants.len());
        size.mark_small_tenants(tenants.iter().zip(counts));
        let windows = size.divide_into_windows(tenants.iter(), |_| true);
        windows.iter().map(Vec::len).collect()
    }

    #[test]
    fn at_most_eight_tenants_may_be_large_or_uncounted() {
        let tenants = Vec::from_iter((0..40).map(|at| Tenant::named(&format!("t{at:02}"))));
        for (large, uncounted, expected) in
            [(8, 0, true), (9, 0, false), (4, 4, true), (4, 5, false)]
        {
            let counts = std::iter::repeat_n(201, large).chain(std::iter::repeat(200));
            let counts = BTreeMap::from_iter(tenants[uncounted..].iter().cloned().zip(counts));
            assert_eq!(
                are_nearly_all_small(&tenants, &counts),
                expected,
                "{large} {uncounted}"
            );
        }
    }

    #[test]
    fn only_small_tenants_among_many_widen_a_window() {
        assert_eq!(lengths_of_windows(&[200; 2_048]), [64; 32]);
        assert_eq!(lengths_of_windows(&[201; 2_048]), [8; 256]);
        assert_eq!(lengths_of_windows(&[201, 0].repeat(1_024)), [16; 128]);
        assert_eq!(lengths_of_windows(&[1; 248]), [8; 31]);
    }
}
