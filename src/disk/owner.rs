//! Gives what root creates in the folders of another user to that user, whose scheduled backups could not read it otherwise.
//!
//! That user can replace any name in these folders at any time. So the owner is set only on an open file, which is reached
//! from the open folder without following a link.
//!
//! No other module gives jobs or archives to another user.

use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::{Component, Path, PathBuf, absolute};
use std::time::{Duration, SystemTime};

use rustix::fs::{Mode, OFlags, openat};

use crate::sync::Mutex;

/// A file system may round the time of a change down by this much.
const CLOCK_STEP: Duration = Duration::from_secs(2);

static FOLDERS: Mutex<Vec<Folder>> = Mutex::new(Vec::new());
/// The devices and inodes of the key files that this process has created.
static SECRETS: Mutex<Vec<(u64, u64)>> = Mutex::new(Vec::new());
static FAILURE: Mutex<Option<String>> = Mutex::new(None);

/// A folder in which another user keeps jobs or archives.
struct Folder {
    path: PathBuf,
    open: File,
    about: Metadata,
    /// This process has not created older files.
    since: SystemTime,
}

/// From now on, new files below `folder` get its owner, if this process is root and that user already owns an entry whose
/// name `is_ours`.
pub(crate) fn respect(folder: &Path, is_ours: fn(&str) -> bool) {
    if rustix::process::geteuid().is_root()
        && let Ok(path) = absolute(Path::new(".").join(folder))
    {
        let mut known = FOLDERS.lock();
        if !known.iter().any(|it| path.starts_with(&it.path)) {
            known.extend(Folder::of_another_user(path, is_ours));
        }
    }
}

/// Sets the owner of a file or folder that was just created. The caller passes the file if it has it open.
pub(crate) fn hand_over(path: &Path, created: Option<&File>) {
    let known = FOLDERS.lock();
    let find = |folder: &Folder| {
        let whole = absolute(path).ok()?;
        Some(folder.give(whole.strip_prefix(&folder.path).ok()?, created))
    };
    if let Some(Err(cause)) = known.iter().find_map(find)
        && cause.kind() != io::ErrorKind::NotFound
    {
        FAILURE.lock().get_or_insert(format!(
            "`{}` still belongs to root, so the owner of its folder may be unable to use it ({cause}); change that with `chown`",
            path.display()
        ));
    }
}

/// Makes sure that this file is never handed over, even if somebody renames it.
pub(super) fn keep(secret: &File) -> io::Result<()> {
    SECRETS.lock().push(inode(&secret.metadata()?));
    Ok(())
}

/// The warning about the first file whose owner could not be set.
pub(crate) fn take_warning() -> Option<String> {
    FAILURE.lock().take()
}

fn inode(about: &Metadata) -> (u64, u64) {
    (about.dev(), about.ino())
}

impl Folder {
    fn of_another_user(path: PathBuf, is_ours: fn(&str) -> bool) -> Option<Self> {
        let flags = OFlags::DIRECTORY | OFlags::CLOEXEC;
        let open = File::from(rustix::fs::open(&path, flags, Mode::empty()).ok()?);
        let about = open.metadata().ok().filter(|it| it.uid() != 0)?;
        fs::read_dir(&path).ok()?.flatten().find(|entry| {
            entry.file_name().to_str().is_some_and(is_ours)
                && entry
                    .metadata()
                    .is_ok_and(|it| it.uid() == about.uid() && !it.is_symlink())
        })?;
        let since = SystemTime::now() - CLOCK_STEP;
        Some(Folder {
            path,
            open,
            about,
            since,
        })
    }

    fn give(&self, below: &Path, created: Option<&File>) -> io::Result<()> {
        let mut file = self.open.try_clone()?;
        let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        for step in below.components() {
            let Component::Normal(name) = step else {
                return Ok(());
            };
            file = openat(&file, name, flags, Mode::empty())?.into();
        }
        let found = file.metadata()?;
        let is_new = match created {
            Some(created) => inode(&created.metadata()?) == inode(&found),
            None if found.is_dir() => true,
            None => {
                found.nlink() == 1
                    && found.modified()? >= self.since
                    && !SECRETS.lock().contains(&inode(&found))
            }
        };
        if is_new && found.uid() == 0 {
            fchown(&file, Some(self.about.uid()), Some(self.about.gid()))?;
        }
        Ok(())
    }
}
