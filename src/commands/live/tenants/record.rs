//! The tenants that a job creates in its targets and keeps inactive: a file in the job folder, durable on return.
//!
//! It is written before the first of them exists, so a later run or `jobs cancel` knows which tenants it may deactivate.
//! It outlives a lost journal, and a job that starts over inherits it. Without an entry, all tenants of a target are
//! active until the end, as in the jobs of earlier releases.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::error::{Error, Kind, Result};
use crate::journal::JobFolder;
use crate::model::{CollectionName, Tenant};
use crate::sync::Mutex;

pub(crate) const FILE: &str = "inactive-tenants.json";

/// The collections of a group share the file.
static WRITING: Mutex<()> = Mutex::new(());

/// The entry of one collection.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct TenantRecord {
    pub tenants: BTreeSet<Tenant>,
    /// True once all of them were created. One that is missing after that was deleted by others.
    pub are_created: bool,
}

type Entries = BTreeMap<String, TenantRecord>;

impl TenantRecord {
    /// The entries of a job, by the names of their collections.
    pub fn all(folder: &JobFolder) -> Result<Entries> {
        parse(folder.text(FILE)?.map(String::into_bytes))
    }

    pub fn read(folder: &JobFolder, name: &CollectionName) -> Result<Self> {
        Ok(Self::all(folder)?.remove(name.as_str()).unwrap_or_default())
    }

    pub fn save(&self, folder: &JobFolder, name: &CollectionName) -> Result<()> {
        let _writing = WRITING.lock();
        let mut all = Self::all(folder)?;
        all.insert(name.to_string(), self.clone());
        all.retain(|_, entry| !entry.tenants.is_empty());
        folder.save(FILE, serde_json::json!(all).to_string().as_bytes())
    }
}

fn parse(bytes: Option<Vec<u8>>) -> Result<Entries> {
    serde_json::from_slice(bytes.as_deref().unwrap_or(b"{}")).map_err(|cause| {
        Error::new(Kind::JournalDamaged, format!("cannot read `{FILE}`"))
            .with_cause(cause)
            .with_hint("delete it from the folder of the job, and pass --restart to start over")
    })
}
