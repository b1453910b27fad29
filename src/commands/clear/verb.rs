//! The stages of a clear, and the source and sink that delete objects by id.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::OnceCell;

use crate::commands::clear::facts::{ClearFacts, ObjectsLeft, SchemaCheck, Stage};
use crate::commands::clear::recreate::Recreation;
use crate::commands::clear::searchable::{make_tenants_searchable, thinned_tenants};
use crate::commands::clear::selected_count::sum_object_counts;
use crate::commands::clear::{ClearInactive, ClearMethod, ClearOptions};
use crate::count::counted;
use crate::engine::{Ends, Stage as _, Verb};
use crate::error::{Error, Kind, Reaction, Result};
use crate::event::{Event, Notice};
use crate::job::{Job, Pass, Summary, Verdict};
use crate::journal::Obligation;
use crate::journal::{JobFolder, StageProgress, State};
use crate::listing::reconcile;
use crate::live::assurance;
use crate::live::handle::{CollectionHandle, Fields};
use crate::live::identity::{IdentityGuard, LastDeletion, read_first_witnesses, replicas};
use crate::live::indexes::undo_nudges;
use crate::live::obligations::{self, definition};
use crate::live::progress::{is_not_worth_recording, valid_until_server_restart};
use crate::live::tenants::{TENANTS_PER_WINDOW, temporary_activation};
use crate::model::{Key, Tenant};
use crate::pipe::Selection;
use crate::printed::{self, Flag, PrintedCommand};
use crate::proof::SafetyProof;
use crate::recorded::notes::{RESUME_COUNT, UNCOUNTED_TENANTS, job_start_millis};
use crate::session::Session;
use crate::weaviate::{
    Client, Collection, CollectionEraser, CollectionIndexSettings, CollectionSource, IdSource,
    TenantStatus,
};

pub(super) struct Clear<'a> {
    pub(super) session: &'a Session,
    pub(super) request: ClearOptions,
    pub(super) folder: Arc<JobFolder>,
    pub(super) state: State,
    pub(super) client: Arc<Client>,
    /// The server's version.
    pub(super) version: String,
    pub(super) method: ClearMethod,
    pub(super) chosen: Vec<Tenant>,
    /// The selection that decides which objects the clear deletes.
    pub(super) selection: Selection,
    /// Inactive tenants that are activated to delete their objects by id.
    pub(super) to_activate: BTreeSet<Tenant>,
    /// A cell that is set once this attempt has activated the tenants in `to_activate`. It has their numbers of objects
    /// at that time, if the clear may thin out their graph indexes.
    pub(super) activated: OnceCell<BTreeMap<Tenant, u64>>,
    /// True if some tenants are inactive.
    pub(super) has_inactive: bool,
    pub(super) live: CollectionHandle,
    /// The number of objects in each tenant when this attempt started.
    pub(super) counts: Vec<(Tenant, u64)>,
    /// The latest update time of an object that may be deleted by id. A later object is kept, because it is newer than
    /// the plan or than the archive of `--backup-to`.
    pub(super) updated_until: Option<i64>,
    pub(super) guard: Arc<IdentityGuard>,
    pub(super) recreation: Recreation,
    /// True if the user has confirmed the removal of a collection that the server has not loaded.
    pub(super) is_unloaded: bool,
}

