//! The stages of a clear, and their results.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::engine;
use crate::error::Result;
use crate::session::facts::require_stage_result;

/// The stages of a clear. They run before and after the pass that deletes objects by id, which has nothing to do if the
/// collection is re-created.
#[derive(Clone, Copy, Debug)]
pub(super) enum Stage {
    /// Deletes the collection without re-creating it.
    Delete,
    /// Checks with a scratch collection that the server re-creates the schema exactly.
    CheckDefinition,
    /// Counts the objects of inactive tenants for the report, before the collection is re-created.
    CountInactive,
    /// Deletes the collection and creates it again.
    Recreate,
    /// Counts the selected objects that remain after the clear.
    CountLeft,
    /// Deactivates the tenants that the job has activated. This is a stage of its own because no later attempt would
    /// deactivate them for a finished job.
    Deactivate,
    /// Makes sure that searches find the objects which remain in the tenants that the job has deactivated.
    MakeSearchable,
}

impl engine::Stage for Stage {
    fn name(self) -> &'static str {
        match self {
            Stage::Delete => "delete",
            Stage::CheckDefinition => "check definition",
            Stage::CountInactive => "count inactive",
            Stage::Recreate => "re-create",
            Stage::CountLeft => "count left",
            Stage::Deactivate => "deactivate",
            Stage::MakeSearchable => "make searchable",
        }
    }
}

/// The results of a clear's finished stages, which the journal keeps.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct ClearFacts {
    pub check: Option<SchemaCheck>,
    inactive: Option<u64>,
    /// The first setting of the re-created collection that differs from the original.
    pub differs: Option<String>,
    left: Option<ObjectsLeft>,
    /// The inactive tenants with a graph index that may have lost some of their objects, but not all.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub thinned: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub search: Option<SearchOutcome>,
}

/// The result of [`Stage::MakeSearchable`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct SearchOutcome {
    /// True if searches may still miss some of the remaining objects.
    pub is_incomplete: bool,
    pub notes: Vec<String>,
}

impl engine::Learned for ClearFacts {
    const VERSION: u32 = 1;
}

/// The result of [`Stage::CheckDefinition`]: whether the server re-creates the schema exactly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum SchemaCheck {
    /// A server of this version re-creates the schema exactly.
    Passed(String),
    /// The check has found that deleting and re-creating the collection would change its schema. The text says why.
    Failed(String),
}

/// The result of [`Stage::CountLeft`]: how many objects remain after a clear, and why.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct ObjectsLeft {
    /// The number of selected objects that are still in the collection.
    pub all: u64,
    /// The number of remaining objects that the server does not delete.
    pub stuck: u64,
    /// The number of objects that could not be read, so that nobody can tell whether they match the filter. The clear
    /// keeps them.
    #[serde(default)]
    pub unread: u64,
    /// The number of deleted witnesses: the objects that identify the collection, which are deleted last.
    pub witnesses: u64,
    /// The number of objects, selected or not, that the cleared tenants still hold. Jobs before 0.1.10 lack it.
    pub total: Option<u64>,
}

impl ClearFacts {
    pub fn set_inactive_object_count(&mut self, objects: u64) {
        self.inactive = Some(objects);
    }

    pub fn inactive_object_count(&self) -> Result<u64> {
        require_stage_result(Stage::CountInactive, self.inactive.as_ref()).copied()
    }

    pub fn set_remaining_object_counts(&mut self, left: ObjectsLeft) {
        self.left = Some(left);
    }

    /// The recorded numbers of objects that remain after the clear. Fails if [`Stage::CountLeft`] has not finished.
    pub fn remaining_object_counts(&self) -> Result<ObjectsLeft> {
        require_stage_result(Stage::CountLeft, self.left.as_ref()).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Kind;

    #[test]
    fn a_missing_count_is_damage_instead_of_zero() {
        let facts = ClearFacts::default();
        for error in [
            facts.remaining_object_counts().err(),
            facts.inactive_object_count().err(),
        ] {
            assert_eq!(error.unwrap().kind(), Kind::JournalDamaged);
        }
    }
}
