//! Histories in which the operator goes back to an archive under faults.

use fastrand::Rng;

use crate::commands::{Backup, Command};
use crate::plan::{Plan, Setup, Step};

pub fn plan(seed: u64) -> Plan {
    let random = &mut Rng::with_seed(seed);
    let setup = Setup {
        has_tenants: seed % 2 == 1,
        ..Setup::random(random)
    };
    let night = Command::Backup(Backup {
        is_differential: random.bool(),
        ..Backup::default()
    });
    let step = |command| {
        let mut step = Step {
            subject: 0,
            shares: 0,
            writes_before: 12,
            ..Step::random(random, command, &setup)
        };
        step.attempts.retain(|_| command != night);
        step
    };
    let steps = [
        night,
        Command::Replace,
        night,
        Command::Switch,
        Command::Replace,
    ]
    .map(step)
    .into();
    Plan { seed, setup, steps }
}
