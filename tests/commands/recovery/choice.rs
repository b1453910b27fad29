//! `col restore --from` with `--latest`, `--run` and `--at`.

use jiff::Timestamp;
use support::program::{Exit, Moment, World};

use crate::recovery::shop::{
    NIGHT, contents, counts, follow_hint, listed_runs, new_machine, newest, plain, shop,
};

/// What a restore with these flags leaves on an empty server.
#[track_caller]
fn restored(world: &World, flags: &str) -> String {
    let new = new_machine(world);
    new.run(&format!("col restore --from out {flags}"))
        .succeeds();
    counts(&new)
}

#[test]
#[ignore = "thorough"]
fn a_run_brings_a_whole_server_back() {
    let world = shop();
    world.run(NIGHT).succeeds();
    let new = new_machine(&world);
    new.run("col restore --from out --run latest --verify")
        .succeeds();
    assert_eq!(contents(&new), contents(&world));
}

#[test]
#[ignore = "thorough"]
fn a_run_has_no_collection_that_was_deleted_before_it() {
    let world = plain(&["A", "B", "Old"]);
    world.run(NIGHT).succeeds();
    let between = Timestamp::now();
    world.run("col rm Old --force").succeeds();
    world.store().fill("A", 1, 4, 2);
    world.run(NIGHT).succeeds();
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
        .succeeds();
    ended.assert_says("pass --exclude Old if it was deleted on purpose");
    assert_eq!(ended.stderr.matches("older than the last run").count(), 1);
}

#[test]
#[ignore = "thorough"]
fn later_runs_of_less_do_not_hide_the_night() {
    let world = plain(&["Cold", "Hot"]);
    world.run(NIGHT).succeeds();
    world.store().fill("Hot", 1, 4, 2);
    world.run("col backup Ho* -o out").succeeds();
    world
        .run("col backup --all -o out --schema-only")
        .succeeds();
    world.run_killed(NIGHT, 1, ("GET", "/v1/objects?class=Hot"), Moment::Before);
    assert_eq!(restored(&world, "--run latest"), "Cold=10 Hot=10");
    assert_eq!(restored(&world, "--run latest Hot"), "Hot=11");
    let ended = new_machine(&world).run("col restore --from out --run latest --dry-run");
    ended.succeeds().assert_says("has not ended");
}

#[test]
#[ignore = "thorough"]
fn a_run_that_lacks_an_archive_is_refused_with_the_command_that_fills_the_gap() {
    let world = plain(&["A", "B", "C"]);
    world.run("col backup B -o out").succeeds();
    world.store().fill("B", 1, 4, 2);
    world
        .run("col backup --all -o out --format jsonl")
        .succeeds();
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
        .exits(Exit::NotFound);
    assert_eq!(counts(&new), "");
    follow_hint(&new, &refused).succeeds();
    assert_eq!(counts(&new), "A2=10 B2=10");
    let refused = new
        .run("col restore --from out --run latest C")
        .exits(Exit::NotFound);
    refused.assert_says("there is no other archive");
    let secret = "--ping-url=http://127.0.0.1:1/s3cret";
    let refused = new.run(&format!(
        "col restore --from out --run latest --dry-run {secret}"
    ));
    assert!(!refused.exits(Exit::NotFound).stderr.contains("s3cret"));
}

#[test]
#[ignore = "thorough"]
fn an_empty_archive_after_a_full_one_must_be_confirmed() {
    let world = plain(&["A", "B"]);
    world.run(NIGHT).succeeds();
    world.run("col clear A --force").succeeds();
    world.run(NIGHT).succeeds();
    let new = new_machine(&world);
    let refused = new
        .run("col restore --from out --run latest")
        .exits(Exit::Declined);
    assert_eq!(counts(&new), "");
    follow_hint(&new, &refused).succeeds();
    assert_eq!(counts(&new), "A=10 B=10");
    assert_eq!(restored(&world, "--run latest --force"), "A=0 B=10");
}

#[test]
#[ignore = "thorough"]
fn the_label_chooses_between_two_clusters() {
    let world = plain(&["A", "B"]);
    world
        .run(&format!("{NIGHT} --cluster-label old"))
        .succeeds();
    world.store().fill("A", 1, 4, 2);
    world
        .run(&format!("{NIGHT} --cluster-label new"))
        .succeeds();
    for point in ["--latest", "--run latest"] {
        let new = new_machine(&world);
        new.run(&format!(
            "col restore --from out {point} --cluster-label odl"
        ))
        .exits(Exit::NotFound);
        let refused = new
            .run(&format!("col restore --from out {point}"))
            .exits(Exit::Usage);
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
    world.run("col backup A -o out").succeeds();
    let new = new_machine(&world);
    new.run("col restore --from out --run latest")
        .exits(Exit::NotFound);
    new.run("col restore --from out --at 1h")
        .exits(Exit::NotFound);
    assert_eq!(restored(&world, "--at 2999-01-01"), "A=10");
}

#[test]
fn wrong_flags_are_refused() {
    let world = plain(&["A", "B"]);
    world
        .run("col backup --all -o out --format jsonl")
        .succeeds();
    let new = new_machine(&world);
    let of_b = newest(&world, "B");
    for (flags, code) in [
        ("--run latest", Exit::NotFound),
        ("--from out --run latest --latest", Exit::Usage),
        ("--from out --run latest --at 1h", Exit::Usage),
        ("--from out --at tuesday", Exit::Usage),
        ("--from out latest:A --exclude B", Exit::Usage),
        ("--from out --run xyz", Exit::NotFound),
        ("--from out --run latest C", Exit::NotFound),
        ("--from out --latest --exclude *", Exit::NotFound),
        (
            &format!("--from out --latest A --use-archive {}", of_b.display()),
            Exit::Usage,
        ),
    ] {
        new.run(&format!("col restore {flags}")).exits(code);
    }
    assert_eq!(counts(&new), "");
}
