//! Runs the passes of `--catch-up` over all collections of a group.

use std::time::{Duration, Instant};

use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::facts::MemberFacts;
use crate::commands::copy::inactive_tenants::MAX_TENANT_ROUNDS;
use crate::commands::copy::migration::catch_up::CatchUp;
use crate::engine::RateLimiter;
use crate::error::Result;
use crate::job::Job;
use crate::receiver::Supplier;
use crate::sync::erased;

/// The number of changes in a round at or below which the catch-up ends, because the next round would find about as
/// many.
const SMALL: u64 = 50;
/// The maximum number of rounds, for a source that changes as fast as it is copied.
const MAX_ROUNDS: u64 = 100;

/// A collection of a copy that takes part in a stage, with the results of its earlier stages.
pub(in crate::commands::copy) type Participant<'a> = (&'a CollectionCopy<'a>, &'a mut MemberFacts);

/// Runs `--catch-up`: copies the sources' changes in rounds until few are left, and stores the result for each
/// collection.
pub(in crate::commands::copy) async fn catch_up(group: &mut [Participant<'_>]) -> Result<()> {
    let mut rounds = Rounds::default();
    for (member, facts) in &*group {
        rounds.members.push(CatchUp::new(member, facts)?);
    }
    rounds.run_until_few_changes().await?;
    let results: Vec<_> = rounds
        .members
        .iter()
        .map(CatchUp::progress_so_far)
        .collect();
    for ((member, facts), done) in group.iter_mut().zip(results) {
        facts.caught_up_by = Some(member.target.attempt);
        facts.shared.checked_by = None;
        facts.record_catch_up(done);
    }
    Ok(())
}

/// The catch-up of all collections of a job. One round is one pass over the changes of each collection.
#[derive(Default)]
pub(super) struct Rounds<'a> {
    pub members: Vec<CatchUp<'a>>,
    /// How long the last round took, without the time that it waited because of `--rate`.
    pub took: Duration,
}

impl Rounds<'_> {
    /// Runs rounds until one has at most [`SMALL`] changes, or no fewer than the one before. In the second case it
    /// first turns `--rate` off and continues. The inactive tenants come before these rounds, and those that have
    /// fallen asleep meanwhile after them.
    pub async fn run_until_few_changes(&mut self) -> Result<()> {
        self.copy_inactive_tenants().await?;
        let mut before = u64::MAX;
        for _ in 0..MAX_ROUNDS {
            let handled = self.run_one_round(false).await?;
            if handled <= SMALL || handled >= before && !self.lift_rate_limits() {
                break;
            }
            // The first round without `--rate` has all that was written during the last slow one, so it is not compared
            // with that.
            before = if handled < before { handled } else { u64::MAX };
        }
        if self.copy_inactive_tenants().await? {
            self.run_one_round(false).await?;
        }
        Ok(())
    }

    /// Copies the changes in the inactive tenants that are due, and repeats that while fewer and fewer are due again.
    /// Returns true if there were any.
    async fn copy_inactive_tenants(&mut self) -> Result<bool> {
        let mut before = None;
        for _ in 0..MAX_TENANT_ROUNDS {
            let mut due = 0;
            for passes in &mut self.members {
                due += erased(passes.copy_inactive_tenants()).await?;
            }
            if due == 0 || before.replace(due).is_some_and(|before| due >= before) {
                break;
            }
        }
        Ok(before.is_some())
    }

    /// True if a round with blocked writes could cover every tenant of every source now.
    pub async fn can_cover_all_tenants(&mut self) -> Result<bool> {
        let mut can_cover = true;
        for passes in &mut self.members {
            can_cover &= passes.can_cover_all_tenants().await?;
        }
        Ok(can_cover)
    }

    /// Turns `--rate` off for the catch-up, with a warning. Returns false if there was no rate limit.
    fn lift_rate_limits(&self) -> bool {
        let is_limited = self.rate_limiters().any(|it| !it.is_unlimited());
        if is_limited {
            self.rate_limiters().for_each(RateLimiter::remove_limits);
            let warning =
                "the source changes faster than --rate allows to follow; catching up at full speed";
            self.members[0].member.session.warn(warning);
        }
        is_limited
    }

    fn rate_limiters(&self) -> impl Iterator<Item = &RateLimiter> {
        self.members.iter().map(|it| &*it.member.seen.live.rate)
    }

    fn take_rate_wait_time(&self) -> Duration {
        self.rate_limiters()
            .map(RateLimiter::take_total_time_waited)
            .sum()
    }

    /// Runs one pass over the changes of each collection, and retries the rejected objects. Returns the number of
    /// objects that were copied or deleted.
    pub async fn run_one_round(&mut self, writes_blocked: bool) -> Result<u64> {
        if writes_blocked {
            self.rate_limiters().for_each(RateLimiter::remove_limits);
        }
        self.take_rate_wait_time();
        let began = Instant::now();
        // Collections with centroid vectors come last, because a centroid is computed from the vectors that the target
        // has at that moment.
        let mut ordered = Vec::from_iter(&mut self.members);
        ordered.sort_by_cached_key(|source| {
            let centroids = source.member.target.definition.centroids();
            centroids.is_ok_and(|it| !it.vectors.is_empty())
        });
        for member in ordered {
            member.run_pass_with_retries(writes_blocked).await?;
        }
        // An object may refer to one that was copied after it, and tenants refuse a reference to a missing object.
        let mut before = usize::MAX;
        while self.rejected_count() < before {
            before = self.rejected_count();
            for member in &mut self.members {
                member.retry_rejected().await?;
            }
        }
        self.took = began.elapsed().saturating_sub(self.take_rate_wait_time());
        Ok(self
            .members
            .iter_mut()
            .map(CatchUp::record_finished_pass)
            .sum())
    }

    /// Waits until searches in the targets find the objects that the rounds have copied, and has missed objects indexed
    /// again.
    pub async fn make_searchable(&self, job: &Job) -> Result<()> {
        for CatchUp { member, facts, .. } in &self.members {
            member.make_searchable(job, facts).await?;
        }
        Ok(())
    }

    /// True if another program has deleted a copied tenant from a target. The passes do not notice that of an inactive
    /// tenant.
    pub async fn has_lost_tenants(&self) -> Result<bool> {
        for passes in &self.members {
            let tenants = passes.member.tenants_to_create(&passes.facts_so_far())?;
            let deleted = passes.member.target.find_deleted_tenants(tenants).await?;
            if !deleted.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn rejected_count(&self) -> usize {
        self.members.iter().map(CatchUp::rejected_count).sum()
    }
}
