//! A merge appends the references of the objects that it has added, and neither doubles nor loses one.

use std::time::Duration;

use elysiactl::sandbox::{Activity, Dumped, Fault, Rule, Settings, Store, When};
use serde_json::{Value, json};
use support::program::{Ended, Exit, Moment, World};
use support::sample;
use uuid::Uuid;

use super::WRITE;
use super::references::kept_in;

const APPEND: (&str, &str) = ("POST", "/v1/batch/references");
/// The objects that each added object refers to.
const TARGETS: [u128; 3] = [1, 2, 3];
/// The first added object. Those before it exist in the target, and have no references.
const ADDED: u128 = 5;

fn properties(title: &str, targets: &[u128]) -> Value {
    let beacon = |id: &u128| json!({"beacon": format!("weaviate://localhost/Article/{}", Uuid::from_u128(*id))});
    if targets.is_empty() {
        return json!({"title": title});
    }
    json!({"next": Value::from_iter(targets.iter().map(beacon)), "title": title})
}

/// Changes the object [`ADDED`] as an application does.
fn change(store: &Store, title: &str, targets: &[u128]) {
    let id = Uuid::from_u128(ADDED);
    let mut object = (*store.object("Article", "", id).unwrap()).clone();
    object.properties = properties(title, targets).to_string().into();
    object.updated += 1;
    store.put("Article", "", id, Some(object));
}

/// `Article`, which has lost its objects with references, and the merge that adds them again.
struct Scene {
    world: World,
    merge: String,
    expected: Vec<Dumped>,
}

impl Scene {
    fn new(source: &str, added: u128) -> Self {
        Scene::with_schema(source, added, json!({}))
    }

    /// With tenants, the objects are in the tenant `a`.
    fn with_schema(source: &str, added: u128, mut schema: Value) -> Self {
        let world = World::new(Settings::default());
        schema["class"] = json!("Article");
        schema["properties"] = json!([{"name": "next", "dataType": ["Article"]}, {"name": "title", "dataType": ["text"]}]);
        world.store().create(&schema).unwrap();
        let mut tenant = "";
        if schema["multiTenancyConfig"].is_object() {
            tenant = "a";
            world.store().add_tenant("Article", tenant, Activity::Hot);
        }

        let mut rows = String::new();
        for (ids, targets) in [(1..ADDED, &[][..]), (ADDED..ADDED + added, &TARGETS[..])] {
            let object = |id: u128| json!({"class": "Article", "tenant": tenant, "id": Uuid::from_u128(id), "properties": properties("ours", targets), "vector": [1, id]});
            let objects = Vec::from_iter(ids.map(object));
            rows.extend(objects.iter().rev().map(|it| format!("{it}\n")));
            let reply = support::post(
                world.sandbox.addr(),
                WRITE.1,
                &json!({"objects": objects}).to_string(),
            );
            assert!(!reply.contains("FAILED"), "{reply}");
        }

        let start = if source == "file" {
            std::fs::write(world.at("rows.jsonl"), rows).unwrap();
            "col restore rows.jsonl --name Article".to_owned()
        } else {
            kept_in(source, &world)
        };

        // A copy reads objects that were just written once more.
        world.store().advance_clock(Duration::from_mins(10));
        let expected = world.store().dump("Article");
        for id in ADDED..ADDED + added {
            world
                .store()
                .put("Article", tenant, Uuid::from_u128(id), None);
        }

        let merge = start + " --merge --force --resume --workers 1";
        Scene {
            world,
            merge,
            expected,
        }
    }

    fn run(&self, flags: &str) -> Ended {
        self.world.run(format!("{} {flags}", self.merge).trim_end())
    }

    fn replaced_lists(&self) -> usize {
        self.world.sandbox.count("PUT", "/v1/objects/")
    }

    /// The objects that [`ADDED`] refers to.
    fn targets(&self, tenant: &str) -> Vec<u128> {
        let object = self
            .world
            .store()
            .object("Article", tenant, Uuid::from_u128(ADDED));
        let properties: Value = serde_json::from_str(&object.unwrap().properties).unwrap();
        let references = properties["next"].as_array().into_iter().flatten();
        let ids = references.filter_map(|it| it["beacon"].as_str()?.rsplit('/').next());
        ids.map(|id| Uuid::parse_str(id).unwrap().as_u128())
            .collect()
    }

    #[track_caller]
    fn assert_exact(&self) {
        assert_eq!(self.world.store().dump("Article"), self.expected);
    }
}

/// The number of all requests of a merge that adds this many objects, and replaces no list.
fn requests_of_merge(source: &str, flags: &str, added: u128) -> usize {
    let scene = Scene::new(source, added);
    let before = scene.world.sandbox.requests().len();
    scene.run(flags).succeeds();
    scene.assert_exact();
    assert_eq!(scene.replaced_lists(), 0, "{source} {flags}");
    assert!(scene.world.sandbox.count(APPEND.0, APPEND.1) <= 20);
    scene.world.sandbox.requests().len() - before
}

#[test]
fn a_merge_replaces_no_list_of_an_added_object() {
    requests_of_merge("archive", "", 20);
}

