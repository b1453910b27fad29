//! Records the tenants that a job creates in its targets and keeps inactive, in a file in the job's folder. Each change
//! is durable on return.
//!
//! The file is written before the first of these tenants exists, so a later attempt or `jobs cancel` knows which
//! tenants it may deactivate. The file outlives a lost journal, and a job that starts over inherits it. If a target has
//! no entry, all its tenants are active until the end, as in the jobs of earlier releases.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::error::{Error, Kind, Result};
use crate::journal::JobFolder;
use crate::model::{CollectionName, Tenant};
use crate::sync::Mutex;

/// The file in the job's folder that lists the tenants which the job creates and keeps inactive.
pub(crate) const FILE: &str = "inactive-tenants.json";

/// The lock that is held while the file of created inactive tenants is rewritten, because all collections of a job
/// share that file.
static WRITING: Mutex<()> = Mutex::new(());

/// The stored record of the tenants that a job creates in one target collection and keeps inactive.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct TenantRecord {
    pub tenants: BTreeSet<Tenant>,
    /// True once all recorded tenants have been created. A tenant that is missing after that was deleted by somebody
    /// else.
    pub are_created: bool,
}

/// The records of the inactive tenants that a job creates, by the names of their collections.
type Entries = BTreeMap<String, TenantRecord>;

impl TenantRecord {
    /// Reads the records of all inactive tenants that a job creates, by the names of their collections.
    pub fn all(folder: &JobFolder) -> Result<Entries> {
        parse(folder.text(FILE)?.map(String::into_bytes))
    }

    /// Reads the record of the inactive tenants that the job creates in one collection. It is empty if none was saved.
    pub fn read(folder: &JobFolder, name: &CollectionName) -> Result<Self> {
        Ok(Self::all(folder)?.remove(name.as_str()).unwrap_or_default())
    }

    /// Saves this record of created tenants as the entry of the collection `name`. A record without tenants removes the
    /// entry.
    pub fn save(&self, folder: &JobFolder, name: &CollectionName) -> Result<()> {
        let _writing = WRITING.lock();
        let mut all = Self::all(folder)?;
        all.insert(name.to_string(), self.clone());
        all.retain(|_, entry| !entry.tenants.is_empty());
        folder.save(FILE, serde_json::json!(all).to_string().as_bytes())
    }
}

/// Parses the file that lists the inactive tenants which a job creates. A missing file has no entries.
fn parse(bytes: Option<Vec<u8>>) -> Result<Entries> {
    serde_json::from_slice(bytes.as_deref().unwrap_or(b"{}")).map_err(|cause| {
        Error::new(Kind::JournalDamaged, format!("cannot read `{FILE}`"))
            .with_cause(cause)
            .with_hint("delete it from the folder of the job, and pass --restart to start over")
    })
}
