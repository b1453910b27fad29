//! Records the tenants that a job creates in its targets and keeps inactive, in a file in the job's folder. Each change
//! is durable on return.
//!
//! The file is written before the first of these tenants exists, so a later attempt or `jobs cancel` knows which
//! tenants it may deactivate. The file outlives a lost journal, and a job that starts over inherits it. If a target has
//! no entry, all its tenants are active until the end, as in the jobs of earlier releases.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::journal::{Encoding, JobFolder, JobRecord, OnDamage, OnRestart, OneFile};
use crate::model::{CollectionName, Tenant};

/// The record of the tenants that a job creates and keeps inactive, for all its collections.
pub(crate) const INACTIVE_TENANTS: JobRecord<OneFile, Entries> = JobRecord {
    file: OneFile("inactive-tenants.json"),
    encoding: Encoding::SORTED_JSON,
    on_restart: OnRestart::Inherited,
    on_damage: OnDamage::DeleteAndStartOver,
};

/// The stored record of the tenants that a job creates in one target collection and keeps inactive.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct CreatedTenantsRecord {
    pub tenants: BTreeSet<Tenant>,
    /// True once all recorded tenants have been created. A tenant that is missing after that was deleted by somebody
    /// else.
    pub are_created: bool,
}

/// The records of the inactive tenants that a job creates, by the names of their collections.
type Entries = BTreeMap<String, CreatedTenantsRecord>;

impl CreatedTenantsRecord {
    /// Reads the records of all inactive tenants that a job creates, by the names of their collections.
    pub fn read_all(folder: &JobFolder) -> Result<Entries> {
        let entries = INACTIVE_TENANTS.in_folder(folder).read()?;
        Ok(entries.unwrap_or_default())
    }

    /// Reads the records of all collections like [`CreatedTenantsRecord::read_all`], but parses the file only if it has
    /// changed since the last call.
    fn read_all_cached(folder: &JobFolder) -> Result<Arc<Entries>> {
        folder.parse_file_with_cache(INACTIVE_TENANTS.file.0, || Self::read_all(folder))
    }

    /// Reads the record of the inactive tenants that the job creates in one collection. It is empty if none was saved.
    pub fn read(folder: &JobFolder, name: &CollectionName) -> Result<Self> {
        let all = Self::read_all_cached(folder)?;
        Ok(all.get(name.as_str()).cloned().unwrap_or_default())
    }

    /// Splits `tenants` of a collection into those that the job creates as inactive, and all others.
    pub(super) fn partition_created_tenants(
        folder: &JobFolder,
        name: &CollectionName,
        tenants: &[String],
    ) -> Result<(Vec<String>, Vec<String>)> {
        let all = Self::read_all_cached(folder)?;
        let record = all.get(name.as_str());
        let is_created =
            |it: &String| record.is_some_and(|all| all.tenants.contains(&Tenant::named(it)));
        Ok(tenants.iter().cloned().partition(is_created))
    }

    /// Saves this record of created tenants as the entry of the collection `name`. A record without tenants removes the
    /// entry.
    pub fn save(&self, folder: &JobFolder, name: &CollectionName) -> Result<()> {
        INACTIVE_TENANTS.in_folder(folder).update(|entries| {
            let mut entries = entries.unwrap_or_default();
            entries.insert(name.to_string(), self.clone());
            entries.retain(|_, entry| !entry.tenants.is_empty());
            Ok(Some(entries))
        })
    }
}
