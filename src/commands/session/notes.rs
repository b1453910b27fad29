//! What every verb records in the state of its job.

use std::time::Duration;

use jiff::Timestamp;

use crate::error::Result;
pub(in crate::commands) use crate::journal::RUN;
use crate::journal::{Flag, Note, State};

/// The start of the job by the server's clock, in Unix milliseconds.
pub(in crate::commands) const SERVER_TIME: Note<i64> = Note::named("server time");
/// The start of the job by our clock, in Unix milliseconds. The state itself has only the second.
pub(in crate::commands) const OWN_TIME: Note<i64> = Note::named("own time");
/// How often the job was resumed.
pub(in crate::commands) const RESUMED: Note<u32> = Note::named("resumed");
/// The job has taken the place of an unfinished one, whose writes may not be indexed.
pub(in crate::commands) const REPLACES: Flag = Flag::named("replaces a job");
/// The id of that job. Both exist for a moment.
pub(in crate::commands) const REPLACED_JOB: Note<String> = Note::named("replaced job");
/// A batch that was not finished may have stored objects in a collection that existed before.
pub(in crate::commands) const STORED: Flag = Flag::named("stored objects");
/// True if the last run has `--no-wait-for-index`.
pub(in crate::commands) const SKIPS_INDEX_WAIT: Note<bool> = Note::named("skips index wait");

/// The job has lost its journal and continues with an empty one. It may have changed more than that one says.
pub(in crate::commands) const JOURNAL_LOST: Flag = Flag::named("journal lost");
/// The archive of a backup has its final name: later changes of the collection do not matter.
pub(in crate::commands) const PUBLISHED: Flag = Flag::named("published");
/// The file name of the archive that a backup writes.
pub(in crate::commands) const ARCHIVE: Note<String> = Note::named("archive");

/// The start of the job in Unix milliseconds: by the server's clock if it is known, otherwise by ours.
pub(in crate::commands) fn began(state: &State) -> Result<i64> {
    match SERVER_TIME.of(state)? {
        Some(time) => Ok(time),
        None => Ok(state.started_at()?.as_millisecond()),
    }
}

/// The time since a start. A start in the future means that a clock is wrong; the distance counts.
pub(in crate::commands) fn age(started: Timestamp) -> Duration {
    Timestamp::now().duration_since(started).unsigned_abs()
}

/// The number of objects that `--replace` has deleted from a collection.
pub(in crate::commands) const DELETED_OBJECTS: Note<u64> = Note::named("deleted objects");
/// The number of objects in the archive that this collection was made equal to.
pub(in crate::commands) const REPLACING_OBJECTS: Note<u64> = Note::named("replacing objects");
/// Set for each collection that a restore of everything has left incomplete. True if it has all of its archive, and
/// lacks only the tenants of older ones.
pub(in crate::commands) const HAS_ITS_ARCHIVE: Note<bool> = Note::named("has its archive");

/// Set if `--catch-up` was given to any run.
pub(in crate::commands) const CATCH_UP: Flag = Flag::named("catch up");

/// A setting of the identity of a copy, set by `--sync`.
pub(in crate::commands) const SYNC: &str = "sync";

/// True if the targets of the job are standbys.
pub(in crate::commands) fn is_sync(state: &State) -> bool {
    state.spec.identity.setting(SYNC).is_some()
}

/// The job has recorded each object that it has merged, in all its attempts.
pub(in crate::commands) const RECORDS_WRITES: Flag = Flag::named("records writes");
