//! A time means what it says, also after a night with a wrong clock.

use std::sync::Arc;

use elysiactl::api::{Codec, Format};
use elysiactl::model::Definition;
use elysiactl::testing::archive::{Contents, Ending, Header, SinkOptions, UnfinishedArchive};
use elysiactl::testing::storage::Local;
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use support::program::{Exit, World};

use crate::recovery::shop::{NIGHT, archives, counts, new_machine, plain};

/// Writes an empty archive of `A` whose backup took an hour.
fn add_archive(world: &World, started: &str) {
    let started: Timestamp = started.parse().unwrap();
    let definition = Definition::parse(r#"{"class":"A"}"#.to_owned()).unwrap();
    let mut header = Header::new(definition, Contents::Full, started).unwrap();
    header.options.cluster = world.sandbox.url();
    let ending = Ending {
        finished: started + SignedDuration::from_hours(1),
        ..Ending::default()
    };
    std::fs::create_dir_all(world.at("out")).unwrap();
    let storage = Arc::new(Local::at(world.at("out")));
    let archive = UnfinishedArchive::new(storage, header, Format::Jsonl, Codec::Zstd);
    archive.create(SinkOptions::default()).unwrap();
    archive.seal(&[], &ending, true).unwrap();
    archive.publish().unwrap();
}

#[test]
fn a_backup_that_had_only_begun_is_not_from_before_a_time() {
    let world = plain(&[]);
    add_archive(&world, "2020-01-01T02:00:00Z");
    world
        .run("col restore --from out --at 2020-01-01T02:30Z")
        .exits(Exit::NotFound);
    world
        .run("col restore --from out --at 2020-01-01T03:30Z")
        .succeeds();
}

#[test]
fn an_archive_from_the_future_hides_and_replaces_no_other() {
    let world = plain(&["A"]);
    add_archive(&world, "2999-01-01T02:00:00Z");
    world.run("col backup A -o out").succeeds();
    world
        .run("backups prune --from out --keep-within 1d --force")
        .succeeds();
    assert_eq!(archives(&world, "A").len(), 2);
    world.run("backups check --from out").succeeds();
    let new = new_machine(&world);
    new.run("col restore --from out --latest")
        .succeeds()
        .assert_says("dated in the future");
    assert_eq!(counts(&new), "A=10");
}

#[test]
#[ignore = "thorough"]
fn the_last_run_is_the_one_that_came_last() {
    let future: Timestamp = "2999-01-01T02:00:00Z".parse().unwrap();
    // Earlier releases recorded no order.
    for order in [Some(future.as_microsecond()), None] {
        let world = plain(&["A"]);
        world.run(NIGHT).succeeds();
        for file in std::fs::read_dir(world.at("out/.runs")).unwrap() {
            let path = file.unwrap().path();
            let mut run: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
            run["started"] = future.to_string().into();
            run["order"] = order.into();
            std::fs::write(path, run.to_string()).unwrap();
        }
        world.store().fill("A", 1, 4, 2);
        world.run(NIGHT).succeeds();
        world.run("backups check --from out").succeeds();
        let new = new_machine(&world);
        new.run("col restore --from out --run latest").succeeds();
        assert_eq!(counts(&new), "A=11");
    }
}
