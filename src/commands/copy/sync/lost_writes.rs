//! Tells the writes that a standby's server has lost in a power cut from the writes of applications.
//!
//! A lost write leaves an object with an earlier update time, which no application can do. Only a lost new object looks
//! like an application's deletion. So it counts as lost only if its sync has met an outage, or has been interrupted
//! before a proven restart. `outages` decides that.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::listing::versions::Version;
use crate::model::Key;
use crate::sync::Mutex;

/// What one scan of a standby, and the writes after it, have learnt about lost writes.
#[derive(Default)]
pub(super) struct LostWrites {
    /// True if this process lists the standby again, because its last scan was followed by an outage.
    pub is_relisting: bool,
    /// True during a scan if the server may have lost the writes before that scan.
    pub follows_outage: bool,
    /// The job's number of retries when the writes began.
    retries_before_writes: Option<u64>,
    /// The number of lost writes that were found and not reported yet.
    count: AtomicU64,
    /// The objects that have gone back to an earlier version, and that the scan has yet to count as changed.
    reverted: Mutex<BTreeSet<Key>>,
}

/// The versions of an object of a standby that is not as a sync has left it. `None` stands for no object.
#[derive(Clone, Copy, Debug)]
pub(super) struct UnexpectedVersion {
    /// The update time that the object has now.
    pub found: Option<i64>,
    pub recorded: Option<Version>,
    /// Its version before the last sync, if that sync has changed it.
    pub former: Option<Version>,
}

impl UnexpectedVersion {
    /// True if the object has gone back to a state before a sync's write. `follows_outage` is true if the server may
    /// have lost the writes of the last sync.
    fn is_lost_write(self, follows_outage: bool) -> bool {
        match (self.found, self.recorded, self.former) {
            (Some(found), Some(Version::Updated(recorded)), _) => found < recorded,
            (Some(found), None, Some(Version::Updated(former))) => found <= former,
            (None, Some(_), Some(Version::Uncertain)) => follows_outage,
            _ => false,
        }
    }
}

impl LostWrites {
    /// Returns true if the object differs from the record because the server has lost a sync's write, and takes note of
    /// that. The job has made this many `retries`.
    pub fn recognise(&self, key: &Key, object: UnexpectedVersion, retries: u64) -> bool {
        if !object.is_lost_write(self.follows_outage || self.has_retried_since_writes(retries)) {
            return false;
        }
        self.count.fetch_add(1, Ordering::Relaxed);
        if object.found.is_some() && object.recorded.is_some() {
            self.reverted.lock().insert(key.clone());
        }
        true
    }

    /// Records that the scan has ended and the writes begin, after this many `retries` of the job.
    pub fn begin_writes(&mut self, retries: u64) {
        self.follows_outage = false;
        self.retries_before_writes = Some(retries);
    }

    /// True if the job has made some of its `retries` since the writes began.
    pub fn has_retried_since_writes(&self, retries: u64) -> bool {
        self.retries_before_writes.is_some_and(|it| retries > it)
    }

    /// Returns the number of lost writes that were found since the last call.
    pub fn take_count(&self) -> u64 {
        self.count.swap(0, Ordering::Relaxed)
    }

    /// Returns the objects that were found with an earlier version since the last call.
    pub fn take_reverted_keys(&self) -> BTreeSet<Key> {
        std::mem::take(&mut self.reverted.lock())
    }
}

#[cfg(test)]
mod tests {
    use super::Version::{Uncertain, Updated};
    use super::*;

    #[test]
    fn only_a_state_before_a_write_of_a_sync_is_a_lost_write() {
        let five = Some(Updated(5));
        for (case, found, recorded, former, expected) in [
            ("an earlier time", Some(4), five, None, [true, true]),
            ("a later time", Some(6), five, Some(Updated(4)), [false; 2]),
            ("an undone deletion", Some(5), None, five, [true, true]),
            ("created again", Some(6), None, five, [false; 2]),
            ("added", Some(1), None, None, [false; 2]),
            (
                "a new one is gone",
                None,
                five,
                Some(Uncertain),
                [false, true],
            ),
            (
                "an updated one is gone",
                None,
                five,
                Some(Updated(4)),
                [false; 2],
            ),
            ("an old one is gone", None, five, None, [false; 2]),
        ] {
            let object = UnexpectedVersion {
                found,
                recorded,
                former,
            };
            let verdicts = [false, true].map(|follows_outage| object.is_lost_write(follows_outage));
            assert_eq!(verdicts, expected, "{case}");
        }
    }
}
