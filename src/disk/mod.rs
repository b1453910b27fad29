//! Creates and opens local files and folders. They are private to their owner, symbolic links are never followed, and
//! names are durable if the file system supports it.
//!
//! Everything that writes to a local path uses these functions. New files have mode 0600, new folders 0700. Some file
//! systems cannot sync a folder (`fsync` returns EINVAL or ENOSYS). This is reported, but it is not an error.

pub(crate) mod owner;
mod watch;

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;
use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::error::{Error, IoContext, Kind, Result};
pub(crate) use watch::Watch;

/// The number of attempts to open a file that other processes create and remove at the same time.
const OPEN_TRIES: u32 = 100;

/// The mode of new folders.
const PRIVATE: u32 = 0o700;

/// The longest file name that common file systems accept, in bytes.
const LONGEST_NAME: usize = 255;

/// Creates a file that must not exist yet, open for reading and writing. A symbolic link with this name is an error.
pub fn new_file(path: &Path) -> io::Result<File> {
    create(path).inspect(|file| owner::hand_over(path, Some(file)))
}

/// As [`new_file`], for keys. The file belongs to this user wherever it is.
pub(crate) fn new_secret(path: &Path) -> io::Result<File> {
    let file = create(path)?;
    owner::keep(&file).map(|()| file)
}

/// Creates a file in `folder` that has no name, and so is gone once it is closed.
pub(crate) fn unnamed_file(folder: &Path) -> io::Result<File> {
    let path = folder.join(format!(".scratch-{}", uuid::Uuid::new_v4().simple()));
    let file = new_file(&path)?;
    fs::remove_file(&path).map(|()| file)
}

fn create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create_new(true).mode(0o600);
    options.custom_flags(no_follow()).open(path)
}

/// Creates a temporary file, and replaces one that a crash left behind. Only one process may use the name at a time.
pub fn new_temporary(path: &Path) -> io::Result<File> {
    replacing(path, new_file)
}

/// Calls `create`, and does so again after deleting a file that is in its way.
pub(crate) fn replacing(path: &Path, create: fn(&Path) -> io::Result<File>) -> io::Result<File> {
    match create(path) {
        Err(cause) if cause.kind() == ErrorKind::AlreadyExists => {
            fs::remove_file(path)?;
            create(path)
        }
        outcome => outcome,
    }
}

/// Opens an empty temporary file that no other process uses; waits for one that does. A file that a crash left behind is
/// used again. The caller renames or removes the file before it closes it.
pub fn lock_temporary(path: &Path) -> io::Result<File> {
    loop {
        if fs::symlink_metadata(path).is_ok_and(|about| about.is_symlink()) {
            fs::remove_file(path)?;
        }
        let file = open_private(path)?;
        match file.lock() {
            // Without locks, only processes of this host that write at the same time are in danger.
            Err(cause) if !is_unsupported(&cause) => return Err(cause),
            _ => {}
        }
        if is_at(&file, path) {
            file.set_len(0)?;
            return Ok(file);
        }
    }
}

/// False if the file has another name by now, or none.
pub fn is_at(file: &File, path: &Path) -> bool {
    match (file.metadata(), fs::metadata(path)) {
        (Ok(ours), Ok(there)) => (ours.dev(), ours.ino()) == (there.dev(), there.ino()),
        _ => false,
    }
}

/// Opens a file for reading and writing, or creates it. A symbolic link is refused. If other users can access the
/// file, its mode is changed to 0600 first.
pub fn open_private(path: &Path) -> io::Result<File> {
    for _ in 0..OPEN_TRIES {
        match open_or_create(path) {
            // Another process created the file after it was missing here, and may remove it again. Try again.
            Err(cause) if cause.kind() == ErrorKind::AlreadyExists => {}
            outcome => return outcome,
        }
    }
    open_or_create(path)
}

fn open_or_create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).custom_flags(no_follow());
    match options.open(path) {
        Ok(file) => {
            make_private(&file)?;
            Ok(file)
        }
        Err(cause) if cause.kind() == ErrorKind::NotFound => new_file(path),
        Err(cause) if cause.raw_os_error() == Some(Errno::LOOP.raw_os_error()) => {
            let why = "it is a symbolic link";
            Err(io::Error::new(ErrorKind::InvalidInput, why))
        }
        Err(cause) => Err(cause),
    }
}

