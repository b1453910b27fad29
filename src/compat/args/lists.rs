//! Takes over the lists that the program's parser has expanded. A list in a pipe could not be read a second time.

use super::Command;
use super::backups::BackupsCommand;
use super::collections::ColCommand;
use crate::cli::flags::Command as Live;
use crate::cli::flags::backups::BackupsCommand as LiveBackups;
use crate::cli::flags::collections::ColCommand as LiveCol;

pub(super) fn take_expanded(command: &mut Command, live: Live) {
    match (command, live) {
        (Command::Col(command), Live::Col(live)) => of_collections(command, live),
        (Command::Backups(command), Live::Backups(live)) => of_backups(command, live),
        _ => {}
    }
}

fn of_collections(command: &mut ColCommand, live: LiveCol) {
    match (command, live) {
        (ColCommand::Ls(args), LiveCol::Ls(live)) => *args = live,
        (ColCommand::Show(args), LiveCol::Show(live)) => *args = live,
        (ColCommand::Rm(args), LiveCol::Rm(live)) => *args = live,
        (ColCommand::Backup(args), LiveCol::Backup(live)) => {
            args.names = live.names;
            args.exclude = live.exclude;
            args.tags = live.archive.tags;
            args.tenants = live.selection.tenants;
            args.subset = live.selection.subset;
        }
        (ColCommand::Restore(args), LiveCol::Restore(live)) => {
            args.latest = live.choice.selects_by_collection_name();
            args.files = live.files;
            args.names = live.names;
            args.tenants = live.selection.tenants;
            args.subset = live.selection.subset;
        }
        (ColCommand::Clear(args), LiveCol::Clear(live)) => {
            args.names = live.names;
            args.tenants = live.tenants;
            args.objects = live.objects;
        }
        (ColCommand::Copy(args), LiveCol::Copy(live)) => {
            args.ends = live.ends;
            args.exclude = live.exclude;
            args.names = live.names;
            args.server = live.server;
            args.tenants = live.selection.tenants;
            args.subset = live.selection.subset;
        }
        (ColCommand::Verify(args), LiveCol::Verify(live)) => {
            args.files = live.files;
        }
        _ => {}
    }
}

fn of_backups(command: &mut BackupsCommand, live: LiveBackups) {
    match (command, live) {
        (BackupsCommand::Ls(args), LiveBackups::Ls(live)) => {
            args.scope = live.scope;
            args.tags = live.tags;
        }
        (BackupsCommand::Check(args), LiveBackups::Check(live)) => {
            args.scope = live.scope;
        }
        (BackupsCommand::Prune(args), LiveBackups::Prune(live)) => {
            args.scope = live.scope;
            args.keep_tags = live.keep_tags;
        }
        _ => {}
    }
}
