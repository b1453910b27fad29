//! Vectors that are dropped, renamed or computed, and modules that the server lacks. The modules of the sandbox compute
//! nothing, so an object without a vector is one that was left to the module.

use std::io::{BufRead, BufReader};
use std::net::TcpListener;

use elysiactl::sandbox::{ObjectFault, Settings};
use rustix::process::Signal;
use serde_json::{Value, json};
use support::program::{Exit, World};

use super::{
    COHERE, OLLAMA, VERBS, defined, id, patch_after, patched, plain_vector, property, refused,
    world, write,
};

fn bits(numbers: [f32; 2]) -> Vec<Vec<u32>> {
    vec![numbers.map(f32::to_bits).to_vec()]
}

/// The named vectors of the first object of a collection.
fn vectors(world: &World, collection: &str) -> Vec<(String, Vec<Vec<u32>>)> {
    let first = world.store().dump(collection).remove(0);
    assert!(first.vector.is_empty(), "{first:?}");
    first.vectors.into_iter().collect()
}

fn tea_properties() -> Value {
    let mut lot = property("lot", "text");
    lot["moduleConfig"] = json!({OLLAMA: {"skip": true}});
    json!([property("name", "text"), property("blurb", "text"), lot])
}

fn tea() -> Value {
    json!({"name": "mint", "blurb": "cool", "lot": "lot1"})
}

fn teas() -> World {
    let schema = json!({"vectorizer": OLLAMA, "moduleConfig": {OLLAMA: {"model": "small"}}, "properties": tea_properties()});
    world(schema, json!([{"properties": tea(), "vector": [1, 0]}]))
}

fn named_teas(settings: &Value) -> World {
    let vector = json!({"vectorizer": {OLLAMA: settings}, "vectorIndexType": "hnsw"});
    let schema = json!({"vectorConfig": {"taste": vector}, "properties": tea_properties()});
    world(
        schema,
        json!([{"properties": tea(), "vectors": {"taste": [1, 0]}}]),
    )
}

#[test]
#[ignore = "thorough"]
fn a_named_vector_is_dropped_with_a_note() {
    let schema = json!({"vectorConfig": {"shape": plain_vector(), "colour": plain_vector()}});
    let world = world(
        schema,
        json!([{"properties": {}, "vectors": {"shape": [1, 0], "colour": [0, 1]}}]),
    );
    for verb in VERBS {
        let ended = patched(
            &world,
            &format!("{verb} --verify"),
            &json!({"vectorConfig": {"colour": null}}),
        );
        ended.succeeds().assert_has("vector `colour` is left out");
        assert_eq!(
            vectors(&world, "New"),
            [("shape".to_owned(), bits([1.0, 0.0]))]
        );
        let ended = patched(
            &world,
            &format!("{verb} --dry-run"),
            &json!({"vectorConfig": {"color": null}}),
        );
        ended.succeeds().assert_has("did you mean `colour`?");
    }
}

#[test]
#[ignore = "thorough"]
fn the_unnamed_vector_becomes_default_and_keeps_its_index() {
    let schema =
        json!({"vectorIndexConfig": {"distance": "dot"}, "properties": [property("file", "text")]});
    let world = world(
        schema,
        json!([{"properties": {"file": "oak"}, "vector": [1, 0]}]),
    );
    let short = json!({"vectorConfig": {"default": plain_vector()}});
    let whole = json!({"vectorizer": null, "vectorIndexType": null, "vectorIndexConfig": null, "vectorConfig": short["vectorConfig"]});
    let two = json!({"vectorConfig": {"default": {}, "other": plain_vector()}});
    let expected = [("default".to_owned(), bits([1.0, 0.0]))];
    for patch in [&two, &whole, &short] {
        for verb in VERBS {
            patched(&world, &format!("{verb} --verify"), patch).succeeds();
            assert_eq!(vectors(&world, "New"), expected);
            let made = world.store().definition("New").unwrap();
            assert_eq!(
                made["vectorConfig"]["default"]["vectorIndexConfig"]["distance"],
                "dot"
            );
            assert_eq!(made["vectorIndexType"], Value::Null);
        }
    }

    // One patch for a collection that needs it and one that does not.
    world.run("col backup Old New -o both").succeeds();
    world.run("col rm Old New --force").succeeds();
    world
        .run("col restore --from both --run latest --schema-patch patch.json --verify")
        .succeeds();
    for name in ["Old", "New"] {
        assert_eq!(vectors(&world, name), expected);
    }
}

