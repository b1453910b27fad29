//! Archives from standard input and for standard output.
//!
//! An archive from standard input is copied into the state directory, because it is read several times. An archive for
//! standard output is streamed; the state directory holds only what is needed to check it.

use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::disk;
use crate::disk::SyncFile as _;
use crate::error::{Error, IoContext as _, Kind, Result};
use crate::job::JobId;
use crate::recorded::unfinished;
use crate::session::Session;

/// How long a copy of standard input, or the working folder of a streamed archive, is kept although no job needs it.
/// Until then, a command that has just started and has no job yet may need it.
const UNUSED_FILE_LIFETIME: Duration = Duration::from_secs(24 * 3600);

/// Copies an archive from `input` into the state directory. The same archive always gets the same path, so that its job
/// can be resumed with the same command.
pub fn receive(session: &Session, input: &mut dyn Read) -> Result<PathBuf> {
    let folder = prepare_pipes_folder(session)?;
    session.state.check_space()?;
    let unfinished = folder.join(format!("copy-{}", JobId::random()));
    let hash = save_and_hash_input(input, &unfinished).inspect_err(|_| {
        // The error of the copy is the one to report. A later command deletes a file that stays behind.
        let _ = fs::remove_file(&unfinished);
    })?;
    let doing = || COPY_FAILED_MESSAGE.to_owned();
    let folder = folder.join(format!("in-{}", &hash.to_hex()[..16]));
    disk::make_folders(&folder).doing(doing)?;
    let path = folder.join("archive");
    fs::rename(unfinished, &path).doing(doing)?;
    disk::sync_folder(&folder).doing(doing)?;
    Ok(path)
}

/// The error message for a failure to store the archive from standard input.
const COPY_FAILED_MESSAGE: &str = "cannot copy standard input into the state directory";

/// Copies `input` to a new file at `path`, makes the file durable, and returns the hash of its content. Fails if
/// `input` is empty.
fn save_and_hash_input(input: &mut dyn Read, path: &Path) -> Result<blake3::Hash> {
    let doing = || COPY_FAILED_MESSAGE.to_owned();
    let mut copy = disk::new_temporary(path).doing(doing)?;
    let mut hasher = blake3::Hasher::new();
    let mut buffer = vec![0; 1 << 20];
    loop {
        let count = match input.read(&mut buffer) {
            Err(cause) if cause.kind() == io::ErrorKind::Interrupted => continue,
            read => read.doing(|| "cannot read standard input".to_owned())?,
        };
        if count == 0 {
            break;
        }
        hasher.update(&buffer[..count]);
        copy.write_all(&buffer[..count]).doing(doing)?;
    }
    if hasher.count() == 0 {
        return Err(Error::new(Kind::Incompatible, "standard input is empty")
            .with_hint("check the command before the pipe"));
    }
    copy.sync_with_metadata().doing(doing)?;
    Ok(hasher.finalize())
}

/// The receiver of a streamed archive, such as standard output. The backup is done when the receiver has accepted the
/// last byte.
#[derive(Clone)]
pub struct Delivery(Arc<DeliverFn>);

/// A function that writes the next bytes of a streamed archive to its reader.
type DeliverFn = dyn Fn(&[u8]) -> io::Result<()> + Send + Sync;

impl std::fmt::Debug for Delivery {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Delivery")
    }
}

impl Delivery {
    /// Creates a receiver for a streamed archive that calls `deliver` with each next piece of the archive. `deliver`
    /// may block while its reader is slow.
    pub fn by(deliver: impl Fn(&[u8]) -> io::Result<()> + Send + Sync + 'static) -> Self {
        Delivery(Arc::new(deliver))
    }

    /// Passes the next bytes of the streamed archive to the receiver, on a thread that may block.
    pub(crate) async fn send_archive_bytes(&self, bytes: Vec<u8>) -> Result<()> {
        let deliver = self.0.clone();
        let sent = tokio::task::spawn_blocking(move || deliver(&bytes)).await;
        sent.unwrap_or_else(|cause| Err(io::Error::other(cause)))
            .map_err(|cause| {
                Error::new(Kind::Failed, "cannot write the archive to standard output")
                    .with_cause(cause)
            })
    }
}

/// Creates a folder in the state directory for the working files of an archive that is streamed to standard output, and
/// returns its path. A dry run gets the path, but nothing is created.
pub fn outgoing(session: &Session) -> Result<PathBuf> {
    let name = format!("out-{}", JobId::random());
    if session.is_dry_run {
        return Ok(session.state.pipes().join(name));
    }
    let folder = prepare_pipes_folder(session)?.join(name);
    disk::make_folders(&folder).doing(|| format!("cannot create `{}`", folder.display()))?;
    Ok(folder)
}

/// Deletes the folder of an archive from standard input or for standard output, unless an unfinished job still needs
/// that folder to resume.
pub fn release(session: &Session, folder: &Path) -> Result<()> {
    if unfinished_job_needs_path(session, folder)? {
        Ok(())
    } else {
        disk::remove_folder(folder).doing(|| format!("cannot delete `{}`", folder.display()))
    }
}

/// True if `archive` is the copy of standard input, which is deleted when its job is done.
pub(crate) fn is_received(session: &Session, archive: &Path) -> bool {
    std::path::absolute(session.state.pipes()).is_ok_and(|folder| archive.starts_with(folder))
}

/// Creates the folder of the state directory that holds the archives from standard input and for standard output, and
/// returns its path. Also deletes the old entries that killed commands have left there and that no job needs.
fn prepare_pipes_folder(session: &Session) -> Result<PathBuf> {
    let folder = session.state.pipes();
    let doing = || format!("cannot create `{}`", folder.display());
    disk::make_folders(&folder).doing(doing)?;
    for entry in fs::read_dir(&folder).doing(doing)?.flatten() {
        let age = entry.metadata().and_then(|about| about.modified());
        let is_old =
            age.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > UNUSED_FILE_LIFETIME));
        let path = entry.path();
        if is_old && !unfinished_job_needs_path(session, &path)? {
            // An entry that cannot be deleted does no harm.
            let _ = if path.is_dir() {
                fs::remove_dir_all(path)
            } else {
                fs::remove_file(path)
            };
        }
    }
    Ok(folder)
}

/// True if an unfinished job reads or writes the file or folder at `path`, or may do so because its state is
/// unreadable.
fn unfinished_job_needs_path(session: &Session, path: &Path) -> Result<bool> {
    unfinished::any_may_use_path(&session.state, &path.display().to_string())
}
