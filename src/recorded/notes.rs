//! The notes and flags in a job's `state.json` that more than one module writes or reads.
//!
//! A note is a named value, and a flag is either set or absent. Both outlast the process, so a resume and `status` can
//! read them. The names in quotes are stored on disk and must not change.

use std::time::Duration;

use jiff::Timestamp;

use crate::error::Result;
use crate::journal::{Flag, Note, State};
pub(crate) use crate::journal::{LOCAL_START_TIME, RUN};

/// The note that holds the start of the job by the server's clock, in Unix milliseconds.
pub(crate) const SERVER_START_TIME: Note<i64> = Note::named("server time");
/// The note that counts how often the job was resumed.
pub(crate) const RESUME_COUNT: Note<u32> = Note::named("resumed");
/// Set if the job has replaced an unfinished job, whose writes may be missing from the indexes.
pub(crate) const REPLACES_A_JOB: Flag = Flag::named("replaces a job");
/// The note that holds the id of the unfinished job that this job replaces. Both jobs exist for a moment, and after a
/// crash the note tells which one to delete.
pub(crate) const REPLACED_JOB: Note<String> = Note::named("replaced job");
/// Set if an unfinished batch of the job may have stored objects in a collection that existed before the job.
pub(crate) const MAY_HAVE_STORED_OBJECTS: Flag = Flag::named("stored objects");
/// The note that lists the properties that a merge adds to its target, one name on each line. It is recorded before the
/// first property is added.
pub(crate) const PROPERTIES_BEING_ADDED: Note<String> = Note::named("adding properties");
/// Set once the collection that a clear deletes is gone. Any collection with its name that is found later is a new one.
pub(crate) const DELETED: Flag = Flag::named("deleted");
/// Set before a clear deletes what neither a batch nor an obligation records: its witnesses, or a collection for good.
pub(crate) const UNCOUNTED_DELETION: Flag = Flag::named("uncounted deletion");
/// The note that is true if the latest attempt of the job was started with `--no-wait-for-index`.
pub(crate) const SKIPS_INDEX_WAIT: Note<bool> = Note::named("skips index wait");

/// Set if the job has lost its journal and continues with an empty one. The job may then have changed more than its
/// journal says.
pub(crate) const JOURNAL_LOST: Flag = Flag::named("journal lost");
/// Set if an attempt of a restore or a copy has found that the journal had lost its last commits.
pub(crate) const JOURNAL_ROLLED_BACK: Flag = Flag::named("journal rolled back");
/// The note for each new collection of a restore or a copy that names the first object which the job has kept, because
/// an application had written it.
pub(crate) const FIRST_FOREIGN_OBJECT: Note<String> = Note::named("first foreign object");
/// Set once the archive of a backup has its final name. Later changes of the collection no longer matter to the job.
pub(crate) const PUBLISHED: Flag = Flag::named("published");
/// The note that holds the file name of the archive that a backup writes.
pub(crate) const ARCHIVE: Note<String> = Note::named("archive");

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
pub(crate) const DELETED_OBJECTS: Note<u64> = Note::named("deleted objects");
/// The note that holds, for each collection of a restore with `--replace`, the number of objects in the archive that
/// the collection was made equal to.
pub(crate) const REPLACING_OBJECTS: Note<u64> = Note::named("replacing objects");
/// The note for each collection that `col restore --all` has left incomplete. It is true if the collection has all
/// objects of its own archive, and lacks only the tenants that older archives hold.
pub(crate) const HAS_ITS_ARCHIVE: Note<bool> = Note::named("has its archive");

/// Set if a restore reads only files that are no backups. Jobs of earlier releases never have it.
pub(crate) const IMPORT: Flag = Flag::named("import");

/// Set if any attempt of a copy was started with `--catch-up`, or with `--block-writes`, which implies it.
pub(crate) const CATCH_UP: Flag = Flag::named("catch up");

/// Set if a merging job has recorded every object that it has written, in all its attempts, so that it can tell its own
/// writes from those of others.
pub(crate) const RECORDS_WRITES: Flag = Flag::named("records writes");

/// Set in the state of a backup once the deletion of its unfinished archive has begun, so that the job cannot be
/// continued if it survives that deletion.
pub(crate) const DISCARDED: Flag = Flag::named("discarded");

/// The note in a partitioned job's state that holds the value of `--run-id`.
pub(crate) const RUN_ID: Note<String> = Note::named("run id");

/// The note for each collection of a restore that is true while its archive fails its check, so that nothing of it is written.
pub(crate) const DAMAGED: Note<bool> = Note::named("damaged archive");
