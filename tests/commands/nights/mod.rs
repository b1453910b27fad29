//! Seven nights of an unattended cron job. Each night must end with a new, verified archive, or with a non-zero exit
//! code and the reason; never with a false success or an endless loop.

mod imports;
mod restarts;
mod short;
mod slow_writes;
mod tenants;
mod vanished;

use std::path::PathBuf;

use elysiactl::sandbox::{Fault, Rule, When};
use rustix::process::Signal;
use support::program::{Ended, Exit, Moment, World};

const OBJECTS: usize = 230;
const PAGES: (&str, &str) = ("GET", "/v1/objects?class=Article&limit=40");
/// The command in the crontab.
const CRON: &str =
    "col backup Article -o backups -z --resume --verify -q --batch-size 40 --workers 2";

/// `while elysiactl …; rc=$?; [ $rc = 4 ] || [ $rc = 5 ]; do sleep 60; done`, without the sleep.
struct Loop<'a> {
    world: &'a World,
    codes: Vec<i32>,
}

impl<'a> Loop<'a> {
    fn of(world: &'a World) -> Self {
        Loop {
            world,
            codes: Vec::new(),
        }
    }

    /// Takes the result of the first run and continues like the loop.
    #[track_caller]
    fn after(mut self, first: Ended) -> (Ended, Vec<i32>) {
        let mut ended = first;
        loop {
            // The shell reports 128 plus the number of the signal.
            let code = ended
                .code
                .or(ended.signal.map(|signal| 128 + signal))
                .unwrap();
            self.codes.push(code);
            if code != 4 && code != 5 {
                return (ended, self.codes);
            }
            assert!(self.codes.len() < 20, "the night is stuck: {ended:#?}");
            ended = self.world.run(CRON);
        }
    }
}

/// The existing archives. A run with -q prints no path.
fn archives(world: &World) -> Vec<PathBuf> {
    let names = world.archives("backups");
    names
        .iter()
        .map(|name| world.path().join("backups").join(name))
        .collect()
}

/// Checks that there is one new archive, which is complete and equals the collection.
#[track_caller]
fn fresh_archive(world: &World, before: &[PathBuf]) {
    let now = archives(world);
    let [fresh] = now
        .iter()
        .filter(|path| !before.contains(path))
        .collect::<Vec<_>>()[..]
    else {
        panic!("not one archive more: {before:?}, {now:?}");
    };
    world
        .run(&format!("col verify {}", fresh.display()))
        .succeeds();
    world
        .run(&format!("col restore {} --name Proof", fresh.display()))
        .succeeds();
    world.assert_equal("Article", "Proof");
    world.run("col rm Proof --force").succeeds();
    assert_eq!(world.unfinished(), None);
    assert_eq!(world.hidden("backups"), [""; 0]);
}

/// Checks that there is no new archive, a non-zero exit code, and a message.
#[track_caller]
fn honest_failure(world: &World, before: &[PathBuf], ended: &Ended, code: Exit, reason: &str) {
    assert_eq!(ended.code, Some(code.code()), "{ended:#?}");
    assert!(ended.stderr.contains(reason), "{ended:#?}");
    assert_eq!(archives(world), before);
}

/// The names of archives contain the time in seconds, so the next night needs another time.
fn another_night(world: &World, night: u64) -> Vec<PathBuf> {
    for path in archives(world) {
        let name = path.file_name().unwrap().to_str().unwrap();
        if !name.starts_with("night") {
            let kept = path.with_file_name(format!("night{night}_{name}"));
            std::fs::rename(&path, kept).unwrap();
        }
    }
    // The collection changes during the day.
    world.store().fill("Article", OBJECTS, 4, night);
    archives(world)
}

