//! The names of the settings that a verb writes into the identity of its job, and that `JobSettings` reads back.
//!
//! They are stored on disk and must not change. A setting that is only compared on a resume has its name in its verb.

use crate::job::Identity;

/// The alias that a restore switches to a target. The name of the target follows this prefix.
pub(crate) const ALIAS_OF: &str = "alias of ";
/// Present if the destination of a backup is append-only.
pub(crate) const APPEND_ONLY: &str = "destination";
/// Present if a restore has `--backup-to`.
pub(crate) const BACKUP_FIRST: &str = "backup first";
/// The label of the cluster that a backup reads.
pub(crate) const CLUSTER_LABEL: &str = Identity::CLUSTER_LABEL;
/// Marks a restore as a drill.
pub(crate) const DRILL: &str = Identity::DRILL;
/// What the job does with inactive tenants; absent if it refuses them.
pub(crate) const INACTIVE_TENANTS: &str = "inactive tenants";
/// The method of a clear.
pub(crate) const METHOD: &str = "method";
/// The tenant of an archive that a restore writes under another name.
pub(crate) const MOVED_TENANT: &str = "moved tenant";
/// Present if a clear also deletes the objects that are written after its start.
pub(crate) const NEW_OBJECTS: &str = "new objects";
/// The note of a backup.
pub(crate) const NOTE: &str = "note";
/// Present if a backup goes to a pipe.
pub(crate) const OUTPUT: &str = "output";
/// Present if the Unix group may read the archive of a backup.
pub(crate) const READERS: &str = "readers";
/// How a restore reads the files of other programs, as JSON.
pub(crate) const READING: &str = "reading";
/// Present if cross-references are left out.
pub(crate) const REFERENCES: &str = "references";
/// Marks a restore as a repair of indexes. Such a job has no source, and adds nothing to its target.
pub(crate) const REPAIR: &str = "repair";
/// Present if a restore has `--replace`.
pub(crate) const REPLACE: &str = "replace";
/// The earlier job whose rejected objects a restore sends again.
pub(crate) const RETRIED: &str = "rejects of job";
/// Present if a clear also deletes the schema. A restore or a copy that changes the schema has a hash here.
pub(crate) const SCHEMA: &str = "definition";
/// Marks a copy as a sync.
pub(crate) const SYNC: &str = "sync";
/// The tags of a backup, separated by commas.
pub(crate) const TAGS: &str = "tags";
/// Present if a backup or a clear blocks writes.
pub(crate) const WRITES: &str = "writes";
