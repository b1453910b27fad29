//! Keeps track of a job that `--partition` divides into shares, which separate processes carry out through a common
//! checkpoint: which shares are done, how a share begins, and how the results of all shares join the whole job.
//!
//! At the checkpoint, `partitioned/<run id>/whole` is the log of the whole job. Beside it, a folder with the id of that
//! job has a log `share-<n>` for each share that has begun, and an object `done/<n>` for each share that is committed.
//!
//! A log is *in focus* while the local scratch state directory shows its jobs, and *held* while this process owns it.
//! `run/partition_task.rs` decides which step a process takes next.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;

use crate::archive::Workspace;
use crate::commands::driver::checkpoint::take_over_log;
use crate::commands::driver::log_names::{PARTITIONED_FOLDER, whole_job_log_name};
use crate::error::{Error, Kind, Result};
use crate::job::{JobId, Lane, Tally};
use crate::journal::checkpoint::{JobSnapshot, ShareRecord};
use crate::journal::{Checkpoint, JobFolder, State, StateDir};
use crate::live::identity::IdentityMarks;
use crate::live::{indexes, obligations};
use crate::model::CollectionName;
use crate::recorded::notes::{RESUME_COUNT, RUN_ID};
use crate::recorded::{ExactKind, named};
use crate::session::Session;
use crate::session::server::Server;
use crate::session::shares::{JOINED, PLANNED, PartOfPartitionedJob, SHARE, SHARE_DONE, SHARES};
use crate::weaviate::Role;

/// The names of the logs of all partitioned jobs at the checkpoint, without the logs of their shares.
pub(crate) fn list_partitioned_job_logs(checkpoint: &Checkpoint) -> Result<Vec<String>> {
    let listed = checkpoint.storage().list(PARTITIONED_FOLDER)?;
    Ok(listed
        .iter()
        .map(|(name, _)| whole_job_log_name(name))
        .collect())
}

/// Deletes the fetched checkpoint logs that no longer hold a job. For a partitioned job, the logs of its shares are
/// deleted too.
pub(crate) fn delete_jobless_logs(checkpoint: &Checkpoint) -> Result<()> {
    let delete = |log: &String| {
        let folder = log.strip_suffix("/whole").unwrap_or(log);
        checkpoint.storage().remove(folder)
    };
    checkpoint.names_of_empty_logs().iter().try_for_each(delete)
}

/// The shares of one partitioned job, as they are stored at its checkpoint. A share is the part of the job that one
/// process carries out.
pub(crate) struct PartitionedJobShares<'a> {
    checkpoint: &'a Checkpoint,
    /// The value of `--run-id`, which all processes of the job have in common.
    pub run_id: String,
    /// The number of shares into which the job is divided.
    pub count: u32,
    job: JobId,
}

impl<'a> PartitionedJobShares<'a> {
    /// The shares of `job` at the checkpoint; `None` if the job is not partitioned.
    pub fn of_job(checkpoint: &'a Checkpoint, job: &State) -> Result<Option<Self>> {
        let noted = RUN_ID.of(job)?.zip(SHARES.of(job)?);
        Ok(noted.map(|(run_id, count)| PartitionedJobShares {
            checkpoint,
            run_id,
            count,
            job: job.job.clone(),
        }))
    }

    /// The storage key of `name` in the checkpoint folder that holds the shares of this job.
    fn storage_key(&self, name: &str) -> String {
        format!("{PARTITIONED_FOLDER}/{}/{}/{name}", self.run_id, self.job)
    }

    /// The name of the checkpoint log of the share with the number `index`.
    pub fn share_log_name(&self, index: u32) -> String {
        self.storage_key(&format!("share-{index}"))
    }

    /// Lists a subfolder of the job's folder at the checkpoint, and returns the share numbers in the names that consist
    /// of `prefix` and a number. An empty `folder` means the job's folder itself.
    fn list_share_numbers(&self, folder: &str, prefix: &str) -> Result<BTreeSet<u32>> {
        let key = self.storage_key(folder);
        let listed = self.checkpoint.storage().list(key.trim_end_matches('/'))?;
        let number = |(name, _): &(String, u64)| name.strip_prefix(prefix)?.parse().ok();
        Ok(listed.iter().filter_map(number).collect())
    }

    /// The numbers of the shares that are not yet marked as done at the checkpoint.
    pub fn numbers_of_unfinished_shares(&self) -> Result<Vec<u32>> {
        let done = self.list_share_numbers("done", "")?;
        Ok((0..self.count).filter(|it| !done.contains(it)).collect())
    }

    /// Marks a share as committed, by creating the object `done/<index>` at the checkpoint. The mark is only a summary:
    /// the share's own log has the proof.
    pub fn mark_share_done(&self, index: u32) -> Result<()> {
        let storage = self.checkpoint.storage();
        storage.make_folder(&self.storage_key("done"))?;
        let key = self.storage_key(&format!("done/{index}"));
        storage.create(&key, b"").map(drop)
    }

