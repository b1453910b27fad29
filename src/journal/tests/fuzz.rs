//! Fuzzes the records and files of jobs, with correct checksums around changed content.

use crate::fuzz::fuzz;
use crate::job::{Cursor, Job, JobId, Step};
use crate::journal::StoreKind;
use crate::journal::obligation;
use crate::journal::obligation::Obligation;
use crate::journal::state::State;
use crate::journal::store::file_store::{fuzzed_frame, read_changes};
use crate::journal::store::ids::{initial_lane_hash, pack_ids, unpack_ids};
use crate::journal::store::record::{
    Address, Head, add_version_and_checksum, check_and_extract_body, decode, decode_step, encode,
    encode_step, split_step_record,
};
use crate::journal::tests::fixture::{fixture, job_commits, keys, small_job_commits};

pub(in crate::journal) fn id() -> JobId {
    JobId::parse("7f3c9a1b").unwrap()
}

/// The steps of a whole job.
pub(in crate::journal) fn history() -> Vec<Step> {
    let entries = small_job_commits(1).into_iter().flatten();
    entries.map(|entry| entry.step).collect()
}

fn replay(input: &[u8]) -> bool {
    let job = decode::<Vec<Step>>(input).map(Job::fold);
    job.is_ok_and(|job| job.map(|job| job.tally_of(0)).is_ok())
}

fuzz!(steps_of_a_job, [encode(&history()).unwrap()], replay);

fn steps() -> Vec<Vec<u8>> {
    let commits = job_commits(1).into_iter().flatten();
    let bytes = commits.map(|entry| encode_step(&entry.step, None).unwrap());
    let mut steps: Vec<Vec<u8>> = bytes.filter(|bytes| bytes.len() < 4_000).collect();
    let ids = pack_ids(
        1,
        2,
        &Cursor::Start,
        &keys(1, 1, 20),
        initial_lane_hash(&id(), 1),
    );
    steps.extend(ids.unwrap().0);
    let head = Head {
        job: id(),
        number: 3,
        steps: 9,
        chain: [7; 32],
    };
    steps.push(encode(&head).unwrap());
    steps
}

/// Decodes the input as each kind of record.
fn read_record(input: &[u8]) -> bool {
    let address = Address::parse(&input[..input.len().min(15)]).unwrap_or(Address::Head);
    let _ = check_and_extract_body(address, input);
    let sealed = add_version_and_checksum(address, input);
    let body = check_and_extract_body(address, &sealed).unwrap();
    let _ = split_step_record(body);
    let step = decode_step(body);
    // A decoded step is also applied to a job.
    let is_step = step.is_ok_and(|(step, _)| Job::default().next(step).is_ok());
    is_step | unpack_ids(body).is_ok() | decode::<Head>(body).is_ok()
}

fuzz!(records_behind_their_checksums, steps(), read_record);

fn frames() -> Vec<Vec<u8>> {
    let it = fixture(StoreKind::File);
    let mut opened = it.folder.open_store().unwrap();
    for commit in small_job_commits(1).iter().take(8) {
        opened.store.append(commit).unwrap();
    }
    let log = it.folder.path().join("journal/log");
    let bytes = std::fs::read(&log).unwrap_or_default();
    let mut corpus = vec![bytes[bytes.len().min(13)..].to_vec()];
    corpus.extend(steps().iter().map(|step| fuzzed_frame(step)));
    corpus
}

/// Reads the input as frames of the file store, and again as the payload of one frame with correct checksums.
fn read_frames(input: &[u8]) -> bool {
    let as_it_is = read_changes(input);
    let behind_a_checksum = read_changes(&fuzzed_frame(input));
    as_it_is | behind_a_checksum
}

fuzz!(frames_of_the_file_store, frames(), read_frames);

fn files() -> Vec<Vec<u8>> {
    let state = include_bytes!("../state_of_earlier_build.json").to_vec();
    let obligations = [
        Obligation::WokenTenants {
            url: "http://localhost:8080".into(),
            collection: "A".into(),
            tenants: vec!["a".into(), "b".into()],
        },
        Obligation::PinnedFlags {
            url: "http://localhost:8080".into(),
            collection: "A".into(),
            flags: vec![("autoTenantCreation".into(), true)],
        },
    ];
    vec![state, obligation::encode(&obligations).unwrap()]
}

fn read_file(input: &[u8]) -> bool {
    let named = serde_json::from_slice::<serde_json::Value>(input)
        .ok()
        .and_then(|state| state["job"].as_str().map(str::to_owned));
    let job = named.and_then(|job| JobId::parse(&job).ok());
    let state = State::parse(input, &job.unwrap_or_else(id));
    let started = state.is_ok_and(|state| state.started_at().is_ok());
    started | obligation::decode(input).is_ok()
}

fuzz!(state_and_obligations, files(), read_file);
