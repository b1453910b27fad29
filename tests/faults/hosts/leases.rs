//! A run waits or stops if another host makes the same backup, and deletes what a lost host left behind.

use elysiactl::sandbox::{Fault, Rule, When};
use serde_json::{Value, json};
use support::program::words::named;
use support::program::{Exit, Moment, World};

pub const PAGES: (&str, &str) = ("GET", "/v1/objects?class=Article&limit=40");
pub const BACKUP: &str = "col backup Article -o out --batch-size 40 --workers 1";
pub const ELSEWHERE: &str =
    "col backup Article -o out --batch-size 40 --workers 1 --state-dir elsewhere";
pub const LONG_AGO: &str = "2026-01-02T03:04:05Z";

/// The text with the numbers and times of a lease replaced by their names.
pub fn told(world: &World, text: &str) -> String {
    let mut text = named(world, text);
    for lease in leases(world) {
        for (field, name) in [("heartbeat", "TIME"), ("host", "HOST"), ("job", "JOB")] {
            text = text.replace(lease[field].as_str().unwrap(), name);
        }
        text = text.replace(&format!("process {}", lease["pid"]), "process PID");
    }
    text
}

pub fn lease_names(world: &World) -> Vec<String> {
    let mut names = world.hidden("out");
    names.retain(|name| name.ends_with(".lease"));
    names
}

pub fn leases(world: &World) -> Vec<Value> {
    let text = |name: &String| std::fs::read(world.path().join("out").join(name)).unwrap();
    let leases = lease_names(world);
    let parsed = leases
        .iter()
        .map(|name| serde_json::from_slice(&text(name)));
    parsed.collect::<Result<_, _>>().unwrap()
}

/// Changes the content of the only lease.
pub fn write_lease(world: &World, changes: &[(&str, Value)]) {
    let [name] = lease_names(world).try_into().unwrap();
    let [mut lease] = leases(world).try_into().unwrap();
    for (field, value) in changes {
        lease[field] = value.clone();
    }
    std::fs::write(world.path().join("out").join(name), lease.to_string()).unwrap();
}

/// The remains of a backup that was killed on a host whose state directory is lost.
pub fn lost(words: &str, page: u64) -> World {
    let world = World::with_objects(230);
    let ended = world.run_killed(words, page, PAGES, Moment::Before);
    assert_eq!(ended.signal, Some(9), "{ended:#?}");
    std::fs::remove_dir_all(world.state_dir()).unwrap();
    assert_eq!(world.hidden("out").len(), 2, "the archive and its lease");
    world
}

