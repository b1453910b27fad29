//! Records the progress of a comparison at the end of a job, with everything that it has found so far.
//!
//! Each range of keys is recorded on its own. A step holds all that the result needs of its keys: the differences, the
//! counts and digests of both ends, and what the checks of a live end need. So a resumed comparison has the same result
//! as one that was never interrupted, except that it does not count the vectors of earlier attempts by their lengths.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::end::InspectedEnd;
use super::late_writes::{LackingObjects, LackingPart};
use super::reading::{EntryKind, HashedObject};
use super::report::{Counts, Difference};
use crate::error::Result;
use crate::format::{Digest, Tallies};
use crate::job::Bounds;
use crate::journal::{KeyWalk, StageProgress};
use crate::listing::key_merge::Pair;
use crate::live::progress::ListedObjects;
use crate::model::{Key, Tenant};
use crate::sync::Mutex;

/// What a comparison has found in the keys of one step.
#[derive(Serialize, Deserialize)]
struct Step {
    counts: ObjectCounts,
    shown: Vec<Difference>,
    one: Vec<StepTally>,
    /// The counts and digests of the second end; `None` if they equal those of the first.
    two: Option<Vec<StepTally>>,
    listed: [ListedObjects; 2],
    lacking: LackingPart,
}

/// The number and the digest of the objects of one tenant in one recorded step of a comparison.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct StepTally {
    tenant: Tenant,
    count: u64,
    #[serde(with = "hexadecimal")]
    digest: Digest,
}

/// The numbers of differing, unreadable and explained objects from [`Counts`], in the form in which a step stores them.
#[derive(Serialize, Deserialize)]
struct ObjectCounts {
    missing: u64,
    extra: u64,
    different: u64,
    repeated: u64,
    unreadable: u64,
    explained: BTreeMap<String, u64>,
}

/// The differences and object counts that the finished steps of a comparison have found in one range of keys.
#[derive(Default)]
pub(super) struct RangeFindings {
    pub counts: Counts,
    pub shown: Vec<Difference>,
    /// The numbers and digests of the objects that earlier attempts have read at each end.
    pub earlier: [Tallies; 2],
}

/// Records the progress of a comparison in one range of keys step by step, so that a later attempt can continue there.
pub(super) struct StepRecorder<'a> {
    pub walk: KeyWalk,
    pub found: RangeFindings,
    ends: [&'a InspectedEnd; 2],
    lacking: Option<&'a LackingObjects>,
    /// The numbers and digests of the objects that were read at each end since the last recorded step.
    tallies: [Tallies; 2],
    listed: [ListedObjects; 2],
}

/// Prepares the comparison of these ranges to continue where earlier attempts have stopped. Returns a recorder for each
/// range, and what those attempts have listed at each end. Their findings about objects that the archive lacks are
/// added to `lacking`.
pub(super) fn load_step_recorders<'a>(
    progress: &StageProgress,
    ranges: &[Bounds],
    ends: [&'a InspectedEnd; 2],
    lacking: Option<&'a LackingObjects>,
) -> Result<(Vec<StepRecorder<'a>>, [ListedObjects; 2])> {
    let mut found = Vec::from_iter(ranges.iter().map(|_| RangeFindings::default()));
    let mut listed = <[ListedObjects; 2]>::default();
    let walks = progress.resume_range_walks(ranges, |at, step: Step| {
        let found = &mut found[at];
        found.counts.add_object_counts(step.counts.into());
        found.shown.extend(step.shown);
        let tallies = [&step.one, step.two.as_ref().unwrap_or(&step.one)];
        for (earlier, tallies) in found.earlier.iter_mut().zip(tallies) {
            for it in tallies {
                earlier.add(&it.tenant, it.count, it.digest, None);
            }
        }
        for (all, part) in listed.iter_mut().zip(step.listed) {
            all.merge_later_listing(part);
        }
        if let Some(lacking) = lacking {
            lacking.add_earlier_findings(step.lacking);
        }
    })?;
    let recorder = |(walk, found)| StepRecorder {
        walk,
        found,
        ends,
        lacking,
        tallies: Default::default(),
        listed: Default::default(),
    };
    Ok((walks.into_iter().zip(found).map(recorder).collect(), listed))
}

