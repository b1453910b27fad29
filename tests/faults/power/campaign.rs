//! Seeded power cuts and disk faults, each followed by what an operator would do.
#![allow(clippy::print_stdout, reason = "the number of states is the result")]

use elysiactl::testing::journal::StateDir;
use fastrand::Rng;
use support::program::Ended;
use support::sample;

use crate::power::disk::Loss;
use crate::power::recording::{Fault, Moment, Recording, State};
use crate::power::scenario::{Scenario, Trial, Verdict, require};

/// How an operator deals with an unfinished job.
#[derive(Clone, Copy, Debug)]
pub enum Recovery {
    SameCommand,
    ById,
    /// `jobs cancel`, which must undo all temporary changes.
    Cancel,
}

fn number(variable: &str, default: usize) -> usize {
    std::env::var(variable).map_or(default, |text| text.parse().expect(variable))
}

impl Trial {
    /// Runs the command from its beginning.
    pub fn run(&mut self, fault: Fault) -> (Ended, Recording) {
        self.machine.boot(&self.start);
        self.has_crashed = false;
        let ended = self.machine.run(&self.words, fault);
        (ended, self.machine.recording())
    }

    /// Nothing identifies an empty collection with tenants, so the program asks the operator to confirm it.
    fn run_as_told(&self, words: &str) -> Ended {
        let ended = self.machine.run(words, Fault::None);
        let is_asked = ended.code == Some(8) && ended.stderr.contains("pass --moved");
        if is_asked && !self.machine.world.store().tenants("Article").is_empty() {
            return self.machine.run(&format!("{words} --moved"), Fault::None);
        }
        ended
    }

    /// Continues the job, and returns the recording of that. `None` if it was cancelled.
    pub fn recover(&mut self, state: &State, how: Recovery) -> Result<Option<Recording>, String> {
        self.check_safe(state)?;
        self.has_crashed = false;
        let words = match (how, self.unfinished()?) {
            (Recovery::Cancel, _) => {
                // The backup before a clear is done, and still has the block.
                let jobs = StateDir::look(&self.machine.world.state_dir());
                for job in self.machine.world.jobs() {
                    if !job.is_done || !jobs.obligations_of(&job.job).unwrap().is_empty() {
                        let words = format!("jobs cancel {}", job.job);
                        let ended = self.run_as_told(&words);
                        require(ended.code == Some(0), || format!("{ended:#?}"))?;
                    }
                }
                self.check_safe(&self.machine.state())?;
                return self.check_settled().map(|()| None);
            }
            (Recovery::ById, Some(job)) => format!("jobs resume {job}"),
            _ => format!("{} --resume", self.words),
        };
        let ended = self.run_as_told(&words);
        self.check_end(&ended).map(Some)
    }

    /// The last run has succeeded, and a power cut right after it changes nothing about that.
    pub fn check_end(&mut self, ended: &Ended) -> Result<Recording, String> {
        let recording = self.machine.recording();
        let some = Loss::random(&mut Rng::with_seed(recording.disk.calls() as u64));
        for loss in [Loss::NOTHING, Loss::ALL, Loss::CONTENT, some] {
            let verdict = self.check_success(&recording.cut(recording.end(), loss), ended);
            verdict.map_err(|why| format!("at the end, with {loss:?}: {why}"))?;
        }
        Ok(recording)
    }

    /// Cuts the power and recovers; one time in three, cuts it again during the recovery. Returns the number of cuts.
    fn cut(
        &mut self,
        recording: &Recording,
        moment: &Moment,
        random: &mut Rng,
    ) -> Result<usize, String> {
        let loss = Loss::random(random);
        let ways = [Recovery::SameCommand, Recovery::ById, Recovery::Cancel];
        let how = ways[random.usize(..5) / 2];
        let cuts = match self.recover(&recording.cut(moment, loss), how) {
            Ok(Some(recovery)) if random.u8(..3) == 0 => {
                let moment = random.choice(&recovery.moments).unwrap();
                self.cut(&recovery, moment, random)
            }
            recovered => recovered.map(|_| 0),
        };
        cuts.map(|later| later + 1).map_err(|why| {
            let calls = moment.calls.saturating_sub(4)..moment.calls;
            let calls: Vec<_> = calls.map(|it| recording.disk.describe(it)).collect();
            format!("power cut after {calls:#?} with {loss:?}, then {how:?}:\n{why}")
        })
    }

