//! Finds what a sync has to do, from one listing of the ids and update times at each end. It changes no data.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use crate::archive::ReplicaReadGuarantee;
use crate::commands::copy::changes::{Comparison, End};
use crate::commands::copy::sync::activation::{ActivatedNames, Window, divide_into_windows};
use crate::commands::copy::sync::foreign_changes::CheckedStandbyKeys;
use crate::commands::copy::sync::losses::Losses;
use crate::commands::copy::sync::record::{Appender, StandbyRecord};
use crate::commands::copy::sync::settings::SettingRemedy;
use crate::commands::copy::sync::standby::Standby;
use crate::commands::copy::sync::tenants::{TenantPair, Treatment};
use crate::error::Result;
use crate::event::{Event, Plan};
use crate::listing::key_merge::{KeyMerge, KeyStream, Pair};
use crate::listing::keys::Keys;
use crate::listing::versions::{Version, VersionReader, Versions};
use crate::live::assurance::StaleReplicaCheck;
use crate::model::{Key, Tenant};
use crate::receiver::HashedContent;
use crate::sync::erased;

/// The number of objects with unchanged update times whose contents each run compares.
const SAMPLE: u64 = 100;

/// What differs between a source and its standby.
pub(super) struct Scan {
    /// The objects that are new in the source, or have another version than the one that was copied.
    pub changed: Versions,
    /// The objects that only the standby has, in tenants that it keeps.
    pub deleted: Versions,
    /// The tenants that have a changed or a deleted object.
    pub tenants: BTreeSet<Tenant>,
    pub counts: Counts,
    /// The weakest assurance, among all reads of the source, that the read has missed no object of any replica.
    pub assurance: Option<ReplicaReadGuarantee>,
    /// The interval of the sample: the contents of one in this many unchanged objects are compared.
    stride: u64,
}

/// The counts and findings that the scan of a standby has gathered from its windows so far.
#[derive(Clone, Default)]
pub(super) struct Counts {
    pub losses: Losses,
    changed: u64,
    /// The number of unchanged objects, plus a random offset that makes each sync choose another sample.
    unchanged: u64,
    is_sample_different: bool,
    /// Whether any object that source and standby share was created in the source before the last sync; `None` if they
    /// share no object.
    has_old_objects: Option<bool>,
    /// True if an object of which the standby may have the later version has, in the source, contents that the standby
    /// has or has had. That points to a source that was restored.
    has_known_contents: bool,
    /// The latest creation time in the source.
    pub last_created: Option<i64>,
}

/// The objects of a window whose contents the scan must read, because their update times do not decide.
struct ObjectsNeedingContentCheck {
    /// A sample of the objects whose update times are unchanged.
    sample: Vec<Key>,
    /// The changed objects of which the standby may have the later version.
    contested: Versions,
    /// The changed objects that are not in `contested`, in tenants that may have been re-created since the last sync.
    rewritten: Versions,
    /// The tenants in which source and standby share an object from before the last sync, so that they were not
    /// re-created.
    with_old_objects: BTreeSet<Tenant>,
    deleted: Versions,
}

impl ObjectsNeedingContentCheck {
    /// Creates empty lists, whose files lie in the folder of the standby's `record`.
    fn new(record: &StandbyRecord) -> Result<Self> {
        Ok(ObjectsNeedingContentCheck {
            sample: Vec::new(),
            contested: record.create_temporary_key_file()?,
            rewritten: record.create_temporary_key_file()?,
            with_old_objects: BTreeSet::new(),
            deleted: record.create_temporary_key_file()?,
        })
    }
}

