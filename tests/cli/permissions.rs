//! Keys whose roles lack permissions. The sandbox only reports them; `tests/scripts/permissions.py` tries a real server.

use elysiactl::sandbox::{Fault, Rule, Settings, When};
use serde_json::{Value, json};
use support::program::{Exit, Moment, World};

const ALL: [&str; 13] = [
    "read_collections",
    "create_collections",
    "delete_collections",
    "read_data",
    "create_data",
    "update_data",
    "delete_data",
    "read_tenants",
    "create_tenants",
    "update_tenants",
    "read_aliases",
    "create_aliases",
    "update_aliases",
];
const MOVE: &str = "col copy Article Copy --block-writes --switch-alias Current --drain 1ms";

/// A server that reports every action but `without`, on the collections that match `pattern`.
fn world(without: &str, pattern: &str) -> World {
    let world = World::new(Settings {
        api_key: Some("secret".to_owned()),
        ..Settings::default()
    });
    std::fs::write(world.path().join("key"), "secret").unwrap();
    world.store().fill("Article", 5, 4, 1);
    world.store().add_alias("Current", "Article");
    report_permissions(&world, without, pattern);
    world
}

fn report_permissions(world: &World, without: &str, pattern: &str) {
    let permission = |action: &str| {
        let (_, things) = action.split_once('_').unwrap();
        json!({"action": action, things: {"collection": pattern}})
    };
    let granted = ALL.into_iter().filter(|action| *action != without);
    let permissions: Vec<Value> = granted.map(permission).collect();
    let report = Fault::Status {
        status: 200,
        retry_after: None,
        body: json!({"roles": [{"name": "one", "permissions": permissions}]}).to_string(),
    };
    let rule = Rule::new("GET", "/v1/users/own-info", When::Always, report);
    world.sandbox.faults().add(rule);
}

#[test]
#[ignore = "thorough"]
fn a_missing_permission_is_found_before_the_first_change() {
    for (words, action) in [
        (MOVE, "update_tenants"),
        (MOVE, "update_aliases"),
        (MOVE, "delete_data"),
        ("col copy Article Copy", "update_data"),
        (
            "col restore latest --from backups --name Copy",
            "create_data",
        ),
        ("col clear Article --force", "delete_collections"),
    ] {
        let world = world(action, "*");
        let words = format!("{words} --api-key-file key");
        world
            .run("col backup Article --api-key-file key")
            .succeeds();
        let dry = world.run(&format!("{words} --dry-run")).succeeds();
        let refused = world.run(&words).exits(Exit::Unauthorised);
        for ended in [dry, refused] {
            assert!(ended.stderr.contains(action), "{ended:#?}");
        }
        assert_eq!(world.writes(), [""; 0]);
    }
}

#[test]
#[ignore = "thorough"]
fn only_a_pattern_that_cannot_match_refuses() {
    for (pattern, code) in [
        ("Article", Exit::Unauthorised),
        ("(Article|Copy)", Exit::Done),
        (".*", Exit::Done),
    ] {
        let words = format!("{MOVE} --api-key-file key");
        world("", pattern).run(&words).exits(code);
    }
}

#[test]
fn a_backup_of_all_collections_warns_if_the_key_may_not_see_all() {
    for (pattern, warns) in [("*", false), ("Art*", true)] {
        let words = "col backup --all --api-key-file key --json";
        let ended = world("", pattern).run(words).succeeds();
        let summary = ended.stdout.lines().last().unwrap();
        assert_eq!(
            summary.contains("only some collections"),
            warns,
            "{summary}"
        );
    }
}

#[test]
fn a_key_that_cannot_see_aliases_deletes_no_unfinished_target() {
    let source = World::with_objects(5);
    let archive = source.run("col backup Article").succeeds().path();
    let archive = source.path().join(archive);
    let world = world("", "*");
    let words = format!(
        "col restore {} --name Copy --batch-size 2 --workers 1 --api-key-file key",
        archive.display()
    );
    world.run_killed(&words, 2, ("POST", "/v1/batch/objects"), Moment::Before);
    report_permissions(&world, "read_aliases", "*");
    let job = world.unfinished().unwrap();
    let written = world.store().count("Copy");
    assert!(written > 0);
    for words in [
        format!("{words} --restart --force"),
        format!("jobs cancel {job} --remove-target --force --api-key-file key"),
    ] {
        let ended = world.run(&words).exits(Exit::Mismatch);
        assert!(ended.stderr.contains("read_aliases"), "{ended:#?}");
        assert_eq!(world.store().count("Copy"), written);
    }
    let resumed = world.run(&format!("{words} --resume")).succeeds();
    assert!(resumed.stderr.contains("cannot check"), "{resumed:#?}");
}
