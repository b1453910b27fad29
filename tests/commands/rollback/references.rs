//! References in a collection that exists.

use elysiactl::sandbox::{Activity, Fault, Rule, Settings, When, sample_definition, sample_id};
use serde_json::{Value, json};
use support::program::{Exit, Moment, World};

use super::{WRITE, back_up, import};

fn referring_to(at: usize) -> Value {
    json!({"next": [{"beacon": format!("weaviate://localhost/Article/{}", sample_id("Article", 1, at))}]})
}

/// `Article`, whose objects have a title and may refer to each other.
fn linked() -> World {
    let world = World::new(Settings::default());
    let mut definition = sample_definition("Article");
    definition["properties"] =
        json!([{"name": "next", "dataType": ["Article"]}, {"name": "title", "dataType": ["text"]}]);
    world.store().create(&definition).unwrap();
    world
}

fn delete(world: &World, numbers: &[usize]) {
    for at in numbers {
        world
            .store()
            .put("Article", "", sample_id("Article", 1, *at), None);
    }
}

fn refers_to(world: &World, from: usize, to: usize) -> bool {
    let object = world
        .store()
        .object("Article", "", sample_id("Article", 1, from));
    object
        .unwrap()
        .properties
        .contains(&sample_id("Article", 1, to).to_string())
}

/// The start of a command that writes the current objects of `Article` back into it, from an archive or from a collection.
pub(super) fn kept_in(source: &str, world: &World) -> String {
    if source == "archive" {
        return back_up(world, "--workers 1");
    }
    world.run("col copy Article Kept").succeeds();
    "col copy Kept Article".to_owned()
}

const OVERWRITES: [(&str, &str); 3] = [
    ("archive", "--replace"),
    ("archive", "--merge"),
    ("collection", "--merge"),
];

#[test]
fn references_are_put_back_for_several_objects_at_a_time() {
    let world = linked();
    let all = Vec::from_iter(1..40);
    import(&world, "", &[0], &json!({}));
    import(&world, "", &all, &referring_to(0));
    let expected = world.store().dump("Article");
    let restore = back_up(&world, "--workers 1");
    import(&world, "", &all, &json!({}));

    // The fifth request arrives while the fourth has no answer.
    let faults = world.sandbox.faults();
    let rules = [4, 5].map(|nth| {
        faults.add(Rule::new(
            "PUT",
            "/v1/objects/",
            When::Nth(nth..=nth),
            Fault::Stall(None),
        ))
    });
    let running = world.start(&format!(
        "{restore} --replace --force --workers 1 --timeout 1h"
    ));
    rules
        .into_iter()
        .for_each(|rule| world.wait_until_struck(rule));
    faults.clear();
    running.wait().succeeds();
    assert!(world.store().dump("Article") == expected);
}

#[test]
#[ignore = "thorough"]
fn an_existing_object_has_references_at_every_request_and_needs_none_of_its_own() {
    let over_rest = ("archive", "--replace --transport rest");
    for (source, flags) in OVERWRITES.into_iter().chain([over_rest]) {
        let world = linked();
        let all = Vec::from_iter(1..40);
        import(&world, "", &[0], &json!({}));
        import(&world, "", &all, &referring_to(0));
        let expected = world.store().dump("Article");
        let restore = kept_in(source, &world);
        import(&world, "", &all, &referring_to(1));
        delete(&world, &[0]);
        let before = world.writes().len();
        let store = world.store().clone();
        let (lacks, lacked) = std::sync::mpsc::channel();
        world.sandbox.on_request(move |_| {
            let objects = store.dump("Article").into_iter();
            _ = lacks.send(
                objects
                    .filter(|it| it.properties.contains("beacon"))
                    .count()
                    < 39,
            );
        });
        let ended = world
            .run(&format!("{restore} {flags} --force --batch-size 7"))
            .succeeds();
        ended.assert_has_words("0 equal (not written again), 39 overwritten");
        assert!(world.store().dump("Article") == expected);
        assert!(!lacked.try_iter().any(|it| it));
        assert!(
            !world.writes()[before..]
                .iter()
                .any(|it| it.contains("references"))
        );
    }
}

