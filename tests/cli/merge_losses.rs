//! A merge erases a stored value or vector only if the incoming data says that it is empty, whatever its source is.

use std::fs;

use elysiactl::sandbox::{Settings, Store};
use serde_json::{Value, json};
use support::program::{Ended, Exit, Moment, World};
use uuid::Uuid;

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const KEPT: &str = "it is kept, because it would lose";
/// Both merge the objects of `Staging` into `Live`.
const MERGES: [&str; 2] = [
    "col copy Staging Live --merge --force",
    "col restore --from b --latest Staging --name Live --merge --force",
];

fn id(number: u128) -> Uuid {
    Uuid::from_u128(number)
}

fn schema() -> Value {
    let members = json!([{"name": "a", "dataType": ["int"]}, {"name": "b", "dataType": ["int"]}]);
    json!({"vectorizer": "none", "properties": [
        {"name": "name", "dataType": ["text"]},
        {"name": "shelf", "dataType": ["text"]},
        {"name": "count", "dataType": ["int"]},
        {"name": "meta", "dataType": ["object"], "nestedProperties": members},
        {"name": "parts", "dataType": ["object[]"], "nestedProperties": members},
    ]})
}

fn object(number: u128, properties: Value) -> Value {
    json!({"id": id(number), "properties": properties})
}

fn named(number: u128, name: &str) -> Value {
    object(number, json!({"name": name}))
}

fn with_vector(mut object: Value) -> Value {
    object["vector"] = json!([1, 2]);
    object
}

fn create(world: &World, name: &str, mut schema: Value, objects: &[Value]) {
    schema["class"] = json!(name);
    let document = json!({"schema": schema, "objects": objects});
    fs::write(world.at("new.json"), document.to_string()).unwrap();
    world.run("col restore new.json").succeeds();
}

fn live(objects: &[Value]) -> World {
    let world = World::over(Settings::default(), Store::new());
    create(&world, "Live", schema(), objects);
    world
}

/// `Live` has three objects with vectors. In `Staging` and its backup, the first has a new name and no vector, the
/// second only lacks its vector, the third has a new name and a vector, and the fourth is new.
fn staging_and_live() -> World {
    let world = live(&[1, 2, 3].map(|number| with_vector(named(number, "old"))));
    let staged = [
        named(1, "new"),
        named(2, "old"),
        with_vector(named(3, "new")),
        named(4, "new"),
    ];
    create(&world, "Staging", schema(), &staged);
    world.run("col backup Staging -o b").succeeds();
    world
}

fn properties(world: &World, number: u128) -> Value {
    let object = world.store().object("Live", "", id(number)).unwrap();
    serde_json::from_str(&object.properties).unwrap()
}

/// The name of each object of `Live`, followed by `+` if it has the unnamed vector.
fn names(world: &World) -> String {
    let describe = |number| {
        let object = world.store().object("Live", "", id(number))?;
        let mark = if object.vector.is_some() { "+" } else { "" };
        Some(format!(
            "{}{mark}",
            properties(world, number)["name"].as_str()?
        ))
    };
    Vec::from_iter((1..=5).filter_map(describe)).join(" ")
}

/// Changes a stored object as an application would.
fn change(store: &Store, collection: &str, number: u128, properties: &Value, has_vector: bool) {
    let mut object = (*store.object(collection, "", id(number)).unwrap()).clone();
    object.properties = properties.to_string().into();
    object.vector = has_vector.then(|| [1.0, 2.0].into());
    object.updated += 1;
    store.put(collection, "", id(number), Some(object));
}

fn import(world: &World, rows: &[Value], flags: &str) -> Ended {
    let lines = String::from_iter(rows.iter().map(|row| format!("{row}\n")));
    fs::write(world.at("a.jsonl"), lines).unwrap();
    world.run(format!("col restore a.jsonl --name Live --merge --force --verify {flags}").trim())
}

#[test]
fn a_merge_keeps_and_reports_an_object_that_would_lose_its_vector() {
    for merge in MERGES {
        let world = staging_and_live();
        let ended = world.run(&format!("{merge} --verify"));
        assert_eq!(names(&world), "old+ old+ new+ new", "{ended:#?}");
        let ended = ended.exits(Exit::Incomplete);
        ended.assert_has_words(KEPT);
        ended.assert_has_words("1 equal (not written again), 1 overwritten");
        assert!(!ended.has("lose their"), "{ended:#?}");
    }
}

