//! What a backup records at its start, beside the list of its tenants, to make the record of its restore point later.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::catalog::PointRecord;

/// What a job has found out at its start about the restore point that it is going to record.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct PointStart {
    /// The ids of the restore marks that existed at the destination before the tenants were listed.
    pub seen_marks: Vec<String>,
    /// The archive in which each tenant was last saved; `None` if the job is to read every tenant, and so has not
    /// looked.
    pub earlier: Option<PointRecord>,
    /// With `--activate-every`: the inactive tenants that the job reads.
    pub due: Option<BTreeSet<String>>,
}
