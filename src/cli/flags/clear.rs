//! `col clear`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use super::backups::destination;
use super::job::{JobFlags, ResumeArgs};
use super::keys::EncryptFlags;
use super::subset::ObjectArgs;
use crate::error::Result;

/// How a collection is cleared.
#[derive(ValueEnum, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClearMethod {
    /// Re-create the collection if the result is identical, else delete by id
    #[default]
    Auto,
    /// Delete and re-create the collection
    Recreate,
    /// Delete the objects by their ids
    ById,
}

/// Delete all objects of collections, after confirmation
///
/// The empty collection keeps its schema. With --delete-schema the collection itself is deleted, too.
#[derive(Args, Clone, Debug)]
#[command(after_help = "Example:\n  elysiactl col clear Article --dry-run")]
pub(crate) struct ClearArgs {
    /// Collections: names, a comma list, or @FILE
    #[arg(value_name = "NAME", required_unless_present = "resume")]
    pub names: Vec<String>,
    /// Do not ask for confirmation; protected collections are still refused
    #[arg(long)]
    pub force: bool,
    /// Print the plan and change nothing
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten, next_help_heading = "Selection")]
    pub objects: ObjectArgs,
    /// Only these tenants: a comma list, a glob, or @FILE
    #[arg(long = "tenant", value_name = "TENANT")]
    pub tenants: Vec<String>,
    /// Back up the collection into this folder first
    #[arg(long, value_name = "DEST", help_heading = "Deletion")]
    pub backup_to: Option<String>,
    /// Keep the schema, tenants and their states (the default)
    #[arg(long, conflicts_with = "delete_schema", help_heading = "Deletion")]
    pub keep_schema: bool,
    /// Delete the collection itself, too
    #[arg(long, help_heading = "Deletion")]
    pub delete_schema: bool,
    /// How to delete the objects
    #[arg(long, value_enum, value_name = "METHOD", default_value_t = ClearMethod::Auto, help_heading = "Deletion")]
    pub method: ClearMethod,
    /// Also delete objects that applications write after the plan is made; --method by-id always keeps them
    #[arg(long, conflicts_with = "backup_to", help_heading = "Deletion")]
    pub with_new: bool,
    /// Never replace or delete anything at the backup's destination; for Object Lock, and for credentials that cannot delete
    #[arg(long, help_heading = "Archive")]
    pub append_only: bool,
    #[command(flatten)]
    pub keys: EncryptFlags,
    /// Activate inactive tenants to count their objects first; at most eight with --where, --ids, --tenant or --method by-id
    #[arg(long, conflicts_with_all = ["skip_inactive", "with_inactive"], help_heading = "Inactive tenants")]
    pub activate_tenants: bool,
    /// Do not clear inactive tenants
    #[arg(
        long,
        conflicts_with = "with_inactive",
        help_heading = "Inactive tenants"
    )]
    pub skip_inactive: bool,
    /// Clear inactive tenants without counting their objects first
    #[arg(long, help_heading = "Inactive tenants")]
    pub with_inactive: bool,
    /// Block writes from the start of the backup until the collection is re-created
    #[arg(
        long,
        requires = "backup_to",
        conflicts_with = "activate_tenants",
        help_heading = "While applications write"
    )]
    pub block_writes: bool,
    #[command(flatten)]
    pub resume: ResumeArgs,
    #[command(flatten)]
    pub job: JobFlags,
}

impl ClearArgs {
    /// The folder for the backup before the clear.
    pub fn backup_folder(&self) -> Result<Option<PathBuf>> {
        self.backup_to.as_deref().map(destination).transpose()
    }
}
