//! `backups drill`: a restore into scratch collections that are compared, searched and deleted.
//!
//! A drill is a job of the kind `restore`, with more stages. There is one for each group of collections that refer to
//! each other. Its key is the destination and the group, not the archives, so next week's drill finds an unfinished
//! one and deletes what it has left.

mod groups;
mod neighbours;
mod recall;
mod sample;
mod unproven_settings;
mod verb;

use std::path::PathBuf;
use std::sync::atomic::AtomicBool;

use jiff::Timestamp;
use serde_json::json;

use crate::archive::Archive;
use crate::commands::driver::{Driver, NewJob, Operation};
use crate::commands::request::{DrillOptions, RestoreOptions, Work};
use crate::commands::restore::{
    self, ArchivePlan, RestoreOperation, may_have_unfinished_job, scratch,
};
use crate::count::join_names_for_display;
use crate::earlier::{Earlier, Fate};
use crate::error::{Error, Kind, Restart, Result};
use crate::event::Plan;
use crate::inventory::record;
use crate::job::{Identity, JobKind};
use crate::journal::{
    Encoding, Flag, JobFolder, JobRecord, Note, NoteName, Obligation, OnDamage, OnRestart, OneFile,
    State,
};
use crate::listing::key_merge::KeyStream as _;
use crate::listing::keys::Keys;
use crate::live::identity::{
    IdentityMarks, IsSameCollection, Witness, check_server_address_unchanged, identify_collection,
};
use crate::live::lookup;
use crate::live::permissions::{self, StepNeedingPermission};
use crate::model::CollectionName;
use crate::receiver::{Reshape, non_vectorizer_modules, patch_removing_module_settings};
use crate::recorded::{RecordedJob, past};
use crate::session::server::Server;
use crate::session::{ClaimedJob, OperationFuture, Outcome, Session, Unfinished};
use crate::weaviate::{Collection, Role};
pub(crate) use groups::group_archives_by_references;
use verb::Drill;
pub(crate) use verb::DrillResult;

/// The seconds that earlier attempts of the drill have worked.
const SPENT: Note<f64> = Note::new(NoteName::SECONDS_SPENT);
/// The time at which the current attempt began. [`SPENT`] counts only the work before that time.
const SINCE: Note<Timestamp> = Note::new(NoteName::WORKING_SINCE);
/// Set once the results of the drill are recorded, so that only the deletion of the scratch collections is left.
const RECORDED: Flag = Flag::new(NoteName::RESULTS_RECORDED);
/// Set once an attempt has ended early and has begun to delete the scratch collections.
const ABANDONED: Flag = Flag::new(NoteName::ABANDONED);
/// The record of what a drill has found out about each of its collections.
const RESULTS: JobRecord<OneFile, Vec<DrillResult>> = JobRecord {
    file: OneFile("drill.json"),
    encoding: Encoding::INDENTED_JSON,
    on_restart: OnRestart::Dropped,
    on_damage: OnDamage::Ignore,
};
/// The number of archived objects that serve as witnesses, to tell whether a collection with tenants on the server is
/// the one that was archived.
const WITNESSES: usize = 16;

/// Runs the drill of one group of collections that refer to each other, and returns its outcome.
pub(in crate::commands) fn run_drill<'a>(
    driver: &'a Driver<'a>,
    server: &'a Server,
    options: &'a DrillOptions,
) -> OperationFuture<'a, Outcome> {
    Box::pin(async move {
        let session = driver.session;
        let requests = options.archives.iter();
        let requests = requests.map(|path| scratch_restore_options(session, options, path));
        let mut restore =
            RestoreOperation::open_archives(session, server, requests.collect::<Result<_>>()?)?;
        restore.destinations = driver.new_archives.map(|it| it.destinations.clone());
        let identity = &mut restore.group.identity;
        let key = drill_job_key(options)?;
        identity.source = key.source;
        identity.target = key.target;
        identity.add_setting(Identity::DRILL, "yes");
        let mut operation = DrillOperation { restore, options };
        let outcome = driver.plan_and_run(&mut operation).await;
        let RestoreOperation { group, in_use, .. } = &mut operation.restore;
        if let Some(in_use) = in_use {
            in_use.is_kept = outcome.is_err() && may_have_unfinished_job(session, &group.identity);
        }
        outcome
    })
}

