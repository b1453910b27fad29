//! After a disaster, no sync destroys the only copy of a write, and the way back is open.

use elysiactl::sandbox::{Activity, Object};
use serde_json::json;
use support::program::{Exit, Moment, World};

use crate::sync::sites::{Sites, add_property, create, delete, drop_collection, update};

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");

/// A copy from the standby to its source.
fn back(sites: &Sites, flags: &str) -> String {
    format!(
        "col copy Article --to {} {flags}",
        sites.source.sandbox.url()
    )
}

fn retitle(world: &World, objects: std::ops::Range<usize>, title: &str) {
    for object in &world.store().dump("Article")[objects] {
        update(world.store(), object, &json!({"title": title}), 1);
    }
}

#[test]
#[ignore = "thorough"]
fn a_restored_source_does_not_roll_its_standby_back() {
    for (tenants, is_physical) in [(&[][..], false), (&["a", "b"], false), (&[], true)] {
        let sites = Sites::synced(20, tenants);
        let last_night = sites.source.store().snapshot();
        retitle(&sites.source, 0..8, "today");
        sites.sync("").succeeds();
        if is_physical {
            sites.source.store().restore(&last_night);
        } else {
            drop_collection(&sites.source, "Article");
            create(sites.source.store(), 20, tenants);
        }
        for flags in ["--dry-run", "", ""] {
            sites.sync_without_writes(flags, Exit::Declined, "delete or overwrite 8 of 20");
        }
        assert_eq!(sites.standby.unfinished(), None);
        sites.sync("--max-deletes 8").succeeds();
        sites.assert_equal("Article", "");
    }
}

#[test]
#[ignore = "thorough"]
fn an_import_of_all_objects_is_followed_and_its_undoing_is_not() {
    let sites = Sites::synced(6, &["a"]);
    let source = sites.source.store();
    retitle(&sites.source, 0..6, "imported");
    for object in source.dump("Article") {
        let mut stored = Object::clone(&source.object("Article", "a", object.id).unwrap());
        (stored.created, stored.updated) = (stored.updated + 60_000, stored.updated + 60_000);
        source.put("Article", "a", object.id, Some(stored));
    }
    sites.sync("").succeeds();
    source.fill("Article", 6, 4, 1);
    sites.sync_without_writes("", Exit::Declined, "overwrite 6 of 6");
}

#[test]
#[ignore = "thorough"]
fn a_resumed_sync_with_a_new_collection_leaves_promoted_standbys_alone() {
    for promoted in ["Article", "Author"] {
        let sites = Sites::empty();
        sites.source.store().fill("Author", 4, 4, 1);
        let words = sites.words("A*", "--batch-size 4 --workers 1");
        sites.standby.run(&words).succeeds();
        create(sites.source.store(), 12, &[]);
        sites.standby.run_killed(&words, 2, BATCH, Moment::Before);
        match promoted {
            "Article" => retitle(&sites.standby, 0..1, "mine"),
            _ => sites.standby.store().fill("Author", 1, 4, 9),
        }
        retitle(&sites.source, 0..12, "later");
        let before = sites.standby.writes();
        sites
            .standby
            .run(&words)
            .exits(Exit::Mismatch)
            .assert_has("is no longer a standby");
        assert_eq!(sites.standby.writes(), before);
    }
}

#[test]
fn a_tenant_is_not_deleted_in_a_collection_that_has_replaced_the_standby() {
    let sites = Sites::synced(4, &["a", "b"]);
    sites.source.store().remove_tenant("Article", "b");
    add_property(&sites.source, "rank");
    let standby = sites.standby.store().clone();
    // The first write after the scan.
    sites
        .standby
        .at_request(1, ("POST", "/v1/schema/Article/properties"), move || {
            for tenant in ["a", "b"] {
                standby.remove_tenant("Article", tenant);
                standby.add_tenant("Article", tenant, Activity::Hot);
            }
            standby.fill("Article", 6, 4, 9);
        });
    sites.sync("--max-deletes 100%").exits(Exit::Mismatch);
    assert_eq!(sites.standby.store().count("Article"), 6);
}

#[test]
#[ignore = "thorough"]
fn a_failback_stops_at_the_writes_that_never_reached_the_standby() {
    let sites = Sites::synced(40, &["a", "b"]);
    retitle(&sites.source, 0..1, "unsynced");
    delete(
        sites.source.store(),
        &sites.source.store().dump("Article")[1],
    );
    sites.source.store().fill("Article", 1, 4, 7);
    retitle(&sites.standby, 10..30, "promoted");
    sites.sync("").exits(Exit::Mismatch);
    let run = |flags| sites.standby.run(&back(&sites, flags));
    run("--sync --moved")
        .exits(Exit::Mismatch)
        .assert_has("--adopt");
    run("--sync --adopt")
        .exits(Exit::Declined)
        .assert_has("overwrite 3 of 40");
    assert_eq!(sites.source.writes(), [""; 0]);
    run("--sync --adopt --max-deletes 3").succeeds();
    sites.assert_equal("Article", "");

    // A planned switch loses nothing.
    sites.pass_time();
    retitle(&sites.source, 0..20, "home again");
    sites.sync("--adopt").succeeds();
    sites.assert_equal("Article", "");
    retitle(&sites.standby, 0..1, "promoted again");
    sites
        .sync("--adopt --max-deletes 100%")
        .exits(Exit::Mismatch);
}

#[test]
#[ignore = "thorough"]
fn an_interrupted_sync_does_not_block_the_way_back() {
    let sites = Sites::synced(4, &[]);
    retitle(&sites.source, 0..1, "unsynced");
    sites
        .standby
        .run_killed(&sites.words("Article", ""), 1, BATCH, Moment::Before);
    drop_collection(&sites.source, "Article");
    let ended = sites.standby.run(&back(&sites, "--sync")).succeeds();
    ended.assert_has("after the last complete sync");
    sites.assert_equal("Article", "");
    assert_eq!(sites.standby.unfinished(), None);
}

#[test]
#[ignore = "thorough"]
fn a_standby_without_its_record_is_adopted_after_a_comparison() {
    let sites = Sites::synced(30, &["a", "b"]);
    sites.source.store().fill("Article", 2, 4, 2);
    sites
        .source
        .store()
        .set_activity("Article", "b", Activity::Cold);
    let flags = "--activate-tenants --state-dir other";
    sites.sync_without_writes(
        &format!("{flags} --adopt --dry-run"),
        Exit::Done,
        "objects to compare",
    );
    sites.sync_without_writes(
        "--skip-inactive --state-dir other --adopt",
        Exit::Mismatch,
        "tenant `b`",
    );
    sites
        .sync(&format!("{flags} --adopt"))
        .succeeds()
        .assert_has("2 objects copied");
    sites.sync(flags).succeeds().assert_has("0 objects copied");
    sites.assert_equal("Article", "");

    retitle(&sites.standby, 0..1, "mine");
    sites
        .sync("--activate-tenants --state-dir third --adopt")
        .exits(Exit::Declined);
    let records = std::fs::read_dir(sites.standby.at("third/standbys"));
    assert_eq!(records.unwrap().count(), 0);
}
