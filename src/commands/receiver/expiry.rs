//! Which objects have expired in a collection with a time to live.

use jiff::Timestamp;

use crate::commands::receiver::{Caution, Rules};
use crate::count::counted;
use crate::error::Result;
use crate::model::{Definition, Filter, Times};
use crate::pipe::Selection;

/// The test for the objects that had expired at some time.
pub(in crate::commands) struct Expiry<'a> {
    definition: &'a Definition,
    test: String,
    /// The property or the time from which a lifetime counts.
    field: String,
    /// The latest start of a lifetime that is over, in Unix milliseconds.
    pub limit: i64,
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
        let rule = settings["deleteOn"].as_str().zip(limit);
        Ok(rule.map(|(field, limit)| Expiry {
            definition,
            test: format!("{field} <= \"{limit}\""),
            field: field.to_owned(),
            limit: limit.as_millisecond(),
        }))
    }

    /// When the lifetime of an object has started; `None` if a property says that.
    pub fn start(&self, times: Times) -> Option<i64> {
        match self.field.as_str() {
            "_creationTimeUnix" => Some(times.created),
            "_lastUpdateTimeUnix" => Some(times.updated),
            _ => None,
        }
    }

    /// The selected objects that have expired.
    pub fn expired(&self, selection: Selection) -> Result<Selection> {
        self.narrow(selection, &self.test)
    }

    /// The selected objects that had not expired at this time. The server lists expired objects until it deletes them, and a
    /// write would give them new lifetimes.
    pub fn alive(selection: Selection, definition: &'a Definition, time: i64) -> Result<Selection> {
        match Expiry::at(time, definition)? {
            Some(it) => it.narrow(selection, &format!("not {}", it.test)),
            None => Ok(selection),
        }
    }

    /// Says that lifetimes start again, if they depend on the times of the objects.
    pub fn restart(target: &Definition) -> Result<Option<&'static str>> {
        let restarts = target.has_ttl()? && !Expiry::is_by_property(target)?;
        Ok(restarts.then_some(
            "the time to live starts again for every written object, because it gets new times",
        ))
    }

    /// True if a property decides when an object expires. The server's own times start again with a write.
    pub fn is_by_property(definition: &Definition) -> Result<bool> {
        let value = definition.value()?;
        let name = value["objectTtlConfig"]["deleteOn"].as_str();
        Ok(definition.has_ttl()? && name.is_some_and(|name| !name.starts_with('_')))
    }

    /// The selected objects that have expired as soon as they are written to `target`; `None` if there can be none.
    pub fn on_arrival(
        selection: Selection,
        target: &'a Definition,
        time: i64,
    ) -> Result<Option<Selection>> {
        if !Expiry::is_by_property(target)? {
            return Ok(None);
        }
        // The server refuses a rule that names no date property, and says why.
        Ok(Expiry::at(time, target)?.and_then(|it| it.expired(selection).ok()))
    }

    fn narrow(&self, mut selection: Selection, test: &str) -> Result<Selection> {
        selection.filters.push(Filter::new(test, self.definition)?);
        Ok(selection)
    }
}

impl Rules {
    /// Says that the target will delete this number of the written objects.
    pub fn expired(&self, count: u64) -> Option<Caution> {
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
