//! Provides what one end adds to the recorded progress of a comparison, and lets the end continue the read of an
//! earlier attempt.

use crate::compare::diff::end::{EndContent, InspectedEnd};
use crate::live::progress::ListedObjects;
use crate::model::Tenant;

impl InspectedEnd {
    /// Returns texts that identify this end, and are equal in two attempts only if both read the same archives, or the
    /// same shards at the same address. A collection with tenants has no such shards, so the job must identify it.
    pub fn identity_for_resume(&self) -> Vec<String> {
        match &self.holds {
            EndContent::Live(live) => {
                [std::slice::from_ref(&self.title), &live.marks.shards[..]].concat()
            }
            EndContent::Archived(archive) => {
                let holders = archive
                    .older_archive_names()
                    .into_iter()
                    .map(|it| it.to_string());
                holders.chain([archive.hash().to_owned()]).collect()
            }
        }
    }

    /// True if the cursor after each page of this end is a key as the comparison sees it, so that even a page without
    /// objects shows how far the read has got. That holds for a live collection whose tenant is not renamed.
    pub fn are_cursors_comparable_keys(&self) -> bool {
        matches!(&self.holds, EndContent::Live(live) if live.moved.is_none())
    }

    /// Adds one object that a live end has returned to the counts in `listed`. `shown` is the object's tenant as the
    /// comparison sees it, after any renaming. Does nothing for an archive.
    pub fn increment_listed_count(&self, listed: &mut ListedObjects, shown: &Tenant) {
        if let EndContent::Live(live) = &self.holds {
            listed.increment_tenant_count(live.moved.as_ref().map_or(shown, |it| &it.from));
        }
    }

    /// Adds to `listed` what the pages of a live end have shown about its replicas.
    pub fn copy_replica_evidence_to(&self, listed: &mut ListedObjects) {
        if let EndContent::Live(live) = &self.holds {
            listed.copy_evidence_from_client(&live.client, &live.name);
        }
    }

    /// Passes the objects that earlier attempts have `listed` to the client of a live end, so that the check of the
    /// replicas covers the whole read. Does nothing for an archive.
    pub fn resume_replica_check(&self, listed: &ListedObjects) {
        if let EndContent::Live(live) = &self.holds {
            listed.copy_evidence_to_client(&live.client, &live.name);
        }
    }
}
