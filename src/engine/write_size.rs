//! The number of objects in a write, learned from the time that the server takes.
//!
//! Short writes keep the progress moving, end soon after a signal, and do not time out. But a part of their time does
//! not depend on their size, so that smaller writes lower the throughput. That overhead is at most the time of the
//! quickest write. If this leaves open whether it matters, a few writes of a single object measure it.

use std::collections::VecDeque;
use std::time::Duration;

/// A write should take this long.
const AIM: Duration = Duration::from_secs(3);
/// A write may take this multiple of the overhead, even if that is longer than the aim.
const OVERHEADS: u32 = 5;
/// Writes time out after a minute, so beyond this time the multiple is 2.
const LONG: Duration = Duration::from_secs(30);
/// The size of the first writes.
const FIRST: usize = 100;
/// A pass with at most this many objects is over before anything could be learned.
const FEW: u64 = 1_000;
/// The most growth from one write to the next. An empty index is much faster than it will be a moment later.
const GROWTH: usize = 4;
/// An overhead that makes writes long is measured again after this many of them.
const TRUSTED_FOR: u32 = 100;

/// The size of writes, for all lanes of a pass.
pub(super) struct WriteSize {
    most: usize,
    workers: usize,
    /// The last write of each worker, roughly. A small one that waits behind large ones would mislead by itself.
    latest: VecDeque<(usize, Duration)>,
    overhead: Duration,
    /// The number of single objects that are still to be written to measure the overhead.
    probes: usize,
    /// The number of long writes for which the last measurement still holds.
    trusted_for: u32,
    /// The largest write since then.
    largest: usize,
}

impl WriteSize {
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

    pub fn most(&self) -> usize {
        if self.probes > 0 { 1 } else { self.most }
    }

    fn aim(&self) -> Duration {
        let times = |factor| self.overhead.saturating_mul(factor);
        times(OVERHEADS).clamp(AIM, LONG).max(times(2))
    }

    /// Records a write that has succeeded at its first try.
    pub fn record(&mut self, objects: usize, took: Duration) {
        if objects == 0 {
            return;
        }
        self.overhead = self.overhead.min(took);
        if self.probes > 0 {
            // A page of a selection may have a few more than the one that was asked for.
            self.probes -= usize::from(objects <= GROWTH);
            if self.aim() == AIM {
                self.probes = 0;
            }
            return;
        }
        // Lanes have read further single objects ahead during the measurement.
        if objects == 1 && self.most > GROWTH && self.trusted_for > 0 {
            return;
        }
        self.largest = self.largest.max(objects);
        if took > AIM / 2 {
            self.trusted_for = self.trusted_for.saturating_sub(1);
            let has_slowed = self.most < self.largest / GROWTH;
            if has_slowed || self.aim() > AIM && self.trusted_for == 0 {
                // The first ones wait for the larger writes of other lanes.
                self.probes = 2 * self.workers;
                (self.overhead, self.trusted_for, self.largest) = (took, TRUSTED_FOR, 0);
                return self.adapt(objects, took, AIM);
            }
        }
        let aim = if self.trusted_for > 0 {
            self.aim()
        } else {
            AIM
        };
        self.adapt(objects, took, aim);
    }

    fn adapt(&mut self, objects: usize, took: Duration, aim: Duration) {
        if self.latest.len() >= self.workers {
            self.latest.pop_front();
        }
        self.latest.push_back((objects, took));
        let all: usize = self.latest.iter().map(|it| it.0).sum();
        let time = self.latest.iter().map(|it| it.1).sum();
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
            let objects = size.most().min(2_000);
            let seconds = overhead + each * objects as f64;
            size.record(objects, Duration::from_secs_f64(seconds));
            (objects, seconds)
        };
        (0..count).map(write).collect()
    }

    #[test]
    fn a_fast_server_soon_gets_whole_pages() {
        let all = writes(&mut WriteSize::new(3, None), 300, 0.01, 0.000_1);
        assert!(all[3..].iter().all(|it| it.0 == 2_000), "{all:?}");
    }

    #[test]
    fn writes_follow_the_speed_of_the_server_in_both_directions() {
        let mut size = WriteSize::new(3, None);
        for each in [0.05, 0.002, 0.3, 0.015] {
            let all = writes(&mut size, 50, 0.05, each);
            assert!(
                all[12..].iter().all(|it| (2.0..4.0).contains(&it.1)),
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
            let (objects, seconds) = all
                .iter()
                .fold((0, 0.0), |sum, it| (sum.0 + it.0, sum.1 + it.1));
            let share = objects as f64 / seconds / (2_000.0 / (overhead + 4.0));
            assert!(share > 0.8, "{overhead}: {share}");
            let last = writes(&mut size, 120, 0.01, 0.02)[119];
            assert!(last.1 < 4.0, "{overhead}: {last:?}");
        }
    }
}
