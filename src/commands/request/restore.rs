//! The options of a restore.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::archive::{Archive, ColumnMappingOptions, ForeignFileOptions, Reading};
use crate::commands::request::backup::EncryptTo;
use crate::inventory::Shrinkage;
use crate::inventory::points::TenantSources;
use crate::job::{ConflictPolicy, JobId};
use crate::model::{CollectionName, Key};
use crate::receiver::Reshape;
use crate::session::subset::Subset;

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
    /// The destination to which `replace` backs the collection up before anything is changed.
    #[serde(default)]
    pub backup_to: Option<PathBuf>,
    /// True if the backup to `backup_to` may only create files, and never replace or delete one.
    #[serde(default)]
    pub(crate) is_append_only: bool,
    /// The keys to which the backup in `backup_to` is encrypted; `None` for no encryption.
    #[serde(default)]
    pub(crate) encrypt_to: Option<EncryptTo>,
    /// The alias that is moved to the new collection once that collection is complete and searchable.
    #[serde(default)]
    pub switch_alias: Option<String>,
    /// What happens to existing objects that differ.
    pub on_conflict: ConflictPolicy,
    /// True to continue if the server creates the schema with differences or does not support some settings.
    pub force_schema: bool,
    /// The user's changes to the schema.
    pub reshape: Reshape,
    /// How to read a file that another program wrote.
    #[serde(with = "whole_reading")]
    pub reading: Reading,
    /// The user's options, such as `--column`, for the columns of a file that another program wrote.
    #[serde(default)]
    pub(crate) columns: ColumnMappingOptions,
    /// The archived aliases that belong to another collection by now.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) moved_aliases: Vec<String>,
    /// The source and the selection of `col restore --all`; `None` for any other restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) everything: Option<RestoreAllRequest>,
    /// True to take the tenants that the archive has left out from the older archives beside it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_restore_point: bool,
    /// If a later archive than the restored one is known to be lost, a text that says what has become of that later
    /// archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) superseded_by: Option<String>,
    /// If the archive may be that of another cluster with the same name, a text that names the archives of both.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) doubtful_source: Option<String>,
    /// True if the destination of the archive has a later usable backup of its collection.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_later_backup: bool,
    /// The destination of the target server's own backups, which must learn of the tenants that the restore changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) backups_at: Option<PathBuf>,
    /// The cluster label of the target server's own backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) backup_label: Option<String>,
    /// The older archives that supply the tenants which this archive has left out; `None` until the restore has
    /// searched for them. The job records them in a file of its own.
    #[serde(skip)]
    pub(crate) tenant_sources: Option<Arc<TenantSources>>,
    /// The collections of the same command that are not restored, because `--tenant` matches none of their tenants. The
    /// plan lists them.
    #[serde(skip)]
    pub(crate) untouched: Vec<String>,
    /// True if the merge goes into a collection that was found empty, so that nobody has to confirm it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) fills: bool,
    /// The loss of objects that has left the archive empty, if there was one. The user is then asked before the archive
    /// is restored.
    #[serde(skip)]
    pub(crate) emptied: Option<Shrinkage>,
    /// If set, the restore only sends these rejected objects of an earlier job again.
    #[serde(skip)]
    pub(crate) retry: Option<Retry>,
    /// The archive, if the caller has already opened it with `reading`. It is kept because opening a file of another
    /// program reads the whole file.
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

/// Names the backup run whose roles and users a restore of a whole server leaves out.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct OmittedAccess {
    /// The absolute path or the address of the destination.
    pub from: String,
    /// The id of the run.
    pub run: String,
}

impl RestoreOptions {
    /// Changes these options so that the restore adds the objects to an existing empty collection, and overwrites none.
    pub(crate) fn enable_merge_into_empty(&mut self) {
        self.fills = true;
        self.merge = true;
        self.force_schema = true;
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
            columns: ColumnMappingOptions::default(),
            moved_aliases: Vec::new(),
            superseded_by: None,
            doubtful_source: None,
            has_later_backup: false,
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

    /// Collects all options that decide how a file of another program is read: those for reading and for columns, the
    /// selected properties, and the patch of the properties.
    pub(crate) fn foreign_file_options(&self) -> ForeignFileOptions {
        let patch = self.reshape.patch.as_ref();
        ForeignFileOptions {
            reading: self.reading.clone(),
            columns: self.columns.clone(),
            selected: self.subset.properties.clone(),
            patched: patch.and_then(|patch| patch.get("properties")).cloned(),
            marks_empty_cells: self.merge,
        }
    }
}

/// The rejected objects of an earlier job that are sent again, for one of its archives.
#[derive(Clone, Debug)]
pub struct Retry {
    /// The id of the earlier job, whose objects were rejected.
    pub(in crate::commands) job: JobId,
    /// True if the earlier job wrote to an existing collection.
    pub(in crate::commands) is_merge: bool,
    /// The keys of the rejected objects.
    pub(in crate::commands) objects: BTreeSet<Key>,
    /// A time in Unix milliseconds by the server's clock. Existing objects that were updated at or after it are not
    /// overwritten.
    pub(in crate::commands) since: i64,
}

/// Serialises a [`Reading`] together with its `definitions` and `collections`, which its own serialisation, for the
/// identity of a job, leaves out.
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

    /// Writes a [`Reading`] with its `definitions` and `collections`.
    pub fn serialize<S: Serializer>(reading: &Reading, to: S) -> Result<S::Ok, S::Error> {
        let whole = Whole {
            settings: reading.clone(),
            definitions: reading.definitions.clone(),
            collections: reading.collections.clone(),
        };
        whole.serialize(to)
    }

    /// Reads a [`Reading`] with its `definitions` and `collections`.
    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Reading, D::Error> {
        Whole::deserialize(from).map(|whole| Reading {
            definitions: whole.definitions,
            collections: whole.collections,
            ..whole.settings
        })
    }
}
