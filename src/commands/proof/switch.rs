//! The proof that lets a job point an alias at its target.

use crate::error::Result;
use crate::job::Verdict;

/// Proves that the last check of a job's targets has just found them complete. It serves one try at the switch: after a
/// failure and a wait, the job needs a new proof.
pub(in crate::commands) struct ReadyForSwitch(());

impl ReadyForSwitch {
    /// Runs the last `check` before a switch. Returns `None` unless its verdict is that every target is complete.
    pub async fn after(check: impl Future<Output = Result<Verdict>>) -> Result<Option<Self>> {
        Ok((check.await? == Verdict::Complete).then_some(ReadyForSwitch(())))
    }
}
