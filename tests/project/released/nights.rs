//! The profile, the destination and the state directory that three scheduled backups of `f60ddd8b` have left.
//!
//! The first run has the tag `hold`. Before the third, `Article` and `Author` lost all but two objects, and only the
//! loss of `Author` was accepted.

use support::program::{Exit, World};

use crate::released::jobs::replacements;
use crate::released::{released, server, unpack};

fn recorded() -> World {
    let folder = released("f60ddd8b/nights");
    let world = server(&folder.join("server.json"));
    unpack(
        &folder.join("files"),
        world.path(),
        &replacements(&world, &[]),
    );
    std::fs::rename(world.at(".config"), world.at("config")).unwrap();
    world
}

/// The number of objects in each archive of a collection, sorted.
fn sizes(world: &World, collection: &str) -> Vec<u64> {
    let listed = world
        .run(&format!("backups ls {collection} --json"))
        .succeeds();
    let mut sizes = Vec::from_iter(listed.json().iter().filter_map(|it| it["objects"].as_u64()));
    sizes.sort_unstable();
    sizes
}

#[test]
fn a_released_profile_continues_its_backups_and_reports_only_the_open_loss() {
    let world = recorded();
    world.run("col backup -q").succeeds();
    assert_eq!(sizes(&world, "Note"), [16; 4]);
    world.run("backups check").succeeds();
    let status = world.run("status").exits(Exit::Difference).stdout;
    let mut accepting = status
        .lines()
        .filter(|it| it.contains("--accept-loss"))
        .peekable();
    assert!(accepting.peek().is_some(), "{status}");
    assert!(accepting.all(|it| !it.contains("Author")), "{status}");
}

#[test]
fn a_prune_keeps_released_archives_that_are_tagged_or_from_before_an_open_loss() {
    let world = recorded();
    world
        .run("backups prune --keep-last 1 --keep-tag hold --force")
        .succeeds();
    assert_eq!(sizes(&world, "Article"), [2, 14, 14]);
    assert_eq!(sizes(&world, "Author"), [2, 7]);
    assert_eq!(sizes(&world, "Note"), [16, 16]);
}

#[test]
fn a_released_run_is_restored_on_an_empty_server() {
    let world = recorded();
    world.run("col rm Article Author Note --force").succeeds();
    world.run("col restore --run 508ed279 --verify").succeeds();
    let counts = ["Article", "Author", "Note"].map(|name| world.store().count(name));
    assert_eq!(counts, [14, 7, 16]);
}
