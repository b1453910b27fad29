//! Commands that name no job. `col backup --resume` and `col restore --resume` continue the only unfinished job of their
//! kind. At a terminal, `jobs resume` continues the only unfinished job, and `jobs show` shows that or the last one. In any
//! doubt, and for `col clear --resume` and `col copy --resume`, the unfinished jobs are listed with their commands.

use std::ffi::OsString;
use std::io::IsTerminal as _;

use crate::cli::config::Purpose;
use crate::cli::config::address::Address;
use crate::cli::flags::backups::destination;
use crate::cli::flags::draft::DraftCommandLine;
use crate::cli::flags::job_commands::{JobsCommand, ResumeWithoutNames};
use crate::cli::flags::{self, Command, CommandLine, Environment};
use crate::cli::numbers;
use crate::cli::output::{Out, Paint};
use crate::cli::render::clean;
use crate::cli::run::checkpoint::JobStateLocation;
use crate::cli::run::{CommandContext, CommandOutcome, connect, jobs};
use crate::commands::read_first_command;
use crate::count::{counted, counted_of};
use crate::error::{Error, Kind, Remedy, Result};
use crate::job::JobKind;
use crate::journal::{State, StateDir};
use crate::printed::{self, PrintedCommand, Verb};
use crate::recorded::continued::{self, NeedsId, NotContinued};
use crate::recorded::{ExactKind, JobList, RecordedJob, RunState, named, unfinished};

/// Turns a command without a job into `jobs resume ID` or `jobs show ID`, if there is no doubt about the job. Other lines
/// stay as they are.
pub(super) fn fill_in_unfinished_job(
    words: &[OsString],
    mut line: CommandLine,
    place: &JobStateLocation,
    environment: &Environment,
) -> (Vec<OsString>, CommandLine) {
    let earlier = ResumeWithoutNames::from_variable(environment.get(ResumeWithoutNames::VARIABLE));
    line.command.set_resume_without_names(earlier);

    let is_bare = line.command.lacks_job_id() && !line.command.is_dry_run();
    // If the jobs cannot be read, the list reports it.
    let completed = || {
        let is_show = matches!(line.command, Command::Jobs(JobsCommand::Show(_)));
        if matches!(line.command, Command::Jobs(_)) && !may_guess_job(&line) {
            return None;
        }
        let unreadable = place.fetch_jobs_before_screen_opens(&line).ok()?;
        if unreadable.iter().any(|it| may_hide_meant_job(&line, it)) {
            return None;
        }
        let jobs = StateDir::look(&place.path(&line, environment).ok()?);
        let (id, job) = if is_show {
            (named::job_to_show(&jobs).ok()??, None)
        } else {
            let job = job_to_resume(&jobs, &line, environment).ok()?.ok()?;
            (job.job.clone(), Some(job))
        };

        let verb = if is_show { "show" } else { "resume" };
        let start = [
            words.first()?.clone(),
            "jobs".into(),
            verb.into(),
            id.as_str().into(),
        ];
        let flags = DraftCommandLine::of(words, environment)?.typed_flags_except(
            job.as_ref()
                .map_or(&[], |it| flags_honoured_by_jobs_resume(&line, it)),
        );
        let words = [&start[..], &flags].concat();

        let mut completed = CommandLine::parse(words.clone(), environment).ok()?;
        completed
            .command
            .set_resume_without_names(ResumeWithoutNames {
                is_typed: !matches!(line.command, Command::Jobs(_)),
                adds_verify: line.given_flag_values("verify").is_some(),
            });
        Some((job, words, completed))
    };

    let Some((resumed, words, completed)) = is_bare.then(completed).flatten() else {
        return (words.to_vec(), line);
    };

    // This comes before the screen, because the program may start itself again with the job's environment.
    if !line.output.quiet
        && let Some(job) = resumed
    {
        Out::stderr(Paint::OFF).line(&clean(&format!(
            "note: continuing {}",
            job_description(&job)
        )));
    }
    (words, completed)
}

/// True if the command `line` may mean a job that cannot be read because of this `error`. Only a restore or a clear
/// encrypts its checkpoint for the key of an archive.
fn may_hide_meant_job(line: &CommandLine, error: &Error) -> bool {
    line.command.kind_to_resume() != Some(JobKind::Backup)
        || error.remedy() != Some(&Remedy::PassArchiveKey)
}

/// True if this `jobs` command may choose a job by itself, because a person has typed it. A script that has lost its id
/// must fail, and so must a command that discards work or answers a question in advance.
fn may_guess_job(line: &CommandLine) -> bool {
    let is_risky =
        matches!(&line.command, Command::Jobs(JobsCommand::Resume(it)) if it.restart || it.force);
    std::io::stdin().is_terminal() && !line.output.json && !line.output.no_input && !is_risky
}

