//! Builds requests, and sets their options.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use crate::archive::{Format, Reading};
use crate::commands::request::{
    BackupOptions, ClearOptions, CopyOptions, Differential, Limits, Request, RestoreOptions, Work,
};
use crate::commands::{BlockWrites, BlockedUntil, ClearInactive, ClearMethod, Labels};
use crate::format::Codec;
use crate::job::{ConflictPolicy, Tuning};
use crate::live::source::Inactive;
use crate::model::CollectionName;
use crate::receiver::Reshape;
use crate::session::subset::Subset;

impl Request {
    /// Backs up each collection into an archive of its own.
    pub fn backup(all: impl IntoIterator<Item = BackupOptions>) -> Self {
        Request::new(Work::Backup(Vec::from_iter(all)), Limits::default())
    }

    /// Restores the archives as one job, with their references to each other. They may differ only in their paths, names
    /// and definitions.
    pub fn restore(all: impl IntoIterator<Item = RestoreOptions>) -> Self {
        Request::new(Work::Restore(Vec::from_iter(all)), Limits::default())
    }

    /// Copies the collections as one job, with their references to each other. They may differ only in their names and
    /// aliases.
    pub fn copy(all: impl IntoIterator<Item = CopyOptions>) -> Self {
        Request::new(Work::Copy(Vec::from_iter(all)), Limits::default())
    }

    /// Clears one collection after another.
    pub fn clear(all: impl IntoIterator<Item = ClearOptions>) -> Self {
        Request::new(Work::Clear(Vec::from_iter(all)), Limits::default())
    }

    /// Replaces the default limits.
    #[must_use]
    pub fn limits(self, limits: Limits) -> Self {
        let mut request = self;
        request.limits = limits;
        request
    }
}

/// One method for each member, with its name.
macro_rules! setters {
    ($options:ty { $($member:ident: $value:ty),* $(,)? }) => {
        impl $options {
            $(
                #[doc = concat!("Sets [`", stringify!($member), "`](field@Self::", stringify!($member), ").")]
                #[must_use]
                pub fn $member(mut self, value: impl Into<$value>) -> Self {
                    self.$member = value.into();
                    self
                }
            )*
        }
    };
}

setters!(BackupOptions {
    format: Format,
    codec: Codec,
    schema_only: bool,
    verify: bool,
    skip_vectors: bool,
    tenants: Vec<String>,
    inactive: Inactive,
    subset: Subset,
    labels: Labels,
    block_writes: Option<BlockedUntil>,
    keep_last: Option<NonZeroU32>,
    keep_tags: Vec<String>,
    differential: Option<Differential>,
});

setters!(RestoreOptions {
    name: Option<CollectionName>,
    skip_data: bool,
    verify: bool,
    skip_vectors: bool,
    skip_references: bool,
    revectorize: bool,
    tenants: Vec<String>,
    subset: Subset,
    merge: bool,
    on_conflict: ConflictPolicy,
    force_schema: bool,
    reshape: Reshape,
    reading: Reading,
    replace: bool,
    backup_to: Option<PathBuf>,
    switch_alias: Option<String>,
});

setters!(CopyOptions {
    tenants: Vec<String>,
    inactive: Inactive,
    subset: Subset,
    skip_vectors: bool,
    revectorize: bool,
    skip_references: bool,
    merge: bool,
    on_conflict: ConflictPolicy,
    force_schema: bool,
    reshape: Reshape,
    verify: bool,
    catch_up: bool,
    switch_alias: Option<String>,
    block_writes: Option<BlockWrites>,
    tenant_for_all: Option<String>,
});

setters!(ClearOptions {
    delete_schema: bool,
    method: ClearMethod,
    tenants: Vec<String>,
    subset: Subset,
    backup_to: Option<PathBuf>,
    inactive: ClearInactive,
    with_new: bool,
    block_writes: bool,
});

setters!(Limits {
    tuning: Tuning,
    part_size: Option<u64>,
    retry_for: Option<Duration>,
    resume_within: Duration,
    allow_degraded: bool,
    fail_fast: bool,
});
