//! `config` and `status`.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::backups::ScopeArgs;
use super::keys::{DecryptFlags, EncryptFlags};
use super::machines::CheckpointFlags;
use super::values;

/// Commands for settings.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum ConfigCommand {
    /// Show each setting with its value and origin; secrets are not shown
    #[command(after_help = "Example:\n  elysiactl config show --profile prod")]
    Show,
    Init(Box<InitArgs>),
}

/// Write a profile for nightly backups
///
/// The command first tests REST, gRPC, the permissions, the --output destination and the encryption keys. The profile
/// holds the paths of secret files, never their contents. The rest of config.toml stays unchanged. At a terminal, the
/// command asks for a missing --url or --output.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Example:\n  elysiactl config init --url http://localhost:8080 --output ./backups"
)]
pub(crate) struct InitArgs {
    /// Folder for the archives, or an address such as s3://BUCKET/FOLDER
    #[arg(short, long, value_name = "DEST")]
    pub output: Option<String>,
    /// Name of the cluster in the archives, if its address may change [default: the address]
    #[arg(long, value_name = "LABEL")]
    pub cluster_label: Option<String>,
    /// Never replace or delete anything at the destination; for Object Lock, and for credentials that cannot delete
    #[arg(long)]
    pub append_only: bool,
    /// Replace the backup settings of an existing profile; its other settings stay
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub keys: EncryptFlags,
}

/// Show whether the data is safe, problems first
///
/// The command looks at the server, the archives, the drills, and the jobs and standbys of this machine. Each problem comes
/// with the command that solves it. Long lists of findings are shortened unless you pass -v. The exit code is 13 if there
/// is a problem. Nothing is changed.
#[derive(Args, Clone, Debug)]
#[command(after_help = "Example:\n  elysiactl status --from ./backups --max-drill-age 8d")]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    pub scope: ScopeArgs,
    /// These collections need no backup: names, a comma list, a glob, or @FILE
    #[arg(long, value_name = "COLLECTION")]
    pub exclude: Vec<String>,
    /// Maximum time since the start of the last verified backup
    #[arg(long, value_name = "TIME", default_value = "26h", value_parser = values::positive_duration)]
    pub max_age: Duration,
    /// Also require a drill of each collection, at most this long ago
    #[arg(long, value_name = "TIME", value_parser = values::positive_duration)]
    pub max_drill_age: Option<Duration>,
    /// Maximum time since the last complete sync of a standby [default: --max-age]
    #[arg(long, value_name = "TIME", value_parser = values::positive_duration)]
    pub max_lag: Option<Duration>,
    #[command(flatten)]
    pub keys: DecryptFlags,
    #[command(flatten)]
    pub place: CheckpointFlags,
}
