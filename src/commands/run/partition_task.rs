//! One task of a partitioned job: it plans the job unless another task has, does its share, and finishes the job if no
//! share is missing. Each of the three steps drives the job as any run does, in another log of the checkpoint.
//!
//! A task waits only for a process that is seen to make the plan or to finish the job, never for one that may not have
//! been started.

use std::time::Duration;

use super::{Caller, NamedBy, Outcomes};
use crate::commands::backup;
use crate::commands::driver::Driver;
use crate::commands::driver::checkpoint::{
    take_over_log, wait_for_previous_owner, with_lease_check,
};
use crate::commands::driver::log_names::whole_job_log_name;
use crate::commands::driver::partitioned::PartitionedJobShares;
use crate::commands::request::{Partition, Request, Task, Work};
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::inventory::format_to_minute;
use crate::journal::checkpoint::{JobSnapshot, LogOwnership};
use crate::journal::{Checkpoint, Flag, State};
use crate::live::identity::check_server_address_unchanged;
use crate::printed::{self, PrintedCommand, Verb};
use crate::recorded::notes::ARCHIVE;
use crate::recorded::{RecordedJob, named};
use crate::session::shares::{PLANNED, SHARE_DONE, SHARES};
use crate::session::{Outcome, Session, Unfinished, outcome_of_finished_job};
use crate::weaviate::Role;

/// The longest time between two checks of a job that another process works on.
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

const SHARES_EXPLAINED: usize = 10;

/// The task that this process has in a partitioned job: it plans the job, runs some shares, or finishes the job.
pub(super) struct PartitionTask<'a> {
    caller: &'a Caller,
    driver: Driver<'a>,
    named: NamedBy<'a>,
    partition: &'a Partition,
    checkpoint: &'a Checkpoint,
}

/// The state of the whole partitioned job, once no other process has to be waited for.
enum WholeJobState {
    /// The whole job has already reached the point that this task was waiting for.
    Ready(Box<State>),
    /// This process now holds the whole job, and must itself bring the job to the point that it was waiting for.
    Held(LogOwnership),
}

impl<'a> PartitionTask<'a> {
    pub fn new(
        caller: &'a Caller,
        driver: &Driver<'a>,
        named: NamedBy<'a>,
        partition: &'a Partition,
    ) -> Result<Self> {
        let usage =
            |message: &str| Error::new(Kind::Usage, message).with_kept("nothing was changed");
        if driver.unfinished == Unfinished::Restart {
            return Err(
                usage("a partitioned job cannot start over").with_hint(format!(
                    "run `{}`, then start its tasks again",
                    printed::jobs_cancel(&partition.run_id)
                )),
            );
        }
        let checkpoint = driver.session.state.checkpoint();
        Ok(PartitionTask {
            checkpoint: checkpoint.ok_or_else(|| usage("--partition needs --checkpoint"))?,
            driver: Driver {
                unfinished: Unfinished::Resume,
                ..driver.clone()
            },
            caller,
            named,
            partition,
        })
    }

