//! Decides what a restart of the target's server means for a restore or a copy, beyond what searches show.
//!
//! A job records the server's uptime before its first write, if one of two things can happen to it:
//!
//! - A crash leaves islands in a graph that no search can check, and the server has refused to flush a batch. Only a
//!   proven restart lowers the verdict, because nothing can confirm the damage.
//! - A power cut undoes references and overwrites, which no count shows. Unless a restart is ruled out, the job compares
//!   the target with its source, and `compare/diff/undone.rs` judges the differences. That must come before the search
//!   check, whose repairs give objects new update times.

use serde::{Deserialize, Serialize};

use crate::compare::diff::{OwnWrites, UndoneObjects, UndoneWrites};
use crate::count::{counted, some_of};
use crate::error::{Error, Kind, Result};
use crate::job::{Job, Verdict};
use crate::journal::{Note, NoteName};
use crate::listing::versions::{Version, Versions};
use crate::live::indexes::IndexCheck;
use crate::model::Tenant;
use crate::printed::PrintedCommand;
use crate::receiver::{MergeOutcomeCounts, PreparedCollection, Target};
use crate::recorded::notes::job_start_millis;
use crate::session::shares::SHARE;
use crate::weaviate::Uptime;

/// The note with a target's [`UptimeRecord`] as JSON. Jobs of earlier releases lack it.
const UPTIME: Note<String> = Note::new(NoteName::UPTIME);
/// The note with a time by the target's clock, in Unix milliseconds, at which the last attempt had yet to write
/// references.
const REFERENCES_BEGAN: Note<i64> = Note::new(NoteName::REFERENCES_BEGAN);
/// The note for a target in which a batch has ended without the flush that a graph needs.
const HAS_UNFLUSHED_BATCH: Note<bool> = Note::new(NoteName::UNFLUSHED_BATCH);
/// The note for a target with an unflushed batch whose server has restarted.
const MAY_HAVE_ISLANDS: Note<bool> = Note::new(NoteName::RESTART_WITHOUT_FLUSH);
/// The note with the sentence about the writes that a power cut has undone in a target.
const UNDONE_WRITES: Note<String> = Note::new(NoteName::UNDONE_WRITES);

/// The precision of the time in the server's replies, in milliseconds.
const SERVER_TIME_PRECISION_MS: i64 = 1_000;

/// What a job has recorded about the uptime of one target's server. An uptime is `None` if it is unknown.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct UptimeRecord {
    before_writes: Option<Uptime>,
    /// True if the job has tried to flush the indexes after each of its batches.
    flushes_batches: bool,
    /// True once a search for undone writes has ended.
    has_searched: bool,
    /// The uptime at the start of the last such search.
    before_search: Option<Uptime>,
}

/// A search for undone writes that is due.
pub(crate) struct UndoneWriteSearch {
    /// Pass this to the comparison of the target with its source.
    pub writes: UndoneWrites,
    uptime: Option<Uptime>,
}

