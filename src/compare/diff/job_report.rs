//! Serialises the result of a comparison as the member `verification` of a job's report.

use std::collections::BTreeMap;

use serde::{Serialize, Serializer};

use super::report::Comparison;
use crate::archive::Hex;
use crate::job::TenantTally;
use crate::model::Tenant;

/// What the report of a job says about its comparison.
#[derive(Serialize)]
pub(crate) struct ReportedComparison<'a> {
    differences: u64,
    different: u64,
    digest: Hex,
    explained: &'a BTreeMap<&'static str, u64>,
    extra: u64,
    left_out: &'a [String],
    missing: u64,
    objects: u64,
    #[serde(serialize_with = "write_tenants")]
    tenants: &'a [TenantTally],
    unreadable: u64,
}

/// The number and the digest of the objects that the comparison has read in one tenant, as a job's report shows them.
#[derive(Serialize)]
struct ReportedTenant<'a> {
    count: u64,
    digest: Hex,
    tenant: &'a Tenant,
}

/// Serialises the counts and digests of the tenants one at a time, because there may be 100,000 tenants.
fn write_tenants<S: Serializer>(tallies: &[TenantTally], to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(tallies.iter().map(|tally| ReportedTenant {
        count: tally.count,
        digest: Hex(tally.digest),
        tenant: &tally.tenant,
    }))
}

impl Comparison {
    /// Returns the result of the comparison as the member `verification` of a job's report.
    pub(crate) fn to_job_report(&self) -> ReportedComparison<'_> {
        let counts = &self.counts;
        ReportedComparison {
            differences: counts.differences(),
            different: counts.different,
            digest: Hex(self.two.digest.0),
            explained: &counts.explained,
            extra: counts.extra,
            left_out: &self.left_out,
            missing: counts.missing,
            objects: self.two.objects,
            tenants: &self.two.tenants,
            unreadable: counts.unreadable,
        }
    }
}
