//! All commands, and what the program must know of each before it runs.

use clap::{Parser, Subcommand};

use super::backups::BackupsCommand;
use super::collections::ColCommand;
use super::globals::{ConnectionArgs, OutputArgs};
use super::job::{JobFlags, MonitoringArgs, TuningArgs};
use super::job_commands::{JobsCommand, ResumeOrFinishFlags, ResumeWithoutNames};
use super::keys::{EncryptionKeySettings, KeyCommand};
use super::machines::CheckpointFlags;
use super::setup::{ConfigCommand, StatusArgs};
use super::tools::{CompletionsArgs, DemoArgs, ManArgs, SandboxArgs};
use crate::commands::request::Partition;
use crate::job::JobKind;

/// What `--version` prints; `-V` prints only the number.
pub(crate) const VERSION: &str = concat!(
    env!("CARGO_PKG_VERSION"),
    "\ncommit: ",
    env!("BUILD_COMMIT"),
    "\ntarget: ",
    env!("BUILD_TARGET"),
    "\nfeatures: json, jsonl, parquet; gzip, zstd, lz4; s3, gs, az",
);

/// Back up, restore, copy, clear, compare and verify collections of a Weaviate vector database
///
/// A job can be killed at any time and continues where it stopped when the same command runs again with --resume.
/// Exit code 0 means complete; 3 means finished, but incomplete; 4 and 5 mean that the job can be resumed.
#[derive(Parser, Clone, Debug)]
#[command(
    name = "elysiactl",
    bin_name = "elysiactl",
    version,
    long_version = VERSION,
    max_term_width = 100,
    after_help = "Example:\n  elysiactl col backup Article -o ./backups --resume\n\n\
                  `elysiactl help -k PAGE` prints a page of the manual, and `help -k` lists them. \
                  --help shows the global flags, such as --url. \
                  Most flags may also be set in the environment as ELYSIACTL_<FLAG>, such as ELYSIACTL_WORKERS=4."
)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub command: Command,
    #[command(flatten)]
    pub connection: ConnectionArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// The top-level commands of the program.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum Command {
    /// Back up, restore, copy, clear, compare and list collections
    #[command(subcommand, aliases = ["collection", "collections"], after_help = "Example:\n  elysiactl col ls")]
    Col(ColCommand),
    /// List, check, drill and delete archives
    #[command(
        subcommand,
        after_help = "Example:\n  elysiactl backups ls --from ./backups"
    )]
    Backups(BackupsCommand),
    /// List, resume and discard jobs
    #[command(
        subcommand,
        alias = "job",
        after_help = "Example:\n  elysiactl jobs ls"
    )]
    Jobs(JobsCommand),
    Status(StatusArgs),
    /// Show whether the server is ready, its version and its nodes
    #[command(after_help = "Example:\n  elysiactl health --url http://localhost:8080")]
    Health,
    /// Set up nightly backups with `config init`, and show the settings
    #[command(subcommand, after_help = "Example:\n  elysiactl config show")]
    Config(ConfigCommand),
    /// Print a completion script for a shell
    #[command(
        after_help = "Example:\n  elysiactl completions bash > /etc/bash_completion.d/elysiactl"
    )]
    Completions(CompletionsArgs),
    /// Print a manual page
    #[command(after_help = "Example:\n  elysiactl man col backup | man -l -")]
    Man(ManArgs),
    /// Run a small Weaviate-compatible server with its data in memory
    #[command(after_help = "Example:\n  elysiactl sandbox --port 0 --objects 1000")]
    Sandbox(SandboxArgs),
    /// Kill and resume a backup and a restore, and check the result; needs no server
    #[command(after_help = "Example:\n  elysiactl demo")]
    Demo(DemoArgs),
    /// Make keys for encrypted archives
    #[command(
        subcommand,
        after_help = "Example:\n  elysiactl key new backup.key > backup.pub"
    )]
    Key(KeyCommand),
}

impl Command {
    /// True if the run prints its plan and changes nothing.
    pub fn is_dry_run(&self) -> bool {
        match self {
            Self::Col(ColCommand::Create(args)) => args.dry_run,
            Self::Col(ColCommand::Rm(args)) => args.dry_run,
            Self::Col(ColCommand::Backup(args)) => args.dry_run,
            Self::Col(ColCommand::Restore(args)) => args.dry_run,
            Self::Col(ColCommand::Clear(args)) => args.dry_run,
            Self::Col(ColCommand::Copy(args)) => args.dry_run,
            Self::Col(ColCommand::Check(args)) => args.repair && args.dry_run,
            Self::Backups(BackupsCommand::Prune(args)) => args.deletion.dry_run,
            Self::Backups(BackupsCommand::Rm(args)) => args.deletion.dry_run,
            Self::Backups(BackupsCommand::Drill(args)) => args.dry_run,
            Self::Backups(BackupsCommand::Rekey(args)) => args.dry_run,
            Self::Jobs(JobsCommand::Prune(args)) => args.dry_run,
            _ => false,
        }
    }

    /// True if the command is about an unfinished job, and does not say which.
    pub fn lacks_job_id(&self) -> bool {
        match self {
            Self::Jobs(it @ (JobsCommand::Resume(_) | JobsCommand::Show(_))) => it.id().is_none(),
            _ => self.kind_to_resume().is_some(),
        }
    }

