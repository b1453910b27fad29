//! Commands that name no job: `col restore --resume` continues the only unfinished restore, and otherwise the unfinished
//! jobs are listed with their commands.

use std::ffi::OsString;

use jiff::{SignedDuration, Timestamp};

use crate::cli::config::Purpose;
use crate::cli::config::address::Address;
use crate::cli::flags::draft::Draft;
use crate::cli::flags::job_commands::JobsCommand;
use crate::cli::flags::{self, Command, CommandLine, Environment};
use crate::cli::numbers;
use crate::cli::output::{Out, Paint};
use crate::cli::render::clean;
use crate::cli::run::checkpoint::JobPlace;
use crate::cli::run::{Done, Run, connect, jobs};
use crate::commands::Recorded;
use crate::commands::run::{RunState, RunStatus};
use crate::count::{counted, counted_of};
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Reporter as _};
use crate::job::JobKind;
use crate::journal::{State, StateDir, VERIFY};

/// A job that has rested for longer may be forgotten, so only its id continues it.
const RECENT: SignedDuration = SignedDuration::from_hours(7 * 24);

/// Turns `col restore --resume` into `jobs resume ID`, if there is no doubt about the job. Other lines stay as they are.
pub(super) fn complete(
    words: &[OsString],
    line: CommandLine,
    place: &JobPlace,
    environment: &Environment,
) -> (Vec<OsString>, CommandLine) {
    let is_bare = matches!(line.command, Command::Col(_))
        && line.command.lacks_job()
        && !line.command.is_dry_run();
    // If the jobs cannot be read, the list reports it.
    let resume = || {
        place.fetch(&line).ok().filter(Vec::is_empty)?;
        let jobs = StateDir::look(&place.path(&line, environment).ok()?);
        let [job] =
            <[State; 1]>::try_from(restores_to(&jobs, &server(&line, environment).ok()?).ok()?)
                .ok()?;
        let start = [
            words.first()?.clone(),
            "jobs".into(),
            "resume".into(),
            job.job.as_str().into(),
        ];
        let words = [
            &start[..],
            &Draft::of(words, environment)?.flags_without(implied(&job)),
        ]
        .concat();
        let resuming = CommandLine::parse(words.clone(), environment).ok()?;
        objection(&jobs, &job)
            .is_none()
            .then_some((job, words, resuming))
    };
    let Some((job, words, resuming)) = is_bare.then(resume).flatten() else {
        return (words.to_vec(), line);
    };
    // This comes before the screen, because the program may start itself again with the job's environment.
    if !line.output.quiet {
        Out::stderr(Paint::OFF).line(&clean(&format!("note: continuing {}", describe(&job))));
    }
    (words, resuming)
}

/// The flags of a restore that ask for what the job does anyway.
fn implied(job: &State) -> &'static [&'static str] {
    if VERIFY.is_in(job) {
        &["resume", "verify"]
    } else {
        &["resume"]
    }
}

/// A flag of this restore that `jobs resume` does not have.
fn other_flag(line: &CommandLine, job: &State) -> Option<String> {
    let program = flags::command();
    let resume = program.find_subcommand("jobs")?.find_subcommand("resume")?;
    let restore = program.find_subcommand("col")?.find_subcommand("restore")?;
    let given = restore
        .get_arguments()
        .filter(|it| line.given(it.get_id().as_str()).is_some());
    let is_other = |flag: &&str| {
        !implied(job).contains(flag) && resume.get_arguments().all(|it| it.get_long() != Some(flag))
    };
    given
        .filter_map(|it| it.get_long())
        .find(is_other)
        .map(str::to_owned)
}

/// The address that the flags, the environment and the profile name.
pub(super) fn server(line: &CommandLine, environment: &Environment) -> Result<Address> {
    Address::parse(
        &connect::settings(&line.globals, environment, Purpose::Read, None)?
            .reached()
            .url,
    )
}

/// The unfinished restores to a server, oldest first.
pub(super) fn restores_to(jobs: &StateDir, server: &Address) -> Result<Vec<State>> {
    let all = jobs.unsettled_jobs()?.into_iter().flat_map(|it| it.state);
    Ok(all
        .filter(|it| !it.is_done && is_restore(it) && is_at(it, server))
        .collect())
}

fn is_restore(job: &State) -> bool {
    let identity = &job.spec.identity;
    identity.kind == JobKind::Restore && !identity.is_drill() && !identity.is_repair()
}

