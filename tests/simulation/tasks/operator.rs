//! Carries out one task as an operator would. Messages only supply the next command; exit codes and the server decide.

use std::process::Command;
use std::sync::Arc;

use elysiactl::weaviate::Connection;
use support::program::{Ended, World, start};

use super::draw::{Draw, Inactive, Policy, Recovery, Verb};
use super::expected::Expected;
use super::model::Model;
use super::relay::{Relay, Trap};
use super::server::Server;
use super::{expected, refusals, scene};

/// The error says what went wrong.
type Judged<T = ()> = Result<T, String>;

struct Operator<'a> {
    draw: &'a Draw,
    world: &'a World,
    trap: Arc<Trap>,
    rest: Relay,
    grpc: Relay,
    server: Server<'a>,
    /// Every command so far, with its output.
    transcript: String,
}

/// Returns how the task has ended, for the figures. An error has all commands and their output.
pub fn carry_out(draw: &Draw, world: &World, server: &Connection) -> Judged<&'static str> {
    let trap = Arc::default();
    let mut operator = Operator {
        draw,
        world,
        rest: Relay::to(&server.url, &trap),
        grpc: Relay::to(server.grpc_url.as_ref().unwrap(), &trap),
        trap,
        server: Server::new(draw, &server.url),
        transcript: String::new(),
    };
    let ending = operator
        .set_scene()
        .and_then(|before| operator.do_task(&before));
    ending.map_err(|why| {
        format!(
            "{why}\n{}",
            operator.transcript.replace(&operator.server.prefix, "")
        )
    })
}

impl Operator<'_> {
    /// Returns what the server holds when the task begins.
    fn set_scene(&mut self) -> Judged<Model> {
        let (draw, mut now) = (self.draw, scene::at_backup(self.draw));
        let mut history = scene::history(draw).into_iter();
        self.server.change(&Model::default(), &now);
        if draw.verb.is_restore() {
            let backup = format!(
                "col backup {} -o backups --activate-tenants --format {}",
                names(draw),
                draw.format
            );
            exits("the backup", &self.run(&backup), &[0])?;
            self.check_active("the backup", &now)?;
        } else if draw.verb == Verb::Sync {
            exits(
                "the first sync",
                &self.run(&format!("{} --activate-tenants", bare_command(draw))),
                &[0],
            )?;
            now = history.next().unwrap();
            self.check_active("the first sync", &now)?;
        }
        for next in history {
            self.server.change(&now, &next);
            now = next;
        }
        Ok(now)
    }

    fn do_task(&mut self, before: &Model) -> Judged<&'static str> {
        let (draw, command) = (self.draw, command(self.draw));
        let refusals = refusals::due(draw, before);
        let codes = Vec::from_iter(refusals.iter().map(|it| it.exit_code));
        let mut foreseen = codes.clone();
        foreseen.extend(refusals.iter().all(|it| !it.shows_in_dry_run).then_some(0));
        exits(
            "the dry run",
            &self.run(&format!("{command} --dry-run")),
            &foreseen,
        )?;
        self.check_active("the dry run", before)?;
        if let Some(refusal) = refusals.first() {
            exits("the job", &self.run(&command), &codes)?;
            return self.check("the refusal", before).map(|()| refusal.reason);
        }

        let expected = expected::after(draw, before);
        let (mut ended, recovery) = self.run_interrupted(&command);
        match recovery {
            Some(Recovery::Cancel) => {
                return self.cancel(before, &expected.model).map(|()| "cancelled");
            }
            Some(recovery) => ended = self.resume(&command, recovery, &ended),
            None => {}
        }
        exits(
            if recovery.is_some() {
                "the resume"
            } else {
                "the job"
            },
            &ended,
            &[expected.exit_code],
        )?;
        self.check("the job", &expected.model)?;
        if draw.verb == Verb::Clear {
            self.undo(&expected::after_undo(before, &expected.model))?;
        }
        self.check_no_job_is_left()?;
        Ok(if recovery.is_some() {
            "resumed"
        } else {
            "done"
        })
    }

    /// Also returns what the operator does next, if a signal has stopped the job.
    fn run_interrupted(&mut self, words: &str) -> (Ended, Option<Recovery>) {
        let Some(interruption) = self.draw.interruption else {
            return (self.run(words), None);
        };
        let (running, has_struck) = self.trap.run(|| start(self.process(words)), interruption);
        let ended = self.record(words, running.wait());
        let is_stopped = has_struck && matches!(ended.code, None | Some(4));
        (ended, is_stopped.then_some(interruption.recovery))
    }

    fn resume(&mut self, command: &str, recovery: Recovery, stopped: &Ended) -> Ended {
        // A restart is for a command of which no job has finished.
        let is_one_job = self.draw.sources().len() == 1;
        // The manual says to resume a merge that keeps existing objects, because a new one does not add their references.
        let may_restart =
            is_one_job && matches!(self.draw.verb.policy(), None | Some(Policy::Overwrite));
        if recovery == Recovery::Restart && may_restart && !self.unfinished().is_empty() {
            return self.run(&format!("{command} --restart"));
        }
        // `jobs resume` with the id of one job does not start the other jobs of a command.
        let job = self.unfinished().pop().filter(|_| is_one_job);
        let by_id = printed(&stopped.stderr, "jobs resume ")
            .pop()
            .or(job.map(|it| format!("jobs resume {it}")));
        let by_id = by_id.filter(|_| recovery == Recovery::Printed);
        self.run(&by_id.unwrap_or_else(|| format!("{command} --resume")))
    }

    /// A clear that was started over has printed two commands, and the first one has all objects.
    fn undo(&mut self, expected: &Expected) -> Judged {
        if let Some(undo) = printed(&self.transcript, "col restore ").first() {
            exits(
                "the undo",
                &self.run(&format!("{undo} --force")),
                &[expected.exit_code],
            )?;
        }
        self.check("the undo", &expected.model)
    }

    /// A cancelled job may have done any part of its work, but nothing else, and existing tenants have their states again.
    fn cancel(&mut self, before: &Model, after: &Model) -> Judged {
        for job in self.unfinished() {
            exits(
                "the cancel",
                &self.run(&format!("jobs cancel {job} --force")),
                &[0],
            )?;
        }
        let found = self.server.read();
        let halfway = expected::halfway(before, after, &found);
        has_none("the cancel", found.differences(&[before, after, &halfway]))?;
        self.check_no_job_is_left()
    }

    fn check(&self, step: &str, expected: &Model) -> Judged {
        has_none(step, self.server.read().differences(&[expected]))
    }

    fn check_active(&self, step: &str, expected: &Model) -> Judged {
        let expected = expected.clone().without_inactive_objects();
        has_none(step, self.server.read_active().differences(&[&expected]))
    }

    fn check_no_job_is_left(&self) -> Judged {
        self.unfinished()
            .pop()
            .map_or(Ok(()), |job| Err(format!("job {job} is left unfinished")))
    }

    fn unfinished(&self) -> Vec<String> {
        let jobs = self.world.jobs().into_iter().filter(|it| !it.is_done);
        jobs.map(|it| it.job.to_string()).collect()
    }

    /// `@` stands for the prefix of the names.
    fn process(&self, words: &str) -> Command {
        let mut command = self.world.command("");
        command
            .args(shlex::split(&words.replace('@', &self.server.prefix)).unwrap())
            .env("WEAVIATE_URL", self.rest.url())
            .env("WEAVIATE_GRPC_URL", self.grpc.url())
            .env("ELYSIACTL_RETRY_FOR", "20s");
        command
    }

    fn run(&mut self, words: &str) -> Ended {
        self.record(words, start(self.process(words)).wait())
    }

    fn record(&mut self, words: &str, ended: Ended) -> Ended {
        let words = words.replace('@', "");
        self.transcript += &format!("$ elysiactl {words}\n{}-> {:?}\n", ended.stderr, ended.code);
        ended
    }
}

