//! Ordinary slips of a new user: a command deletes only what was meant, and a printed command finishes the job.

mod accidents;
mod advice;
mod brought_files;
mod files;
mod first_advice;
mod first_hour;
mod meant_jobs;
mod narrow_terminal;
mod next_steps;
mod patterns;
mod recovery;
mod repeated_flags;
mod retention;
mod same_collection;
mod stopped_restores;
mod upgrades;
mod wrong_words;

use std::path::Path;

use elysiactl::sandbox::{Activity, Settings, sample_id};
use serde_json::{Value, json};
use support::program::{Exit, World};

/// An empty server, and a folder with the files of `tests/data/shop`.
fn shop() -> World {
    let world = World::new(Settings::default());
    let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/shop");
    for file in std::fs::read_dir(data).unwrap().map(Result::unwrap) {
        std::os::unix::fs::symlink(file.path(), world.path().join(file.file_name())).unwrap();
    }
    world
}

/// A server with ten objects in each of these collections.
fn filled(names: &[&str]) -> World {
    let world = shop();
    for name in names {
        world.store().fill(name, 10, 4, 1);
    }
    world
}

/// Creates a collection with these tenants, each with three objects.
fn create_with_tenants(world: &World, name: &str, tenants: &[&str]) {
    let title = json!({"name": "title", "dataType": ["text"]});
    let schema = json!({"class": name, "vectorizer": "none", "properties": [title], "multiTenancyConfig": {"enabled": true}});
    send(world, "POST", "schema", &schema);
    for tenant in tenants {
        world.store().add_tenant(name, tenant, Activity::Hot);
    }
    write_titles(world, name, tenants, "saved");
}

/// Writes the three objects of each of these tenants with this title.
fn write_titles(world: &World, name: &str, tenants: &[&str], title: &str) {
    let mut objects = Vec::new();
    for tenant in tenants {
        let ids = (0..3).map(|nth| sample_id(name, 1, nth));
        objects.extend(ids.map(
            |id| json!({"class": name, "id": id, "tenant": tenant, "properties": {"title": title}}),
        ));
    }
    send(world, "POST", "batch/objects", &json!({"objects": objects}));
}

/// Makes `nightly.toml` the configuration, with `rule` in the place of its `keep_last = 1`.
fn use_profile(world: &World, rule: &str) {
    let text = std::fs::read_to_string(world.at("nightly.toml")).unwrap();
    let text = text
        .replace("http://localhost:8080", &world.sandbox.url())
        .replace("keep_last = 1", rule)
        .replace("\"n\"", "\"~/n\"");
    std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
    std::fs::write(world.at("config/elysiactl/config.toml"), text).unwrap();
}

/// The hint of a command that ends with this exit code.
#[track_caller]
fn hint(world: &World, words: &str, code: Exit) -> String {
    let said = world.run(words).exits(code).stderr;
    let (_, hint) = said.split_once("hint: ").expect(&said);
    hint.to_owned()
}

/// The first command in a text, between backticks, that begins with these words after the name of the program.
/// Its quotes are removed, because no shell runs it.
#[track_caller]
fn printed(text: &str, start: &str) -> String {
    let mut commands = text
        .split('`')
        .filter_map(|it| it.strip_prefix("elysiactl "));
    let found = commands.find(|it| it.starts_with(start));
    found
        .unwrap_or_else(|| panic!("{start}: {text}"))
        .replace('\'', "")
}

/// Sends a request that must succeed.
#[track_caller]
fn send(world: &World, method: &str, path: &str, body: &Value) {
    let path = format!("/v1/{path}");
    let reply = support::send(world.sandbox.addr(), method, &path, &body.to_string());
    assert!(reply.starts_with("HTTP/1.1 20"), "{reply}");
}

/// The command for a shell that runs this line, in which `elysiactl` is the program under test.
fn in_shell(world: &World, line: &str) -> std::process::Command {
    let mut command = world.command_of("/bin/sh");
    let script = format!("elysiactl() {{ \"$0\" \"$@\"; }}; {line}");
    command
        .env("PATH", "/usr/bin:/bin")
        .args(["-c", &script])
        .arg(world.command("").get_program());
    command
}
