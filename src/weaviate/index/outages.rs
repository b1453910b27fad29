//! Counts the times that a node with a replica was down or has restarted during a job.
//!
//! A node that crashes loses what its indexes have not flushed, and keeps the objects. No repair of the server notices
//! that, and no search through another node sees it. So what was not flushed before an outage is in doubt.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::weaviate::checks::replicas::NodeStart;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Outages {
    /// `None` before the first look at the nodes. One outage may count several times.
    pub count: Option<u64>,
    starts: BTreeMap<String, NodeStart>,
}

impl Outages {
    /// Takes the nodes that have answered, and whether one with a replica is down.
    pub fn look(&mut self, starts: Vec<(String, NodeStart)>, mut is_outage: bool) -> u64 {
        for (node, start) in starts {
            is_outage |= self
                .starts
                .insert(node, start)
                .is_some_and(|it| it != start);
        }
        // Nothing was written before the first look.
        *self
            .count
            .insert(self.count.map_or(0, |it| it + u64::from(is_outage)))
    }
}