/// The job that a command without an id continues, or the reason why there is none.
fn job_to_resume(
    jobs: &StateDir,
    line: &CommandLine,
    environment: &Environment,
) -> Result<Result<State, String>> {
    let server = configured_server_address(line, environment)?;
    let kind = line.command.kind_to_resume();
    let found = continued::without_arguments(jobs, kind, &server, read_first_command)?;
    Ok(found.map_err(|why| explain_no_job_to_resume(why, kind, &server)))
}

fn explain_no_job_to_resume(why: NotContinued, kind: Option<JobKind>, server: &Address) -> String {
    let noun = kind.map_or("job".to_owned(), |kind| kind.to_string());
    match why {
        NotContinued::NoneAnywhere => format!("there is no unfinished {noun}"),
        NotContinued::NeverGuessed => {
            format!("a {noun} continues only by its id, or with its whole first command")
        }
        NotContinued::OnlyAtOtherServers => format!(
            "this command is for {server}, and only its id continues a {noun} of another server"
        ),
        NotContinued::NoneAtServer => format!("there is no unfinished {noun} for {server}"),
        NotContinued::RunBetweenJobs => {
            "a run that was interrupted between two jobs can only be continued by its id".to_owned()
        }
        NotContinued::Several(count) => {
            format!("there are {count} unfinished {noun}s for {server}")
        }
        NotContinued::NeedsId(job, why) => {
            let why = match why {
                NeedsId::DeletesObjects => "deletes objects",
                NeedsId::NotRecent => "was last active over a week ago",
                NeedsId::PrecedesDeletion => "is the backup before a deletion, which would follow",
                NeedsId::NotTrusted => "may belong to another user",
            };
            format!("job {job} is not continued, because it {why}")
        }
    }
}

/// Prints a note for each unfinished backup of this server that a backup with `--resume` has not continued, such as one
/// into another folder. If the backup has failed, `failed_at` is its destination. The jobs there get no note, because
/// the error covers them.
pub(super) fn mention_other_unfinished_backups(
    run: &CommandContext,
    address: &str,
    failed_at: Option<&str>,
) -> Result<()> {
    let jobs = run.read_only_state_dir()?;
    for job in unfinished::resumable_backups(&jobs, &Address::parse(address)?)? {
        let identity = &job.spec.identity;
        if failed_at != Some(identity.target.as_str()) {
            run.screen.note(&format!(
                "the backup of `{}` into `{}` is still unfinished; to continue it, run `{}`",
                job.collection(),
                identity.target,
                printed::jobs_resume(&job.job)
            ));
        }
    }
    Ok(())
}

/// The flags of a backup or a restore that `jobs resume` honours although it has no such flags itself.
fn flags_honoured_by_jobs_resume(line: &CommandLine, job: &State) -> &'static [&'static str] {
    let output = line.given_flag_values("output").and_then(|words| {
        crate::live::lookup::absolute_path(&destination(words.first()?.to_str()?).ok()?).ok()
    });
    if output.as_ref() == Some(&job.spec.identity.target) {
        &["resume", "verify", "output"]
    } else {
        &["resume", "verify"]
    }
}

/// A flag of this backup or restore that `jobs resume` does not have.
fn flag_unsupported_by_jobs_resume(line: &CommandLine, job: &State) -> Option<String> {
    let program = flags::command();
    let resume = program.find_subcommand("jobs")?.find_subcommand("resume")?;
    let typed = program
        .find_subcommand("col")?
        .find_subcommand(line.command.kind_to_resume()?.to_string())?;
    let given = typed
        .get_arguments()
        .filter(|it| line.given_flag_values(it.get_id().as_str()).is_some());
    let is_other = |flag: &&str| {
        !flags_honoured_by_jobs_resume(line, job).contains(flag)
            && resume.get_arguments().all(|it| it.get_long() != Some(flag))
    };
    given
        .filter_map(|it| it.get_long())
        .find(is_other)
        .map(str::to_owned)
}

/// The address that the flags, the environment and the profile name.
pub(super) fn configured_server_address(
    line: &CommandLine,
    environment: &Environment,
) -> Result<Address> {
    Address::parse(
        &connect::resolve_settings(&line.globals, environment, Purpose::Read, None)?
            .reached()
            .url,
    )
}

fn job_description(job: &State) -> String {
    let identity = &job.spec.identity;
    let mut text = format!(
        "job {}: {} of `{}`",
        job.job,
        ExactKind::of(identity).noun(),
        job.collection()
    );
    if let [archive] = &job.archives[..]
        && ExactKind::of(identity) == ExactKind::Restore
    {
        text += &format!(" from `{}`", archive.rsplit('/').next().unwrap_or(archive));
    }
    text.extend(job.address.iter().map(|it| format!(" at {it}")));
    text.extend(
        RecordedJob::of(job)
            .updated_at()
            .map(|it| format!(", last changed {}", numbers::format_utc_time(it))),
    );
    text
}

