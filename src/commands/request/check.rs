//! The options of a check of indexes, and of their repair.

use serde::{Deserialize, Serialize};

use crate::live::source::Inactive;
use crate::model::CollectionName;

/// The options for the check of one collection's indexes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct CheckOptions {
    pub collection: CollectionName,
    /// The tenants to check, as names or patterns; empty means all.
    pub tenants: Vec<String>,
    /// What happens to inactive tenants. By default they make the result incomplete, and only a repair activates them.
    pub inactive: Inactive,
}
