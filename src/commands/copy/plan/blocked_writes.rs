//! Estimates how long a copy with `--block-writes` will refuse writes.

use std::time::Duration;

use crate::commands::copy::collection_plan::CollectionPlan;
use crate::error::Result;
use crate::event::Plan;
use crate::live::assurance::check_completeness_provable;
use crate::live::handle::Fields;
use crate::session::Session;
use crate::session::estimate::{
    add_write_block_estimate, check_write_block_limit, estimate_read_time,
};

/// The estimated time to block one shard and to release it, given that several are changed in parallel.
const PER_SHARD: Duration = Duration::from_millis(2);

/// Estimates how long `--block-writes` refuses writes, and stores that in each plan. It is the sum for all collections,
/// because all wait for the last one. Fails if a complete read of a source could not be proven.
pub(in crate::commands::copy) async fn set_estimated_block_time(
    session: &Session,
    group: &mut [CollectionPlan],
) -> Result<()> {
    if group.iter().all(|it| it.request.block_writes.is_none()) {
        return Ok(());
    }
    let mut time = Duration::ZERO;
    for planned in &*group {
        let source = &planned.ends.source;
        let name = &planned.request.collection;
        check_completeness_provable(session, source, name, "--block-writes", true).await?;
        time = time.saturating_add(estimate_last_pass_time(session, planned).await?);
    }
    group.iter_mut().for_each(|it| it.blocked_for = Some(time));
    Ok(())
}

/// Estimates how long the last pass over one collection takes: the time to list its ids, and to block and release its
/// shards.
async fn estimate_last_pass_time(session: &Session, planned: &CollectionPlan) -> Result<Duration> {
    let seen = &planned.seen;
    let shards = u32::try_from(seen.counts.len()).unwrap_or(u32::MAX);
    let largest = seen.counts.iter().max_by_key(|(_, count)| count);
    let tenant = largest.map(|(tenant, _)| tenant.clone());
    let source = seen.live.new_object_source(Fields::Keys, tenant);
    let policy = session.context().policy;
    let measure = || estimate_read_time(&source, seen.count);
    let reading = policy.run("estimate the time", measure).await?;
    Ok(PER_SHARD.saturating_mul(shards).saturating_add(reading))
}

/// Adds to the plan how long writes will be blocked, the time of `--drain`, and whether the source stays in use.
pub(super) fn add_block_time(plan: &mut Plan, planned: &CollectionPlan) {
    let request = &planned.request;
    if let (Some(block), Some(time)) = (&request.block_writes, planned.blocked_for) {
        let limit = humantime::format_duration(block.at_most);
        add_write_block_estimate(
            plan,
            time,
            &format!("at most {limit}, at the end of the copy"),
        );
        if let Some(drain) = block.drain.map(humantime::format_duration) {
            plan.field(
                "drain",
                format!("the source stays blocked for {drain} after the alias is switched"),
            );
        }
        if !block.stays && request.switch_alias.is_none() {
            plan.words(
                "afterwards",
                "the source takes writes again, which the target does not get; to move applications, pass --leave-blocked",
            );
        }
    }
}

impl CollectionPlan {
    /// Fails if writes are expected to be blocked for longer than `--block-writes-at-most`.
    pub(in crate::commands::copy) fn check_block_time_limit(&self) -> Result<()> {
        let request = &self.request;
        let (Some(block), Some(time)) = (&request.block_writes, self.blocked_for) else {
            return Ok(());
        };
        check_write_block_limit(&request.collection, time, block.at_most).map_err(|error| {
            error.with_hint("pass a higher --block-writes-at-most, or copy with --catch-up alone")
        })
    }
}