fn drill_job_key(options: &DrillOptions) -> Result<Identity> {
    // Every option is named, so that a new one does not compile until it is decided here.
    let DrillOptions {
        collection,
        destination,
        // The archives and the settings reach the job's identity through the options of its restore.
        archives: _,
        settings: _,
        superseded: _,
    } = options;
    let destination = lookup::absolute_path(destination)?;
    Ok(Identity::of(
        JobKind::Restore,
        &destination,
        collection.as_str(),
    ))
}

/// The options that restore the archive at `path` into its scratch collection. Because that collection has a new name,
/// no alias is created.
fn scratch_restore_options(
    session: &Session,
    options: &DrillOptions,
    path: &std::path::Path,
) -> Result<RestoreOptions> {
    let archive = Archive::open_by(path, &session.context().policy)
        .inspect_err(|error| record::forget_if_damaged(session, path, error))?;
    let definition = archive.last_definition();
    let settings = &options.settings;
    let mut patch = definition
        .has_ttl()?
        .then(|| json!({"objectTtlConfig": null}));
    // Only with named vectors does the server ask for the modules, which a drill never calls.
    let modules = non_vectorizer_modules(definition)?;
    if !modules.is_empty() && !definition.vectors()?.named.is_empty() {
        patch.get_or_insert_with(|| json!({}))["moduleConfig"] =
            patch_removing_module_settings(&modules)["moduleConfig"].take();
    }
    let destination = lookup::absolute_path(&options.destination)?;
    Ok(RestoreOptions {
        name: Some(scratch::scratch_name(
            &destination,
            &archive.header().collection,
        )?),
        verify: true,
        is_restore_point: true,
        superseded_by: options
            .superseded
            .get(archive.header().collection.as_str())
            .cloned(),
        skip_references: settings.skip_references,
        force_schema: settings.force_schema,
        reshape: Reshape {
            without_vectorizers: !definition.vectorizers()?.is_empty(),
            patch,
            replication_factor: settings.replication_factor,
            ..Reshape::default()
        },
        opened: Some(archive),
        ..RestoreOptions::new(path)
    })
}

/// The results of the last finished drill of a group.
pub(in crate::commands) fn last_drill_results(
    session: &Session,
    options: &DrillOptions,
) -> Result<Vec<DrillResult>> {
    let key = drill_job_key(options)?;
    let mut all = Vec::new();
    for job in past::finished_with_same_ends(&session.state, &key)? {
        all.extend(RESULTS.read_unlocked(&session.state, &job.job)?);
    }
    let last = all
        .into_iter()
        .max_by_key(|group| group.first().map(|it| it.mark.time));
    Ok(last.unwrap_or_default())
}

/// Deletes the scratch collections of an unfinished drill, and then the job.
pub(in crate::commands) async fn cancel_drill(
    session: &Session,
    server: &Server,
    folder: JobFolder,
    archives: &[PathBuf],
) -> Result<()> {
    if !folder.obligations()?.is_empty() {
        let client = server.new_client(Role::Target)?;
        check_server_address_unchanged(session, &folder.state()?, &client)?;
        scratch::delete_job_scratches(session, &client, &folder).await?;
    }
    restore::cancel_restore(session, server, folder, archives, false).await
}

struct DrillOperation<'a> {
    restore: RestoreOperation<'a>,
    options: &'a DrillOptions,
}

