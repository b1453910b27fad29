//! The part of a collection or of an archive that the user selects, in addition to tenants: `--where`, `--ids` and
//! `--property`.
//!
//! [`Subset`] holds those options as they were typed. A job records them, and the header of an archive names them. This
//! module checks them against the definition of a collection, turns them into the [`Selection`] that is applied to
//! every page of objects, and describes them in plans and reports.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::job::{Identity, Tally};
use crate::model::{Definition, Filter, IdSet, closest};
use crate::pipe::Selection;
use crate::weaviate::with_properties;

/// The objects and properties that the user selects with `--where`, `--ids` and `--property`. The default selects
/// everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Subset {
    /// The text of `--where`: only objects that match this filter are selected.
    pub filter: Option<String>,
    /// The ids of `--ids`: only objects with one of these ids are selected.
    #[serde(skip)]
    pub ids: Option<IdSet>,
    /// True if it does not matter that some of the selected ids have no object, as in the backup before a clear.
    pub may_lack_ids: bool,
    /// The names of `--property`: only these properties are selected. An empty list selects all properties.
    pub properties: Vec<String>,
}

impl Subset {
    /// True if a filter or a list of ids is given, so that some objects may be left out.
    pub fn selects_objects(&self) -> bool {
        self.filter.is_some() || self.ids.is_some()
    }

    /// Checks the selected properties and the filter against the definition of a collection, and returns the
    /// `Selection` that applies them to pages of objects.
    pub(crate) fn to_checked_selection(&self, definition: &Definition) -> Result<Selection> {
        self.check_selected_properties(definition)?;
        let filter = self.filter.as_ref().map(|text| {
            let filter = Filter::new(text, definition);
            filter.map_err(|error| error.within("--where"))
        });
        Ok(Selection {
            ids: self.ids.clone(),
            filters: filter.transpose()?.into_iter().collect(),
            properties: self.selected_property_names(),
            ..Selection::default()
        })
    }

    /// The names of the selected properties as a set; `None` if all properties are selected.
    fn selected_property_names(&self) -> Option<BTreeSet<String>> {
        let names = self.properties.iter().cloned();
        (!self.properties.is_empty()).then(|| names.collect())
    }

    /// Fails if `--property` names a property that the definition lacks, or leaves out the property that determines
    /// when the objects expire.
    pub(crate) fn check_selected_properties(&self, definition: &Definition) -> Result<()> {
        let there = definition.properties()?;
        let names = || there.iter().map(|property| property.name.as_str());
        let is_missing = |name: &&String| !names().any(|there| there == name.as_str());
        if let Some(missing) = self.properties.iter().find(is_missing) {
            let hint = match closest(missing, names()) {
                Some(meant) => format!("did you mean `{meant}`?"),
                None => format!(
                    "the properties are: {}",
                    names().collect::<Vec<_>>().join(", ")
                ),
            };
            let what = format!("--property: there is no property `{missing}`");
            return Err(Error::new(Kind::NotFound, what)
                .with_kept("nothing was changed")
                .with_hint(hint));
        }
        let value = definition.value()?;
        let expiry = value
            .pointer("/objectTtlConfig/deleteOn")
            .and_then(Value::as_str);
        let is_left_out = |name: &&str| !self.properties.iter().any(|selected| selected == name);
        let expiry = expiry.filter(|name| names().any(|there| there == *name));
        match expiry.filter(is_left_out) {
            Some(name) if !self.properties.is_empty() => Err(Error::new(
                Kind::Usage,
                format!("--property leaves out `{name}`, which determines when the objects expire"),
            )
            .with_kept("nothing was changed")
            .with_hint(format!("add `{name}` to --property"))),
            _ => Ok(()),
        }
    }

    /// Returns the definition of a collection with only the properties that `--property` selects, or unchanged if all
    /// are selected.
    pub(crate) fn schema_with_selected_properties(
        &self,
        definition: Definition,
    ) -> Result<Definition> {
        match self.selected_property_names() {
            Some(names) => with_properties(&definition, &names),
            None => Ok(definition),
        }
    }

    /// Adds the filter, the ids and the properties of this selection to the identity of a job, so that a resume must
    /// select the same.
    pub(crate) fn add_to_job_identity(&self, mut identity: Identity) -> Identity {
        let Subset {
            filter,
            ids,
            properties,
            // Whether listed ids may be missing does not change which objects are selected.
            may_lack_ids: _,
        } = self;
        if let Some(ids) = ids {
            identity.add_setting(Identity::IDS, &count_and_hash_text(ids));
        }
        Identity {
            filter: filter.clone(),
            properties: properties.clone(),
            ..identity
        }
    }

