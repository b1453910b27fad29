//! References in a collection that exists.

use elysiactl::sandbox::{Fault, Rule, Settings, When, sample_definition, sample_id};
use serde_json::{Value, json};
use support::program::World;

use super::{back_up, import};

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
