//! Collections with a time to live. The server lists expired objects until it deletes them, and a copy gives every object
//! new times, so it must leave those out: they would live again.

pub(super) use crate::commands::receiver::Expiry;
use crate::error::Result;
use crate::model::Definition;
use crate::pipe::Selection;

/// The selected objects that had not expired at this time.
pub(super) fn alive(selection: Selection, definition: &Definition, time: i64) -> Result<Selection> {
    match Expiry::at(time, definition)? {
        Some(expiry) => expiry.alive(selection),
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
