//! Decides whether a repeated copy can skip its work, because a finished job has done it and neither collection has
//! changed since.

use std::collections::BTreeSet;

use crate::commands::copy::changes::Comparison;
use crate::commands::copy::collection_plan::CollectionPlan;
use crate::commands::copy::job_settings::recorded_skipped_vectors;
use crate::commands::live::identity::{
    check_server_address_unchanged, state_with_source_as_target,
};
use crate::commands::receiver::{
    TimeToLiveRule, are_finished_targets_unchanged, report_job_already_done,
};
use crate::commands::session::notes::job_start_millis;
use crate::commands::session::{Outcome, Session, outcome_of_finished_job};
use crate::count::counted;
use crate::error::{Error, Result};
use crate::journal::State;
use crate::model::Tenant;
use crate::weaviate::Collection;

/// Returns the outcome of the finished job if source and target still agree, and fails if they differ. Returns `None`
/// if the copy must run, as a merge always does, because it copies what has changed.
pub(super) async fn earlier_outcome_if_still_equal(
    session: &Session,
    group: &[CollectionPlan],
    state: &State,
) -> Result<Option<Outcome>> {
    let identity = &state.spec.identity;
    if session.is_dry_run
        || identity.merge
        || !are_finished_targets_unchanged(session, &super::target_plans(group), state).await?
    {
        return Ok(None);
    }
    let mut differing = 0;
    for (member, planned) in (0..).zip(group) {
        let request = &planned.request;
        if !recorded_skipped_vectors(state, member)?.is_superset(&planned.selection.left_out) {
            return Err(changed_target_error(
                planned,
                state,
                "it kept the vectors of the old model",
            ));
        }
        if request.switch_alias.is_some() && !planned.target.is_alias_already_switched() {
            return Err(changed_target_error(
                planned,
                state,
                "the alias does not lead to it",
            ));
        }
        if request.block_writes.is_some_and(|block| block.stays) {
            check_source_still_blocked(session, planned, state).await?;
        }
        differing += count_differences(session, planned, state).await?;
        if differing > state.tally.rejected {
            let what = format!("they differ in {}", counted(differing, "object"));
            return Err(changed_target_error(planned, state, &what));
        }
    }
    let (done, outcome) = (
        format!("copied `{}`", identity.source),
        outcome_of_finished_job(session, state)?,
    );
    Ok(Some(report_job_already_done(
        session, state, &done, outcome,
    )))
}

/// Fails if the source of a finished copy with `--leave-blocked` accepts writes again, as it does after a restart of
/// its server. With that flag, success promises that the source refuses writes.
async fn check_source_still_blocked(
    session: &Session,
    planned: &CollectionPlan,
    state: &State,
) -> Result<()> {
    let shards = session
        .server_handle(&planned.ends.source)
        .shard_states(&planned.request.collection)
        .await?;
    match shards.iter().any(|shard| shard.status.accepts_writes()) {
        true => Err(
            changed_target_error(planned, state, "the source accepts writes again").with_hint(
                "if applications do not use the target yet, pass --merge to copy the changes and \
                 block the source again",
            ),
        ),
        false => Ok(()),
    }
}

/// Compares the source with the target of a finished copy, and returns the number of objects that differ.
async fn count_differences(
    session: &Session,
    planned: &CollectionPlan,
    state: &State,
) -> Result<u64> {
    let request = &planned.request;
    let Collection::Found(made) = &planned.target.current_collection else {
        return Err(changed_target_error(
            planned,
            state,
            "the target no longer exists",
        ));
    };
    let ends = &planned.ends;

    check_server_address_unchanged(session, &state_with_source_as_target(state)?, &ends.source)?;

    let is_active = |tenant: &&Tenant| !planned.seen.to_activate.contains(*tenant);
    let active = planned.seen.chosen.iter().filter(is_active);
    let active: Vec<Tenant> = active.cloned().collect();
    if made.has_tenants()? {
        let there = session.server_handle(&ends.target).tenants(&request.name);
        let there = BTreeSet::from_iter(there.await?.into_iter().map(|it| it.name));
        let wanted = request.tenants_in_target(&active);
        if let Some(tenant) = wanted.iter().find(|it| !there.contains(it.as_str())) {
            let why = format!("the target lacks the tenant `{tenant}`");
            return Err(changed_target_error(planned, state, &why));
        }
    }
    let comparison = planned.build_comparison(session, made, &active)?;
    let began = job_start_millis(state)?;
    let selection = TimeToLiveRule::narrow_selection_to_unexpired(
        planned.selection.clone(),
        &ends.found.definition,
        began,
    )?;
    // Comparing all contents would also report changes in the target. Those are expected once applications use it, and
    // in vectors that the server computes.
    let compares_all = request.verify && request.switch_alias.is_none() && !request.revectorize;
    let comparison = Comparison {
        began: if compares_all { 0 } else { began },
        ..comparison.with_selection(&selection)
    };
    Ok(comparison
        .count_differences()
        .await?
        .differing_object_count())
}

fn changed_target_error(planned: &CollectionPlan, state: &State, why: &str) -> Error {
    let in_use = planned.refuse_already_switched_alias().err();
    in_use.unwrap_or_else(|| planned.target.changed_since_job_error(state, why))
}
