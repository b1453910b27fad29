//! Names the job that writes the archives of a collection, where the storage has conditional writes. It is one object
//! with the id of that job.
//!
//! A process changes the object only from the value that it has examined. Of several processes that do so at the same
//! moment exactly one succeeds, and neither clocks nor listings decide. The lease of the job that is named there says
//! whether its process is still active.

use std::sync::Arc;

use super::lease_file::read_if_present;
use crate::archive::short_name;
use crate::catalog::HiddenFile;
use crate::error::Result;
use crate::storage::Storage;

/// The object that names the writer. Its stem is the short name of the collection.
const WRITER: HiddenFile = HiddenFile { suffix: "writer" };

/// A job's handle to the object at the destination that names the only job which may write archives of a collection.
pub(super) struct Writer {
    storage: Arc<dyn Storage>,
    pub(super) key: String,
    job: String,
}

/// The result of a job's try to become the named writer of a collection.
pub(super) enum WriterClaim {
    Won(Writer),
    /// Another job is the named writer, but is no rival: it backs up another cluster, or belongs to this state
    /// directory, whose locks keep its jobs apart.
    Shared,
    /// No writer can be named, because the storage has no conditional writes.
    Undecided,
}

impl Writer {
    pub fn new(storage: &Arc<dyn Storage>, collection: &str, job: &str) -> Self {
        Writer {
            storage: storage.clone(),
            key: WRITER.name(&short_name(collection)),
            job: job.to_owned(),
        }
    }

    /// True while the stored object names this job as the writer; false once another job has taken over.
    pub fn is_current_writer(&self) -> Result<bool> {
        let named = read_if_present(&*self.storage, &self.key)?;
        Ok(named.is_some_and(|job| job == self.job.as_bytes()))
    }

    /// Removes the object that names this job as the writer, unless it names another job by now.
    pub fn remove_own_writer_file(&self) -> Result<()> {
        if self.is_current_writer()? {
            self.storage.remove_file(&self.key)
        } else {
            Ok(())
        }
    }
}