#[test]
fn a_dry_run_counts_the_objects_that_a_merge_would_not_overwrite() {
    let world = staging_and_live();
    for merge in MERGES {
        let plan = |flags: &str| world.run(&format!("{merge} {flags}")).succeeds();
        plan("--dry-run").assert_has_words(
            "different: 2 existing objects (overwritten, except 1 that would lose a value or a \
             vector); equal: 1; new: 1",
        );
        plan("--dry-run --force-schema").assert_has_words("3 existing objects (overwritten);");
    }
}

#[test]
fn the_advised_flag_overwrites_kept_objects_also_in_a_command_with_resume() {
    for merge in MERGES {
        // Only the kept object differs, so nothing else makes the merge run again.
        let world = live(&[with_vector(named(1, "old"))]);
        create(&world, "Staging", schema(), &[named(1, "new")]);
        world.run("col backup Staging -o b").succeeds();
        let ended = world.run(&format!("{merge} --resume"));
        let ended = ended.exits(Exit::Incomplete);
        ended.assert_has_words("pass --force-schema to erase them");

        let forced = format!("{merge} --resume --force-schema");
        world.run(&forced).succeeds();
        assert_eq!(names(&world), "new");
    }
}

#[test]
#[ignore = "thorough"]
fn only_a_flag_lets_a_merge_erase_a_vector() {
    for merge in MERGES {
        for (flags, code, expected) in [
            ("--dry-run", Exit::Done, "old+ old+ old+"),
            ("-q", Exit::Incomplete, "old+ old+ new+ new"),
            ("--property name", Exit::Incomplete, "old+ old+ new+ new"),
            (
                "--on-conflict newer",
                Exit::Incomplete,
                "old+ old+ new+ new",
            ),
            ("--on-conflict skip", Exit::Done, "old+ old+ old+ new"),
            ("--force-schema", Exit::Done, "new old new+ new"),
            ("--skip-vectors", Exit::Done, "new old+ new new"),
        ] {
            let world = staging_and_live();
            let ended = world.run(&format!("{merge} {flags}")).exits(code);
            assert_eq!(names(&world), expected, "{ended:#?}");
        }
    }
    let world = staging_and_live();
    world
        .run("col restore --from b --latest Staging --name Live --replace --force")
        .succeeds();
    assert_eq!(names(&world), "new old new+ new");
}

#[test]
#[ignore = "thorough"]
fn an_object_that_only_lacks_its_vector_in_the_source_is_equal() {
    for merge in MERGES {
        let world = staging_and_live();
        change(world.store(), "Live", 1, &json!({"name": "new"}), true);
        let plan = world.run(&format!("{merge} --dry-run")).succeeds();
        plan.assert_has_words("equal: 2");
        for _ in 0..2 {
            world.run(&format!("{merge} --verify --resume")).succeeds();
        }
        assert_eq!(names(&world), "new+ old+ new+ new");
    }
}

#[test]
#[ignore = "thorough"]
fn a_resumed_merge_keeps_the_vectors() {
    for merge in MERGES {
        let world = live(&[with_vector(named(2, "old"))]);
        create(
            &world,
            "Staging",
            schema(),
            &[named(1, "new"), named(2, "new")],
        );
        world.run("col backup Staging -o b").succeeds();
        let words = format!("{merge} --batch-size 1 --workers 1");
        world.run_killed(&words, 1, BATCH, Moment::After);
        let job = world.unfinished().unwrap();
        world
            .run(&format!("jobs resume {job}"))
            .exits(Exit::Incomplete);
        assert_eq!(names(&world), "new old+");
    }
}

