//! What a run leaves at its destination, and what `backups ls`, `check` and `prune` make of it.

use elysiactl::sandbox::Activity;
use support::program::{Exit, Moment, World};

use crate::recovery::shop::{
    NIGHT, archives, column, lines, listed_runs, new_machine, plain, shop,
};

const PAGE_OF_B: (&str, &str) = ("GET", "/v1/objects?class=B");
const CHECK: &str = "backups check --from out";

/// The names and contents of the files in `.runs`.
fn run_files(world: &World) -> Vec<(String, String)> {
    let read = |name: String| {
        let text = std::fs::read_to_string(world.path().join("out/.runs").join(&name));
        (name, text.unwrap())
    };
    world.archives("out/.runs").into_iter().map(read).collect()
}

#[test]
#[ignore = "thorough"]
fn a_run_has_the_same_id_in_the_state_folder_and_at_the_destination() {
    let world = shop();
    world.run(NIGHT).succeeds();
    let listed = listed_runs(&world);
    assert_eq!(
        column(&listed, "id"),
        column(&lines(&world, "jobs ls", "run", Exit::Done), "run")
    );
    assert_eq!(column(&listed, "status"), "complete");
    let members = listed[0]["collections"].as_array().unwrap();
    assert_eq!(column(members, "file"), world.archives("out").join(" "));
    world
        .run(&format!("{NIGHT} --tenant west --exclude Note"))
        .succeeds();
    assert!(
        run_files(&world)
            .iter()
            .all(|(_, text)| !text.contains("west"))
    );
}

