//! Decides what a restore or a copy may do when a collection with the target's name exists already.
//!
//! A new job writes to such a collection only as a merge, and not while another unfinished job has created it and still
//! fills it. A resumed job must first make sure that it is the collection that it has been writing to, and not a new
//! one with the same name. The evidence for that comes from `live::identity`.

use crate::count::counted;
use crate::earlier::{Earlier, Fate};
use crate::error::{Error, Kind, Remedy, Restart, Result};
use crate::job::JobId;
use crate::journal::{JobFolder, State};
use crate::live::handle::CollectionHandle;
use crate::live::identity::{
    CollectionAge, IdentityDoubt, IdentityMarks, IsSameCollection, Proof, Resumption,
    cannot_continue_error, compare_age_with_job, decide_whether_job_resumes,
    holds_only_unfinished_batches, identify_collection, identify_collection_activating_tenants,
    is_at_job_address, record_moved_server_address, renew_overwritten_witnesses,
    unfinished_jobs_writing_to, user_vouches_at_job_address,
};
use crate::live::obligations;
use crate::live::tenants::presence::fetch_tenants_with_status;
use crate::model::{Definition, Tenant};
use crate::printed::{self, Flag};
use crate::receiver::schema::merge_compatibility::check_schemas_can_merge;
use crate::receiver::target_setup::created_collection::{
    hint_for_replaced_collection, verify_job_target_identity,
};
use crate::receiver::{CreatedCollection, TargetPlan};
use crate::recorded::notes::{CATCH_UP, LOCAL_START_TIME};
use crate::recorded::{JobSettings, RecordedJob};
use crate::session::shares::PLANNED;
use crate::session::{Session, advise_cancelling_first};
use crate::weaviate::{Collection, TenantStatus};

/// The end of a message about another `job`, which the user may have meant to continue from a new place.
fn clause_for_moved_archive(job: &State) -> String {
    let is_elsewhere = |path: &String| !std::path::Path::new(path).exists();
    if RecordedJob::of(job).kind().reads_archives() && job.archives.iter().any(is_elsewhere) {
        return format!("; {}", printed::hint_for_moved_archive(&job.job));
    }
    String::new()
}

impl TargetPlan {
    /// A handle for reading the existing target collection on its server. `found` is the schema that it has there.
    pub fn existing_collection_handle(
        &self,
        session: &Session,
        found: &Definition,
    ) -> CollectionHandle {
        CollectionHandle::new(session, &self.client, &self.name, found)
    }

    /// Refuses the merge if the schema `found` of the existing collection is not compatible with the schema that the
    /// job wants.
    pub fn check_schema_allows_merge(&self, session: &Session, found: &Definition) -> Result<()> {
        check_schemas_can_merge(
            session,
            self.rules,
            &self.name,
            &self.fitted.definition,
            found,
            &self.absent_columns,
        )
        .map(drop)
    }

    /// Refuses the job before anything is written if the target's name belongs to an alias, to an existing collection
    /// without a merge, or to a collection that cannot be merged into. `own` is the unfinished job that this command
    /// continues or starts over, which does not count as another writer.
    pub async fn check_new_or_mergeable(
        &self,
        session: &Session,
        own: Option<&JobId>,
    ) -> Result<()> {
        let name = &self.name;
        let words = self.rules.words;
        match &self.current_collection {
            Collection::Alias(real) => Err(Error::new(
                Kind::TargetRefused,
                format!("`{name}` is an alias of collection `{real}`"),
            )
            .with_hint(words.new_target_hint)),
            Collection::Found(definition) if !self.rules.merge => {
                let holds = match session
                    .server_handle(&self.client)
                    .count(name, &Tenant::NONE)
                    .await
                {
                    Ok(count) => format!(" and holds {}", counted(count, "object")),
                    Err(_) if definition.has_tenants()? => String::new(),
                    Err(error) => return Err(error),
                };
                let error = Error::new(
                    Kind::TargetRefused,
                    format!("collection `{name}` already exists{holds}"),
                );
                Err(
                    match self.find_unfinished_creator_job(session, own).await? {
                        Some(job) => error.with_remedy(
                            Remedy::FinishOtherJob,
                            format!(
                                "job {} created it from {} and is unfinished; run `{}`, or `{}`{}",
                                job.job,
                                JobSettings::of(&job.spec.identity).quoted_source(),
                                printed::jobs_resume(&job.job),
                                printed::jobs_cancel(&job.job).with([Flag::RemoveTarget]),
                                clause_for_moved_archive(&job)
                            ),
                        ),
                        None => words.advise_on_existing_target(error),
                    },
                )
            }
            Collection::Found(found) => {
                self.refuse_other_jobs_unfinished_target(session, own)
                    .await?;
                if self.compares_schema {
                    self.check_schema_allows_merge(session, found)?;
                }
                Ok(())
            }
            Collection::Missing => Ok(()),
        }
    }