#[test]
#[ignore = "thorough"]
fn other_source_properties_give_new_vectors_or_a_warning() {
    let world = teas();
    let skip = json!({"properties": {"blurb": {"moduleConfig": {OLLAMA: {"skip": true}}}}});
    for verb in VERBS {
        for (flag, patch) in [
            ("--property name", json!({})),
            ("", skip.clone()),
            ("", json!({"properties": {"blurb": null}})),
        ] {
            let ended = patched(&world, &format!("{verb} {flag}"), &patch).succeeds();
            ended.assert_has("it reads `name` instead of `blurb`, `name`");
            assert!(!world.store().dump("New")[0].vector.is_empty());
            let ended = patched(
                &world,
                &format!("{verb} {flag} --revectorize --verify"),
                &patch,
            )
            .succeeds();
            ended.assert_has("`text2vec-ollama` computes the vectors of 1 object from `name`\n");
            assert!(world.store().dump("New")[0].vector.is_empty());
        }
        let renamed = json!({"properties": {"blurb": {"name": "text"}, "lot": null}});
        let ended = patched(&world, verb, &renamed).succeeds();
        assert!(!ended.stderr.contains("are kept"), "{ended:#?}");
        patched(&world, &format!("{verb} --revectorize"), &renamed)
            .succeeds()
            .assert_has("--revectorize replaces no vector");
    }
}

#[test]
#[ignore = "thorough"]
fn a_new_module_reads_no_property_that_the_old_one_skipped() {
    let world = teas();
    let settings = json!({COHERE: {"model": "small"}});
    let short = json!({"vectorizer": COHERE, "moduleConfig": settings});
    let mut listed = short.clone();
    listed["properties"] = ["name", "blurb", "lot"]
        .map(|name| property(name, "text"))
        .into_iter()
        .collect();
    let added = json!({"vectorConfig": {"default": {"vectorizer": settings}}});
    for patch in [short, listed, added] {
        for verb in VERBS {
            let ended =
                patched(&world, &format!("{verb} --revectorize --verify"), &patch).succeeds();
            ended.assert_has("of 1 object from `blurb`, `name`\n");
            assert_eq!(
                defined(&world, "lot")["moduleConfig"],
                json!({COHERE: {"skip": true}})
            );
            assert_eq!(
                world.store().definition("New").unwrap()["moduleConfig"][OLLAMA],
                Value::Null
            );
        }
    }

    let mut open = json!({"class": "Open", "vectorizer": COHERE, "properties": tea_properties()});
    open["properties"][2] = property("lot", "text");
    support::post(world.sandbox.addr(), "/v1/schema", &open.to_string());
    for verb in VERBS {
        let words = format!(
            "{} --merge --force --force-schema --revectorize",
            verb.replace("New", "Open")
        );
        world
            .run(&words)
            .exits(Exit::Incompatible)
            .assert_has("would send `lot` to `text2vec-cohere`");
        assert_eq!(world.store().count("Open"), 0);
    }
}

#[test]
#[ignore = "thorough"]
fn the_source_properties_of_a_named_vector_follow_renames_and_a_new_module() {
    let world = named_teas(&json!({"model": "small", "properties": ["name"]}));
    let patch = json!({"properties": {"name": {"name": "title"}}, "vectorConfig": {"taste": {"vectorizer": {COHERE: {}}}}});
    for verb in VERBS {
        patched(&world, &format!("{verb} --revectorize"), &patch).succeeds();
        let made = world.store().definition("New").unwrap();
        assert_eq!(
            made["vectorConfig"]["taste"]["vectorizer"],
            json!({COHERE: {"properties": ["title"]}})
        );
        refused(
            &world,
            verb,
            &json!({"properties": {"name": null}}),
            Exit::Usage,
            "the patch drops `name`, which",
        );

        let sibling = json!({"vectorConfig": {"look": {"vectorizer": {OLLAMA: {}}, "vectorIndexType": "hnsw"}}});
        patched(&world, &format!("{verb} --revectorize"), &sibling).succeeds();
        let made = world.store().definition("New").unwrap();
        assert_eq!(
            made["vectorConfig"]["look"]["vectorizer"][OLLAMA]["properties"],
            json!(["name"])
        );

        let second = json!({"vectorConfig": {"smell": {"vectorizer": {COHERE: {}}, "vectorIndexType": "hnsw"}}});
        refused(
            &world,
            verb,
            &second,
            Exit::Declined,
            "would compute the vectors `smell` of 1 object from `name`\n",
        );
    }
}

