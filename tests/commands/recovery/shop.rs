//! A server with collections that refer to each other, and what the tests do to its archives.

use std::path::{Path, PathBuf};

use elysiactl::sandbox::{Activity, Settings, sample_definition, sample_id};
use serde_json::{Value, json};
use support::program::schema::{check_line, schema};
use support::program::{Ended, Exit, World, start};

pub const NIGHT: &str = "col backup --all -o out --format jsonl --activate-tenants --verify";

/// `Order` refers to `Customer`; both have the tenants `east` and the inactive `west`. `Note` stands alone, with an alias.
pub fn shop() -> World {
    let world = World::new(Settings::default());
    world.store().fill("Note", 10, 4, 1);
    world.store().add_alias("Notes", "Note");
    for (name, target) in [("Customer", None), ("Order", Some("Customer"))] {
        let mut definition = sample_definition(name);
        definition["multiTenancyConfig"] = json!({"enabled": true});
        let properties = definition["properties"].as_array_mut().unwrap();
        properties.extend(target.map(|target| json!({"name": "by", "dataType": [target]})));
        let object = |at: usize| {
            let mut properties = json!({"title": format!("{name} {at}")});
            if let Some(target) = target {
                let beacon = format!("weaviate://localhost/{target}/{}", sample_id(target, 1, at));
                properties["by"] = json!([{"beacon": beacon}]);
            }
            let tenant = ["east", "west"][at % 2];
            json!({"id": sample_id(name, 1, at), "tenant": tenant, "properties": properties})
        };
        let objects: Vec<Value> = (0..8).map(object).collect();
        let document = json!({"schema": definition, "objects": objects});
        std::fs::write(world.path().join("made.json"), document.to_string()).unwrap();
        world.run("col restore ./made.json").succeeds();
    }
    for name in ["Customer", "Order"] {
        world.store().set_activity(name, "west", Activity::Cold);
    }
    world
}

/// A server with these collections of ten objects.
pub fn plain(names: &[&str]) -> World {
    let world = World::new(Settings::default());
    names
        .iter()
        .for_each(|name| world.store().fill(name, 10, 4, 1));
    world
}

/// An empty server on a machine without jobs, which sees the archives of `old` as `out`.
pub fn new_machine(old: &World) -> World {
    let world = World::new(Settings::default());
    std::os::unix::fs::symlink(old.path().join("out"), world.path().join("out")).unwrap();
    world
}

/// Everything that a restore must bring back.
pub fn contents(world: &World) -> String {
    let store = world.store();
    let describe = |name: &String| {
        let definition = store.definition(name);
        let tenants = store.tenants(name);
        format!("{definition:?}\n{tenants:?}\n{:?}\n", store.dump(name))
    };
    let all: String = store.collections().iter().map(describe).collect();
    format!("{all}{:?}", store.aliases())
}

/// The collections with their numbers of objects, such as `A=10 B=0`.
pub fn counts(world: &World) -> String {
    let names = world.store().collections().into_iter();
    let each: Vec<String> = names
        .map(|name| format!("{name}={}", world.store().count(&name)))
        .collect();
    each.join(" ")
}

/// The archives of a collection, oldest first.
pub fn archives(world: &World, name: &str) -> Vec<String> {
    let mut all = world.archives("out");
    all.retain(|archive| archive.starts_with(&format!("{name}_")));
    all
}

/// The path of the last archive of a collection.
pub fn newest(world: &World, name: &str) -> PathBuf {
    world
        .path()
        .join("out")
        .join(archives(world, name).last().unwrap())
}

