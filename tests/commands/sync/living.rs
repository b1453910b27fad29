//! What applications normally do fails no sync, copy or drill.

use std::time::Duration;

use elysiactl::sandbox::{Activity, Object, ObjectFault, Settings, sample_definition, sample_id};
use serde_json::json;
use support::program::{Exit, Moment, World};

use crate::sync::sites::{Sites, add_property, delete, drop_collection, update};

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const SLOWLY: &str = "--activate-tenants --batch-size 2 --workers 1";
const TENANTS: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];

fn copy(sites: &Sites, collections: &str, flags: &str) -> String {
    sites.words(collections, flags).replace("--sync", "")
}

#[test]
#[ignore = "thorough"]
fn tenants_come_sleep_and_go_during_a_copy_and_a_first_sync() {
    for flags in ["--verify", "--sync --max-deletes 4"] {
        let sites = Sites::with(32, &TENANTS);
        let words = format!("{} {flags}", copy(&sites, "Article", SLOWLY));
        let running = sites.standby.start_held(&words, 1, BATCH);
        let source = sites.source.store();
        source.remove_tenant("Article", "h");
        source.set_activity("Article", "g", Activity::Cold);
        source.add_tenant("Article", "new", Activity::Hot);
        add_property(&sites.source, "rank");
        sites.standby.sandbox.faults().release();
        running.wait().succeeds().assert_has("1 tenant created");
        assert!(source.dump("Article") == sites.standby.store().dump("Article"));
        assert_eq!(source.tenants("Article")["g"], Activity::Cold);
    }
}

#[test]
#[ignore = "thorough"]
fn a_copy_that_cannot_read_a_tenant_any_more_is_no_success() {
    let sites = Sites::with(32, &TENANTS);
    let source = sites.source.store().clone();
    sites.standby.at_request(1, BATCH, move || {
        source.set_activity("Article", "h", Activity::Cold)
    });
    sites
        .standby
        .run(&copy(
            &sites,
            "Article",
            "--skip-inactive --batch-size 2 --workers 1",
        ))
        .exits(Exit::Incomplete);
}

#[test]
#[ignore = "thorough"]
fn a_sync_survives_the_loss_of_one_tenant_after_the_other() {
    let sites = Sites::synced(8, &TENANTS);
    sites.source.store().fill("Article", 32, 4, 2);
    // Each is lost between its two batches.
    for (number, tenant) in (1..).step_by(2).zip(&TENANTS[..6]) {
        let source = sites.source.store().clone();
        sites
            .standby
            .at_request(number, BATCH, move || match *tenant {
                "f" => source.remove_tenant("Article", tenant),
                _ => source.set_activity("Article", tenant, Activity::Cold),
            });
    }
    sites
        .sync(&format!("{SLOWLY} --max-deletes 100%"))
        .succeeds();
    sites.assert_equal("Article", "");
}

#[test]
fn a_tenant_that_the_key_no_longer_sees_stays() {
    let mut sites = Sites::synced(4, &["a", "b"]);
    let settings = Settings {
        readable_tenants: Some(&["a"]),
        ..Settings::default()
    };
    // The sandbox hides tenants only from REST.
    sites.source = World::over(settings, sites.source.store().clone());
    sites.sync_without_writes(
        "--transport rest --tenant * --moved --max-deletes 100%",
        Exit::Incomplete,
        "may not see in the source: b",
    );
}

#[test]
#[ignore = "thorough"]
fn a_matched_collection_that_is_deleted_does_not_stop_the_others() {
    for (is_standby, code) in [(true, Exit::Done), (false, Exit::Incomplete)] {
        let sites = Sites::with(4, &[]);
        let source = sites.source.store();
        let words = sites.words("A*", SLOWLY);
        source.fill("Author", 4, 4, 1);
        if is_standby {
            sites.standby.run(&words).succeeds();
        }
        for name in ["Article", "Author"] {
            source.fill(name, 12, 4, 2);
        }
        let running = sites.standby.start_held(&words, 1, BATCH);
        drop_collection(&sites.source, "Author");
        sites.standby.sandbox.faults().release();
        running
            .wait()
            .exits(code)
            .assert_has("`Author`: the source was deleted");
        sites.assert_equal("Article", "");
        assert_eq!(sites.standby.unfinished(), None);
    }
}

