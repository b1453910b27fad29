//! After the switch of its alias, the target of a move belongs to the applications.

use elysiactl::sandbox::sample_id;
use support::program::{Moment, World};

#[test]
fn a_move_that_is_resumed_after_its_switch_mends_no_finished_write() {
    let world = World::with_objects(3);
    let alias = r#"{"alias": "Live", "class": "Article"}"#;
    support::send(world.sandbox.addr(), "POST", "/v1/aliases", alias);
    let store = world.store().clone();
    world.at_request(1, ("PUT", "/v1/schema/Article/shards"), move || {
        let first = store.object("Article", "", store.dump("Article")[0].id);
        store.put(
            "Article",
            "",
            sample_id("Article", 7, 0),
            first.as_deref().cloned(),
        );
    });
    let words =
        "col copy Article Next --block-writes --switch-alias Live --drain 1ms --force --resume";
    world.run_killed(words, 1, ("PUT", "/v1/aliases/"), Moment::After);
    world.run(words).succeeds();
    assert_eq!(world.store().dump("Next").len(), 4);
    assert!(
        world
            .sandbox
            .requests()
            .iter()
            .all(|it| it.method != "PATCH")
    );
}
