//! Commands that are no variants of the public enums: a new variant would break programs that match these enums.
//!
//! Each has a released command as its stand-in, which tells the rest of the program whether it runs a job and whether it
//! is a dry run.

use std::num::NonZeroU32;
use std::time::Duration;

use clap::{ArgMatches, Args, FromArgMatches, Subcommand};

use super::added::ReplicaFlags;
use super::backups::ScopeArgs;
use super::check::CheckArgs;
use super::collections::ColCommand;
use super::job::{ResumeArgs, TuningArgs};
use super::keys::{DecryptFlags, IndexKeyFlags, KeyCommand, RekeyArgs};
use super::restore::RestoreArgs;
use super::tools::{JobsCommand, JobsResumeArgs};
use super::{Command, machines, values};
use crate::error::Result;

const GROUP: &str = "backups";
const COL: &str = "col";
const KEY: &str = "key";
const JOBS: &str = "jobs";

// The commands below `backups`, `col`, `key` and `jobs`. A doc comment would replace the description of that command.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum AddedCommand {
    Drill(Box<DrillArgs>),
    Rekey(RekeyArgs),
    #[command(skip)]
    Key(KeyCommand),
    #[command(skip)]
    Finish(Box<FinishArgs>),
    #[command(skip)]
    Check(CheckArgs),
}

#[derive(Subcommand)]
enum AddedColCommand {
    Check(CheckArgs),
}

#[derive(Subcommand)]
enum AddedJobsCommand {
    Finish(Box<FinishArgs>),
}

/// Try out the last archives: restore, compare, search and delete them
///
/// The last complete archive of each collection is restored into a scratch collection, and every object is compared.
/// Sampled vector searches are compared with the exact neighbours. The drill prints how long the restore took and the
/// recall@10, and deletes the scratch collections. The exit code is 13 for any difference.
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
    #[arg(long, value_name = "SHARE", value_parser = share)]
    pub min_recall: Option<f64>,
    /// Allow the cluster that the archives come from; it needs the memory of the collections a second time
    #[arg(long)]
    pub same_cluster: bool,
    /// Replication factor of the scratch collections [default: as archived]
    #[arg(long, value_name = "N", value_parser = values::at_least_one)]
    pub replication_factor: Option<NonZeroU32>,
    /// Leave out the cross-references, and drill each collection alone
    #[arg(long)]
    pub skip_references: bool,
    /// Continue although the definition of a scratch collection differs from the archived one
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

fn share(text: &str) -> Result<f64, String> {
    let share = text.parse().ok().filter(|it| (0.0..=1.0).contains(it));
    share.ok_or_else(|| "expected a number from 0 to 1".to_owned())
}

/// The program's command with the added commands.
pub(super) fn augment(command: clap::Command) -> clap::Command {
    let key = KeyCommand::augment_subcommands(clap::Command::new(KEY))
        .about("Make keys for encrypted archives")
        .after_help("Example:\n  elysiactl key new backup.key > backup.pub")
        .subcommand_required(true)
        .arg_required_else_help(true);
    command
        .subcommand(key)
        .mut_subcommands(|group| match group.get_name() {
            GROUP => AddedCommand::augment_subcommands(group),
            COL => AddedColCommand::augment_subcommands(group),
            JOBS => AddedJobsCommand::augment_subcommands(group),
            _ => group,
        })
}

impl AddedCommand {
    /// The added command that the matches of the whole program name, if any.
    pub(super) fn of(matches: &ArgMatches) -> Result<Option<Self>, clap::Error> {
        if let Some(key) = matches.subcommand_matches(KEY) {
            return Ok(Some(AddedCommand::Key(KeyCommand::from_arg_matches(key)?)));
        }
        let jobs = matches.subcommand_matches(JOBS);
        if let Some(finish) = jobs.and_then(|jobs| jobs.subcommand_matches("finish")) {
            let args = FinishArgs::from_arg_matches(finish)?;
            return Ok(Some(AddedCommand::Finish(args.into())));
        }
        let col = matches.subcommand_matches(COL);
        if let Some(check) = col.and_then(|col| col.subcommand_matches("check")) {
            return Ok(Some(AddedCommand::Check(CheckArgs::from_arg_matches(
                check,
            )?)));
        }
        let is_added = |it: &&ArgMatches| it.subcommand_name().is_some_and(Self::has_subcommand);
        let group = matches.subcommand_matches(GROUP).filter(is_added);
        group.map(Self::from_arg_matches).transpose()
    }

    pub(super) fn expand(&mut self) -> Result<()> {
        match self {
            AddedCommand::Drill(args) => {
                args.exclude = values::expand_list(&args.exclude)?;
                args.scope.expand()
            }
            AddedCommand::Check(args) => {
                args.names = values::expand_list(&args.names)?;
                args.tenants = values::expand_tenants(&args.tenants)?;
                Ok(())
            }
            AddedCommand::Rekey(args) => args.scope.expand(),
            AddedCommand::Key(_) | AddedCommand::Finish(_) => Ok(()),
        }
    }

    pub(super) fn stand_in(&self) -> Result<Command, clap::Error> {
        match self {
            AddedCommand::Drill(args) => restore(args.dry_run, Some(&args.tuning)),
            AddedCommand::Check(args) if args.repair => restore(args.dry_run, None),
            AddedCommand::Finish(args) => Ok(Command::Jobs(JobsCommand::Resume(Box::new(
                JobsResumeArgs {
                    id: args.run_id.clone(),
                    moved: args.moved,
                    tuning: args.tuning.clone(),
                },
            )))),
            AddedCommand::Check(_) | AddedCommand::Rekey(_) | AddedCommand::Key(_) => {
                Ok(Command::Health)
            }
        }
    }
}

/// A restore as a stand-in.
fn restore(dry_run: bool, tuning: Option<&TuningArgs>) -> Result<Command, clap::Error> {
    let command = RestoreArgs::augment_args(clap::Command::new(""));
    let mut args = RestoreArgs::from_arg_matches(&command.try_get_matches_from(["", "ARCHIVE"])?)?;
    args.dry_run = dry_run;
    args.tuning = tuning.cloned().unwrap_or(args.tuning);
    Ok(Command::Col(ColCommand::Restore(args.into())))
}

/// Finish a partitioned job whose shares are all done
///
/// The command checks that the shares cover everything, and does the last stages: the count, references, the manifest,
/// --verify and --keep-last. It exits with 5 and the numbers of the shares that are missing. If the job is finished
/// already, it exits with the code of the job and runs no hook.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Example:\n  elysiactl jobs finish --run-id night-42 --checkpoint s3://backups/jobs"
)]
pub(crate) struct FinishArgs {
    /// The name of the job, as its tasks have it
    #[arg(long, value_name = "ID", value_parser = machines::run_id)]
    pub run_id: String,
    /// The checkpoint of its tasks
    #[arg(long, value_name = "DEST")]
    pub checkpoint: String,
    /// Confirm that this is the collection of the job, although its server has another address or cannot be recognised
    #[arg(long)]
    pub moved: bool,
    /// Give up if the backup is older than this [default: as for its tasks]
    #[arg(long, value_name = "TIME", value_parser = values::duration)]
    pub resume_within: Option<Duration>,
    #[command(flatten)]
    replicas: ReplicaFlags,
    #[command(flatten)]
    index_key: IndexKeyFlags,
    #[command(flatten)]
    keys: DecryptFlags,
    #[command(flatten)]
    pub tuning: TuningArgs,
}
