//! Records, in a hidden file beside an archive, the tenants that a restore of it has left missing.
//!
//! The next backup of that server does not list these tenants, as if they had been deleted on purpose. Only this file tells
//! `status` that they are missed, and retention that their holders are still needed.

use std::collections::{BTreeMap, BTreeSet};

use super::tenants::TenantHash;
use crate::error::{Error, Kind, Result};
use crate::storage::Storage;
use crate::storage::small_file::{read_bytes, to_bytes};

/// Enough for three million tenants.
const LONGEST: u64 = 64 << 20;

/// The awaited tenants of one archive, by the addresses of the servers that lack them.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct AwaitedMark(pub BTreeMap<String, BTreeSet<TenantHash>>);

impl AwaitedMark {
    /// The name of the file for an archive.
    pub fn key(archive: &str) -> String {
        format!(".{archive}.awaited")
    }

    /// The archive that a file with this name belongs to, if it is such a mark.
    pub fn archive_of(key: &str) -> Option<&str> {
        key.strip_prefix('.')?.strip_suffix(".awaited")
    }

    /// Reads the mark of an archive. It is empty if there is none, and an error of kind `Difference` if it is damaged.
    pub fn read(storage: &dyn Storage, archive: &str) -> Result<Self> {
        let key = AwaitedMark::key(archive);
        let Some(bytes) = read_bytes(storage, &key, LONGEST)? else {
            return Ok(AwaitedMark::default());
        };
        let parse = || -> Option<BTreeMap<_, _>> {
            let servers: BTreeMap<String, Vec<String>> = serde_json::from_slice(&bytes).ok()?;
            let each = |(server, words): (String, Vec<String>)| {
                let hashes = words.iter().map(|it| TenantHash::parse(it));
                Some((server, hashes.collect::<Option<BTreeSet<_>>>()?))
            };
            servers.into_iter().map(each).collect()
        };
        parse().map(AwaitedMark).ok_or_else(|| {
            let message = format!("`{}` is damaged", storage.path(&key).display());
            Error::new(Kind::Difference, message)
        })
    }

    /// Writes the file, or removes it if no tenant is awaited.
    pub fn save(&self, storage: &dyn Storage, archive: &str) -> Result<()> {
        let words =
            |all: &BTreeSet<TenantHash>| Vec::from_iter(all.iter().map(|it| it.to_string()));
        let waiting = self.0.iter().filter(|it| !it.1.is_empty());
        let servers = BTreeMap::from_iter(waiting.map(|(server, all)| (server, words(all))));
        if servers.is_empty() {
            return storage.remove_file(&AwaitedMark::key(archive));
        }
        storage.put(&AwaitedMark::key(archive), &to_bytes(&servers)?)
    }
}
