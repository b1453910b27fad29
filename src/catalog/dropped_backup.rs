//! Records that a backup which was to activate tenants was replaced by one that does not: the hidden file
//! `.COLLECTION_CLUSTER.dropped`.
//!
//! The inactive tenants then wait for the next activating backup, which may be a week away. `status` reports the file,
//! and the next activating backup that succeeds removes it.

use std::collections::BTreeSet;

use crate::catalog::hidden_file::HiddenFile;
use crate::catalog::tenant_hash::TenantHash;
use crate::error::Result;
use crate::storage::Storage;

/// The mark of a dropped backup. Its stem is the collection and the hash of the cluster.
const DROPPED: HiddenFile = HiddenFile { suffix: "dropped" };

/// The file that says that the activating backup of one collection and cluster was dropped.
pub(crate) struct DroppedBackup(String);

impl DroppedBackup {
    /// Names the file for the collection with this short name. `cluster` is the label or the address of its server.
    pub fn of(short_name: &str, cluster: &str) -> Self {
        let stem = format!("{short_name}_{}", TenantHash::from_name(cluster));
        DroppedBackup(DROPPED.name(&stem))
    }

    pub fn file_name(&self) -> &str {
        &self.0
    }

    /// Writes the file. Its content, the id of the dropped `job`, is only for people.
    pub fn save(&self, storage: &dyn Storage, job: &str) -> Result<()> {
        storage.put(&self.0, format!("{job}\n").as_bytes())
    }

    /// Those of these `names` that belong to such files. An append-only destination still lists one that was removed.
    pub fn existing_files_among<'a>(
        storage: &dyn Storage,
        names: impl Iterator<Item = &'a String>,
    ) -> Result<BTreeSet<String>> {
        let mut present = BTreeSet::new();
        for name in names.filter(|it| DROPPED.stem_of(it).is_some()) {
            if storage.has_file(name)? {
                present.insert(name.clone());
            }
        }
        Ok(present)
    }

    /// Removes the file if it exists. Credentials that may not delete thus fail only if there is something to delete.
    pub fn clear(&self, storage: &dyn Storage) -> Result<()> {
        if storage.has_file(&self.0)? {
            storage.remove_file(&self.0)?;
        }
        Ok(())
    }
}
