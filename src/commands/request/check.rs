//! The options of a check of indexes, and of their repair.

use serde::{Deserialize, Serialize};

use crate::commands::live::source::Inactive;
use crate::model::CollectionName;

/// What is checked of one collection.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct CheckOptions {
    pub collection: CollectionName,
    /// Names and patterns; empty means all.
    pub tenants: Vec<String>,
    /// By default, inactive tenants make the result incomplete. Only a repair activates them.
    pub inactive: Inactive,
}