#[test]
#[ignore = "thorough"]
fn a_few_deletions_in_a_small_collection_pass_the_default_limit() {
    let sites = Sites::synced(8, &[]);
    let source = sites.source.store();
    let objects = sites.source.store().dump("Article");
    delete(source, &objects[0]);
    sites.sync("--max-deletes 10%").exits(Exit::Declined);
    sites.sync("").succeeds();
    objects[1..5].iter().for_each(|it| delete(source, it));
    sites.sync("").exits(Exit::Declined);
}

#[test]
#[ignore = "thorough"]
fn expired_objects_do_not_count_as_deletions() {
    for field in ["_creationTimeUnix", "_lastUpdateTimeUnix", "seen"] {
        let [source, standby] = [(); 2].map(|()| {
            World::new(Settings {
                ttl_schedule: true,
                ..Settings::default()
            })
        });
        let sites = Sites { source, standby };
        let source = sites.source.store();
        let mut definition = sample_definition("Article");
        definition["properties"]
            .as_array_mut()
            .unwrap()
            .push(json!({"name": "seen", "dataType": ["date"]}));
        definition["invertedIndexConfig"] = json!({"indexTimestamps": true});
        definition["objectTtlConfig"] =
            json!({"enabled": true, "deleteOn": field, "defaultTtl": 7_200});
        let reply = support::post(
            sites.source.sandbox.addr(),
            "/v1/schema",
            &definition.to_string(),
        );
        assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
        source.fill("Article", 6, 4, 1);
        let objects = source.dump("Article");
        let seen = json!({"seen": jiff::Timestamp::now().strftime("%FT%TZ").to_string()});
        objects.iter().for_each(|it| update(source, it, &seen, 0));
        sites.sync("").succeeds();
        objects[..4].iter().for_each(|it| delete(source, it));
        sites.sync_without_writes("", Exit::Declined, "would delete 4 of 6");
        source.advance_clock(Duration::from_hours(3));
        sites.sync("").succeeds().assert_has("6 deleted");
    }
}

#[test]
#[ignore = "thorough"]
fn a_sample_finds_changes_without_new_times() {
    let sites = Sites::synced(150, &[]);
    let source = sites.source.store();
    for object in &source.dump("Article")[..10] {
        update(source, object, &json!({"title": "classified"}), 0);
    }
    sites
        .sync("")
        .succeeds()
        .assert_has("without a new update time");
    sites.assert_equal("Article", "");
}

#[test]
#[ignore = "thorough"]
fn an_alias_moves_between_standbys_and_is_not_taken_from_others() {
    let sites = Sites::with(2, &[]);
    let source = sites.source.store();
    let standby = sites.standby.store();
    let words = sites.words("A*", "");
    source.add_alias("Live", "Article");
    sites.standby.run(&words).succeeds();
    source.fill("ArticleNext", 2, 4, 1);
    source.add_alias("Live", "ArticleNext");
    sites.standby.run(&words).succeeds();
    assert_eq!(standby.aliases()["Live"], "ArticleNext");
    standby.fill("Other", 1, 4, 1);
    standby.add_alias("Live", "Other");
    sites.standby.run(&words).exits(Exit::Incomplete);
    assert_eq!(standby.aliases()["Live"], "Other");
}

