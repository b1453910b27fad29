//! Keeps the block of a live migration within `--block-writes-at-most`.
//!
//! The last changes must be copied within the limit, and the checks before the switch get a short grace. Allowing writes
//! again takes as long as blocking them, so that time is held back. Together, a migration that gives up has allowed
//! writes ten seconds after the limit.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use crate::error::{Error, Kind, Result};
use crate::model::CollectionName;
use crate::sync::Mutex;
use crate::weaviate::Client;

/// The rest of the ten seconds is for the requests that are under way, which run on for up to five seconds, and for the
/// list of the blocked shards.
const GRACE: Duration = Duration::from_secs(2);
/// What is safe after a cut-over that has given up. An earlier attempt may have switched other aliases of the group.
pub(crate) const NOT_SWITCHED: &str =
    "the source accepts writes, and no alias was changed by this attempt";

/// The time that is left for one block of writes.
pub(crate) struct BlockLimit {
    pub at_most: Duration,
    pub began: Instant,
    /// How long after the limit the block may be held.
    grace: Duration,
    /// The time that the server has needed to make shards read-only.
    blocking_time: Mutex<Duration>,
    /// How often tenants have changed their states during the last pass.
    repeats: AtomicU32,
}

impl BlockLimit {
    /// Starts the clock. If the block `stays` after the job, only the copying has a limit.
    pub fn begin(at_most: Duration, stays: bool) -> Self {
        BlockLimit {
            at_most,
            began: Instant::now(),
            grace: if stays { Duration::MAX } else { GRACE },
            blocking_time: Mutex::default(),
            repeats: AtomicU32::new(0),
        }
    }

    /// The time until the job must begin to allow writes again.
    pub fn left(&self) -> Duration {
        let used = self.began.elapsed() + *self.blocking_time.lock();
        self.at_most.saturating_add(self.grace).saturating_sub(used)
    }

    /// Runs a `check`, and abandons it when the time is up. It must not block a shard.
    pub async fn check<T>(&self, check: impl Future<Output = Result<T>>) -> Result<T> {
        let late = "the last changes were not checked";
        self.cut_short(self.left(), late, check).await
    }

    /// Like [`Self::check`] for `work` that gets no grace. `late` says what has failed if the time is up.
    pub async fn work<T>(&self, late: &str, work: impl Future<Output = Result<T>>) -> Result<T> {
        let left = self.at_most.saturating_sub(self.began.elapsed());
        self.cut_short(left.min(self.left()), late, work).await
    }

    async fn cut_short<T>(
        &self,
        left: Duration,
        late: &str,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        if !left.is_zero()
            && let Ok(outcome) = tokio::time::timeout(left, work).await
        {
            return outcome;
        }
        let at_most = format_in_whole_millis(self.at_most);
        let what = match self.blocking_time.lock().as_secs() {
            0 => format!("{late} within {at_most}"),
            held => format!(
                "{late} within {at_most}, of which {held}s are held back for allowing writes again"
            ),
        };
        Err(match self.repeats.load(Ordering::Relaxed) {
            0 | 1 => block_time_limit_error(&what),
            repeats => block_time_limit_error(&format!(
                "{what}, because tenants were activated or deactivated during {repeats} passes"
            ))
            .with_hint(
                "run the command again with --resume while no application deactivates tenants",
            ),
        })
    }

    /// Makes as many of these shards read-only as there is time for, with the time to undo that.
    pub async fn block_shards(
        &self,
        client: &Client,
        name: &CollectionName,
        shards: &[String],
    ) -> Result<()> {
        let began = Instant::now();
        let has_time = || began.elapsed() < self.left();
        client
            .shards()
            .set_statuses_while(name, shards, true, &has_time)
            .await?;
        *self.blocking_time.lock() += began.elapsed();
        Ok(())
    }

    /// Notes that the last pass must be repeated, because a tenant has changed its state.
    pub fn note_changed_tenants(&self) {
        self.repeats.fetch_add(1, Ordering::Relaxed);
    }
}

pub(crate) fn block_time_limit_error(what: &str) -> Error {
    Error::new(Kind::Exhausted, format!("{what}, and --block-writes-at-most does not allow that"))
        .with_kept(NOT_SWITCHED)
        .with_hint("run the command again with --resume and a higher --block-writes-at-most, or when applications write less")
}

pub(crate) fn format_in_whole_millis(time: Duration) -> humantime::FormattedDuration {
    humantime::format_duration(Duration::new(
        time.as_secs(),
        time.subsec_millis() * 1_000_000,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_to_allow_writes_again_is_held_back_unless_the_block_stays() {
        for stays in [false, true] {
            let limit = BlockLimit::begin(Duration::from_hours(1), stays);
            assert!(limit.left() > Duration::from_mins(50));
            *limit.blocking_time.lock() = Duration::from_mins(61);
            assert_eq!(limit.left().is_zero(), !stays);
        }
    }
}
