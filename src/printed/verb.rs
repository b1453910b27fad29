//! The subcommands of printed commands, and which flags of the running command each one needs.

use super::Flag;
use super::origin::Origin;

/// The subcommand of a printed command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    Backup,
    Restore,
    /// `col restore --retry-rejects`, whose operand is a job.
    RetryRejects,
    Copy,
    Create,
    Clear,
    Remove,
    List,
    Show,
    Check,
    Verify,
    Health,
    Status,
    /// `config init --force`, which changes a profile.
    ChangeProfile,
    ListArchives,
    Prune,
    RemoveArchive,
    Drill,
    ListJobs,
    ShowJob,
    WatchJob,
    ResumeJob,
    CancelJob,
    /// `jobs cancel` for a job that cannot say which server it has used.
    CancelDamagedJob,
    FinishJob,
    PruneJobs,
    /// The running command with all its arguments.
    Same,
}

impl Verb {
    pub(super) fn words(self) -> &'static str {
        match self {
            Verb::Backup => " col backup",
            Verb::Restore => " col restore",
            Verb::RetryRejects => " col restore --retry-rejects",
            Verb::Copy => " col copy",
            Verb::Create => " col create",
            Verb::Clear => " col clear",
            Verb::Remove => " col rm",
            Verb::List => " col ls",
            Verb::Show => " col show",
            Verb::Check => " col check",
            Verb::Verify => " col verify",
            Verb::Health => " health",
            Verb::Status => " status",
            Verb::ChangeProfile => " config init --force",
            Verb::ListArchives => " backups ls",
            Verb::Prune => " backups prune",
            Verb::RemoveArchive => " backups rm",
            Verb::Drill => " backups drill",
            Verb::ListJobs => " jobs ls",
            Verb::ShowJob => " jobs show",
            Verb::WatchJob => " jobs watch",
            Verb::ResumeJob => " jobs resume",
            Verb::CancelJob | Verb::CancelDamagedJob => " jobs cancel",
            Verb::FinishJob => " jobs finish",
            Verb::PruneJobs => " jobs prune",
            Verb::Same => "",
        }
    }

    /// Those of the running command's flags that this subcommand needs.
    pub(super) fn needed_flags(self, origin: &Origin) -> Vec<&[Flag]> {
        let Origin { server, places, .. } = origin;
        match self {
            Verb::Same => Vec::new(),
            // A job has recorded its server and its keys.
            Verb::RetryRejects
            | Verb::ListJobs
            | Verb::ShowJob
            | Verb::WatchJob
            | Verb::ResumeJob
            | Verb::CancelJob
            | Verb::FinishJob
            | Verb::PruneJobs => vec![&places.jobs],
            Verb::CancelDamagedJob => vec![&server.profile, &server.connection, &places.jobs],
            Verb::Prune | Verb::RemoveArchive | Verb::ChangeProfile => vec![&server.profile],
            Verb::ListArchives => vec![&places.archives, &server.profile],
            // A drill runs on another server.
            Verb::Drill | Verb::Verify => vec![&server.profile, &server.keys],
            Verb::Restore => vec![
                &server.profile,
                &server.connection,
                &server.keys,
                &places.new_jobs,
            ],
            Verb::Copy => vec![
                &server.profile,
                &server.connection,
                &server.target,
                &places.new_jobs,
            ],
            Verb::Status => vec![
                &places.archives,
                &places.label,
                &server.profile,
                &server.connection,
                &server.keys,
                &places.jobs,
            ],
            Verb::Backup
            | Verb::Create
            | Verb::Clear
            | Verb::Remove
            | Verb::List
            | Verb::Show
            | Verb::Check
            | Verb::Health => vec![&server.profile, &server.connection],
        }
    }
}
