//! Applications create the collection between its deletion and its re-creation.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use elysiactl::api::{ClearMethod, Outcome};
use elysiactl::error::{Kind, Result};
use elysiactl::sandbox::{Store, sample_definition};

use crate::clear::fixture::{ClearFixture, DELETION, NAME};

#[tokio::test(flavor = "multi_thread")]
async fn a_collection_created_during_the_downtime_is_never_deleted() {
    for fixture in [
        ClearFixture::plain().await,
        ClearFixture::with_tenants().await,
    ] {
        fixture.once(DELETION, true, |store, _| {
            let mut definition = sample_definition(NAME);
            definition["description"] = "made by auto-schema".into();
            store.create(&definition).unwrap();
            store.fill(NAME, 3, 8, 77);
        });
        assert_eq!(fixture.kind().await, Kind::TargetRefused);
        let theirs = fixture.store().dump(NAME);
        assert_eq!(theirs.len(), 3);
        for _ in 0..2 {
            assert_eq!(fixture.kind().await, Kind::TargetRefused, "resumed");
        }
        // The old collection cannot be re-created next to the new one, and the only copy of its definition is kept.
        fixture.cancel().await.unwrap_err();
        assert!(fixture.store().dump(NAME) == theirs);
        assert_eq!(fixture.sandbox.count(DELETION.0, DELETION.1), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_equal_collection_created_during_the_downtime_is_kept_with_its_objects() {
    let fixture = ClearFixture::plain().await;
    fixture.once(DELETION, true, |store, _| store.fill(NAME, 3, 8, 77));
    let outcome = fixture.clear().await.unwrap();
    assert_eq!((outcome.exit_code, fixture.store().count(NAME)), (3, 3));
    assert!(
        outcome.notes[0].contains("3 objects created"),
        "{outcome:?}"
    );
    assert_eq!(fixture.sandbox.count(DELETION.0, DELETION.1), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_old_collection_is_recreated_after_the_new_one_is_deleted() {
    let fixture = ClearFixture::with_tenants().await;
    let shape = fixture.shape();
    fixture.once(DELETION, true, |store, _| store.fill(NAME, 3, 8, 77));
    assert_eq!(fixture.kind().await, Kind::TargetRefused);
    fixture.store().restore(&Store::new().snapshot());
    assert_eq!(fixture.clear().await.unwrap().exit_code, 0);
    assert_eq!((fixture.shape(), fixture.store().count(NAME)), (shape, 0));
}

/// With auto-schema, the next write to a missing collection creates it with another definition.
#[tokio::test(flavor = "multi_thread")]
async fn the_collection_is_recreated_before_an_application_can_do_so() {
    let mut fixture = ClearFixture::plain().await.by(ClearMethod::Recreate);
    fixture.request.with_new = true;
    let shape = fixture.shape();
    fixture.once(DELETION, true, |store, _| {
        // The application writes again before the reply to the deletion arrives.
        let since = std::time::Instant::now();
        while store.definition(NAME).is_none() && since.elapsed() < Duration::from_secs(5) {
            std::thread::sleep(Duration::from_millis(1));
        }
        let mut definition = sample_definition(NAME);
        definition["description"] = "made by auto-schema".into();
        let _ = store.create(&definition);
        store.fill(NAME, 3, 8, 77);
    });
    let outcome = fixture.clear().await.unwrap();
    assert_eq!(outcome.exit_code, 3, "{outcome:?}");
    assert_eq!((fixture.shape(), fixture.store().count(NAME)), (shape, 3));
}

/// Clears with `--with-new` while an application creates the collection, with this description, just before the job
/// does. It does so up to three times.
async fn clear_outrun_by_application(description: &'static str) -> (ClearFixture, Result<Outcome>) {
    const CREATIONS: usize = 3;
    // A creation of the job that is under way during the deletion gives the application no turn. That is rare.
    for _ in 0..20 {
        let mut fixture = ClearFixture::plain().await.by(ClearMethod::Recreate);
        fixture.request.with_new = true;
        let store = fixture.store().clone();
        let creations = Arc::new(Mutex::new(0));
        let counter = creations.clone();
        fixture.sandbox.on_request(move |request| {
            // Other requests wait until the collection has its objects.
            let mut creations = counter.lock().unwrap();
            let is_creation = request.method == "POST" && request.path == "/v1/schema";
            let is_missing = store.definition(NAME).is_none();
            if is_creation && request.status.is_none() && is_missing && *creations < CREATIONS {
                let mut definition = sample_definition(NAME);
                definition["description"] = description.into();
                // Several requests come at the same time.
                if store.create(&definition).is_ok() {
                    store.fill(NAME, 3, 8, 77);
                    *creations += 1;
                }
            }
        });
        let outcome = fixture.clear().await;
        if *creations.lock().unwrap() > 0 {
            return (fixture, outcome);
        }
        assert_eq!(outcome.unwrap().exit_code, 0);
        assert_eq!(fixture.store().count(NAME), 0);
    }
    panic!("the application never had its turn");
}

/// With `--with-new`, a collection that auto-schema creates between the deletion and the creation is deleted. Any other
/// one is kept.
#[tokio::test(flavor = "multi_thread")]
async fn what_auto_schema_creates_during_the_downtime_is_deleted_if_new_objects_are() {
    let shape = ClearFixture::plain().await.shape();
    let generated = "This property was generated by Weaviate's auto-schema feature on Tue";
    let (fixture, outcome) = clear_outrun_by_application(generated).await;
    assert_eq!(outcome.unwrap().exit_code, 0);
    assert_eq!((fixture.shape(), fixture.store().count(NAME)), (shape, 0));

    let (fixture, outcome) = clear_outrun_by_application("made by an application").await;
    let error = outcome.unwrap_err();
    assert_eq!(error.kind(), Kind::TargetRefused, "{error}");
    let address = fixture.sandbox.url();
    let call = format!("DELETE {address}/v1/schema/{NAME}; then run `elysiactl jobs resume");
    assert!(error.hint().unwrap().contains(&call), "{error:?}");
    assert_eq!(fixture.store().count(NAME), 3);
}
