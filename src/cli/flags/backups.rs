//! `backups`.

use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};

use super::job::{ResumeArgs, TuningArgs};
use super::keys::{DecryptFlags, EncryptFlags};
use super::{retention_time, values};
use crate::catalog::{Policy, split_collection_from_archive_name};
use crate::error::{Error, Kind, Result};
use crate::storage::Destination;

/// The number of archives that are kept without any --keep flag.
pub(crate) const DEFAULT_KEEP_LAST: u32 = 5;

/// Commands for finished archives.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum BackupsCommand {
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
    Check(BackupsCheckArgs),
    Prune(BackupsPruneArgs),
    #[command(aliases = ["remove", "delete"])]
    Rm(BackupsRmArgs),
    Drill(Box<DrillArgs>),
    Rekey(RekeyArgs),
}

/// The arguments that select archives: by collection, destination and cluster.
#[derive(Args, Clone, Debug)]
pub struct ScopeArgs {
    /// Only archives of these collections: names, a comma list, a glob, or @FILE
    #[arg(value_name = "COLLECTION")]
    pub collections: Vec<String>,
    /// Folder of the archives, or an address such as s3://BUCKET/FOLDER
    #[arg(long, value_name = "DEST", default_value = "./backups")]
    pub from: String,
    /// Only archives of the cluster with this label or address
    #[arg(long, value_name = "LABEL")]
    pub cluster_label: Option<String>,
}

/// The flags that preview or confirm a deletion of archives.
#[derive(Args, Clone, Debug)]
pub(crate) struct DeletionConfirmFlags {
    /// Print what would be deleted and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    pub force: bool,
}

/// The arguments of `backups ls`.
#[derive(Args, Clone, Debug)]
pub(crate) struct BackupsLsArgs {
    #[command(flatten)]
    pub scope: ScopeArgs,
    /// Only archives with one of these tags
    #[arg(long = "tag", value_name = "TAG")]
    pub tags: Vec<String>,
    /// Only archives whose note contains this text
    #[arg(long, value_name = "TEXT")]
    pub note: Option<String>,
    /// List runs instead of archives; a run is one `col backup` of several collections
    #[arg(long, conflicts_with_all = ["tags", "note"])]
    pub runs: bool,
    #[command(flatten)]
    pub keys: DecryptFlags,
}

/// The arguments of `backups show`.
#[derive(Args, Clone, Debug)]
pub struct BackupsShowArgs {
    /// Id as `backups ls` shows it, path, file name, `latest`, or `latest:COLLECTION`
    #[arg(value_name = "ID")]
    pub id: String,
    /// Folder of the archives, or an address such as s3://BUCKET/FOLDER
    #[arg(long, value_name = "DEST", default_value = "./backups")]
    pub from: String,
    #[command(flatten)]
    pub keys: DecryptFlags,
}

/// Check that the last complete backup of each collection is not too old
///
/// Without COLLECTION, it checks every collection that has an archive or was in the last run (a backup of several
/// collections). The exit code is 13 if a backup is too old or missing, or if a collection's last run failed to save
/// it. Archives of only part of a collection are ignored. The server is not contacted, and the objects in the archives
/// are not read.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Example:\n  elysiactl backups check --max-age 26h --from s3://backups/nightly"
)]
pub(crate) struct BackupsCheckArgs {
    #[command(flatten)]
    pub scope: ScopeArgs,
    /// Maximum time since the start of the last backup
    #[arg(long, value_name = "TIME", default_value = "26h", value_parser = values::positive_duration)]
    pub max_age: Duration,
    /// Do not check these collections: names, a comma list, a glob, or @FILE
    #[arg(long, value_name = "COLLECTION")]
    pub exclude: Vec<String>,
    /// Also require that each collection's last drill succeeded and is no older than this
    #[arg(long, value_name = "TIME", value_parser = values::positive_duration)]
    pub max_drill_age: Option<Duration>,
    #[command(flatten)]
    pub keys: DecryptFlags,
}

