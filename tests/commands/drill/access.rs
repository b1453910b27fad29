//! Roles, users and assignments in a backup, a restore, a copy and a diff.

use std::os::unix::fs::PermissionsExt as _;

use elysiactl::sandbox::{Fault, Rule, Settings, Store, When};
use serde_json::{Value, json};
use support::program::{Exit, Moment, World};
use support::sample;

use crate::drill::fixture::lines;

fn post(world: &World, path: &str, body: &Value) {
    let path = format!("/v1/{path}");
    let reply = support::post(world.sandbox.addr(), &path, &body.to_string());
    assert!(reply.starts_with("HTTP/1.1 20"), "{reply}");
}

fn add_role(world: &World, name: &str, action: &str, collection: &str) {
    let permission = json!({"action": action, "data": {"collection": collection}});
    let role = json!({"name": name, "permissions": [permission]});
    post(world, "authz/roles", &role);
}

fn with_roles() -> World {
    let world = World::over(Settings::default(), Store::new());
    world.store().enable_roles();
    world
}

/// A server with `Article`, two roles, an active and a deactivated user, and a group; all of it backed up in `out`.
fn source() -> World {
    let world = with_roles();
    world.store().fill("Article", 3, 4, 1);
    add_role(&world, "reader", "read_data", "Article");
    add_role(&world, "writer", "create_data", "Art*");
    for (user, roles) in [
        ("shop", ["reader", "writer"]),
        ("old", ["reader", "viewer"]),
    ] {
        post(&world, &format!("users/db/{user}"), &json!({}));
        let body = json!({"roles": roles, "userType": "db"});
        post(&world, &format!("authz/users/{user}/assign"), &body);
    }
    post(&world, "users/db/old/deactivate", &json!({}));
    let body = json!({"roles": ["reader"], "groupType": "oidc"});
    post(&world, "authz/groups/team%2Fa/assign", &body);
    let ended = world
        .run("col backup Article -o out --with-access")
        .succeeds();
    ended.assert_says("2 roles, 2 users and 5 assignments");
    world
}

fn restore(source: &World) -> String {
    let from = source.at("out");
    format!("col restore --from {from} --run latest --with-access")
}

fn diff(source: &World, target: &World, name: &str) -> String {
    let url = target.sandbox.url();
    let grpc = target.sandbox.grpc_url();
    let words = format!("--target-url {url} --target-grpc-url {grpc} --with-access");
    let ended = source.run(&format!("col diff Article {name} {words}"));
    let found = ended.stdout.lines().filter(|it| it.contains("of access"));
    let found = found.collect::<Vec<_>>().join("\n");
    ended.exits(if found.is_empty() {
        Exit::Done
    } else {
        Exit::Difference
    });
    found
}

/// The file has exactly the keys that work, and no other file or output has them.
#[track_caller]
fn assert_keys(world: &World, target: &World, printed: &str) {
    let path = world.at("keys.json");
    let keys: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    let [shop, old] = ["shop", "old"].map(|user| target.store().key_of(user).unwrap());
    assert_eq!(keys, json!({"shop": shop, "old": old}));
    let mode = std::fs::metadata(path).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    assert!(!printed.contains(&shop));
    let mut folders = vec![world.path().to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap().flatten() {
            match std::fs::read(entry.path()) {
                Ok(_) if entry.file_name() == "keys.json" => {}
                Ok(bytes) => assert!(!String::from_utf8_lossy(&bytes).contains(&shop)),
                Err(_) => folders.extend(Some(entry.path()).filter(|it| it.is_dir())),
            }
        }
    }
}

