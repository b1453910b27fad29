//! Reads the pages of one lane in order, while earlier pages are written.
//!
//! The reader requests the next page as soon as one has arrived, until the read-ahead limit of the lane is reached.
//! Only the reader splits a lane, beyond everything it has read so far; the split is durable before either part is
//! read.

use std::sync::Arc;
use std::time::Instant;

use tokio::sync::Notify;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::shared::PassState;
use super::stop;
use crate::engine::page_size::PageSize;
use crate::error::{Error, Kind, Reaction, Result};
use crate::event::Event;
use crate::job::{Cursor, Lane};
use crate::pipe::{Budget, Page, Sink, Source, Suspicion, TimeOuts};

/// A background task that reads the pages of a lane, from its cursor to its end or to the first permanent error.
pub(super) struct Reader {
    pages: Receiver<Result<Page>>,
    /// Tells the reading task that the worker needs a page. Only a task that does not read ahead waits for it.
    wanted: Arc<Notify>,
    halt: CancellationToken,
    /// Stops the reading task when the reader is dropped.
    _task: AbortOnDropHandle<()>,
}

impl Reader {
    pub fn start<S: Source, K: Sink>(shared: &Arc<PassState<S, K>>, lane: &Lane) -> Self {
        let (sender, pages) = channel(shared.learned_page_size().ahead.max(1));
        let wanted = Arc::new(Notify::new());
        let is_wanted = wanted.clone();
        let shared = shared.clone();
        let lane = lane.clone();
        let halt = shared.halt.clone();
        let readers = shared.readers.clone();
        let task =
            readers.spawn(async move { send_lane_pages(&shared, lane, &sender, &is_wanted).await });
        Reader {
            pages,
            wanted,
            halt,
            _task: AbortOnDropHandle::new(task),
        }
    }

    /// Waits for the next page of the lane. Do not call it again after the last page or an error.
    pub async fn next_page(&mut self) -> Result<Page> {
        self.wanted.notify_one();
        tokio::select! {
            page = self.pages.recv() => page.unwrap_or_else(|| Err(reader_crash_error())),
            () = self.halt.cancelled() => Err(stop::interrupted_error()),
        }
    }
}

async fn send_lane_pages<S: Source, K: Sink>(
    shared: &PassState<S, K>,
    mut lane: Lane,
    sender: &Sender<Result<Page>>,
    wanted: &Notify,
) {
    let mut cursor = lane.cursor.clone();
    let mut size = shared.learned_page_size();
    // Reserve a slot in the channel before reading, so that the channel's capacity limits the pages in memory.
    while let Ok(place) = sender.reserve().await {
        if size.ahead == 0 {
            wanted.notified().await;
            if let Some(multiple) = *shared.page_multiple.lock() {
                size.fit_to_write_request(multiple);
            }
        }
        size.limit_matches_per_page(shared.max_batch_objects());
        // The following page may be requested ahead if the channel has a free slot for it.
        let prefetch_next = sender.capacity() > 0 && size.is_settled;
        let read =
            read_page_then_split_lane(shared, &mut lane, &cursor, &mut size, prefetch_next).await;
        let is_end = read.as_ref().map_or(true, |page| page.is_last);
        if let Ok(page) = &read {
            cursor = page.end.clone();
        }
        place.send(read);
        if is_end {
            return;
        }
    }
}

async fn read_page_then_split_lane<S: Source, K: Sink>(
    shared: &PassState<S, K>,
    lane: &mut Lane,
    cursor: &Cursor,
    size: &mut PageSize,
    prefetch_next: bool,
) -> Result<Page> {
    let page = read_page_with_retries(shared, lane, cursor, size, prefetch_next).await?;
    if !page.is_last {
        split_for_idle_worker(shared, lane, &page).await?;
    }
    Ok(page)
}

/// Reads the page that follows `cursor`. After a failure it retries, then asks for fewer objects, and finally skips the
/// one object that cannot be read.
async fn read_page_with_retries<S: Source, K: Sink>(
    shared: &PassState<S, K>,
    lane: &Lane,
    cursor: &Cursor,
    size: &mut PageSize,
    prefetch_next: bool,
) -> Result<Page> {
    let mut tries = shared.context.policy.tries("read a page");
    let mut suspicion = Suspicion::default();
    let mut time_outs = TimeOuts::default();

    let (page, permit) = loop {
        let budget = shared.read_rate.limit_page_budget(Budget {
            prefetch_next,
            ..size.next_page_budget()
        });
        let permit = shared
            .read_rate
            .acquire_read_permit(budget.objects as usize, &shared.halt)
            .await?;

        let began = Instant::now();
        let error = match shared.source.fetch(lane, cursor, budget).await {
            Ok(page) => {
                size.record_read_time(&page, began.elapsed());
                break (page, permit);
            }
            Err(error) => error,
        };

        if error.is_time_out() && time_outs.count() {
            size.record_time_out(budget.objects, began.elapsed());
        }

        let is_suspicious = suspicion.grows_certain(&error);
        if (error.reaction() == Reaction::TooLarge || is_suspicious)
            && size.try_halve_object_count()
        {
            continue;
        }
        if is_suspicious {
            match shared
                .source
                .skip_unreadable(lane, cursor, error.message())
                .await
            {
                Ok(Some(page)) => break (page, permit),
                Ok(None) => {}
                // The search for the unreadable object takes many requests, so a failed search is retried.
                Err(searching) => {
                    tries.pause(searching).await?;
                    continue;
                }
            }
        }

        tries.pause(error).await?;
    };

    shared.context.reporter.event(&Event::Fetched {
        lane: lane.id,
        objects: page.keys.len(),
    });

    let is_empty = page.objects_read() == 0 && page.unreadable.is_empty();
    if !page.is_last && is_empty && page.end == *cursor {
        return Err(Error::new(
            Kind::Failed,
            format!(
                "worker {} received no objects and made no progress",
                lane.id
            ),
        ));
    }

    size.adapt_to_page(&page);
    shared.store_learned_page_size(size);
    permit.finish_read_and_throttle(&page, &shared.halt).await?;
    Ok(page)
}

/// Splits the lane if a worker is idle and enough objects are left.
async fn split_for_idle_worker<S: Source, K: Sink>(
    shared: &PassState<S, K>,
    lane: &mut Lane,
    page: &Page,
) -> Result<()> {
    if !shared.committer.may_split || !shared.has_idle_worker_for(lane) || page.objects_read() == 0
    {
        return Ok(());
    }
    // A failed search for a split point is not retried: the lane can be read without a split, and the next page is
    // another opportunity.
    let end = match shared.source.split_point(lane, page).await {
        Ok(Some(end)) => end,
        Ok(None) => return Ok(()),
        Err(error) if error.is_transient() => return Ok(()),
        Err(error) => return Err(error),
    };
    let _alone = shared.splitting.lock().await;
    if !shared.has_idle_worker_for(lane) {
        return Ok(());
    }
    let (parent, child) = shared.committer.split(lane.id, end).await?;
    lane.bounds = parent.bounds;
    shared.context.reporter.event(&Event::Split {
        parent: lane.id,
        child: child.id,
    });
    shared.enqueue_lane(child);
    Ok(())
}

fn reader_crash_error() -> Error {
    Error::new(
        Kind::Failed,
        "a reader crashed because of a bug; the job can be resumed",
    )
}
