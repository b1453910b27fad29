//! Refuses a backup that has lost the encryption of the one before it. `inventory` has the rule.

use super::{BackupOperation, map_destination_error};
use crate::error::{Kind, Result};
use crate::inventory::encryption::{SourceCluster, check_plain_archive_allowed};
use crate::live::source::InspectedSource;

impl BackupOperation<'_> {
    /// Fails if the new archive would be plain, and the newest whole one of the collection is encrypted.
    pub(super) fn check_encryption_is_kept(&self, seen: &InspectedSource) -> Result<()> {
        let request = self.request;
        if request.encrypt_to.is_some() || request.delivery.is_some() {
            return Ok(());
        }
        let cluster = SourceCluster {
            label: &request.labels.cluster,
            address: self.client.address(),
            shards: &seen.incarnation.shards,
        };
        let checked =
            check_plain_archive_allowed(&self.storage, request.collection.as_str(), &cluster);
        if checked.as_ref().is_err_and(|it| it.kind() == Kind::Usage)
            && let Some(new) = self.new_archives
        {
            new.note_missing_encryption();
        }
        map_destination_error(checked, self.destination_flag)
    }
}
