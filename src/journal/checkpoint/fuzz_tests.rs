//! Fuzzes the records of a checkpoint, with a correct checksum around changed content.

use super::Checkpoint;
use super::record::{Change, Content, Folder, Folders, Head, History, encode_record};
use crate::fuzz::fuzz;
use crate::job::JobKind;
use crate::journal::store::record::{decode, encode};
use crate::journal::tests::fixture::spec;
use crate::journal::tests::fuzz::{history, id};
use crate::journal::{State, StateDir, StoreKind};

const LOG: &str = "jobs/a";

/// The record of a job in the middle of a batch, and that of a run.
fn records() -> [Vec<u8>; 2] {
    let head = Head {
        log: LOG.to_owned(),
        number: 1,
        is_contested: true,
        fences: vec![1],
        ..Head::default()
    };
    let mut state = State::new(id(), spec(JobKind::Restore), StoreKind::File);
    let time = "2026-02-01T10:30:00Z";
    state.started = time.into();
    state.updated = time.into();
    state.host = None;
    state.pid = 1;
    let mut recorded = History::default();
    let steps = history().into_iter().take(7).map(Change::Step);
    recorded.last.changes.extend(steps.chain([
        Change::Rejects(b"{}\n".to_vec()),
        Change::File("facts/a".to_owned(), Content::Inline(vec![1])),
    ]));
    [("jobs", Some(recorded)), ("runs", None)].map(|(kind, history)| {
        let state = Content::Inline(serde_json::to_vec(&state).unwrap());
        let files = [("state.json".to_owned(), state)].into();
        let folders = Folders::from([(
            format!("{kind}/{}", id()),
            Folder {
                files,
                history,
                packs: Vec::new(),
            },
        )]);
        encode(&(&head, folders)).unwrap()
    })
}

/// Takes the log over, and opens the journal of its job.
fn take_over(input: &[u8]) -> bool {
    let Ok((head, folders)) = decode::<(Head, Folders)>(input) else {
        return false;
    };
    let temp = tempfile::tempdir().unwrap();
    let checkpoint = Checkpoint::open(temp.path(), temp.path(), temp.path()).unwrap();
    let log = checkpoint.get_or_create_log(LOG);
    let key = format!("{LOG}/{:010}", head.number);
    std::fs::create_dir_all(temp.path().join(LOG)).unwrap();
    std::fs::write(
        temp.path().join(key),
        encode_record(&head, &folders).unwrap(),
    )
    .unwrap();
    if log.take_over().is_err() {
        return false;
    }
    let _ = (
        log.previous_owner_grace_period(),
        log.check_lease(true),
        checkpoint.read_share_record(LOG),
    );
    let job = StateDir::open(checkpoint.scratch_dir_path()).and_then(|jobs| jobs.open_job(&id()));
    let _ = job.and_then(|job| job.open_store());
    log.release().is_ok()
}

fuzz!(records_of_a_checkpoint, records(), take_over);
