//! The kinds of faults: how often each one is planned, and for which commands.

use fastrand::Rng;

use crate::commands::Command;
use crate::plan::{Place, Setup};
use crate::sites::Request;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    // What applications normally do. It strikes like a fault, and excuses nothing.
    NewTenant,
    DeletedTenant,
    DeactivatedTenant,
    /// It is also written to.
    ActivatedTenant,
    /// All later writes have a value for it.
    NewProperty,
    NewAlias,
    /// One that only `--all` has matched.
    DeletedCollection,
    /// Every object of the first tenant is written again.
    Import,
    /// Updates land minutes after their update times, as behind a slow vectorizer.
    SlowWrites,

    // The process.
    /// SIGKILL; the request takes no effect.
    KillBefore,
    /// SIGKILL; the request takes effect.
    KillAfter,
    /// SIGKILL a few milliseconds after the request, when the program may be writing files.
    KillLater,
    Signal,
    SecondSignal,
    /// No file can grow any more.
    FullDisk,
    /// The process is suspended while the same command runs a second time.
    SecondRun,
    /// The same with another state folder.
    SecondMachine,

    // The network and the server.
    LostRequest,
    LostReply,
    /// The reply comes after the time-out.
    LateReply,
    TruncatedReply,
    EmptyReply,
    Overload,
    ProxyError,
    ShortPages,
    RefusedObject,
    /// Nothing is answered until the run ends.
    Outage,
    /// The key is refused until the run ends.
    RevokedKey,
    /// Connections are cut, and blocks are lifted.
    Restart,
    ClockJump,
    /// The source is deleted and created again.
    RecreationDuringRun,

    // The replicas.
    /// A node is down for some requests, and returns without the writes that it has missed.
    NodeDown,
    /// One node applies a block first, and misses writes that the others acknowledge.
    UnevenBlock,

    // The bucket.
    BucketLostRequest,
    BucketLostReply,
    BucketTruncatedReply,
    BucketOverload,
    BucketFull,

    // Before a run.
    /// A node has missed writes.
    StaleNode,
    LostStateFolder,
    /// The state folder is lost, and the job has a checkpoint.
    LostMachine,
    /// More than a day passes.
    LongPause,
    RestartBetweenRuns,
    /// The source is deleted and created again.
    Recreation,
    /// Somebody else puts a collection in the place of the target.
    ForeignTarget,
    /// For one run, the profile allows only reads.
    ReadOnlyProfile,
}

pub const ORDINARY: [Fault; 9] = [
    Fault::NewTenant,
    Fault::DeletedTenant,
    Fault::DeactivatedTenant,
    Fault::ActivatedTenant,
    Fault::NewProperty,
    Fault::NewAlias,
    Fault::DeletedCollection,
    Fault::Import,
    Fault::SlowWrites,
];

/// The faults that end a run at once, with their weights.
const CRASHES: [(Fault, u32); 5] = [
    (Fault::KillBefore, 6),
    (Fault::KillAfter, 8),
    (Fault::KillLater, 6),
    (Fault::Signal, 3),
    (Fault::SecondSignal, 1),
];

const DURING_A_RUN: [(Fault, u32); 25] = [
    (Fault::FullDisk, 4),
    (Fault::SecondRun, 3),
    (Fault::SecondMachine, 3),
    (Fault::LostRequest, 2),
    (Fault::LostReply, 6),
    (Fault::LateReply, 1),
    (Fault::TruncatedReply, 1),
    (Fault::EmptyReply, 2),
    (Fault::Overload, 1),
    (Fault::ProxyError, 1),
    (Fault::ShortPages, 1),
    (Fault::RefusedObject, 1),
    (Fault::Outage, 4),
    (Fault::RevokedKey, 2),
    (Fault::Restart, 3),
    (Fault::ClockJump, 1),
    (Fault::SlowWrites, 4),
    (Fault::RecreationDuringRun, 2),
    (Fault::NodeDown, 8),
    (Fault::UnevenBlock, 12),
    (Fault::BucketLostRequest, 2),
    (Fault::BucketLostReply, 6),
    (Fault::BucketTruncatedReply, 2),
    (Fault::BucketOverload, 2),
    (Fault::BucketFull, 3),
];

const BETWEEN_RUNS: [(Fault, u32); 8] = [
    (Fault::LostMachine, 12),
    (Fault::StaleNode, 3),
    (Fault::LostStateFolder, 2),
    (Fault::LongPause, 2),
    (Fault::RestartBetweenRuns, 1),
    (Fault::Recreation, 2),
    (Fault::ForeignTarget, 2),
    (Fault::ReadOnlyProfile, 1),
];

pub fn all() -> impl Iterator<Item = Fault> {
    let all = CRASHES.into_iter().chain(DURING_A_RUN).chain(BETWEEN_RUNS);
    all.map(|(fault, _)| fault)
}

impl Fault {
    pub fn is_ordinary(self) -> bool {
        ORDINARY.contains(&self)
    }

    pub fn is_crash(self) -> bool {
        CRASHES.iter().any(|(fault, _)| *fault == self)
    }

    pub fn is_between_runs(self) -> bool {
        BETWEEN_RUNS.iter().any(|(fault, _)| *fault == self)
    }

    fn is_of_bucket(self) -> bool {
        (Fault::BucketLostRequest..=Fault::BucketFull).contains(&self)
    }

