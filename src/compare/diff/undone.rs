//! Tells the writes of a job that a power cut of the server has undone from the edits of applications.
//!
//! The server confirms a write before it is on the disk, so a power cut brings back an earlier version of the object,
//! with its earlier times. An application's edit always leaves a later update time. Two kinds of object are therefore
//! *undone*: one that still has the time of the version that the job has overwritten, and one that lacks only its
//! references and has not been updated since a batch stored it.

use std::collections::BTreeSet;

use super::judge::{ComputedVectors, Judgement, PartsJudge};
use super::report::Comparison;
use crate::error::Result;
use crate::format::Part;
use crate::listing::versions::{Version, Versions};
use crate::model::{Key, Times};
use crate::sync::Mutex;

/// The reason for a difference that no power cut explains.
const WRITTEN_SINCE: &str = "objects that were written after the job's own write";

/// What a job knows about its own writes to one target.
pub(crate) struct OwnWrites {
    /// The target's properties whose references the job has written.
    pub references: BTreeSet<String>,
    /// A time by the target's clock, in Unix milliseconds, before which the job has stored its objects without their
    /// references.
    pub references_began: i64,
    /// The objects that a merge was about to write, each with the update time that it had then.
    pub planned: Option<Versions>,
    /// True if the job has written no object that `planned` lacks.
    pub are_all_planned: bool,
    /// The job has overwritten each differing object that was last updated before this time, unless it has kept or
    /// rejected it. Applies only to objects that `planned` lacks.
    pub overwrites_before: i64,
}

/// The objects that one search for undone writes has found.
#[derive(Default)]
pub(crate) struct UndoneObjects {
    pub undone: BTreeSet<Key>,
    /// Objects that differ only in references and have a later update time. Either the power cut has left a part of
    /// their references, or an application has changed them.
    pub doubtful: BTreeSet<Key>,
}

/// A search for undone writes among the differences that a comparison of a job's target with its source finds.
pub(crate) struct UndoneWrites {
    own: OwnWrites,
    found: Mutex<UndoneObjects>,
}

/// In what an object of the target differs from that of the source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Mismatch {
    /// It only lacks whole lists of references.
    LacksLists,
    /// It differs only in references.
    References,
    Contents,
}

impl UndoneWrites {
    pub fn new(own: OwnWrites) -> Self {
        let found = Mutex::default();
        UndoneWrites { own, found }
    }

    /// True if the comparison may have found undone objects in an earlier attempt, whose keys this search lacks.
    pub fn lacks_earlier_findings(comparison: &Comparison) -> bool {
        comparison.is_resumed && comparison.counts.different > 0
    }

    /// Removes and returns what the search has found.
    pub fn take_findings(&self) -> UndoneObjects {
        std::mem::take(&mut *self.found.lock())
    }
}

impl PartsJudge for UndoneWrites {
    fn forget_judgements(&self) {
        self.take_findings();
    }

    fn classify_parts(
        &self,
        key: &Key,
        times: Times,
        parts: &[Part],
        computed: &ComputedVectors,
    ) -> Result<Judgement> {
        let planned = match &self.own.planned {
            Some(file) => file
                .reader_for_keys(std::slice::from_ref(key))
                .version_of_key(key)?,
            None => None,
        };
        let mismatch = self.own.mismatch_in(parts, computed);
        let mut found = self.found.lock();
        if self.own.is_undone(planned, times, mismatch) {
            found.undone.insert(key.clone());
            return Ok(Judgement::Differs);
        }
        if mismatch != Mismatch::Contents {
            found.doubtful.insert(key.clone());
        }
        Ok(Judgement::Explained(WRITTEN_SINCE))
    }
}

impl OwnWrites {
    /// Sums up the differing `parts` of an object. A computed vector does not count, because it may follow from the
    /// references.
    fn mismatch_in(&self, parts: &[Part], computed: &ComputedVectors) -> Mismatch {
        let of_part = |part: &Part| match part {
            Part::Property { name, one, two } if self.references.contains(name) => {
                let in_target = if computed.is_target_first { one } else { two };
                Some(match in_target {
                    None => Mismatch::LacksLists,
                    Some(_) => Mismatch::References,
                })
            }
            Part::Property { .. } => Some(Mismatch::Contents),
            Part::VectorForm { name, .. } | Part::VectorNumber { name, .. } => {
                let name = name.as_deref().unwrap_or_default();
                (!computed.names.contains(name)).then_some(Mismatch::Contents)
            }
        };
        let worst = parts.iter().filter_map(of_part).max();
        worst.unwrap_or(Mismatch::Contents)
    }

    fn is_undone(&self, planned: Option<Version>, times: Times, mismatch: Mismatch) -> bool {
        let is_overwrite_lost = match planned {
            Some(Version::Updated(overwritten)) => times.updated <= overwritten,
            Some(_) => false,
            None => !self.are_all_planned && times.updated < self.overwrites_before,
        };
        let are_lists_lost = mismatch == Mismatch::LacksLists
            && (planned.is_some() || !self.are_all_planned)
            && times.updated == times.created
            && times.created < self.references_began;
        is_overwrite_lost || are_lists_lost
    }
}

#[cfg(test)]
mod tests {
    use super::Mismatch::{Contents, LacksLists, References};
    use super::*;

    #[test]
    fn only_an_object_without_a_later_write_is_undone() {
        let own = |are_all_planned| OwnWrites {
            references: BTreeSet::new(),
            references_began: 200,
            planned: None,
            are_all_planned,
            overwrites_before: 100,
        };
        let old = Some(Version::Updated(50));
        let new = Some(Version::Uncertain);
        // The last two columns are the results with a whole and with a partial record of the planned writes.
        for (case, planned, created, updated, mismatch, expected) in [
            ("overwritten", old, 10, 50, Contents, [true, true]),
            ("edited since", old, 10, 51, Contents, [false, false]),
            ("old, no record", None, 10, 50, Contents, [false, true]),
            ("edited, no record", None, 10, 150, Contents, [false, false]),
            ("added", new, 150, 150, LacksLists, [true, true]),
            (
                "added, no record",
                None,
                150,
                150,
                LacksLists,
                [false, true],
            ),
            ("lists deleted", new, 150, 250, LacksLists, [false, false]),
            ("replaced later", new, 250, 250, LacksLists, [false, false]),
            ("other lists", new, 150, 150, References, [false, false]),
            ("other values", new, 150, 150, Contents, [false, false]),
        ] {
            let times = Times { created, updated };
            let found = [true, false].map(|it| own(it).is_undone(planned, times, mismatch));
            assert_eq!(found, expected, "{case}");
        }
    }
}
