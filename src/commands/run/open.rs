//! Continues the earlier run of a command or starts a new one, and decides which collections are left to do.
//!
//! A run lasts at most `--resume-within`. Within it, a restart skips what is done and recent, and retention counts one
//! archive of each collection. So a restart loop neither repeats work nor pushes earlier nights out.
//! A backup that has ended with exit code 3 is continued for 30 minutes only. The runs of a longer loop count as one.
//! A backup that is only unmeasured is never continued, because it has no work left. Its restarts count as one, too.
//!
//! A command with other options never changes or removes a run that has work left: it starts a run of its own. A job
//! moves to that run only if the driver continues it there.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use crate::commands::backup::{self, LaterRestores, is_recent_enough_to_reuse};
use crate::commands::clear;
use crate::commands::driver::Driver;
use crate::commands::driver::checkpoint;
use crate::commands::request::{BackupOptions, ClearMethod, ClearOptions, Request, Work};
use crate::commands::run::confirmed_collections::ConfirmedCollections;
use crate::commands::run::order::{self, Due};
use crate::commands::run::outcomes::Outcomes;
use crate::compare::verify::stage;
use crate::error::{Error, Kind, Result};
use crate::inventory::new_archives::NewArchives;
use crate::inventory::record;
use crate::job::{JobId, JobKind};
use crate::journal::checkpoint::LogOwnership;
use crate::journal::{IndexEntry, RunFolder, State};
use crate::live::lookup;
use crate::model::CollectionName;
use crate::printed;
use crate::recorded::notes::time_since;
use crate::recorded::{
    JobList, RecordedJob, RunState, RunStatus, continued, is_resumable_exit_code,
    is_verdict_exit_code,
};
use crate::session::server::Server;
use crate::session::{
    Outcome, Session, Unfinished, repeat_report_of_finished_job, with_resume_hint,
};
use crate::weaviate::{Client, Role};

/// A run that this process works on.
pub(super) struct Run<'a> {
    session: &'a Session,
    folder: RunFolder,
    pub state: RunState,
    client: Arc<Client>,
    /// The identities of the confirmed collections, for a clear that is resumed by its id.
    confirmed: Option<ConfirmedCollections>,
    _hold: Option<LogOwnership>,
}

impl<'a> Run<'a> {
    /// Continues the earlier run of this command, or starts a new one. `named` is the run that the user resumes by its
    /// id.
    pub async fn resume_or_start(
        driver: &Driver<'a>,
        server: &Server,
        named: Option<&RunState>,
    ) -> Result<Self> {
        let session = driver.session;
        let request = driver.request;
        let client = server.new_client(Role::Target)?;
        let address = client.address().to_owned();
        let key = hash_of_command(request, &address)?;
        let options = request.work.hash_of_options()?;
        let key = match named {
            Some(run) => run.key.clone(),
            None => key_with_cluster_label(driver, key, &options)?,
        };
        named.map_or(Ok(()), |run| {
            check_server_address_matches(session, run, &address)
        })?;

        let _hold = take_over_run_log(driver, &key, named.is_none().then_some(&options)).await?;
        let continued = match named {
            Some(run) => {
                let folder = session.state.open_run(&run.id)?;
                // A collection that was cleared is not cleared again for the same request.
                let is_current =
                    run.kind == JobKind::Clear || time_since(run.started) <= session.resume_within;
                is_current.then_some((folder, run.clone()))
            }
            None => run_to_continue(driver, &key, &options)?,
        };
        check_destinations(driver, named.or(continued.as_ref().map(|(_, state)| state)))?;

        let names = request.work.collections_with_own_job();
        let is_clear = request.work.kind() == JobKind::Clear;
        let confirmed = match named {
            _ if !is_clear => None,
            Some(run) => Some(ConfirmedCollections::read(session, &run.id)?),
            None => Some(
                ConfirmedCollections::read_identities_from_server(session, &client, &names).await?,
            ),
        };

        let collections = Vec::from_iter(names.iter().map(ToString::to_string));
        let begins_with = match &continued {
            Some((_, run)) => order::start_of_continued_run(run, &collections),
            // A failing collection would end the run before any other is saved, if the run began with it.
            None if request.limits.fail_fast => None,
            None => start_of_new_run(session, &key, &options, &collections)?,
        };
        let (repeats_after, started, folder) = match continued {
            Some((folder, run)) => (run.repeats_after, run.started, folder),
            None => (
                age_of_restart_loop(session, &key, &options)?,
                Timestamp::now(),
                session.state.create_run(&key)?,
            ),
        };
        let state = RunState {
            id: folder.id.clone(),
            kind: request.work.kind(),
            started,
            key,
            options,
            collections,
            address,
            reached: session.reached.clone(),
            exit_code: None,
            is_only_unmeasured: false,
            lasted: None,
            repeats_after,
            begins_with,
        };

        confirmed.iter().try_for_each(|it| it.save(&folder))?;
        request.save(request.work.clone(), |name, bytes| folder.save(name, bytes))?;
        state.write(&folder)?;

        Ok(Run {
            session,
            folder,
            state,
            client,
            confirmed: if named.is_some() { confirmed } else { None },
            _hold,
        })
    }

