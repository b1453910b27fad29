//! Runs `examples/restore_without_elysiactl.py` on fresh archives. It needs `python3` and `zstdcat`.

use std::path::Path;

use elysiactl::sandbox::{Activity, ObjectFault, Settings, sample_definition, sample_id};
use serde_json::json;
use support::program::{Ended, Exit, World, start};

use crate::docs::pages;

const BACKUP: &str = "col backup Article --format jsonl";

/// Restores an archive of `source` to the server of `target`.
fn run_example(source: &World, archive: &Path, target: &World) -> Ended {
    let mut python = source.command_of("python3");
    python
        .arg(pages::root().join("examples/restore_without_elysiactl.py"))
        .arg(archive)
        .arg(target.sandbox.url())
        .envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    start(python).wait()
}

/// Adds `Shop`, with an active and an inactive tenant.
fn add_shop(world: &World) {
    let mut schema = sample_definition("Shop");
    schema["multiTenancyConfig"] = json!({"enabled": true});
    let store = world.store();
    store.create(&schema).unwrap();
    store.add_tenant("Shop", "north", Activity::Hot);
    store.add_tenant("Shop", "south", Activity::Hot);
    store.fill("Shop", 20, 4, 1);
    store.set_activity("Shop", "south", Activity::Cold);
}

/// Adds `Review`, whose object refers to an article and has a named vector with this `index` configuration.
fn add_review(world: &World, index: serde_json::Value, vector: serde_json::Value) {
    let config =
        json!({"vectorIndexType": "hnsw", "vectorIndexConfig": index, "vectorizer": {"none": {}}});
    let beacon = format!(
        "weaviate://localhost/Article/{}",
        sample_id("Article", 1, 0)
    );
    let file = json!({
        "schema": {
            "class": "Review",
            "properties": [{"name": "about", "dataType": ["Article"]}],
            "vectorConfig": {"text": config},
        },
        "objects": [{
            "id": sample_id("Review", 1, 0),
            "properties": {"about": [{"beacon": beacon}]},
            "vectors": {"text": vector},
        }],
    });
    std::fs::write(world.at("review.json"), file.to_string()).unwrap();
    world.run("col restore review.json").succeeds();
}

#[test]
#[ignore = "thorough"]
fn the_example_restores_objects_vectors_references_tenants_and_aliases() {
    let source = World::with_objects(120);
    source.store().add_alias("Live", "Article");
    add_shop(&source);
    add_review(&source, json!({"distance": "dot"}), json!([0.1, -3e-7]));
    let target = World::new(Settings::default());
    let before = source.store();
    let after = target.store();
    before.create(&sample_definition("Empty")).unwrap();

    for name in ["Article", "Shop", "Review", "Empty"] {
        let words = format!(
            "col backup {name} --format jsonl --activate-tenants --batch-size 50 --part-size 1kB"
        );
        let archive = source.run(&words).succeeds().path();
        let ended = run_example(&source, &archive, &target).succeeds();
        ended.assert_has("checksums and searches were not checked");
        assert_eq!(after.dump(name), before.dump(name));
        assert_eq!(after.definition(name), before.definition(name));
        assert_eq!(after.tenants(name), before.tenants(name));
    }
    assert_eq!(after.aliases(), before.aliases());
}

#[test]
#[ignore = "thorough"]
fn the_example_refuses_what_it_cannot_restore_before_it_writes() {
    let source = World::with_objects(10);
    add_shop(&source);
    add_review(
        &source,
        json!({"multivector": {"enabled": true}}),
        json!([[1, 0], [0, 1]]),
    );
    let next = json!({"name": "next", "dataType": ["Chain"]});
    let chain = json!({"class": "Chain", "vectorizer": "none", "properties": [next]});
    source.store().create(&chain).unwrap();
    let image = json!({"name": "image", "dataType": ["blobHash"]});
    let photo = json!({"class": "Photo", "vectorizer": "none", "properties": [image]});
    source.store().create(&photo).unwrap();
    let target = World::new(Settings::default());
    let assert_refused = |archive: &Path, reason: &str| {
        let ended = run_example(&source, archive, &target).exits_with_code(1);
        ended.assert_says(reason).assert_says("nothing was changed");
        assert_eq!(target.writes(), [""; 0]);
    };

    let public_key = source.run("key new key").succeeds().stdout;
    std::fs::write(source.at("pub"), public_key).unwrap();
    for (words, reason) in [
        ("Article --format json", "not a folder"),
        ("Article --format parquet", "not jsonl"),
        ("Article --format jsonl --compression gzip", "with zstd"),
        ("Article --format jsonl --schema-only", "without objects"),
        ("Article --format jsonl --skip-vectors", "without vectors"),
        ("Article --format jsonl --differential", "the base"),
        ("Article --format jsonl --differential", "a differential"),
        (
            "Article --format jsonl --encrypt-to @pub -o sealed",
            "encrypted",
        ),
        ("Shop --format jsonl --skip-inactive", "has skipped"),
        ("Review --format jsonl", "multi-vectors"),
        ("Chain --format jsonl", "refers to itself"),
        ("Photo --format jsonl", "blobHash"),
    ] {
        let archive = source.run(&format!("col backup {words}")).succeeds().path();
        assert_refused(&archive, reason);
    }

    let archive = source.path().join(source.run(BACKUP).succeeds().path());
    let part = std::fs::read_dir(archive.join("objects")).unwrap().next();
    let part = part.unwrap().unwrap().path();
    let length = std::fs::read(&part).unwrap().len();
    std::fs::write(&part, "short").unwrap();
    assert_refused(&archive, "lacks all or some of objects/");
    std::fs::write(&part, vec![0; length]).unwrap();
    source
        .run(&format!("col verify {}", archive.display()))
        .exits(Exit::Difference);
    assert_refused(&archive, "has failed its verification");

    let archive = source.path().join(source.run(BACKUP).succeeds().path());
    std::fs::remove_dir_all(archive.join("objects")).unwrap();
    assert_refused(&archive, "lacks all or some of objects/");
    std::fs::remove_file(archive.join("manifest.json")).unwrap();
    assert_refused(&archive, "unfinished");

    source
        .sandbox
        .faults()
        .make_unreadable(sample_id("Article", 1, 3));
    assert_refused(
        &source.run(BACKUP).exits(Exit::Incomplete).path(),
        "incomplete",
    );
}

#[test]
#[ignore = "thorough"]
fn the_example_fails_for_an_existing_collection_and_for_a_refused_object() {
    let source = World::with_objects(10);
    let archive = source.run(BACKUP).succeeds().path();
    let ended = run_example(&source, &archive, &source).exits_with_code(1);
    ended.assert_says("POST /v1/schema: 422");

    let target = World::new(Settings::default());
    let id = sample_id("Article", 1, 3);
    target
        .sandbox
        .faults()
        .fail_object(id, ObjectFault::Refused);
    let ended = run_example(&source, &archive, &target).exits_with_code(1);
    ended.assert_says(&format!("has refused object {id}"));
}

#[test]
#[ignore = "thorough"]
fn the_example_accepts_an_existing_alias_only_if_it_leads_to_the_collection() {
    let source = World::with_objects(3);
    source.store().add_alias("Live", "Article");
    let archive = source.run(BACKUP).succeeds().path();
    for (owner, code) in [("Article", 0), ("Other", 1)] {
        let target = World::new(Settings::default());
        target.store().add_alias("Live", owner);
        run_example(&source, &archive, &target).exits_with_code(code);
        assert_eq!(target.store().aliases()["Live"], owner);
    }
}
