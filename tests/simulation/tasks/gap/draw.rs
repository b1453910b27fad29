//! What a seed decides for a task with a gap: the task, where and how its job stops, and what changes meanwhile.

use fastrand::Rng;

use crate::tasks::draw::{Draw, Encryption, Inactive, Policy, Verb, one_in, one_of};
use crate::tasks::{expected, refusals, scene};

/// The number of consecutive seeds that have the same task.
pub const SEEDS_OF_TASK: u64 = 4;
/// Enough objects in one tenant for a comparison to record how far it has come.
const LARGE: u64 = 130;

/// The tasks take these verbs in turn.
pub const VERBS: [Verb; 22] = [
    Verb::CopyAndSwitch,
    Verb::Clear,
    Verb::Backup,
    Verb::RestoreAndSwitch,
    Verb::Drill,
    Verb::Copy,
    Verb::Replace,
    Verb::Restore,
    Verb::Sync,
    Verb::Merge(Policy::Overwrite),
    Verb::CopyInto(Policy::Overwrite),
    Verb::CopyAndSwitch,
    Verb::Clear,
    Verb::Backup,
    Verb::RestoreAll,
    Verb::Copy,
    Verb::Merge(Policy::Skip),
    Verb::CopyInto(Policy::Newer),
    Verb::RestoreBeside,
    Verb::Merge(Policy::Newer),
    Verb::CopyInto(Policy::Skip),
    Verb::Merge(Policy::Fail),
];

