//! Checks the folder of a backup, which may be on a network share: that it is mounted, and that it takes the format.
//!
//! Without the mount, a backup would create the folder on the disk below the mount point, and the next mount would hide
//! its archives. The finished jobs in the state directory are the proof that the folder had archives. An unfinished job
//! proves that the folder existed. Without either, nothing is refused.

use std::path::Path;

use crate::archive::Format;
use crate::commands::request::BackupOptions;
use crate::disk;
use crate::error::{Error, Kind, Result};
use crate::journal::{State, StateDir};
use crate::live::lookup;
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::recorded::notes::{ARCHIVE, time_since};
use crate::recorded::{RecordedJob, past, unfinished};
use crate::session::{Session, Unfinished};
use crate::storage::{self, Local, Storage as _};

/// The folder at a destination that holds the records of runs. The folder stays when all archives are deleted.
const RUNS: &str = ".runs";

/// Fails with [`Kind::NotFound`] if the local `destination` of a profile shows no sign of backups, although a backup of
/// this state directory has written there. That happens when a network share is not mounted. Changes nothing.
pub(crate) fn check_destination_not_vanished(state: &StateDir, destination: &Path) -> Result<()> {
    if storage::is_remote(destination) || has_signs_of_backups(&Local::at(destination))? {
        return Ok(());
    }
    let place = lookup::absolute_path(destination)?;
    let Some(last) = past::last_backup_into(state, &place)? else {
        return Ok(());
    };
    let message = format!(
        "the destination of the profile is gone with its archives: `{place}` {}, but job {} has written an archive there",
        if destination.exists() {
            "has none"
        } else {
            "does not exist"
        },
        last.job
    );
    Err(Error::new(Kind::NotFound, message)
        .with_nothing_written()
        .with_hint(format!(
            "mount it again; or, to start over without these archives, {}run `{}` once",
            if destination.exists() {
                ""
            } else {
                "create the folder and "
            },
            PrintedCommand::new(Verb::Backup).with([Flag::Output(place)])
        )))
}

/// True if `destination` is a local folder that does not exist.
pub(in crate::commands) fn is_destination_gone(destination: &Path) -> bool {
    !storage::is_remote(destination) && matches!(destination.try_exists(), Ok(false))
}

/// Fails with [`Kind::NotFound`] if the backup `job` has written to a local folder that is gone, unless the user wants to
/// start over. With `may_expire`, a job that is too old to be resumed only causes a warning.
pub(in crate::commands) fn check_destination_of_job(
    session: &Session,
    job: &State,
    may_expire: bool,
) -> Result<()> {
    let place = &job.spec.identity.target;
    if !ARCHIVE.is_in(job)
        || RecordedJob::of(job).settings().is_piped()
        || session.unfinished == Unfinished::Restart
        || !is_destination_gone(Path::new(place))
    {
        return Ok(());
    }
    let message = format!(
        "the destination of job {} is gone: `{place}` does not exist",
        job.job
    );
    if may_expire && time_since(job.started_at()?) > session.resume_within {
        let warning = format!("{message}; it is created again, so check that its disk is mounted");
        session.alert(&warning);
        return Ok(());
    }
    Err(Error::new(Kind::NotFound, message)
        .with_kept("the job is unchanged, and nothing was created")
        .with_hint("mount the disk and run the command again; or create the folder, and the backup starts over"))
}

/// Fails if the `destination` of a profile is gone while a backup into it is unfinished, however old that backup is.
pub(crate) fn check_destination_of_profile(session: &Session, destination: &Path) -> Result<()> {
    check_destination_not_vanished(&session.state, destination)?;
    let place = lookup::absolute_path(destination)?;
    unfinished::backups_into(&session.state, &place)?
        .iter()
        .try_for_each(|job| check_destination_of_job(session, job, false))
}

/// Creates the folder `.runs` in a local `destination`, so that [`check_destination_not_vanished`] accepts the
/// destination even when it has no archives.
pub(crate) fn mark_as_backup_destination(
    destination: &Path,
    is_group_readable: bool,
) -> Result<()> {
    let mut folder = Local::at(destination);
    if is_group_readable {
        folder = folder.readable_by_group();
    }
    if storage::is_remote(destination) || folder.is_folder(RUNS)? {
        return Ok(());
    }
    folder.make_folder(RUNS)
}

/// Fails if the folder cannot take the archive, as with a mounted object store: a single file is changed in place, and a
/// folder archive is renamed at the end. The folder must exist.
pub(super) fn check_folder_supports_format(request: &BackupOptions) -> Result<()> {
    let folder = &request.destination;
    if request.is_append_only || storage::is_remote(folder) || request.delivery.is_some() {
        return Ok(());
    }
    if request.format != Format::Json {
        if disk::can_rename_folders(folder)? {
            return Ok(());
        }
        let place = folder.display();
        let message = format!("the file system of `{place}` cannot rename a folder");
        return Err(Error::new(Kind::Failed, message).with_hint(
            "if it is a mounted object store, name the bucket itself, such as `gs://BUCKET/FOLDER`",
        ));
    }
    let hinted = |error: Error| match error.kind() {
        Kind::Failed => error.with_hint("pass --format jsonl, which writes each file once"),
        _ => error,
    };
    disk::probe(folder, |file| {
        disk::check_changeable(file, folder).map_err(hinted)
    })
}

fn has_signs_of_backups(folder: &Local) -> Result<bool> {
    Ok(folder.is_folder(RUNS)?
        || folder
            .list("")?
            .iter()
            .any(|(name, _)| Local::name_indicates_backup_folder(name)))
}
