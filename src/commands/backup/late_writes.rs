//! Tells a write that was stored late from an object that the backup has missed.
//!
//! A recent object was stored late if the archive has as many older objects of its tenant as the server counted at the
//! start. Other writes spoil that evidence. So a backup that is repeated first lists the recent objects: one that is not
//! among them did not exist then.

use std::collections::{BTreeMap, HashSet};

use crate::archive::Archive;
use crate::commands::backup::job::Backup;
use crate::commands::backup::second_attempt::READ_AGAIN;
use crate::commands::backup::tenants::TenantRoster;
use crate::compare::diff::{LackingObjects, SLOWEST_WRITE, SinceBackup};
use crate::error::Result;
use crate::job::Job;
use crate::journal::{Encoding, JobRecord, OnDamage, OnRestart, OneFile};
use crate::listing::key_merge::KeyStream as _;
use crate::listing::keys::Keys;
use crate::listing::reconcile;
use crate::live::progress::ListedObjects;
use crate::model::Tenant;

/// The job's record of the objects that were written shortly before a repeated backup started. It holds a hash of each
/// object's key.
const RECENT_OBJECTS: JobRecord<OneFile, Vec<u64>> = JobRecord {
    file: OneFile("recent-objects.json"),
    encoding: Encoding::JSON,
    on_restart: OnRestart::Dropped,
    on_damage: OnDamage::StartOver,
};

impl Backup<'_> {
    /// Records which objects were written shortly before the start, if this job repeats a backup that seemed to have
    /// missed objects. It must run before any object is read.
    pub(super) async fn record_recent_objects(&self) -> Result<()> {
        if !READ_AGAIN.is_in(&self.state) || self.request.block_writes.is_some() {
            return Ok(());
        }
        let progress = self.open_stage_progress("list recent objects");
        progress.record_tenants_of_attempt(&self.seen.chosen.iter().cloned().collect())?;
        let mut recent = Vec::new();
        let mut listed = ListedObjects::default();
        let mut walk = progress.resume_key_walk(|(step, in_step): (Vec<u64>, ListedObjects)| {
            recent.extend(step);
            listed.merge_later_listing(in_step);
        })?;
        let source = self.id_listing_source(self.seen.chosen.clone());
        let source = source.with_earlier_read_counts(&listed.counts);
        let rest = Vec::from_iter(walk.remaining_keys().cloned());
        let mut keys = Keys::within(&self.seen.live.policy, &source, rest);
        let earliest = self.server_millis_at_start()? - SLOWEST_WRITE;
        let mut recorded = recent.len();
        while walk.remaining_keys().is_some() {
            self.session.stop.check()?;
            let next = keys.next().await?;
            if let Some((key, times)) = &next {
                recent.extend((times.updated >= earliest).then(|| LackingObjects::hash_key(key)));
                walk.count_key_as_work(key);
                if !walk.is_step_due() {
                    continue;
                }
            }
            let listed = ListedObjects::from_counts_and_evidence(
                keys.take_counts_by_tenant(),
                &self.client,
                &self.request.collection,
            );
            walk.record_keys_done_through(
                next.as_ref().map(|(key, _)| key),
                &(&recent[recorded..], listed),
            )?;
            recorded = recent.len();
        }
        RECENT_OBJECTS.in_folder(&self.folder).save(&recent)
    }

    /// Returns the facts that a comparison needs to decide whether a difference is a change since the start of the
    /// backup, or an object that the backup has missed.
    pub(super) fn change_evidence_since_start(&self) -> Result<SinceBackup> {
        let recent = RECENT_OBJECTS.in_folder(&self.folder).read()?;
        Ok(SinceBackup {
            ids: self.selection.ids.clone(),
            is_filtered: !self.selection.filters.is_empty(),
            rejected: reconcile::read_rejected_keys(&self.folder, 0)?,
            started: self.server_millis_at_start()?,
            has_true_versions: self.reads_avoid_stale_replicas(),
            lacking: LackingObjects::new(
                recent.map(HashSet::from_iter),
                self.seen.to_activate.clone(),
            ),
            presence: Some(self.seen.presence.clone()),
        })
    }

    /// True if every read returns the newest version of an object; false if a page may come from a stale replica.
    fn reads_avoid_stale_replicas(&self) -> bool {
        let name = &self.request.collection;
        self.client.replication(name).is_none() || self.client.checks_replicas(name)
    }

    /// True if the objects that seem to be missed by the backup were all stored late: the server dated them before the
    /// start of the backup, but stored them only afterwards. `archive` may be `None` if the job has an index of its
    /// objects.
    pub(super) async fn were_missed_objects_stored_late(
        &self,
        since: &SinceBackup,
        job: &Job,
        archive: Option<&Archive>,
    ) -> Result<bool> {
        if !since.has_true_versions {
            return Ok(false);
        }
        let undecided = match since.lacking.tenants_possibly_written_late() {
            Some(undecided) if !undecided.is_empty() => undecided,
            decided => return Ok(decided.is_some()),
        };
        let name = &self.request.collection;
        let is_counted =
            self.client.replication(name).is_none() || self.client.counts_by_replica_majority(name);
        let Some(roster) = TenantRoster::load_from_job(&self.folder)? else {
            return Ok(false);
        };
        if !is_counted || self.selection.selects_objects() {
            return Ok(false);
        }
        let mut older = BTreeMap::<Tenant, u64>::new();
        let mut add =
            |tenant, time| *older.entry(tenant).or_default() += u64::from(time < since.started);
        if let Some(archive) = archive {
            let source = archive.source();
            let mut keys = Keys::of(&self.seen.live.policy, &source);
            while let Some((key, times)) = keys.next().await? {
                add(key.tenant, times.created);
            }
        } else {
            for entry in self.archive_index_entries(job)? {
                entry.map(|it| add(it.key.tenant, it.updated))?;
            }
        }
        Ok(undecided.iter().all(|it| {
            roster.object_count_at_start(it) == Some(older.get(it).copied().unwrap_or(0))
        }))
    }
}