impl Clear<'_> {
    /// True if the objects are deleted by id: the plan has chosen that, or the server does not re-create the schema
    /// exactly.
    fn deletes_by_id(&self, facts: &ClearFacts) -> bool {
        let is_by_id =
            self.method == ClearMethod::ById || matches!(facts.check, Some(SchemaCheck::Failed(_)));
        is_by_id && !self.request.delete_schema
    }

    /// Records [`UNCOUNTED_TENANTS`] before the collection is deleted, because a later attempt cannot list them.
    fn record_uncounted_tenants(&self) -> Result<()> {
        let counts_cold =
            self.request.inactive == ClearInactive::Activate && !self.request.delete_schema;
        let is_counted = |it: &TenantStatus| {
            *it == TenantStatus::Hot || counts_cold && *it == TenantStatus::Cold
        };
        let tenants = self.recreation.planned.iter().flat_map(|it| &it.tenants);
        let count = tenants.filter(|it| !is_counted(&it.status)).count() as u64;
        if count > 0 && !UNCOUNTED_TENANTS.is_in(&self.state) {
            self.folder
                .update_state(|state| UNCOUNTED_TENANTS.set(state, &count))?;
        }
        Ok(())
    }

    fn announce_stage(&self, doing: &str) {
        self.session.reporter.event(&Event::Stage { doing });
    }

    async fn run_schema_check(&self) -> Result<SchemaCheck> {
        self.announce_stage("check that the server re-creates this definition exactly");
        match self.recreation.check_schema_with_scratch().await {
            Ok(()) => Ok(SchemaCheck::Passed(self.version.clone())),
            Err(error) => self.fall_back_to_id_deletion(error),
        }
    }

    /// Turns the `error` of the schema check into the decision to delete by id, with a warning. Returns the error if it
    /// has another cause, or if the flags or inactive tenants rule that method out.
    fn fall_back_to_id_deletion(&self, error: Error) -> Result<SchemaCheck> {
        let is_about_the_definition = match error.kind() {
            Kind::Incompatible | Kind::TargetRefused => true,
            // An API key that is limited to this collection may not create the scratch collection.
            Kind::Unauthorised if error.reaction() == Reaction::Forbidden => {
                !self.recreation.must_delete_scratch()?
            }
            _ => false,
        };
        if error.is_transient()
            || !is_about_the_definition
            || self.request.method != ClearMethod::Auto
            || self.request.block_writes
            || self.has_inactive
        {
            return Err(error);
        }
        self.session
            .warn(&format!("{error}; its objects are deleted by id"));
        Ok(SchemaCheck::Failed(error.message().to_owned()))
    }

    /// The proof that objects may be deleted by id; `None` if the clear deletes none in that way.
    fn prove_deletion_by_id(&self, facts: &ClearFacts) -> Result<Option<SafetyProof>> {
        let prove = || self.recreation.prove_safety();
        self.deletes_by_id(facts).then(prove).transpose()
    }

    /// The objects to delete by id; none without a `proof`.
    fn deletion_source(&self, proof: Option<&SafetyProof>, fields: Fields) -> CollectionSource {
        let tenants = proof.map_or_else(Vec::new, |_| self.tenants_to_clear());
        let source = self.live.new_object_source(fields, tenants);
        // If only a few ids are selected, they are requested by id.
        let all = sum_object_counts(&self.counts);
        let source = source.counted([(Tenant::NONE, all)]);
        source.only(self.selection.clone())
    }

    /// True if the clear still selects the object with this key. With `--where` or `--ids`, the object is read again
    /// and must exist and match; otherwise the answer is always true.
    async fn is_object_still_selected(&self, key: &Key) -> Result<bool> {
        if !self.selection.selects_objects() {
            return Ok(true);
        }
        let source = self.live.new_object_source(Fields::Properties, []);
        let source = source.only(self.selection.clone());
        let page = source.these(std::slice::from_ref(key)).await?;
        Ok(!page.keys.is_empty())
    }

    /// Counts the objects that remain after the clear, because they were written since the job started or cannot be
    /// deleted. A clear by id first deletes the witnesses that it has spared.
    async fn delete_witnesses_and_count_remaining(
        &self,
        facts: &mut ClearFacts,
    ) -> Result<ObjectsLeft> {
        let name = &self.request.collection;
        if self.request.delete_schema {
            return match self.client.collection(name).await? {
                Collection::Missing => Ok(ObjectsLeft::default()),
                _ => Err(self.recreation.reappeared_collection_error()),
            };
        }

        replicas::record_missing_replicas(self.session, &self.client, &self.folder)?;
        // An earlier attempt may have failed in this stage, and deactivated the tenants again.
        self.activate_tenants_to_clear(facts).await?;
        let witnesses = if self.deletes_by_id(facts) {
            self.delete_witnesses().await?
        } else {
            0
        };

        let tenants = self.tenants_for_final_count(facts).await?;
        let counts = self.client.counts().of_tenants(name, &tenants).await?;
        let all = counts.iter().sum();
        let mut left = ObjectsLeft {
            all,
            stuck: 0,
            unread: 0,
            witnesses,
            total: Some(all),
        };

        if all > 0 && self.deletes_by_id(facts) {
            let policy = self.session.context().policy;
            let began = job_start_millis(&self.folder.state()?)?;
            let proof = self.recreation.prove_safety()?;
            let sizes = BTreeMap::from_iter(tenants.into_iter().zip(counts));
            if self.may_thin_out_graphs() {
                let before = self.activated.get();
                facts.thinned = thinned_tenants(&self.live, &self.folder, before, &sizes)?;
            }
            // The ids are listed over REST, because the gRPC address may lead to a stale copy that shows other objects.
            let source = self
                .deletion_source(Some(&proof), Fields::KeysOverRest)
                .with_tenant_sizes(|tenant| sizes.get(tenant).copied());

            self.wait_until_replicas_agree(&source).await?;
            let progress = self.open_final_count_progress(all).await?;
            let remains = reconcile::retry_deletes_and_count_remaining(
                &policy,
                &self.client,
                name,
                &source,
                began,
                self.updated_until,
                &progress,
            );
            let remains = remains.await?;

            left.all = remains.stuck + remains.newer;
            left.stuck = remains.stuck;
            left.unread = remains.unread;
        }
        Ok(left)
    }

    /// Opens the recorded progress of the stage that lists the objects remaining after the clear. `objects` is their
    /// approximate number; a short listing in a first attempt records no progress.
    async fn open_final_count_progress(&self, objects: u64) -> Result<StageProgress> {
        let tenants = BTreeSet::from_iter(self.tenants_to_clear());
        let is_resumed = RESUME_COUNT.is_in(&self.folder.state()?);
        if !is_resumed && is_not_worth_recording(&self.session.tuning, objects, tenants.len()) {
            return Ok(StageProgress::unrecorded());
        }
        let name = self.request.collection.as_str();
        let progress = StageProgress::for_collection(&self.folder, name, Stage::CountLeft.name());
        let progress = valid_until_server_restart(self.session, &self.client, progress).await?;
        progress.with_basis(&tenants)
    }

    /// Lists the ids to delete until the replicas agree on them. Objects that the answering replica lacks would neither
    /// be deleted nor reported.
    async fn wait_until_replicas_agree(&self, source: &CollectionSource) -> Result<()> {
        let name = &self.request.collection;
        let tenants = self.tenants_to_clear();
        assurance::list_until_replicas_agree(self.session, &self.client, name, tenants, source)
            .await
    }

    /// The tenants whose objects are deleted by id, including those activated for it.
    fn tenants_to_clear(&self) -> Vec<Tenant> {
        let mut all: Vec<Tenant> = self
            .chosen
            .iter()
            .chain(&self.to_activate)
            .cloned()
            .collect();
        all.sort();
        all.dedup();
        all
    }

    /// Deletes the witnesses, which a clear by id has spared because they identify the collection. Each is deleted only
    /// if it is still the recorded object. Returns the number that are gone.
    async fn delete_witnesses(&self) -> Result<u64> {
        let name = &self.request.collection;
        let marks = self.guard.current_identity_marks();
        if !marks.relies_on_witnesses() {
            self.guard.require_same_collection().await?;
            return Ok(0);
        }
        let proof = self.recreation.prove_safety()?;
        self.record_identity_before_witness_deletion().await?;
        self.recreation.record_uncounted_deletion()?;
        let mut deleted = 0;
        for witness in &marks.witnesses {
            let times = self.client.times(name, &witness.key).await?;
            let is_it = times.is_some_and(|times| {
                let is_archived = self
                    .updated_until
                    .is_none_or(|until| times.updated <= until);
                times.created == witness.created && is_archived
            });
            if is_it && self.is_object_still_selected(&witness.key).await? {
                self.delete_witness(&proof, &witness.key).await?;
            }
            let is_left = self.client.created(name, &witness.key).await?.is_some();
            deleted += u64::from(!is_left);
        }
        Ok(deleted)
    }

    async fn delete_witness(&self, _: &SafetyProof, key: &Key) -> Result<()> {
        let name = &self.request.collection;
        self.client.delete_object(name, key).await
    }

    /// Checks the collection's identity for the last time, and records its schema and tenants, because its witnesses
    /// are deleted next.
    async fn record_identity_before_witness_deletion(&self) -> Result<()> {
        if self.guard.current_identity_marks().last_deletion.is_some() {
            return Ok(());
        }
        self.guard.require_same_collection().await?;
        let name = &self.request.collection;
        let Collection::Found(definition) = self.client.collection(name).await? else {
            return Err(self.recreation.foreign_collection_error());
        };
        let tenants = self.recreation.fetch_tenants(&definition).await?;
        let tenants = tenants.into_iter().map(|tenant| tenant.name).collect();
        self.guard.update_and_save_marks(|marks| {
            marks.last_deletion = Some(LastDeletion {
                definition,
                tenants,
            });
        })
    }

    /// Activates inactive tenants to count their objects, a few at a time, and deactivates them again. The
    /// count is only for the report, so a later attempt may continue it.
    async fn count_inactive_tenant_objects(&self) -> Result<u64> {
        let mut count = 0;
        if self.request.inactive == ClearInactive::Activate {
            let cold = self.recreation.read_saved_schema()?.tenants.into_iter();
            let mut cold: BTreeSet<Tenant> = cold
                .filter(|tenant| tenant.status == TenantStatus::Cold)
                .map(|tenant| Tenant::named(&tenant.name))
                .collect();
            let name = self.request.collection.as_str();
            let progress =
                StageProgress::for_collection(&self.folder, name, Stage::CountInactive.name());
            progress.for_each_valid_step(|_, (tenants, objects): (Vec<Tenant>, u64)| {
                tenants.iter().for_each(|it| drop(cold.take(it)));
                count += objects;
            })?;
            if !cold.is_empty() {
                self.announce_stage("count the objects of inactive tenants");
            }
            for some in Vec::from_iter(cold).chunks(TENANTS_PER_WINDOW) {
                let names = Vec::from_iter(some.iter().map(Tenant::to_string));
                let objects = self.activate_and_count_objects(&names).await?;
                progress.record_finished_tenants(some, &(some, objects))?;
                count += objects;
            }
        }
        Ok(count)
    }

    async fn activate_and_count_objects(&self, tenants: &[String]) -> Result<u64> {
        let name = &self.request.collection;
        temporary_activation::record_and_activate_tenants(
            &self.folder,
            &self.client,
            name,
            tenants,
        )
        .await?;
        let named: Vec<Tenant> = tenants.iter().map(|name| Tenant::named(name)).collect();
        let count = self.client.counts().total_of(name, &named).await?;
        temporary_activation::undo_tenant_activations(&self.folder, &self.client, name, tenants)
            .await?;
        Ok(count)
    }

    /// Activates the tenants whose objects are deleted by id, once in each attempt. Returns false if there are none.
    async fn activate_tenants_to_clear(&self, facts: &ClearFacts) -> Result<bool> {
        if !self.deletes_by_id(facts) || self.to_activate.is_empty() {
            return Ok(false);
        }
        let tenants: Vec<String> = self.to_activate.iter().map(Tenant::to_string).collect();
        let name = &self.request.collection;
        let activate = || async {
            temporary_activation::record_and_activate_tenants(
                &self.folder,
                &self.client,
                name,
                &tenants,
            )
            .await?;
            if !self.may_thin_out_graphs() {
                return Ok(BTreeMap::new());
            }
            let activated = Vec::from_iter(self.to_activate.iter().cloned());
            let counts = self.client.counts().of_tenants(name, &activated).await?;
            Ok::<_, Error>(BTreeMap::from_iter(activated.into_iter().zip(counts)))
        };
        self.activated.get_or_try_init(activate).await?;
        Ok(true)
    }

    /// Records witnesses in tenants that were just activated and could not be read before.
    async fn record_new_witnesses(&self) -> Result<()> {
        let marks = self.guard.current_identity_marks();
        if !marks.relies_on_witnesses() || !marks.witnesses.is_empty() {
            return Ok(());
        }
        let source = self
            .live
            .new_object_source(Fields::Keys, self.tenants_to_clear())
            .only(self.selection.clone());
        let policy = self.session.context().policy.apart();
        let first = read_first_witnesses(&policy, &source).await?;
        self.guard
            .update_and_save_marks(|marks| marks.add_witnesses(first))
    }

    /// Deactivates the tenants that the job has activated and lifts its block on writes, whether the job succeeded or
    /// not. A change that cannot be undone now stays recorded as an obligation.
    pub(super) async fn undo_temporary_changes(&self, outcome: &Result<Summary>) -> Result<()> {
        if outcome.is_err() {
            let session = self.session.with_short_retries();
            if let Err(error) = Box::pin(undo_nudges(&session, &self.client, &self.folder)).await {
                session.warn(&format!(
                    "some vectors may differ in one bit until the job is resumed or cancelled: {error}"
                ));
            }
        }
        let is_owed = |owed: &Obligation| {
            matches!(
                owed,
                Obligation::WokenTenants { .. } | Obligation::BlockedWrites { .. }
            )
        };
        if !self.folder.obligations()?.iter().any(is_owed) {
            return Ok(());
        }
        obligations::undo_changes_after_attempt(
            outcome,
            self.session,
            &self.folder,
            &self.client,
            &self.guard,
        )
        .await
    }

    /// True if the clear deletes a selection from a collection with a graph index.
    fn may_thin_out_graphs(&self) -> bool {
        let has_graph = |all: CollectionIndexSettings| all.vectors.iter().any(|it| it.is_graph);
        self.selection.selects_objects()
            && CollectionIndexSettings::of(&self.live.definition).is_ok_and(has_graph)
    }

    /// Deactivates the tenants that the job has activated, if the collection is still the same.
    async fn deactivate_tenants(&self) -> Result<()> {
        obligations::check_identity_and_undo_changes(
            self.session,
            &self.folder,
            &self.client,
            &self.guard,
        )
        .await
    }

    /// The command that repairs the indexes of the cleared tenants.
    fn repair_command(&self) -> PrintedCommand {
        let inactive = self.request.inactive;
        PrintedCommand::of(printed::Verb::Check, &self.request.collection)
            .with([Flag::Repair, Flag::Tenants(self.request.tenants.clone())])
            .with((inactive == ClearInactive::Activate).then_some(Flag::ActivateTenants))
            .with((inactive == ClearInactive::Skip).then_some(Flag::SkipInactive))
    }

    /// The note for a selection that has deleted most objects, but not all. Until the server's cleanup, searches reach
    /// the others through the deleted nodes of the graph, and a shard that is loaded again no longer allows that.
    fn thinned_index_note(&self, deleted: u64, left: ObjectsLeft) -> Option<String> {
        if !self.may_thin_out_graphs() || !(1..deleted).contains(&left.total?) {
            return None;
        }
        let repair = self.repair_command();
        Some(format!(
            "most objects were deleted, so vector searches may miss the rest after a restart of the server \
             or a deactivation of their tenant; in that case, run `{repair}`"
        ))
    }

    /// The tenants whose remaining objects are counted: the cleared ones, or all active ones after a re-creation.
    async fn tenants_for_final_count(&self, facts: &ClearFacts) -> Result<Vec<Tenant>> {
        if self.deletes_by_id(facts) || self.chosen == [Tenant::NONE] {
            return Ok(self.tenants_to_clear());
        }
        self.client
            .tenants()
            .list(&self.request.collection)
            .await
            .map(|tenants| definition::active_tenants_among(&tenants))
    }
}

