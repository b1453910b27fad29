//! Records, in the hidden file `.ARCHIVE.awaited`, which tenants a restore of an archive has left missing.
//!
//! The next backup does not list such tenants, as if they had been deleted on purpose, or it reads what an application
//! has created in their place. Only this file tells `status` and retention that their holders are still needed.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::hidden_file::{HiddenFile, HiddenRecord, IfDamaged};
use super::tenant_hash::TenantHash;
use crate::error::Result;
use crate::storage::Storage;

/// The tenants that restores of an archive have left missing. The largest size is enough for three million tenants.
pub(crate) const AWAITED: HiddenRecord<AwaitedTenantsMark> = HiddenRecord {
    file: HiddenFile { suffix: "awaited" },
    max_bytes: 64 << 20,
    is_known_version: |_| true,
    if_damaged: IfDamaged::Fail,
};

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
    /// Reads the awaited and restored tenants of `archive`. Without a file the result is empty, and a damaged file is
    /// an error of kind `Difference`.
    pub fn read(storage: &dyn Storage, archive: &str) -> Result<Self> {
        Ok(AWAITED.read(storage, archive)?.unwrap_or_default())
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
            storage.remove_file(&AWAITED.file.name(archive))
        } else {
            AWAITED.save(storage, archive, &mark)
        }
    }
}
