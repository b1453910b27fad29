//! Requests for the commands, with the simplest choice for each option that a test does not care about.

use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

use elysiactl::api::{
    BlockWrites, BlockedUntil, ClearInactive, ClearMethod, Codec, CollectionName, ConflictPolicy,
    Connection, Format, Inactive, Labels, Reading, Reshape, Subset,
};

/// What `col backup` was asked for, for one collection.
#[derive(Clone, Debug)]
pub struct BackupRequest {
    /// The server.
    pub connection: Connection,
    /// The name of the collection.
    pub collection: CollectionName,
    /// The folder for the archive; created if missing.
    pub destination: PathBuf,
    /// The layout.
    pub format: Format,
    /// The compression.
    pub codec: Codec,
    /// False to back up only the definition.
    pub with_data: bool,
    /// True to check the finished archive for damage and compare it with the collection.
    pub verify: bool,
    /// False to leave vectors out.
    pub with_vectors: bool,
    /// The selected tenants; empty means all.
    pub tenants: Vec<String>,
    /// What happens to selected tenants that are inactive.
    pub inactive: Inactive,
    /// The selected objects and properties.
    pub subset: Subset,
    /// Whether the group of the archive's files may read them.
    pub is_group_readable: bool,
    /// What the user says about the archive.
    pub labels: Labels,
    /// Set to block writes while the collection is read.
    pub block_writes: Option<BlockedUntil>,
    /// The number of archives that are kept after the backup.
    pub keep_last: Option<NonZeroU32>,
}

/// What `col restore` was asked for, for one archive.
#[derive(Clone, Debug)]
pub struct RestoreRequest {
    /// The target server.
    pub connection: Connection,
    /// The archive.
    pub archive: PathBuf,
    /// The new name of the collection; `None` to keep the archived one.
    pub name: Option<CollectionName>,
    /// True to create the collection without objects.
    pub skip_data: bool,
    /// True to compare the restored collection with the archive.
    pub verify: bool,
    /// True to leave vectors out.
    pub skip_vectors: bool,
    /// Leave cross-references out, and the properties that hold them.
    pub skip_references: bool,
    /// True to let the server compute missing vectors.
    pub revectorize: bool,
    /// The selected tenants, as names or patterns; empty means all.
    pub tenants: Vec<String>,
    /// The selected objects and properties.
    pub subset: Subset,
    /// True to write to an existing collection.
    pub merge: bool,
    /// What happens to existing objects that differ.
    pub on_conflict: ConflictPolicy,
    /// True to continue if the server creates the definition with differences or does not support some settings.
    pub force_schema: bool,
    /// The user's changes to the definition.
    pub reshape: Reshape,
    /// How to read a file that another program wrote.
    pub reading: Reading,
}

/// What `col copy` was asked for, for one collection.
#[derive(Clone, Debug)]
pub struct CopyRequest {
    /// The server of the source.
    pub source: Connection,
    /// The name of the source.
    pub collection: CollectionName,
    /// The server of the target.
    pub target: Connection,
    /// The name of the target.
    pub name: CollectionName,
    /// The selected tenants, as names or patterns; empty means all.
    pub tenants: Vec<String>,
    /// What happens to selected tenants that are inactive.
    pub inactive: Inactive,
    /// The selected objects and properties.
    pub subset: Subset,
    /// True to leave vectors out.
    pub skip_vectors: bool,
    /// True to let the target's server compute missing vectors.
    pub revectorize: bool,
    /// Leave cross-references out, and the properties that hold them.
    pub skip_references: bool,
    /// True to write to an existing collection.
    pub merge: bool,
    /// What happens to existing objects that differ.
    pub on_conflict: ConflictPolicy,
    /// True to continue if the server creates the definition with differences or does not support some settings.
    pub force_schema: bool,
    /// The user's changes to the definition.
    pub reshape: Reshape,
    /// True to compare every object afterwards.
    pub verify: bool,
    /// True to copy what was changed in the source in the meantime.
    pub catch_up: bool,
    /// The alias that leads to the target at the end.
    pub switch_alias: Option<String>,
    /// Set to block writes to the source while the last changes are copied.
    pub block_writes: Option<BlockWrites>,
}

/// What `col clear` was asked for.
#[derive(Clone, Debug)]
pub struct ClearRequest {
    /// The server.
    pub connection: Connection,
    /// Its name.
    pub collection: CollectionName,
    /// True to delete the collection as well.
    pub delete_schema: bool,
    /// The method.
    pub method: ClearMethod,
    /// The tenants to clear; empty means all.
    pub tenants: Vec<String>,
    /// The objects to delete. A selection of properties makes no sense here.
    pub subset: Subset,
    /// Where to back the collection up before anything is deleted.
    pub backup_to: Option<PathBuf>,
    /// What happens to inactive tenants.
    pub inactive: ClearInactive,
    /// True to delete what is written after the plan, too. It is needed where the whole collection is deleted: by id, what
    /// is written after the plan is kept.
    pub with_new: bool,
    /// True to block writes from the start of the backup until the collection is deleted.
    pub block_writes: bool,
}

pub fn backup_request(
    connection: &Connection,
    collection: &str,
    destination: &Path,
) -> BackupRequest {
    BackupRequest {
        connection: connection.clone(),
        collection: CollectionName::parse(collection).unwrap(),
        destination: destination.to_owned(),
        format: Format::Json,
        codec: Codec::None,
        with_data: true,
        verify: false,
        with_vectors: true,
        is_group_readable: false,
        labels: Default::default(),
        keep_last: None,
        tenants: Vec::new(),
        subset: Default::default(),
        inactive: Inactive::Refuse,
        block_writes: None,
    }
}

pub fn restore_request(
    connection: &Connection,
    archive: &Path,
    name: Option<&str>,
) -> RestoreRequest {
    RestoreRequest {
        connection: connection.clone(),
        archive: archive.to_owned(),
        name: name.map(|name| CollectionName::parse(name).unwrap()),
        skip_data: false,
        verify: false,
        skip_vectors: false,
        skip_references: false,
        revectorize: false,
        tenants: Vec::new(),
        subset: Default::default(),
        merge: false,
        on_conflict: ConflictPolicy::Overwrite,
        force_schema: false,
        reshape: Reshape::default(),
        reading: Reading::default(),
    }
}

/// Copies `Article` on the server of `source` to collection `name` on the server of `target`.
pub fn copy_request(source: &Connection, target: &Connection, name: &str) -> CopyRequest {
    CopyRequest {
        source: source.clone(),
        collection: CollectionName::parse(crate::COLLECTION).unwrap(),
        target: target.clone(),
        name: CollectionName::parse(name).unwrap(),
        tenants: Vec::new(),
        subset: Default::default(),
        inactive: Inactive::Refuse,
        skip_vectors: false,
        revectorize: false,
        skip_references: false,
        merge: false,
        on_conflict: ConflictPolicy::Overwrite,
        force_schema: false,
        reshape: Reshape::default(),
        verify: false,
        catch_up: false,
        switch_alias: None,
        block_writes: None,
    }
}

pub fn clear_request(connection: &Connection, collection: &str) -> ClearRequest {
    ClearRequest {
        connection: connection.clone(),
        collection: CollectionName::parse(collection).unwrap(),
        delete_schema: false,
        method: ClearMethod::Auto,
        tenants: Vec::new(),
        subset: Default::default(),
        backup_to: None,
        inactive: ClearInactive::default(),
        with_new: false,
        block_writes: false,
    }
}
