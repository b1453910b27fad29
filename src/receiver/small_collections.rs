//! Decides which collections of a running restore or copy are small, and takes them through their checks side by side.
//!
//! `session::side_by_side` runs the steps. A collection whose checks activate tenants or compare replicas is never
//! small, because they write, or depend on the node that answers.

use std::sync::atomic::Ordering;

use crate::job::Job;
use crate::receiver::group::{Receiver, Supplier};
use crate::receiver::stage::{Stage, TargetFacts};
use crate::session::OperationFuture;
use crate::session::side_by_side::{for_each_collection, is_small_collection};
use crate::sync::erased;
use crate::weaviate::Client;

/// The most bytes that a job may have moved to a small collection: one page of a comparison.
const SMALL_BYTES: u64 = 4 << 20;

impl<M: Supplier> Receiver<'_, M> {
    /// Runs a `step` that only reads for each of these collections, and returns the results in their order.
    pub fn read_each_collection<'s, T: Send + 's>(
        &'s self,
        job: &Job,
        collections: Vec<(&'s M, &'s M::Facts)>,
        step: impl Fn(&'s M, &'s M::Facts) -> OperationFuture<'s, T> + Send + Sync + 's,
    ) -> OperationFuture<'s, Vec<T>> {
        for_each_collection(
            self.session,
            self.clients(),
            collections,
            |&(member, facts)| is_small(job, member, facts),
            move |(member, facts)| step(member, facts),
        )
    }

    /// Keeps the retries so far from making the job search for its objects in the collections that it has created and
    /// not yet written to. Call this right before the first pass. It does nothing unless collections may have run side by
    /// side, because only then may the job itself have caused retries, by meeting a limit on connections.
    pub fn discount_retries_before_writes(&self, job: &Job) {
        let is_remote = self.clients().iter().any(|it| it.has_high_latency());
        if self.members.len() == 1 || !is_remote {
            return;
        }
        let retries = self.session.policy.progress.retries();
        for target in self.targets() {
            if target.is_created_by_this_attempt.load(Ordering::Relaxed)
                && !target.may_have_received_batches(job)
            {
                target
                    .indexing
                    .retries_before_writes
                    .get_or_init(|| retries);
            }
        }
    }

    /// Runs a stage for each collection in `due`.
    pub(super) fn run_stage_in_order<'s>(
        &'s self,
        stage: Stage,
        job: &'s Job,
        due: Vec<(&'s M, &'s mut M::Facts)>,
    ) -> OperationFuture<'s, ()> {
        let clients = self.clients();
        let has_met_trouble = clients.iter().any(|it| it.group_pause().has_met_trouble());
        let may_join = |member: &M| {
            let searches_anyway = member.target().needs_search_check().unwrap_or(false);
            may_run_side_by_side(stage, searches_anyway, has_met_trouble)
        };
        let due = Vec::from_iter(due.into_iter().map(|(member, facts)| DueCollection {
            member,
            is_small: may_join(member) && is_small(job, member, facts),
            facts: tokio::sync::Mutex::new(facts),
        }));
        erased(async move { self.run_stage_of_each(stage, job, &due).await.map(drop) })
    }

    fn run_stage_of_each<'s>(
        &'s self,
        stage: Stage,
        job: &'s Job,
        due: &'s [DueCollection<'_, M>],
    ) -> OperationFuture<'s, Vec<()>> {
        for_each_collection(
            self.session,
            self.clients(),
            due,
            |due| due.is_small,
            move |due| {
                erased(async move {
                    let mut facts = due.facts.lock().await;
                    let outcome = self.run_collection_stage(stage, job, due.member, &mut facts);
                    let number = due.member.target().member;
                    outcome.await.map_err(|error| error.of_member(number))
                })
            },
        )
    }

    /// The clients of the job's servers, which all collections share.
    fn clients(&self) -> Vec<&Client> {
        let Some(member) = self.members.first() else {
            return Vec::new();
        };
        let mut clients = vec![&*member.target().client];
        clients.extend(member.source_client());
        clients
    }
}

/// A collection that needs a stage.
struct DueCollection<'s, M: Supplier> {
    member: &'s M,
    is_small: bool,
    /// The lock lends the facts to each attempt of the collection's step.
    facts: tokio::sync::Mutex<&'s mut M::Facts>,
}

/// True if the stage is a check that a collection may go through beside others.
///
/// A failed request after the writes makes the job search for all its objects. Unless it `searches_anyway`, it therefore
/// risks no group where there is little to gain, nor after its groups have met trouble, such as a limit on connections.
fn may_run_side_by_side(stage: Stage, searches_anyway: bool, has_met_trouble: bool) -> bool {
    if stage == Stage::MakeSearchable {
        return searches_anyway;
    }
    // `CheckConflicts` reads whole objects too, but before the first pass has shown their size.
    matches!(stage, Stage::Count | Stage::Compare | Stage::Verify)
        && (searches_anyway || !has_met_trouble)
}

fn is_small<M: Supplier>(job: &Job, member: &M, facts: &M::Facts) -> bool {
    let target = member.target();
    let Ok(made) = facts.result_of_create_stage() else {
        return false;
    };
    member.has_small_source()
        && is_small_collection(made.before, made.active.len() + made.inactive.len())
        && made.definition.replicas().is_ok_and(|count| count <= 1)
        && target.inactive.manages_no_tenants()
        && target.referred.iter().all(|it| it.manages_no_tenants())
        && job.tally_of(target.member).bytes <= SMALL_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_trouble_only_a_job_that_searches_anyway_compares_side_by_side() {
        assert!(may_run_side_by_side(Stage::Compare, false, false));
        assert!(!may_run_side_by_side(Stage::Compare, false, true));
        assert!(may_run_side_by_side(Stage::Compare, true, true));
        assert!(!may_run_side_by_side(Stage::MakeSearchable, false, false));
        assert!(!may_run_side_by_side(Stage::CheckConflicts, true, false));
    }
}
