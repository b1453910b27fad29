//! The content of a lease file, and what it says about the process that wrote it.

use std::path::PathBuf;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::archive::short_name;
pub(super) use crate::catalog::LEASE;
use crate::error::Result;
use crate::job::JobId;
use crate::journal::{Holder, Process};
use crate::model::CollectionName;
use crate::storage::Storage;
use crate::storage::small_file::read_bytes;

/// The maximum size of a lease file, in bytes.
const LONGEST: u64 = 4 << 10;

/// How long after the last renewal of its lease a job that stopped normally can still be resumed. This time is also
/// longer than any clock error, so a process whose last renewal is older counts as dead.
const PAUSE: SignedDuration = SignedDuration::from_hours(24);

/// The content of a lease file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LeaseContent {
    version: u32,
    pub job: String,
    pub collection: String,
    /// A hash of the label of the backed-up cluster; `None` in the leases of earlier releases.
    #[serde(default)]
    pub cluster: Option<String>,
    /// The final name of the archive, once it is chosen.
    pub archive: Option<String>,
    host: Option<String>,
    pid: u32,
    /// The folder of the job on the host that wrote the lease. The job can be resumed there.
    #[serde(default)]
    pub folder: Option<PathBuf>,
    /// The value of `--checkpoint`, with which the job can be resumed on any host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkpoint: Option<PathBuf>,
    /// The process namespace in which `pid` is valid.
    among: Option<String>,
    /// The time of the last renewal, by the clock of the process that wrote the lease.
    pub heartbeat: Timestamp,
    /// True while the process works on the job. False after it has stopped normally, when the job can be resumed.
    pub is_at_work: bool,
    /// True while the process that wrote the lease checks whether another backup has started at the same time.
    #[serde(default)]
    pub is_claiming: bool,
    /// True if nothing but the missing manifest shows that the archive is unfinished.
    #[serde(default)]
    pub is_append_only: bool,
}

impl LeaseContent {
    pub fn of_this_process(
        collection: &CollectionName,
        job: &JobId,
        folder: Option<PathBuf>,
        archive: Option<String>,
    ) -> LeaseContent {
        let holder = Holder::this();
        LeaseContent {
            version: 1,
            job: job.to_string(),
            collection: collection.to_string(),
            cluster: None,
            archive,
            host: holder.host,
            pid: holder.pid,
            folder,
            checkpoint: None,
            among: Process::current().among,
            heartbeat: now_in_whole_seconds(),
            is_at_work: true,
            is_claiming: true,
            is_append_only: false,
        }
    }

    /// Parses a lease file. Returns `None` if it is malformed, has another version, or names an archive in another
    /// folder.
    pub fn parse(text: &[u8]) -> Option<LeaseContent> {
        let note: LeaseContent = serde_json::from_slice(text).ok()?;
        let is_plain = |name: &String| !name.contains('/') && !name.is_empty();
        (note.version == 1 && note.archive.iter().all(is_plain)).then_some(note)
    }

    /// True if the job of this lease can still be resumed: it lies at a checkpoint or in a state directory of this
    /// host, and was active within [`PAUSE`].
    pub fn is_job_resumable(&self, now: Timestamp) -> bool {
        let is_there = |folder: &PathBuf| folder.join("state.json").exists();
        let is_kept = self.checkpoint.is_some() || self.folder.as_ref().is_some_and(is_there);
        is_kept && now.duration_since(self.heartbeat) <= PAUSE
    }

    /// True if nobody writes the archive of this lease any more: the lease was not renewed within [`PAUSE`], or its
    /// process has ended without marking the lease as inactive.
    pub fn is_holder_dead(&self, now: Timestamp) -> bool {
        now.duration_since(self.heartbeat) > PAUSE
            || self.is_at_work && self.holder_process().has_ended()
    }

    fn holder_process(&self) -> Process {
        Process {
            pid: self.pid,
            among: self.among.clone(),
        }
    }

    /// True if the process that holds this lease is working on this host. The process must exist and must have renewed
    /// the lease within `silence`, because process ids are reused.
    pub fn is_holder_running_locally(&self, now: Timestamp, silence: SignedDuration) -> bool {
        let is_fresh = now.duration_since(self.heartbeat).abs() <= silence;
        self.is_at_work && is_fresh && self.holder_process().is_running_here()
    }

    /// True if this lease is that of a backup of a cluster with another label.
    pub fn is_for_other_cluster(&self, label: &str) -> bool {
        self.cluster
            .as_ref()
            .is_some_and(|it| *it != cluster_label_hash(label))
    }