fn is_at(job: &State, server: &Address) -> bool {
    let url = job
        .reached
        .as_ref()
        .map(|it| &it.url)
        .or(job.address.as_ref());
    url.is_some_and(|it| Address::parse(it).is_ok_and(|it| it.is_same_server(server)))
}

/// Why only its id continues a job.
fn objection(jobs: &StateDir, job: &State) -> Option<&'static str> {
    if !job
        .updated
        .parse()
        .is_ok_and(|it| Timestamp::now().duration_since(it) <= RECENT)
    {
        return Some("was last active over a week ago");
    }
    let is_own = Recorded::of_job(jobs, job).is_ok_and(|it| it.is_trusted);
    (!is_own).then_some("may belong to another user")
}

fn describe(job: &State) -> String {
    let identity = &job.spec.identity;
    let mut text = format!(
        "job {}: {} of `{}`",
        job.job,
        identity.noun(),
        job.collection()
    );
    if let ([archive], true) = (&job.archives[..], is_restore(job)) {
        text += &format!(" from `{}`", archive.rsplit('/').next().unwrap_or(archive));
    }
    text.extend(job.address.iter().map(|it| format!(" at {it}")));
    text.extend(
        job.updated
            .parse()
            .map(|it| format!(", last changed {}", numbers::time(it))),
    );
    text
}

/// Lists the jobs that the command may mean. It has not done what it was asked to, so it ends with a usage error.
pub(super) fn list(run: &Run) -> Result<Done> {
    let (jobs, command) = (run.jobs_with_shares()?, &run.line.command);
    let is_for_restores = matches!(command, Command::Col(_));
    let verb = if matches!(command, Command::Jobs(JobsCommand::Show(_))) {
        "show"
    } else {
        "resume"
    };
    let (all, mut lines) = (jobs::up_to_date(&jobs, jobs.unsettled_jobs()?), Vec::new());
    for listed in &all {
        let verb = if listed.is_running && verb == "resume" {
            "watch"
        } else {
            verb
        };
        lines.push(match &listed.state {
            Ok(job) if job.is_done || is_for_restores && !is_restore(job) => continue,
            Ok(job) => format!(
                "{}, {} done: `elysiactl jobs {verb} {}`",
                describe(job),
                counted_of(job.tally.accepted, job.total, "object"),
                job.job
            ),
            Err(error) => format!("job {} cannot be read: {error}", listed.id),
        });
        if run.line.output.json {
            run.screen
                .data_of("job", String::new, jobs::members(listed))?;
        }
    }
    let error = if is_for_restores {
        why_not_continued(run, &jobs)?
    } else {
        // A run can be interrupted between two of its jobs.
        let is_open = |it: &RunState| {
            it.status(&all) == RunStatus::Unfinished && it.members(&all).all(|job| job.is_done)
        };
        for it in RunState::all(&jobs)?.into_iter().filter(is_open) {
            let (id, collections) = (&it.id, counted(it.collections.len() as u64, "collection"));
            lines.push(format!(
                "run {id}: {} of {collections}: `elysiactl jobs {verb} {id}`",
                it.kind
            ));
        }
        let none = if lines.is_empty() {
            "; there is no unfinished job"
        } else {
            ""
        };
        format!("missing argument: <ID>{none}")
    };
    lines
        .iter()
        .for_each(|it| run.screen.event(&Event::Note(it)));
    Err(
        Error::new(Kind::Usage, error).with_hint(match (lines.is_empty(), is_for_restores) {
            (false, _) => "run the command that is listed with the job that you mean",
            (true, true) => {
                "to start a restore, name an archive, or pass --latest <COLLECTION> or --all"
            }
            (true, false) => "run `elysiactl jobs ls` for a list of all jobs",
        }),
    )
}

fn why_not_continued(run: &Run, jobs: &StateDir) -> Result<String> {
    let server = server(&run.line, &run.environment)?;
    Ok(match &restores_to(jobs, &server)?[..] {
        [] => format!("there is no unfinished restore for {server}"),
        [job] => match objection(jobs, job) {
            Some(why) => format!("job {} is not continued, because it {why}", job.job),
            None => match other_flag(&run.line, job) {
                Some(flag) => format!(
                    "job {} is not continued, because --{flag} needs the whole first command; `jobs resume` continues it without that flag",
                    job.job
                ),
                None => format!("job {} can only be continued by its id", job.job),
            },
        },
        several => format!(
            "there are {} unfinished restores for {server}",
            several.len()
        ),
    })
}
