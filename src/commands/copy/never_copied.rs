//! Tells `--verify` which objects a cut-over has missed, as in a tenant that woke and slept between two looks.
//!
//! After the cut-over, an object that only the source has was either never copied, or deleted in the target by an
//! application. Only the job's file of copied versions tells the two apart. That file proves nothing if it has lost its
//! end, as after a power cut or on another machine.

use std::collections::BTreeSet;

use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::facts::{CutOver, MemberFacts};
use crate::count::some_of;
use crate::error::Result;
use crate::listing::versions::{Version, Versions};
use crate::model::{Key, Tenant, Times};
use crate::sync::Mutex;

/// Looks up objects of the source in the records of a complete cut-over.
pub(super) struct NeverCopied<'a> {
    member: &'a CollectionCopy<'a>,
    cut_over: &'a CutOver,
    versions: Versions,
    /// The tenants with missed objects, or the error of a lookup.
    found: Mutex<Result<BTreeSet<Tenant>>>,
}

impl<'a> NeverCopied<'a> {
    /// Opens the records of the cut-over; `None` if they can prove nothing.
    pub fn open(member: &'a CollectionCopy<'a>, facts: &'a MemberFacts) -> Result<Option<Self>> {
        let Some(cut_over) = facts.cut_over_result().filter(|it| it.is_complete()) else {
            return Ok(None);
        };
        let versions = member.open_source_versions_file()?;
        let is_whole = cut_over
            .versions_bytes
            .is_some_and(|it| it <= versions.size_bytes());
        Ok(is_whole.then(|| NeverCopied {
            member,
            cut_over,
            versions,
            found: Mutex::new(Ok(BTreeSet::new())),
        }))
    }

    /// True if the source had this object before the cut-over ended, and the job has not copied it.
    pub fn check_object(&self, key: &Key, times: Times) -> bool {
        let tenant = self.member.request.tenant_in_source(&key.tenant);
        let is_inactive = !self.member.seen.presence.is_active(tenant);
        let until = match self.cut_over.promised_until {
            Some(promised) if is_inactive => promised,
            _ => self.cut_over.source_time,
        };
        // An old object may match a filter only since its update.
        let selected_since = if self.member.selection.filters.is_empty() {
            times.created
        } else {
            times.updated
        };
        if selected_since >= until {
            return false;
        }
        let mut recorded = self.versions.reader_for_keys(std::slice::from_ref(key));
        let is_missed = match recorded.version_of_key(key) {
            Ok(None) => true,
            Ok(Some(Version::Updated(copied))) => copied != times.updated && times.updated < until,
            Ok(Some(_)) => false,
            Err(error) => {
                *self.found.lock() = Err(error);
                false
            }
        };
        if is_missed && let Ok(tenants) = &mut *self.found.lock() {
            tenants.insert(tenant.clone());
        }
        is_missed
    }

    /// The sentence that names the tenants with missed objects, if there are any. Fails if a lookup has failed.
    pub fn take_finding(&self) -> Result<Option<String>> {
        let tenants = std::mem::replace(&mut *self.found.lock(), Ok(BTreeSet::new()))?;
        let names = Vec::from_iter(tenants.iter().filter_map(Tenant::name));
        Ok((!names.is_empty()).then(|| {
            format!(
                "tenants with writes that were never copied, and are only in `{}`: {} \
                 (keep that collection; `elysiactl col diff` finds them while these tenants are active in both)",
                self.member.request.collection,
                some_of(&names)
            )
        }))
    }
}
