//! `col diff`.

use std::time::Duration;

use clap::Args;

use crate::cli::flags::compare::MAX_SHOWN_DIFFERENCES;
use crate::cli::flags::servers::TargetArgs;
use crate::cli::flags::values;

/// Compare collections or archives with each other
///
/// The definition, aliases, tenants with their states, and every object with its properties and vectors are compared. The
/// exit code is 0 if everything is identical, 13 if something differs, and 3 if something could not be compared. Nothing
/// is changed, and inactive tenants stay inactive.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Example:\n  elysiactl col diff prod:Article ./backups/Article_full_20260201_103000.json"
)]
pub struct DiffArgs {
    /// The first side: [PROFILE:]COLLECTION, or the path of an archive (with a `/`, or file:PATH)
    #[allow(rustdoc::broken_intra_doc_links, reason = "this is help text")]
    #[arg(value_name = "A")]
    pub one: String,
    /// The second side
    #[arg(value_name = "B")]
    pub two: String,
    /// Find archives in this folder, or at an address such as s3://BUCKET/FOLDER; a side may then be the id of an archive,
    /// `latest` or `latest:COLLECTION`
    #[arg(long, value_name = "DEST")]
    pub from: Option<String>,
    /// Maximum number of differences to print; all are counted
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(0..=MAX_SHOWN_DIFFERENCES))]
    pub limit: u32,
    /// Leave inactive tenants out of the comparison; the exit code is then 3 at best
    #[arg(long)]
    pub skip_inactive: bool,
    /// Give up after this time without progress; 0 retries forever
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = values::duration)]
    pub retry_for: Duration,
    /// The server of the second side.
    #[command(flatten)]
    pub server: TargetArgs,
}

impl DiffArgs {
    /// How long to retry without progress; `None` means forever.
    pub fn patience(&self) -> Option<Duration> {
        (!self.retry_for.is_zero()).then_some(self.retry_for)
    }
}
