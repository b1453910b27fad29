//! The stage `Create` of a restore or a copy: makes sure that the target collection exists with the wanted schema.
//!
//! The stage creates the collection, recognises one that an earlier attempt created, or checks the one to merge into.
//! The name is recorded before the collection is created, so the stage is safe to repeat after a crash or a lost reply.
//! If the job is refused before it has committed a batch, the collection is deleted again, unless an application has
//! written to it. Tenants are created in a later stage.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use serde::{Deserialize, Serialize};

use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::job::ConflictPolicy;
use crate::journal::Obligation;
use crate::live::handle::{CollectionHandle, Fields};
use crate::live::identity::{
    IsSameCollection, SchemaTolerance, identify_existing_collection, read_first_witnesses,
    read_witnesses_across_tenants, replicas,
};
use crate::live::tenants::{TENANTS_PER_WINDOW, undo};
use crate::live::{lookup, obligations};
use crate::model::{Definition, Tenant};
use crate::proof::Deletion;
use crate::receiver::schema::merge_compatibility::refuse_schema_differences_unless_forced;
use crate::receiver::target_setup::created_collection::{
    has_only_active_tenants, hint_for_replaced_collection,
};
use crate::receiver::{MissingProperties, Target};
use crate::recorded::JobSettings;
use crate::recorded::notes::{JOURNAL_LOST, MAY_HAVE_STORED_OBJECTS};
use crate::session;
use crate::sync::erased;
use crate::weaviate::{
    Collection, Incarnation, SettingDifference, creation_requests_with_final_settings,
    declining_quantization, definition_holds, is_name_taken, split_references,
};

/// The result of the stage `Create`, which the journal keeps: the schema of the target collection, and what the
/// collection held before the job created tenants or wrote objects.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PreparedCollection {
    /// The schema of the target collection, as the server returns it.
    pub definition: Definition,
    /// The number of objects that the target collection held before the job wrote any.
    pub before: u64,
    /// The tenants that were active before the job created any. Applications may be using them.
    #[serde(default)]
    pub active: BTreeSet<Tenant>,
    /// The tenants that were inactive before the job. Their objects are not included in `before`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub inactive: BTreeSet<Tenant>,
}