#[test]
#[ignore = "thorough"]
fn a_merge_with_references_keeps_the_vectors() {
    for merge in MERGES {
        let world = World::over(Settings::default(), Store::new());
        let create_linked = |name: &str, objects: &[Value]| {
            let mut schema = schema();
            schema["properties"][1] = json!({"name": "parent", "dataType": [name]});
            create(&world, name, schema, objects);
        };
        create_linked(
            "Live",
            &[1, 2].map(|number| with_vector(named(number, "old"))),
        );
        let parent = json!([{"beacon": format!("weaviate://localhost/Staging/{}", id(1))}]);
        let child = object(2, json!({"name": "old", "parent": parent}));
        create_linked("Staging", &[named(1, "new"), child]);
        world.run("col backup Staging -o b").succeeds();

        world
            .run(&format!("{merge} --verify"))
            .exits(Exit::Incomplete);
        assert_eq!(names(&world), "old+ old+");
        assert!(properties(&world, 2)["parent"].is_array());
    }
}

#[test]
fn a_backup_says_that_a_later_value_was_empty_but_not_a_later_vector() {
    let with_vectors = |names: &[&str]| {
        let mut schema = schema();
        schema.as_object_mut().unwrap().remove("vectorizer");
        for name in names {
            schema["vectorConfig"][name] =
                json!({"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"});
        }
        schema
    };
    let seed = |number, properties: &Value, vectors: Value| json!({"id": id(number), "properties": properties, "vectors": vectors});
    let old = json!({"name": "old"});
    let later = json!({"name": "old", "shelf": "top"});
    let world = World::over(Settings::default(), Store::new());
    let archived = [1, 2].map(|number| seed(number, &old, json!({"a": [1, 2]})));
    create(&world, "Staging", with_vectors(&["a"]), &archived);
    world.run("col backup Staging -o b").succeeds();
    let stored = [
        seed(1, &later, json!({"a": [1, 2], "b": [3, 4]})),
        seed(2, &later, json!({"a": [1, 2]})),
    ];
    create(&world, "Live", with_vectors(&["a", "b"]), &stored);

    for merge in MERGES {
        world.run(merge).exits(Exit::Incomplete);
        assert_eq!(world.store().dump("Live")[0].vectors.len(), 2);
        assert_eq!(properties(&world, 1), later);
        assert_eq!(properties(&world, 2), old);
    }
}

#[test]
#[ignore = "thorough"]
fn a_backup_without_vectors_is_no_consent_to_their_loss() {
    let world = live(&[1, 2].map(|number| with_vector(named(number, "old"))));
    let backup = world.run("col backup Live -o b --skip-vectors").succeeds();
    change(world.store(), "Live", 1, &json!({"name": "new"}), true);
    let merge = format!(
        "col restore {} --merge --force --verify",
        backup.path().display()
    );
    let ended = world.run(&merge).exits(Exit::Incomplete);
    ended.assert_has_words("1 equal");
    assert_eq!(names(&world), "new+ old+");
    world.run(&format!("{merge} --skip-vectors")).succeeds();
    assert_eq!(names(&world), "old old+");
}

#[test]
#[ignore = "thorough"]
fn a_property_that_only_a_patch_declares_is_not_erased() {
    let patch = json!({"properties": {"shelf": {"dataType": ["text"]}}});
    for merge in MERGES {
        let world = live(&[object(1, json!({"name": "old", "shelf": "top"}))]);
        let mut narrow = schema();
        narrow["properties"].as_array_mut().unwrap().remove(1);
        create(&world, "Staging", narrow, &[named(1, "new")]);
        world.run("col backup Staging -o b").succeeds();
        fs::write(world.at("patch.json"), patch.to_string()).unwrap();
        world
            .run(&format!("{merge} --schema-patch patch.json"))
            .exits(Exit::Incomplete);
        assert_eq!(properties(&world, 1)["shelf"], "top");
    }
}

#[test]
#[ignore = "thorough"]
fn a_vector_that_the_server_computes_is_no_loss() {
    let module = "text2vec-ollama";
    let world = World::new(Settings {
        modules: vec![module.to_owned()],
        ..Settings::default()
    });
    let mut schema = schema();
    schema["vectorizer"] = json!(module);
    create(&world, "Live", schema, &[with_vector(named(1, "old"))]);
    import(&world, &[named(1, "new")], "--revectorize").succeeds();
    assert_eq!(properties(&world, 1)["name"], "new");
}

