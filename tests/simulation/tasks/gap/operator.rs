//! Runs a task up to its gap, has the change made, and then resumes the job and follows its hints until it has ended.

use std::sync::Arc;

use elysiactl::api::Connection;
use elysiactl::sandbox::Settings;
use fastrand::Rng;
use support::program::{Ended, World, start};

use super::archives::Damage;
use super::draw::{Gap, Stop};
use super::event::Actor;
use super::history::{History, Moment};
use super::watch::Watch;
use super::{judge, signals};
use crate::tasks::command;
use crate::tasks::draw::Draw;
use crate::tasks::server::rank;
use crate::tasks::shell::{Judged, Shell, printed};

/// The most commands that the operator runs after the gap.
const PATIENCE: usize = 6;

pub struct Setting<'a> {
    pub task: &'a Draw,
    pub real: Option<&'a Connection>,
    /// True if no other seed runs. Its history is then printed with every request, also if it passes.
    pub is_alone: bool,
}

struct Operator<'a> {
    shell: Shell<'a>,
    watch: Arc<Watch>,
    gap: &'a Gap,
    command: String,
    /// The commands after the gap that were no cancellations, as they have ended.
    attempts: Vec<Ended>,
    damage: Option<Damage>,
}

/// The change of a gap, after it was made.
struct Change {
    stop: Moment,
    changed: Moment,
    requests_before: usize,
}

impl Setting<'_> {
    /// Runs and judges the task without a gap. Returns the number of its requests.
    pub fn rehearse(&self) -> Judged<usize> {
        let never = Gap::new(0, self.task);
        self.judged(&never, usize::MAX, "no gap", |history| {
            history.requests.len()
        })
    }

    /// Returns how the task has ended, for the figures. `requests` is the number that its rehearsal has made.
    pub fn carry_out(&self, gap: &Gap, requests: usize) -> Judged<String> {
        let count = (gap.share * requests as f64) as usize;
        let title = format!(
            "{:?} at request {count} of {requests}, {:?}",
            gap.stop, gap.event
        );
        self.judged(gap, count, &title, |history| {
            match history.exit_codes.last() {
                _ if history.event.is_none() => "ended before the gap".to_owned(),
                _ if history.is_unchanged() => "the event has changed no data".to_owned(),
                _ if history.is_cancelled => "cancelled".to_owned(),
                code => format!("exit code {}", code.copied().flatten().unwrap_or(-1)),
            }
        })
    }

    fn judged<T>(
        &self,
        gap: &Gap,
        count: usize,
        title: &str,
        result: impl Fn(&History<'_>) -> T,
    ) -> Judged<T> {
        let world = World::new(Settings::default());
        let watch = Arc::<Watch>::default();
        let mut shell = Shell::new(self.task, &world, self.real, &watch);
        shell.patience = "2s";
        let command = command::full(self.task);
        let mut operator = Operator {
            shell,
            watch,
            gap,
            command,
            attempts: Vec::new(),
            damage: None,
        };

        let ending = operator.live(count).and_then(|history| {
            judge::judge(&history)?;
            operator.end_job_by_hand(&history)?;
            operator.check_leftovers(&history)?;
            Ok(result(&history))
        });
        let ending = operator.shell.check_clone().and(ending);

        if self.is_alone {
            for (at, it) in operator.watch.requests().iter().enumerate() {
                operator.shell.transcript += &format!("{at:4} {:?}: {}\n", it.kind, it.title);
            }
            if ending.is_ok() && count < usize::MAX {
                println!("{}", operator.shell.explain(title));
            }
        }

        let clone = if self.task.has_clone {
            " beside a clone"
        } else {
            ""
        };
        ending.map_err(|why| {
            format!(
                "{:?}{clone}, {title}: {}",
                self.task.verb,
                operator.shell.explain(&why)
            )
        })
    }
}

impl<'a> Operator<'a> {
    /// Stops the job after `count` requests.
    fn live(&mut self, count: usize) -> Judged<History<'a>> {
        let before = self.shell.set_scene()?;
        let first = Moment::new(&self.shell, before, None);
        self.shell.transcript.clear();
        self.watch.begin(&self.shell.server.prefix);

