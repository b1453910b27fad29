//! A local folder. New files have mode 0600 and new folders 0700, or 0640 and 0750 if the group may read them. Existing
//! folders keep their mode.

mod names;

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{Access, access};

use super::{AppendFile, Handle, Storage, Written};
use crate::disk;
use crate::disk::SyncFile as _;
use crate::error::{Error, IoContext as _, Kind, Result};
use crate::sync::Mutex;
use names::{FolderNameCache, none_if_missing};

/// A [`Storage`] that keeps its files in a folder of the local file system.
#[derive(Clone, Debug)]
pub struct Local {
    root: PathBuf,
    is_group_readable: bool,
    names: Arc<Mutex<FolderNameCache>>,
}

impl Local {
    /// Creates the storage for the folder `root`, which may not exist yet.
    pub fn at(root: impl Into<PathBuf>) -> Self {
        let root = root.into();
        disk::owner::respect(&root, Local::name_indicates_backup_folder);
        Local {
            root,
            is_group_readable: false,
            names: Arc::default(),
        }
    }

    /// True if an entry with this name shows that its folder holds backups: an archive, or the folder with the records
    /// of runs. Other files prove nothing: a mount point may hold a placeholder, and a listing writes its cache into
    /// any folder.
    pub(crate) fn name_indicates_backup_folder(name: &str) -> bool {
        let is_archive = ["_full_", "_diff_", "_schema_"]
            .iter()
            .any(|it| name.contains(it));
        name == ".runs" || is_archive && !name.starts_with('.')
    }

    /// Makes the files and folders that this storage creates readable by their group.
    #[must_use]
    pub fn readable_by_group(self) -> Self {
        Local {
            is_group_readable: true,
            ..self
        }
    }

    /// Opens `path` for writing with `open`, which makes the file private. Then lets the group read it, if that is
    /// enabled.
    fn open_for_writing(
        &self,
        path: &Path,
        open: fn(&Path) -> io::Result<File>,
    ) -> Result<LocalFile> {
        let file = wrap_opened_file(path, open(path))?;
        if self.is_group_readable {
            let doing = failure_message("let the group read", path);
            disk::share_with_group(&file.file).doing(doing)?;
        }
        Ok(file)
    }

    /// Writes `bytes` to a temporary file and moves it to `key` with `rename`. Content and name are durable on return.
    fn put_via_temporary(
        &self,
        key: &str,
        bytes: &[u8],
        rename: fn(&Path, &Path) -> Result<()>,
    ) -> Result<()> {
        let path = self.path(key);
        let temporary = disk::temporary(&path);
        // Locked until it has its final name, because other processes may write the same object.
        let file = self.open_for_writing(&temporary, disk::lock_temporary)?;
        let filled = file
            .write_at(bytes, 0)
            .and_then(|()| AppendFile::sync(&file))
            .and_then(|()| rename(&temporary, &path));
        if filled.is_err() {
            // Report the error of the write. A leftover temporary file only takes space.
            let _ = fs::remove_file(&temporary);
        }
        filled.and_then(|()| sync_folder(&self.parent(key)))
    }

    fn parent(&self, key: &str) -> PathBuf {
        match key.rsplit_once('/') {
            Some((folder, _)) => self.path(folder),
            None => self.path(""),
        }
    }
}

fn wrap_opened_file(path: &Path, file: io::Result<File>) -> Result<LocalFile> {
    let file = file.doing(failure_message("open", path))?;
    Ok(LocalFile {
        file,
        path: path.to_owned(),
    })
}

impl Storage for Local {
    fn make_folder(&self, key: &str) -> Result<()> {
        let path = self.path(key);
        let made = if self.is_group_readable {
            disk::make_group_folders(&path)
        } else {
            disk::make_folders(&path)
        };
        made.doing(failure_message("create the folder", &path))
    }

    fn put(&self, key: &str, bytes: &[u8]) -> Result<()> {
        self.put_via_temporary(key, bytes, |temporary, path| {
            fs::rename(temporary, path).doing(failure_message("write", path))
        })
    }

    fn create(&self, key: &str, bytes: &[u8]) -> Result<bool> {
        match self.put_via_temporary(key, bytes, rename_without_replacing) {
            Err(error) if error.kind() == Kind::Mismatch => {
                let is_as_long = self.read(key)?.length()? == bytes.len() as u64;
                Ok(is_as_long && self.read_whole(key, bytes.len() as u64)? == bytes)
            }
            created => created.map(|()| true),
        }
    }

