//! The combined result of a command over several collections or archives.

use std::collections::BTreeSet;

use crate::commands::request::LeftOut;
use crate::commands::restore::drill::DrillResult;
use crate::count::some_of;
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Reporter};
use crate::inventory::new_archives::NewArchives;
use crate::inventory::{PrunePlan, PrunedArchives};
use crate::job::JobId;
use crate::recorded::is_resumable_exit_code;
use crate::session::Outcome;

/// The results and errors of all jobs of a request. Only exit code 0 means that the whole request is done.
#[derive(Debug, Default)]
#[must_use = "a request may have failed"]
pub struct Outcomes {
    finished: Vec<(String, Outcome)>,
    failures: Vec<(String, Kind)>,
    /// A copy of the error of each failure.
    errors: Vec<LeftOut>,
    /// The run that the jobs belong to, if one is kept.
    pub(crate) run: Option<JobId>,
    left_out: BTreeSet<String>,
    /// The collections that a pattern has matched and that were deleted during the run.
    pub(super) vanished: Vec<String>,
    /// The last error, with the collection or the verb that has failed.
    pub(crate) error: Option<(String, Error)>,
    /// The plans and the results of the prunes that have followed the backups.
    pub(crate) pruned: Vec<(PrunePlan, PrunedArchives)>,
    /// What the finished drills have found.
    pub(crate) drilled: Vec<DrillResult>,
    /// True if this process has only planned a partitioned job or run a share of it, so that another process reports
    /// the job's result.
    pub(crate) is_step: bool,
    /// For a partitioned job that this process has found unfinished: the number of shares, and those that are missing.
    pub(crate) shares: Option<(u32, Vec<u32>)>,
}

impl Outcomes {
    /// The exit code of the command line for this result.
    pub fn exit_code(&self) -> u8 {
        combined_exit_code(self.exit_codes_by_subject().map(|(_, code)| code))
    }

    /// Returns the exit code of each job that has finished or failed, with the job's subject: its collection, or its
    /// verb.
    pub(super) fn exit_codes_by_subject(&self) -> impl Iterator<Item = (&str, u8)> {
        let finished = self.finished().map(|(subject, it)| (subject, it.exit_code));
        let failed = self.failures.iter();
        finished.chain(failed.map(|(subject, kind)| (subject.as_str(), kind.exit_code())))
    }

    /// The jobs that have reached their end, each with its subject: the collection of a backup or a clear, or
    /// the verb of a job that has several.
    pub fn finished(&self) -> impl Iterator<Item = (&str, &Outcome)> {
        self.finished
            .iter()
            .map(|(subject, outcome)| (subject.as_str(), outcome))
    }

    /// The last error. Earlier ones were reported as warnings.
    pub fn error(&self) -> Option<&Error> {
        self.error.as_ref().map(|(_, error)| error)
    }

    /// Returns a copy of the last error with which `subject`, a collection or a verb, has failed.
    pub(super) fn error_of_subject(&self, subject: &str) -> Option<Error> {
        let found = self.errors.iter().rfind(|it| it.subject == subject);
        found.map(LeftOut::to_error)
    }

    /// Empty outcomes for a process that only plans a partitioned job or runs one of its shares.
    pub(super) fn for_planning_or_share() -> Self {
        Outcomes {
            is_step: true,
            ..Outcomes::default()
        }
    }

    /// Adds the result or the error of one job. The last error becomes the error of the command, and the error before
    /// it is then reported as a warning.
    pub(crate) fn add_job_result(
        &mut self,
        reporter: &dyn Reporter,
        subject: &str,
        outcome: Result<Outcome>,
    ) {
        match outcome {
            Ok(outcome) => self.finished.push((subject.to_owned(), outcome)),
            Err(error) => {
                self.failures.push((subject.to_owned(), error.kind()));
                self.errors.push(LeftOut::from_error(subject, &error));
                if let Some((failed, earlier)) = self.error.replace((subject.to_owned(), error)) {
                    let hint = if self.left_out.contains(&failed) {
                        earlier.hint()
                    } else {
                        None
                    };
                    let hint = hint.map(|it| format!("; {it}")).unwrap_or_default();
                    reporter.event(&Event::Warning(&format!(
                        "`{failed}` failed: {earlier}{hint}"
                    )));
                }
            }
        }
    }

    /// Adds the error of a part of the request that has failed before any job started. No resume retries that part, so
    /// the error's hint is always shown, unless another error speaks for it.
    pub(super) fn add_early_failure(&mut self, reporter: &dyn Reporter, part: &LeftOut) {
        if part.is_named_elsewhere {
            self.failures
                .push((part.subject.clone(), part.to_error().kind()));
            self.errors.push(part.clone());
            return;
        }
        self.left_out.insert(part.subject.clone());
        self.add_job_result(reporter, &part.subject, Err(part.to_error()));
    }

    /// Adds the names of the finished collections to the last error's text about what is kept. That text would
    /// otherwise speak only of the collection that has failed.
    pub(super) fn mention_finished_in_error(&mut self) {
        let names: Vec<&str> = self.finished.iter().map(|(name, _)| &**name).collect();
        if let Some((subject, error)) = self.error.take_if(|_| !names.is_empty()) {
            let own = error.kept().map(|kept| format!("{kept} (`{subject}`); "));
            let kept = format!("{}finished: {}", own.unwrap_or_default(), some_of(&names));
            self.error = Some((subject, error.with_kept(kept)));
        }
    }

    /// True if a collection has failed, so that `--fail-fast` begins no other. A backup whose archive counts as complete
    /// in `new` has not failed, and a flag such as `--with-access` is no collection. The later collections would never
    /// be saved otherwise, because those causes last.
    pub(super) fn has_failed_collection(&self, new: &NewArchives) -> bool {
        let mut failed = self.failures.iter();
        let mut finished = self.finished();
        failed.any(|(subject, _)| !subject.starts_with("--"))
            || !finished.all(|(_, outcome)| new.counts_as_success(outcome))
    }

    /// True if a collection or a flag has failed.
    pub(super) fn has_failure(&self, new: &NewArchives) -> bool {
        !self.failures.is_empty() || self.has_failed_collection(new)
    }

    /// True if the user has stopped the command.
    pub(crate) fn is_interrupted(&self) -> bool {
        self.failures
            .iter()
            .any(|(_, kind)| *kind == Kind::Interrupted)
    }
}

/// The exit code of a command whose parts have these `codes`. It is 4 or 5 if any part can be resumed; 4 comes first,
/// because the user stopped the run. Otherwise it is the only code other than 0, or 1 if there are several different
/// ones.
pub(crate) fn combined_exit_code(codes: impl Iterator<Item = u8>) -> u8 {
    let bad: BTreeSet<u8> = codes.filter(|code| *code != 0).collect();
    match (
        bad.iter().find(|code| is_resumable_exit_code(**code)),
        bad.first(),
    ) {
        (Some(code), _) => *code,
        (None, Some(code)) if bad.len() == 1 => *code,
        (None, Some(_)) => Kind::Failed.exit_code(),
        (None, None) => 0,
    }
}