impl Target<'_> {
    /// Creates the target collection ahead of the others if it is missing and has reference properties, leaving out the
    /// references to collections that do not exist yet, which the server would refuse. `create_or_adopt_collection`
    /// adds those when all collections of the job exist.
    pub async fn create_without_unresolved_references(&self) -> Result<()> {
        let references = self.definition.references()?;
        if references.is_empty() || self.rules.retried_since.is_some() {
            return Ok(());
        }
        if !matches!(
            self.client.collection(&self.name).await?,
            Collection::Missing
        ) {
            return Ok(());
        }
        let mut existing = BTreeSet::new();
        for target in references.iter().flat_map(|property| property.targets()) {
            if matches!(self.client.collection(target).await?, Collection::Found(_)) {
                existing.insert(target.clone());
            }
        }
        let mut create = creation_requests_with_final_settings(&self.definition)?.create;
        split_references(&mut create, &existing);
        self.record_name_and_create(&create).await?;
        self.record_shards_of_new_collection().await
    }

    /// Records the shard names of the collection that this attempt has just created, and whose schema is not complete
    /// yet. They identify it even if applications write to it before that.
    async fn record_shards_of_new_collection(&self) -> Result<()> {
        if self.definition.has_tenants()? {
            return Ok(());
        }
        let Collection::Found(made) = self.client.collection(&self.name).await? else {
            return Ok(());
        };
        let Incarnation { shards } = Incarnation::of(&self.client, &self.name, &made).await?;
        self.guard
            .update_and_save_marks(|marks| marks.shards = shards)
    }

    /// Forgets what `record_shards_of_new_collection` has recorded, before the job deletes that collection again.
    fn forget_shards_of_new_collection(&self) -> Result<()> {
        let marks = self.guard.current_identity_marks();
        if marks.definition.is_some() || marks.shards.is_empty() {
            return Ok(());
        }
        self.guard
            .update_and_save_marks(|marks| marks.shards.clear())
    }

    /// True if an application has written to the collection that the job has just created. A count that the server
    /// refuses finds nothing.
    async fn has_gained_objects(&self) -> Result<bool> {
        match self.object_counts_by_tenant(&self.definition).await {
            Ok(counts) => Ok(counts.iter().any(|(_, count)| *count > 0)),
            Err(error) if error.is_transient() => Err(error),
            Err(_) => Ok(false),
        }
    }

    /// The differences between the wanted schema and that of the job's own collection, `made`. The properties that
    /// applications have added since its creation do not count if shards identify the collection, and the job
    /// overwrites no objects.
    fn differences_from_wanted_schema(&self, made: &Definition) -> Result<Vec<SettingDifference>> {
        let mut differences = definition_holds(&self.definition, made)?;
        let is_just_created = self.is_created_by_this_attempt.load(Ordering::Relaxed);
        let is_identified = !self.guard.current_identity_marks().shards.is_empty()
            || is_just_created && !made.has_tenants()?;
        let terms = self.rules.target_terms(&*self.folder.cached_state()?);
        if is_identified && terms.is_some_and(|it| it.tolerance > SchemaTolerance::Settings) {
            for addition in differences.extract_if(.., |it| it.added_property().is_some()) {
                let name = &self.name;
                let note = format!("the schema of `{name}` was changed during the job: {addition}");
                self.session.emit_note(&note);
            }
        }
        Ok(differences)
    }

    /// Creates the target collection, or accepts an existing one that is the job's own or the one to merge into, and
    /// records what identifies it. `filled` are the tenants that the job writes objects to. Safe to repeat.
    pub(in crate::receiver) async fn create_or_adopt_collection(
        &self,
        filled: BTreeSet<Tenant>,
    ) -> Result<PreparedCollection> {
        let verb = if self.rules.merge { "check" } else { "create" };
        self.session.reporter.event(&Event::Stage {
            doing: &format!("{verb} collection `{}`", self.name),
        });

        let made = match self.client.collection(&self.name).await? {
            Collection::Found(definition) => self.adopt_existing_collection(definition).await?,
            _ if self.rules.retried_since.is_some() => {
                let what = format!("collection `{}` no longer exists", self.name);
                return Err(Error::new(Kind::TargetRefused, what));
            }
            Collection::Alias(_) | Collection::Missing => self.create_collection().await?,
        };
        let mut inactive = BTreeSet::new();
        if self.rules.merge && made.has_tenants()? {
            inactive = self
                .inactive
                .load_existing_inactive_tenants(filled.clone())
                .await?;
        }

        self.record_collection_identity(&made, &inactive & &filled)
            .await?;
        replicas::record_missing_replicas(self.session, &self.client, &self.folder)?;
        if !self.rules.merge {
            let shards = self.guard.current_identity_marks().shards;
            let claim = [self.new_creation_obligation(Vec::new())];
            self.folder
                .replace_obligations(&claim, Some(self.new_creation_obligation(shards)))?;
        }

        // Only a merge counts existing objects: those in the job's own collection come from an earlier attempt.
        let mut counts = Vec::new();
        if self.rules.merge {
            counts = self.object_counts_by_tenant(&made).await?;
            // Temporarily activated tenants are not counted. An earlier job may have left them active.
            counts.retain(|(tenant, _)| !self.inactive.manages_tenant(tenant));
            lookup::warn_if_counting_by_listing(self.session, &self.client);
        }

        Ok(PreparedCollection {
            definition: made,
            before: counts.iter().map(|(_, count)| count).sum(),
            active: counts.into_iter().map(|(tenant, _)| tenant).collect(),
            inactive,
        })
    }

    /// The obligation which says that the job has created the target with these shards, or is about to create it.
    fn new_creation_obligation(&self, shards: Vec<String>) -> Obligation {
        Obligation::CreatedCollection {
            url: self.client.address().to_owned(),
            name: self.name.to_string(),
            shards,
        }
    }

    /// Takes an existing collection as the target and returns its completed schema. It must be the collection to merge
    /// into, or one that this job created before a crash or a lost reply; any other is refused.
    async fn adopt_existing_collection(&self, found: Definition) -> Result<Definition> {
        let is_claimed = self.is_created_but_unreleased()?;
        let is_ours = (is_claimed || !self.rules.merge) && self.was_created_by_job(&found).await?;
        if self.rules.merge && !is_ours {
            return self.add_missing_properties(found).await;
        }
        if !is_ours {
            let message = format!("collection `{}` already exists", self.name);
            let error = Error::new(Kind::TargetRefused, message);
            return Err(if is_claimed {
                error.with_hint(hint_for_replaced_collection(&self.folder.state()?))
            } else {
                self.rules.words.advise_on_existing_target(error)
            });
        }
        // The schema was complete when the job recorded it, so any difference is a change that the job has accepted.
        if let Some(recorded) = self.guard.current_identity_marks().definition {
            return Ok(recorded);
        }
        if definition_holds(&self.definition, &found)?.is_empty() {
            return Ok(found);
        }
        match self.count_objects_in_active_tenants(&found).await? {
            0 => self.complete_schema_or_recreate_unquantized().await,
            _ => self.complete_created_schema(&self.definition).await,
        }
    }

    /// A handle for reading the target collection on its server. `made` is the schema that the collection has there.
    pub fn collection_handle(&self, made: &Definition) -> CollectionHandle {
        CollectionHandle::new(self.session, &self.client, &self.name, made)
    }

    /// Records what identifies the target collection while this job writes to it: its shard names, its schema and, for
    /// a merge, some existing objects as witnesses. If there are no witnesses from active tenants, it activates the
    /// first few of the `borrowed` inactive tenants (one window) for a while, and takes witnesses from these.
    async fn record_collection_identity(
        &self,
        made: &Definition,
        borrowed: BTreeSet<Tenant>,
    ) -> Result<()> {
        let live = self.collection_handle(made);
        let rules = self.rules;
        let mut marks = self.guard.current_identity_marks();
        marks.shards = Incarnation::of(&self.client, &self.name, made)
            .await?
            .shards;
        marks.definition = Some(made.clone());
        // Only a plain overwrite would erase the values of a new property without the user's consent.
        let is_replace = JobSettings::of(&self.folder.cached_state()?.spec.identity).replaces();
        let erases = rules.on_conflict == ConflictPolicy::Overwrite && !is_replace;
        marks.may_gain_properties = rules.merge && (!erases || rules.force_schema);
        if rules.merge && marks.relies_on_witnesses() && marks.witnesses.is_empty() {
            let source = live.new_object_source(Fields::Keys, live.fetch_active_tenants().await?);
            marks.add_witnesses(read_first_witnesses(&live.policy.apart(), &source).await?);
        }
        if marks.witnesses.is_empty() && !borrowed.is_empty() {
            let first = Vec::from_iter(borrowed.into_iter().take(TENANTS_PER_WINDOW));
            marks.add_witnesses(
                self.with_tenants_active_until_done(
                    &first,
                    Box::pin(read_witnesses_across_tenants(&live, &first)),
                )
                .await?,
            );
        }
        self.guard.update_and_save_marks(|known| *known = marks)?;
        self.guard.mark_as_just_checked()
    }

    /// True if this job created the existing collection with the schema `found`. Either the recorded identity proves
    /// that, or the identity is unknown, the job has recorded the name, and the collection is empty. A job that is no
    /// merge and has lost its journal also accepts a collection with objects. The journal's progress is no evidence,
    /// because an older copy of the journal may have been restored.
    pub(super) async fn was_created_by_job(&self, found: &Definition) -> Result<bool> {
        match identify_existing_collection(
            &self.client,
            &self.name,
            found,
            &self.guard.current_identity_marks(),
        )
        .await?
        {
            IsSameCollection::Yes(_) => Ok(true),
            IsSameCollection::No(_) => Box::pin(self.guard.accepts_changed_schema()).await,
            IsSameCollection::Unknown(_) => Ok(self.is_created_but_unreleased()?
                && has_only_active_tenants(&self.client, &self.name, found).await?
                // A job that has lost its journal has compared the objects with its source before it continued.
                && (!self.rules.merge && JOURNAL_LOST.is_in(&self.folder.state()?)
                    || self.count_objects_in_active_tenants(found).await? == 0)),
        }
    }

    /// Creates the target collection with its complete schema, and returns the schema that the server shows. If that
    /// schema is refused after the creation, the collection is deleted again, unless it has got objects.
    async fn create_collection(&self) -> Result<Definition> {
        let creatable = creation_requests_with_final_settings(&self.definition)?;
        self.record_name_and_create(&creatable.create).await?;
        match erased(self.complete_schema_or_recreate_unquantized()).await {
            Err(error) if session::is_permanent_refusal(&error) => {
                if Box::pin(self.has_gained_objects()).await? {
                    Box::pin(self.record_shards_of_new_collection()).await?;
                } else {
                    // This attempt has just created the collection, so it may delete it.
                    self.delete_after_refusal().await?;
                }
                Err(error)
            }
            outcome => outcome,
        }
    }

    /// Deletes the target of a refused job. The caller has made sure that it is the job's own and empty.
    pub(super) async fn delete_after_refusal(&self) -> Result<()> {
        self.forget_shards_of_new_collection()?;
        Deletion::EmptyAfterRefusal
            .send(&self.client, &self.name)
            .await
    }

    /// Records that the job creates a collection with the target's name, and then sends the request. In this order, an
    /// empty collection counts as the job's own even if the server's reply is lost.
    async fn record_name_and_create(&self, definition: &serde_json::Value) -> Result<()> {
        let is_first_attempt = !self.is_created_but_unreleased()?;
        self.folder
            .save_obligation(&self.new_creation_obligation(Vec::new()))?;
        match self.client.create(definition).await {
            Err(error) if is_first_attempt && is_name_taken(&error) => {
                // Another client has created the collection first. A later attempt must not take it for the job's own.
                self.forget_obligations_for_collection()?;
                Err(error.with_hint(self.rules.words.new_target_hint))
            }
            created => created.map(|_| {
                self.is_created_by_this_attempt
                    .store(true, Ordering::Relaxed)
            }),
        }
    }

    /// Deletes the collection that this job created if it is still empty and the job was `refused` before its first
    /// committed batch. An empty collection with tenants cannot be identified, so it is deleted only by the process
    /// that created it, and only after an error of the kind `Incompatible`.
    async fn delete_own_empty_collection(&self, refused: &Error) -> Result<()> {
        let is_claimed = self.is_created_but_unreleased()?;
        if !is_claimed || self.folder.state()?.tally.batches > 0 {
            return Ok(());
        }

        let is_maker = self.is_created_by_this_attempt.load(Ordering::Relaxed);
        let of_archive = refused.kind() == Kind::Incompatible;
        let is_own_and_empty = async || {
            let Collection::Found(found) = self.client.collection(&self.name).await? else {
                return Ok(false);
            };
            let is_ours = match identify_existing_collection(
                &self.client,
                &self.name,
                &found,
                &self.guard.current_identity_marks(),
            )
            .await?
            {
                IsSameCollection::Yes(_) => true,
                IsSameCollection::No(_) => false,
                IsSameCollection::Unknown(_) => {
                    is_maker
                        && of_archive
                        && has_only_active_tenants(&self.client, &self.name, &found).await?
                }
            };
            Ok(is_ours && self.count_objects_in_active_tenants(&found).await? == 0)
        };

        let policy = self.session.context().policy;
        if !policy.run("check the collection", is_own_and_empty).await? {
            return Ok(());
        }
        policy
            .run("remove the collection", || self.delete_after_refusal())
            .await
            .map_err(|error| error.within("the new collection could not be deleted"))?;
        self.session.emit_note(&format!(
            "the empty collection `{}`, which the job created, is deleted",
            self.name
        ));
        Ok(())
    }

    /// Cleans up the target after the job has stopped with the error `refused`: deletes the empty collection that the
    /// job created, or undoes its temporary changes to a collection that it has merged into. If the collection then
    /// does not exist, the job's obligations for it are removed.
    pub(in crate::receiver) async fn undo_setup_after_refusal(
        &self,
        refused: &Error,
    ) -> Result<()> {
        let folder = &self.folder;
        let client = &self.client;
        let state = self.folder.state()?;
        if self.rules.merge && self.indexing.reindexer.may_have_stored_objects() {
            folder.update_state(|state| MAY_HAVE_STORED_OBJECTS.set(state))?;
        }
        self.delete_own_empty_collection(refused).await?;
        if self.rules.merge {
            obligations::check_identity_and_undo_changes(self.session, folder, client, &self.guard)
                .await?;
            undo::restore_tenant_states(self.session, client, folder, &state).await?;
        }
        let there = self
            .session
            .server_handle(&self.client)
            .collection(&self.name);
        if !matches!(there.await?, Collection::Missing) {
            return Ok(());
        }
        self.forget_obligations_for_collection()
    }

    /// Removes all of the job's obligations for the target collection from its records, so that a restart or a
    /// cancellation no longer deletes or changes the collection. Only obligations at the target's server are removed,
    /// because the source of a copy may have the same name.
    pub fn forget_obligations_for_collection(&self) -> Result<()> {
        let is_of_it = |owed: &Obligation| {
            owed.place()
                .is_some_and(|(_, name)| name == self.name.as_str())
        };
        let owed = obligations::filter_obligations_at_server(&self.folder, &self.client, is_of_it)?;
        if owed.is_empty() {
            return Ok(());
        }
        self.folder.replace_obligations(&owed, None)
    }

    /// Completes the schema of the job's own empty collection with `complete_created_schema`. If the
    /// server has added a default vector quantization that the source does not have, the collection is deleted and
    /// created again without it, unless it has got objects. With `--force-schema` the quantization is kept.
    async fn complete_schema_or_recreate_unquantized(&self) -> Result<Definition> {
        let made = match self.complete_created_schema(&self.definition).await {
            Err(error) if error.kind() == Kind::Incompatible => error,
            outcome => return outcome,
        };
        let Collection::Found(quantized) = self.client.collection(&self.name).await? else {
            return Err(made);
        };
        let Some(declining) = declining_quantization(&self.definition, &quantized)? else {
            return Err(made);
        };
        if Box::pin(self.has_gained_objects()).await? {
            return Err(made);
        }
        self.forget_shards_of_new_collection()?;
        Deletion::OwnTarget(&self.session.stop)
            .send(&self.client, &self.name)
            .await?;
        let unquantized = creation_requests_with_final_settings(&declining)?.create;
        let origin = self.rules.words.origin;
        let hint = format!(
            "the server quantizes vectors by default, and {origin} does not; \
             pass --force-schema to accept this"
        );
        self.client.create(&unquantized).await.map_err(|error| {
            if session::is_permanent_refusal(&error) {
                error.with_hint(hint)
            } else {
                error
            }
        })?;
        let made = self.complete_created_schema(&declining).await?;
        self.session.warn(&format!(
            "{} quantizes vectors by default; `{}` is created without quantization, like {}",
            self.client.address(),
            self.name,
            origin
        ));
        Ok(made)
    }

    /// Adds the reference properties and named vectors that a new collection could not be created with, checks that its
    /// schema is now the wanted one, and returns that schema. Safe to repeat.
    async fn complete_created_schema(&self, asked: &Definition) -> Result<Definition> {
        if !asked.references()?.is_empty()
            && let Collection::Found(found) = self.client.collection(&self.name).await?
        {
            // Named vectors beside an unnamed one are added by the update below, together with the properties' settings
            // for their modules. So the properties are taken from the schema before that update.
            let first = Definition::parse(
                creation_requests_with_final_settings(asked)?
                    .create
                    .to_string(),
            )?;
            for property in MissingProperties::between_schemas(&first, &found)?
                .property_creation_request_bodies()
            {
                self.client.add_property(&self.name, property).await?;
            }
        }

        if let Some(update) = creation_requests_with_final_settings(asked)?.then_update {
            self.client.update(&self.name, &update).await?;
        }

        let Collection::Found(made) = self.client.collection(&self.name).await? else {
            return Err(Error::new(
                Kind::TargetRefused,
                format!(
                    "the server does not show collection `{}`, which it just created",
                    self.name
                ),
            ));
        };
        let differences = self.differences_from_wanted_schema(&made)?;
        refuse_schema_differences_unless_forced(
            self.session,
            self.rules,
            &self.name,
            &differences,
        )?;
        if let Some(lost) = self
            .client
            .async_replication_difference(&self.definition, &made)?
        {
            self.session.warn(&format!(
                "collection `{}` differs from {} in the repair of its replicas: {lost}",
                self.name, self.rules.words.origin
            ));
        }
        Ok(made)
    }
}
