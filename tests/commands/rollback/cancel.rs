//! `jobs cancel` repairs what it can, and says truly what stays.

use elysiactl::sandbox::{Activity, Settings, Store, sample_definition};
use serde_json::json;
use support::program::{Ended, Exit, Moment, World};

use super::{WRITE, back_up, import, with_tenants};

fn cancel(world: &World) -> Ended {
    let job = world.unfinished().unwrap();
    world.run(&format!("jobs cancel {job}")).succeeds()
}

#[test]
fn the_interrupted_batch_of_a_replace_is_indexed() {
    let world = World::with_objects(10);
    let expected = world.store().dump("Article");
    let restore = back_up(&world, "--workers 1");
    import(&world, "", &[0, 1, 2], &json!({"title": "spoilt"}));
    world.run_killed(
        &format!("{restore} --replace --force --workers 1"),
        2,
        WRITE,
        Moment::After,
    );
    assert!(!world.store().unfindable("Article").is_empty());
    cancel(&world).assert_has_words("indexed again in `Article`");
    support::assert_findable(world.store(), "Article", "the cancellation");
    assert!(world.store().dump("Article") == expected);
}

#[test]
fn objects_without_their_references_are_announced() {
    let world = World::new(Settings::default());
    let mut definition = sample_definition("Article");
    definition["properties"] =
        json!([{"name": "next", "dataType": ["Article"]}, {"name": "title", "dataType": ["text"]}]);
    world.store().create(&definition).unwrap();
    import(&world, "", &[0], &json!({}));
    let restore = back_up(&world, "");
    world.run("col clear Article --force").succeeds();
    world.run_killed(
        &format!("{restore} --replace --force"),
        1,
        WRITE,
        Moment::After,
    );
    cancel(&world).assert_has_words("may lack their references");
}

#[test]
fn a_collection_that_was_never_created_is_not_called_kept() {
    let world = World::with_objects(3);
    let restore = back_up(&world, "") + " --name Copy";
    for words in [&restore, "col copy Article Copy"] {
        world.run_killed(words, 1, ("POST", "/v1/schema"), Moment::Before);
        let ended = cancel(&world);
        ended.assert_has_words("collection `Copy` does not exist");
        assert!(!ended.stderr.contains("is kept"), "{ended:#?}");
        assert!(!ended.stderr.contains("col check"), "{ended:#?}");
    }
}

#[test]
fn the_interrupted_batch_of_a_copy_is_indexed() {
    let world = World::with_objects(10);
    let copy = "col copy Article Copy --workers 1 --transport rest";
    world.run_killed(copy, 1, WRITE, Moment::After);
    assert!(!world.store().unfindable("Copy").is_empty());
    cancel(&world).assert_has_words("indexed again in `Copy`");
    support::assert_findable(world.store(), "Copy", "the cancellation");
    world.assert_equal("Article", "Copy");
}

#[test]
fn a_refused_resume_does_not_deny_the_writes_of_its_job() {
    let world = with_tenants();
    let restore = back_up(&world, "") + " --merge --force --resume --workers 1";
    import(&world, "a", &[0], &json!({"title": "spoilt"}));
    world.run_killed(&restore, 1, WRITE, Moment::After);
    world.store().set_activity("Article", "b", Activity::Frozen);
    let ended = world.run(&restore).exits(Exit::TargetRefused);
    assert!(!ended.stderr.contains("nothing was written"), "{ended:#?}");
}

#[test]
fn a_cancelled_restore_of_everything_has_one_hint_and_a_check_that_reaches_its_server() {
    let world = World::with_objects(3);
    world.store().fill("Author", 3, 4, 2);
    world.run("col backup --all -o all").succeeds();
    world.store().restore(&Store::new().snapshot());
    let restore = "col restore --all --from all --workers 1";
    world.run_killed(restore, 1, WRITE, Moment::After);
    let ended = cancel(&world);
    ended.assert_has_words("partly restored: Article, Author; to add");
    assert_eq!(ended.stderr.matches("--merge").count(), 1, "{ended:#?}");
    let url = world.sandbox.url();
    let grpc = world.sandbox.grpc_url();
    ended.assert_has_words(&format!(
        "col check Article Author --url {url} --grpc-url {grpc}"
    ));
    world
        .run(&format!("{restore} --merge --on-conflict skip --force"))
        .succeeds();
    assert_eq!(
        ["Article", "Author"].map(|it| world.store().count(it)),
        [3, 3]
    );
}
