//! What an end contributes to the recorded progress of a comparison, and how it continues an earlier attempt's read.

use crate::commands::compare::diff::end::{EndContent, InspectedEnd};
use crate::commands::live::progress::ListedObjects;
use crate::model::Tenant;

impl InspectedEnd {
    /// Returns texts that identify this end, and are equal in two attempts only if both read the same archives, or the
    /// same shards at the same address. A collection with tenants has no such shards, so the job must identify it.
    pub fn fingerprint(&self) -> Vec<String> {
        match &self.holds {
            EndContent::Live(live) => {
                [std::slice::from_ref(&self.title), &live.marks.shards[..]].concat()
            }
            EndContent::Archived(archive) => {
                let holders = archive.holder_names().into_iter().map(|it| it.to_string());
                holders.chain([archive.hash().to_owned()]).collect()
            }
        }
    }

    /// True if the cursor of each page is a key of the comparison, so that a page without objects shows progress too.
    pub fn can_mark_positions(&self) -> bool {
        matches!(&self.holds, EndContent::Live(live) if live.moved.is_none())
    }

    /// Counts in `listed` one object that a live end has returned. `shown` is its tenant as the comparison sees it.
    pub fn count_listed(&self, listed: &mut ListedObjects, shown: &Tenant) {
        if let EndContent::Live(live) = &self.holds {
            listed.count_object(live.moved.as_ref().map_or(shown, |it| &it.from));
        }
    }

    /// Adds to `listed` what the pages of a live end have shown about its replicas.
    pub fn add_evidence_to(&self, listed: &mut ListedObjects) {
        if let EndContent::Live(live) = &self.holds {
            listed.add_evidence(&live.client, &live.name);
        }
    }

    /// Makes the check of a live end's replicas count what earlier attempts have `listed`.
    pub fn continue_replica_check(&self, listed: &ListedObjects) {
        if let EndContent::Live(live) = &self.holds {
            listed.continue_read(&live.client, &live.name);
        }
    }
}
