//! The commands that many hints print, each named after its subcommand, and the hints that several layers give.

use std::fmt::Display;

use super::{Flag, PrintedCommand, Verb, quoted};

pub(crate) fn jobs_resume(id: &impl Display) -> PrintedCommand {
    PrintedCommand::of(Verb::ResumeJob, id)
}

/// The clause of a hint that says how the unfinished restore `id` continues with archives that have moved.
pub(crate) fn hint_for_moved_archive(id: &impl Display) -> String {
    format!(
        "if the archive has moved, run `{}` with its new path, and repeat that flag for each further archive",
        jobs_resume(id).with([Flag::Open("use-archive", "FILE")])
    )
}

/// The hint for files of another program that belong to one collection. `files` is written for a shell.
pub(crate) fn hint_to_join_files(files: &str) -> String {
    format!(
        "to restore the parts of one collection as one job, run `cat {files} | {}` with the same flags if they are JSON lines; \
         for documents, write `jq -c '(.objects? // .)[]'` in the place of `cat`; for tables and `.jsonl` files, pass their folder",
        PrintedCommand::of(Verb::Restore, "-")
    )
}

/// These paths as words for a shell, or a placeholder if they are too many for a hint.
pub(crate) fn shell_words(paths: &[impl Display]) -> String {
    if !(2..=10).contains(&paths.len()) {
        return "<FILES>".to_owned();
    }
    Vec::from_iter(paths.iter().map(|it| quoted(&it.to_string()))).join(" ")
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

/// The hint for work that another process is doing. `otherwise` is the alternative to waiting.
pub(crate) fn hint_for_running_job(otherwise: &str) -> String {
    let watch = PrintedCommand::new(Verb::WatchJob);
    format!("wait until that process ends, or {otherwise}; `{watch}` shows its progress")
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
