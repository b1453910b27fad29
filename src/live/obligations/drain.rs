//! Keeps writes to the source of a copy blocked for a while after its alias was switched to the target. This wait is
//! the drain (`--drain`).
//!
//! A node resolves the alias once, when a write arrives. If the shard is on another node and read-only, the node
//! repeats the write by itself. If the source accepted writes again at once, such a write would be acknowledged and
//! stored in the old collection (seen with three nodes of Weaviate 1.40).

use std::time::Duration;

use crate::error::Result;
use crate::journal::{JobFolder, Note, NoteName, Obligation};
use crate::live::obligations::blocked_writes::fetch_shard_states;
use crate::model::CollectionName;
use crate::session::Session;
use crate::weaviate::{Capability, Client, ShardState, ShardStatus};

/// The note in a job's state that says how long to wait, in milliseconds, before writes to the source are allowed
/// again. Zero means that no wait is pending.
const PENDING_WAIT: Note<u64> = Note::new(NoteName::PENDING_DRAIN);
/// The note in a job's state that says why the source may have accepted writes during the wait of `--drain`. It is
/// empty if the source stayed blocked.
const LOST_BLOCK_REASON: Note<String> = Note::new(NoteName::DOUBT_ABOUT_DRAIN);

/// The default of `--drain`: how long a server of this `version` may still work on a write that it has received.
/// `may_wait` is true if the write can wait for another node or for a vectorizer.
pub(crate) fn default_drain_time(may_wait: bool, version: Option<(u32, u32)>) -> Duration {
    match (may_wait, Capability::ShortWriteRetries.is_in(version)) {
        (false, _) => Duration::from_millis(500),
        // A node of 1.40 gives up after about 11 seconds, and one of 1.32 after a minute.
        (true, true) => Duration::from_secs(15),
        (true, false) => Duration::from_secs(65),
    }
}

/// Records in the job's state that the source must stay blocked for `time` before writes are allowed again, whichever
/// process allows them. Call this before an alias is switched.
pub(crate) fn record_drain_time(folder: &JobFolder, time: Duration) -> Result<()> {
    let millis = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    folder.update_state(|state| {
        PENDING_WAIT.set(state, &millis);
        LOST_BLOCK_REASON.set(state, &String::new());
    })?;
    Ok(())
}

/// Keeps the source blocked for the time that [`record_drain_time`] has recorded, if any, once for
/// all collections of the job. Then checks that the collections are still blocked; if not, warns and records the
/// reason.
pub(crate) async fn wait_before_unblocking_source(
    session: &Session,
    folder: &JobFolder,
    source: &Client,
) -> Result<()> {
    let wait = |time| async move {
        tokio::time::sleep(time).await;
        describe_lost_write_block(session, folder, source).await
    };
    spend_pending_wait(session, folder, wait).await
}

/// Like [`wait_before_unblocking_source`], for a caller that checks the source itself. `wait` must take at least the time
/// that it is given, and returns the reason why the source may have accepted writes.
pub(crate) async fn spend_pending_wait<F: Future<Output = Result<Option<String>>>>(
    session: &Session,
    folder: &JobFolder,
    wait: impl FnOnce(Duration) -> F,
) -> Result<()> {
    let time = Duration::from_millis(PENDING_WAIT.of(&folder.state()?)?.unwrap_or(0));
    if time.is_zero() {
        return Ok(());
    }
    if time >= Duration::from_secs(1) {
        session.emit_note(&format!(
            "the source stays blocked for another {} s, so that writes that were already on \
             their way to it are refused (--drain)",
            time.as_secs()
        ));
    }
    // A failed check must not leave the source blocked.
    let failed = |error| {
        Some(format!(
            "the source could not be checked at the end of --drain: {error}"
        ))
    };
    let doubt = wait(time).await.unwrap_or_else(failed);
    if let Some(doubt) = &doubt {
        session.warn(doubt);
    }
    let recorded = folder.update_state(|state| {
        PENDING_WAIT.set(state, &0);
        LOST_BLOCK_REASON.set(state, &doubt.unwrap_or_default());
    });
    if let Err(error) = recorded {
        // A full disk must not leave the source blocked.
        session.warn(&format!("cannot record the end of the wait: {error}"));
    }
    Ok(())
}

/// True if [`wait_before_unblocking_source`] would wait.
pub(super) fn is_wait_pending(folder: &JobFolder) -> Result<bool> {
    Ok(PENDING_WAIT.of(&folder.state()?)?.is_some_and(|it| it > 0))
}

/// Checks that the collections which the job has blocked are still blocked. Returns a message about the first shard
/// that accepts writes, or that the job has blocked and that was deactivated since; `None` if there is no such shard.
async fn describe_lost_write_block(
    session: &Session,
    folder: &JobFolder,
    source: &Client,
) -> Result<Option<String>> {
    let policy = session.first_contact_retry_policy();
    for owed in folder.obligations()? {
        let Obligation::BlockedWrites {
            collection, shards, ..
        } = owed
        else {
            continue;
        };
        let name = CollectionName::parse(&collection)?;
        let look = || fetch_shard_states(folder, source, &name);
        let states = policy.run("check the shards", look).await?;
        let is_lost = |shard: &&ShardState| {
            shard.status.accepts_writes()
                || shard.status != ShardStatus::ReadOnly && shards.contains(&shard.name)
        };
        if let Some(shard) = states.iter().find(is_lost) {
            return Ok(Some(format!(
                "shard `{}` of `{name}` was not blocked at the end of --drain, for example \
                 because its tenant was activated or deactivated, the server was restarted, or a \
                 full disk kept the job from recording that end",
                shard.name
            )));
        }
    }
    Ok(None)
}

/// The recorded reason why the source of a copy may have stored writes that were meant for the target; `None` if the
/// source was blocked for the whole wait of `--drain`.
pub(crate) fn possible_write_loss_reason(folder: &JobFolder) -> Result<Option<String>> {
    Ok(LOST_BLOCK_REASON
        .of(&folder.state()?)?
        .filter(|why| !why.is_empty()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_drains_for_longer_than_its_nodes_repeat_a_write() {
        assert!(default_drain_time(true, Some((1, 40))).as_secs() > 11);
        assert!(default_drain_time(true, Some((1, 32))).as_secs() > 60);
        assert!(default_drain_time(true, None).as_secs() > 60);
        assert!(default_drain_time(false, Some((1, 32))).as_secs() < 1);
    }
}