    /// Refuses to merge into a collection that another unfinished job has created and still fills. That job would take
    /// the merged objects for its own, and end with success. Another job that only merges expects other writers, and
    /// causes just a warning.
    async fn refuse_other_jobs_unfinished_target(
        &self,
        session: &Session,
        own: Option<&JobId>,
    ) -> Result<()> {
        let name = &self.name;
        for state in unfinished_jobs_writing_to(session, &self.client, name, own).await? {
            let job = &state.job;
            let source = JobSettings::of(&state.spec.identity).quoted_source();
            if !self.was_created_by_job(session, job)? {
                let warning = format!(
                    "job {job} is unfinished and merges {source} into `{name}`, too; \
                     objects that both jobs write may end up in either version{}",
                    clause_for_moved_archive(&state)
                );
                session.warn(&warning);
                continue;
            }
            return Err(Error::new(
                Kind::Mismatch,
                format!("job {job} is unfinished and fills `{name}` from {source}"),
            )
            .with_nothing_written()
            .with_remedy(
                Remedy::FinishOtherJob,
                format!(
                    "finish it with `{}`{}, or end it with `{}`, which keeps the collection{}",
                    printed::jobs_resume(&job),
                    RecordedJob::of(&state).loss_remark(),
                    printed::jobs_cancel(&job),
                    clause_for_moved_archive(&state)
                ),
            ));
        }
        Ok(())
    }

    /// The state of an unfinished job other than `own` that created the target collection, for example from an archive
    /// that has been moved since; `None` if there is no such job.
    async fn find_unfinished_creator_job(
        &self,
        session: &Session,
        own: Option<&JobId>,
    ) -> Result<Option<State>> {
        for state in unfinished_jobs_writing_to(session, &self.client, &self.name, own).await? {
            if self.was_created_by_job(session, &state.job)? {
                return Ok(Some(state));
            }
        }
        Ok(None)
    }

    /// True if the obligations of `job` record that it created the target collection, or was about to.
    fn was_created_by_job(&self, session: &Session, job: &JobId) -> Result<bool> {
        let owed = session.state.obligations_of(job)?;
        Ok(CreatedCollection::find_creation_obligation(&owed, &self.name).is_some())
    }

    /// True if the target collection exists and may hold objects that a merge could overwrite. A collection with
    /// tenants is assumed to hold some, without a count.
    pub async fn collection_may_hold_objects(&self, session: &Session) -> Result<bool> {
        let Collection::Found(definition) = &self.current_collection else {
            return Ok(false);
        };
        let count = session
            .server_handle(&self.client)
            .count(&self.name, &Tenant::NONE);
        Ok(definition.has_tenants()? || count.await? > 0)
    }

