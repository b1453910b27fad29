//! Compares the times to live of a source and its standby.
//!
//! A time to live that was shortened by mistake must not empty the standby. So a sync accepts only one that deletes
//! less, or one that the user has given the standby too.

use crate::error::Result;
use crate::model::Definition;

/// The time to live of a collection.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum TimeToLive {
    Off,
    On {
        /// The date property or the time of an object from which its lifetime counts.
        field: String,
        seconds: i64,
        hides_expired: bool,
    },
}

impl TimeToLive {
    pub fn of(definition: &Definition) -> Result<Self> {
        if !definition.has_ttl()? {
            return Ok(TimeToLive::Off);
        }
        let settings = &definition.value()?["objectTtlConfig"];
        Ok(TimeToLive::On {
            field: settings["deleteOn"].as_str().unwrap_or_default().to_owned(),
            seconds: settings["defaultTtl"].as_i64().unwrap_or(0),
            hides_expired: settings["filterExpiredObjects"] == true,
        })
    }

    /// True if this one deletes no object earlier than the `other` does.
    pub fn keeps_as_long_as(&self, other: &TimeToLive) -> bool {
        match (self, other) {
            (TimeToLive::Off, _) => true,
            (TimeToLive::On { .. }, TimeToLive::Off) => false,
            (
                TimeToLive::On { field, seconds, .. },
                TimeToLive::On {
                    field: other_field,
                    seconds: other_seconds,
                    ..
                },
            ) => field == other_field && seconds >= other_seconds,
        }
    }

    /// True if this one is longer than the `other`, or is off while the other is on.
    pub fn deletes_less_than(&self, other: &TimeToLive) -> bool {
        self.keeps_as_long_as(other) && !other.keeps_as_long_as(self)
    }
}

/// The schemas whose times to live say which deletions in the source do not count against `--max-deletes`.
pub(super) struct AcceptedExpiry {
    /// The schema for this sync.
    pub now: Definition,
    /// The schema for the next sync; `None` if that is the source's current one.
    pub next: Option<Definition>,
}

impl AcceptedExpiry {
    /// Chooses between the `source` schema and the `last` one that a sync has accepted. The `standby` schema must have
    /// the source's names of properties.
    pub fn choose(last: &Definition, source: &Definition, standby: &Definition) -> Result<Self> {
        let new = TimeToLive::of(source)?;
        let deletes_more = !new.keeps_as_long_as(&TimeToLive::of(last)?);
        let is_confirmed = new.keeps_as_long_as(&TimeToLive::of(standby)?);
        // After a change to a longer one, the standby may still have objects that expired by the last one.
        let now = if deletes_more && is_confirmed {
            source
        } else {
            last
        };
        Ok(AcceptedExpiry {
            now: now.clone(),
            next: (deletes_more && !is_confirmed).then(|| last.clone()),
        })
    }
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::*;

    /// A schema whose objects expire this many seconds after the date in `field`; never for 0.
    pub fn expiring(field: &str, seconds: i64) -> Definition {
        let settings = json!({"enabled": seconds > 0, "deleteOn": field, "defaultTtl": seconds});
        Definition::parse(json!({"class": "A", "objectTtlConfig": settings}).to_string()).unwrap()
    }

    #[test]
    fn a_shorter_time_to_live_explains_deletions_only_once_the_standby_has_it() {
        let seconds = |schema: &Definition| {
            let value = schema.value().unwrap();
            value["objectTtlConfig"]["defaultTtl"].as_i64().unwrap()
        };
        for (schemas, expected) in [
            ([60, 60, 60], (60, None)),
            ([60, 60, 0], (60, None)),
            ([60, 90, 60], (60, None)),
            ([60, 0, 60], (60, None)),
            ([60, 30, 60], (60, Some(60))),
            ([60, 30, 0], (60, Some(60))),
            ([0, 30, 0], (0, Some(0))),
            ([60, 30, 30], (30, None)),
            ([0, 30, 30], (30, None)),
        ] {
            let [last, source, standby] = schemas.map(|it| expiring("seen", it));
            let accepted = AcceptedExpiry::choose(&last, &source, &standby).unwrap();
            let found = (seconds(&accepted.now), accepted.next.as_ref().map(seconds));
            assert_eq!(found, expected, "{schemas:?}");
        }
    }
}
