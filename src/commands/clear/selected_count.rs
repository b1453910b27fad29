//! Counts the objects that match the selection of a clear, because the user confirms their number.

use crate::commands::clear::ClearOptions;
use crate::error::{Error, Kind, Result};
use crate::listing::reconcile;
use crate::live::handle::{CollectionHandle, Fields};
use crate::live::identity::{MAX_FIRST_WITNESSES, Witness};
use crate::live::lookup::LiveCollection;
use crate::model::Tenant;
use crate::pipe::Selection;
use crate::session::Session;

/// The selection of a clear, with the number of objects that match it.
pub(super) struct CountedSelection {
    pub selection: Selection,
    /// The number of matching objects; `None` if everything is selected.
    pub count: Option<u64>,
    /// The first matching objects, which serve as witnesses of the collection's identity.
    pub first: Vec<Witness>,
}

impl CountedSelection {
    /// Builds the selection of a clear without reading or counting any object.
    pub fn without_counting(request: &ClearOptions, found: &LiveCollection) -> Result<Self> {
        Ok(CountedSelection {
            selection: request.subset.to_checked_selection(&found.definition)?,
            count: None,
            first: Vec::new(),
        })
    }

    /// Builds the selection of a clear, and counts the objects that match it in the tenants of `counts`. Nothing is
    /// read if everything is selected.
    pub async fn by_counting_matches(
        session: &Session,
        request: &ClearOptions,
        live: &CollectionHandle,
        found: &LiveCollection,
        counts: &[(Tenant, u64)],
        server_time: Option<i64>,
    ) -> Result<Self> {
        let mut selected = CountedSelection::without_counting(request, found)?;
        if !selected.selection.selects_objects() || !found.is_there {
            return Ok(selected);
        }
        if server_time.is_none() {
            return Err(Error::new(
                Kind::TargetRefused,
                "the server does not tell its time, so objects that are changed meanwhile could not be kept",
            )
            .with_nothing_deleted()
            .with_hint("let the proxy in front of the server pass the header `Date` on"));
        }
        let source = live.new_object_source(
            Fields::Properties,
            counts.iter().map(|(tenant, _)| tenant.clone()),
        );
        let source = source.counted(counts.iter().cloned());
        let policy = session.context().policy;
        let source = source.only(selected.selection.clone());
        let count = reconcile::count_and_list_first(&policy, &source, MAX_FIRST_WITNESSES);
        let (count, first) = session.stop.cuts_short(count).await?;
        selected.count = Some(count);
        let witness = |(key, times): (_, crate::model::Times)| Witness {
            key,
            created: times.created,
        };
        selected.first = first.into_iter().map(witness).collect();
        Ok(selected)
    }
}

/// The number of objects in all tenants.
pub(super) fn sum_object_counts(counts: &[(Tenant, u64)]) -> u64 {
    counts.iter().map(|(_, count)| count).sum()
}
