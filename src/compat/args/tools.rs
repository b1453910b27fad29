//! `jobs`, and the small commands of the program.

use std::time::Duration;

use clap::{Args, Subcommand};

use crate::cli::flags::job::TuningArgs;
pub use crate::cli::flags::tools::{CompletionsArgs, DemoArgs, ManArgs, SandboxArgs};
use crate::cli::flags::values;

/// Commands for settings.
#[derive(Subcommand, Clone, Debug)]
pub enum ConfigCommand {
    /// Show each setting with its value and origin; secrets are not shown
    #[command(after_help = "Example:\n  elysiactl config show --profile prod")]
    Show,
}

/// Commands for jobs.
#[derive(Subcommand, Clone, Debug)]
pub enum JobsCommand {
    /// List jobs
    #[command(alias = "list", after_help = "Example:\n  elysiactl jobs ls")]
    Ls(JobsLsArgs),
    /// Show the settings, progress and last error of a job
    #[command(
        aliases = ["get", "describe"],
        after_help = "Example:\n  elysiactl jobs show 7f3c9a1b"
    )]
    Show(JobArgs),
    /// Follow a running job: progress, speed, workers, retries, memory and the last error
    ///
    /// The command ends when the job ends, and shows the exit code of the job. Its own exit code is then 0, whatever the
    /// result of the job.
    #[command(after_help = "Example:\n  elysiactl jobs watch")]
    Watch(JobsWatchArgs),
    /// Continue an unfinished job
    #[command(after_help = "Example:\n  elysiactl jobs resume 7f3c9a1b --workers 4")]
    Resume(Box<JobsResumeArgs>),
    /// Discard an unfinished job: undo its temporary changes and delete its files
    #[command(after_help = "Example:\n  elysiactl jobs cancel 7f3c9a1b")]
    Cancel(JobsCancelArgs),
    /// Delete the records of finished jobs; unfinished jobs are kept
    #[command(after_help = "Example:\n  elysiactl jobs prune --older-than 30d --dry-run")]
    Prune(JobsPruneArgs),
}

/// `jobs ls`.
#[derive(Args, Clone, Debug, Default)]
pub struct JobsLsArgs {
    /// Only unfinished jobs
    #[arg(long)]
    pub unfinished: bool,
}

/// `jobs watch`.
#[derive(Args, Clone, Debug, Default)]
pub struct JobsWatchArgs {
    /// Id of the job, as `jobs ls` shows it [default: the only running job]
    #[arg(value_name = "ID")]
    pub id: Option<String>,
}

/// A job.
#[derive(Args, Clone, Debug)]
pub struct JobArgs {
    /// Id of the job, as `jobs ls` shows it
    #[arg(value_name = "ID")]
    pub id: String,
}

/// `jobs resume`.
#[derive(Args, Clone, Debug)]
pub struct JobsResumeArgs {
    /// Id of the job, as `jobs ls` shows it
    #[arg(value_name = "ID")]
    pub id: String,
    /// Confirm that this is the collection of the job, although its server has another address or cannot be recognised
    #[arg(long)]
    pub moved: bool,
    /// What may change between runs.
    #[command(flatten)]
    pub tuning: TuningArgs,
}

/// `jobs cancel`.
#[derive(Args, Clone, Debug)]
pub struct JobsCancelArgs {
    /// Id of the job, as `jobs ls` shows it
    #[arg(value_name = "ID")]
    pub id: String,
    /// Also delete the collection that the restore created
    #[arg(long)]
    pub remove_target: bool,
    /// Confirm that this is the collection of the job, although its server has another address or cannot be recognised
    #[arg(long)]
    pub moved: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    pub force: bool,
}

/// `jobs prune`.
#[derive(Args, Clone, Debug)]
pub struct JobsPruneArgs {
    /// Only jobs that started longer ago than this
    #[arg(long, value_name = "TIME", default_value = "30d", value_parser = values::duration)]
    pub older_than: Duration,
    /// Print what would be deleted
    #[arg(long)]
    pub dry_run: bool,
}
