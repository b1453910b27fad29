//! `--on-conflict newer` compares the times at which applications wrote, not those of earlier restores.

use std::time::Duration;

use elysiactl::sandbox::sample_id;
use serde_json::json;
use support::program::World;

fn write(world: &World, at: usize, title: &str) {
    world.store().advance_clock(Duration::from_mins(2));
    let object = json!({"class": "Article", "id": sample_id("Article", 1, at), "properties": {"title": title}});
    let body = json!({"objects": [object]}).to_string();
    let reply = support::post(world.sandbox.addr(), "/v1/batch/objects", &body);
    assert!(reply.contains("SUCCESS"), "{reply}");
    world.store().advance_clock(Duration::from_mins(2));
}

#[test]
fn a_later_archive_replaces_what_an_earlier_one_has_restored() {
    let world = World::with_objects(2);
    let [monday, tuesday] = ["monday", "tuesday"].map(|day| {
        (0..2).for_each(|at| write(&world, at, day));
        let archive = world
            .run(&format!("col backup Article -o {day}"))
            .succeeds()
            .path();
        format!(
            "col restore {} --merge --force --on-conflict newer --verify",
            archive.display()
        )
    });
    for object in world.store().dump("Article") {
        world.store().put("Article", "", object.id, None);
    }
    world.run(&monday).succeeds();
    write(&world, 1, "today");
    for restore in [&tuesday, &monday] {
        world.run(restore).succeeds();
        for (at, title) in ["tuesday", "today"].into_iter().enumerate() {
            let found = world
                .store()
                .object("Article", "", sample_id("Article", 1, at))
                .unwrap();
            assert!(found.properties.contains(title), "{found:?}");
        }
    }
}
