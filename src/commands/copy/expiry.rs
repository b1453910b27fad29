//! Collections with a time to live. The server lists expired objects until it deletes them, and a copy gives every object
//! new times, so it must leave those out: they would live again.

use jiff::Timestamp;

use crate::error::Result;
use crate::model::{Definition, Filter};
use crate::pipe::Selection;

/// The test for the objects that had expired at some time.
pub(super) struct Expiry<'a> {
    definition: &'a Definition,
    test: String,
}

impl<'a> Expiry<'a> {
    /// `time` is in Unix milliseconds by the server's clock. `None` without a time to live.
    pub fn at(time: i64, definition: &'a Definition) -> Result<Option<Self>> {
        if !definition.has_ttl()? {
            return Ok(None);
        }
        let settings = &definition.value()?["objectTtlConfig"];
        let lifetime = settings["defaultTtl"]
            .as_i64()
            .unwrap_or(0)
            .saturating_mul(1_000);
        let limit = Timestamp::from_millisecond(time.saturating_sub(lifetime)).ok();
        let test = |(name, limit)| format!("{name} <= \"{limit}\"");
        let test = settings["deleteOn"].as_str().zip(limit).map(test);
        Ok(test.map(|test| Expiry { definition, test }))
    }

    /// The selected objects that have expired.
    pub fn expired(&self, selection: Selection) -> Result<Selection> {
        self.narrow(selection, &self.test)
    }

    fn narrow(&self, mut selection: Selection, test: &str) -> Result<Selection> {
        selection.filters.push(Filter::new(test, self.definition)?);
        Ok(selection)
    }
}

/// The selected objects that had not expired at this time.
pub(super) fn alive(selection: Selection, definition: &Definition, time: i64) -> Result<Selection> {
    match Expiry::at(time, definition)? {
        Some(expiry) => expiry.narrow(selection, &format!("not {}", expiry.test)),
        None => Ok(selection),
    }
}

/// Says that lifetimes start again, if they depend on the times of the objects.
pub(super) fn restart_of_lifetimes(target: &Definition) -> Result<Option<&'static str>> {
    let is_by_own_time = target.value()?["objectTtlConfig"]["deleteOn"]
        .as_str()
        .is_some_and(|it| it.starts_with('_'));
    let restarts = target.has_ttl()? && is_by_own_time;
    Ok(restarts.then_some(
        "the time to live of every copied object starts again, because it gets new times",
    ))
}
