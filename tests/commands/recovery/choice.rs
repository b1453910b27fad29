//! `col restore --from` with `--latest`, `--run` and `--at`.

use jiff::Timestamp;
use support::program::{Moment, World};

use crate::recovery::shop::{
    NIGHT, contents, counts, follow_hint, listed_runs, new_machine, newest, plain, shop,
};

/// What a restore with these flags leaves on an empty server.
#[track_caller]
fn restored(world: &World, flags: &str) -> String {
    let new = new_machine(world);
    new.run(&format!("col restore --from out {flags}")).with(0);
    counts(&new)
}

#[test]
#[ignore = "thorough"]
fn a_run_brings_a_whole_server_back() {
    let world = shop();
    world.run(NIGHT).with(0);
    let new = new_machine(&world);
    new.run("col restore --from out --run latest --verify")
        .with(0);
    assert_eq!(contents(&new), contents(&world));
}

#[test]
#[ignore = "thorough"]
fn a_run_has_no_collection_that_was_deleted_before_it() {
    let world = plain(&["A", "B", "Old"]);
    world.run(NIGHT).with(0);
    let between = Timestamp::now();
    world.run("col rm Old --force").with(0);
    world.store().fill("A", 1, 4, 2);
    world.run(NIGHT).with(0);
    let first = listed_runs(&world)[0]["id"].as_str().unwrap().to_owned();
    for (flags, expected) in [
        ("--run latest".to_owned(), "A=11 B=10"),
        ("--run latest --exclude b".to_owned(), "A=11"),
        ("--run latest A --name C".to_owned(), "C=11"),
        (format!("--run {}", &first[..6]), "A=10 B=10 Old=10"),
        (format!("--at {between}"), "A=10 B=10 Old=10"),
        ("--latest --exclude O*".to_owned(), "A=11 B=10"),
    ] {
        assert_eq!(restored(&world, &flags), expected, "{flags}");
    }
    let ended = new_machine(&world)
        .run("col restore --from out --latest")
        .with(0);
    ended.assert_says("pass --exclude Old if it was deleted on purpose");
    assert_eq!(ended.stderr.matches("older than the last run").count(), 1);
}

#[test]
#[ignore = "thorough"]
fn later_runs_of_less_do_not_hide_the_night() {
    let world = plain(&["Cold", "Hot"]);
    world.run(NIGHT).with(0);
    world.store().fill("Hot", 1, 4, 2);
    world.run("col backup Ho* -o out").with(0);
    world.run("col backup --all -o out --schema-only").with(0);
    world.run_killed(NIGHT, 1, ("GET", "/v1/objects?class=Hot"), Moment::Before);
    assert_eq!(restored(&world, "--run latest"), "Cold=10 Hot=10");
    assert_eq!(restored(&world, "--run latest Hot"), "Hot=11");
    let ended = new_machine(&world).run("col restore --from out --run latest --dry-run");
    ended.with(0).assert_says("has not ended");
}

#[test]
#[ignore = "thorough"]
fn a_run_that_lacks_an_archive_is_refused_with_the_command_that_fills_the_gap() {
    let world = plain(&["A", "B", "C"]);
    world.run("col backup B -o out").with(0);
    world.store().fill("B", 1, 4, 2);
    world.run("col backup --all -o out --format jsonl").with(0);
    for line in listed_runs(&world)[0]["collections"]
        .as_array()
        .unwrap()
        .iter()
        .skip(1)
    {
        std::fs::remove_dir_all(
            world
                .path()
                .join("out")
                .join(line["file"].as_str().unwrap()),
        )
        .unwrap();
    }
    let new = new_machine(&world);
    let refused = new
        .run("col restore --from out --run latest --name-suffix 2")
        .with(10);
    assert_eq!(counts(&new), "");
    follow_hint(&new, &refused).with(0);
    assert_eq!(counts(&new), "A2=10 B2=10");
    let refused = new.run("col restore --from out --run latest C").with(10);
    refused.assert_says("there is no other archive");
    let secret = "--ping-url=http://127.0.0.1:1/s3cret";
    let refused = new.run(&format!(
        "col restore --from out --run latest --dry-run {secret}"
    ));
    assert!(!refused.with(10).stderr.contains("s3cret"));
}

#[test]
#[ignore = "thorough"]
fn an_empty_archive_after_a_full_one_must_be_confirmed() {
    let world = plain(&["A", "B"]);
    world.run(NIGHT).with(0);
    world.run("col clear A --force").with(0);
    world.run(NIGHT).with(0);
    let new = new_machine(&world);
    let refused = new.run("col restore --from out --run latest").with(15);
    assert_eq!(counts(&new), "");
    follow_hint(&new, &refused).with(0);
    assert_eq!(counts(&new), "A=10 B=10");
    assert_eq!(restored(&world, "--run latest --force"), "A=0 B=10");
}

#[test]
#[ignore = "thorough"]
fn the_label_chooses_between_two_clusters() {
    let world = plain(&["A", "B"]);
    world.run(&format!("{NIGHT} --cluster-label old")).with(0);
    world.store().fill("A", 1, 4, 2);
    world.run(&format!("{NIGHT} --cluster-label new")).with(0);
    for point in ["--latest", "--run latest"] {
        let new = new_machine(&world);
        new.run(&format!(
            "col restore --from out {point} --cluster-label odl"
        ))
        .with(10);
        let refused = new.run(&format!("col restore --from out {point}")).with(2);
        refused.assert_says("--cluster-label old");
        assert_eq!(
            restored(&world, &format!("{point} --cluster-label old")),
            "A=10 B=10"
        );
    }
}

#[test]
fn without_a_run_a_time_chooses_among_single_archives() {
    let world = plain(&["A"]);
    world.run("col backup A -o out").with(0);
    let new = new_machine(&world);
    new.run("col restore --from out --run latest").with(10);
    new.run("col restore --from out --at 1h").with(10);
    assert_eq!(restored(&world, "--at 2999-01-01"), "A=10");
}

#[test]
fn wrong_flags_are_refused() {
    let world = plain(&["A", "B"]);
    world.run("col backup --all -o out --format jsonl").with(0);
    let new = new_machine(&world);
    let of_b = newest(&world, "B");
    for (flags, code) in [
        ("--run latest", 10),
        ("--from out --run latest --latest", 2),
        ("--from out --run latest --at 1h", 2),
        ("--from out --at tuesday", 2),
        ("--from out latest:A --exclude B", 2),
        ("--from out --run xyz", 10),
        ("--from out --run latest C", 10),
        ("--from out --latest --exclude *", 10),
        (
            &format!("--from out --latest A --use-archive {}", of_b.display()),
            2,
        ),
    ] {
        new.run(&format!("col restore {flags}")).with(code);
    }
    assert_eq!(counts(&new), "");
}
