//! Going back to an archive: `col restore --replace`, `--switch-alias`, and the nights that follow an alias.

mod added_references;
mod cancel;
mod expired;
mod inactive;
mod limits;
mod nights;
mod references;
mod refused_merges;
mod replace;
mod roles;
mod settings;
mod switch;
mod thinned;
mod thinned_by_catch_up;
mod writers;

use std::time::Duration;

use elysiactl::sandbox::{Activity, Settings, Store, sample_definition, sample_id};
use serde_json::{Value, json};
use support::program::{Ended, World};

const WRITE: (&str, &str) = ("POST", "/v1/batch/objects");

/// `Article` with ten objects in each of the tenants `a`, `b` and `c`. Object 0 is in `a`.
fn with_tenants() -> World {
    let world = World::new(Settings::default());
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    world.store().create(&definition).unwrap();
    for tenant in ["a", "b", "c"] {
        world.store().add_tenant("Article", tenant, Activity::Hot);
    }
    world.store().fill("Article", 30, 4, 1);
    world
}

/// Makes an archive, and returns the start of the command that restores it.
fn back_up(world: &World, flags: &str) -> String {
    let archive = world
        .run(&format!("col backup Article -o out {flags}"))
        .path();
    format!("col restore {}", archive.display())
}

/// Writes the objects with these numbers, as an application does.
fn import(world: &World, tenant: &str, numbers: &[usize], properties: &Value) {
    world.store().advance_clock(Duration::from_secs(2));
    let object = |at: &usize| json!({"class": "Article", "tenant": tenant, "id": sample_id("Article", 1, *at), "properties": properties});
    let body = json!({"objects": Vec::from_iter(numbers.iter().map(object))}).to_string();
    let reply = support::post(world.sandbox.addr(), WRITE.1, &body);
    assert_eq!(reply.matches("SUCCESS").count(), numbers.len(), "{reply}");
}

fn has_title(store: &Store, at: usize, title: &str) -> bool {
    let found = store.object("Article", "", sample_id("Article", 1, at));
    found.is_some_and(|it| it.properties.contains(title))
}

/// Sends the request that the program has printed.
fn run_curl(world: &World, ended: &Ended) {
    let printed = ended
        .stderr
        .split('`')
        .find(|it| it.starts_with("curl"))
        .unwrap();
    let words = shlex::split(printed).unwrap();
    let path = words[3].strip_prefix(&world.sandbox.url()).unwrap();
    support::send(world.sandbox.addr(), &words[2], path, words.last().unwrap());
}
