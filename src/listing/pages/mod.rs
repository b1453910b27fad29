//! Reads the pages of a source in order, outside of a job: without a journal, but with the same retries.
//!
//! The size of a page in bytes is limited, estimated from the objects read so far. If the server fails on a page, the
//! page is halved until only the object that causes the failure is left. That object is skipped and listed in its page.

mod parallel;

use std::ops::Deref;
use std::sync::Arc;
use std::time::Instant;

use crate::engine::RateLimiter;
use crate::error::{Reaction, Result};
use crate::job::{Bounds, Lane, LaneId};
use crate::pipe::{Budget, Page, Portion, Source, TimeOuts};
use crate::retry::Policy;

pub(crate) use parallel::ParallelPages;

/// The number of objects in the first page, when their size is unknown.
const FIRST_PAGE: u32 = 100;

/// A reader that returns all pages of a source, lane by lane, and retries failed requests.
pub(crate) struct Pages<R> {
    policy: Policy,
    doing: &'static str,
    source: R,
    bounds: std::vec::IntoIter<Bounds>,
    lane: Option<Lane>,
    /// The lane id by which the source tells this reader from others.
    number: LaneId,
    /// The maximum size of a page.
    pub(super) most: Budget,
    rate: Option<Arc<RateLimiter>>,
    objects: u32,
    /// True if the page size no longer changes, so that the next page can be read ahead.
    is_settled: bool,
    reads_ahead: bool,
    /// The limit on the number of objects in a page, which is lowered after time-outs.
    portion: Portion,
}

impl<S: Source, R: Deref<Target = S> + Send + Sync> Pages<R> {
    /// A reader of the pages of the lanes with these `bounds`, in this order. `doing` describes the read in messages.
    pub fn new(
        policy: &Policy,
        doing: &'static str,
        source: R,
        bounds: Vec<Bounds>,
        most: Budget,
    ) -> Self {
        Pages {
            policy: policy.clone(),
            doing,
            source,
            bounds: bounds.into_iter(),
            lane: None,
            number: 0,
            rate: None,
            most,
            objects: FIRST_PAGE.min(most.objects),
            is_settled: false,
            reads_ahead: true,
            portion: Portion::default(),
        }
    }

    /// Turns off reading ahead, for a caller that needs each page as it is at the moment when it is asked for.
    pub fn without_reading_ahead(mut self) -> Self {
        self.reads_ahead = false;
        self
    }

    /// Makes the first page as large as the later ones, for a source that keeps to the limit in bytes by itself.
    pub fn with_full_first_page(mut self) -> Self {
        self.objects = self.most.objects;
        self
    }

    /// Makes the reads keep to this `rate`.
    pub fn with_rate(mut self, rate: Arc<RateLimiter>) -> Self {
        self.rate = Some(rate);
        self
    }

    /// Makes this the reader `number` among `count` readers of the same source. Together their first pages are as large
    /// as that of a single reader.
    pub fn into_parallel_reader(mut self, count: usize, number: LaneId) -> Self {
        let share = u32::try_from(count).unwrap_or(u32::MAX).max(1);
        self.objects = (self.objects / share).max(1);
        self.number = number;
        self
    }

    /// The next page, or `None` at the end; a page may be empty.
    pub async fn next(&mut self) -> Result<Option<Page>> {
        let next = || {
            self.bounds.next().map(|bounds| Lane {
                id: self.number,
                ..Lane::alone(bounds)
            })
        };
        let Some(mut lane) = self.lane.take().or_else(next) else {
            return Ok(None);
        };
        let wanted = Budget {
            objects: self.objects,
            prefetch_next: self.reads_ahead && self.is_settled,
            ..self.most
        };
        let page = match self.rate.clone() {
            None => self.fetch_page_with_retries(&lane, wanted).await?,
            Some(rate) => {
                let budget = rate.limit_page_budget(wanted);
                let permit = rate
                    .acquire_read_permit(budget.objects as usize, &self.policy.stop)
                    .await?;
                let page = self.fetch_page_with_retries(&lane, budget).await?;
                permit
                    .finish_read_and_throttle(&page, &self.policy.stop)
                    .await?;
                page
            }
        };
        self.policy.progress.touch();
        self.adapt_page_size(&page);
        if !page.is_last {
            lane.cursor = page.end.clone();
            self.lane = Some(lane);
        }
        Ok(Some(page))
    }

    async fn fetch_page_with_retries(&mut self, lane: &Lane, wanted: Budget) -> Result<Page> {
        let mut tries = self.policy.tries(self.doing);
        let mut time_outs = TimeOuts::default();
        let mut budget = wanted;
        loop {
            let most = u32::try_from(self.portion.most()).unwrap_or(u32::MAX);
            budget.objects = budget.objects.min(most);
            budget.is_bounded = self.portion.is_below(self.most.objects as usize);
            budget.prefetch_next = wanted.prefetch_next && !budget.is_bounded;
            let began = Instant::now();
            let error = match self.source.fetch(lane, &lane.cursor, budget).await {
                Ok(page) => {
                    self.portion.page_went_well(&page, began.elapsed());
                    return Ok(page);
                }
                Err(error) => error,
            };
            if error.is_time_out() && time_outs.count() {
                self.portion.halve(budget.objects as usize, began.elapsed());
            }
            if matches!(error.reaction(), Reaction::Suspect | Reaction::TooLarge) {
                if budget.objects > 1 {
                    budget.objects /= 2;
                    continue;
                }
                let passed = self
                    .source
                    .skip_unreadable(lane, &lane.cursor, error.message());
                if let Ok(Some(page)) = passed.await {
                    return Ok(page);
                }
            }
            tries.pause(error).await?;
        }
    }

    /// Sets the page size to what fits into the limit in bytes, but at most four times the previous size.
    fn adapt_page_size(&mut self, page: &Page) {
        let objects = page.objects_read();
        if objects == 0 {
            return;
        }
        let each = (page.bytes / objects).max(1);
        let fitting = u32::try_from(self.most.bytes / each).unwrap_or(u32::MAX);
        let wanted = fitting.clamp(1, self.most.objects.max(1));
        self.objects = wanted.min(self.objects.saturating_mul(4));
        self.is_settled = self.objects == wanted;
    }
}