    /// The kind of job that a `col` command resumes if it has `--resume` and names no collection or archive; `None` for
    /// any other command.
    pub fn kind_to_resume(&self) -> Option<JobKind> {
        match self {
            Self::Col(ColCommand::Backup(args)) if args.names_nothing => Some(JobKind::Backup),
            Self::Col(ColCommand::Restore(args)) if args.has_no_archive_selection() => {
                Some(JobKind::Restore)
            }
            Self::Col(ColCommand::Clear(args)) if args.names.is_empty() => Some(JobKind::Clear),
            Self::Col(ColCommand::Copy(args)) if args.ends.is_empty() => Some(JobKind::Copy),
            _ => None,
        }
    }

    /// Whether this `jobs resume` was typed as a backup or a restore with only `--resume`, and whether that had
    /// `--verify`. Both are false for any other command.
    pub fn resume_without_names(&self) -> ResumeWithoutNames {
        match self {
            Self::Jobs(JobsCommand::Resume(args)) => args.bare,
            _ => Default::default(),
        }
    }

    pub fn set_resume_without_names(&mut self, bare: ResumeWithoutNames) {
        if let Self::Jobs(JobsCommand::Resume(args)) = self {
            args.bare = bare;
        }
    }

    /// The flags of a command that continues a recorded request.
    pub fn resume_or_finish_flags(&self) -> Option<&ResumeOrFinishFlags> {
        match self {
            Self::Jobs(JobsCommand::Resume(args)) => Some(&args.later),
            Self::Jobs(JobsCommand::Finish(args)) => Some(&args.later),
            _ => None,
        }
    }

    fn job_flags(&self) -> Option<&JobFlags> {
        Some(match self {
            Self::Col(ColCommand::Backup(args)) => &args.job,
            Self::Col(ColCommand::Restore(args)) => &args.job,
            Self::Col(ColCommand::Clear(args)) => &args.job,
            Self::Col(ColCommand::Copy(args)) => &args.job,
            _ => &self.resume_or_finish_flags()?.job,
        })
    }

    /// True if the command can run a job, and has the flag `--node-url`.
    pub fn takes_node_urls(&self) -> bool {
        self.job_flags().is_some() || matches!(self, Self::Col(ColCommand::Check(_)))
    }

    /// The limits of the job; `None` if the command has no such flags.
    pub fn tuning(&self) -> Option<&TuningArgs> {
        match self {
            Self::Backups(BackupsCommand::Drill(args)) => Some(&args.tuning),
            _ => Some(&self.job_flags()?.tuning),
        }
    }

    /// The flags for metrics, hooks and pings; `None` for a dry run and for a command that runs no job.
    pub fn monitoring(&self) -> Option<MonitoringArgs> {
        match self {
            _ if self.is_dry_run() || self.lacks_job_id() => None,
            Self::Col(ColCommand::Check(args)) => args.repair.then(MonitoringArgs::default),
            _ => Some(self.tuning()?.monitoring.clone()),
        }
    }

    /// The flags that say where the command's jobs are kept; `None` if the command has no such flags.
    pub fn checkpoint_flags(&self) -> Option<&CheckpointFlags> {
        Some(match self {
            Self::Jobs(JobsCommand::Ls(args)) => &args.place,
            Self::Jobs(JobsCommand::Show(args)) => &args.place,
            Self::Jobs(JobsCommand::Watch(args)) => &args.place,
            Self::Jobs(JobsCommand::Cancel(args)) => &args.place,
            Self::Jobs(JobsCommand::Prune(args)) => &args.place,
            Self::Status(args) => &args.place,
            _ => &self.job_flags()?.place,
        })
    }

    pub fn checkpoint_location(&self) -> Option<&str> {
        self.checkpoint_flags()?.checkpoint.as_deref()
    }

    pub fn partition(&self) -> Option<Partition> {
        match self {
            Self::Col(ColCommand::Backup(args)) => args.partition.to_partition(),
            Self::Col(ColCommand::Restore(args)) => args.partition.to_partition(),
            _ => None,
        }
    }

    /// True if the command only describes archives. It works without their key, and shows more with it.
    pub fn is_key_optional(&self) -> bool {
        matches!(
            self,
            Self::Status(_)
                | Self::Backups(
                    BackupsCommand::Ls(_) | BackupsCommand::Show(_) | BackupsCommand::Check(_)
                )
        )
    }

    /// The keys that the flags name; `None` if the command has no such flags.
    pub fn encryption_key_settings(&self) -> Option<EncryptionKeySettings> {
        Some(match self {
            Self::Col(ColCommand::Backup(args)) => {
                args.keys.settings(args.job.place.index_key.as_ref())
            }
            Self::Config(ConfigCommand::Init(args)) => args.keys.settings(None),
            Self::Col(ColCommand::Create(args)) => args.keys.settings(None),
            Self::Col(ColCommand::Restore(args)) => args.keys.settings(None),
            Self::Col(ColCommand::Clear(args)) => args.keys.settings(None),
            Self::Col(ColCommand::Verify(args)) => args.keys.settings(None),
            Self::Col(ColCommand::Diff(args)) => args.keys.settings(None),
            Self::Backups(BackupsCommand::Drill(args)) => args.keys.settings(None),
            Self::Backups(BackupsCommand::Rekey(args)) => args.keys.settings(None),
            Self::Backups(BackupsCommand::Ls(args)) => args.keys.settings(None),
            Self::Backups(BackupsCommand::Show(args)) => args.keys.settings(None),
            Self::Backups(BackupsCommand::Check(args)) => args.keys.settings(None),
            Self::Status(args) => args.keys.settings(None),
            Self::Jobs(JobsCommand::Cancel(args)) => args.keys.settings(None),
            _ => {
                let later = self.resume_or_finish_flags()?;
                later.keys.settings(later.job.place.index_key.as_ref())
            }
        })
    }
}
