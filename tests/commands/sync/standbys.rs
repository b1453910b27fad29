//! What a sync does, and what it refuses.

use elysiactl::sandbox::{Activity, ObjectFault, Settings, Store, sample_definition, sample_id};
use serde_json::{Value, json};
use support::program::{Exit, Moment, World};
use support::sample;

use crate::sync::sites::{Sites, add_property, create, delete, drop_collection, update};

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const PROMOTED: &str = "is no longer a standby";

#[test]
#[ignore = "thorough"]
fn a_later_sync_writes_only_what_has_changed() {
    for transport in ["rest", "grpc"] {
        let sites = Sites::synced(100, &[]);
        sites.sync_without_writes("", Exit::Done, "0 objects copied, 0 deleted");
        let source = sites.source.store();
        let objects = sites.source.store().dump("Article");
        add_property(&sites.source, "rank");
        update(source, &objects[0], &json!({"rank": 1}), 1);
        // The clock went back.
        update(source, &objects[1], &json!({"rank": 2}), -5_000);
        // Only the time is new.
        update(
            source,
            &objects[2],
            &serde_json::from_str(&objects[2].properties).unwrap(),
            1,
        );
        objects[3..6]
            .iter()
            .for_each(|object| delete(source, object));
        source.fill("Article", 4, 4, 2);
        source.add_alias("Current", "Article");

        let before = sites.standby.writes();
        let plan = &sites.sync("--dry-run --json").succeeds().json()[0];
        assert_eq!(
            (&plan["objects_to_compare"], &plan["objects_to_delete"]),
            (&json!(7), &json!(3)),
            "{plan}"
        );
        assert_eq!(plan["properties_to_add"], json!(["rank"]));
        assert_eq!(sites.standby.writes(), before);

        let ended = sites.sync(&format!("--transport {transport}")).succeeds();
        ended.assert_has("6 objects copied, 3 deleted");
        sites.assert_equal("Article", transport);
        assert_eq!(sites.standby.store().aliases()["Current"], "Article");
        sites.sync_without_writes("", Exit::Done, "0 objects copied, 0 deleted");
    }
}

#[test]
#[ignore = "thorough"]
fn verify_finds_a_single_change_without_a_new_time() {
    let sites = Sites::synced(300, &[]);
    let source = sites.source.store();
    update(
        source,
        &source.dump("Article")[7],
        &json!({"title": "quiet"}),
        0,
    );
    sites
        .sync("--verify")
        .succeeds()
        .assert_has("1 object copied");
    sites.assert_equal("Article", "");
}

