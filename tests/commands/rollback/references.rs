//! References in a collection that exists.

use elysiactl::sandbox::{Fault, Rule, Settings, When, sample_definition, sample_id};
use serde_json::{Value, json};
use support::program::{Moment, World};

use super::{WRITE, assert_says, back_up, import};

fn referring_to(at: usize) -> Value {
    json!({"next": [{"beacon": format!("weaviate://localhost/Article/{}", sample_id("Article", 1, at))}]})
}

#[test]
fn references_are_put_back_for_several_objects_at_a_time() {
    let (world, mut definition) = (
        World::new(Settings::default()),
        sample_definition("Article"),
    );
    definition["properties"] = json!([{"name": "next", "dataType": ["Article"]}]);
    world.store().create(&definition).unwrap();
    import(&world, "", &[0], &json!({}));
    import(&world, "", &Vec::from_iter(1..40), &referring_to(0));
    let (expected, restore) = (
        world.store().dump("Article"),
        back_up(&world, "--workers 1"),
    );
    import(&world, "", &[100], &json!({}));
    import(&world, "", &Vec::from_iter(0..40), &referring_to(100));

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
fn an_object_that_is_written_between_the_passes_gets_no_archived_references() {
    for flags in ["--replace", "--merge"] {
        let (world, mut definition) = (
            World::new(Settings::default()),
            sample_definition("Article"),
        );
        definition["properties"] = json!([{"name": "next", "dataType": ["Article"]}, {"name": "title", "dataType": ["text"]}]);
        world.store().create(&definition).unwrap();
        import(&world, "", &[0, 1], &json!({}));
        import(&world, "", &[2, 3, 4], &referring_to(0));
        let restore = back_up(&world, "") + " --force --resume --workers 1 " + flags;
        import(&world, "", &[2, 3, 4], &json!({"title": "spoilt"}));
        world.run_killed(&restore, 1, ("PUT", "/v1/objects/"), Moment::Before);
        import(&world, "", &[2], &json!({"title": "later"}));
        import(&world, "", &[3], &referring_to(1));

        assert_says(
            &world.run(&restore).with(3),
            "references not written: those of 2 objects",
        );
        let refers_to = |from, to| {
            let object = world
                .store()
                .object("Article", "", sample_id("Article", 1, from));
            object
                .unwrap()
                .properties
                .contains(&sample_id("Article", 1, to).to_string())
        };
        assert!(!refers_to(2, 0) && refers_to(3, 1) && !refers_to(3, 0) && refers_to(4, 0));
    }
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
