//! Says which options of a restore the commands in its hints repeat.
//!
//! A hint that restores more of the same data must read the archive and shape the target as the running restore does.
//! It must also be a command that the program accepts, so options that its mode refuses are left out.

use super::RestoreOptions;
use crate::archive::Archive;
use crate::printed::Flag;

impl RestoreOptions {
    /// The flags of a printed command that restores more of `archive`: those of its `mode`, such as `--merge`, and then
    /// the options of this restore that decide what the objects and the collection look like.
    pub(in crate::commands) fn flags_to_repeat(
        &self,
        archive: &Archive,
        mode: &[Flag],
    ) -> Vec<Flag> {
        let is_merge = mode.contains(&Flag::Merge);
        let mut flags = mode.to_vec();
        if is_merge && self.skip_references {
            // Existing objects keep their references, so such a merge refuses `--verify`.
            flags.retain(|it| *it != Flag::Verify);
        }
        flags.extend(self.flags_for_objects());
        flags.extend(self.flags_for_schema(archive, is_merge));
        flags
    }

    /// True if this restore has an option that only a restore without `--merge` accepts for an archive of elysiactl.
    pub(in crate::commands) fn needs_new_collection(&self) -> bool {
        self.reshape.schema.is_some() || self.reshape.without_vectorizers
    }

    fn flags_for_objects(&self) -> Vec<Flag> {
        let (reading, columns) = (&self.reading, &self.columns);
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

    fn flags_for_schema(&self, archive: &Archive, is_merge: bool) -> Vec<Flag> {
        let reshape = &self.reshape;
        let takes_schema = !is_merge || archive.foreign().is_some_and(|it| it.lacks_definition);
        let mut flags = selected_flags([
            (
                reshape.schema.is_some() && takes_schema,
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
    Vec::from_iter(all.into_iter().filter(|it| it.0).map(|it| it.1))
}
