//! Remembers which inactive tenants of a copy's source need no further comparison.
//!
//! Nobody can write to an inactive tenant. So a tenant *rests* from the moment at which the job has compared and
//! deactivated it, until a listing shows it in another state. A tenant that wakes and sleeps between two listings stays
//! unseen. Nothing is stored, because no job watches between two attempts.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::{Duration, Instant};

use crate::commands::copy::changes::{Changes, ChangesByTenant};
use crate::error::Result;
use crate::model::{CollectionName, Tenant};
use crate::sync::Mutex;
use crate::weaviate::{Client, TenantState, TenantStatus};

/// The shortest pause between two looks at the tenants of the source.
pub(super) const LOOK_INTERVAL: Duration = Duration::from_millis(200);

/// The inactive tenants of one source that this attempt has compared.
#[derive(Default)]
pub(super) struct TenantWatch {
    /// The tenants that rest, each with the time since which it does.
    resting: Mutex<BTreeMap<Tenant, Instant>>,
    /// What the last comparison of each tenant has found.
    differences: Mutex<ChangesByTenant>,
}

impl TenantWatch {
    /// Notes the differences that a comparison of these `tenants` has `found`.
    pub fn note_differences(&self, tenants: &[Tenant], found: ChangesByTenant) {
        let mut differences = self.differences.lock();
        tenants.iter().for_each(|it| _ = differences.remove(it));
        differences.extend(found);
    }

    /// The sum of the noted differences in these tenants.
    pub fn differences_in(&self, tenants: &[Tenant]) -> Changes {
        let differences = self.differences.lock();
        let mut sum = Changes::default();
        for found in tenants.iter().filter_map(|it| differences.get(it)) {
            sum.add_object_counts(*found);
        }
        sum
    }

    pub fn mark_resting(&self, tenants: impl IntoIterator<Item = Tenant>) {
        let now = Instant::now();
        self.resting
            .lock()
            .extend(tenants.into_iter().map(|it| (it, now)));
    }

    /// Returns those of the `inactive` tenants that must be compared, because they do not rest.
    pub fn due_among(&self, inactive: &[Tenant]) -> Vec<Tenant> {
        let resting = self.resting.lock();
        inactive
            .iter()
            .filter(|it| !resting.contains_key(it))
            .cloned()
            .collect()
    }

    /// Makes every tenant due again. Returns true if any has rested.
    pub fn reset(&self) -> bool {
        self.differences.lock().clear();
        !std::mem::take(&mut *self.resting.lock()).is_empty()
    }

    /// Lists the tenants of the source, and ends the rest of those that are no longer inactive. Does not retry.
    pub async fn look(&self, source: &Client, name: &CollectionName) -> Result<Vec<TenantState>> {
        let asked = Instant::now();
        let listed = source.tenants().list_all(name).await?;
        self.note_listing(&listed, asked);
        Ok(listed)
    }

    /// Takes in a sorted listing that was `asked` for at that time. It says nothing about a tenant that the job has
    /// deactivated later.
    fn note_listing(&self, listed: &[TenantState], asked: Instant) {
        self.resting.lock().retain(|tenant, since| {
            let found = listed.binary_search_by(|it| it.name.as_str().cmp(tenant.as_str()));
            *since > asked || found.is_ok_and(|at| listed[at].status == TenantStatus::Cold)
        });
    }

    /// Looks at the tenants of the source again and again, while any of them rests.
    pub async fn keep_looking(&self, source: &Client, name: &CollectionName) -> Infallible {
        loop {
            let began = Instant::now();
            if !self.resting.lock().is_empty() {
                // A failure only delays the next look. Each decision takes a look of its own, which reports errors.
                let _ = self.look(source, name).await;
            }
            // A long list must not keep the server busy all the time.
            tokio::time::sleep(began.elapsed().clamp(LOOK_INTERVAL, 10 * LOOK_INTERVAL)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::live::tenants::change::pair_tenants_with_status;

    #[test]
    fn a_tenant_rests_until_a_later_listing_shows_it_active_or_lacks_it() {
        let watch = TenantWatch::default();
        let all = ["a", "b", "c"].map(Tenant::named);
        let mut listed = pair_tenants_with_status(["a"], TenantStatus::Cold);
        listed.extend(pair_tenants_with_status(["b"], TenantStatus::Hot));
        let earlier = Instant::now().checked_sub(LOOK_INTERVAL).unwrap();
        watch.mark_resting(all.clone());
        watch.note_listing(&listed, earlier);
        assert!(watch.due_among(&all).is_empty());
        watch.note_listing(&listed, Instant::now());
        watch.note_listing(
            &pair_tenants_with_status(&all, TenantStatus::Cold),
            Instant::now(),
        );
        assert_eq!(watch.due_among(&all), all[1..]);
    }
}