impl StepRecorder<'_> {
    /// Adds the objects that the two ends have at `key` to the counts and digests that the next step will record. Does
    /// nothing if the progress is not recorded.
    pub fn tally_objects_at_key(&mut self, key: &Key, pair: &Pair<HashedObject, HashedObject>) {
        if !self.walk.is_recorded() {
            return;
        }
        self.walk.count_key_as_work(key);
        for (end, object) in pair.values_of_both_streams().into_iter().enumerate() {
            let Some(object) = object else { continue };
            if object.kind == EntryKind::EndOfEmptyPage {
                self.walk.count_empty_page_as_work();
                continue;
            }
            if let Some(hash) = object.hash {
                self.tallies[end].add(&key.tenant, 1, Digest(hash), None);
            }
            self.ends[end].increment_listed_count(&mut self.listed[end], &key.tenant);
        }
    }

    /// Records one step of the comparison with the given differences. The step ends at the key `last`, or with `None`
    /// at the end of the range.
    pub fn record_step(
        &mut self,
        last: Option<&Key>,
        counts: Counts,
        shown: Vec<Difference>,
    ) -> Result<()> {
        let [one, two] = std::mem::take(&mut self.tallies).map(|it| to_step_tallies(&it));
        let mut listed = std::mem::take(&mut self.listed);
        for (end, listed) in self.ends.iter().zip(&mut listed) {
            end.copy_replica_evidence_to(listed);
        }
        let tenants = listed[1].counts.keys();
        let step = Step {
            counts: ObjectCounts::from(&counts),
            shown,
            two: (two != one).then_some(two),
            one,
            lacking: self
                .lacking
                .map(|it| it.findings_for_tenants(tenants))
                .unwrap_or_default(),
            listed,
        };
        self.walk.record_keys_done_through(last, &step)?;
        self.found.counts.add_object_counts(counts);
        self.found.shown.extend(step.shown);
        Ok(())
    }
}

/// Converts the object count and the digest of each tenant into the form that a step records.
fn to_step_tallies(tallies: &Tallies) -> Vec<StepTally> {
    let all = tallies.list().iter().map(|tally| StepTally {
        tenant: tally.tenant.clone(),
        count: tally.count,
        digest: Digest(tally.digest),
    });
    all.collect()
}

impl From<&Counts> for ObjectCounts {
    fn from(counts: &Counts) -> Self {
        let explained = counts.explained.iter();
        ObjectCounts {
            missing: counts.missing,
            extra: counts.extra,
            different: counts.different,
            repeated: counts.repeated,
            unreadable: counts.unreadable,
            explained: explained.map(|(why, it)| (why.to_string(), *it)).collect(),
        }
    }
}

impl From<ObjectCounts> for Counts {
    fn from(counts: ObjectCounts) -> Self {
        let explained = counts.explained.into_iter();
        Counts {
            missing: counts.missing,
            extra: counts.extra,
            different: counts.different,
            repeated: counts.repeated,
            unreadable: counts.unreadable,
            explained: explained
                .map(|(why, it)| (intern_explanation_text(why), it))
                .collect(),
            ..Counts::default()
        }
    }
}

/// Turns a recorded explanation into the static text that [`Counts`] needs. Each text is leaked once, which is safe
/// because the program has only about a dozen.
fn intern_explanation_text(why: String) -> &'static str {
    static REASONS: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    let mut reasons = REASONS.lock();
    if let Some(known) = reasons.get(why.as_str()) {
        return known;
    }
    let why: &'static str = why.leak();
    reasons.insert(why);
    why
}

/// Serialises a digest as hexadecimal text, which is half as long as a list of its bytes.
mod hexadecimal {
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    use crate::format::Digest;

    /// Writes a digest as hexadecimal text.
    pub fn serialize<S: Serializer>(digest: &Digest, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(digest)
    }

    /// Parses a digest from hexadecimal text.
    pub fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<Digest, D::Error> {
        Digest::parse(&String::deserialize(from)?).map_err(D::Error::custom)
    }
}
