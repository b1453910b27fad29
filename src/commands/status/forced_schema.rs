//! Says why a merge that `status` suggests has `--force-schema`.
//!
//! Such a merge keeps the schema that the collection has on the server, and still ends "verified". After a deletion, that
//! is often a schema which the server has guessed. The way back to the archived one deletes the collection, so `status`
//! prints no command for it, and points to the runbook.

use std::collections::BTreeMap;

use super::context::StatusContext;
use super::finding::join_first_few_names;
use crate::commands::inventory::points::TenantRestore;
use crate::commands::receiver::SchemaChanges;
use crate::model::Definition;

/// The section of the manual that brings back the archived schema.
const RUNBOOK_SECTION: &str = "docs/howto/runbook.md#one-collection-was-deleted";

/// The greatest number of collections whose differences one remedy lists.
const MAX_DESCRIBED_COLLECTIONS: usize = 3;

impl StatusContext<'_> {
    /// Says why a merge of the archives at the indexes `places` has `--force-schema`. The text ends a remedy.
    pub fn explain_forced_schema(&self, places: impl IntoIterator<Item = usize>) -> String {
        let mut serious = BTreeMap::new();
        let mut minor = BTreeMap::new();
        let mut unknown = BTreeMap::new();
        for place in places {
            let name = self.collection_at(place);
            match self.schema_changes_since(place) {
                Ok(changes) if !changes.serious.is_empty() => {
                    serious.insert(name, changes.serious);
                }
                Ok(changes) if !changes.minor.is_empty() => {
                    minor.insert(name, changes.minor);
                }
                Ok(_) => {}
                Err(why) => {
                    unknown.insert(name, why);
                }
            }
        }

        if !serious.is_empty() {
            format!(
                "--force-schema is there because {}; the merge keeps the new schema, so searches may \
                 give other results; for the way back to the archived one, read {RUNBOOK_SECTION} first",
                describe_changed_schemas(&serious)
            )
        } else if let Some((name, why)) = unknown.first_key_value() {
            format!("--force-schema is there because the schema of `{name}` may differ: {why}")
        } else if !minor.is_empty() {
            format!(
                "--force-schema is there because {}",
                describe_changed_schemas(&minor)
            )
        } else {
            "--force-schema is a precaution, in case the schema differs by then or in an older archive"
                .to_owned()
        }
    }

    /// Says why the commands for these `restores` of tenants have `--force-schema`.
    pub fn explain_forced_schema_of_tenants<'r>(
        &self,
        restores: impl IntoIterator<Item = &'r TenantRestore>,
    ) -> String {
        let place_of = |restore: &TenantRestore| {
            let chosen = self.choice.collections.get(restore.collection.as_str())?;
            let mut places = chosen.archives.iter().copied();
            places.rfind(|at| restore.archive.ends_with(&self.catalog_entry_at(*at).file))
        };
        self.explain_forced_schema(restores.into_iter().filter_map(place_of))
    }

    /// How the schema that a merge of the archive at index `place` will meet differs from the archived one, or the
    /// reason why that is unknown. A missing collection will have the schema of its newest archive.
    fn schema_changes_since(&self, place: usize) -> Result<SchemaChanges, &'static str> {
        let name = self.collection_at(place);
        let archived = self.archived_schema(place)?;
        let live = self.server.and_then(|it| it.schemas.get(name));
        let newest = self.choice.collections.get(name).and_then(|it| it.newest);
        let found = match (live, newest) {
            (Some(live), _) => live.clone(),
            (None, Some(newest)) if newest != place => self.archived_schema(newest)?,
            (None, _) => return Err("an application may create the collection again"),
        };
        SchemaChanges::between(&archived, &found).map_err(|_| "it cannot be read")
    }

    /// The schema in the archive at index `place`, or the reason why it is unknown.
    fn archived_schema(&self, place: usize) -> Result<Definition, &'static str> {
        if self.choice.holdings.archives[place].lacks_key {
            return Err("only the key of the archives shows that, in the plan of the merge");
        }
        let entry = self.catalog_entry_at(place);
        let archive = self
            .overview
            .and_then(|it| it.stock.open_archive(entry).ok());
        let archive = archive.ok_or("its archive cannot be opened")?;
        Ok(archive.last_definition().clone())
    }
}

/// Lists the `changes` in the schemas of the first few collections, and names the other collections.
fn describe_changed_schemas(changes: &BTreeMap<&str, Vec<String>>) -> String {
    let described = changes.iter().take(MAX_DESCRIBED_COLLECTIONS);
    let mut parts = Vec::from_iter(described.map(|(name, phrases)| {
        format!(
            "the schema of `{name}` differs from the archived one: {}",
            phrases.join(", ")
        )
    }));
    let others = Vec::from_iter(changes.keys().skip(MAX_DESCRIBED_COLLECTIONS).copied());
    if !others.is_empty() {
        parts.push(format!(
            "it also differs in {}",
            join_first_few_names(&others)
        ));
    }
    parts.join("; ")
}
