//! Decides which lane of a pass runs next, and whether a further lane would find a worker.
//!
//! A *serial* collection gets one batch at a time. Only one of its lanes runs at once, and a lane with an interrupted
//! batch comes first. So a batch that must be repeated is always the last one that the collection has received.

use std::collections::{BTreeMap, VecDeque};

use crate::job::{Lane, Member};

/// The waiting lanes and the number of active ones. One lock covers both: a lane counted in neither would look like
/// an idle worker, and another lane would be split for it.
pub(super) struct LaneQueue {
    /// The lanes that wait only for a worker.
    ready: VecDeque<Lane>,
    /// For each serial collection, the lanes that wait for its ready or active lane to end.
    behind: BTreeMap<Member, VecDeque<Lane>>,
    pub active: usize,
}

impl LaneQueue {
    pub fn new(lanes: impl IntoIterator<Item = Lane>, serial: &[Member]) -> Self {
        let mut behind = BTreeMap::from_iter(serial.iter().map(|it| (*it, VecDeque::new())));
        let mut others = Vec::new();
        for lane in lanes {
            match behind.get_mut(&lane.member) {
                Some(waiting) if lane.intent.is_some() => waiting.push_front(lane),
                Some(waiting) => waiting.push_back(lane),
                None => others.push(lane),
            }
        }
        // Serial collections start first, because they cannot use the workers that become idle at the end.
        let first = behind.values_mut().filter_map(VecDeque::pop_front);
        LaneQueue {
            ready: first.chain(others).collect(),
            behind,
            active: 0,
        }
    }

    pub fn activate_next_lane(&mut self) -> Option<Lane> {
        let lane = self.ready.pop_front()?;
        self.active += 1;
        Some(lane)
    }

    /// Adds a lane that was split off another one, which [`LaneQueue::has_room_for`] must have allowed.
    pub fn add_split_lane(&mut self, lane: Lane) {
        self.ready.push_back(lane);
    }

    /// Lets the next lane of a collection start, after one of its lanes has run to its end.
    pub fn release_next_lane(&mut self, member: Member) {
        if let Some(next) = self.behind.get_mut(&member).and_then(VecDeque::pop_front) {
            self.ready.push_front(next);
        }
    }

    /// True if a further lane of this collection could run at once on one of the `workers`.
    pub fn has_room_for(&self, member: Member, workers: usize) -> bool {
        self.active + self.ready.len() < workers && !self.behind.contains_key(&member)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::{Bounds, Intent};

    fn lane_of(member: Member) -> Lane {
        Lane {
            member,
            ..Lane::alone(Bounds::ALL_KEYS)
        }
    }

    #[test]
    fn a_lane_that_was_taken_is_at_work_before_it_runs() {
        let mut queue = LaneQueue::new([lane_of(0)], &[]);
        assert!(!queue.has_room_for(0, 1));
        queue.activate_next_lane().unwrap();
        assert!(!queue.has_room_for(0, 1) && queue.has_room_for(0, 2));
        assert!(queue.activate_next_lane().is_none() && !queue.has_room_for(0, 1));
    }

    #[test]
    fn a_serial_collection_runs_one_lane_at_a_time_and_the_interrupted_one_first() {
        let mut interrupted = lane_of(1);
        interrupted.intent = Some(Intent {
            seq: interrupted.seq,
            end: interrupted.cursor.clone(),
            count: 1,
            hash: [0; 32],
        });
        let mut queue = LaneQueue::new([lane_of(0), lane_of(0), lane_of(1), interrupted], &[1]);
        let start_all = |queue: &mut LaneQueue| {
            let lanes = std::iter::from_fn(|| queue.activate_next_lane());
            Vec::from_iter(lanes.map(|it| (it.member, it.intent.is_some())))
        };
        assert_eq!(start_all(&mut queue), [(1, true), (0, false), (0, false)]);
        assert!(queue.has_room_for(0, 4) && !queue.has_room_for(1, 4));
        queue.release_next_lane(0);
        assert_eq!(start_all(&mut queue), []);
        queue.release_next_lane(1);
        assert_eq!(start_all(&mut queue), [(1, false)]);
    }
}