#[test]
#[ignore = "thorough"]
fn a_reference_to_a_deleted_object_fails_no_sync_and_no_drill() {
    let sites = Sites::with(3, &["a"]);
    let source = sites.source.store();
    let id = |at| sample_id("Article", 1, at);
    let about = json!({"name": "about", "dataType": ["Article"]});
    source.create(&json!({"class": "Annotation", "properties": [about], "multiTenancyConfig": {"enabled": true}})).unwrap();
    source.add_tenant("Annotation", "a", Activity::Hot);
    let about =
        [0, 1].map(|at| json!({"beacon": format!("weaviate://localhost/Article/{}", id(at))}));
    let note = json!({"class": "Annotation", "tenant": "a", "properties": {"about": about}});
    support::post(
        sites.source.sandbox.addr(),
        "/v1/objects",
        &note.to_string(),
    );
    let deleted = Object::clone(&source.object("Article", "a", id(0)).unwrap());
    source.put("Article", "a", id(0), None);
    sites.pass_time();

    sites.source.run("col backup --all -o out").succeeds();
    let sync = sites.words("A*", "");
    let drill = format!("backups drill --from {}", sites.source.at("out"));
    for words in [&drill, &sync, &sync] {
        sites
            .standby
            .run(words)
            .succeeds()
            .assert_has("references to missing objects");
    }
    assert!(
        sites.standby.store().dump("Annotation")[0]
            .properties
            .contains(&id(1).to_string())
    );

    // The source has it again, and the standby does not.
    source.put("Article", "a", id(0), Some(deleted));
    sites
        .standby
        .run(&sites.words("Annotation", ""))
        .exits(Exit::Incomplete);
    sites.standby.run(&sync).succeeds();
    sites.assert_equal("Annotation", "");
    sites
        .standby
        .sandbox
        .faults()
        .fail_object(id(1), ObjectFault::Says("not this one"));
    sites.standby.run(&drill).exits(Exit::Difference);
}

#[test]
#[ignore = "thorough"]
fn a_copy_that_has_deactivated_all_its_tenants_is_resumed() {
    for flags in ["--resume", "--sync"] {
        let sites = Sites::with(4, &["a", "b"]);
        for tenant in ["a", "b"] {
            sites
                .source
                .store()
                .set_activity("Article", tenant, Activity::Cold);
        }
        let words = format!("{} {flags}", copy(&sites, "Article", SLOWLY));
        // The second run is killed while it looks into the tenants.
        for _ in 0..2 {
            sites.standby.run_killed(
                &words,
                1,
                ("PUT", "/v1/schema/Article/tenants"),
                Moment::After,
            );
        }
        sites.standby.run(&words).succeeds();
        sites.assert_equal("Article", flags);
    }
}

#[test]
#[ignore = "thorough"]
fn an_alias_stays_with_the_old_standby_while_the_new_one_lacks_objects_or_one_of_its_tenants() {
    for (inactive, is_rejected, why) in [
        ("c", true, Some("lacks 1 rejected object")),
        ("b", false, Some("has not synced these tenants: b")),
        ("c", false, None),
    ] {
        let sites = Sites::with(2, &["a", "b"]);
        let source = sites.source.store();
        let words = sites.words("A*", "--skip-inactive");
        source.add_alias("Live", "Article");
        sites.standby.run(&words).succeeds();
        let mut definition = sample_definition("ArticleNext");
        definition["multiTenancyConfig"] = json!({"enabled": true});
        source.create(&definition).unwrap();
        source.add_tenant("ArticleNext", "a", Activity::Hot);
        source.add_tenant("ArticleNext", inactive, Activity::Cold);
        source.fill("ArticleNext", 4, 4, 1);
        source.add_alias("Live", "ArticleNext");
        if is_rejected {
            let refused = ObjectFault::Says("invalid object");
            sites
                .standby
                .sandbox
                .faults()
                .fail_object(sample_id("ArticleNext", 1, 2), refused);
        }
        let ended = sites.standby.run(&words);
        let expected = why.map_or("ArticleNext", |_| "Article");
        assert_eq!(
            sites.standby.store().aliases()["Live"],
            expected,
            "{ended:#?}"
        );
        let ended = ended.exits_with_code(why.map_or(0, |_| 3));
        if let Some(why) = why {
            ended.assert_has(&format!(
                "alias `Live` still leads to `Article`, because `ArticleNext` {why}"
            ));
        }
    }
}