    /// True if the user need not confirm the merge again, because the command continues an `earlier` job for which it
    /// was confirmed. False if that job has written nothing and it is uncertain whether the collection is still the
    /// same.
    pub async fn is_merge_already_confirmed(
        &self,
        session: &Session,
        earlier: Option<&Earlier>,
    ) -> Result<bool> {
        let Some(earlier) = earlier.filter(|it| it.will_be_resumed()) else {
            return Ok(false);
        };
        let marks = IdentityMarks::read(&earlier.folder, &earlier.state, &self.name)?;
        match self
            .verify_target_identity(session, &earlier.folder, &marks)
            .await?
        {
            same if user_vouches_at_job_address(session, &earlier.state, &self.client, &same) => {
                Ok(true)
            }
            IsSameCollection::Unknown(_) => {
                Ok(PLANNED.is_in(&earlier.state) || earlier.may_have_committed_batch()?)
            }
            // A different collection is refused later.
            IsSameCollection::Yes(_) | IsSameCollection::No(_) => Ok(true),
        }
    }

    /// Decides whether the target collection is still the one that an unfinished job has described in its identity
    /// `marks`. For a merge, except in a dry run, this may activate a few inactive tenants for a moment. If the marks
    /// are then still not conclusive, the age of the objects decides, and outdated witnesses are removed from the job's
    /// `folder`.
    async fn verify_target_identity(
        &self,
        session: &Session,
        folder: &JobFolder,
        marks: &IdentityMarks,
    ) -> Result<IsSameCollection> {
        let policy = session.context().policy;
        let client = &self.client;
        let name = &self.name;
        // A catch-up may have deleted all witnesses in the active tenants.
        let may_activate = self.rules.merge || CATCH_UP.is_in(&folder.state()?);
        if !may_activate || session.is_dry_run {
            return identify_collection(&policy, client, name, marks).await;
        }

        let same =
            identify_collection_activating_tenants(&policy, client, name, marks, folder).await?;
        let (IsSameCollection::Unknown(doubt), Collection::Found(found)) =
            (&same, &self.current_collection)
        else {
            return Ok(same);
        };
        // The merge was interrupted before it could record an object, or while it overwrote those that it had recorded.
        // Earlier releases have not recorded their start exactly enough to compare it with the age of an object.
        if !self.rules.merge || !LOCAL_START_TIME.is_in(&folder.state()?) {
            return Ok(same);
        }

        let was_empty = matches!(doubt, IdentityDoubt::NoMarks(_))
            && is_at_job_address(&folder.state()?, client);
        let live = self.existing_collection_handle(session, found);
        let read_age = || Box::pin(compare_age_with_job(client, name, folder, true));
        let is_same = match policy.run("check the collection", read_age).await? {
            CollectionAge::OlderThanJob => true,
            CollectionAge::Empty => was_empty,
            CollectionAge::Unknown => {
                was_empty
                    && marks.has_any_mark()
                    && holds_only_unfinished_batches(&live, folder, self.member).await?
            }
        };

        if is_same && !was_empty {
            let mut marks = marks.clone();
            marks.witnesses.clear();
            marks.save(folder)?;
        }
        Ok(if is_same {
            IsSameCollection::Yes(Proof::Age)
        } else {
            same
        })
    }

    /// Records the new times of the witnesses that the `earlier` merge was overwriting, if `same` has shown that the
    /// other witnesses are unchanged.
    async fn renew_witnesses_of_merge(
        &self,
        session: &Session,
        earlier: &Earlier,
        same: &IsSameCollection,
    ) -> Result<()> {
        let is_due = self.rules.merge
            && !session.is_dry_run
            && *same == IsSameCollection::Yes(Proof::Witness);
        let (Collection::Found(found), true) = (&self.current_collection, is_due) else {
            return Ok(());
        };
        let live = self.existing_collection_handle(session, found);
        let marks = IdentityMarks::read(&earlier.folder, &earlier.state, &self.name)?;
        renew_overwritten_witnesses(&live, &earlier.folder, self.member, marks).await
    }

