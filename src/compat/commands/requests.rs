//! The requests of the released functions. They cannot get further members.

use std::num::NonZeroU32;
use std::path::PathBuf;

use crate::archive::{Format, Reading};
use crate::commands::live::source::Inactive;
use crate::commands::receiver::Reshape;
use crate::commands::request::{
    BackupOptions, BlockWrites, BlockedUntil, ClearInactive, ClearMethod, ClearOptions,
    CopyOptions, Labels, RestoreOptions, Retry,
};
use crate::commands::session::pipes::Delivery;
use crate::commands::session::subset::Subset;
use crate::format::Codec;
use crate::job::ConflictPolicy;
use crate::journal::Reached;
use crate::model::CollectionName;
use crate::weaviate::Connection;

/// What `col backup` was asked for, for one collection.
#[derive(Clone, Debug)]
pub struct BackupRequest {
    /// The server.
    pub connection: Connection,
    /// The name of the collection.
    pub collection: CollectionName,
    /// The collections that are backed up by the same command, including itself. Each is a job of its own.
    pub group: Vec<CollectionName>,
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
    /// Who gets the archive as a stream. The destination is then only a folder for working files.
    pub delivery: Option<Delivery>,
    /// The number of archives that the caller keeps after the backup. The job records it for a resume.
    pub keep_last: Option<NonZeroU32>,
}

impl BackupRequest {
    pub(super) fn options(&self) -> BackupOptions {
        BackupOptions {
            differential: None,
            skips_offloaded: false,
            activate_every: None,
            encrypt_to: None,
            is_append_only: false,
            collection: self.collection.clone(),
            group: self.group.clone(),
            destination: self.destination.clone(),
            format: self.format,
            codec: self.codec,
            schema_only: !self.with_data,
            verify: self.verify,
            skip_vectors: !self.with_vectors,
            tenants: self.tenants.clone(),
            inactive: self.inactive,
            subset: self.subset.clone(),
            is_group_readable: self.is_group_readable,
            labels: self.labels.clone(),
            block_writes: self.block_writes,
            delivery: self.delivery.clone(),
            keep_last: self.keep_last,
            keep_tags: Vec::new(),
            keep_periods: Default::default(),
        }
    }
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
    /// Send only these rejected objects of an earlier job.
    pub retry: Option<Retry>,
}

impl RestoreRequest {
    pub(super) fn options(&self) -> RestoreOptions {
        RestoreOptions {
            name: self.name.clone(),
            skip_data: self.skip_data,
            verify: self.verify,
            skip_vectors: self.skip_vectors,
            skip_references: self.skip_references,
            revectorize: self.revectorize,
            tenants: self.tenants.clone(),
            subset: self.subset.clone(),
            merge: self.merge,
            on_conflict: self.on_conflict,
            force_schema: self.force_schema,
            reshape: self.reshape.clone(),
            reading: self.reading.clone(),
            retry: self.retry.clone(),
            ..RestoreOptions::new(&self.archive)
        }
    }
}

/// What `col copy` was asked for, for one collection.
#[derive(Clone, Debug)]
pub struct CopyRequest {
    /// The server of the source.
    pub source: Connection,
    /// How the source is reached; a new job records it.
    pub source_reached: Option<Reached>,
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

impl CopyRequest {
    pub(super) fn options(&self) -> CopyOptions {
        CopyOptions {
            tenants: self.tenants.clone(),
            inactive: self.inactive,
            subset: self.subset.clone(),
            skip_vectors: self.skip_vectors,
            revectorize: self.revectorize,
            skip_references: self.skip_references,
            merge: self.merge,
            on_conflict: self.on_conflict,
            force_schema: self.force_schema,
            reshape: self.reshape.clone(),
            verify: self.verify,
            catch_up: self.catch_up,
            switch_alias: self.switch_alias.clone(),
            block_writes: self.block_writes,
            ..CopyOptions::new(self.collection.clone(), self.name.clone())
        }
    }
}

/// What `col clear` was asked for. The user has already confirmed it.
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

impl ClearRequest {
    pub(super) fn options(&self) -> ClearOptions {
        ClearOptions {
            delete_schema: self.delete_schema,
            method: self.method,
            tenants: self.tenants.clone(),
            subset: self.subset.clone(),
            backup_to: self.backup_to.clone(),
            inactive: self.inactive,
            with_new: self.with_new,
            block_writes: self.block_writes,
            ..ClearOptions::new(self.collection.clone())
        }
    }
}