#[test]
#[ignore = "thorough"]
fn seven_nights_end_with_a_fresh_archive_or_a_reason() {
    let world = World::with_objects(OBJECTS);

    // A night without problems.
    let before = another_night(&world, 1);
    let (ended, codes) = Loop::of(&world).after(world.run(CRON));
    assert_eq!((codes, ended.stderr.as_str()), (vec![0], ""));
    fresh_archive(&world, &before);

    // The machine crashes during the backup, and cron starts the command again.
    let before = another_night(&world, 2);
    let ended = world.run_killed(CRON, 4, PAGES, Moment::After);
    let (_, codes) = Loop::of(&world).after(ended);
    assert_eq!((codes, archives(&world)), (vec![137], before.clone()));
    let (_, codes) = Loop::of(&world).after(world.run(CRON));
    assert_eq!(codes, [0]);
    fresh_archive(&world, &before);

    // The node is drained with SIGTERM, and the loop continues.
    let before = another_night(&world, 3);
    let running = world.start_held(&format!("{CRON} --grace 50ms"), 3, PAGES);
    running.signal(Signal::TERM);
    let drained = running.wait();
    world.sandbox.faults().clear();
    honest_failure(&world, &before, &drained, Exit::Interrupted, "jobs resume");
    let (_, codes) = Loop::of(&world).after(drained);
    assert_eq!(codes, [4, 0]);
    fresh_archive(&world, &before);

    // The previous run is still active when the next one starts.
    let before = another_night(&world, 4);
    let running = world.start_held(CRON, 3, PAGES);
    let (second, codes) = Loop::of(&world).after(world.run(CRON));
    assert_eq!(codes, [11]);
    honest_failure(&world, &before, &second, Exit::Locked, "process ");
    world.sandbox.faults().clear();
    let (_, codes) = Loop::of(&world).after(running.wait());
    assert_eq!(codes, [0]);
    fresh_archive(&world, &before);

    // The pod is killed, and the new one has no state directory. It starts a new job and deletes the incomplete
    // archive, which must never count as a complete one.
    let before = another_night(&world, 5);
    let ended = world.run_killed(CRON, 4, PAGES, Moment::Before);
    assert_eq!(ended.signal, Some(9));
    std::fs::remove_dir_all(world.state_dir()).unwrap();
    assert_eq!(world.hidden("backups").len(), 2, "the half and its lease");
    let (_, codes) = Loop::of(&world).after(world.run(CRON));
    assert_eq!(codes, [0]);
    fresh_archive(&world, &before);

    // The server is unavailable at first, and the loop waits for it.
    let before = another_night(&world, 6);
    let away = world
        .sandbox
        .faults()
        .add(Rule::any(When::Nth(1..=4), Fault::ResetBefore));
    let fast_retries = format!("{CRON} --retry-for 1ms");
    let first = world.run(&fast_retries);
    honest_failure(
        &world,
        &before,
        &first,
        Exit::Exhausted,
        "error: lost the connection to ",
    );
    assert!(world.sandbox.faults().struck(away) > 0);
    let (_, codes) = Loop::of(&world).after(first);
    assert_eq!(codes, [5, 0]);
    fresh_archive(&world, &before);

    // The collection was deleted. The loop cannot help, and the reason is reported.
    let before = another_night(&world, 7);
    world.run("col rm Article --force").succeeds();
    let (ended, codes) = Loop::of(&world).after(world.run(CRON));
    assert_eq!(codes, [10]);
    honest_failure(
        &world,
        &before,
        &ended,
        Exit::NotFound,
        "error: there is no collection `Article`",
    );
    assert_eq!(
        world.archives("backups").len(),
        6,
        "one for each good night"
    );
}

#[test]
#[ignore = "thorough"]
fn a_night_with_repeated_interruptions_finishes_in_the_end() {
    let world = World::with_objects(OBJECTS);
    let mut codes = Vec::new();
    // The server answers each run only for a few requests. A comparison starts over each time, so it needs a run with
    // more requests than a part of the backup does.
    for run in 0..30 {
        let gone = When::Nth(13 + run..=u64::MAX);
        let rule = Rule::any(gone, Fault::ResetBefore);
        world.sandbox.faults().add(rule);
        let ended = world.run(&format!("{CRON} --retry-for 1ms"));
        world.sandbox.faults().clear();
        codes.push(ended.code.unwrap());
        match ended.code {
            Some(0) => break,
            Some(5) => assert!(ended.stderr.contains("jobs resume"), "{ended:#?}"),
            _ => panic!("{ended:#?}"),
        }
    }
    assert!(codes.len() > 1 && codes.ends_with(&[0]), "{codes:?}");
    fresh_archive(&world, &[]);
}

/// Changes the start time of the unfinished job.
fn dated(world: &World, started: &str) {
    let job = world.unfinished().unwrap();
    let state = world.state_dir().join("jobs").join(&job).join("state.json");
    let text = std::fs::read_to_string(&state).unwrap();
    let mut value: serde_json::Value = serde_json::from_str(&text).unwrap();
    value["started"] = started.into();
    std::fs::write(&state, value.to_string()).unwrap();
}

/// The time this number of hours ago.
fn ago(hours: i64) -> String {
    let time = jiff::Timestamp::now() - jiff::SignedDuration::from_hours(hours);
    time.to_string()
}

/// A night with a finished archive that was not compared, because the server became unavailable.
fn night_without_comparison(world: &World) -> Vec<PathBuf> {
    let pages = ("GET", "/v1/objects?class=Article&limit=100");
    let gone = Rule::new(
        pages.0,
        pages.1,
        When::Nth(2..=u64::MAX),
        Fault::ResetBefore,
    );
    world.sandbox.faults().add(gone);
    world
        .run(&format!("{CRON} --retry-for 1ms"))
        .exits(Exit::Exhausted);
    world.sandbox.faults().clear();
    archives(world)
}

