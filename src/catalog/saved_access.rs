//! Whether the roles and users of a run are still needed: because no later run has saved any, or because they have
//! vanished from the server since.
//!
//! The backup that finds all roles or all users gone marks the run that saved them last. The archives of that run, and
//! with them its record, are then kept until a second mark settles the loss: because somebody has accepted it, or
//! because they are back.

use super::runs::RunRecord;
use crate::error::Result;
use crate::storage::Storage;

/// The kind of a run's file which says that a later backup has found none of the run's roles, or none of its users.
const VANISHED: &str = "access-vanished";
/// The kind of a run's file which says that nobody needs the run's roles and users any more.
const SETTLED: &str = "access-settled";

impl RunRecord {
    /// True if a later backup has found all of this run's roles or users gone, and nothing has settled that since.
    pub fn has_vanished_access(&self) -> bool {
        self.has_mark(VANISHED) && !self.is_access_settled()
    }

    /// True if somebody has accepted the loss of this run's roles and users, or a later backup has saved them again.
    pub fn is_access_settled(&self) -> bool {
        self.has_mark(SETTLED)
    }

    /// True if the run has saved roles and users, and an archive. Only an archive leads a restore to them.
    pub fn has_restorable_access(&self) -> bool {
        self.has_attachments() && self.archives().next().is_some()
    }

    /// Records that the server has none of this run's roles, or none of its users.
    pub fn mark_access_vanished(&self, storage: &dyn Storage) -> Result<()> {
        self.write_mark(storage, VANISHED)
    }

    /// Leaves the archives and the record of this run to the retention policy again.
    pub fn mark_access_settled(&self, storage: &dyn Storage) -> Result<()> {
        self.write_mark(storage, SETTLED)
    }
}

/// The last of the `runs` of one cluster, oldest first, that has saved roles and users. `None` if its server had none,
/// or if somebody has accepted their loss.
pub(crate) fn last_run_with_access<'a>(
    mut runs: impl DoubleEndedIterator<Item = &'a RunRecord>,
) -> Option<&'a RunRecord> {
    let last = runs.rfind(|it| it.has_restorable_access())?;
    let summary = last.access.as_ref();
    let is_empty = summary.is_some_and(|it| it.without_built_in_role().is_empty());
    (!is_empty && !last.is_access_settled()).then_some(last)
}

/// The archives that a prune must keep, because only their runs have roles and users that have vanished; each with the reason.
pub(crate) fn archives_of_vanished_access(runs: &[RunRecord]) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for run in runs.iter().filter(|it| it.has_vanished_access()) {
        let why = format!(
            "run {} has roles and users that the server has lost",
            run.id
        );
        all.extend(run.archives().map(|it| (it.file.clone(), why.clone())));
    }
    all
}
