//! Explains the differences that `--verify` finds after `--force-schema` has written texts as dates or UUIDs.
//!
//! The server stores such values in its own spelling, such as `Z` for `+00:00`, however often they are written.

use serde_json::{Map, Value, json};

use crate::error::Result;
use crate::job::Verdict;
use crate::model::{DataType, PropertyType, stored_name};
use crate::receiver::{Target, TargetFacts};

impl Target<'_> {
    /// The advice for the report if `--verify` has found differences that the types of the target may have caused.
    pub fn respelling_advice(&self, facts: &impl TargetFacts) -> Result<Option<String>> {
        let verification = facts.common_facts().verification.as_ref();
        if verification.is_none_or(|it| it.verdict != Verdict::Different) {
            return Ok(None);
        }
        let found = facts.result_of_create_stage()?.definition.properties()?;
        let patch = retyping_patch(&self.definition.properties()?, &found);
        let words = self.rules.words;
        Ok(patch.map(|patch| {
            format!(
                "the server respells a value whose property has another type than in {}, and writing it again \
                 does not help; to accept that, pass --schema-patch with a file that holds `{}`; for the exact text, {}",
                words.origin,
                json!({"properties": patch}),
                words.new_target_hint
            )
        }))
    }
}

/// The patches, by name, for the `wanted` properties that are dates or UUIDs only in `found`; `None` if there are none.
fn retyping_patch(wanted: &[PropertyType], found: &[PropertyType]) -> Option<Map<String, Value>> {
    let patches = Map::from_iter(wanted.iter().filter_map(|old| {
        let name = stored_name(&old.name);
        let new = found.iter().find(|it| stored_name(&it.name) == name)?;
        let patch = match new.data_type {
            DataType::Date | DataType::Uuid if new.data_type != old.data_type => {
                json!({"dataType": [new.type_name()]})
            }
            _ => json!({"nestedProperties": retyping_patch(&old.nested, &new.nested)?}),
        };
        Some((old.name.clone(), patch))
    }));
    (!patches.is_empty()).then_some(patches)
}
