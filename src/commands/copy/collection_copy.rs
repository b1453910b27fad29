//! The state of one collection in a running copy, and the readers and writers for its source and its target.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::commands::copy::CopyOptions;
use crate::commands::copy::changes::{Comparison, object_shape_in_target};
use crate::commands::copy::facts::{Created, MemberFacts, Settled};
use crate::commands::copy::first_sync_writes::SentObjects;
use crate::commands::copy::job_settings::{
    has_user_schema_changes, recorded_write_block_settings, switches_aliases,
};
use crate::commands::copy::own_objects::OwnObjects;
use crate::commands::copy::source::{OnRead, PassSource, SourceDeletionDetector, VersionRecorder};
use crate::commands::copy::tenant_watch::TenantWatch;
use crate::count::counted;
use crate::error::{Error, Result};
use crate::format::ObjectConversion;
use crate::job::{self, Job, Lane, Summary};
use crate::listing::reconcile;
use crate::listing::versions::Versions;
use crate::live::handle::Fields;
use crate::live::identity::{IdentityGuard, replicas};
use crate::live::source::{Inactive, InspectedSource};
use crate::live::tenants::activation::{ActivatingSource, IfUnreadable};
use crate::live::{lookup, obligations};
use crate::model::{Definition, Key, Renames, Tenant};
use crate::pipe::Selection;
use crate::receiver::{
    COPY_SWITCH_ALIAS, ContentHasher, FirstPassSink, MissingProperties, PreparedCollection,
    SinkFactory, Target, TargetFacts, TimeToLiveRule, empty_blob_hashes_warning,
    inherit_vectorizer_settings,
};
use crate::recorded::notes::{CATCH_UP, UNCOUNTED_TENANTS};
use crate::session::Session;
use crate::sync::Mutex;
use crate::weaviate::{
    Client, MAX_CLOCK_SKEW_MS, Requirements, TenantState, TenantStatus, dropped_vectors,
    with_names, with_properties,
};

/// The current schemas of both ends. Applications may add properties to the source during a copy.
pub(super) struct Definitions {
    pub source: Definition,
    pub target: Definition,
}

impl Definitions {
    /// Returns the selected properties of the source that the target lacks, except those that the user has `removed`.
    pub fn properties_missing_in_target(
        &self,
        request: &CopyOptions,
        renames: &Renames,
        removed: &BTreeSet<String>,
    ) -> Result<MissingProperties> {
        let source = request
            .subset
            .schema_with_selected_properties(with_names(&self.source, renames)?)?;
        let mut wanted = source.properties()?;
        wanted.retain(|it| {
            !(removed.contains(&it.name) || request.skip_references && it.is_reference())
        });
        let names = wanted.into_iter().map(|property| property.name).collect();
        let new =
            MissingProperties::between_schemas(&with_properties(&source, &names)?, &self.target)?;
        if new.is_empty() || request.reshape.is_empty() {
            return Ok(new);
        }
        // The new properties take the target's vectorizer settings, because the target may have another vectorizer.
        let whole = inherit_vectorizer_settings(
            &request.reshape.schema_with_renames_applied(&source)?,
            &new.add_to_schema(&self.target)?,
        )?;
        MissingProperties::between_schemas(&whole, &self.target)
    }

    /// True if the source has gained or dropped a named vector since it had the schema `before`. Dropping a vector
    /// changes objects without giving them a new update time.
    pub fn source_vector_names_changed(&self, before: &Definition) -> Result<bool> {
        let names = |it: &Definition| Ok::<_, Error>((it.vectors()?.named, dropped_vectors(it)?));
        Ok(names(&self.source)? != names(before)?)
    }
}