#[test]
fn a_restore_brings_roles_users_and_assignments_with_new_keys() {
    let source = source();
    let target = with_roles();
    let restore = format!("{} --new-keys-to keys.json", restore(&source));
    let planned = target
        .run(&format!("{restore} --dry-run --json"))
        .succeeds();
    let added = &lines(&planned, "plan")[0]["access_added"];
    assert_eq!(added.as_array().unwrap().len(), 9);
    assert_eq!(target.store().key_of("shop"), None);

    let ended = target.run(&format!("{restore} -vv")).succeeds();
    ended.assert_says("added 2 roles, 2 users, 5 assignments");
    assert_keys(&target, &target, &format!("{ended:?}"));
    assert_eq!(diff(&source, &target, "Article"), "");
    let archive = source.at(&format!("out/{}", source.archives("out")[0]));
    let words = format!("col diff {archive} Article --with-access");
    target.run(&words).succeeds();
    add_role(&target, "more", "delete_data", "*");
    let found = target.run(&words).exits(Exit::Difference).stdout;
    assert!(found.contains("role `more` is only in B"), "{found}");
}

#[test]
#[ignore = "thorough"]
fn users_wait_for_a_file_for_their_keys() {
    let source = source();
    let target = with_roles();
    let ended = target.run(&restore(&source)).exits(Exit::Incomplete);
    ended.assert_says("only with --new-keys-to");
    assert_eq!(target.store().count("Article"), 3);
    assert!(diff(&source, &target, "Article").contains("user `shop` is only in A"));
    let again = format!("{} --resume --new-keys-to keys.json", restore(&source));
    target.run(&again).succeeds();
    assert_keys(&target, &target, "");
    assert_eq!(diff(&source, &target, "Article"), "");
}

#[test]
#[ignore = "thorough"]
fn a_copy_lets_permissions_follow_the_new_name_and_removes_nothing() {
    let source = source();
    let target = with_roles();
    add_role(&target, "reader", "delete_data", "Other");
    let url = target.sandbox.url();
    let grpc = target.sandbox.grpc_url();
    let words = format!("col copy Article New --target-url {url} --target-grpc-url {grpc}");
    let ended = source.run(&format!("{words} --with-access --new-keys-to keys.json"));
    let ended = ended.succeeds();
    ended.assert_says("only the target has permission `delete_data`");
    assert_keys(&source, &target, &format!("{ended:?}"));
    let found = diff(&source, &target, "New");
    assert_eq!(found.lines().count(), 1, "{found}");
    assert!(found.contains("`Other` in role `reader` is only in B"));
}

#[test]
#[ignore = "thorough"]
fn no_key_is_lost_with_a_kill_or_a_reply() {
    let source = source();
    let restore = format!("{} --new-keys-to keys.json", restore(&source));
    for (path, requests) in [("/v1/users/db/", 3), ("/v1/authz/roles", 2)] {
        for (number, moments) in sample::table(2, 1..=requests, [Moment::Before, Moment::After]) {
            for moment in moments {
                let target = with_roles();
                target.run_killed(&restore, number, ("POST", path), moment);
                let job = target.unfinished().unwrap();
                target.run(&format!("jobs resume {job}")).succeeds();
                assert_keys(&target, &target, "");
                assert_eq!(diff(&source, &target, "Article"), "");
            }
        }
    }
    let target = with_roles();
    let lost = Rule::new(
        "POST",
        "/v1/users/db/shop",
        When::Nth(1..=1),
        Fault::ResetAfter,
    );
    target.sandbox.faults().add(lost);
    target.run(&restore).succeeds();
    assert_keys(&target, &target, "");
}

#[test]
#[ignore = "thorough"]
fn a_backup_that_is_resumed_by_its_id_has_the_roles() {
    let source = source();
    add_role(&source, "later", "read_data", "*");
    let backup = "col backup Article -o second --with-access --transport rest";
    source.run_killed(backup, 1, ("GET", "/v1/objects"), Moment::After);
    let job = source.unfinished().unwrap();
    source.run(&format!("jobs resume {job}")).succeeds();
    let words = "col diff --from second latest Article --with-access";
    source.run(words).succeeds();
    source
        .run(&words.replace("second", "out"))
        .exits(Exit::Difference);
}

