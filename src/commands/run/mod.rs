//! Carries out a request: one job, or a run with one job for each of several collections.

mod confirmed_collections;
mod deleted_collections;
pub(super) mod jobs;
pub(super) mod missing_archives;
pub(super) mod missing_collections;
mod open;
mod order;
mod outcomes;
mod partition_task;
pub(super) mod recorded_request;
mod recorder;
pub(super) mod released_jobs;
pub(super) mod released_runs;
pub(super) mod repeated_restore;
mod results;
mod retention;
pub(crate) mod unlisted_collections;

use std::collections::VecDeque;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt as _};

use super::access::{self, Transfer};
use super::backup::{self, FollowUpBackup, OldBackup, TurnEnd};
use super::check::repair_collection;
use super::driver::Driver;
use super::driver::checkpoint;
use super::request::{BackupOptions, Request, Work};
use super::{clear, copy, restore};
use crate::error::{Error, Kind, Result};
use crate::event::Reporter;
use crate::inventory::new_archives::NewArchives;
use crate::inventory::{warn_if_first_of_address, warn_if_shrunk};
use crate::recorded::{RunState, is_resumable_exit_code};
use crate::retry::Policy;
use crate::session::question::Confirm;
use crate::session::server::{Server, Servers};
use crate::session::side_by_side::InOrderOfCollections;
use crate::session::{Outcome, Session};
use crate::storage::OpenStorageCache;
use open::{Run, check_destinations};
pub use outcomes::Outcomes;
pub(crate) use outcomes::combined_exit_code;
use partition_task::PartitionTask;
use recorder::RunRecorder;
pub use results::CollectionResult;

/// Gives each of the jobs that run at the same time a reporter, by the number of its slot.
pub(crate) type SlotReporters = Arc<dyn Fn(usize) -> Arc<dyn Reporter> + Send + Sync>;

/// The session, servers and means of asking the user with which a program runs a request.
#[derive(Clone)]
pub(crate) struct Caller {
    pub session: Session,
    pub servers: Servers,
    pub confirm: Arc<dyn Confirm>,
    pub slots: Option<SlotReporters>,
}

/// How the user has specified the work to do: by a command with its options, by the id of a job, or by the id of a run.
#[derive(Clone, Copy)]
pub(crate) enum NamedBy<'a> {
    /// The user has typed a command with all its options.
    Options,
    /// The user has given the id of a job that belongs to no run.
    Job,
    /// The user has given the id of a run or of one of its jobs.
    Run(&'a RunState),
}

/// A collection that waits for a job.
struct Turn {
    /// The number of the collection in the request.
    number: usize,
    /// The old backup that this command has finished for the collection, if the new one is still due.
    follows: Option<OldBackup>,
}

/// What a [`Turn`] means for the command.
enum TurnResult {
    FollowUpDue(OldBackup),
    Ended {
        outcome: Result<Outcome>,
        /// True if every further job would fail, too.
        is_last: bool,
        has_vanished: bool,
    },
}

