//! Searches find every object after a job has ended with 0, whatever interrupted it or its mending.

use elysiactl::sandbox::{
    Dumped, Fault, Object, ObjectFault, Rule, Settings, Store, When, sample_definition, sample_id,
};
use serde_json::{Value, json};
use support::program::{Exit, Moment, World};

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const PATCH: (&str, &str) = ("PATCH", "/v1/objects/");
const FLUSH: (&str, &str) = ("DELETE", "/v1/batch/objects");
const SMALL: &str = "--batch-size 10 --workers 1";
const MOVE: &str = "col copy Article Copy --block-writes --switch-alias Live --drain 1ms";

/// `Article` with 30 objects, and the command that restores it as `Copy`.
fn world_with(settings: Value, dimensions: usize, store: Store) -> (World, String) {
    let mut definition = sample_definition("Article");
    for (name, value) in settings.as_object().unwrap() {
        definition[name] = value.clone();
    }
    store.create(&definition).unwrap();
    store.fill("Article", 30, dimensions, 1);
    let world = World::over(Settings::default(), store);
    let archive = world.run("col backup Article -o out").succeeds().path();
    let restore = format!("col restore {} --name Copy {SMALL}", archive.display());
    (world, restore)
}

fn world() -> (World, String) {
    world_with(json!({}), 4, Store::new())
}

fn cut(world: &World, number: u64, (method, path): (&str, &str)) {
    let rule = Rule::new(method, path, When::Nth(number..=number), Fault::ResetAfter);
    world.sandbox.faults().add(rule);
}

fn first(store: &Store, count: usize) -> Vec<uuid::Uuid> {
    store
        .dump("Article")
        .iter()
        .take(count)
        .map(|it| it.id)
        .collect()
}

/// The server loses three acknowledged vectors before the last stage.
fn lose_vectors(world: &World, node: Option<usize>) {
    let store = world.store().clone();
    world.at_request(1, FLUSH, move || {
        store.unindex("Copy", "", &first(&store, 3), node)
    });
}

fn altered(world: &World) -> Vec<Dumped> {
    let source = world.store().dump("Article");
    let mut copy = world.store().dump("Copy");
    copy.retain(|it| !source.contains(it));
    copy
}

fn patches(world: &World) -> usize {
    world
        .writes()
        .iter()
        .filter(|it| it.starts_with("PATCH"))
        .count()
}

#[track_caller]
fn assert_usable(world: &World) {
    assert_eq!(world.store().dump("Copy"), world.store().dump("Article"));
    assert_eq!(world.store().unfindable("Copy"), []);
}

#[test]
#[ignore = "thorough"]
fn a_batch_in_doubt_is_repeated_in_batches_even_if_the_repetition_is_cut() {
    for second_cut in [2, 3, 4] {
        let (world, restore) = world();
        cut(&world, 2, BATCH);
        cut(&world, second_cut, BATCH);
        world.run(&restore).succeeds();
        assert_usable(&world);
        assert_eq!(patches(&world), 0);
    }
}

#[test]
#[ignore = "thorough"]
fn resume_and_cancel_put_nudged_vectors_back() {
    for (flags, next) in [
        ("", "resume"),
        ("", "cancel"),
        ("--merge --force --on-conflict skip", "resume"),
    ] {
        let (world, restore) = world();
        cut(&world, 2, BATCH);
        world.run_killed(&format!("{restore} {flags}"), 3, BATCH, Moment::After);
        assert_eq!(altered(&world).len(), 10);
        world
            .run(&format!("jobs {next} {}", world.unfinished().unwrap()))
            .succeeds();
        assert_eq!(altered(&world), []);
        assert_eq!(world.store().unfindable("Copy"), []);
    }
}

#[test]
#[ignore = "thorough"]
fn a_merge_after_a_lost_journal_mends_equal_objects_although_it_is_killed() {
    for (number, moment) in [
        (1, Moment::After),
        (11, Moment::Before),
        (11, Moment::After),
    ] {
        let (world, restore) = world();
        world.run_killed(&restore, 3, BATCH, Moment::After);
        assert_eq!(world.store().unfindable("Copy").len(), 10);
        std::fs::remove_dir_all(world.state_dir()).unwrap();
        let merge = format!("{restore} --merge --force --resume");
        assert_eq!(world.run_killed(&merge, number, PATCH, moment).code, None);
        assert_eq!(world.store().count("Copy"), 30);
        world.run(&merge).succeeds();
        assert_usable(&world);
    }
}

