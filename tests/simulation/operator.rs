//! The operator: runs the command of a step, and after each failure does what the plan and the program say.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

use elysiactl::sandbox::{Activity, Dumped};
use fastrand::Rng;
use serde_json::Value;
use support::object_store::BUCKET;
use support::program::Ended;

use crate::campaign::Figures;
use crate::commands::{Command, RATE, SUCCESS_MARK, Task, standby};
use crate::faults::{Fault, Strike};
use crate::judge::{self, Finding, Outcome, Verdict};
use crate::model::Ledger;
use crate::plan::{Attempt, Recovery};
use crate::run::{Run, lift_blocks};
use crate::sites::{Site, Sites};

/// The number of runs without faults. More than one, because a time-out of a busy machine may end a run.
const CALM_RUNS: usize = 3;

/// Only `jobs resume` takes over a clear from a checkpoint.
const NEEDS_ID: &str = "its process may still be alive";

/// A clear asks whether it has the confirmed collection, or the one whose tenants it has activated.
const NEEDS_PLAN: &str = "cannot be identified as the ";

/// Carries out one step.
pub struct Operator<'a> {
    pub sites: &'a Arc<Sites>,
    pub task: &'a Task<'a>,
    pub random: &'a mut Rng,
    pub figures: &'a mut Figures,
    /// What has happened, for people.
    pub trace: &'a mut String,
    pub outcome: Outcome,
    pub shares_done: u32,
}

