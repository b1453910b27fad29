//! Keeps the parsed content of a job's files in memory, so that a step for one tenant or one collection does not parse
//! a file that grows with all of them.
//!
//! A file is parsed again after this process has written it, and if its inode, length or time has changed.

use std::any::Any;
use std::collections::HashMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::error::Result;
use crate::sync::Mutex;

/// The parsed files of one job, by their paths.
#[derive(Debug, Default)]
pub(super) struct ParsedFiles(Mutex<HashMap<PathBuf, ParsedFile>>);

#[derive(Debug)]
struct ParsedFile {
    /// The inode, length and change time that the file had when it was parsed; `None` if the file did not exist.
    version: Option<FileVersion>,
    content: Arc<dyn Any + Send + Sync>,
}

/// The inode, length and change time of a file, which show without reading it whether its content has changed.
#[derive(Debug, PartialEq)]
struct FileVersion {
    inode: u64,
    length: u64,
    changed: (i64, i64),
}

impl FileVersion {
    fn read_from_metadata(path: &Path) -> std::io::Result<Option<Self>> {
        match path.metadata() {
            Ok(file) => Ok(Some(FileVersion {
                inode: file.ino(),
                length: file.len(),
                changed: (file.ctime(), file.ctime_nsec()),
            })),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }
}

impl ParsedFiles {
    /// Returns the cached content of the file at `path`. Calls `parse` instead if the file is not cached or has
    /// changed.
    pub fn get_or_parse<T: Any + Send + Sync>(
        &self,
        path: &Path,
        parse: impl FnOnce() -> Result<T>,
    ) -> Result<Arc<T>> {
        // The lock is held while the file is read, so that `forget` cannot come between the reading and the insertion.
        let mut files = self.0.lock();
        let Ok(version) = FileVersion::read_from_metadata(path) else {
            // The reading reports why the file cannot be reached.
            return parse().map(Arc::new);
        };
        let known = files.get(path).filter(|it| it.version == version);
        if let Some(content) = known.and_then(|it| it.content.clone().downcast().ok()) {
            return Ok(content);
        }
        let parsed = Arc::new(parse()?);
        let content = parsed.clone();
        files.insert(path.to_owned(), ParsedFile { version, content });
        Ok(parsed)
    }

    /// Caches the content that this process has just written to a file, so that the file need not be parsed again.
    pub fn cache_written_content<T: Any + Send + Sync>(&self, path: &Path, content: Arc<T>) {
        if let Ok(version) = FileVersion::read_from_metadata(path) {
            let file = ParsedFile { version, content };
            self.0.lock().insert(path.to_owned(), file);
        }
    }

    /// Removes a file's content from the cache. Call this after each attempt to write that file.
    pub fn forget(&self, path: &Path) {
        self.0.lock().remove(path);
    }
}
