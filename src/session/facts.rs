//! Access to the facts of a job: the results of its finished stages, which the journal keeps for later stages.
//!
//! A stage may rely on the results of the stages before it. This module turns a missing result into the same error for
//! every kind of job.

use crate::engine::Stage;
use crate::error::{Error, Kind, Restart, Result};

/// Returns `fact`, the result that the finished `stage` has recorded. The journal commits that result together with the
/// end of the stage, so `None` is reported as a damaged journal.
pub(crate) fn require_stage_result<T>(stage: impl Stage, fact: Option<&T>) -> Result<&T> {
    fact.ok_or_else(|| {
        let name = stage.name();
        Error::new(
            Kind::JournalDamaged,
            format!("the journal is damaged: the result of `{name}` is missing"),
        )
        .with_restart_hint(Restart::pass_to("start over"))
    })
}
