//! The findings of `status` that come from the state directory.
//!
//! They report the unfinished jobs of a server, the temporary changes that jobs have not undone (blocked writes and
//! activated tenants), and how far each standby is behind its source. A run over several collections is reported once,
//! in the place of its jobs. Nothing is resumed or cancelled here: each problem names the command that does so.

use std::collections::{BTreeMap, BTreeSet};

use super::StatusRequest;
use super::finding::{Finding, format_rough_duration, join_first_few_names, time_since};
use super::lost_target::LostTarget;
use super::server::ServerState;
use crate::commands::copy::StandbyLag;
use crate::commands::run::missing_archives::find_missing_archive;
use crate::error::{Kind, Result};
use crate::job::JobId;
use crate::journal::{Obligation, State, StateDir};
use crate::live::tenants::borrowed;
use crate::printed::{self, Flag, PrintedCommand, Verb};
use crate::recorded::{ExactKind, JobList, RecordedJob, RunState, RunStatus};
use crate::weaviate::Client;

/// What `status` has learned from the state directory about one server: the findings about jobs and standbys, and the
/// collections that jobs have blocked or are still filling.
#[derive(Default)]
pub(super) struct StateDirFindings {
    pub findings: Vec<Finding>,
    /// The collections of the server that a job has made read-only to block writes.
    pub blocked_collections: BTreeSet<String>,
    /// The collections of the server that an unfinished restore or copy writes to.
    pub unfinished_targets: BTreeSet<String>,
    pub has_unfinished_backup: bool,
}

impl StateDirFindings {
    /// Adds findings for the unfinished runs and jobs of the server of `client`, for jobs that cannot be read, and for
    /// temporary changes that jobs have not undone. Also notes which collections these jobs block or write to.
    pub async fn add_job_findings(
        &mut self,
        state: &StateDir,
        client: &Client,
        server: Option<&ServerState>,
    ) -> Result<()> {
        let listed = JobList::with_work_left(state)?;
        let address = client.address();
        let missing = BTreeMap::from_iter(
            listed
                .stopped_concerning(address)
                .into_iter()
                .filter_map(|job| Some((job.job.as_str(), find_missing_archive(state, job)?))),
        );
        let reported =
            self.add_run_findings(state, address, &listed, |job| missing.contains_key(job))?;

        for it in listed.concerning(address) {
            let job = match &it.state {
                Ok(job) => job,
                Err(error) => {
                    let message = format!("job {} cannot be read: {error}", it.id);
                    let remedy = match (error.kind(), error.hint()) {
                        (Kind::JournalDamaged, _) => {
                            format!("`{}`", PrintedCommand::of(Verb::CancelDamagedJob, &it.id))
                        }
                        (Kind::Failed, Some(hint)) => hint.to_owned(),
                        _ => format!("`{}`", printed::jobs_show(&it.id)),
                    };
                    self.findings
                        .push(Finding::problem("jobs", message, remedy));
                    continue;
                }
            };

            let identity = &job.spec.identity;
            let kind = ExactKind::of(identity);
            self.has_unfinished_backup |= kind == ExactKind::Backup && !job.is_done;
            let fills = kind.fills_collections();
            let mut lost = None;
            if fills && !job.is_done && RecordedJob::of(job).is_at(address) {
                self.unfinished_targets
                    .extend(identity.targets().map(str::to_owned));
                if !it.is_running
                    && kind != ExactKind::Drill
                    && let Some(server) = server
                {
                    lost = Box::pin(LostTarget::find(state, job, client, server)).await;
                }
            }

            let run = RecordedJob::of(job)
                .run_id()
                .and_then(|id| reported.get(&id).copied());
            let archive = missing.get(it.id.as_str());
            // One command solves all problems of a job, and a resume of its run includes the job.
            let command = match run.and(RecordedJob::of(job).run_id()) {
                _ if job.is_done || lost.is_some() || archive.is_some() => {
                    printed::jobs_cancel(&it.id)
                }
                Some(run) => printed::jobs_resume(&run),
                None => printed::jobs_resume(&it.id),
            };
            if let Some(lost) = lost {
                self.findings.push(lost.problem(job, &command));
            } else if let Some(path) = archive {
                let mut message = format!(
                    "{} {} is unfinished, and needs the archive `{}`, which is gone; put it back, or cancel the job",
                    kind.noun(),
                    it.id,
                    path.display()
                );
                if kind != ExactKind::Drill && identity.source.contains(&*path.to_string_lossy()) {
                    message = format!("{message}; {}", printed::hint_for_moved_archive(&it.id));
                }
                let finding = Finding::problem_of_job("jobs", message, &command);
                self.findings
                    .push(finding.with_collections(&[job.collection()]));
            } else if !job.is_done && run.is_none() {
                self.add_unfinished_job_finding(
                    &it.id,
                    kind.noun(),
                    &[job.collection()],
                    it.is_running,
                    RecordedJob::of(job).loss_remark(),
                );
            }

            let is_running = it.is_running || run == Some(true);
            let mut owed = state.obligations_of(&it.id)?;
            if fills && !job.is_done && !is_running {
                let is_reached = server.is_some() && RecordedJob::of(job).is_at(address);
                owed.extend(
                    borrowed::still_active(state, job, is_reached.then_some(client)).await?,
                );
            }
            for obligation in owed {
                self.add_obligation_finding(job, &obligation, address, is_running, &command);
            }
        }

        if self.findings.iter().all(|it| it.topic != "jobs") {
            self.findings
                .push(Finding::good_news("jobs", "none is unfinished"));
        }
        Ok(())
    }

