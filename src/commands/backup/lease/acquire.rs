//! Deals with the leases of other backups at a destination: yields to active ones and cleans up after dead ones.
//!
//! Clocks of different hosts cannot tell whether a process is alive, so its lease file is watched. The process is alive
//! if the file changes, and dead if it stays unchanged for the lease timeout, measured by our own clock.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use jiff::SignedDuration;

use crate::archive::short_name;
use crate::catalog;
use crate::commands::backup::lease::lease_file::{
    LEASE, LeaseContent, now_in_whole_seconds, read_if_present,
};
use crate::commands::backup::{
    Session, complete_killed_backup_records, only_copy, source_fingerprint,
};
use crate::error::{Error, Kind, Result};
use crate::inventory::listing::map_on_threads;
use crate::job::JobId;
use crate::journal::Listed;
use crate::live::source::InspectedSource;
use crate::model::CollectionName;
use crate::printed::{self, Flag};
use crate::recorded::unfinished;
use crate::storage::{Staging, Storage};

/// How many times the lease file of another process is read during one lease timeout, to see whether it changes.
const LOOKS: u32 = 150;

/// A backup's request to write archives of one collection, which is checked against the leases at the destination.
pub(in crate::commands::backup) struct LeaseRequest<'a> {
    pub session: &'a Session,
    pub storage: &'a Arc<dyn Storage>,
    pub collection: &'a CollectionName,
    /// The label of the collection's cluster; empty if it has none.
    pub label: &'a str,
    /// The traits that identify the collection on the server; empty if they were not read.
    pub traits: &'a [String],
}

/// Whether the lease of another process prevents this backup from starting.
pub(super) enum LeaseVerdict {
    /// The lease does not prevent the backup.
    Free,
    AtWork,
    /// It is not known whether the other process is alive, so its lease file must be watched.
    Unsure,
}

/// Whether the lease file of another process was removed, was changed or stayed the same while it was watched.
enum WatchOutcome {
    Gone,
    Changed(Box<LeaseContent>),
    Silent,
}

