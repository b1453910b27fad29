//! Nights that end before the backup of all collections does. A night lasts for a number of requests for objects.

use elysiactl::sandbox::{Rule, Settings, When};
use support::program::{Ended, Exit, Moment, World};
use support::sample;

const NIGHTLY: &str = "col backup --all -o backups --resume --batch-size 10 --workers 1";
const READS: (&str, &str) = ("GET", "/v1/objects?class=");
const NAMES: [&str; 5] = ["Alpha", "Beta", "Gamma", "Kappa", "Omega"];

/// A server whose first collections of [`NAMES`] have these numbers of objects.
fn server(sizes: &[usize]) -> World {
    let world = World::new(Settings::default());
    for (name, objects) in NAMES.iter().zip(sizes) {
        world.store().fill(name, *objects, 2, 1);
    }
    world
}

/// The number of requests for objects that the backup of one collection of this size makes.
fn reads_for(objects: usize) -> u64 {
    let world = server(&[objects]);
    world.run(NIGHTLY).succeeds();
    let requests = world.sandbox.requests();
    requests
        .iter()
        .filter(|it| it.matches(READS.0, READS.1))
        .count() as u64
}

fn archives_of(world: &World, name: &str) -> usize {
    let archives = world.archives("backups");
    archives.iter().filter(|it| it.starts_with(name)).count()
}

/// Runs the backup with these further `flags` for a night of this many `reads`, and lets a day pass. Returns the collections
/// that have got an archive.
fn night(world: &World, flags: &str, reads: u64) -> Vec<&'static str> {
    let before = NAMES.map(|name| archives_of(world, name));
    world.run_killed(
        &format!("{NIGHTLY} {flags}"),
        reads + 1,
        READS,
        Moment::Before,
    );
    world.pass_hours(25);
    let counts = NAMES.into_iter().zip(before);
    let saved = counts.filter(|(name, before)| archives_of(world, name) > *before);
    saved.map(|(name, _)| name).collect()
}

/// The collections whose jobs have reached their end, in that order.
fn done(ended: &Ended) -> Vec<&str> {
    let results = ended.stderr.split("done: backup of `").skip(1);
    results.filter_map(|it| it.split('`').next()).collect()
}

#[test]
fn a_new_run_begins_where_the_last_one_stopped_or_after_it_if_it_had_also_begun_there() {
    let world = server(&[50, 400, 50]);
    let reads = reads_for(50) * 3 / 2;
    let nights = [(); 4].map(|()| night(&world, "", reads));
    assert_eq!(nights, [&["Alpha"][..], &[], &["Gamma"], &["Alpha"]]);
}

#[test]
#[ignore = "thorough"]
fn a_replacing_run_saves_every_collection_once_and_the_next_run_begins_at_the_top() {
    let world = server(&[50, 50, 50]);
    night(&world, "", reads_for(50) * 3 / 2);
    assert_eq!(
        done(&world.run(NIGHTLY).succeeds()),
        ["Beta", "Gamma", "Alpha"]
    );
    world.pass_hours(25);
    assert_eq!(
        done(&world.run(NIGHTLY).succeeds()),
        ["Alpha", "Beta", "Gamma"]
    );
}

#[test]
#[ignore = "thorough"]
fn a_continued_run_keeps_its_way_round_the_list() {
    let world = server(&[50, 50, 50]);
    let reads = reads_for(50);
    night(&world, "", reads * 3 / 2);
    world.run_killed(NIGHTLY, reads / 2, READS, Moment::Before);
    assert_eq!(
        done(&world.run(NIGHTLY).succeeds()),
        ["Beta", "Gamma", "Alpha"]
    );
}

#[test]
#[ignore = "thorough"]
fn a_new_run_begins_after_a_collection_that_was_deleted_meanwhile() {
    let world = server(&[50, 50, 50]);
    night(&world, "", reads_for(50) * 3 / 2);
    world.run("col rm Beta --force").succeeds();
    assert_eq!(done(&world.run(NIGHTLY).succeeds()), ["Gamma", "Alpha"]);
}