    fn write(&self, key: &str, bytes: &[u8]) -> Result<Box<dyn Written>> {
        let path = self.path(key);
        let file = self.open_for_writing(&path, disk::open_private)?;
        // An earlier attempt may have left a longer file.
        file.truncate(0)?;
        file.write_at(bytes, 0)?;
        Ok(Box::new(file))
    }

    fn append_file(&self, key: &str) -> Result<Box<dyn AppendFile>> {
        let path = self.path(key);
        Ok(Box::new(self.open_for_writing(&path, disk::open_private)?))
    }

    fn read(&self, key: &str) -> Result<Box<dyn Handle>> {
        let path = self.path(key);
        Ok(Box::new(wrap_opened_file(
            &path,
            disk::open_regular(&path),
        )?))
    }

    fn exists(&self, key: &str) -> Result<bool> {
        let path = self.path(key);
        // A dangling symbolic link also occupies the name.
        let about = none_if_missing(fs::symlink_metadata(&path));
        Ok(about.doing(failure_message("access", &path))?.is_some())
    }

    fn is_folder(&self, key: &str) -> Result<bool> {
        Ok(self.exists(key)? && self.path(key).is_dir())
    }

    fn list(&self, folder: &str) -> Result<Vec<(String, u64)>> {
        let path = self.path(folder);
        let doing = failure_message("list", &path);
        let entries = none_if_missing(fs::read_dir(&path)).doing(doing)?;
        let mut found = Vec::new();
        for entry in entries.into_iter().flatten() {
            let entry = entry.doing(doing)?;
            let about = match entry.metadata() {
                // Another process removed this file during the listing.
                Err(cause) if cause.kind() == ErrorKind::NotFound => continue,
                about => about.doing(doing)?,
            };
            found.push((
                entry.file_name().to_string_lossy().into_owned(),
                about.len(),
            ));
        }
        found.sort();
        Ok(found)
    }

    fn list_starting(&self, start: &str) -> Result<Vec<(String, u64)>> {
        let root = self.path("");
        let found = self.names.lock().list_with_prefix(&root, start);
        found.doing(failure_message("list", &root))
    }

    fn rename(&self, from: &str, to: &str) -> Result<()> {
        rename_without_replacing(&self.path(from), &self.path(to))?;
        sync_folder(&self.parent(to))
    }

    fn replace(&self, from: &str, to: &str) -> Result<()> {
        let from = self.path(from);
        let path = self.path(to);
        fs::rename(&from, &path).doing(|| rename_failure_message(&from, &path))?;
        sync_folder(&self.parent(to))
    }

    fn remove(&self, key: &str) -> Result<()> {
        let path = self.path(key);
        let outcome = match fs::symlink_metadata(&path) {
            Ok(about) if about.is_dir() => fs::remove_dir_all(&path),
            Ok(_) => fs::remove_file(&path),
            Err(cause) => Err(cause),
        };
        match outcome {
            Err(cause) if cause.kind() == ErrorKind::NotFound => Ok(()),
            outcome => outcome.doing(failure_message("remove", &path)),
        }
    }

    fn remove_empty(&self, folder: &str) -> Result<()> {
        let path = self.path(folder);
        match fs::remove_dir(&path) {
            Err(cause)
                if matches!(
                    cause.kind(),
                    ErrorKind::NotFound | ErrorKind::DirectoryNotEmpty
                ) =>
            {
                Ok(())
            }
            outcome => outcome.doing(failure_message("remove", &path)),
        }
    }

    fn sync_folder(&self, key: &str) -> Result<()> {
        sync_folder(&self.path(key))
    }

    fn check_permitted(&self) -> Result<()> {
        let path = std::path::absolute(&self.root).doing(failure_message("use", &self.root))?;
        let there = path.ancestors().find(|folder| folder.exists());
        let there = there.unwrap_or(Path::new("/"));
        let doing = failure_message("write into", there);
        if !there.is_dir() {
            return Err(io::Error::from(ErrorKind::NotADirectory)).doing(doing);
        }
        let wanted = Access::WRITE_OK | Access::EXEC_OK;
        access(there, wanted).map_err(io::Error::from).doing(doing)
    }

    fn check_writable(&self) -> Result<Option<String>> {
        self.check_permitted()?;
        self.make_folder("")?;
        let root = self.path("");
        let doing = failure_message("write into", &root);
        disk::probe(&root, |file| file.sync_contents().doing(doing))?;
        let can_sync = disk::sync_folder(&root).doing(doing)?;
        Ok((!can_sync).then(|| disk::unsynced_folder(&root)))
    }

