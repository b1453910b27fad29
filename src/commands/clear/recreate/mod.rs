//! Deletes a collection and creates it again, so that no crash in between loses it.
//!
//! Everything needed to re-create the collection is in plain files before it is deleted. The collection is deleted only
//! if it is still the one that was planned. A collection that another client creates in the meantime is never deleted.

mod creation;
mod creator;
mod deletion;
mod final_check;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::commands::backup::safety_archive::SafetyCheck;
use crate::commands::clear::archived_copy::ArchivedCopy;
use crate::engine::Stop;
use crate::error::{Error, Kind, Restart, Result};
use crate::journal::{JobFolder, Note, NoteName, Obligation};
use crate::live::identity::{
    IdentityDoubt, IdentityMarks, IsSameCollection, identify_existing_collection,
};
use crate::live::obligations::blocked_writes;
use crate::live::obligations::definition::SavedSchema;
use crate::model::{CollectionName, Definition, Tenant};
use crate::printed;
use crate::recorded::notes::DELETED;
use crate::retry::Policy;
use crate::session::Session;
use crate::sync::erased;
use crate::weaviate::{Client, Collection, TenantState, TenantStatus};
pub(super) use creation::create_collection_from_schema;
use creator::{Creator, SchemaMatch};

/// The note with the shard names of the collection that this job has re-created.
const CREATED: Note<String> = Note::new(NoteName::MADE_SHARDS);

/// A collection to delete and re-create, and the job folder that holds its schema.
pub(in crate::commands) struct Recreation {
    pub client: Arc<Client>,
    pub name: CollectionName,
    pub folder: Arc<JobFolder>,
    /// What the user has confirmed, beyond which nothing is deleted; `None` if the job is only being undone.
    pub planned: Option<ConfirmedDeletion>,
    /// True if the user has passed `--moved` to vouch that the collection is the job's.
    pub is_vouched_for: bool,
}

/// The objects and tenants whose deletion the user has confirmed, and the options that say how that is checked.
pub(in crate::commands) struct ConfirmedDeletion {
    /// The number of objects in each active tenant.
    pub counts: Vec<(Tenant, u64)>,
    /// All tenants of the collection, with the states that they had in the confirmed plan.
    pub tenants: Vec<TenantState>,
    /// The archive of `--backup-to`, which must hold every object before the collection is deleted.
    pub archive: Option<ArchivedCopy>,
    pub safety: Arc<SafetyCheck>,
    /// True if objects that were written after the plan are deleted, too.
    pub with_new: bool,
    /// True if writes are blocked since the start of the backup, so that the comparison with the archive replaces the
    /// counts.
    pub is_blocked: bool,
    /// True if the collection is deleted for good and not re-created.
    pub delete_schema: bool,
    pub stop: Stop,
    /// True once this attempt has sent the deletion.
    pub is_sent: AtomicBool,
}

/// What became of a clear's collection when the job was cancelled or started over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::commands) enum UndoOutcome {
    /// The collection was not deleted, or an equal collection exists again, so the job had nothing to re-create.
    Nothing,
    /// The collection had been deleted, and is now re-created without objects.
    Deletion,
    /// The user keeps another collection in the place of the deleted collection. Only the job folder has the old
    /// schema.
    Replaced,
}

impl Recreation {
    pub(in crate::commands) fn read_saved_schema(&self) -> Result<SavedSchema> {
        SavedSchema::read(&self.folder)?.ok_or_else(|| {
            Error::new(
                Kind::JournalDamaged,
                "the schema that the job recorded is missing",
            )
            .with_restart_hint(Restart::start_over().preceded_by(
                "restore definition.json in the job folder; \
                 if the collection still exists, you can ",
            ))
        })
    }

    /// Builds the obligation to re-create the collection, without recording it.
    fn build_recreation_obligation(&self, shards: Vec<String>) -> Obligation {
        Obligation::DroppedCollection {
            url: self.client.address().to_owned(),
            name: self.name.to_string(),
            shards,
        }
    }

