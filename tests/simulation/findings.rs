//! The faults that the simulation has found, as plans. A seed would give another plan after each change of the generator.

use crate::campaign;
use crate::commands::{Backup, Clear, Command};
use crate::faults::{Counted, Fault, Strike};
use crate::plan::{Attempt, Cluster, Place, Plan, Recovery, Setup, Step};

/// One node without tenants, and a folder.
const PLAIN: Setup = Setup {
    cluster: None,
    version: "1.40.0",
    has_tenants: false,
    has_references: false,
    place: Place::Folder,
    format: "jsonl",
    is_encrypted: false,
    transport: "rest",
    journal: "sled",
    has_checkpoint: false,
    types_state_dir: false,
    is_far: false,
};

fn kill_after(counted: Counted, nth: u32) -> Strike {
    Strike {
        fault: Fault::KillAfter,
        counted,
        nth,
        later: 0,
    }
}

/// One command with two runs, each with its fault. After them the operator follows the printed command.
fn plan(setup: &Setup, command: Command, strikes: [Strike; 2], recovery: Recovery) -> Plan {
    let attempt = |strike| Attempt {
        recovery,
        strikes: vec![strike],
    };
    let step = Step {
        command,
        subject: 0,
        shares: 0,
        batch_size: 2,
        workers: 1,
        writes_before: 0,
        changes_a_tenant: false,
        has_writers: false,
        attempts: strikes.map(attempt).into(),
        last_recovery: Recovery::Printed,
    };
    Plan {
        seed: 0,
        setup: setup.clone(),
        steps: vec![step],
    }
}

#[track_caller]
fn assert_no_finding(plans: impl Iterator<Item = Plan> + Send) {
    let figures = campaign::run(plans);
    assert!(figures.findings.is_empty(), "{figures}");
}

#[test]
#[ignore = "thorough"]
fn a_backup_finishes_after_a_kill_during_its_cancellation() {
    let setup = Setup {
        place: Place::Bucket,
        ..PLAIN
    };
    let command = Command::Backup(Backup::default());
    assert_no_finding([2, 4].into_iter().map(|nth| {
        let kills = [14, nth].map(|nth| kill_after(Counted::Effects, nth));
        plan(&setup, command, kills, Recovery::Cancel)
    }));
}

#[test]
#[ignore = "thorough"]
fn a_clear_can_be_cancelled_after_somebody_has_replaced_its_deleted_collection() {
    let setup = Setup {
        has_tenants: true,
        ..PLAIN
    };
    let command = Command::Clear(Clear::default());
    assert_no_finding((3..=4).map(|nth| {
        let strikes = [
            kill_after(Counted::SchemaChanges, nth),
            Strike::at_start(Fault::Recreation),
        ];
        plan(&setup, command, strikes, Recovery::Printed)
    }));
}

#[test]
#[ignore = "thorough"]
fn a_move_on_a_healthy_cluster_keeps_the_writes_that_the_first_blocked_node_lacks() {
    let cluster = Cluster {
        deletion_strategy: "TimeBasedResolution",
        is_balanced: false,
        names_nodes: false,
    };
    let setup = Setup {
        cluster: Some(cluster),
        ..PLAIN
    };
    let strike = Strike {
        counted: Counted::Blocks,
        ..Strike::at_start(Fault::UnevenBlock)
    };
    assert_no_finding((0..3).map(|seed| Plan {
        seed,
        ..plan(&setup, Command::Move, [strike; 2], Recovery::Printed)
    }));
}
