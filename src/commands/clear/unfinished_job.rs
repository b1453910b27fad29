//! Compares the collection with that of an unfinished clear, and with the plan that the user has confirmed.

use std::collections::HashSet;
use std::sync::Arc;

use crate::commands::clear::cancellation::{
    close_job_keeping_schema, delete_scratch_and_recreate_collection,
};
use crate::commands::clear::collection_identity::identify_cleared_collection;
use crate::commands::clear::plan::{ClearPlan, active_selected_tenants, plan_clear};
use crate::commands::clear::recreate::{self, UndoOutcome};
use crate::commands::clear::selected_count::sum_object_counts;
use crate::commands::clear::{ClearInactive, ClearOptions, changed_since_plan_error};
use crate::count::counted;
use crate::earlier::{Earlier, Fate};
use crate::error::{Error, Kind, Result};
use crate::job::Phase;
use crate::journal::{JobFolder, Obligation, State};
use crate::live::identity::{
    IdentityDoubt, IdentityMarks, IsSameCollection, Resumption, decide_whether_job_resumes,
    identify_collection, record_moved_server_address, user_vouches_at_job_address,
};
use crate::live::obligations;
use crate::live::obligations::definition::SavedSchema;
use crate::model::{CollectionName, Tenant};
use crate::recorded::RecordedJob;
use crate::recorded::notes::JOURNAL_LOST;
use crate::session::{ClaimedJob, Session};
use crate::weaviate::{Client, TenantStatus};

/// Undoes an unfinished clear. Re-creates a collection that the job has deleted, because only the job has its schema.
/// Deactivates the tenants that the job has activated, if the server still has the same collection.
pub(super) async fn undo_unfinished_clear(
    session: &Session,
    request: &ClearOptions,
    client: &Arc<Client>,
    earlier: &Earlier,
) -> Result<UndoOutcome> {
    let folder = &earlier.folder;
    let state = &earlier.state;
    let name = &request.collection;
    let undone = delete_scratch_and_recreate_collection(session, folder, state, client).await?;
    if !folder.obligations()?.is_empty() {
        let marks = IdentityMarks::read(folder, state, name)?;
        let same = identify_collection(&session.context().policy, client, name, &marks).await?;
        obligations::undo_changes_if_identified(session, folder, state, client, name, &same)
            .await?;
    }
    if undone == UndoOutcome::Replaced {
        close_job_keeping_schema(session, folder)?;
    }
    Ok(undone)
}

/// Deactivates the tenants that an interrupted attempt has activated to count them, so that the plan sees them as the
/// user has confirmed them. A clear by id continues with its activated tenants.
pub(super) async fn undo_activation_for_count(
    session: &Session,
    client: &Client,
    name: &CollectionName,
    folder: &JobFolder,
    state: &State,
) -> Result<()> {
    let is_woken = |owed: &Obligation| matches!(owed, Obligation::WokenTenants { .. });
    let is_by_id = RecordedJob::of(state).settings().clears_by_id();
    if is_by_id
        || !folder.obligations()?.iter().any(is_woken)
        || recreate::may_have_deleted_collection(folder)?
    {
        return Ok(());
    }
    let marks = IdentityMarks::read(folder, state, name)?;
    let same = identify_collection(&session.context().policy, client, name, &marks).await?;
    if obligations::identity_allows_undoing_changes(session, folder, state, client, name, &same)
        .await?
    {
        obligations::undo_changes_without_identity_check(session, folder, client, name).await?;
    }
    Ok(())
}

/// Plans the clear again after an unfinished job was undone, and returns the new plan. Fails if the collection is no
/// longer as the user has confirmed it, unless it was just re-created.
pub(super) async fn replan_within_confirmed_limits(
    session: &Session,
    request: &ClearOptions,
    shown: &ClearPlan,
) -> Result<ClearPlan> {
    let now = plan_clear(session, &shown.client, request, None).await?;
    // The plan may have seen the new collection before it had its tenants and its references.
    let is_completed = shown.undone == Some(UndoOutcome::Deletion)
        && now.objects_to_delete_count() <= shown.objects_to_delete_count();
    if !shown.found.is_there || is_completed {
        return Ok(now);
    }
    let name = &request.collection;
    // The witnesses may all be in tenants that the unfinished job had activated.
    let same =
        identify_collection(&session.context().policy, &shown.client, name, &shown.marks).await?;
    if (same.is_proven() || same.has_no_comparable_witness())
        && now.stays_within_shown_plan(shown, request)
    {
        return Ok(now);
    }
    let message = format!("collection `{name}` changed since the plan was shown");
    Err(Error::new(Kind::Difference, message)
        .with_nothing_deleted()
        .with_hint("run the command again to see and confirm the new plan"))
}

