//! Words the way on for a restore or a copy that cannot continue in its target: cancel the job, and merge with `skip`.
//!
//! That way loses nothing, whoever has written to the collection. So it comes before any advice that deletes.

use super::SchemaChange;
use crate::job::JobId;
use crate::journal::State;
use crate::printed;
use crate::recorded::notes::CATCH_UP;
use crate::recorded::{ExactKind, JobSettings};

/// What the hint to merge must know about the stopped job.
#[derive(Clone, Debug)]
pub(crate) struct MergeAdvice {
    job: JobId,
    verb: &'static str,
    /// The words, after a space, that name the job's flags which do not go with such a merge. Empty if it has none.
    without: &'static str,
}

impl MergeAdvice {
    /// The advice for the job with this `state`. `None` unless that is a restore or a copy, because no merge completes
    /// a drill or a sync.
    pub fn for_job(state: &State, switches_alias: bool) -> Option<Self> {
        let identity = &state.spec.identity;
        let verb = match ExactKind::of(identity) {
            ExactKind::Restore => "restore",
            ExactKind::Copy => "copy",
            ExactKind::Backup
            | ExactKind::Drill
            | ExactKind::Repair
            | ExactKind::Sync
            | ExactKind::Clear
            | ExactKind::Deletion => return None,
        };
        let without = if CATCH_UP.is_in(state) {
            " without the flags that catch up, block writes or switch an alias, and"
        } else if JobSettings::of(identity).replaces() {
            " without --replace and --backup-to, and"
        } else if switches_alias {
            " without --switch-alias, and"
        } else {
            ""
        };
        let job = state.job.clone();
        Some(MergeAdvice { job, verb, without })
    }

    /// The hint for a collection whose schema has this `change`, if it has any.
    pub fn hint(&self, change: Option<&SchemaChange>) -> String {
        let MergeAdvice { job, verb, without } = self;
        let cancel = printed::jobs_cancel(job);
        match change.map_or(Some(String::new()), SchemaChange::further_merge_flags) {
            Some(flags) => format!(
                "to keep what the collection holds and add the missing objects, run `{cancel}`, \
                 and repeat the {verb}{without} with --merge --on-conflict skip{flags}"
            ),
            None => format!("run `{cancel}`, and {verb} under another name"),
        }
    }

    /// The hint for a collection that the job cannot identify, and for which the user may vouch with these `flags`.
    pub fn hint_unless_vouched_for(&self, flags: &str) -> String {
        let otherwise = self.hint(None);
        format!("if you know that it is the same collection, pass {flags}; otherwise, {otherwise}")
    }
}