    /// Reads what the log of the share with the number `index` records about that share; `None` if the share has not
    /// begun.
    pub fn read_share_record(&self, index: u32) -> Result<Option<ShareRecord<'a>>> {
        self.checkpoint
            .read_share_record(&self.share_log_name(index))
    }

    /// Takes a snapshot of the whole job, from which each share starts. It omits the archive's working files that only
    /// the end of the job reads. The log of the whole job must be in focus.
    pub fn snapshot_whole_job(&self) -> JobSnapshot {
        let skipped = Workspace::file_prefixes_read_at_end().map(|name| format!("archive/{name}"));
        self.checkpoint.snapshot_job_for_shares(&skipped)
    }

    /// Starts the share with the number `index` as a copy of `seed`, the snapshot of the whole job. The share's log
    /// must be in focus, and held by this process.
    pub fn start_share_from_snapshot(&self, index: u32, seed: &JobSnapshot) -> Result<()> {
        self.checkpoint
            .start_share(&self.share_log_name(index), seed, || {
                let folder =
                    &StateDir::look(self.checkpoint.scratch_dir_path()).open_job(&self.job)?;
                // The obligations stay with the whole job, so the share drops its copies of them.
                for owed in folder.obligations()? {
                    folder.discharge(&owed)?;
                }
                let state = folder.update_state(|state| {
                    SHARE.set(state, &index);
                    state.total = None;
                    state.stopped = None;
                })?;
                // Other shares may overwrite the witness objects, which gives them new times.
                for name in restore_target_collections(&state)? {
                    let mut marks = IdentityMarks::read(folder, &state, &name)?;
                    marks.witnesses.clear();
                    marks.save(folder)?;
                }
                Ok(())
            })
    }

    /// Adds the batches, notes and witnesses of all shares to the whole job, whose log must be in focus and held by
    /// this process. Fails if a share is not finished. Safe to repeat.
    pub fn merge_share_results(&self, session: &Session) -> Result<()> {
        let folder = session.state.open_job(&self.job)?;
        let before = folder.state()?;
        if JOINED.is_in(&before) {
            return Ok(());
        }

        let opened = folder.open_store()?;
        let names = restore_target_collections(&before)?;
        let mut store = opened.store;
        let mut job = opened.job;
        let mut after = before.clone();
        let mut witnesses = vec![Vec::new(); names.len()];

        for index in 0..self.count {
            session.stop.check()?;
            let share = self
                .read_share_record(index)?
                .filter(|it| SHARE_DONE.is_in(&it.state));
            let share = share.ok_or_else(|| self.missing_share_error(index))?;
            let part = PartOfPartitionedJob::from_job_state(&share.state)?;
            let count = self.count;
            let is_in_share =
                |lane: &Lane| PartOfPartitionedJob::Share { index, count }.owns_lane(lane.id);
            if !matches!(part, Some(PartOfPartitionedJob::Share { index: own, .. }) if own == index)
            {
                return Err(self.missing_share_error(index));
            }

            if job.open_lanes().any(is_in_share) {
                job = share.merge_into_whole_job(&folder, &mut *store, job)?;
            }
            after.merge_notes_from_share(&share.state, &before);
            after.retries += share.state.retries;
            after.repeats += share.state.repeats;

            for (name, all) in names.iter().zip(&mut witnesses) {
                let text = share.read_collection_identity(
                    IdentityMarks::storage_key(&before.spec.identity, name).as_deref(),
                )?;
                let marks = text.as_deref().map(IdentityMarks::parse).transpose()?;
                all.extend(marks.into_iter().flat_map(|it| it.witnesses).take(4));
            }
        }

        if let Some(lane) = job.open_lanes().next() {
            return Err(self.missing_share_error(lane.id % self.count));
        }

        for (name, all) in names
            .iter()
            .zip(witnesses)
            .filter(|(_, all)| !all.is_empty())
        {
            let mut marks = IdentityMarks::read(&folder, &before, name)?;
            marks.witnesses.clear();
            marks.add_witnesses(all);
            marks.save(&folder)?;
        }

        SHARE.remove(&mut after);
        SHARE_DONE.remove(&mut after);
        RESUME_COUNT.remove(&mut after);
        JOINED.set(&mut after);
        after.tally = job.tally;
        folder.write_state(&after)
    }

    /// The error for a share that is marked as done, although its log at the checkpoint does not hold the finished
    /// share.
    fn missing_share_error(&self, index: u32) -> Error {
        let storage = self.checkpoint.storage();
        let log = self.share_log_name(index);
        let message = format!(
            "share {index} is marked as done, but `{}` does not hold it",
            storage.path(&log).display()
        );
        let mark = storage.path(&self.storage_key(&format!("done/{index}")));
        Error::new(Kind::JournalDamaged, message).with_hint(format!(
            "delete that folder and `{}`, then run the task of that share again",
            mark.display()
        ))
    }

    /// Deletes the data files of all shares from the checkpoint, after the partitioned job has ended. The last record
    /// of each share's log stays, because it stops processes that start late.
    pub fn delete_share_data(&self) {
        for index in self.list_share_numbers("", "share-").unwrap_or_default() {
            // A failure is ignored: the files only take up space until `jobs prune`.
            let data = format!("{}/data", self.share_log_name(index));
            let _ = self.checkpoint.delete_unless_append_only(&data);
        }
    }

    /// Takes over the shares that have begun and are not done, which stops their processes, and undoes their temporary
    /// changes on the server. Afterwards the log of the whole job is in focus again.
    pub async fn cancel_unfinished_shares(&self, session: &Session, server: &Server) -> Result<()> {
        let begun = self.list_share_numbers("", "share-")?;
        let checkpoint = self.checkpoint;
        for index in self
            .numbers_of_unfinished_shares()?
            .into_iter()
            .filter(|it| begun.contains(it))
        {
            let log = self.share_log_name(index);
            checkpoint.switch_to_single_log(&log)?;
            let _hold = take_over_log(session, checkpoint, &log).await?;
            // A share that was killed as it began has no folder.
            if session.state.folder(&self.job).exists() {
                let folder = session.state.open_job(&self.job)?;
                indexes::undo_nudges(session, &server.new_client(Role::Target)?, &folder).await?;
            }
            if !session.state.obligations_of(&self.job)?.is_empty() {
                let folder: JobFolder = session.state.open_job(&self.job)?;
                let client = server.new_client(Role::Target)?;
                obligations::undo_cancelled_job_changes(
                    session,
                    &folder,
                    &folder.state()?,
                    &client,
                )
                .await?;
            }
        }
        checkpoint.switch_to_single_log(&whole_job_log_name(&self.run_id))
    }
}

