//! Reads with which archives and options an earlier restore began.

use std::path::Path;

use super::ArchivePlan;
use crate::commands::request::{LeftOut, Request, RestoreAllRequest, RestoreOptions, Work};
use crate::error::Result;
use crate::journal::State;
use crate::receiver::are_all_written_targets_gone;
use crate::recorded::notes::HAS_ITS_ARCHIVE;
use crate::recorded::{RecordedJob, continued};
use crate::session::Session;
use crate::session::server::Server;
use crate::weaviate::Role;

/// An earlier restore job, with the options that it has recorded. `col restore --all` uses it to continue or skip the
/// work of that job.
#[derive(Clone)]
pub(crate) struct EarlierRestore {
    pub job: State,
    pub options: Vec<RestoreOptions>,
    pub left_out: Vec<LeftOut>,
    pub has_access: bool,
}

/// One archive of an [`EarlierRestore`].
pub(crate) struct EarlierArchive<'a> {
    pub path: &'a Path,
    /// The name of the archived collection.
    pub collection: &'a str,
    /// True if the archive was found damaged before anything of it was written.
    pub is_damaged: bool,
}

impl EarlierRestore {
    /// The unfinished job that restores what is `wanted`, if there is one. That job keeps its archives, whatever has
    /// been backed up since it began.
    pub fn find_unfinished(session: &Session, wanted: &RestoreAllRequest) -> Result<Option<Self>> {
        let own = continued::by_destination(&session.state, &wanted.source)?;
        own.map_or(Ok(None), |job| EarlierRestore::load_for_job(session, job))
    }

    /// True if none of the collections that the job has written exists any more on its server, so that a new job loses
    /// nothing.
    pub async fn are_all_targets_gone(&self, session: &Session, server: &Server) -> Result<bool> {
        are_all_written_targets_gone(session, &*server.new_client(Role::Target)?, &self.job).await
    }

    pub(super) fn load_for_job(session: &Session, job: State) -> Result<Option<Self>> {
        let jobs = &session.state;
        let id = &job.job;
        let request = Request::load(&jobs.folder(id), |name| jobs.read_about(id, name))?;
        Ok(request.and_then(|request| EarlierRestore::from_request(job, request)))
    }

    /// The `job` with its recorded `request`; `None` if that is no restore.
    pub fn from_request(job: State, request: Request) -> Option<Self> {
        let Work::Restore(options) = request.work else {
            return None;
        };
        Some(EarlierRestore {
            job,
            options,
            left_out: request.left_out,
            has_access: request.access.is_some(),
        })
    }

    /// The archives of the job, one for each of its collections.
    pub fn archives(&self) -> impl Iterator<Item = EarlierArchive<'_>> {
        let names = &self.job.spec.identity.collections;
        (0..)
            .zip(self.options.iter().zip(names))
            .map(|(member, (options, name))| EarlierArchive {
                path: &options.archive,
                collection: name,
                is_damaged: RecordedJob::of(&self.job).has_damaged_archive(member),
            })
    }

    /// The options with which the earlier job restored the collection of `planned`. `None` if the job had another
    /// archive for that collection, or has failed to restore that archive.
    pub(super) fn options_if_same_archive(&self, planned: &ArchivePlan) -> Option<&RestoreOptions> {
        let member = RecordedJob::of(&self.job)
            .member_restoring(planned.archive.hash(), planned.target.name.as_str())?;
        let note = HAS_ITS_ARCHIVE.of_member(member);
        let has_failed = self.job.is_done && note.of(&self.job).ok()? == Some(false);
        if has_failed {
            return None;
        }
        self.options.get(member as usize)
    }
}
