//! Says whether a finished backup counts as complete, although it could not measure its replicas.

use crate::job::Verdict;
use crate::journal::State;
use crate::recorded::notes::ONLY_UNMEASURED;

/// True if the archive of this finished backup counts as complete. So does one that is only unmeasured, although its job
/// exits 3: on such a server, no archive would ever be pruned otherwise.
pub(in crate::commands) fn counts_as_complete_backup(job: &State) -> bool {
    job.exit_code == Some(0) || is_only_unmeasured(job)
}

/// True for a finished backup that has exited with 3 only because it could not measure its replicas.
pub(in crate::commands) fn is_only_unmeasured(job: &State) -> bool {
    job.exit_code == Some(Verdict::Incomplete.exit_code()) && ONLY_UNMEASURED.is_in(job)
}
