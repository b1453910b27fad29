//! Starts, restarts and cancels a restore or a copy, as far as its target collections are concerned.
//!
//! Before a job runs, this module undoes the temporary changes of an interrupted attempt, refuses targets that
//! applications use, and opens the targets. For `--restart` and `--remove-target` it deletes only collections that the
//! job is proven to have created, or that the user vouches for. `commands::driver` decides when each step runs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::count::some_of;
use crate::earlier::{Earlier, Fate};
use crate::error::Result;
use crate::event::Plan;
use crate::job::{Job, Phase};
use crate::journal::{JobFolder, Obligation, State};
use crate::live::identity::{
    IdentityGuard, IdentityMarks, check_server_address_unchanged, was_recreated,
};
use crate::live::tenants::inactive::InactiveTenants;
use crate::live::tenants::undo;
use crate::live::tenants::writes::OwnWritesFile;
use crate::live::{indexes, lookup, obligations};
use crate::model::{CollectionName, Tenant};
use crate::receiver::aliases::create::version_supports_aliases;
use crate::receiver::aliases::in_use::{
    EXPECTED_ALIASES, JobAction, refuse_if_used_through_alias, visible_aliases,
};
use crate::receiver::found_active::record_tenants_found_active;
use crate::receiver::indexes::state::IndexingState;
use crate::receiver::target_setup::created_collection::{
    CreatedCollection, Ownership, delete_created_collections,
};
use crate::receiver::target_setup::interrupted_writes::complete_interrupted_writes;
use crate::receiver::writing::early_references::EarlyReferences;
use crate::receiver::{LastWrites, Target, TargetPlan};
use crate::recorded::RecordedJob;
use crate::recorded::notes::{
    JOURNAL_LOST, JOURNAL_ROLLED_BACK, MAY_HAVE_STORED_OBJECTS, RECORDS_WRITES,
};
use crate::session::cancel::{delete_job_and_notify, drop_obligations_and_delete_job};
use crate::session::question::{Question, Risk};
use crate::session::server::Server;
use crate::session::shares::SHARES;
use crate::session::{ClaimedJob, Session};
use crate::weaviate::{Client, Collection, Role};

/// Undoes the nudges and deactivates the borrowed tenants that an interrupted attempt has left behind, so that the plan
/// sees the targets as applications do.
pub(crate) async fn undo_earlier_nudges_and_activations(
    session: &Session,
    client: &Arc<Client>,
    earlier: &Earlier,
) -> Result<()> {
    if earlier.will_be_resumed() {
        Box::pin(record_tenants_found_active(session, client, earlier)).await?;
    }
    indexes::undo_nudges(session, client, &earlier.folder).await?;
    Box::pin(undo::deactivate_borrowed_tenants(
        session,
        client,
        &earlier.folder,
    ))
    .await
}

/// Deactivates the borrowed tenants of a job that is resumed, and that undoes its nudges later.
pub(crate) async fn undo_earlier_activations(
    session: &Session,
    client: &Client,
    earlier: &Earlier,
) -> Result<()> {
    Box::pin(record_tenants_found_active(session, client, earlier)).await?;
    let deactivation = undo::deactivate_borrowed_tenants(session, client, &earlier.folder);
    Box::pin(deactivation).await
}

/// Refuses to resume or restart an earlier job if applications have begun to use its targets through an alias.
pub(crate) async fn refuse_targets_used_through_alias(
    session: &Session,
    client: &Client,
    earlier: Option<&Earlier>,
) -> Result<()> {
    let (earlier, action) = match earlier {
        Some(it) if it.will_be_resumed() => (it, JobAction::Resume),
        Some(it) if it.fate == Fate::Restarts => (it, JobAction::Restart),
        _ => return Ok(()),
    };
    refuse_if_used_through_alias(session, client, &earlier.folder, &earlier.state, action).await
}

/// Builds the questions that the user must confirm before a restart: one for each collection that the restart would
/// delete and that may hold objects. Fails if such a collection is in use, or cannot be identified as the job's.
pub(crate) async fn restart_confirmation_questions(
    session: &Session,
    client: &Arc<Client>,
    earlier: &Earlier,
) -> Result<Vec<Question>> {
    let (folder, state) = earlier.folder_and_state();
    let version = lookup::connect_and_check_version(session, client).await?;
    refuse_targets_used_through_alias(session, client, Some(earlier)).await?;
    let job = &state.job;
    let noun = RecordedJob::of(state).kind().noun();
    let mut questions = Vec::new();
    for created in CreatedCollection::all_of_job(folder, state)? {
        let definition = match created.determine_ownership(session, client, folder).await? {
            Ownership::Missing | Ownership::EmptyAndUnproven => continue,
            Ownership::NotIdentified(why) => return Err(created.not_identified_error(state, &why)),
            Ownership::Ours(definition) | Ownership::OnlyFirstBatches(definition) => definition,
        };
        let name = created.name;
        let mut plan = Plan::new(format!(
            "remove collection `{name}`, which job {job} created, and {noun} it from the beginning"
        ));
        plan.server(client.address(), &version);
        RecordedJob::of(state).add_foreign_objects_to_deletion_plan(name.as_str(), &mut plan)?;
        if !definition.has_tenants()? {
            match session
                .server_handle(client)
                .count(&name, &Tenant::NONE)
                .await?
            {
                0 => continue,
                count => plan.number("objects", count),
            };
        }
        questions.push(Risk::DataLoss(name).into_question(plan));
    }
    Ok(questions)
}

