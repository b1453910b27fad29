//! Power cuts and failing disks. A kill keeps the page cache, so only these tests can find a missing sync.
//!
//! `recording` runs the real program with a library that logs its file system calls, sled's included. `disk` builds the
//! files that a power cut can leave. `campaign` continues the job from there, and `scenario` judges the result.
#![cfg(all(target_os = "linux", target_env = "gnu"))]

mod campaign;
mod counts;
mod disk;
mod findings;
mod recording;
mod scenario;

use campaign::Recovery;
use disk::Loss;
use elysiactl::sandbox::Activity;
use recording::Fault;
use scenario::{Goal, Scenario, Trial};

const fn plain(goal: Goal, words: &'static str) -> Scenario {
    Scenario {
        words,
        goal,
        earlier: None,
        tenants: &[],
        variables: &[],
    }
}

const ACTIVE: &[(&str, Activity)] = &[("a", Activity::Hot), ("b", Activity::Hot)];
const ONE_INACTIVE: &[(&str, Activity)] = &[("a", Activity::Hot), ("b", Activity::Cold)];

const DOCUMENT: Scenario = plain(
    Goal::Archive,
    "col backup Article -o b --batch-size 20 --workers 1",
);
const JSONL: Scenario = plain(
    Goal::Archive,
    "col backup Article -o b --format jsonl --batch-size 20 --part-size 4KB --workers 2",
);
const TENANTS: Scenario = Scenario {
    tenants: ONE_INACTIVE,
    ..plain(
        Goal::Archive,
        "col backup Article -o b -z --batch-size 20 --activate-tenants",
    )
};
const CLEAR: Scenario = plain(Goal::Empty, "col clear Article --force --method recreate");
const KEEP_LAST: Scenario = Scenario {
    earlier: Some("col backup Article -o b --format jsonl --verify"),
    ..plain(
        Goal::Archive,
        "col backup Article -o b --format jsonl --verify --keep-last 1",
    )
};
const MOVE: Scenario = plain(
    Goal::Copy,
    "col copy Article Copy --force --batch-size 20 --block-writes --switch-alias Current --drain 1ms",
);
const CLEAR_BY_ID: Scenario = Scenario {
    tenants: ONE_INACTIVE,
    ..plain(
        Goal::Empty,
        "col clear Article --force --method by-id --batch-size 20 --activate-tenants",
    )
};

macro_rules! campaigns {
    ($($(#[$mark:meta])* $name:ident: $scenario:expr;)*) => {
        $(#[test]
        $(#[$mark])*
        fn $name() { campaign::campaign($scenario) })*
    };
}

campaigns! {
    #[ignore = "thorough"]
    backup_to_a_document: DOCUMENT;
    #[ignore = "thorough"]
    backup_to_jsonl: JSONL;
    #[ignore = "thorough"]
    backup_to_parquet_with_a_file_as_journal: Scenario {
        variables: &[("ELYSIACTL_JOURNAL_STORE", "file")],
        ..plain(Goal::Archive, "col backup --all -o b --format parquet --batch-size 20 --part-size 4KB")
    };
    #[ignore = "thorough"]
    backup_of_inactive_tenants: TENANTS;
    #[ignore = "thorough"]
    backup_with_blocked_writes: Scenario {
        tenants: ACTIVE,
        ..plain(Goal::Archive, "col backup Article -o b --batch-size 20 --block-writes")
    };
    #[ignore = "thorough"]
    backup_that_deletes_the_previous_one: KEEP_LAST;
    #[ignore = "thorough"]
    encrypted_differential_backup: Scenario {
        earlier: Some("col backup Article -o b --differential --encrypt-to RECIPIENT"),
        ..plain(Goal::Archive, "col backup Article -o b --differential --encrypt-to RECIPIENT --batch-size 10")
    };
    #[ignore = "thorough"]
    restore: Scenario {
        earlier: Some("col backup Article -o b --batch-size 20"),
        ..plain(Goal::Copy, "col restore ARCHIVE --name Copy --batch-size 20 --workers 2")
    };
    #[ignore = "thorough"]
    restore_of_tenants: Scenario {
        earlier: Some("col backup Article -o b --format parquet --activate-tenants"),
        tenants: ONE_INACTIVE,
        ..plain(Goal::Copy, "col restore ARCHIVE --name Copy --batch-size 20")
    };
    #[ignore = "thorough"]
    copy_of_tenants: Scenario {
        tenants: ONE_INACTIVE,
        ..plain(Goal::Copy, "col copy Article Copy --batch-size 20 --activate-tenants")
    };
    #[ignore = "thorough"]
    copy_with_blocked_writes: MOVE;
    #[ignore = "thorough"]
    clear_by_recreation: CLEAR;
    #[ignore = "thorough"]
    clear_of_tenants_by_id: CLEAR_BY_ID;
    #[ignore = "thorough"]
    clear_of_tenants_by_recreation: Scenario {
        tenants: ONE_INACTIVE,
        ..plain(Goal::Empty, "col clear Article --force --activate-tenants")
    };
    #[ignore = "thorough"]
    clear_after_a_backup: plain(Goal::ArchiveThenEmpty, "col clear Article --force --backup-to b --block-writes");
}

/// Requires that some power cut breaks a promise if the program never syncs these paths, and returns the complaint.
fn without_sync(scenario: Scenario, forgets: fn(&str) -> bool, loss: Loss) -> String {
    let mut trial = Trial::of(scenario);
    trial.machine.forgets = forgets;
    let (ended, recording) = trial.run(Fault::None);
    let failure = trial.check_end(&ended).err().or_else(|| {
        let mut moments = recording.moments.iter().rev().step_by(5);
        moments.find_map(|moment| {
            trial
                .recover(&recording.cut(moment, loss), Recovery::ById)
                .err()
        })
    });
    failure.expect("no power cut shows the missing sync")
}

#[test]
#[ignore = "thorough"]
fn a_missing_sync_is_found() {
    let found = |scenario, forgets, loss, expected: &str| {
        let complaint = without_sync(scenario, forgets, loss);
        assert!(complaint.contains(expected), "{complaint}");
    };

    found(
        DOCUMENT,
        |it| it.ends_with(".partial"),
        Loss::ALL,
        "cannot be restored",
    );
    found(
        DOCUMENT,
        |it| it == "b",
        Loss::ALL,
        "was reported and is lost",
    );
    found(
        JSONL,
        |it| it.ends_with(".partial"),
        Loss::ALL,
        "cannot be restored",
    );

    found(
        DOCUMENT,
        |it| it.ends_with("journal/db"),
        Loss::ALL,
        "journal",
    );
    found(
        TENANTS,
        |it| it.ends_with("obligations.json.tmp"),
        Loss::ALL,
        "obligations.json",
    );
    found(
        CLEAR,
        |it| it.ends_with("definition.json.tmp"),
        Loss::ALL,
        "definition",
    );
}