/// Opens a file for reading. Refuses a named pipe instead of waiting for its writer.
pub fn open_regular(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    let nonblocking = OFlags::NONBLOCK.bits() as i32;
    let file = options.read(true).custom_flags(nonblocking).open(path)?;
    if file.metadata()?.is_file() {
        Ok(file)
    } else {
        let why = "it is not a regular file";
        Err(io::Error::new(ErrorKind::InvalidInput, why))
    }
}

fn no_follow() -> i32 {
    (OFlags::NOFOLLOW | OFlags::CLOEXEC).bits() as i32
}

fn make_private(file: &File) -> io::Result<()> {
    let about = file.metadata()?;
    if !about.is_file() {
        let why = "it is not a regular file";
        return Err(io::Error::new(ErrorKind::InvalidInput, why));
    }
    if about.mode() & 0o077 == 0 {
        return Ok(());
    }
    match file.set_permissions(Permissions::from_mode(0o600)) {
        // A file system without permissions reports our own files as open to everybody.
        Err(_) if about.uid() == rustix::process::geteuid().as_raw() => Ok(()),
        outcome => outcome,
    }
}

/// Makes the names in a folder durable. Returns false if the file system does not support this.
pub fn sync_folder(path: &Path) -> io::Result<bool> {
    // The parent of a relative path such as `backups` is empty.
    let path = if path.as_os_str().is_empty() {
        Path::new(".")
    } else {
        path
    };
    let folder = match File::open(path) {
        // A folder that we may write to but not read cannot be opened.
        Err(cause) if cause.kind() == ErrorKind::PermissionDenied => return Ok(false),
        folder => folder?,
    };
    match folder.sync_with_metadata() {
        Err(cause) if is_unsupported(&cause) => Ok(false),
        outcome => outcome.map(|()| true),
    }
}

/// Writes a file through to its disk. On macOS the standard library asks the drive to empty its cache, too, which network
/// shares refuse; they get a plain `fsync`.
pub(crate) trait SyncFile {
    fn sync_contents(&self) -> io::Result<()>;
    fn sync_with_metadata(&self) -> io::Result<()>;
}

impl SyncFile for File {
    fn sync_contents(&self) -> io::Result<()> {
        or_plain_sync(self, self.sync_data())
    }

    fn sync_with_metadata(&self) -> io::Result<()> {
        or_plain_sync(self, self.sync_all())
    }
}

fn or_plain_sync(file: &File, outcome: io::Result<()>) -> io::Result<()> {
    match outcome {
        Err(cause) if is_unsupported(&cause) => Ok(rustix::fs::fsync(file)?),
        outcome => outcome,
    }
}

/// True if the file system does not support the operation, false if the operation failed.
pub fn is_unsupported(cause: &io::Error) -> bool {
    let unsupported = [
        Errno::INVAL,
        Errno::NOSYS,
        Errno::OPNOTSUPP,
        Errno::NOTSUP,
        Errno::NOTTY,
        Errno::NOLCK,
    ];
    let code = cause.raw_os_error();
    unsupported
        .iter()
        .any(|errno| code == Some(errno.raw_os_error()))
}

/// Lets the group of a file read it.
pub fn share_with_group(file: &File) -> io::Result<()> {
    set_mode(file, 0o640)
}

/// Sets the mode of a file that this process has created; see [`unless_fixed`].
pub(crate) fn set_mode(file: &File, mode: u32) -> io::Result<()> {
    file.set_permissions(Permissions::from_mode(mode))
        .or_else(|cause| unless_fixed(cause, &file.metadata()?, mode))
}

/// As [`set_mode`], for a file or folder that is not open.
pub(crate) fn set_mode_at(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(mode))
        .or_else(|cause| unless_fixed(cause, &fs::metadata(path)?, mode))
}

/// A network share may give all files one mode and refuse every change. That is no error if everybody who may read with
/// `mode` can read already.
fn unless_fixed(cause: io::Error, about: &fs::Metadata, mode: u32) -> io::Result<()> {
    let readers = mode & 0o044;
    if is_refused(&cause) && about.mode() & readers == readers {
        return Ok(());
    }
    Err(cause)
}

fn is_refused(cause: &io::Error) -> bool {
    cause.kind() == ErrorKind::PermissionDenied || is_unsupported(cause)
}

/// Creates a folder and its missing parents. Their names are durable on return. An existing folder is not changed.
pub fn make_folders(path: &Path) -> io::Result<()> {
    make_folders_with(path, PRIVATE, |parent| sync_folder(parent).map(drop))
}