#[test]
#[ignore = "thorough"]
fn a_catch_up_erases_only_the_vectors_of_its_own_objects() {
    for flag in ["--catch-up", "--block-writes"] {
        let world = staging_and_live();
        change(world.store(), "Live", 1, &json!({"name": "new"}), true);
        let store = world.store().clone();
        world.at_request(1, BATCH, move || {
            change(&store, "Staging", 3, &json!({"name": "new"}), false);
        });
        world
            .run(&format!("{} {flag} --verify", MERGES[0]))
            .succeeds();
        assert_eq!(names(&world), "new+ old+ new new", "{flag}");

        // The first object is rejected by the objects pass, and the second changes afterwards.
        let world = staging_and_live();
        let store = world.store().clone();
        world.at_request(1, BATCH, move || {
            change(&store, "Staging", 2, &json!({"name": "new"}), false);
        });
        let ended = world.run(&format!("{} {flag}", MERGES[0]));
        assert_eq!(names(&world), "old+ old+ new+ new", "{ended:#?}");
        ended.exits(Exit::Incomplete).assert_has_words(KEPT);
    }
}

#[test]
fn a_row_of_json_erases_nothing_that_it_does_not_name() {
    let full =
        json!({"name": "old", "shelf": "top", "count": 1, "meta": {"a": 1, "b": 2}, "parts": []});
    let world = live(&[with_vector(object(1, full.clone()))]);
    let before = world.store().dump("Live");
    let mut partial = full.clone();
    partial["meta"] = json!({"a": 5});
    let mut renamed = full.clone();
    renamed["name"] = json!("new");

    for (row, lost) in [
        (
            with_vector(named(1, "new")),
            "values of `count`, `meta`, `shelf`,",
        ),
        (with_vector(object(1, partial)), "values of `meta.b`,"),
        (object(1, renamed), "vectors,"),
    ] {
        let rows = [with_vector(object(2, full.clone())), row];
        for flags in ["--dry-run", ""] {
            import(&world, &rows, flags)
                .exits(Exit::Incompatible)
                .assert_says(&format!("would lose their {lost}"));
        }
    }
    assert_eq!(world.store().dump("Live"), before);
}

#[test]
#[ignore = "thorough"]
fn a_row_of_json_is_refused_only_where_a_stored_value_would_go() {
    let stored = json!({"count": 1, "meta": {"a": 1, "b": 2}, "parts": [{"a": 1, "b": 2}]});
    let other = object(
        2,
        json!({"name": "x", "shelf": "x", "count": 2, "meta": {"a": 1}, "parts": []}),
    );
    for (row, flags, expected) in [
        (stored.clone(), "", stored.clone()),
        (
            json!({"count": 1, "meta": {"a": 1}, "parts": stored["parts"]}),
            "",
            stored.clone(),
        ),
        (json!({"count": 5}), "--force-schema", json!({"count": 5})),
        (
            json!({"count": "n/a", "meta": null, "parts": null}),
            "",
            json!({}),
        ),
        (
            json!({"count": 5, "meta": null, "parts": [{"a": 5}]}),
            "",
            json!({"count": 5, "parts": [{"a": 5}]}),
        ),
    ] {
        let world = live(&[object(1, stored.clone())]);
        // The rows are in no order, so that `--verify` sorts them.
        import(&world, &[other.clone(), object(1, row)], flags).succeeds();
        assert_eq!(properties(&world, 1), expected);
    }
}

#[test]
fn a_value_that_a_row_drops_is_a_difference_if_other_rows_name_it() {
    let full = json!({"name": "old", "shelf": "top", "meta": {"a": 1, "b": 2}});
    let world = live(&[1, 2].map(|number| object(number, full.clone())));
    let without_shelf = json!({"name": "old", "meta": {"a": 1, "b": 2}});
    let without_member = json!({"name": "old", "shelf": "top", "meta": {"a": 1}});
    for (dropped, lost) in [(&without_shelf, "shelf"), (&without_member, "meta.b")] {
        let rows = [object(1, full.clone()), object(2, dropped.clone())];
        import(&world, &rows, "")
            .exits(Exit::Incompatible)
            .assert_says(&format!("would lose their values of `{lost}`"));

        let rows = [1, 2].map(|number| object(number, dropped.clone()));
        import(&world, &rows, "")
            .succeeds()
            .assert_has_words("2 equal");
        assert_eq!(properties(&world, 2), full);
    }

    let rows = [object(1, full), object(2, without_shelf.clone())];
    import(&world, &rows, "--force-schema").succeeds();
    assert_eq!(properties(&world, 2), without_shelf);
    import(&world, &rows, "")
        .succeeds()
        .assert_has_words("2 equal");
}

