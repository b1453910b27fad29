//! An archive as a restore sees it: one tenant under another name, and objects that are converted.
//!
//! The stored units, their checksums and the cursors stay as they are.

use std::sync::Arc;

use super::trailer::{Frame, KeyText, TenantState, Trailer};
use crate::error::Result;
use crate::format::ObjectConversion;
use crate::model::{Key, ObjectId};
use crate::pipe::{Convert, Page, Selection, TenantMove};

/// How a restore sees an archive: with a moved tenant, with converted objects, or without objects. The default shows an
/// archive as it is stored.
#[derive(Clone, Default)]
pub(super) struct RestoreView {
    pub tenant: Option<Arc<MovedTenant>>,
    pub conversion: Option<Arc<ObjectConversion>>,
    /// True if the objects of another program's file are not wanted, so that their faults do not count.
    pub skips_objects: bool,
}

/// The one tenant of an archive that a restore reads, under its new name or as a collection without tenants.
pub(super) struct MovedTenant {
    pub moved: TenantMove,
    /// The new tenant, if it has a name. It is active.
    pub tenants: Vec<TenantState>,
    /// A table of contents that describes the objects of the tenant alone. The digests stay as they are.
    pub trailer: Option<Trailer>,
    stored: Arc<Selection>,
}

impl MovedTenant {
    pub fn new(moved: TenantMove, stored: Option<&Trailer>) -> Self {
        let state = |name: &str| TenantState {
            name: name.to_owned(),
            status: "HOT".to_owned(),
        };
        let tenants = Vec::from_iter(moved.to.name().map(state));
        let mut trailer = stored.cloned();
        if let Some(trailer) = &mut trailer {
            trailer.tenants = tenants.clone();
            trailer.other_tenants = 0;
            let integrity = &mut trailer.integrity;
            integrity.tenants.retain(|it| it.tenant == moved.from);
            for entry in &mut integrity.tenants {
                entry.tenant = moved.to.clone();
            }
            for frame in &mut integrity.frames {
                narrow_frame_to_tenant(frame, &moved);
            }
        }
        let stored = Arc::new(Selection {
            tenants: Some([moved.from.clone()].into()),
            ..Selection::default()
        });
        MovedTenant {
            moved,
            tenants,
            trailer,
            stored,
        }
    }

    /// The number of the tenant's objects; `None` without a table of contents.
    pub fn object_count(&self) -> Option<u64> {
        let entries = self.trailer.as_ref()?.integrity.tenants.iter();
        Some(entries.map(|it| it.count).sum())
    }
}

/// Cuts the keys of a frame down to those of the tenant.
fn narrow_frame_to_tenant(frame: &mut Frame, TenantMove { from, to }: &TenantMove) {
    let (Some(KeyText(first)), Some(KeyText(last))) = (&mut frame.first, &mut frame.last) else {
        return;
    };
    if first <= last && (*from < first.tenant || last.tenant < *from) {
        frame.first = None;
        frame.last = None;
        frame.count = 0;
        return;
    }
    for (key, border) in [(first, ObjectId::NIL), (last, ObjectId::MAX)] {
        let id = if key.tenant == *from { key.id } else { border };
        *key = Key::of(id).in_tenant(to);
    }
}

impl RestoreView {
    /// False if the table of contents shows that nothing is selected in the unit with this `stored` entry.
    pub fn unit_may_contain_selected(
        &self,
        index: u64,
        stored: Option<&Frame>,
        selection: &Selection,
    ) -> bool {
        let is_touched = |frame: Option<&Frame>, selection: &Selection| {
            frame.is_none_or(|it| it.may_contain_selected(selection))
        };
        let Some(tenant) = &self.tenant else {
            return is_touched(stored, selection);
        };
        let trailer = tenant.trailer.as_ref();
        let shown = trailer.and_then(|it| it.integrity.frames.get(index as usize));
        is_touched(stored, &tenant.stored) && is_touched(shown, selection)
    }

    /// Applies the view to a stored page: moves the tenant, keeps only what `selection` selects, and converts the
    /// objects.
    pub fn filter_and_convert_page(
        &self,
        mut page: Page,
        selection: &Arc<Selection>,
    ) -> Result<Page> {
        if let Some(tenant) = &self.tenant {
            page = tenant.stored.of(page)?.in_tenant(&tenant.moved.to);
        }
        page = selection.of(page)?;
        if let Some(conversion) = &self.conversion {
            page = conversion.clone().page(page);
        }
        // A selection can only hide whole properties.
        if let Some(dropping) =
            ObjectConversion::dropping_nested_members(&selection.left_out_properties)
        {
            page = Arc::new(dropping).page(page);
        }
        Ok(page)
    }
}
