//! The notes and flags in a job's `state.json` that more than one module writes or reads.
//!
//! A note is a named value, and a flag is either set or absent. Both outlast the process, so a resume and `status` can
//! read them. [`NoteName`] has the keys of all notes.

use std::time::Duration;

use jiff::Timestamp;

use crate::error::Result;
use crate::journal::{Flag, Note, NoteName, State};
pub(crate) use crate::journal::{LOCAL_START_TIME, RUN};

/// The note that holds the start of the job by the server's clock, in Unix milliseconds.
pub(crate) const SERVER_START_TIME: Note<i64> = Note::new(NoteName::SERVER_TIME);
/// The note that counts how often the job was resumed.
pub(crate) const RESUME_COUNT: Note<u32> = Note::new(NoteName::RESUMED);
/// Set if the job has replaced an unfinished job, whose writes may be missing from the indexes.
pub(crate) const REPLACES_A_JOB: Flag = Flag::new(NoteName::REPLACES_A_JOB);
/// The note that holds the id of the unfinished job that this job replaces. Both jobs exist for a moment, and after a
/// crash the note tells which one to delete.
pub(crate) const REPLACED_JOB: Note<String> = Note::new(NoteName::REPLACED_JOB);
/// Set if an unfinished batch of the job may have stored objects in a collection that existed before the job.
pub(crate) const MAY_HAVE_STORED_OBJECTS: Flag = Flag::new(NoteName::STORED_OBJECTS);
/// The note that lists the properties that a merge adds to its target, one name on each line. It is recorded before the
/// first property is added.
pub(crate) const PROPERTIES_BEING_ADDED: Note<String> = Note::new(NoteName::ADDING_PROPERTIES);
/// Set once the collection that a clear deletes is gone. Any collection with its name that is found later is a new one.
pub(crate) const DELETED: Flag = Flag::new(NoteName::DELETED);
/// Set before a clear deletes what neither a batch nor an obligation records: its witnesses, or a collection for good.
pub(crate) const UNCOUNTED_DELETION: Flag = Flag::new(NoteName::UNCOUNTED_DELETION);
/// The note that is true if the latest attempt of the job was started with `--no-wait-for-index`.
pub(crate) const SKIPS_INDEX_WAIT: Note<bool> = Note::new(NoteName::SKIPS_INDEX_WAIT);

/// Set if the job has lost its journal and continues with an empty one. The job may then have changed more than its
/// journal says.
pub(crate) const JOURNAL_LOST: Flag = Flag::new(NoteName::JOURNAL_LOST);
/// Set if an attempt of a restore or a copy has found that the journal had lost its last commits.
pub(crate) const JOURNAL_ROLLED_BACK: Flag = Flag::new(NoteName::JOURNAL_ROLLED_BACK);
/// The note for each new collection of a restore or a copy that names the first object which the job has kept, because
/// an application had written it.
pub(crate) const FIRST_FOREIGN_OBJECT: Note<String> = Note::new(NoteName::FIRST_FOREIGN_OBJECT);
/// Set once the archive of a backup has its final name. Later changes of the collection no longer matter to the job.
pub(crate) const PUBLISHED: Flag = Flag::new(NoteName::PUBLISHED);
/// The note that holds the file name of the archive that a backup writes.
pub(crate) const ARCHIVE: Note<String> = Note::new(NoteName::ARCHIVE);

/// The start of the job in Unix milliseconds: by the server's clock if it is known, otherwise by ours.
pub(crate) fn job_start_millis(state: &State) -> Result<i64> {
    match SERVER_START_TIME.of(state)? {
        Some(time) => Ok(time),
        None => Ok(state.started_at()?.as_millisecond()),
    }
}

/// The time that has passed since `started`. A start in the future means that a clock is wrong, and the distance to
/// that start is returned.
pub(crate) fn time_since(started: Timestamp) -> Duration {
    Timestamp::now().duration_since(started).unsigned_abs()
}

/// The note that holds, for each collection of a restore, the number of objects that `--replace` has deleted.
pub(crate) const DELETED_OBJECTS: Note<u64> = Note::new(NoteName::DELETED_OBJECTS);
/// The note that holds, for each collection of a restore with `--replace`, the number of objects in the archive that
/// the collection was made equal to.
pub(crate) const REPLACING_OBJECTS: Note<u64> = Note::new(NoteName::REPLACING_OBJECTS);
/// The note for each collection that `col restore --all` has left incomplete. It is true if the collection has all
/// objects of its own archive, and lacks only the tenants that older archives hold.
pub(crate) const HAS_ITS_ARCHIVE: Note<bool> = Note::new(NoteName::HAS_ITS_ARCHIVE);

/// Set if a restore reads only files that are no backups. Jobs of earlier releases never have it.
pub(crate) const IMPORT: Flag = Flag::new(NoteName::IMPORT);

/// Set if any attempt of a copy was started with `--catch-up`, or with `--block-writes`, which implies it.
pub(crate) const CATCH_UP: Flag = Flag::new(NoteName::CATCH_UP);

/// Set if a merging job has recorded every object that it has written, in all its attempts, so that it can tell its own
/// writes from those of others.
pub(crate) const RECORDS_WRITES: Flag = Flag::new(NoteName::RECORDS_WRITES);

/// Set in the state of a backup once the deletion of its unfinished archive has begun, so that the job cannot be
/// continued if it survives that deletion.
pub(crate) const DISCARDED: Flag = Flag::new(NoteName::DISCARDED);

/// The note in a partitioned job's state that holds the value of `--run-id`.
pub(crate) const RUN_ID: Note<String> = Note::new(NoteName::RUN_ID);

/// The note for each collection of a restore that is true while its archive fails its check, so that nothing of it is written.
pub(crate) const DAMAGED: Note<bool> = Note::new(NoteName::DAMAGED_ARCHIVE);

/// Set if any attempt of a copy was given `--force-schema`. Early releases also set it in a restore.
pub(crate) const FORCE_SCHEMA: Flag = Flag::new(NoteName::FORCE_SCHEMA);

/// Set in a backup or a copy whose only fault is that its read was unmeasured.
pub(crate) const ONLY_UNMEASURED: Flag = Flag::new(NoteName::ONLY_UNMEASURED);

/// The note with a number of tenants whose objects the job's count may lack.
///
/// In a backup or a copy, these are the activated tenants in which the server counts more or fewer objects than the job
/// has read, unless a second listing explains the difference. In a clear, they are the inactive tenants whose objects go
/// with the collection.
pub(crate) const UNCOUNTED_TENANTS: Note<u64> = Note::new(NoteName::UNCOUNTED_TENANTS);

/// The note with the path of a collection's safety archive. It is empty if the collection had nothing to save.
pub(crate) const SAFETY_PATH: Note<String> = Note::new(NoteName::SAVED);
/// The note with the latest update time that the archive of `--backup-to` covers, in Unix milliseconds. `--replace`
/// overwrites no object that was updated later, because the archive lacks it or the user's confirmation has not counted
/// it.
pub(crate) const LAST_COVERED_UPDATE: Note<i64> = Note::new(NoteName::LAST_UPDATE_ARCHIVED);
/// The note with the latest update time of the objects that the job may delete, in Unix milliseconds by the server's
/// clock.
///
/// So a clear by id keeps the objects that were written after its plan. For `--replace`, it is the time up to which the
/// archive of `--backup-to` has every update: a backup that was resumed lacks some objects that the comparison has seen.
pub(crate) const DELETE_UNTIL: Note<i64> = Note::new(NoteName::LAST_UPDATE_TO_DELETE);
