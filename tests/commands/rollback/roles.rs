//! A switch locks no role out.

use elysiactl::sandbox::{Rule, When};
use serde_json::{Value, json};
use support::program::{Exit, Moment, World};

use super::{WRITE, back_up};

const COPY: &str = "col copy Article Next";
const SWITCH: &str = "--switch-alias Live --force";

/// A server with roles, whose alias `Live` leads to `Article`.
fn with_alias() -> World {
    let world = World::with_objects(3);
    world.store().add_alias("Live", "Article");
    world.store().enable_roles();
    world
}

fn add_role(world: &World, name: &str, permissions: Vec<Value>) {
    let role = json!({"name": name, "permissions": permissions});
    let reply = support::post(world.sandbox.addr(), "/v1/authz/roles", &role.to_string());
    assert!(reply.starts_with("HTTP/1.1 201"), "{reply}");
}

fn add_reader(world: &World, name: &str, patterns: &[&str]) {
    let read = |it: &&str| json!({"action": "read_data", "data": {"collection": it}});
    add_role(world, name, patterns.iter().map(read).collect());
}

fn alias_target(world: &World) -> String {
    world.store().aliases()["Live"].clone()
}

#[test]
fn a_switch_that_locks_roles_out_is_refused_before_any_write() {
    let world = with_alias();
    add_reader(&world, "both", &["Article", "Next"]);
    add_reader(&world, "everything", &["*"]);
    add_reader(&world, "exact", &["Article"]);
    add_reader(&world, "other", &["Shop"]);
    add_reader(&world, "pattern", &["Art*"]);
    add_reader(&world, "unknown", &["Article", "Ne[xs]t"]);
    let backups = json!({"action": "manage_backups", "backups": {"collection": "Article"}});
    add_role(&world, "operator", vec![backups]);
    let restore = back_up(&world, "") + " --name Next";

    let writes = world.writes();
    for words in [&restore, COPY] {
        for flags in ["--dry-run", "--force"] {
            let ended = world.run(&format!("{words} --switch-alias Live {flags}"));
            ended
                .exits(Exit::Incompatible)
                .assert_has_words("has moved: exact, pattern")
                .assert_has_words("add the same permissions on `Next`");
        }
    }
    assert_eq!(world.writes(), writes);
    assert_eq!(world.unfinished(), None);
}

#[test]
fn a_key_that_cannot_read_roles_switches_with_a_warning() {
    let world = with_alias();
    add_reader(&world, "exact", &["Article"]);
    let forbidden = support::status(403);
    let forbidden = Rule::new("GET", "/v1/authz/roles/", When::Always, forbidden);
    world.sandbox.faults().add(forbidden);
    let ended = world.run(&format!("{COPY} {SWITCH}")).succeeds();
    ended.assert_has_words("lacks `read_roles`");
    assert_eq!(alias_target(&world), "Next");
}

#[test]
fn the_permissions_that_the_job_adds_count() {
    for is_copy in [false, true] {
        let world = with_alias();
        add_reader(&world, "exact", &["Article"]);
        let restore = back_up(&world, "--with-access") + " --name Next";
        let words = if is_copy { COPY } else { &restore };
        world
            .run(&format!("{words} {SWITCH} --with-access"))
            .succeeds();
        assert_eq!(alias_target(&world), "Next");
    }
}

#[test]
#[ignore = "thorough"]
fn only_a_resumed_job_that_has_named_the_alias_is_not_refused() {
    for (is_copy, first_flags, exit, target) in [
        (false, SWITCH, Exit::Done, "Next"),
        (true, SWITCH, Exit::Done, "Next"),
        (true, "", Exit::Incompatible, "Article"),
    ] {
        let world = with_alias();
        let restore = back_up(&world, "") + " --name Next";
        let words = if is_copy { COPY } else { &restore };
        world.run_killed(&format!("{words} {first_flags}"), 1, WRITE, Moment::After);
        add_reader(&world, "exact", &["Article"]);
        world.run(&format!("{words} {SWITCH} --resume")).exits(exit);
        assert_eq!(alias_target(&world), target);
    }
}
