//! Runs histories, and counts what has happened in them.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use fastrand::Rng;

use crate::application::SHORT_LIVED;
use crate::archives::Archive;
use crate::commands::Task;
use crate::faults::Fault;
use crate::judge::{Finding, Judge, Outcome, Verdict};
use crate::operator::{Operator, tidy_up};
use crate::plan::{Plan, Step};
use crate::sites::{Site, Sites};

/// The number of histories at the same time. Each one often waits for a retry.
const THREADS: usize = 6;

#[derive(Default)]
pub struct Figures {
    counts: BTreeMap<String, u64>,
    /// The seeds of each kind of finding.
    pub findings: BTreeMap<String, Vec<u64>>,
    /// True if some finding is more than a refusal.
    pub has_harm: bool,
}

impl Figures {
    fn add(&mut self, name: impl Into<String>, count: u64) {
        *self.counts.entry(name.into()).or_default() += count;
    }

    /// A crash after an earlier one in the same step has interrupted a recovery, and makes a pair.
    pub fn count_run(&mut self, has_crashed: bool, earlier_crashes: u64) {
        let crashes = |least| u64::from(has_crashed && earlier_crashes >= least);
        self.add("runs", 1);
        self.add("crashes", crashes(0));
        self.add("crashes during a recovery (pairs)", crashes(1));
        self.add("crashes during a second recovery", crashes(2));
    }

    pub fn count_fault(&mut self, fault: Fault) {
        self.add(format!("fault {fault:?}"), 1);
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, count) in &self.counts {
            writeln!(f, "{count:>8}  {name}")?;
        }
        for (kind, seeds) in &self.findings {
            writeln!(f, "found: {kind}; seeds {seeds:?}")?;
        }
        Ok(())
    }
}

/// Prints each finding with the runs that have led to it.
pub fn run(plans: impl Iterator<Item = Plan> + Send) -> Figures {
    let plans = Mutex::new(plans);
    let total = Mutex::new(Figures::default());
    let next = || plans.lock().unwrap().next();
    let work = || {
        while let Some(plan) = next() {
            let mut history = History::start(&plan);
            let verdict = catch_unwind(AssertUnwindSafe(|| history.live(&plan.steps)));
            let verdict = verdict.unwrap_or_else(|_| Err(Finding::new("a panic of the test", "")));
            let mut total = total.lock().unwrap();
            total.add("histories", 1);
            for (name, count) in history.figures.counts {
                total.add(name, count);
            }
            if let Err(Finding {
                what,
                details,
                is_refusal,
            }) = verdict
            {
                total.has_harm |= !is_refusal;
                let kind = format!("{}: {what}", history.verb);
                let seed = plan.seed;
                println!("=== seed {seed}: {kind}: {details}\n{:?}", plan.setup);
                println!("{}", history.trace);
                total.findings.entry(kind).or_default().push(seed);
            }
        }
    };
    std::thread::scope(|scope| (0..THREADS).for_each(|_| _ = scope.spawn(work)));
    total.into_inner().unwrap()
}

struct History {
    sites: Arc<Sites>,
    random: Rng,
    archives: Vec<Archive>,
    knows_every_job: bool,
    figures: Figures,
    /// That of the current step.
    verb: &'static str,
    trace: String,
}

impl History {
    fn start(plan: &Plan) -> Self {
        History {
            sites: Arc::new(Sites::start(&plan.setup, plan.seed)),
            random: Rng::with_seed(plan.seed),
            archives: Vec::new(),
            knows_every_job: true,
            figures: Figures::default(),
            verb: "",
            trace: String::new(),
        }
    }

    fn live(&mut self, steps: &[Step]) -> Verdict {
        for (day, step) in steps.iter().enumerate() {
            self.pass_days(step);
            if let Some(task) = Task::new(&self.sites, step, day, &self.archives) {
                self.verb = step.command.verb();
                let Step {
                    command,
                    has_writers,
                    ..
                } = step;
                let name = &task.source.name;
                writeln!(
                    self.trace,
                    "--- step {day}: {command:?} of {name}, writers: {has_writers}"
                )
                .unwrap();
                self.carry_out(&task, day)?;
            }
        }
        Ok(())
    }

    fn pass_days(&self, step: &Step) {
        let mut application = self.sites.application();

        if step.changes_a_tenant {
            application.change_a_tenant(step.subject);
        }
        if step.command.needs_active_tenants() {
            application.activate_all_tenants();
        }
        if step.faults().any(|it| it == Fault::DeletedCollection) {
            self.sites.store(Site::Main).fill(SHORT_LIVED, 12, 3, 1);
        }
        application.fill(step.subject);
        (0..step.writes_before).for_each(|_| application.write(step.subject));
        self.sites.store(Site::Main).repair_replicas();
        self.sites.pass_time(Duration::from_hours(48));
    }

    fn carry_out(&mut self, task: &Task<'_>, day: usize) -> Verdict {
        let operator = Operator {
            sites: &self.sites,
            task,
            random: &mut self.random,
            figures: &mut self.figures,
            trace: &mut self.trace,
            outcome: Outcome::default(),
            shares_done: 0,
        };
        let outcome = operator.work()?;
        self.sites.application().delete_collection(SHORT_LIVED);
        let ending = if outcome.is_success { "0" } else { "not 0" };
        self.figures
            .add(format!("{}: exit code {ending}", self.verb), 1);
        let ledger = self.sites.application().collections[task.step.subject]
            .ledger
            .entries
            .len();
        self.figures.add("writes during commands", ledger as u64);
        self.knows_every_job &=
            !outcome.has(Fault::LostStateFolder) && !outcome.has(Fault::SecondMachine);
        let judge = Judge {
            sites: &self.sites,
            task,
            outcome: &outcome,
            day,
            archives: &mut self.archives,
            knows_every_job: self.knows_every_job,
        };
        judge.judge()?;
        if outcome.has_spoiled_standby(task) {
            self.sites.delete_collection(Site::Spare, &task.target);
        }
        tidy_up(&self.sites);
        outcome.refusal.map_or(Ok(()), Err)
    }
}
