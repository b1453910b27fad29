//! Finds out whether a stopped restore or copy has lost one of its target collections, so that a resume would be refused.
//!
//! `live::identity` judges the collections. A request that fails counts as no loss: the resume then reports its error.

use super::finding::Finding;
use super::server::ServerState;
use crate::journal::{State, StateDir};
use crate::live::identity::{
    IdentityDoubt, IdentityMarks, IsSameCollection, SchemaChange, identify_without_retries,
    was_recreated,
};
use crate::model::CollectionName;
use crate::printed::{self, Flag, PrintedCommand};
use crate::receiver::target_terms;
use crate::recorded::ExactKind;
use crate::recorded::notes::CATCH_UP;
use crate::weaviate::Client;

/// A target of an unfinished job in which the job cannot continue.
pub(super) struct LostTarget {
    name: CollectionName,
    cause: Cause,
}

/// What has happened to the target of a job.
enum Cause {
    Deleted,
    Recreated,
    /// The collection is another one, or its schema was changed. The text says what differs.
    Changed(String),
    /// All objects by which the job knows a collection with tenants are gone or rewritten, as after a re-creation.
    Unrecognised,
}

impl LostTarget {
    /// Finds the first lost target of the stopped `job`, among those whose identity the job has recorded.
    pub async fn find(
        state: &StateDir,
        job: &State,
        client: &Client,
        server: &ServerState,
    ) -> Option<LostTarget> {
        let identity = &job.spec.identity;
        let marks_of = |name: &CollectionName| {
            let key = IdentityMarks::storage_key(identity, name);
            let text = state.identity_of(&job.job, key.as_deref()).ok()??;
            let marks = IdentityMarks::parse(&text).ok()?;
            marks.has_any_mark().then_some(marks)
        };
        let names = Vec::from_iter(identity.targets().flat_map(CollectionName::parse));
        for name in names {
            let Some(marks) = marks_of(&name) else {
                continue;
            };
            let cause = if !server.has_collection_or_alias(name.as_str()) {
                Some(Cause::Deleted)
            } else if matches!(was_recreated(client, &name, &marks).await, Ok(true)) {
                Some(Cause::Recreated)
            } else {
                find_other_cause(job, client, &name, &marks).await
            };
            if let Some(cause) = cause {
                return Some(LostTarget { name, cause });
            }
        }
        None
    }

    /// The problem of the `job`, which the command `cancel` solves.
    pub fn problem(&self, job: &State, cancel: &PrintedCommand) -> Finding {
        let name = self.name.as_str();
        let fact = match &self.cause {
            Cause::Deleted => format!("its target `{name}` no longer exists"),
            Cause::Recreated => format!("its target `{name}` was deleted and re-created"),
            Cause::Changed(why) => format!("cannot continue: {why}"),
            Cause::Unrecognised => {
                format!("its target `{name}` seems to have been deleted and re-created")
            }
        };
        let noun = ExactKind::of(&job.spec.identity).noun();
        let message = format!("{noun} {} is unfinished, and {fact}", job.job);
        let finding = if matches!(self.cause, Cause::Unrecognised) {
            let resume = printed::jobs_resume(&job.job).with([Flag::Moved]);
            let remedy = format!("`{cancel}`; or, if it is the same collection, `{resume}`");
            Finding::problem("jobs", message, remedy)
        } else {
            Finding::problem_of_job("jobs", message, cancel)
        };
        finding.with_collections(&[name])
    }
}

/// The reason why a resume of `job` would refuse the existing collection `name`, although no shard names show a
/// re-creation.
async fn find_other_cause(
    job: &State,
    client: &Client,
    name: &CollectionName,
    marks: &IdentityMarks,
) -> Option<Cause> {
    let identity = &job.spec.identity;
    // A merge, a sync, a catch-up and a job that has written everything have further ways to continue.
    if identity.merge
        || ExactKind::of(identity) == ExactKind::Sync
        || CATCH_UP.is_in(job)
        || marks.left.is_some()
    {
        return None;
    }
    let mut same = identify_without_retries(client, name, marks).await.ok()?;
    if let (IsSameCollection::No(_), Some(terms)) = (&same, target_terms(job, None))
        && let Some(change) = SchemaChange::fetch(client, name, marks).await.ok()?
    {
        let bare = marks.without_schema();
        let evidence = identify_without_retries(client, name, &bare).await.ok()?;
        same = match evidence {
            // A resume looks for the proof in those tenants.
            IsSameCollection::Unknown(IdentityDoubt::Inactive(_))
                if change.first_obstacle(terms.tolerance).is_none() =>
            {
                evidence
            }
            _ => change.judge(name, terms.tolerance, &evidence),
        };
    }
    match same {
        IsSameCollection::No(why) => Some(Cause::Changed(why)),
        IsSameCollection::Unknown(IdentityDoubt::NotFound(..)) => Some(Cause::Unrecognised),
        _ => None,
    }
}