    /// Reads the shard names and witnesses that the job has recorded to identify the collection to clear.
    fn read_identity_marks(&self) -> Result<IdentityMarks> {
        IdentityMarks::read(&self.folder, &self.folder.state()?, &self.name)
    }

    /// Decides from the job's identity marks whether `found` is the collection to clear.
    async fn compare_with_identity_marks(&self, found: &Definition) -> Result<IsSameCollection> {
        let marks = self.read_identity_marks()?;
        identify_existing_collection(&self.client, &self.name, found, &marks).await
    }

    /// Lists the tenants of the collection. It sends no request if the schema `found` has no tenants.
    pub async fn fetch_tenants(&self, found: &Definition) -> Result<Vec<TenantState>> {
        if !found.has_tenants()? {
            return Ok(Vec::new());
        }
        self.client.tenants().list(&self.name).await
    }

    /// Returns the path of the file with the saved schema, for messages.
    fn saved_schema_path(&self) -> String {
        self.folder
            .path()
            .join("definition.json")
            .display()
            .to_string()
    }

    fn resume_recreation_hint(&self) -> String {
        format!(
            "solve the problem that the server reports, then run `{}` to re-create it",
            printed::jobs_resume(&self.folder.id())
        )
    }

    /// Deletes the collection after a last check against the confirmed plan; any collection found afterwards is a new
    /// one. Returns the schema of the new collection if this call has also re-created it, as it may with `--with-new`.
    async fn delete_confirmed_collection(
        &self,
        kept: &SavedSchema,
        is_recreated: bool,
    ) -> Result<Option<Definition>> {
        let safety = self.prove_safety()?;
        self.refuse_unconfirmed_data(kept).await?;
        let proof = self.begin_deletion(&safety, is_recreated)?;
        if is_recreated && self.deletes_objects_newer_than_plan() {
            if self.recreate_despite_auto_schema(kept, &proof).await? {
                self.record_deletion()?;
                return creation::read_created_schema(&self.client, &self.name)
                    .await
                    .map(Some);
            }
        } else {
            self.send_deletion(&proof).await?;
        }
        if let Collection::Found(found) = self.client.collection(&self.name).await?
            && self.compare_with_identity_marks(&found).await?.is_proven()
        {
            return Err(not_deleted_error(&self.name));
        }
        self.record_deletion()?;
        Ok(None)
    }

    /// True if objects that were written after the plan are deleted, too, as `--with-new` asks.
    fn deletes_objects_newer_than_plan(&self) -> bool {
        self.planned
            .as_ref()
            .is_some_and(|planned| planned.with_new)
    }

    /// Deletes the collection, if it is still the planned one, and creates it again. Returns the first setting that
    /// differs afterwards. Without `is_checked` (the check ran on another server version, or not at all) the schema is
    /// checked before anything is deleted. Once the deletion is sent, a stop no longer ends the retries.
    pub async fn recreate(&self, session: &Session, is_checked: bool) -> Result<Option<String>> {
        let policy = session.context().policy;
        let doing = "prepare";
        let recreate = || erased(self.try_to_recreate(is_checked));
        match policy.run(doing, recreate).await {
            Err(error) if error.kind() == Kind::Interrupted && self.has_sent_deletion() => {
                session
                    .stop
                    .retry_within_grace(&policy, doing, recreate)
                    .await
            }
            outcome => outcome,
        }
    }

