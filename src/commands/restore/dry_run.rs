//! The dry run of a restore: checks what the real run checks before its first write, and counts conflicts of a merge.

use std::sync::Arc;

use crate::commands::backup::safety_backup::SafetyBackup;
use crate::commands::restore::precheck::SelectedPart;
use crate::commands::restore::retry::check_retry_target_identity;
use crate::commands::restore::{ArchivePlan, plan};
use crate::compare::diff::{self, RestoredPart};
use crate::earlier::Earlier;
use crate::error::Result;
use crate::job::Identity;
use crate::receiver::{ConflictCounts, check_handwritten_schema};
use crate::session::{Session, estimate};
use crate::weaviate::Collection;

/// Carries out the dry run for one archive: makes the same checks and decisions as the real restore, and shows the
/// plan. Changes nothing.
pub(super) async fn dry_run(
    session: &Session,
    identity: &Identity,
    planned: &ArchivePlan,
    earlier: Option<&Earlier>,
) -> Result<()> {
    let request = &planned.request;
    let decided = check_and_count_conflicts(session, identity, planned, earlier).await;
    let conflicts = match &decided {
        Ok(Some(conflicts)) => conflicts.describe_counts_for_plan(request.on_conflict),
        _ => plan::describe_continued_job_or_conflicts(planned, identity, earlier),
    };
    let selected = if request.subset.selects_objects() {
        planned.contents.get().map(|it| it.count)
    } else {
        None
    };
    let mut plan = plan::build_plan_with_counts(planned, &conflicts, selected);
    let archive = &planned.archive;
    let selection = &planned.selection;
    let objects = selected.unwrap_or_else(|| planned.expected_object_count());
    estimate::add_restore_estimate(session, &mut plan, archive, selection, objects).await;
    session.show_plan(&plan);
    decided?.map_or(Ok(()), |it| it.fail_on_forbidden_conflicts(&planned.target))
}

/// Refuses what the real run would refuse before its first write. Returns the counts of conflicts for a merge of
/// objects into an existing collection, and `None` if it has counted none.
async fn check_and_count_conflicts(
    session: &Session,
    identity: &Identity,
    planned: &ArchivePlan,
    earlier: Option<&Earlier>,
) -> Result<Option<ConflictCounts>> {
    planned
        .check_permissions_and_vector_cost(session, earlier)
        .await?;
    SafetyBackup::check_destination_permissions(
        session,
        planned.request.backup_to.as_deref(),
        "restore",
    )?;
    if earlier.is_some() || planned.survey.is_some() {
        return Ok(None);
    }

    planned.target.check_new_or_mergeable(session, None).await?;
    if let Some(retry) = &planned.request.retry {
        let folder = session.state.open_job(&retry.job)?;
        let target = check_retry_target_identity(session, identity, &folder, planned).await?;
        if !target.tenants_to_activate.is_empty() {
            session.warn(&format!(
                "only inactive tenants can show that `{}` is still the collection of job {}; the \
                 real run activates them to check that",
                planned.target.name, retry.job
            ));
        }
    }

    let mut taken = planned
        .new_precheck(session)
        .check_and_select_objects()
        .await?;
    let Collection::Found(found) = &planned.target.current_collection else {
        // A real job needs no such check, because the server refuses an invalid schema when it creates the collection.
        if !planned.archive.is_ours() || planned.request.reshape.schema.is_some() {
            check_handwritten_schema(&planned.target.fitted.definition)?;
        }
        return Ok(None);
    };

    let target = &planned.target;
    target.check_schema_allows_merge(session, found)?;
    let unwritten = target
        .rules
        .target_only_properties(&target.fitted.definition, found)?;
    taken.selection.left_out_properties.extend(unwritten);

    if !planned.request.restores_objects(&planned.archive) {
        return Ok(None);
    }
    count_conflicts(session, planned, taken).await.map(Some)
}

/// Counts the archived objects that are different, equal or new in the target. Like `--verify`, it reads the archive
/// and the target once.
async fn count_conflicts(
    session: &Session,
    planned: &ArchivePlan,
    taken: SelectedPart,
) -> Result<ConflictCounts> {
    // The comparison must not print its own plan and progress.
    let quiet = Session {
        reporter: Arc::new(crate::event::Silent),
        ..session.clone()
    };
    let part = RestoredPart {
        merged: true,
        protected: planned.protected_parts()?,
        ..planned.archive_part_for_comparison(taken.into_compared_selection())
    };
    let comparison = diff::verify_restore(&quiet, part);
    let found = session.stop.cuts_short(comparison).await;
    let found = found.map_err(diff::as_target_error)?;
    let different = found.counts.different;
    let new = found.counts.missing;
    let others = different + new + found.counts.repeated;
    Ok(ConflictCounts {
        different,
        protected: found.counts.protected,
        equal: found.one.objects.saturating_sub(others),
        new,
    })
}
