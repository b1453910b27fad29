//! `--on-conflict newer` compares the times at which applications wrote, not those of earlier restores.

use std::time::Duration;

use elysiactl::sandbox::sample_id;
use serde_json::json;
use support::program::{Exit, World};

use super::shop::follow;

fn write(world: &World, at: usize, title: &str) {
    world.store().advance_clock(Duration::from_mins(2));
    let object = json!({"class": "Article", "id": sample_id("Article", 1, at), "properties": {"title": title}});
    let body = json!({"objects": [object]}).to_string();
    let reply = support::post(world.sandbox.addr(), "/v1/batch/objects", &body);
    assert!(reply.contains("SUCCESS"), "{reply}");
    world.store().advance_clock(Duration::from_mins(2));
}

#[test]
fn a_later_archive_replaces_what_an_earlier_one_has_restored() {
    let world = World::with_objects(2);
    let [monday, tuesday] = ["monday", "tuesday"].map(|day| {
        (0..2).for_each(|at| write(&world, at, day));
        let archive = world
            .run(&format!("col backup Article -o {day}"))
            .succeeds()
            .path();
        format!(
            "col restore {} --merge --force --on-conflict newer --verify",
            archive.display()
        )
    });
    for object in world.store().dump("Article") {
        world.store().put("Article", "", object.id, None);
    }
    world.run(&monday).succeeds();
    write(&world, 1, "today");
    for restore in [&tuesday, &monday] {
        world.run(restore).succeeds();
        for (at, title) in ["tuesday", "today"].into_iter().enumerate() {
            let found = world
                .store()
                .object("Article", "", sample_id("Article", 1, at))
                .unwrap();
            assert!(found.properties.contains(title), "{found:?}");
        }
    }
}

fn title(world: &World, name: &str, at: usize) -> serde_json::Value {
    let found = world.store().object(name, "", sample_id("Article", 1, at));
    let properties: serde_json::Value = serde_json::from_str(&found.unwrap().properties).unwrap();
    properties["title"].clone()
}

#[test]
fn a_merge_that_keeps_objects_of_an_older_restore_is_incomplete_and_names_them() {
    let world = World::with_objects(3);
    let [monday, tuesday] = ["monday", "tuesday"].map(|day| {
        (0..2).for_each(|at| write(&world, at, day));
        let backup = world.run(&format!("col backup Article -o {day}"));
        backup.succeeds().path().display().to_string()
    });
    support::send(world.sandbox.addr(), "DELETE", "/v1/schema/Article", "");
    world.run(&format!("col restore {monday}")).succeeds();
    write(&world, 1, "today");

    // The restored archive itself has nothing newer.
    let newer = "--merge --force --on-conflict newer --verify";
    world
        .run(&format!("col restore {monday} {newer}"))
        .succeeds();
    let merge = format!("col restore {tuesday} {newer}");
    let ended = world.run(&merge).exits(Exit::Incomplete);
    ended.assert_has_words("overwrite 1 such object with");
    assert_eq!(title(&world, "Article", 0), "monday");

    let said = format!("{}{}", ended.stdout, ended.stderr);
    follow(
        &world,
        said.split_once("such object").unwrap().1,
        0,
        "--force",
    )
    .succeeds();
    assert_eq!(title(&world, "Article", 0), "tuesday");
    assert_eq!(title(&world, "Article", 1), "today");
    world.run(&merge).succeeds();
}

#[test]
fn a_copy_that_keeps_objects_of_an_older_restore_is_incomplete() {
    let world = World::with_objects(1);
    write(&world, 0, "monday");
    world.run("col backup Article").succeeds();
    write(&world, 0, "tuesday");
    world.run("col restore latest --name Old").succeeds();
    world
        .run("col copy Article Old --merge --force --on-conflict newer")
        .exits(Exit::Incomplete)
        .assert_has_words("overwrite 1 such object with");
    assert_eq!(title(&world, "Old", 0), "monday");
}