impl Target<'_> {
    fn read_uptime_record(&self) -> Result<UptimeRecord> {
        let note = UPTIME.of_member(self.member);
        let text = note.of(&*self.folder.cached_state()?)?;
        serde_json::from_str(text.as_deref().unwrap_or("{}")).map_err(|cause| {
            let message = "cannot read the job's record of the server's uptime";
            Error::new(Kind::JournalDamaged, message).with_cause(cause)
        })
    }

    fn save_uptime_record(&self, record: &UptimeRecord) -> Result<()> {
        let note = UPTIME.of_member(self.member);
        let text = serde_json::json!(record).to_string();
        self.folder.update_state(|state| note.set(state, &text))?;
        Ok(())
    }

    fn has_note(&self, note: Note<bool>) -> Result<bool> {
        let state = self.folder.cached_state()?;
        Ok(note.of_member(self.member).is_in(&state))
    }

    /// Makes the sinks of this target record a refused flush in the job's state. Call this before each pass.
    fn record_refused_flushes(&self) {
        let folder = self.folder.clone();
        let note = HAS_UNFLUSHED_BATCH.of_member(self.member);
        let record = move || {
            folder
                .update_state(|state| note.set(state, &true))
                .map(drop)
        };
        let flushes = &self.indexing.reindexer.batch_flushes;
        flushes.on_refusal(Box::new(record));
    }

    /// Makes the sinks flush a collection with several shards if it will have about this many `objects`.
    fn expect_objects_for_flushes(&self, made: &PreparedCollection, objects: u64) {
        if IndexCheck::is_large_by_default(made.before.saturating_add(objects)) {
            self.indexing
                .reindexer
                .batch_flushes
                .expect_large_collection();
        }
    }

    /// Prepares the first pass, which writes about this many `objects`: decides whether its batches are flushed, and
    /// records the server's uptime if nothing is written yet. Call this after the sink was opened.
    pub async fn record_uptime_before_writes(
        &self,
        job: &Job,
        made: &PreparedCollection,
        objects: u64,
    ) -> Result<()> {
        self.record_refused_flushes();
        self.expect_objects_for_flushes(made, objects);
        let reindexer = &self.indexing.reindexer;
        let flushes_batches = reindexer.flushes_each_batch();
        let is_needed =
            flushes_batches || self.has_references() || self.rules.may_overwrite_existing();
        // The other shares of a partitioned job may have written already.
        let is_share = SHARE.is_in(&*self.folder.cached_state()?);
        if !is_needed || is_share || self.may_have_received_batches(job) {
            return Ok(());
        }
        self.save_uptime_record(&UptimeRecord {
            before_writes: reindexer.batch_flushes.last_uptime(&self.client).await,
            flushes_batches,
            ..UptimeRecord::default()
        })
    }

    /// Prepares the second pass, in which a merge overwrites some of about this many `objects`. Records the server's
    /// time, because an object that a batch stores later without its references is not the job's.
    pub async fn record_start_of_references(
        &self,
        made: &PreparedCollection,
        objects: u64,
    ) -> Result<()> {
        self.record_refused_flushes();
        self.expect_objects_for_flushes(made, objects);
        if let Some(time) = self.client.server_time().await? {
            let note = REFERENCES_BEGAN.of_member(self.member);
            let time = time.saturating_add(SERVER_TIME_PRECISION_MS);
            self.folder.update_state(|state| note.set(state, &time))?;
        }
        Ok(())
    }

    /// True if the indexes were flushed after every batch of the job.
    pub(super) fn are_all_batches_flushed(&self) -> Result<bool> {
        Ok(self.read_uptime_record()?.flushes_batches && !self.has_note(HAS_UNFLUSHED_BATCH)?)
    }

    /// True if the job may have written references to the target, or overwritten objects. A resumed job finds the
    /// objects of an interrupted batch equal, and does not count them.
    fn has_writes_that_counts_miss(&self, job: &Job) -> bool {
        let overwritten = MergeOutcomeCounts::from_receipts(job, self.member).overwritten;
        let has_overwritten =
            self.rules.may_overwrite_existing() && (overwritten > 0 || self.is_resumed);
        self.may_have_received_batches(job) && (self.has_references() || has_overwritten)
    }

    /// Looks whether the server has restarted, and records if that may have left islands. Returns the search for undone
    /// writes, if one is due. The job has kept the objects that were updated after `updated_until`.
    pub async fn check_for_restart(
        &self,
        job: &Job,
        updated_until: Option<i64>,
    ) -> Result<Option<UndoneWriteSearch>> {
        let may_be_undone = self.has_writes_that_counts_miss(job);
        let is_unflushed = self.has_note(HAS_UNFLUSHED_BATCH)?;
        if !may_be_undone && !is_unflushed {
            return Ok(None);
        }

        let record = self.read_uptime_record()?;
        let before_writes = record.before_writes.as_ref();
        let then = if record.has_searched {
            record.before_search.as_ref()
        } else {
            before_writes
        };
        let mut now = None;
        if before_writes.is_some() || then.is_some() {
            let server = self.session.server_handle(&self.client);
            now = server.cluster_restart_state().await?;
        }
        if is_unflushed && Uptime::proves_restart(before_writes, now.as_ref()) {
            let note = MAY_HAVE_ISLANDS.of_member(self.member);
            self.folder.update_state(|state| note.set(state, &true))?;
        }

        if !may_be_undone || Uptime::rules_out_restart(then, now.as_ref()) {
            return Ok(None);
        }
        if then.is_none() {
            // One search has to do, or a job on a bad link would never end.
            if record.has_searched || !self.server_may_have_restarted().await? {
                return Ok(None);
            }
            now = self.client.indexes().uptime_if_shown().await;
        }
        Ok(Some(UndoneWriteSearch {
            writes: UndoneWrites::new(self.describe_own_writes(updated_until)?),
            uptime: now,
        }))
    }

    fn describe_own_writes(&self, updated_until: Option<i64>) -> Result<OwnWrites> {
        let state = self.folder.cached_state()?;
        let rules = self.rules;
        let path = self.planned_writes_path()?;
        let planned = (rules.merge && path.exists()).then(|| Versions::open(&path));
        // Without its references, an object that the job has found equal differs from the source.
        let overwrites_before = if rules.may_overwrite_existing() && !rules.skip_references {
            let limits = rules.retried_since.into_iter().chain(updated_until);
            limits.fold(job_start_millis(&state)?, i64::min)
        } else {
            i64::MIN
        };
        let references_began = REFERENCES_BEGAN.of_member(self.member).of(&state)?;
        Ok(OwnWrites {
            references: self.definition.reference_names()?,
            references_began: references_began.unwrap_or(i64::MAX),
            // A power cut of this machine, or a move to another one, may have lost the end of the file.
            are_all_planned: planned.is_some() && !self.is_resumed,
            planned: planned.transpose()?,
            overwrites_before,
        })
    }

    /// Records that the `search` has ended, so that only a further restart repeats it. Call this after its findings are
    /// recorded.
    pub fn finish_search_for_undone_writes(&self, search: UndoneWriteSearch) -> Result<()> {
        self.save_uptime_record(&UptimeRecord {
            has_searched: true,
            before_search: search.uptime,
            ..self.read_uptime_record()?
        })
    }

    /// Records the undone objects for the verdict, with those of earlier searches, and saves their ids for the commands
    /// that write them again. `command` builds the merge command for a tenant.
    pub async fn record_undone_objects(
        &self,
        found: UndoneObjects,
        made: &PreparedCollection,
        command: &(dyn Fn(&Tenant) -> PrintedCommand + Sync),
    ) -> Result<()> {
        if found.undone.is_empty() {
            return Ok(());
        }
        let file = self.open_object_keys_file("undone")?;
        file.set_version_of_keys(&Vec::from_iter(found.undone), Version::Uncertain)?;
        file.make_durable()?;
        let (count, commands) = self.save_id_lists("undone", &file, made, command).await?;

        let mut sentence = format!(
            "the server has lost confirmed writes in a restart: {} without their references or \
             with their earlier contents; to write only these again, run {commands}",
            counted(count, "object")
        );
        if !found.doubtful.is_empty() {
            let keys = Vec::from_iter(found.doubtful.iter().map(ToString::to_string));
            sentence += &format!(
                "; the restart or an application has changed the references of {} more, so check \
                 them yourself: {}",
                counted(keys.len() as u64, "object"),
                some_of(&Vec::from_iter(keys.iter().map(String::as_str)))
            );
        }
        let note = UNDONE_WRITES.of_member(self.member);
        self.folder
            .update_state(|state| note.set(state, &sentence))?;
        Ok(())
    }

    /// Returns the target's verdict as far as restarts of its server decide it. Adds a sentence for each finding to
    /// `notes`.
    pub(super) fn verdict_on_restarts(&self, notes: &mut Vec<String>) -> Result<Verdict> {
        let mut verdict = Verdict::Complete;
        if self.has_note(MAY_HAVE_ISLANDS)? {
            let verb = self.rules.words.verb;
            let cure = if self.rules.merge {
                format!("{verb} again into a new collection, or copy this one to a new name")
            } else {
                format!("delete the collection and {verb} it again")
            };
            notes.push(format!(
                "searches by vector may miss objects, because the server has restarted and the \
                 indexes were not flushed, which needs writable shards and the permission \
                 delete_data; {cure}"
            ));
            verdict = Verdict::Incomplete;
        }
        let undone = UNDONE_WRITES.of_member(self.member);
        if let Some(sentence) = undone.of(&*self.folder.cached_state()?)? {
            notes.push(sentence);
            verdict = Verdict::Different;
        }
        Ok(verdict)
    }
}
