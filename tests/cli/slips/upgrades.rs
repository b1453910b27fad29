//! A server that has dropped a setting, and descriptions that differ.

use serde_json::{Value, json};
use support::program::{Ended, Exit, World};

use super::shop;

/// Restores an archive whose schema has these settings, which the sandbox does not know.
fn restore_with(settings: Value) -> (World, Ended) {
    let world = shop();
    let text = std::fs::read_to_string(world.at("lamps.json")).unwrap();
    let mut archive: Value = text.parse().unwrap();
    for (name, value) in settings.as_object().unwrap() {
        archive["schema"][name] = value.clone();
    }
    std::fs::write(world.at("old.json"), archive.to_string()).unwrap();
    let ended = world.run("col restore old.json --verify");
    (world, ended)
}

#[test]
fn a_dropped_setting_that_only_tunes_speed_is_a_warning() {
    for settings in [
        json!({"replicationConfig": {"factor": 1, "asyncConfig": {"maxWorkers": 3}}}),
        json!({"vectorIndexConfig": {"rngFactor": 9}}),
        json!({"vectorIndexConfig": {"rq": {"enabled": true, "cache": true}}}),
        json!({"vectorIndexConfig": {"pq": {"enabled": false, "cache": false}}}),
        json!({"vectorIndexConfig": {"xq": {"enabled": false, "bits": 3}}}),
    ] {
        let (world, ended) = restore_with(settings);
        ended.succeeds().assert_has("only tune its speed");
        assert_eq!(world.store().count("Lamps"), 3);
    }
}

#[test]
fn any_other_dropped_setting_is_refused() {
    for settings in [
        json!({"replicationConfig": {"factor": 1, "quorum": 3}}),
        json!({"vectorIndexConfig": {"metric": "dot"}}),
        json!({"vectorIndexConfig": {"xq": {"enabled": true}}}),
        json!({"invertedIndexConfig": {"stemming": "en"}}),
    ] {
        let (world, ended) = restore_with(settings);
        ended.exits(Exit::Incompatible).assert_has("found null");
        assert!(world.store().collections().is_empty());
    }
}

#[test]
fn a_zero_that_the_server_leaves_out_is_no_difference() {
    let (_, ended) = restore_with(json!({"invertedIndexConfig": {"bm25": {"b": 0, "k1": 1.2}}}));
    assert!(!ended.succeeds().stderr.contains("bm25"));
}

#[test]
fn a_description_never_stops_a_merge() {
    // The second property is named like a setting that changes results.
    for name in ["grams", "distance"] {
        let world = shop();
        for file in ["parcel.schema.json", "parcels.json"] {
            let text = std::fs::read_to_string(world.at(file)).unwrap();
            std::fs::write(
                world.at(&format!("own-{file}")),
                text.replace("grams", name),
            )
            .unwrap();
        }
        world.run("col create own-parcel.schema.json").succeeds();
        let merged = world.run("col restore own-parcels.json --merge --force");
        merged.succeeds().assert_has("keeps its settings");
        assert_eq!(world.store().count("Parcel"), 2);
    }
}
