//! Jobs that could succeed with a result that nobody wants: erased or outdated vectors, expired objects, lost settings of
//! an index, and a merge that is not repeated.

use elysiactl::model::Definition;
use elysiactl::sandbox::Settings;
use elysiactl::testing::weaviate::definitions_match;
use serde_json::{Value, json};
use support::program::{Exit, Moment, World};
use uuid::Uuid;

const MODULE: &str = "text2vec-ollama";
const BATCHES: (&str, &str) = ("POST", "/v1/batch/objects");
/// Both make a new collection from `Plant`, whose name follows.
const VERBS: [&str; 2] = ["col restore plants.json --name", "col copy Plant"];

/// A document with three objects, two of them with a past date. Each also has the members of `vectors`.
fn plants(mut schema: Value, vectors: &Value) -> Value {
    schema["class"] = json!("Plant");
    schema["properties"] = json!([{"name": "until", "dataType": ["date"]}]);
    let objects = [2001, 2002, 2999].map(|year| {
        let mut object = vectors.clone();
        object["id"] = json!(Uuid::from_u128(year).to_string());
        object["properties"] = json!({"until": format!("{year}-01-01T00:00:00Z")});
        object
    });
    json!({"metadata": {"type": "full-backup"}, "schema": schema, "objects": objects})
}

fn write(world: &World, name: &str, content: &Value) {
    std::fs::write(world.at(name), content.to_string()).unwrap();
}

/// A server on which this document is restored from `plants.json`.
fn restored(document: &Value) -> World {
    let world = World::new(Settings {
        modules: vec![MODULE.to_owned(), "ref2vec-centroid".to_owned()],
        ttl_schedule: true,
        ..Settings::default()
    });
    write(&world, "plants.json", document);
    world.run("col restore plants.json").succeeds();
    world
}

fn unnamed() -> Value {
    json!({"vector": [1, 0]})
}

fn named() -> Value {
    json!({"vectors": {"a": [1, 0], "b": [0, 1]}})
}

fn two_vectors(vectorizer: &Value) -> Value {
    let vector = json!({"vectorizer": vectorizer, "vectorIndexType": "hnsw"});
    json!({"vectorConfig": {"a": vector, "b": vector}})
}

#[test]
#[ignore = "thorough"]
fn a_merge_keeps_the_vectors_that_a_file_lacks_in_equal_objects() {
    let two = two_vectors(&json!({"none": {}}));
    let only_a = json!({"vectors": {"a": [1, 0]}});
    for (schema, all, fewer) in [(json!({}), unnamed(), json!({})), (two, named(), only_a)] {
        let world = restored(&plants(schema.clone(), &all));
        let before = world.store().dump("Plant");
        write(&world, "fewer.json", &plants(schema, &fewer));
        world
            .run("col restore fewer.json --merge")
            .exits(Exit::Declined)
            .assert_has("lose their vectors");
        let ended = world
            .run("col restore fewer.json --merge --force --verify")
            .succeeds();
        ended.assert_has("lose their vectors");
        assert!(!ended.has("is unknown"), "{ended:#?}");
        assert_eq!(world.store().dump("Plant"), before);
        let ended = world
            .run("col restore plants.json --merge --force")
            .succeeds();
        assert!(!ended.has("lose their"), "{ended:#?}");
    }
}

