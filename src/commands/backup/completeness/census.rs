//! Compares the ids of an archive with a listing of its collection, from where an earlier attempt has stopped.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::archive::Archive;
use crate::commands::backup::facts::{BackupFacts, IdDifferences};
use crate::commands::backup::job::Backup;
use crate::compare::diff::{Change, DELETED_SINCE, LackingPart, SinceBackup};
use crate::error::{Error, Result};
use crate::job::{Bounds, Job};
use crate::journal::{KeyWalk, StageProgress};
use crate::listing::key_merge::{KeyMerge, KeyStream, KeysAfter, Pair};
use crate::listing::keys::Keys;
use crate::listing::reconcile;
use crate::live::progress::ListedObjects;
use crate::model::{Key, Tenant, Times};

/// The findings of comparing the archive's ids with those of the collection, for one range of keys or for all keys.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct ComparedIds {
    pub census: IdDifferences,
    pub listed: ListedObjects,
    /// The server's counts of the tenants that were activated for the listing.
    pub counted: BTreeMap<Tenant, u64>,
    /// True if the comparison has continued one that an earlier attempt had partly done.
    #[serde(skip)]
    pub is_resumed: bool,
}

impl ComparedIds {
    /// Adds the findings of a `later` range of keys to these findings.
    fn merge_later_range(&mut self, later: ComparedIds) {
        self.census.lost += later.census.lost;
        self.census.added += later.census.added;
        self.census.removed += later.census.removed;
        self.listed.merge_later_listing(later.listed);
        self.counted.extend(later.counted);
    }

    /// Counts an id that only the archive or only the collection has as removed, added or lost. The id of an object
    /// that could not be read does not count as added or lost.
    fn tally_one_sided_id<A>(&mut self, key: &Key, pair: &Pair<A, Times>, since: &SinceBackup) {
        match pair {
            Pair::First(_) => {
                let why = since.reason_difference_is_harmless(Change::Missing, key, [None; 2]);
                self.census.removed += u64::from(why == Some(DELETED_SINCE));
            }
            Pair::Second(times) if !since.rejected.contains(key) => {
                match since.reason_difference_is_harmless(Change::Extra, key, [None, Some(*times)])
                {
                    Some(_) => self.census.added += 1,
                    None => self.census.lost += 1,
                }
            }
            Pair::Second(_) | Pair::Both(..) => {}
        }
    }
}

impl Backup<'_> {
    /// Compares the ids of the archive with those of all chosen tenants.
    pub(super) async fn compare_all_ids(
        &self,
        job: &Job,
        facts: &BackupFacts,
        progress: &StageProgress,
    ) -> Result<ComparedIds> {
        let since = self.change_evidence_since_start()?;
        let mut found = ComparedIds::default();
        let mut archive = None;
        let mut walk =
            progress.resume_key_walk(|(step, lacking): (ComparedIds, LackingPart)| {
                found.merge_later_range(step);
                since.lacking.add_earlier_findings(lacking);
            })?;
        found.is_resumed = walk.is_resumed();
        let name = &self.request.collection;
        found.listed.copy_evidence_to_client(&self.client, name);

        if self.lineage.needs_archive_version_2() {
            self.compare_remaining_ids(
                self.archive_index_entries(job)?,
                &mut walk,
                &since,
                &mut found,
            )
            .await?;
        } else {
            // An earlier attempt may have skipped this seal, because the collection had no replicas then.
            if self.resumed > 0 && self.counts_prove_completeness(job, facts)? {
                self.seal_archive(job, facts, None)?;
            }
            let archive = archive.insert(self.open_unfinished_archive(facts)?.sealed()?);
            let source = archive.source();
            let lanes = archive_lanes_after_cursor(archive, walk.cursor());
            let archived = Keys::within(&self.seen.live.policy, &source, lanes);
            self.compare_remaining_ids(archived, &mut walk, &since, &mut found)
                .await?;
        }

        let census = &mut found.census;
        if census.lost > 0
            && self
                .were_missed_objects_stored_late(&since, job, archive.as_ref())
                .await?
        {
            census.added += std::mem::take(&mut census.lost);
        }
        Ok(found)
    }

    /// Lists the collection's ids in the keys that `walk` has not covered yet, compares them with the `archived` keys,
    /// and adds the result to `found`.
    async fn compare_remaining_ids(
        &self,
        archived: impl KeyStream<Error = Error>,
        walk: &mut KeyWalk,
        since: &SinceBackup,
        found: &mut ComparedIds,
    ) -> Result<()> {
        let Some(rest) = walk.remaining_keys().cloned() else {
            return Ok(());
        };
        let listing = self.id_listing_source(self.seen.chosen.clone());
        let listing = listing.with_earlier_read_counts(&found.listed.counts);
        let live = Keys::within(&self.seen.live.policy, &listing, vec![rest]);
        let archived = KeysAfter::after_key(walk.cursor(), archived);
        let mut keys = KeyMerge::new(archived, live);
        let mut step = ComparedIds::default();
        loop {
            let next = keys.next().await?;
            if let Some((key, pair)) = &next {
                step.tally_one_sided_id(key, pair, since);
                walk.count_key_as_work(key);
                if !(pair.is_in_second_stream() && walk.is_step_due()) {
                    continue;
                }
            }
            let counts = keys.streams_mut().1.take_counts_by_tenant();
            step.listed = ListedObjects::from_counts_and_evidence(
                counts,
                &self.client,
                &self.request.collection,
            );
            step.counted = listing.take_server_counts();
            let lacking = since
                .lacking
                .findings_for_tenants(step.listed.counts.keys());
            walk.record_keys_done_through(next.as_ref().map(|(key, _)| key), &(&step, lacking))?;
            found.merge_later_range(std::mem::take(&mut step));
            if next.is_none() {
                return Ok(());
            }
        }
    }
}

/// Returns the lanes that read an archive's frames in the order of their keys, without the frames that end at or before
/// `cursor`.
fn archive_lanes_after_cursor(archive: &Archive, cursor: Option<&Key>) -> Vec<Bounds> {
    let is_passed = |frame: u64| {
        let frames = &archive.trailer()?.integrity.frames;
        Some(frames.get(frame as usize)?.last.as_ref()?.0 <= *cursor?)
    };
    let mut lanes = reconcile::key_ordered_archive_lanes(archive);
    lanes.retain(|it| !matches!(it, Bounds::Frames { from, .. } if is_passed(*from) == Some(true)));
    lanes
}