#[test]
#[ignore = "thorough"]
fn an_object_that_is_written_between_the_passes_gets_no_archived_references() {
    for (source, flags) in OVERWRITES {
        let world = linked();
        import(&world, "", &[0, 1], &json!({}));
        import(&world, "", &[2, 3, 4], &referring_to(0));
        let restore = kept_in(source, &world) + " --force --resume --workers 1 " + flags;
        delete(&world, &[2, 3, 4]);
        world.run_killed(
            &restore,
            1,
            ("POST", "/v1/batch/references"),
            Moment::Before,
        );
        import(&world, "", &[2], &json!({"title": "later"}));
        import(&world, "", &[3], &referring_to(1));

        let ended = world.run(&restore).exits(Exit::Incomplete);
        ended.assert_has_words("2 objects, such as");
        ended.assert_has_words("it has changed since the job wrote it");
        let refers_to = |from, to| refers_to(&world, from, to);
        assert!(!refers_to(2, 0) && refers_to(3, 1) && !refers_to(3, 0) && refers_to(4, 0));
    }
}

#[test]
#[ignore = "thorough"]
fn references_to_missing_objects_are_added_by_a_resume_and_by_a_cancellation() {
    let verbs = ["resume", "cancel"].into_iter();
    for (verb, (source, flags)) in verbs.flat_map(|verb| OVERWRITES.map(|it| (verb, it))) {
        let world = linked();
        import(&world, "", &[0, 1], &json!({}));
        import(&world, "", &[2, 3, 4], &referring_to(0));
        delete(&world, &[0]);
        let restore = kept_in(source, &world) + " --force --workers 1 " + flags;
        import(&world, "", &[2, 3, 4], &referring_to(1));
        world.run_killed(&restore, 1, ("PUT", "/v1/objects/"), Moment::Before);
        assert!(!refers_to(&world, 2, 0) && !refers_to(&world, 2, 1));
        import(&world, "", &[4], &json!({"title": "later"}));

        let ended = world.run(&format!("jobs {verb} {}", world.unfinished().unwrap()));
        // `--merge` alone overwrites whatever applications write.
        let is_overwritten = verb == "resume" && flags == "--merge";
        let ended = ended.exits(if verb == "cancel" || is_overwritten {
            Exit::Done
        } else {
            Exit::Incomplete
        });
        assert!(
            refers_to(&world, 2, 0) && refers_to(&world, 3, 0),
            "{ended:#?}"
        );
        assert_eq!(refers_to(&world, 4, 0), is_overwritten);
    }
}

#[test]
#[ignore = "thorough"]
fn an_object_that_refers_to_an_inactive_tenant_stays_as_it_is() {
    let world = World::new(Settings::default());
    for name in ["Author", "Article"] {
        let mut definition = sample_definition(name);
        definition["multiTenancyConfig"] = json!({"enabled": true});
        if name == "Article" {
            definition["properties"] = json!([{"name": "by", "dataType": ["Author"]}, {"name": "title", "dataType": ["text"]}]);
        }
        world.store().create(&definition).unwrap();
        world.store().add_tenant(name, "a", Activity::Hot);
    }
    world.store().fill("Author", 1, 4, 1);
    let by =
        json!([{"beacon": format!("weaviate://localhost/Author/{}", sample_id("Author", 1, 0))}]);
    import(&world, "a", &[0], &json!({"by": by}));
    let expected = world.store().dump("Article");
    let restore = back_up(&world, "");
    import(&world, "a", &[0], &json!({"by": by, "title": "spoilt"}));
    let spoilt = world.store().dump("Article");
    // The job has looked for inactive tenants by then.
    let store = world.store().clone();
    world.at_request(1, WRITE, move || {
        store.set_activity("Author", "a", Activity::Cold)
    });

    let restore = restore + " --replace --force";
    world
        .run(&restore)
        .exits(Exit::Incomplete)
        .assert_has_words("tenant not active");
    assert!(world.store().dump("Article") == spoilt);

    world.run(&restore).succeeds();
    assert!(world.store().dump("Article") == expected);
}

#[test]
fn an_object_that_is_changed_after_an_interrupted_write_is_reported_without_its_references() {
    let world = World::new(Settings::default());
    let mut definition = sample_definition("Article");
    definition["properties"] =
        json!([{"name": "next", "dataType": ["Article"]}, {"name": "title", "dataType": ["text"]}]);
    world.store().create(&definition).unwrap();
    import(&world, "", &[0], &json!({}));
    import(&world, "", &[1], &referring_to(0));
    let restore = back_up(&world, "--workers 1")
        + " --merge --on-conflict newer --force --resume --workers 1";
    world
        .store()
        .put("Article", "", sample_id("Article", 1, 1), None);
    world.run_killed(&restore, 1, WRITE, Moment::After);
    import(&world, "", &[1], &json!({"title": "later"}));
    world
        .run(&restore)
        .exits(Exit::Incomplete)
        .assert_has_words("without some of its references");
}

