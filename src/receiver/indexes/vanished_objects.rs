//! Finds out which objects are missing when the final count of a target collection is too low.
//!
//! The keys that the job has written are compared with a listing of the collection, and the missing ones are recorded
//! for the report. They are not written again, because another program must have deleted them: either the server has
//! not restarted unnoticed, or the search check has run since the restart.

use std::collections::BTreeSet;

use crate::error::Result;
use crate::job::Bounds;
use crate::journal::{KeyWalk, StageProgress};
use crate::listing::key_merge::KeyStream;
use crate::listing::keys::Keys;
use crate::listing::versions::{Version, Versions, key_before_tenant};
use crate::live::handle::Fields;
use crate::model::{Definition, Key, Tenant};
use crate::receiver::Target;
use crate::receiver::indexes::findability::ObjectsMissingFromTarget;

/// The most keys of missing objects that are held in memory before they are written to the job's list on disk.
const MAX_KEYS_IN_MEMORY: usize = 2_000;

impl Target<'_> {
    /// Lists the target collection, and records for the job's report which of the `written` objects it lacks. `made` is
    /// the schema of the collection. The listing continues where `progress` says.
    pub async fn find_and_record_missing_objects(
        &self,
        made: &Definition,
        written: &Versions,
        progress: &StageProgress,
    ) -> Result<()> {
        let absent = self.open_missing_keys_file()?;
        if self.objects_recorded_as_missing()?.count == 0 {
            absent.clear()?;
        }

        let mut restored = Ok(());
        let mut walks = progress.resume_tenant_walks(|missing: Vec<Key>| {
            if restored.is_ok() {
                restored = absent.set_version_of_keys(&missing, Version::Uncertain);
            }
        })?;
        restored?;

        for mut window in self.divide_tenants_into_windows().await? {
            window.retain(|tenant| {
                walks
                    .get(tenant)
                    .is_none_or(|walk| walk.remaining_keys().is_some())
            });
            if window.is_empty() {
                continue;
            }
            let list = async {
                for tenant in &window {
                    let walk = walks.remove(tenant);
                    let walk = walk.unwrap_or_else(|| progress.new_tenant_walk(tenant));
                    self.record_missing_in_tenant(made, tenant, walk, written, &absent)
                        .await?;
                }
                Ok(())
            };
            self.with_tenants_active_until_done(&window, Box::pin(list))
                .await?;
        }

        let mut result = self.read_search_check_result()?;
        let mut found = ObjectsMissingFromTarget::default();
        let mut keys = absent.reader_for_range(None, None);
        while let Some((key, _)) = keys.next().await? {
            found.count_and_sample_keys(&[key]);
        }
        if found.count > result.absent.count {
            result.absent = found;
        }
        self.save_search_check_result(&result)
    }

    /// Adds the keys of the objects that were recorded as missing from the target to `keys`. A comparison with the
    /// source leaves these objects out, because the job reports them already.
    pub async fn add_missing_keys_to(&self, keys: &mut BTreeSet<Key>) -> Result<()> {
        let absent = self.open_missing_keys_file()?;
        let mut recorded = absent.reader_for_range(None, None);
        while let Some((key, _)) = recorded.next().await? {
            keys.insert(key);
        }
        Ok(())
    }

    /// Lists the objects in one tenant of the target, starting at the position that `walk` has reached. Adds each of
    /// the tenant's `written` keys that the listing lacks to `absent`, and records the progress in `walk`.
    async fn record_missing_in_tenant(
        &self,
        made: &Definition,
        tenant: &Tenant,
        mut walk: KeyWalk,
        written: &Versions,
        absent: &Versions,
    ) -> Result<()> {
        let done = walk.cursor().cloned();
        let after = done.clone().or_else(|| key_before_tenant(tenant));
        let live = self.collection_handle(made);
        let source = live.new_object_source(Fields::Keys, [tenant.clone()]);
        let mut wanted = written.reader_for_range(after, Some(Key::last_in(tenant)));
        let rest = Bounds::Keys {
            after: done.clone(),
            until: None,
        };
        let mut listed = Keys::within(&live.policy.apart(), &source, vec![rest]);
        // The key that was last read from the listing: `None` before the first one, and `Some(None)` after the end.
        let mut last = None::<Option<Key>>;
        let mut missing = Vec::new();
        while let Some((key, _)) = wanted.next().await? {
            if key.tenant != *tenant {
                continue;
            }
            while last
                .as_ref()
                .is_none_or(|read| read.as_ref().is_some_and(|listed_key| *listed_key < key))
            {
                self.session.stop.check()?;
                last = Some(listed.next().await?.map(|(listed_key, _)| listed_key));
            }
            if last.as_ref().and_then(Option::as_ref) != Some(&key) {
                missing.push(key.clone());
            }
            walk.count_key_as_work(&key);
            if missing.len() == MAX_KEYS_IN_MEMORY || walk.is_step_due() {
                walk.record_keys_done_through(Some(&key), &missing)?;
                absent.set_version_of_keys(&std::mem::take(&mut missing), Version::Uncertain)?;
            }
        }
        walk.record_keys_done_through(None, &missing)?;
        absent.set_version_of_keys(&missing, Version::Uncertain)
    }
}
