//! Access to the results of earlier stages of a job.

use crate::engine::Stage;
use crate::error::{Error, Kind, Result};

/// The result of `stage`. The journal commits it with the end of the stage, so a missing result means damage.
pub(crate) fn learned_by<T>(stage: impl Stage, fact: Option<&T>) -> Result<&T> {
    fact.ok_or_else(|| {
        let name = stage.name();
        Error::new(
            Kind::JournalDamaged,
            format!("the journal is damaged: the result of `{name}` is missing"),
        )
        .with_hint("pass --restart to start over")
    })
}
