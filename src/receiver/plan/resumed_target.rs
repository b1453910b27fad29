//! Decides about the target of a resumed restore or copy that the plain identity check does not accept: its schema has
//! changed, or the job has committed no batch to it.
//!
//! `existing_collection` makes the first check, and calls this module for these two cases.

use crate::earlier::Earlier;
use crate::error::{Error, Restart, Result};
use crate::journal::{JobFolder, State};
use crate::live::identity::{
    IdentityMarks, IsSameCollection, SchemaChange, TargetTerms, cannot_continue_error,
    identify_collection, identify_collection_activating_tenants,
};
use crate::live::tenants::TENANTS_PER_WINDOW;
use crate::live::tenants::scope::TenantScope;
use crate::model::Definition;
use crate::receiver::target_setup::created_collection::hint_for_replaced_collection;
use crate::receiver::{CreatedCollection, TargetPlan};
use crate::session::Session;
use crate::weaviate::TenantStatus;

impl TargetPlan {
    /// Records the changed schema of the target in the `marks` of the `earlier` job, if the job may continue with it.
    /// Otherwise fails with the way on. Does nothing if the collection is gone, or the job has recorded no schema.
    pub(super) async fn accept_changed_schema_or_refuse(
        &self,
        session: &Session,
        earlier: &Earlier,
        marks: &mut IdentityMarks,
        terms: &TargetTerms,
    ) -> Result<()> {
        let policy = session.context().policy;
        let client = &*self.client;
        let name = &self.name;
        let bare = marks.without_schema();
        let recorded = &*marks;
        let fetch = || SchemaChange::fetch(client, name, recorded);
        let Some(change) = policy.run("check the collection", fetch).await? else {
            return Ok(());
        };

        let folder = &earlier.folder;
        let evidence = if change.first_obstacle(terms.tolerance).is_none() {
            identify_collection_activating_tenants(&policy, client, name, &bare, folder).await?
        } else {
            identify_collection(&policy, client, name, &bare).await?
        };
        if let IsSameCollection::No(why) = change.judge(name, terms.tolerance, &evidence) {
            let hint = terms.advice.hint(Some(&change));
            let error = cannot_continue_error(&earlier.state, &why);
            return Err(self.advise_merge(error, folder, hint)?);
        }
        marks.accept_schema(&change);
        marks.save(folder)
    }

    /// Gives the `hint` to merge to the `error` of the job with this `folder`. A job that has not created the collection
    /// may also start over, because that deletes nothing.
    pub(super) fn advise_merge(
        &self,
        error: Error,
        folder: &JobFolder,
        hint: String,
    ) -> Result<Error> {
        let owed = folder.obligations()?;
        if !self.rules.merge
            || CreatedCollection::find_creation_obligation(&owed, &self.name).is_some()
        {
            return Ok(error.with_hint(hint));
        }
        let restart = Restart::pass_to("start over with the current collection");
        Ok(error.with_restart_hint(restart.preceded_by(hint + "; or ")))
    }

    /// The error for a job that cannot identify its target, which `holds` objects of others or may hold some.
    pub(super) fn objects_of_others_error(&self, state: &State, holds: &str) -> Error {
        let name = &self.name;
        let why = format!("collection `{name}` {holds} objects that do not belong to the job");
        cannot_continue_error(state, &why).with_hint(hint_for_replaced_collection(state))
    }

    /// Fails unless the `earlier` job may fill the collection with the schema `found`, which it has created, has not
    /// identified, and has committed no batch to. It may if a witness in an inactive tenant identifies the collection
    /// after all, or if that `holds_nothing_of_others`. A few inactive tenants are activated for these checks.
    pub(super) async fn check_unidentified_target(
        &self,
        session: &Session,
        earlier: &Earlier,
        marks: &mut IdentityMarks,
        found: &Definition,
        holds_nothing_of_others: impl Future<Output = Result<bool>>,
    ) -> Result<()> {
        let policy = session.context().policy;
        let client = &*self.client;
        let name = &self.name;
        let (folder, state) = earlier.folder_and_state();

        let mut inactive = Vec::new();
        if found.has_tenants()? {
            inactive = session.server_handle(client).tenants(name).await?;
            inactive.retain(|it| it.status != TenantStatus::Hot);
        }
        if !inactive.is_empty() {
            let same = identify_collection_activating_tenants(&policy, client, name, marks, folder);
            if same.await?.is_proven() {
                return Ok(());
            }
        }
        if inactive.len() > TENANTS_PER_WINDOW
            || inactive.iter().any(|it| it.status != TenantStatus::Cold)
        {
            let holds = "has inactive tenants, which may hold";
            return Err(self.objects_of_others_error(state, holds));
        }

        let is_unused = if inactive.is_empty() {
            holds_nothing_of_others.await?
        } else {
            let names = Vec::from_iter(inactive.into_iter().map(|it| it.name));
            let scope = TenantScope::new(&policy, folder, client, name);
            (scope.with_tenants_active(&names, holds_nothing_of_others)).await?
        };
        if !is_unused {
            return Err(self.objects_of_others_error(state, "holds"));
        }
        // An attempt that was killed while it repeated its first batch has left witnesses that are out of date.
        marks.witnesses.clear();
        marks.save(folder)
    }
}
