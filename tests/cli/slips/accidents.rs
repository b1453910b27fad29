//! Damaged jobs and collections, and archives that are named like a profile.

use elysiactl::sandbox::Activity;
use serde_json::json;
use support::program::{Exit, Moment, World};

use super::{filled, printed, send, use_profile};

/// Cuts the `state.json` of the unfinished job short, and runs the command that `status` prints for it.
fn cancel_damaged_job(world: &World) {
    let job = world.unfinished().unwrap();
    let path = world.state_dir().join(format!("jobs/{job}/state.json"));
    let text = std::fs::read(&path).unwrap();
    std::fs::write(&path, &text[..40]).unwrap();
    let status = world.run("status --from n").exits(Exit::Difference);
    world
        .run(&printed(&status.stdout, "jobs cancel"))
        .succeeds();
    assert!(!path.exists());
}

#[test]
fn a_backup_with_a_damaged_state_is_cancelled_with_its_activations() {
    let world = filled(&[]);
    let schema =
        json!({"class": "Memo", "vectorizer": "none", "multiTenancyConfig": {"enabled": true}});
    send(&world, "POST", "schema", &schema);
    send(
        &world,
        "POST",
        "schema/Memo/tenants",
        &json!([{"name": "north"}]),
    );
    for _ in 0..5 {
        send(
            &world,
            "POST",
            "objects",
            &json!({"class": "Memo", "tenant": "north"}),
        );
    }
    world.store().set_activity("Memo", "north", Activity::Cold);
    let inactive = world.store().tenants("Memo");
    let backup = "col backup --all -o n --activate-tenants --verify --batch-size 2 --workers 1";
    let page = ("GET", "/v1/objects?class=Memo&limit=2");
    world.run_killed(backup, 2, page, Moment::Before);
    assert_ne!(world.store().tenants("Memo"), inactive);
    cancel_damaged_job(&world);
    assert_eq!(world.store().tenants("Memo"), inactive);
    assert_eq!(world.hidden("n"), [""; 0]);
    world.run(&format!("{backup} --resume")).succeeds();
    world.run("status --from n").succeeds();
}

#[test]
fn a_restore_and_a_copy_with_a_damaged_state_are_cancelled_and_keep_their_targets() {
    for words in [
        "col restore --from n latest --name Twin",
        "col copy Lamps Twin",
    ] {
        let world = filled(&["Lamps"]);
        world.run("col backup Lamps -o n").succeeds();
        let words = format!("{words} --batch-size 2 --workers 1");
        world.run_killed(&words, 3, ("POST", "/v1/batch/objects"), Moment::Before);
        cancel_damaged_job(&world);
        assert!(world.store().count("Twin") > 0);
    }
}

#[test]
fn a_merge_continues_without_a_collection_that_is_not_loaded() {
    for is_lazy in [false, true] {
        let world = filled(&["Lamps", "Orders"]);
        world.run("col backup --all -o n").succeeds();
        world.run("col clear Orders --force").succeeds();
        world.store().damage("Lamps", "", is_lazy);
        let ended = world.run("col restore --all --from n --merge --force --retry-for 200ms");
        ended
            .exits(Exit::Exhausted)
            .assert_has("lists collection `Lamps`, but has not loaded");
        assert_eq!(world.store().count("Orders"), 10);
    }
}

#[test]
fn diff_finds_the_latest_archive_of_the_profile_unless_a_profile_has_that_name() {
    let world = filled(&["Lamps", "Orders"]);
    use_profile(&world, "keep_last = 1");
    world.run("col backup").succeeds();
    world.run("col diff Lamps latest:Lamps").succeeds();
    world.run("col clear Lamps --force").succeeds();
    world
        .run("col diff Lamps latest:Lamps")
        .exits(Exit::Difference);
    let path = world.at("config/elysiactl/config.toml");
    let text = std::fs::read_to_string(&path).unwrap();
    let url = world.sandbox.url();
    std::fs::write(path, format!("{text}[profile.latest]\nurl = '{url}'\n")).unwrap();
    world.run("col diff Lamps latest:Lamps").succeeds();
}