    pub fn describe_holder(&self) -> String {
        let host = self.host.as_deref().unwrap_or("an unknown host");
        format!("job {}, process {} on {host}", self.job, self.pid)
    }
}

/// The short hash by which a lease stores the label of a cluster, which may have any length.
pub(super) fn cluster_label_hash(label: &str) -> String {
    blake3::hash(label.as_bytes()).to_hex()[..16].to_owned()
}

/// The file name of a job's lease.
pub(super) fn lease_file_name(collection: &str, job: &str) -> String {
    LEASE.name(&format!("{}.{job}", short_name(collection)))
}

/// The bytes of a small file; `None` if it is gone by now.
pub(super) fn read_if_present(storage: &dyn Storage, key: &str) -> Result<Option<Vec<u8>>> {
    read_bytes(storage, key, LONGEST)
}

/// The current time in whole seconds, because people read it in lease files and messages.
pub(super) fn now_in_whole_seconds() -> Timestamp {
    let now = Timestamp::now();
    Timestamp::from_second(now.as_second()).unwrap_or(now)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    const SILENCE: SignedDuration = SignedDuration::from_mins(5);

    pub fn note(among: Option<&str>, pid: u32) -> LeaseContent {
        LeaseContent {
            version: 1,
            job: "0a1b2c3d".into(),
            collection: "Article".into(),
            cluster: None,
            archive: None,
            host: Some("host".into()),
            pid,
            folder: None,
            checkpoint: None,
            among: among.map(str::to_owned),
            heartbeat: Timestamp::UNIX_EPOCH,
            is_at_work: true,
            is_claiming: false,
            is_append_only: false,
        }
    }

    fn later(span: SignedDuration) -> Timestamp {
        Timestamp::UNIX_EPOCH + span
    }

    #[test]
    fn a_run_on_another_host_counts_as_ended_only_after_a_day() {
        let second = SignedDuration::from_secs(1);
        let mut note = note(Some("elsewhere"), 1);
        for is_at_work in [true, false] {
            note.is_at_work = is_at_work;
            assert!(
                !note.is_holder_dead(later(PAUSE)) && note.is_holder_dead(later(PAUSE + second))
            );
            // A clock behind ours does not show that the run is dead.
            assert!(!note.is_holder_dead(later(-PAUSE - second)));
        }
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_run_on_this_host_is_recognised_by_its_process() {
        let here = Process::current().among;
        let here = here.as_deref();
        let now = later(SignedDuration::ZERO);
        // No process has 0 or one of the largest numbers. Process 1 always exists, and usually belongs to root.
        for (among, pid, is_dead, is_alive) in [
            (here, u32::MAX, true, false),
            (here, u32::MAX / 2, true, false),
            (here, 0, true, false),
            (here, std::process::id(), true, true),
            (here, 1, false, true),
            (Some("elsewhere"), u32::MAX, false, false),
            (Some("elsewhere"), 1, false, false),
            (None, 1, false, false),
        ] {
            let note = note(among, pid);
            let judged = (
                note.is_holder_dead(now),
                note.is_holder_running_locally(now, SILENCE),
            );
            assert_eq!(judged, (is_dead, is_alive), "{note:?}");
        }
        // The process id may have been reused.
        assert!(!note(here, 1).is_holder_running_locally(later(SILENCE * 2), SILENCE));
    }

    #[test]
    fn a_lease_with_a_path_outside_its_folder_is_ignored() {
        let mut note = note(None, 1);
        let parsed = |note: &LeaseContent| LeaseContent::parse(&serde_json::to_vec(note).unwrap());
        assert_eq!(parsed(&note), Some(note.clone()));
        note.archive = Some("../../etc".into());
        assert_eq!(parsed(&note), None);
        assert_eq!(LeaseContent::parse(b"{\"version\":2}"), None);
    }

    /// Parses a lease and uses all of its methods.
    fn read_note(input: &[u8]) -> bool {
        let Some(note) = LeaseContent::parse(input) else {
            return false;
        };
        let seen = (
            note.is_holder_dead(now_in_whole_seconds()),
            note.is_holder_running_locally(now_in_whole_seconds(), SILENCE),
            note.describe_holder(),
        );
        !seen.2.is_empty()
    }

    fn notes() -> Vec<Vec<u8>> {
        let note = LeaseContent {
            archive: Some("Article_full.json".into()),
            ..note(Some("x"), 7)
        };
        vec![serde_json::to_vec(&note).unwrap()]
    }

    crate::fuzz::fuzz!(notes_of_leases, notes(), read_note);
}
