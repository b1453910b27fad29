//! Begins the hint of a refused command with the unfinished job that its `--resume` may have meant.
//!
//! The slips are a job's id or target in the place of a source, and a forgotten target. Only the hint changes, so a
//! failure to read the jobs leaves the error as it is.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use crate::cli::flags::collections::ColCommand;
use crate::cli::flags::draft::DraftCommandLine;
use crate::cli::flags::restore::parse_renames;
use crate::cli::flags::{Command, CommandLine, Environment};
use crate::cli::run::checkpoint::JobStateLocation;
use crate::cli::run::{CommandContext, same_command, unfinished};
use crate::commands::read_first_command;
use crate::count::join_names_for_display;
use crate::error::{Error, Kind, Remedy};
use crate::job::JobKind;
use crate::journal::StateDir;
use crate::model::CollectionName;
use crate::printed::{self, PrintedCommand, Verb};
use crate::recorded::meant::{self, MeantJob, TypedWords};

/// The greatest number of jobs that one hint names.
const MAX_NAMED_JOBS: usize = 3;

/// A backup, a restore, a copy or a clear with `--resume`.
struct ResumingCommand<'a> {
    line: &'a CommandLine,
    environment: &'a Environment,
    kind: JobKind,
    operands: &'a [String],
    /// The values of `--name`.
    renames: &'a [String],
}

impl<'a> ResumingCommand<'a> {
    /// `None` for any other command.
    fn of(line: &'a CommandLine, environment: &'a Environment) -> Option<Self> {
        let Command::Col(command) = &line.command else {
            return None;
        };
        let (kind, flags, operands, renames) = match command {
            ColCommand::Backup(it) => (JobKind::Backup, &it.resume, &it.names, &[][..]),
            ColCommand::Restore(it) => (JobKind::Restore, &it.resume, &it.files, &it.names[..]),
            ColCommand::Copy(it) => (JobKind::Copy, &it.resume, &it.ends, &it.names[..]),
            ColCommand::Clear(it) => (JobKind::Clear, &it.resume, &it.names, &[][..]),
            _ => return None,
        };
        flags.resume.then_some(ResumingCommand {
            line,
            environment,
            kind,
            operands,
            renames,
        })
    }

    /// True if a slip can cause `error`: a source is not found or is no valid name, or the target exists. Other errors
    /// would stop the unfinished job too.
    fn may_have_slipped(&self, error: &Error) -> bool {
        let is_invalid = |word: &String| CollectionName::parse(word).is_err();
        match error.kind() {
            Kind::NotFound => true,
            Kind::Usage => self.operands.iter().any(is_invalid),
            _ => error.remedy() == Some(&Remedy::MergeOrChooseTarget),
        }
    }

    /// What the command that has failed with `error` has named. `archives` are those that its words have selected.
    fn typed_words(&self, error: &Error, archives: &[PathBuf]) -> Option<TypedWords> {
        // A profile or `latest` may precede a name.
        let bare = |word: &String| word.rsplit(':').next().map(str::to_owned);
        let mut names = Vec::from_iter(self.operands.iter().filter_map(bare));
        names.extend(parse_renames(self.renames).into_iter().map(|(_, new)| new));

        let paths = self.operands.iter().map(Path::new);
        let paths = paths.chain(archives.iter().map(PathBuf::as_path));
        let names_profile =
            self.kind == JobKind::Copy && self.operands.iter().any(|it| it.contains(':'));
        let server = if names_profile {
            None
        } else {
            Some(unfinished::configured_server_address(self.line, self.environment).ok()?)
        };
        Some(TypedWords {
            kind: self.kind,
            names,
            paths: paths.flat_map(crate::live::lookup::absolute_path).collect(),
            server,
            lacks_collection: error.kind() == Kind::NotFound && self.kind != JobKind::Restore,
        })
    }

    /// The hint of `error` with the meant jobs in front. `None` if there are none, or if the error names one already.
    fn hint(
        &self,
        error: &Error,
        place: &JobStateLocation,
        archives: &[PathBuf],
    ) -> Option<String> {
        let jobs = StateDir::look(&place.path(self.line, self.environment).ok()?);
        let typed = self.typed_words(error, archives)?;
        let found = meant::by_typed_words(&jobs, &typed, read_first_command).ok()?;
        let old = error.hint().unwrap_or_default();
        let is_named = |job: &MeantJob| {
            let commands = [printed::jobs_resume(&job.id), printed::jobs_cancel(&job.id)];
            commands.iter().any(|it| old.contains(&it.to_string()))
        };
        if found.is_empty() || found.iter().any(is_named) {
            return None;
        }

        let mut clauses = Vec::from_iter(found.iter().take(MAX_NAMED_JOBS).map(advice_for_job));
        clauses.extend(error.hint().map(|it| format!("otherwise, {it}")));
        Some(clauses.join("; "))
    }
}

fn advice_for_job(job: &MeantJob) -> String {
    let id = &job.id;
    let collections = Vec::from_iter(job.collections.iter().map(String::as_str));
    let collections = join_names_for_display(&collections);
    let subject = match job.kind {
        JobKind::Backup | JobKind::Clear => format!("the {} of `{collections}`", job.kind),
        JobKind::Restore | JobKind::Copy => format!("the {} into `{collections}`", job.kind),
    };
    if job.is_running {
        let watch = PrintedCommand::of(Verb::WatchJob, id);
        format!("{subject} is still running; to watch it, run `{watch}`")
    } else {
        let resume = printed::jobs_resume(id);
        let remark = job.loss_remark;
        format!("{subject} is unfinished{remark}; to continue it, run `{resume}`")
    }
}

/// Adds the meant jobs to the `error` of a command that has started no job. `archives` are those that a restore has
/// selected, if it got that far.
pub(super) fn mention_in_refusal(
    run: &CommandContext,
    error: Error,
    archives: &[PathBuf],
) -> Error {
    if run.screen.started_jobs().is_empty()
        && error.remedy() != Some(&Remedy::FinishOtherJob)
        && let Some(command) = ResumingCommand::of(&run.line, &run.environment)
        && command.may_have_slipped(&error)
        && let Some(hint) = command.hint(&error, &run.place, archives)
    {
        return error.with_remedy(Remedy::FinishOtherJob, hint);
    }
    error
}

/// Adds the meant jobs to the `error` of a command whose `words` are invalid, if its operands are the cause.
pub(super) fn mention_in_invalid_line(
    words: &[OsString],
    environment: &Environment,
    error: Error,
) -> Error {
    let hint = || {
        let draft = DraftCommandLine::of(words, environment)?;
        let operands = draft.positional_arguments();
        if operands.is_empty() || !draft.is_flag_set("resume") {
            return None;
        }

        // The line without its operands says where the jobs and the server are.
        let mut rest = vec![words.first()?.clone()];
        rest.extend(draft.path.split(' ').map(OsString::from));
        rest.extend(draft.typed_flags_except(&[]));
        let line = CommandLine::parse(rest, environment).ok()?;
        let command = ResumingCommand {
            operands: &operands,
            ..ResumingCommand::of(&line, environment)?
        };
        let lacks_target =
            command.kind == JobKind::Copy && operands.len() == 1 && !draft.is_flag_set("to");
        if !lacks_target && !command.may_have_slipped(&error) {
            return None;
        }

        let place = JobStateLocation::default();
        same_command::set_printed_command_locations(&line, environment, &place);
        command.hint(&error, &place, &[])
    };
    match hint() {
        Some(hint) => error.with_remedy(Remedy::FinishOtherJob, hint),
        None => error,
    }
}