#[test]
#[ignore = "thorough"]
fn what_cannot_work_is_refused_before_any_effect() {
    let source = source();
    let restore = restore(&source);
    let refused = |world: &World, words: &str, code, reason: &str| {
        let before = world.writes();
        world.run(words).exits(code).assert_says(reason);
        assert_eq!(world.writes(), before, "{words}");
        assert_eq!(world.unfinished(), None, "{words}");
    };
    let plain = World::with_objects(1);
    let backup = "col backup --all -o new --with-access";
    refused(&plain, backup, Exit::Incompatible, "RBAC is not enabled");
    let renamed = format!("{restore} --name New");
    refused(&plain, &renamed, Exit::Incompatible, "RBAC is not enabled");
    assert!(!plain.path().join("new").exists());

    for (path, action) in [
        ("/v1/authz/roles/", "read_roles"),
        ("/v1/users/db/", "read_users"),
    ] {
        let rule = Rule::new("GET", path, When::Always, support::status(403));
        source.sandbox.faults().add(rule);
        refused(&source, backup, Exit::Unauthorised, action);
        source.sandbox.faults().clear();
    }
    let piped = "col backup Article -o - --with-access";
    refused(&source, piped, Exit::Usage, "needs a folder");

    let target = with_roles();
    std::fs::write(target.at("notes"), "mine").unwrap();
    let keys_to = |file: &str| format!("{restore} --new-keys-to {file}");
    refused(
        &target,
        &keys_to("notes"),
        Exit::Usage,
        "not a file with keys",
    );
    refused(&target, &keys_to("-"), Exit::Usage, "never printed");
    std::fs::write(target.at("used"), r#"{"shop": "of another server"}"#).unwrap();
    refused(
        &target,
        &keys_to("used"),
        Exit::Usage,
        "has a key of `shop`",
    );
    source.run("col backup Article -o bare").succeeds();
    let bare = format!("col restore --from {} latest", source.at("bare"));
    refused(
        &target,
        &format!("{bare} --with-access"),
        Exit::NotFound,
        "no roles",
    );
}

#[test]
fn a_job_that_its_target_refuses_adds_no_user() {
    let source = source();
    let target = with_roles();
    target.store().create(&json!({"class": "Article"})).unwrap();
    let flags = "--merge --force --new-keys-to keys.json";
    let ended = target
        .run(&format!("{} {flags}", restore(&source)))
        .exits(Exit::Incompatible);
    ended.assert_says("nothing was written");
    let url = target.sandbox.url();
    let grpc = target.sandbox.grpc_url();
    let copy = format!("col copy Article Article --target-url {url} --target-grpc-url {grpc}");
    source
        .run(&format!("{copy} --with-access {flags}"))
        .exits(Exit::Incompatible);
    assert_eq!(target.store().key_of("shop"), None);
}

#[test]
#[ignore = "thorough"]
fn a_permission_on_a_group_without_a_name_is_refused() {
    let source = with_roles();
    let target = with_roles();
    source.store().fill("Article", 3, 4, 1);
    let on = |group: &str| json!({"action": "read_groups", "groups": {"group": group, "groupType": "oidc"}});
    post(
        &source,
        "authz/roles",
        &json!({"name": "lead", "permissions": [on(""), on("team")]}),
    );
    let says = "cannot be restored or copied";
    source
        .run("col backup Article -o out --with-access")
        .succeeds()
        .assert_says(says);
    target
        .run(&restore(&source))
        .exits(Exit::Incomplete)
        .assert_says(says);
    let found = diff(&source, &target, "Article");
    assert!(
        found.contains("group ``") && !found.contains("team"),
        "{found}"
    );
}

#[test]
fn damage_in_the_file_of_roles_fails_a_verification_and_a_check() {
    let world = source();
    let mut files = std::fs::read_dir(world.at("out/.runs"))
        .unwrap()
        .map(|it| it.unwrap().path());
    let file = files.find(|it| it.to_string_lossy().ends_with("access.json"));
    std::fs::write(file.unwrap(), "{}").unwrap();
    for words in ["col verify latest --from out", "backups check --from out"] {
        world
            .run(words)
            .exits(Exit::Difference)
            .assert_says("the roles and users of run");
    }
}