/// Deletes the collections that the `earlier` job has created, if it is being restarted, and marks them as missing in
/// `targets`.
///
/// An empty collection that cannot be proven to be the earlier job's is kept and used. In that case the earlier job's
/// obligations are returned for the new job to take over, and the caller must skip [`check_targets_new_or_mergeable`].
pub(crate) async fn delete_created_targets_on_restart(
    session: &Session,
    client: &Arc<Client>,
    targets: &mut [&mut TargetPlan],
    earlier: Option<&Earlier>,
) -> Result<Option<Vec<Obligation>>> {
    let Some(earlier) = earlier.filter(|it| it.fate == Fate::Restarts) else {
        return Ok(None);
    };
    let (folder, state) = earlier.folder_and_state();
    let all = CreatedCollection::all_of_job(folder, state)?;
    let owed = obligations::obligations_at_server(folder, client)?;
    let has_bare = delete_created_collections(session, client, &all, folder, state, true).await?;
    let created = Vec::from_iter(all.iter().map(|it| &it.name));
    obligations::undo_changes_except_in(session, folder, state, client, &created).await?;
    if has_bare {
        return Ok(Some(owed));
    }
    for target in targets.iter_mut().filter(|it| created.contains(&&it.name)) {
        target.current_collection = Collection::Missing;
    }
    Ok(None)
}

/// Fails unless each target is either a new collection or one that the job may merge into.
pub(crate) async fn check_targets_new_or_mergeable(
    session: &Session,
    targets: &[&mut TargetPlan],
    earlier: Option<&Earlier>,
) -> Result<()> {
    for target in targets {
        target
            .check_new_or_mergeable(session, earlier.map(|it| &it.state.job))
            .await?;
    }
    Ok(())
}

/// True if an unfinished job has written to its target collections, and none of them exists any more. Always false if
/// `client` connects to another address than the job did.
pub(crate) async fn are_all_written_targets_gone(
    session: &Session,
    client: &Client,
    job: &State,
) -> Result<bool> {
    let identity = &job.spec.identity;
    if !RecordedJob::of(job).is_at(client.address()) || SHARES.is_in(job) {
        return Ok(false);
    }
    let mut has_written = false;
    for name in identity.targets() {
        let name = CollectionName::parse(name)?;
        if !matches!(
            session.server_handle(client).collection(&name).await?,
            Collection::Missing
        ) {
            return Ok(false);
        }
        let key = IdentityMarks::storage_key(identity, &name);
        if let Some(text) = session.state.identity_of(&job.job, key.as_deref())? {
            has_written |= IdentityMarks::parse(&text)?.has_any_mark();
        }
    }
    Ok(has_written)
}

/// Returns a function that fills the state of a new job with what it records about its targets: the server's address,
/// the aliases that already lead to them, the planned alias switch, and whether a merge records its writes.
pub(crate) async fn job_state_initializer<'a>(
    session: &Session,
    group: Vec<&'a TargetPlan>,
) -> Result<impl FnOnce(&mut State) + use<'a>> {
    let mut aliases = BTreeMap::new();
    if let Some(new) = group
        .iter()
        .find(|it| it.schema_to_merge_into().is_none() && version_supports_aliases(&it.version))
    {
        aliases = visible_aliases(&session.context().policy, &new.client).await?;
    }
    let is_local = session.state.checkpoint().is_none();
    Ok(move |state: &mut State| {
        for target in group {
            state.address = Some(target.client.address().to_owned());
            let own = aliases
                .iter()
                .filter(|(_, collection)| *collection == target.name.as_str());
            let own = Vec::from_iter(own.map(|(alias, _)| alias.as_str())).join(" ");
            EXPECTED_ALIASES.of_member(target.member).set(state, &own);
            target.record_planned_switch(state);
            if is_local && target.rules.merge {
                RECORDS_WRITES.set(state);
            }
        }
    })
}