    fn applies_to(self, command: Command, setup: &Setup) -> bool {
        let is_copy = matches!(command, Command::Copy { .. } | Command::Sync);
        let is_backup = matches!(command, Command::Backup(_));
        let has_replicas = setup.cluster.is_some();
        match self {
            _ if self.is_of_bucket() => setup.place != Place::Folder && command.uses_destination(),
            // It would wait for a minute and a half, and then take the job over.
            Fault::SecondRun | Fault::SecondMachine if command.has_checkpoint(setup) => false,
            Fault::SecondMachine => is_backup,
            Fault::LostMachine => command.has_checkpoint(setup),
            Fault::LostStateFolder => command.is_job() && !command.has_checkpoint(setup),
            Fault::RefusedObject => command.target_site().is_some(),
            Fault::RecreationDuringRun => is_backup || is_copy,
            Fault::Recreation => is_backup || is_copy || matches!(command, Command::Clear(_)),
            Fault::ForeignTarget => {
                matches!(command, Command::Restore { .. } | Command::Copy { .. })
            }
            Fault::NodeDown => has_replicas,
            Fault::UnevenBlock => has_replicas && command.blocks_writes(),
            Fault::StaleNode => has_replicas && command.allows_writers(),
            Fault::SlowWrites => command.allows_writers() && command.reads_server(),
            Fault::RestartBetweenRuns => command.blocks_writes(),
            Fault::ReadOnlyProfile => command.has_profile(),
            Fault::LongPause => command.is_job(),
            _ => true,
        }
    }
}

/// The requests that are counted until a fault strikes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counted {
    All,
    /// Those that change a server or the bucket.
    Effects,
    /// Those that change a definition, a tenant, a shard or an alias.
    SchemaChanges,
    Blocks,
    BucketRequests,
}

impl Counted {
    pub fn includes(self, request: &Request<'_>) -> bool {
        let path = request.path;
        let is_call = path.starts_with("/weaviate.") || path.starts_with("/grpc.");
        let is_effect = if is_call {
            path.contains("/Batch")
        } else {
            !matches!(request.method, "GET" | "HEAD") && path != "/v1/graphql"
        };
        match self {
            Counted::All => true,
            Counted::Effects => is_effect,
            Counted::SchemaChanges => {
                is_effect && (path.starts_with("/v1/schema") || path.starts_with("/v1/aliases"))
            }
            Counted::Blocks => is_effect && path.contains("/shards/"),
            Counted::BucketRequests => request.server.is_none(),
        }
    }
}

/// A fault and its moment: `later` requests of any kind after request number `nth` of the counted ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Strike {
    pub fault: Fault,
    pub counted: Counted,
    pub nth: u32,
    pub later: u32,
}

impl Strike {
    /// At the first request, or before the run.
    pub fn at_start(fault: Fault) -> Self {
        Strike {
            fault,
            counted: Counted::All,
            nth: 1,
            later: 0,
        }
    }
}

/// Chooses strikes for a command.
pub struct Chooser<'a> {
    pub random: &'a mut Rng,
    pub command: Command,
    pub setup: &'a Setup,
}

impl Chooser<'_> {
    pub fn crash(&mut self) -> Strike {
        self.strike(&CRASHES)
    }

    pub fn during_a_run(&mut self) -> Strike {
        self.strike(&DURING_A_RUN)
    }

    pub fn between_runs(&mut self) -> Strike {
        Strike::at_start(self.fault(&BETWEEN_RUNS))
    }

    fn fault(&mut self, table: &[(Fault, u32)]) -> Fault {
        let mut table = table.to_vec();
        table.retain(|(fault, _)| fault.applies_to(self.command, self.setup));
        weighted(self.random, &table)
    }

    fn strike(&mut self, table: &[(Fault, u32)]) -> Strike {
        let fault = self.fault(table);
        let command = self.command;
        let setup = self.setup;
        let uses_bucket = setup.place != Place::Folder && command.uses_destination();
        let creates = command.target_site().is_some() || matches!(command, Command::Clear(_));
        let changes_schema = creates && command != Command::Sync || command.blocks_writes();
        let kinds = [
            (Counted::All, 4),
            (Counted::Effects, 3 * u32::from(creates || uses_bucket)),
            (Counted::SchemaChanges, 2 * u32::from(changes_schema)),
        ];
        let counted = match fault {
            Fault::UnevenBlock => Counted::Blocks,
            _ if fault.is_of_bucket() => Counted::BucketRequests,
            _ => weighted(self.random, &kinds),
        };
        // Runs differ in length, so most moments are early and a few are late.
        let usual = match counted {
            Counted::All | Counted::BucketRequests => 30,
            Counted::Effects => 6,
            Counted::SchemaChanges => 3,
            Counted::Blocks => 1,
        };
        let most = usual * weighted(self.random, &[(1, 6), (2, 2), (4, 1)]);
        let is_exact = matches!(counted, Counted::Blocks | Counted::BucketRequests);
        let later = [(0, 3), (self.random.u32(1..12), 2 * u32::from(!is_exact))];
        Strike {
            fault,
            counted,
            nth: self.random.u32(1..=most),
            later: weighted(self.random, &later),
        }
    }
}

/// One of these values; each has a weight.
pub fn weighted<T: Copy>(random: &mut Rng, choices: &[(T, u32)]) -> T {
    let repeated = |(value, weight): &(T, u32)| std::iter::repeat_n(*value, *weight as usize);
    let all: Vec<T> = choices.iter().flat_map(repeated).collect();
    random.choice(all).unwrap()
}
