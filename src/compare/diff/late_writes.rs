//! Collects the objects that an archive lacks although their time stamp is earlier than the start of its backup.
//!
//! The server gives a batch its time stamp when it arrives, and stores it after the vectorizer has answered. So such an
//! object was either missed by the backup, or stored late.
//!
//! The same record says which of the tenants that the backup has found inactive differ from the archive.

use std::collections::{BTreeSet, HashSet};

use serde::{Deserialize, Serialize};

use crate::model::{Key, Tenant};
use crate::sync::Mutex;

/// The longest time, in milliseconds, that a write is assumed to take between getting its time stamp and being stored.
pub(crate) const SLOWEST_WRITE: i64 = 15 * 60 * 1_000;

pub(crate) const LATE: &str =
    "objects of slow writes that were stored after the start of the backup";

#[derive(Default)]
pub(crate) struct LackingObjects {
    /// The hashes of the keys of all recent objects, if the backup has listed them before it read any object.
    listed: Option<HashSet<u64>>,
    /// The tenants that were inactive at the start of the backup.
    inactive: BTreeSet<Tenant>,
    found: Mutex<LackingPart>,
}

/// What is known about the objects that the archive lacks in one range of keys: whether the backup has certainly missed
/// one, and the tenants in which such an object may have been either missed or stored late.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct LackingPart {
    has_missed: bool,
    undecided: BTreeSet<Tenant>,
    /// The inactive tenants in which any object differs, for whatever reason.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    changed: BTreeSet<Tenant>,
}

impl LackingObjects {
    pub fn new(listed: Option<HashSet<u64>>, inactive: BTreeSet<Tenant>) -> Self {
        LackingObjects {
            listed,
            inactive,
            found: Mutex::default(),
        }
    }

    /// Returns a 64-bit hash of a key. A collision makes a late object count as missed, never the other way round.
    pub fn hash_key(key: &Key) -> u64 {
        let hash = blake3::hash(key.to_string().as_bytes());
        u64::from_le_bytes(std::array::from_fn(|at| hash.as_bytes()[at]))
    }

    /// Notes an object that the archive lacks. `is_recent` is true if its time is less than [`SLOWEST_WRITE`] before
    /// the backup; an older object was certainly missed.
    pub(super) fn record_lacking_object(&self, key: &Key, is_recent: bool) {
        let mut found = self.found.lock();
        found.has_missed |= !is_recent;
        match &self.listed {
            Some(listed) => found.has_missed |= listed.contains(&LackingObjects::hash_key(key)),
            None => drop(found.undecided.insert(key.tenant.clone())),
        }
    }

    /// Notes that the archive and the collection differ in the object with this `key`.
    pub(super) fn record_difference(&self, key: &Key) {
        if self.inactive.contains(&key.tenant) {
            self.found.lock().changed.insert(key.tenant.clone());
        }
    }

    /// The names of the tenants that were inactive at the start of the backup, and that differ from the archive.
    pub fn changed_inactive_tenants(&self) -> Vec<String> {
        Vec::from_iter(self.found.lock().changed.iter().map(Tenant::to_string))
    }

    /// Returns the findings so far about the objects that the archive lacks, limited to these tenants, for the record
    /// of a stage's progress.
    pub fn findings_for_tenants<'t>(
        &self,
        tenants: impl Iterator<Item = &'t Tenant>,
    ) -> LackingPart {
        let found = self.found.lock();
        let undecided = tenants.filter(|it| found.undecided.contains(*it));
        LackingPart {
            has_missed: found.has_missed,
            undecided: undecided.cloned().collect(),
            changed: found.changed.clone(),
        }
    }

    /// Adds the findings of an earlier attempt about the objects that the archive lacks.
    pub fn add_earlier_findings(&self, part: LackingPart) {
        let mut found = self.found.lock();
        found.has_missed |= part.has_missed;
        found.undecided.extend(part.undecided);
        found.changed.extend(part.changed);
    }

    /// Returns the tenants in which a lacking object may have been either missed or stored late; `None` if an object
    /// was certainly missed.
    pub fn tenants_possibly_written_late(&self) -> Option<BTreeSet<Tenant>> {
        let found = self.found.lock();
        (!found.has_missed).then(|| found.undecided.clone())
    }
}
