//! The keys of all notes and flags that a job stores in its `state.json`.
//!
//! A key is stored data. If it changed, the note would read as absent in every older job, so
//! `tests/project/released/notes.rs` freezes the keys. Each key has exactly one [`Note`](super::Note) or
//! [`Flag`](super::Flag), which gives its type. That constant is in the module that uses it, or in `recorded/notes.rs`.
//!
//! A comment names the kinds of job, the meaning, and what a job without the note assumes. A job of an earlier release
//! may lack any note. If a job has a note for each collection, the key ends in the collection's number from 1 on.

/// The key of a note. Only this module can make one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NoteName(&'static str);

impl NoteName {
    /// The key as `state.json` stores it.
    pub(super) fn as_str(self) -> &'static str {
        self.0
    }
}

/// Every kind of job.
impl NoteName {
    /// All: the start of the job by the local clock. Absent: only its second is known.
    pub const OWN_TIME: Self = Self("own time");
    /// All: the start of the job by the server's clock. Absent: the local clock stands in.
    pub const SERVER_TIME: Self = Self("server time");
    /// All: the id of the job's run. Absent: the job belongs to none.
    pub const RUN: Self = Self("run");
    /// All: how often the job was resumed. Absent: never.
    pub const RESUMED: Self = Self("resumed");
    /// All: the job has inherited the records of an unfinished one. Absent: it has inherited nothing.
    pub const REPLACES_A_JOB: Self = Self("replaces a job");
    /// All: the id of the unfinished job that this one replaces. Absent: it replaces none.
    pub const REPLACED_JOB: Self = Self("replaced job");
    /// All: the job continues with an empty journal. Absent: the journal has the job's whole past.
    pub const JOURNAL_LOST: Self = Self("journal lost");
    /// All: the latest attempt had `--no-wait-for-index`. Absent: the job waits.
    pub const SKIPS_INDEX_WAIT: Self = Self("skips index wait");
    /// Backup, restore, copy: an attempt had `--verify`. Absent: none had.
    pub const VERIFY: Self = Self("verify");
    /// All: why replicas were missing, which makes the job incomplete. Absent: none was.
    pub const DEGRADED: Self = Self("degraded");
    /// Jobs that repair indexes: how many objects were written again. Absent: the missed objects are reported instead.
    pub const REWRITTEN_OBJECTS: Self = Self("rewritten objects");
    /// Jobs that block writes: the properties when the block began. Absent: none counts as added since.
    pub const PROPERTIES_AT_BLOCK: Self = Self("properties at block");
    /// Jobs that only read a collection: when each tenant was activated, and its count then. Absent: neither is known.
    pub const ACTIVATIONS: Self = Self("activations");
}

/// Partitioned jobs.
impl NoteName {
    /// Backup, restore: the value of `--run-id`. Absent: the job is not partitioned.
    pub const RUN_ID: Self = Self("run id");
    /// Backup, restore: the number of shares. Absent: the job is not partitioned.
    pub const SHARES: Self = Self("shares");
    /// Backup, restore: shares may have begun, so the job cannot start over. Absent: none has.
    pub const PLANNED: Self = Self("planned");
    /// Backup, restore: the number of the share that this state belongs to. Absent: it is that of the whole job.
    pub const SHARE: Self = Self("share");
    /// Backup, restore: all lanes of this share are finished. Absent: some are open.
    pub const SHARE_DONE: Self = Self("share done");
    /// Backup, restore: the whole job has the results of its shares. Absent: it has yet to add them.
    pub const JOINED: Self = Self("joined");
}

/// Jobs that read a collection.
impl NoteName {
    /// Backup, copy: how certain it is that the read saw every object. Absent: there is one replica, or no result yet.
    pub const REPLICAS: Self = Self("replicas");
    /// Backup, copy: an unmeasured read is the job's only fault. Absent: an incomplete job may have any fault.
    pub const ONLY_UNMEASURED: Self = Self("only unmeasured");
    /// Backup, copy: how the source spells its ids. Absent: as usual, or no object was read yet.
    pub const SPELLING_OF_IDS: Self = Self("spelling of ids");
    /// Backup, copy: the activated tenants whose count differs from what was read. Clear: the inactive tenants that
    /// were deleted without a count. Absent: none.
    pub const UNCOUNTED_TENANTS: Self = Self("uncounted tenants");
    /// Backup: a deactivated tenant was left out, perhaps after a part was read. A copy sets it too. Absent: none was.
    pub const TENANT_CUT_SHORT: Self = Self("tenant cut short");
}