/// Notes in the state of a merge that an earlier attempt may have changed objects, unless the journal rules that out. A
/// refusal then keeps the job. Each batch has an intent before it is sent, but the stages after the passes need none.
fn note_possible_earlier_writes(claimed: &ClaimedJob) -> Result<()> {
    let job = &claimed.opened.job;
    let may_have_written = job.lanes.iter().any(|it| it.seq > 0 || it.intent.is_some())
        || matches!(job.phase, Phase::Finishing | Phase::Done(_))
        || claimed.opened.rollback.is_some()
        || JOURNAL_LOST.is_in(&claimed.state);
    if may_have_written && !MAY_HAVE_STORED_OBJECTS.is_in(&claimed.state) {
        claimed
            .folder
            .update_state(|state| MAY_HAVE_STORED_OBJECTS.set(state))?;
    }
    Ok(())
}

impl<'a> Target<'a> {
    /// Opens the targets of a job that is about to run, one for each plan. Each multi-tenant target also gets the
    /// inactive tenants of the collections that it refers to.
    pub fn open_all(
        session: &'a Session,
        group: &[&TargetPlan],
        claimed: &ClaimedJob,
    ) -> Result<Vec<Self>> {
        if group.iter().any(|it| it.rules.merge) {
            note_possible_earlier_writes(claimed)?;
        }
        if claimed.opened.rollback.is_some() {
            claimed
                .folder
                .update_state(|state| JOURNAL_ROLLED_BACK.set(state))?;
        }
        let all = group.iter().map(|it| Target::open(session, it, claimed));
        let mut all = all.collect::<Result<Vec<_>>>()?;
        let mut known =
            BTreeMap::from_iter(all.iter().map(|it| (it.name.clone(), it.inactive.clone())));
        for target in &mut all {
            for name in target.definition.referred_collections()? {
                if name != target.name && target.definition.has_tenants()? {
                    let client = target.client.clone();
                    let folder = target.folder.clone();
                    let outside = InactiveTenants::open(client, &name, folder, None, None)?;
                    target
                        .referred
                        .push(known.entry(name).or_insert(outside).clone());
                }
            }
        }
        let early = EarlyReferences::of_each(&all)?;
        for (target, early) in all.iter_mut().zip(early) {
            target.early_references = early;
        }
        Ok(all)
    }

    fn open(session: &'a Session, plan: &TargetPlan, claimed: &ClaimedJob) -> Result<Self> {
        let client = &plan.client;
        let name = &plan.name;
        let folder = &claimed.folder;
        let guard =
            IdentityGuard::new(client.clone(), name.clone(), folder.clone(), &claimed.state)?;
        let guard = Arc::new(guard.with_target_terms(plan.rules.target_terms(&claimed.state))?);
        let definition = plan.fitted.definition.clone();
        let mut own = None;
        if plan.rules.merge && (definition.has_tenants()? || !definition.references()?.is_empty()) {
            if claimed.is_resumed && !OwnWritesFile::exists(folder, name)? {
                folder.update_state(|state| RECORDS_WRITES.remove(state))?;
            }
            own = Some(OwnWritesFile::open(folder, name)?);
        }
        Ok(Target {
            inactive: InactiveTenants::open(
                client.clone(),
                name,
                folder.clone(),
                Some(guard.clone()),
                own,
            )?,
            referred: Vec::new(),
            early_references: EarlyReferences::default(),
            last_writes: LastWrites::new(folder, plan.member),
            indexing: IndexingState::open(client, folder, &definition)?,
            client: client.clone(),
            folder: folder.clone(),
            version: plan.version.clone(),
            member: plan.member,
            name: name.clone(),
            renames: plan.renames.clone(),
            rules: plan.rules,
            is_resumed: claimed.is_resumed,
            attempt: uuid::Uuid::new_v4(),
            is_created_by_this_attempt: AtomicBool::new(false),
            session,
            guard,
            definition,
        })
    }

    /// True if the journal shows that the job has sent a batch to this target, or was about to.
    pub fn may_have_received_batches(&self, job: &Job) -> bool {
        let mut lanes = job.lanes.iter().filter(|it| it.member == self.member);
        lanes.any(|it| it.seq > 0 || it.intent.is_some())
    }

    /// True if this target has failed and was set aside, so that the attempt continues without it.
    pub fn is_set_aside(&self, job: &Job) -> bool {
        job.set_aside.contains_key(&self.member)
    }
}

/// Checks that a job may be cancelled, and returns the client for its target server. Refuses a server other than the
/// job's and, with `remove_target`, targets that applications use through an alias.
pub(crate) async fn check_cancellable_and_create_client(
    session: &Session,
    server: &Server,
    folder: &JobFolder,
    remove_target: bool,
) -> Result<Arc<Client>> {
    let client = server.new_client(Role::Target)?;
    let state = &folder.state()?;
    check_server_address_unchanged(session, state, &client)?;
    if remove_target {
        lookup::connect_and_check_version(session, &client).await?;
        refuse_if_used_through_alias(session, &client, folder, state, JobAction::RemoveTarget)
            .await?;
    }
    Ok(client)
}

