//! Writes small files durably and makes them readable only by their owner.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::Path;

use crate::disk;
use crate::disk::SyncFile as _;
use crate::error::{IoContext, Result};
use crate::sync::RwLock;

/// The lock that keeps [`write_without_sync`] from running while a folder is deleted. A file that appears in a folder
/// during its deletion would keep that folder in place.
static DELETIONS: RwLock<()> = RwLock::new(());

/// A function that writes the content of a file, so that a large file need not be in memory as a whole.
pub(crate) type Content<'a> = &'a dyn Fn(&mut dyn Write) -> io::Result<()>;

/// The four file system calls by which a file is replaced durably. They form a trait so that a test can check their
/// order.
trait Disk {
    fn write_content(&mut self, path: &Path, content: Content<'_>) -> Result<()>;
    fn sync_data(&mut self) -> Result<()>;
    fn rename(&mut self, from: &Path, to: &Path) -> Result<()>;
    fn sync_folder(&mut self, path: &Path) -> Result<()>;
}

/// The real file system, with the temporary file that is being written.
#[derive(Default)]
struct RealDisk(Option<File>);

impl Disk for RealDisk {
    fn write_content(&mut self, path: &Path, content: Content<'_>) -> Result<()> {
        let doing = || format!("cannot write `{}`", path.display());
        let mut file = BufWriter::new(disk::new_temporary(path).doing(doing)?);
        content(&mut file).doing(doing)?;
        let flushed = file.into_inner().map_err(io::IntoInnerError::into_error);
        self.0 = Some(flushed.doing(doing)?);
        Ok(())
    }

    fn sync_data(&mut self) -> Result<()> {
        let outcome = self.0.take().map_or(Ok(()), |file| file.sync_contents());
        outcome.doing(|| "cannot sync a file".into())
    }

    fn rename(&mut self, from: &Path, to: &Path) -> Result<()> {
        fs::rename(from, to)
            .doing(|| format!("cannot rename `{}` to `{}`", from.display(), to.display()))
    }

    fn sync_folder(&mut self, path: &Path) -> Result<()> {
        sync_folder(path)
    }
}

/// Replaces the content of a file, durable on return. After a crash at any moment the file has either the old or the
/// new content. Only one caller may write a file at a time.
pub(super) fn write(path: &Path, bytes: &[u8]) -> Result<()> {
    write_streamed(path, &|file| file.write_all(bytes))
}

/// Replaces the content of a file like [`write`], with what `content` writes.
pub(super) fn write_streamed(path: &Path, content: Content<'_>) -> Result<()> {
    replace_file_durably(&mut RealDisk::default(), path, content)
}

/// Replaces the content of a file like [`write`], but a crash may bring back the old content until the file's folder is
/// synced.
pub(super) fn write_without_folder_sync(path: &Path, bytes: &[u8]) -> Result<()> {
    stream_without_folder_sync(path, &|file| file.write_all(bytes))
}

/// Replaces the content of a file like [`write_without_folder_sync`], with what `content` writes.
pub(super) fn stream_without_folder_sync(path: &Path, content: Content<'_>) -> Result<()> {
    let mut disk = RealDisk::default();
    let temporary = path.with_added_extension("tmp");
    disk.write_content(&temporary, content)?;
    disk.sync_data()?;
    disk.rename(&temporary, path)
}

/// Replaces the content of a file without any sync, so the file may be empty after a power failure. The write fails if
/// another thread has deleted the folder.
pub(super) fn write_without_sync(path: &Path, bytes: &[u8]) -> Result<()> {
    let _no_deletion = DELETIONS.write();
    let mut disk = RealDisk::default();
    let temporary = path.with_added_extension("tmp");
    disk.write_content(&temporary, &|file| file.write_all(bytes))?;
    disk.rename(&temporary, path)
}

/// Replaces the file at `path` through the calls of `disk`: writes and syncs a temporary file, renames that file, and
/// syncs its folder.
fn replace_file_durably(disk: &mut impl Disk, path: &Path, content: Content<'_>) -> Result<()> {
    let temporary = path.with_added_extension("tmp");
    disk.write_content(&temporary, content)?;
    // The content must be durable before the name points to it.
    disk.sync_data()?;
    disk.rename(&temporary, path)?;
    match path.parent() {
        Some(folder) => disk.sync_folder(folder),
        None => Ok(()),
    }
}

/// Reads a file; `None` if there is none.
pub(super) fn read(path: &Path) -> Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(cause) if cause.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(cause) => Err(cause).doing(|| format!("cannot read `{}`", path.display())),
    }
}

