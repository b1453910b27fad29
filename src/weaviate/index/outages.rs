//! Counts the times that a node with a replica was down or has restarted during a job.
//!
//! A node that crashes loses what its indexes have not flushed, and keeps the objects. No repair of the server notices
//! that, and no search through another node sees it. So what was not flushed before an outage is in doubt.
//!
//! No call tells when a node started. It reports its *start*: the place in the cluster's log of the last change of the
//! schema before that. Without a change in between, a second restart shows only as one more entry in the log (1.39).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The number of entries in the cluster's Raft log that are assumed to include a change of the schema, and not only
/// restarts and elections.
const LOG_ENTRIES_IMPLYING_SCHEMA_CHANGE: u64 = 64;
/// How often a longer log of the cluster counts as a restart. If the log grows more often while every node seems to
/// stay up, others are changing the schema.
const MAX_SUSPECTED_RESTARTS: u8 = 3;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Outages {
    /// The number of outages; `None` before the first look at the nodes. One outage may count several times.
    pub count: Option<u64>,
    /// The server's time at the first check of the nodes, in Unix milliseconds.
    pub since: i64,
    starts: BTreeMap<String, u64>,
    /// The length of the cluster's log at the last check of the nodes.
    entries: u64,
    /// How many more times a longer log counts as a restart. After a change of the schema, the starts show it.
    suspicions: u8,
    /// The changes of the schema by this process until the last check of the nodes.
    #[serde(skip)]
    own_changes: u64,
    /// True once this process has checked the nodes.
    #[serde(skip)]
    pub is_current: bool,
}

/// The state of a cluster that changes when a node restarts. If two of these are equal, no node has restarted between
/// them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Uptime {
    pub(super) starts: BTreeMap<String, u64>,
    /// The number of Raft elections.
    pub(super) term: Option<u64>,
    /// The length of the cluster's Raft log.
    pub(super) entries: Option<u64>,
}

impl Uptime {
    /// True if some node has certainly restarted between these two states. A cluster also holds elections while every
    /// node stays up, but a single node does not.
    pub fn proves_restart(then: Option<&Uptime>, now: Option<&Uptime>) -> bool {
        let Some((then, now)) = then.zip(now) else {
            return false;
        };
        let has_new_start =
            |(node, start): (&String, &u64)| now.starts.get(node).is_some_and(|it| it != start);
        let is_single = then.starts.len() == 1 && now.starts.len() == 1;
        let terms = then.term.zip(now.term);
        then.starts.iter().any(has_new_start)
            || is_single && terms.is_some_and(|(one, two)| one != two)
    }

    /// True if certainly no node has restarted between these two states.
    pub fn rules_out_restart(then: Option<&Uptime>, now: Option<&Uptime>) -> bool {
        let Some((before, after)) = then.zip(now) else {
            return false;
        };
        let entries = before.entries.unwrap_or(0);
        let may_be_hidden = before.entries != after.entries
            && before
                .starts
                .values()
                .any(|start| may_hide_restart(*start, entries));
        !may_be_hidden && !Uptime::proves_restart(then, now)
    }

    /// Drops the length of the Raft log from this state, if the next restart of any node shows in that node's reported
    /// start anyway. The log also grows with each change of the schema, such as the activation of tenants.
    pub fn without_redundant_log_length(self) -> Self {
        let is_needed = |entries: &u64| {
            let mut starts = self.starts.values();
            self.term.is_none() || starts.any(|start| may_hide_restart(*start, *entries))
        };
        Uptime {
            entries: self.entries.filter(is_needed),
            ..self
        }
    }
}

/// True if a restart of a node may go unnoticed. A node reports its `start` as the last change of the schema before it,
/// and with this few `entries` in the log since then, it may report the same start again.
fn may_hide_restart(start: u64, entries: u64) -> bool {
    start > 0 && entries.saturating_sub(start) < LOG_ENTRIES_IMPLYING_SCHEMA_CHANGE
}

/// The result of one check of the nodes for outages: their reported starts, the length of the Raft log, and whether a
/// replica is down.
pub(super) struct NodeObservation {
    /// For each node that is up, the position in the cluster's log that it reports for its start.
    pub starts: Vec<(String, u64)>,
    pub entries: u64,
    /// How often this process has changed the schema so far.
    pub own_changes: u64,
    pub is_replica_down: bool,
}

