//! Applications rewrite all objects, or use a tenant that the job has activated.

use std::time::Duration;

use elysiactl::sandbox::{Activity, Object, RequestInfo, Settings, Store, sample_definition};
use serde_json::json;
use support::program::{Exit, World};

const NAME: &str = "Article";
const NIGHT: &str =
    "col backup Article -o b --activate-tenants --resume --verify --batch-size 7 --workers 1";
const PAGES: (&str, &str) = ("GET", "/v1/objects?class=Article&limit=7&");

fn world() -> World {
    let world = World::new(Settings::default());
    let mut definition = sample_definition(NAME);
    definition["multiTenancyConfig"] = json!({"enabled": true});
    world.store().create(&definition).unwrap();
    world.store().add_tenant(NAME, "a", Activity::Hot);
    world.store().fill(NAME, 20, 4, 1);
    world.store().advance_clock(Duration::from_mins(5));
    world
}

/// Writes all objects again, with other contents.
fn import(store: &Store) {
    store.advance_clock(Duration::from_secs(2));
    store.fill(NAME, 20, 4, 1);
    for it in store.dump(NAME) {
        let mut object = Object::clone(&store.object(NAME, "a", it.id).unwrap());
        object.properties = json!({"title": object.created.to_string()})
            .to_string()
            .into();
        store.put(NAME, "a", it.id, Some(object));
    }
}

#[test]
#[ignore = "thorough"]
fn a_backup_starts_over_after_an_import_of_all_objects() {
    for during_verification in [false, true] {
        let world = world();
        let store = world.store().clone();
        let folder = world.path().join("b");
        if during_verification {
            let once = std::sync::Once::new();
            world.sandbox.on_request(move |_: &RequestInfo| {
                let mut files = std::fs::read_dir(&folder).into_iter().flatten().flatten();
                if files.any(|it| it.file_name().to_string_lossy().starts_with(NAME)) {
                    once.call_once(|| import(&store));
                }
            });
        } else {
            world.at_request(2, PAGES, move || import(&store));
        }
        let ended = world.run(NIGHT).succeeds();
        assert!(
            ended.stderr.contains("imported again or re-created"),
            "{ended:#?}"
        );
        // A finished archive may be the last one of a deleted collection.
        assert_eq!(
            world.archives("b").len(),
            1 + usize::from(during_verification)
        );
        world
            .run(&format!(
                "col restore {} --name Copy",
                ended.path().display()
            ))
            .succeeds();
        assert!(world.store().dump("Copy") == world.store().dump(NAME));
    }
}

#[test]
#[ignore = "thorough"]
fn the_second_reading_accepts_another_import_only_if_every_witness_exists() {
    for (deletes, code) in [(false, Exit::Done), (true, Exit::Mismatch)] {
        let world = world();
        let store = world.store().clone();
        let readings = std::sync::atomic::AtomicU32::new(0);
        world.sandbox.on_request(move |request: &RequestInfo| {
            let seventh = store.dump(NAME)[6].id.to_string();
            let is_second_page =
                request.path.starts_with(PAGES.1) && request.path.contains(&seventh);
            if is_second_page && request.status.is_none() {
                import(&store);
                if readings.fetch_add(1, std::sync::atomic::Ordering::SeqCst) == 1 && deletes {
                    store.put(NAME, "a", store.dump(NAME)[0].id, None);
                }
            }
        });
        world.run(NIGHT).exits(code);
    }
}

#[test]
#[ignore = "thorough"]
fn a_sync_and_a_catch_up_follow_an_import_of_all_objects() {
    for flag in ["--sync", "--catch-up"] {
        let world = world();
        let store = world.store().clone();
        world.at_request(1, ("POST", "/v1/batch/objects"), move || import(&store));
        world
            .run(&format!("col copy Article Copy {flag}"))
            .succeeds();
        assert!(world.store().dump("Copy") == world.store().dump(NAME));
    }
}

#[test]
fn a_write_without_a_new_time_keeps_an_activated_tenant_active() {
    for deletes in [false, true] {
        let world = world();
        let store = world.store().clone();
        let old = world.store().dump(NAME).pop().unwrap();
        store.set_activity(NAME, "a", Activity::Cold);
        world.at_request(1, PAGES, move || {
            let object = Object::clone(&store.object(NAME, "a", old.id).unwrap());
            if deletes {
                store.put(NAME, "a", old.id, None);
            } else {
                store.put(
                    NAME,
                    "a",
                    uuid::Uuid::from_u128(u128::MAX - 1),
                    Some(object),
                );
            }
        });
        world.run(NIGHT).succeeds();
        assert_eq!(world.store().tenants(NAME)["a"], Activity::Hot);
    }
}
