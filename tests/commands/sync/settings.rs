//! A standby gets the settings that keep its objects and its answers, and never one that would empty it.

use std::time::Duration;

use elysiactl::sandbox::{Fault, Rule, Settings, When, sample_definition};
use serde_json::{Value, json};
use support::program::{Exit, World};

use crate::sync::sites::{Sites, delete, drop_collection, update};

const HOUR: i64 = 3_600;
const LIFETIME: &str = "/objectTtlConfig/defaultTtl";
const STOP_WORDS: &str = "/invertedIndexConfig/stopwords/preset";
const UPDATE: (&str, &str) = ("PUT", "/v1/schema/Article");

/// Two servers, of which the source has 20 objects that expire ten hours from now.
fn expiring() -> Sites {
    let [source, standby] = [(); 2].map(|()| {
        World::new(Settings {
            ttl_schedule: true,
            ..Settings::default()
        })
    });
    let mut schema = sample_definition("Article");
    let properties = schema["properties"].as_array_mut().unwrap();
    properties.push(json!({"name": "seen", "dataType": ["date"]}));
    schema["objectTtlConfig"] =
        json!({"enabled": true, "deleteOn": "seen", "defaultTtl": 10 * HOUR});
    let reply = support::post(source.sandbox.addr(), "/v1/schema", &schema.to_string());
    assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");

    let store = source.store();
    store.fill("Article", 20, 4, 1);
    let seen = json!({"seen": jiff::Timestamp::now().strftime("%FT%TZ").to_string()});
    for object in store.dump("Article") {
        update(store, &object, &seen, 0);
    }
    let sites = Sites { source, standby };
    sites.pass_time();
    sites
}

fn synced() -> Sites {
    let sites = expiring();
    sites.sync("").succeeds();
    sites
}

fn setting(world: &World, pointer: &str) -> Value {
    let schema = world.store().definition("Article").unwrap();
    schema.pointer(pointer).cloned().unwrap_or_default()
}

fn change(world: &World, pointer: &str, value: impl Into<Value>) {
    let mut schema = world.store().definition("Article").unwrap();
    *schema.pointer_mut(pointer).unwrap() = value.into();
    let reply = support::send(
        world.sandbox.addr(),
        UPDATE.0,
        UPDATE.1,
        &schema.to_string(),
    );
    assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
}

/// Lets the standby's own time to live delete an object.
fn expire_in_standby(sites: &Sites) {
    let standby = sites.standby.store();
    delete(standby, &standby.dump("Article")[0]);
}

#[test]
fn a_longer_time_to_live_and_the_keyword_settings_precede_the_objects() {
    let sites = synced();
    let changes = [
        (LIFETIME, json!(100 * HOUR)),
        (STOP_WORDS, json!("none")),
        ("/invertedIndexConfig/bm25/b", json!(0.5)),
    ];
    for (pointer, value) in &changes {
        change(&sites.source, pointer, value.clone());
    }
    expire_in_standby(&sites);
    sites.sync_without_writes("--dry-run", Exit::Done, "settings to change");

    let before = sites.standby.writes().len();
    let ended = sites.sync("").succeeds();
    assert!(!ended.has("warning"), "{ended:#?}");
    for (pointer, value) in changes {
        assert_eq!(setting(&sites.standby, pointer), value);
    }
    let writes = sites.standby.writes();
    assert_eq!(writes[before..before + 3], ["PUT /v1/schema/Article"; 3]);
    sites.assert_equal("Article", "");
    sites.sync_without_writes("", Exit::Done, "0 objects copied");
}

#[test]
#[ignore = "thorough"]
fn an_object_that_expires_just_before_the_time_to_live_ends_comes_back() {
    let sites = synced();
    change(&sites.source, "/objectTtlConfig/enabled", false);
    let standby = sites.standby.store().clone();
    sites.standby.at_request(1, UPDATE, move || {
        delete(&standby, &standby.dump("Article")[0]);
    });
    sites.sync("").succeeds();
    assert_eq!(setting(&sites.standby, "/objectTtlConfig"), Value::Null);
    sites.assert_equal("Article", "");

    // From now on, only another program can delete an object.
    expire_in_standby(&sites);
    sites.sync("").exits(Exit::Mismatch);
}

/// A real server refuses a property that names a preset of stop words which the collection lacks.
#[test]
#[ignore = "thorough"]
fn the_stop_words_precede_a_new_property() {
    let sites = synced();
    change(&sites.source, STOP_WORDS, "none");
    let property = json!({"name": "later", "dataType": ["text"]}).to_string();
    let path = "/v1/schema/Article/properties";
    let reply = support::post(sites.source.sandbox.addr(), path, &property);
    assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");

    let before = sites.standby.writes().len();
    sites.sync("").succeeds();
    assert_eq!(sites.standby.writes()[before], "PUT /v1/schema/Article");
    sites.assert_equal("Article", "");
}

#[test]
fn a_shortened_time_to_live_does_not_empty_the_standby() {
    let sites = synced();
    change(&sites.source, LIFETIME, HOUR);
    for _ in 0..2 {
        sites.sync_without_writes("", Exit::Incomplete, "is 3600 in the source and 36000");
    }
    sites.source.store().advance_clock(Duration::from_hours(2));
    sites.sync_without_writes("", Exit::Declined, "would delete 20 of 20");

    change(&sites.standby, LIFETIME, HOUR);
    sites.sync("").succeeds().assert_has("20 deleted");
}

