//! The lease at a destination: a small hidden file that says which process writes which unfinished archive.
//!
//! It is created before the archive and removed after the archive has its final name. Another host that sees the file
//! change does not start a backup. If the file stays unchanged and the host does not know its job, the host deletes the
//! unfinished archive. Archives of jobs in the same state directory are never deleted, because their locks and journals
//! are more reliable than a lease. Archives of jobs in another state directory of the same host are kept for a day, in
//! which the job can be resumed. A process whose lease was deleted because it was inactive for too long stops. Clusters
//! with different labels ignore each other's leases. `only_copy.rs` says when an archive outlasts its lease.

mod acquire;
mod lease_file;
mod simultaneous_starts;
mod stray_archives;
mod writer;

use std::ops::ControlFlow;
use std::sync::{Arc, MutexGuard, OnceLock};
use std::time::Duration;

use super::Session;
use crate::commands::request::BackupOptions;
use crate::engine::Stop;
use crate::error::{Error, IoContext as _, Kind, Result};
use crate::job::JobId;
use crate::storage::Storage;
use crate::storage::small_file::read_bytes;
use crate::sync::{Heartbeat, Mutex};
pub(super) use acquire::LeaseRequest;
use lease_file::{LeaseContent, now_in_whole_seconds};
use simultaneous_starts::Admission;
use writer::Writer;

/// How often a running backup renews its lease; much shorter than the lease timeout.
const REFRESH: Duration = Duration::from_secs(30);

/// The lease of a running backup; renewed until it is dropped.
pub(super) struct Lease {
    stored: Arc<StoredLease>,
    heart: Option<Heartbeat>,
    /// The first sequence number to try in the name of the archive. It is random if a backup of another cluster is
    /// running, because both may start in the same second.
    pub first_number: u32,
}

/// The lease file and its content.
struct StoredLease {
    storage: Arc<dyn Storage>,
    key: String,
    note: Mutex<LeaseContent>,
    /// The object at the destination that names this job as the only writer of the collection; unset if the destination
    /// has no such object, or if it names another job.
    writer: OnceLock<Writer>,
}

/// The file name of a job's lease.
pub(super) fn job_lease_file_name(collection: &str, job: &JobId) -> String {
    lease_file::lease_file_name(collection, job.as_str())
}

/// Removes a job's lease file from the destination, and the object that names the job as the collection's writer.
pub(super) fn remove_lease_files(
    storage: &Arc<dyn Storage>,
    collection: &str,
    job: &JobId,
) -> Result<()> {
    if !storage.can_rename() {
        Writer::new(storage, collection, job.as_str()).remove_own_writer_file()?;
    }
    storage.remove(&job_lease_file_name(collection, job))
}

/// The name of the archive that the lease of a job records; `None` without a readable lease.
pub(super) fn archive_name_in_lease(
    storage: &dyn Storage,
    collection: &str,
    job: &JobId,
) -> Result<Option<String>> {
    let bytes = read_bytes(storage, &job_lease_file_name(collection, job), 1 << 20)?;
    Ok(bytes.and_then(|it| LeaseContent::parse(&it)?.archive))
}

impl Lease {
    /// Takes the lease of a job; [`Kind::Locked`] if another host backs up the same collection.
    pub(super) async fn acquire(
        session: &Session,
        storage: &Arc<dyn Storage>,
        request: &BackupOptions,
        job: &JobId,
        archive: Option<&String>,
    ) -> Result<Lease> {
        let collection = &request.collection;
        let label = request.labels.cluster.as_str();

        let folder = std::path::absolute(session.state.folder(job))
            .doing(|| "cannot find the state directory".to_owned())?;
        // The folder of a job with a checkpoint lasts only as long as its process.
        let folder = session.state.checkpoint().is_none().then_some(folder);
        let mut own = LeaseContent::of_this_process(collection, job, folder, archive.cloned());
        own.checkpoint = session
            .state
            .checkpoint()
            .map(|it| it.path_or_url().to_owned());
        own.cluster = Some(lease_file::cluster_label_hash(label));
        own.is_append_only = storage.is_append_only();

        let stored = Arc::new(StoredLease {
            storage: storage.clone(),
            key: job_lease_file_name(collection.as_str(), job),
            note: Mutex::new(own.clone()),
            writer: OnceLock::new(),
        });
        stored.write_file(&mut stored.lock_content_mutex())?;
        let heart = Some(start_heartbeat(stored.clone(), session.stop.clone())?);
        let mut lease = Lease {
            stored,
            heart,
            first_number: 1,
        };

        // Another backup may have started at the same time, so the other leases are checked again after this one is
        // written.
        let lease_request = LeaseRequest {
            session,
            storage,
            collection,
            label,
            traits: &[],
        };
        let claimed = lease_request
            .resolve_simultaneous_starts(&own)
            .await
            .map(|admission| match admission {
                // The writer is set only here, and only once, so this cannot fail.
                Admission::AsWriter(writer) => drop(lease.stored.writer.set(writer)),
                Admission::Beside => lease.first_number = fastrand::u32(1_000..10_000),
                Admission::Alone => {}
            });
        match claimed.and_then(|()| lease.stored.mark_simultaneous_start_check_done()) {
            Ok(()) => Ok(lease),
            Err(error) => {
                lease.release(true)?;
                Err(error)
            }
        }
    }