/// True if a tenant that the plan saw as active is inactive now. That happens if an interrupted backup had activated
/// it, and the resumed backup has deactivated it.
pub(super) async fn were_tenants_deactivated_since_plan(
    session: &Session,
    request: &ClearOptions,
    plan: &ClearPlan,
) -> Result<bool> {
    if request.inactive != ClearInactive::Activate || plan.tenants.is_empty() {
        return Ok(false);
    }
    let now = session
        .server_handle(&plan.client)
        .tenants(&request.collection)
        .await?;
    let mut pairs = plan.tenants.iter().zip(&now);
    Ok(pairs.any(|(then, now)| then != now && now.status == TenantStatus::Cold))
}

/// Fails if a new job would start with a plan that was made for an unfinished one, or for a collection that does not
/// exist.
pub(super) fn check_plan_fits_new_job(request: &ClearOptions, plan: &ClearPlan) -> Result<()> {
    let name = &request.collection;
    if plan.is_resumed {
        let message = format!("the unfinished clear of `{name}` has ended meanwhile");
        return Err(Error::new(Kind::Mismatch, message)
            .with_kept("nothing was deleted by this command")
            .with_hint("run the command again to see and confirm its plan"));
    }
    if !plan.found.is_there {
        return Err(Error::new(
            Kind::NotFound,
            format!("there is no collection `{name}`"),
        ));
    }
    Ok(())
}

/// Checks that the collection is still the one of the unfinished clear, and returns whether that job continues,
/// restarts or is replaced.
pub(super) async fn decide_earlier_job_fate(
    session: &Session,
    request: &ClearOptions,
    plan: &ClearPlan,
    earlier: &Earlier,
) -> Result<Fate> {
    let (folder, state) = earlier.folder_and_state();
    let client = &plan.client;
    let name = &request.collection;
    if !plan.found.is_there || recreate::may_have_deleted_collection(folder)? {
        // The collection may be the old or the new one; the re-creation checks that itself.
        return Ok(Fate::Continues);
    }
    let same = identify_cleared_collection(session, request, client, folder, state).await?;
    let has_committed = match &same {
        IsSameCollection::Unknown(_) => {
            let job = folder.open_store()?.job;
            // In the last phase each object is identified before it is deleted.
            if job.phase == Phase::Finishing
                || job.tally.batches > 0 && job.open_lanes().next().is_none()
            {
                return Ok(Fate::Continues);
            }
            job.tally.batches > 0
                || JOURNAL_LOST.is_in(state)
                || user_vouches_at_job_address(session, state, client, &same)
        }
        _ => true,
    };
    match decide_whether_job_resumes(session, state, client, &same, has_committed)? {
        Resumption::AsItIs => {
            record_moved_server_address(session, folder, state, client, name, &same).await?;
            Ok(Fate::Continues)
        }
        // The job has deleted nothing, and nothing identifies its collection. The user has confirmed a new plan.
        Resumption::PlanAgain if folder.obligations()?.is_empty() => Ok(Fate::Replaced(None)),
        Resumption::PlanAgain => Ok(Fate::Restarts),
    }
}

/// Fails if the collection was replaced since the plan was made, or has gained objects that the user has not confirmed.
pub(super) async fn check_unchanged_since_plan(
    session: &Session,
    request: &ClearOptions,
    plan: &ClearPlan,
) -> Result<()> {
    let client = &plan.client;
    let name = &request.collection;
    let policy = session.context().policy;
    let changed = |why: &str| changed_since_plan_error(name, why, request.delete_schema);
    match identify_collection(&policy, client, name, &plan.marks).await? {
        IsSameCollection::Yes(_) => {}
        IsSameCollection::No(why) => return Err(changed(&why)),
        IsSameCollection::Unknown(IdentityDoubt::NoMarks(_) | IdentityDoubt::Inactive(_)) => {}
        IsSameCollection::Unknown(doubt) => return Err(changed(&doubt.to_string())),
    }
    // The counts of single replicas are unreliable, so the comparison with the archive takes their place.
    let is_count_useless = request.backup_to.is_some() && client.counts_by_single_replica(name);
    if plan.tolerates_new_objects(request) || is_count_useless {
        return Ok(());
    }
    let tenants: Vec<Tenant> = plan
        .counts
        .iter()
        .map(|(tenant, _)| tenant.clone())
        .collect();
    let count = session
        .server_handle(client)
        .count_in(name, &tenants)
        .await?;
    if count > sum_object_counts(&plan.counts) {
        return Err(changed(&format!(
            "it now holds {}",
            counted(count, "object")
        )));
    }
    Ok(())
}

/// Returns the active tenants that the job clears. A resumed job gets only tenants that existed when it was created,
/// even if a pattern of `--tenant` now matches more.
pub(super) fn tenants_to_clear(
    request: &ClearOptions,
    plan: &ClearPlan,
    claimed: &ClaimedJob,
) -> Result<Vec<Tenant>> {
    let mut chosen = active_selected_tenants(request, &plan.found, &plan.tenants)?;
    if let Some(kept) = SavedSchema::read(&claimed.folder)?
        && claimed.is_resumed
    {
        let names: HashSet<&str> = kept.tenants.iter().map(|it| it.name.as_str()).collect();
        chosen.retain(|tenant| tenant.name().is_none_or(|name| names.contains(name)));
    }
    Ok(chosen)
}