impl Caller {
    /// Runs all jobs of the request, and returns their outcomes. A collection that fails does not stop the others.
    pub fn run_request<'a>(
        &'a self,
        request: &'a Request,
        named: NamedBy<'a>,
    ) -> BoxFuture<'a, Outcomes> {
        Box::pin(async move {
            let mut session = request.limits.session_with_limits(&self.session);
            session.reporter = Arc::new(InOrderOfCollections(session.reporter));
            let driver = Driver {
                is_resumed_by_id: !matches!(named, NamedBy::Options),
                ..Driver::new(&session, request, &*self.confirm)
            };
            let mut outcomes = Outcomes::default();
            for left_out in &request.left_out {
                outcomes.add_early_failure(&*session.reporter, left_out);
            }
            let ran = async {
                if session.state.checkpoint().is_some() {
                    request.refuse_checkpoint_conflicts()?;
                    checkpoint::protect_checkpoint_like_archives(&driver)?;
                }
                match &request.partition {
                    Some(_) if session.is_dry_run => {
                        let note = "a dry run shows the whole job, whatever its shares have done";
                        session.emit_note(note);
                        self.run_jobs(&driver, named, &mut outcomes).await
                    }
                    Some(partition) => {
                        let task = PartitionTask::new(self, &driver, named, partition)?;
                        Box::pin(task.run(&mut outcomes)).await
                    }
                    None => self.run_jobs(&driver, named, &mut outcomes).await,
                }
            };
            if let Err(error) = ran.await {
                let subject = request.work.kind().to_string();
                let error = checkpoint::prefer_lost_ownership_error(&session, error);
                outcomes.add_job_result(&*session.reporter, &subject, Err(error));
            }
            if matches!(request.work, Work::Restore(_) | Work::Drill(_)) {
                let explain =
                    |it| missing_archives::mention_job_without_archive(&session.state, it);
                outcomes.error = outcomes.error.map(|(subject, it)| (subject, explain(it)));
            }
            outcomes
        })
    }

    /// Runs the jobs of the driver's request, and adds their results to `outcomes`.
    async fn run_jobs(
        &self,
        driver: &Driver<'_>,
        named: NamedBy<'_>,
        outcomes: &mut Outcomes,
    ) -> Result<()> {
        let session = driver.session;
        let request = driver.request;
        let limited = |server: &Server| {
            let mut server = checkpoint::with_lease_check(session, server)?;
            server.connection.allow_degraded |= request.limits.allow_degraded;
            server.replicas = request.limits.replicas.clone();
            Ok::<_, Error>(server)
        };
        let server = &limited(&self.servers.main)?;

        let transfer = Box::pin(Transfer::plan_if_access_requested(
            session,
            request,
            &self.servers,
        ))
        .await?;
        let driver = &Driver {
            access: transfer.as_ref(),
            ..driver.clone()
        };

        let (outcome, left_out) = match &request.work {
            Work::Restore(all) if all.is_empty() && !request.left_out.is_empty() => return Ok(()),
            Work::Restore(all) => {
                let restored =
                    restore::RestoreOperation::restore_loaded_collections(driver, server, all);
                Box::pin(restored).await
            }
            Work::Copy(all) => {
                let source = limited(self.servers.source_of_copy()?)?;
                let mut target = server.clone();
                let is_same = source.connection.url == target.connection.url;
                target.replicas = source
                    .replicas
                    .for_second_server(&request.limits.target_node_urls, is_same);
                let copied = copy::copy_loaded_collections(driver, [&source, &target], all);
                Box::pin(copied).await
            }
            Work::Drill(all) => {
                let ran = self
                    .run_job_per_collection(driver, server, named, outcomes)
                    .await;
                if !session.is_dry_run {
                    for group in all {
                        let name = group.collection.as_str();
                        if outcomes.finished().any(|(subject, _)| subject == name) {
                            let results = restore::drill::last_drill_results(session, group)?;
                            outcomes.drilled.extend(results);
                        }
                    }
                }
                return ran;
            }
            Work::Backup(_) | Work::Clear(_) | Work::Repair(_) => {
                return self
                    .run_job_per_collection(driver, server, named, outcomes)
                    .await;
            }
        };

        for part in &left_out {
            outcomes.add_early_failure(&*session.reporter, part);
        }
        let mut outcome = outcome?;
        if let Some(transfer) = &transfer {
            transfer.mark_outcome_if_incomplete(&mut outcome);
        }
        if let Some(omitted) = &request.omitted_access {
            let is_missed = Box::pin(omitted.warn_if_missing(session, &self.servers.main)).await?;
            // The exit code of a collection that has failed says more.
            if is_missed && left_out.is_empty() && request.left_out.is_empty() {
                access::omitted::mark_incomplete(&mut outcome);
            }
        }
        outcomes.add_job_result(
            &*session.reporter,
            &request.work.kind().to_string(),
            Ok(outcome),
        );
        Ok(())
    }

    /// Runs one job for each collection, some at the same time.
    async fn run_job_per_collection(
        &self,
        driver: &Driver<'_>,
        server: &Server,
        named: NamedBy<'_>,
        outcomes: &mut Outcomes,
    ) -> Result<()> {
        let session = driver.session;
        let request = driver.request;
        refuse_invalid_request(request)?;

        let rules = match request.access {
            Some(_) => Some(Box::pin(access::read_rules_for_backup(session, server)).await?),
            None => None,
        };
        let run = match named {
            NamedBy::Run(run) => Some(Run::resume_or_start(driver, server, Some(run)).await?),
            _ if request.is_executed_as_run() && !session.is_dry_run => {
                Some(Run::resume_or_start(driver, server, None).await?)
            }
            _ => None,
        };

        let new = &NewArchives::default();
        let mut waiting = match &run {
            Some(run) => run.remaining_collections(driver, new, outcomes)?,
            None => (0..request.work.collections_with_own_job().len()).collect(),
        };

        let mut recorders = Vec::new();
        for mut recorder in run
            .iter()
            .flat_map(|run| RunRecorder::one_per_destination(request, &run.state, new))
        {
            match recorder.record_start(session, outcomes) {
                Ok(()) => recorders.push(recorder),
                Err(error) => {
                    outcomes.add_job_result(&*session.reporter, "backup", Err(error));
                    waiting.clear();
                    break;
                }
            }
        }

        self.run_jobs_concurrently(driver, server, run.as_ref(), waiting, new, outcomes)
            .await;
        if outcomes.is_step {
            return Ok(());
        }

        if let Some(run) = &run {
            check_destinations(driver, Some(&run.state))?;
            recorder::update_catalogues(session, &request.work, new);
        }
        for recorder in recorders {
            if let Err(error) = recorder.record_end(session, outcomes, rules.as_ref()) {
                outcomes.add_job_result(&*session.reporter, "backup", Err(error));
            }
        }

        if matches!(request.work, Work::Backup(_)) && !is_resumable_exit_code(outcomes.exit_code())
        {
            let archives = outcomes.finished().filter_map(|(_, it)| it.archive.clone());
            let archives = Vec::from_iter(archives);
            warn_if_shrunk(session, &archives, new);
            warn_if_first_of_address(session, &archives);
        }

        let marked = match &run {
            Some(run) => retention::mark_repeated_archives(session, &run.state),
            None => Ok(()),
        };
        match (marked, &request.work) {
            (Err(error), _) => {
                outcomes.add_job_result(&*session.reporter, "--keep-last", Err(error))
            }
            (Ok(()), Work::Backup(all))
                if !outcomes.is_interrupted() && request.unreadable_limit.is_none() =>
            {
                retention::apply_retention(session, all, new, outcomes).await;
            }
            _ => {}
        }
        run.map_or(Ok(()), |run| run.record_result(new, outcomes))
    }

    /// Runs the jobs of the collections with these `numbers`, as many at once as the request allows, and adds their
    /// results to `outcomes`. `open` is the run that the jobs belong to.
    ///
    /// The backup that follows an old job waits for the other collections. Until then, its collection has no result.
    async fn run_jobs_concurrently(
        &self,
        driver: &Driver<'_>,
        server: &Server,
        open: Option<&Run<'_>>,
        numbers: Vec<usize>,
        new: &NewArchives,
        outcomes: &mut Outcomes,
    ) {
        let session = driver.session;
        let request = driver.request;
        let names = &request.work.collections_with_own_job();
        let slots = numbers
            .len()
            .min(request.limits.parallel_collections.get() as usize);
        let servers =
            &Vec::from_iter((0..slots).map(|_| server.with_clients_reusing_connections()));

        let start = |slot: usize, Turn { number, follows }: Turn| async move {
            let session = &self.session_for_concurrent_job(session, slot, slots);
            let driver = Driver {
                session,
                run: open.map(|run| &run.state.id),
                new_archives: Some(new),
                ..driver.clone()
            };
            let job = async {
                driver.session.stop.check()?;
                if let Some(run) = open {
                    check_destinations(&driver, Some(&run.state))?;
                    run.check_collection_was_confirmed(names[number]).await?;
                }
                let server = &servers[slot];
                let Some(old) = follows else {
                    let follow = FollowUpBackup::of_command(&driver);
                    return run_collection_job(&driver, server, number, &new.places, follow).await;
                };
                let driver = old.begin_follow_up(&driver);
                let follow = FollowUpBackup::Never;
                let end = run_collection_job(&driver, server, number, &new.places, follow).await?;
                Ok(TurnEnd::Done(old.followed_by(end)))
            };
            let outcome = match job.await {
                Ok(TurnEnd::FollowUpDue(old)) => {
                    return (slot, number, TurnResult::FollowUpDue(old));
                }
                Ok(TurnEnd::Done(outcome)) => Ok(outcome),
                Err(error) => Err(error),
            };

            let is_exhausted = outcome
                .as_ref()
                .is_err_and(|error| error.kind() == Kind::Exhausted);
            let is_last = match open {
                Some(run) if is_exhausted => run.is_server_unreachable().await,
                _ => false,
            };
            let outcome =
                outcome.map_err(|error| checkpoint::prefer_lost_ownership_error(session, error));
            let is_last = is_last || checkpoint::lost_ownership_error(session).is_some();
            let has_vanished = deleted_collections::was_deleted_during_backup(
                &driver,
                server,
                names[number],
                &outcome,
            )
            .await;
            let result = TurnResult::Ended {
                outcome,
                is_last,
                has_vanished,
            };
            (slot, number, result)
        };

        let mut waiting = VecDeque::from_iter(numbers.into_iter().map(|number| Turn {
            number,
            follows: None,
        }));
        let mut vanished = Vec::new();
        let first = waiting.drain(..slots).enumerate();
        let mut running: FuturesUnordered<_> =
            first.map(|(slot, turn)| start(slot, turn)).collect();
        while let Some((slot, number, result)) = running.next().await {
            match result {
                TurnResult::FollowUpDue(old) => {
                    // With `--fail-fast`, no other collection may begin after a job that has not succeeded.
                    let must_follow_now = request.limits.fail_fast && !old.has_succeeded(new);
                    let turn = Turn {
                        number,
                        follows: Some(old),
                    };
                    if must_follow_now || waiting.is_empty() {
                        running.push(start(slot, turn));
                        continue;
                    }
                    let name = names[number];
                    session.emit_note(&format!(
                        "a new backup of `{name}` follows after the other collections"
                    ));
                    waiting.push_back(turn);
                }
                TurnResult::Ended {
                    outcome,
                    is_last,
                    has_vanished,
                } => {
                    if has_vanished {
                        vanished.push((number, outcome));
                    } else {
                        outcomes.add_job_result(
                            &*session.reporter,
                            names[number].as_str(),
                            outcome,
                        );
                    }
                    if is_last
                        || outcomes.is_interrupted()
                        || request.limits.fail_fast && outcomes.has_failed_collection(new)
                    {
                        waiting.clear();
                    }
                }
            }
            running.extend(waiting.pop_front().map(|turn| start(slot, turn)));
        }
        drop(running);

        deleted_collections::leave_out_deleted_collections(driver, server, vanished, outcomes)
            .await;
    }

    /// Returns the session for one of several jobs that run at the same time. Those jobs share the limits of rate and
    /// memory.
    fn session_for_concurrent_job(&self, session: &Session, slot: usize, slots: usize) -> Session {
        Session {
            reporter: match &self.slots {
                Some(reporter) => Arc::new(InOrderOfCollections(reporter(slot))),
                None => session.reporter.clone(),
            },
            // Each job gets its own count of progress, so that the progress of one does not make another one retry for
            // ever.
            policy: Policy {
                progress: Default::default(),
                ..session.policy.clone()
            },
            tuning: session.tuning.shared_by(slots),
            ..session.clone()
        }
    }
}

