//! Makes every pass of a job read the same file, or fail. A file of another program has no checksums that would show
//! that it is written while it is read.
//!
//! A local file is kept open, so it is still read to its end after a rename has replaced it. An object of a store, and
//! any file beyond the limit of open files, is opened again by its name, so a replacement counts as a change.

use std::sync::Arc;

use tokio::sync::{Semaphore, SemaphorePermit};

use crate::archive::layout::Location;
use crate::error::{Error, Result};
use crate::format::damaged;
use crate::storage::{Handle, is_remote};

/// The files that the process may still keep open. A folder may have more tables than a process can open.
static FILES_TO_KEEP_OPEN: Semaphore = Semaphore::const_new(64);

/// A file as it was when it was first opened.
pub(super) struct OpenedFile {
    at: Location,
    version: Option<String>,
    kept: Option<(Arc<dyn Handle>, SemaphorePermit<'static>)>,
}

impl OpenedFile {
    /// Records the state of the file at `at`, which `handle` reads.
    pub fn new(at: &Location, handle: &Arc<dyn Handle>) -> Result<Self> {
        let version = handle.version()?;
        let permit = if version.is_some() && !is_remote(&at.path()) {
            FILES_TO_KEEP_OPEN.try_acquire().ok()
        } else {
            None
        };
        Ok(OpenedFile {
            at: at.clone(),
            version,
            kept: permit.map(|permit| (handle.clone(), permit)),
        })
    }

    /// A handle for one more pass over the file.
    pub fn handle(&self) -> Result<Arc<dyn Handle>> {
        match &self.kept {
            Some((handle, _)) => Ok(handle.clone()),
            None => self.at.storage.read(&self.at.key).map(Arc::from),
        }
    }

    /// True if [`Self::check_unchanged`] costs no request.
    pub fn is_kept_open(&self) -> bool {
        self.kept.is_some()
    }

    /// Fails if the length or the time of the file has changed since it was first opened.
    pub fn check_unchanged(&self) -> Result<()> {
        if self.handle()?.version()? == self.version {
            Ok(())
        } else {
            Err(changed_file_error())
        }
    }
}

pub(super) fn changed_file_error() -> Error {
    damaged("the document has changed since it was opened").with_hint(
        "wait until the file is complete, and run the command again; a restore that has begun needs --restart",
    )
}
