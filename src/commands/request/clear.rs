//! The options of a clear.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::error::{Error, Kind, Result};
use crate::model::CollectionName;
use crate::session::subset::Subset;

/// The options for the clear of one collection.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClearOptions {
    /// The name of the collection.
    pub collection: CollectionName,
    /// True to delete the collection itself, and not only its objects.
    pub delete_schema: bool,
    /// Whether the collection is re-created or its objects are deleted by id.
    pub method: ClearMethod,
    /// The tenants to clear; empty means all.
    pub tenants: Vec<String>,
    /// The objects to delete. A selection of properties does not apply to a clear.
    pub subset: Subset,
    /// Where to back the collection up before anything is deleted.
    pub backup_to: Option<PathBuf>,
    /// True if the backup to `backup_to` may only create files, and never replace or delete one.
    #[serde(default)]
    pub is_append_only: bool,
    /// What happens to inactive tenants.
    pub inactive: ClearInactive,
    /// True to also delete the objects that are written after the plan was made. This consent is needed where the whole
    /// collection is deleted; a clear by id keeps such objects.
    pub with_new: bool,
    /// True to block writes from the start of the backup until the collection is deleted.
    pub block_writes: bool,
    /// True if the clear is a `col rm`. Its plan then says that the collection is deleted.
    pub(crate) is_removal: bool,
    /// The keys to which the archive in `backup_to` is encrypted; `None` for no encryption.
    #[serde(default)]
    pub(crate) encrypt_to: Option<super::EncryptTo>,
}

impl ClearOptions {
    /// The options that delete all objects of `collection` and keep its schema.
    pub fn new(collection: CollectionName) -> Self {
        ClearOptions {
            collection,
            delete_schema: false,
            method: ClearMethod::Auto,
            tenants: Vec::new(),
            subset: Subset::default(),
            backup_to: None,
            is_append_only: false,
            inactive: ClearInactive::Refuse,
            with_new: false,
            block_writes: false,
            is_removal: false,
            encrypt_to: None,
        }
    }
}

/// How a collection is cleared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClearMethod {
    /// Re-create the collection if this server can re-create it exactly as it is; otherwise delete the objects by id.
    #[default]
    Auto,
    /// Delete the collection and create it again.
    Recreate,
    /// Delete the objects in batches.
    ById,
}

impl ClearMethod {
    /// The name of this method on the command line, such as `by-id`.
    pub fn name(self) -> &'static str {
        match self {
            ClearMethod::Auto => "auto",
            ClearMethod::Recreate => "recreate",
            ClearMethod::ById => "by-id",
        }
    }

    /// The method that has this `name` on the command line.
    pub fn parse(name: &str) -> Result<Self> {
        [ClearMethod::Auto, ClearMethod::Recreate, ClearMethod::ById]
            .into_iter()
            .find(|method| method.name() == name)
            .ok_or_else(|| {
                Error::new(Kind::Usage, format!("unknown method `{name}`"))
                    .with_hint("use auto, recreate or by-id")
            })
    }
}

/// What a clear does with inactive tenants, whose objects cannot be counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClearInactive {
    /// Refuse to clear a collection that has inactive tenants.
    #[default]
    Refuse,
    /// Activate the inactive tenants to count their objects, then deactivate them again.
    Activate,
    /// Keep the inactive tenants and their objects.
    Skip,
    /// Delete the objects of the inactive tenants without counting them.
    Delete,
}
