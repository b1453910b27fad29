//! Archives from standard input and for standard output.
//!
//! An archive from standard input is copied into the state directory, because it is read several times. An archive for
//! standard output is streamed; the state directory holds only what is needed to check it.

use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::commands::session::Session;
use crate::disk;
use crate::disk::SyncFile as _;
use crate::error::{Error, IoContext as _, Kind, Result};
use crate::job::JobId;

/// A file that no job needs is deleted after this time. Until then, a run that has just started may need it.
const KEPT: Duration = Duration::from_secs(24 * 3600);

/// Copies an archive from `input` into the state directory. The same archive always gets the same path, so that its job
/// can be resumed with the same command.
pub fn receive(session: &Session, input: &mut dyn Read) -> Result<PathBuf> {
    let folder = folder(session)?;
    session.state.check_space()?;
    let unfinished = folder.join(format!("copy-{}", JobId::random()));
    let hash = copy(input, &unfinished).inspect_err(|_| {
        // The first error is the one to report. The next run deletes what is left.
        let _ = fs::remove_file(&unfinished);
    })?;
    let doing = || COPYING.to_owned();
    let folder = folder.join(format!("in-{}", &hash.to_hex()[..16]));
    disk::make_folders(&folder).doing(doing)?;
    let path = folder.join("archive");
    fs::rename(unfinished, &path).doing(doing)?;
    disk::sync_folder(&folder).doing(doing)?;
    Ok(path)
}

const COPYING: &str = "cannot copy standard input into the state directory";

/// Copies `input` to a new file and returns its hash.
fn copy(input: &mut dyn Read, path: &Path) -> Result<blake3::Hash> {
    let doing = || COPYING.to_owned();
    let mut copy = disk::new_temporary(path).doing(doing)?;
    let (mut hasher, mut buffer) = (blake3::Hasher::new(), vec![0; 1 << 20]);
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

/// Passes the bytes of an archive on, such as to standard output. The backup is done when the last byte was accepted.
#[derive(Clone)]
pub struct Delivery(Arc<Deliver>);

type Deliver = dyn Fn(&[u8]) -> io::Result<()> + Send + Sync;

impl std::fmt::Debug for Delivery {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Delivery")
    }
}

impl Delivery {
    /// `deliver` gets the next bytes. It blocks while its reader is slow.
    pub fn by(deliver: impl Fn(&[u8]) -> io::Result<()> + Send + Sync + 'static) -> Self {
        Delivery(Arc::new(deliver))
    }

    /// Delivers the next bytes.
    pub(crate) async fn send(&self, bytes: Vec<u8>) -> Result<()> {
        let deliver = self.0.clone();
        let sent = tokio::task::spawn_blocking(move || deliver(&bytes)).await;
        sent.unwrap_or_else(|cause| Err(io::Error::other(cause)))
            .map_err(|cause| {
                Error::new(Kind::Failed, "cannot write the archive to standard output")
                    .with_cause(cause)
            })
    }
}

/// A new folder for the working files of an archive that goes to standard output. A dry run only gets its name.
pub fn outgoing(session: &Session) -> Result<PathBuf> {
    let name = format!("out-{}", JobId::random());
    if session.is_dry_run {
        return Ok(session.state.pipes().join(name));
    }
    let folder = folder(session)?.join(name);
    disk::make_folders(&folder).doing(|| format!("cannot create `{}`", folder.display()))?;
    Ok(folder)
}

/// Deletes the folder of an archive, unless a job can still be resumed with it.
pub fn release(session: &Session, folder: &Path) -> Result<()> {
    match is_needed(session, folder)? {
        true => Ok(()),
        false => match fs::remove_dir_all(folder) {
            // Another run with the same archive was faster.
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.doing(|| format!("cannot delete `{}`", folder.display())),
        },
    }
}

/// The folder of such archives, without those that killed runs have left.
fn folder(session: &Session) -> Result<PathBuf> {
    let folder = session.state.pipes();
    let doing = || format!("cannot create `{}`", folder.display());
    disk::make_folders(&folder).doing(doing)?;
    for entry in fs::read_dir(&folder).doing(doing)?.flatten() {
        let age = entry.metadata().and_then(|about| about.modified());
        let is_old = age.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > KEPT));
        let path = entry.path();
        if is_old && !is_needed(session, &path)? {
            // What cannot be deleted does no harm.
            let _ = match path.is_dir() {
                true => fs::remove_dir_all(path),
                false => fs::remove_file(path),
            };
        }
    }
    Ok(folder)
}

/// True if an unfinished job reads or writes the file or folder.
fn is_needed(session: &Session, path: &Path) -> Result<bool> {
    let path = path.display().to_string();
    let jobs = session.state.unsettled_jobs()?;
    Ok(jobs.iter().any(|job| match &job.state {
        Ok(state) => {
            let identity = &state.spec.identity;
            !state.is_done && (identity.source.contains(&path) || identity.target.contains(&path))
        }
        // Nobody knows what it needs.
        Err(_) => true,
    }))
}