/// Lists the jobs that the command may mean. It has not done what it was asked to, so it ends with a usage error.
pub(super) fn list_candidate_jobs_and_fail(run: &CommandContext) -> Result<CommandOutcome> {
    let jobs = run.state_dir_with_partition_progress()?;
    let command = &run.line.command;
    let kind = command.kind_to_resume();

    let mut offered = Vec::new();
    let verb = if matches!(command, Command::Jobs(JobsCommand::Show(_))) {
        Verb::ShowJob
    } else {
        Verb::ResumeJob
    };
    let all = JobList::with_work_left(&jobs)?.with_latest_counts(&jobs);
    let mut lines = Vec::new();
    let mut resumable = Vec::new();
    for listed in continued::candidates(&jobs, &all, kind, read_first_command) {
        let verb = if listed.is_running && verb == Verb::ResumeJob {
            Verb::WatchJob
        } else {
            verb
        };
        lines.push(match &listed.state {
            Ok(job) => format!(
                "{}, {} done{}: `{}`",
                job_description(job),
                counted_of(job.tally.accepted, job.total, "object"),
                RecordedJob::of(job).loss_remark(),
                PrintedCommand::of(verb, &job.job)
            ),
            Err(error) => format!("job {} cannot be read: {error}", listed.id),
        });
        offered.extend(listed.state.iter().map(|it| (verb, it.job.clone())));
        if verb == Verb::ResumeJob {
            resumable.extend(listed.state.iter().map(RecordedJob::of));
        }
        if run.line.output.json {
            run.screen
                .data_of("job", String::new, jobs::job_as_json(listed))?;
        }
    }

    let runs = RunState::between_jobs(&jobs, &all, kind)?;
    for it in &runs {
        let id = &it.id;
        let collections = counted(it.collections.len() as u64, "collection");
        lines.push(format!(
            "run {id}: {} of {collections}{}: `{}`",
            it.kind,
            RecordedJob::loss_remark_of_any(it.members(&JobList::for_run(&jobs, id)?)),
            PrintedCommand::of(verb, id)
        ));
        offered.push((verb, id.clone()));
    }

    let is_resume = kind.is_some() || verb == Verb::ResumeJob && may_guess_job(&run.line);
    let error = if kind.is_none() && lines.is_empty() {
        "missing argument: <ID>; there is no unfinished job".to_owned()
    } else if is_resume {
        why_not_continued(run, &jobs)?
    } else {
        "missing argument: <ID>".to_owned()
    };
    lines.iter().for_each(|it| run.screen.note(it));

    let mut hint = match (&offered[..], kind) {
        ([(Verb::ResumeJob, id)], _) => {
            let remark = resumable.first().map_or("", |it| it.loss_remark());
            format!("to continue it, run `{}`{remark}", printed::jobs_resume(id))
        }
        ([_, ..], _) => "run the command that is listed with the job that you mean".to_owned(),
        ([], None) => format!("run `{}` for a list of all jobs", printed::jobs_ls()),
        ([], Some(JobKind::Restore)) => {
            format!(
                "to start a restore, name an archive, or pass --latest <COLLECTION> or --all; `{}` shows how an earlier one has ended",
                printed::jobs_ls()
            )
        }
        ([], Some(JobKind::Backup)) => "name the collections to back up, or pass --all".to_owned(),
        ([], Some(kind)) => format!("to start a {kind}, name its collections"),
    };
    if is_resume && may_server_have_moved(run, &resumable, &runs)? {
        hint += "; if that server now has this address, also pass --url, --grpc-url and --moved";
    }
    Err(Error::new(Kind::Usage, error).with_hint(hint))
}

/// True if there are `jobs` or `runs` whose only server may have moved, and none of them is at the command's address.
fn may_server_have_moved(
    command: &CommandContext,
    jobs: &[RecordedJob<'_>],
    runs: &[RunState],
) -> Result<bool> {
    if runs.is_empty() && jobs.iter().all(|job| job.kind().has_source_server()) {
        return Ok(false);
    }
    let here = configured_server_address(&command.line, &command.environment)?;
    Ok(!jobs.iter().any(|job| job.is_at_host_and_port(&here))
        && !runs.iter().any(|run| run.is_at_host_and_port(&here)))
}

fn why_not_continued(run: &CommandContext, jobs: &StateDir) -> Result<String> {
    let job = match job_to_resume(jobs, &run.line, &run.environment)? {
        Ok(job) => job,
        Err(why) => return Ok(why),
    };
    Ok(match flag_unsupported_by_jobs_resume(&run.line, &job) {
        Some(flag) => format!(
            "job {} is not continued, because --{flag} needs the whole first command; `jobs resume` continues it without that flag",
            job.job
        ),
        None => format!("job {} can only be continued by its id", job.job),
    })
}
