//! The settings by which the objects of a collection expire, and the filters that follow from them.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Definition, Filter, Tenant};
use crate::error::Result;

/// The time to live of a collection, as its schema states it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExpirySettings {
    /// The schema's `deleteOn`: the date property, or the creation or update time, from which a lifetime counts.
    pub field: String,
    seconds: i64,
    /// True if queries leave out the expired objects that the server has not deleted yet.
    #[serde(skip)]
    hides_expired: bool,
}

impl ExpirySettings {
    /// The settings in this schema; `None` if its objects do not expire.
    pub fn of(definition: &Definition) -> Result<Option<Self>> {
        if !definition.has_ttl()? {
            return Ok(None);
        }
        let settings = &definition.value()?["objectTtlConfig"];
        Ok(settings["deleteOn"].as_str().map(|field| ExpirySettings {
            field: field.to_owned(),
            seconds: settings["defaultTtl"].as_i64().unwrap_or(0),
            hides_expired: settings["filterExpiredObjects"] == true,
        }))
    }

    /// Like [`ExpirySettings::of`], but only if lifetimes count from the creation or update time, so that a write
    /// starts them again.
    pub fn restarted_by_writes(definition: &Definition) -> Result<Option<Self>> {
        Ok(ExpirySettings::of(definition)?.filter(|it| it.field.starts_with('_')))
    }

    /// The latest start of a lifetime that has ended at `time`, in Unix milliseconds. `None` if that is no valid time.
    pub fn latest_expired_start(&self, time: i64) -> Option<Timestamp> {
        let lifetime = self.seconds.saturating_mul(1_000);
        Timestamp::from_millisecond(time.saturating_sub(lifetime)).ok()
    }

    /// The expression that matches the objects which have expired at `time`, in the syntax of `--where`.
    pub fn expired_filter(&self, time: i64) -> Option<String> {
        let limit = self.latest_expired_start(time)?;
        Some(format!("{} <= \"{limit}\"", self.field))
    }
}

/// The expired objects that a collection hid from queries at one moment, and that a write would give a new lifetime.
#[derive(Clone, Debug)]
pub(crate) struct HiddenObjects {
    settings: ExpirySettings,
    /// The moment in Unix milliseconds.
    pub time: i64,
}

impl HiddenObjects {
    /// The objects that a collection with this schema hides at `time`; `None` if there can be none.
    pub fn at(time: i64, definition: &Definition) -> Result<Option<Self>> {
        let settings = ExpirySettings::restarted_by_writes(definition)?;
        let hiding = settings.filter(|it| it.hides_expired);
        Ok(hiding.map(|settings| HiddenObjects { settings, time }))
    }

    /// True if a collection with this schema may hide objects that a write would give a new lifetime.
    pub fn are_possible_in(definition: &Definition) -> Result<bool> {
        Ok(HiddenObjects::at(0, definition)?.is_some())
    }

    /// The filter that leaves out those of the hidden objects in `tenants` that had also expired by the settings of a
    /// `target`. An object without times matches. `None` if no object can have expired.
    pub fn excluding_filter(
        &self,
        target: &ExpirySettings,
        definition: &Definition,
        tenants: Option<BTreeSet<Tenant>>,
    ) -> Result<Option<Filter>> {
        let in_source = self.settings.expired_filter(self.time);
        let (Some(in_source), Some(in_target)) = (in_source, target.expired_filter(self.time))
        else {
            return Ok(None);
        };
        let text = format!("not {in_source} or not {in_target}");
        Filter::for_tenants(&text, definition, tenants).map(Some)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::model::{Key, ObjectId, Times};

    const CREATED: &str = "_creationTimeUnix";
    const UPDATED: &str = "_lastUpdateTimeUnix";
    const NOW: i64 = 1_000_000;

    fn schema(field: &str, seconds: i64, hides: bool) -> Definition {
        let settings = json!({"enabled": true, "deleteOn": field, "defaultTtl": seconds, "filterExpiredObjects": hides});
        Definition::parse(json!({"class": "A", "objectTtlConfig": settings}).to_string()).unwrap()
    }

    #[test]
    fn only_a_filtered_time_to_live_by_the_times_of_objects_hides_any() {
        for (field, hides, expected) in [
            (CREATED, true, true),
            (UPDATED, true, true),
            (UPDATED, false, false),
            ("until", true, false),
        ] {
            let hidden = HiddenObjects::at(NOW, &schema(field, 60, hides)).unwrap();
            assert_eq!(hidden.is_some(), expected, "{field} {hides}");
        }
    }

    #[test]
    fn an_object_is_left_out_only_if_it_has_expired_by_both_rules() {
        let source = schema(CREATED, 60, true);
        let hidden = HiddenObjects::at(NOW, &source).unwrap().unwrap();
        for (field, seconds, tenant, created, updated, is_kept) in [
            (CREATED, 60, "a", NOW - 60_000, NOW, false),
            (CREATED, 60, "b", NOW - 60_000, NOW, true),
            (CREATED, 60, "a", NOW - 59_999, NOW, true),
            (CREATED, 10, "a", NOW - 59_999, NOW, true),
            (CREATED, 61, "a", NOW - 60_000, NOW, true),
            (UPDATED, 60, "a", NOW - 60_000, NOW, true),
            (UPDATED, 60, "a", NOW - 60_000, NOW - 60_000, false),
            (CREATED, 60, "a", 0, 0, true),
        ] {
            let target = ExpirySettings::of(&schema(field, seconds, false));
            let tenants = Some([Tenant::named("a")].into());
            let filter = hidden.excluding_filter(&target.unwrap().unwrap(), &source, tenants);
            let filter = filter.unwrap().unwrap();
            let mut evaluation = filter.evaluate();
            let key = Key::of(ObjectId::NIL).in_tenant(&Tenant::named(tenant));
            evaluation.object(&key, Times { created, updated });
            assert_eq!(
                evaluation.is_match(),
                is_kept,
                "{field} {seconds} {tenant} {created}"
            );
        }
    }
}
