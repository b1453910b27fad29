//! `backups`.

use std::num::NonZeroU32;
use std::time::Duration;

use clap::{Args, Subcommand};

use crate::catalog::Policy;
use crate::cli::flags::backups::DEFAULT_KEEP_LAST;
pub use crate::cli::flags::backups::{BackupsShowArgs, ScopeArgs, destination};
use crate::cli::flags::values;

/// Commands for finished archives.
#[derive(Subcommand, Clone, Debug)]
pub enum BackupsCommand {
    /// List archives
    #[command(
        alias = "list",
        after_help = "Example:\n  elysiactl backups ls Article --from ./backups"
    )]
    Ls(BackupsLsArgs),
    /// Show an archive: what it holds, where it comes from, and its last verification
    #[command(
        aliases = ["get", "describe"],
        after_help = "Example:\n  elysiactl backups show latest:Article --from ./backups"
    )]
    Show(BackupsShowArgs),
    #[allow(missing_docs)] // The struct's own text is the help.
    Check(BackupsCheckArgs),
    #[allow(missing_docs)]
    Prune(BackupsPruneArgs),
}

/// `backups ls`.
#[derive(Args, Clone, Debug)]
pub struct BackupsLsArgs {
    /// The archives that are meant.
    #[command(flatten)]
    pub scope: ScopeArgs,
    /// Only archives with one of these tags
    #[arg(long = "tag", value_name = "TAG")]
    pub tags: Vec<String>,
    /// Only archives whose note contains this text
    #[arg(long, value_name = "TEXT")]
    pub note: Option<String>,
}

/// Check that the last complete backup of each collection is not too old
///
/// Without COLLECTION, every collection is checked that has an archive or that the last run was to save. The exit code is 13
/// if a backup is too old or missing, or if the last run has not saved a collection. Archives that hold only a part of their collection do not
/// count. The server is not contacted, and the objects in the archives are not read.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Example:\n  elysiactl backups check --max-age 26h --from s3://backups/nightly"
)]
pub struct BackupsCheckArgs {
    /// The archives that are meant.
    #[command(flatten)]
    pub scope: ScopeArgs,
    /// Maximum time since the start of the last backup
    #[arg(long, value_name = "TIME", default_value = "26h", value_parser = values::positive_duration)]
    pub max_age: Duration,
}

/// Delete old archives, after confirmation
///
/// An archive is kept if any --keep flag keeps it; without one, the last 5 are kept. Archives of the same collection and
/// cluster are judged together, and apart from those that hold only some tenants, no vectors, or only the definition. The
/// last complete and the last verified archive are always kept, and so is an archive that is being restored or compared.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Example:\n  elysiactl backups prune --keep-daily 7 --keep-monthly 12 --from ./backups --dry-run"
)]
pub struct BackupsPruneArgs {
    /// The archives that are meant.
    #[command(flatten)]
    pub scope: ScopeArgs,
    /// Keep the last N archives [default: 5, if there is no other --keep flag]
    #[arg(long, value_name = "N", value_parser = values::at_least_one)]
    pub keep_last: Option<NonZeroU32>,
    /// Keep the last archive of each of the last N days that have one (UTC)
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    pub keep_daily: u32,
    /// The same for weeks, which begin on Monday
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    pub keep_weekly: u32,
    /// The same for months
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    pub keep_monthly: u32,
    /// The same for years
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    pub keep_yearly: u32,
    /// Keep all archives that are at most this much older than the newest one
    #[arg(long, value_name = "TIME", value_parser = crate::cli::flags::retention_time::parse)]
    pub keep_within: Option<Duration>,
    /// Keep all archives with one of these tags
    #[arg(long = "keep-tag", value_name = "TAG")]
    pub keep_tags: Vec<String>,
    /// Print what would be deleted and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    pub force: bool,
}

impl BackupsPruneArgs {
    /// What is kept.
    pub fn policy(&self) -> Policy {
        let policy = Policy {
            last: self.keep_last.map_or(0, NonZeroU32::get),
            daily: self.keep_daily,
            weekly: self.keep_weekly,
            monthly: self.keep_monthly,
            yearly: self.keep_yearly,
            within: self.keep_within.unwrap_or_default(),
            tags: self.keep_tags.clone(),
        };
        if policy == Policy::default() {
            Policy {
                last: DEFAULT_KEEP_LAST,
                ..policy
            }
        } else {
            policy
        }
    }
}

impl BackupsCommand {
    /// True if the run prints its plan and changes nothing.
    pub fn is_dry_run(&self) -> bool {
        matches!(self, BackupsCommand::Prune(args) if args.dry_run)
    }
}
