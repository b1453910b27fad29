//! Measures how long interrupted attempts have left the sources blocked.
//!
//! An attempt that is killed during the cut-over cannot allow writes again. Applications wait until the next attempt,
//! which may be much longer than the cut-over itself, so the report must not leave that time out.

use std::time::Duration;

use jiff::Timestamp;

use crate::error::Result;
use crate::journal::{JobFolder, Note, NoteName};
use crate::live::obligations;
use crate::live::obligations::blocked_writes::is_write_block;
use crate::session::Session;
use crate::weaviate::Client;

/// The note with the start of the blocked time that is not in [`TOTAL`] yet, in Unix milliseconds by this machine's
/// clock.
const SINCE: Note<i64> = Note::new(NoteName::BLOCKED_SINCE);
/// The note with the total milliseconds for which interrupted attempts have left writes blocked.
const TOTAL: Note<u64> = Note::new(NoteName::LEFT_BLOCKED_FOR);

/// Records the current time as the start of a block. Call it before writes are blocked.
pub(super) fn record_block_start(folder: &JobFolder) -> Result<()> {
    let now = Timestamp::now().as_millisecond();
    folder.update_state(|state| SINCE.set(state, &now))?;
    Ok(())
}

/// Lifts the block on writes that an earlier attempt has left on the source, and adds the duration of that block to the
/// job's recorded total.
pub(in crate::commands::copy) async fn lift_leftover_write_block(
    session: &Session,
    folder: &JobFolder,
    source: &Client,
) -> Result<()> {
    let owed = folder.obligations()?;
    let was_blocked = owed
        .iter()
        .any(|owed| is_write_block(owed) && !owed.may_stay());
    obligations::release_temporary_write_blocks(session, folder, source).await?;
    let state = folder.state()?;
    let since = match SINCE.of(&state)? {
        Some(since) if was_blocked => since,
        _ => return Ok(()),
    };
    let now = Timestamp::now().as_millisecond();
    // The clock may have been set back.
    let elapsed = u64::try_from(now.saturating_sub(since)).unwrap_or(0);
    let total = TOTAL.of(&state)?.unwrap_or(0).saturating_add(elapsed);
    folder.update_state(|state| {
        TOTAL.set(state, &total);
        SINCE.set(state, &now);
    })?;
    Ok(())
}

/// Returns the total time for which interrupted attempts have left writes blocked; `None` if none has. It is an upper
/// limit, because somebody else may have allowed writes earlier.
pub(in crate::commands::copy) fn total_blocked_time(
    folder: &JobFolder,
) -> Result<Option<Duration>> {
    Ok(TOTAL.of(&folder.state()?)?.map(Duration::from_millis))
}