impl LeaseRequest<'_> {
    /// Returns once no other backup of the collection is active, and what dead ones have left is cleaned up. Fails with
    /// [`Kind::Locked`] if another one is active.
    pub async fn wait_until_no_rival(&self, seen: &InspectedSource) -> Result<()> {
        let archives = self.possibly_unfinished_archives()?;
        let hidden = self.list_hidden_files()?;
        let leases = self.read_leases(&hidden)?;
        let mut traits = Vec::new();
        if leases
            .iter()
            .any(|(_, lease)| self.local_job_of_lease(lease).is_none())
        {
            traits = source_fingerprint::unique_traits(&seen.collect_identity_marks().await?);
        }
        let request = LeaseRequest {
            traits: &traits,
            ..*self
        };
        for (key, note) in &leases {
            request.wait_out_lease(key, note.clone(), None).await?;
        }
        self.warn_of_ownerless_archives(archives, &hidden, &leases)
    }

    /// Waits until no other lease of the collection prevents the backup whose lease is `own`, or fails if one does.
    /// Returns true if a cluster with another label has a lease, too.
    pub(super) async fn wait_out_other_leases(&self, own: Option<&LeaseContent>) -> Result<bool> {
        let mut has_neighbour = false;
        for (key, note) in self.read_leases(&self.list_hidden_files()?)? {
            has_neighbour |= note.is_for_other_cluster(self.label);
            self.wait_out_lease(&key, note, own).await?;
        }
        Ok(has_neighbour)
    }

    async fn wait_out_lease(
        &self,
        key: &str,
        mut note: LeaseContent,
        own: Option<&LeaseContent>,
    ) -> Result<()> {
        loop {
            match self.classify_and_clean_up_lease(key, &note, own)? {
                LeaseVerdict::Free => return Ok(()),
                LeaseVerdict::AtWork => return Err(self.locked_error(&note)),
                LeaseVerdict::Unsure if own.is_none() => self.warn_of_wait(&note),
                LeaseVerdict::Unsure => {}
            }
            match self.wait_for_lease_change(key, &note).await? {
                WatchOutcome::Gone => return Ok(()),
                WatchOutcome::Silent => return self.remove_dead_lease(key, &note),
                WatchOutcome::Changed(next) if own.is_none() && next.is_at_work => {
                    return Err(self.locked_error(&next));
                }
                WatchOutcome::Changed(next) => note = *next,
            }
        }
    }

    pub(super) fn classify_and_clean_up_lease(
        &self,
        key: &str,
        note: &LeaseContent,
        own: Option<&LeaseContent>,
    ) -> Result<LeaseVerdict> {
        if note.is_for_other_cluster(self.label) {
            return Ok(LeaseVerdict::Free);
        }
        if let Some(job) = self.local_job_of_lease(note) {
            // The job ended between its last step and the removal of its lease.
            if let Some(state) = job.state.as_ref().ok().filter(|state| state.is_done) {
                complete_killed_backup_records(self.session, self.storage, state);
                self.storage.remove(key)?;
            }
            return Ok(LeaseVerdict::Free);
        }
        if note.is_holder_dead(now_in_whole_seconds()) {
            self.remove_dead_lease(key, note)?;
            return Ok(LeaseVerdict::Free);
        }
        let silence = SignedDuration::try_from(self.session.silence).unwrap_or(SignedDuration::MAX);
        // A bucket that is undeleted brings back the leases of finished backups.
        if let Some(archive) = &note.archive
            && now_in_whole_seconds().duration_since(note.heartbeat) > silence
            && Staging::of(&**self.storage, archive).has_report_file()?
        {
            self.storage.remove(key)?;
            return Ok(LeaseVerdict::Free);
        }
        Ok(match own {
            _ if !note.is_at_work => LeaseVerdict::Free,
            // The other lease appeared after the first check, so its process has just started.
            Some(own) if note.is_claiming && note.job > own.job => LeaseVerdict::Unsure,
            Some(_) => LeaseVerdict::AtWork,
            None if note.is_holder_running_locally(now_in_whole_seconds(), silence) => {
                LeaseVerdict::AtWork
            }
            None => LeaseVerdict::Unsure,
        })
    }

    async fn wait_for_lease_change(&self, key: &str, note: &LeaseContent) -> Result<WatchOutcome> {
        let silence = self.session.silence;
        let stop = &self.session.stop;
        let began = Instant::now();
        loop {
            match read_if_present(&**self.storage, key)? {
                None => return Ok(WatchOutcome::Gone),
                Some(text) => match LeaseContent::parse(&text) {
                    Some(next) if next == *note => {}
                    Some(next) => return Ok(WatchOutcome::Changed(next.into())),
                    None => return Err(self.locked_error(note)),
                },
            }
            if began.elapsed() >= silence {
                return Ok(WatchOutcome::Silent);
            }
            tokio::select! {
                () = tokio::time::sleep(silence / LOOKS) => {}
                () = stop.asked() => stop.check()?,
            }
        }
    }

    /// The job that the lease `note` names, if that job is in this process's state directory.
    pub(super) fn local_job_of_lease(&self, note: &LeaseContent) -> Option<Listed> {
        self.session.state.job(&JobId::parse(&note.job).ok()?)
    }

    /// Lists the names of the hidden files of the collection and of its archives, sorted. The list also has the files
    /// of other collections whose names begin with this collection's name.
    fn list_hidden_files(&self) -> Result<Vec<String>> {
        let start = format!(".{}", short_name(self.collection.as_str()));
        Ok(self
            .storage
            .list_starting(&start)?
            .into_iter()
            .map(|(name, _)| name)
            .collect())
    }

    fn read_leases(&self, hidden: &[String]) -> Result<Vec<(String, LeaseContent)>> {
        let start = format!(".{}.", short_name(self.collection.as_str()));
        let mut found = Vec::new();
        let keys: Vec<&String> = hidden
            .iter()
            .filter(|key| key.starts_with(&start) && LEASE.stem_of(key).is_some())
            .collect();
        // An append-only destination lists the leases of all backups since the last prune.
        let storage = &**self.storage;
        for (place, text) in map_on_threads(storage, &keys, |key| read_if_present(storage, key)) {
            let key = keys[place].clone();
            // A job of this state directory that cannot be read is ignored, and so is its lease.
            let job = key.rsplit('.').nth(1).and_then(|id| JobId::parse(id).ok());
            if text.is_err()
                && job
                    .and_then(|id| self.session.state.job(&id))
                    .is_some_and(|it| it.state.is_err())
            {
                continue;
            }
            match text? {
                None => {}
                Some(text) => match LeaseContent::parse(&text) {
                    Some(note) => found.push((key, note)),
                    None => self.session.warn(&format!(
                        "this version cannot read the lease `{}`; it is ignored",
                        self.storage.path(&key).display()
                    )),
                },
            }
        }
        Ok(found)
    }

    /// Removes the lease of a dead process and its unfinished archive, unless the job can still be resumed. The archive
    /// is deleted first, so that after a crash in between the lease still leads to it.
    fn remove_dead_lease(&self, key: &str, note: &LeaseContent) -> Result<()> {
        let archive = note.archive.as_deref();
        if let Some(name) = archive.filter(|name| self.is_archive_unfinished(name, note)) {
            if unfinished::any_writes_archive(&self.session.state, name)? {
                return Ok(());
            }
            let storage = &**self.storage;
            let staging = Staging::of(&**self.storage, name);
            let staged = if note.is_append_only {
                name.to_owned()
            } else {
                staging.key()
            };
            let path = storage.path(&staged);
            if note.is_job_resumable(now_in_whole_seconds()) {
                self.warn_unfinished_archive_kept(&path, note);
                return Ok(());
            }
            if only_copy::is_only_copy(self.storage, &staged, self.traits)? {
                only_copy::announce_kept(self.session, &note.collection, &path);
                return self.storage.remove(key);
            }
            let fate = if note.is_append_only || storage.is_append_only() {
                catalog::mark_unfinished_archive_for_deletion(storage, name)?;
                "left to `backups prune`"
            } else {
                staging.discard()?;
                "deleted"
            };
            self.session.warn(&format!(
                "the unfinished archive `{}` is {fate}: {} stopped writing it (last active at {})",
                path.display(),
                note.describe_holder(),
                note.heartbeat,
            ));
        }
        self.storage.remove(key)
    }

    fn is_archive_unfinished(&self, archive: &str, note: &LeaseContent) -> bool {
        let staging = Staging::of(&**self.storage, archive);
        let found = if note.is_append_only {
            staging.has_folder_without_manifest()
        } else {
            staging.is_unfinished()
        };
        found.unwrap_or(true)
    }

    /// Warns that the unfinished `archive` of another job is kept, and names the command that resumes that job.
    fn warn_unfinished_archive_kept(&self, archive: &Path, note: &LeaseContent) {
        let jobs = note.folder.as_deref().and_then(Path::parent);
        let state = jobs.and_then(Path::parent).unwrap_or(Path::new(""));
        let place = match &note.checkpoint {
            Some(place) => Flag::Checkpoint(place.to_string_lossy().into_owned()),
            None => Flag::StateDir(state.to_string_lossy().into_owned()),
        };
        self.session.warn(&format!(
            "the unfinished archive `{}` of job {} is kept; to continue that job, run `{}`",
            archive.display(),
            note.job,
            printed::jobs_resume(&note.job).with([place])
        ));
    }

    fn warn_of_wait(&self, note: &LeaseContent) {
        let place = self.storage.path("");
        self.session.warn(&format!(
            "{} may be backing up `{}` into `{}` (last active at {}); waiting up to {} to see whether it is active",
            note.describe_holder(),
            self.collection,
            place.display(),
            note.heartbeat,
            humantime::format_duration(self.session.silence),
        ));
    }

    pub(super) fn locked_error(&self, note: &LeaseContent) -> Error {
        let place = self.storage.path("");
        Error::new(
            Kind::Locked,
            format!(
                "another process is backing up `{}` into `{}`: {}, last active at {}",
                self.collection,
                place.display(),
                note.describe_holder(),
                note.heartbeat
            ),
        )
        .with_hint("wait until that process ends, or stop it")
    }
}
