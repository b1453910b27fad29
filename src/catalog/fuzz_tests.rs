//! Fuzzes the parsers of the small hidden files beside archives: the cache, the results of verifications and drills,
//! deletion marks, the files of readers and prunes, and the records of runs.
//!
//! No content of these files may cause a panic, either when it is read or when archives are chosen from it.

use std::time::Duration;

use jiff::Timestamp;

use super::cache::FILE;
use super::deletion_mark::DELETED;
use super::entry::tests::entry;
use super::naming::tests::select;
use super::readers::is_deletion_announced;
use super::{
    Candidate, DrillMark, Entry, Policy, RunFiles, Verification, cached, reader_of,
    swap_full_and_diff,
};
use crate::archive::tests::memory::Memory;
use crate::fuzz::fuzz;
use crate::storage::Storage as _;

const DRILL: &str = ".a.drilled.json";

/// Valid examples of the hidden files, from which the fuzzer derives its inputs.
fn files() -> [String; 4] {
    let entries = [entry("A", "x", 1), entry("A", "", 90_000)];
    [
        serde_json::json!({"version": 1, "archives": entries}).to_string(),
        concat!(
            r#"{"version":1,"collection":"A","cluster":"x","archive":"a","seal":"s","#,
            r#""time":"2026-02-01T10:30:00Z","exit_code":0,"recall":0.5,"is_good":true}"#,
        )
        .to_owned(),
        r#"{"version":1,"reader":"a restore","until":"2026-02-01T10:30:00Z"}"#.to_owned(),
        concat!(
            r#"{"version":1,"id":"7f3c9a1b","started":"2026-02-01T10:30:00Z","cluster":"x","#,
            r#""selector":{"names":["A*"],"all":false,"exclude":["B?"],"#,
            r#""with_references":false},"#,
            "\n",
            r#"        "is_partial":false,"collections":[{"name":"A","exit_code":0,"#,
            r#""archive":{"file":"a","seal":"s","objects":1}}],"end":null,"#,
            r#""attachments":{"access":{"file":"b","blake3":"0"}}}"#,
        )
        .to_owned(),
    ]
}

/// Selects archives among the entries and applies a retention policy to them, to check that neither panics.
fn judge(entries: &[Entry]) {
    let _ = (
        select(entries, "latest", |_| true),
        select(entries, "0", |_| true),
    );
    let candidate = |entry: &Entry| Candidate {
        started: entry.timestamp,
        tags: vec![swap_full_and_diff(&entry.file)],
        is_complete: entry.is_complete,
        is_verified: entry.has_given_name(),
    };
    let policy = Policy {
        daily: 1,
        weekly: 1,
        within: Duration::from_hours(1),
        ..Policy::default()
    };
    policy.reasons(&Vec::from_iter(entries.iter().map(candidate)));
}

/// Stores `input` as each kind of hidden file and reads it back. Returns true if it was valid as a cache, a run's
/// record, a drill result or a reader's file.
fn read_file(input: &[u8]) -> bool {
    let storage = Memory::default();
    let now = Timestamp::UNIX_EPOCH;
    let verified = Verification::key("a");
    let deleted = DELETED.file.name("a");
    let run = ".runs/20260201_103000_7f3c9a1b.1.end.json";
    for key in [
        FILE,
        DRILL,
        &verified,
        &deleted,
        run,
        ".readers/a/0",
        ".readers/a/prune-0",
    ] {
        storage.put(key, input).unwrap();
    }

    let entries = cached(&storage).unwrap();
    judge(&entries);
    let _ = DELETED
        .read(&storage, "a")
        .unwrap()
        .map(|mark| mark.age(now));
    let _ = (
        is_deletion_announced(&storage, "a", now),
        Verification::of(&storage, "a", "s"),
    );

    let run = RunFiles::list_all(&storage).unwrap()[0]
        .read_newest_record(&storage, |_| {})
        .unwrap();
    if let Some(run) = &run {
        let _ = (
            run.selector.selects("Article"),
            run.read_attachment(&storage, "access"),
        );
        run.clone().save(&storage).unwrap();
    }

    let is_drill = !DrillMark::read_marks_among_file_names(&storage, [DRILL])
        .unwrap()
        .is_empty();
    let reader = reader_of(&storage, "a", now).unwrap();
    !entries.is_empty() | run.is_some() | is_drill | (reader.as_deref() == Some("a restore"))
}

fuzz!(files_beside_archives, files(), read_file);