    /// Runs the command with a fault, and then the command that it prints.
    pub fn survive(&mut self, fault: Fault) -> Verdict {
        let (first, _) = self.run(fault);
        if first.code == Some(0) {
            return self.check_end(&first).map(drop);
        }
        let is_orderly = matches!(first.code, Some(1..=15)) && first.stderr.contains("error: ");
        require(is_orderly || matches!(fault, Fault::Killed(_)), || {
            format!("{first:#?}")
        })?;
        let mut quoted = first.stderr.split('`');
        let printed = quoted.find_map(|it| it.strip_prefix("elysiactl jobs resume "));
        let words = match printed {
            Some(job) => format!("jobs resume {job}"),
            None => format!("{} --resume", self.words),
        };
        self.has_crashed = true;
        let second = self.run_as_told(&words);
        let verdict = self.check_end(&second).map(drop);
        verdict.map_err(|why| format!("{}then `{words}`: {why}", first.stderr))
    }
}

/// Tries a sample of the power cuts and of each kind of fault. `ELYSIACTL_TEST_CUTS` and `ELYSIACTL_TEST_FAULTS` set
/// the sizes of the samples.
pub fn campaign(scenario: Scenario) {
    let seed = number("ELYSIACTL_TEST_SEED", 1) as u64;
    let found = failures(scenario, seed).join("\n\n");
    assert!(found.is_empty(), "with seed {seed}:\n\n{found}");
}

fn failures(scenario: Scenario, seed: u64) -> Vec<String> {
    let mut random =
        Rng::with_seed((seed << 32) | u64::from(crc32fast::hash(scenario.words.as_bytes())));
    let mut trial = Trial::of(scenario);
    let (ended, _) = trial.run(Fault::None);
    let recording = trial
        .check_end(&ended)
        .unwrap_or_else(|why| panic!("{why}"));
    let mut cuts = 0;
    let mut faults = 0;
    let mut failures = Vec::new();

    let mut moments: Vec<&Moment> = recording.moments.iter().collect();
    random.shuffle(&mut moments);
    for moment in moments.iter().cycle().take(number(
        "ELYSIACTL_TEST_CUTS",
        sample::size(3, moments.len()),
    )) {
        match trial.cut(&recording, moment, &mut random.fork()) {
            Ok(made) => cuts += made,
            Err(why) => failures.push(why),
        }
    }

    let Moment { syncs, writes, .. } = *recording.end();
    for mut all in [
        Vec::from_iter((1..=syncs).map(Fault::SyncFails)),
        Vec::from_iter((1..=syncs).map(Fault::Killed)),
        // After one failed write the disk has room again, after the next one it stays full.
        Vec::from_iter(
            (1..=writes)
                .map(|it| [Fault::WriteFails, Fault::DiskFull][(it + seed as usize) % 2](it)),
        ),
    ] {
        random.shuffle(&mut all);
        for fault in all
            .into_iter()
            .take(number("ELYSIACTL_TEST_FAULTS", sample::size(1, usize::MAX)))
        {
            faults += 1;
            failures.extend(
                trial
                    .survive(fault)
                    .err()
                    .map(|why| format!("{fault:?}: {why}")),
            );
        }
    }
    println!(
        "{cuts} power cuts and {faults} faults, of {syncs} syncs and {writes} writes: {}",
        scenario.words
    );
    failures
}