#[test]
#[ignore = "thorough"]
fn the_night_after_an_interrupted_comparison_makes_a_new_archive() {
    for (hours, is_compared) in [(13, true), (23, true), (25, false)] {
        let world = World::with_objects(OBJECTS);
        night_without_comparison(&world);
        dated(&world, &ago(hours));
        let last_night = world.unfinished().unwrap();
        let before = archives(&world);
        world.run(CRON).succeeds();
        fresh_archive(&world, &before);
        // A job that is too old to be resumed is not compared any more, and is deleted.
        let old = world
            .jobs()
            .into_iter()
            .find(|job| job.job.to_string() == last_night);
        assert_eq!(old.map(|job| job.is_done), is_compared.then_some(true));
    }
}

#[test]
#[ignore = "thorough"]
fn differences_of_the_last_archive_are_reported_although_a_new_one_is_made() {
    let world = World::with_objects(OBJECTS);
    let [archive] = night_without_comparison(&world).try_into().unwrap();
    let mut bytes = std::fs::read(&archive).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&archive, bytes).unwrap();
    dated(&world, &ago(20));
    let before = archives(&world);
    let ended = world.run(CRON).exits(Exit::Difference);
    assert!(ended.stderr.contains(" is damaged: "), "{ended:#?}");
    fresh_archive(&world, &before);
}

/// The loop repeats the command within minutes, but one archive per night is enough.
#[test]
#[ignore = "thorough"]
fn a_comparison_completed_in_the_same_night_is_not_followed_by_another_backup() {
    let world = World::with_objects(OBJECTS);
    let before = night_without_comparison(&world);
    let ended = world.run(&CRON.replace(" -q", "")).succeeds();
    assert!(
        ended.stderr.contains("; no new backup was made\n"),
        "{ended:#?}"
    );
    assert_eq!(archives(&world), before);
    // The same applies if only that job was resumed.
    let world = World::with_objects(OBJECTS);
    let before = night_without_comparison(&world);
    dated(&world, &ago(20));
    let job = world.unfinished().unwrap();
    world.run(&format!("jobs resume {job}")).succeeds();
    assert_eq!(archives(&world), before);
}

/// Whether the archive of the last night is finished or given up, it does not stand for this one.
#[test]
#[ignore = "thorough"]
fn the_night_after_a_killed_one_ends_with_a_current_archive() {
    for (hours, is_finished) in [(23, true), (24, false)] {
        let world = World::with_objects(OBJECTS);
        world.run_killed(CRON, 4, PAGES, Moment::After);
        dated(&world, &ago(hours));
        world.store().fill("Article", 40, 4, 9);
        world.run(CRON).succeeds();
        fresh_archive(&world, &archives(&world)[..usize::from(is_finished)]);
    }
}

#[test]
fn a_backup_that_died_days_ago_starts_over_with_a_new_date() {
    let world = World::with_objects(OBJECTS);
    let ended = world.run_killed(CRON, 4, PAGES, Moment::After);
    assert_eq!(ended.signal, Some(9));
    dated(&world, "2026-01-01T03:00:00Z");
    world.store().fill("Article", 20, 4, 9);
    world.run(CRON).succeeds();
    fresh_archive(&world, &[]);
}

#[test]
#[ignore = "thorough"]
fn a_restore_in_the_loop_survives_a_kill_a_signal_and_an_unavailable_server() {
    let world = World::with_objects(OBJECTS);
    let archive = world.run("col backup Article -o out").succeeds().path();
    let words = format!(
        "col restore {} --name Copy --batch-size 40 --workers 1 --resume",
        archive.display()
    );
    let batches = ("POST", "/v1/batch/objects");
    let ended = world.run_killed(&words, 2, batches, Moment::After);
    assert_eq!(ended.signal, Some(9));
    let running = world.start_held(&words, 2, batches);
    running.signal(Signal::INT);
    running.says("stopping");
    world.sandbox.faults().clear();
    running.wait().exits(Exit::Interrupted);
    let gone = Rule::new(
        batches.0,
        batches.1,
        When::Nth(2..=u64::MAX),
        Fault::ResetBefore,
    );
    world.sandbox.faults().add(gone);
    world
        .run(&format!("{words} --retry-for 1ms"))
        .exits(Exit::Exhausted);
    world.sandbox.faults().clear();
    world.run(&words).succeeds();
    world.assert_equal("Article", "Copy");
    // Cron runs the same command again, and nothing is left to do.
    world.run(&words).succeeds();
    world.assert_equal("Article", "Copy");
}
