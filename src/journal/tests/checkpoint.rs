//! A checkpoint gives the next process all that the last one has recorded.

use std::path::Path;

use crate::job::{JobKind, Step};
use crate::journal::checkpoint::LogOwnership;
use crate::journal::tests::fixture::{beginning, committed, intended, jobs, keys, spec};
use crate::journal::{Checkpoint, StateDir, StoreKind};

/// Takes the log of the sample job, as a process with a new scratch state directory does.
fn take(folder: &Path) -> (StateDir, LogOwnership) {
    let checkpoint = Checkpoint::open(&folder.join("checkpoint"), folder, folder).unwrap();
    let log = checkpoint.log_name(&spec(JobKind::Restore).identity.key());
    let dir = StateDir::open(checkpoint.scratch_dir_path()).unwrap();
    let hold = checkpoint.take_over_log(&log).unwrap();
    (dir.with_checkpoint(Some(checkpoint)), hold)
}

#[test]
fn a_released_job_keeps_its_long_history_its_large_files_and_its_rejects() {
    let temp = tempfile::tempdir().unwrap();
    let (dir, hold) = take(temp.path());
    let folder = dir.create(&spec(JobKind::Restore), StoreKind::File);
    let folder = folder.unwrap();
    // The definition and the first commit are too long for a record, so they become blobs.
    let definition = "x".repeat(100_000);
    folder.save_definition(&definition).unwrap();
    let mut commits = vec![beginning()];
    let mut rejects = folder.rejects().unwrap();
    for (seq, line) in [(0, "first"), (1, "second")] {
        let mut batch = committed(0, seq, keys(0, seq, 3));
        if let Step::Committed(_, receipt, _) = &mut batch.step {
            receipt.rejects_length = rejects.append([line]).unwrap();
        }
        commits.extend([vec![intended(0, seq, keys(0, seq, 3))], vec![batch]]);
    }
    let mut store = folder.open_store().unwrap().store;
    for commit in &commits {
        store.append(commit).unwrap();
    }
    drop(hold);

    let (next, _hold) = take(temp.path());
    let copy = next.open_job(folder.id()).unwrap();
    assert!(jobs(&commits).last() == Some(&copy.open_store().unwrap().job));
    assert!(copy.definition().unwrap() == Some(definition));
    let rejected = std::fs::read_to_string(copy.rejects().unwrap().path());
    assert_eq!(rejected.unwrap(), "first\nsecond\n");
}
