//! The commands that many hints print. Each function is named after its subcommand.

use std::fmt::Display;

use super::{Flag, PrintedCommand, Verb};

pub(crate) fn jobs_resume(id: &impl Display) -> PrintedCommand {
    PrintedCommand::of(Verb::ResumeJob, id)
}

pub(crate) fn jobs_cancel(id: &impl Display) -> PrintedCommand {
    PrintedCommand::of(Verb::CancelJob, id)
}

pub(crate) fn jobs_show(id: &impl Display) -> PrintedCommand {
    PrintedCommand::of(Verb::ShowJob, id)
}

pub(crate) fn jobs_watch(id: &impl Display) -> PrintedCommand {
    PrintedCommand::of(Verb::WatchJob, id)
}

pub(crate) fn jobs_ls() -> PrintedCommand {
    PrintedCommand::new(Verb::ListJobs)
}

pub(crate) fn backups_ls() -> PrintedCommand {
    PrintedCommand::new(Verb::ListArchives)
}

pub(crate) fn col_ls() -> PrintedCommand {
    PrintedCommand::new(Verb::List)
}

/// `col verify --salvage`, in which the user fills in the archive and the destination.
pub(crate) fn verify_salvage() -> PrintedCommand {
    verify_any_archive().with([Flag::Open("salvage", "DEST")])
}

/// `col verify --reseal`, in which the user fills in the archive.
pub(crate) fn verify_reseal() -> PrintedCommand {
    verify_any_archive().with([Flag::Reseal])
}

fn verify_any_archive() -> PrintedCommand {
    PrintedCommand {
        words: vec!["<ARCHIVE>".to_owned()],
        ..PrintedCommand::new(Verb::Verify)
    }
}