/// The collections that a restore job writes to. Empty for every other kind of job.
fn restore_target_collections(state: &State) -> Result<Vec<CollectionName>> {
    let identity = &state.spec.identity;
    if !ExactKind::of(identity).is_stored_as_restore() {
        return Ok(Vec::new());
    }
    identity.targets().map(CollectionName::parse).collect()
}

/// Adds up the progress of the shares of each partitioned job (or `only` of one), and writes the sums into the local
/// copy of the whole job, so that they can be shown to the user. The job counts as running while a process works on one
/// of its shares, and for the time `gap` after a share's last record.
pub(crate) fn sum_up_share_progress(
    checkpoint: &Checkpoint,
    only: Option<&JobId>,
    gap: Duration,
) -> Result<()> {
    let local = StateDir::look(checkpoint.scratch_dir_path());
    for whole in named::one_or_all(&local, only)? {
        let is_in_shares = PLANNED.is_in(&whole) && !JOINED.is_in(&whole);
        let shares = match PartitionedJobShares::of_job(checkpoint, &whole)? {
            Some(shares) if is_in_shares => shares,
            _ => {
                checkpoint.record_process_running_share(&whole.job, None);
                continue;
            }
        };

        let mut tally = Tally::default();
        let mut retries = 0;
        let mut done = 0;
        let mut running = 0;
        let mut holder = None;
        for index in shares.list_share_numbers("", "share-")? {
            let Some(share) = shares.read_share_record(index)? else {
                continue;
            };

            let own = share.state.tally;
            tally.accepted += own.accepted;
            tally.rejected += own.rejected;
            tally.bytes += own.bytes;
            tally.batches += own.batches;
            retries += share.state.retries;
            done += u32::from(SHARE_DONE.is_in(&share.state));
            running += u32::from(share.active_holder().is_some());
            let lately = if gap.is_zero() {
                None
            } else {
                share.last_writer_if_recent(gap)
            };
            holder = share.active_holder().or(holder).or(lately);
        }

        let stage = format!("{done} of {} shares done, {running} running", shares.count);
        let progress = json!({
            "schema": 1, "doing": stage, "stopping": false,
            "objects_done": tally.accepted + tally.rejected, "objects_rejected": tally.rejected,
            "objects_total": whole.total, "bytes": tally.bytes, "batches": tally.batches,
            "retries": retries,
            "shares": shares.count, "shares_done": done, "shares_running": running,
        });
        local.write_progress(&whole.job, progress.to_string().as_bytes())?;
        local.open_job(&whole.job)?.note_state(|state| {
            state.tally = tally;
            state.retries = retries;
            state.stage = stage;
        })?;
        checkpoint.record_process_running_share(&whole.job, holder);
    }
    Ok(())
}
