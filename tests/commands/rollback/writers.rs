//! Applications write to a collection while a restore does.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use elysiactl::sandbox::{Fault, Rule, Store, When, sample_id};
use serde_json::json;
use support::program::{Exit, Moment, World};

use super::{WRITE, back_up, has_title, import};

fn delete(store: &Store, at: usize) {
    store.put("Article", "", sample_id("Article", 1, at), None);
}

fn exists(store: &Store, at: usize) -> bool {
    store
        .object("Article", "", sample_id("Article", 1, at))
        .is_some()
}

/// Stores an object with the title `later` and a later time, without a request.
fn update(store: &Store, at: usize) {
    let model = store.dump("Article").remove(0).id;
    let mut object = (*store.object("Article", "", model).unwrap()).clone();
    store.advance_clock(Duration::from_mins(1));
    object.updated += 50_000;
    object.properties = json!({"title": "later"}).to_string().into();
    store.put("Article", "", sample_id("Article", 1, at), Some(object));
}

/// An archive of `count` objects, of which the collection has older versions that differ. It lacks the objects 8 and 9.
fn behind_its_archive(count: usize) -> (World, String) {
    let world = World::with_objects(count);
    let all = Vec::from_iter(0..count);
    let store = world.store();
    let before = store.snapshot();
    import(&world, "", &all, &json!({"title": "archived"}));
    let restore = back_up(&world, "--workers 1 --batch-size 400");
    store.restore(&before);
    store.advance_clock(Duration::from_secs(5));
    // The archived objects have no vectors, and a merge keeps an object that would lose one.
    for id in all.iter().map(|at| sample_id("Article", 1, *at)) {
        let mut object = (*store.object("Article", "", id).unwrap()).clone();
        object.vector = None;
        store.put("Article", "", id, Some(object));
    }
    delete(store, 8);
    delete(store, 9);
    (world, format!("{restore} --force --resume --workers 1"))
}

/// Lets the first write fail, and runs `action` before it does.
fn during_a_failed_write(world: &World, fault: Fault, action: fn(&Store)) {
    let store = world.store().clone();
    world.at_request(1, WRITE, move || action(&store));
    world
        .sandbox
        .faults()
        .add(Rule::new(WRITE.0, WRITE.1, When::Nth(1..=1), fault));
}

fn bad_gateway() -> Fault {
    Fault::Proxy {
        status: 502,
        body: String::new(),
    }
}

#[test]
#[ignore = "thorough"]
fn a_batch_that_waits_spares_what_applications_do_meanwhile() {
    for flags in ["--replace", "--merge --on-conflict newer"] {
        for transport in ["rest", "grpc"] {
            let (world, restore) = behind_its_archive(10);
            during_a_failed_write(&world, bad_gateway(), |store| {
                update(store, 0);
                update(store, 8);
                delete(store, 1);
            });
            let ended = world
                .run(&format!("{restore} {flags} --transport {transport}"))
                .exits(Exit::Incomplete);
            ended.assert_has_words("6 overwritten, 2 kept");
            ended.assert_has_words("stays deleted");
            let store = world.store();
            assert!(
                has_title(store, 0, "later") && has_title(store, 8, "later") && !exists(store, 1)
            );
            assert!((2..8).chain([9]).all(|at| has_title(store, at, "archived")));
        }
    }
}

#[test]
fn skip_spares_an_object_that_is_created_while_its_batch_waits() {
    let (world, restore) = behind_its_archive(10);
    during_a_failed_write(&world, bad_gateway(), |store| update(store, 8));
    world
        .run(&format!("{restore} --merge --on-conflict skip"))
        .succeeds();
    assert!(has_title(world.store(), 8, "later") && has_title(world.store(), 9, "archived"));
}

#[test]
fn an_update_between_the_two_requests_of_a_repetition_is_kept() {
    let world = World::with_objects(10);
    let restore = back_up(&world, "") + " --replace --force --workers 1 --transport rest";
    import(&world, "", &[0, 1], &json!({"title": "spoilt"}));
    during_a_failed_write(&world, bad_gateway(), |_| {});
    // The second request carries the nudges.
    let store = world.store().clone();
    let served = AtomicUsize::new(0);
    world.sandbox.on_request(move |request| {
        if request.path.starts_with(WRITE.1)
            && request.status == Some(200)
            && served.fetch_add(1, Relaxed) == 0
        {
            update(&store, 0);
        }
    });
    world
        .run(&restore)
        .exits(Exit::Incomplete)
        .assert_has_words("1 overwritten, 1 kept");
    assert!(has_title(world.store(), 0, "later"));
}

#[test]
fn a_merge_ends_well_although_other_objects_are_deleted() {
    let (world, restore) = behind_its_archive(10);
    import(&world, "", &[20, 21, 22], &json!({}));
    let store = world.store().clone();
    world.at_request(1, WRITE, move || (20..23).for_each(|at| delete(&store, at)));
    world.run(&format!("{restore} --merge")).succeeds();
}

#[test]
fn overwrite_keeps_its_meaning() {
    let (world, restore) = behind_its_archive(10);
    during_a_failed_write(&world, bad_gateway(), |store| {
        update(store, 0);
        delete(store, 1);
    });
    world.run(&format!("{restore} --merge")).succeeds();
    assert!((0..10).all(|at| has_title(world.store(), at, "archived")));
}

