//! Decides when a batch ends although it is not full, so that the count moves and an interruption loses little.

use std::time::Duration;

use tokio::time::Instant;

/// The longest time for which a lane adds pages to one batch before it writes the batch.
const BATCH_TIME: Duration = Duration::from_secs(2);
/// The longest time for which a lane adds pages to one batch if each batch becomes a file. It is longer than
/// [`BATCH_TIME`], because many small files are slow to store and to read.
const FILE_TIME: Duration = Duration::from_secs(10);
/// Limits the batches of a lane that starts with short ones: a batch ends when it has more pages than all earlier
/// batches together, divided by this number.
const EARLY_FRACTION: u64 = 8;

/// True if a job was resumed so often that its lanes should start with short batches. The attempts of such a job may be
/// too short for a full batch, or for the time after which a lane commits pages that have selected nothing.
pub(super) fn needs_short_first_batches(resumes: u32) -> bool {
    resumes > 1
}

/// Decides when the current batch of one lane ends, by its age and its number of pages.
pub(super) struct BatchLimit {
    longest: Duration,
    deadline: Instant,
    commits_early: bool,
    pages: u64,
    /// The number of pages in the lane's earlier batches of this attempt.
    earlier_pages: u64,
}

impl BatchLimit {
    /// Creates the limit for the first batch of a lane. `is_file` is true if each batch becomes a file. With
    /// `commits_early`, the first batches have a single page and later ones grow, so that even a short attempt keeps
    /// most of its work.
    pub fn new(is_file: bool, commits_early: bool) -> Self {
        let longest = if is_file { FILE_TIME } else { BATCH_TIME };
        BatchLimit {
            longest,
            deadline: Instant::now() + longest,
            commits_early,
            pages: 0,
            earlier_pages: 0,
        }
    }

    pub fn count_page(&mut self) {
        self.pages += 1;
    }

    /// Resets the page count and the deadline for the next batch. Call it after a batch was written.
    pub fn reset_for_next_batch(&mut self) {
        self.earlier_pages += std::mem::take(&mut self.pages);
        self.deadline = Instant::now() + self.longest;
    }

    pub fn is_reached(&self) -> bool {
        self.commits_early && self.pages > self.earlier_pages / EARLY_FRACTION
            || self.deadline <= Instant::now()
    }

    /// Waits until the current batch should end. The wait does not notice pages that are counted after it has begun.
    pub async fn wait_until_reached(&self) {
        if !self.is_reached() {
            tokio::time::sleep_until(self.deadline).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_ends_after_two_seconds_and_a_file_after_ten() {
        for (is_file, seconds) in [(false, 2), (true, 10)] {
            let mut limit = BatchLimit::new(is_file, false);
            (0..1_000).for_each(|_| limit.count_page());
            limit.deadline = Instant::now();
            assert!(limit.is_reached());
            let before = Instant::now();
            limit.reset_for_next_batch();
            let began = limit.deadline - Duration::from_secs(seconds);
            assert!(before <= began && began <= Instant::now());
        }
    }

    #[test]
    fn early_batches_lose_at_most_an_eighth_and_are_few() {
        let mut limit = BatchLimit::new(true, true);
        let mut batches = 0;
        for read in 1..=10_000 {
            limit.count_page();
            if limit.is_reached() {
                limit.reset_for_next_batch();
                batches += 1;
            }
            assert!(limit.pages * 8 <= read, "{read}");
        }
        assert!(batches < 80, "{batches}");
    }
}