    /// Records in the lease the name of the archive that is about to be created.
    pub(super) fn record_archive_name(&self, archive: &str) -> Result<()> {
        self.stored
            .change_content_and_write(|note| note.archive = Some(archive.into()))
    }

    /// True if another process considered this one dead and deleted its lease.
    pub(super) fn is_lost(&self) -> bool {
        self.stored.is_lost().unwrap_or(false)
    }

    /// The error with which a backup stops after its lease was deleted.
    pub(super) fn lost_lease_error(&self) -> Error {
        lost_lease_error(&*self.stored.storage)
    }

    /// Stops renewing the lease, and removes it if the job `is_done`. The lease of an unfinished job stays, marked as
    /// inactive.
    pub(super) fn release(mut self, is_done: bool) -> Result<()> {
        self.heart = None;
        let ended = if is_done {
            self.stored.storage.remove_file(&self.stored.key)
        } else if self.is_lost() {
            Ok(())
        } else {
            self.stored
                .change_content_and_write(|note| note.is_at_work = false)
        };
        let writer = self.stored.writer.get();
        ended.and(writer.map_or(Ok(()), Writer::remove_own_writer_file))
    }
}

impl StoredLease {
    /// Locks the copy of the lease's content in memory. The lease file is not touched.
    fn lock_content_mutex(&self) -> MutexGuard<'_, LeaseContent> {
        self.note.lock()
    }

    /// Changes the lease file. Only one thread may write it at a time, and a deleted lease is not created again.
    fn change_content_and_write(&self, change: impl FnOnce(&mut LeaseContent)) -> Result<()> {
        let mut note = self.lock_content_mutex();
        if self.is_lost()? {
            return Err(lost_lease_error(&*self.storage));
        }
        change(&mut note);
        self.write_file(&mut note)
    }

    /// Records in the lease that the check for backups that start at the same time is over. If this job is the
    /// collection's named writer, the file is only updated with the next change, because other backups yield to a
    /// writer without reading that flag.
    fn mark_simultaneous_start_check_done(&self) -> Result<()> {
        if self.writer.get().is_none() {
            return self.change_content_and_write(|note| note.is_claiming = false);
        }
        self.lock_content_mutex().is_claiming = false;
        Ok(())
    }

    fn is_lost(&self) -> Result<bool> {
        let is_writer = self
            .writer
            .get()
            .map_or(Ok(true), Writer::is_current_writer);
        Ok(!is_writer? || !self.storage.has_file(&self.key)?)
    }

    fn write_file(&self, note: &mut LeaseContent) -> Result<()> {
        note.heartbeat = now_in_whole_seconds();
        let text = serde_json::to_vec(note).map_err(|cause| {
            Error::new(Kind::Failed, "cannot write the lease").with_cause(cause)
        })?;
        self.storage.put(&self.key, &text)
    }
}

fn lost_lease_error(storage: &dyn Storage) -> Error {
    Error::new(
        Kind::Locked,
        format!(
            "the backup into `{}` has lost its lease: the file was deleted, or another process took over because this one was inactive for too long",
            storage.path("").display()
        ),
    )
    .with_kept("nothing; an unfinished archive without its lease cannot be completed")
    .with_hint("once no other process writes there, start over with --resume")
}

fn start_heartbeat(stored: Arc<StoredLease>, stop: Stop) -> Result<Heartbeat> {
    let heart = Heartbeat::start("lease", REFRESH, move || {
        match stored.change_content_and_write(|_| ()) {
            Err(error) if error.kind() == Kind::Locked => {
                stop.ask();
                ControlFlow::Break(())
            }
            // A full disk stops the job anyway, and a single missed renewal does no harm.
            _ => ControlFlow::Continue(()),
        }
    });
    heart.doing(|| "cannot start the thread of the lease".to_owned())
}