    fn session(&self) -> &'a Session {
        self.driver.session
    }

    /// Carries out this task's part of the partitioned job, and adds the result to `outcomes`. The job is planned first
    /// if no other task has planned it.
    pub async fn run(&self, outcomes: &mut Outcomes) -> Result<()> {
        let session = self.session();
        let task = self.partition.task;
        outcomes.is_step = true;
        with_lease_check(session, &self.caller.servers.main)?;

        let whole = self.make_or_await_plan().await?;
        if whole.is_done {
            return match task {
                Task::Share(_) => Err(self.already_finished_error(&whole)),
                Task::Rest | Task::Finish => self.add_finished_job_outcome(&whole, outcomes),
            };
        }

        let shares = PartitionedJobShares::of_job(self.checkpoint, &whole)?
            .ok_or_else(|| self.cancelled_error())?;
        let seed = shares.snapshot_whole_job();
        let mut missing = shares.numbers_of_unfinished_shares()?;
        let mut own = missing.clone();
        own.retain(|index| task == Task::Share(*index) || task == Task::Rest);

        for index in &own {
            let is_running = || {
                Ok::<_, Error>(
                    shares
                        .read_share_record(*index)?
                        .and_then(|it| it.active_holder()),
                )
            };
            if task != Task::Rest || is_running()?.is_none() {
                self.run_share(&shares, *index, &seed).await?;
            }
        }

        if !own.is_empty() {
            missing = shares.numbers_of_unfinished_shares()?;
        }
        outcomes.shares = Some((shares.count, missing.clone()));
        match task {
            _ if missing.is_empty() => self.merge_shares_and_finish(&shares, outcomes).await,
            Task::Share(index) => {
                session.emit_note(&format!(
                    "share {index} is committed; job {} is not finished: {}",
                    whole.job,
                    describe_missing_shares(&missing, shares.count)
                ));
                Ok(())
            }
            Task::Rest | Task::Finish => {
                outcomes.is_step = false;
                self.print_missing_share_status(&shares, &missing)?;
                let message = format!("job {} is not finished: ", whole.job);
                Err(Error::new(
                    Kind::Exhausted,
                    message + &describe_missing_shares(&missing, shares.count),
                )
                .with_kept("the committed shares")
                .with_hint(format!(
                    "unless they are running, run the tasks of these shares again, or do \
                     them here with `{}`",
                    printed::jobs_resume(&whole.job)
                )))
            }
        }
    }

    /// Says what the first missing shares are doing, or why they have stopped.
    fn print_missing_share_status(
        &self,
        shares: &PartitionedJobShares<'_>,
        missing: &[u32],
    ) -> Result<()> {
        for index in missing.iter().take(SHARES_EXPLAINED) {
            let Some(share) = shares.read_share_record(*index)? else {
                continue;
            };
            self.session()
                .emit_note(&match (share.active_holder(), &share.state.stopped) {
                    (Some(holder), _) => format!("share {index} is running: {holder}"),
                    (None, Some(it)) => format!(
                        "share {index} has stopped with exit code {}: {}",
                        it.exit_code, it.message
                    ),
                    (None, None) => format!("share {index} has begun, and its task has ended"),
                });
        }
        Ok(())
    }

    /// The state of the job in the checkpoint's log that this process currently works with.
    fn read_job_state(&self) -> Result<Option<State>> {
        let listed = named::newest(&self.session().state)?;
        listed.map(|it| it.state).transpose()
    }

    /// Waits until `is_ready` is true for the whole job, or until this process holds that job. `doing` says, for a
    /// message, what the other process is doing meanwhile.
    async fn wait_for_whole_job(
        &self,
        is_ready: fn(&State) -> bool,
        doing: &str,
    ) -> Result<WholeJobState> {
        let session = self.session();
        let log = whole_job_log_name(&self.partition.run_id);
        let mut pause = Duration::from_millis(100);
        let mut has_said = false;
        loop {
            self.checkpoint.switch_to_single_log(&log)?;
            match self.read_job_state()? {
                Some(job) if is_ready(&job) => return Ok(WholeJobState::Ready(job.into())),
                Some(job) => self.check_settings_match_job(&job)?,
                None => {}
            }
            match self.checkpoint.take_log_if_free(&log)? {
                Ok(hold) => {
                    return wait_for_previous_owner(session, &hold)
                        .await
                        .map(|()| WholeJobState::Held(hold));
                }
                Err(Some(holder)) if !std::mem::replace(&mut has_said, true) => {
                    session.emit_note(&format!("waiting for {holder}, which {doing}"));
                }
                Err(_) => {}
            }
            session.sleep_unless_stopped(pause).await?;
            pause = LONGEST_PAUSE.min(pause * 2);
        }
    }

    /// Returns the state of the whole job once the job is planned. This task makes the plan if no other task has.
    async fn make_or_await_plan(&self) -> Result<State> {
        let is_planned = |job: &State| PLANNED.is_in(job);
        match self
            .wait_for_whole_job(is_planned, "makes the plan")
            .await?
        {
            WholeJobState::Ready(job) if job.is_done => Ok(*job),
            WholeJobState::Ready(job) => self.check_settings_match_job(&job).map(|()| *job),
            WholeJobState::Held(_hold) => self.run_planning_or_share(&self.driver, &PLANNED).await,
        }
    }

    /// Fails if this task's server or settings differ from those of the existing job with the same `--run-id`.
    fn check_settings_match_job(&self, job: &State) -> Result<()> {
        let session = self.session();
        let id = &job.job;
        check_server_address_unchanged(
            session,
            job,
            &*self.caller.servers.main.new_client(Role::Source)?,
        )?;
        if self.driver.is_resumed_by_id {
            return Ok(());
        }
        let read = |name: &str| session.state.read_about(id, name);
        let recorded = Request::load(&session.state.folder(id), read)?;
        let recorded = recorded.ok_or_else(|| self.cancelled_error())?;
        let mut differences = recorded.work.differing_options(&self.driver.request.work)?;
        let then = SHARES.of(job)?.unwrap_or(0);
        let now = self.partition.count;
        if then != now {
            differences.push(("partitions".to_owned(), then.to_string(), now.to_string()));
        }
        if differences.is_empty() {
            return Ok(());
        }
        session.reporter.event(&Event::Differences(&differences));
        let names: Vec<String> = differences
            .iter()
            .map(|(name, _, _)| format!("`{name}`"))
            .collect();
        let message = format!(
            "job {id} has the run id `{}` and different settings: {}",
            self.partition.run_id,
            names.join(", ")
        );
        Err(Error::new(Kind::Mismatch, message)
            .with_kept("nothing was changed")
            .with_hint(format!(
                "give all tasks the settings of the first one, or do the missing shares with \
                 `{}`; another job needs another --run-id",
                printed::jobs_resume(&id)
            )))
    }

    /// Runs the job of the current checkpoint log through one part of its work (the planning or a share), and returns
    /// the job's state. Fails unless the job then has the `flag` that marks this part as done.
    async fn run_planning_or_share(&self, driver: &Driver<'_>, flag: &Flag) -> Result<State> {
        let mut own = Outcomes::for_planning_or_share();
        let driven = self.caller.run_jobs(driver, self.named, &mut own).await;
        let error = driven.err().or(own.error.map(|(_, error)| error));
        match self.read_job_state()? {
            Some(job) if flag.is_in(&job) && self.checkpoint.check_no_takeover_known().is_ok() => {
                Ok(job)
            }
            _ => Err(error.map_or_else(
                || self.cancelled_error(),
                |it| with_restart_hint(it, self.partition),
            )),
        }
    }

    async fn run_share(
        &self,
        shares: &PartitionedJobShares<'_>,
        index: u32,
        seed: &JobSnapshot,
    ) -> Result<()> {
        let session = self.session();
        let log = shares.share_log_name(index);
        self.checkpoint.switch_to_single_log(&log)?;
        let hold = take_over_log(session, self.checkpoint, &log).await?;
        if self.read_job_state()?.is_none() {
            shares.start_share_from_snapshot(index, seed)?;
        }
        session.emit_note(&format!("this is share {index} of {}", shares.count));
        // The rate is that of the whole job; the memory is that of this machine.
        let mut own = session.clone();
        own.tuning = session.tuning.shared_by(shares.count as usize);
        own.tuning.max_memory = session.tuning.max_memory;
        let driver = Driver {
            session: &own,
            ..self.driver.clone()
        };
        let job = self.run_planning_or_share(&driver, &SHARE_DONE).await?.job;
        if let Some(owed) = session.state.obligations_of(&job)?.first() {
            let message = format!("share {index} has not undone a temporary change: {owed}");
            return Err(Error::new(Kind::Exhausted, message).with_hint("run this task again"));
        }
        // The flag is only known to be in the log once a record has followed it.
        self.checkpoint.upload_held_logs()?;
        drop(hold);
        shares.mark_share_done(index)
    }

    async fn merge_shares_and_finish(
        &self,
        shares: &PartitionedJobShares<'_>,
        outcomes: &mut Outcomes,
    ) -> Result<()> {
        let is_done = |job: &State| job.is_done;
        let _hold = match self.wait_for_whole_job(is_done, "finishes the job").await? {
            WholeJobState::Ready(job) => return self.add_finished_job_outcome(&job, outcomes),
            WholeJobState::Held(hold) => hold,
        };
        outcomes.is_step = false;
        self.read_job_state()?
            .ok_or_else(|| self.cancelled_error())?;
        self.session()
            .emit_note("all shares are committed; this process finishes the job");
        shares.merge_share_results(self.session())?;
        let finished = self
            .caller
            .run_jobs(&self.driver, self.named, outcomes)
            .await;
        if self.read_job_state()?.is_some_and(|job| job.is_done) {
            shares.delete_share_data();
        }
        let explain = |error| with_restart_hint(error, self.partition);
        outcomes.error = outcomes
            .error
            .take()
            .map(|(subject, it)| (subject, explain(it)));
        finished.map_err(explain)
    }

    /// Adds the result of a `job` that another process has finished to `outcomes`.
    fn add_finished_job_outcome(&self, job: &State, outcomes: &mut Outcomes) -> Result<()> {
        let session = self.session();
        let mut archive = None;
        if let Work::Backup(all) = &self.driver.request.work {
            let log = whole_job_log_name(&self.partition.run_id);
            if let Some((options, name)) = all.first().zip(ARCHIVE.of(job)?) {
                let storage = options.open_destination_storage(session)?;
                // The process that has finished the job may still be writing its report.
                if self.checkpoint.active_holder(&log).is_none() {
                    backup::complete_killed_backup_records(session, &storage, job);
                }
                let path = storage.path(&name);
                if storage.exists(&name)? {
                    archive = Some(path);
                } else {
                    session.warn(&format!("`{}` is gone", path.display()))
                }
            }
        }
        session.emit_note(&finished_job_note(job));
        let outcome = Outcome {
            archive,
            ..outcome_of_finished_job(session, job)?
        };
        outcomes.add_job_result(&*session.reporter, job.collection(), Ok(outcome));
        Ok(())
    }

    fn already_finished_error(&self, job: &State) -> Error {
        let id = &self.partition.run_id;
        let message = format!("job {} has the run id `{id}` and is finished", job.job);
        Error::new(Kind::Mismatch, message)
            .with_kept("nothing was changed")
            .with_hint(format!(
                "pass another --run-id for a new job; `{}` repeats the result of this one",
                PrintedCommand::new(Verb::FinishJob).with([printed::Flag::RunId(id.to_string())])
            ))
    }

    fn cancelled_error(&self) -> Error {
        let id = &self.partition.run_id;
        Error::new(
            Kind::NotFound,
            format!("the job with the run id `{id}` was cancelled"),
        )
    }
}

