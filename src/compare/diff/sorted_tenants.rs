//! Brings the objects of a restore point into the order of their keys, a few tenants at a time.
//!
//! Neighbouring tenants may lie in different archives, so their objects must be sorted. One sort of all objects would
//! need as much space in the state directory as the whole collection.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use super::PAGE;
use super::sort::{Sorted, sort_by_key};
use crate::archive::Archive;
use crate::error::Result;
use crate::job::Bounds;
use crate::listing::pages::Pages;
use crate::model::Tenant;
use crate::pipe::{Page, Selection, Source};
use crate::session::Session;

/// The number of objects at which a group of tenants that are sorted together takes no further tenant.
const OBJECTS_AT_ONCE: u64 = 50_000;

/// Reads the selected objects of a restore point in key order, by sorting one group of tenants at a time.
pub(super) struct SortedTenants {
    session: Session,
    archive: Archive,
    selection: Selection,
    waiting: VecDeque<BTreeSet<Tenant>>,
    current: Option<Sorted>,
}

impl SortedTenants {
    /// Prepares to read an archive's selected objects in key order. Tenants that have no key in `range` are left out.
    pub fn new(session: &Session, archive: &Archive, selection: Selection, range: &Bounds) -> Self {
        let entries = archive
            .trailer()
            .into_iter()
            .flat_map(|it| &it.integrity.tenants);
        let selected =
            entries.filter(|it| selection.has(&it.tenant) && range.may_contain_tenant(&it.tenant));
        SortedTenants {
            waiting: group_tenants_by_size(selected.map(|it| (&it.tenant, it.count))),
            session: session.clone(),
            archive: archive.clone(),
            selection,
            current: None,
        }
    }

    pub async fn next_page(&mut self) -> Result<Option<Page>> {
        loop {
            if let Some(current) = &mut self.current
                && let Some(page) = current.next_page()?
            {
                return Ok(Some(page));
            }
            self.current = None;
            let Some(tenants) = self.waiting.pop_front() else {
                return Ok(None);
            };
            let source = Arc::new(self.archive.source().only(Selection {
                tenants: Some(tenants),
                ..self.selection.clone()
            }));
            let policy = self.session.context().policy;
            let pages = Pages::new(&policy, "read a page", source.clone(), source.lanes(), PAGE);
            self.current = Some(sort_by_key(pages, &self.session.state).await?);
        }
    }
}

/// Divides sorted tenants into consecutive groups that are each sorted together. A group takes no further tenant once
/// it has [`OBJECTS_AT_ONCE`] objects.
fn group_tenants_by_size<'a>(
    counts: impl Iterator<Item = (&'a Tenant, u64)>,
) -> VecDeque<BTreeSet<Tenant>> {
    let mut groups = VecDeque::<BTreeSet<Tenant>>::new();
    let mut objects = OBJECTS_AT_ONCE;
    for (tenant, count) in counts {
        match groups.back_mut() {
            Some(group) if objects < OBJECTS_AT_ONCE => {
                group.insert(tenant.clone());
                objects = objects.saturating_add(count);
            }
            _ => {
                groups.push_back(BTreeSet::from([tenant.clone()]));
                objects = count;
            }
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_ends_with_the_tenant_that_fills_it() {
        let tenants = ["a", "b", "c", "d", "e"].map(Tenant::named);
        let counts = [1, OBJECTS_AT_ONCE - 1, u64::MAX, 0, 7];
        let groups = group_tenants_by_size(tenants.iter().zip(counts));
        let names = |it: &BTreeSet<Tenant>| String::from_iter(it.iter().map(Tenant::as_str));
        assert_eq!(Vec::from_iter(groups.iter().map(names)), ["ab", "c", "de"]);
    }
}
