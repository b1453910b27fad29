//! Lists the keys that the stage `MakeSearchable` searches for: those that the job has written to some tenants.
//!
//! The list skips the keys that earlier searches have found, so that a resumed job does not search for them again.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::{Error, Result};
use crate::listing::key_merge::{KeyStream, Next};
use crate::listing::versions::{VersionReader, Versions, key_before_tenant};
use crate::model::{Key, Tenant};

/// A stream of the written keys that belong to some tenants, without those that searches have already found.
pub(super) struct WrittenKeysToSearchFor<'a> {
    keys: VersionReader<'a>,
    tenants: &'a BTreeSet<Tenant>,
    /// For each tenant, the last key that searches have already found. The stream skips the keys up to and including
    /// that one.
    pub found: BTreeMap<Tenant, Key>,
    /// The number of the tenants' keys that the stream has read so far, including the skipped ones.
    pub seen: u64,
}

impl<'a> WrittenKeysToSearchFor<'a> {
    pub fn new(all: &'a Versions, tenants: &'a BTreeSet<Tenant>) -> Self {
        let before = tenants.first().and_then(key_before_tenant);
        let keys = all.reader_for_range(before, tenants.last().map(Key::last_in));
        WrittenKeysToSearchFor {
            found: BTreeMap::new(),
            seen: 0,
            keys,
            tenants,
        }
    }

    fn was_found_earlier(&self, key: &Key) -> bool {
        self.found.get(&key.tenant).is_some_and(|last| key <= last)
    }

    /// Counts the keys of the tenants that the stream skips, because searches have already found their objects.
    pub async fn count_skipped_keys(&self, all: &Versions) -> Result<u64> {
        let mut keys = WrittenKeysToSearchFor::new(all, self.tenants);
        let mut count = 0;
        if self.tenants.iter().any(|it| self.found.contains_key(it)) {
            while let Some((key, ())) = keys.next().await? {
                count += u64::from(self.was_found_earlier(&key));
            }
        }
        Ok(count)
    }
}

impl KeyStream for WrittenKeysToSearchFor<'_> {
    type Value = ();
    type Error = Error;

    async fn next(&mut self) -> Next<(), Error> {
        while let Some((key, _)) = self.keys.next().await? {
            let is_wanted = self.tenants.contains(&key.tenant);
            self.seen += u64::from(is_wanted);
            if is_wanted && !self.was_found_earlier(&key) {
                return Ok(Some((key, ())));
            }
        }
        Ok(None)
    }
}