#[test]
#[ignore = "thorough"]
fn a_model_in_the_place_for_the_unnamed_vector_is_refused_with_the_patch_for_the_named_one() {
    let world = named_teas(&json!({"model": "small"}));
    let patch = json!({"moduleConfig": {OLLAMA: {"model": "large"}}});
    for verb in VERBS {
        let words = format!("{verb} --revectorize");
        let ended = refused(&world, &words, &patch, Exit::Usage, "which no vector uses");
        let ended = patched(&world, &words, &patch_after(&ended, "use the patch ")).succeeds();
        ended.assert_has("computes the vectors `taste` of 1 object from `blurb`, `name`");
        assert_eq!(vectors(&world, "New"), []);
    }
}

#[test]
#[ignore = "thorough"]
fn a_missing_or_wrong_key_of_the_vectorizer_stops_the_job_and_leaves_nothing() {
    let missing = "API Key: no api key found neither in request header: X-Cohere-Api-Key nor in environment variable under COHERE_APIKEY";
    let withheld = "custom base URL \"http://127.0.0.1:9\" needs the X-Cohere-Api-Key header, or list it in MODULES_ALLOWED_BASE_URLS";
    let wrong = "connection to Cohere failed with status: 401 error: invalid api token";
    let world = teas();
    let patch = json!({"vectorizer": COHERE});
    for (said, hint) in [
        (missing, "--header X-Cohere-Api-Key=@"),
        (withheld, "--header X-Cohere-Api-Key=@"),
        (wrong, "--header <NAME>=@"),
    ] {
        for verb in VERBS {
            let words = format!("{verb} --revectorize --resume");
            world
                .sandbox
                .faults()
                .fail_object(id(1), ObjectFault::Says(said));
            patched(&world, &words, &patch)
                .exits(Exit::Incompatible)
                .assert_has(hint);
            assert_eq!(
                (world.store().definition("New"), world.unfinished()),
                (None, None)
            );
            world.sandbox.faults().clear_object(id(1));
            world
                .run(&format!("{words} --schema-patch patch.json"))
                .succeeds();
            assert_eq!(world.store().count("New"), 1);
            std::fs::remove_dir_all(world.state_dir()).unwrap();
        }
    }
}

#[test]
fn another_server_gets_the_headers_for_the_target_and_not_those_of_the_source() {
    let world = teas();
    let target = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = target.local_addr().unwrap();
    let running = world.start(&format!(
        "col copy Old Old --target-url http://{address} --header X-Source=a --target-header X-Cohere-Api-Key=b"
    ));
    let lines = BufReader::new(target.accept().unwrap().0)
        .lines()
        .map(Result::unwrap);
    let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()))
        .join("\n")
        .to_lowercase();
    running.signal(Signal::KILL);
    running.wait();
    assert!(
        head.contains("x-cohere-api-key: b") && !head.contains("x-source"),
        "{head}"
    );
}

#[test]
#[ignore = "thorough"]
fn a_drill_needs_no_generative_module_and_a_restore_hints_the_patch_without_it() {
    for module in ["generative-ollama", "reranker-cohere"] {
        let first = World::new(Settings {
            modules: vec![module.to_owned()],
            ..Settings::default()
        });
        let schema = json!({"class": "Old", "vectorConfig": {"default": plain_vector()}, "moduleConfig": {module: {"model": "small"}}});
        let object =
            json!({"id": id(1).to_string(), "properties": {}, "vectors": {"default": [1, 0]}});
        write(
            &first,
            "old.json",
            &json!({"schema": schema, "objects": [object]}),
        );
        first.run("col restore old.json").succeeds();
        let second = World::new(Settings::default());
        first
            .run(&format!("col backup Old -o {}", second.at("out")))
            .succeeds();
        second.run("backups drill --from out").succeeds();
        let ended = refused(&second, VERBS[1], &json!({}), Exit::Incompatible, module);
        let patch = patch_after(&ended, "a file that holds ");
        assert_eq!(patch, json!({"moduleConfig": {module: null}}));
        patched(&second, &format!("{} --verify", VERBS[1]), &patch).succeeds();
        assert_eq!(second.store().dump("New"), first.store().dump("Old"));
    }
}