/// Changes one byte in the middle of a file.
pub fn flip(path: &Path) {
    let mut bytes = std::fs::read(path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(path, bytes).unwrap();
}

/// Damages the objects in the last archive of a collection.
pub fn damage(world: &World, name: &str) {
    let mut parts = std::fs::read_dir(newest(world, name).join("objects")).unwrap();
    flip(&parts.next().unwrap().unwrap().path());
}

/// The lines of this type that a command prints with `--json`.
#[track_caller]
pub fn lines(world: &World, words: &str, kind: &str, code: Exit) -> Vec<Value> {
    let mut lines = world.run(&format!("{words} --json")).exits(code).json();
    let schema = schema();
    lines.iter().for_each(|line| check_line(&schema, line));
    lines.retain(|line| line["type"] == kind);
    lines
}

#[track_caller]
pub fn listed_runs(world: &World) -> Vec<Value> {
    lines(
        world,
        "backups ls --runs --from out",
        "backup_run",
        Exit::Done,
    )
}

/// The values of one member, separated by spaces.
pub fn column(lines: &[Value], member: &str) -> String {
    let values: Vec<&str> = lines
        .iter()
        .map(|line| line[member].as_str().unwrap())
        .collect();
    values.join(" ")
}

/// Runs the only command that the hint of an error has.
#[track_caller]
pub fn follow_hint(world: &World, failed: &Ended) -> Ended {
    follow_hint_with(world, failed, &[])
}

/// The same with more variables.
#[track_caller]
pub fn follow_hint_with(world: &World, failed: &Ended, variables: &[(&str, String)]) -> Ended {
    let hint = failed.stderr.rsplit_once("hint: ").unwrap_or_default().1;
    let commands: Vec<&str> = hint.split("`elysiactl ").skip(1).collect();
    assert_eq!(commands.len(), 1, "{failed:#?}");
    let mut command = world.command("");
    command.args(shlex::split(commands[0].split('`').next().unwrap()).unwrap());
    command.envs(variables.iter().cloned());
    start(command).wait()
}

/// Runs a printed command: the one with this number among those in the text.
#[track_caller]
pub fn follow(world: &World, text: &str, number: usize, flags: &str) -> Ended {
    let span = text.split("`elysiactl ").nth(number + 1);
    let words = span.unwrap_or_else(|| panic!("{text}")).split('`').next();
    let mut command = world.command("");
    command.args(shlex::split(&format!("{} {flags}", words.unwrap())).unwrap());
    start(command).wait()
}

/// Writes the profiles, each with its server and the keys of its backups, which go to `out`.
pub fn write_profiles(world: &World, profiles: &[(&str, &World, &str)]) {
    let table = |(name, server, keys): &(&str, &World, &str)| {
        let url = server.sandbox.url();
        let out = world.at("out");
        format!(
            "[profile.{name}]\nurl = '{url}'\n[profile.{name}.backup]\noutput = '{out}'\nverify = true\nresume = true\n{keys}\n"
        )
    };
    std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
    let text: String = profiles.iter().map(table).collect();
    std::fs::write(world.at("config/elysiactl/config.toml"), text).unwrap();
}

#[track_caller]
pub fn problems(world: &World) -> Vec<Value> {
    let mut all = lines(world, "status", "finding", Exit::Difference);
    all.retain(|it| it["is_problem"] == true);
    all
}

/// Runs the first command of the first problem.
#[track_caller]
pub fn fix(world: &World, flags: &str) {
    follow(
        world,
        problems(world)[0]["remedy"].as_str().unwrap(),
        0,
        flags,
    )
    .succeeds();
}

/// Writes a profile with these keys, and backs the server up.
pub fn saved(world: World, keys: &str) -> World {
    write_profiles(&world, &[("default", &world, keys)]);
    world.run("col backup").succeeds();
    world
}

/// A server with the collection `Doc`, which has ten objects in each of these tenants.
pub fn tenanted(tenants: &[&str]) -> World {
    let world = plain(&[]);
    let mut definition = sample_definition("Doc");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    world.store().create(&definition).unwrap();
    for tenant in tenants {
        world.store().add_tenant("Doc", tenant, Activity::Hot);
    }
    world.store().fill("Doc", 10 * tenants.len(), 4, 1);
    world
}

/// Requires that `status` has no problem, and runs its only command for a disaster on a new machine.
#[track_caller]
pub fn recover_by_status(world: &World) -> World {
    let printed = world.run("status").succeeds().stdout;
    let new = new_machine(world);
    write_profiles(&new, &[("default", &new, "")]);
    assert_eq!(printed.matches("`elysiactl ").count(), 1, "{printed}");
    follow(&new, &printed, 0, "").succeeds();
    new
}
