//! Works out which objects have expired in a collection that has a time to live (TTL).
//!
//! A copy leaves out expired objects that the source still lists, because writing them would give them new lifetimes.
//! Restores and copies warn if the target will delete objects as soon as they are written. This module only builds the
//! filters and the warnings; the server deletes the objects.

use crate::count::counted;
use crate::error::Result;
use crate::model::{Definition, ExpirySettings, Filter, Times};
use crate::pipe::Selection;
use crate::receiver::{Caution, TargetRules};

/// The time-to-live rule of a collection, evaluated at one moment: tells which objects had expired by then.
pub(crate) struct TimeToLiveRule<'a> {
    definition: &'a Definition,
    /// The filter expression that matches expired objects, in the syntax of `--where`.
    expired_filter: String,
    /// The schema's `deleteOn`: the date property, or the creation or update time, from which an object's lifetime
    /// counts.
    field: String,
    /// An object has expired if its lifetime started at or before this time, in Unix milliseconds.
    pub limit: i64,
}

impl<'a> TimeToLiveRule<'a> {
    /// Evaluates the time-to-live rule of the schema at `time`, in Unix milliseconds by the server's clock. `None` if
    /// the collection has no time to live.
    pub fn from_schema_at_time(time: i64, definition: &'a Definition) -> Result<Option<Self>> {
        Ok(ExpirySettings::of(definition)?.and_then(|settings| {
            Some(TimeToLiveRule {
                definition,
                expired_filter: settings.expired_filter(time)?,
                limit: settings.latest_expired_start(time)?.as_millisecond(),
                field: settings.field,
            })
        }))
    }

    /// The time at which the lifetime of an object with these creation and update `times` started; `None` if lifetimes
    /// count from a date property instead.
    pub fn start_of_object_lifetime(&self, times: Times) -> Option<i64> {
        match self.field.as_str() {
            "_creationTimeUnix" => Some(times.created),
            "_lastUpdateTimeUnix" => Some(times.updated),
            _ => None,
        }
    }

    /// Narrows the selection to the objects whose time to live has expired.
    pub fn narrow_selection_to_expired(&self, selection: Selection) -> Result<Selection> {
        self.add_filter_to_selection(selection, &self.expired_filter)
    }

    /// Narrows the selection to the objects whose time to live had not expired at `time`. The server lists expired
    /// objects until it deletes them, and writing them to a target would give them new lifetimes.
    pub fn narrow_selection_to_unexpired(
        selection: Selection,
        definition: &'a Definition,
        time: i64,
    ) -> Result<Selection> {
        match TimeToLiveRule::from_schema_at_time(time, definition)? {
            Some(it) => {
                it.add_filter_to_selection(selection, &format!("not {}", it.expired_filter))
            }
            None => Ok(selection),
        }
    }

    /// The note that the time to live of every written object starts again. `None` unless the `target` schema counts
    /// lifetimes from the creation or update time, which a write resets.
    pub fn restarted_lifetimes_note(target: &Definition) -> Result<Option<&'static str>> {
        let restarts = target.has_ttl()? && !TimeToLiveRule::expires_by_date_property(target)?;
        Ok(restarts.then_some(
            "the time to live starts again for every written object, because it gets new times",
        ))
    }

    /// True if the collection has a time to live that counts from a date property. Unlike the creation and update
    /// times, such a property is not reset when the object is written.
    pub fn expires_by_date_property(definition: &Definition) -> Result<bool> {
        let value = definition.value()?;
        let name = value["objectTtlConfig"]["deleteOn"].as_str();
        Ok(definition.has_ttl()? && name.is_some_and(|name| !name.starts_with('_')))
    }

    /// Narrows the selection to the objects that are already expired when they are written to `target` at `time`.
    /// `None` if there can be no such objects, because the target has no time to live that counts from a date property.
    pub fn select_already_expired(
        selection: Selection,
        target: &'a Definition,
        time: i64,
    ) -> Result<Option<Selection>> {
        if !TimeToLiveRule::expires_by_date_property(target)? {
            return Ok(None);
        }
        // The filter fails for a rule that names no date property. The server refuses such a rule itself, and says why.
        Ok(TimeToLiveRule::from_schema_at_time(time, target)?
            .and_then(|it| it.narrow_selection_to_expired(selection).ok()))
    }

    /// Adds the filter expression `test` to the selection.
    fn add_filter_to_selection(&self, mut selection: Selection, test: &str) -> Result<Selection> {
        selection.filters.push(Filter::new(test, self.definition)?);
        Ok(selection)
    }
}

impl TargetRules {
    /// The warning that the target's time to live will delete `count` of the written objects, with a way to keep them.
    /// `None` if `count` is 0.
    pub fn expired_objects_warning(&self, count: u64) -> Option<Caution> {
        let remedy = if self.merge {
            "switch off the time to live of the collection and pass --force-schema"
        } else {
            r#"pass --schema-patch with the patch {"objectTtlConfig":null}"#
        };
        (count > 0).then(|| Caution {
            topic: "time to live",
            text: format!(
                "the server will delete {}; to keep such objects, {remedy}",
                counted(count, "expired object")
            ),
        })
    }
}