#[test]
#[ignore = "thorough"]
fn a_collection_that_never_had_an_archive_fails_the_check() {
    let world = shop();
    world
        .run("col backup --all -o out")
        .exits(Exit::SourceRefused);
    let listed = listed_runs(&world);
    assert_eq!(column(&listed, "status"), "incomplete");
    assert_eq!(listed[0]["collections"][0]["exit_code"], 6);
    let checked = lines(&world, CHECK, "freshness", Exit::Difference);
    assert_eq!(column(&checked, "collection"), "Customer Note Order");
    assert_eq!(checked[0]["missed_by_run"], listed[0]["id"]);
    world
        .run(&format!("{CHECK} --exclude Cust*,order"))
        .succeeds();
    // An hourly backup of another collection hides nothing.
    world
        .run("col backup No* -o out --verify --keep-last 3")
        .succeeds();
    world.run(CHECK).exits(Exit::Difference);
    world
        .run("col backup Customer Order -o out --activate-tenants")
        .succeeds();
    world.run(CHECK).succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_fresh_archive_does_not_excuse_the_last_run() {
    let world = shop();
    for name in ["Customer", "Order"] {
        world.store().set_activity(name, "west", Activity::Hot);
    }
    world.run("col backup --all -o out").succeeds();
    world.store().set_activity("Order", "west", Activity::Cold);
    world
        .run("col backup --all -o out")
        .exits(Exit::SourceRefused);
    let ended = world.run(CHECK).exits(Exit::Difference);
    ended.assert_says("was to save `Order`");
    assert!(ended.stdout.contains("not saved"), "{ended:#?}");
    world.run(&format!("{CHECK} Note Customer")).succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_run_at_work_passes_the_check_and_a_killed_one_does_not() {
    let world = plain(&["A", "B"]);
    let night = "col backup --all -o out --resume";
    world.run(night).succeeds();
    let running = world.start_held(night, 1, PAGE_OF_B);
    world.run(CHECK).succeeds();
    new_machine(&world).run(CHECK).succeeds();
    world.sandbox.faults().clear();
    running.wait().succeeds();
    world.run_killed(night, 1, PAGE_OF_B, Moment::Before);
    assert_eq!(
        column(&listed_runs(&world), "status"),
        "complete complete unfinished"
    );
    world
        .run(CHECK)
        .exits(Exit::Difference)
        .assert_says("was to save `B`");
    let before = run_files(&world);
    world.run(night).succeeds();
    assert_eq!(
        column(&listed_runs(&world), "status"),
        "complete complete complete"
    );
    let after = run_files(&world);
    assert!(
        before.iter().all(|file| after.contains(file)),
        "no file is written twice"
    );
    world.run(CHECK).succeeds();
}

#[test]
fn a_misspelled_name_is_forgotten_when_the_command_is_corrected() {
    let world = plain(&["A", "B"]);
    world.run("col backup A Bb -o out").exits(Exit::NotFound);
    world.run(CHECK).exits(Exit::Difference);
    world.run("col backup A B -o out").succeeds();
    world.run(CHECK).succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_vanished_collection_is_reported_until_it_is_retired() {
    let world = plain(&["A", "B"]);
    world.run(NIGHT).succeeds();
    world.run("col rm B --force").succeeds();
    world.run(NIGHT).succeeds();
    world
        .run(CHECK)
        .succeeds()
        .assert_says("`B` was not on the server");
    world
        .run("backups prune --from out --retire --force")
        .exits(Exit::Usage);
    world
        .run("backups prune B --from out --retire")
        .exits(Exit::Declined);
    world
        .run("backups prune B --from out --retire --force")
        .succeeds();
    assert_eq!(
        column(&lines(&world, CHECK, "freshness", Exit::Done), "collection"),
        "A"
    );
    assert_eq!(column(&listed_runs(&world), "status"), "thinned complete");
}

#[test]
#[ignore = "thorough"]
fn a_run_is_forgotten_with_its_last_archive() {
    let world = plain(&["A", "B"]);
    for _ in 0..3 {
        world.run(&format!("{NIGHT} --keep-last 2")).succeeds();
    }
    assert_eq!(column(&listed_runs(&world), "status"), "complete complete");
    assert_eq!(run_files(&world).len(), 4);
}

#[test]
#[ignore = "thorough"]
fn an_emptied_collection_causes_a_warning_that_names_the_earlier_archive() {
    let world = plain(&["A", "B"]);
    assert!(!world.run(NIGHT).succeeds().stderr.contains("shrunk"));
    world.run("col clear A B --force").succeeds();
    world.store().fill("B", 6, 4, 1);
    let warning = format!(
        "holds 0 objects, and the earlier `{}` holds 10",
        archives(&world, "A")[0]
    );
    let ended = world.run(NIGHT).succeeds();
    ended.assert_says(&warning);
    assert!(
        !ended.stderr.contains("`B` has shrunk"),
        "more than half is left"
    );
    assert!(!world.run(NIGHT).succeeds().stderr.contains("shrunk"));
    world.run(CHECK).succeeds().assert_says(&warning);
    let restored = new_machine(&world).run("col restore --from out --latest");
    restored.succeeds().assert_says(&warning);
    world.run("col clear B --force").succeeds();
    world.store().fill("B", 3, 4, 1);
    world
        .run("col backup B -o out")
        .succeeds()
        .assert_says("`B` has shrunk");
}

#[test]
fn a_damaged_record_is_ignored_with_a_warning() {
    let world = plain(&["A", "B"]);
    world.run(NIGHT).succeeds();
    let (end, _) = run_files(&world).pop().unwrap();
    for name in [end.as_str(), ".DS_Store", "x_y.1.end.json"] {
        std::fs::write(world.path().join("out/.runs").join(name), "{").unwrap();
    }
    assert_eq!(column(&listed_runs(&world), "status"), "unfinished");
    let restored = new_machine(&world).run("col restore --from out --latest");
    restored
        .succeeds()
        .assert_says(&format!("{end}` is ignored"));
}

#[test]
fn the_table_of_runs_names_the_collection_that_a_run_lacks() {
    let world = World::with_objects(3);
    world
        .run("col backup Article Missing -o out")
        .exits(Exit::NotFound);
    let table = world.run("backups ls --runs --from out").succeeds().stdout;
    let row = table.lines().last().unwrap();
    let cells = Vec::from_iter(row.split_whitespace()).join(" ");
    assert!(cells.contains(" 1/2 3 incomplete "), "{table}");
    assert!(cells.ends_with("Missing (exit code 10)"), "{table}");
}
