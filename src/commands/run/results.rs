//! Says what has become of each collection of a command, for scripts that read its summary.
//!
//! [`Outcomes`] has one entry for each job, and none for a collection that no job has reached. A restore or a copy is one
//! job for several collections, whose own results are in its report. This module turns both into one list. What it
//! cannot read it leaves unknown, and never calls complete or verified.

use std::path::Path;

use serde_json::Value;

use super::Outcomes;
use crate::catalog::split_collection_from_archive_name;
use crate::commands::request::{LeftOut, Request, RestoreOptions, Work};
use crate::error::Error;
use crate::job::{JobId, Verdict};
use crate::journal::{State, StateDir};
use crate::model::CollectionName;
use crate::recorded::{RecordedJob, is_verdict_exit_code, past};

/// The result of a command for one of its collections: exit code, error, archive and job.
#[derive(Debug, Default)]
pub struct CollectionResult {
    /// The name of the collection; for a restore or a copy, that of the target. `None` for an archive that could not be
    /// read and whose name does not tell.
    pub(crate) collection: Option<String>,
    /// The exit code for this collection; `None` if the command ended before it reached the collection.
    pub(crate) exit_code: Option<u8>,
    pub(crate) error: Option<Error>,
    /// The archive that was written, or that a restore reads.
    pub(crate) archive: Option<String>,
    /// Whether a comparison has found the collection equal; `None` if it was not compared.
    pub(crate) is_verified: Option<bool>,
    pub(crate) job: Option<JobId>,
}

impl CollectionResult {
    /// The result for a collection that needs no job, because the earlier `job` has restored it from this archive.
    pub(crate) fn for_already_restored_collection(
        request: &RestoreOptions,
        job: &JobId,
        verdict: Option<Verdict>,
    ) -> Self {
        CollectionResult {
            collection: restore_target_name(request),
            exit_code: Some(verdict.unwrap_or(Verdict::Complete).exit_code()),
            is_verified: if request.verify {
                verdict.map(|it| it == Verdict::Complete)
            } else {
                None
            },
            job: Some(job.clone()),
            archive: Some(request.archive.display().to_string()),
            ..CollectionResult::default()
        }
    }

    fn set_error(&mut self, error: Error) {
        self.exit_code = Some(error.kind().exit_code());
        self.error = Some(error);
    }
}

impl Outcomes {
    /// One result for each collection of `request`. `started` are the jobs that this process has worked on.
    pub(crate) fn results_by_collection(
        &self,
        request: &Request,
        jobs: &StateDir,
        started: &[JobId],
    ) -> Vec<CollectionResult> {
        let of_run = self
            .run
            .iter()
            .flat_map(|id| past::started_by_run(jobs, id));
        let own = started.iter().filter_map(|id| jobs.job(id)?.state.ok());
        let mut states = Vec::from_iter(of_run.chain(own));
        states.retain(|job| job.spec.identity.kind == request.work.kind());
        let mut all = match &request.work {
            Work::Restore(_) | Work::Copy(_) => {
                self.results_of_target_collections(&request.work, jobs, states.last())
            }
            work => {
                let names = work
                    .collections_with_own_job()
                    .into_iter()
                    .map(CollectionName::as_str);
                let names = names.filter(|name| !self.vanished.iter().any(|it| it == name));
                Vec::from_iter(names.map(|name| {
                    let job = states
                        .iter()
                        .rfind(|job| RecordedJob::of(job).requested_name() == name);
                    self.result_of_collection_job(name, jobs, job)
                }))
            }
        };
        if matches!(&request.work, Work::Backup(all) if all.iter().any(|it| it.delivery.is_some()))
        {
            all.iter_mut().for_each(|it| it.archive = None);
        }
        // A flag, such as --with-access, can be left out by itself, too, and is no collection.
        let left_out = request
            .left_out
            .iter()
            .filter(|it| !it.subject.starts_with("--"));
        all.extend(left_out.map(result_of_early_failure));
        all
    }

    /// Returns the exit code with the archive or the error that `subject`, a collection or a verb, has ended with.
    fn result_of_subject(&self, subject: &str) -> CollectionResult {
        let mut result = CollectionResult::default();
        if let Some((_, outcome)) = self.finished().find(|(name, _)| *name == subject) {
            result.exit_code = Some(outcome.exit_code);
            result.archive = outcome.archive.as_ref().map(|it| it.display().to_string());
        } else if let Some(error) = self.error_of_subject(subject) {
            result.set_error(error);
        }
        result
    }

