//! Records, in a hidden file beside an archive, what restores have done about the tenants that it lacks.
//!
//! If a restore leaves tenants missing, the next backup does not list them, as if they had been deleted on purpose. If it
//! brings deleted tenants back, the next backup may leave them out, as if they were new. Only this file tells `status` and
//! retention that the older archives of these tenants are still needed.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::tenants::TenantHash;
use crate::error::{Error, Kind, Result};
use crate::storage::Storage;
use crate::storage::small_file::{read_bytes, to_bytes};

/// Enough for three million tenants.
const LONGEST: u64 = 64 << 20;

/// The tenants that one archive lacks and that a restore was about.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct AwaitedMark {
    /// The tenants of its restore point that a server still lacks, by the address of that server.
    pub awaited: BTreeMap<String, BTreeSet<TenantHash>>,
    /// The tenants that it does not list, and that were restored from older archives afterwards.
    pub restored: BTreeSet<TenantHash>,
}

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
        serde_json::from_slice(&bytes).map_err(|_| {
            let message = format!("`{}` is damaged", storage.path(&key).display());
            Error::new(Kind::Difference, message)
        })
    }

    /// Applies `change` to the mark of an archive. The file is removed if it names no tenant.
    pub fn change(
        storage: &dyn Storage,
        archive: &str,
        change: impl FnOnce(&mut AwaitedMark),
    ) -> Result<()> {
        let before = AwaitedMark::read(storage, archive)?;
        let mut mark = before.clone();
        change(&mut mark);
        mark.awaited.retain(|_, tenants| !tenants.is_empty());
        if mark == before {
            Ok(())
        } else if mark == AwaitedMark::default() {
            storage.remove_file(&AwaitedMark::key(archive))
        } else {
            storage.put(&AwaitedMark::key(archive), &to_bytes(&mark)?)
        }
    }
}
