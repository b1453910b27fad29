//! The dry run of a copy: checks what the real run checks before its first write, and counts conflicts of a merge.

use std::collections::HashSet;

use crate::commands::copy::changes::Changes;
use crate::commands::copy::collection_plan::CollectionPlan;
use crate::commands::copy::plan::{build_displayed_plan, build_displayed_plan_with_counts};
use crate::commands::copy::sync;
use crate::earlier::Earlier;
use crate::error::Result;
use crate::live::source::add_aliases_to_plan;
use crate::model::{Definition, Tenant};
use crate::pipe::Sink;
use crate::receiver::{ConflictCounts, TargetPlan};
use crate::session::Session;
use crate::session::estimate::{self, RequestCost, SAMPLED_TENANTS, UNCOMPRESSED_JSON};
use crate::weaviate::{Collection, CollectionSink};

/// Runs `--dry-run` for one collection of a copy: makes the checks of the real run, and shows the plan with counts and
/// estimates. It changes nothing.
pub(in crate::commands::copy) async fn dry_run(
    session: &Session,
    planned: &CollectionPlan,
    group: &[CollectionPlan],
    earlier: Option<&Earlier>,
) -> Result<()> {
    let request = &planned.request;

    if planned.is_standby {
        let mut plan = build_displayed_plan(planned);
        let decided = async {
            planned
                .run_checks_before_copy(session, group, earlier)
                .await?;

            sync::preview_sync_in_plan(session, planned, &mut plan).await
        };
        let decided = decided.await;
        session.show_plan(&plan);
        return decided;
    }

    let selected = planned
        .seen
        .count_matching_objects(session, &planned.selection)
        .await?;
    let decided =
        run_checks_and_describe_conflicts(session, planned, group, earlier, selected).await;
    let conflicts = match &decided {
        Ok(Some(conflicts)) => conflicts.clone(),
        _ => planned.target.describe_possible_conflicts().to_owned(),
    };
    let mut plan = build_displayed_plan_with_counts(planned, &conflicts, selected);

    let ends = &planned.ends;
    let seen = &planned.seen;
    let fate = if request.name == request.collection {
        "created for the copy"
    } else if request.switch_alias.is_some() {
        "stay with the source, unless --switch-alias names them"
    } else {
        "stay with the source"
    };
    add_aliases_to_plan(session, &ends.source, &request.collection, fate, &mut plan).await?;

    let active = seen.counts.iter().map(|(tenant, _)| tenant);
    let source = seen
        .live
        .new_object_source(seen.fields, active.take(SAMPLED_TENANTS).cloned())
        .only(planned.selection.of_each_object());
    // Each page is read, written, and its ids are compared.
    let cost = RequestCost {
        per_page: 3,
        most_in_page: CollectionSink::MAX_PAGE_OBJECTS,
        per_tenant: 4,
    };
    if seen.is_size_unknown() {
        estimate::add_unknown_size_line(&mut plan);
    } else {
        estimate::add_estimates_to_plan(
            session,
            &mut plan,
            &source,
            UNCOMPRESSED_JSON,
            selected.unwrap_or(seen.count),
            seen.chosen.len() as u64,
            cost,
        )
        .await;
    }

    session.show_plan(&plan);
    decided.map(drop)
}

/// Runs the checks that the real copy makes before its first write, and fails where it would. For a merge, returns the
/// plan's text about the conflicts.
async fn run_checks_and_describe_conflicts(
    session: &Session,
    planned: &CollectionPlan,
    group: &[CollectionPlan],
    earlier: Option<&Earlier>,
    selected: Option<u64>,
) -> Result<Option<String>> {
    let request = &planned.request;

    planned
        .run_checks_before_copy(session, group, earlier)
        .await?;
    if earlier.is_some() {
        return Ok(Some(
            "not counted: an unfinished job writes to this collection".to_owned(),
        ));
    }

    planned.target.check_new_or_mergeable(session, None).await?;
    let Collection::Found(found) = &planned.target.current_collection else {
        return Ok(None);
    };

    let changes = count_differences_from_target(session, planned, found).await?;

    let new = changes.added + changes.lost;
    let all = selected.unwrap_or(planned.seen.count);
    let counts = ConflictCounts {
        different: changes.changed,
        protected: changes.protected,
        equal: all.saturating_sub(changes.changed + new),
        new,
    };
    counts.fail_on_forbidden_conflicts(&planned.target)?;
    Ok(Some(counts.describe_counts_for_plan(request.on_conflict)))
}

/// Compares every selected object in the active tenants with the existing target, and counts the differences.
async fn count_differences_from_target(
    session: &Session,
    planned: &CollectionPlan,
    found: &Definition,
) -> Result<Changes> {
    let request = &planned.request;
    let there = planned.active_target_tenants(session, found).await?;
    let active = planned.seen.counts.iter().map(|(tenant, _)| tenant);
    let there: HashSet<Tenant> = there.into_iter().collect();
    let active: Vec<Tenant> = active
        .filter(|tenant| there.contains(&request.tenant_in_target(tenant)))
        .cloned()
        .collect();
    let mut comparison = planned
        .build_comparison(session, found, &active)?
        .with_selection(&planned.selection);
    let TargetPlan { rules, fitted, .. } = &planned.target;
    comparison
        .hidden
        .extend(rules.target_only_properties(&fitted.definition, found)?);
    session
        .stop
        .cuts_short(comparison.count_differences())
        .await
}
