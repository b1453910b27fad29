//! Counts the times that a node with a replica was down or has restarted during a job.
//!
//! A node that crashes loses what its indexes have not flushed, and keeps the objects. No repair of the server notices
//! that, and no search through another node sees it. So what was not flushed before an outage is in doubt.
//!
//! No call tells when a node started. It reports its *start*: the place in the cluster's log of the last change of the
//! schema before that. Without a change in between, a second restart shows only as one more entry in the log (1.39).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Among this many entries of the log there is a change of the schema, and not only restarts and elections.
const MANY_ENTRIES: u64 = 64;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Outages {
    /// `None` before the first look at the nodes. One outage may count several times.
    pub count: Option<u64>,
    /// The server's time at the first look, in Unix milliseconds.
    pub since: i64,
    starts: BTreeMap<String, u64>,
    /// The entries of the log that were seen or that the job has caused.
    known_entries: u64,
    /// The changes of the schema by this process that are among them.
    #[serde(skip)]
    own_changes: u64,
    /// True once this process has looked.
    #[serde(skip)]
    pub is_current: bool,
}

/// What a look at the nodes has shown.
pub(super) struct Sighting {
    /// Of the nodes that are up.
    pub starts: Vec<(String, u64)>,
    pub entries: u64,
    /// How often this process has changed the schema so far.
    pub own_changes: u64,
    pub is_replica_down: bool,
}

impl Outages {
    /// Returns the new count.
    pub fn add(&mut self, seen: Sighting) -> u64 {
        let own = seen.own_changes.saturating_sub(self.own_changes);
        let known = self
            .count
            .map_or(0, |_| self.known_entries.saturating_add(own));
        let mut is_outage = seen.is_replica_down;
        for (node, start) in seen.starts {
            let may_hide_restart = start > 0 && known.saturating_sub(start) < MANY_ENTRIES;
            is_outage |= may_hide_restart && seen.entries > known;
            is_outage |= self
                .starts
                .insert(node, start)
                .is_some_and(|it| it != start);
        }
        (self.known_entries, self.own_changes) = (known.max(seen.entries), seen.own_changes);
        self.is_current = true;
        // Nothing was written before the first look.
        let count = self.count.map_or(0, |it| it + u64::from(is_outage));
        *self.count.insert(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_longer_log_counts_only_if_a_restart_may_be_its_cause() {
        let mut outages = Outages::default();
        for (what, (start, entries, own_changes), count) in [
            ("the first look", (0, 3, 1), 0),
            ("a change by others", (0, 4, 1), 0),
            ("a restart", (4, 5, 1), 1),
            ("a second restart", (4, 6, 1), 2),
            ("an own change on its way", (4, 6, 2), 2),
            ("its arrival", (4, 7, 2), 2),
            ("many own changes", (4, 107, 102), 2),
            ("a change by others, long after the start", (4, 108, 102), 2),
        ] {
            let seen = Sighting {
                starts: vec![("a".into(), start)],
                entries,
                own_changes,
                is_replica_down: false,
            };
            assert_eq!(outages.add(seen), count, "{what}");
        }
    }
}
