//! `jobs`.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::job::JobFlags;
use super::keys::DecryptFlags;
use super::machines::CheckpointFlags;
use super::{machines, values};

/// Commands for jobs.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum JobsCommand {
    /// List jobs
    #[command(alias = "list", after_help = "Example:\n  elysiactl jobs ls")]
    Ls(JobsLsArgs),
    /// Show the result of a job, its attempts, outages and stages, and its settings
    #[command(
        aliases = ["get", "describe"],
        after_help = "Example:\n  elysiactl jobs show 7f3c9a1b"
    )]
    Show(JobArgs),
    /// Follow a running job: progress, speed, workers, retries, memory and the last error
    ///
    /// When the job ends, `jobs watch` prints the job's exit code and exits with 0, even if the job failed.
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
    Finish(Box<FinishArgs>),
}

/// The arguments of `jobs ls`.
#[derive(Args, Clone, Debug)]
pub(crate) struct JobsLsArgs {
    /// Only unfinished jobs
    #[arg(long)]
    pub unfinished: bool,
    #[command(flatten)]
    pub place: CheckpointFlags,
}

/// The arguments of `jobs watch`.
#[derive(Args, Clone, Debug)]
pub(crate) struct JobsWatchArgs {
    /// Id of the job, as `jobs ls` shows it [default: the only running job]
    #[arg(value_name = "ID")]
    pub id: Option<String>,
    #[command(flatten)]
    pub place: CheckpointFlags,
    /// Follow all shares of the partitioned job with this name
    #[arg(long, value_name = "ID", value_parser = machines::parse_run_id, requires = "checkpoint", conflicts_with = "id")]
    pub run_id: Option<String>,
}

/// The arguments of `jobs show`: the id of a job, and where the job is kept.
#[derive(Args, Clone, Debug)]
pub(crate) struct JobArgs {
    /// Id of the job, as `jobs ls` shows it; at a terminal, the default is the only unfinished job, or the last job if none is unfinished
    #[arg(value_name = "ID")]
    pub id: Option<String>,
    #[command(flatten)]
    pub place: CheckpointFlags,
}

/// What the user typed, when `col backup --resume` or `col restore --resume` without names was rewritten to `jobs
/// resume ID`. No argument of `jobs resume` can express that.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ResumeWithoutNames {
    /// True if the user has typed such a command, and so has named no job.
    pub is_typed: bool,
    /// True if the typed backup or restore had `--verify`.
    pub adds_verify: bool,
}

impl ResumeWithoutNames {
    /// The variable that passes a [`ResumeWithoutNames`] to the program that starts again with the job's `--env-file`.
    pub const VARIABLE: &str = "ELYSIACTL_ENV_FILE_BARE_RESUME";

    pub fn to_variable(self) -> Option<(&'static str, &'static str)> {
        let value = if self.adds_verify { "verify" } else { "plain" };
        self.is_typed.then_some((Self::VARIABLE, value))
    }

    pub fn from_variable(value: Option<&str>) -> Self {
        ResumeWithoutNames {
            is_typed: value.is_some(),
            adds_verify: value == Some("verify"),
        }
    }
}

/// The arguments of `jobs resume`.
#[derive(Args, Clone, Debug)]
pub(crate) struct JobsResumeArgs {
    /// Id of the job, as `jobs ls` shows it; at a terminal, the default is the only unfinished job for the server, unless it is a clear
    #[arg(value_name = "ID")]
    pub id: Option<String>,
    /// Discard the unfinished job and start over with the same request
    #[arg(long)]
    pub restart: bool,
    /// Do not ask before a restart, or before a resumed clear starts on its remaining collections
    #[arg(long)]
    pub force: bool,
    /// For a restore: the new path of an archive that has moved, or the path or id of another archive for a damaged one; repeatable
    #[arg(long, value_name = "FILE")]
    pub use_archive: Vec<String>,
    /// Do not wait until the server has indexed the objects; the result reports the indexing queue and the skipped checks
    #[arg(long)]
    pub no_wait_for_index: bool,
    #[arg(skip)]
    pub bare: ResumeWithoutNames,
    #[command(flatten)]
    pub later: ResumeOrFinishFlags,
    /// Like --node-url, for the target server of a copy
    #[arg(
        long,
        value_name = "URL",
        value_delimiter = ',',
        help_heading = "Clusters"
    )]
    pub target_node_url: Vec<String>,
}

/// Finish a partitioned job whose shares are all done
///
/// --partition divides a job into shares, each done by one process (task). If any shares are unfinished, this command
/// lists them and exits with 5. Otherwise it counts the objects, writes a restore's cross-references or a backup's
/// manifest.json, and applies the tasks' --verify and --keep-last. If the job is finished already, the command repeats
/// the job's exit code, without running --on-success or --on-failure.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Example:\n  elysiactl jobs finish --run-id night-42 --checkpoint s3://backups/jobs"
)]
#[command(mut_arg("checkpoint", |it| it.required(true).help("The --checkpoint of the tasks")))]
#[command(mut_arg("resume_within", |it| it.help("Give up if the backup is older than this [default: as for its tasks]")))]
pub(crate) struct FinishArgs {
    /// The --run-id that the job's tasks were given
    #[arg(long, value_name = "ID", value_parser = machines::parse_run_id)]
    pub run_id: String,
    #[command(flatten)]
    pub later: ResumeOrFinishFlags,
}

/// The flags of `jobs resume` and `jobs finish` that add to the request which the job has recorded.
#[derive(Args, Clone, Debug)]
pub(crate) struct ResumeOrFinishFlags {
    /// Continue although the server has another address or is not recognised; you confirm that it is the same collection
    #[arg(long)]
    pub moved: bool,
    /// Start over if the unfinished backup is older than this [default: as in the first attempt]
    #[arg(long, value_name = "TIME", value_parser = values::duration)]
    pub resume_within: Option<Duration>,
    #[command(flatten)]
    pub keys: DecryptFlags,
    #[command(flatten)]
    pub job: JobFlags,
}

/// The arguments of `jobs cancel`.
#[derive(Args, Clone, Debug)]
pub(crate) struct JobsCancelArgs {
    /// Id of the job, as `jobs ls` shows it
    #[arg(value_name = "ID")]
    pub id: String,
    /// Also delete the collection that the restore or the copy created
    #[arg(long)]
    pub remove_target: bool,
    /// Continue although the server has another address or is not recognised; you confirm that it is the same collection
    #[arg(long)]
    pub moved: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub keys: DecryptFlags,
    #[command(flatten)]
    pub place: CheckpointFlags,
}

/// The arguments of `jobs prune`.
#[derive(Args, Clone, Debug)]
pub(crate) struct JobsPruneArgs {
    /// Only jobs that started longer ago than this
    #[arg(long, value_name = "TIME", default_value = "30d", value_parser = values::duration)]
    pub older_than: Duration,
    /// Print what would be deleted
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub place: CheckpointFlags,
}

impl JobsCommand {
    /// The job or the run that the command is about.
    pub fn id(&self) -> Option<&String> {
        match self {
            JobsCommand::Ls(_) | JobsCommand::Prune(_) => None,
            JobsCommand::Show(args) => args.id.as_ref(),
            JobsCommand::Watch(args) => args.id.as_ref(),
            JobsCommand::Resume(args) => args.id.as_ref(),
            JobsCommand::Cancel(args) => Some(&args.id),
            JobsCommand::Finish(args) => Some(&args.run_id),
        }
    }
}
