//! Finds the unfinished jobs that a refused command with `--resume` may have meant. A hint names them; nothing is
//! continued.
//!
//! A job counts only if the command has its id, its source or its target. An id is enough by itself. A name also needs
//! the job's verb and server, because many jobs use the same names.

use std::path::Path;

use super::continued::{ReadFirstCommand, candidates};
use super::job::RecordedJob;
use super::kind::ExactKind;
use super::list::JobList;
use super::runs::{RunState, RunStatus};
use crate::catalog::split_collection_from_archive_name;
use crate::error::Result;
use crate::job::{JobId, JobKind};
use crate::journal::{Listed, State, StateDir};
use crate::model::address::Address;
use crate::model::{is_meant, is_pattern};

/// A shorter word may be the start of an id by chance.
const MIN_ID_PREFIX: usize = 4;

/// What a refused command has named.
pub(crate) struct TypedWords {
    pub kind: JobKind,
    /// The words that may be ids, collections, patterns or the names of archives.
    pub names: Vec<String>,
    /// The absolute paths that may be archives or destinations.
    pub paths: Vec<String>,
    /// The server of the command; `None` if a job at any server counts.
    pub server: Option<Address>,
    /// True if the server lacks a named collection. That may be the source of a job, which then cannot continue.
    pub lacks_collection: bool,
}

/// An unfinished job, or an unfinished run of several jobs.
pub(crate) struct MeantJob {
    pub id: JobId,
    /// What a resume carries out.
    pub kind: JobKind,
    /// The collections that are read by a backup or a clear, or written by a restore or a copy.
    pub collections: Vec<String>,
    pub is_running: bool,
    /// See [`RecordedJob::loss_remark`].
    pub loss_remark: &'static str,
}

impl TypedWords {
    fn has_id(&self, id: &JobId) -> bool {
        let mut words = self.names.iter();
        words.any(|it| it.len() >= MIN_ID_PREFIX && id.as_str().starts_with(it))
    }

    fn has_source_or_target(&self, state: &State) -> bool {
        let job = RecordedJob::of(state);
        let alias = (job.kind() == ExactKind::Backup).then(|| job.requested_name());
        let mut sources = job.settings().sources().chain(alias);
        if sources.any(|it| self.has_end(it)) {
            return !self.lacks_collection;
        }
        state.spec.identity.targets().any(|it| self.has_end(it))
    }

    /// True if a word is this collection or path. An archive also goes by its file name, and by its collection.
    fn has_end(&self, end: &str) -> bool {
        let file = Path::new(end).file_name().and_then(|it| it.to_str());
        let archived = file.and_then(split_collection_from_archive_name);
        // Deletions take no patterns, so a pattern must not lead to one either.
        let words = self.names.iter();
        let words = words.filter(|word| self.kind != JobKind::Clear || !is_pattern(word));
        let is_typed = |name: &str| words.clone().any(|word| is_meant(word, name));
        self.paths.iter().any(|path| path == end)
            || match file.zip(archived) {
                Some((file, (collection, _))) => is_typed(file) || is_typed(collection),
                None => file == Some(end) && is_typed(end),
            }
    }

    /// True if the job is at the command's server, or copies from there.
    fn has_server_of(&self, state: &State) -> bool {
        let source = state.source_reached.as_ref();
        let source = source.and_then(|it| Address::parse(&it.url).ok());
        self.server.as_ref().is_none_or(|server| {
            RecordedJob::of(state).is_at_host_and_port(server)
                || source.is_some_and(|it| it.is_same_server(server))
        })
    }
}

/// The jobs or runs whose ids are `typed`, or else the jobs whose source or target is, newest first. Jobs that
/// `jobs resume` cannot continue are left out.
pub(crate) fn by_typed_words(
    jobs: &StateDir,
    typed: &TypedWords,
    read: ReadFirstCommand,
) -> Result<Vec<MeantJob>> {
    let meant = |listed: &Listed, is_typed: &dyn Fn(&State) -> bool| {
        let state = listed.state.as_ref().ok()?;
        let job = RecordedJob::of(state);
        let is_resumable = job.partitioned_run_id().is_none() && !job.settings().is_piped();
        (is_resumable && is_typed(state)).then(|| MeantJob {
            id: state.job.clone(),
            kind: read(jobs, state).kind,
            collections: state.collection().split(", ").map(str::to_owned).collect(),
            is_running: listed.is_running,
            loss_remark: job.loss_remark(),
        })
    };

    let listed = JobList::with_work_left(jobs)?;
    let mut found = Vec::from_iter(
        listed
            .not_done()
            .filter_map(|it| meant(it, &|state| typed.has_id(&state.job))),
    );
    for run in RunState::all(jobs)? {
        if !typed.has_id(&run.id) {
            continue;
        }
        let members = JobList::for_run(jobs, &run.id)?;
        if run.status(&members) == RunStatus::Unfinished {
            let is_running = run
                .members(&members)
                .any(|job| members.get(&job.job).is_some_and(|it| it.is_running));
            let loss_remark = RecordedJob::loss_remark_of_any(run.members(&members));
            found.push(MeantJob {
                loss_remark,
                id: run.id,
                kind: run.kind,
                collections: run.collections,
                is_running,
            });
        }
    }
    if !found.is_empty() {
        return Ok(found);
    }

    let is_named = |state: &State| typed.has_server_of(state) && typed.has_source_or_target(state);
    let newest_first = candidates(jobs, &listed, Some(typed.kind), read)
        .into_iter()
        .rev();
    Ok(newest_first.filter_map(|it| meant(it, &is_named)).collect())
}