/// As [`make_folders`], for a caller that syncs the parent itself.
pub(crate) fn make_unsynced_folder(path: &Path) -> io::Result<()> {
    new_folder(path).or_else(|_| make_folders(path))
}

fn new_folder(path: &Path) -> io::Result<()> {
    DirBuilder::new().mode(PRIVATE).create(path)?;
    owner::hand_over(path, None);
    Ok(())
}

/// As [`make_folders`]; the group of a new folder may read it, whatever the umask says.
pub fn make_group_folders(path: &Path) -> io::Result<()> {
    make_folders_with(path, 0o750, |parent| sync_folder(parent).map(drop))
}

fn make_folders_with(
    path: &Path,
    mode: u32,
    mut sync: impl FnMut(&Path) -> io::Result<()>,
) -> io::Result<()> {
    let path = if path.as_os_str().is_empty() {
        Path::new(".")
    } else {
        path
    };
    let is_missing = |folder: &&Path| !folder.as_os_str().is_empty() && !folder.exists();
    let missing: Vec<&Path> = path.ancestors().take_while(is_missing).collect();
    // Whoever has created the last existing folder may not have synced its name. It may also be on a read-only disk.
    if let Some(parent) = path.ancestors().nth(missing.len() + 1) {
        let _ = sync(parent);
    }
    for folder in missing.iter().rev() {
        match new_folder(folder) {
            // Another process created the folder at the same time.
            Err(cause) if cause.kind() == ErrorKind::AlreadyExists => check_folder(folder)?,
            outcome => outcome?,
        }
        if mode != PRIVATE {
            set_mode_at(folder, mode)?;
        }
        sync(folder.parent().unwrap_or(Path::new("")))?;
    }
    check_folder(path)
}

/// A folder that another process has removed again is `NotFound`, so that the caller can tell it from a file in its place.
fn check_folder(path: &Path) -> io::Result<()> {
    if fs::metadata(path)?.is_dir() {
        Ok(())
    } else {
        Err(ErrorKind::NotADirectory.into())
    }
}

/// Deletes a folder with its content. A missing folder is not an error.
///
/// A network share keeps a deleted file, often under a hidden name, until it is closed. The folders that hold such a file
/// stay, which is no error either.
pub(crate) fn remove_folder(path: &Path) -> io::Result<()> {
    let is_kept = |it: &io::Error| {
        matches!(
            it.kind(),
            ErrorKind::DirectoryNotEmpty | ErrorKind::ResourceBusy
        )
    };
    match fs::remove_dir_all(path) {
        Err(cause) if is_kept(&cause) => {}
        Err(cause) if cause.kind() == ErrorKind::NotFound => return Ok(()),
        outcome => return outcome,
    }
    // The deletion has stopped at the first file that is kept.
    for entry in fs::read_dir(path)?.collect::<io::Result<Vec<_>>>()? {
        let removed = match entry.file_type() {
            Ok(kind) if kind.is_dir() => remove_folder(&entry.path()),
            _ => fs::remove_file(entry.path()),
        };
        match removed {
            Err(cause) if is_kept(&cause) || cause.kind() == ErrorKind::NotFound => {}
            outcome => outcome?,
        }
    }
    // The share may have let go of the file by now.
    let _ = fs::remove_dir(path);
    Ok(())
}

/// Creates a file in `folder`, passes it to `check`, and removes it whatever the result.
pub fn probe(folder: &Path, check: impl FnOnce(&File) -> Result<()>) -> Result<()> {
    let path = probe_path(folder);
    let doing = || format!("cannot write into `{}`", folder.display());
    let file = new_file(&path).doing(doing)?;
    // `rclone mount` stores a file when it is closed, and an empty one only afterwards. Either would outlive its removal.
    let written = file.write_all_at(b"probe", 0).doing(doing);
    let outcome = written.and_then(|()| check(&file));
    drop(file);
    fs::remove_file(&path).doing(doing)?;
    outcome
}

fn probe_path(folder: &Path) -> PathBuf {
    folder.join(format!(".probe-{}", uuid::Uuid::new_v4().simple()))
}

