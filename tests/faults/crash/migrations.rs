//! Resumes a copy with blocked writes from every moment. In the end the alias leads to an equal collection, and the source
//! accepts writes and has its old settings.
#![allow(
    clippy::print_stdout,
    reason = "the number of crash points is the result"
)]

use std::sync::Arc;
use std::time::Duration;

use elysiactl::api::Transport;
use elysiactl::error::Kind;
use elysiactl::sandbox::{Activity, Fault, Rule, Sandbox, Store, When, sample_definition};
use elysiactl::testing::journal::StoreKind;
use serde_json::{Value, json};

use crate::crash::camera::sample;
use crate::crash::clears::in_order;
use crate::crash::pictures::check_batches;
use crate::crash::scene::{COLLECTION, Deed, Ear, Scene, empty_server};

const OBJECTS: usize = 100;
/// The minimum number of pictures of each clean run.
const LEAST_PICTURES: usize = 50;

fn with_tenants() -> Value {
    let mut definition = sample_definition(COLLECTION);
    definition["multiTenancyConfig"] = json!({
        "enabled": true, "autoTenantCreation": true, "autoTenantActivation": true,
    });
    definition
}

async fn server(definition: &Value) -> Sandbox {
    let sandbox = empty_server().await;
    let store = sandbox.store();
    store.create(definition).unwrap();
    for tenant in ["a", "b", "c"] {
        store.add_tenant(COLLECTION, tenant, Activity::Hot);
    }
    store.fill(COLLECTION, OBJECTS, 8, 1);
    store.add_alias("Current", COLLECTION);
    sandbox
}

fn check(store: &Store, source: &Value, moment: &str) {
    let is_equal = store.dump(COLLECTION) == store.dump("Copy");
    assert!(is_equal, "{moment}: the copy differs");
    support::assert_findable(store, "Copy", moment);
    assert_eq!(store.count("Copy"), OBJECTS, "{moment}");
    assert_eq!(store.aliases()["Current"], "Copy", "{moment}");
    let blocked = store.read_only_shards(COLLECTION);
    assert!(blocked.is_empty(), "{moment}: {blocked:?} are blocked");
    let definition = store.definition(COLLECTION).map(in_order).unwrap();
    assert_eq!(&definition, source, "{moment}");
    let copied = store.definition("Copy").unwrap();
    let flags = "multiTenancyConfig";
    assert_eq!(copied[flags], definition[flags], "{moment}");
}

async fn migrations_have_the_same_result(definition: Value, store: StoreKind, workers: u32) {
    let sandbox = server(&definition).await;
    let source = sandbox
        .store()
        .definition(COLLECTION)
        .map(in_order)
        .unwrap();
    let scene = Scene::new(Deed::Migration, store, workers);
    let (outcome, pictures) = scene.photographed(&sandbox).await;
    assert_eq!(outcome.unwrap().exit_code, 0);
    check(sandbox.store(), &source, "the clean run");
    for (number, picture) in sample(&pictures) {
        let moment = format!("picture {number}, {}", picture.moment);
        let sandbox = scene.put_back(picture).await;
        let ear = Arc::new(Ear::default());
        let outcome = scene.run(&sandbox.connection(), ear.clone()).await;
        let outcome = outcome.unwrap_or_else(|error| panic!("{moment}: {error}"));
        assert_eq!(outcome.exit_code, 0, "{moment}: {outcome:?}");
        check(sandbox.store(), &source, &moment);
        check_batches(&scene, picture, &ear, &moment);
        for job in scene.jobs() {
            assert!(!job.is_running && job.state.unwrap().is_done, "{moment}");
        }
    }
    println!(
        "copy with blocked writes, {workers} lanes, {store} store: {} of {} crash points",
        sample(&pictures).len(),
        pictures.len()
    );
    assert!(pictures.len() >= LEAST_PICTURES, "{}", pictures.len());
}

/// The second run writes the first batch again, which changes the creation times that identify the target.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_copy_of_tenants_that_is_stopped_twice_in_its_first_batch_finishes() {
    let scene = Scene::new(Deed::Copy, File, 1).over(Transport::Rest);
    let (_, pictures) = scene.photographed(&server(&with_tenants()).await).await;
    let applied = pictures.iter().find(|it| it.moment.starts_with("Applied"));
    let sandbox = scene.put_back(applied.unwrap()).await;
    sandbox.store().advance_clock(Duration::from_secs(1));
    let lost = Rule::new(
        "POST",
        "/v1/batch/objects",
        When::Nth(1..=1),
        Fault::ResetAfter,
    );
    sandbox.faults().add(lost);
    let stopped = scene.run_silently(&sandbox.connection()).await.unwrap_err();
    assert_eq!(stopped.kind(), Kind::Mismatch, "{stopped}");

    let outcome = scene.run_silently(&sandbox.connection()).await.unwrap();
    assert_eq!(outcome.exit_code, 0);
    assert!(sandbox.store().dump(COLLECTION) == sandbox.store().dump("Copy"));
}

macro_rules! every_crash_of_a {
    ($($(#[$mark:meta])* $name:ident: $run:expr;)*) => {
        $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        $(#[$mark])*
        async fn $name() { $run.await })*
    };
}

use StoreKind::{File, Sled};

every_crash_of_a! {
    #[ignore = "thorough"]
    migration_of_one_lane_with_sled_comes_to_the_same_end: migrations_have_the_same_result(sample_definition(COLLECTION), Sled, 1);
    #[ignore = "thorough"]
    migration_of_four_lanes_with_a_file_comes_to_the_same_end: migrations_have_the_same_result(sample_definition(COLLECTION), File, 4);
    #[ignore = "thorough"]
    migration_of_tenants_with_a_file_comes_to_the_same_end: migrations_have_the_same_result(with_tenants(), File, 1);
    #[ignore = "thorough"]
    migration_of_tenants_on_four_lanes_with_sled_comes_to_the_same_end: migrations_have_the_same_result(with_tenants(), Sled, 4);
}
