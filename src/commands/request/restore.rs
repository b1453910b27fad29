//! The options of a restore.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::archive::{Archive, ColumnOptions, Reading, Told};
use crate::commands::inventory::Shrinkage;
use crate::commands::inventory::points::TenantSources;
use crate::commands::receiver::Reshape;
use crate::commands::request::backup::EncryptTo;
use crate::commands::session::subset::Subset;
use crate::job::{ConflictPolicy, JobId};
use crate::model::{CollectionName, Key};

/// The options for the restore of one archive.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RestoreOptions {
    /// The path or the URL of the archive.
    pub archive: PathBuf,
    /// The new name of the collection; `None` to keep the archived one.
    pub name: Option<CollectionName>,
    /// True to create the collection without objects.
    pub skip_data: bool,
    /// True to compare the restored collection with the archive.
    pub verify: bool,
    /// True to leave vectors out.
    pub skip_vectors: bool,
    /// True to leave cross-references out, and the properties that hold them.
    pub skip_references: bool,
    /// True to let the server compute missing vectors.
    pub revectorize: bool,
    /// The selected tenants, as names or patterns; empty means all.
    pub tenants: Vec<String>,
    /// The selected objects and properties.
    pub subset: Subset,
    /// True to write to an existing collection.
    pub merge: bool,
    /// True to make an existing collection equal to the archive: a merge that also deletes what the archive lacks.
    #[serde(default)]
    pub replace: bool,
    /// With `replace`: where to back the collection up before anything is changed.
    #[serde(default)]
    pub backup_to: Option<PathBuf>,
    /// True if the backup to `backup_to` may only create files, and never replace or delete one.
    #[serde(default)]
    pub(crate) is_append_only: bool,
    /// Set to encrypt the backup to `backup_to`.
    #[serde(default)]
    pub(crate) encrypt_to: Option<EncryptTo>,
    /// The alias that leads to the new collection once that is complete and searchable.
    #[serde(default)]
    pub switch_alias: Option<String>,
    /// What happens to existing objects that differ.
    pub on_conflict: ConflictPolicy,
    /// True to continue if the server creates the definition with differences or does not support some settings.
    pub force_schema: bool,
    /// The user's changes to the definition.
    pub reshape: Reshape,
    /// How to read a file that another program wrote.
    #[serde(with = "whole_reading")]
    pub reading: Reading,
    /// What the user says about the columns of a file that another program wrote.
    #[serde(default)]
    pub(crate) columns: ColumnOptions,
    /// The archived aliases that belong to another collection by now.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) moved_aliases: Vec<String>,
    /// Set for `col restore --all`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) everything: Option<RestoreAllRequest>,
    /// True to take the tenants that the archive has left out from the older archives beside it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_restore_point: bool,
    /// Set if a later archive than this one is known to be lost: says what has become of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) superseded_by: Option<String>,
    /// The destination of the target server's own backups, which must learn of the tenants that the restore changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) backups_at: Option<PathBuf>,
    /// The cluster label of the target server's own backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) backup_label: Option<String>,
    /// Where the left-out tenants come from, once the restore has searched for them. The job records that in a file of its own.
    #[serde(skip)]
    pub(crate) tenant_sources: Option<Arc<TenantSources>>,
    /// For the plan: the collections of the same command that `--tenant` does not fit.
    #[serde(skip)]
    pub(crate) untouched: Vec<String>,
    /// True if the merge goes into a collection that was found empty, so that nobody has to confirm it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) fills: bool,
    /// Set if a loss has left the archive empty, and the user is to be asked about that.
    #[serde(skip)]
    pub(crate) emptied: Option<Shrinkage>,
    /// Set to send only these rejected objects of an earlier job again.
    #[serde(skip)]
    pub(crate) retry: Option<Retry>,
    /// The archive, if the caller has opened it with `reading`. Opening reads all of a file of another program.
    #[serde(skip)]
    pub(crate) opened: Option<Archive>,
}

/// What `col restore --all` was asked for. Its archives may be others when the same command runs again.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RestoreAllRequest {
    /// The destination, and the label of the server if one is given.
    pub source: String,
    /// The values of `--at` and `--exclude`.
    pub selection: String,
}

impl RestoreOptions {
    /// Changes these options so that the restore adds the objects to an existing empty collection, and overwrites none.
    pub(crate) fn set_to_fill_empty(&mut self) {
        (self.fills, self.merge, self.force_schema) = (true, true, true);
        self.on_conflict = ConflictPolicy::Skip;
    }

    /// The options that restore everything in `archive` into a new collection with the archived name.
    pub fn new(archive: impl Into<PathBuf>) -> Self {
        RestoreOptions {
            archive: archive.into(),
            name: None,
            skip_data: false,
            verify: false,
            skip_vectors: false,
            skip_references: false,
            revectorize: false,
            tenants: Vec::new(),
            subset: Subset::default(),
            merge: false,
            replace: false,
            backup_to: None,
            is_append_only: false,
            encrypt_to: None,
            switch_alias: None,
            on_conflict: ConflictPolicy::Overwrite,
            force_schema: false,
            reshape: Reshape::default(),
            reading: Reading::default(),
            columns: ColumnOptions::default(),
            moved_aliases: Vec::new(),
            superseded_by: None,
            backups_at: None,
            backup_label: None,
            everything: None,
            is_restore_point: false,
            tenant_sources: None,
            untouched: Vec::new(),
            fills: false,
            emptied: None,
            retry: None,
            opened: None,
        }
    }

    /// Everything that says how a file of another program is read.
    pub(crate) fn reading_options(&self) -> Told {
        let patch = self.reshape.patch.as_ref();
        Told {
            reading: self.reading.clone(),
            columns: self.columns.clone(),
            selected: self.subset.properties.clone(),
            patched: patch.and_then(|patch| patch.get("properties")).cloned(),
        }
    }
}

/// The rejected objects of an earlier job that are sent again, for one of its archives.
#[derive(Clone, Debug)]
pub struct Retry {
    /// The earlier job.
    pub(in crate::commands) job: JobId,
    /// True if the earlier job wrote to an existing collection.
    pub(in crate::commands) is_merge: bool,
    /// The rejected objects.
    pub(in crate::commands) objects: BTreeSet<Key>,
    /// Existing objects that were updated at or after this time are kept, in Unix milliseconds by the server's clock.
    pub(in crate::commands) since: i64,
}

/// Stores a [`Reading`] with the members that the identity of a job leaves out.
mod whole_reading {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use crate::archive::Reading;
    use crate::model::{CollectionName, Definition};

    #[derive(Serialize, Deserialize)]
    struct Whole {
        settings: Reading,
        definitions: Vec<Definition>,
        collections: Vec<CollectionName>,
    }

    pub fn serialize<S: Serializer>(reading: &Reading, to: S) -> Result<S::Ok, S::Error> {
        let whole = Whole {
            settings: reading.clone(),
            definitions: reading.definitions.clone(),
            collections: reading.collections.clone(),
        };
        whole.serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Reading, D::Error> {
        Whole::deserialize(from).map(|whole| Reading {
            definitions: whole.definitions,
            collections: whole.collections,
            ..whole.settings
        })
    }
}