impl DrillOperation<'_> {
    /// Shows the plan of the drill, and refuses a server or an API key that cannot be used for a drill.
    async fn show_plan_and_check_server(
        &self,
        group: &[ArchivePlan],
        earlier: Option<&Earlier>,
    ) -> Result<()> {
        let session = self.restore.session;
        let client = &self.restore.client;
        let scratch: Vec<&str> = group.iter().map(|it| it.target.name.as_str()).collect();
        let mut plan = Plan::new(format!("drill `{}`", join_collection_names(group)));
        plan.typed("scratch collections", scratch.join(", "), scratch.clone());
        session.show_plan(&plan);
        let is_allowed =
            self.options.settings.same_cluster || earlier.is_some_and(Earlier::will_be_resumed);
        for planned in group {
            let name = &planned.archive.header().collection;
            if !is_allowed && is_from_target_server(session, planned).await? {
                let message = format!(
                    "the archive of `{name}` comes from the cluster at {}, and a drill there would hold a second copy of the collection in the server's memory",
                    client.address()
                );
                return Err(Error::new(Kind::Usage, message)
                    .with_kept("nothing was changed")
                    .with_hint("name another server with --url, or pass --same-cluster"));
            }
            let schema = &planned.target.fitted.definition;
            if let Some(target) = schema.first_reference_target(|it| !scratch.contains(&it))? {
                let message = format!("`{name}` refers to `{target}`, which has no usable archive");
                return Err(Error::new(Kind::Incompatible, message)
                    .with_kept("nothing was changed")
                    .with_hint(format!("back up `{target}`, or pass --skip-references")));
            }
            let steps = [
                Some(StepNeedingPermission::DeleteCollection),
                Some(StepNeedingPermission::ListShards),
            ];
            permissions::check_api_key_permissions(
                session,
                client,
                planned.target.name.as_str(),
                &steps,
            )
            .await?;
        }
        Ok(())
    }

    /// Makes sure that no scratch collection has this `name`. One that exists belongs to another drill, so it is
    /// deleted with `--restart` and refused otherwise.
    async fn delete_or_refuse_existing_scratch(&self, name: &CollectionName) -> Result<()> {
        let session = self.restore.session;
        let client = &self.restore.client;
        let there = session.server_handle(client).collection(name);
        if matches!(there.await?, Collection::Missing) {
            return Ok(());
        }
        if session.unfinished == Unfinished::Restart {
            return scratch::delete_scratch(session, client, name).await;
        }
        let message = format!("the scratch collection `{name}` belongs to another drill");
        Err(Error::new(Kind::Mismatch, message)
            .with_kept("nothing was changed")
            .with_restart_hint(
                Restart::pass_to("delete the collection")
                    .preceded_by("if that drill no longer runs, "),
            ))
    }
}

impl Operation for DrillOperation<'_> {
    type Plan = Vec<ArchivePlan>;

    fn unfinished_job_lookup_key(&self) -> &Identity {
        self.restore.unfinished_job_lookup_key()
    }

    fn check_same_servers(&self, job: &State) -> Result<()> {
        self.restore.check_same_servers(job)
    }

    async fn check_source_and_undo_changes(&self, earlier: &mut Earlier) -> Result<()> {
        let state = &earlier.state;
        let is_outdated = state.spec.identity != *self.unfinished_job_lookup_key();
        if earlier.will_be_resumed() && (is_outdated || ABANDONED.is_in(state)) {
            earlier.fate = start_over_decision(state);
        }
        let spent = seconds_in_all_attempts(state, RecordedJob::of(state).updated_at())?;
        let noted = earlier.folder.update_state(|state| {
            SPENT.set(state, &spent);
            SINCE.set(state, &Timestamp::now());
        });
        noted.map(drop)
    }

    async fn plan(&mut self, earlier: Option<&Earlier>) -> Result<Vec<ArchivePlan>> {
        self.restore.plan(earlier).await
    }

    async fn dry_run(&self, group: &Vec<ArchivePlan>, earlier: Option<&Earlier>) -> Result<()> {
        self.show_plan_and_check_server(group, earlier).await?;
        self.restore.dry_run(group, earlier).await
    }

    async fn show_and_check_plan(
        &mut self,
        group: &Vec<ArchivePlan>,
        earlier: Option<&Earlier>,
    ) -> Result<()> {
        self.show_plan_and_check_server(group, earlier).await?;
        self.restore.show_and_check_plan(group, earlier).await
    }

    async fn decide_fate_of_earlier_job(
        &self,
        group: &Vec<ArchivePlan>,
        earlier: &Earlier,
    ) -> Result<Fate> {
        if RECORDED.is_in(&earlier.state) {
            return Ok(Fate::Continues);
        }
        match self
            .restore
            .decide_fate_of_earlier_job(group, earlier)
            .await
        {
            // Nobody needs what is in a scratch collection, so starting over only costs time.
            Err(error) if matches!(error.kind(), Kind::Mismatch | Kind::TargetRefused) => {
                Ok(start_over_decision(&earlier.state))
            }
            fate => fate,
        }
    }

    async fn prepare_for_new_job(
        &self,
        group: &mut Vec<ArchivePlan>,
        earlier: Option<&Earlier>,
    ) -> Result<Vec<Obligation>> {
        if let Some(earlier) = earlier {
            earlier.folder.update_state(|state| ABANDONED.set(state))?;
            scratch::delete_job_scratches(
                self.restore.session,
                &self.restore.client,
                &earlier.folder,
            )
            .await?;
        }
        for planned in &*group {
            self.delete_or_refuse_existing_scratch(&planned.target.name)
                .await?;
        }
        Ok(Vec::new())
    }

    fn options_to_record(&self) -> Work {
        Work::Drill(vec![self.options.clone()])
    }

    async fn create_job(
        &self,
        group: &mut Vec<ArchivePlan>,
        new: NewJob<'_>,
    ) -> Result<ClaimedJob> {
        self.restore.create_job(group, new).await
    }

    async fn run_job(&mut self, group: Vec<ArchivePlan>, claimed: ClaimedJob) -> Result<Outcome> {
        let session = self.restore.session;
        let client = &self.restore.client;
        for planned in &group {
            scratch::record_deletion_obligation(client, &claimed.folder, &planned.target.name)?;
        }
        let now = Timestamp::now();
        claimed
            .folder
            .update_state(|state| SINCE.set(state, &now))?;
        let subject = join_collection_names(&group);
        let drill = Drill {
            session,
            client: client.clone(),
            min_recall: self.options.settings.min_recall,
            is_resumed: claimed.is_resumed,
            is_recorded: AtomicBool::new(false),
            restore: restore::build_restore_verb(session, group, &claimed)?,
        };
        match session.run_job(&drill, claimed, &subject).await {
            Ok(summary) => drill
                .add_results_to_report(&summary)
                .map(|()| summary.into()),
            Err(error) => Err(drill.clean_up_after_error(error).await),
        }
    }
}