    async fn try_to_recreate(&self, is_checked: bool) -> Result<Option<String>> {
        let kept = self.read_saved_schema()?;
        let found = match self.client.collection(&self.name).await? {
            Collection::Found(found) => found,
            Collection::Missing if must_recreate_collection(&self.folder)? => {
                return self.create_from_saved_schema(&kept).await;
            }
            Collection::Missing => {
                return Err(Error::new(
                    Kind::NotFound,
                    format!("another program deleted collection `{}`", self.name),
                ));
            }
            Collection::Alias(_) => return Err(self.foreign_collection_error()),
        };
        match self.identify_collection_creator(&kept, &found).await? {
            Creator::Old => {}
            Creator::Ours => return self.finish_recreation(&kept, found).await,
            Creator::Others => return Err(self.foreign_collection_error()),
            Creator::Unknown(why) => return Err(self.unidentified_collection_error(&why)),
        }
        let is_original = self.compare_with_identity_marks(&found).await?.is_proven();
        if is_original && !self.has_sent_deletion() {
            // An earlier attempt recorded the deletion but did not carry it out.
            self.drop_recreation_obligation()?;
        }
        let (kept, is_changed) = if must_recreate_collection(&self.folder)? && !is_original {
            // The collection may be a re-created one, so keep the recorded schema, which may be the only copy.
            (kept, false)
        } else {
            let found = blocked_writes::schema_before_block(&self.folder, found)?;
            self.refresh_saved_schema(kept, found).await?
        };
        if is_changed || !is_checked {
            self.check_schema_with_scratch().await?;
        }
        match self.delete_confirmed_collection(&kept, true).await? {
            Some(made) => self.finish_recreation(&kept, made).await,
            None => self.create_from_saved_schema(&kept).await,
        }
    }

    fn has_sent_deletion(&self) -> bool {
        let planned = self.planned.as_ref();
        planned.is_some_and(|planned| planned.is_sent.load(Ordering::Relaxed))
    }

    /// Removes the obligation to re-create the collection, because it exists. That includes one that an earlier attempt
    /// has recorded under another address of this server.
    fn drop_recreation_obligation(&self) -> Result<()> {
        for owed in self
            .folder
            .obligations()?
            .iter()
            .filter(|it| is_recreation_obligation(it))
        {
            self.folder.discharge(owed)?;
        }
        Ok(())
    }

    /// Adds to an error that the collection is deleted and not yet re-created, and how to resume. A transient error, or
    /// one that already says what was kept, is returned unchanged.
    fn mention_deletion_in_error(&self, error: Error) -> Error {
        if error.is_transient() || error.kept().is_some() {
            return error;
        }
        error.with_kept(format!(
            "collection `{}` is deleted and not yet re-created; its schema and tenants are in `{}`",
            self.name,
            self.saved_schema_path()
        ))
        .with_hint(self.resume_recreation_hint())
    }

    /// Replaces the recorded schema and tenants, which may be hours old, by the current ones. Returns the new record,
    /// and whether the schema has changed.
    async fn refresh_saved_schema(
        &self,
        kept: SavedSchema,
        found: Definition,
    ) -> Result<(SavedSchema, bool)> {
        let tenants = self.fetch_tenants(&found).await?;
        refuse_offloaded_tenants(&self.name, &tenants)?;
        let is_changed = found.value()? != kept.definition.value()?;
        if !is_changed && tenants == kept.tenants {
            return Ok((kept, false));
        }
        let now = SavedSchema {
            definition: found,
            tenants,
            ..kept
        };
        self.folder.save_definition(&now.to_json()?)?;
        Ok((now, is_changed))
    }

    /// Deletes the collection for good, if it is still the one that the clear was planned for.
    pub async fn delete_without_recreating(&self) -> Result<()> {
        let kept = self.read_saved_schema()?;
        match self.client.collection(&self.name).await? {
            Collection::Found(found) => {
                match self.identify_collection_creator(&kept, &found).await? {
                    Creator::Old => self
                        .delete_confirmed_collection(&kept, false)
                        .await
                        .map(drop),
                    Creator::Unknown(why) => Err(self.unidentified_collection_error(&why)),
                    // Whatever is there now, the planned collection is gone.
                    _ if self.has_sent_deletion() => {
                        self.record_deletion()?;
                        Err(self.reappeared_collection_error())
                    }
                    _ => {
                        Err(self
                            .changed_collection_error("another program deleted and re-created it"))
                    }
                }
            }
            Collection::Alias(_) | Collection::Missing => self.record_deletion(),
        }
    }

