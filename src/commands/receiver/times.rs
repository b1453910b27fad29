//! The creation and update times, which the server sets again for every object that a job writes.

use crate::commands::receiver::{Caution, Rules};
use crate::error::Result;
use crate::model::Definition;

impl Rules {
    /// Says that the order changes, if applications can sort and filter this target by these times.
    pub fn new_times(&self, target: &Definition) -> Result<Option<Caution>> {
        let is_indexed = target.value()?["invertedIndexConfig"]["indexTimestamps"] == true;
        Ok(is_indexed.then(|| Caution {
            topic: "times",
            text: format!(
                "the server sets new creation and update times, so sorting and filtering by them (`indexTimestamps`) gives other results after the {}",
                self.words.verb
            ),
        }))
    }
}
