//! The number of objects in a write, learned from the time that the server takes.
//!
//! Short writes keep the progress moving, end soon after a signal, and do not time out. But a part of their time does
//! not depend on their size, so that smaller writes lower the throughput. That overhead is at most the time of the
//! quickest write. If this leaves open whether it matters, a few writes of a single object measure it.

use std::collections::VecDeque;
use std::time::Duration;

/// The time that one write request should take.
const AIM: Duration = Duration::from_secs(3);
/// A write request may take this multiple of the server's fixed time per request, even if that is longer than [`AIM`].
const OVERHEADS: u32 = 5;
/// The longest time that [`OVERHEADS`] may allow for a write, because writes time out after a minute. A write may
/// always take twice the server's fixed time per request.
const LONG: Duration = Duration::from_secs(30);
/// The number of objects in the first writes of a pass.
const FIRST: usize = 100;
/// The largest number of objects for which a pass starts without a limit on the size of its writes. So short a pass
/// ends before the speed of the server could be learned.
const FEW: u64 = 1_000;
/// The largest factor by which a write may grow over the previous one. It is small because an empty index is much
/// faster than it will be a moment later.
const GROWTH: usize = 4;
/// The number of long writes after which the server's fixed time per request is measured again, if that time is what
/// makes them long.
const TRUSTED_FOR: u32 = 100;

/// Learns how many objects one write request should have. All lanes of a pass share it.
pub(super) struct WriteSize {
    most: usize,
    workers: usize,
    /// The objects and the duration of the latest writes, about one for each worker. They are averaged, because a small
    /// write that waits behind large ones would mislead by itself.
    latest: VecDeque<(usize, Duration)>,
    overhead: Duration,
    /// The number of writes of a single object that are still to be made, to measure the server's fixed time per
    /// request.
    probes: usize,
    /// The number of further long writes after which the server's fixed time per request may be measured again.
    trusted_for: u32,
    /// The most objects in any write since the server's fixed time per request was last measured.
    largest: usize,
}

impl WriteSize {
    /// `total` is the number of objects in the pass. Pass `None` if it is unknown, or if even a few may take long.
    pub fn new(workers: usize, total: Option<u64>) -> Self {
        WriteSize {
            most: if total.is_some_and(|it| it <= FEW) {
                usize::MAX
            } else {
                FIRST
            },
            workers,
            overhead: Duration::MAX,
            latest: VecDeque::new(),
            probes: 0,
            trusted_for: 0,
            largest: 0,
        }
    }

    pub fn max_objects(&self) -> usize {
        if self.probes > 0 { 1 } else { self.most }
    }

    fn target_duration(&self) -> Duration {
        let times = |factor| self.overhead.saturating_mul(factor);
        times(OVERHEADS).clamp(AIM, LONG).max(times(2))
    }

    /// Adapts the size of later writes to the time that a write of `objects` took. Call it only for a write that has
    /// succeeded at its first try.
    pub fn adapt_to_write_time(&mut self, objects: usize, took: Duration) {
        if objects == 0 {
            return;
        }
        self.overhead = self.overhead.min(took);
        if self.probes > 0 {
            // With a selection, a page may have a few more objects than the single one that was asked for.
            self.probes -= usize::from(objects <= GROWTH);
            if self.target_duration() == AIM {
                self.probes = 0;
            }
            return;
        }
        // Ignore the writes of single objects that lanes had read ahead during the measurement.
        if objects == 1 && self.most > GROWTH && self.trusted_for > 0 {
            return;
        }
        self.largest = self.largest.max(objects);
        if took > AIM / 2 {
            self.trusted_for = self.trusted_for.saturating_sub(1);
            let has_slowed = self.most < self.largest / GROWTH;
            if has_slowed || self.target_duration() > AIM && self.trusted_for == 0 {
                // Measure twice for each worker, because the first single objects wait for the larger writes of other
                // lanes.
                self.probes = 2 * self.workers;
                self.overhead = took;
                self.trusted_for = TRUSTED_FOR;
                self.largest = 0;
                return self.resize_for_target_duration(objects, took, AIM);
            }
        }
        let aim = if self.trusted_for > 0 {
            self.target_duration()
        } else {
            AIM
        };
        self.resize_for_target_duration(objects, took, aim);
    }

    /// Records that a write of `objects` objects has taken the time `took`, and changes the limit for later writes so
    /// that they take about the time `aim`.
    fn resize_for_target_duration(&mut self, objects: usize, took: Duration, aim: Duration) {
        if self.latest.len() >= self.workers {
            self.latest.pop_front();
        }
        self.latest.push_back((objects, took));
        let all: usize = self.latest.iter().map(|(objects, _)| *objects).sum();
        let time = self.latest.iter().map(|(_, took)| *took).sum();
        let timely = ((all as f64 * aim.div_duration_f64(time)) as usize).max(1);
        self.most = if took > aim {
            self.most.min(timely)
        } else {
            self.most.max(timely.min(objects.saturating_mul(GROWTH)))
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sizes and seconds of writes to a server with this overhead and this time for each object.
    fn writes(size: &mut WriteSize, count: usize, overhead: f64, each: f64) -> Vec<(usize, f64)> {
        let write = |_| {
            let objects = size.max_objects().min(2_000);
            let seconds = overhead + each * objects as f64;
            size.adapt_to_write_time(objects, Duration::from_secs_f64(seconds));
            (objects, seconds)
        };
        (0..count).map(write).collect()
    }

    #[test]
    fn a_fast_server_soon_gets_whole_pages() {
        let all = writes(&mut WriteSize::new(3, None), 300, 0.01, 0.000_1);
        assert!(
            all[3..].iter().all(|(objects, _)| *objects == 2_000),
            "{all:?}"
        );
    }

    #[test]
    fn writes_follow_the_speed_of_the_server_in_both_directions() {
        let mut size = WriteSize::new(3, None);
        for each in [0.05, 0.002, 0.3, 0.015] {
            let all = writes(&mut size, 50, 0.05, each);
            assert!(
                all[12..]
                    .iter()
                    .all(|(_, seconds)| (2.0..4.0).contains(seconds)),
                "{each}: {all:?}"
            );
        }
    }

    #[test]
    fn an_overhead_does_not_ruin_the_throughput_and_is_forgotten_when_it_ends() {
        for (overhead, quick_writes) in [(1.0, 0), (2.5, 0), (5.0, 0), (40.0, 0), (5.0, 20)] {
            let mut size = WriteSize::new(3, None);
            writes(&mut size, quick_writes, 0.01, 0.000_1);
            let all = writes(&mut size, 400, overhead, 0.002);
            let objects: usize = all.iter().map(|(objects, _)| objects).sum();
            let seconds: f64 = all.iter().map(|(_, seconds)| seconds).sum();
            let share = objects as f64 / seconds / (2_000.0 / (overhead + 4.0));
            assert!(share > 0.8, "{overhead}: {share}");
            let last = writes(&mut size, 120, 0.01, 0.02)[119];
            assert!(last.1 < 4.0, "{overhead}: {last:?}");
        }
    }
}
