//! What the commands say about a restore that has stopped, and about the parts of its files that it leaves out.

use serde_json::{Value, json};
use support::program::{Exit, Moment, World};

use super::{filled, printed, shop};

const BATCHES: (&str, &str) = ("POST", "/v1/batch/objects");
const ONE_BY_ONE: &str = "--batch-size 1 --workers 1";

fn write_json(world: &World, file: &str, value: &Value) {
    std::fs::write(world.at(file), value.to_string()).unwrap();
}

fn pond_schema() -> Value {
    let name = json!({"name": "name", "dataType": ["text"]});
    let class = |class| json!({"class": class, "vectorizer": "none", "properties": [name]});
    json!({"classes": (["Newt", "Snail", "Toad"].map(class))})
}

fn animals(class: &str, count: u32) -> Vec<Value> {
    let id = |nth| format!("a0000000-0000-0000-0000-{nth:012}");
    let one = |nth| json!({"class": class, "id": id(nth), "properties": {"name": "one"}});
    (0..count).map(one).collect()
}

#[test]
fn jobs_show_counts_the_written_objects_of_each_collection() {
    let world = shop();
    let objects = [animals("Newt", 2), animals("Snail", 9)].concat();
    let dump = json!({"schema": pond_schema(), "objects": objects});
    write_json(&world, "pond.json", &dump);
    let restore = format!("col restore pond.json {ONE_BY_ONE}");
    world.run_killed(&restore, 7, BATCHES, Moment::Before);
    let job = world.unfinished().unwrap();
    let shown = world.run(&format!("jobs show {job}")).succeeds().stdout;
    for (name, total) in [("Newt", 2), ("Snail", 9), ("Toad", 0)] {
        let count = world.store().count(name);
        let line = format!("`{name}`: {count} of {total} objects");
        assert!(shown.contains(&line), "{line}: {shown}");
    }
    let all = world.store().count("Newt") + world.store().count("Snail");
    assert!(shown.contains(&format!("{all} of 11 objects")), "{shown}");
    assert!(!shown.contains("not complete"), "{shown}");
    let json = world
        .run(&format!("jobs show {job} --json"))
        .succeeds()
        .json();
    assert_eq!(json[0]["unfinished_changes"].as_array().unwrap().len(), 3);
    let refused = world.run(&restore).exits(Exit::Mismatch);
    refused.assert_has("in the target collections");
    assert_eq!(refused.stderr.matches("pond.json").count(), 1);
    world.run(&format!("jobs resume {job}")).succeeds();
}

#[test]
fn a_refusal_shortens_the_list_of_the_archives_of_an_unfinished_restore() {
    let world = filled(&["A", "B", "C", "D"]);
    world.run("col backup --all").succeeds();
    world.store().restore(&shop().store().snapshot());
    world.run_killed("col restore --all", 1, BATCHES, Moment::After);
    for (flags, code) in [
        ("--all", Exit::Mismatch),
        ("--latest A", Exit::TargetRefused),
        ("--latest A --merge --force", Exit::Mismatch),
    ] {
        let said = world
            .run(&format!("col restore {flags}"))
            .exits(code)
            .assert_has("`, … `")
            .stderr
            .clone();
        let mut lines = said.lines().filter(|it| !it.starts_with("note: "));
        assert!(!lines.any(|it| it.contains("B_full")), "{said}");
    }
}

#[test]
fn the_hint_for_a_deleted_target_says_that_a_restart_restores_everything() {
    let world = filled(&["Moth"]);
    world.run("col backup Moth").succeeds();
    let restore = format!("col restore --latest Moth --name Back {ONE_BY_ONE}");
    world.run_killed(&restore, 3, BATCHES, Moment::After);
    world.store().restore(&shop().store().snapshot());
    let resume = format!("jobs resume {}", world.unfinished().unwrap());
    let said = world
        .run(&resume)
        .exits(Exit::Mismatch)
        .assert_has("` to restore everything again")
        .stderr
        .clone();
    world.run(&printed(&said, "jobs resume")).succeeds();
    assert_eq!(world.store().count("Back"), 10);
}

#[test]
fn a_note_names_the_collections_of_the_schema_that_are_not_created() {
    let world = shop();
    write_json(&world, "pond.schema.json", &pond_schema());
    write_json(&world, "newts.json", &animals("Newt", 2).into());
    let ended = world.run("col restore newts.json --schema pond.schema.json");
    ended
        .succeeds()
        .assert_has("does not create: `Snail`, `Toad`\n");
    assert_eq!(world.store().collections(), ["Newt"]);
}
