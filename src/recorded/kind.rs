//! The eight kinds of job, which are stored as four kinds and a setting.

use super::setting_names::{DRILL, REPAIR, SCHEMA, SYNC};
use crate::job::{Identity, JobKind};

/// What a job does. Match it without a wildcard, so that a new kind breaks the build wherever it needs a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExactKind {
    Backup,
    Restore,
    /// A test restore into scratch collections, stored as a restore.
    Drill,
    /// `col check --repair`, stored as a restore without a source.
    Repair,
    Copy,
    /// `col copy --sync`, stored as a copy.
    Sync,
    Clear,
    /// A clear that also deletes the schema.
    Deletion,
}

impl ExactKind {
    pub fn of(identity: &Identity) -> Self {
        let has = |name| identity.setting_value(name).is_some();
        match identity.kind {
            JobKind::Backup => Self::Backup,
            JobKind::Restore if has(DRILL) => Self::Drill,
            JobKind::Restore if has(REPAIR) => Self::Repair,
            JobKind::Restore => Self::Restore,
            JobKind::Copy if has(SYNC) => Self::Sync,
            JobKind::Copy => Self::Copy,
            JobKind::Clear if has(SCHEMA) => Self::Deletion,
            JobKind::Clear => Self::Clear,
        }
    }

    /// The word for such a job in messages.
    pub fn noun(self) -> &'static str {
        match self {
            Self::Backup => "backup",
            Self::Restore => "restore",
            Self::Drill => "drill",
            Self::Repair => "repair",
            Self::Copy | Self::Sync => "copy",
            Self::Clear => "clear",
            Self::Deletion => "deletion",
        }
    }

    /// True if the job writes objects to a server. Unlike [`Self::fills_collections`], this includes a repair.
    pub fn writes_objects(self) -> bool {
        match self {
            Self::Restore | Self::Drill | Self::Repair | Self::Copy | Self::Sync => true,
            Self::Backup | Self::Clear | Self::Deletion => false,
        }
    }

    /// True if the job adds objects to collections, which are incomplete until it ends.
    pub fn fills_collections(self) -> bool {
        match self {
            Self::Restore | Self::Drill | Self::Copy | Self::Sync => true,
            Self::Backup | Self::Repair | Self::Clear | Self::Deletion => false,
        }
    }

    /// True if the source of the job is archives.
    pub fn reads_archives(self) -> bool {
        match self {
            Self::Restore | Self::Drill => true,
            Self::Backup
            | Self::Repair
            | Self::Copy
            | Self::Sync
            | Self::Clear
            | Self::Deletion => false,
        }
    }

    /// True if the job is stored as a restore. Unlike [`Self::reads_archives`], this includes a repair.
    pub fn is_stored_as_restore(self) -> bool {
        match self {
            Self::Restore | Self::Drill | Self::Repair => true,
            Self::Backup | Self::Copy | Self::Sync | Self::Clear | Self::Deletion => false,
        }
    }

    /// True if the job neither writes nor deletes objects.
    pub fn only_reads(self) -> bool {
        match self {
            Self::Backup => true,
            Self::Restore
            | Self::Drill
            | Self::Repair
            | Self::Copy
            | Self::Sync
            | Self::Clear
            | Self::Deletion => false,
        }
    }

    /// True if both ends of the job are collections, so that it has a source server beside its target's.
    pub fn has_source_server(self) -> bool {
        match self {
            Self::Copy | Self::Sync => true,
            Self::Backup
            | Self::Restore
            | Self::Drill
            | Self::Repair
            | Self::Clear
            | Self::Deletion => false,
        }
    }

    /// True if the job does nothing but delete.
    pub fn only_deletes(self) -> bool {
        match self {
            Self::Clear | Self::Deletion => true,
            Self::Backup | Self::Restore | Self::Drill | Self::Repair | Self::Copy | Self::Sync => {
                false
            }
        }
    }

    /// True if `col backup`, `col restore`, `col copy` or `col clear` can start such a job.
    pub(super) fn has_main_command(self) -> bool {
        match self {
            Self::Backup
            | Self::Restore
            | Self::Copy
            | Self::Sync
            | Self::Clear
            | Self::Deletion => true,
            Self::Drill | Self::Repair => false,
        }
    }
}