/// Backups.
impl NoteName {
    /// Backup: the file name of its archive. Absent: the archive is not created yet.
    pub const ARCHIVE: Self = Self("archive");
    /// Backup: the public key of its archive. Absent: the files beside the archive are not encrypted.
    pub const ARCHIVE_KEY: Self = Self("archive key");
    /// Backup: the name of the base of a differential. Absent: the backup is a full one.
    pub const BASE: Self = Self("base");
    /// Backup: the archive has its final name. Absent: it may still be unfinished.
    pub const PUBLISHED: Self = Self("published");
    /// Backup: the deletion of the unfinished archive has begun. Absent: the job can be continued.
    pub const DISCARDED: Self = Self("discarded");
    /// Backup: the verification has decrypted the archive. Absent: the archive is not marked as decrypted.
    pub const DECRYPTED: Self = Self("decrypted");
    /// Backup: the server's address at the start. Absent: the header names no address.
    pub const CLUSTER: Self = Self("cluster");
    /// Backup: the server's version at the start. Absent: the header names no version.
    pub const VERSION: Self = Self("version");
    /// Backup: hashes that identify the collection. Absent: the header has only the names of shards.
    pub const TRAITS: Self = Self("traits");
    /// Backup: a hash of the tenants that `--tenant` selected at the start. Absent: a resume does not compare them.
    pub const SELECTED_TENANTS: Self = Self("selected tenants");
    /// Backup: the value of `--keep-last`. Absent: a resume by id prunes nothing.
    pub const KEEP_LAST: Self = Self("keep last");
    /// Backup: the job that was still filling the collection, which makes the archive incomplete. Absent: none was.
    pub const FILLER: Self = Self("filler");
    /// Backup: references may point to the collection's expired objects. Absent: the archive does not say so.
    pub const REFERRED_TO: Self = Self("referred to");
    /// Backup: the properties and vectors that the schema lacks. Absent: the job has not looked for them.
    pub const UNDECLARED_MEMBERS: Self = Self("undeclared members");
    /// Backup: whether every attempt compared its pages with other replicas. Absent: the read counts as one replica's.
    pub const PAGES_CHECKED: Self = Self("pages checked");
    /// Backup: another program has used the inactive tenant whose hash follows the key. Absent: none was seen to.
    pub const USED_BY_OTHERS: Self = Self("used by others");
    /// Backup: the value of `--block-writes-at-most`. Absent: the block has no limit.
    pub const BLOCK_WRITES_AT_MOST: Self = Self("block writes at most");
    /// Backup: a shard that accepted writes during the blocked read. Absent: none was seen to.
    pub const UNBLOCKED_SHARD: Self = Self("unblocked shard");
    /// Backup: the blocked read has ended, and why writes may have got through. Absent: a resume needs the block.
    pub const READ_WHILE_BLOCKED: Self = Self("read while blocked");
    /// Backup: why another job must read all objects again. Absent: none must, unless `lacking` says so.
    pub const REPEAT_BECAUSE: Self = Self("repeat because");
    /// Backup: the job is such a repetition, and is not repeated. Absent: it may be repeated once.
    pub const READ_AGAIN: Self = Self("read again");
}

/// Restores and copies.
impl NoteName {
    /// Merge: a batch may have stored objects that no receipt counts. Absent: a refusal may delete the job.
    pub const STORED_OBJECTS: Self = Self("stored objects");
    /// Merge: the properties that the job adds, whose types a resume checks. Absent: it adds none.
    pub const ADDING_PROPERTIES: Self = Self("adding properties");
    /// Merge: the job has recorded all its writes. Absent: update times tell them from those of others.
    pub const RECORDS_WRITES: Self = Self("records writes");
    /// Restore, copy: the journal has lost its last commits. Absent: it has the intent of every write.
    pub const JOURNAL_ROLLED_BACK: Self = Self("journal rolled back");
    /// Restore, copy: the first object of an application that the job has kept. Absent: it has kept none.
    pub const FIRST_FOREIGN_OBJECT: Self = Self("first foreign object");
    /// Restore, copy: objects were written without a look for those of applications. Absent: none were.
    pub const REFUSED_LOOK: Self = Self("refused look");
    /// Restore, copy: the aliases that may lead to the target. Absent: an earlier release has started the job.
    pub const EXPECTED_ALIASES: Self = Self("expected aliases");
    /// Restore, copy: the warning that other aliases still lead to the source. Absent: there is none.
    pub const NEW_ALIAS: Self = Self("new alias");
    /// Restore, copy: inactive tenants that a resume found active, and must check again. Absent: none.
    pub const FOUND_ACTIVE: Self = Self("found active");
    /// Restore, copy: the findings of the search check. Absent: it has found nothing.
    pub const SEARCHES: Self = Self("searches");
    /// Restore, copy: the graph indexes were seen damaged, before their repair. Absent: they were not.
    pub const DAMAGED_GRAPHS: Self = Self("damaged graphs");
    /// Restore, copy: until when the job waits for the server's cleanup of geo indexes. Absent: it does not wait.
    pub const GEO_CLEANUP: Self = Self("geo cleanup");
    /// Restore, copy: the server's uptime before the writes, and whether batches are flushed. Absent: neither is known.
    pub const UPTIME: Self = Self("uptime");
    /// Restore, copy: a time before the last attempt wrote references. Absent: no such time is known.
    pub const REFERENCES_BEGAN: Self = Self("references began");
    /// Restore, copy: the server has refused a flush that a graph needs. Absent: it has refused none.
    pub const UNFLUSHED_BATCH: Self = Self("unflushed batch");
    /// Restore, copy: the server has also restarted, which makes the job incomplete. Absent: it was not seen to.
    pub const RESTART_WITHOUT_FLUSH: Self = Self("restart without flush");
    /// Restore, copy: the sentence about writes that a power cut has undone. Absent: none were found.
    pub const UNDONE_WRITES: Self = Self("undone writes");
    /// Merge: `newer` has kept objects of an earlier restore, which makes the job incomplete. Absent: it has kept none.
    pub const KEPT_RESTORED_OBJECTS: Self = Self("kept restored objects");
}