fn exits(step: &str, ended: &Ended, codes: &[i32]) -> Judged {
    if ended.code.is_some_and(|it| codes.contains(&it)) {
        return Ok(());
    }
    Err(format!(
        "{step} exits with {:?} instead of {codes:?}",
        ended.code
    ))
}

fn has_none(step: &str, differences: Vec<String>) -> Judged {
    if differences.is_empty() {
        return Ok(());
    }
    Err(format!("after {step}: {}", differences.join("\n  ")))
}

/// The commands in backticks that begin with these words.
fn printed(output: &str, start: &str) -> Vec<String> {
    let commands = output
        .split('`')
        .filter_map(|it| it.strip_prefix("elysiactl "));
    commands
        .filter(|it| it.starts_with(start))
        .map(str::to_owned)
        .collect()
}

fn names(draw: &Draw) -> String {
    format!("@{}", draw.sources().join(" @"))
}

/// The command without the flags that were drawn.
fn bare_command(draw: &Draw) -> String {
    let (verb, names, is_group) = (draw.verb, names(draw), draw.flags.includes_users);
    let restore = format!("col restore --from backups --latest {names}");
    let mut words = match verb {
        Verb::Clear => "col clear @Doc --backup-to saved".to_owned(),
        Verb::RestoreAll => "col restore --from backups --all".to_owned(),
        Verb::Replace => restore + " --replace",
        _ if verb.is_copy() && is_group => format!("col copy {names} --to : --name-suffix Next"),
        _ if verb.is_copy() => "col copy @Doc @DocNext".to_owned(),
        _ if verb.renames() && is_group => restore + " --name-suffix Next",
        _ if verb.renames() => restore + " --name @DocNext",
        _ => restore,
    };
    if let Some(policy) = verb.policy() {
        words += &format!(" --merge --on-conflict {policy:?}").to_lowercase();
    }
    if verb.switches_alias() {
        words += if is_group {
            " --switch-alias @Live=@Doc"
        } else {
            " --switch-alias @Live"
        };
    }
    if verb == Verb::Sync {
        words += " --sync --max-deletes 100%";
    }
    words + " --force"
}

fn command(draw: &Draw) -> String {
    let (flags, reads_server) = (&draw.flags, !draw.verb.is_restore());
    let switches = [
        ("--skip-references", flags.skips_references),
        ("--skip-vectors", flags.skips_vectors),
        (
            "--activate-tenants",
            reads_server && flags.inactive == Inactive::Activate,
        ),
        (
            "--skip-inactive",
            reads_server && flags.inactive == Inactive::Skip,
        ),
    ];
    let mut words = vec![bare_command(draw)];
    words.extend(flags.tenant.map(|it| format!("--tenant {it}")));
    words.extend(flags.least_rank.map(|it| format!("--where 'rank >= {it}'")));
    words.extend(switches.iter().filter(|it| it.1).map(|it| it.0.to_owned()));
    words.extend(flags.neutral.iter().map(|it| it.to_string()));
    words.join(" ")
}
