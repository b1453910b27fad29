//! Watches blocked writes while a backup reads: checks the shards every 30 seconds and after each failure, and stops
//! the attempt at the time limit.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::error::{Error, Kind, Result};
use crate::job::{Bounds, Cursor, Intent, Lane};
use crate::journal::{JobFolder, Note, NoteName};
use crate::model::{CollectionName, Key};
use crate::pipe::{Budget, Page, Source};
use crate::sync::Mutex;
use crate::weaviate::Client;

/// A note with the name of a shard that accepted writes while the blocked collection was read.
pub(super) const UNBLOCKED: Note<String> = Note::new(NoteName::UNBLOCKED_SHARD);

const CHECK_EVERY: Duration = Duration::from_secs(30);

/// Watches that the writes to a collection stay blocked, and that the block does not outlast its time limit.
pub(in crate::commands::backup) struct BlockWatch {
    client: Arc<Client>,
    folder: Arc<JobFolder>,
    name: CollectionName,
    limit: Duration,
    began: Instant,
    /// The time at which the shards were last checked; `None` after a failed read, so that they are checked again at
    /// once.
    checked: Mutex<Option<Instant>>,
}

impl BlockWatch {
    pub fn start(
        client: &Arc<Client>,
        folder: &Arc<JobFolder>,
        name: &CollectionName,
        limit: Option<Duration>,
    ) -> Self {
        BlockWatch {
            client: client.clone(),
            folder: folder.clone(),
            name: name.clone(),
            limit: limit.unwrap_or(Duration::MAX),
            began: Instant::now(),
            checked: Mutex::new(Some(Instant::now())),
        }
    }

    /// Asks the server for the states of the shards, and notes in the job's state one that accepts writes. Does nothing
    /// within [`CHECK_EVERY`] of the last check.
    async fn poll_and_record_unblocked_shard(&self) -> Result<()> {
        if self
            .checked
            .lock()
            .is_some_and(|at| at.elapsed() < CHECK_EVERY)
        {
            return Ok(());
        }
        let shards = self.client.shards().states(&self.name).await?;
        if let Some(shard) = shards.iter().find(|shard| shard.status.accepts_writes()) {
            self.folder
                .update_state(|state| UNBLOCKED.set(state, &shard.name))?;
        }
        *self.checked.lock() = Some(Instant::now());
        Ok(())
    }

    /// Awaits `work`, and fails if the time limit of the write block passes first.
    pub async fn run_within_time_limit<T>(
        &self,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let left = self
            .limit
            .checked_sub(self.began.elapsed())
            .ok_or_else(|| self.time_limit_error())?;
        tokio::time::timeout(left, work)
            .await
            .map_err(|_| self.time_limit_error())?
    }

    async fn check_shards_then_read(
        &self,
        page: impl Future<Output = Result<Page>>,
    ) -> Result<Page> {
        self.poll_and_record_unblocked_shard().await?;
        page.await.inspect_err(|_| *self.checked.lock() = None)
    }

    fn time_limit_error(&self) -> Error {
        let name = &self.name;
        let limit = humantime::format_duration(self.limit);
        Error::new(
            Kind::Exhausted,
            format!("`{name}` was not read within {limit}, the limit of --block-writes-at-most"),
        )
        .with_kept("no archive was made; the next attempt starts over")
        .with_hint("pass a higher --block-writes-at-most")
    }
}

/// A source whose reads are guarded by a [`BlockWatch`] if the writes to its collection are blocked.
pub(in crate::commands::backup) struct BlockWatchedSource<S> {
    pub(super) source: S,
    pub watch: Option<Arc<BlockWatch>>,
}

impl<S: Source> Source for BlockWatchedSource<S> {
    const SIZE_UNKNOWN: bool = S::SIZE_UNKNOWN;

    fn lanes(&self) -> Vec<Bounds> {
        self.source.lanes()
    }

    async fn fetch(&self, lane: &Lane, cursor: &Cursor, budget: Budget) -> Result<Page> {
        let page = Box::pin(self.source.fetch(lane, cursor, budget));
        match &self.watch {
            Some(watch) => {
                watch
                    .run_within_time_limit(watch.check_shards_then_read(page))
                    .await
            }
            None => page.await,
        }
    }

    async fn again(&self, lane: &Lane, intent: &Intent, keys: &[Key]) -> Result<Page> {
        self.source.again(lane, intent, keys).await
    }

    async fn split_point(&self, lane: &Lane, page: &Page) -> Result<Option<Cursor>> {
        self.source.split_point(lane, page).await
    }

    async fn skip_unreadable(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        reason: &str,
    ) -> Result<Option<Page>> {
        self.source.skip_unreadable(lane, cursor, reason).await
    }
}
