//! Reads with which archives and options an earlier restore began.

use std::path::PathBuf;

use super::ArchivePlan;
use super::damage::has_damaged_archive;
use crate::commands::receiver::are_all_written_targets_gone;
use crate::commands::request::{LeftOut, Request, RestoreAllRequest, RestoreOptions, Work};
use crate::commands::session::Session;
use crate::commands::session::notes::HAS_ITS_ARCHIVE;
use crate::commands::session::server::Server;
use crate::error::Result;
use crate::job::{Identity, JobKind};
use crate::journal::State;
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

impl EarlierRestore {
    /// The unfinished job that restores what is `wanted`, if there is one. That job keeps its archives, whatever has
    /// been backed up since it began.
    pub fn find_unfinished(session: &Session, wanted: &RestoreAllRequest) -> Result<Option<Self>> {
        let identity = Identity {
            settings: wanted.job_identity_settings().to_vec(),
            ..Identity::of(JobKind::Restore, "", "")
        };
        if let Some(checkpoint) = session.state.checkpoint() {
            checkpoint.fetch_log(&checkpoint.log_name(&identity.key()))?;
        }
        let mut jobs = session
            .state
            .jobs_with_work_left()?
            .into_iter()
            .flat_map(|it| it.state);
        let own = jobs.find(|job| !job.is_done && job.spec.identity.is_about_the_same(&identity));
        own.map_or(Ok(None), |job| EarlierRestore::load_for_job(session, job))
    }

    /// True if none of the collections that the job has written exists any more on its server, so that a new job loses
    /// nothing.
    pub async fn are_all_targets_gone(&self, session: &Session, server: &Server) -> Result<bool> {
        are_all_written_targets_gone(session, &*server.new_client(Role::Target)?, &self.job).await
    }

    pub(super) fn load_for_job(session: &Session, job: State) -> Result<Option<Self>> {
        let (jobs, id) = (&session.state, &job.job);
        let request = Request::load(&jobs.folder(id), |name| jobs.read_about(id, name))?;
        Ok(request.and_then(|request| match request.work {
            Work::Restore(options) => Some(EarlierRestore {
                job,
                options,
                left_out: request.left_out,
                has_access: request.access.is_some(),
            }),
            _ => None,
        }))
    }

    /// The archives of the job, each with the name of its collection and whether it was found damaged before anything
    /// of it was written.
    pub fn archives_with_damage_state(&self) -> impl Iterator<Item = (&PathBuf, &str, bool)> {
        let names = &self.job.spec.identity.collections;
        let each = (0..).zip(self.options.iter().zip(names));
        each.map(|(member, (it, name))| {
            (
                &it.archive,
                name.as_str(),
                has_damaged_archive(&self.job, member),
            )
        })
    }

    /// The options with which the earlier job restored the collection of `planned`. `None` if the job had another
    /// archive for that collection, or has failed to restore that archive.
    pub(super) fn options_if_same_archive(&self, planned: &ArchivePlan) -> Option<&RestoreOptions> {
        let identity = &self.job.spec.identity;
        let mut pairs = identity.targets().zip(identity.archive_hash.split(", "));
        let place =
            pairs.position(|it| it == (planned.target.name.as_str(), planned.archive.hash()))?;
        let note = HAS_ITS_ARCHIVE.of_member(place.try_into().ok()?);
        let has_failed = self.job.is_done && note.of(&self.job).ok()? == Some(false);
        self.options.get(place).filter(|_| !has_failed)
    }
}
