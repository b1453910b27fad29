//! `col`, and its small commands.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::backup::BackupArgs;
use super::ends::copy::CopyArgs;
use super::ends::diff::DiffArgs;
use super::restore::{RestoreArgs, VerifyArgs};
use crate::cli::flags::backups::destination;
pub use crate::cli::flags::clear::ClearMethod;
pub use crate::cli::flags::collections::{LsArgs, RmArgs, ShowArgs};
use crate::cli::flags::job::{ResumeArgs, TuningArgs};
use crate::cli::flags::subset::ObjectArgs;
use crate::error::Result;
use crate::storage::Destination;

/// Commands for collections.
#[derive(Subcommand, Clone, Debug)]
pub enum ColCommand {
    /// List collections with their counts, tenants and vectors; -v adds replicas and shards
    #[command(
        alias = "list",
        after_help = "Example:\n  elysiactl col ls --url http://localhost:8080"
    )]
    Ls(LsArgs),
    /// Print the definition of collections as JSON, and a summary on standard error
    #[command(
        aliases = ["get", "describe"],
        after_help = "Example:\n  elysiactl col show Article"
    )]
    Show(ShowArgs),
    /// Create an empty collection from a schema file, an archive, or flags alone
    #[command(after_help = "Examples:\n  \
        elysiactl col create ./schema.json\n  \
        elysiactl col create --name Article --replication-factor 3 --shards 2")]
    Create(CreateArgs),
    /// Delete collections and everything in them, after confirmation
    #[command(
        aliases = ["delete", "remove"],
        after_help = "Example:\n  elysiactl col rm Article"
    )]
    Rm(RmArgs),
    #[allow(missing_docs)] // The struct's own text is the help.
    Backup(Box<BackupArgs>),
    #[allow(missing_docs)]
    Restore(Box<RestoreArgs>),
    #[allow(missing_docs)]
    Clear(Box<ClearArgs>),
    #[allow(missing_docs)]
    Copy(Box<CopyArgs>),
    #[allow(missing_docs)]
    Verify(VerifyArgs),
    #[allow(missing_docs)]
    Diff(Box<DiffArgs>),
}

/// `col create`.
#[derive(Args, Clone, Debug)]
pub struct CreateArgs {
    /// A schema file or an archive; with --from also the id of an archive, `latest` or `latest:COLLECTION`
    // Empty without a file.
    #[arg(
        value_name = "FILE",
        required_unless_present = "name",
        default_value = "",
        hide_default_value = true
    )]
    pub file: String,
    /// Find the archive in this folder, or at an address such as s3://BUCKET/FOLDER
    #[arg(long, value_name = "DEST")]
    pub from: Option<String>,
    /// Name of the new collection; needed without FILE [default: as in the file]
    #[arg(long, value_name = "NEW")]
    pub name: Option<String>,
    /// Print the plan and change nothing
    #[arg(long)]
    pub dry_run: bool,
}

/// Delete all objects of collections, after confirmation
///
/// Afterwards the collection exists, is empty and has the same definition. With --delete-schema the collection itself
/// is deleted, too.
#[derive(Args, Clone, Debug)]
#[command(after_help = "Example:\n  elysiactl col clear Article --dry-run")]
pub struct ClearArgs {
    /// Collections: names, a comma list, or @FILE
    #[arg(value_name = "NAME", required = true)]
    pub names: Vec<String>,
    /// Do not ask for confirmation; protected collections are still refused
    #[arg(long)]
    pub force: bool,
    /// Keep the definition, tenants and their states (the default)
    #[arg(long, conflicts_with = "delete_schema")]
    pub keep_schema: bool,
    /// Delete the collection itself, too
    #[arg(long)]
    pub delete_schema: bool,
    /// Print the plan and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// How to delete the objects
    #[arg(long, value_enum, value_name = "METHOD", default_value_t = ClearMethod::Auto)]
    pub method: ClearMethod,
    /// Only these tenants: a comma list, a glob, or @FILE
    #[arg(long = "tenant", value_name = "TENANT")]
    pub tenants: Vec<String>,
    /// Only a part of the objects.
    #[command(flatten)]
    pub objects: ObjectArgs,
    /// Activate inactive tenants to count their objects first, eight at a time
    #[arg(long, conflicts_with_all = ["skip_inactive", "with_inactive"])]
    pub activate_tenants: bool,
    /// Do not clear inactive tenants
    #[arg(long, conflicts_with = "with_inactive")]
    pub skip_inactive: bool,
    /// Clear inactive tenants without counting their objects first
    #[arg(long)]
    pub with_inactive: bool,
    /// Also delete objects that are written before the collection is re-created; by id they are kept
    #[arg(long, conflicts_with = "backup_to")]
    pub with_new: bool,
    /// Back up the collection into this folder first
    #[arg(long, value_name = "DEST")]
    pub backup_to: Option<String>,
    /// Block writes from the start of the backup until the collection is re-created
    #[arg(long, requires = "backup_to", conflicts_with = "activate_tenants")]
    pub block_writes: bool,
    /// Whether to continue an unfinished job.
    #[command(flatten)]
    pub resume: ResumeArgs,
    /// What may change between runs.
    #[command(flatten)]
    pub tuning: TuningArgs,
}

impl CreateArgs {
    /// The file or the archive.
    pub fn source(&self) -> Result<Destination> {
        Destination::parse(&self.file)
    }
}

impl ClearArgs {
    /// The folder for the backup before the clear.
    pub fn backup_folder(&self) -> Result<Option<PathBuf>> {
        self.backup_to.as_deref().map(destination).transpose()
    }
}

impl ColCommand {
    /// The flags of a command that runs jobs.
    pub fn tuning(&self) -> Option<&TuningArgs> {
        match self {
            ColCommand::Backup(args) => Some(&args.tuning),
            ColCommand::Restore(args) => Some(&args.tuning),
            ColCommand::Clear(args) => Some(&args.tuning),
            ColCommand::Copy(args) => Some(&args.tuning),
            _ => None,
        }
    }

    /// True if several jobs may run at the same time.
    pub fn is_parallel(&self) -> bool {
        matches!(self, ColCommand::Backup(args) if args.parallel_collections.get() > 1)
    }

    /// The collections as typed, for a command that runs jobs.
    pub fn typed_names(&self) -> Vec<String> {
        match self {
            ColCommand::Backup(args) => args.names.clone(),
            ColCommand::Clear(args) => args.names.clone(),
            ColCommand::Copy(args) if args.to.is_some() => args.ends.clone(),
            ColCommand::Copy(args) => args.ends.last().cloned().into_iter().collect(),
            _ => Vec::new(),
        }
    }

    /// True if the run prints its plan and changes nothing.
    pub fn is_dry_run(&self) -> bool {
        match self {
            ColCommand::Backup(args) => args.dry_run,
            ColCommand::Restore(args) => args.dry_run,
            ColCommand::Clear(args) => args.dry_run,
            ColCommand::Copy(args) => args.dry_run,
            ColCommand::Create(args) => args.dry_run,
            ColCommand::Rm(args) => args.dry_run,
            ColCommand::Ls(_)
            | ColCommand::Show(_)
            | ColCommand::Verify(_)
            | ColCommand::Diff(_) => false,
        }
    }
}
