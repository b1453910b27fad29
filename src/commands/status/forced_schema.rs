//! Says why `status` suggests a merge with `--force-schema`, or no merge at all.
//!
//! Such a merge keeps the schema that the collection has on the server. After a deletion, that is often a schema which
//! the server has guessed. The merge then fails, or ends "verified" although searches give other results. The way back
//! to the archived schema deletes the collection, so `status` prints no command for it, and points to the runbook.
//! Without the key of an archive, `status` cannot tell the two cases apart, and never suggests that flag.

use std::collections::BTreeMap;

use super::context::StatusContext;
use super::finding::{Finding, join_first_few_names};
use crate::catalog::Entry;
use crate::inventory::points::TenantRestore;
use crate::model::Definition;
use crate::printed::Flag;
use crate::receiver::{SchemaChanges, VectorPatch};

/// The command that prints the steps which bring back the archived schema.
const RUNBOOK_SECTION: &str = "`elysiactl help -k recover#one-collection-was-deleted`";

/// The greatest number of collections whose differences one remedy lists.
const MAX_DESCRIBED_COLLECTIONS: usize = 3;

/// The serious differences between archived schemas and those that a merge would keep. They rule that merge out.
pub(super) struct SchemaConflict<'a>(BTreeMap<&'a str, Vec<String>>);

impl SchemaConflict<'_> {
    /// What to do in the place of the merge. The text has no command.
    pub fn remedy(&self) -> String {
        format!(
            "follow {RUNBOOK_SECTION}, because a merge would keep the new schema; {}",
            describe_changed_schemas(&self.0, "archived")
        )
    }

    /// The problem of a loss that only the runbook repairs. It offers no way to accept the loss, because that would be
    /// its only command.
    pub fn problem(&self, message: String, collections: &[&str]) -> Finding {
        Finding {
            postpones_backups: true,
            ..Finding::problem("shrunk", message, self.remedy()).with_collections(collections)
        }
    }

    /// Why the `newest` archives are not restored, and where the runbook says how to add their objects.
    pub fn explain_older_archives(&self, newest: &[&str]) -> String {
        format!(
            "only if the new schema is intended, restore {} instead; otherwise, to add what was written later, follow \
             step 4 of {RUNBOOK_SECTION}; in the newest archive, {}",
            join_first_few_names(newest),
            describe_changed_schemas(&self.0, "earlier")
        )
    }
}

impl<'a> StatusContext<'a> {
    /// The conflict between the archives at the indexes `places` and their collections on the server, if there is one.
    /// The `patch` of the merge may resolve it. A schema that is unknown causes none.
    pub fn conflict_with_live_schemas(
        &self,
        places: impl IntoIterator<Item = usize>,
        patch: Option<&VectorPatch>,
    ) -> Option<SchemaConflict<'a>> {
        self.find_conflict(places, |place| {
            let live = self.server?.schemas.get(self.collection_at(place))?;
            let archived = self.archived_schema(place).ok()?;
            match patch {
                Some(patch) => SchemaChanges::despite_patch(&archived, live, patch).ok(),
                None => SchemaChanges::between(&archived, live).ok(),
            }
        })
    }

    /// The conflict between the archives at the indexes `places`, whose collections the server lacks, and the newest
    /// archives of those collections, if there is one.
    pub fn conflict_with_newest_archives(&self, places: &[usize]) -> Option<SchemaConflict<'a>> {
        self.find_conflict(places.iter().copied(), |place| {
            self.schema_changes_since(place).ok()
        })
    }

    fn find_conflict(
        &self,
        places: impl IntoIterator<Item = usize>,
        changes_of: impl Fn(usize) -> Option<SchemaChanges>,
    ) -> Option<SchemaConflict<'a>> {
        let mut serious = BTreeMap::new();
        for place in places {
            if let Some(changes) = changes_of(place)
                && !changes.serious.is_empty()
            {
                serious.insert(self.collection_at(place), changes.serious);
            }
        }
        (!serious.is_empty()).then_some(SchemaConflict(serious))
    }

    /// `--force-schema`, unless the schema in one of the archives at the indexes `places` is unknown.
    pub fn force_schema_flag(&self, places: impl IntoIterator<Item = usize>) -> Option<Flag> {
        let are_known = places
            .into_iter()
            .all(|at| self.archived_schema(at).is_ok());
        are_known.then_some(Flag::ForceSchema)
    }

    /// Says why a merge of the archives at the indexes `places` has `--force-schema`, or why
    /// [`Self::force_schema_flag`] withholds it. The text ends a remedy.
    pub fn explain_forced_schema(&self, places: impl IntoIterator<Item = usize>) -> String {
        let mut serious = BTreeMap::new();
        let mut minor = BTreeMap::new();
        let mut unknown = BTreeMap::new();
        for place in places {
            let name = self.collection_at(place);
            if let Err(why) = self.archived_schema(place) {
                return format!(
                    "cannot compare the schema of `{name}` {why}; if the merge refuses that schema, read \
                     {RUNBOOK_SECTION}"
                );
            }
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
                describe_changed_schemas(&serious, "archived")
            )
        } else if let Some((name, why)) = unknown.first_key_value() {
            format!("--force-schema is there because the schema of `{name}` may differ: {why}")
        } else if !minor.is_empty() {
            format!(
                "--force-schema is there because {}",
                describe_changed_schemas(&minor, "archived")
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
            (None, Some(newest)) if newest != place => self
                .archived_schema(newest)
                .map_err(|_| "its newest archive cannot be read")?,
            (None, _) => return Err("an application may create the collection again"),
        };
        SchemaChanges::between(&archived, &found).map_err(|_| "it cannot be read")
    }

    /// The schema in the archive at index `place`, or the end of a sentence that says why it cannot be compared.
    fn archived_schema(&self, place: usize) -> Result<Definition, &'static str> {
        self.schema_in_archive(self.catalog_entry_at(place))
    }

    /// Like [`Self::archived_schema`], for the archive of `entry`.
    pub(super) fn schema_in_archive(&self, entry: &Entry) -> Result<Definition, &'static str> {
        let archive = self
            .overview
            .and_then(|it| it.stock.open_as_far_as_key_allows(entry).ok());
        let archive = archive.ok_or("because its archive cannot be opened")?;
        if !archive.is_readable() {
            return Err("without the key of its archive (--decrypt-with or --passphrase-file)");
        }
        Ok(archive.last_definition().clone())
    }
}

/// Lists the `changes` in the schemas of the first few collections, and names the other collections. `other`
/// is the adjective for the schemas that they were compared with.
fn describe_changed_schemas(changes: &BTreeMap<&str, Vec<String>>, other: &str) -> String {
    let described = changes.iter().take(MAX_DESCRIBED_COLLECTIONS);
    let mut parts = Vec::from_iter(described.map(|(name, phrases)| {
        format!(
            "the schema of `{name}` differs from the {other} one: {}",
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