/// Delete old archives, after confirmation
///
/// An archive is kept if any --keep flag keeps it; without such flags, the last 5 are kept. The rules apply to each
/// collection and cluster separately. Archives with only some tenants, without vectors, or with only the schema are
/// counted separately, too. Only --retire deletes the last complete or last verified archive. An archive that is being
/// restored or compared always stays.
///
/// At the profile's destination, the profile's rules apply too. A flag replaces only the rule of the same name, so
/// --keep-last 1 can keep more than one archive.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Example:\n  elysiactl backups prune --keep-daily 7 --keep-monthly 12 --from ./backups --dry-run"
)]
pub(crate) struct BackupsPruneArgs {
    #[command(flatten)]
    pub scope: ScopeArgs,
    /// Keep the last N archives [default: 5, if there is no other --keep flag]
    #[arg(long, value_name = "N", value_parser = values::at_least_one)]
    pub keep_last: Option<NonZeroU32>,
    /// Keep the last archive of each of the last N days that have one (UTC); with fewer such days, also the oldest archive
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    pub keep_daily: u32,
    /// Like --keep-daily, for weeks, which begin on Monday
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    pub keep_weekly: u32,
    /// Like --keep-daily, for months
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    pub keep_monthly: u32,
    /// Like --keep-daily, for years
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    pub keep_yearly: u32,
    /// Keep all archives that are at most this much older than the newest one; the units are min, h, d, w, months and y
    #[arg(long, value_name = "TIME", value_parser = retention_time::parse)]
    pub keep_within: Option<Duration>,
    /// Keep all archives with one of these tags or of the profile's keep_tags
    #[arg(long = "keep-tag", value_name = "TAG")]
    pub keep_tags: Vec<String>,
    #[command(flatten)]
    pub deletion: DeletionConfirmFlags,
    /// Delete all archives of the named collections, also the last ones
    #[arg(long, requires = "collections", conflicts_with_all = [
        "keep_last", "keep_daily", "keep_weekly", "keep_monthly", "keep_yearly", "keep_within", "keep_tags",
    ])]
    pub retire: bool,
    /// Confirm that objects were deleted on purpose after this archive, so that later prunes may delete it; for deleted
    /// roles and users, pass the id of the run that saved them
    #[arg(long, value_name = "ID", conflicts_with = "retire")]
    pub accept_loss: Vec<String>,
}

/// Delete one archive, after confirmation
///
/// The command refuses to delete a collection's last complete or last verified archive, or a full backup that a
/// differential needs. Like `backups prune`, it also keeps archives that are in use, renamed, or under a bucket's object lock, and those
/// from before a collection lost half of its objects.
#[derive(Args, Clone, Debug)]
#[command(after_help = "Example:\n  elysiactl backups rm 7f3c9a1b --from ./backups")]
pub(crate) struct BackupsRmArgs {
    /// Id as `backups ls` shows it, or file name
    #[arg(value_name = "ID")]
    pub id: String,
    /// Folder of the archives, or an address such as s3://BUCKET/FOLDER
    #[arg(long, value_name = "DEST", default_value = "./backups")]
    pub from: String,
    /// Refuse to delete an archive with one of these tags
    #[arg(long = "keep-tag", value_name = "TAG")]
    pub keep_tags: Vec<String>,
    #[command(flatten)]
    pub deletion: DeletionConfirmFlags,
}

/// Test-restore the last archives into temporary (scratch) collections
///
/// The last complete archive of each collection is restored into a scratch collection, and every object is compared.
/// Sample searches measure recall@10: the share of the 10 nearest neighbours that a search finds. The drill prints the
/// recall and the restore time, and deletes the scratch collections. The exit code is 13 if the archive and the scratch
/// collection differ. To drill one collection, pass its name or the path of its last complete archive.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Example:\n  elysiactl backups drill --from ./backups --url http://spare:8080 --min-recall 0.9 --resume"
)]
pub(crate) struct DrillArgs {
    #[command(flatten)]
    pub scope: ScopeArgs,
    /// Leave out these collections: names, a comma list, a glob, or @FILE
    #[arg(long, value_name = "COLLECTION")]
    pub exclude: Vec<String>,
    /// Exit with 13 if the recall@10 of a vector index is below this share, such as 0.9
    #[arg(long, value_name = "SHARE", value_parser = parse_fraction)]
    pub min_recall: Option<f64>,
    /// Allow a drill on the cluster that the archives come from; it needs memory for a second copy of the collections
    #[arg(long)]
    pub same_cluster: bool,
    /// Replication factor of the scratch collections [default: as archived]
    #[arg(long, value_name = "N", value_parser = values::at_least_one)]
    pub replication_factor: Option<NonZeroU32>,
    /// Leave out the cross-references, and drill each collection alone
    #[arg(long)]
    pub skip_references: bool,
    /// Continue although the schema of a scratch collection differs from the archived one
    #[arg(long)]
    pub force_schema: bool,
    /// Print the plan and change nothing
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub keys: DecryptFlags,
    #[command(flatten)]
    pub resume: ResumeArgs,
    #[command(flatten)]
    pub tuning: TuningArgs,
}

