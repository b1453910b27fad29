//! Commands over several small collections, of which not all fit a flag, a file, or the state of the server.
//!
//! A model has invented the content of `files`.

mod dumps;
mod flags;
mod unloaded;

use std::path::Path;

use elysiactl::sandbox::Settings;
use support::program::World;

const NIGHT: &str = "col backup --all -o n --format jsonl --verify";

/// The path of one of the files.
fn file(name: &str) -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/commands/orchard/files");
    folder.join(name).display().to_string()
}

/// A server with the collections of these files, such as `apples`.
fn orchard(names: &str) -> World {
    let world = World::new(Settings::default());
    let files = Vec::from_iter(names.split(' ').map(|it| file(&format!("{it}.json"))));
    world
        .run(&format!("col restore {}", files.join(" ")))
        .succeeds();
    world
}

/// The properties of each object, as JSON.
fn properties(world: &World, name: &str) -> Vec<String> {
    Vec::from_iter(world.store().dump(name).into_iter().map(|it| it.properties))
}

#[test]
fn a_check_says_that_it_has_not_checked_keyword_searches() {
    let world = orchard("apples");
    let checked = world.run("col check Apple").succeeds();
    assert!(
        checked
            .stdout
            .contains("keyword searches and filters on properties are not checked")
    );
    world
        .run("col check Apple --json")
        .succeeds()
        .assert_has_words("keyword searches");
    world
        .run("col check --help")
        .succeeds()
        .assert_has_words("Keyword searches");
}
