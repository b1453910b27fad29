//! Defines how a comparison asks whether a difference between two objects counts.
//!
//! `merge` finds the differences, and a [`Judge`] decides whether each is real, has a known reason, or is ignored. The
//! judges of jobs are in `after_backup`, `after_restore` and `after_copy`.

use std::collections::BTreeSet;

use super::late_writes::LackingObjects;
use super::report::Change;
use crate::error::Result;
use crate::format::{Part, ProtectedParts};
use crate::model::{Key, Times};

/// The decision whether a difference in one object counts as a real difference, has a known reason, or is ignored.
pub(super) enum Judgement {
    Differs,
    /// The difference has this known reason, and is counted under it.
    Explained(&'static str),
    /// The difference does not matter for this comparison, and is not counted.
    Ignored,
}

/// Decides for a comparison whether each difference between objects is a real difference, has a known reason, or is
/// ignored.
pub(super) trait Judge: Sync {
    /// Decides whether a difference in one object is real, explained or ignored. `times` are the object's times of
    /// creation and update at the second end, if it exists there.
    fn classify_difference(&self, change: Change, key: &Key, times: Option<Times>) -> Judgement;

    /// Decides like [`Judge::classify_difference`] whether a difference is real, explained or ignored, from the
    /// object's times at both ends.
    fn classify_with_both_times(
        &self,
        change: Change,
        key: &Key,
        times: [Option<Times>; 2],
    ) -> Judgement {
        self.classify_difference(change, key, times[1])
    }

    /// Tells the judge that both ends were read completely and are about to be read again, because a replica was stale.
    fn on_read_repeated(&self) {}

    /// Tells the judge that both ends have this object. `times` are those at the second end.
    fn on_object_in_both(&self, _key: &Key, _times: Times) {}

    /// Tells the judge that both ends have this object with the same contents. `times` are those at the second end.
    fn on_equal_object(&self, _key: &Key, _times: Times) {}

    /// Tells the judge that a read of both ends starts, so that its judgements from an earlier read no longer count.
    fn reset_for_new_read(&self) {}

    /// Returns the judge's record of the objects that the archive lacks, if the judge keeps such a record. A resumed
    /// comparison adds the findings of earlier attempts to that record.
    fn objects_missing_from_archive(&self) -> Option<&LackingObjects> {
        None
    }

    /// True if it is no difference that the first end has several equal copies of an object which the second end has
    /// once.
    fn allows_repeated_objects(&self) -> bool {
        false
    }

    /// True if the values of `blobHash` properties count. They do not in the check of a job, which cannot write them.
    fn compares_blob_hashes(&self) -> bool {
        false
    }

    /// Returns the vectors that the target may have computed, which the other end need not have.
    fn vectors_target_may_compute(&self) -> Option<&ComputedVectors> {
        None
    }

    /// Returns the parts of the target's objects that a merge has left alone wherever its source says nothing about
    /// them. [`ComputedVectors::is_target_first`] says which end is the target.
    fn parts_target_may_keep(&self) -> Option<&ProtectedParts> {
        None
    }

    /// Returns the judge that has the last word on the objects whose contents this one finds different. It needs
    /// [`Judge::vectors_target_may_compute`].
    fn judge_of_parts(&self) -> Option<&dyn PartsJudge> {
        None
    }
}

/// Decides from its differing properties and vectors whether the difference in an object counts.
pub(super) trait PartsJudge: Sync {
    /// Judges an object that differs in these `parts`, and has these `times` in the target.
    fn classify_parts(
        &self,
        key: &Key,
        times: Times,
        parts: &[Part],
        computed: &ComputedVectors,
    ) -> Result<Judgement>;

    /// Tells the judge that a read of both ends starts, so that its judgements from an earlier read no longer count.
    fn forget_judgements(&self);
}

/// The reason for a difference that consists of [`Judge::parts_target_may_keep`].
pub(super) const KEEPS_UNSTATED_PARTS: &str =
    "objects that keep a value or a vector which the merged data lacks";

/// The vectors that the modules of a target compute for objects that arrive without them.
#[derive(Default)]
pub(super) struct ComputedVectors {
    /// The names of the computed vectors. The empty name stands for the unnamed vector.
    pub names: BTreeSet<String>,
    pub is_target_first: bool,
}

impl ComputedVectors {
    pub const WHY: &str = "objects with a vector that the server has computed";

    /// True if the difference is a vector that the target may have computed, and that the other end lacks.
    pub fn is_target_added_vector(&self, part: &Part) -> bool {
        let Part::VectorForm { name, one, two } = part else {
            return false;
        };
        let original = if self.is_target_first { two } else { one };
        original.is_none() && self.names.contains(name.as_deref().unwrap_or_default())
    }
}