    /// Deletes a collection that the server has not loaded. Fails if its schema has changed since the plan, or if the
    /// server has loaded it meanwhile.
    pub async fn delete_unloaded_collection(&self) -> Result<()> {
        let Collection::Found(found) = self.client.collection(&self.name).await? else {
            return self.record_deletion();
        };
        if found.value()? != self.read_saved_schema()?.definition.value()? {
            return Err(self.changed_collection_error("it has another schema"));
        }
        match self.client.expect_loaded(&self.name, None).await {
            Ok(()) => return Err(self.changed_collection_error("the server has loaded it")),
            Err(error) if error.unloaded().is_none() => return Err(error),
            Err(_) => {
                let proof = self.begin_deletion(&self.prove_safety()?, false)?;
                self.send_deletion(&proof).await?;
            }
        }
        match self.client.collection(&self.name).await? {
            Collection::Found(_) => Err(not_deleted_error(&self.name)),
            _ => self.record_deletion(),
        }
    }

    /// Fulfils the job's obligations: deletes scratch collections and re-creates a deleted collection. An obligation
    /// that fails stays recorded.
    pub async fn fulfil_all_obligations(&self, policy: &Policy) -> Result<UndoOutcome> {
        let mut undone = UndoOutcome::Nothing;
        for owed in self.folder.obligations()? {
            let met = policy.run("undo temporary changes", || self.fulfil_obligation(&owed));
            let met = met.await.map_err(|error| {
                error.with_kept(format!(
                    "the job is kept; the schema is in `{}`",
                    self.saved_schema_path()
                ))
            })?;
            undone = undone.max(met);
        }
        Ok(undone)
    }

    async fn fulfil_obligation(&self, owed: &Obligation) -> Result<UndoOutcome> {
        let undone = match owed {
            Obligation::ScratchCollection { name, .. } => {
                self.delete_scratch(&CollectionName::parse(name)?).await?;
                UndoOutcome::Nothing
            }
            Obligation::DroppedCollection { .. } => self.recreate_if_deleted().await?,
            _ => return Ok(UndoOutcome::Nothing),
        };
        self.folder.discharge(owed)?;
        Ok(undone)
    }

    async fn recreate_if_deleted(&self) -> Result<UndoOutcome> {
        let kept = self.read_saved_schema()?;
        match self.client.collection(&self.name).await? {
            Collection::Missing => self
                .create_from_saved_schema(&kept)
                .await
                .map(|_| UndoOutcome::Deletion),
            Collection::Alias(_) => Err(self.foreign_collection_error()),
            Collection::Found(found) => {
                match self.identify_collection_creator(&kept, &found).await? {
                    Creator::Old => Ok(UndoOutcome::Nothing),
                    Creator::Ours => self
                        .finish_recreation(&kept, found)
                        .await
                        .map(|_| UndoOutcome::Deletion),
                    // Whoever created this collection, it has the schema and tenants of the deleted one.
                    Creator::Unknown(IdentityDoubt::NoMarks(_) | IdentityDoubt::Inactive(_))
                        if self.has_saved_schema_and_tenants(&kept, &found).await? =>
                    {
                        Ok(UndoOutcome::Nothing)
                    }
                    // The user vouches that this is the collection that should be there.
                    Creator::Others | Creator::Unknown(_)
                        if self.is_vouched_for && self.was_deleted_on_this_server()? =>
                    {
                        Ok(match self.compare_with_saved_schema(&kept, &found)? {
                            SchemaMatch::Equal => UndoOutcome::Nothing,
                            _ => UndoOutcome::Replaced,
                        })
                    }
                    Creator::Unknown(why) => {
                        Err(self.unidentified_collection_error(&why).with_hint(format!(
                            "to keep the collection as it is, run `{}`",
                            printed::jobs_cancel(&self.folder.id()).with([printed::Flag::Moved])
                        )))
                    }
                    Creator::Others => Err(self.foreign_collection_error()),
                }
            }
        }
    }

    async fn has_saved_schema_and_tenants(
        &self,
        kept: &SavedSchema,
        found: &Definition,
    ) -> Result<bool> {
        let tenants = self.fetch_tenants(found).await?;
        Ok(
            self.compare_with_saved_schema(kept, found)? == SchemaMatch::Equal
                && tenants == kept.tenants,
        )
    }

