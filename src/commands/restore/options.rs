//! Says what the options of a restore mean for one archive: the name of its target, which aliases are created, whether
//! objects and vectors are restored, and by which rules they are written.
//!
//! `commands/request/restore.rs` declares the options, and `replacement_checks` refuses those that exclude each other.

use crate::archive::{Archive, Contents};
use crate::commands::request::RestoreOptions;
use crate::error::Result;
use crate::model::CollectionName;
use crate::receiver::{RestoreOrCopyWording, TargetRules};
use crate::weaviate::Client;

impl RestoreOptions {
    /// The name of the target collection.
    pub(super) fn target_name(&self, archive: &Archive) -> CollectionName {
        let archived = || archive.header().collection.clone();
        self.name.clone().unwrap_or_else(archived)
    }

    /// The aliases in the archive, except the one of `--switch-alias` and those that have moved to another collection.
    pub(super) fn aliases_not_switched_or_moved(&self, archive: &Archive) -> Vec<String> {
        let all = archive.aliases().iter();
        all.filter(|it| Some(*it) != self.switch_alias.as_ref() && !self.moved_aliases.contains(it))
            .cloned()
            .collect()
    }

    /// The archived aliases that the job creates. It creates none if the collection gets a new name, because they
    /// belong to the collection with the archived name.
    pub(super) fn aliases_to_create(&self, archive: &Archive) -> Vec<String> {
        let mut all = self.aliases_not_switched_or_moved(archive);
        all.retain(|_| self.name.is_none() && self.retry.is_none());
        all
    }

    /// The rules for writing this archive to the target collection, such as whether to merge and whether only some
    /// objects or properties are written.
    pub(super) fn rules_for_writing_target(&self, archive: &Archive) -> TargetRules {
        TargetRules {
            words: if self.switch_alias.is_some() {
                RestoreOrCopyWording::SWITCH
            } else {
                RestoreOrCopyWording::RESTORE
            },
            merge: self.merge,
            with_vectors: self.restores_vectors(archive),
            is_selection: self.subset.selects_objects()
                || archive.header().options.filter.is_some()
                || !archive.header().options.ids.is_empty(),
            on_conflict: self.on_conflict,
            force_schema: self.force_schema,
            skip_references: self.skip_references,
            retried_since: self.retry.as_ref().map(|retry| retry.since),
            is_narrowed: !self.subset.properties.is_empty()
                || !archive.header().options.properties.is_empty(),
        }
    }

    /// True if this archive has anything to restore. That is always so, unless `--retry-rejects` sends rejects again
    /// and none of them is in this archive.
    pub(super) fn has_anything_to_restore(&self) -> bool {
        let retry = self.retry.as_ref();
        retry.is_none_or(|retry| !retry.objects.is_empty())
    }

    /// Refuses an API key that may not read the collection, because the restore could not count what it has written. A
    /// restore of some tenants is not checked, because its key need not read the whole collection.
    pub(super) async fn check_read_permission(
        &self,
        client: &Client,
        name: &CollectionName,
    ) -> Result<()> {
        if self.skip_data || !self.tenants.is_empty() {
            return Ok(());
        }
        client.permissions().check_reads_objects(name).await
    }

    /// True if vectors are restored: neither this restore nor the backup has left them out.
    pub(super) fn restores_vectors(&self, archive: &Archive) -> bool {
        !self.skip_vectors && archive.header().options.vectors
    }

    /// True if the archive has objects and they are to be restored.
    pub(super) fn restores_objects(&self, archive: &Archive) -> bool {
        !self.skip_data && archive.header().contents == Contents::Full && archive.object_count() > 0
    }
}