    /// Decides whether the `earlier`, unfinished job can continue with the collection that now has the target's name,
    /// or is replaced by a new job. Fails if the job must not write to that collection.
    ///
    /// `holds_nothing_of_others` is called for a collection that cannot be identified. It returns true if the job would
    /// write every object that the collection holds, so that writing them again changes nothing. That is the case if an
    /// attempt was killed during its first batches.
    pub async fn decide_earlier_job_fate(
        &self,
        session: &Session,
        earlier: &Earlier,
        holds_nothing_of_others: impl AsyncFnOnce(&Definition) -> Result<bool>,
    ) -> Result<Fate> {
        let client = &*self.client;
        let name = &self.name;
        let (folder, state) = earlier.folder_and_state();
        let mut marks = IdentityMarks::read(folder, state, name)?;
        let found = match &self.current_collection {
            Collection::Found(found) => found,
            // The job has not created the collection yet.
            Collection::Missing if !marks.has_any_mark() => {
                return Ok(Fate::Continues);
            }
            Collection::Missing => return Err(self.deleted_target_error(state)),
            Collection::Alias(_) => {
                self.check_new_or_mergeable(session, Some(&state.job))
                    .await?;
                return Ok(Fate::Continues);
            }
        };

        let is_claimed =
            CreatedCollection::find_creation_obligation(&folder.obligations()?, name).is_some();
        let terms = self.rules.target_terms(state);
        if let Some(terms) = &terms {
            marks.forget_schema_beyond(terms.tolerance)?;
        }
        let identify = self.identify_resumed_target(session, earlier, &mut marks, is_claimed);
        let mut same = Box::pin(identify).await?;
        if let (IsSameCollection::No(_), Some(terms)) = (&same, &terms) {
            Box::pin(self.accept_changed_schema_or_refuse(session, earlier, &mut marks, terms))
                .await?;
            let identify = self.identify_resumed_target(session, earlier, &mut marks, is_claimed);
            same = Box::pin(identify).await?;
        }

        let has_committed = self.earlier_job_may_have_written(earlier, &same)?;
        if !has_committed && PLANNED.is_in(state) {
            if !self.rules.merge && !session.is_moved && !holds_nothing_of_others(found).await? {
                return Err(self.objects_of_others_error(state, "holds"));
            }
            // A share that was killed while it repeated its first batch has left witnesses that are out of date.
            marks.witnesses.clear();
            return marks.save(folder).map(|()| Fate::Continues);
        }

        // A restart would have to delete the collection, which is not the job's.
        if let (IsSameCollection::No(why), true) = (&same, is_claimed) {
            return Err(
                cannot_continue_error(state, why).with_hint(hint_for_replaced_collection(state))
            );
        }

        let resumption = decide_whether_job_resumes(session, state, client, &same, has_committed);
        let resumption = match (resumption, &terms) {
            (Err(error), Some(terms)) => {
                let hint = if session.is_moved || matches!(same, IsSameCollection::No(_)) {
                    terms.advice.hint(None)
                } else {
                    terms.advice.hint_unless_vouched_for("--moved")
                };
                return Err(self.advise_merge(error, folder, hint)?);
            }
            (resumption, _) => resumption?,
        };
        match resumption {
            Resumption::AsItIs => {
                Box::pin(self.renew_witnesses_of_merge(session, earlier, &same)).await?;
                record_moved_server_address(session, folder, state, client, name, &same).await?;
                Ok(Fate::Continues)
            }
            Resumption::PlanAgain if self.rules.merge => {
                if obligations::obligations_at_server(folder, client)?.is_empty() {
                    Ok(Fate::Replaced(None))
                } else {
                    Err(obligations::cannot_undo_error(
                        state,
                        folder,
                        &same.reason_unproven(),
                    ))
                }
            }
            // The job has finished this collection, and does not write to it any more.
            Resumption::PlanAgain if !is_claimed && marks.left.is_some() => Ok(Fate::Continues),
            Resumption::PlanAgain if !is_claimed => {
                let checked = self.check_new_or_mergeable(session, Some(&state.job)).await;
                checked.map_err(|error| match error.kind() {
                    Kind::TargetRefused => advise_cancelling_first(error, state),
                    _ => error,
                })?;
                Ok(Fate::Continues)
            }
            Resumption::PlanAgain => {
                let is_unused = holds_nothing_of_others(found);
                let check =
                    self.check_unidentified_target(session, earlier, &mut marks, found, is_unused);
                Box::pin(check).await?;
                record_moved_server_address(session, folder, state, client, name, &same).await?;
                Ok(Fate::Continues)
            }
        }
    }