/// The note about a `job` that has finished before. Its kind and its end show if a run id was used a second time.
fn finished_job_note(job: &State) -> String {
    let recorded = RecordedJob::of(job);
    let ended = recorded
        .updated_at()
        .map_or(job.updated.clone(), format_to_minute);
    format!(
        "job {} is finished already: it is a {} that ended at {ended}",
        job.job,
        recorded.kind().noun()
    )
}

/// Adds a hint on how to start a partitioned job over, if the error is a mismatch or a damaged journal and already has
/// a hint.
fn with_restart_hint(error: Error, Partition { run_id, .. }: &Partition) -> Error {
    if error.hint().is_none() || !matches!(error.kind(), Kind::Mismatch | Kind::JournalDamaged) {
        return error;
    }
    error.with_further_hint(&format!(
        "a partitioned job starts over only with `{}` and new tasks",
        printed::jobs_cancel(&run_id)
    ))
}

/// A phrase that names the `missing` shares, such as "2 of 8 shares are missing: 3, 5".
fn describe_missing_shares(missing: &[u32], count: u32) -> String {
    let runs = missing
        .chunk_by(|one, two| one + 1 == *two)
        .map(|run| match run {
            [first, _, .., last] if run.len() > 8 => format!("{first}-{last}"),
            _ => Vec::from_iter(run.iter().map(u32::to_string)).join(", "),
        });
    let verb = if missing.len() == 1 { "is" } else { "are" };
    let all = counted(count.into(), "share");
    let numbers = Vec::from_iter(runs);
    format!(
        "{} of {all} {verb} missing: {}",
        missing.len(),
        numbers.join(", ")
    )
}
