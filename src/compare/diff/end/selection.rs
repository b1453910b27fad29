//! Limits one end of a comparison to the objects and properties that were selected for the archive at the other end.

use std::collections::BTreeSet;

use crate::compare::diff::end::InspectedEnd;
use crate::error::{Kind, Result};
use crate::listing::reconcile;
use crate::model::{Filter, IdSet};
use crate::pipe::Selection;
use crate::retry::Policy;
use crate::weaviate::with_properties;

impl InspectedEnd {
    /// Limits this end to the objects and properties that were selected for the archive at the `other` end. `ids` are
    /// the ids that the backup has selected, if they are known; otherwise the ids in the archive are used.
    pub async fn limit_to_other_archive_selection(
        &mut self,
        other: &InspectedEnd,
        ids: Option<&IdSet>,
        policy: &Policy,
    ) -> Result<()> {
        let Some(archive) = other.archive() else {
            return Ok(());
        };
        let wanted = &archive.header().options;
        let own = self.archive().map(|own| own.header().options.clone());
        let own = own.unwrap_or_default();
        if let Some(text) = wanted
            .filter
            .as_ref()
            .filter(|text| own.filter.as_ref() != Some(*text))
        {
            let filter = Filter::new(text, &self.definition).map_err(|error| {
                error
                    .within(format_args!(
                        "the filter of {} does not fit {}",
                        other.title, self.title
                    ))
                    .with_kind(Kind::Incompatible)
            })?;
            self.only.filters.push(filter);
        }
        if !wanted.ids.is_empty() && wanted.ids != own.ids {
            self.only.ids = Some(match ids {
                Some(ids) => ids.clone(),
                None => IdSet::of(Vec::from_iter(
                    reconcile::distinct_ids(policy, &archive.source()).await?,
                )),
            });
        }
        if !wanted.properties.is_empty() {
            let names: BTreeSet<String> = wanted.properties.iter().cloned().collect();
            self.definition = with_properties(&self.definition, &names)?;
        }
        if self.only.selects_objects() {
            self.total = None;
        }
        Ok(())
    }

    /// Limits this end to the objects that match the ids and filters of `selection`.
    pub fn limit_to_selection(&mut self, selection: &Selection) {
        self.only.ids.clone_from(&selection.ids);
        self.only.filters.clone_from(&selection.filters);
        if selection.selects_objects() {
            self.total = None;
        }
    }

    /// Returns what is read at this end: the tenants, properties and vectors of `scope`, with this end's own ids and
    /// filters.
    pub(super) fn selection_to_read(&self, scope: &Selection) -> Selection {
        Selection {
            ids: self.only.ids.clone(),
            filters: self.only.filters.clone(),
            ..scope.clone()
        }
    }
}
