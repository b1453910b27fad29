//! Restores that the table does not cover: finished ones that are requested again, and those that have not written
//! anything yet.

use elysiactl::api::{Connection, Unfinished};
use elysiactl::sandbox::{Activity, Dumped, Fault, RequestInfo, Rule, Store, When};
use support::api;
use support::rest;

use crate::identity::world::{Kind, NAME, OBJECTS, Situation, World, create};

/// A server with this kind of collection, and its archive. The collection is deleted from the server.
pub async fn archived(kind: Kind) -> World {
    let mut world = World::new(kind).await;
    let request = world.backup(&rest(&world.here));
    let saved = api::backup(&world.session(Unfinished::Refuse), &request).await;
    world.archive = saved.unwrap().archive;
    world.here.store().restore(&Store::new().snapshot());
    world
}

async fn restore(world: &World, server: &Connection) -> u8 {
    let session = world.session(Unfinished::Resume);
    match api::restore(&session, &world.restore(server)).await {
        Ok(outcome) => outcome.exit_code,
        Err(error) => error.kind().exit_code(),
    }
}

fn refuse_batch(world: &World, when: When) {
    let refused = Fault::Status {
        status: 401,
        retry_after: None,
        body: r#"{"error":[{"message":"no"}]}"#.to_owned(),
    };
    let rule = Rule::new("POST", "/v1/batch/objects", when, refused);
    world.here.faults().add(rule);
}

fn held(world: &World) -> [(Vec<String>, Vec<Dumped>); 2] {
    [&world.here, &world.there].map(|server| {
        let store = server.store();
        (store.collections(), store.dump(NAME))
    })
}

const OTHER_COLLECTIONS: [Situation; 5] = [
    Situation::CreatedAgainEmpty,
    Situation::CreatedAgainWithData,
    Situation::OtherServerEmpty,
    Situation::OtherServerWithData,
    Situation::OtherServerCopy,
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_finished_restore_is_not_done_for_another_collection() {
    for kind in Kind::ALL {
        let world = archived(kind).await;
        let here = rest(&world.here);
        let there = rest(&world.there);
        assert_eq!(restore(&world, &here).await, 0, "{kind:?}");
        assert_eq!(restore(&world, &here).await, 0, "{kind:?}");
        let [restored, empty] = [&world.here, &world.there].map(|it| it.store().snapshot());
        let refused = async |server: &Connection, what: &str| {
            let before = held(&world);
            assert_eq!(restore(&world, server).await, 8, "{kind:?}, {what}");
            assert!(held(&world) == before, "{kind:?}, {what}: changed");
            world.here.store().restore(&restored);
            world.there.store().restore(&empty);
        };
        for situation in OTHER_COLLECTIONS {
            let server = world.happen(situation);
            if situation == Situation::OtherServerEmpty {
                // That means a new job, so it comes last.
                continue;
            }
            refused(&server, situation.name()).await;
        }
        create(world.there.store(), kind, 0, 1);
        refused(&there, "an empty collection on another server").await;
        // The number of objects is the same.
        world.create_again(world.here.store(), OBJECTS);
        refused(&here, "other objects").await;
        assert_eq!(restore(&world, &there).await, 0, "{kind:?}");
        assert_eq!(world.there.store().count(NAME), OBJECTS, "{kind:?}");
    }
}

/// No object identifies the collection yet.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_restore_killed_before_its_first_batch_overwrites_no_other_data() {
    for kind in Kind::ALL {
        let world = archived(kind).await;
        let here = rest(&world.here);
        refuse_batch(&world, When::Nth(1..=1));
        assert_eq!(restore(&world, &here).await, 12, "{kind:?}");
        let [begun, empty] = [&world.here, &world.there].map(|it| it.store().snapshot());
        for situation in [
            Situation::CreatedAgainWithData,
            Situation::OtherServerWithData,
        ] {
            let server = world.happen(situation);
            let before = held(&world);
            let name = situation.name();
            assert_eq!(restore(&world, &server).await, 8, "{kind:?}, {name}");
            assert!(held(&world) == before, "{kind:?}, {name}: changed");
            world.here.store().restore(&begun);
            world.there.store().restore(&empty);
        }
        assert_eq!(restore(&world, &here).await, 0, "{kind:?}");
        assert_eq!(world.here.store().count(NAME), OBJECTS);
    }
}

