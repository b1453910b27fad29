//! Decides whether a restore leaves out the expired objects that its source hid when the backup began.
//!
//! That depends on the server, so a new job decides once and records the target's time to live. Every later attempt and
//! comparison derives the same filters from that record, because the receipts of a job count positions among the
//! selected objects. A job without the record restores every object.
//!
//! A collection that is referred to keeps its expired objects, because the server refuses references to missing ones.
//! The filters are no selection of the user, so `--replace` and `--switch-alias` accept them.

use std::collections::BTreeSet;

use crate::commands::restore::ArchivePlan;
use crate::commands::restore::precheck::selection::build_archive_selection;
use crate::earlier::Earlier;
use crate::error::{Error, Kind, Result};
use crate::journal::{Note, NoteName, State};
use crate::model::{CollectionName, ExpirySettings, Filter};
use crate::session::Session;

/// The note with the target's [`ExpirySettings`] as JSON, if the job leaves expired objects out.
const TARGET_EXPIRY: Note<String> = Note::new(NoteName::TARGET_EXPIRY);

/// Narrows the selection of each plan to the objects that had not expired: as the `earlier` job does if it is resumed,
/// and otherwise as the archive and the server allow.
pub(super) async fn leave_out_expired_objects(
    session: &Session,
    group: &mut [ArchivePlan],
    earlier: Option<&Earlier>,
) -> Result<()> {
    if let Some(earlier) = earlier.filter(|it| it.will_be_resumed()) {
        return group
            .iter_mut()
            .try_for_each(|it| it.select_like_job(&earlier.state));
    }
    let mut expiring = Vec::new();
    for planned in &*group {
        expiring.push(planned.expiry_if_objects_were_hidden()?);
    }
    if expiring.iter().all(Option::is_none) {
        return Ok(());
    }

    let referred = referred_collections(session, group).await?;
    for (planned, expiry) in group.iter_mut().zip(expiring) {
        let archived = &planned.archive.header().collection;
        if !referred.contains(&planned.target.name) && !referred.contains(archived) {
            planned.select_unexpired(expiry)?;
        }
    }
    Ok(())
}

/// The collections that those of the `group` or those on the server refer to.
async fn referred_collections(
    session: &Session,
    group: &[ArchivePlan],
) -> Result<BTreeSet<CollectionName>> {
    let mut referred = BTreeSet::new();
    if let Some(first) = group.first() {
        let server = session.server_handle(&first.target.client);
        referred = server.visible_reference_targets().await?;
    }
    for planned in group {
        referred.extend(planned.target.fitted.definition.referred_collections()?);
    }
    Ok(referred)
}

impl ArchivePlan {
    /// The time to live of the target, if the archive may have hidden objects to which it would give a new lifetime.
    fn expiry_if_objects_were_hidden(&self) -> Result<Option<ExpirySettings>> {
        // The rejects of a job are among the objects that it has selected.
        if self.request.retry.is_some() || !self.request.restores_objects(&self.archive) {
            return Ok(None);
        }
        let existing = self.target.schema_to_merge_into();
        let schema = existing.unwrap_or(&self.target.fitted.definition);
        let Some(expiry) = ExpirySettings::restarted_by_writes(schema)? else {
            return Ok(None);
        };
        let may_have_hidden = !self.archive.unexpired_filters(&expiry)?.is_empty();
        Ok(may_have_hidden.then_some(expiry))
    }

    /// Makes this plan leave out the same expired objects as the job with this `state`.
    pub(super) fn select_like_job(&mut self, state: &State) -> Result<()> {
        let recorded = self.recorded_expiry(state)?;
        self.select_unexpired(recorded)
    }

    /// The filters with which the job with this `state` has read this archive.
    pub(super) fn filters_of_job(&self, state: &State) -> Result<Vec<Filter>> {
        self.filters_with_expiry(self.recorded_expiry(state)?.as_ref())
    }

    /// Records in the state of a new job which expired objects it leaves out.
    pub(super) fn record_expiry(&self, state: &mut State) {
        if let Some(expiry) = &self.expiry {
            let text = serde_json::json!(expiry).to_string();
            TARGET_EXPIRY
                .of_member(self.target.member)
                .set(state, &text);
        }
    }

    fn select_unexpired(&mut self, expiry: Option<ExpirySettings>) -> Result<()> {
        if expiry.is_none() && self.expiry.is_none() {
            return Ok(());
        }
        let filters = self.filters_with_expiry(expiry.as_ref())?;
        if filters != self.selection.filters {
            self.selection.filters = filters;
            self.contents.take();
        }
        self.expiry = expiry;
        Ok(())
    }

    /// The filter of the user, followed by those for a target with this `expiry`.
    fn filters_with_expiry(&self, expiry: Option<&ExpirySettings>) -> Result<Vec<Filter>> {
        let definition = &self.target.fitted.definition;
        let mut filters =
            build_archive_selection(&self.request, &self.archive, definition)?.filters;
        if let Some(expiry) = expiry {
            filters.extend(self.archive.unexpired_filters(expiry)?);
        }
        Ok(filters)
    }

    /// What the job with this `state` has recorded for this target. It may have had other collections than this plan.
    fn recorded_expiry(&self, state: &State) -> Result<Option<ExpirySettings>> {
        let mut targets = (0..).zip(state.spec.identity.targets());
        let Some((member, _)) = targets.find(|(_, name)| *name == self.target.name.as_str()) else {
            return Ok(None);
        };
        let Some(text) = TARGET_EXPIRY.of_member(member).of(state)? else {
            return Ok(None);
        };
        serde_json::from_str(&text).map(Some).map_err(|cause| {
            let message = "cannot read which expired objects the job leaves out";
            Error::new(Kind::JournalDamaged, message).with_cause(cause)
        })
    }
}
