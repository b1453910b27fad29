//! The proofs that an archive is intact, and that a job's safety archive allows it to destroy objects.

use std::path::{Path, PathBuf};

use crate::archive::{Archive, Verdict};
use crate::error::Result;
use crate::job::{Member, TenantTally};
use crate::journal::{Note, NoteName, State};
use crate::live::lookup::absolute_path;
use crate::recorded::RecordedJob;
use crate::recorded::notes::SAFETY_PATH;
use crate::session::Session;

/// The note with the seal of that archive. Jobs of release 0.1.6 and earlier lack it.
const SAFETY_SEAL: Note<String> = Note::new(NoteName::SAVED_SEAL);

/// The proof that this process has read every stored byte of an archive, and of its base as far as the archive needs
/// that, and has found no damage.
pub(crate) struct IntactArchive {
    path: PathBuf,
    seal: String,
}

impl IntactArchive {
    /// Reads the whole archive, and decodes its objects if they can be decrypted.
    pub fn by_decoding(archive: &Archive) -> Result<(Self, Verdict)> {
        let verdict = archive.verify()?;
        Ok((IntactArchive::of(archive), verdict))
    }

    /// Decodes what a comparison has not read of the archive. The comparison has found these `tenants` in it.
    pub fn after_comparison(archive: &Archive, tenants: &[TenantTally]) -> Result<Self> {
        archive.verify_after_comparison(tenants)?;
        Ok(IntactArchive::of(archive))
    }

    /// Compares the stored bytes with their checksums, except those that were read since `archive` was opened. `stop`
    /// may end the check early.
    pub fn by_stored_bytes(archive: &Archive, stop: impl Fn() -> Result<()>) -> Result<Self> {
        archive.verify_stored_checksums(stop)?;
        Ok(IntactArchive::of(archive))
    }

    fn of(archive: &Archive) -> Self {
        IntactArchive {
            path: archive.path(),
            seal: archive.hash().to_owned(),
        }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn seal(&self) -> &str {
        &self.seal
    }
}

/// Tells the user of a resumed job that the check of the archive at `path` cannot continue from an earlier attempt.
pub(crate) fn announce_check_from_start(session: &Session, path: &Path) {
    session.emit_note(&format!("checking `{}` from its start", path.display()));
}

/// The proof that a job may delete or overwrite objects of a collection: it has promised no safety archive, or this
/// process has found that archive intact.
pub(crate) struct SafetyProof(());

/// What a job has recorded about the safety archive of one collection.
pub(crate) struct SafetyPromise {
    /// True if the job has promised a safety archive.
    pub is_made: bool,
    path: Option<String>,
    seal: Option<String>,
}

impl SafetyPromise {
    pub fn of_job(state: &State, member: Member) -> Result<Self> {
        let path = SAFETY_PATH.of_member(member).of(state)?;
        let has_setting = RecordedJob::of(state).settings().backs_up_first();
        Ok(SafetyPromise {
            is_made: path.as_ref().map_or(has_setting, |it| !it.is_empty()),
            path: path.filter(|it| !it.is_empty()),
            seal: SAFETY_SEAL.of_member(member).of(state)?,
        })
    }

    /// Records the path and the seal of a safety archive, or with `None` that the collection has nothing to save.
    /// Retention keeps every archive that the state of an unfinished job names.
    pub fn record(state: &mut State, member: Member, archive: Option<(&Path, Option<&str>)>) {
        let (path, seal) = archive.unzip();
        // A later attempt may have another working directory.
        let path = path.map(|it| absolute_path(it).unwrap_or_else(|_| it.display().to_string()));
        SAFETY_PATH
            .of_member(member)
            .set(state, &path.unwrap_or_default());
        if let Some(seal) = seal.flatten() {
            SAFETY_SEAL.of_member(member).set(state, &seal.to_owned());
        }
    }

    /// The path of the safety archive; `None` if the job has none, or has not recorded it.
    pub fn path(&self) -> Option<&Path> {
        self.path.as_deref().map(Path::new)
    }

    /// True if the job has promised a safety archive, and has not recorded where it is.
    pub fn lacks_path(&self) -> bool {
        self.is_made && self.path.is_none()
    }

    /// The proof that the promise is kept, given the archive that was found `intact` at its path; `None` if it is not.
    pub fn proof(&self, intact: Option<&IntactArchive>) -> Option<SafetyProof> {
        let is_it = |found: &IntactArchive| self.seal.as_ref().is_none_or(|it| *it == found.seal);
        (!self.is_made || self.path.is_some() && intact.is_some_and(is_it))
            .then_some(SafetyProof(()))
    }
}