impl Verb for Clear<'_> {
    type Stage = Stage;
    type Facts = ClearFacts;

    fn before(&self, facts: &ClearFacts) -> Result<Vec<Stage>> {
        if self.request.delete_schema {
            return Ok(vec![Stage::Delete]);
        }
        if self.method == ClearMethod::ById {
            return Ok(Vec::new());
        }
        let mut stages = vec![Stage::CheckDefinition, Stage::CountInactive];
        if !self.deletes_by_id(facts) {
            stages.push(Stage::Recreate);
        }
        Ok(stages)
    }

    fn after(&self, facts: &ClearFacts) -> Result<Vec<Stage>> {
        let is_woken = |owed: &Obligation| matches!(owed, Obligation::WokenTenants { .. });
        let mut stages = vec![Stage::CountLeft];
        if self.folder.obligations()?.iter().any(is_woken) {
            stages.push(Stage::Deactivate);
        }
        if !facts.thinned.is_empty() {
            stages.push(Stage::MakeSearchable);
        }
        Ok(stages)
    }

    async fn run(&self, stage: Stage, _: &Job, mut facts: ClearFacts) -> Result<ClearFacts> {
        match stage {
            Stage::Delete => {
                self.announce_stage("delete the collection");
                self.record_uncounted_tenants()?;
                if self.is_unloaded {
                    self.recreation.delete_unloaded_collection().await?;
                } else {
                    self.recreation.delete_without_recreating().await?;
                }
            }
            Stage::CheckDefinition => facts.check = Some(self.run_schema_check().await?),
            Stage::CountInactive => {
                facts.set_inactive_object_count(self.count_inactive_tenant_objects().await?)
            }
            Stage::Recreate => {
                self.announce_stage("delete and re-create the collection");
                self.record_uncounted_tenants()?;
                let passed = SchemaCheck::Passed(self.version.clone());
                let is_checked = facts.check.as_ref() == Some(&passed);
                facts.differs = self.recreation.recreate(self.session, is_checked).await?;
            }
            Stage::CountLeft => {
                let left = self
                    .delete_witnesses_and_count_remaining(&mut facts)
                    .await?;
                facts.set_remaining_object_counts(left);
            }
            Stage::Deactivate => self.deactivate_tenants().await?,
            Stage::MakeSearchable => {
                let session = self.session;
                let folder = &self.folder;
                let search = make_tenants_searchable(session, &self.live, folder, &facts.thinned);
                facts.search = Some(search.await?);
                Box::pin(undo_nudges(session, &self.client, folder)).await?;
                self.deactivate_tenants().await?;
            }
        }
        Ok(facts)
    }

    async fn ends(&self, _: Pass, _: &Job, facts: &ClearFacts) -> Result<Ends> {
        replicas::record_missing_replicas(self.session, &self.client, &self.folder)?;
        let proof = self.prove_deletion_by_id(facts)?;
        if self.activate_tenants_to_clear(facts).await? {
            self.record_new_witnesses().await?;
        }
        let client = self.client.clone();
        let name = self.request.collection.clone();
        let eraser = CollectionEraser::new(client, name, self.guard.clone())
            .sparing_updated_since(self.updated_until);
        let source = self.deletion_source(proof.as_ref(), Fields::Keys);
        let source = source.counted(self.counts.iter().cloned());
        let witnesses = self.guard.current_identity_marks().witnesses.into_iter();
        let source = IdSource::new(source)
            .holding_back(witnesses.map(|witness| witness.key))
            .sparing_updated_since(self.updated_until);
        Ok(Ends::new(source, eraser))
    }

    fn summary(&self, job: &Job, facts: &ClearFacts) -> Result<Summary> {
        let left = facts.remaining_object_counts()?;
        let mut notes = Vec::new();
        if left.stuck > 0 {
            notes.push(format!(
                "{} cannot be deleted",
                counted(left.stuck, "object")
            ));
        }
        if left.all > left.stuck {
            notes.push(format!(
                "not deleted: {} created or changed after the start of the job",
                counted(left.all - left.stuck, "object")
            ));
        }
        if left.unread > 0 {
            notes.push(format!(
                "kept, because they cannot be read: {}",
                counted(left.unread, "object")
            ));
        }
        if let Some(first) = &facts.differs {
            notes.push(format!("the re-created schema differs: {first}"));
        }

        let search = facts.search.clone().unwrap_or_default();
        let verdict = if notes.is_empty() && !search.is_incomplete {
            Verdict::Complete
        } else {
            Verdict::Incomplete
        };
        let verdict = verdict.max(replicas::verdict_on_missing_replicas(
            &self.folder,
            &mut notes,
        )?);

        let mut tally = job.tally;
        if self.deletes_by_id(facts) {
            tally.accepted += left.witnesses;
        } else {
            tally.accepted = self.state.total.unwrap_or(0);
            if !self.request.delete_schema {
                tally.accepted += facts.inactive_object_count()?;
            }
        }

        notes.extend(
            self.request
                .subset
                .describe_selection_for_report(tally.accepted),
        );
        notes.extend(search.notes);
        // The tenants that were active anyway are not loaded again by the job, so it cannot check them.
        let is_checked = |it: &Tenant| facts.thinned.contains(it.as_str());
        if search.is_incomplete {
            let repair = self.repair_command();
            notes.push(format!(
                "vector searches may miss the remaining objects; run `{repair}`"
            ));
        } else if facts.search.is_none() || !self.chosen.iter().all(is_checked) {
            notes.extend(self.thinned_index_note(tally.accepted, left));
        }
        if let Some(count) = UNCOUNTED_TENANTS.of(&self.folder.state()?)? {
            self.session
                .reporter
                .notice(Notice::UncountedTenants(count));
            notes.push(
                "the objects of inactive tenants were deleted without being counted".to_owned(),
            );
        }
        if self.is_unloaded {
            notes.push("its objects could not be counted, because it was not loaded".to_owned());
        }
        if self.request.inactive == ClearInactive::Skip && self.has_inactive {
            notes.push("inactive tenants were not cleared".to_owned());
        }

        Ok(Summary {
            verdict,
            tally,
            notes,
        })
    }
}