impl DrillArgs {
    /// The path of an archive, if the command has that in the place of collections.
    pub fn archive_path(&self) -> Option<&str> {
        let [word] = &self.scope.collections[..] else {
            return None;
        };
        let name = Path::new(word).file_name()?.to_str()?;
        let is_archive = word.contains('/') && split_collection_from_archive_name(name).is_some();
        is_archive.then_some(word.as_str())
    }
}

fn parse_fraction(text: &str) -> Result<f64, String> {
    let share = text.parse().ok().filter(|it| (0.0..=1.0).contains(it));
    share.ok_or_else(|| "expected a number from 0 to 1".to_owned())
}

/// Let further keys open encrypted archives
///
/// Each encrypted archive gets one small file that lets the keys of --encrypt-to open it. Without --encrypt-to, the
/// file lets your passphrase open it. The old keys still work: to revoke one, make new backups and delete the old
/// archives.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Example:\n  elysiactl backups rekey --from ./backups --decrypt-with old.key --encrypt-to @new.pub"
)]
pub(crate) struct RekeyArgs {
    #[command(flatten)]
    pub scope: ScopeArgs,
    /// Print the archives and change nothing
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub keys: EncryptFlags,
}

/// Parses the value of `--from` into the path or address of the folder with the archives.
pub fn destination(from: &str) -> Result<PathBuf> {
    Destination::parse(from)?.into_folder()
}

impl BackupsPruneArgs {
    /// The retention policy that the flags describe, or else the default one.
    pub fn policy(&self) -> Policy {
        if self.uses_default_policy() {
            Policy {
                last: DEFAULT_KEEP_LAST,
                ..Policy::default()
            }
        } else {
            self.given_policy()
        }
    }

    /// True if no flag, variable or profile says what to keep.
    pub fn uses_default_policy(&self) -> bool {
        self.given_policy() == Policy::default()
    }

    fn given_policy(&self) -> Policy {
        Policy {
            last: self.keep_last.map_or(0, NonZeroU32::get),
            daily: self.keep_daily,
            weekly: self.keep_weekly,
            monthly: self.keep_monthly,
            yearly: self.keep_yearly,
            within: self.keep_within.unwrap_or_default(),
            tags: self.keep_tags.clone(),
        }
    }
}

impl BackupsCommand {
    pub(super) fn expand_lists_and_check(&mut self) -> Result<()> {
        match self {
            BackupsCommand::Ls(args) => {
                args.tags = values::expand_some(&args.tags, "tags")?;
                args.scope.expand_lists_and_check()
            }
            BackupsCommand::Show(args) => destination(&args.from).map(drop),
            BackupsCommand::Rm(args) => {
                args.keep_tags = values::expand_some(&args.keep_tags, "tags")?;
                destination(&args.from).map(drop)
            }
            BackupsCommand::Check(args) => args.scope.expand_lists_and_check(),
            BackupsCommand::Rekey(args) => args.scope.expand_lists_and_check(),
            BackupsCommand::Drill(args) => {
                args.exclude = values::expand_list(&args.exclude)?;
                if args.archive_path().is_some() {
                    return Ok(());
                }
                args.scope.expand_lists_and_check()
            }
            BackupsCommand::Prune(args) => {
                args.keep_tags = values::expand_some(&args.keep_tags, "tags")?;
                args.scope.expand_lists_and_check()
            }
        }
    }
}

impl ScopeArgs {
    pub(super) fn expand_lists_and_check(&mut self) -> Result<()> {
        self.collections = values::expand_some(&self.collections, "collections")?;
        if self.collections.iter().any(|name| name.contains('/')) {
            let message = "a path or an address is not the name of a collection";
            return Err(Error::new(Kind::Usage, message)
                .with_hint("pass the location of the archives with --from"));
        }
        destination(&self.from).map(drop)
    }
}
