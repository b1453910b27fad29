//! Carries out one task as an operator would. Messages only supply the next command; exit codes and the server decide.

use std::sync::Arc;

use elysiactl::api::Connection;
use support::program::{Ended, World, start};

use super::draw::{Draw, Policy, Recovery, Verb};
use super::expected::Expected;
use super::model::Model;
use super::relay::Trap;
use super::shell::{Judged, Shell, exits, has_none, printed};
use super::{command, expected, refusals};

struct Operator<'a> {
    shell: Shell<'a>,
    trap: Arc<Trap>,
}

/// Returns how the task has ended, for the figures. An error has all commands and their output.
pub fn carry_out(draw: &Draw, world: &World, real: Option<&Connection>) -> Judged<&'static str> {
    let trap = Arc::<Trap>::default();
    let shell = Shell::new(draw, world, real, &trap);
    let mut operator = Operator { shell, trap };
    let ending = operator
        .shell
        .set_scene()
        .and_then(|before| operator.do_task(&before));
    let ending = operator.shell.check_clone().and(ending);
    ending.map_err(|why| operator.shell.explain(&why))
}

impl Operator<'_> {
    fn do_task(&mut self, before: &Model) -> Judged<&'static str> {
        let draw = self.shell.draw;
        let command = command::full(self.shell.draw);
        let refusals = refusals::due(draw, before);
        let codes = Vec::from_iter(refusals.iter().map(|it| it.exit_code));
        let mut foreseen = codes.clone();
        foreseen.extend(refusals.iter().all(|it| !it.shows_in_dry_run).then_some(0));
        exits(
            "the dry run",
            &self.shell.run(&format!("{command} --dry-run")),
            &foreseen,
        )?;
        self.shell.check_active("the dry run", before)?;
        if let Some(refusal) = refusals.first() {
            exits("the job", &self.shell.run(&command), &codes)?;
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
        let Some(interruption) = self.shell.draw.interruption else {
            return (self.shell.run(words), None);
        };
        let (running, has_struck) = self
            .trap
            .run(|| start(self.shell.process(words)), interruption);
        let ended = self.shell.record(words, running.wait());
        let is_stopped = has_struck && matches!(ended.code, None | Some(4));
        (ended, is_stopped.then_some(interruption.recovery))
    }

    fn resume(&mut self, command: &str, recovery: Recovery, stopped: &Ended) -> Ended {
        // A restart is for a command of which no job has finished.
        let is_one_job = self.shell.draw.sources().len() == 1;
        // The manual says to resume a merge that keeps existing objects, because a new one does not add their references.
        let may_restart = is_one_job
            && matches!(
                self.shell.draw.verb.policy(),
                None | Some(Policy::Overwrite)
            );
        if recovery == Recovery::Restart && may_restart && !self.shell.unfinished().is_empty() {
            return self.shell.run(&format!("{command} --restart"));
        }
        // `jobs resume` with the id of one job does not start the other jobs of a command.
        let unfinished = self.shell.unfinished().pop();
        let job = if is_one_job { unfinished } else { None };
        let by_id = printed(&stopped.stderr, "jobs resume ")
            .pop()
            .or(job.map(|it| format!("jobs resume {it}")));
        match by_id {
            Some(words) if recovery == Recovery::Printed => self.shell.run(&words),
            _ => self.shell.run(&format!("{command} --resume")),
        }
    }

    /// A clear that was started over has printed two commands, and the first one has all objects.
    fn undo(&mut self, expected: &Expected) -> Judged {
        if let Some(undo) = printed(&self.shell.transcript, "col restore ").first() {
            exits(
                "the undo",
                &self.shell.run(&format!("{undo} --force")),
                &[expected.exit_code],
            )?;
        }
        self.check("the undo", &expected.model)
    }

    /// A cancelled job may have done any part of its work, but nothing else, and existing tenants have their states again.
    fn cancel(&mut self, before: &Model, after: &Model) -> Judged {
        for job in self.shell.unfinished() {
            exits(
                "the cancel",
                &self.shell.run(&format!("jobs cancel {job} --force")),
                &[0],
            )?;
        }
        let found = self.shell.server.read();
        let halfway = expected::halfway(before, after, &found);
        has_none("the cancel", found.differences(&[before, after, &halfway]))?;
        self.check_no_job_is_left()
    }

    fn check(&self, step: &str, expected: &Model) -> Judged {
        has_none(step, self.shell.server.read().differences(&[expected]))
    }

    fn check_no_job_is_left(&self) -> Judged {
        self.shell
            .unfinished()
            .pop()
            .map_or(Ok(()), |job| Err(format!("job {job} is left unfinished")))
    }
}