/// A lease of a killed process on a host that cannot be checked.
pub fn from_elsewhere(heartbeat: &str) -> [(&'static str, Value); 3] {
    [
        ("host", json!("lost-pod")),
        ("among", json!("another boot")),
        ("heartbeat", json!(heartbeat)),
    ]
}

#[test]
#[ignore = "thorough"]
fn a_second_host_is_refused_while_the_first_one_is_running() {
    let world = World::with_objects(230);
    let first = world.start_held(BACKUP, 3, PAGES);
    let before = world.hidden("out");
    let second = world.run(ELSEWHERE).exits(Exit::Locked);
    let error = second.stderr.find("error: ").unwrap();
    assert_eq!(
        told(&world, &second.stderr[error..]),
        "error: another process is backing up `Article` into `out`: job JOB, process PID on HOST, last active at TIME\n  \
         hint: wait until that process ends, or stop it\n"
    );
    assert_eq!((before.len(), &before), (2, &world.hidden("out")));
    let jobs = world.run("jobs ls --state-dir elsewhere --json").succeeds();
    assert!(!jobs.stdout.contains("Article"), "{jobs:#?}");
    world.sandbox.faults().clear();
    first.wait().succeeds();
    assert_eq!(world.hidden("out"), [""; 0]);
    // Now it succeeds.
    world.run(ELSEWHERE).succeeds();
}

#[test]
fn a_backup_of_another_collection_does_not_wait() {
    let world = World::with_objects(230);
    world.store().fill("Author", 10, 4, 1);
    let first = world.start_held(BACKUP, 3, PAGES);
    world
        .run("col backup Author -o out --state-dir elsewhere")
        .succeeds();
    world.sandbox.faults().clear();
    first.wait().succeeds();
}

#[test]
#[ignore = "thorough"]
fn the_remains_of_a_lost_host_are_deleted_with_a_warning_after_its_lease_expired() {
    for (format, ending) in [("json", ".json"), ("jsonl", "")] {
        let words = format!("{BACKUP} --format {format}");
        let world = lost(&words, 3);
        let job = leases(&world)[0]["job"].clone();
        let left = world.hidden("out");
        write_lease(&world, &from_elsewhere(LONG_AGO));
        let ended = world.run(&words).succeeds();
        let archive = left.iter().find(|name| name.ends_with(".partial")).unwrap();
        assert!(archive.ends_with(&format!("{ending}.partial")), "{left:?}");
        let warning = format!(
            "warning: the unfinished archive `out/{archive}` is deleted: job {}, process ",
            job.as_str().unwrap()
        );
        assert!(ended.stderr.contains(&warning), "{ended:#?}");
        let end = format!(" on lost-pod stopped writing it (last active at {LONG_AGO})\n");
        assert!(ended.stderr.contains(&end), "{ended:#?}");
        assert_eq!(world.hidden("out"), [""; 0]);
        assert_eq!(world.archives("out").len(), 1);
    }
}

/// Nothing proves that its run has ended.
#[test]
#[ignore = "thorough"]
fn an_unfinished_archive_without_a_lease_is_reported_and_kept() {
    for format in ["json", "jsonl"] {
        let words = format!("{BACKUP} --format {format}");
        let world = lost(&words, 3);
        let [lease] = lease_names(&world).try_into().unwrap();
        std::fs::remove_file(world.path().join("out").join(lease)).unwrap();
        let [left] = world.hidden("out").try_into().unwrap();
        world.store().fill("Article_full", 10, 4, 1);
        let ended = world.run(&words).succeeds();
        let warning = format!("warning: `out/{left}` is an unfinished archive of an unknown job");
        assert!(ended.stderr.contains(&warning), "{ended:#?}");
        assert_eq!(world.hidden("out"), [left.as_str()]);
        // The warning does not appear for another collection.
        let other = words.replace("Article", "Article_full");
        assert!(!world.run(&other).succeeds().stderr.contains("no lease"));
        // It does not stop the backup, and after it is deleted the warning disappears.
        let path = world.path().join("out").join(&left);
        std::fs::remove_file(&path)
            .or_else(|_| std::fs::remove_dir_all(&path))
            .unwrap();
        assert!(!world.run(&words).succeeds().stderr.contains("no lease"));
    }
}

/// An archive of our own job is continued, with or without a lease.
#[test]
fn an_unfinished_archive_of_a_known_job_is_not_reported() {
    let world = World::with_objects(230);
    world.run_killed(BACKUP, 3, PAGES, Moment::Before);
    let [lease] = lease_names(&world).try_into().unwrap();
    std::fs::remove_file(world.path().join("out").join(lease)).unwrap();
    let ended = world.run(&format!("{BACKUP} --resume")).succeeds();
    assert!(!ended.stderr.contains("no lease"), "{ended:#?}");
    assert_eq!(world.hidden("out"), [""; 0]);
}

#[test]
#[ignore = "thorough"]
fn a_run_does_not_wait_for_a_killed_process_on_the_same_host() {
    for page in 1..=6 {
        let world = lost(BACKUP, page);
        let ended = world.run(BACKUP).succeeds();
        assert!(ended.stderr.contains("stopped writing it"), "{ended:#?}");
        assert_eq!(world.hidden("out"), [""; 0]);
    }
}

/// Somebody runs the same backup with another state directory.
#[test]
#[ignore = "thorough"]
fn the_unfinished_archive_of_a_job_that_can_be_resumed_from_another_state_directory_is_kept() {
    for format in ["json", "jsonl"] {
        let words = format!("{BACKUP} --format {format}");
        let world = World::with_objects(230);
        world.run_killed(&words, 3, PAGES, Moment::Before);
        let left = world.hidden("out");
        let job = world.unfinished().unwrap();
        let ended = world
            .run(&format!("{words} --state-dir elsewhere"))
            .succeeds();
        let hint =
            format!("is kept; to continue that job, run `elysiactl jobs resume {job} --state-dir ");
        assert!(ended.stderr.contains(&hint), "{ended:#?}");
        assert_eq!(world.hidden("out"), left);
        let ended = world.run(&format!("{words} --resume")).succeeds();
        assert!(
            ended.stderr.contains("resumed: backup of `Article`"),
            "{ended:#?}"
        );
        assert_eq!(
            (world.archives("out").len(), world.hidden("out").len()),
            (2, 0)
        );
    }
}

#[test]
fn a_job_of_this_state_directory_is_resumed_however_old_its_lease_is() {
    let world = World::with_objects(230);
    world.run_killed(BACKUP, 3, PAGES, Moment::Before);
    write_lease(&world, &from_elsewhere(LONG_AGO));
    let left = world.hidden("out");
    world.run(BACKUP).exits(Exit::Mismatch);
    assert_eq!(left, world.hidden("out"));
    let ended = world.run(&format!("{BACKUP} --resume")).succeeds();
    assert!(!ended.stderr.contains("is removed"), "{ended:#?}");
    assert_eq!(world.hidden("out"), [""; 0]);
}

#[test]
#[ignore = "thorough"]
fn a_stopped_job_blocks_no_other_run_and_its_archive_is_kept_for_a_day() {
    let world = World::with_objects(230);
    let first = world.start_held(&format!("{BACKUP} --grace 1ms"), 3, PAGES);
    first.signal(rustix::process::Signal::TERM);
    first.wait().exits(Exit::Interrupted);
    world.sandbox.faults().clear();
    assert_eq!(leases(&world)[0]["is_at_work"], false);
    let left = world.hidden("out");
    let hours_ago = jiff::Timestamp::now() - jiff::SignedDuration::from_hours(23);
    write_lease(&world, &from_elsewhere(&hours_ago.to_string()));
    world.run(ELSEWHERE).succeeds();
    assert_eq!(left, world.hidden("out"));
    let aside = world.archives("out").remove(0);
    let folder = world.path().join("out");
    std::fs::rename(folder.join(aside), folder.join("first.json")).unwrap();
    write_lease(&world, &from_elsewhere(LONG_AGO));
    world.run(ELSEWHERE).succeeds();
    assert_eq!(world.hidden("out"), [""; 0]);
}

#[test]
fn deleting_a_lease_never_deletes_a_finished_archive() {
    let world = lost(BACKUP, 3);
    write_lease(&world, &from_elsewhere(LONG_AGO));
    let [partial] = {
        let mut names = world.hidden("out");
        names.retain(|name| name.ends_with(".partial"));
        names.try_into().unwrap()
    };
    let finished = partial.trim_start_matches('.').replace(".partial", "");
    std::fs::write(world.path().join("out").join(&finished), "whole").unwrap();
    world.run(BACKUP).succeeds();
    let kept = std::fs::read_to_string(world.path().join("out").join(&finished)).unwrap();
    assert_eq!((kept.as_str(), world.archives("out").len()), ("whole", 2));
    assert_eq!(world.hidden("out"), [""; 0]);
}

#[test]
fn an_interrupted_deletion_is_completed_by_the_next_run() {
    let world = lost(BACKUP, 3);
    write_lease(&world, &from_elsewhere(LONG_AGO));
    let partial = world
        .hidden("out")
        .into_iter()
        .find(|name| name.ends_with(".partial"));
    std::fs::remove_file(world.path().join("out").join(partial.unwrap())).unwrap();
    let ended = world.run(BACKUP).succeeds();
    assert!(!ended.stderr.contains("warning"), "{ended:#?}");
    assert_eq!(world.hidden("out"), [""; 0]);
}

#[test]
fn an_unreadable_lease_is_reported_and_kept() {
    let world = World::with_objects(3);
    std::fs::create_dir(world.at("out")).unwrap();
    std::fs::write(world.at("out/.Article.0a1b2c3d.lease"), "{}").unwrap();
    let ended = world.run("col backup Article -o out").succeeds();
    let warning = "this version cannot read the lease `out/.Article.0a1b2c3d.lease`; it is ignored";
    assert!(ended.stderr.contains(warning), "{ended:#?}");
    assert_eq!(world.hidden("out"), [".Article.0a1b2c3d.lease"]);
}

/// All runs start at the same time, and none finishes before the others have checked the leases.
#[test]
#[ignore = "thorough"]
fn if_several_runs_start_at_once_only_one_continues() {
    for _ in 0..5 {
        let world = World::with_objects(230);
        let stall = Rule::new(PAGES.0, PAGES.1, When::Always, Fault::Stall(None));
        world.sandbox.faults().add(stall);
        let (over, ended) = std::sync::mpsc::channel();
        for host in 0..4 {
            let running = world.start(&format!("{BACKUP} --state-dir host{host}"));
            let over = over.clone();
            std::thread::spawn(move || over.send(running.wait()));
        }
        for _ in 0..3 {
            let loser = ended.recv().unwrap().exits(Exit::Locked);
            assert!(
                loser
                    .stderr
                    .contains("another process is backing up `Article` into `out`: job ")
            );
        }
        world.sandbox.faults().clear();
        ended.recv().unwrap().succeeds();
        assert_eq!(
            (world.archives("out").len(), world.hidden("out").len()),
            (1, 0)
        );
    }
}

/// Simulates a run that was suspended for longer than the lease time. Another run has deleted its unfinished archive.
#[test]
#[ignore = "thorough"]
fn a_run_that_was_replaced_stops_and_its_job_starts_over() {
    for format in ["json", "jsonl"] {
        let words = format!("{BACKUP} --format {format}");
        let world = World::with_objects(230);
        let suspended = world.start_held(&words, 3, PAGES);
        // Files that are being written may disappear between two listings.
        let mut swept = world.hidden("out");
        swept.retain(|name| name.ends_with(".lease") || name.ends_with(".partial"));
        for name in swept {
            let out = world.path().join("out");
            std::fs::rename(out.join(&name), world.path().join(name)).unwrap();
        }
        world
            .run(&format!("{words} --state-dir elsewhere"))
            .succeeds();
        let [other] = world.archives("out").try_into().unwrap();
        world.sandbox.faults().clear();
        let ended = suspended.wait().exits(Exit::Locked);
        let error = ended.stderr.find("error: ").unwrap();
        assert_eq!(
            &ended.stderr[error..],
            "error: the backup into `out` has lost its lease: the file was deleted, or another process took over because this one was inactive for too long\n  \
             kept: nothing; an unfinished archive without its lease cannot be completed\n  \
             hint: once no other process writes there, start over with --resume\n"
        );
        assert_eq!(
            (world.archives("out"), world.hidden("out")),
            (vec![other], vec![])
        );
        let job = world.unfinished().unwrap();
        let ended = world.run(&format!("{words} --resume")).succeeds();
        let warning = format!(
            "warning: the unfinished archive of job {job} was deleted; the backup starts over\n"
        );
        assert!(ended.stderr.contains(&warning), "{ended:#?}");
        assert_eq!(
            (world.archives("out").len(), world.hidden("out").len()),
            (2, 0)
        );
    }
}
