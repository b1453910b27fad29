//! Flags for the collection that a restore or a copy writes to.

use std::num::NonZeroU32;
use std::path::PathBuf;

use clap::{Args, ValueEnum};

use super::values;
use crate::job::ConflictPolicy;

/// What to do with an existing object that differs from the archived one.
#[derive(ValueEnum, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnConflict {
    /// Replace it
    #[default]
    Overwrite,
    /// Keep the existing object
    Skip,
    /// Keep the newer one
    Newer,
    /// Stop before anything is written
    Fail,
}

impl From<OnConflict> for ConflictPolicy {
    fn from(choice: OnConflict) -> Self {
        match choice {
            OnConflict::Overwrite => ConflictPolicy::Overwrite,
            OnConflict::Skip => ConflictPolicy::Skip,
            OnConflict::Newer => ConflictPolicy::Newer,
            OnConflict::Fail => ConflictPolicy::Fail,
        }
    }
}

/// The flags that say how a restore or a copy writes objects to its target.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Target")]
pub(crate) struct WriteFlags {
    /// Write into an existing collection
    #[arg(long)]
    pub merge: bool,
    /// What to do with an existing object that differs from the original
    #[arg(long, value_enum, value_name = "POLICY", default_value_t = OnConflict::Overwrite, requires = "merge")]
    pub on_conflict: OnConflict,
    /// Do not wait until the server has indexed the objects; the result reports the indexing queue and the skipped checks
    #[arg(long)]
    pub no_wait_for_index: bool,
}

/// The flags that change the schema with which a restore or a copy creates its target.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Schema")]
pub(crate) struct SchemaChangeFlags {
    /// Apply this JSON merge patch (RFC 7396) to the schema; `properties` may map property names to their patches
    #[arg(long, value_name = "FILE")]
    pub schema_patch: Option<PathBuf>,
    /// Replication factor of the new collection [default: as in the original]
    #[arg(long, value_name = "N", value_parser = values::at_least_one)]
    pub replication_factor: Option<NonZeroU32>,
    /// Shards of the new collection [default: as in the original]
    #[arg(long, value_name = "N", value_parser = values::at_least_one)]
    pub shards: Option<NonZeroU32>,
    /// Create the collection without vectorizer modules; objects get only the vectors that they already have
    #[arg(long, value_name = "none", conflicts_with = "merge", value_parser = ["none"])]
    pub vectorizer: Option<String>,
    /// Let the target's vectorizer compute the vectors that are missing or whose model changes; this may cost money
    #[arg(long)]
    pub revectorize: bool,
    /// Continue although the schema of the collection differs from the original, and add the properties that it lacks; a merge may then erase values and vectors that its source lacks
    #[arg(long)]
    pub force_schema: bool,
}

/// The flags that restore or copy roles and users together with the collections.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Roles and users")]
pub(crate) struct RolesAndUsersFlags {
    /// Also add the roles, users and role assignments that the target lacks
    #[arg(long)]
    pub with_access: bool,
    /// Create the missing database users, and write their new keys to this private file
    #[arg(long, value_name = "FILE", requires = "with_access")]
    pub new_keys_to: Option<PathBuf>,
}