    /// For a clear that is resumed by its id, fails if the collection `name` has no job yet and is not the same
    /// collection that the user confirmed when the run started.
    pub async fn check_collection_was_confirmed(&self, name: &CollectionName) -> Result<()> {
        match &self.confirmed {
            Some(confirmed)
                if self
                    .state
                    .job_for_collection(
                        &JobList::for_run(&self.session.state, &self.state.id)?,
                        name.as_str(),
                    )
                    .is_none() =>
            {
                confirmed
                    .check_same_collection(self.session, &self.client, name, &self.state.id)
                    .await
            }
            _ => Ok(()),
        }
    }

    /// True if the server does not answer, so that every further job would wait in vain.
    pub async fn is_server_unreachable(&self) -> bool {
        !self.client.is_ready().await
    }

    /// Removes the earlier runs of the same collections that have no unfinished job, if this run has done their work or
    /// they have expired.
    fn remove_superseded_runs(&self, code: u8, jobs: &JobList) -> Result<()> {
        let all = recent_runs_with_key(self.session, &self.state.key)?.into_iter();
        for run in all.filter(|run| run.id != self.state.id) {
            let is_replaced =
                is_verdict_exit_code(code) || time_since(run.started) > self.session.resume_within;
            // At a checkpoint a finished run is not kept, because every process reads all runs there.
            let is_kept =
                run.status(jobs) == RunStatus::Done && self.session.state.checkpoint().is_none();
            if is_replaced
                && !is_kept
                && run.members(jobs).all(|job| job.is_done)
                && let Ok(folder) = self.session.state.open_run(&run.id)
            {
                folder.remove()?;
            }
        }
        Ok(())
    }

    /// Returns the numbers of the run's collections that are left to do, in the order of [`Due`]. The results of the
    /// finished collections are added to `outcomes`.
    pub fn remaining_collections(
        &self,
        driver: &Driver<'_>,
        new: &NewArchives,
        outcomes: &mut Outcomes,
    ) -> Result<Vec<usize>> {
        let session = self.session;
        let mut due = Vec::new();
        let jobs = JobList::for_run(&session.state, &self.state.id)?;
        for job in self.state.deselected_jobs(&jobs) {
            let id = &job.job;
            let name = job.collection();
            session.warn(&format!(
                "`{name}` is no longer selected, and its job is unfinished; run `{}` if it \
                     was deleted",
                printed::jobs_cancel(&id)
            ));
        }

        let first = self
            .state
            .members(&jobs)
            .filter_map(|it| it.started_at().ok())
            .min();
        let restores = LaterRestores::since(session, first.unwrap_or(self.state.started))?;
        for (number, name) in self.state.collections.iter().enumerate() {
            let job = match self.state.job_for_collection(&jobs, name) {
                Some(job) if job.is_done => job,
                Some(_) => {
                    due.push((Due::Interrupted, number));
                    continue;
                }
                None => {
                    due.push((Due::Untouched, number));
                    continue;
                }
            };

            if let Work::Backup(all) = &driver.request.work
                && let Ok(storage) = all[number].open_destination_storage(session)
            {
                backup::complete_killed_backup_records(session, &storage, job);
            }
            let still_holds = match &driver.request.work {
                Work::Backup(all) => {
                    let can_be_proven =
                        backup::is_only_unmeasured(job) && self.client.has_node_urls();
                    !can_be_proven
                        && can_reuse_finished_backup(session, &all[number], job)?
                        && outlasts_restores(session, new, &restores, &all[number], job)
                }
                Work::Clear(all) => is_clear_already_done(driver, &all[number], job)?,
                Work::Drill(_) => job.exit_code == Some(0),
                // A typed command repairs again, because the indexes may have lost objects since the job ended.
                Work::Repair(_) => driver.is_resumed_by_id && job.exit_code == Some(0),
                Work::Restore(_) | Work::Copy(_) => false,
            };
            let exit_code = match job.exit_code {
                Some(exit_code) if still_holds => exit_code,
                _ => {
                    let started_millis = RecordedJob::of(job).local_start_millis();
                    due.push((Due::Again { started_millis }, number));
                    continue;
                }
            };

            session.emit_note(&format!(
                "`{name}` is skipped: job {} of this run has finished it",
                job.job
            ));
            let outcome = Outcome {
                exit_code,
                tally: job.tally,
                archive: match &driver.request.work {
                    Work::Backup(all) => {
                        archive_name_of_job(job).map(|name| all[number].destination.join(name))
                    }
                    Work::Drill(_) => None,
                    _ => job.archives.first().map(Into::into),
                },
                ..Outcome::default()
            };
            if backup::is_only_unmeasured(job)
                && let Some(archive) = &outcome.archive
            {
                repeat_report_of_finished_job(session, job, exit_code);
                new.note_complete(archive);
            }
            outcomes.add_job_result(&*session.reporter, name, Ok(outcome));
        }
        Ok(order::sort_due_collections(&self.state, due))
    }