#[test]
#[ignore = "thorough"]
fn its_own_writes_with_unknown_outcomes_are_no_conflict() {
    // The second request carries the nudges.
    for lost in [1..=1, 1..=2] {
        let world = World::with_objects(10);
        let expected = world.store().dump("Article");
        let restore = back_up(&world, "");
        import(&world, "", &[0, 1], &json!({"title": "spoilt"}));
        delete(world.store(), 2);
        let rule = Rule::new(WRITE.0, WRITE.1, When::Nth(lost), Fault::ResetAfter);
        world.sandbox.faults().add(rule);
        let ended = world
            .run(&format!("{restore} --replace --force --workers 1"))
            .succeeds();
        ended.assert_has_words("2 overwritten, 0 kept");
        assert!(world.store().dump("Article") == expected);
        support::assert_findable(world.store(), "Article", "the replacement");
    }
}

#[test]
#[ignore = "thorough"]
fn a_resume_brings_back_no_object_that_was_deleted_after_the_job_saw_it() {
    for (flags, is_all_seen) in [
        ("--replace --batch-size 4", true),
        ("--merge --on-conflict newer", false),
    ] {
        let (world, restore) = behind_its_archive(30);
        let restore = format!("{restore} {flags}");
        world.run_killed(&restore, 1, WRITE, Moment::Before);
        let deleted = if is_all_seen { 10..30 } else { 10..15 };
        deleted.clone().for_each(|at| delete(world.store(), at));
        world
            .run(&restore)
            .exits(Exit::Incomplete)
            .assert_has_words("stays deleted");
        for at in 0..30 {
            assert_eq!(
                has_title(world.store(), at, "archived"),
                !deleted.contains(&at),
                "{at}"
            );
        }
    }
}

#[test]
#[ignore = "thorough"]
fn requests_are_small_once_another_writer_has_been_seen() {
    let writes = |action| {
        let (world, restore) = behind_its_archive(400);
        during_a_failed_write(&world, bad_gateway(), action);
        world
            .run(&format!(
                "{restore} --merge --on-conflict newer --batch-size 400"
            ))
            .succeeds();
        world
            .writes()
            .iter()
            .filter(|it| it.starts_with("POST /v1/batch/objects"))
            .count()
    };
    let alone = writes(|_| {});
    let contended = writes(|store| update(store, 0));
    assert!(alone <= 4 && contended > 8, "{alone} {contended}");
}

#[test]
#[ignore = "thorough"]
fn an_object_that_vanishes_without_an_outage_is_named_and_not_written_again() {
    for flags in ["", "--verify"] {
        vanishes_during_a_restore(flags);
    }
}

fn vanishes_during_a_restore(flags: &str) {
    let world = World::with_objects(20);
    world.store().add_alias("Live", "Article");
    let restore = back_up(&world, "--batch-size 10 --workers 1");
    let store = world.store().clone();
    world.at_request(3, WRITE, move || {
        let last = store.dump("Copy").pop().unwrap();
        store.put("Copy", "", last.id, None);
    });
    let flags =
        format!("--name Copy --switch-alias Live {flags} --force --batch-size 10 --workers 1");
    let ended = world
        .run(&format!("{restore} {flags}"))
        .exits(Exit::Incomplete);
    assert_eq!(world.store().count("Copy"), 19);
    assert_eq!(world.store().aliases()["Live"], "Article");
    let (_, hint) = ended
        .stderr
        .split_once("to bring them back, run `elysiactl ")
        .unwrap();
    assert!(hint.contains("`, and then switch the alias"), "{hint}");
    let merge = hint.split('`').next().unwrap();
    world.run(&format!("{merge} --force")).succeeds();
    world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn an_object_that_is_deleted_from_the_target_of_a_merging_copy_stays_deleted() {
    for nodes in [1, 3] {
        let store = Store::cluster(nodes);
        let mut definition = elysiactl::sandbox::sample_definition("Article");
        definition["replicationConfig"] = json!({"factor": nodes});
        store.create(&definition).unwrap();
        store.fill("Article", 20, 4, 1);
        store.advance_clock(std::time::Duration::from_hours(1));
        let world = World::over(elysiactl::sandbox::Settings::default(), store.clone());
        world.run("col copy Article Copy").succeeds();
        let all = store.dump("Copy");
        store.put("Copy", "", all[19].id, None);
        world.at_request(1, WRITE, move || store.put("Copy", "", all[0].id, None));

        let flags = "--merge --on-conflict skip --force --verify --batch-size 5 --workers 1";
        let ended = world
            .run(&format!("col copy Article Copy {flags}"))
            .exits(Exit::Incomplete);
        ended.assert_has_words("1 object that another program has probably deleted");
        assert_eq!(world.store().count("Copy"), 19);
    }
}

#[test]
fn an_object_that_a_failed_look_has_shown_stays_deleted() {
    let (world, restore) = behind_its_archive(10);
    let id = sample_id("Article", 1, 0);
    // A look lists the ids, and then reads the eight objects with their vectors, in a page with room for one more.
    let store = world.store().clone();
    let faults = world.sandbox.faults().clone();
    let listings = AtomicUsize::new(0);
    world.sandbox.on_request(move |request| {
        let is_page = request.status.is_none() && request.path.contains("limit=9&");
        if is_page && listings.fetch_add(1, Relaxed) == 0 {
            store.put("Article", "", id, None);
            faults.add(Rule::new(
                "GET",
                &request.path,
                When::Nth(1..=1),
                bad_gateway(),
            ));
        }
    });
    let flags = "--merge --on-conflict newer --transport rest";
    world
        .run(&format!("{restore} {flags}"))
        .exits(Exit::Incomplete)
        .assert_has_words("stays deleted");
    assert!(world.store().object("Article", "", id).is_none());
}
