//! Destinations whose last archives leave inactive tenants out. Those of `5044785b` record their restore points, and those
//! of `1d5e8d88` do not.
//!
//! `Doc` refers to `User`, and both have the tenants `a` to `e`. In `restored`, `e` was deleted, brought back and deactivated.
//! In `marked`, no backup has seen the mark of that restore yet.
//! In `awaited`, a restore has left `e` missing. In `encrypted`, the archives are differentials, and `d` and `e` are inactive.
//! In `shrunk` of `23556f45`, `a` has lost a document. In `emptied`, the last backup has found no collection.

use elysiactl::sandbox::{Settings, Store};
use support::program::{Ended, Exit, World, start};

use crate::released::jobs::replacements;
use crate::released::{released, server, unpack};

const NAMES: [&str; 2] = ["Doc", "User"];
const RELEASES: [&str; 2] = ["1d5e8d88", "5044785b"];

fn recorded(release: &str, name: &str) -> World {
    let folder = released(release).join("points").join(name);
    let world = server(&folder.join("server.json"));
    unpack(
        &folder.join("files"),
        world.path(),
        &replacements(&world, &[]),
    );
    std::fs::rename(world.at(".config"), world.at("config")).unwrap();
    world
}

/// Runs the runbook on an empty server, and requires that it returns all that the server of `world` has.
fn assert_is_recovered(world: &World) {
    let empty = World::new(Settings::default());
    let mut command = empty.command("col restore --all --verify --resume");
    command.args(["--from", &world.at("vault"), "--decrypt-with"]);
    command.arg(released("91d56b5f/differentials/test.key"));
    start(command).wait().succeeds();
    let state = |store: &Store| NAMES.map(|name| (store.dump(name), store.tenants(name)));
    assert_eq!(state(empty.store()), state(world.store()));
}

fn back_up_and_prune(world: &World) {
    world.run("col backup -q").succeeds();
    world.run("backups prune --keep-last 1 --force").succeeds();
}

fn assert_restored_tenant_keeps_its_holder(release: &str) {
    let world = recorded(release, "restored");
    assert_is_recovered(&world);
    back_up_and_prune(&world);
    assert_is_recovered(&world);
    world.run("status").succeeds();
}

#[test]
fn a_tenant_that_a_release_has_brought_back_keeps_its_holder() {
    assert_restored_tenant_keeps_its_holder("5044785b");
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_was_brought_back_keeps_its_holder_without_recorded_restore_points() {
    assert_restored_tenant_keeps_its_holder("1d5e8d88");
}

#[test]
fn the_mark_of_a_release_keeps_the_only_copy_of_a_restored_tenant() {
    let world = recorded("5044785b", "marked");
    world.run("backups prune --keep-last 1 --force").succeeds();
    back_up_and_prune(&world);
    assert_is_recovered(&world);
}

fn assert_encrypted_differentials_stay_holders(release: &str) {
    let world = recorded(release, "encrypted");
    assert_is_recovered(&world);
    back_up_and_prune(&world);
    assert_is_recovered(&world);
}

#[test]
fn encrypted_differentials_of_a_release_stay_the_holders_of_their_tenants() {
    assert_encrypted_differentials_stay_holders("5044785b");
}

#[test]
#[ignore = "thorough"]
fn encrypted_differentials_stay_holders_without_recorded_restore_points() {
    assert_encrypted_differentials_stay_holders("1d5e8d88");
}

/// The restores in the remedies of `status`.
fn printed_restores(status: &Ended) -> Vec<Vec<String>> {
    let lines = status.json();
    let problems = lines.iter().filter(|it| it["is_problem"] == true);
    let spans = problems.flat_map(|it| it["remedy"].as_str().unwrap().split('`'));
    let restores = spans.filter_map(|it| it.strip_prefix("elysiactl col restore "));
    restores.map(|it| shlex::split(it).unwrap()).collect()
}

#[test]
fn a_tenant_that_a_release_awaits_is_kept_and_reported_until_it_is_restored() {
    for release in RELEASES {
        let world = recorded(release, "awaited");
        back_up_and_prune(&world);
        for words in printed_restores(&world.run("status --json").exits(Exit::Difference)) {
            let mut command = world.command("col restore --force");
            command.args(words);
            start(command).wait().succeeds();
        }
        let saved = server(&released("1d5e8d88/points/restored/server.json"));
        for name in NAMES {
            assert_eq!(world.store().dump(name), saved.store().dump(name));
        }
    }
}

/// The archives of `Doc`, oldest first.
fn archives_of_doc(world: &World) -> Vec<String> {
    let mut names = world.archives("vault");
    names.retain(|it| it.contains("Doc_"));
    names.sort();
    names
}

#[test]
fn the_copy_of_a_tenant_that_a_release_has_seen_shrink_is_kept() {
    let world = recorded("23556f45", "shrunk");
    let before = archives_of_doc(&world);
    assert_eq!(before.len(), 4);
    // Without the profile, only the newest archive is kept for its own sake.
    std::fs::remove_dir_all(world.at("config")).unwrap();
    let pruned = world
        .run("backups prune --from vault --keep-last 1 --force")
        .succeeds();
    let deleted = pruned.stdout.lines().filter(|it| it.starts_with("Doc_"));
    assert_eq!(Vec::from_iter(deleted), [before[0].as_str()]);
    assert_is_recovered(&world);
}

#[test]
fn a_backup_of_a_release_that_has_met_an_empty_server_hides_no_archive() {
    let world = recorded("23556f45", "emptied");
    world.run("col restore --all --verify --resume").succeeds();
    let saved = server(&released("1d5e8d88/points/restored/server.json"));
    for name in NAMES {
        assert_eq!(world.store().dump(name), saved.store().dump(name));
    }
}
