//! Decides from shards, objects and schema whether the collection on the server is the one to clear, the re-created
//! one, or that of another program.

use std::collections::HashSet;
use std::sync::atomic::Ordering;

use crate::commands::clear::compression::requests_to_recreate_collection;
use crate::commands::clear::recreate::{CREATED, DELETED, Recreation, must_recreate_collection};
use crate::error::Result;
use crate::live::identity::{CollectionAge, IdentityDoubt, IsSameCollection, compare_age_with_job};
use crate::live::obligations::definition::{SavedSchema, active_tenants_among};
use crate::model::{Definition, Tenant};
use crate::recorded::RecordedJob;
use crate::weaviate::{Incarnation, TenantStatus, definitions_match};

/// Who created the collection that now has the name of the one to clear.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Creator {
    /// The collection is still the one that the clear was planned for.
    Old,
    /// The job cannot tell who has created the collection, for the given reason.
    Unknown(IdentityDoubt),
    /// This job has re-created the collection, or somebody else has created an equal one. The job can complete it.
    Ours,
    /// Another program has created the collection, so the job must not change it.
    Others,
}

/// How the schema of the collection that now exists compares with the schema that the clear has recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SchemaMatch {
    Equal,
    /// The collection was created, but not yet updated with the settings that a creation does not accept.
    Half,
    Other,
}

impl Recreation {
    pub(super) async fn identify_collection_creator(
        &self,
        kept: &SavedSchema,
        found: &Definition,
    ) -> Result<Creator> {
        let state = self.folder.state()?;
        let now = Incarnation::of(&self.client, &self.name, found).await?;
        let is_made = |made: String| !now.shards.is_empty() && made == now.to_text();
        if CREATED.of(&state)?.is_some_and(is_made) {
            return Ok(Creator::Ours);
        }

        let is_deleted = DELETED.is_in(&state);
        if !is_deleted {
            match self.compare_with_identity_marks(found).await? {
                IsSameCollection::Yes(_) => return Ok(Creator::Old),
                // Another client created it, for example by auto-schema.
                IsSameCollection::Unknown(_)
                    if must_recreate_collection(&self.folder)?
                        && self.compare_with_saved_schema(kept, found)? == SchemaMatch::Other =>
                {
                    return Ok(Creator::Others);
                }
                // `--moved` counts only if no deletion was sent, because nobody can vouch that a sent deletion did not
                // happen.
                IsSameCollection::Unknown(_)
                    if self.is_vouched_for && !must_recreate_collection(&self.folder)? =>
                {
                    return Ok(Creator::Old);
                }
                // No deletion was sent, and the plan of this attempt has seen this collection.
                IsSameCollection::Unknown(
                    IdentityDoubt::NoMarks(_) | IdentityDoubt::Inactive(_),
                ) if self.is_first_deletion_attempt()? => {
                    return Ok(Creator::Old);
                }
                same if same.has_no_comparable_witness()
                    && self.collection_predates_job().await? =>
                {
                    return Ok(Creator::Old);
                }
                // Inactive tenants may hide objects, so this could be the old collection or one that an earlier attempt
                // has re-created.
                IsSameCollection::Unknown(doubt) if self.has_inactive_tenants(found).await? => {
                    return Ok(Creator::Unknown(doubt));
                }
                IsSameCollection::Unknown(doubt) if !self.has_no_active_objects(found).await? => {
                    return Ok(Creator::Unknown(doubt));
                }
                IsSameCollection::Unknown(_) | IsSameCollection::No(_) => {}
            }
        }

        let may_be_ours = is_deleted || must_recreate_collection(&self.folder)?;
        let is_ours = may_be_ours
            && self.compare_with_saved_schema(kept, found)? != SchemaMatch::Other
            && if self.has_no_active_objects(found).await? {
                self.could_have_created_inactive_tenants(kept, found)
                    .await?
            } else {
                // A collection with objects is the job's only if applications have filled it since the deletion, and
                // nothing is left to create.
                (is_deleted || self.deletes_objects_newer_than_plan())
                    && self.was_deleted_on_this_server()?
                    && !self.has_inactive_tenants(found).await?
                    && self.has_saved_schema_and_tenants(kept, found).await?
            };
        Ok(if is_ours {
            Creator::Ours
        } else {
            Creator::Others
        })
    }

    async fn collection_predates_job(&self) -> Result<bool> {
        let may_activate = RecordedJob::of(&self.folder.state()?)
            .settings()
            .activates_tenants();
        let found = Box::pin(compare_age_with_job(
            &self.client,
            &self.name,
            &self.folder,
            may_activate,
        ));
        Ok(found.await? == CollectionAge::OlderThanJob)
    }

    /// True if this attempt has planned the clear, and no earlier attempt can have deleted the collection.
    fn is_first_deletion_attempt(&self) -> Result<bool> {
        let Some(planned) = &self.planned else {
            return Ok(false);
        };
        Ok(planned.is_sent.load(Ordering::Relaxed) || !must_recreate_collection(&self.folder)?)
    }

    /// True if the collection's inactive tenants could come from this job's re-creation, which makes only those
    /// inactive that were inactive before.
    async fn could_have_created_inactive_tenants(
        &self,
        kept: &SavedSchema,
        found: &Definition,
    ) -> Result<bool> {
        if !found.has_tenants()? {
            return Ok(true);
        }
        // The creation is recorded before tenants are created.
        let is_noted = CREATED.is_in(&self.folder.state()?);
        let tenants = self.client.tenants().list(&self.name).await?;
        let before: HashSet<_> = kept.tenants.iter().collect();
        Ok(tenants.iter().all(|tenant| {
            tenant.status == TenantStatus::Hot || is_noted && before.contains(tenant)
        }))
    }

    async fn has_inactive_tenants(&self, found: &Definition) -> Result<bool> {
        let tenants = self.fetch_tenants(found).await?;
        Ok(tenants
            .iter()
            .any(|tenant| tenant.status != TenantStatus::Hot))
    }

    async fn has_no_active_objects(&self, found: &Definition) -> Result<bool> {
        let tenants = if found.has_tenants()? {
            active_tenants_among(&self.client.tenants().list(&self.name).await?)
        } else {
            vec![Tenant::NONE]
        };
        Ok(self.client.counts().total_of(&self.name, &tenants).await? == 0)
    }

    pub(super) fn compare_with_saved_schema(
        &self,
        kept: &SavedSchema,
        found: &Definition,
    ) -> Result<SchemaMatch> {
        // The server may have been upgraded since the job saved the schema.
        let matches = |saved: &Definition| {
            definitions_match(saved, found).map(|all| all.iter().all(|it| it.is_added_tuning()))
        };
        if matches(&kept.definition)? {
            return Ok(SchemaMatch::Equal);
        }
        let creatable = requests_to_recreate_collection(&kept.definition)?;
        let half = Definition::parse(creatable.create.to_string())?;
        let is_half = creatable.then_update.is_some() && matches(&half)?;
        Ok(if is_half {
            SchemaMatch::Half
        } else {
            SchemaMatch::Other
        })
    }
}