    fn free_bytes(&self) -> Result<u64> {
        let root = self.path("");
        let about = rustix::fs::statvfs(&root).map_err(io::Error::from);
        let about = about.doing(failure_message("read the free space of", &root))?;
        Ok(about.f_bavail.saturating_mul(about.f_frsize))
    }

    fn path(&self, key: &str) -> PathBuf {
        match key {
            "" if self.root.as_os_str().is_empty() => PathBuf::from("."),
            "" => self.root.clone(),
            key => self.root.join(key),
        }
    }
}

fn sync_folder(path: &Path) -> Result<()> {
    // A file system that cannot do this was reported when the destination was checked.
    let synced = disk::sync_folder(path).map(drop);
    synced.doing(|| format!("cannot write `{}` to disk", path.display()))
}

fn rename_without_replacing(from: &Path, to: &Path) -> Result<()> {
    use rustix::fs::{CWD, RenameFlags, renameat_with};
    use rustix::io::Errno;
    match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
        Err(Errno::EXIST | Errno::NOTEMPTY) => Err(already_exists_error(to)),
        // Network file systems and old kernels do not support this flag. There, check the name before the rename.
        Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) => match fs::symlink_metadata(to) {
            Ok(_) => Err(already_exists_error(to)),
            Err(_) => fs::rename(from, to).doing(|| rename_failure_message(from, to)),
        },
        outcome => outcome
            .map_err(io::Error::from)
            .doing(|| rename_failure_message(from, to)),
    }
}

/// Returns a closure that builds the message "cannot `what` `path`", so that it is only built if a call fails.
fn failure_message(what: &str, path: &Path) -> impl Fn() -> String + Copy {
    move || format!("cannot {what} `{}`", path.display())
}

fn rename_failure_message(from: &Path, to: &Path) -> String {
    format!("cannot rename `{}` to `{}`", from.display(), to.display())
}

fn already_exists_error(path: &Path) -> Error {
    Error::new(
        Kind::Mismatch,
        format!("`{}` already exists and is not replaced", path.display()),
    )
    .with_hint("move it to another place, then resume")
}

struct LocalFile {
    file: File,
    path: PathBuf,
}

impl Handle for LocalFile {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> Result<()> {
        match self.file.read_exact_at(buffer, offset) {
            Err(cause) if cause.kind() == ErrorKind::UnexpectedEof => Err(Error::new(
                Kind::Difference,
                format!(
                    "`{}` is truncated at byte {}",
                    self.path.display(),
                    offset + buffer.len() as u64
                ),
            )),
            outcome => outcome.doing(failure_message("read", &self.path)),
        }
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.read_at(buffer, offset)
    }

    fn length(&self) -> Result<u64> {
        let about = self.file.metadata();
        Ok(about
            .doing(failure_message("read the size of", &self.path))?
            .len())
    }

    fn version(&self) -> Result<Option<String>> {
        let about = self.file.metadata();
        let about = about.doing(failure_message("read the time of", &self.path))?;
        let version = format!("{} {}.{}", about.len(), about.mtime(), about.mtime_nsec());
        Ok(Some(version))
    }
}

impl AppendFile for LocalFile {
    fn write_at(&self, bytes: &[u8], offset: u64) -> Result<()> {
        let outcome = self.file.write_all_at(bytes, offset);
        outcome.doing(failure_message("write", &self.path))
    }

    fn truncate(&self, length: u64) -> Result<()> {
        self.file
            .set_len(length)
            .doing(failure_message("truncate", &self.path))
    }

    fn sync(&self) -> Result<()> {
        self.file
            .sync_contents()
            .doing(|| format!("cannot write `{}` to disk", self.path.display()))
    }
}

impl Written for LocalFile {
    fn sync(&self) -> Result<()> {
        AppendFile::sync(self)?;
        drop_from_page_cache(&self.file);
        Ok(())
    }
}

/// Drops a written file from the page cache, so that the next part can reuse the memory. That is faster than taking new
/// memory, and a large backup does not push the files of a server on the same machine out of the cache.
#[cfg(target_os = "linux")]
fn drop_from_page_cache(file: &File) {
    // It is only advice, and the file is durable.
    let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
}

#[cfg(not(target_os = "linux"))]
fn drop_from_page_cache(_: &File) {}

#[cfg(test)]
mod tests;