impl Operator<'_> {
    /// Leaves no unfinished job.
    pub fn work(mut self) -> Verdict<Outcome> {
        let needs_cancel = self.run_until_finished()?;
        if needs_cancel || self.outcome.runs > 1 || self.outcome.has(Fault::SecondRun) {
            self.cancel_the_rest()?;
        }
        if self.outcome.has(Fault::Recreation) || self.outcome.has(Fault::RecreationDuringRun) {
            self.remove_kept_archives();
        }
        Ok(self.outcome)
    }

    /// Removes the unfinished archives that a warning has named as the only copy of a deleted collection.
    fn remove_kept_archives(&self) {
        let kept = self.outcome.printed.lines().filter_map(|line| {
            let (_, rest) = line.split_once("the unfinished archive `")?;
            let (path, _) = rest.split_once("` is kept, because it may be the only copy")?;
            Some(path)
        });
        for path in BTreeSet::from_iter(kept) {
            let folder = match path.strip_prefix(&format!("s3://{BUCKET}/")) {
                Some(key) => self.sites.bucket.file(key),
                None => self.sites.path(path),
            };
            std::fs::remove_dir_all(folder).expect("a kept archive exists");
        }
    }

    /// True if the last run may have left its job unfinished.
    fn run_until_finished(&mut self) -> Verdict<bool> {
        let step = self.task.step;
        let calm = Attempt {
            recovery: step.last_recovery,
            strikes: Vec::new(),
        };
        let calm = std::iter::repeat_n(&calm, CALM_RUNS + step.shares as usize);
        let attempts = step.attempts.iter().chain(calm);
        let mut last: Option<Ended> = None;

        for (number, attempt) in attempts.enumerate() {
            let is_calm = number >= step.attempts.len();
            self.prepare(attempt, number == 0);
            let line = match &last {
                None => Some(self.typed_line()),
                Some(_) if self.outcome.has(Fault::LostStateFolder) && self.is_moved() => None,
                Some(ended) => self.recovery_line(attempt.recovery, ended),
            };
            let Some(line) = line else {
                return Ok(true);
            };

            let ended = self.run(&line, &attempt.strikes, is_calm)?;
            if line.contains("--partition")
                && (ended.code == Some(0) || ended.stderr.contains("and is finished"))
            {
                self.shares_done += 1;
                last = None;
                continue;
            }

            judge::no_false_alarm(self.sites, self.task, &self.outcome, ended.code)?;
            match ended.code {
                Some(0) if line.starts_with("jobs cancel") => return Ok(true),
                Some(0) => {
                    self.outcome.is_success = true;
                    self.outcome.has_finished_a_job = ended.stderr.contains("done: ");
                    return Ok(false);
                }
                Some(5) if is_calm => {}
                Some(8) if ended.stderr.contains(NEEDS_ID) || self.must_restart(&ended) => {}
                Some(8) if ended.stderr.contains(NEEDS_PLAN) && self.may_need_plan() => {}
                Some(code) if is_calm || code == 3 || code == 13 => {
                    self.outcome.refusal =
                        judge::exit_code(self.sites, self.task, &self.outcome, code).err();
                    return Ok(true);
                }
                _ => {}
            }
            last = Some(ended);
        }

        let what = "the command does not finish after the faults have stopped";
        self.outcome.refusal = Some(Finding::refusal(what, ""));
        Ok(true)
    }

    /// True if an interrupted `--restart` has deleted the target, so that the program asks for another one.
    fn must_restart(&self, last: &Ended) -> bool {
        self.outcome.has_restarted && last.stderr.contains("no longer exists at")
    }

    /// True if the first plan of a clear may have counted a stale replica, or if no active tenant has an object.
    fn may_need_plan(&self) -> bool {
        if !matches!(self.task.step.command, Command::Clear(_)) {
            return false;
        }
        let tenants = &self.task.source.tenants;
        let store = self.sites.store(Site::Main);
        let is_active = |it: &Dumped| tenants.get(&it.tenant) == Some(&Activity::Hot);
        self.outcome.may_miscount(&self.sites.setup) && !self.outcome.has(Fault::Recreation)
            || !tenants.is_empty() && !store.dump(&self.task.source.name).iter().any(is_active)
    }

    fn typed_line(&self) -> String {
        self.task.next_line(self.sites, self.shares_done)
    }

    fn is_moved(&self) -> bool {
        let aliases = self.sites.store(Site::Main).aliases();
        self.task.step.command != Command::Replace
            && aliases.get(&self.task.source.alias) == Some(&self.task.target)
    }

    /// What happens before a run.
    fn prepare(&mut self, attempt: &Attempt, is_first: bool) {
        let sites = self.sites;
        let step = self.task.step;
        if step.has_writers && !is_first {
            (0..2).for_each(|_| sites.application().write(step.subject));
        }
        // The server tells its time in whole seconds, so a clear by id takes objects of its first second for older ones.
        sites.pass_time(Duration::from_secs(2));
        for strike in &attempt.strikes {
            // `jobs finish` repeats the verdict of the last task, whatever has become of the target since.
            let is_late = strike.fault == Fault::ForeignTarget
                && self.outcome.printed.contains("done: restore");
            if strike.fault.is_between_runs() && !is_late {
                self.note(strike.fault, "the start");
                self.strike(strike.fault);
            }
        }
        sites.pass_time(Duration::from_secs(10));
        if is_first {
            for collection in &mut sites.application().collections {
                collection.ledger = Ledger::starting_with(collection.ledger.now.clone());
            }
        }
    }

    fn strike(&mut self, fault: Fault) {
        let sites = self.sites;
        let task = self.task;
        let main = sites.world(Site::Main);
        let subject = task.step.subject;

        match fault {
            Fault::StaleNode => {
                let node = self.random.choice([1, 3, 3]).unwrap();
                main.store().set_down(node, true);
                (0..6).for_each(|_| sites.application().write(subject));
                // The node takes a while to start.
                sites.pass_time(Duration::from_secs(2));
                main.store().set_down(node, false);
            }
            Fault::LostStateFolder => {
                let _ = std::fs::remove_dir_all(main.state_dir());
                self.repair_by_hand();
            }
            Fault::LostMachine => {
                let _ = std::fs::remove_dir_all(main.state_dir());
                let mut standbys = sites.store(Site::Spare).collections();
                standbys.retain(|name| *name != task.target);
                standbys
                    .iter()
                    .for_each(|it| sites.delete_collection(Site::Spare, it));
            }
            Fault::LongPause => {
                main.pass_hours(25);
                sites.pass_time(Duration::from_hours(25));
            }
            Fault::RestartBetweenRuns => lift_blocks(sites),
            // `run` changes the profile.
            Fault::ReadOnlyProfile => {}
            Fault::Recreation => sites.application().recreate(subject),
            Fault::ForeignTarget => {
                let site = task.step.command.target_site().unwrap();
                sites.delete_collection(site, &task.target);
                let store = sites.store(site);
                let mut definition = sites.application().definition(&task.target);
                if site == Site::Spare {
                    definition["replicationConfig"] = serde_json::json!({"factor": 1});
                }
                store.create(&definition).unwrap();
                for (tenant, activity) in &task.source.tenants {
                    store.add_tenant(&task.target, tenant, *activity);
                }
                store.fill(&task.target, 4, 3, 1);
                self.outcome.foreign = Some(store.dump(&task.target));
            }
            _ => unreachable!("{fault:?} strikes during a run"),
        }
    }

    /// Without the state folder nothing knows the temporary changes, and no standby can continue.
    fn repair_by_hand(&mut self) {
        let sites = self.sites;
        let application = sites.application();
        let mut used = Vec::new();
        for subject in 0..application.collections.len() {
            application.repair(subject);
            used.push(application.collections[subject].name.clone());
        }
        if self.is_moved() || self.outcome.foreign.is_some() {
            used.push(self.task.target.clone());
        }
        for site in [Site::Main, Site::Spare] {
            let mut names = sites.store(site).collections();
            names.retain(|name| !used.contains(name));
            names
                .iter()
                .for_each(|it| sites.delete_collection(site, it));
        }
    }

    /// `None` if the operator gives up.
    fn recovery_line(&mut self, recovery: Recovery, last: &Ended) -> Option<String> {
        let command = self.task.step.command;
        let typed = self.typed_line();
        if !command.is_job() {
            return Some(typed);
        }

        let recovery = if self.must_restart(last) {
            Recovery::Restart
        } else {
            recovery
        };
        // `--force` and `--restart` would confirm the deletion of a collection that the operator has never seen.
        let is_replaced = self.outcome.foreign.is_some()
            || self.outcome.has(Fault::Recreation) && matches!(command, Command::Clear(_));
        let is_lost = self.outcome.has(Fault::LostStateFolder);
        // A confirmation does not hold for more than a day.
        let has_expired =
            self.outcome.has(Fault::LongPause) && matches!(command, Command::Clear(_));
        let force = if has_expired && !is_replaced {
            "--force"
        } else {
            ""
        };

        if last.stderr.contains(NEEDS_PLAN) && self.may_need_plan() {
            return Some(format!("{} --moved", self.resume_line()));
        }
        if (recovery == Recovery::Printed || last.stderr.contains(NEEDS_ID))
            && !is_lost
            && let Some(printed) = printed_command(last)
        {
            return Some(format!("{printed} {force}"));
        }

        let state = self.task.job_flags(self.sites);
        let id = self.unfinished().into_iter().next();
        self.outcome.has_repeated |= id.is_none();
        match (recovery, id) {
            (_, None) if is_replaced || recovery == Recovery::Cancel => None,
            (Recovery::Cancel, Some(id)) => {
                self.outcome.has_cancelled = true;
                let removes = matches!(command, Command::Restore { .. } | Command::Copy { .. });
                let flag = if removes { "--remove-target" } else { "" };
                Some(format!("jobs cancel {id} --force {flag} {state}"))
            }
            (_, Some(id)) if is_replaced || recovery == Recovery::Printed => {
                Some(format!("jobs resume {id} {state} {force}"))
            }
            (Recovery::Restart, Some(_)) if self.takes_resume() => {
                self.outcome.has_restarted = true;
                let asks = matches!(
                    command,
                    Command::Restore { .. } | Command::Copy { .. } | Command::Move
                );
                let flag = if asks { "--force" } else { "" };
                Some(format!("{typed} --restart {flag}"))
            }
            _ => Some(self.resume_line()),
        }
    }

    /// False for commands that continue by themselves.
    fn takes_resume(&self) -> bool {
        let step = self.task.step;
        step.command.is_job() && step.command != Command::Sync && step.shares == 0
    }

    fn resume_line(&self) -> String {
        let typed = self.typed_line();
        if self.takes_resume() {
            format!("{typed} --resume")
        } else {
            typed
        }
    }

    fn run(&mut self, line: &str, strikes: &[Strike], is_calm: bool) -> Verdict<Ended> {
        let sites = self.sites;
        let step = self.task.step;
        if !self.outcome.is_success {
            let _ = std::fs::remove_dir(sites.path(SUCCESS_MARK));
        }
        // A restore must reach every replica by itself.
        let repairs = is_calm && step.command.reads_server();
        if repairs {
            sites.store(Site::Main).repair_replicas();
        }

        let entries = sites.application().collections[step.subject]
            .ledger
            .entries
            .len();
        self.outcome.entries_before_last_run = entries;
        writeln!(self.trace, "$ elysiactl {line}").unwrap();
        let is_replaced = self.outcome.foreign.is_some() || self.outcome.has(Fault::Recreation);
        let second_line = self.resume_line();
        // A run that no fault ends is long, and some objects should outlast it.
        let every = if step.faults().all(Fault::is_ordinary) {
            25
        } else {
            5
        };
        let run = Run {
            site: step.command.site(),
            line,
            second_line: if is_replaced { line } else { &second_line },
            subject: step.subject,
            strikes,
            writes_every: (step.has_writers && !is_calm).then_some(every),
            repairs,
            seed: self.random.u64(..),
        };
        let is_read_only = strikes.iter().any(|it| it.fault == Fault::ReadOnlyProfile);
        sites.set_access(if is_read_only { "read" } else { "write" });

        let target = &self.task.target;
        let written = || sites.store(step.command.site()).count(target);
        let began = Instant::now();
        let written_before = written();
        let report = run.carry_out(sites);
        // A slow machine only raises this bound.
        let allowed = (began.elapsed() * RATE).as_secs() + u64::from(step.batch_size);

        for (fault, moment) in &report.struck {
            self.note(*fault, moment);
        }
        let has_crashed = report.struck.iter().any(|(fault, _)| fault.is_crash())
            && matches!(report.ended.code, None | Some(4 | 130 | 143));
        self.figures.count_run(has_crashed, self.outcome.crashes);
        self.outcome.crashes += u64::from(has_crashed);
        self.outcome.runs += 1;

        for (ended, which) in report
            .second
            .iter()
            .map(|it| (it, "second "))
            .chain([(&report.ended, "")])
        {
            let text = &ended.stderr;
            let code = ended.code;
            writeln!(self.trace, "{text}-> {which}exit code {code:?}").unwrap();
            self.outcome.printed.push_str(text);
            if report.is_endless || text.contains("panicked at") || code.is_none() && !has_crashed {
                let what = if report.is_endless {
                    "a run does not end"
                } else {
                    "the program dies"
                };
                return Err(Finding::new(what, format!("signal {:?}", ended.signal)));
            }
        }

        if step.has_rate() && written().saturating_sub(written_before) as u64 > allowed {
            return Err(Finding::new("--rate is dropped", ""));
        }
        if is_read_only && report.has_effects && !line.starts_with("jobs cancel") {
            return Err(Finding::new("a read-only profile changes the server", ""));
        }

        Ok(report.ended)
    }

    fn note(&mut self, fault: Fault, moment: &str) {
        writeln!(self.trace, "! {fault:?} at {moment}").unwrap();
        self.figures.count_fault(fault);
        self.outcome.struck.insert(fault);
    }

    /// The ids of the unfinished runs and jobs.
    fn unfinished(&self) -> BTreeSet<String> {
        let line = format!(
            "jobs ls --unfinished --json {}",
            self.task.job_flags(self.sites)
        );
        let lines = self.sites.run(Site::Main, &line).succeeds().json();
        let id = |line: &Value| match line["type"].as_str()? {
            kind @ ("job" | "run") => line[kind].as_str().map(str::to_owned),
            _ => None,
        };
        lines.iter().filter_map(id).collect()
    }

    /// Cancels what is unfinished. That must always work.
    fn cancel_the_rest(&mut self) -> Verdict {
        let state = self.task.job_flags(self.sites);
        // Each killed `--restart` of several collections may have left a run.
        for _ in 0..self.outcome.runs + 3 {
            let Some(id) = self.unfinished().pop_first() else {
                return Ok(());
            };
            // `--restart` makes a second run of several collections, and the operator may have finished the first one.
            let is_second = self.outcome.has_restarted
                && matches!(self.task.step.command, Command::Backup(it) if it.is_of_all);
            if self.outcome.is_success && !self.outcome.has_cancelled && !is_second {
                return Err(Finding::new("a job is unfinished after exit code 0", id));
            }
            self.outcome.has_cancelled = true;
            let line = format!("jobs cancel {id} --force {state}");
            let ended = self.run(&line, &[], true)?;
            if ended.code != Some(0) && ended.stderr.contains("--moved") {
                self.run(&format!("{line} --moved"), &[], true)?;
            }
        }
        Err(Finding::new("a job cannot be cancelled", ""))
    }
}

/// Deletes what the step has created and nobody uses. After a move that is the old collection.
pub fn tidy_up(sites: &Sites) {
    let application = sites.application();
    let names = || application.collections.iter().map(|it| it.name.clone());
    let used: Vec<String> = names().chain(names().map(|it| standby(&it))).collect();
    for site in [Site::Main, Site::Spare] {
        let mut names = sites.store(site).collections();
        names.retain(|name| !used.contains(name));
        names
            .iter()
            .for_each(|it| sites.delete_collection(site, it));
    }
}

/// The last `jobs resume` command that the program has printed after its error.
fn printed_command(ended: &Ended) -> Option<String> {
    let (_, error) = ended.stderr.rsplit_once("error: ")?;
    let (_, rest) = error.rsplit_once("`elysiactl jobs resume ")?;
    Some(format!("jobs resume {}", rest.split_once('`')?.0))
}