fn join_collection_names(group: &[ArchivePlan]) -> String {
    let names = group
        .iter()
        .map(|it| it.archive.header().collection.as_str());
    join_names_for_display(&names.collect::<Vec<_>>())
}

/// The decision that the unfinished drill `job` is replaced by a new one, with the message for the user.
fn start_over_decision(job: &State) -> Fate {
    let why = format!("job {} cannot continue; the drill starts over", job.job);
    Fate::Replaced(Some(why))
}

/// The seconds that the drill has worked in all attempts, if the last attempt has worked until `until`.
fn seconds_in_all_attempts(job: &State, until: Option<Timestamp>) -> Result<f64> {
    let last_run = SINCE.of(job)?.zip(until);
    let last_run = last_run.map_or(0.0, |(since, until)| {
        until.duration_since(since).as_secs_f64()
    });
    Ok(SPENT.of(job)?.unwrap_or(0.0) + last_run.max(0.0))
}

/// True if the archive comes from the target server: it has this server's address, or the server has the very
/// collection that was archived. A restored collection has other shards, and its objects have other creation times.
async fn is_from_target_server(session: &Session, planned: &ArchivePlan) -> Result<bool> {
    let header = planned.archive.header();
    let client = &planned.target.client;
    if header.options.cluster == client.address() {
        return Ok(true);
    }
    let policy = session.context().policy;
    let mut marks = IdentityMarks::from_shard_names(header.options.shards());
    if marks.relies_on_witnesses() {
        let source = planned.archive.source();
        let mut keys = Keys::of(&policy, &source);
        // The restore reports an archive that cannot be read.
        while marks.witnesses.len() < WITNESSES
            && let Ok(Some((key, times))) = keys.next().await
        {
            let created = times.created;
            marks.add_witnesses([Witness { key, created }]);
        }
    }
    match identify_collection(&policy, client, &header.collection, &marks).await {
        // The API key of a drill may be limited to the scratch collections.
        Err(error) if error.kind() == Kind::Unauthorised => Ok(false),
        same => Ok(matches!(same?, IsSameCollection::Yes(_))),
    }
}
