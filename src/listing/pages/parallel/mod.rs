//! Reads several lanes of a source in parallel and returns their pages in the order of the lanes.
//!
//! With short lanes, such as a few small tenants each, most of the time is spent waiting for the server. The lanes are
//! distributed in turn to a few readers. An error is returned after all pages that come before it. Each reader holds
//! one page, so memory does not depend on the number or length of the lanes.

use std::sync::Arc;

use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use crate::error::{Error, Kind, Result};
use crate::job::Bounds;
use crate::listing::pages::Pages;
use crate::pipe::{Page, Source};

/// The number of lanes that are read in parallel. It is the same as the lanes of a job; more readers only add latency.
const READERS: usize = 4;

/// A reader that fetches several lanes of a source in parallel, and returns their pages in the order of the lanes.
pub(crate) struct ParallelPages {
    readers: Vec<PageReaderTask>,
    /// The index of the reader that has the next page.
    at: usize,
    /// The number of lanes that are not yet finished.
    left: usize,
}

/// A background task that reads every n-th lane of the source, with the channel that delivers its pages.
struct PageReaderTask {
    pages: mpsc::Receiver<Result<Page>>,
    _task: AbortOnDropHandle<()>,
}

impl ParallelPages {
    /// Starts to read these `lanes`, whose pages are returned in this order. `pages` makes a reader for some of them.
    pub fn start_reading<S: Source>(
        lanes: Vec<Bounds>,
        pages: impl Fn(Vec<Bounds>) -> Pages<Arc<S>>,
    ) -> Self {
        let left = lanes.len();
        let mut shares = vec![Vec::new(); READERS.min(left)];
        let count = shares.len();
        for (at, bounds) in lanes.into_iter().enumerate() {
            shares[at % count].push(bounds);
        }
        let readers = (0..).zip(shares).map(|(number, share)| {
            PageReaderTask::spawn(pages(share).into_parallel_reader(count, number))
        });
        ParallelPages {
            readers: readers.collect(),
            at: 0,
            left,
        }
    }

    /// The next page, or `None` at the end; a page may be empty.
    pub async fn next(&mut self) -> Result<Option<Page>> {
        if self.left == 0 {
            return Ok(None);
        }
        let page = self.readers[self.at].pages.recv().await;
        // A reader that stops without a last page has failed; its lane is not finished.
        let silent = || Error::new(Kind::Failed, "a reader thread ended too early");
        let page = page.ok_or_else(silent)??;
        if page.is_last {
            self.left -= 1;
            self.at = (self.at + 1) % self.readers.len();
        }
        Ok(Some(page))
    }
}

impl PageReaderTask {
    /// Starts a task that reads the `pages` ahead. The task is aborted when the reader is dropped.
    fn spawn<S: Source>(pages: Pages<Arc<S>>) -> Self {
        let (sender, receiver) = mpsc::channel(1);
        PageReaderTask {
            pages: receiver,
            _task: AbortOnDropHandle::new(tokio::spawn(send_pages_to_channel(pages, sender))),
        }
    }
}

async fn send_pages_to_channel<S: Source>(
    mut pages: Pages<Arc<S>>,
    sender: mpsc::Sender<Result<Page>>,
) {
    // Waits for room before it reads, to hold no second page.
    while let Ok(room) = sender.reserve().await {
        match pages.next().await {
            Ok(Some(page)) => room.send(Ok(page)),
            Ok(None) => return,
            Err(error) => return room.send(Err(error)),
        }
    }
}

#[cfg(test)]
mod tests;