/// Refuses a request without collections, and one with `--keep-last` but without `--verify`, which would delete
/// archives in favour of an unverified one.
fn refuse_invalid_request(request: &Request) -> Result<()> {
    let message = match &request.work {
        work if work.collections_with_own_job().is_empty() => "no collection was named",
        Work::Backup(all) if all.iter().any(|it| it.keep_last.is_some() && !it.verify) => {
            "--keep-last needs --verify"
        }
        _ => return Ok(()),
    };
    Err(Error::new(Kind::Usage, message))
}

/// The maximum number of a run's collections that the header of each archive names. In a larger run the header names
/// only the archive's own collection, so that the size of an archive does not grow with the run.
const MAX_NAMES_IN_HEADER: usize = 100;

async fn run_collection_job(
    driver: &Driver<'_>,
    server: &Server,
    number: usize,
    places: &OpenStorageCache,
    follow: FollowUpBackup,
) -> Result<TurnEnd> {
    let work = &driver.request.work;
    match work {
        Work::Backup(all) => {
            let group = match all.len() {
                1 => Vec::new(),
                2..=MAX_NAMES_IN_HEADER => work
                    .collections_with_own_job()
                    .into_iter()
                    .cloned()
                    .collect(),
                _ => vec![all[number].collection.clone()],
            };
            let options = BackupOptions {
                group,
                ..all[number].clone()
            };
            let storage = options.open_destination_reusing_connections(driver.session, places)?;
            let error =
                match backup::take_turn(driver, server, &options, storage.clone(), follow).await {
                    Ok(end) => return Ok(end),
                    Err(error) => error,
                };
            let options = Box::pin(backup::alias::options_for_alias_target(
                driver, server, options, error,
            ))
            .await?;
            backup::take_turn(driver, server, &options, storage, follow).await
        }
        Work::Clear(all) => clear::clear(driver, server, &all[number])
            .await
            .map(TurnEnd::Done),
        Work::Drill(all) => restore::drill::run_drill(driver, server, &all[number])
            .await
            .map(TurnEnd::Done),
        Work::Repair(all) => repair_collection(driver, server, &all[number])
            .await
            .map(TurnEnd::Done),
        Work::Restore(_) | Work::Copy(_) => {
            Err(Error::new(Kind::Failed, "the work is a single job"))
        }
    }
}
