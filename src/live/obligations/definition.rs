//! Stores the schema and tenants of a collection that a clear deletes and re-creates.
//!
//! The clear writes them to `definition.json` in the job's folder before it deletes the collection. So a later attempt
//! can re-create the collection if the process is killed in between. This module defines the content of that file.

use serde::{Deserialize, Serialize};

use crate::error::{Error, Kind, Result};
use crate::journal::JobFolder;
use crate::model::{Definition, Tenant};
use crate::weaviate::{TenantState, TenantStatus};

/// The version of the format of `definition.json` that this release writes.
const VERSION: u32 = 2;

/// The schema and tenants that a clear saves in `definition.json`, so that it can re-create the collection after
/// deleting it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SavedSchema {
    pub version: u32,
    pub definition: Definition,
    pub tenants: Vec<TenantState>,
}

impl SavedSchema {
    pub fn new(definition: Definition, tenants: Vec<TenantState>) -> Self {
        SavedSchema {
            version: VERSION,
            definition,
            tenants,
        }
    }

    /// Serialises the schema and tenants as the JSON text of `definition.json`.
    pub fn to_json(&self) -> Result<String> {
        serde_json::to_string(self)
            .map_err(|cause| Error::new(Kind::Failed, "cannot save the schema").with_cause(cause))
    }

    /// Reads the saved schema and tenants from `definition.json` in the job's folder; `None` if there is no such file.
    pub fn read(folder: &JobFolder) -> Result<Option<Self>> {
        let Some(text) = folder.definition()? else {
            return Ok(None);
        };
        let kept: SavedSchema = serde_json::from_str(&text).map_err(|cause| {
            let path = folder.path().join("definition.json");
            Error::new(
                Kind::JournalDamaged,
                format!("`{}` cannot be read", path.display()),
            )
            .with_cause(cause)
        })?;
        match kept.version {
            // Version 1 also identified the collection, which `identity.json` does now.
            1 | VERSION => Ok(Some(kept)),
            other => Err(Error::new(
                Kind::Incompatible,
                format!("definition.json has version {other}, this program reads up to {VERSION}"),
            )),
        }
    }
}

/// Extracts the collection's schema from the text of a clear's `definition.json`; `None` if the text is not such a
/// file.
pub(crate) fn parse_saved_definition(text: &str) -> Option<Definition> {
    let kept: SavedSchema = serde_json::from_str(text).ok()?;
    Some(kept.definition)
}

/// The active tenants among `tenants`, which can be read and counted without activation.
pub(crate) fn active_tenants_among(tenants: &[TenantState]) -> Vec<Tenant> {
    let active = tenants
        .iter()
        .filter(|tenant| tenant.status == TenantStatus::Hot);
    active.map(|tenant| Tenant::named(&tenant.name)).collect()
}