#[test]
#[ignore = "thorough"]
fn a_change_that_the_source_undoes_ends_the_alarm() {
    let sites = synced();
    change(&sites.source, LIFETIME, HOUR);
    sites.sync("").exits(Exit::Incomplete);
    change(&sites.source, LIFETIME, 10 * HOUR);
    sites.sync_without_writes("", Exit::Done, "0 objects copied");
}

#[test]
#[ignore = "thorough"]
fn a_refused_setting_makes_each_sync_incomplete_and_the_objects_arrive() {
    for status in [403, 422, 500] {
        let sites = synced();
        change(&sites.source, STOP_WORDS, "none");
        let fault = Fault::Status {
            status,
            retry_after: None,
            body: json!({"error": [{"message": "no"}]}).to_string(),
        };
        let faults = sites.standby.sandbox.faults();
        faults.add(Rule::new(UPDATE.0, UPDATE.1, When::Always, fault));
        for seed in [2, 3] {
            sites.source.store().fill("Article", 1, 4, seed);
            let ended = sites.sync("--retry-for 1s").exits(Exit::Incomplete);
            ended.assert_has(STOP_WORDS);
            let objects = sites.standby.store().dump("Article");
            assert_eq!(objects, sites.source.store().dump("Article"));
        }

        faults.clear();
        sites.sync("").succeeds();
        assert_eq!(setting(&sites.standby, STOP_WORDS), "none");
    }
}

#[test]
#[ignore = "thorough"]
fn a_setting_is_sent_only_if_that_trains_no_compression() {
    let sites = Sites::empty();
    let source = sites.source.store();
    let mut schema = sample_definition("Article");
    schema["vectorIndexConfig"] = json!({"sq": {"enabled": true}});
    source.create(&schema).unwrap();
    source.fill("Article", 20, 4, 1);
    sites.sync("").succeeds();

    // An update would train the source, too.
    drop_collection(&sites.source, "Article");
    schema["invertedIndexConfig"] = json!({"stopwords": {"preset": "none"}});
    source.create(&schema).unwrap();
    source.fill("Article", 20, 4, 1);
    let ended = sites.sync("").exits(Exit::Incomplete);
    ended.assert_has("trains its vector compression");
    assert!(
        sites
            .standby
            .store()
            .compressed_shards("Article")
            .is_empty()
    );

    source.train("Article");
    sites.sync("").succeeds();
    assert_eq!(setting(&sites.standby, STOP_WORDS), "none");
}

#[test]
#[ignore = "thorough"]
fn a_standby_keeps_the_settings_that_the_user_has_given_it() {
    let sites = expiring();
    let patch = json!({"objectTtlConfig": null}).to_string();
    std::fs::write(sites.standby.at("patch.json"), patch).unwrap();
    let flags = "--schema-patch patch.json";
    sites.sync(flags).succeeds();
    change(&sites.standby, STOP_WORDS, "none");
    for hours in [20, 1] {
        change(&sites.source, LIFETIME, hours * HOUR);
        sites.sync_without_writes(flags, Exit::Done, "0 objects copied");
    }

    sites.source.store().advance_clock(Duration::from_hours(2));
    sites.sync_without_writes(flags, Exit::Declined, "would delete 20 of 20");
}

#[test]
#[ignore = "thorough"]
fn the_tuning_of_an_index_causes_one_warning() {
    let sites = synced();
    change(&sites.source, "/vectorIndexConfig/ef", 99);
    sites.sync_without_writes("", Exit::Done, "does not follow it");
    assert!(!sites.sync("").succeeds().has("warning"));
}

#[test]
#[ignore = "thorough"]
fn another_distance_makes_each_sync_incomplete() {
    let sites = Sites::synced(4, &[]);
    drop_collection(&sites.source, "Article");
    let mut schema = sample_definition("Article");
    schema["vectorIndexConfig"] = json!({"distance": "dot"});
    sites.source.store().create(&schema).unwrap();
    sites.source.store().fill("Article", 6, 4, 1);
    for _ in 0..2 {
        let ended = sites.sync("").exits(Exit::Incomplete);
        ended.assert_has("/vectorIndexConfig/distance");
        sites.assert_equal("Article", "");
    }
}

/// Leaves the standby's record as a sync of an earlier release does, which sends no setting.
fn record_as_earlier_release(sites: &Sites) {
    let mut folders = std::fs::read_dir(sites.standby.state_dir().join("standbys")).unwrap();
    let path = folders.next().unwrap().unwrap().path().join("record.json");
    let mut record: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    record["source_definition"] = sites.source.store().definition("Article").unwrap();
    record.as_object_mut().unwrap().remove("lacking_settings");
    std::fs::write(&path, record.to_string()).unwrap();
}

#[test]
#[ignore = "thorough"]
fn a_change_that_an_earlier_release_has_only_recorded_is_noticed() {
    for (hours, exit, expected) in [(100, Exit::Done, 100), (1, Exit::Incomplete, 10)] {
        let sites = synced();
        change(&sites.source, LIFETIME, hours * HOUR);
        record_as_earlier_release(&sites);

        sites.sync("").exits(exit);
        assert_eq!(setting(&sites.standby, LIFETIME), expected * HOUR);
    }
}

#[test]
#[ignore = "thorough"]
fn the_first_sync_after_an_upgrade_keeps_the_keyword_settings_of_the_standby() {
    let bm25 = "/invertedIndexConfig/bm25/b";
    let sites = synced();
    change(&sites.standby, bm25, 0.5);
    change(&sites.source, STOP_WORDS, "none");
    record_as_earlier_release(&sites);
    for _ in 0..2 {
        sites.sync("").succeeds();
        assert_eq!(setting(&sites.standby, bm25), 0.5);
        assert_eq!(setting(&sites.standby, STOP_WORDS), "none");
    }
}
