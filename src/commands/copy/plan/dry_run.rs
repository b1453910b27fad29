//! The dry run of a copy: checks what the real run checks before its first write, and counts conflicts of a merge.

use std::collections::HashSet;

use crate::commands::copy::changes::{Changes, Comparison};
use crate::commands::copy::collection_plan::CollectionPlan;
use crate::commands::copy::plan::blocked_writes::check_estimate;
use crate::commands::copy::plan::questions::check_cost;
use crate::commands::copy::plan::{plan, plan_with};
use crate::commands::copy::sync;
use crate::commands::live::obligations::definition::active;
use crate::commands::live::source::describe_aliases;
use crate::commands::receiver::{ConflictCounts, refuse_conflicts};
use crate::commands::session::estimate::{Cost, JSON, SAMPLED_TENANTS};
use crate::commands::session::{Session, estimate};
use crate::error::Result;
use crate::job::ConflictPolicy;
use crate::model::{Definition, Tenant};
use crate::pipe::Sink;
use crate::weaviate::{Collection, CollectionSink};

/// Makes the same decisions as the real run and shows the plan. Changes nothing. `has_earlier` is true if there is
/// an unfinished job.
pub(in crate::commands::copy) async fn dry_run(
    session: &Session,
    planned: &CollectionPlan,
    group: &[CollectionPlan],
    has_earlier: bool,
) -> Result<()> {
    let request = &planned.request;
    if planned.is_standby {
        let mut plan = plan(planned);
        let decided = async {
            planned.check(session, group).await?;
            check_cost(planned)?;
            sync::describe(session, planned, &mut plan).await
        };
        let decided = decided.await;
        session.show_plan(&plan);
        return decided;
    }
    let selected = planned
        .seen
        .count_selected(session, &planned.selection)
        .await?;
    let decided = decide(session, planned, group, has_earlier, selected).await;
    let conflicts = match &decided {
        Ok(Some(conflicts)) => conflicts.clone(),
        _ => request.rules().conflicts(&planned.there).to_owned(),
    };
    let mut plan = plan_with(planned, &conflicts, selected);
    let (ends, seen) = (&planned.ends, &planned.seen);
    let fate = if request.name == request.collection {
        "created for the copy"
    } else if request.switch_alias.is_some() {
        "stay with the source, unless --switch-alias names them"
    } else {
        "stay with the source"
    };
    describe_aliases(session, &ends.source, &request.collection, fate, &mut plan).await?;
    let active = seen.counts.iter().map(|(tenant, _)| tenant);
    let source = seen
        .live
        .source(seen.fields, active.take(SAMPLED_TENANTS).cloned())
        .only(planned.selection.of_each_object());
    // Each page is read, written, and its ids are compared.
    let cost = Cost {
        per_page: 3,
        most_in_page: CollectionSink::MAX_PAGE_OBJECTS,
        per_tenant: 4,
    };
    let size = (selected.unwrap_or(seen.count), seen.chosen.len() as u64);
    estimate::describe(session, &mut plan, (&source, JSON), size, cost).await;
    session.show_plan(&plan);
    decided.map(drop)
}

/// Refuses what the real run would refuse before its first write. For a merge, returns the conflicts by kind.
async fn decide(
    session: &Session,
    planned: &CollectionPlan,
    group: &[CollectionPlan],
    has_earlier: bool,
    selected: Option<u64>,
) -> Result<Option<String>> {
    let request = &planned.request;
    check_estimate(planned)?;
    planned.check(session, group).await?;
    if has_earlier {
        return Ok(Some(
            "not counted: an unfinished job writes to this collection".to_owned(),
        ));
    }
    planned.check_not_in_use()?;
    check_cost(planned)?;
    planned.existing(session).check(None).await?;
    let Collection::Found(found) = &planned.there else {
        return Ok(None);
    };
    let (rules, name) = (request.rules(), &request.name);
    let changes = count_conflicts(session, planned, found).await?;
    if changes.changed > 0 && request.on_conflict == ConflictPolicy::Fail {
        return Err(refuse_conflicts(name, rules.words, changes.changed));
    }
    let new = changes.added + changes.lost;
    let all = selected.unwrap_or(planned.seen.count);
    let counts = ConflictCounts {
        different: changes.changed,
        equal: all.saturating_sub(changes.changed + new),
        new,
    };
    Ok(Some(counts.words(request.on_conflict)))
}

/// Compares every object of the active tenants.
async fn count_conflicts(
    session: &Session,
    planned: &CollectionPlan,
    found: &Definition,
) -> Result<Changes> {
    let request = &planned.request;
    let (ends, seen) = (&planned.ends, &planned.seen);
    let there = match found.has_tenants()? {
        true => active(&ends.target.tenants(&request.name).await?),
        false => vec![Tenant::NONE],
    };
    let active = seen.counts.iter().map(|(tenant, _)| tenant);
    let there: HashSet<Tenant> = there.into_iter().collect();
    let active: Vec<Tenant> = active
        .filter(|tenant| there.contains(&request.tenant_in_target(tenant)))
        .cloned()
        .collect();
    let comparison = Comparison::new(
        session,
        request,
        planned.seen.live.clone(),
        (&ends.target, found),
        (&active, planned.renames.clone()),
    )?
    .only(&planned.selection);
    session.stop.cuts_short(comparison.count()).await
}