#[test]
#[ignore = "thorough"]
fn the_backup_after_an_old_job_waits_for_the_other_collections() {
    let world = server(&[50, 50, 50]);
    let flags = "--resume-within 7d --verify --keep-last 1";
    world.run_killed(
        &format!("{NIGHTLY} {flags}"),
        3,
        ("GET", "/v1/objects?class=Beta"),
        Moment::Before,
    );
    world.pass_hours(25);
    world.store().fill("Beta", 60, 2, 1);

    let ended = world.run(&format!("{NIGHTLY} {flags}")).succeeds();
    assert_eq!(done(&ended), ["Beta", "Gamma", "Alpha", "Beta"]);
    assert_eq!(ended.stdout.lines().count(), 3, "{ended:#?}");
    world
        .run("col restore --from backups --latest Beta --name Proof")
        .succeeds();
    world.assert_equal("Beta", "Proof");
}

#[test]
#[ignore = "thorough"]
fn an_old_job_prunes_nothing_while_its_new_backup_waits() {
    let world = server(&[50, 50]);
    let nightly = format!("{NIGHTLY} --resume-within 7d --verify --keep-last 1 --retry-for 1ms");
    world.run(&nightly).succeeds();
    world.run_killed(
        &nightly,
        3,
        ("GET", "/v1/objects?class=Alpha"),
        Moment::Before,
    );
    world.pass_hours(25);

    let beta = Rule::new(
        "GET",
        "/v1/objects?class=Beta",
        When::Always,
        support::unavailable(),
    );
    world.sandbox.faults().add(beta);
    let ended = world
        .run(&format!("{nightly} --fail-fast"))
        .exits(Exit::Exhausted);
    assert_eq!(done(&ended), ["Alpha"]);
    assert_eq!(
        (archives_of(&world, "Alpha"), ended.stdout.as_str()),
        (2, "")
    );
}

#[test]
#[ignore = "thorough"]
fn with_a_week_to_resume_the_collections_take_turns() {
    let world = server(&[200, 200, 200]);
    let reads = reads_for(200) + 3;
    let nights = [(); 6].map(|()| night(&world, "--resume-within 7d", reads));
    assert_eq!(nights.concat(), [&NAMES[..3], &NAMES[..3]].concat());
}

#[test]
#[ignore = "thorough"]
fn of_n_collections_each_that_fits_into_a_night_is_saved_in_any_n_nights() {
    const LARGEST_THAT_FITS: usize = 80;
    const NEVER_FITS: usize = 600;
    let shortest_night = reads_for(LARGEST_THAT_FITS);
    for case in 0..sample::size(6, 60) {
        let mut dice = fastrand::Rng::with_seed(sample::draw(case, usize::MAX) as u64);
        let count = dice.usize(2..=NAMES.len());
        let mut sizes = Vec::from_iter((0..count).map(|_| dice.usize(1..=LARGEST_THAT_FITS)));
        for _ in 0..case % 3 {
            sizes[dice.usize(..count)] = NEVER_FITS;
        }

        let world = server(&sizes);
        let lengths = (0..2 * count + 1).map(|_| shortest_night + dice.u64(..shortest_night));
        let nights = Vec::from_iter(lengths.map(|reads| night(&world, "", reads)));

        for (name, size) in NAMES.iter().zip(&sizes) {
            let is_saved = |nights: &[Vec<&str>]| nights.concat().contains(name);
            assert!(
                *size == NEVER_FITS || nights.windows(count).all(is_saved),
                "case {case}: {name} of {sizes:?} in {nights:?}"
            );
        }
    }
}

#[test]
fn with_fail_fast_a_blocked_collection_does_not_keep_the_earlier_ones_from_being_saved() {
    let world = server(&[5, 5, 50]);
    let nightly = NIGHTLY.replace("--resume", "--fail-fast");
    let gamma = ("GET", "/v1/objects?class=Gamma");
    world.run_killed(&nightly, 3, gamma, Moment::Before);

    for _ in 0..2 {
        world.pass_hours(25);
        let ended = world.run(&nightly).exits(Exit::Mismatch);
        assert_eq!(done(&ended), ["Alpha", "Beta"]);
    }
}

#[test]
#[ignore = "thorough"]
fn with_fail_fast_an_unreadable_collection_does_not_keep_the_earlier_ones_from_being_saved() {
    let world = server(&[5, 5, 50]);
    let nightly = format!("{NIGHTLY} --fail-fast --retry-for 1ms");
    let gamma = "/v1/objects?class=Gamma";
    let failing = Rule::new("GET", gamma, When::Always, support::unavailable());
    world.sandbox.faults().add(failing);

    for _ in 0..3 {
        let ended = world.run(&nightly).exits(Exit::Exhausted);
        assert_eq!(done(&ended), ["Alpha", "Beta"]);
        world.pass_hours(25);
    }
}