impl Standby<'_> {
    /// Lists source and standby, and returns what differs. Fails if another program has written to the standby.
    pub async fn find_differences(&mut self) -> Result<Scan> {
        if self.folder.is_some() {
            let doing = format!(
                "compare the versions of `{}` with its source",
                self.request.name
            );
            self.session.reporter.event(&Event::Stage { doing: &doing });
        }
        self.check_identity_and_schema()?;
        Box::pin(self.doubt_writes_before_outage()).await?;
        self.compact_record().await?;
        let scan = Box::pin(self.scan_all_tenant_windows()).await?;
        // A source with tenants has no shard names that identify it, so it counts as re-created if all its shared
        // objects are new.
        let is_new = self.record.about.source_shards.is_empty()
            && scan.counts.has_old_objects == Some(false);
        if !is_new && !scan.counts.is_sample_different {
            return Ok(scan);
        }
        if !is_new {
            let name = &self.request.collection;
            self.session.warn(&format!("objects of `{name}` have changed without a new update time; all contents are compared"));
        }
        self.is_source_new = is_new;
        self.has_silent_changes = !is_new;
        let mut scan = Box::pin(self.scan_all_tenant_windows()).await?;
        if is_new && !scan.counts.has_known_contents {
            // An import has replaced every object, which is no loss. A restore would have brought back some known
            // contents.
            self.is_source_new = false;
            scan.counts.losses.overwritten = 0;
        }
        Ok(scan)
    }

    async fn scan_all_tenant_windows(&mut self) -> Result<Scan> {
        let stride = self.record.source.count().await?.div_ceil(SAMPLE).max(1);
        let mut scan = Scan {
            changed: self.record.create_temporary_key_file()?,
            deleted: self.record.create_temporary_key_file()?,
            tenants: BTreeSet::new(),
            counts: Counts {
                unchanged: fastrand::u64(..stride),
                ..Counts::default()
            },
            assurance: None,
            stride,
        };

        let wakes_standby = |it: TenantPair| it.lists_standby && it.is_inactive_in_standby();
        let wakes = |tenant: &Tenant| {
            let pair = self.tenants.get(tenant);
            pair.is_some_and(|it| it.needs_source_activation() || wakes_standby(*it))
        };

        for window in divide_into_windows(self.tenants.keys().cloned().collect(), wakes) {
            loop {
                let source =
                    self.filter_tenants_of_window(&window, |_, it| it.needs_source_activation());
                let standby = self.filter_tenants_of_window(&window, |_, it| wakes_standby(it));

                let mut activated = ActivatedNames::default();
                let outcome = async {
                    self.activate_at_both_ends(&source, &standby, &mut activated)
                        .await?;
                    let scanned = self.scan_window(&window, &mut scan);
                    self.session.stop.cuts_short(scanned).await
                };
                let outcome = outcome.await;
                let deactivated = self.deactivate_at_both_ends(activated).await;

                match outcome {
                    Err(error)
                        if deactivated.is_ok()
                            && self.exclude_unavailable_source_tenants(&error).await? => {}
                    outcome => break outcome.and(deactivated)?,
                }
            }
        }
        Ok(scan)
    }

    /// Adds the differences in one window to `scan`, and lists the window again while a replica of the source is stale.
    /// A key from a stale listing does no harm, because the source is asked once more before the object is written or
    /// deleted.
    async fn scan_window(&self, window: &Window, scan: &mut Scan) -> Result<()> {
        let followed =
            self.filter_tenants_of_window(window, |_, it| it.treatment == Treatment::Follow);
        let listed = self.filter_tenants_of_window(window, |_, it| it.lists_standby);
        let [source, standby] = erased(self.build_grouped_comparisons(&followed, &listed)).await?;
        let waiting = source.policy.apart();
        let name = &self.request.collection;
        let mut check = StaleReplicaCheck::new(self.session, &waiting, self.source, name, followed);
        loop {
            check.record_counts_before_read().await?;
            let own = CheckedStandbyKeys::new(self, window, &standby, &listed);
            let (mut counts, mut to_read) = self
                .compare_window_listings(window, &source, own, scan)
                .await?;
            if let ControlFlow::Break(assurance) = check.decide_whether_to_reread().await? {
                counts.changed += self.add_reverted_objects(scan, &mut to_read.sample)?;
                Box::pin(self.count_losses_from_contents(
                    &source,
                    &to_read,
                    &scan.deleted,
                    &mut counts,
                ))
                .await?;
                if matches!(scan.assurance, None | Some(ReplicaReadGuarantee::Proven))
                    || assurance == Some(ReplicaReadGuarantee::Unmeasured)
                {
                    scan.assurance = assurance;
                }
                scan.counts = counts;
                return Ok(());
            }
        }
    }

    /// Adds the objects that the standby was found to have in an earlier version to the changed ones, and takes them out
    /// of the `sample` of unchanged ones. Returns how many of them were not among the changed ones yet.
    fn add_reverted_objects(&self, scan: &mut Scan, sample: &mut Vec<Key>) -> Result<u64> {
        let mut reverted = self.lost.take_reverted_keys();
        reverted.retain(|key| self.syncs_tenant(&key.tenant));
        sample.retain(|key| !reverted.contains(key));
        let new = Vec::from_iter(&reverted - &scan.changed.keys_with_version(&reverted)?);
        scan.tenants.extend(new.iter().map(|it| it.tenant.clone()));
        scan.changed.set_version_of_keys(&new, Version::Uncertain)?;
        Ok(new.len() as u64)
    }

    /// Builds one comparison that lists the `followed` tenants, and one for those that are `listed` in the standby. Both
    /// read the small tenants of a remote server together. Each end is counted, because only one may be remote.
    async fn build_grouped_comparisons(
        &self,
        followed: &[Tenant],
        listed: &[Tenant],
    ) -> Result<[Comparison; 2]> {
        let (in_source, in_standby) = tokio::join!(
            self.source
                .counts()
                .tenant_sizes_if_remote(&self.request.collection, followed),
            self.target
                .counts()
                .tenant_sizes_if_remote(&self.request.name, listed)
        );
        let build = |tenants: &[Tenant]| -> Result<Comparison> {
            let comparison = self.build_comparison(tenants)?;
            Ok(Comparison {
                source: with_sizes(comparison.source, &in_source),
                target: with_sizes(comparison.target, &in_standby),
                ..comparison
            })
        };
        Ok([build(followed)?, build(listed)?])
    }

    /// Lists one window in source and standby, and adds the changed keys to `scan`. Returns the scan's counts including
    /// this window, and the objects whose contents must be read.
    async fn compare_window_listings(
        &self,
        window: &Window,
        source: &Comparison,
        own: CheckedStandbyKeys<'_>,
        scan: &mut Scan,
    ) -> Result<(Counts, ObjectsNeedingContentCheck)> {
        let record = &self.record;
        let mut counts = scan.counts.clone();
        let mut to_read = ObjectsNeedingContentCheck::new(record)?;

        let size = source.source.keys.keys_at_once();
        let mut keys = KeyMerge::new(
            Keys::of(&source.policy, &source.source.keys).with_page_size(size),
            own,
        );

        let of_opposite = self
            .opposite
            .as_ref()
            .map_or(&record.source, |it| &it.source);
        let [mut copied, mut sent_back, mut starts] =
            [&record.source, of_opposite, &record.lifetimes].map(|it| window.reader_of(it));
        let mut files = [
            &scan.changed,
            &to_read.contested,
            &to_read.rewritten,
            &to_read.deleted,
            &record.lifetimes,
        ]
        .map(Appender::for_file);
        let [changed, contested, rewritten, deleted, new_starts] = &mut files;

        let verifies = self.request.verify && !self.lost.is_relisting;
        let trusts_versions = !verifies && !self.are_recorded_versions_unreliable()?;
        let expiry = self.source_expiry_rule()?;

        while let Some((key, pair)) = keys.next().await? {
            let (times, version) = match pair {
                Pair::Both(times, version) => (Some(times), Some(version)),
                Pair::First(times) => (Some(times), None),
                Pair::Second(version) => (None, Some(version)),
            };
            let losses = &mut counts.losses;
            losses.all += u64::from(version.is_some());
            let is_unsynced = record.is_adopted && sent_back.version_of_key(&key)? != version;
            let Some(times) = times else {
                if self.count_extra_as_deletion(&key, is_unsynced, losses) {
                    scan.tenants.insert(key.tenant.clone());
                    deleted.push(key, Version::Uncertain)?;
                }
                continue;
            };

            let start = expiry
                .as_ref()
                .and_then(|it| it.start_of_object_lifetime(times))
                .map(Version::Updated);
            if self.folder.is_some()
                && let Some(start) = start
                && starts.version_of_key(&key)? != Some(start)
            {
                new_starts.push(key.clone(), start)?;
            }
            counts.last_created = counts.last_created.max(Some(times.created));

            if version.is_some() {
                let known = match copied.version_of_key(&key)? {
                    Some(Version::Updated(time)) => Some(time),
                    _ => None,
                };
                let is_old = record
                    .about
                    .last_created
                    .max(known)
                    .is_none_or(|it| times.created <= it);
                counts.has_old_objects = counts.has_old_objects.max(Some(is_old));
                if is_old && to_read.with_old_objects.last() != Some(&key.tenant) {
                    to_read.with_old_objects.insert(key.tenant.clone());
                }

                if trusts_versions && known == Some(times.updated) {
                    counts.unchanged += 1;
                    to_read
                        .sample
                        .extend(counts.unchanged.is_multiple_of(scan.stride).then_some(key));
                    continue;
                }
                if is_unsynced || self.is_source_new || known > Some(times.updated) {
                    contested.push(key.clone(), Version::Uncertain)?;
                } else if key.tenant != Tenant::NONE
                    && !to_read.with_old_objects.contains(&key.tenant)
                {
                    rewritten.push(key.clone(), Version::Uncertain)?;
                }
            } else if is_unsynced {
                // The adopted collection has deleted this object, and the sync would bring it back.
                losses.overwritten += 1;
                losses.unsynced.get_or_insert(key.clone());
            }

            counts.changed += 1;
            scan.tenants.insert(key.tenant.clone());
            changed.push(key, Version::Uncertain)?;
        }

        files.into_iter().try_for_each(Appender::flush)?;
        Ok((counts, to_read))
    }

    /// Counts an object that only the standby has among the `losses`, unless the sync leaves its tenant alone. Returns
    /// true if the object must be deleted by its id, because its tenant stays.
    fn count_extra_as_deletion(&self, key: &Key, is_unsynced: bool, losses: &mut Losses) -> bool {
        let treatment = self.tenants.get(&key.tenant).map(|it| it.treatment);
        match treatment {
            Some(Treatment::Delete) => losses.in_deleted_tenants += 1,
            Some(Treatment::Follow) => losses.deleted += 1,
            _ => return false,
        }
        if is_unsynced {
            losses.unsynced.get_or_insert_with(|| key.clone());
        }
        treatment == Some(Treatment::Follow)
    }

    /// Reads the objects in `to_read`, and adds to `counts` how many would be overwritten or have expired. Also adds
    /// the keys of the deleted objects to `to_delete`.
    async fn count_losses_from_contents(
        &self,
        comparison: &Comparison,
        to_read: &ObjectsNeedingContentCheck,
        to_delete: &Versions,
        counts: &mut Counts,
    ) -> Result<()> {
        for keys in to_read.sample.chunks(comparison.objects_per_request()) {
            let mut copied = self.record.source.reader_for_keys(keys);
            for (key, ours) in self.find_differing_objects(comparison, keys).await? {
                counts.is_sample_different |=
                    copied.version_of_key(&key)? == Some(Version::Updated(ours.times.updated));
            }
        }
        let losses = &mut counts.losses;
        let mut contested = to_read.contested.reader_for_range(None, None);
        while let Some(keys) =
            read_key_batch(&mut contested, comparison.objects_per_request()).await?
        {
            let (differing, is_known) = self.find_objects_to_overwrite(comparison, &keys).await?;
            counts.has_known_contents |= is_known;
            losses.overwritten += differing.len() as u64;
            if self.record.is_adopted && losses.unsynced.is_none() {
                losses.unsynced = differing.into_iter().next();
            }
        }
        losses.overwritten += self
            .count_restored_tenant_overwrites(comparison, to_read)
            .await?;
        let mut deleted = to_read.deleted.reader_for_range(None, None);
        while let Some(keys) =
            read_key_batch(&mut deleted, comparison.objects_per_request()).await?
        {
            losses.expired += self.count_expired_in_source(comparison, &keys).await?;
            to_delete.set_version_of_keys(&keys, Version::Uncertain)?;
        }
        Ok(())
    }

    /// Counts the objects that the sync would overwrite in tenants that were restored in the source. All objects of
    /// such a tenant are new, as after an import, but some have contents that the standby has or has had.
    async fn count_restored_tenant_overwrites(
        &self,
        comparison: &Comparison,
        to_read: &ObjectsNeedingContentCheck,
    ) -> Result<u64> {
        let mut tenants = BTreeMap::<Tenant, (u64, bool)>::new();
        let mut rewritten = to_read.rewritten.reader_for_range(None, None);
        while let Some(mut keys) =
            read_key_batch(&mut rewritten, comparison.objects_per_request()).await?
        {
            keys.retain(|key| !to_read.with_old_objects.contains(&key.tenant));
            let runs = Vec::from_iter(keys.chunk_by(|one, two| one.tenant == two.tenant));
            for keys in runs {
                let (differing, is_known) =
                    self.find_objects_to_overwrite(comparison, keys).await?;
                let (count, is_restored) = tenants.entry(keys[0].tenant.clone()).or_default();
                *count += differing.len() as u64;
                *is_restored |= is_known;
            }
        }
        let restored = tenants
            .into_values()
            .filter(|(_, is_restored)| *is_restored);
        Ok(restored.map(|(count, _)| count).sum())
    }

    /// Returns the keys, among `keys`, of the standby's objects that the sync would overwrite with other contents. The
    /// second value is true if the source has any of these objects with contents that the standby has or has had.
    async fn find_objects_to_overwrite(
        &self,
        comparison: &Comparison,
        keys: &[Key],
    ) -> Result<(Vec<Key>, bool)> {
        let differing = self.find_differing_objects(comparison, keys).await?;
        let mut replaced = self.record.replaced.reader_for_keys(keys);
        let mut is_known = differing.len() < keys.len();
        for (key, ours) in &differing {
            is_known |= replaced.version_of_key(key)?
                == Some(Version::Updated(ours.checksum_without_references()));
        }
        Ok((
            differing.into_iter().map(|(key, _)| key).collect(),
            is_known,
        ))
    }

    /// Reads the objects with these keys from source and standby, and returns in order each key that both have with
    /// different contents, together with the hashed contents in the source.
    async fn find_differing_objects(
        &self,
        comparison: &Comparison,
        keys: &[Key],
    ) -> Result<Vec<(Key, HashedContent)>> {
        let mut ours = self.hash_page(
            &comparison.source,
            &comparison
                .source
                .read_objects_tolerating_unreadable(keys)
                .await?,
        )?;
        let theirs = self.read_content_hashes(comparison, keys).await?;
        let differing = keys.iter().filter_map(|key| {
            let (ours, theirs) = ours.remove(key).zip(theirs.get(key))?;
            (!ours.equals_ignoring_computed_vectors(theirs)).then(|| (key.clone(), ours))
        });
        Ok(differing.collect())
    }

    /// Returns the source's tenants that the sync must create in the standby.
    pub fn tenants_to_create(&self) -> Vec<Tenant> {
        self.tenants_where(|it| it.treatment == Treatment::Follow && it.standby.is_none())
    }

    /// Adds to a plan the time of the last complete sync, and the objects, tenants, properties and settings that this
    /// sync would change in the standby.
    pub fn add_changes_to_plan(&self, scan: &Scan, plan: &mut Plan) -> Result<()> {
        if let Some(time) = self.record.about.last_complete_sync() {
            plan.field("last complete sync", time);
        }
        let counts = &scan.counts;
        let losses = &scan.counts.losses;
        plan.number("objects to compare", counts.changed).number(
            "objects to delete",
            losses.deleted + losses.in_deleted_tenants,
        );
        let treated = |treatment| self.tenants_where(|it| it.treatment == treatment);
        for (what, tenants) in [
            ("tenants to create", self.tenants_to_create()),
            ("tenants to delete", treated(Treatment::Delete)),
            ("inactive tenants not counted", treated(Treatment::Skip)),
        ] {
            if !tenants.is_empty() {
                plan.number(what, tenants.len() as u64);
            }
        }
        let new = self.properties_missing_in_standby()?;
        if !new.is_empty() {
            plan.typed(
                "properties to add",
                new.describe_names_and_types(),
                new.names(),
            );
        }
        let lacking = self.settings.lacking.iter();
        let (sent, kept): (Vec<_>, Vec<_>) =
            lacking.partition(|it| matches!(it.remedy, SettingRemedy::Send(_)));
        for (what, settings) in [("settings to change", sent), ("settings not synced", kept)] {
            let each = Vec::from_iter(settings.iter().map(|it| it.describe()));
            if !each.is_empty() {
                plan.typed(what, each.join("; "), each);
            }
        }
        Ok(())
    }
}

/// Gives the sizes of its tenants to both readers of an end: for its listing, and for reads by ids such as the sample.
fn with_sizes(end: End, sizes: &BTreeMap<Tenant, u64>) -> End {
    let size_of = |tenant: &Tenant| sizes.get(tenant).copied();
    End {
        keys: end.keys.with_tenant_sizes(size_of),
        objects: end.objects.with_tenant_sizes(size_of),
        ..end
    }
}

/// Reads the next keys from a file of versions, at most `size`; `None` at its end.
pub(super) async fn read_key_batch(
    keys: &mut VersionReader<'_>,
    size: usize,
) -> Result<Option<Vec<Key>>> {
    let mut batch = Vec::new();
    while batch.len() < size
        && let Some((key, _)) = keys.next().await?
    {
        batch.push(key);
    }
    Ok((!batch.is_empty()).then_some(batch))
}