    /// Adds findings for the unfinished runs of the server at `address`, which are reported in the place of their `listed`
    /// jobs. Returns the ids of these runs, each with whether it is running.
    fn add_run_findings(
        &mut self,
        state: &StateDir,
        address: &str,
        listed: &JobList,
        lacks_archive: impl Fn(&str) -> bool,
    ) -> Result<BTreeMap<String, bool>> {
        let runs = RunState::all(state)?;
        // A later run with the same key has taken over the work of an earlier one.
        let mut last = BTreeMap::new();
        last.extend(
            runs.iter()
                .filter(|it| it.address == address)
                .map(|it| (&it.key, it)),
        );
        let mut reported = BTreeMap::new();
        for run in last.into_values() {
            let is_running = state.is_run_locked(&run.id)?;
            // No resume of its run helps a job whose archive is gone.
            let is_stuck = run.members(listed).any(|it| lacks_archive(it.job.as_str()));
            if is_running || run.status(listed) == RunStatus::Unfinished && !is_stuck {
                let names = Vec::from_iter(run.collections.iter().map(String::as_str));
                let own = run
                    .members(listed)
                    .next()
                    .map(|it| RecordedJob::of(it).kind().noun().to_owned());
                let noun = own.unwrap_or_else(|| run.kind.to_string());
                let remark = RecordedJob::loss_remark_of_any(run.members(listed));
                self.add_unfinished_job_finding(&run.id, &noun, &names, is_running, remark);
                reported.insert(run.id.to_string(), is_running);
            }
        }
        Ok(reported)
    }

    /// Adds the finding for an unfinished job or run: good news if it is running, and otherwise a problem that `jobs
    /// resume` solves. `noun` is the kind of work, such as "backup", and `names` are its collections.
    fn add_unfinished_job_finding(
        &mut self,
        id: &JobId,
        noun: &str,
        names: &[&str],
        is_running: bool,
        loss_remark: &str,
    ) {
        let what = format!("{noun} {id} of {}", join_first_few_names(names));
        let finding = if is_running {
            Finding::good_news("jobs", format!("{what} is running"))
        } else {
            let message = format!("{what} is unfinished{loss_remark}");
            Finding::problem_of_job("jobs", message, &printed::jobs_resume(&id))
        };
        self.findings.push(finding.with_collections(names));
    }

