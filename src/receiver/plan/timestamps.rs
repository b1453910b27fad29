//! Warns that restored or copied objects get new creation and update times.
//!
//! The server sets both times again for every object that a job writes. That changes the results of queries if the
//! collection indexes these times, so the plan then has a caution.

use crate::error::Result;
use crate::model::Definition;
use crate::receiver::{Caution, TargetRules};

impl TargetRules {
    /// Returns a caution that sorting and filtering by creation or update time will give other results after the job,
    /// because the server sets new times. `None` unless the target's schema has `indexTimestamps`.
    pub fn new_timestamps_warning(&self, target: &Definition) -> Result<Option<Caution>> {
        let is_indexed = target.value()?["invertedIndexConfig"]["indexTimestamps"] == true;
        Ok(is_indexed.then(|| Caution {
            topic: "times",
            text: format!(
                "the server sets new creation and update times, so sorting and filtering by them \
                 (`indexTimestamps`) gives other results after the {}",
                self.words.verb
            ),
        }))
    }
}
