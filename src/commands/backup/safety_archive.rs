//! Keeps the promise of `--backup-to` while a clear or a replace runs: nothing is destroyed unless its archive is intact.
//!
//! The attempt that has made the archive has its proof from the backup. Every later attempt reads the stored bytes again,
//! but only once it is about to destroy something, so it still undoes what the job owes. A reader's mark at the
//! destination keeps the archive from the prunes of other machines until the job has ended.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::archive::split_path;
use crate::error::{Error, Kind, Remedy, Result};
use crate::inventory::read_marks::{self, ArchivesInUse};
use crate::inventory::record;
use crate::job::{JobId, Member};
use crate::journal::{State, StateDir};
use crate::live::lookup::absolute_path;
use crate::printed;
use crate::proof::{IntactArchive, SafetyPromise, SafetyProof, announce_check_from_start};
use crate::recorded::unfinished;
use crate::session::Session;
use crate::sync::Mutex;

/// A safety archive that this process relies on. Once this value is dropped, the archive stays protected from prunes
/// only if an unfinished job needs it.
pub(in crate::commands) struct SafetyArchive {
    session: Session,
    path: PathBuf,
    /// The proof of this attempt's last check, and the reader's mark that has protected the archive since.
    checked: Mutex<Option<(IntactArchive, ArchivesInUse)>>,
}

impl SafetyArchive {
    /// Takes charge of the archive that a backup has just made and verified.
    pub(super) fn protect_new(session: &Session, intact: IntactArchive) -> Result<Arc<Self>> {
        let archive = SafetyArchive::at(session, intact.path());
        let in_use = archive.protect()?;
        *archive.checked.lock() = Some((intact, in_use));
        Ok(archive)
    }

    fn at(session: &Session, path: &Path) -> Arc<Self> {
        Arc::new(SafetyArchive {
            session: session.clone(),
            path: path.to_owned(),
            checked: Mutex::default(),
        })
    }

    fn protect(&self) -> Result<ArchivesInUse> {
        let (storage, name) = split_path(&self.path, &self.session.context().policy)?;
        let in_use = ArchivesInUse::mark_safety_archive(&storage, name)?;
        in_use.warnings.iter().for_each(|it| self.session.warn(it));
        Ok(in_use)
    }

    /// Records the path and the seal of the archive in the state of a new job.
    pub fn record_in_state(&self, state: &mut State, member: Member) {
        let checked = self.checked.lock();
        let seal = checked.as_ref().map(|(intact, _)| intact.seal());
        SafetyPromise::record(state, member, Some((self.path.as_path(), seal)));
    }

    /// Reads the stored bytes, unless this attempt has done so and the archive was neither removed nor marked as
    /// damaged since.
    fn check(&self, promise: &SafetyPromise) -> Result<SafetyProof> {
        let session = &self.session;
        let mut checked = self.checked.lock();
        let (storage, name) = split_path(&self.path, &session.context().policy)?;
        let is_marked = record::is_marked_damaged(&*storage, name)?;
        if checked.is_none() || is_marked || !storage.exists(name)? {
            *checked = None;
            let archive = record::open_for_check(&storage, name)?;
            let in_use = self.protect()?;
            announce_check_from_start(session, &self.path);
            let intact = record::check_stored_bytes(&archive, || session.stop.check())?;
            if is_marked {
                record::mark_verified_or_warn(session, &archive, &intact, false)?;
            }
            *checked = Some((intact, in_use));
        }
        let proof = promise.proof(checked.as_ref().map(|(intact, _)| intact));
        proof.ok_or_else(|| {
            let message = format!("`{}` is another archive now", self.path.display());
            Error::new(Kind::Difference, message)
        })
    }

    /// True if an unfinished job has recorded this archive, or if that cannot be told.
    fn is_needed(&self, jobs: &StateDir) -> bool {
        let Ok(own) = absolute_path(&self.path).map(PathBuf::from) else {
            return true;
        };
        unfinished::any_may_need(jobs, |job| safety_archive_paths(job).contains(&own))
            .unwrap_or(true)
    }
}

impl Drop for SafetyArchive {
    fn drop(&mut self) {
        *self.checked.lock() = None;
        if !self.is_needed(&self.session.state) {
            read_marks::release_safety_archive(&self.path);
        }
    }
}

/// The paths of the safety archives that a job has recorded.
pub(in crate::commands) fn safety_archive_paths(job: &State) -> Vec<PathBuf> {
    let members = 0..job.spec.identity.collections.len().max(1) as Member;
    let promises = members.flat_map(|member| SafetyPromise::of_job(job, member));
    Vec::from_iter(promises.filter_map(|it| it.path().map(Path::to_owned)))
}

/// Lets prunes delete the safety archives of a job that is cancelled or replaced.
pub(in crate::commands) fn release_safety_archives(job: &State) {
    for path in safety_archive_paths(job) {
        read_marks::release_safety_archive(&path);
    }
}

/// Gives one collection of a running job the proofs with which it may delete or overwrite objects.
pub(in crate::commands) struct SafetyCheck {
    job: JobId,
    promise: SafetyPromise,
    archive: Option<Arc<SafetyArchive>>,
}

impl SafetyCheck {
    /// `made` is the safety archive of the collection, if this attempt has made it.
    pub fn new(
        session: &Session,
        state: &State,
        member: Member,
        made: Option<Arc<SafetyArchive>>,
    ) -> Result<Arc<Self>> {
        let promise = SafetyPromise::of_job(state, member)?;
        Ok(Arc::new(SafetyCheck {
            job: state.job.clone(),
            archive: made.or_else(|| promise.path().map(|it| SafetyArchive::at(session, it))),
            promise,
        }))
    }

    /// Fails unless the job has promised no safety archive, or that archive is intact. Call it right before the act.
    pub fn prove(&self) -> Result<SafetyProof> {
        let proof = match &self.archive {
            Some(archive) => archive.check(&self.promise),
            None => self.promise.proof(None).ok_or_else(|| {
                let message =
                    "an earlier release has not recorded its path, and its backup job is gone";
                Error::new(Kind::NotFound, message)
            }),
        };
        proof.map_err(|error| self.refusal(error))
    }

    /// Returns the refusal of [`SafetyCheck::prove`] if a read of the archive has failed with `error` because the archive
    /// is gone or damaged, and otherwise `error`.
    pub fn explain_failed_read(&self, error: Error) -> Error {
        match (&self.archive, error.kind()) {
            (Some(archive), Kind::NotFound | Kind::Difference | Kind::Incompatible) => {
                *archive.checked.lock() = None;
                self.prove().err().unwrap_or(error)
            }
            _ => error,
        }
    }

    fn refusal(&self, error: Error) -> Error {
        if error.is_transient() || matches!(error.kind(), Kind::Interrupted | Kind::Exhausted) {
            return error;
        }
        let job = &self.job;
        let put_back = self.archive.as_ref().map(|_| {
            let resume = printed::jobs_resume(job);
            format!("put an undamaged copy of the archive back and run `{resume}`; or ")
        });
        let hint = format!(
            "{}run `{}`, and then the first command again, which backs up what is left",
            put_back.unwrap_or_default(),
            printed::jobs_cancel(job)
        );
        // The error is a new one, so that it cannot pass for damage of the archive that a restore reads.
        let message = format!("job {job} needs the archive of --backup-to: {error}");
        Error::new(error.kind(), message)
            .with_kept("nothing more was deleted or overwritten")
            .with_remedy(Remedy::PutArchiveBack, hint)
    }
}
