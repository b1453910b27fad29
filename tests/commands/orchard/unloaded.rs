//! Collections that the server lists and has not loaded, because the files of a shard are damaged.

use std::time::Duration;

use elysiactl::sandbox::{Activity, Fault, Rule, When};
use support::program::{Ended, Exit, World};

use super::{NIGHT, file, orchard};

const BRIEFLY: &str = "--retry-for 200ms";
const APPLE: &str = "lists collection `Apple`, but has not loaded";
const CRATE: &str = "lists collection `Crate`, but has not loaded";

fn damage(world: &World, is_lazy: bool) {
    world.store().damage("Apple", "", is_lazy);
    world.store().damage("Crate", "west", is_lazy);
}

/// `Apple` and the tenant `west` of `Crate` are damaged after a backup. `Grower` is intact.
fn damaged(is_lazy: bool) -> World {
    let world = orchard("apples growers crates");
    world.run(NIGHT).succeeds();
    damage(&world, is_lazy);
    world
}

/// The remedy of the problem that `status` has with the shards of a collection.
#[track_caller]
fn remedy(status: &Ended, name: &str) -> String {
    let mut lines = status.json().into_iter();
    let found = lines.find(|it| it["topic"] == "shards" && it["collections"][0] == name);
    let found = found.unwrap_or_else(|| panic!("{status:#?}"));
    assert_eq!(found["is_problem"], true);
    found["remedy"].as_str().unwrap().to_owned()
}

#[test]
fn only_rm_deletes_it_and_says_that_nothing_was_counted() {
    let world = damaged(false);
    world
        .run("col rm Apple")
        .exits(Exit::Declined)
        .assert_has_words("objects could not be counted");
    for flag in ["", "--delete-schema"] {
        let cleared = world.run(&format!("col clear Apple --force {flag} {BRIEFLY}"));
        cleared.exits(Exit::Exhausted).assert_has_words(APPLE);
    }
    world.run("col ls").succeeds().assert_has_words(CRATE);
    assert_eq!(world.store().collections().len(), 3);
    world.run("col rm Apple Crate --force").succeeds();
    assert_eq!(world.store().collections(), ["Grower"]);
    world
        .run("col restore --all --from n --verify --exclude Grower")
        .succeeds();
}

#[test]
fn a_restore_of_everything_continues_with_the_collections_that_load() {
    let world = orchard("growers crates");
    world.run(NIGHT).succeeds();
    let before = world.store().dump("Grower");
    world.run("col rm Grower --force").succeeds();
    world.store().damage("Crate", "west", false);
    let all = format!("col restore --all --from n --verify --resume {BRIEFLY}");
    world
        .run(&all)
        .exits(Exit::Exhausted)
        .assert_has_words(CRATE);
    assert_eq!(world.store().dump("Grower"), before);
    let merged = world
        .run(&format!("{all} --merge --force"))
        .exits(Exit::Exhausted);
    merged.assert_has_words("`Crate` is left out");
    merged.assert_has_words("done: restore of `Grower`");
}

#[test]
fn rm_keeps_a_protected_collection_and_one_that_loads_after_its_plan() {
    let world = damaged(true);
    let profile = format!(
        "[profile.p]\nurl = \"{}\"\nprotect = [\"Crate\"]\n",
        world.sandbox.url()
    );
    std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
    std::fs::write(world.at("config/elysiactl/config.toml"), profile).unwrap();
    let refused = world.run("col rm Crate --force --profile p");
    refused.assert_has_words("protect");
    let store = world.store().clone();
    // The plan asks for the aliases last.
    world.at_request(1, ("GET", "/v1/aliases"), move || {
        store.set_activity("Crate", "west", Activity::Cold)
    });
    world
        .run("col rm Crate --force")
        .exits(Exit::Difference)
        .assert_has_words("the server has loaded it");
    assert_eq!(world.store().collections().len(), 3);
}

#[test]
#[ignore = "thorough"]
fn a_restore_names_the_state_and_the_way_back() {
    for is_lazy in [false, true] {
        let world = damaged(is_lazy);
        for (name, state) in [("Apple", APPLE), ("Crate", CRATE)] {
            let restore =
                format!("col restore --from n --latest {name} --replace --force {BRIEFLY}");
            let text = world.run(&restore).exits(Exit::Exhausted).words();
            assert!(
                text.contains(state) && text.contains("copy the server's data folder"),
                "{text}"
            );
            // With lazy loading, the other tenant is loaded.
            assert_eq!(
                text.contains("col rm"),
                !is_lazy || name == "Apple",
                "{text}"
            );
        }
        assert!(
            world
                .writes()
                .iter()
                .all(|it| !it.starts_with("DELETE /v1/schema"))
        );
    }
}

