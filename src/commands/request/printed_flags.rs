//! Says which options of a restore the commands in its hints repeat.
//!
//! A hint that restores more of the same data must read the archive and shape the target as the running restore does.
//! It must also be a command that the program accepts, so options that its mode refuses are left out. So no
//! merge gets `--switch-alias`, which needs a new collection; the result prints the request that moves the alias.

use super::RestoreOptions;
use crate::archive::Archive;
use crate::job::ConflictPolicy;
use crate::printed::{self, Flag};

impl RestoreOptions {
    /// The flags of a printed command that restores more of `archive`: those of its `mode`, such as `--merge`, and then
    /// the options of this restore that decide what the objects and the collection look like.
    pub(in crate::commands) fn flags_to_repeat(
        &self,
        archive: &Archive,
        mode: &[Flag],
    ) -> Vec<Flag> {
        self.add_flags_to_mode(
            mode,
            archive.foreign().is_some_and(|it| it.lacks_definition),
        )
    }

    /// The flags of a printed command that does with an older archive what this restore was to do with `archive`.
    pub(in crate::commands) fn flags_for_same_work(&self, archive: &Archive) -> Vec<Flag> {
        let policy = Flag::on_conflict(self.on_conflict);
        let has_policy = self.merge && self.on_conflict != ConflictPolicy::default();
        let mut flags = selected_flags([
            (self.replace, Flag::Replace),
            (!self.replace && !self.needs_new_collection(), Flag::Merge),
            (has_policy, policy),
            (self.force_schema, Flag::ForceSchema),
            (self.skip_data, Flag::SkipData),
            (self.verify, Flag::Verify),
            (self.is_append_only, Flag::AppendOnly),
            (self.subset.ids.is_some(), Flag::Open("ids", "IDS")),
        ]);
        let subset = &self.subset;
        let for_all = &self.reading.tenant_for_all;
        let backup_to = self.backup_to.as_ref();
        flags.extend(subset.filter.clone().map(Flag::Where));
        flags.extend(for_all.clone().map(Flag::TenantForAll));
        flags.extend(backup_to.map(|it| Flag::BackupTo(printed::absolute(it.as_ref()))));
        let recipients = self.encrypt_to.iter().flat_map(|it| &it.keys);
        flags.extend(recipients.map(|it| Flag::Repeated("encrypt-to".to_owned(), it.clone())));
        self.flags_to_repeat(archive, &flags)
    }

    /// The flags of a printed command that restores a collection which this restore has left out, and gives it the shape
    /// of the others. `name_suffix` is the value of `--name-suffix`.
    pub(crate) fn flags_for_other_collections(&self, name_suffix: Option<&str>) -> Vec<Flag> {
        let mut mode = selected_flags([
            (true, Flag::Verify),
            (self.skip_data, Flag::SkipData),
            (self.force_schema, Flag::ForceSchema),
        ]);
        mode.extend(name_suffix.map(|it| Flag::Repeated("name-suffix".to_owned(), it.to_owned())));
        self.add_flags_to_mode(&mode, false)
    }

    fn add_flags_to_mode(&self, mode: &[Flag], archive_lacks_schema: bool) -> Vec<Flag> {
        let is_merge = mode.contains(&Flag::Merge);
        let mut flags = mode.to_vec();
        if is_merge && self.skip_references {
            // Existing objects keep their references, so such a merge refuses `--verify`.
            flags.retain(|it| *it != Flag::Verify);
        }
        flags.extend(self.flags_for_objects());
        flags.extend(self.flags_for_schema(archive_lacks_schema, is_merge));
        flags
    }

    /// True if this restore has an option that only a restore without `--merge` accepts for an archive of elysiactl.
    fn needs_new_collection(&self) -> bool {
        self.reshape.schema.is_some() || self.reshape.without_vectorizers
    }

    fn flags_for_objects(&self) -> Vec<Flag> {
        let reading = &self.reading;
        let columns = &self.columns;
        let mut flags = selected_flags([
            (self.skip_vectors, Flag::SkipVectors),
            (self.skip_references, Flag::SkipReferences),
            (self.revectorize, Flag::Revectorize),
            (reading.coerce_dates, Flag::CoerceDates),
            (reading.flat, Flag::Flat),
            (reading.derive_ids, Flag::DeriveIds),
            (
                columns.vector_type.is_some(),
                Flag::AsTyped("vector-type", "TYPE"),
            ),
        ]);
        flags.extend(self.subset.properties.iter().cloned().map(Flag::Property));
        for (name, value) in [
            ("id-column", &reading.id_column),
            ("vector-column", &reading.vector_column),
            ("properties-from", &columns.properties_from),
        ] {
            flags.extend(value.clone().map(|it| Flag::Repeated(name.to_owned(), it)));
        }
        let renames = columns
            .renames
            .iter()
            .map(|(from, to)| format!("{from}={to}"));
        flags.extend(renames.map(|it| Flag::Repeated("column".to_owned(), it)));
        flags
    }

    fn flags_for_schema(&self, archive_lacks_schema: bool, is_merge: bool) -> Vec<Flag> {
        let reshape = &self.reshape;
        let has_schema = reshape.schema.is_some() || !self.reading.definitions.is_empty();
        let mut flags = selected_flags([
            (
                has_schema && (!is_merge || archive_lacks_schema),
                Flag::AsTyped("schema", "FILE"),
            ),
            (
                reshape.patch.is_some(),
                Flag::AsTyped("schema-patch", "FILE"),
            ),
            (
                reshape.without_vectorizers && !is_merge,
                Flag::WithoutVectorizers,
            ),
            // A merge refuses `--vectorizer`, and finds a collection that differs from the archive.
            (reshape.without_vectorizers && is_merge, Flag::ForceSchema),
        ]);
        flags.extend(
            reshape
                .replication_factor
                .map(|it| Flag::ReplicationFactor(it.into())),
        );
        flags.extend(reshape.shards.map(Flag::Shards));
        flags
    }
}

fn selected_flags(all: impl IntoIterator<Item = (bool, Flag)>) -> Vec<Flag> {
    Vec::from_iter(
        all.into_iter()
            .filter(|(is_selected, _)| *is_selected)
            .map(|(_, flag)| flag),
    )
}
