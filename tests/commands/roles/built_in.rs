//! A built-in role is not saved, hides no loss, and costs a backup no other role.

use elysiactl::sandbox::{Fault, Rule, When};
use serde_json::{Value, json};
use support::program::{Exit, World};

use super::{
    BACKUP, NEW, OLD, add_reader, assert_diffs_exit, edit_runs, get, post, run_files, source,
    target,
};

const READER: &str = "operator_metadata_reader";
const STATUS: &str = "status --from n --cluster-label prod";
const RESTORE: &str = "col restore --all --from n --with-access";

fn with_role(version: &str, name: &str) -> World {
    let world = source(version);
    add_reader(&world, name, &[json!({"collection": "Doc"})]);
    world
}

/// A server that has the collection and the archives of `old`, and none of its roles.
fn without_roles(version: &str, old: &World) -> World {
    let world = target(version, old);
    let key = old.at("k");
    let mut restore = "col restore --all --from n".to_owned();
    if std::path::Path::new(&key).exists() {
        restore += &format!(" --decrypt-with {key}");
    }
    let mut command = world.command(&restore);
    command.env("ELYSIACTL_WITH_ACCESS", "0");
    support::program::start(command).wait().succeeds();
    world
}

/// The command for a backup, which encrypts with the key `k` if asked to.
fn backup(world: &World, is_encrypted: bool) -> String {
    if !is_encrypted {
        return BACKUP.to_owned();
    }
    let key = world.run("key new k").succeeds().stdout;
    format!("{BACKUP} --encrypt-to {}", key.trim())
}

/// Makes the runs in `n` look as if release 0.2.0 had saved them, with the built-in role among the others.
fn save_built_in_role(world: &World) {
    let permissions = get(world, &format!("authz/roles/{READER}"))["permissions"].take();
    let hash = blake3::hash(format!("role\n{READER}").as_bytes()).to_hex();
    let hash = json!(hash[..16]);
    let count = |summary: &mut Value| {
        let hashes = summary["hashes"].as_array_mut().unwrap();
        if !hashes.contains(&hash) {
            hashes.push(hash.clone());
            summary["roles"] = (summary["roles"].as_u64().unwrap() + 1).into();
        }
    };
    edit_runs(world, count, |file| {
        file["access"]["roles"][READER] = permissions.clone();
    });
}

fn saved_roles(world: &World) -> Vec<String> {
    let (_, file) = run_files(world, "access.json").pop().unwrap();
    let roles = file["access"]["roles"].as_object().unwrap();
    roles.keys().cloned().collect()
}

/// Refuses the list of a role's holders, as the server does for a key that is not root.
fn hide_holders(world: &World, role: &str) {
    let message = format!("modifying '{role}' role or changing its assignments is not allowed");
    let refusal = Fault::Status {
        status: 403,
        retry_after: None,
        body: json!({"error": [{"message": message}]}).to_string(),
    };
    let path = format!("/v1/authz/roles/{role}/");
    let rule = Rule::new("GET", &path, When::Always, refusal);
    world.sandbox.faults().add(rule);
}

/// Requires that `status` reports the loss, and that two more backups keep the run whose roles it restores.
#[track_caller]
fn assert_loss_is_reported_and_kept(world: &World, backup: &str) {
    world
        .run(STATUS)
        .exits(Exit::Difference)
        .assert_has("have vanished");
    let first = world.archives("n").remove(0);
    for _ in 0..2 {
        let night = world.run(&format!("{backup} --keep-last 1")).succeeds();
        night.assert_has("have vanished");
    }
    assert!(world.archives("n").contains(&first));
    world
        .run(STATUS)
        .exits(Exit::Difference)
        .assert_has("have vanished");
}

#[test]
fn the_built_in_role_does_not_hide_the_loss_of_all_others() {
    let old = with_role(NEW, "shop");
    old.run(BACKUP).succeeds();
    assert_loss_is_reported_and_kept(&without_roles(NEW, &old), BACKUP);
}

#[test]
fn a_key_that_is_not_root_saves_the_roles_beside_known_and_unknown_built_in_ones() {
    let world = with_role(NEW, "shop");
    add_reader(&world, "of_a_later_server", &[]);
    hide_holders(&world, READER);
    hide_holders(&world, "of_a_later_server");
    world.run(BACKUP).succeeds();
    assert_eq!(saved_roles(&world), ["shop"]);
}

