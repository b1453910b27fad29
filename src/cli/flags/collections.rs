//! `col`, and its small commands: `ls`, `show`, `create`, `rm`.

use std::num::NonZeroU32;

use clap::{Args, Subcommand};

use super::backup::BackupArgs;
use super::check::CheckArgs;
use super::clear::ClearArgs;
use super::compare::{DiffArgs, VerifyArgs};
use super::copy::CopyArgs;
use super::keys::DecryptFlags;
use super::restore::{RestoreArgs, fill_in_default_archive_folder};
use super::values;
use crate::error::Result;
use crate::storage::Destination;

/// Commands for collections.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum ColCommand {
    /// List collections with their counts, tenants and vectors; -v adds replicas and shards
    #[command(
        alias = "list",
        after_help = "Example:\n  elysiactl col ls --url http://localhost:8080"
    )]
    Ls(LsArgs),
    /// Print the schema of collections as JSON, and a summary on standard error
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
    Backup(Box<BackupArgs>),
    Restore(Box<RestoreArgs>),
    Clear(Box<ClearArgs>),
    Copy(Box<CopyArgs>),
    Verify(VerifyArgs),
    Diff(Box<DiffArgs>),
    Check(CheckArgs),
}

/// The arguments of `col ls`.
#[derive(Args, Clone, Debug, Default)]
pub struct LsArgs {
    /// Only these collections: names, a comma list, a glob, or @FILE
    #[arg(value_name = "NAME")]
    pub names: Vec<String>,
}

/// The arguments of `col show`.
#[derive(Args, Clone, Debug)]
pub struct ShowArgs {
    /// Collections: names, a comma list, or @FILE
    #[arg(value_name = "NAME", required = true)]
    pub names: Vec<String>,
}

/// The arguments of `col create`.
#[derive(Args, Clone, Debug)]
pub(crate) struct CreateArgs {
    /// A schema file, or an archive: its path, its id, `latest` or `latest:COLLECTION`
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
    /// Without FILE: number of replicas of each shard [default: as the server decides]
    #[arg(long, visible_alias = "replication", value_name = "N", value_parser = values::at_least_one, conflicts_with = "file")]
    pub replication_factor: Option<NonZeroU32>,
    /// Without FILE: number of shards [default: as the server decides]
    #[arg(long, value_name = "N", value_parser = values::at_least_one, conflicts_with = "file")]
    pub shards: Option<NonZeroU32>,
    /// Without FILE: the module that computes vectors, such as text2vec-openai [default: none]
    #[arg(long, value_name = "MODULE", conflicts_with = "file")]
    pub vectorizer: Option<String>,
    #[command(flatten)]
    pub keys: DecryptFlags,
}

/// The arguments of `col rm`.
#[derive(Args, Clone, Debug)]
pub struct RmArgs {
    /// Collections: names, a comma list, or @FILE
    #[arg(value_name = "NAME", required = true)]
    pub names: Vec<String>,
    /// Do not ask for confirmation; protected collections are still refused
    #[arg(long)]
    pub force: bool,
    /// Delete the collection even if it gets new objects after you confirm; needed while applications write to it
    #[arg(long)]
    pub with_new: bool,
    /// Print the plan and change nothing
    #[arg(long)]
    pub dry_run: bool,
}

/// Expands commas and `@FILE` in a list of collections. Refuses an empty list, for example from an empty file.
fn expand_names(names: &mut Vec<String>) -> Result<()> {
    *names = values::expand_list(names)?;
    if names.is_empty() {
        Err(values::empty_list_error("collections"))
    } else {
        Ok(())
    }
}

impl ColCommand {
    pub(super) fn expand_lists_and_check(&mut self) -> Result<()> {
        match self {
            ColCommand::Backup(args) => args.expand_lists_and_check(),
            ColCommand::Restore(args) => args.expand_lists_and_check(),
            ColCommand::Clear(args) if args.names.is_empty() => Ok(()),
            ColCommand::Copy(args) if args.ends.is_empty() => Ok(()),
            ColCommand::Clear(args) => {
                expand_names(&mut args.names)?;
                args.tenants = values::expand_tenants(&args.tenants)?;
                args.objects
                    .expand_lists_and_check(Some(args.names.len()))?;
                args.backup_folder().map(|_| ())
            }
            ColCommand::Copy(args) => args.expand_lists_and_check(),
            ColCommand::Create(args) if args.file.is_empty() => Ok(()),
            ColCommand::Create(args) => {
                fill_in_default_archive_folder(&mut args.from, std::slice::from_ref(&args.file));
                Destination::parse(&args.file).map(|_| ())
            }
            ColCommand::Verify(args) => args.expand_lists_and_check(),
            ColCommand::Ls(args) => {
                args.names = values::expand_list(&args.names)?;
                Ok(())
            }
            ColCommand::Show(args) => expand_names(&mut args.names),
            ColCommand::Rm(args) => expand_names(&mut args.names),
            ColCommand::Check(args) => {
                args.names = values::expand_list(&args.names)?;
                args.tenants = values::expand_tenants(&args.tenants)?;
                Ok(())
            }
            ColCommand::Diff(_) => Ok(()),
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
}