#[test]
#[ignore = "thorough"]
fn the_requests_for_references_grow_with_the_batches() {
    for (source, flags) in [
        ("archive", "--on-conflict skip --verify"),
        ("collection", "--on-conflict newer --verify"),
        ("file", "--verify"),
    ] {
        let [few, many] = [60, 600].map(|added| requests_of_merge(source, flags, added));
        assert!(many <= few + 60, "{source}: {few} and {many}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_change_between_the_passes_is_kept_and_no_reference_is_doubled() {
    for (source, title, theirs, code, expected) in [
        ("archive", "later", &[][..], Exit::Incomplete, &[][..]),
        ("archive", "ours", &[4], Exit::Incomplete, &[4]),
        ("archive", "ours", &[1], Exit::Incomplete, &[1]),
        ("archive", "ours", &TARGETS, Exit::Done, &TARGETS),
        ("collection", "later", &[], Exit::Incomplete, &[]),
        ("collection", "ours", &TARGETS, Exit::Done, &TARGETS),
        ("file", "ours", &[1], Exit::Done, &TARGETS),
    ] {
        let scene = Scene::new(source, 3);
        let store = scene.world.store().clone();
        let once = std::sync::Once::new();
        scene.world.sandbox.on_request(move |_| {
            if store.count("Article") == 7 {
                once.call_once(|| change(&store, title, theirs));
            }
        });
        scene.run("").exits(code);
        assert_eq!(scene.targets(""), expected, "{source} {title} {theirs:?}");
        assert_eq!(scene.replaced_lists(), usize::from(code == Exit::Done));
    }
}

#[test]
fn a_reference_that_is_added_during_the_append_is_neither_doubled_nor_lost() {
    for (theirs, code, expected) in [
        (2, Exit::Done, &TARGETS[..]),
        (4, Exit::Incomplete, &[4, 1, 2, 3]),
    ] {
        let scene = Scene::new("archive", 3);
        let store = scene.world.store().clone();
        scene
            .world
            .at_request(1, APPEND, move || change(&store, "ours", &[theirs]));
        scene.run("").exits(code);
        assert_eq!(scene.targets(""), expected);
    }
}

#[test]
fn a_list_that_a_crash_of_the_server_has_cut_short_is_completed() {
    let scene = Scene::new("archive", 3);
    let store = scene.world.store().clone();
    scene
        .world
        .at_request(1, APPEND, move || change(&store, "ours", &[1, 2]));
    let faults = scene.world.sandbox.faults();
    let crash = faults.add(Rule::new(
        APPEND.0,
        APPEND.1,
        When::Always,
        Fault::ResetBefore,
    ));
    scene.run("").succeeds();
    assert_eq!(faults.struck(crash), 1);
    scene.assert_exact();
}

#[test]
fn a_resume_completes_a_list_that_was_cut_short_and_keeps_any_other_change() {
    for (found, code, expected) in [
        (&[1, 2][..], Exit::Done, &TARGETS[..]),
        (&[1, 4], Exit::Incomplete, &[1, 4]),
    ] {
        let scene = Scene::new("archive", 3);
        scene
            .world
            .run_killed(&scene.merge, 1, APPEND, Moment::Before);
        change(scene.world.store(), "ours", found);
        scene.run("").exits(code);
        assert_eq!(scene.targets(""), expected);
    }
}

#[test]
fn a_refused_reference_is_not_reported_as_the_change_of_an_application() {
    let scene = Scene::with_schema(
        "archive",
        1,
        json!({"multiTenancyConfig": {"enabled": true}}),
    );
    let store = scene.world.store().clone();
    scene.world.at_request(1, APPEND, move || {
        store.put("Article", "a", Uuid::from_u128(2), None)
    });
    let ended = scene.run("");
    assert_ne!(ended.code, Some(0));
    ended.assert_has_words("the server refuses");
    assert_eq!(scene.targets("a"), [1, 3]);
}

#[test]
#[ignore = "thorough"]
fn lists_are_replaced_with_a_checkpoint_and_with_indexes_that_an_append_misses() {
    for (indexes, flags) in [
        (json!({}), "--checkpoint ./shared"),
        (json!({"indexNullState": true}), ""),
        (json!({"indexTimestamps": true}), ""),
    ] {
        let schema = json!({"invertedIndexConfig": indexes});
        let scene = Scene::with_schema("archive", 3, schema);
        scene.run(flags).succeeds();
        scene.assert_exact();
        assert_eq!(scene.replaced_lists(), 3);
    }
}

#[test]
#[ignore = "thorough"]
fn references_are_exact_after_a_kill_or_a_lost_reply_at_any_request() {
    const FLAGS: &str = "--on-conflict skip --batch-size 6";
    for (row, source) in ["archive", "collection", "file"].into_iter().enumerate() {
        let requests = requests_of_merge(source, FLAGS, 6);
        let anywhere = sample::of_row(row, 60, 1..requests).map(|it| (it as u64, ("", "")));
        for (number, (method, path)) in anywhere.chain([(1, APPEND)]) {
            for kill in [None, Some(Moment::Before), Some(Moment::After)] {
                let scene = Scene::new(source, 6);
                if let Some(moment) = kill {
                    let words = format!("{} {FLAGS}", scene.merge);
                    scene
                        .world
                        .run_killed(&words, number, (method, path), moment);
                } else {
                    scene.world.sandbox.faults().add(Rule {
                        path: path.to_owned(),
                        ..Rule::any(When::Nth(number..=number), Fault::ResetAfter)
                    });
                }
                scene.run(FLAGS).succeeds();
                scene.assert_exact();
            }
        }
    }
}
