//! The size of uploads, learned from their speed. A lost connection loses a whole upload, so none should take long.

use std::time::Duration;

/// An upload should take this long, which is many round trips on any link.
const TIME: Duration = Duration::from_secs(10);
/// On a link that has lost an upload, it should take this fraction of the time.
const CAUTION: u32 = 5;
/// If an upload is lost sooner, its size may not be the cause.
const LATE: Duration = Duration::from_secs(4);
/// If an upload of this size takes longer, a smaller one would hardly be quicker.
const SMALL: usize = 128 << 10;
/// The same on a link that has lost an upload.
const SMALLEST: usize = 32 << 10;
/// The size of an upload that finds out the speed.
const PROBE: usize = 256 << 10;

/// The maximum bytes of an upload; without limit until one is slow.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    most: Option<usize>,
    has_lost: bool,
}

impl Pace {
    pub fn most(&self) -> usize {
        self.most.unwrap_or(usize::MAX)
    }

    /// Makes the next upload small if it would be large and nothing is known about the speed.
    pub fn probe_before(&mut self, bytes: usize) {
        if bytes > 3 * PROBE {
            self.most.get_or_insert(PROBE);
        }
    }

    /// Records an upload that has arrived.
    pub fn carried(&mut self, bytes: usize, took: Duration) {
        let (time, least) = if self.has_lost {
            (TIME / CAUTION, SMALLEST)
        } else {
            (TIME, SMALL)
        };
        let timely = ((bytes as f64 * time.div_duration_f64(took)) as usize).max(least);
        // The time of a quick upload may be mostly latency, so it proves no limit.
        self.most = if took > time {
            Some(timely)
        } else {
            self.most.map(|most| most.max(timely))
        };
    }

    /// Records an upload that was lost. True if it has taken so long that the next ones are smaller.
    pub fn lost(&mut self, bytes: usize, took: Duration) -> bool {
        self.has_lost = true;
        self.failed(bytes, took)
    }

    /// The same for an upload that has failed for another passing reason, such as an overloaded server.
    pub fn failed(&mut self, bytes: usize, took: Duration) -> bool {
        let is_too_large = took > LATE && bytes > SMALLEST;
        if is_too_large {
            self.most = Some(self.most().min(bytes / 4).max(SMALLEST));
        }
        is_too_large
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uploads_follow_the_speed_and_shrink_after_a_late_loss() {
        let mut pace = Pace::default();
        pace.carried(1_000, TIME / 2);
        assert_eq!(pace.most(), usize::MAX);
        pace.carried(4_000_000, TIME * 4);
        assert_eq!(pace.most(), 1_000_000);
        pace.carried(1_000_000, TIME / 2);
        assert!(!pace.lost(2_000_000, LATE));
        assert_eq!(pace.most(), 2_000_000);
        for _ in 0..3 {
            assert!(pace.lost(2_000_000, TIME * 2));
            assert_eq!(
                pace.most(),
                500_000,
                "workers that fail together count once"
            );
        }
    }

    #[test]
    fn only_a_late_failure_makes_uploads_smaller_and_a_quick_success_undoes_that() {
        let mut pace = Pace::default();
        assert!(!pace.failed(4 << 20, LATE / 2) && pace.failed(4 << 20, 5 * LATE));
        assert_eq!(pace.most(), 1 << 20);
        pace.carried(1 << 20, TIME / 8);
        assert_eq!(pace.most(), 8 << 20);
    }
}