#[test]
#[ignore = "thorough"]
fn a_selected_property_is_not_erased_by_a_row_that_does_not_name_it() {
    let world = live(&[object(1, json!({"name": "old", "shelf": "top"}))]);
    let rows = [named(1, "new"), object(2, json!({"shelf": "low"}))];
    import(&world, &rows, "--property name,shelf").exits(Exit::Incompatible);
    assert_eq!(names(&world), "old");
}

#[test]
#[ignore = "thorough"]
fn each_table_of_a_folder_has_its_own_columns() {
    let shelved = |number| object(number, json!({"name": "old", "shelf": "top"}));
    let world = live(&[shelved(1), shelved(2)]);
    let merge = "col restore tables --name Live --merge --force --verify";
    fs::create_dir(world.at("tables")).unwrap();
    fs::write(
        world.at("tables/a.csv"),
        format!("id,name,shelf\n{},new,", id(1)),
    )
    .unwrap();
    fs::write(world.at("tables/b.csv"), format!("id,name\n{},new", id(2))).unwrap();
    world.run(merge).exits(Exit::Incompatible);

    fs::write(world.at("tables/b.csv"), format!("id,name\n{},old", id(2))).unwrap();
    world.run(merge).exits(Exit::Incompatible);

    fs::write(world.at("tables/b.csv"), format!("id,name\n{},new", id(3))).unwrap();
    world.run(merge).succeeds();
    assert_eq!(properties(&world, 1), json!({"name": "new"}));
    assert_eq!(properties(&world, 2)["shelf"], "top");
}

#[test]
fn a_merge_keeps_a_blob_hash() {
    let mut schema = schema();
    schema["properties"][1] = json!({"name": "scan", "dataType": ["blobHash"]});
    let world = World::over(Settings::default(), Store::new());
    schema["class"] = json!("Live");
    world.store().create(&schema).unwrap();
    import(&world, &[named(1, "old"), named(2, "old")], "").exits(Exit::Incomplete);
    let scanned = |name| json!({"name": name, "scan": "ab".repeat(32)});
    change(world.store(), "Live", 1, &scanned("old"), false);
    world.run("col backup Live -o b").succeeds();
    change(world.store(), "Live", 1, &scanned("new"), false);
    change(world.store(), "Live", 2, &json!({"name": "new"}), false);

    let merge = "col restore --from b --latest Live --merge --force";
    let ended = world.run(merge).exits(Exit::Incomplete);
    assert_eq!(properties(&world, 1), scanned("new"), "{ended:#?}");
    assert_eq!(names(&world), "new old");
    import(&world, &[object(1, scanned("row"))], "").exits(Exit::Incompatible);
    world
        .run(&format!("{merge} --force-schema"))
        .exits(Exit::Incomplete);
    assert_eq!(properties(&world, 1), json!({"name": "old"}));
}

#[test]
fn only_the_check_of_a_job_ignores_blob_hashes() {
    let world = World::over(Settings::default(), Store::new());
    let mut schema = schema();
    schema["class"] = json!("Live");
    schema["properties"][1] = json!({"name": "scan", "dataType": ["blobHash"]});
    world.store().create(&schema).unwrap();
    import(&world, &[named(1, "old")], "").exits(Exit::Incomplete);
    let scanned = |digits: &str| json!({"name": "old", "scan": digits.repeat(32)});
    change(world.store(), "Live", 1, &scanned("ab"), false);
    let archive = world.run("col backup Live -o b --verify").succeeds().path();
    let archive = archive.display();
    let comparisons = [
        format!("col diff {archive} Live"),
        format!("col verify {archive} --live"),
    ];
    for words in &comparisons {
        world.run(words).succeeds();
    }

    change(world.store(), "Live", 1, &scanned("cd"), false);
    for words in &comparisons {
        world.run(words).exits_with_code(13).assert_has("scan");
    }
    // The stored digest still matches, and a restore is only incomplete.
    world.run(&format!("col verify {archive}")).succeeds();
    world
        .run(&format!("col restore {archive} --name New --verify"))
        .exits(Exit::Incomplete);
}
