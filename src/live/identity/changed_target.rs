//! Lets a running restore or copy continue in a target whose schema has changed, or stops it with the way on.
//!
//! `schema_change` has the rule. This module applies it when the [`IdentityGuard`] of the target has got a *No*.

use super::{
    IdentityDoubt, IdentityGuard, IsSameCollection, MergeAdvice, SchemaChange, SchemaTolerance,
    identify_without_retries,
};
use crate::error::{Restart, Result};
use crate::printed;
use crate::weaviate::Recognise;

/// What a restore or a copy accepts in its target, and how the user goes on if the job must stop.
#[derive(Clone, Debug)]
pub(crate) struct TargetTerms {
    pub tolerance: SchemaTolerance,
    pub advice: MergeAdvice,
}

/// What a job has found out about a target that has failed its identity check.
struct Examination {
    change: SchemaChange,
    /// What shards and witnesses say, whatever the schema.
    evidence: IsSameCollection,
    verdict: IsSameCollection,
}

impl IdentityGuard {
    /// True if the target has failed its identity check only for a change of its schema that the job accepts. Later
    /// checks then pass.
    pub async fn accepts_changed_schema(&self) -> Result<bool> {
        let Some(terms) = &self.terms else {
            return Ok(false);
        };
        let found = self.examine_and_accept_schema(terms.tolerance).await?;
        Ok(found.is_some_and(|it| it.verdict.is_proven()))
    }

    /// Continues if the target has failed its identity check, with the answer `no`, only for a change of its schema
    /// that is within the `terms`. Otherwise returns the error that stops the job.
    pub(super) async fn accept_changed_schema_or_fail(
        &self,
        terms: &TargetTerms,
        no: IsSameCollection,
    ) -> Result<()> {
        let Some(found) = self.examine_and_accept_schema(terms.tolerance).await? else {
            return self.accept_identity_or_fail(no);
        };
        let IsSameCollection::No(why) = &found.verdict else {
            return self.accept_identity_or_fail(found.verdict);
        };

        let error = self.identity_lost_error(self.client.role().refused(), why);
        let merge = terms.advice.hint(Some(&found.change));
        let is_tolerated = found.change.first_obstacle(terms.tolerance).is_none();
        let clause = match found.evidence {
            IsSameCollection::Unknown(IdentityDoubt::Inactive(_)) if is_tolerated => {
                let resume = printed::jobs_resume(self.folder.id());
                return Err(error.with_hint(format!(
                    "run `{resume}`, which looks for the proof in inactive tenants; if that \
                     fails, {merge}"
                )));
            }
            _ if !self.job_created_target()? => "; or ",
            // A restart would have to delete the collection, and refuses that.
            IsSameCollection::Yes(_) => return Err(error.with_hint(merge)),
            IsSameCollection::No(_) | IsSameCollection::Unknown(_) => {
                "; if the server has re-created it for this job's writes, and it holds nothing \
                 else, delete it and "
            }
        };
        Err(error.with_restart_hint(Restart::start_over().preceded_by(merge + clause)))
    }

    /// Examines the present schema of the target, and records it as accepted if the job may continue. `None` if the
    /// collection no longer exists, or the job has recorded no schema.
    async fn examine_and_accept_schema(
        &self,
        tolerance: SchemaTolerance,
    ) -> Result<Option<Examination>> {
        let name = self.collection_name();
        let marks = self.current_identity_marks();
        let Some(change) = SchemaChange::fetch(&self.client, name, &marks).await? else {
            return Ok(None);
        };

        let mut evidence = self.identify_without_schema().await?;
        if matches!(
            evidence,
            IsSameCollection::Unknown(IdentityDoubt::NotFound(..))
        ) {
            // Another lane may have rewritten the witnesses without having recorded their new times yet.
            let _no_writes = self.writes().write().await;
            evidence = self.identify_without_schema().await?;
        }

        let verdict = change.judge(name, tolerance, &evidence);
        if verdict.is_proven() {
            self.update_and_save_marks(|marks| marks.accept_schema(&change))?;
        }
        Ok(Some(Examination {
            change,
            evidence,
            verdict,
        }))
    }

    async fn identify_without_schema(&self) -> Result<IsSameCollection> {
        let marks = self.current_identity_marks().without_schema();
        let name = self.collection_name();
        Box::pin(identify_without_retries(&self.client, name, &marks)).await
    }
}