#[test]
#[ignore = "thorough"]
fn a_centroid_is_computed_after_the_objects_that_it_refers_to_are_overwritten() {
    let world = World::new(Settings {
        modules: vec!["ref2vec-centroid".to_owned()],
        ..Settings::default()
    });
    let beacon = |name: &str, at| json!([{"beacon": format!("weaviate://localhost/{name}/{}", sample_id(name, 1, at))}]);
    let put = |name: &str, at: usize, properties: Value, vector: Value| {
        let object = json!({"class": name, "id": sample_id(name, 1, at), "properties": properties, "vector": vector});
        let reply = support::post(
            world.sandbox.addr(),
            WRITE.1,
            &json!({"objects": [object]}).to_string(),
        );
        assert!(reply.contains("SUCCESS"), "{reply}");
    };

    let plant = json!({"class": "Plant", "vectorizer": "none", "properties": [{"name": "next", "dataType": ["Plant"]}]});
    let bed = json!({
        "class": "Bed", "vectorizer": "ref2vec-centroid",
        "moduleConfig": {"ref2vec-centroid": {"referenceProperties": ["plants"]}},
        "properties": [{"name": "plants", "dataType": ["Plant"]}],
    });
    for definition in [plant, bed] {
        let reply = support::post(world.sandbox.addr(), "/v1/schema", &definition.to_string());
        assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
    }

    let plant_all = |length: usize| {
        for at in 1..20 {
            put(
                "Plant",
                at,
                json!({"next": beacon("Plant", 0)}),
                json!([length, at]),
            );
        }
        put(
            "Bed",
            0,
            json!({"plants": beacon("Plant", 19)}),
            Value::Null,
        );
    };

    put("Plant", 0, json!({}), json!([1, 1]));
    plant_all(1);
    let expected = ["Plant", "Bed"].map(|it| world.store().dump(it));
    world.run("col backup Plant Bed -o out").succeeds();
    plant_all(2);

    let store = world.store().clone();
    let (counts, counted) = std::sync::mpsc::channel();
    world.sandbox.on_request(move |_| {
        let plants = store.dump("Plant").into_iter();
        _ = counts.send(plants.filter(|it| it.properties.contains("beacon")).count());
    });
    world
        .run("col restore --from out --all --replace --force --verify --batch-size 4")
        .succeeds();
    assert!(["Plant", "Bed"].map(|it| world.store().dump(it)) == expected);
    assert!(counted.try_iter().all(|it| it == 19));
}

#[test]
fn an_object_that_is_deleted_between_the_passes_does_not_count_as_added() {
    let world = linked();
    import(&world, "", &[0], &json!({}));
    import(&world, "", &[1, 2], &referring_to(0));
    let restore = back_up(&world, "--workers 1") + " --replace --force --workers 1 --batch-size 1";
    import(&world, "", &[1, 2], &json!({"title": "spoilt"}));
    let store = world.store().clone();
    let last = [1, 2]
        .map(|at| sample_id("Article", 1, at))
        .into_iter()
        .max();
    world.at_request(1, WRITE, move || {
        store.put("Article", "", last.unwrap(), None)
    });
    let ended = world.run(&restore).exits(Exit::Incomplete);
    ended.assert_has_words("1 overwritten, 0 kept; 0 objects added");
}

#[test]
#[ignore = "thorough"]
fn a_copy_that_may_not_add_references_says_how_to_add_them() {
    let world = linked();
    import(&world, "", &[0], &json!({}));
    import(&world, "", &[1], &referring_to(0));
    let copy = kept_in("collection", &world) + " --merge --force --on-conflict";
    import(&world, "", &[1], &json!({}));
    let ended = world.run(&format!("{copy} skip")).exits(Exit::Incomplete);
    ended.assert_has_words("--on-conflict overwrite --ids @");
    assert!(!refers_to(&world, 1, 0));
    let id = sample_id("Article", 1, 1);
    world
        .run(&format!("{copy} overwrite --ids {id}"))
        .succeeds();
    assert!(refers_to(&world, 1, 0));
}
