//! Histories without faults, in which applications do all that they normally do. No command may fail.

use fastrand::Rng;

use crate::commands::{Backup, Command};
use crate::faults::{Fault, ORDINARY, Strike, weighted};
use crate::plan::{Attempt, Place, Plan, Recovery, Setup, Step};
use crate::sites::Site;

pub fn plan(seed: u64) -> Plan {
    let random = &mut Rng::with_seed(seed);
    let setup = Setup {
        has_tenants: seed % 4 != 3,
        has_checkpoint: false,
        ..Setup::random(random)
    };
    let night = Command::Backup(Backup {
        is_of_all: true,
        is_differential: random.bool(),
        blocks_writes: false,
        verifies: true,
        keep_last: (setup.place != Place::WriteOnceBucket).then_some(2),
    });
    let copy = Command::Copy {
        to: Site::Spare,
        catches_up: false,
    };
    let commands = [
        night,
        Command::Sync,
        night,
        copy,
        night,
        Command::Sync,
        Command::Drill,
    ];
    let steps = commands.map(|it| step(random, it)).into();
    Plan { seed, setup, steps }
}

fn step(random: &mut Rng, command: Command) -> Step {
    let mut strikes = Vec::new();
    for fault in ORDINARY {
        let applies = match fault {
            Fault::DeletedCollection => matches!(command, Command::Backup(_)),
            _ => command.reads_server(),
        };
        if applies && random.bool() {
            let most = weighted(random, &[(40, 1), (100, 2), (200, 1)]);
            strikes.push(Strike {
                nth: random.u32(1..most),
                ..Strike::at_start(fault)
            });
        }
    }
    // With more workers, a request does not tell whether the program is about to activate a tenant.
    let activates = strikes.iter().any(|it| it.fault == Fault::ActivatedTenant);
    Step {
        command,
        subject: 0,
        shares: 0,
        batch_size: random.u32(3..12),
        workers: if activates { 1 } else { random.u32(2..4) },
        writes_before: 2,
        changes_a_tenant: true,
        has_writers: random.bool() && command.reads_server(),
        attempts: vec![Attempt {
            recovery: Recovery::Printed,
            strikes,
        }],
        last_recovery: Recovery::Printed,
    }
}
