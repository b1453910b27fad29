//! The part of a backup's roster from which the record of its restore point is made.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::catalog::PointRecord;

/// What a job has found out at its start about the restore point that it is going to record.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct PointStart {
    /// The ids of the marks that existed before the tenants were listed.
    pub seen_marks: Vec<String>,
    /// Where each tenant was last saved; `None` if the job is to read every tenant, and so has not looked.
    pub earlier: Option<PointRecord>,
    /// With `--activate-every`: the inactive tenants that the job reads.
    pub due: Option<BTreeSet<String>>,
}
