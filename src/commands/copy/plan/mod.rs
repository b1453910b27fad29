//! The plan of a copy, as the user sees it.

pub(super) mod blocked_writes;
mod cautions;
pub(super) mod dry_run;
pub(super) mod questions;

use crate::commands::copy::collection_plan::CollectionPlan;
use crate::count::grouped;
use crate::event::Plan;
use crate::live::lookup;
use crate::live::source::Inactive;
use crate::receiver::TimeToLiveRule;

/// Builds the plan of one collection's copy as the user sees it, without counting its conflicts or its selected
/// objects.
pub(in crate::commands::copy) fn build_displayed_plan(planned: &CollectionPlan) -> Plan {
    let conflicts = planned.target.describe_possible_conflicts();
    let mut plan = build_displayed_plan_with_counts(planned, conflicts, None);
    planned.target.advise_counting_conflicts(&mut plan);
    plan
}

/// Builds the plan of one collection's copy as the user sees it. `conflicts` is the text about existing objects, and
/// `selected` is the number of objects that match the selection, if they were counted.
pub(in crate::commands::copy) fn build_displayed_plan_with_counts(
    planned: &CollectionPlan,
    conflicts: &str,
    selected: Option<u64>,
) -> Plan {
    let request = &planned.request;
    let ends = &planned.ends;
    let seen = &planned.seen;

    let mut plan = Plan::new(format!(
        "copy collection `{}` to `{}`",
        request.collection, request.name
    ));
    let source = format!(
        "`{}` at {} (Weaviate {})",
        request.collection,
        ends.source.address(),
        ends.found.version
    );
    plan.field("source", source);
    planned.target.add_target_to_plan(&mut plan);

    request
        .subset
        .add_count_to_plan(&mut plan, seen.count, selected, seen.to_activate.len());
    planned.target.add_schema_lines(&mut plan);
    add_tenants_to_plan(&mut plan, planned);
    if request.skip_vectors {
        plan.field("vectors of objects", "left out");
    }
    if request.skip_references {
        plan.field("cross-references", "left out");
    }

    if let Ok(Some(words)) =
        TimeToLiveRule::restarted_lifetimes_note(&planned.target.fitted.definition)
    {
        plan.field(
            "time to live",
            format!("expired objects are left out; {words}"),
        );
    } else if ends.found.definition.has_ttl().is_ok_and(|has| has) {
        plan.field("time to live", "expired objects are left out");
    }
    for caution in &planned.target.cautions {
        caution.add_to_plan(&mut plan);
    }

    match request.sync {
        Some(limit) => plan
            .flag("first sync", !planned.is_standby)
            .field("max deletes", limit),
        None => plan.field("conflicts", conflicts),
    };
    if let Some(alias) = &request.switch_alias {
        plan.field(
            "alias",
            format!("`{alias}` will point to `{}` after the copy", request.name),
        );
    }
    if let Some(now) = &planned.target.aliased {
        plan.field("alias leads now to", now);
    }
    blocked_writes::add_block_time(&mut plan, planned);
    plan.field("protocol", lookup::write_protocol_name(&ends.target));
    plan
}

fn add_tenants_to_plan(plan: &mut Plan, planned: &CollectionPlan) {
    let request = &planned.request;
    let seen = &planned.seen;
    if let Some(moved) = &request.moved {
        plan.typed(
            "tenants",
            moved.words(),
            u64::from(moved.to.name().is_some()),
        );
        return;
    }
    if seen.tenants.is_empty() {
        plan.typed("tenants", "none", 0);
        return;
    }
    let all = seen.tenants.len() as u64;
    let copied = seen.chosen.len() as u64;
    let words = if all == copied {
        grouped(all)
    } else {
        format!("{} of {}", grouped(copied), grouped(all))
    };
    plan.typed("tenants", words, copied)
        .number("tenants left out", seen.skipped.len() as u64)
        .number("tenants offloaded", seen.offloaded.len() as u64);
    if request.inactive == Inactive::Activate {
        plan.number("tenants to activate", seen.to_activate.len() as u64);
    }
}
