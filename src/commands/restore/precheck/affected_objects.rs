//! Counts objects with a problem, in constant memory.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::model::Key;

/// The maximum number of keys of affected objects that a message lists.
const NAMED: usize = 10;

/// The number of objects that have one problem, and the keys of the first few.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(in crate::commands::restore) struct AffectedObjects {
    pub count: u64,
    first: Vec<Key>,
}

impl AffectedObjects {
    pub fn add(&mut self, key: &Key) {
        self.count += 1;
        if self.first.len() < NAMED {
            self.first.push(key.clone());
        }
    }

    /// Adds the objects with the same problem in a later part of the archive.
    pub fn merge(&mut self, later: AffectedObjects) {
        self.count += later.count;
        self.first.extend(later.first);
        self.first.truncate(NAMED);
    }

    /// Adds the affected objects of each problem in `later`, which comes from a later part of the archive, to those of
    /// the same problem in `all`.
    pub fn merge_maps(
        all: &mut BTreeMap<String, AffectedObjects>,
        later: BTreeMap<String, AffectedObjects>,
    ) {
        for (name, some) in later {
            all.entry(name).or_default().merge(some);
        }
    }

    /// The number of affected objects and their first keys, as text for a message.
    pub fn describe_count_and_keys(&self) -> String {
        let keys: Vec<String> = self.first.iter().map(Key::to_string).collect();
        let more = if self.count > NAMED as u64 {
            ", …"
        } else {
            ""
        };
        format!("{} ({}{more})", self.count, keys.join(", "))
    }
}
