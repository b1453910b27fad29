//! Decides whether the target is still the collection of an unfinished restore.

use crate::archive::Selection;
use crate::commands::restore::archive_pages::archive_pages;
use crate::commands::restore::{ArchivePlan, RestoreOperation};
use crate::compare::diff;
use crate::earlier::{Earlier, Fate};
use crate::error::{Error, Kind, Result};
use crate::live::identity::read_witnesses_across_tenants;
use crate::model::Definition;
use crate::printed;
use crate::recorded::{RecordedJob, unfinished};
use crate::session::Session;
use crate::session::shares::PLANNED;

pub(super) async fn decide_whether_job_continues(
    session: &Session,
    planned: &ArchivePlan,
    earlier: &Earlier,
) -> Result<Fate> {
    let request = &planned.request;
    // The job has committed no batch to the collection that it was to fill, so it continues and keeps whatever the
    // collection holds by now.
    if request.fills
        && earlier
            .folder
            .open_store()?
            .job
            .tally_of(planned.target.member)
            .batches
            == 0
    {
        return Ok(Fate::Continues);
    }

    let holds_nothing_of_others = async |found: &Definition| {
        if PLANNED.is_in(&earlier.state) {
            Box::pin(is_target_empty_or_overlapping(session, planned, found)).await
        } else {
            has_only_archived_objects(session, planned).await
        }
    };
    planned
        .target
        .decide_earlier_job_fate(session, earlier, holds_nothing_of_others)
        .await
}

/// True if the archive holds every object of the collection, so that writing them again changes nothing. That is the
/// case if a run was killed during its first batches.
async fn has_only_archived_objects(session: &Session, planned: &ArchivePlan) -> Result<bool> {
    // Nothing was committed, so no references were written: they follow when all objects are there.
    let mut selection = planned.selection.clone();
    let references = planned.target.fitted.definition.reference_names()?;
    selection.left_out_properties.extend(references);
    if planned.archive.conversion().is_some() {
        selection
            .left_out_properties
            .extend(planned.archive.last_definition().reference_names()?);
    }
    let precheck = planned.new_precheck(session);
    selection
        .left_out
        .extend(precheck.vector_names_to_recompute(None)?);
    diff::archive_contains_whole_collection(session, planned.archive_part_for_comparison(selection))
        .await
}

/// True if the archive has at least one of the first objects of the target collection, or if that collection is empty.
/// A share cannot compare all objects, because other shares are writing them.
async fn is_target_empty_or_overlapping(
    session: &Session,
    planned: &ArchivePlan,
    found: &Definition,
) -> Result<bool> {
    let live = planned.target.existing_collection_handle(session, found);
    let first = read_witnesses_across_tenants(&live, &live.fetch_active_tenants().await?).await?;
    if first.is_empty() {
        return Ok(true);
    }
    let source = planned.archive.source().only(Selection {
        objects: Some(first.into_iter().map(|it| it.key).collect()),
        ..planned.selection.clone()
    });
    let mut pages = archive_pages(&live.policy, &source);
    while let Some(page) = pages.next().await? {
        session.stop.check()?;
        if !page.keys.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

impl RestoreOperation<'_> {
    /// Refuses a new `--replace` while an unfinished job merges another archive into the same collection. A backup
    /// since that job began may have made the half-restored state the latest archive.
    pub(super) fn refuse_replace_during_other_merge(&self) -> Result<()> {
        let session = self.session;
        let wanted = &self.group.identity;

        if !self.requests.iter().any(|it| it.replace) {
            return Ok(());
        }
        let Some(job) = unfinished::rival_merge(&session.state, wanted, self.client.address())?
        else {
            return Ok(());
        };
        let id = &job.job;
        let other = &job.spec.identity;
        let message = format!(
            "job {id} is unfinished and restores `{}` from `{}`, and this command would take `{}`",
            other.target, other.source, wanted.source
        );
        Err(Error::new(Kind::Mismatch, message)
            .with_kept("nothing was changed")
            .with_hint(format!(
                "to finish it, run `{}`{}; to take the other archive, first run `{}`",
                printed::jobs_resume(&id),
                RecordedJob::of(&job).loss_remark(),
                printed::jobs_cancel(&id)
            )))
    }
}