#[test]
#[ignore = "thorough"]
fn any_write_to_the_standby_ends_the_syncs_before_their_first_write() {
    type Write = fn(&World);
    let writes: [(Write, &str); 5] = [
        (|it| it.store().fill("Article", 1, 4, 9), "was added"),
        (
            |it| delete(it.store(), &it.store().dump("Article")[29]),
            "was deleted",
        ),
        (
            |it| update(it.store(), &it.store().dump("Article")[29], &json!({}), 1),
            "was changed",
        ),
        (
            |it| it.store().add_tenant("Article", "new", Activity::Cold),
            "new tenant",
        ),
        (|it| it.store().remove_tenant("Article", "b"), "was deleted"),
    ];
    let variants = [
        "--dry-run",
        "",
        "--force --moved --max-deletes 100%",
        "--restart",
    ];
    for ((write, words), variants) in sample::table(2, writes, variants) {
        let sites = Sites::synced(30, &["a", "b"]);
        add_property(&sites.source, "rank");
        sites
            .source
            .store()
            .add_tenant("Article", "c", Activity::Hot);
        sites.source.store().fill("Article", 9, 4, 2);
        write(&sites.standby);
        for flags in variants {
            sites.sync_without_writes(flags, Exit::Mismatch, words);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_write_to_the_standby_during_a_sync_is_kept() {
    let sites = Sites::synced(30, &[]);
    let source = sites.source.store();
    let standby = sites.standby.store().clone();
    let objects = source.dump("Article");
    objects
        .iter()
        .for_each(|object| update(source, object, &json!({"title": "new"}), 1));
    let last = objects[29].clone();
    sites.standby.at_request(1, BATCH, move || {
        update(&standby, &last, &json!({"title": "mine"}), 1)
    });
    sites
        .sync("--batch-size 10")
        .exits(Exit::Mismatch)
        .assert_has(PROMOTED);
    assert!(
        sites.standby.store().dump("Article")[29]
            .properties
            .contains("mine")
    );
}

#[test]
#[ignore = "thorough"]
fn a_write_to_the_very_batch_of_a_killed_sync_is_kept() {
    let sites = Sites::synced(10, &[]);
    let object = &sites.source.store().dump("Article")[0];
    update(sites.source.store(), object, &json!({"title": "new"}), 1);
    sites
        .standby
        .run_killed(&sites.words("Article", ""), 1, BATCH, Moment::After);
    update(sites.standby.store(), object, &json!({"title": "mine"}), 1);
    sites.sync_without_writes("", Exit::Mismatch, PROMOTED);
}

#[test]
#[ignore = "thorough"]
fn a_target_without_the_right_record_is_refused() {
    let sites = Sites::synced(10, &[]);
    sites.sync_without_writes("--state-dir other", Exit::Mismatch, "has no record");
    sites.sync_without_writes("--where views>5", Exit::Mismatch, "different settings");
    let other = World::like(&sites.source.store().snapshot());
    let words = sites
        .words("Article", "")
        .replace(&sites.source.sandbox.url(), &other.sandbox.url());
    sites
        .standby
        .run(&words)
        .exits(Exit::Mismatch)
        .assert_has("this command reads from");
    sites.standby.run(&format!("{words} --moved")).succeeds();
    sites.sync("--moved").succeeds();

    let moved = World::like(&sites.standby.store().snapshot());
    let words = sites
        .words("Article", "")
        .replace(&sites.standby.sandbox.url(), &moved.sandbox.url());
    sites
        .standby
        .run(&words)
        .exits(Exit::Mismatch)
        .assert_has("pass --moved");
    sites.standby.run(&format!("{words} --moved")).succeeds();
    sites.standby.run(&words).succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_standby_is_created_again_only_if_it_is_missing() {
    let sites = Sites::synced(10, &[]);
    drop_collection(&sites.standby, "Article");
    create(sites.standby.store(), 10, &[]);
    sites.sync_without_writes("", Exit::Mismatch, "deleted and re-created");
    drop_collection(&sites.standby, "Article");
    sites.sync("").succeeds().assert_has("10 objects copied");
    sites.sync_without_writes("", Exit::Done, "0 objects copied");
    let records = std::fs::read_dir(sites.standby.state_dir().join("standbys"));
    assert_eq!(records.unwrap().count(), 1);
}

#[test]
#[ignore = "thorough"]
fn deletions_are_counted_before_the_first_write() {
    let sites = Sites::synced(100, &["a", "b", "c", "d"]);
    let source = sites.source.store();
    source.dump("Article")[..10]
        .iter()
        .for_each(|object| delete(source, object));
    sites.sync_without_writes("--max-deletes 9", Exit::Declined, "would delete 10 of 100");
    sites.sync("").succeeds();

    source.remove_tenant("Article", "d");
    source.fill("Article", 3, 4, 2);
    for flags in ["", "--dry-run", "--force", "--max-deletes 27%"] {
        sites.sync_without_writes(flags, Exit::Declined, "pass --max-deletes 25");
    }
    sites.sync("--max-deletes 25").succeeds();
    sites.assert_equal("Article", "");
    for wrong in ["101%", "ten", "1.5"] {
        sites
            .sync(&format!("--max-deletes {wrong}"))
            .exits(Exit::Usage);
    }
}

#[test]
#[ignore = "thorough"]
fn a_source_that_was_created_again_does_not_empty_the_standby() {
    let sites = Sites::synced(20, &[]);
    drop_collection(&sites.source, "Article");
    sites.sync_without_writes("", Exit::NotFound, "Article");
    create(sites.source.store(), 2, &[]);
    sites.sync_without_writes("", Exit::Declined, "deleted and re-created");
    sites.sync("--max-deletes 100%").succeeds();
    sites.assert_equal("Article", "");

    drop_collection(&sites.source, "Article");
    let other = json!({"class": "Article", "properties": [{"name": "title", "dataType": ["int"]}]});
    sites.source.store().create(&other).unwrap();
    sites.sync_without_writes(
        "--max-deletes 100%",
        Exit::Incompatible,
        "`title` now has the type int",
    );
}

#[test]
#[ignore = "thorough"]
fn inactive_tenants_are_followed_or_left_as_they_are() {
    let names: Vec<String> = (0..20).map(|number| format!("t{number:02}")).collect();
    let sites = Sites::synced(40, &names.iter().map(String::as_str).collect::<Vec<_>>());
    let source = sites.source.store();
    source.fill("Article", 20, 4, 2);
    for name in &names[1..] {
        source.set_activity("Article", name, Activity::Cold);
    }
    sites.sync_without_writes("", Exit::SourceRefused, "--activate-tenants");
    sites
        .sync("--skip-inactive")
        .succeeds()
        .assert_has("19 inactive tenants");
    assert_eq!(sites.standby.store().count("Article"), 41);
    assert_eq!(
        sites.standby.store().tenants("Article"),
        source.tenants("Article")
    );
    sites.sync_without_writes("--tenant t00", Exit::Done, "0 deleted");
    sites.sync_without_writes("--activate-tenants --dry-run", Exit::Done, "not counted");
    sites
        .sync("--activate-tenants")
        .succeeds()
        .assert_has("19 objects copied");
    sites.assert_equal("Article", "");
    assert_eq!(source.tenants("Article")["t19"], Activity::Cold);
}

#[test]
#[ignore = "thorough"]
fn a_rejected_object_is_tried_again_and_the_lag_grows_until_then() {
    let sites = Sites::with(10, &[]);
    let metric = |name: &str| {
        let text = std::fs::read_to_string(sites.standby.at("sync.prom")).unwrap();
        let line = text.lines().find(|line| line.starts_with(name))?;
        assert!(line.contains("collection=\"Article\""), "{line}");
        line.rsplit(' ').next()?.parse::<i64>().ok()
    };
    let synced = "elysiactl_standby_synced_timestamp_seconds";
    let lag = "elysiactl_standby_lag_seconds";
    let flags = "--metrics-file sync.prom";
    let refuse = |id| {
        sites
            .standby
            .sandbox
            .faults()
            .fail_object(id, ObjectFault::Says("not this one"))
    };
    refuse(sample_id("Article", 1, 3));
    sites.sync(flags).exits(Exit::Incomplete);
    assert_eq!((metric(synced), metric(lag)), (None, None));
    sites.standby.sandbox.faults().clear();
    sites.sync(flags).succeeds().assert_has("1 object copied");
    assert!(metric(lag).unwrap() < 200);

    let time = metric(synced).unwrap();
    let path = sites.standby.at("sync.prom");
    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::write(
        &path,
        text.replace(&time.to_string(), &(time - 3_600).to_string()),
    )
    .unwrap();
    sites.source.store().fill("Article", 2, 4, 2);
    refuse(sample_id("Article", 2, 0));
    sites.sync(flags).exits(Exit::Incomplete);
    assert_eq!(metric(synced), Some(time - 3_600));
    assert!(metric(lag).unwrap() >= 3_600);
    sites.standby.sandbox.faults().clear();
    sites.sync(flags).succeeds();
    assert!(metric(lag).unwrap() < 200);
    sites.assert_equal("Article", "");
}

#[test]
#[ignore = "thorough"]
fn an_object_that_is_changed_and_then_deleted_during_a_sync_does_not_stay_outdated() {
    for (limit, code, left) in [(0, Exit::Declined, 20), (1, Exit::Done, 19)] {
        let sites = Sites::synced(20, &[]);
        let source = sites.source.store().clone();
        let object = source.dump("Article").remove(7);
        update(&source, &object, &json!({"views": 1}), 1);
        let read = format!("/v1/objects/Article/{}", object.id);
        sites
            .source
            .at_request(1, ("GET", &read), move || delete(&source, &object));
        sites
            .sync(&format!("--transport rest --max-deletes {limit}"))
            .exits(code);
        assert_eq!(sites.standby.store().count("Article"), left);
    }
}

/// Adds an object to a tenant, with a reference to an `Article` of that tenant.
fn add_note(sites: &Sites, tenant: &str, number: u64) {
    let articles = sites.source.store().dump("Article");
    let article = articles.iter().rfind(|it| it.tenant == tenant).unwrap();
    let beacon = json!([{"beacon": format!("weaviate://localhost/Article/{}", article.id)}]);
    let id = sample_id("Annotation", number, 0);
    let note =
        json!({"class": "Annotation", "id": id, "tenant": tenant, "properties": {"about": beacon}});
    let reply = support::post(
        sites.source.sandbox.addr(),
        "/v1/objects",
        &note.to_string(),
    );
    assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
}

#[test]
#[ignore = "thorough"]
fn a_group_keeps_its_references_and_may_grow() {
    let sites = Sites::synced(4, &["a"]);
    let source = sites.source.store();
    let words = sites.words("A*", "");
    let about = json!({"name": "about", "dataType": ["Article"]});
    let notes = json!({"class": "Annotation", "properties": [about], "multiTenancyConfig": {"enabled": true}});
    source.create(&notes).unwrap();
    for (number, tenant) in [(1, "b"), (2, "c")] {
        for name in ["Article", "Annotation"] {
            source.add_tenant(name, tenant, Activity::Hot);
        }
        source.fill("Article", 6, 4, 10 + number);
        add_note(&sites, tenant, number);
        sites.standby.run(&words).succeeds();
        sites.assert_equal("Article", tenant);
        sites.assert_equal("Annotation", tenant);
    }
    // One collection that is in use stops the whole group.
    source.fill("Author", 3, 4, 1);
    add_note(&sites, "b", 3);
    sites.standby.store().fill("Article", 1, 4, 99);
    let before = sites.standby.writes();
    sites
        .standby
        .run(&words)
        .exits(Exit::Mismatch)
        .assert_has(PROMOTED);
    assert_eq!(sites.standby.writes(), before);
}

#[test]
#[ignore = "thorough"]
fn a_stale_replica_neither_deletes_from_the_standby_nor_looks_like_a_promotion() {
    let [source, standby] = [Store::cluster(3), Store::cluster(3)];
    let sites = Sites {
        source: World::over(Settings::default(), source.node(3)),
        standby: World::over(Settings::default(), standby.balancer()),
    };
    let mut definition: Value = sample_definition("Article");
    definition["replicationConfig"] = json!({"factor": 3, "deletionStrategy": "DeleteOnConflict"});
    source.create(&definition).unwrap();
    source.fill("Article", 30, 4, 1);
    sites.pass_time();
    sites.sync("").succeeds();

    // The third replica of each end misses three objects.
    source.set_down(3, true);
    source.fill("Article", 3, 4, 2);
    source.set_down(3, false);
    sites.pass_time();
    let urls = |cluster: &Store| {
        let nodes = [1, 2, 3].map(|it| World::over(Settings::default(), cluster.node(it)));
        (nodes.each_ref().map(|it| it.sandbox.url()).join(","), nodes)
    };
    let (of_source, _nodes) = urls(&source);
    let (of_standby, _others) = urls(&standby);
    let flags = format!("--node-url {of_source} --max-deletes 0");
    standby.set_down(3, true);
    sites
        .sync(&format!("{flags} --allow-degraded"))
        .exits(Exit::Incomplete);
    standby.set_down(3, false);
    assert_eq!(standby.replica(3).count("Article"), 30);

    let ended = sites
        .sync(&format!("{flags} --target-node-url {of_standby}"))
        .succeeds();
    ended.assert_has("0 objects copied, 0 deleted");
    for node in 1..=3 {
        assert_eq!(standby.replica(node).count("Article"), 33);
    }
}

#[test]
fn a_new_member_of_a_nested_object_is_followed() {
    let sites = Sites::empty();
    let write = |members: Value| {
        let object = json!({"class": "Article", "properties": {"details": members}});
        support::post(
            sites.source.sandbox.addr(),
            "/v1/objects",
            &object.to_string(),
        );
    };
    write(json!({"a": 1}));
    sites.sync("").succeeds();
    write(json!({"a": 2, "b": "new"}));
    add_property(&sites.source, "rank");
    sites.sync("").succeeds().assert_has("1 object copied");
    assert!(sites.source.store().dump("Article") == sites.standby.store().dump("Article"));
}