/// Makes created, renamed and deleted names in a folder durable.
pub(super) fn sync_folder(path: &Path) -> Result<()> {
    // A file system that cannot sync folders was reported when the state directory was opened.
    let synced = disk::sync_folder(path).map(drop);
    synced.doing(|| format!("cannot sync `{}`", path.display()))
}

/// Makes the name of `path` durable in its parent folder.
pub(super) fn sync_parent(path: &Path) -> Result<()> {
    match path.parent() {
        Some(parent) => sync_folder(parent),
        None => Ok(()),
    }
}

/// Renames a file or folder within its parent folder; durable on return.
pub(super) fn rename(from: &Path, to: &Path) -> Result<()> {
    fs::rename(from, to)
        .doing(|| format!("cannot rename `{}` to `{}`", from.display(), to.display()))?;
    sync_parent(to)
}

/// Creates a folder and its missing parents. An existing folder is not changed.
pub(super) fn create_folder(path: &Path) -> Result<()> {
    disk::make_folders(path).doing(|| format!("cannot create `{}`", path.display()))
}

/// Creates a folder like [`create_folder`], but does not sync its parent folder. The caller syncs the parent later.
pub(super) fn create_folder_without_sync(path: &Path) -> Result<()> {
    disk::make_unsynced_folder(path).doing(|| format!("cannot create `{}`", path.display()))
}

/// Deletes a folder with its content, as [`disk::remove_folder`] does; durable on return.
pub(super) fn delete_folder(path: &Path) -> Result<()> {
    delete_folder_without_sync(path).and_then(|()| sync_parent(path))
}

/// Deletes a folder like [`delete_folder`], but does not sync its parent folder. The caller syncs the parent later.
pub(super) fn delete_folder_without_sync(path: &Path) -> Result<()> {
    let _no_new_file = DELETIONS.read();
    disk::remove_folder(path).doing(|| format!("cannot delete `{}`", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Default)]
    struct Recorder(Vec<String>);

    impl Disk for Recorder {
        fn write_content(&mut self, path: &Path, _: Content<'_>) -> Result<()> {
            self.0.push(format!("fill {}", path.display()));
            Ok(())
        }
        fn sync_data(&mut self) -> Result<()> {
            self.0.push("sync".into());
            Ok(())
        }
        fn rename(&mut self, _: &Path, to: &Path) -> Result<()> {
            self.0.push(format!("rename to {}", to.display()));
            Ok(())
        }
        fn sync_folder(&mut self, path: &Path) -> Result<()> {
            self.0.push(format!("sync folder {}", path.display()));
            Ok(())
        }
    }

    #[test]
    fn content_is_durable_before_the_rename_and_the_rename_before_the_return() {
        let mut disk = Recorder::default();
        replace_file_durably(&mut disk, Path::new("/j/state.json"), &|_| Ok(())).unwrap();
        assert_eq!(
            disk.0,
            [
                "fill /j/state.json.tmp",
                "sync",
                "rename to /j/state.json",
                "sync folder /j"
            ]
        );
    }

    #[test]
    fn a_folder_is_deleted_while_another_thread_writes_the_progress_into_it() {
        let temp = tempfile::tempdir().unwrap();
        let folder = temp.path().join("job");
        let fill_and_delete = || {
            create_folder_without_sync(&folder)?;
            for name in 0..20 {
                fs::write(folder.join(name.to_string()), "").unwrap();
            }
            delete_folder_without_sync(&folder).inspect(|()| assert!(!folder.exists()))
        };
        std::thread::scope(|scope| {
            let deleter = scope.spawn(|| (0..200).try_for_each(|_| fill_and_delete()));
            while !deleter.is_finished() {
                let _ = write_without_sync(&folder.join("progress.json"), b"{}");
                std::thread::yield_now();
            }
            deleter.join().unwrap().unwrap();
        });
    }

    #[test]
    fn a_file_is_replaced_as_a_whole_and_private() {
        use std::os::unix::fs::PermissionsExt;
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("x");
        write(&path, b"a longer text").unwrap();
        write(&path, b"short").unwrap();
        assert_eq!(read(&path).unwrap().unwrap(), b"short");
        assert_eq!(fs::read_dir(temp.path()).unwrap().count(), 1);
        let mode = fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
    }
}
