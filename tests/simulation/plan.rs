//! Everything that a seed decides before its history starts.

use fastrand::Rng;

use crate::commands::{Backup, Clear, Command, knows};
use crate::faults::{Chooser, Fault, Strike, weighted};
use crate::sites::Site;

const STEPS: usize = 8;

/// The versions of the server.
const NEW: &str = "1.40.0";
const OLD: &str = "1.32.0";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    pub seed: u64,
    pub setup: Setup,
    pub steps: Vec<Step>,
}

/// What stays the same during a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setup {
    /// `None` for a single node.
    pub cluster: Option<Cluster>,
    pub version: &'static str,
    pub has_tenants: bool,
    pub has_references: bool,
    pub place: Place,
    pub format: &'static str,
    pub is_encrypted: bool,
    pub transport: &'static str,
    pub journal: &'static str,
    /// True if jobs are kept beside the archives, where possible.
    pub has_checkpoint: bool,
    /// True if the state folder is not the default one.
    pub types_state_dir: bool,
    /// True if the servers have a long round trip, so that the program takes small tenants together.
    pub is_far: bool,
}

/// Three nodes, each with a replica of every collection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    pub deletion_strategy: &'static str,
    /// True if each request goes to the next node.
    pub is_balanced: bool,
    /// True if the operator passes the address of each node.
    pub names_nodes: bool,
}

/// The kind of the destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    Folder,
    Bucket,
    WriteOnceBucket,
}

/// One command, from its first run until the operator is done with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub command: Command,
    /// The number of the collection.
    pub subject: usize,
    /// The number of tasks with `--partition`; 0 for a job in one piece.
    pub shares: u32,
    pub batch_size: u32,
    pub workers: u32,
    /// The number of writes since the step before.
    pub writes_before: u32,
    pub changes_a_tenant: bool,
    /// True if applications write during the attempts and between them.
    pub has_writers: bool,
    pub attempts: Vec<Attempt>,
    /// What the operator does once the faults have stopped.
    pub last_recovery: Recovery,
}

/// A run of the program with its faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// Means nothing for the first attempt.
    pub recovery: Recovery,
    pub strikes: Vec<Strike>,
}

/// What the operator does after a run that has not finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recovery {
    /// The printed command; after a kill, `jobs resume` with an id from `jobs ls`.
    Printed,
    /// The same command with `--resume`.
    Resume,
    Restart,
    Cancel,
}

impl Plan {
    pub fn new(seed: u64) -> Self {
        let random = &mut Rng::with_seed(seed);
        let setup = Setup::random(random);
        Plan::with_setup(seed, random, setup)
    }

    /// A history with tenants on remote servers. Its batches are large enough for groups of several tenants.
    pub fn remote(seed: u64) -> Self {
        let random = &mut Rng::with_seed(seed);
        let setup = Setup {
            has_tenants: true,
            is_far: true,
            ..Setup::random(random)
        };
        let mut plan = Plan::with_setup(seed, random, setup);
        for step in &mut plan.steps {
            step.batch_size *= 8;
        }
        plan
    }

    fn with_setup(seed: u64, random: &mut Rng, setup: Setup) -> Self {
        let mut step = |day| {
            let command = match day {
                0 => Command::Backup(backup(random, &setup)),
                _ => command(random, &setup),
            };
            Step::random(random, command, &setup)
        };
        let steps = (0..STEPS).map(&mut step).collect();
        Plan { seed, setup, steps }
    }

    /// Keeps the steps with this verb. The first backup stays too, without faults.
    pub fn only(mut self, verb: &str) -> Self {
        let mut first = self.steps.remove(0);
        first.attempts.clear();
        self.steps.retain(|it| it.command.verb() == verb);
        self.steps.insert(0, first);
        self
    }
}

impl Setup {
    pub fn random(random: &mut Rng) -> Self {
        let version = weighted(random, &[(NEW, 4), (OLD, 1)]);
        // Through one address, an old server proves nothing, and a missed deletion that is never repaired spoils the counts.
        let names_nodes = version == OLD || random.bool();
        let strategies = [
            ("TimeBasedResolution", 3),
            ("DeleteOnConflict", 1),
            ("NoAutomatedResolution", u32::from(names_nodes)),
        ];
        let cluster = Cluster {
            deletion_strategy: weighted(random, &strategies),
            is_balanced: random.bool(),
            names_nodes,
        };

        let places = [
            (Place::Folder, 3),
            (Place::Bucket, 2),
            (Place::WriteOnceBucket, 1),
        ];
        let place = weighted(random, &places);
        let is_encrypted = random.u8(..3) == 0 && knows("--encrypt-to");
        let has_checkpoint = random.u8(..3) == 0 && knows("--checkpoint");
        let allows_document = place == Place::Folder && !is_encrypted && !has_checkpoint;
        let formats = [
            ("json", 3 * u32::from(allows_document)),
            ("jsonl", 2),
            ("parquet", 1),
        ];

        Setup {
            cluster: random.bool().then_some(cluster),
            version,
            has_tenants: random.bool(),
            has_references: random.u8(..3) == 0,
            place,
            format: weighted(random, &formats),
            is_encrypted,
            transport: weighted(random, &[("auto", 1), ("rest", 1)]),
            journal: weighted(random, &[("sled", 2), ("file", 1)]),
            has_checkpoint,
            types_state_dir: random.u8(..4) == 0,
            is_far: false,
        }
    }