    /// Decides whether the target is the collection that the `earlier` job has described in its `marks`. `is_claimed` is
    /// true if the job has created the collection, and has not handed it over.
    async fn identify_resumed_target(
        &self,
        session: &Session,
        earlier: &Earlier,
        marks: &mut IdentityMarks,
        is_claimed: bool,
    ) -> Result<IsSameCollection> {
        let (folder, state) = earlier.folder_and_state();
        let is_own =
            is_claimed || !self.rules.merge || RecordedJob::of(state).kind().has_source_server();
        if !is_own || marks.left.is_none() {
            return self.verify_target_identity(session, folder, marks).await;
        }
        let same =
            verify_job_target_identity(session, &self.client, &self.name, marks, folder).await?;
        if same == IsSameCollection::Yes(Proof::Witness) {
            Box::pin(self.forget_lost_witnesses(session, folder, marks)).await?;
        }
        Ok(same)
    }

    /// Removes the witnesses in active tenants from the `marks` of an identified collection, if all of them are gone.
    /// Those in inactive tenants have then identified it, and the running job, which does not read them, would stop.
    async fn forget_lost_witnesses(
        &self,
        session: &Session,
        folder: &JobFolder,
        marks: &mut IdentityMarks,
    ) -> Result<()> {
        let policy = session.context().policy;
        let client = &*self.client;
        let name = &self.name;
        let same = identify_collection(&policy, client, name, marks).await?;
        if !matches!(same, IsSameCollection::Unknown(IdentityDoubt::NotFound(..))) {
            return Ok(());
        }
        let tenants = marks.witness_tenant_names();
        let find = || fetch_tenants_with_status(client, name, &tenants, TenantStatus::Hot);
        let active = policy.run("check tenants", find).await?;
        (marks.witnesses).retain(|it| active.iter().all(|name| name != it.key.tenant.as_str()));
        marks.save(folder)
    }

    /// The error for resuming the job with this `state`, whose target collection has been deleted.
    fn deleted_target_error(&self, state: &State) -> Error {
        let name = &self.name;
        let address = self.client.address();
        let why = format!("collection `{name}` no longer exists at {address}");
        let error = cannot_continue_error(state, &why);
        let cancel = format!("run `{}` to give up", printed::jobs_cancel(&state.job));
        // Rejected objects can be sent again only to an existing collection.
        if self.rules.retried_since.is_some() {
            return error.with_hint(cancel);
        }
        let restart = Restart::pass_to(&format!("{} everything again", state.spec.identity.kind));
        error.with_restart_hint(restart.followed_by(&format!(", or {cancel}")))
    }

    /// True if the `earlier` job must be treated as having written to the target. That matters only if the target's
    /// identity, `same`, is unknown; otherwise the answer is always true.
    fn earlier_job_may_have_written(
        &self,
        earlier: &Earlier,
        same: &IsSameCollection,
    ) -> Result<bool> {
        let (folder, state) = earlier.folder_and_state();
        Ok(match same {
            // A share (one task of a partitioned job) begins without witnesses.
            IsSameCollection::Unknown(IdentityDoubt::NoMarks(_)) if PLANNED.is_in(state) => false,
            // The job whose rejects are sent again has written to the collection.
            IsSameCollection::Unknown(_) if self.rules.retried_since.is_some() => true,
            // A merge is planned again as a whole.
            IsSameCollection::Unknown(_) if self.rules.merge => {
                earlier.may_have_committed_batch()?
            }
            IsSameCollection::Unknown(_) => {
                folder.open_store()?.job.tally_of(self.member).batches > 0
            }
            _ => true,
        })
    }
}