#[derive(Debug)]
pub struct Gap {
    pub stop: Stop,
    /// The share of its requests that the job has made when it stops.
    pub share: f64,
    pub event: Event,
    /// True if the operator repeats the command with `--resume`, and does not use `jobs resume`.
    pub repeats_command: bool,
    /// Seeds the choice of the tenant, the object or the file that changes, and of the hint that the operator follows.
    pub details: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stop {
    /// SIGKILL, and the server does not get the request.
    KillBefore,
    /// SIGKILL, but the server carries the request out.
    KillAfter,
    /// SIGINT. The request waits until the job has noticed the signal, as for the next two.
    Interrupt,
    Terminate,
    /// SIGTERM and SIGHUP together, as at the end of a login.
    Pair,
    /// The request waits, and so do all later ones. The same process continues after the change.
    Hold,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// An application changes the collection with this name.
    Application(&'static str, Edit),
    /// Something happens to the archive of `Doc` that the job reads or writes in this folder.
    Archive(&'static str, Harm),
    /// The alias is pointed to this collection, or deleted.
    Alias(Option<&'static str>),
    /// Somebody deletes the scratch collections of a drill.
    DeleteScratch,
    Restart,
    /// Another job backs `Doc` up into this folder, and keeps only the last archive.
    OtherBackup(&'static str),
    /// Another job clears this collection.
    OtherClear(&'static str),
    PruneJobs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edit {
    Insert,
    Update,
    Delete,
    EmptyTenant,
    AddTenant,
    DeleteTenant,
    RecreateTenant,
    /// Activates a tenant that is inactive, and the other way round.
    ToggleTenant,
    DeleteCollection,
    /// Afterwards another collection with one object has the name.
    RecreateCollection,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harm {
    Damage,
    /// `col verify` then finds the damage.
    DamageAndVerify,
    Remove,
}

pub fn verb(seed: u64) -> Verb {
    VERBS[(seed / SEEDS_OF_TASK) as usize % VERBS.len()]
}

/// A task that exits with 0 if nothing disturbs it. Its `seed` is the first of those that share it.
pub fn task(seed: u64) -> Draw {
    let first = seed - seed % SEEDS_OF_TASK;
    let random = &mut Rng::with_seed(first);
    loop {
        let mut task = Draw::with_verb(first, verb(seed), random);
        choose_sizes(&mut task, random);
        choose_flags(&mut task, random);
        let before = scene::history(&task).pop().unwrap();
        if refusals::due(&task, &before).is_empty()
            && expected::after(&task, &before).exit_code == 0
        {
            return task;
        }
    }
}

fn choose_sizes(task: &mut Draw, random: &mut Rng) {
    task.interruption = None;
    task.deleted_user = None;
    task.sizes = task.sizes.map(|it| it.max(3));
    let is_large = one_in(random, 4);
    if is_large {
        task.sizes[0] = LARGE;
        task.flags
            .neutral
            .retain(|it| !it.starts_with("--batch-size"));
        task.flags.neutral.push("--batch-size 40");
    }
    // With a rate, even the checks of a small collection record their progress. This one makes no job wait.
    if is_large || random.bool() {
        task.flags.neutral.push("--rate 1000000/s");
    }
}

fn choose_flags(task: &mut Draw, random: &mut Rng) {
    let verb = task.verb;
    let flags = &mut task.flags;
    if flags.inactive == Inactive::Unsaid {
        flags.inactive = Inactive::Activate;
    }

    let more = [
        ("--verify", verb == Verb::Backup || verb.switches_alias()),
        ("--backup-to saved", verb == Verb::Replace),
        ("--method by-id", verb == Verb::Clear),
    ];
    for (flag, is_taken) in more {
        if is_taken && random.bool() && !flags.neutral.contains(&flag) {
            flags.neutral.push(flag);
        }
    }

    if matches!(verb, Verb::Copy | Verb::CopyAndSwitch)
        && !flags.has("--catch-up")
        && one_in(random, 3)
    {
        flags.neutral.push("--block-writes");
        flags
            .neutral
            .extend(verb.switches_alias().then_some("--drain 1ms"));
    }
    task.schema.has_alias |= verb.switches_alias() && random.bool();

    if verb == Verb::Backup {
        flags
            .neutral
            .extend(flags.has("--verify").then_some("--keep-last 1"));
        task.encryption = one_of(
            random,
            &[
                Encryption::None,
                Encryption::PublicKey,
                Encryption::BothKeys,
            ],
        );
        // The judge reads no Parquet.
        task.format = one_of(random, &["json", "jsonl"]);
    } else if verb == Verb::Drill {
        // A drill restores the collections that `Doc` refers to.
        flags.includes_users |= task.schema.refers_to_users;
        task.encryption = one_of(
            random,
            &[Encryption::None, Encryption::None, Encryption::BothKeys],
        );
    }
    if task.encryption != Encryption::None {
        task.format = "jsonl";
    }
}

impl Gap {
    pub fn new(seed: u64, task: &Draw) -> Self {
        let random = &mut Rng::with_seed(!seed);
        let stops = [
            Stop::KillBefore,
            Stop::KillBefore,
            Stop::KillAfter,
            Stop::KillAfter,
            Stop::Interrupt,
            Stop::Terminate,
            Stop::Pair,
            Stop::Hold,
            Stop::Hold,
        ];
        Gap {
            stop: one_of(random, &stops),
            // A job spends many requests on its plan, and only a few on each of its last stages. The root evens that out.
            share: random.f64().sqrt(),
            event: one_of(random, &events(task)),
            repeats_command: random.bool(),
            details: random.u64(..),
        }
    }
}

/// The events that can concern the task. One that is listed several times is drawn more often.
fn events(task: &Draw) -> Vec<Event> {
    let verb = task.verb;
    let mut all = Vec::new();
    let mut add = |times: usize, event| all.extend(std::iter::repeat_n(event, times));
    let target = if verb.renames() { "DocNext" } else { "Doc" };
    let tenants = usize::from(task.schema.has_tenants);

    let mut ends = Vec::from_iter((verb != Verb::Drill).then_some(target));
    ends.extend(verb.is_copy().then_some("Doc"));
    for name in ends {
        let edits = [
            (3, Edit::Insert),
            (3, Edit::Update),
            (3, Edit::Delete),
            (2, Edit::EmptyTenant),
            (tenants, Edit::AddTenant),
            (tenants, Edit::DeleteTenant),
            (tenants, Edit::RecreateTenant),
            (tenants, Edit::ToggleTenant),
            (1, Edit::DeleteCollection),
            (1, Edit::RecreateCollection),
        ];
        for (times, edit) in edits {
            add(times, Event::Application(name, edit));
        }
        add(1, Event::OtherClear(name));
    }

    // Archives change more often where a deletion or a mark rests on them.
    let folders = [
        ("backups", usize::from(verb.is_restore())),
        ("backups", if verb.has_target() { 0 } else { 7 }),
        (
            "saved",
            if verb == Verb::Clear || task.flags.has("--backup-to") {
                5
            } else {
                0
            },
        ),
    ];
    for (folder, times) in folders {
        add(times, Event::Archive(folder, Harm::Damage));
        add(times, Event::Archive(folder, Harm::DamageAndVerify));
        add(times.div_ceil(2), Event::Archive(folder, Harm::Remove));
        add(times.div_ceil(3), Event::OtherBackup(folder));
    }

    if verb.switches_alias() || task.schema.has_alias {
        for collection in [Some(target), Some("User"), None] {
            add(1, Event::Alias(collection));
        }
    }

    add(2 * usize::from(verb == Verb::Drill), Event::DeleteScratch);
    add(2, Event::Restart);
    add(1, Event::PruneJobs);
    all
}

impl Event {
    /// True if afterwards this name belongs to another collection, or to none.
    pub fn replaces(self, collection: &str) -> bool {
        match self {
            Event::Application(name, Edit::DeleteCollection | Edit::RecreateCollection)
            | Event::OtherClear(name) => name == collection,
            _ => false,
        }
    }
}