    /// Records the result of the run. The last error gets the command that continues the run, unless its job has added
    /// one.
    pub fn record_result(mut self, new: &NewArchives, outcomes: &mut Outcomes) -> Result<()> {
        let code = outcomes.exit_code();
        let jobs = JobList::for_run(&self.session.state, &self.state.id)?;
        if !is_resumable_exit_code(code) && self.state.members(&jobs).next().is_none() {
            return self.folder.remove();
        }
        if !is_resumable_exit_code(code) {
            outcomes.mention_finished_in_error();
        }
        let has_job = |name: &str| {
            self.state
                .job_for_collection(&jobs, name)
                .is_some_and(|job| !job.is_done)
        };
        let lacks_hint = |(subject, error): &mut (String, Error)| {
            is_resumable_exit_code(code)
                && !(is_resumable_exit_code(error.kind().exit_code()) && has_job(subject))
        };
        if let Some((subject, error)) = outcomes.error.take_if(lacks_hint) {
            outcomes.error = Some((subject, with_resume_hint(error, &self.state.id)));
        }
        outcomes.run = Some(self.state.id.clone());
        let is_unmeasured = self.state.members(&jobs).any(backup::is_only_unmeasured);
        self.state.exit_code = Some(code);
        self.state.is_only_unmeasured = code != 0 && is_unmeasured && !outcomes.has_failure(new);
        self.state.lasted = Some(time_since(self.state.started));
        self.state
            .collections
            .retain(|it| !outcomes.vanished.contains(it));
        self.state.write(&self.folder)?;
        self.remove_superseded_runs(code, &jobs)
    }
}

/// Takes over the checkpoint log that holds the runs of this command; `None` without a checkpoint. `options` is set if
/// the user has typed the command instead of resuming by id. Such a command takes a run from a live process only if it
/// will continue that run.
async fn take_over_run_log(
    driver: &Driver<'_>,
    key: &str,
    options: Option<&String>,
) -> Result<Option<LogOwnership>> {
    let session = driver.session;
    let Some(checkpoint) = session.state.checkpoint() else {
        return Ok(None);
    };
    let log = checkpoint.log_name(key);
    if let Some((holder, options)) = checkpoint.active_holder(&log).zip(options) {
        let last = recent_runs_with_key(session, key)?.pop();
        let is_other = last.is_some_and(|run| run.options != *options);
        if is_other || driver.unfinished == Unfinished::Refuse {
            return Err(checkpoint::job_in_use_error(
                "the run of this command",
                &holder,
            ));
        }
    }
    checkpoint::take_over_log(session, checkpoint, &log).await
}

