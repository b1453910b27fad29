//! Lists the objects of a standby, and fails if the listing shows a change that no sync has made.

use crate::commands::copy::changes::Comparison;
use crate::commands::copy::sync::activation::{ActivatedNames, Window, divide_into_windows};
use crate::commands::copy::sync::standby::Standby;
use crate::error::{Error, Result};
use crate::listing::key_merge::{KeyMerge, KeyStream, Next, Pair};
use crate::listing::keys::Keys;
use crate::listing::versions::{Version, VersionReader};
use crate::model::{Key, Tenant};
use crate::weaviate::CollectionSource;

/// A stream of the standby's objects in one window, with their update times there. It fails if another program has
/// changed one.
pub(super) struct CheckedStandbyKeys<'a> {
    standby: &'a Standby<'a>,
    comparison: &'a Comparison,
    /// The tenants that are listed in the standby, sorted. For the others, the recorded versions are trusted.
    listed: &'a [Tenant],
    /// The standby's recorded versions, merged with the listing of its objects.
    keys: KeyMerge<VersionReader<'a>, Keys<'a, CollectionSource>>,
    /// The objects whose listed version differs from the recorded one, and which must be read to find out why. A stale
    /// replica or an interrupted sync may be the cause.
    suspects: Vec<(Key, Version)>,
}

impl<'a> CheckedStandbyKeys<'a> {
    pub fn new(
        standby: &'a Standby<'a>,
        window: &Window,
        comparison: &'a Comparison,
        listed: &'a [Tenant],
    ) -> Self {
        let recorded = window.reader_of(&standby.record.standby);
        let size = comparison.source.keys.keys_at_once();
        let keys = Keys::of(&comparison.policy, &comparison.target.keys).with_page_size(size);
        CheckedStandbyKeys {
            standby,
            comparison,
            listed,
            keys: KeyMerge::new(recorded, keys),
            suspects: Vec::new(),
        }
    }

    /// Reads the `suspects` from the standby, and fails if another program has changed one. During `--adopt`, their
    /// versions are recorded instead.
    async fn check_suspect_objects(&mut self) -> Result<()> {
        let standby = self.standby;
        let suspects = std::mem::take(&mut self.suspects);
        if standby.record.is_adopted {
            return standby.record.standby.add(suspects);
        }
        let keys: Vec<Key> = suspects.into_iter().map(|(key, _)| key).collect();
        standby.refuse_foreign_changes(self.comparison, &keys).await
    }

    /// True if the standby has the tenant of this object, but that tenant is not being listed.
    fn is_in_unlisted_tenant(&self, key: &Key) -> bool {
        let pair = self.standby.tenants.get(&key.tenant);
        pair.is_some_and(|it| it.standby.is_some())
            && self.listed.binary_search(&key.tenant).is_err()
    }
}

impl KeyStream for CheckedStandbyKeys<'_> {
    type Value = Version;
    type Error = Error;

    async fn next(&mut self) -> Next<Version, Error> {
        while let Some((key, pair)) = self.keys.next().await? {
            if self.suspects.len() >= self.comparison.objects_per_request() {
                self.check_suspect_objects().await?;
            }
            let version = match pair {
                Pair::Both(version, times) if version == Version::Updated(times.updated) => version,
                Pair::Both(_, times) | Pair::Second(times) => {
                    let version = Version::Updated(times.updated);
                    self.suspects.push((key.clone(), version));
                    version
                }
                Pair::First(version) if self.is_in_unlisted_tenant(&key) => version,
                Pair::First(_) => {
                    let counts = self.standby.record.about.has_tenant(&key.tenant);
                    self.suspects
                        .extend(counts.then_some((key, Version::Deleted)));
                    continue;
                }
            };
            return Ok(Some((key, version)));
        }
        self.check_suspect_objects().await.map(|()| None)
    }
}

impl Standby<'_> {
    /// Fails unless these tenants of the standby still hold exactly what the syncs have left. Nothing else identifies a
    /// standby with tenants.
    pub async fn refuse_foreign_tenant_changes(&self, tenants: &[Tenant]) -> Result<()> {
        for window in divide_into_windows(tenants.iter().cloned().collect(), |_| true) {
            let inactive =
                self.filter_tenants_of_window(&window, |_, it| it.is_inactive_in_standby());
            let mut activated = ActivatedNames::default();
            let outcome = async {
                self.activate_at_both_ends(&[], &inactive, &mut activated)
                    .await?;
                let comparison = self.build_comparison(&window.tenants)?;
                let mut own = CheckedStandbyKeys::new(self, &window, &comparison, &window.tenants);
                while own.next().await?.is_some() {}
                Ok(())
            };
            let outcome = outcome.await;
            outcome.and(self.deactivate_at_both_ends(activated).await)?;
        }
        Ok(())
    }
}