#[test]
fn a_custom_role_whose_holders_are_hidden_is_not_dropped() {
    let world = with_role(OLD, "shop");
    let forbidden = support::status(403);
    let rule = Rule::new("GET", "/v1/authz/roles/shop/", When::Always, forbidden);
    world.sandbox.faults().add(rule);
    world.run(BACKUP).exits(Exit::Unauthorised);
}

#[test]
fn the_built_in_role_in_an_earlier_backup_is_neither_restored_nor_compared() {
    let source = with_role(NEW, "shop");
    source.run(BACKUP).succeeds();
    save_built_in_role(&source);
    for version in [OLD, NEW] {
        let target = target(version, &source);
        target.run(RESTORE).succeeds().assert_says("added 1 role");
        assert_diffs_exit(&source, &target, Exit::Done);
    }
}

#[test]
#[ignore = "thorough"]
fn the_built_in_role_in_an_earlier_summary_hides_no_loss() {
    for (is_encrypted, is_loss_saved) in
        [(false, false), (true, false), (false, true), (true, true)]
    {
        let old = with_role(NEW, "shop");
        let backup = backup(&old, is_encrypted);
        old.run(&backup).succeeds();
        let world = without_roles(NEW, &old);
        if is_loss_saved {
            world.run(&backup).succeeds();
            // Release 0.2.0 has not noticed the loss.
            for file in std::fs::read_dir(world.at("n/.runs")).unwrap() {
                let path = file.unwrap().path();
                if path.to_string_lossy().ends_with("access-vanished") {
                    std::fs::remove_file(path).unwrap();
                }
            }
        }
        save_built_in_role(&world);
        assert_loss_is_reported_and_kept(&world, &backup);
    }
}

#[test]
fn an_earlier_summary_with_only_the_built_in_role_is_no_loss() {
    for is_encrypted in [false, true] {
        let world = source(NEW);
        let backup = backup(&world, is_encrypted);
        world.run(&backup).succeeds();
        save_built_in_role(&world);
        world.run(STATUS).succeeds();
        let night = world.run(&backup).succeeds();
        assert!(!night.has("vanished"), "{night:#?}");
    }
}

#[test]
fn a_custom_role_with_the_name_of_a_later_built_in_one_is_saved_and_restored() {
    let source = with_role("1.39.9", READER);
    let group = json!({"roles": [READER], "groupType": "oidc"});
    post(&source, "authz/groups/team/assign", &group);
    source.run(BACKUP).succeeds();
    assert_eq!(saved_roles(&source), [READER]);

    let old = target(OLD, &source);
    old.run(RESTORE).succeeds();
    assert_diffs_exit(&source, &old, Exit::Done);

    // The group must not get the built-in role.
    let new = target("1.39.10", &source);
    new.run(RESTORE)
        .exits(Exit::Incomplete)
        .assert_says("built-in role");
    assert_eq!(get(&new, "authz/groups/team/roles/oidc"), json!([]));
}

#[test]
#[ignore = "thorough"]
fn the_loss_of_a_custom_role_with_the_name_of_a_later_built_in_one_is_reported() {
    for is_encrypted in [false, true] {
        let old = with_role(OLD, READER);
        let backup = backup(&old, is_encrypted);
        old.run(&backup).succeeds();
        old.run(STATUS).succeeds();
        assert_loss_is_reported_and_kept(&without_roles(OLD, &old), &backup);
    }
}

#[test]
#[ignore = "thorough"]
fn an_encrypted_run_with_only_assignments_beside_the_built_in_role_raises_no_alarm() {
    let world = source(NEW);
    let admin = json!({"roles": ["admin"], "groupType": "oidc"});
    post(&world, "authz/groups/team/assign", &admin);
    let backup = backup(&world, true);
    world.run(&backup).succeeds();
    // A summary that counts a role has no hashes of assignments.
    edit_runs(&world, |summary| summary["hashes"] = json!([]), |_| {});
    save_built_in_role(&world);

    for words in [STATUS, &backup] {
        let ended = world.run(words).succeeds();
        assert!(!ended.has("not compared"), "{ended:#?}");
        assert!(!ended.has("--new-keys-to"), "{ended:#?}");
    }
}
