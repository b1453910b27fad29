//! Decides whether a running restore or copy continues in a target whose schema has changed, and words the way on if
//! it must stop.
//!
//! `schema_change` has the rule. The guard of the target asks here when its identity check has got a *No*.

use tokio::sync::RwLock;

use super::{
    IdentityDoubt, IdentityMarks, IsSameCollection, MergeAdvice, SchemaChange, SchemaTolerance,
    identify_without_retries,
};
use crate::error::{Error, Restart, Result};
use crate::job::JobId;
use crate::model::CollectionName;
use crate::printed;
use crate::weaviate::Client;

/// What a restore or a copy accepts in its target, and how the user continues if the job must stop.
#[derive(Clone, Debug)]
pub(crate) struct TargetTerms {
    pub tolerance: SchemaTolerance,
    pub advice: MergeAdvice,
}

/// What a job has found out about a target that has failed its identity check.
pub(super) struct Examination {
    pub change: SchemaChange,
    /// What shards and witnesses say, whatever the schema.
    evidence: IsSameCollection,
    pub verdict: IsSameCollection,
}

impl TargetTerms {
    /// Examines the present schema of the target. `None` if the collection no longer exists, or the job has recorded no
    /// schema. The lanes of the job share `writes` while they write, and may change its `marks`.
    pub(super) async fn examine_target(
        &self,
        client: &Client,
        name: &CollectionName,
        marks: impl Fn() -> IdentityMarks,
        writes: &RwLock<()>,
    ) -> Result<Option<Examination>> {
        let Some(change) = SchemaChange::fetch(client, name, &marks()).await? else {
            return Ok(None);
        };

        let mut evidence = identify_without_schema(client, name, marks()).await?;
        if matches!(
            evidence,
            IsSameCollection::Unknown(IdentityDoubt::NotFound(..))
        ) {
            // Another lane may have rewritten the witnesses without having recorded their new times yet.
            let _no_writes = writes.write().await;
            evidence = identify_without_schema(client, name, marks()).await?;
        }

        Ok(Some(Examination {
            verdict: change.judge(name, self.tolerance, &evidence),
            change,
            evidence,
        }))
    }

    /// Adds the way on to the `error` that stops the `job` for what it has `found`.
    pub(super) fn add_hint(
        &self,
        error: Error,
        found: &Examination,
        job: &JobId,
        has_created_target: bool,
    ) -> Error {
        let merge = self.advice.hint(Some(&found.change));
        let is_tolerated = found.change.first_obstacle(self.tolerance).is_none();
        let clause = match found.evidence {
            IsSameCollection::Unknown(IdentityDoubt::Inactive(_)) if is_tolerated => {
                let resume = printed::jobs_resume(job);
                return error.with_hint(format!(
                    "run `{resume}`, which looks for the proof in inactive tenants; if that \
                     fails, {merge}"
                ));
            }
            _ if !has_created_target => "; or ",
            // A restart would have to delete the collection, and refuses that.
            IsSameCollection::Yes(_) => return error.with_hint(merge),
            IsSameCollection::No(_) | IsSameCollection::Unknown(_) => {
                "; if the server has re-created it for this job's writes, and it holds nothing \
                 else, delete it and "
            }
        };
        error.with_restart_hint(Restart::start_over().preceded_by(merge + clause))
    }
}

async fn identify_without_schema(
    client: &Client,
    name: &CollectionName,
    marks: IdentityMarks,
) -> Result<IsSameCollection> {
    let marks = marks.without_schema();
    Box::pin(identify_without_retries(client, name, &marks)).await
}
