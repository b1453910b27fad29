//! Adds roles and users to a job: after the stages that may refuse it, and before its first object.

use crate::commands::access::transfer::Transfer;
use crate::engine::{Ends, Stage as _, Verb};
use crate::error::Result;
use crate::job::{Job, Member, Pass, Summary};
use crate::sync::erased;

/// Wraps the verb of a restore or a copy, so that the job also adds roles and users if `access` is set.
pub(in crate::commands) struct WithAccess<'a, V> {
    pub verb: &'a V,
    pub access: Option<&'a Transfer<'a>>,
}

impl<V: Verb> WithAccess<'_, V> {
    /// Adds the missing roles, users and assignments to the target, if the job has `--with-access`.
    async fn add_missing_access(&self) -> Result<()> {
        match self.access {
            Some(access) => access.add_missing_items_once().await,
            None => Ok(()),
        }
    }
}

impl<V: Verb> Verb for WithAccess<'_, V> {
    type Stage = V::Stage;
    type Facts = V::Facts;

    fn before(&self, facts: &V::Facts) -> Result<Vec<V::Stage>> {
        self.verb.before(facts)
    }

    fn after(&self, facts: &V::Facts) -> Result<Vec<V::Stage>> {
        self.verb.after(facts)
    }

    fn passes(&self) -> Vec<Pass> {
        self.verb.passes()
    }

    fn dependents(&self, member: Member) -> Vec<Member> {
        self.verb.dependents(member)
    }

    fn members(&self) -> u32 {
        self.verb.members()
    }

    async fn run(&self, stage: V::Stage, job: &Job, facts: V::Facts) -> Result<V::Facts> {
        // An attempt that begins after the last object never calls `ends`, so later stages add the roles and users,
        // too.
        let is_it = |other: &V::Stage| other.name() == stage.name();
        if !self.before(&facts)?.iter().any(is_it) {
            self.add_missing_access().await?;
        }
        erased(self.verb.run(stage, job, facts)).await
    }

    async fn ends(&self, pass: Pass, job: &Job, facts: &V::Facts) -> Result<Ends> {
        let ends = Box::pin(self.verb.ends(pass, job, facts)).await?;
        self.add_missing_access().await.map(|()| ends)
    }

    async fn make_room(&self, job: &Job, facts: &V::Facts) -> Result<bool> {
        erased(self.verb.make_room(job, facts)).await
    }

    fn summary(&self, job: &Job, facts: &V::Facts) -> Result<Summary> {
        self.verb.summary(job, facts)
    }
}