    /// Adds the finding for a temporary change that `job` has not undone: blocked writes on the server at `address`, or
    /// tenants that a stopped job has left active. Blocked writes are no problem while the job runs, or if they were
    /// meant to outlast it. Their collection is added to `blocked_collections` in any case.
    /// `command` ends the job, which undoes the change.
    fn add_obligation_finding(
        &mut self,
        job: &State,
        obligation: &Obligation,
        address: &str,
        is_running: bool,
        command: &PrintedCommand,
    ) {
        let id = &job.job;
        let (topic, name, message) = match obligation {
            Obligation::BlockedWrites {
                url, collection, ..
            } if url == address => {
                self.blocked_collections.insert(collection.clone());
                ("shards", collection, format!("{obligation} by job {id}"))
            }
            Obligation::WokenTenants {
                collection,
                tenants,
                ..
            } if !is_running && !tenants.is_empty() => {
                let tenants =
                    join_first_few_names(&Vec::from_iter(tenants.iter().map(String::as_str)));
                (
                    "tenants",
                    collection,
                    format!("job {id} has left tenants of `{collection}` active: {tenants}"),
                )
            }
            _ => return,
        };
        let finding = if is_running || job.is_done && obligation.may_stay() {
            Finding::good_news(topic, format!("{message}, as requested"))
        } else {
            Finding::problem_of_job(topic, message, command)
        };
        self.findings.push(finding.with_collections(&[name]));
    }

    /// Adds a finding for each standby whose source or target is the server at `address`. It is a problem if the
    /// standby is more than `max_lag` behind, has had no complete sync, or was written to by another program.
    pub fn add_standby_findings(
        &mut self,
        state: &StateDir,
        address: &str,
        request: &StatusRequest,
    ) -> Result<()> {
        let all = StandbyLag::read_all(&StateDir::look(state.persistent_dir_path()))?;
        let own = all
            .iter()
            .filter(|it| it.source_address == address || it.address == address);
        for it in own.filter(|it| !all.iter().any(|other| it.is_reversed_by(other))) {
            let lag = it.synced.map(time_since);
            let what = format!("`{}` at {}", it.name, it.address);
            let message = match lag {
                Some(lag) => format!("{what} is {} behind", format_rough_duration(lag)),
                None => format!("{what} has had no complete sync"),
            };
            let finding = if it.is_promoted {
                let message =
                    format!("{what} is no longer a standby: another program has written to it");
                let remedy = format!(
                    "if applications use it now, sync in the other direction with --adopt, or \
                     remove its record `{}`; otherwise delete that collection and sync again",
                    it.folder.display()
                );
                Finding::problem("standbys", message, remedy)
            } else if lag.is_some_and(|lag| lag <= request.max_lag) {
                Finding::good_news("standbys", message)
            } else {
                Finding::problem(
                    "standbys",
                    message,
                    lagging_standby_remedy(it, state, address),
                )
            };
            self.findings.push(finding.with_collections(&[&it.name]));
        }
        Ok(())
    }
}

/// The remedy for a standby that is too far behind: the `col copy --sync` command that updates it, and the record to
/// remove if it is no longer a standby. `address` is that of the server that `status` checks.
fn lagging_standby_remedy(standby: &StandbyLag, state: &StateDir, address: &str) -> String {
    let mut sync = PrintedCommand::of(Verb::Copy, &standby.source)
        .operands([&standby.name])
        .with([Flag::Sync, Flag::Resume]);
    if standby.source_address != address {
        sync = sync.on_server(&standby.source_address);
    }
    if standby.address != standby.source_address {
        sync = sync.with([Flag::TargetUrl(standby.address.clone())]);
    }
    format!(
        "`{}` with the other flags of its syncs; if it is no standby any more, remove its record \
         `{}`",
        sync.with([Flag::StateDir(
            state.persistent_dir_path().display().to_string()
        )]),
        standby.folder.display()
    )
}