        let watch = self.watch.clone();
        let process = self.shell.process(&self.command);
        let mut change = None;
        let ended = watch.run(
            || start(process),
            count,
            self.gap.stop,
            || change = Some(self.change(&first)),
        );
        let is_held = change.is_some();
        let first_attempt = watch.requests().len();
        self.attempts = vec![self.shell.record(&self.command, ended)];

        if signals::is_signal(self.gap.stop) && count < first_attempt {
            let requests = watch.requests();
            let (before, after) = requests.split_at(count + 1);
            signals::check_nothing_begins(before, after)?;
            signals::check_exit(&self.shell, &first.server, &self.attempts[0])?;
        }
        let complete = self.attempts[0].stderr.split("are complete: ").nth(1);
        let complete = complete.and_then(|it| it.split(['\n', ';']).next());
        let is_called_complete = !is_held && complete.is_some_and(|it| it.contains("Doc"));

        if self.gap.stop != Stop::Hold && matches!(self.attempts[0].code, None | Some(4)) {
            change = Some(self.change(&first));
            self.attempts = vec![self.shell.run(&self.resume_command())];
        }
        let is_cancelled = self.follow_hints();

        let end = Moment::new(&self.shell, self.shell.server.read(), self.damage.as_ref());
        let event = change.is_some().then_some(self.gap.event);
        let change = change.unwrap_or_else(|| Change {
            stop: first.clone(),
            changed: first.clone(),
            requests_before: 0,
        });
        Ok(History {
            task: self.shell.draw,
            event,
            is_held,
            start: first,
            stop: change.stop,
            changed: change.changed,
            end,
            requests: watch.requests(),
            gap: change.requests_before,
            first_attempt,
            exit_codes: self.attempts.iter().map(|it| it.code).collect(),
            is_cancelled,
            is_called_complete,
            unfindable: self.unfindable(),
        })
    }

    fn unfindable(&self) -> Vec<(String, u64)> {
        let target = self.shell.server.prefix.clone() + &self.shell.draw.target_of("Doc");
        let missed = self
            .shell
            .store
            .iter()
            .flat_map(|it| it.unfindable(&target));
        Vec::from_iter(missed.map(|(tenant, id)| (tenant, rank(&id.to_string()))))
    }

    fn change(&mut self, start: &Moment) -> Change {
        let stop = Moment::new(&self.shell, self.shell.server.read(), None);
        let mut actor = Actor {
            shell: &mut self.shell,
            watch: &self.watch,
            start,
            stop: &stop,
            random: Rng::with_seed(self.gap.details),
        };
        self.damage = actor.cause(self.gap.event);
        let changed = Moment::new(&self.shell, self.shell.server.read(), self.damage.as_ref());
        let requests_before = self.watch.requests().len();
        let differences = changed.server.differences(&[&stop.server]);
        let places = Vec::from_iter(differences.iter().filter_map(|it| it.split(':').next()));
        let archives = changed.archives.iter().map(|archive| {
            let marks = [archive.verified, archive.drilled].map(|mark| mark.map(|it| it.is_good));
            format!(
                "{} (intact: {}, verified and drilled: {marks:?})",
                archive.name(),
                archive.is_intact
            )
        });
        self.shell.transcript += &format!(
            "--- after {requests_before} requests, {} changes {:?}; alias {:?}; archives {:?}\n",
            places.len(),
            &places[..places.len().min(4)],
            changed.server.alias,
            Vec::from_iter(archives),
        );
        Change {
            stop,
            changed,
            requests_before,
        }
    }

    /// `jobs resume` with the id of one job does not start the other jobs of a command.
    fn resume_command(&self) -> String {
        let is_by_id = !self.gap.repeats_command && self.shell.draw.sources().len() == 1;
        match self.shell.unfinished().pop() {
            Some(job) if is_by_id => format!("jobs resume {job}"),
            _ => format!("{} --resume", self.command),
        }
    }

    /// Runs the commands that the attempts name, each once, until no job is unfinished. True if it has cancelled one.
    fn follow_hints(&mut self) -> bool {
        let mut tried = Vec::new();
        let mut is_cancelled = false;
        let mut random = Rng::with_seed(self.gap.details);
        while let Some(job) = self.shell.unfinished().pop() {
            let mut hints =
                Vec::from_iter(self.attempts.iter().flat_map(|it| self.hints(it, &job)));
            hints.retain(|it| !tried.contains(it));
            let Some(words) = random.choice(hints) else {
                break;
            };
            if tried.len() >= PATIENCE {
                break;
            }
            let ended = self.shell.run(&words);
            if words.starts_with("jobs cancel") {
                // The operator vouches only for a collection that is gone.
                let is_gone = !self.has_same_collections();
                let ended =
                    if is_gone && let Some(cancel) = printed(&ended.stderr, "jobs cancel ").pop() {
                        self.shell.run(&format!("{cancel} --force"))
                    } else {
                        ended
                    };
                is_cancelled |= ended.code == Some(0);
            } else {
                self.attempts.push(ended);
            }
            tried.push(words);
        }
        is_cancelled
    }

    /// Follows the hints that ask for more than a command, and requires that the job has then ended. These come after the
    /// judge, because the operator changes the archives or the server.
    fn end_job_by_hand(&mut self, history: &History<'_>) -> Judged {
        if !history.is_unfinished() {
            return Ok(());
        }
        let said = String::from_iter(self.attempts.iter().map(|it| it.stderr.as_str()));
        if let Some(damage) = self.damage.take()
            && said.contains("undamaged copy")
        {
            damage.undo(&history.end.archives);
            if let Some(verify) = printed(&said, "col verify ")
                .iter()
                .find(|it| !it.contains('<'))
            {
                self.shell.run(verify);
            }
        } else if said.contains("delete the collection") {
            let server = &self.shell.server;
            let target = self.shell.draw.target_of("Doc");
            server.delete_collection(&format!("{}{target}", server.prefix));
        } else {
            return Err("no resume and no hint ends the job".to_owned());
        }
        self.attempts = vec![self.shell.run(&format!("{} --resume", self.command))];
        self.follow_hints();
        match self.shell.unfinished().pop() {
            Some(job) => Err(format!(
                "job {job} does not end, although the operator has followed its hint"
            )),
            None => Ok(()),
        }
    }

    fn has_same_collections(&self) -> bool {
        !["Doc", "DocNext"]
            .iter()
            .any(|it| self.gap.event.replaces(it))
    }

    /// The ways to end this job that an attempt has named. `--force` stands for the operator's yes.
    fn hints(&self, attempt: &Ended, job: &str) -> Vec<String> {
        let says = |words: &str| attempt.stderr.contains(words);
        let resume = format!("{} --resume", self.command);
        let mut hints = printed(&attempt.stderr, "jobs resume ");
        hints.retain(|it| it.contains(job) && !it.contains(" --moved") && !it.contains('<'));
        let named = [
            (
                matches!(attempt.code, Some(4 | 5 | 11)) || says("--resume"),
                resume.clone(),
            ),
            (
                says("--moved") && self.has_same_collections(),
                resume + " --moved",
            ),
            (says("--restart"), format!("{} --restart", self.command)),
            (says("jobs cancel"), format!("jobs cancel {job} --force")),
        ];
        hints.extend(
            named
                .into_iter()
                .filter(|(applies, _)| *applies)
                .map(|(_, hint)| hint),
        );
        hints
    }

    /// What the model does not show: scratch collections and blocked writes.
    fn check_leftovers(&self, history: &History<'_>) -> Judged {
        let server = self.shell.server.for_application();
        let mut scratches = history.requests.iter().filter_map(|it| it.scratch());
        if let Some(name) = scratches.find(|it| server.has_collection(it)) {
            return Err(format!("the scratch collection {name} is left"));
        }
        let may_block = history.task.flags.has("--block-writes");
        if may_block && !server.blocked_shards("Doc").is_empty() {
            return Err("writes are left blocked".to_owned());
        }
        Ok(())
    }
}