/// Tries whether a folder with a file can be renamed within `folder`, which some mounted object stores refuse.
pub(crate) fn can_rename_folders(folder: &Path) -> Result<bool> {
    let from = probe_path(folder);
    let to = probe_path(folder);
    let filled = new_folder(&from)
        .and_then(|()| new_file(&from.join("probe")))
        .and_then(|file| file.write_all_at(b"probe", 0));
    let renamed = filled.map(|()| fs::rename(&from, &to));
    // A leftover probe only takes space.
    let _ = fs::remove_dir_all(if to.exists() { to } else { from });
    let renamed = renamed.doing(|| format!("cannot write into `{}`", folder.display()))?;
    // gcsfuse says "too many open files". Other errors prove nothing, because a share may not have closed the file yet.
    Ok(!renamed
        .is_err_and(|it| is_unsupported(&it) || Errno::from_io_error(&it) == Some(Errno::MFILE)))
}

/// For [`probe`]. Fails on a file system that writes each file once from start to end, as mounted object stores do.
pub(crate) fn check_changeable(probe: &File, folder: &Path) -> Result<()> {
    match probe.set_len(1) {
        Err(cause) if is_refused(&cause) => {
            let place = folder.display();
            let message =
                format!("the file system of `{place}` cannot change a file after it is written");
            Err(Error::new(Kind::Failed, message).with_cause(cause))
        }
        outcome => outcome.doing(|| format!("cannot write into `{}`", folder.display())),
    }
}

/// The warning for a file system that cannot make names in a folder durable.
pub fn unsynced_folder(folder: &Path) -> String {
    format!(
        "the file system of `{}` cannot sync folders; a power failure may lose new files",
        folder.display()
    )
}

/// `name`, shortened to `most` bytes if necessary: its beginning and a hash of the whole name. Equal names get equal
/// results.
pub fn fitting(name: &str, most: usize) -> String {
    if name.len() <= most {
        return name.to_owned();
    }
    let hash = blake3::hash(name.as_bytes()).to_hex();
    let kept = name.floor_char_boundary(most.saturating_sub(17));
    format!("{}-{}", &name[..kept], &hash[..16])
}

/// The hidden name `.{name}.{ending}`, short enough that a temporary name can be derived from it.
pub fn hidden_name(name: &str, ending: &str) -> String {
    const AROUND: usize = ".".len() + ".".len() + ".tmp".len();
    let name = fitting(name, LONGEST_NAME.saturating_sub(AROUND + ending.len()));
    format!(".{name}.{ending}")
}

/// The hidden path in the same folder for a file that will replace `path` when it is complete.
pub fn temporary(path: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let name = fitting(
        name.trim_start_matches('.'),
        LONGEST_NAME - ".".len() - ".tmp".len(),
    );
    path.with_file_name(format!(".{name}.tmp"))
}