    /// An older server would lose writes of the applications during a block.
    fn allows_blocks(&self) -> bool {
        self.version == NEW
    }

    pub fn is_old(&self) -> bool {
        self.version == OLD
    }

    pub fn names_nodes(&self) -> bool {
        self.cluster.as_ref().is_some_and(|it| it.names_nodes)
    }
}

fn backup(random: &mut Rng, setup: &Setup) -> Backup {
    let verifies = random.bool();
    let prunes = verifies && random.bool() && setup.place != Place::WriteOnceBucket;
    Backup {
        is_of_all: random.u8(..3) == 0,
        is_differential: random.u8(..3) > 0,
        blocks_writes: random.u8(..3) == 0 && setup.allows_blocks(),
        verifies,
        keep_last: prunes.then_some(random.usize(1..3)),
    }
}

fn command(random: &mut Rng, setup: &Setup) -> Command {
    let to = weighted(random, &[(Site::Main, 2), (Site::Spare, 1)]);
    let age = random.usize(..3);
    let keep_last = random.usize(1..3);
    let is_thorough = random.bool();
    let is_by_id = random.u8(..3) == 0;
    let backs_up = random.u8(..3) > 0;
    // In a tenant, the server would refuse the references that a cancelled clear leaves without their target.
    let is_by_id = is_by_id && !(setup.has_tenants && setup.has_references);
    let clear = Clear {
        is_by_id,
        backs_up,
        blocks_writes: backs_up && !is_by_id && is_thorough && setup.allows_blocks(),
    };
    let restore = Command::Restore {
        to,
        age,
        verifies: is_thorough,
    };
    let copy = Command::Copy {
        to,
        catches_up: is_thorough,
    };
    let commands = [
        (Command::Backup(backup(random, setup)), 7),
        (restore, 3),
        (copy, 2),
        (Command::Move, 3 * u32::from(setup.allows_blocks())),
        (Command::Sync, 4),
        (Command::Clear(clear), 3),
        (Command::Prune { keep_last }, 1),
        (Command::Drill, 1),
        (Command::Compare, 1),
    ];
    weighted(random, &commands)
}

impl Step {
    pub fn faults(&self) -> impl Iterator<Item = Fault> {
        self.attempts
            .iter()
            .flat_map(|it| &it.strikes)
            .map(|it| it.fault)
    }

    /// True if it has `--rate`. Only a few have, because they take longer.
    pub fn has_rate(&self) -> bool {
        matches!(self.command, Command::Restore { .. }) && self.shares == 0 && self.workers == 1
    }

    pub fn random(random: &mut Rng, command: Command, setup: &Setup) -> Self {
        let count = weighted(random, &[(1, 1), (2, 1), (4, 2), (6, 2), (8, 2)]);
        let attempts = (0..count).map(|number| Attempt::random(random, command, setup, number));
        let attempts = attempts.collect();
        let is_unchanged = command == Command::Compare && random.u8(..3) > 0;
        let can_be_shared = setup.has_checkpoint && command.can_be_shared();
        Step {
            command,
            shares: weighted(random, &[(0, 2), (2, 2), (3, 1)]) * u32::from(can_be_shared),
            subject: weighted(random, &[(0, 4), (1, 1)]),
            batch_size: random.u32(3..12),
            workers: random.u32(1..4),
            writes_before: random.u32(..5) * u32::from(!is_unchanged),
            changes_a_tenant: random.bool() && !is_unchanged,
            has_writers: random.bool() && command.allows_writers() && command.reads_server(),
            attempts,
            last_recovery: recovery(random),
        }
    }
}

fn recovery(random: &mut Rng) -> Recovery {
    let recoveries = [
        (Recovery::Printed, 8),
        (Recovery::Resume, 5),
        (Recovery::Restart, 2),
        (Recovery::Cancel, 1),
    ];
    weighted(random, &recoveries)
}

impl Attempt {
    fn random(random: &mut Rng, command: Command, setup: &Setup, number: u32) -> Self {
        let recovery = recovery(random);
        let has_crash = random.u8(..4) > 0;
        let has_fault = random.bool();
        let has_prelude = random.u8(..4) <= u8::from(command.has_checkpoint(setup));
        let mut chooser = Chooser {
            random,
            command,
            setup,
        };
        let mut strikes = Vec::new();
        if has_prelude && number > 0 && command.is_job() {
            strikes.push(chooser.between_runs());
        }
        if number == 0 && setup.cluster.is_some() && chooser.random.bool() {
            strikes.push(Strike::at_start(Fault::StaleNode));
        }
        if has_fault || !has_crash {
            strikes.push(chooser.during_a_run());
        }
        if has_crash {
            strikes.push(chooser.crash());
        }
        Attempt { recovery, strikes }
    }
}