#[test]
fn a_patch_to_another_model_is_refused_unless_a_flag_decides_about_the_vectors() {
    let patch =
        |settings: Value| json!({"vectorConfig": {"b": {"vectorizer": {MODULE: settings}}}});
    let world = restored(&plants(
        two_vectors(&json!({MODULE: {"model": "old"}})),
        &named(),
    ));
    write(&world, "model.json", &patch(json!({"model": "new"})));
    let address = json!({"apiEndpoint": "http://127.0.0.1:1"});
    write(&world, "address.json", &patch(address));

    let before = world.writes();
    for (words, flags) in [
        ("col restore plants.json --name New", "--revectorize"),
        (
            "col restore plants.json --name New --dry-run",
            "--revectorize",
        ),
        ("col copy Plant New", "--revectorize"),
        (
            "col copy Plant New --sync --revectorize",
            "--skip-vectors --revectorize",
        ),
    ] {
        let ended = world
            .run(&format!("{words} --schema-patch model.json"))
            .exits(Exit::Incompatible);
        ended.assert_has_words(r#"changes (`model` from "old" to "new")"#);
        ended.assert_has_words(&format!("pass {flags} to let the server"));
    }
    assert_eq!(world.writes(), before);

    for words in [
        "col copy Plant Computed --schema-patch model.json --revectorize",
        "col copy Plant Kept --schema-patch model.json --force-schema",
        "col copy Plant Moved --schema-patch address.json",
        "col restore plants.json --name Empty --schema-patch model.json --skip-data",
    ] {
        world.run(words).succeeds();
    }
}

#[test]
#[ignore = "thorough"]
fn vectors_of_an_old_model_are_left_to_the_server_or_kept_with_a_warning() {
    let patch =
        |settings: Value| json!({"vectorConfig": {"b": {"vectorizer": {MODULE: settings}}}});
    for verb in VERBS {
        let world = restored(&plants(
            two_vectors(&json!({MODULE: {"model": "old"}})),
            &named(),
        ));
        write(&world, "model.json", &patch(json!({"model": "new"})));
        write(
            &world,
            "address.json",
            &patch(json!({"apiEndpoint": "http://127.0.0.1:1"})),
        );
        let ended = world
            .run(&format!(
                "{verb} Kept --schema-patch model.json --force-schema"
            ))
            .succeeds();
        ended.assert_has("the old vectors `b` are kept");
        let ended = world
            .run(&format!(
                "{verb} Moved --schema-patch address.json --revectorize"
            ))
            .succeeds();
        ended.assert_has("`apiEndpoint` does not choose a model");
        for name in ["Kept", "Moved"] {
            assert_eq!(world.store().dump(name), world.store().dump("Plant"));
        }

        // The first run decides for the whole job.
        let words =
            format!("{verb} New --schema-patch model.json --batch-size 1 --workers 1 --verify");
        world.run_killed(
            &format!("{words} --revectorize"),
            2,
            BATCHES,
            Moment::Before,
        );
        world.run(&format!("{words} --resume")).succeeds();
        assert_eq!(world.store().count("New"), 3);
        for (old, new) in world
            .store()
            .dump("Plant")
            .iter()
            .zip(world.store().dump("New"))
        {
            assert_eq!(old.vectors.get("a"), new.vectors.get("a"));
            assert_ne!(old.vectors.get("b"), new.vectors.get("b"));
        }
    }
}

#[test]
fn centroids_cost_nothing_and_are_lost_without_references() {
    let world = restored(&plants(
        json!({"vectorizer": "ref2vec-centroid"}),
        &json!({}),
    ));
    for verb in VERBS {
        let ended = world.run(&format!("{verb} New --skip-references --dry-run"));
        ended.succeeds().assert_has("--vectorizer none keeps them");
    }
}

#[test]
#[ignore = "thorough"]
fn objects_that_the_target_will_delete_are_announced() {
    let rule = json!({"objectTtlConfig": {"enabled": true, "deleteOn": "until", "defaultTtl": 0}});
    for verb in VERBS {
        let world = restored(&plants(json!({}), &unnamed()));
        write(&world, "rule.json", &rule);
        for flag in ["--dry-run", ""] {
            let ended = world
                .run(&format!("{verb} New --schema-patch rule.json {flag}"))
                .succeeds();
            ended.assert_has("will delete 2 expired objects");
            ended.assert_has(r#"{"objectTtlConfig":null}"#);
        }
        let mut renamed = rule.clone();
        renamed["objectTtlConfig"]["deleteOn"] = json!("ends");
        renamed["properties"] = json!({"until": {"name": "ends"}});
        write(&world, "renamed.json", &renamed);
        let ended = world.run(&format!(
            "{verb} Renamed --schema-patch renamed.json --dry-run"
        ));
        ended.succeeds().assert_has("will delete 2 expired objects");
    }
}

#[test]
#[ignore = "thorough"]
fn an_index_of_a_new_type_keeps_its_distance_and_a_shared_compression() {
    let settings = json!({"distance": "dot", "ef": 9, "bq": {"enabled": true}});
    for verb in VERBS {
        let world = restored(&plants(json!({"vectorIndexConfig": settings}), &unnamed()));
        for (name, kind) in [("Flat", "flat"), ("Fresh", "hfresh")] {
            write(&world, "type.json", &json!({"vectorIndexType": kind}));
            world
                .run(&format!("{verb} {name} --schema-patch type.json"))
                .succeeds();
            let made = &world.store().definition(name).unwrap()["vectorIndexConfig"];
            assert_eq!(made["distance"], "dot");
            assert_eq!(made["ef"], Value::Null);
            assert_eq!(made["bq"]["enabled"] == true, kind == "flat");
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_finished_merge_is_repeated_if_objects_differ_again_or_it_found_differences() {
    let world = restored(&plants(json!({}), &unnamed()));
    let store = world.store();
    let id = Uuid::from_u128(2001);
    let before = store.dump("Plant");
    let merge = || {
        world
            .run("col restore plants.json --merge --force --resume")
            .succeeds()
    };
    merge();
    merge().assert_has("nothing to do");

    let mut changed = (*store.object("Plant", "", id).unwrap()).clone();
    changed.vector = Some([5.0, 5.0].into());
    store.put("Plant", "", id, Some(changed));
    merge().assert_has("1 overwritten");
    assert_eq!(store.dump("Plant"), before);

    for mut job in world.jobs() {
        job.exit_code = Some(13);
        write(
            &world,
            &format!("state/elysiactl/jobs/{}/state.json", job.job),
            &json!(job),
        );
    }
    merge().assert_has("3 equal");
}

#[test]
fn a_server_without_centred_rq_takes_a_schema_in_which_it_is_off() {
    let schema = |rq: Value| json!({"class": "Plant", "vectorIndexConfig": {"rq": rq}});
    let off = schema(json!({"enabled": false, "centering": false, "trainingLimit": 10_000}));
    let world = restored(&plants(off, &unnamed()));
    assert_eq!(world.store().count("Plant"), 3);

    let [centred, plain] = [json!({"centering": true, "bits": 8}), json!({"bits": 8})]
        .map(|rq| Definition::parse(schema(rq).to_string()).unwrap());
    assert_eq!(definitions_match(&centred, &plain).unwrap().len(), 1);
}