/// The first creation fails, and another program creates the collection before the second one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_collection_that_others_create_during_a_restore_is_not_changed() {
    for kind in [Kind::Plain, Kind::Tenants, Kind::Unlisted] {
        let world = archived(kind).await;
        let lost = Rule::new("POST", "/v1/schema", When::Nth(1..=1), Fault::ResetBefore);
        world.here.faults().add(lost);
        let store = world.here.store().clone();
        world.here.on_request(move |request: &RequestInfo| {
            let is_creation =
                (request.method.as_str(), request.path.as_str()) == ("POST", "/v1/schema");
            if is_creation && store.definition(NAME).is_none() {
                tokio::task::block_in_place(|| create(&store, kind, OBJECTS / 2, 7));
            }
        });
        assert_eq!(restore(&world, &rest(&world.here)).await, 7, "{kind:?}");
        let theirs = Store::new();
        create(&theirs, kind, OBJECTS / 2, 7);
        let ids = |store: &Store| {
            store
                .dump(NAME)
                .into_iter()
                .map(|it| it.id)
                .collect::<Vec<_>>()
        };
        assert_eq!(ids(world.here.store()), ids(&theirs), "{kind:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn new_objects_in_other_tenants_do_not_hide_that_one_lost_its_objects() {
    for is_created_again in [true, false] {
        let world = archived(Kind::Tenants).await;
        let here = rest(&world.here);
        let store = world.here.store();
        refuse_batch(&world, When::Nth(6..=6));
        assert_eq!(restore(&world, &here).await, 12);
        let before = store.count(NAME);
        store.remove_tenant(NAME, "blue");
        store.fill(NAME, before - store.count(NAME), 4, 7);
        if is_created_again {
            store.add_tenant(NAME, "blue", Activity::Hot);
        }

        let session = world.session(Unfinished::Resume);
        let outcome = api::restore(&session, &world.restore(&here)).await.unwrap();
        if is_created_again {
            assert_eq!((outcome.exit_code, store.count(NAME)), (3, OBJECTS + 40));
            let notes = [
                "the collection holds 40 objects too many: another program writes to it",
                "written again, because the server had lost them or another program had deleted them: 40 objects",
            ];
            assert_eq!(outcome.notes, notes);
            continue;
        }
        assert_eq!(store.count(NAME), OBJECTS);
        assert_eq!(outcome.exit_code, 13);
        assert_eq!(outcome.notes, ["these tenants lack 40 objects: blue"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tenant_that_is_deactivated_during_a_restore_is_named_and_not_taken_for_a_loss() {
    let world = archived(Kind::Tenants).await;
    let here = rest(&world.here);
    let store = world.here.store();
    refuse_batch(&world, When::Nth(6..=6));
    assert_eq!(restore(&world, &here).await, 12);
    // A resume activates a tenant that is inactive at its start, so this one is deactivated afterwards.
    let application = store.clone();
    world.here.on_request(move |request| {
        if request.matches("POST", "/v1/batch/objects") {
            application.set_activity(NAME, "blue", Activity::Cold);
        }
    });

    let session = world.session(Unfinished::Resume);
    let outcome = api::restore(&session, &world.restore(&here)).await.unwrap();
    assert_eq!((outcome.exit_code, store.count(NAME)), (3, OBJECTS));
    assert_eq!(
        outcome.notes,
        ["these tenants were deactivated during the restore and could not be counted: blue"]
    );
}
