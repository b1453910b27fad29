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
    /// `None` if the file did not exist.
    version: Option<FileVersion>,
    content: Arc<dyn Any + Send + Sync>,
}

/// What tells one content of a file from the next without reading it.
#[derive(Debug, PartialEq)]
struct FileVersion {
    inode: u64,
    length: u64,
    changed: (i64, i64),
}

impl FileVersion {
    fn of(path: &Path) -> std::io::Result<Option<Self>> {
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
    /// The content of the file at `path`. `parse` reads it, unless it is unchanged since the last call.
    pub fn get<T: Any + Send + Sync>(
        &self,
        path: &Path,
        parse: impl FnOnce() -> Result<T>,
    ) -> Result<Arc<T>> {
        // The lock is held while the file is read, so that `forget` cannot come between the reading and the insertion.
        let mut files = self.0.lock();
        let Ok(version) = FileVersion::of(path) else {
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

    /// Keeps the content that this process has just written to a file.
    pub fn keep<T: Any + Send + Sync>(&self, path: &Path, content: Arc<T>) {
        if let Ok(version) = FileVersion::of(path) {
            let file = ParsedFile { version, content };
            self.0.lock().insert(path.to_owned(), file);
        }
    }

    /// Forgets the content of a file. Call this after each attempt to write it.
    pub fn forget(&self, path: &Path) {
        self.0.lock().remove(path);
    }
}