#[test]
#[ignore = "thorough"]
fn verify_mends_only_the_holes_of_each_type_of_index() {
    for kind in ["hnsw", "flat", "hfresh"] {
        for transport in ["rest", "grpc"] {
            let (world, restore) = world_with(json!({"vectorIndexType": kind}), 4, Store::new());
            lose_vectors(&world, None);
            let ended = world
                .run(&format!("{restore} --verify --transport {transport}"))
                .succeeds();
            assert!(
                ended.stderr.contains("index lacked 3 objects;"),
                "{ended:#?}"
            );
            assert_usable(&world);
            assert_eq!(patches(&world), 6);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_vector_that_an_application_writes_during_the_mending_stays() {
    let (world, restore) = world();
    world.run(&restore).succeeds();
    let store = world.store().clone();
    let id = first(world.store(), 1)[0];
    store.unindex("Copy", "", &[id], None);
    // It is killed between the nudge and the true value.
    let merge = format!("{restore} --merge --force");
    world.run_killed(&merge, 2, PATCH, Moment::Before);
    let mut object = Object::clone(&store.object("Copy", "", id).unwrap());
    object.vector = Some([1.0, 0.0, 0.0, 0.0].into());
    store.put("Copy", "", id, Some(object.clone()));
    world.run(&format!("{merge} --resume")).succeeds();
    assert_eq!(store.object("Copy", "", id).unwrap().vector, object.vector);
}

#[test]
#[ignore = "thorough"]
fn objects_without_vectors_are_deleted_and_written_again_only_in_a_new_collection() {
    let (world, restore) = world_with(json!({}), 0, Store::new());
    let store = world.store().clone();
    let ids = first(world.store(), 2);
    world.at_request(1, FLUSH, move || {
        store.unindex_ids("Copy", "", &first(&store, 2))
    });
    world.run(&format!("{restore} --verify")).succeeds();
    assert_usable(&world);

    world.store().unindex_ids("Copy", "", &ids);
    let ended = world
        .run(&format!("{restore} --merge --force"))
        .exits(Exit::Difference);
    let finding = format!("missing from the index: 2 objects, such as {}", ids[0]);
    assert!(ended.stderr.contains(&finding), "{ended:#?}");
    assert_eq!(world.store().count("Copy"), 30);
}

#[test]
#[ignore = "thorough"]
fn objects_that_the_server_has_lost_are_written_again() {
    for is_copy in [false, true] {
        let (world, restore) = world();
        let store = world.store().clone();
        cut(&world, 3, BATCH);
        world.at_request(3, BATCH, move || {
            store.put("Copy", "", first(&store, 1)[0], None)
        });
        let copy = format!("col copy Article Copy {SMALL}");
        world.run(if is_copy { &copy } else { &restore }).succeeds();
        assert_usable(&world);
    }
}

#[test]
#[ignore = "thorough"]
fn an_object_that_a_catch_up_cannot_copy_does_not_count_as_lost() {
    let (world, _) = world();
    let store = world.store().clone();
    let faults = world.sandbox.faults();
    faults.fail_object(sample_id("Article", 2, 0), ObjectFault::Refused);
    world.at_request(1, FLUSH, move || store.fill("Article", 2, 4, 2));
    cut(&world, 1, BATCH);
    let ended = world
        .run("col copy Article Copy --catch-up")
        .exits(Exit::Incomplete);
    assert!(!ended.stderr.contains("had lost"), "{ended:#?}");
    assert_eq!(world.store().count("Copy"), 31);
}

#[test]
fn without_the_wait_a_job_says_what_is_queued() {
    let (world, restore) = world();
    world.store().queue_vectors(0);
    let ended = world
        .run(&format!("{restore} --no-wait-for-index"))
        .succeeds();
    assert!(ended.stderr.contains("not indexed yet: 30;"), "{ended:#?}");
}

#[test]
fn a_job_waits_for_the_queue_unless_it_stalls() {
    let (world, restore) = world();
    world.store().queue_vectors(0);
    let ended = world
        .run(&format!("{restore} --retry-for 200ms"))
        .exits(Exit::Exhausted);
    assert!(
        ended.stderr.contains("30 vectors in its queue"),
        "{ended:#?}"
    );
    world.store().queue_vectors(2);
    world.run(&format!("{restore} --resume")).succeeds();
    assert_usable(&world);
    assert_eq!(patches(&world), 0);
}

#[test]
fn the_indexes_are_flushed_after_the_queue() {
    let (world, restore) = world();
    let store = world.store().clone();
    let (tell, told) = std::sync::mpsc::channel();
    store.queue_vectors(3);
    world.at_request(2, FLUSH, move || {
        tell.send(store.unfindable("Copy")).unwrap()
    });
    world.run(&restore).succeeds();
    assert_eq!(told.try_recv().unwrap(), []);
}

#[test]
#[ignore = "thorough"]
fn a_move_waits_for_the_index_before_it_blocks_writes() {
    let (world, _) = world();
    let store = world.store().clone();
    let (tell, told) = std::sync::mpsc::channel();
    store.add_alias("Live", "Article");
    store.queue_vectors(3);
    let block = ("PUT", "/v1/schema/Article/shards/");
    world.at_request(1, block, move || {
        tell.send(store.unfindable("Copy")).unwrap();
        store.fill("Article", 20, 4, 2);
    });
    let store = world.store().clone();
    let (tell, told_later) = std::sync::mpsc::channel();
    world.at_request(1, ("PUT", "/v1/aliases"), move || {
        tell.send(store.unfindable("Copy")).unwrap()
    });
    world.run(MOVE).succeeds();
    assert_eq!(told.try_recv().unwrap(), []);
    assert_eq!(told_later.try_recv().unwrap(), []);
    assert_usable(&world);
}

#[test]
#[ignore = "thorough"]
fn an_alias_stays_if_the_target_cannot_be_mended() {
    let (world, _) = world();
    world.store().add_alias("Live", "Article");
    lose_vectors(&world, None);
    for (method, status) in [("PATCH", 422), ("DELETE", 403)] {
        let refusal = Fault::Status {
            status,
            retry_after: None,
            body: "{}".into(),
        };
        world
            .sandbox
            .faults()
            .add(Rule::new(method, "/v1/objects/", When::Always, refusal));
    }
    world
        .run(&format!("{MOVE} --verify"))
        .exits(Exit::Difference);
    assert_eq!(world.store().aliases()["Live"], "Article");
}

#[test]
fn a_quantizer_is_trained_and_the_indexes_are_flushed_last() {
    let settings = json!({"vectorIndexConfig": {"sq": {"enabled": true}}});
    let (world, _) = world_with(settings, 4, Store::new());
    world.store().train("Article");
    let archive = world.run("col backup Article -o trained").succeeds().path();
    let restore = format!("col restore {} --name Copy {SMALL}", archive.display());
    world.run(&restore.replace("Copy", "Trial")).succeeds();
    let last_flush = world.sandbox.count(FLUSH.0, FLUSH.1) as u64;
    let store = world.store().clone();
    let (tell, told) = std::sync::mpsc::channel();
    world.at_request(last_flush, FLUSH, move || {
        tell.send(store.compressed_shards("Copy")).unwrap()
    });
    world.run(&restore).succeeds();
    assert_eq!(told.try_recv().unwrap(), world.store().shards("Copy"));
}

#[test]
#[ignore = "thorough"]
fn each_replica_is_checked_if_its_address_is_known() {
    let settings = json!({"replicationConfig": {"factor": 3}});
    let (world, restore) = world_with(settings, 4, Store::cluster(3).node(1));
    let nodes = [1, 2, 3].map(|it| World::over(Settings::default(), world.store().node(it)));
    let urls = nodes.each_ref().map(|it| it.sandbox.url()).join(",");
    lose_vectors(&world, Some(3));
    let ended = world
        .run(&format!("{restore} --node-url {urls}"))
        .succeeds();
    assert!(!ended.stderr.contains("one by one"), "{ended:#?}");
    assert_usable(&world);
    let ended = world.run(&format!("{restore} --merge --force")).succeeds();
    assert!(
        ended.stderr.contains("not checked one by one"),
        "{ended:#?}"
    );
}

#[test]
fn a_key_that_may_not_search_or_flush_is_told_so() {
    let (world, restore) = world();
    let world = world.over_rest();
    for (method, path) in [("POST", "/v1/graphql"), ("GET", "/v1/nodes"), FLUSH] {
        let refusal = Fault::Status {
            status: 403,
            retry_after: None,
            body: "{}".into(),
        };
        world
            .sandbox
            .faults()
            .add(Rule::new(method, path, When::Always, refusal));
    }
    cut(&world, 2, BATCH);
    let ended = world.run(&restore).succeeds();
    for words in ["not checked whether searches find", "were not flushed"] {
        assert!(ended.stderr.contains(words), "{ended:#?}");
    }
    assert_usable(&world);
}

#[test]
#[ignore = "thorough"]
fn a_sync_that_mends_its_standby_does_not_take_that_for_a_promotion() {
    let (world, _) = world();
    let sync = "col copy Article Copy --sync";
    world.run(sync).succeeds();
    world.store().fill("Article", 10, 4, 2);
    world.run_killed(sync, 1, BATCH, Moment::After);
    world
        .store()
        .unindex("Copy", "", &first(world.store(), 12), None);
    assert_eq!(world.run_killed(sync, 1, PATCH, Moment::After).code, None);
    for _ in 0..2 {
        world.run(sync).succeeds();
        assert_usable(&world);
    }
}

#[test]
#[ignore = "thorough"]
fn an_object_that_the_server_refuses_to_store_again_is_not_repaired() {
    let (world, restore) = world_with(json!({}), 0, Store::new());
    let store = world.store().clone();
    let faults = world.sandbox.faults().clone();
    let ids = first(&store, 30).split_off(29);
    let finding = format!("cannot write object {} again", ids[0]);
    world.at_request(1, FLUSH, move || {
        store.unindex_ids("Copy", "", &ids);
        faults.fail_object(ids[0], ObjectFault::Refused);
    });
    let ended = world
        .run(&format!("{restore} --verify"))
        .exits(Exit::Difference);
    assert!(ended.stderr.contains(&finding), "{ended:#?}");

    world.sandbox.faults().clear();
    world
        .run(&format!("{restore} --verify --resume"))
        .succeeds();
    assert_usable(&world);
}
