//! `--all --replace` on a server that its own backup has put back to an earlier state, and the order of `--all`.

use elysiactl::sandbox::Activity;
use support::program::{Exit, Moment, World};

use super::shop::{NIGHT, contents, counts, new_machine, plain, shop};

const CORRECT: &str = "col restore --all --from out --replace --force --verify --resume";

fn add_property(world: &World, name: &str) {
    let body = r#"{"name": "added", "dataType": ["text"]}"#;
    let reply = support::post(
        world.sandbox.addr(),
        &format!("/v1/schema/{name}/properties"),
        body,
    );
    assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
}

#[test]
#[ignore = "thorough"]
fn everything_that_still_differs_is_named() {
    let world = shop();
    world.run(NIGHT).succeeds();
    assert!(!world.run(CORRECT).succeeds().stderr.contains("stay"));
    world
        .store()
        .set_activity("Customer", "east", Activity::Cold);
    world.store().set_activity("Order", "west", Activity::Hot);
    world.store().fill("Old", 1, 4, 1);
    world.store().add_alias("Former", "Note");
    let ended = world.run(CORRECT).succeeds();
    ended.assert_says("`Customer` stay inactive, although they are active in the archive: east");
    ended.assert_says("`Order` stay active, although they are inactive in the archive: west");
    ended.assert_says("collections are not in the backup, and stay on the server: Old\n");
    ended.assert_says("aliases are not in the backup, and stay on the server: Former (of Note)\n");
}

#[test]
#[ignore = "thorough"]
fn a_changed_schema_stops_only_the_linked_collections() {
    for (changed, linked) in [("Customer", "Order"), ("Order", "Customer")] {
        let world = shop();
        let own_backup = world.store().snapshot();
        add_property(&world, changed);
        world.store().fill("Note", 2, 4, 2);
        world.run(NIGHT).succeeds();
        let expected = contents(&world);
        world.store().restore(&own_backup);
        let ended = world.run(CORRECT).exits(Exit::Incompatible);
        ended.assert_says(&format!(
            "`{linked}` is not replaced, because references link it to `{changed}`"
        ));
        assert_eq!(world.store().count("Note"), 12);
        world.run(&format!("{CORRECT} --force-schema")).succeeds();
        assert_eq!(contents(&world), expected);
    }
}

#[test]
fn a_moved_alias_stops_only_its_collection() {
    let world = plain(&["New", "Old"]);
    world.store().add_alias("Live", "New");
    world.run(NIGHT).succeeds();
    world.store().add_alias("Live", "Old");
    for name in ["New", "Old"] {
        world.store().fill(name, 1, 4, 2);
    }
    world
        .run(CORRECT)
        .exits(Exit::Usage)
        .assert_says("point it to `New` with `curl -X PUT");
    assert_eq!(counts(&world), "New=11 Old=10");
}

#[test]
fn the_smallest_collection_comes_back_first() {
    let world = plain(&["Large"]);
    world.store().fill("Small", 1, 4, 1);
    world.run(NIGHT).succeeds();
    let new = new_machine(&world).over_rest();
    let restore = "col restore --all --from out --workers 1 --resume";
    new.run_killed(restore, 1, ("POST", "/v1/batch/objects"), Moment::After);
    assert_eq!(counts(&new), "Large=0 Small=1");
    new.run(restore).succeeds();
    assert_eq!(contents(&new), contents(&world));
}
