//! `backups …`: hands each command to the module that carries it out.

mod deletion;
mod freshness;
mod listing;
mod retirement;
mod rows;

use super::{CommandContext, CommandOutcome, drill, keys, runs};
use crate::cli::flags::backups::{BackupsCommand, ScopeArgs, destination};
use crate::error::Result;
use crate::inventory::Scope;

pub(super) async fn run(run: &CommandContext, command: &BackupsCommand) -> Result<CommandOutcome> {
    match command {
        BackupsCommand::Ls(args) if args.runs => {
            runs::list(run, destination(&args.scope.from)?, scope(&args.scope)).await
        }
        BackupsCommand::Ls(args) => listing::list(run, args).await,
        BackupsCommand::Show(args) => listing::show(run, args).await,
        BackupsCommand::Check(args) => freshness::check(run, args).await,
        BackupsCommand::Prune(args) => deletion::prune(run, args).await,
        BackupsCommand::Rm(args) => deletion::remove(run, args).await,
        BackupsCommand::Drill(args) => drill::run(run, args).await,
        BackupsCommand::Rekey(args) => keys::rekey(run, args).await,
    }
}

fn scope(args: &ScopeArgs) -> Scope {
    Scope {
        collections: args.collections.clone(),
        cluster: args.cluster_label.clone(),
    }
}
