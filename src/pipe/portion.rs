//! The maximum number of objects in one request, learned from time-outs.
//!
//! Two time-outs of the same request halve the maximum. It doubles again soon after requests so quick that one of
//! twice the size would take at most half of the time after which requests were cut off. So a slow server keeps
//! getting small requests, and a server that was only unavailable for a while gets large ones again.
//! A connection may also break at any moment by chance, so a long series of successes doubles the maximum, too.

use std::time::Duration;

use crate::job::Cursor;
use crate::model::ObjectId;
use crate::pipe::Page;

/// The number of time-outs after which a request is halved.
const TIME_OUTS: u32 = 2;
/// This number of successes of any speed counts like one quick request.
const SERIES: u32 = 16;
/// The maximum never grows beyond this number of objects.
const LARGEST: usize = 10_000;

/// The maximum size of a request; without limit at first.
#[derive(Clone, Debug, Default)]
pub struct Portion {
    most: Option<usize>,
    /// The shortest time after which a request was cut off.
    cut_after: Option<Duration>,
    /// The number of quick requests in a row, and how many are needed before larger ones are tried.
    quick: u32,
    needed: u32,
    /// The number of successes since the maximum last changed.
    successes: u32,
    /// True if the current maximum is a trial of larger requests.
    is_trial: bool,
}

/// The time-outs of one batch or page since its last success.
#[derive(Clone, Copy, Debug, Default)]
pub struct TimeOuts(u32);

impl TimeOuts {
    /// Counts a time-out; true if the request must be halved now.
    pub fn count(&mut self) -> bool {
        self.0 = (self.0 + 1) % TIME_OUTS;
        self.0 == 0
    }

    /// Resets the count after a success.
    pub fn clear(&mut self) {
        self.0 = 0;
    }
}

impl Portion {
    /// The maximum number of objects in the next request.
    pub fn most(&self) -> usize {
        self.most.unwrap_or(usize::MAX)
    }

    /// True if time-outs have reduced the maximum below this number.
    pub fn is_below(&self, objects: usize) -> bool {
        self.most() < objects
    }

    /// Records that a request of this many objects was cut off after `took`. Other lanes may have reduced the maximum
    /// already.
    pub fn halve(&mut self, objects: usize, took: Duration) {
        // After each failed trial, wait eight times longer before the next: some servers do not answer small requests
        // faster.
        if std::mem::take(&mut self.is_trial) {
            self.needed = self.needed.max(1).saturating_mul(8);
        }
        self.quick = 0;
        self.successes = 0;
        self.most = Some(self.most().min(objects / 2).max(1));
        self.cut_after = Some(self.cut_after.map_or(took, |before| before.min(took)));
    }

    /// Records how long the read of a page took. A page that ends before a small tenant that does not fit counts as
    /// full. It is at least half full, because a larger tenant is divided between two pages.
    pub(crate) fn page_went_well(&mut self, page: &Page, took: Duration) {
        let objects = page.objects_read();
        let ends_before_tenant =
            !page.is_last && matches!(&page.end, Cursor::After(key) if key.id == ObjectId::MAX);
        let factor = if ends_before_tenant { 2 } else { 1 };
        self.went_well(objects * factor, took);
    }

    /// Records how long a successful request of this many objects took.
    pub fn went_well(&mut self, objects: usize, took: Duration) {
        let (Some(most), Some(cut_after)) = (self.most, self.cut_after) else {
            return;
        };
        if objects < most {
            return;
        }
        self.successes += 1;
        if self.successes == SERIES && std::mem::take(&mut self.is_trial) {
            self.needed = 0;
        }
        // Twice as many objects take about twice as long.
        self.quick = if took.saturating_mul(4) <= cut_after {
            self.quick + 1
        } else {
            0
        };
        if self.quick.max(self.successes / SERIES) >= self.needed.max(1) {
            self.most = most.checked_mul(2).filter(|more| *more < LARGEST);
            self.quick = 0;
            self.successes = 0;
            self.is_trial = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::model::Key;
    use crate::pipe::Nothing;

    const CUT: Duration = Duration::from_secs(1);

    #[test]
    fn every_second_time_out_in_a_row_halves() {
        let mut time_outs = TimeOuts::default();
        assert_eq!(
            [(); 4].map(|()| time_outs.count()),
            [false, true, false, true]
        );
        time_outs.count();
        time_outs.clear();
        assert!(!time_outs.count(), "not in a row");
    }

    #[test]
    fn lanes_that_time_out_together_halve_once() {
        let mut portion = Portion::default();
        assert!(!portion.is_below(LARGEST));
        for _ in 0..3 {
            portion.halve(90, CUT);
        }
        assert_eq!(portion.most(), 45);
        assert!(portion.is_below(46) && !portion.is_below(45));
        portion.halve(1, CUT);
        assert_eq!(portion.most(), 1, "never nothing");
    }

    #[test]
    fn requests_grow_only_if_a_larger_one_would_not_time_out() {
        let mut portion = Portion::default();
        portion.halve(90, CUT);
        portion.went_well(45, Duration::from_millis(260));
        assert_eq!(
            portion.most(),
            45,
            "two of these would come close to the cut"
        );
        portion.went_well(44, Duration::from_millis(1));
        assert_eq!(portion.most(), 45, "a short request proves nothing");
        portion.went_well(45, Duration::from_millis(250));
        assert_eq!(portion.most(), 90);
        for _ in 0..10 {
            portion.went_well(usize::MAX, Duration::ZERO);
        }
        assert!(!portion.is_below(LARGEST));
    }

    #[test]
    fn a_page_that_ends_before_a_tenant_counts_as_full_if_it_is_half_full() {
        let key = Key::of(ObjectId::NIL);
        let end_of_tenant = Key::of(ObjectId::MAX);
        for (objects, end, is_last, most) in [
            (33, &end_of_tenant, false, 90),
            (22, &end_of_tenant, false, 45),
            (33, &end_of_tenant, true, 45),
            (33, &key, false, 45),
        ] {
            let page = Page {
                keys: vec![key.clone(); objects],
                objects: Arc::new(Nothing),
                unreadable: Vec::new(),
                unselected: Vec::new(),
                end: Cursor::After(end.clone()),
                bytes: 0,
                is_last,
            };
            let mut portion = Portion::default();
            portion.halve(90, CUT);
            portion.page_went_well(&page, Duration::ZERO);
            assert_eq!(portion.most(), most, "{objects}, {is_last}");
        }
    }

    #[test]
    fn requests_grow_again_after_a_connection_that_broke_at_once() {
        let mut portion = Portion::default();
        portion.halve(90, Duration::ZERO);
        (0..SERIES).for_each(|_| portion.went_well(45, CUT));
        assert_eq!(portion.most(), 90);
    }

    #[test]
    fn larger_requests_that_keep_failing_are_tried_less_and_less_often() {
        let mut portion = Portion::default();
        portion.halve(90, CUT);
        for successes in [1, 8, 64] {
            for _ in 0..successes {
                assert_eq!(portion.most(), 45, "{successes}");
                portion.went_well(45, Duration::ZERO);
            }
            assert_eq!(portion.most(), 90, "{successes}");
            portion.halve(90, CUT);
        }
    }
}
