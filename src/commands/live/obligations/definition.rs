//! The definition and tenants that a clear records in its job folder to re-create the collection.

use serde::{Deserialize, Serialize};

use crate::error::{Error, Kind, Result};
use crate::journal::JobFolder;
use crate::model::{Definition, Tenant};
use crate::weaviate::{TenantState, TenantStatus};

const VERSION: u32 = 2;

/// Everything needed to re-create a collection.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Kept {
    pub version: u32,
    pub definition: Definition,
    pub tenants: Vec<TenantState>,
}

impl Kept {
    pub fn new(definition: Definition, tenants: Vec<TenantState>) -> Self {
        Kept {
            version: VERSION,
            definition,
            tenants,
        }
    }

    /// The text of `definition.json`.
    pub fn to_text(&self) -> Result<String> {
        serde_json::to_string(self)
            .map_err(|cause| Error::new(Kind::Failed, "cannot save the schema").with_cause(cause))
    }

    /// Reads it from the job folder, if it exists.
    pub fn read(folder: &JobFolder) -> Result<Option<Self>> {
        let Some(text) = folder.definition()? else {
            return Ok(None);
        };
        let kept: Kept = serde_json::from_str(&text).map_err(|cause| {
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

/// The definition in the text of a `definition.json`.
pub(crate) fn definition_in(text: &str) -> Option<Definition> {
    let kept: Kept = serde_json::from_str(text).ok()?;
    Some(kept.definition)
}

/// The active tenants, which can be read and counted without activation.
pub(crate) fn active(tenants: &[TenantState]) -> Vec<Tenant> {
    let active = tenants
        .iter()
        .filter(|tenant| tenant.status == TenantStatus::Hot);
    active.map(|tenant| Tenant::named(&tenant.name)).collect()
}
