//! Tells which objects of an archive its source already hid from queries when the backup began.
//!
//! A server lists an expired object until it deletes it, so a backup has it. Written to a target, it would get new
//! times and so a whole new life. In a restore point, the objects of each archive are judged at the start of its own
//! backup, because nothing is known of what happened to them later.

use std::collections::BTreeSet;

use super::open::Archive;
use super::trailer::Trailer;
use crate::error::Result;
use crate::model::{ExpirySettings, Filter, HiddenObjects, Tenant};

impl Trailer {
    /// Begins the note with the start of the backup by the server's clock, in Unix milliseconds. This text is part of
    /// the format.
    pub(crate) const SERVER_START_NOTE_PREFIX: &str = "server time at the start: ";
    /// The note of an archive whose source hid expired objects, and was the target of a reference property. This text
    /// is part of the format.
    pub(crate) const REFERRED_NOTE: &str = "expiring objects may be referred to";
}

impl Archive {
    /// The objects that the source of this one archive hid when the backup began. `None` if there can be none, or if
    /// the schema cannot be read, which other checks report.
    pub(super) fn objects_hidden_in_source(&self) -> Option<HiddenObjects> {
        let noted = self
            .trailer()?
            .note_text_after_prefix(Trailer::SERVER_START_NOTE_PREFIX);
        // Archives of earlier releases have only the clock of the machine that made the backup.
        let by_own_clock = self.header().started.as_millisecond();
        let time = noted.and_then(|it| it.parse().ok()).unwrap_or(by_own_clock);
        HiddenObjects::at(time, self.definition()).ok()?
    }

    /// The filters that leave out the objects which the source hid, and which had also expired by the settings of a
    /// `target`. There are none if the backup has found that the collection is referred to.
    pub(crate) fn unexpired_filters(&self, target: &ExpirySettings) -> Result<Vec<Filter>> {
        let is_referred = |it: &Trailer| it.notes.iter().any(|note| note == Trailer::REFERRED_NOTE);
        if !self.is_ours() || self.trailer().is_none_or(is_referred) {
            return Ok(Vec::new());
        }
        let mut filters = Vec::new();
        for (hidden, tenants) in self.hidden_objects_by_tenants() {
            filters.extend(hidden.excluding_filter(target, self.definition(), tenants)?);
        }
        Ok(filters)
    }

    /// The hidden objects of each stored archive, with the tenants that it supplies; `None` stands for all tenants.
    fn hidden_objects_by_tenants(&self) -> Vec<(HiddenObjects, Option<BTreeSet<Tenant>>)> {
        let Some(mut all) = self.0.units.hidden_objects_by_tenants() else {
            return Vec::from_iter(self.objects_hidden_in_source().map(|it| (it, None)));
        };
        // Filters see a moved tenant under its new name.
        let moved = self.tenant_move();
        all.retain(|(_, tenants)| moved.is_none_or(|it| tenants.contains(&it.from)));
        all.into_iter()
            .map(|(hidden, tenants)| (hidden, moved.is_none().then_some(tenants)))
            .collect()
    }
}
