//! What the check of a target's indexes has found on the way, so that later stages need not activate its tenants again.

use std::collections::BTreeMap;

use crate::commands::compare::diff::Comparison;
use crate::model::Tenant;

/// The results that the stage `MakeSearchable` has found for later stages in this attempt.
#[derive(Default)]
pub(super) struct EarlyResults {
    /// The number of objects in each inactive tenant that was checked.
    pub counts: BTreeMap<Tenant, u64>,
    /// The comparison with the source, if it has found no difference.
    pub comparison: Option<Comparison>,
}
