//! Decides which of several backups of a collection that start at the same time writes the archive.

use super::acquire::{LeaseRequest, LeaseVerdict};
use super::lease_file;
use super::lease_file::{LeaseContent, now_in_whole_seconds, read_if_present};
use super::writer::{Writer, WriterClaim};
use crate::error::Result;
use crate::storage::Swapped;

/// The lease timeout divided by this number is how long a backup waits until an object store lists all leases that were
/// written at the same moment: 5 seconds of 5 minutes.
const SETTLED: u32 = 60;

/// How a backup that has passed the check for simultaneous starts may write its archive: as the collection's named
/// writer, as the only backup, or beside the backup of another cluster.
pub(super) enum Admission {
    AsWriter(Writer),
    Alone,
    /// A backup of another cluster runs at the same time, and may be choosing the name of its archive.
    Beside,
}

impl LeaseRequest<'_> {
    /// Checks the other leases again after this backup has written its `own`, and returns on which terms it may write.
    /// If several backups start at the same time, a store with conditional writes chooses one; elsewhere the one with
    /// the first job id continues after the others have yielded.
    pub(super) async fn resolve_simultaneous_starts(
        &self,
        own: &LeaseContent,
    ) -> Result<Admission> {
        match self.try_become_sole_writer(own)? {
            WriterClaim::Won(writer) => return Ok(Admission::AsWriter(writer)),
            WriterClaim::Shared => {}
            // A folder shows a new file at once, but an object store may need some time to list a rival's lease.
            WriterClaim::Undecided if !self.storage.can_rename() => {
                self.sleep_until_listings_settle().await?
            }
            WriterClaim::Undecided => {}
        }
        if self.wait_out_other_leases(Some(own)).await? {
            return Ok(Admission::Beside);
        }
        Ok(Admission::Alone)
    }

    async fn sleep_until_listings_settle(&self) -> Result<()> {
        let stop = &self.session.stop;
        tokio::select! {
            () = tokio::time::sleep(self.session.silence / SETTLED) => Ok(()),
            () = stop.asked() => stop.check(),
        }
    }

    /// Tries to name the job of the lease `own` as the collection's only writer, in the place of a writer that has
    /// ended. Fails with [`Kind::Locked`] if a rival writer is running.
    ///
    /// [`Kind::Locked`]: crate::error::Kind::Locked
    fn try_become_sole_writer(&self, own: &LeaseContent) -> Result<WriterClaim> {
        let writer = Writer::new(self.storage, self.collection.as_str(), &own.job);
        let mut known = None;
        // If another process is faster, it becomes the running writer, which ends this loop.
        loop {
            match self
                .storage
                .swap(&writer.key, known.as_deref(), own.job.as_bytes())?
            {
                Swapped::Yes => return Ok(WriterClaim::Won(writer)),
                Swapped::Unsupported => return Ok(WriterClaim::Undecided),
                Swapped::No(Some(job)) if self.is_writer_running_without_conflict(&job)? => {
                    return Ok(WriterClaim::Shared);
                }
                Swapped::No(job) => known = job,
            }
        }
    }

    /// True if `job`, which the destination names as the collection's writer, is running for another cluster or in this
    /// state directory; false if it has ended. Fails if it is any other running backup, because that is a rival.
    fn is_writer_running_without_conflict(&self, job: &[u8]) -> Result<bool> {
        let key =
            lease_file::lease_file_name(self.collection.as_str(), &String::from_utf8_lossy(job));
        let Some(note) =
            read_if_present(&**self.storage, &key)?.and_then(|text| LeaseContent::parse(&text))
        else {
            return Ok(false);
        };

        match self.classify_and_clean_up_lease(&key, &note, None)? {
            LeaseVerdict::Free => {
                let is_known = self.local_job_of_lease(&note).is_some();
                Ok((is_known || note.is_for_other_cluster(self.label))
                    && note.is_at_work
                    && !note.is_holder_dead(now_in_whole_seconds()))
            }
            // Every older lease was dealt with by the first check, so this one belongs to a backup that has just
            // started.
            LeaseVerdict::AtWork | LeaseVerdict::Unsure => Err(self.locked_error(&note)),
        }
    }
}
