//! Flags of every job: tuning, which may change between runs, and what to do with an unfinished job.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use secrecy::SecretString;

use super::machines::CheckpointFlags;
use super::servers::ReplicaFlags;
use super::values::{self, Rate};
use crate::job::Tuning;

/// The flags that every run of a backup, a restore, a copy and a clear has.
#[derive(Args, Clone, Debug)]
pub(crate) struct JobFlags {
    #[command(flatten)]
    pub place: CheckpointFlags,
    #[command(flatten)]
    pub tuning: TuningArgs,
    #[command(flatten)]
    pub replicas: ReplicaFlags,
}

/// The flags for the limits, the report and the monitoring of a job. They may change between its runs.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Tuning")]
pub struct TuningArgs {
    /// Maximum objects per batch [default: chosen by the size of the objects and the speed of the server]
    #[arg(long, value_name = "N", value_parser = values::batch_size)]
    pub batch_size: Option<NonZeroU32>,
    /// Number of parallel workers [default: chosen by the size of the collection]
    #[arg(long, value_name = "N", value_parser = values::at_least_one)]
    pub workers: Option<NonZeroU32>,
    /// Maximum objects or bytes per second: 500/s, 20MB/s, or both
    #[arg(long, value_name = "RATE", value_delimiter = ',', value_parser = values::rate)]
    pub rate: Vec<Rate>,
    /// Maximum memory; more than the default allows larger batches
    #[arg(long, value_name = "SIZE", default_value = "256MiB", value_parser = values::size)]
    pub max_memory: u64,
    /// Give up after this time without progress; 0 retries forever
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = values::wait_limit)]
    pub retry_for: Duration,
    /// After a signal, wait this long for running requests
    #[arg(long, value_name = "TIME", default_value = "20s", value_parser = values::duration)]
    pub grace: Duration,
    /// Continue while nodes are down, as long as each shard has one replica; the exit code is then 3
    #[arg(long, help_heading = "Clusters")]
    pub allow_degraded: bool,
    /// On exit, write a human-readable report into the job's folder and, for a backup, beside the archive
    #[arg(long, value_enum, value_name = "FORMAT", help_heading = "Monitoring")]
    pub report: Option<ReportFormat>,
    /// Who else learns about the job.
    #[command(flatten)]
    pub monitoring: MonitoringArgs,
}

/// The flags for monitoring a job: metrics, hooks and the ping.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Monitoring")]
pub struct MonitoringArgs {
    /// Serve metrics for Prometheus at http://ADDRESS/metrics during the job: 127.0.0.1:9187, or only a port, which is
    /// then open on this machine only; port 0 takes a free one
    #[arg(long, value_name = "ADDRESS", value_parser = values::listen_address)]
    pub metrics_listen: Option<SocketAddr>,
    /// Write metrics to this file for the textfile collector of node_exporter, which reads files that end in .prom
    #[arg(long, value_name = "PATH")]
    pub metrics_file: Option<PathBuf>,
    /// Run this program after a complete job (exit code 0), with the summary as JSON on its standard input
    #[arg(long, value_name = "CMD")]
    pub on_success: Option<String>,
    /// Run this program after any exit code but 0. No shell is used, so shell syntax needs `sh -c '…'`
    #[arg(long, value_name = "CMD")]
    pub on_failure: Option<String>,
    /// Kill the --on-success or --on-failure program after this time [default: 60s]
    #[arg(long, value_name = "TIME", value_parser = values::positive_duration)]
    pub hook_timeout: Option<Duration>,
    /// Call URL/start, then URL after exit code 0 or URL/fail after any other, as healthchecks.io expects
    #[arg(long, value_name = "URL", value_parser = parse_secret)]
    pub ping_url: Option<SecretString>,
}

// Checked later, where the error can omit the value.
fn parse_secret(text: &str) -> Result<SecretString, Infallible> {
    Ok(SecretString::from(text))
}

/// The format of the report for people. `report.json` is always written.
#[derive(ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportFormat {
    /// One page with all tables and plots in it
    Html,
}

impl TuningArgs {
    /// The batch size, workers, rates and memory limit from these flags, in the form that a job records.
    pub fn tuning(&self) -> Tuning {
        let objects = self.rate.iter().filter_map(|rate| match rate {
            Rate::Objects(objects) => Some(*objects),
            Rate::Bytes(_) => None,
        });
        let bytes = self.rate.iter().filter_map(|rate| match rate {
            Rate::Bytes(bytes) => Some(*bytes),
            Rate::Objects(_) => None,
        });
        Tuning {
            batch_size: self.batch_size.map(NonZeroU32::get),
            workers: self.workers.map(NonZeroU32::get),
            objects_per_second: objects.reduce(f64::min),
            bytes_per_second: bytes.reduce(f64::min),
            max_memory: self.max_memory,
            part_bytes: None,
        }
    }

    /// How long to retry without progress; `None` means forever.
    pub fn patience(&self) -> Option<Duration> {
        (!self.retry_for.is_zero()).then_some(self.retry_for)
    }
}

/// The flags that say whether an unfinished job is continued or restarted.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Resume")]
pub struct ResumeArgs {
    /// Continue the unfinished job with the same settings; start a new one if there is none
    #[arg(long)]
    pub resume: bool,
    /// Discard the unfinished job and start over
    #[arg(long, conflicts_with = "resume")]
    pub restart: bool,
    /// Resume although the server has another address or is not recognised; you confirm that it is the same collection
    #[arg(long)]
    pub moved: bool,
}