/// Restores.
impl NoteName {
    /// Restore: the job reads only files that are no backups. Absent: it counts as the restore of a backup.
    pub const IMPORT: Self = Self("import");
    /// Restore: the job only records activated tenants, and is never continued. Absent: it may write.
    pub const PROVISIONAL: Self = Self("provisional");
    /// Restore: whether the archive has failed its check, so that another may replace it. Absent: it has not.
    pub const DAMAGED_ARCHIVE: Self = Self("damaged archive");
    /// Restore: the holders that the job reads, which a prune keeps. Absent: it reads none.
    pub const OLDER_ARCHIVES: Self = Self("older archives");
    /// Restore: whether an incomplete collection lacks only the tenants of older archives. Absent: `--all` has not left
    /// it incomplete.
    pub const HAS_ITS_ARCHIVE: Self = Self("has its archive");
    /// Restore: the target's time to live, by which expired objects are left out. Absent: none are.
    pub const TARGET_EXPIRY: Self = Self("target expiry");
    /// Restore: the collection that the alias led to before the job. Absent: the alias did not exist.
    pub const ALIAS_LED_TO: Self = Self("alias led to");
    /// Restore: the start of the archive. Absent: a later merge does not recognise the job's objects.
    pub const ARCHIVE_TIME: Self = Self("archive time");
    /// Restore: a time before the first write. Absent: a later merge does not recognise the job's objects.
    pub const WRITES_BEGAN: Self = Self("writes began");
    /// Restore: a time after the last write. Absent: a later merge does not recognise the job's objects.
    pub const WRITES_ENDED: Self = Self("writes ended");
    /// Replace: how many objects the job has deleted. Absent: `status` does not know of a deletion.
    pub const DELETED_OBJECTS: Self = Self("deleted objects");
    /// Replace: how many objects the archive has. Absent: `status` does not know of a deletion.
    pub const REPLACING_OBJECTS: Self = Self("replacing objects");
    /// Drill: the working time of earlier attempts. Absent: there were none.
    pub const SECONDS_SPENT: Self = Self("seconds spent");
    /// Drill: the start of the current attempt. Absent: its time is not counted.
    pub const WORKING_SINCE: Self = Self("working since");
    /// Drill: only the deletion of the scratch collections is left. Absent: the results are still open.
    pub const RESULTS_RECORDED: Self = Self("results recorded");
    /// Drill: the scratch collections are being deleted after an early end, so a resume starts over. Absent: it
    /// continues.
    pub const ABANDONED: Self = Self("abandoned");
}

/// Jobs that delete.
impl NoteName {
    /// Clear, replace: the path of the safety archive, or nothing if there was nothing to save. Absent: the job has
    /// none.
    pub const SAVED: Self = Self("saved");
    /// Clear, replace: the seal of the safety archive. Absent: 0.1.6 or an earlier release has started the job.
    pub const SAVED_SEAL: Self = Self("saved seal");
    /// Clear, replace: the last update that the safety archive or the confirmation covers. Absent: a replace spares
    /// nothing, and a clear with an archive stops.
    pub const LAST_UPDATE_ARCHIVED: Self = Self("last update archived");
    /// Clear, replace: the last update of the objects that the job may delete. Absent: no limit, unless `last update
    /// archived` stands in.
    pub const LAST_UPDATE_TO_DELETE: Self = Self("last update to delete");
    /// Clear: the collection was deleted, so any with its name is a new one. Absent: it may still exist.
    pub const DELETED: Self = Self("deleted");
    /// Clear: the job may have deleted what no batch records. Absent: the receipts count every deletion.
    pub const UNCOUNTED_DELETION: Self = Self("uncounted deletion");
    /// Clear: the shards of the collection that the job has re-created. Absent: other evidence tells who has created
    /// it.
    pub const MADE_SHARDS: Self = Self("made shards");
}