impl Outages {
    /// Evaluates a check of the nodes, and returns the new number of outages.
    pub fn record_observation(&mut self, seen: NodeObservation) -> u64 {
        let own = seen.own_changes.saturating_sub(self.own_changes);
        let has_grown = self.count.is_some() && seen.entries > self.entries.saturating_add(own);
        let mut is_certain = seen.is_replica_down;
        let mut is_suspected = false;
        for (node, start) in seen.starts {
            let is_recent = may_hide_restart(start, self.entries);
            is_suspected |= has_grown && is_recent && self.suspicions > 0;
            is_certain |= self
                .starts
                .insert(node, start)
                .is_some_and(|it| it != start);
        }
        self.suspicions = match (is_certain, own, self.count) {
            (true, ..) | (_, 0, None) => MAX_SUSPECTED_RESTARTS,
            (_, 0, _) => self.suspicions - u8::from(is_suspected),
            _ => 0,
        };
        self.entries = self.entries.max(seen.entries);
        self.own_changes = seen.own_changes;
        self.is_current = true;
        // Nothing was written before the first look.
        let count = self
            .count
            .map_or(0, |it| it + u64::from(is_certain || is_suspected));
        *self.count.insert(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_length_of_the_log_matters_only_shortly_after_a_start() {
        let uptime = |start, entries| {
            let uptime = Uptime {
                starts: [("a".into(), 0), ("b".into(), start)].into(),
                term: Some(2),
                entries: Some(entries),
            };
            uptime.without_redundant_log_length()
        };
        assert_eq!(uptime(0, 5), uptime(0, 6));
        assert_eq!(uptime(4, 100), uptime(4, 120));
        assert_ne!(uptime(4, 5), uptime(4, 6));
        assert_ne!(uptime(4, 100), uptime(100, 101));
    }

    #[test]
    fn an_election_proves_a_restart_only_on_a_single_node() {
        let uptime = |starts: &[u64], term: u64, entries: u64| Uptime {
            starts: starts
                .iter()
                .enumerate()
                .map(|(node, start)| (node.to_string(), *start))
                .collect(),
            term: Some(term),
            entries: (starts.len() > 1).then_some(entries),
        };
        for (case, starts, later_starts, entries, is_proven, is_ruled_out) in [
            ("one node", vec![4], vec![4], 5, true, false),
            ("a cluster", vec![0, 0], vec![0, 0], 5, false, true),
            ("an old start", vec![0, 4], vec![0, 4], 99, false, true),
            ("a recent start", vec![0, 4], vec![0, 4], 5, false, false),
            ("a new start", vec![0, 0], vec![0, 4], 5, true, false),
        ] {
            let before = uptime(&starts, 2, entries);
            let after = uptime(&later_starts, 3, entries + 1);
            let then = Some(&before);
            let now = Some(&after);
            assert_eq!(Uptime::proves_restart(then, now), is_proven, "{case}");
            assert_eq!(Uptime::rules_out_restart(then, now), is_ruled_out, "{case}");
            assert!(Uptime::rules_out_restart(then, then), "{case}");
            assert!(!Uptime::proves_restart(then, None), "{case}");
            assert!(!Uptime::rules_out_restart(None, now), "{case}");
        }
    }

    #[test]
    fn a_longer_log_counts_only_if_a_restart_may_be_its_cause() {
        let mut outages = Outages::default();
        for (what, (start, entries, own_changes), count) in [
            ("the first look, after the creation", (1, 3, 1), 0),
            ("a change by others", (1, 4, 1), 0),
            ("a restart", (4, 5, 1), 1),
            ("a second restart", (4, 6, 1), 2),
            ("an own change", (4, 7, 2), 2),
            ("a change by others after that", (4, 8, 2), 2),
            ("a third restart", (8, 9, 2), 3),
            ("the first unexplained entry", (8, 10, 2), 4),
            ("the second", (8, 11, 2), 5),
            ("the third", (8, 12, 2), 6),
            ("the fourth", (8, 13, 2), 6),
            ("a restart in a busy cluster", (13, 100, 2), 7),
            ("its next change", (13, 101, 2), 7),
        ] {
            let seen = NodeObservation {
                starts: vec![("a".into(), start)],
                entries,
                own_changes,
                is_replica_down: false,
            };
            assert_eq!(outages.record_observation(seen), count, "{what}");
        }
    }
}
