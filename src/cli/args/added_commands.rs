//! Commands that are no variants of the public enums: a new variant would break programs that match these enums.
//!
//! Each has a released command as its stand-in, which tells the rest of the program whether it runs a job and whether it
//! is a dry run.

use std::num::NonZeroU32;

use clap::{ArgMatches, Args, FromArgMatches, Subcommand};

use super::backups::ScopeArgs;
use super::collections::ColCommand;
use super::job::{ResumeArgs, TuningArgs};
use super::keys::{DecryptFlags, KeyCommand, RekeyArgs};
use super::restore::RestoreArgs;
use super::{Command, values};
use crate::error::Result;

const GROUP: &str = "backups";
const KEY: &str = "key";

// The commands below `backups` and `key`. A doc comment would replace the description of that command.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum AddedCommand {
    Drill(Box<DrillArgs>),
    Rekey(RekeyArgs),
    #[command(skip)]
    Key(KeyCommand),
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
            _ => group,
        })
}

impl AddedCommand {
    /// The added command that the matches of the whole program name, if any.
    pub(super) fn of(matches: &ArgMatches) -> Result<Option<Self>, clap::Error> {
        if let Some(key) = matches.subcommand_matches(KEY) {
            return Ok(Some(AddedCommand::Key(KeyCommand::from_arg_matches(key)?)));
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
            AddedCommand::Rekey(args) => args.scope.expand(),
            AddedCommand::Key(_) => Ok(()),
        }
    }

    pub(super) fn stand_in(&self) -> Result<Command, clap::Error> {
        match self {
            AddedCommand::Drill(args) => {
                let restore = RestoreArgs::augment_args(clap::Command::new(""));
                let plain = restore.try_get_matches_from(["", "ARCHIVE"])?;
                let restore = RestoreArgs {
                    dry_run: args.dry_run,
                    tuning: args.tuning.clone(),
                    ..RestoreArgs::from_arg_matches(&plain)?
                };
                Ok(Command::Col(ColCommand::Restore(restore.into())))
            }
            AddedCommand::Rekey(_) | AddedCommand::Key(_) => Ok(Command::Health),
        }
    }
}
