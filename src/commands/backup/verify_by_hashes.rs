//! `--verify` without a private key: compares the collection with the hashes that were made while the archive was written.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::archive::ObjectIndexEntry;
use crate::commands::backup::job::Backup;
use crate::commands::backup::versions::LiveVersion;
use crate::compare::diff::{Change, LATE, LackingPart, SinceBackup};
use crate::compare::verify::stage::Verification;
use crate::count::{counted, grouped};
use crate::error::Result;
use crate::event::{Notice, UNDECRYPTED_NOTE};
use crate::format::{Digest, Shape};
use crate::job::{Job, Verdict};
use crate::journal::StageProgress;
use crate::listing::key_merge::{KeyMerge, KeysAfter, Pair};
use crate::live::progress::ListedObjects;
use crate::model::{Key, Times};

/// The maximum number of differing objects that the report names.
const NAMED: u64 = 10;

/// The findings of comparing the hashes of archived objects with those of the collection, for one range of keys or for
/// all keys.
#[derive(Default, Serialize, Deserialize)]
struct ComparedHashes {
    /// The sum of the objects' hashes in the archive, and the same sum for the collection.
    digests: [[u8; 32]; 2],
    /// The number of objects in the collection.
    objects: u64,
    differences: u64,
    /// The number of differences that are objects which the archive lacks.
    lacking: u64,
    named: Vec<Key>,
    explained: BTreeMap<String, u64>,
    listed: ListedObjects,
}

impl ComparedHashes {
    /// Adds the first of the `hashes` to the sum for the archive, and the second to the sum for the collection.
    fn add_to_hash_sums(&mut self, hashes: [[u8; 32]; 2]) {
        for (sum, hash) in self.digests.iter_mut().zip(hashes) {
            *sum = Digest(*sum).plus(Digest(hash)).0;
        }
    }

    /// Adds the findings of a `later` range of keys to these findings.
    fn merge_later_range(&mut self, later: ComparedHashes) {
        self.add_to_hash_sums(later.digests);
        self.objects += later.objects;
        self.differences += later.differences;
        self.lacking += later.lacking;
        self.named.extend(later.named);
        self.named.truncate(NAMED as usize);
        for (why, count) in later.explained {
            *self.explained.entry(why).or_default() += count;
        }
        self.listed.merge_later_listing(later.listed);
    }

    fn compare_and_count_object(
        &mut self,
        key: &Key,
        pair: &Pair<ObjectIndexEntry, LiveVersion>,
        since: &SinceBackup,
    ) {
        let (archived, live, change) = match pair {
            Pair::First(old) => (Some(old), None, Change::Missing),
            Pair::Second(now) => (None, Some(now), Change::Extra),
            Pair::Both(old, now) => (Some(old), Some(now), Change::Different),
        };
        let hashes = [archived.map(|it| it.hash), live.and_then(|it| it.hash)];
        self.add_to_hash_sums(hashes.map(Option::unwrap_or_default));
        self.objects += u64::from(live.is_some());
        if archived.is_some() && hashes[0] == hashes[1] {
            return;
        }
        let then = archived.map(|entry| Times {
            created: 0,
            updated: entry.updated,
        });
        match since.reason_difference_is_harmless(change, key, [then, live.map(|it| it.times)]) {
            Some(why) => *self.explained.entry(why.to_owned()).or_default() += 1,
            None => {
                self.differences += 1;
                self.lacking += u64::from(change == Change::Extra);
                self.named
                    .extend((self.differences <= NAMED).then(|| key.clone()));
            }
        }
    }
}

impl Backup<'_> {
    /// Compares the hashes of the archived objects with those of the objects in the collection. It continues where an
    /// earlier attempt has stopped, and returns the findings for all objects.
    async fn compare_remaining_hashes(
        &self,
        job: &Job,
        since: &SinceBackup,
        progress: &StageProgress,
    ) -> Result<ComparedHashes> {
        let mut found = ComparedHashes::default();
        let mut walk =
            progress.resume_key_walk(|(step, lacking): (ComparedHashes, LackingPart)| {
                found.merge_later_range(step);
                since.lacking.add_earlier_findings(lacking);
            })?;
        if walk.remaining_keys().is_none() {
            return Ok(found);
        }
        let shape = Shape::of(&self.definition_at_start()?)?;
        let live = self.stream_live_versions(Some(shape), &walk, &found.listed)?;
        let mut pairs = KeyMerge::new(
            KeysAfter::after_key(walk.cursor(), self.archive_index_entries(job)?),
            live,
        );
        let mut step = ComparedHashes::default();
        loop {
            let next = pairs.next().await?;
            if let Some((key, pair)) = &next {
                step.compare_and_count_object(key, pair, since);
                walk.count_key_as_work(key);
                if !(pair.is_in_second_stream() && walk.is_step_due()) {
                    continue;
                }
            }
            step.listed = pairs.streams_mut().1.take_tenant_object_counts();
            let lacking = since
                .lacking
                .findings_for_tenants(step.listed.counts.keys());
            walk.record_keys_done_through(next.as_ref().map(|(key, _)| key), &(&step, lacking))?;
            found.merge_later_range(std::mem::take(&mut step));
            self.session
                .reporter
                .notice(Notice::Counted(found.objects, None));
            if next.is_none() {
                return Ok(found);
            }
        }
    }

    /// Returns the result of the comparison, and its details for `verification.json`.
    pub(super) async fn verify_against_index_hashes(
        &self,
        job: &Job,
        progress: &StageProgress,
    ) -> Result<(Verification, String)> {
        let since = self.change_evidence_since_start()?;
        let ComparedHashes {
            digests,
            objects,
            mut differences,
            lacking,
            named,
            mut explained,
            ..
        } = self.compare_remaining_hashes(job, &since, progress).await?;
        self.record_changed_inactive_tenants(&since)?;

        let digests = digests.map(Digest);
        let sentence = |key| format!("archive and collection differ in object {key}");
        let mut findings = Vec::from_iter(named.iter().map(sentence));

        if lacking > 0
            && lacking == differences
            && self
                .were_missed_objects_stored_late(&since, job, None)
                .await?
        {
            *explained.entry(LATE.to_owned()).or_default() += std::mem::take(&mut differences);
            findings.clear();
        }

        if differences > NAMED {
            findings.push(format!(
                "and {}",
                counted(differences - NAMED, "more difference")
            ));
        }
        let reasons = explained.iter();
        findings.extend(reasons.map(|(why, count)| format!("{why}: {}", grouped(*count))));
        findings.push(UNDECRYPTED_NOTE.to_owned());

        let report = json!({
            "objects": objects, "digest": digests[1].to_string(), "differences": differences,
            "explained": explained, "is_decrypted": false,
        });
        let found = Verification {
            verdict: match differences {
                0 => Verdict::Complete,
                _ => Verdict::Different,
            },
            findings,
            digests: Some(digests.map(|digest| digest.to_string())),
        };
        Ok((found, report.to_string()))
    }
}
