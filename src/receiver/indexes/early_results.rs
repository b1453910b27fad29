//! Keeps the object counts and the comparison that are made while a target's indexes are checked, so that later stages
//! need not activate its tenants again.

use std::collections::BTreeMap;

use crate::compare::diff::Comparison;
use crate::model::Tenant;

/// The results that the stage `MakeSearchable` has found for later stages in this attempt.
#[derive(Default)]
pub(super) struct EarlyResults {
    /// The number of objects in each inactive tenant that was checked.
    pub counts: BTreeMap<Tenant, u64>,
    /// The number of inactive tenants that only an earlier attempt has counted.
    pub counted_earlier: usize,
    /// The result of comparing the target with its source for `--verify`. It is kept only if no difference was found.
    pub comparison: Option<Comparison>,
}