/// Cancels a restore or a copy: undoes its temporary changes and deletes the job. The target collections are kept,
/// unless `remove_target` is set and the job has created them.
pub(crate) async fn cancel_restore_or_copy(
    session: &Session,
    server: &Server,
    folder: JobFolder,
    remove_target: bool,
) -> Result<()> {
    let state = &folder.state()?;
    let folder = Arc::new(folder);
    let mut missing = Vec::new();
    let mut recreated = Vec::new();
    if !remove_target {
        recreated = Box::pin(find_recreated_targets(server, &folder, state)).await;
        complete_interrupted_writes(session, server, &folder, &recreated).await?;
    }

    if indexes::has_nudges_to_undo(&folder)?
        || !folder.obligations()?.is_empty()
        || undo::has_tenant_changes_to_undo(&folder, state)?
    {
        let client =
            &check_cancellable_and_create_client(session, server, &folder, remove_target).await?;
        indexes::undo_nudges(session, client, &folder).await?;
        let mut all = CreatedCollection::all_of_job(&folder, state)?;
        all.retain(|it| !recreated.contains(&it.name));
        if remove_target {
            delete_created_collections(session, client, &all, &folder, state, false).await?;
        } else {
            for name in state.spec.identity.targets() {
                let name = CollectionName::parse(name)?;
                if let Ok(Collection::Missing) = client.collection(&name).await {
                    missing.push(name);
                }
            }
            for note in describe_created_collections(client, state, &all, &missing).await {
                session.emit_note(&note);
            }
        }

        // A collection that was never created, or was just deleted, has no settings to restore.
        let is_gone = |it: &&CreatedCollection| {
            remove_target || missing.contains(&it.name) && !it.marks.has_any_mark()
        };
        let gone = Vec::from_iter(all.iter().filter(is_gone).map(|it| &it.name));
        obligations::undo_changes_except_in(session, &folder, state, client, &gone).await?;

        // Tenants are deactivated last, because only active tenants identify a collection.
        undo::restore_tenant_states(session, client, &folder, state).await?;
    }

    if !remove_target {
        indexes::warn_of_unindexed_objects(session, &folder, &[missing, recreated].concat())?;
    }
    drop_obligations_and_delete_job(folder, state, |folder| {
        delete_job_and_notify(session, folder, state)
    })
}

/// The targets of an unfinished job that were deleted and re-created, so that they hold nothing that the job has
/// written. Errors are ignored, because a job can be cancelled while its server is unreachable.
async fn find_recreated_targets(
    server: &Server,
    folder: &JobFolder,
    state: &State,
) -> Vec<CollectionName> {
    let mut recreated = Vec::new();
    let Ok(client) = server.new_client(Role::Target) else {
        return recreated;
    };
    if state.is_done || !RecordedJob::of(state).is_at(client.address()) {
        return recreated;
    }

    let names = Vec::from_iter(
        state
            .spec
            .identity
            .targets()
            .flat_map(CollectionName::parse),
    );
    for name in names {
        let Ok(marks) = IdentityMarks::read(folder, state, &name) else {
            continue;
        };
        match was_recreated(&client, &name, &marks).await {
            Ok(true) => recreated.push(name),
            Ok(false) => {}
            Err(_) => break,
        }
    }
    recreated
}

/// The notes on `all` collections that a cancelled job was to create, of which some are `missing`. One note says how to
/// complete the others, because references need them in one command. Errors of the server are ignored, because a job
/// can be cancelled while its server is unreachable.
async fn describe_created_collections(
    client: &Client,
    state: &State,
    all: &[CreatedCollection],
    missing: &[CollectionName],
) -> Vec<String> {
    let (done, verb, flags) = if RecordedJob::of(state).kind().has_source_server() {
        (
            "copied",
            "copy",
            "--catch-up, --block-writes, --block-writes-at-most, --leave-blocked, --drain and flags",
        )
    } else {
        ("restored", "restore", "flags")
    };
    let mut notes = Vec::new();
    let mut kept = Vec::new();
    for CreatedCollection { name, .. } in all {
        if missing.contains(name) {
            notes.push(format!("collection `{name}` does not exist"));
            continue;
        }
        if let Ok([alias, ..]) = client.aliases().of(name).await.as_deref() {
            notes.push(format!(
                "`{name}` is kept and in use: alias `{alias}` leads to it"
            ));
        }
        kept.push(name.as_str());
    }
    if !kept.is_empty() {
        notes.push(format!(
            "kept, and perhaps only partly {done}: {}; to add the missing objects, repeat the \
             {verb} with --merge --on-conflict skip, and without {flags} that switch an alias",
            some_of(&kept)
        ));
    }
    notes
}