/// Returns the runs with this key, oldest first. Finished runs are listed only back to the latest one that has
/// succeeded or expired. A damaged run is left out, because it must not stop the next scheduled command.
fn recent_runs_with_key(session: &Session, key: &str) -> Result<Vec<RunState>> {
    let jobs = &session.state;
    let mut runs = Vec::new();
    let read = |id: &JobId| RunState::read(jobs, id).ok().flatten();
    jobs.run_index.visit_unindexed_folders(|id| {
        let run = read(id)?;
        if run.exit_code.is_some_and(is_verdict_exit_code) && jobs.checkpoint().is_none() {
            return Some(IndexEntry::new(run.started, [&run.key, ""]));
        }
        runs.extend((run.key == key).then_some(run));
        None
    })?;
    let settled = jobs.run_index.finished_ids_with_term(key)?;
    for run in settled.iter().filter_map(read).filter(|run| run.key == key) {
        let is_last = run.has_succeeded() || time_since(run.started) > session.resume_within;
        runs.push(run);
        if is_last {
            break;
        }
    }
    runs.sort_by_key(|run| run.started);
    Ok(runs)
}

/// Finds and locks the earlier run that a repeated command continues, if there is one. Fails if another process still
/// works on a recent run of that command.
fn run_to_continue(
    driver: &Driver<'_>,
    key: &str,
    options: &str,
) -> Result<Option<(RunFolder, RunState)>> {
    let session = driver.session;
    let all = recent_runs_with_key(session, key)?.into_iter().rev();
    let since_success = all.take_while(|run| !run.has_succeeded());
    for run in since_success {
        let is_wanted = driver.unfinished == Unfinished::Resume
            && run.options == options
            && !run.is_old_failed_backup();
        match session.state.open_run(&run.id) {
            Ok(folder) if is_wanted && time_since(run.started) <= session.resume_within => {
                return Ok(Some((folder, run)));
            }
            Ok(_) => {}
            // A run that has hung since an earlier night must not stop this one.
            Err(error)
                if error.kind() == Kind::Locked
                    && !is_recent_enough_to_reuse(session, time_since(run.started)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

/// The collection among `names` that a new run begins with, if it replaces an unfinished run of the same command.
fn start_of_new_run(
    session: &Session,
    key: &str,
    options: &str,
    names: &[String],
) -> Result<Option<String>> {
    let mut runs = recent_runs_with_key(session, key)?.into_iter();
    let last = runs.rfind(|run| run.options == options);
    let Some(earlier) = last.filter(|run| !run.has_succeeded()) else {
        return Ok(None);
    };
    let jobs = JobList::for_run(&session.state, &earlier.id)?;
    Ok(order::start_after_replaced_run(&earlier, &jobs, names))
}

/// The time since the start of the restart loop that a new run belongs to, if any. A restart loop is a series of runs
/// of one command that a scheduler starts again after each failure. Like a run, it lasts at most `--resume-within`.
fn age_of_restart_loop(session: &Session, key: &str, options: &str) -> Result<Option<Duration>> {
    let last = recent_runs_with_key(session, key)?.pop();
    let age = last
        .filter(|run| run.options == options)
        .and_then(|run| run.age_of_restart_loop());
    Ok(age.filter(|it| *it <= session.resume_within))
}

fn archive_name_of_job(job: &State) -> Option<&str> {
    Path::new(job.archives.first()?).file_name()?.to_str()
}

/// A hash that is equal for every run of the same command, whichever collections its patterns match.
fn hash_of_command(request: &Request, address: &str) -> Result<String> {
    let destination = match &request.work {
        Work::Backup(all) => all.first().map(|it| lookup::absolute_path(&it.destination)),
        Work::Drill(all) => all.first().map(|it| lookup::absolute_path(&it.destination)),
        _ => None,
    };
    let names = request
        .selector
        .is_none()
        .then(|| request.work.collections_with_own_job());
    let parts = serde_json::json!([
        request.work.kind(),
        address,
        destination.transpose()?,
        request.selector,
        names
    ]);
    Ok(blake3::hash(parts.to_string().as_bytes()).to_hex()[..32].to_owned())
}

/// The `key` of a run with its cluster label mixed in, which keeps the runs of two clusters with one address apart. An
/// unfinished run of an earlier release keeps its key.
fn key_with_cluster_label(driver: &Driver<'_>, key: String, options: &str) -> Result<String> {
    let label = match &driver.request.work {
        Work::Backup(all) => all.first().map_or("", |it| it.labels.cluster.as_str()),
        _ => "",
    };
    if label.is_empty() {
        return Ok(key);
    }
    let mut runs = recent_runs_with_key(driver.session, &key)?.into_iter();
    let last = runs.rfind(|run| run.options == options);
    if last.is_some_and(|run| !run.has_succeeded()) {
        return Ok(key);
    }
    Ok(blake3::hash((key + label).as_bytes()).to_hex()[..32].to_owned())
}

/// Fails if a run is resumed at another address without `--moved`, because the collections that have no job yet must be
/// those of the run's server, too.
fn check_server_address_matches(session: &Session, run: &RunState, here: &str) -> Result<()> {
    let RunState { id, address, .. } = run;
    if address == here || session.is_moved {
        return Ok(());
    }
    let message = format!(
        "run {id} cannot continue: it belongs to {address}, and this command connects to {here}"
    );
    Err(Error::new(Kind::Mismatch, message)
        .with_kept("the run is unchanged")
        .with_hint(format!(
            "pass --url {address}; pass --moved only if the same server now has the address {here}"
        )))
}

/// True if a finished job has made the archive that is asked for, recently, and the archive is still there and not
/// marked as damaged.
fn can_reuse_finished_backup(
    session: &Session,
    options: &BackupOptions,
    job: &State,
) -> Result<bool> {
    let is_usable = |name: &str| {
        let storage = options.open_destination_storage(session)?;
        Ok::<_, Error>(storage.exists(name)? && !record::is_marked_damaged(&*storage, name)?)
    };
    Ok(backup::counts_as_complete_backup(job)
        && job.spec.identity == backup::backup_job_identity(options)?
        && (!options.verify || stage::WANTED.is_in(job))
        && is_recent_enough_to_reuse(session, time_since(job.started_at()?))
        // If the destination cannot be reached, the new backup reports it.
        && archive_name_of_job(job).is_some_and(|name| is_usable(name).unwrap_or(false)))
}

/// True unless the finished backup `job` must be repeated, because it began before a restore into its collection.
fn outlasts_restores(
    session: &Session,
    new: &NewArchives,
    restores: &LaterRestores<'_>,
    options: &BackupOptions,
    job: &State,
) -> bool {
    let storage = options.open_destination_reusing_connections(session, &new.places);
    match storage.and_then(|it| restores.after_finished(job, &it)) {
        Ok(None) => true,
        Ok(Some(why)) => {
            session.emit_note(&format!("{why}; a new backup follows"));
            false
        }
        // If the destination cannot be reached, the new backup reports it.
        Err(_) => false,
    }
}

/// Fails if a local destination of the backups is gone, although a job of the `run` or an unfinished job that the command
/// would take up has written there. The record of the run and its next job would create the folder again.
pub(super) fn check_destinations(driver: &Driver<'_>, run: Option<&RunState>) -> Result<()> {
    let session = driver.session;
    let Work::Backup(all) = &driver.request.work else {
        return Ok(());
    };
    let places = BTreeSet::from_iter(all.iter().map(|it| &it.destination));
    for place in places
        .into_iter()
        .filter(|it| backup::is_destination_gone(it))
    {
        let place = lookup::absolute_path(place)?;
        let jobs = match run {
            Some(run) => JobList::for_run(&session.state, &run.id)?,
            None => JobList::with_work_left(&session.state)?,
        };
        let names: Vec<&str> = all
            .iter()
            .map(|backup| backup.collection.as_str())
            .collect();
        for job in continued::backups_taken_up(&jobs, &place, &names, run) {
            backup::check_destination_of_job(session, job, !driver.is_resumed_by_id)?;
        }
    }
    Ok(())
}

/// True if the finished `job` has already done the clear that `options` ask for. With `delete_schema`, that is true
/// only for a resume by id, so a repeated command deletes a collection that exists again.
fn is_clear_already_done(driver: &Driver<'_>, options: &ClearOptions, job: &State) -> Result<bool> {
    let methods = [ClearMethod::Auto, ClearMethod::Recreate, ClearMethod::ById];
    let is_same = methods
        .iter()
        .any(|method| clear::job_identity_of_clear(options, *method) == job.spec.identity);
    let is_recent = is_recent_enough_to_reuse(driver.session, time_since(job.started_at()?));
    Ok(job.exit_code.is_some_and(is_verdict_exit_code)
        && (driver.is_resumed_by_id || is_same && is_recent && !options.delete_schema))
}
