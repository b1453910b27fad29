//! `col diff` and `col verify`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::keys::DecryptFlags;
use super::restore::{expand_archives, fill_in_default_archive_folder};
use super::servers::{ReplicaFlags, TargetArgs};
use super::values;
use crate::error::{Error, Kind, Result};

/// The largest number of differences that a user can ask to see. More would need too much memory.
pub(crate) const MAX_SHOWN_DIFFERENCES: i64 = 10_000;

/// Compare collections or archives with each other
///
/// The schema, aliases, tenants with their states, and every object with its properties and vectors are compared. The
/// exit code is 0 if everything is identical, 13 if something differs, and 3 if something could not be compared. Nothing
/// is changed, and inactive tenants stay inactive.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Example:\n  elysiactl col diff prod:Article ./backups/Article_full_20260201_103000.json"
)]
pub(crate) struct DiffArgs {
    /// The first side: [PROFILE:]COLLECTION, or the path of an archive (with a `/`, or file:PATH)
    #[arg(value_name = "A")]
    pub one: String,
    /// The second side
    #[arg(value_name = "B")]
    pub two: String,
    /// Find archives in this folder, or at an address such as s3://BUCKET/FOLDER; a side may then be the id of an archive,
    /// `latest` or `latest:COLLECTION`. The last form looks in ./backups by default
    #[arg(long, value_name = "DEST")]
    pub from: Option<String>,
    /// Maximum number of differences to print; all are counted
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(0..=MAX_SHOWN_DIFFERENCES))]
    pub limit: u32,
    /// Leave inactive tenants out of the comparison; if any are left out, the exit code is 3 instead of 0
    #[arg(long)]
    pub skip_inactive: bool,
    /// Give up after this time without progress; 0 retries forever
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = values::wait_limit)]
    pub retry_for: Duration,
    /// Also compare the roles, users and role assignments
    #[arg(long)]
    pub with_access: bool,
    #[command(flatten)]
    pub server: TargetArgs,
    #[command(flatten)]
    pub keys: DecryptFlags,
    #[command(flatten)]
    pub replicas: ReplicaFlags,
    /// Like --node-url, for the server of B
    #[arg(
        long,
        value_name = "URL",
        value_delimiter = ',',
        help_heading = "Clusters"
    )]
    pub target_node_url: Vec<String>,
}

/// Check archives for damage, or compare one with its collection
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Example:\n  elysiactl col verify ./backups/Article_full_20260201_103000.json --live"
)]
pub(crate) struct VerifyArgs {
    /// Archives: paths, a glob, @FILE, ids, `latest` or `latest:COLLECTION`; `-` is standard input [default: the newest
    /// archive of each collection]
    #[arg(value_name = "FILE")]
    pub files: Vec<String>,
    /// Find the archives in this folder, or at an address such as s3://BUCKET/FOLDER [default for ids and `latest`: ./backups]
    #[arg(long, value_name = "DEST")]
    pub from: Option<String>,
    /// Also compare the archive with this collection [default: the collection named in the archive]
    #[arg(long, value_name = "NAME", num_args = 0..=1, requires = "files")]
    pub live: Option<Option<String>>,
    /// Leave inactive tenants out of the comparison; if any are left out, the exit code is 3 instead of 0
    #[arg(long, requires = "live")]
    pub skip_inactive: bool,
    /// Give up after this time without progress; 0 retries forever [default: 15m]
    #[arg(long, value_name = "TIME", value_parser = values::wait_limit, requires = "live")]
    pub retry_for: Option<Duration>,
    /// Write new checksums into an archive that was edited on purpose
    #[arg(long, conflicts_with = "live", requires = "files")]
    pub reseal: bool,
    /// Copy the intact objects of a damaged or unfinished archive into a new archive in this folder
    #[arg(long, value_name = "DEST", conflicts_with_all = ["live", "reseal"], requires = "files")]
    pub salvage: Option<PathBuf>,
    #[command(flatten)]
    pub keys: DecryptFlags,
    #[command(flatten)]
    pub replicas: ReplicaFlags,
}

impl VerifyArgs {
    pub(super) fn expand_lists_and_check(&mut self) -> Result<()> {
        // Standard input.
        if self.files == ["-"] {
            return if self.reseal {
                Err(Error::new(
                    Kind::Usage,
                    "--reseal changes a file, and standard input is none",
                )
                .with_hint("write standard input to a file first"))
            } else {
                Ok(())
            };
        }
        fill_in_default_archive_folder(&mut self.from, &self.files);
        self.files = expand_archives(&self.files, self.from.as_deref())?;
        let names_one = self.live.as_ref().is_some_and(Option::is_some);
        if names_one && self.files.len() > 1 {
            return Err(Error::new(
                Kind::Usage,
                "several archives cannot be compared with one collection",
            )
            .with_hint("pass --live without a name, or verify one archive at a time"));
        }
        Ok(())
    }
}
