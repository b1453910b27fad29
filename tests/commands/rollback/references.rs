//! References in a collection that exists.

use elysiactl::sandbox::{Activity, Fault, Rule, Settings, When, sample_definition, sample_id};
use serde_json::{Value, json};
use support::program::{Moment, World};

use super::{WRITE, assert_says, back_up, import};

fn referring_to(at: usize) -> Value {
    json!({"next": [{"beacon": format!("weaviate://localhost/Article/{}", sample_id("Article", 1, at))}]})
}

/// `Article`, whose objects have a title and may refer to each other.
fn linked() -> World {
    let (world, mut definition) = (
        World::new(Settings::default()),
        sample_definition("Article"),
    );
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

#[test]
fn references_are_put_back_for_several_objects_at_a_time() {
    let (world, all) = (linked(), Vec::from_iter(1..40));
    import(&world, "", &[0], &json!({}));
    import(&world, "", &all, &referring_to(0));
    let (expected, restore) = (
        world.store().dump("Article"),
        back_up(&world, "--workers 1"),
    );
    delete(&world, &all);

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
    running.wait().with(0);
    assert!(world.store().dump("Article") == expected);
}

#[test]
fn an_existing_object_has_references_at_every_request_and_needs_none_of_its_own() {
    for flags in ["--replace", "--merge", "--replace --transport grpc"] {
        let (world, all) = (linked(), Vec::from_iter(1..40));
        import(&world, "", &[0], &json!({}));
        import(&world, "", &all, &referring_to(0));
        let (expected, restore) = (world.store().dump("Article"), back_up(&world, ""));
        import(&world, "", &all, &referring_to(1));
        delete(&world, &[0]);
        let (store, (lacks, lacked)) = (world.store().clone(), std::sync::mpsc::channel());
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
            .with(0);
        assert_says(&ended, "0 equal (not written again), 39 overwritten");
        assert!(world.store().dump("Article") == expected);
        assert!(!lacked.try_iter().any(|it| it));
        assert!(!world.writes().iter().any(|it| it.contains("references")));
    }
}

#[test]
fn an_object_that_is_written_between_the_passes_gets_no_archived_references() {
    for flags in ["--replace", "--merge"] {
        let world = linked();
        import(&world, "", &[0, 1], &json!({}));
        import(&world, "", &[2, 3, 4], &referring_to(0));
        let restore = back_up(&world, "") + " --force --resume --workers 1 " + flags;
        delete(&world, &[2, 3, 4]);
        world.run_killed(&restore, 1, ("PUT", "/v1/objects/"), Moment::Before);
        import(&world, "", &[2], &json!({"title": "later"}));
        import(&world, "", &[3], &referring_to(1));

        assert_says(
            &world.run(&restore).with(3),
            "without their references: 2 objects",
        );
        let refers_to = |from, to| refers_to(&world, from, to);
        assert!(!refers_to(2, 0) && refers_to(3, 1) && !refers_to(3, 0) && refers_to(4, 0));
    }
}

#[test]
fn references_to_missing_objects_are_added_by_a_resume_and_by_a_cancellation() {
    for verb in ["resume", "cancel"] {
        let world = linked();
        import(&world, "", &[0, 1], &json!({}));
        import(&world, "", &[2, 3, 4], &referring_to(0));
        delete(&world, &[0]);
        let restore = back_up(&world, "--workers 1") + " --replace --force --workers 1";
        import(&world, "", &[2, 3, 4], &referring_to(1));
        world.run_killed(&restore, 1, ("PUT", "/v1/objects/"), Moment::Before);
        assert!(!refers_to(&world, 2, 0) && !refers_to(&world, 2, 1));
        import(&world, "", &[4], &json!({"title": "later"}));

        let ended = world.run(&format!("jobs {verb} {}", world.unfinished().unwrap()));
        let ended = ended.with(if verb == "resume" { 3 } else { 0 });
        assert!(
            refers_to(&world, 2, 0) && refers_to(&world, 3, 0),
            "{ended:#?}"
        );
        assert!(!refers_to(&world, 4, 0));
    }
}

#[test]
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
    let (expected, restore) = (world.store().dump("Article"), back_up(&world, ""));
    import(&world, "a", &[0], &json!({"by": by, "title": "spoilt"}));
    let spoilt = world.store().dump("Article");
    world.store().set_activity("Author", "a", Activity::Cold);

    let restore = restore + " --replace --force";
    assert_says(&world.run(&restore).with(3), "tenant not active");
    assert!(world.store().dump("Article") == spoilt);
    world.store().set_activity("Author", "a", Activity::Hot);
    world.run(&restore).with(0);
    assert!(world.store().dump("Article") == expected);
}

#[test]
fn an_object_that_is_changed_after_an_interrupted_write_is_reported_without_its_references() {
    let (world, mut definition) = (
        World::new(Settings::default()),
        sample_definition("Article"),
    );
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
    assert_says(
        &world.run(&restore).with(3),
        "without some of its references",
    );
}