    /// The error for a collection that another client created during the re-creation.
    pub fn foreign_collection_error(&self) -> Error {
        Error::new(
            Kind::TargetRefused,
            format!(
                "another program created a new collection `{}` meanwhile",
                self.name
            ),
        )
        .with_kept(format!(
            "the old schema is in `{}`; the new collection was not changed",
            self.saved_schema_path()
        ))
        .with_hint(format!(
            "stop the program that writes to it (auto-schema creates collections); delete the \
             new collection: DELETE {}/v1/schema/{}; then run `{}` to re-create the old one; to \
             keep the new collection instead, run `{}`",
            self.client.address(),
            self.name,
            printed::jobs_resume(&self.folder.id()),
            printed::jobs_cancel(&self.folder.id()).with([printed::Flag::Moved])
        ))
    }

    /// Builds the error for a clear that has deleted a collection for good, after which another client has created a
    /// new one with the same name.
    pub fn reappeared_collection_error(&self) -> Error {
        Error::new(
            Kind::TargetRefused,
            format!("collection `{}` was deleted, and another program has created a new one", self.name),
        )
        .with_kept("the new collection was not changed")
        .with_hint("stop the program that writes to it (auto-schema creates collections), then run the command again")
    }

    /// True if the client's address is that of the server on which the job has deleted the collection.
    fn was_deleted_on_this_server(&self) -> Result<bool> {
        let owed = self.folder.obligations()?;
        let mut places = owed.iter().filter(|it| is_recreation_obligation(it));
        Ok(places.any(|obligation| {
            obligation
                .place()
                .is_some_and(|(url, _)| url == self.client.address())
        }))
    }

    /// The error for a collection that is not identified as that of the job.
    fn unidentified_collection_error(&self, why: &IdentityDoubt) -> Error {
        let hint = match must_recreate_collection(&self.folder) {
            // `--moved` is not offered, because nobody can vouch that a sent deletion did not happen.
            Ok(true) => {
                "pass --restart to see and confirm a new plan for the collection that is there"
            }
            _ => "if you know that it is the same collection, pass --moved",
        };
        Error::new(
            Kind::Mismatch,
            format!(
                "collection `{}` cannot be identified as the collection of the job: {why}",
                self.name
            ),
        )
        .with_kept(format!(
            "it was not changed; the schema is in `{}`",
            self.saved_schema_path()
        ))
        .with_hint(hint)
    }

    fn record_deletion(&self) -> Result<()> {
        // The blocked shards are gone with the collection.
        blocked_writes::remove_write_block_records(&self.folder)?;
        if DELETED.is_in(&self.folder.state()?) {
            return Ok(());
        }
        let noted = self.folder.update_state(|state| DELETED.set(state));
        noted.map(drop)
    }
}

/// True if the job has deleted the collection or was about to: the collection with its name may be a new one.
pub(in crate::commands) fn may_have_deleted_collection(folder: &JobFolder) -> Result<bool> {
    Ok(DELETED.is_in(&folder.state()?) || must_recreate_collection(folder)?)
}

/// True if the job has deleted a collection, or was about to, and has not re-created it.
pub(in crate::commands) fn must_recreate_collection(folder: &JobFolder) -> Result<bool> {
    Ok(folder.obligations()?.iter().any(is_recreation_obligation))
}

fn is_recreation_obligation(owed: &Obligation) -> bool {
    matches!(owed, Obligation::DroppedCollection { .. })
}

/// Fails if a tenant is offloaded, because only active and inactive tenants can be re-created.
pub(in crate::commands) fn refuse_offloaded_tenants(
    name: &CollectionName,
    tenants: &[TenantState],
) -> Result<()> {
    let is_away =
        |tenant: &&TenantState| !matches!(tenant.status, TenantStatus::Hot | TenantStatus::Cold);
    match tenants.iter().find(is_away) {
        None => Ok(()),
        Some(tenant) => Err(Error::new(
            Kind::TargetRefused,
            format!(
                "tenant `{}` of `{name}` is offloaded and could not be re-created",
                tenant.name
            ),
        )
        .with_hint("activate it first, or select others with --tenant")),
    }
}

pub(in crate::commands) fn not_deleted_error(name: &CollectionName) -> Error {
    Error::transient(format!(
        "the server still shows collection `{name}` after its deletion"
    ))
}
