//! Decides whether a repeated copy can skip its work, because a finished job has done it and neither collection has
//! changed since. It activates no tenant to compare it, and says what it has left out.
//!
//! If the job was only unmeasured, a comparison with the addresses of the nodes supplies the proof that it lacked.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use crate::archive::ReplicaReadGuarantee;
use crate::commands::copy::changes::Comparison;
use crate::commands::copy::collection_plan::CollectionPlan;
use crate::commands::copy::job_settings::recorded_skipped_vectors;
use crate::commands::copy::report::KEPT_FOREIGN_OBJECTS;
use crate::commands::request::CopyOptions;
use crate::compare::verify::stage;
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::job::Verdict;
use crate::journal::State;
use crate::live::assurance::StaleReplicaCheck;
use crate::live::identity::{check_server_address_unchanged, state_with_source_as_target};
use crate::model::Tenant;
use crate::receiver::{
    TimeToLiveRule, are_finished_targets_unchanged, note_uncompared_tenants,
    report_job_already_done,
};
use crate::recorded::notes::{ONLY_UNMEASURED, job_start_millis};
use crate::session::{Outcome, Session, outcome_of_finished_job};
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

    let must_prove = state.exit_code == Some(Verdict::Incomplete.exit_code())
        && ONLY_UNMEASURED.is_in(state)
        && group.iter().all(|it| it.ends.source.has_node_urls());
    let mut differing = 0;
    let mut unread = Vec::new();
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

        let found = compare_active_tenants(session, planned, state, must_prove).await?;
        let kept = KEPT_FOREIGN_OBJECTS.of_member(member).of(state)?;
        differing += found.differing.saturating_sub(kept.unwrap_or(0));
        unread.push(found.unread_tenants);
        if differing > state.tally.rejected {
            let what = format!("they differ in {}", counted(differing, "object"));
            return Err(changed_target_error(planned, state, &what));
        }
        if must_prove && !found.is_proven_equal {
            let why = "a comparison cannot prove that it has the objects of all replicas";
            return Err(changed_target_error(planned, state, why));
        }
    }

    let mut outcome = if must_prove {
        Outcome {
            tally: state.tally,
            ..Outcome::default()
        }
    } else {
        outcome_of_finished_job(session, state)?
    };
    for (planned, unread) in group.iter().zip(unread) {
        if stage::WANTED.is_in(state) {
            note_uncompared_tenants(session, &planned.request.collection, unread);
        } else if let Some(sentence) = describe_unverified_part(planned, unread) {
            session.warn(&sentence);
            outcome.notes.push(sentence);
            outcome.exit_code = outcome.exit_code.max(Verdict::Incomplete.exit_code());
        }
    }
    let done = format!("copied `{}`", identity.source);
    Ok(Some(report_job_already_done(
        session, state, &done, outcome,
    )))
}

/// Why the contents of a good copy may differ from its source, so that a repeated command does not compare them.
fn why_contents_may_differ(request: &CopyOptions) -> Option<&'static str> {
    if request.revectorize {
        Some("the server has computed their vectors")
    } else {
        request
            .switch_alias
            .as_ref()
            .map(|_| "applications may have changed them through the alias")
    }
}

/// Says what `--verify` has left out after a job that did not verify, and how to compare it. `None` without that flag,
/// and if everything was compared.
fn describe_unverified_part(planned: &CollectionPlan, unread_tenants: usize) -> Option<String> {
    let request = &planned.request;
    let tenants = counted(unread_tenants as u64, "inactive tenant");
    let tenants = (unread_tenants > 0).then(|| format!("{tenants} of `{}`", request.collection));
    let contents = why_contents_may_differ(request).map(|why| {
        format!(
            "the contents of the objects of `{}`, because {why}",
            request.name
        )
    });
    let parts = Vec::from_iter(tenants.into_iter().chain(contents));
    if !request.verify || parts.is_empty() {
        return None;
    }
    let changes_objects = request.revectorize
        || request.skip_vectors
        || request.skip_references
        || request.moved.is_some()
        || !request.subset.properties.is_empty();
    let way = if changes_objects {
        "no command compares such a copy without writing objects"
    } else {
        "`elysiactl col diff` with the same source and target lists all differences, also intended \
         ones, once any inactive tenants are activated on both sides"
    };
    Some(format!("not compared: {}; {way}", parts.join(", and ")))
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
    if !shards.iter().any(|shard| shard.status.accepts_writes()) {
        return Ok(());
    }
    let message = format!(
        "this copy has finished (job {}), and `{}` may be outdated, because the source accepts writes again",
        state.job, planned.request.name
    );
    let outdated = Error::new(Kind::Mismatch, message).with_kept("nothing was changed");
    let error = planned.refuse_already_switched_alias().err();
    Err(error.unwrap_or(outdated).with_hint(
        "if applications do not use the target yet, pass --merge to copy the changes and \
         block the source again",
    ))
}

/// What the comparison after a finished copy has found.
struct Findings {
    /// The number of objects that differ.
    differing: u64,
    /// The number of tenants that were left out, because they are inactive in the source.
    unread_tenants: usize,
    /// True if a proof was asked for, every object of the source was read, and none differs.
    is_proven_equal: bool,
}

/// Compares the source with the target of a finished copy. With `must_prove`, also judges the read of the replicas.
async fn compare_active_tenants(
    session: &Session,
    planned: &CollectionPlan,
    state: &State,
    must_prove: bool,
) -> Result<Findings> {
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
    let mut unread_tenants = planned.seen.chosen.len() - active.len();
    if made.has_tenants()? {
        let there = session.server_handle(&ends.target).tenants(&request.name);
        let there = BTreeSet::from_iter(there.await?.into_iter().map(|it| it.name));
        // The job has created these in the target only if they were active then.
        let skipped = planned.seen.skipped.iter().chain(&planned.seen.offloaded);
        unread_tenants += skipped.filter(|it| there.contains(*it)).count();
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
    let compares_all = request.verify && why_contents_may_differ(request).is_none();
    let comparison = Comparison {
        began: if compares_all { 0 } else { began },
        ..comparison.with_selection(&selection)
    };
    if !must_prove {
        let changes = comparison.count_differences().await?;
        return Ok(Findings {
            differing: changes.differing_object_count(),
            unread_tenants,
            is_proven_equal: false,
        });
    }

    let policy = session.context().policy.apart();
    let name = &request.collection;
    let mut check = StaleReplicaCheck::new(session, &policy, &ends.source, name, active);
    loop {
        check.record_counts_before_read().await?;
        let changes = comparison.count_differences().await?;
        if let ControlFlow::Break(assurance) = check.decide_whether_to_reread().await? {
            let differing = changes.differing_object_count();
            let is_proven = assurance.is_none_or(|it| it == ReplicaReadGuarantee::Proven);
            return Ok(Findings {
                differing,
                unread_tenants,
                is_proven_equal: is_proven && differing == 0 && unread_tenants == 0,
            });
        }
    }
}

fn changed_target_error(planned: &CollectionPlan, state: &State, why: &str) -> Error {
    let in_use = planned.refuse_already_switched_alias().err();
    in_use.unwrap_or_else(|| planned.target.changed_since_job_error(state, why))
}