#[test]
fn status_offers_the_removal_only_if_nothing_is_loaded_and_an_archive_exists() {
    for is_lazy in [false, true] {
        let world = damaged(is_lazy);
        world
            .run(&format!("col restore {}", file("ladders.json")))
            .succeeds();
        world.store().damage("Ladder", "east", is_lazy);
        let status = world.run("status --from n --json").exits(Exit::Difference);
        for (name, is_offered) in [("Apple", true), ("Crate", !is_lazy), ("Ladder", false)] {
            let remedy = remedy(&status, name);
            assert!(
                remedy.starts_with("let the server finish starting"),
                "{remedy}"
            );
            assert_eq!(remedy.contains("col rm"), is_offered, "{remedy}");
            assert_eq!(
                remedy.contains("loses the writes since"),
                is_offered,
                "{remedy}"
            );
        }
    }
}

#[test]
fn a_job_waits_for_a_server_that_is_still_loading() {
    let world = orchard("apples");
    let store = world.store().clone();
    let intact = world.store().snapshot();
    world.store().damage("Apple", "", false);
    let backup = world.start("col backup Apple -o m --verify --retry-for 1m");
    backup.says(APPLE);
    store.restore(&intact);
    backup.wait().succeeds();
}

#[test]
fn a_copy_continues_with_the_collections_that_need_no_broken_one() {
    let world = orchard("apples growers crates");
    let trees = format!(
        "col restore {} --schema {}",
        file("trees.csv"),
        file("tree.schema.json")
    );
    world.run(&trees).succeeds();
    world.store().damage("Grower", "", false);
    world.store().damage("Crate", "west", false);
    let copy = format!("col copy Apple Crate Grower Tree --to : --name-suffix Copy {BRIEFLY}");
    let copied = world.run(&copy).exits(Exit::Exhausted);
    copied.assert_has_words("`Tree` is left out, because it refers to `Grower`");
    copied.assert_has_words(CRATE);
    assert_eq!(
        world.store().collections(),
        ["Apple", "AppleCopy", "Crate", "Grower", "Tree"]
    );
    world.assert_equal("Apple", "AppleCopy");
}

#[test]
fn a_sync_updates_the_intact_standby_and_leaves_the_others_as_they_are() {
    let sync = format!("col copy Apple Crate Grower --to : --name-suffix Copy --sync {BRIEFLY}");
    for (suffix, is_lazy) in [("", false), ("", true), ("Copy", false)] {
        let world = orchard("apples growers crates");
        world.run(&sync).succeeds();
        world.store().advance_clock(Duration::from_secs(2));
        let body = r#"{"class": "Grower", "properties": {"name": "new"}, "vector": [1, 1, 0]}"#;
        support::post(world.sandbox.addr(), "/v1/objects", body);
        world.store().damage(&format!("Apple{suffix}"), "", is_lazy);
        world
            .store()
            .damage(&format!("Crate{suffix}"), "west", is_lazy);
        world
            .run(&sync)
            .exits(Exit::Exhausted)
            .assert_has_words("--exclude");
        let counts = ["AppleCopy", "CrateCopy", "GrowerCopy"].map(|it| world.store().count(it));
        assert_eq!(counts, [3, 3, 3], "{suffix} {is_lazy}");
    }
}

#[test]
fn a_backup_names_a_broken_tenant_and_its_hint_saves_the_others() {
    let world = orchard("crates");
    let night = "col backup Crate -o n --verify --keep-last 1";
    let last_copy = world.run(night).path();
    world.store().damage("Crate", "west", true);
    // A real server does not answer the count.
    let silence = Rule::new("POST", "/v1/graphql", When::Always, Fault::Stall(None));
    world.sandbox.faults().add(silence);
    let failed = world
        .run(&format!("{night} --timeout 300ms {BRIEFLY}"))
        .exits(Exit::Exhausted);
    failed.assert_has_words(&format!("{CRATE} its tenant `west`"));
    world.sandbox.faults().clear();

    let printed = failed.stderr.split('`').find(|it| it.starts_with("curl"));
    let words = shlex::split(printed.unwrap()).unwrap();
    let path = words[3].strip_prefix(&world.sandbox.url()).unwrap();
    support::send(world.sandbox.addr(), &words[2], path, words.last().unwrap());
    for _ in 0..3 {
        world
            .run(&format!("{night} --skip-inactive"))
            .succeeds()
            .assert_has_words("2 objects");
    }
    assert!(world.path().join(last_copy).exists());
    world.store().remove_tenant("Crate", "west");
    world
        .run("col restore --all --from n --tenant west --merge --force")
        .succeeds();
    assert_eq!(world.store().count("Crate"), 3);
}
