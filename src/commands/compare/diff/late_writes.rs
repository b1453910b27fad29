//! Collects the objects that an archive lacks although their time is earlier than its backup.
//!
//! The server gives a batch its time when it arrives, and stores it after the vectorizer has answered. So such an object
//! was either missed, or stored late.

use std::collections::{BTreeSet, HashSet};

use crate::model::{Key, Tenant};
use crate::sync::Mutex;

/// No write takes longer, in milliseconds.
pub(crate) const SLOWEST_WRITE: i64 = 15 * 60 * 1_000;

pub(crate) const LATE: &str =
    "objects of slow writes that were stored after the start of the backup";

#[derive(Default)]
pub(crate) struct Lacking {
    /// The fingerprints of all recent objects, if they were listed before the backup has read any.
    listed: Option<HashSet<u64>>,
    found: Mutex<Found>,
}

#[derive(Default)]
struct Found {
    has_missed: bool,
    undecided: BTreeSet<Tenant>,
}

impl Lacking {
    pub fn new(listed: Option<HashSet<u64>>) -> Self {
        Lacking {
            listed,
            found: Mutex::default(),
        }
    }

    /// A collision makes a late object count as missed, never the other way round.
    pub fn fingerprint(key: &Key) -> u64 {
        let hash = blake3::hash(key.to_string().as_bytes());
        u64::from_le_bytes(std::array::from_fn(|at| hash.as_bytes()[at]))
    }

    /// `is_recent` if the time of the object is less than [`SLOWEST_WRITE`] before the backup.
    pub(super) fn add(&self, key: &Key, is_recent: bool) {
        let mut found = self.found.lock();
        found.has_missed |= !is_recent;
        match &self.listed {
            Some(listed) => found.has_missed |= listed.contains(&Lacking::fingerprint(key)),
            None => drop(found.undecided.insert(key.tenant.clone())),
        }
    }

    /// The tenants with objects that need other evidence; `None` if an object was missed.
    pub fn undecided(&self) -> Option<BTreeSet<Tenant>> {
        let found = self.found.lock();
        (!found.has_missed).then(|| found.undecided.clone())
    }
}
