//! Records, in the hidden file `.ARCHIVE.awaited`, which tenants a restore of an archive has left missing.
//!
//! The next backup does not list such tenants, as if they had been deleted on purpose, or it reads what an application
//! has created in their place. Only this file tells `status` and retention that their holders are still needed.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::tenant_hash::TenantHash;
use crate::error::{Error, Kind, Result};
use crate::storage::Storage;
use crate::storage::small_file::{read_bytes, to_bytes};

/// The largest size, in bytes, of an `.awaited` file that is read. It is enough for three million tenants.
const MAX_FILE_BYTES: u64 = 64 << 20;

/// The content of the file `.ARCHIVE.awaited`: the tenants of the archive's restore point that a restore has left
/// missing on a server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct AwaitedTenantsMark {
    /// The tenants of the archive's restore point that a server still lacks after a restore, by the address of that
    /// server.
    pub awaited: BTreeMap<String, BTreeSet<TenantHash>>,
    /// The tenants that the archive does not list, and that a restore brought back from older archives after it was
    /// made. Only release 0.1.5 wrote this list; a restore now sets a `RestoreMark`.
    pub restored: BTreeSet<TenantHash>,
}

impl AwaitedTenantsMark {
    /// The name of the hidden file that records the awaited and restored tenants of `archive`.
    pub fn file_name(archive: &str) -> String {
        format!(".{archive}.awaited")
    }

    /// The archive that the file named `key` belongs to, if that is an `.ARCHIVE.awaited` file.
    pub fn archive_of_file_name(key: &str) -> Option<&str> {
        key.strip_prefix('.')?.strip_suffix(".awaited")
    }

    /// Reads the awaited and restored tenants of `archive`. Without a file the result is empty, and a damaged file is
    /// an error of kind `Difference`.
    pub fn read(storage: &dyn Storage, archive: &str) -> Result<Self> {
        let key = AwaitedTenantsMark::file_name(archive);
        let Some(bytes) = read_bytes(storage, &key, MAX_FILE_BYTES)? else {
            return Ok(AwaitedTenantsMark::default());
        };
        serde_json::from_slice(&bytes).map_err(|_| {
            let message = format!("`{}` is damaged", storage.path(&key).display());
            Error::new(Kind::Difference, message)
        })
    }

    /// Reads the `.awaited` file of `archive`, applies `change`, and writes the file if its content differs. The file
    /// is removed once it names no tenant.
    pub fn update_file(
        storage: &dyn Storage,
        archive: &str,
        change: impl FnOnce(&mut AwaitedTenantsMark),
    ) -> Result<()> {
        let before = AwaitedTenantsMark::read(storage, archive)?;
        let mut mark = before.clone();
        change(&mut mark);
        mark.awaited.retain(|_, tenants| !tenants.is_empty());
        if mark == before {
            Ok(())
        } else if mark == AwaitedTenantsMark::default() {
            storage.remove_file(&AwaitedTenantsMark::file_name(archive))
        } else {
            storage.put(&AwaitedTenantsMark::file_name(archive), &to_bytes(&mark)?)
        }
    }
}