    /// Adds the selection and its number of objects to the plan that the user sees. The job reads `all` objects, and
    /// `selected` is the number of those that match, if they were counted.
    pub(crate) fn add_selection_to_plan(&self, plan: &mut Plan, all: u64, selected: Option<u64>) {
        self.add_count_to_plan(plan, all, selected, 0);
    }

    /// Adds the selection and its number of objects to the plan of a job that also handles `uncounted` inactive
    /// tenants, whose objects the server does not count. The job reads `all` other objects, and `selected` is the
    /// number of those that match, if they were counted.
    pub(crate) fn add_count_to_plan(
        &self,
        plan: &mut Plan,
        all: u64,
        selected: Option<u64>,
        uncounted: usize,
    ) {
        let tenants = counted(uncounted as u64, "inactive tenant");
        let known = selected.or((!self.selects_objects()).then_some(all));
        match selected {
            _ if uncounted > 0 => match known.filter(|it| *it > 0) {
                Some(count) => {
                    let words = format!("{}, and those of {tenants}", grouped(count));
                    plan.typed("objects", words, count)
                }
                None => plan.words("objects", format!("unknown: {tenants} cannot be counted")),
            },
            _ if !self.selects_objects() => plan.number("objects", all),
            None => {
                let words = format!("those of {} that are selected", grouped(all));
                plan.words("objects", words)
            }
            Some(selected) => {
                let words = format!("{} of {}", grouped(selected), grouped(all));
                plan.typed("objects", words, selected)
            }
        };
        if self.selects_objects() {
            plan.member("objects_to_read", all);
        }
        if let Some(filter) = &self.filter {
            plan.typed("where", Filter::abridged(filter), filter.as_str());
        }
        if let Some(ids) = &self.ids {
            plan.number("ids", ids.len() as u64);
        }
        if !self.properties.is_empty() {
            let names = self.properties.clone();
            plan.typed("properties selected", names.join(", "), names);
        }
    }

    /// Sentences for the job's report that say which objects and properties were selected. `found` is the number of
    /// selected objects.
    pub(crate) fn describe_selection_for_report(&self, found: u64) -> Vec<String> {
        let ids = self.ids.as_ref().map(|ids| match ids.len() {
            1 => " with the given id".to_owned(),
            count => format!(" with one of the {} given ids", grouped(count as u64)),
        });
        let filter = self.filter.as_deref().map(Filter::abridged);
        let filter = filter.map(|filter| format!(" that match `{filter}`"));
        let which: String = ids.into_iter().chain(filter).collect();
        let objects = (!which.is_empty()).then(|| format!("objects{which}: {}", grouped(found)));
        let properties = (!self.properties.is_empty()).then(|| {
            format!(
                "only these properties were selected: {}",
                self.properties.join(", ")
            )
        });
        objects.into_iter().chain(properties).collect()
    }

    /// The ids of `--ids`, if an object is expected for each of them. `None` if missing ids are allowed, and also with
    /// a filter, because an object may then exist without being selected.
    pub(crate) fn ids_that_must_exist(&self) -> Option<&IdSet> {
        if self.filter.is_none() && !self.may_lack_ids {
            self.ids.as_ref()
        } else {
            None
        }
    }

    /// A sentence for the report that says how many ids of `--ids` have no object; `None` if none is known to be
    /// missing. Where an id can occur more than once, as in several tenants, the number of `objects` does not show
    /// that, so the caller passes the number of `distinct` ids that it has found.
    pub(crate) fn missing_ids_sentence(
        &self,
        objects: Tally,
        distinct: Option<u64>,
    ) -> Option<String> {
        let ids = self.ids_that_must_exist()?;
        let found = (objects.accepted + objects.rejected).min(distinct.unwrap_or(u64::MAX));
        let missing = (ids.len() as u64).checked_sub(found)?;
        (missing > 0).then(|| {
            let all = grouped(ids.len() as u64);
            format!("ids without an object: {} of {all}", grouped(missing))
        })
    }

    /// The number and the hash of the selected ids, as the header of an archive records them. Empty without `--ids`.
    pub(crate) fn ids_count_and_hash(&self) -> String {
        self.ids
            .as_ref()
            .map(count_and_hash_text)
            .unwrap_or_default()
    }
}

/// A short text that identifies a set of ids: their number and their hash.
fn count_and_hash_text(ids: &IdSet) -> String {
    format!("{} ({})", grouped(ids.len() as u64), ids.hash())
}