/// The source, the target and the options of one collection in a running copy.
pub(super) struct CollectionCopy<'a> {
    /// The index of this collection among those of the job.
    pub number: job::Member,
    pub session: &'a Session,
    pub request: CopyOptions,
    pub source: Arc<Client>,
    /// The version of the source's server.
    pub source_version: String,
    /// The schema that the source had at the start of this attempt.
    pub source_definition: Definition,
    pub source_guard: Arc<IdentityGuard>,
    /// The tenants and object counts that the source had when this attempt was planned.
    pub seen: InspectedSource,
    /// The source's tenants that earlier attempts may have read, and that this attempt has not read or compared since.
    pub unread: Mutex<BTreeSet<Tenant>>,
    pub watch: TenantWatch,
    pub selection: Selection,
    /// The conversion of the selected objects to the target's schema, as both schemas were at the start of this
    /// attempt; `None` if none is needed.
    pub conversion: Option<Arc<ObjectConversion>>,

    /// True if an earlier sync has created and filled the target.
    pub is_standby: bool,
    /// The start of the job by the source's clock, in Unix milliseconds.
    pub began: i64,
    pub target: Target<'a>,
}

impl CollectionCopy<'_> {
    /// Builds the result of the stage that creates the target: the collection that was `made`, the tenants to copy, and
    /// the properties that the user has removed.
    pub fn build_create_stage_result(&self, made: PreparedCollection) -> Result<Created> {
        let mut removed = BTreeSet::new();
        if has_user_schema_changes(&self.target.folder.state()?) {
            let lacking =
                MissingProperties::between_schemas(&self.source_definition, &made.definition)?;
            removed.extend(lacking.names().into_iter().map(str::to_owned));
        }
        Ok(Created {
            made,
            tenants: self.tenants_to_create_initially(),
            known: self.seen.tenants.iter().map(|it| it.name.clone()).collect(),
            removed,
        })
    }

    /// Fails unless the source and the target are still the collections that the job started with.
    pub async fn require_same_ends(&self) -> Result<()> {
        self.source_guard.require_same_collection().await?;
        self.target.guard.require_same_collection().await?;
        Ok(())
    }

    /// Warns, and records in the job, if some replicas of the source or of the target could not be reached.
    pub fn record_missing_replicas(&self) -> Result<()> {
        for client in [&self.source, &self.target.client] {
            replicas::record_missing_replicas(self.session, client, &self.target.folder)?;
        }
        Ok(())
    }

    /// Reads the current schemas of the source and the target from their servers.
    pub async fn read_both_schemas(&self) -> Result<Definitions> {
        let name = &self.request.collection;
        let version = self.source_version.clone();
        let source =
            lookup::read_required_schema(self.session, &self.source, name, version).await?;
        let policy = self.session.context().policy;
        let target = policy.run("find the collection", || self.target.fetch_current_schema());
        Ok(Definitions {
            source: source.definition,
            target: target.await?,
        })
    }

    /// The selected properties that the source has gained during the copy and the target lacks.
    pub fn properties_missing_in_target(
        &self,
        facts: &MemberFacts,
        now: &Definitions,
    ) -> Result<MissingProperties> {
        now.properties_missing_in_target(
            &self.request,
            &self.target.renames,
            &facts.full_create_stage_result()?.removed,
        )
    }

    /// Adds properties to the target, and returns its new schema.
    pub async fn add_properties_to_target(&self, new: &MissingProperties) -> Result<Definition> {
        self.source_guard.require_same_collection().await?;
        let policy = self.session.context().policy;
        let made = policy
            .run("add properties", || {
                self.target.add_properties_and_update_identity(new)
            })
            .await?;
        let name = &self.target.name;
        let words = new.describe_names_and_types();
        let note = format!("new in the source and added to `{name}`: {words}");
        self.session.emit_note(&note);
        Ok(made)
    }

    /// Returns the keys of the objects that could not be copied. After a catch-up, only those count that failed again.
    pub fn rejected_keys(&self, facts: &MemberFacts) -> Result<BTreeSet<Key>> {
        match facts.catch_up_result() {
            Some(done) => Ok(done.rejects.iter().map(|it| it.key.clone()).collect()),
            None => reconcile::read_rejected_keys(&self.target.folder, self.number),
        }
    }

    /// Returns the keys of the objects that the objects pass and the references pass have rejected, each with the
    /// reason.
    pub fn reject_reasons(&self) -> Result<BTreeMap<Key, String>> {
        let lines = self.target.folder.rejected()?.unwrap_or_default();
        reconcile::parse_reject_reasons(&lines, self.number)
    }

    /// Returns the alias that `--switch-alias` should point at the target, if any attempt of the job has named one.
    pub fn alias_to_switch(&self) -> Result<Option<String>> {
        COPY_SWITCH_ALIAS
            .of_member(self.number)
            .of(&self.target.folder.state()?)
    }

    /// Describes the requested parts that no copy can transfer, one sentence each: offloaded tenants, blob hashes, and
    /// selected ids that do not exist.
    pub fn describe_uncopyable_parts(&self, job: &Job, facts: &MemberFacts) -> Result<Vec<String>> {
        let mut left_out = Vec::new();
        let offloaded = &self.seen.offloaded;
        if !offloaded.is_empty() {
            left_out.push(format!(
                "not copied: {}, which cannot be read: {}",
                counted(offloaded.len() as u64, "offloaded tenant"),
                offloaded.join(", ")
            ));
        }
        let blob_warning = empty_blob_hashes_warning(&self.target.definition)?;
        if self.source_object_count() != Some(0) {
            left_out.extend(blob_warning);
        }
        let tally = job.tally_of(self.number);
        left_out.extend(
            self.request
                .subset
                .missing_ids_sentence(tally, facts.distinct_ids),
        );
        Ok(left_out)
    }

    /// Returns the recorded number of activated source tenants whose objects changed while the copy read them.
    pub fn count_tenants_changed_while_read(&self) -> Result<u64> {
        let noted = UNCOUNTED_TENANTS
            .of_member(self.number)
            .of(&self.target.folder.state()?)?;
        Ok(noted.unwrap_or(0))
    }

    /// Returns the tenants to create in the target, each with the state that it should have at the end.
    fn tenants_to_create_initially(&self) -> Vec<TenantState> {
        let is_chosen = |state: &&TenantState| {
            let tenant = Tenant::named(&state.name);
            self.seen.chosen.binary_search(&tenant).is_ok()
        };
        let mut tenants = Vec::new();
        if self.request.moved.is_none() {
            tenants.extend(self.seen.tenants.iter().filter(is_chosen).cloned());
        }
        let added = self.request.tenant_for_all.clone().map(|name| TenantState {
            name,
            status: TenantStatus::Hot,
        });
        tenants.extend(added);
        tenants
    }

    /// True if the job has created the collection or the tenant that it writes, so that every object there is its own.
    pub fn job_created_target(&self, facts: &MemberFacts) -> Result<bool> {
        let made = facts.result_of_create_stage()?;
        let existing = &made.active | &made.inactive;
        let tenant = self.request.single_target_tenant();
        Ok(!self.request.merge || tenant.is_some_and(|tenant| !existing.contains(&tenant)))
    }

    /// Returns the source's tenants that the job copies, sorted. That includes those that a catch-up has created, and
    /// excludes those that it has deleted.
    pub fn copied_tenants(&self, facts: &MemberFacts) -> Result<Vec<Tenant>> {
        if let Some(moved) = &self.request.moved {
            return Ok(vec![moved.from.clone()]);
        }
        let tenants = &facts.full_create_stage_result()?.tenants;
        let followed = facts.followed_tenant_changes();
        let created: BTreeSet<&str> = tenants.iter().map(|it| it.name.as_str()).collect();
        let is_copied = |tenant: &&Tenant| {
            let was_copied = created.contains(tenant.as_str());
            **tenant == Tenant::NONE || followed.target_has_tenant(tenant.as_str(), was_copied)
        };
        let new = followed.created.iter().map(|name| Tenant::named(name));
        let copied = self.seen.chosen.iter().filter(is_copied).cloned();
        let copied: BTreeSet<Tenant> = copied.chain(new).collect();
        Ok(copied.into_iter().collect())
    }

    pub fn open_source(&self, tenants: &[Tenant], fields: Fields) -> ActivatingSource {
        let source = self
            .seen
            .live
            .new_object_source(fields, tenants.to_vec())
            .counted(self.seen.counts.iter().cloned())
            .only(self.selection.clone())
            .with_tenant_renamed(self.request.moved.clone())
            .converted(self.conversion.clone());
        ActivatingSource::new(
            source,
            &self.seen.live,
            &self.target.folder,
            tenants,
            &self.seen.to_activate,
        )
        .with_tenant_tracker(&self.seen.presence)
        .with_unreadable_tenant_handling(match self.request.inactive {
            Inactive::Skip => IfUnreadable::LeaveOut,
            _ => IfUnreadable::Fail,
        })
        .with_identity_guard(Some(self.source_guard.clone()))
    }

    /// Returns the factory of the sinks that write objects of the schema `source` into a target with the schema `made`.
    pub fn build_sink_factory<'s>(
        &'s self,
        source: &Definition,
        made: &'s Definition,
    ) -> Result<SinkFactory<'s>> {
        let shape = object_shape_in_target(made, &self.target.renames)?;
        let left_out = &self.selection.left_out;
        let catches_up = CATCH_UP.is_in(&*self.target.folder.cached_state()?);
        Ok(SinkFactory {
            known_equal: None,
            followed_source: self.source_to_follow(catches_up),
            target: &self.target,
            made,
            references: self.request.reshape.reference_names_after_patch(source)?,
            requirements: Requirements::of_live_source(made, !self.request.revectorize)?,
            hasher: ContentHasher {
                hidden_vectors: left_out.clone(),
                protected: self.request.protected_parts(source, made, left_out)?,
                ..ContentHasher::ignoring_properties(shape, BTreeSet::new())
            },
            is_stored_as_read: !has_user_schema_changes(&self.target.folder.state()?),
            has_repeated_ids: false,
            is_edited: false,
            updated_until: None,
        })
    }

    /// Returns the client of the source if the job `follows` it, and so gets every object to which a list there refers.
    pub fn source_to_follow(&self, follows: bool) -> Option<Arc<Client>> {
        (follows && !self.request.subset.selects_objects()).then(|| self.source.clone())
    }

    /// The number of objects in the source; `None` if it has inactive tenants.
    pub fn source_object_count(&self) -> Option<u64> {
        self.seen.to_activate.is_empty().then_some(self.seen.count)
    }

    /// Opens the source and the sink of the objects pass for this collection.
    pub async fn open_objects_pass(
        &self,
        job: &Job,
        facts: &MemberFacts,
    ) -> Result<(PassSource, FirstPassSink)> {
        let target = &self.target;
        target.confirm_same_grpc_server().await?;
        self.note_tenants_read_by_pass(job);
        let source = self.open_source(&self.copied_tenants(facts)?, self.seen.fields);
        let is_own = |lane: &Lane| lane.member == self.number;
        let mut receipts = job.receipts_in_order();
        receipts.retain(|receipt| job.lane(receipt.lane).is_some_and(is_own));
        let source = source.with_counts_from_receipts(&receipts, &self.selection);
        let versions = self.version_recorder()?;
        let sink = self.open_objects_pass_sink(job, facts, versions.file.clone())?;
        let now = Definitions {
            source: self.source_definition.clone(),
            target: facts.full_create_stage_result()?.made.definition.clone(),
        };
        let sent = SentObjects::open(
            &target.folder,
            self.number,
            &self.build_comparison(&now, &[])?,
        )?;
        let source = PassSource {
            on_read: OnRead::Record(versions, sent.map(Box::new)),
            matched: self.build_source_deletion_detector()?,
            source,
        };
        Ok((source, sink))
    }

    /// True if the copy is a live migration, with `--catch-up`, `--block-writes` or `--switch-alias`. The target must
    /// then equal the source at the end.
    pub fn is_live_migration(&self) -> Result<bool> {
        let state = self.target.folder.state()?;
        Ok(CATCH_UP.is_in(&state) || switches_aliases(&state))
    }

    /// True if applications leave the source at the end of the job, because it switches an alias or leaves the source
    /// blocked.
    pub fn moves_applications(&self) -> Result<bool> {
        let state = self.target.folder.state()?;
        Ok(switches_aliases(&state)
            || recorded_write_block_settings(&state)?.is_some_and(|it| it.stays))
    }

    /// Builds the detector that lets the job go on if this source is deleted. It detects nothing unless a pattern has
    /// selected the source and the copy is not a live migration.
    pub fn build_source_deletion_detector(&self) -> Result<SourceDeletionDetector> {
        let may_go = self.request.is_matched && !self.is_live_migration()?;
        Ok(SourceDeletionDetector(
            may_go.then(|| self.seen.live.clone()),
        ))
    }

    /// Gives up copying a collection whose source was deleted: undoes the job's temporary changes in the target, and
    /// marks the collection as finished. The target keeps the objects that were copied so far.
    pub async fn abandon_after_source_deletion(&self, facts: &mut MemberFacts) -> Result<()> {
        let target = &self.target;
        let name = &self.request.collection;
        for owed in obligations::obligations_in_collection(&target.folder, &self.source, name)? {
            target.folder.discharge(&owed)?;
        }
        obligations::undo_changes_without_identity_check(
            self.session,
            &target.folder,
            &target.client,
            &target.name,
        )
        .await?;
        target.deactivate_and_list_inactive_tenants().await?;
        target.inactive.clear_created_tenants_record()?;
        facts.shared.is_released = true;
        facts.is_source_deleted = true;
        target.forget_obligations_for_collection()
    }

    /// Opens the file that records, for each copied object, its update time in the source.
    pub fn open_source_versions_file(&self) -> Result<Versions> {
        Versions::open(&self.target.folder.prepare_versions_file_path(self.number)?)
    }

    pub fn version_recorder(&self) -> Result<VersionRecorder> {
        Ok(VersionRecorder {
            file: Arc::new(self.open_source_versions_file()?),
            started: self.began - MAX_CLOCK_SKEW_MS,
        })
    }

    /// Builds the comparison of source and target in these tenants, which must be active.
    pub fn build_comparison(&self, now: &Definitions, tenants: &[Tenant]) -> Result<Comparison> {
        let comparison = Comparison::new(
            self.session,
            &self.request,
            self.seen.live.clone_with_schema(&now.source),
            &self.target.client,
            &now.target,
            tenants,
            self.target.renames.clone(),
        )?
        .with_selection(&self.selection)
        .with_tenant_sizes_of(&self.seen);
        Ok(Comparison {
            source: comparison.source.with_object_count(self.seen.count),
            own: Some(OwnObjects::recorded_in(self.target.planned_writes_path()?)),
            began: self.began,
            ..comparison
        })
    }

    /// Creates the source's aliases for the target if both have the same name, and counts the objects that were left
    /// out because they had expired.
    pub async fn create_aliases_and_count_expired(&self, facts: &MemberFacts) -> Result<Settled> {
        let (aliases, unlisted) = if self.request.name == self.request.collection {
            self.source
                .aliases()
                .visible_of(&self.request.collection)
                .await?
        } else {
            // A copy under another name gets no aliases, because they belong to the collection with the old name.
            (Vec::new(), None)
        };
        Ok(Settled {
            expired: self.count_expired_source_objects(facts).await?,
            aliases: self.target.create_missing_aliases(&aliases).await?,
            unlisted,
        })
    }

    /// The number of selected objects in active tenants that were left out because they had expired.
    async fn count_expired_source_objects(&self, facts: &MemberFacts) -> Result<u64> {
        let Some(expiry) =
            TimeToLiveRule::from_schema_at_time(self.began, &self.source_definition)?
        else {
            return Ok(0);
        };
        let selection = expiry.narrow_selection_to_expired(
            self.request
                .subset
                .to_checked_selection(&self.source_definition)?,
        )?;
        let tenants = self
            .compare_tenants(facts, &facts.followed_tenant_changes())
            .await?
            .active;
        let source = self
            .seen
            .live
            .new_object_source(Fields::Properties, tenants)
            .only(selection);
        let (count, _) =
            reconcile::count_and_list_first(&self.session.context().policy, &source, 0).await?;
        Ok(count)
    }

    /// Deactivates the source's tenants that the job has activated and allows writes again, whether the attempt
    /// succeeded or not. What fails now stays recorded for the next attempt or for `jobs cancel`.
    pub async fn undo_temporary_changes(&self, outcome: &Result<Summary>) -> Result<()> {
        obligations::undo_changes_after_attempt(
            outcome,
            self.session,
            &self.target.folder,
            &self.source,
            &self.source_guard,
        )
        .await
    }
}