    /// The result for a collection that has a job of its own, as in a backup or a clear.
    fn result_of_collection_job(
        &self,
        name: &str,
        jobs: &StateDir,
        job: Option<&State>,
    ) -> CollectionResult {
        let result = self.result_of_subject(name);
        let finished = if result.exit_code.is_some() && result.error.is_none() {
            job
        } else {
            None
        };
        CollectionResult {
            collection: Some(name.to_owned()),
            is_verified: finished.and_then(|job| has_passed_verification(jobs, job)),
            job: job.map(|it| it.job.clone()),
            ..result
        }
    }

    /// The results for the collections that one restore or copy writes.
    fn results_of_target_collections(
        &self,
        work: &Work,
        jobs: &StateDir,
        job: Option<&State>,
    ) -> Vec<CollectionResult> {
        let targets = match work {
            Work::Restore(all) => Vec::from_iter(
                all.iter()
                    .map(|it| (restore_target_name(it), Some(&it.archive))),
            ),
            Work::Copy(all) => {
                Vec::from_iter(all.iter().map(|it| (Some(it.name.to_string()), None)))
            }
            _ => Vec::new(),
        };
        let entries = job.map(|job| jobs.read_report_excerpt(&job.job).collections);
        let entries = entries.unwrap_or_default();
        let is_all_verified = job.and_then(|job| has_passed_verification(jobs, job));
        let mut all = Vec::new();
        for (place, (name, archive)) in targets.into_iter().enumerate() {
            let recorded = job.and_then(|job| job.spec.identity.targets().nth(place));
            let mut result = CollectionResult {
                collection: recorded.map(str::to_owned).or(name),
                archive: archive.map(|it| it.display().to_string()),
                is_verified: is_all_verified,
                job: job.map(|it| it.job.clone()),
                ..self.result_of_subject(&work.kind().to_string())
            };
            let entry = entries
                .iter()
                .find(|it| it["collection"].as_str() == result.collection.as_deref());
            entry
                .into_iter()
                .for_each(|it| apply_verdict_from_report(&mut result, it));
            all.push(result);
        }
        all
    }
}

/// Replaces the exit code of the whole job in `result` by the verdict in `entry`, the report's entry for this
/// collection, if the two differ.
fn apply_verdict_from_report(result: &mut CollectionResult, entry: &Value) {
    let code = entry["exit_code"]
        .as_u64()
        .and_then(|it| u8::try_from(it).ok());
    if code == result.exit_code || !code.is_some_and(is_verdict_exit_code) {
        return;
    }
    let was_compared = !entry["digests"].is_null() || !entry["target_digest"].is_null();
    let is_equal = code == Some(0) || result.is_verified == Some(true);
    result.is_verified = was_compared.then_some(is_equal);
    result.exit_code = code;
    result.error = None;
}

/// Whether the comparison of `job` has found no difference, as `jobs show` reports it; `None` if there was none.
fn has_passed_verification(jobs: &StateDir, job: &State) -> Option<bool> {
    let verdict = jobs.read_history(&job.job).final_verify_verdict();
    verdict.map(|it| it == Verdict::Complete)
}

/// The name of the target collection of a restore; `None` if that name cannot be told before a job has run.
fn restore_target_name(request: &RestoreOptions) -> Option<String> {
    let archived = request.opened.as_ref().map(|it| &it.header().collection);
    let name = request.name.as_ref().or(archived).map(ToString::to_string);
    name.or_else(|| collection_of_archive(&request.archive))
}

fn collection_of_archive(archive: &Path) -> Option<String> {
    let (name, _) = split_collection_from_archive_name(archive.file_name()?.to_str()?)?;
    Some(name.to_owned())
}

/// The result for a part of the request that has failed before the job. Its subject is a collection or the path of an
/// archive.
fn result_of_early_failure(part: &LeftOut) -> CollectionResult {
    let subject = &part.subject;
    let is_collection = CollectionName::parse(subject).is_ok();
    let mut result = CollectionResult {
        collection: is_collection
            .then(|| subject.clone())
            .or_else(|| collection_of_archive(subject.as_ref())),
        archive: (!is_collection).then(|| subject.clone()),
        ..CollectionResult::default()
    };
    result.set_error(part.to_error());
    result
}
