//! The flags of `col check`.

use std::time::Duration;

use clap::Args;

use super::values;

/// Find stored objects that no search finds, and repair the indexes
///
/// An interrupted write can leave objects that are listed and counted, but missing from an index. The check searches
/// for every object of each active tenant by its vectors, geo coordinates and id. Without --repair, nothing is changed.
/// Keyword searches and filters on properties are not checked. The command exits with 13 if searches miss objects, and
/// with 3 if something could not be checked. With --json it prints the id of every missed object.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Examples:\n  elysiactl col check Article\n  elysiactl col check Article --repair --resume"
)]
pub(crate) struct CheckArgs {
    /// Collections: names, a comma list, a glob, or @FILE
    #[arg(value_name = "NAME", required = true)]
    pub names: Vec<String>,
    /// Only these tenants: a comma list, a glob, or @FILE
    #[arg(long = "tenant", value_name = "TENANT")]
    pub tenants: Vec<String>,
    /// Exit with 0 although inactive tenants are not checked
    #[arg(long)]
    pub skip_inactive: bool,
    /// Address of one node of the cluster; name every node to check the indexes of all replicas
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub node_url: Vec<String>,
    /// Give up after this time without progress; 0 retries forever
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = values::wait_limit)]
    pub retry_for: Duration,
    /// Have the server index the missed objects again; only update times change
    #[arg(long, help_heading = "Repair")]
    pub repair: bool,
    /// Activate inactive tenants, a few at a time, and deactivate them again
    #[arg(
        long,
        requires = "repair",
        conflicts_with = "skip_inactive",
        help_heading = "Repair"
    )]
    pub activate_tenants: bool,
    /// Do not ask for confirmation
    #[arg(long, requires = "repair", help_heading = "Repair")]
    pub force: bool,
    /// Print the plan of the repair and change nothing
    #[arg(long, help_heading = "Repair")]
    pub dry_run: bool,
    /// Continue the unfinished repair; start a new one if there is none
    #[arg(long, requires = "repair", help_heading = "Repair")]
    pub resume: bool,
    /// Discard the unfinished repair and start over
    #[arg(
        long,
        requires = "repair",
        conflicts_with = "resume",
        help_heading = "Repair"
    )]
    pub restart: bool,
    /// Confirm that this is the server of the unfinished repair, although it has another address
    #[arg(long, requires = "repair", help_heading = "Repair")]
    pub moved: bool,
}
