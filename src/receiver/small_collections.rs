//! Decides which collections of a running restore or copy are small, and takes them through their checks side by side.
//!
//! `session::side_by_side` runs the steps. A collection whose checks activate tenants or compare replicas is never
//! small, because they write, or depend on the node that answers.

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

    /// Runs a stage for each collection in `due`. Unless the stage is a check, they all run alone.
    pub(super) fn run_stage_in_order<'s>(
        &'s self,
        stage: Stage,
        job: &'s Job,
        due: Vec<(&'s M, &'s mut M::Facts)>,
    ) -> OperationFuture<'s, ()> {
        let is_check = matches!(
            stage,
            Stage::CheckConflicts
                | Stage::MakeSearchable
                | Stage::Count
                | Stage::Compare
                | Stage::Verify
        );
        let due = Vec::from_iter(due.into_iter().map(|(member, facts)| DueCollection {
            member,
            is_small: is_check && is_small(job, member, facts),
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

fn is_small<M: Supplier>(job: &Job, member: &M, facts: &M::Facts) -> bool {
    let target = member.target();
    let Ok(made) = facts.result_of_create_stage() else {
        return false;
    };
    member.has_small_source()
        && is_small_collection(made.before, made.active.len() + made.inactive.len())
        && made.definition.replicas().is_ok_and(|count| count <= 1)
        && target.inactive.manages_no_tenants()
        && job.tally_of(target.member).bytes <= SMALL_BYTES
}