/// Raises the soft limit on open files, because a restore keeps the archive of each collection open.
pub(crate) fn allow_many_files() {
    let limit = getrlimit(Resource::Nofile);
    // macOS may refuse more than 10,240, whatever the hard limit says.
    for wanted in [65_536, 10_240] {
        let wanted = limit.maximum.map_or(wanted, |most| most.min(wanted));
        let raised = Rlimit {
            current: Some(wanted),
            ..limit
        };
        if limit.current.is_none_or(|it| it >= wanted)
            || setrlimit(Resource::Nofile, raised).is_ok()
        {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    fn mode(path: &Path) -> u32 {
        fs::symlink_metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn only_a_refused_sync_is_repeated_as_a_plain_one() {
        let file = tempfile::tempfile().unwrap();
        assert!(or_plain_sync(&file, Err(Errno::NOTSUP.into())).is_ok());
        assert!(or_plain_sync(&file, Err(Errno::IO.into())).is_err());
    }

    #[test]
    fn a_symbolic_link_is_never_followed() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        fs::write(at("victim"), "victim").unwrap();
        for target in ["victim", "dangling"] {
            let link = at(&format!("link to {target}"));
            symlink(at(target), &link).unwrap();
            assert!(new_file(&link).is_err());
            let error = open_private(&link).unwrap_err().to_string();
            assert!(error.contains("symbolic link"), "{error}");
            drop(new_temporary(&link).unwrap());
            assert!(!fs::symlink_metadata(&link).unwrap().is_symlink());
        }
        assert_eq!(fs::read(at("victim")).unwrap(), b"victim");
        assert!(!at("dangling").exists());
    }

    #[test]
    fn created_and_opened_files_are_private() {
        let folder = tempfile::tempdir().unwrap();
        let new = folder.path().join("new");
        let old = folder.path().join("old");
        new_file(&new).unwrap();
        fs::write(&old, "kept").unwrap();
        fs::set_permissions(&old, Permissions::from_mode(0o666)).unwrap();
        open_private(&old).unwrap();
        assert_eq!((mode(&new), mode(&old)), (0o600, 0o600));
        assert_eq!(fs::read(&old).unwrap(), b"kept");
    }

    #[test]
    fn a_file_that_others_create_and_remove_is_opened() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("claim");
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    for _ in 0..2_000 {
                        drop(open_private(&path).unwrap());
                        let _ = fs::remove_file(&path);
                    }
                });
            }
        });
    }

    #[test]
    fn a_leftover_temporary_file_is_replaced_with_a_private_one() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(".x.tmp");
        fs::write(&path, "left").unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o666)).unwrap();
        new_temporary(&path).unwrap();
        assert_eq!((mode(&path), fs::read(&path).unwrap()), (0o600, Vec::new()));
    }

    #[test]
    fn each_new_folder_is_synced_into_its_parent_from_the_top() {
        let folder = tempfile::tempdir().unwrap();
        let top = folder.path();
        let mut synced = Vec::new();
        make_folders_with(&top.join("a/b/c"), PRIVATE, |parent| {
            synced.push(parent.to_owned());
            Ok(())
        })
        .unwrap();
        assert_eq!(
            synced[1..],
            [top.to_owned(), top.join("a"), top.join("a/b")]
        );
        assert_eq!(
            (mode(&top.join("a")), mode(&top.join("a/b/c"))),
            (0o700, 0o700)
        );
        synced.clear();
        make_folders_with(&top.join("a/b/d"), PRIVATE, |parent| {
            synced.push(parent.to_owned());
            Ok(())
        })
        .unwrap();
        assert_eq!(synced, [top.join("a"), top.join("a/b")]);
        let failed = make_folders_with(&top.join("e"), PRIVATE, |_| Err(ErrorKind::Other.into()));
        assert!(failed.is_err(), "an unsynced name was called durable");
    }

    #[test]
    fn a_folder_that_another_process_removes_at_once_is_not_found() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a");
        let removed = make_folders_with(&path, PRIVATE, |_| fs::remove_dir(&path));
        assert_eq!(removed.unwrap_err().kind(), ErrorKind::NotFound);
    }

    #[test]
    fn a_file_in_place_of_a_folder_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("file"), "").unwrap();
        for path in ["file", "file/below"] {
            assert!(make_folders(&folder.path().join(path)).is_err(), "{path}");
        }
        make_folders(Path::new("")).unwrap();
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_file_system_without_folder_sync_is_not_an_error() {
        // procfs returns EINVAL.
        assert!(!sync_folder(Path::new("/proc")).unwrap());
        assert!(sync_folder(Path::new("")).unwrap());
        assert!(sync_folder(Path::new("/nowhere")).is_err());
        let code = |errno: Errno| is_unsupported(&io::Error::from(errno));
        assert!(code(Errno::NOSYS) && code(Errno::NOLCK) && code(Errno::INVAL));
        assert!(!code(Errno::IO) && !code(Errno::NOSPC) && !code(Errno::ROFS));
    }

    #[test]
    fn a_probe_is_removed_even_if_the_check_fails() {
        let folder = tempfile::tempdir().unwrap();
        let failed = probe(folder.path(), |_| {
            Err(io::Error::from(Errno::IO)).doing(|| "no".to_owned())
        });
        assert_eq!(failed.unwrap_err().message().split(':').next(), Some("no"));
        probe(folder.path(), |_| Ok(())).unwrap();
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    }

    #[test]
    fn long_names_are_shortened_and_stay_distinct() {
        let folder = tempfile::tempdir().unwrap();
        for length in [1, 179, 180, 230, 254, 255, 300] {
            let name = "n".repeat(length);
            for hidden in [hidden_name(&name, "partial"), hidden_name(&name, "x.lease")] {
                fs::write(temporary(&folder.path().join(&hidden)), "").unwrap();
                fs::write(folder.path().join(&hidden), "").unwrap();
            }
            if length <= LONGEST_NAME {
                fs::write(temporary(&folder.path().join(&name)), "").unwrap();
            }
        }
        assert_eq!(fitting("short", 180), "short");
        let two = ["a", "b"].map(|end| fitting(&("n".repeat(250) + end), 180));
        assert!(two[0] != two[1] && two[0].len() == 180);
        assert!(fitting(&"é".repeat(200), 180).len() <= 180);
    }
}