/// Copies.
impl NoteName {
    /// Copy: the address of the source's server. Absent: the address is not known.
    pub const SOURCE_ADDRESS: Self = Self("source address");
    /// Copy, and the restore of an early release: an attempt had `--force-schema`. Absent: none had.
    pub const FORCE_SCHEMA: Self = Self("force schema");
    /// Copy: the user has accepted the cost of computing vectors. Absent: the user has not.
    pub const REVECTORIZE: Self = Self("revectorize");
    /// Copy: the vectors that the job does not copy. Absent: it copies all.
    pub const VECTORS_LEFT_OUT: Self = Self("vectors left out");
    /// Copy: the alias of `--switch-alias`. Absent: the job switches none.
    pub const ALIAS: Self = Self("alias");
    /// Copy: the collection that the alias led to before the job. Absent: the alias did not exist.
    pub const ALIASED: Self = Self("aliased");
    /// Copy: how many objects of applications the job has kept. Absent: none.
    pub const KEPT_FOREIGN_OBJECTS: Self = Self("kept foreign objects");
    /// Copy: an attempt had `--catch-up` or `--block-writes`. Absent: none had.
    pub const CATCH_UP: Self = Self("catch up");
    /// Copy: the longest time for which writes may be blocked. Absent: the job blocks none.
    pub const BLOCK_WRITES: Self = Self("block writes");
    /// Copy: the value of `--drain`. Absent: the default applies.
    pub const DRAIN: Self = Self("drain");
    /// Copy: an attempt had `--leave-blocked`. Absent: the source accepts writes again at the end.
    pub const LEAVE_BLOCKED: Self = Self("leave blocked");
    /// Live migration: when the job last ran, by the target's clock. Absent: a resume does not look for writes of
    /// others.
    pub const RUNNING_AT: Self = Self("running at");
    /// Live migration: when the job last undid its nudges. Absent: it has undone none.
    pub const UNDOING_AT: Self = Self("undoing at");
    /// Live migration: whether every write to a borrowed tenant is an application's. Absent: it may be the job's.
    pub const LEFT_TO_APPLICATIONS: Self = Self("left to applications");
    /// Live migration: the tenants that the last comparison has not covered. Absent: none.
    pub const UNCOMPARED_TENANTS: Self = Self("uncompared tenants");
    /// Live migration: the start of the blocked time that is not in the total yet. Absent: writes were never blocked.
    pub const BLOCKED_SINCE: Self = Self("blocked since");
    /// Live migration: how long interrupted attempts have left writes blocked. Absent: none has.
    pub const LEFT_BLOCKED_FOR: Self = Self("left blocked for");
    /// Live migration: the result of the last pass with blocked writes. Absent: no alias was switched after such a
    /// pass.
    pub const CUT_OVER: Self = Self("cut over");
    /// Live migration: what went wrong in the blocked source, which makes the job incomplete. Absent: nothing did.
    pub const DAMAGE_BY_BLOCK: Self = Self("damage by block");
    /// Live migration: the tenants that may have accepted writes after the last pass. Absent: none.
    pub const LATE_WRITES: Self = Self("late writes");
    /// Live migration: how long to wait before the source accepts writes again. Absent: no wait is pending.
    pub const PENDING_DRAIN: Self = Self("pending drain");
    /// Live migration: why the source may have accepted writes during that wait. Absent: no wait has ended with a
    /// doubt.
    pub const DOUBT_ABOUT_DRAIN: Self = Self("doubt about drain");
    /// Sync: the job has recorded from its start which objects it sends. Absent: it keeps no such record.
    pub const RECORDS_WHAT_IT_SENDS: Self = Self("records what it sends");
    /// Sync: the job has begun to write to its standbys. Absent: a refusal may close the job.
    pub const CHANGES_STANDBYS: Self = Self("changes standbys");
}

/// Notes that only earlier releases have written.
impl NoteName {
    /// Restore: the archives, with the new names of their collections. Absent: the job's identity names the only one.
    pub const ARCHIVES: Self = Self("archives");
    /// Restore: the names of the target's shards. Absent: the obligations or the state have them.
    pub const INCARNATION: Self = Self("incarnation");
    /// Backup: the objects that identify the collection. Absent: there are none.
    pub const WITNESSES: Self = Self("witnesses");
    /// Backup: how many objects the read has missed, in the place of `repeat because`. Absent: none.
    pub const LACKING: Self = Self("lacking");
    /// Copy: the job has begun to create aliases, in the place of `expected aliases`. Absent: it has not.
    pub const COPIES_ALIASES: Self = Self("copies aliases");
}
