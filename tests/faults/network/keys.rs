//! A key that expires during a job.

use elysiactl::sandbox::{Rule, Settings, When};
use support::program::{Exit, World};
use support::status;

/// A server with a key, which the profile gets from a command that counts its runs.
fn world() -> World {
    let world = World::new(Settings {
        api_key: Some("s3cret".to_owned()),
        ..Settings::default()
    });
    world.store().fill("Article", 30, 4, 1);
    let folder = world.path().join("config/elysiactl");
    std::fs::create_dir_all(&folder).unwrap();
    let profile = format!(
        "[profile.own]\nurl = '{}'\napi_key_command = 'test -e ran && echo s3cret || echo expired; echo >>ran'\n",
        world.sandbox.url()
    );
    std::fs::write(folder.join("config.toml"), profile).unwrap();
    world
}

fn refuse_from_the_first_page_on(world: &World) {
    let faults = world.sandbox.faults().clone();
    world.at_request(1, ("GET", "/v1/objects?class=Article&limit=7"), move || {
        faults.add(Rule::any(When::Always, status(401)));
    });
}

#[test]
fn the_command_runs_again_once_for_all_collections() {
    let world = world();
    world.store().fill("Author", 3, 4, 1);
    world
        .run("col backup --all --verify --profile own")
        .succeeds();
    assert_eq!(std::fs::read(world.at("ran")).unwrap(), b"\n\n");
}

#[test]
fn a_key_that_has_worked_gets_time_to_be_renewed() {
    let world = world();
    refuse_from_the_first_page_on(&world);
    let running = world.start("col backup Article --batch-size 7 --profile own");
    running.says("waiting for a new key");
    world.sandbox.faults().clear();
    let ended = running.wait().succeeds();
    assert!(!ended.stderr.contains("s3cret"), "{ended:#?}");
}

#[test]
fn a_key_that_is_not_renewed_is_a_refused_key() {
    let world = world();
    refuse_from_the_first_page_on(&world);
    world
        .run("col backup Article --batch-size 7 --profile own --retry-for 100ms")
        .exits(Exit::Unauthorised);
}
