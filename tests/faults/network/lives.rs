//! How a job recognises its collection if shards cannot be listed or are named after the tenants.

use std::time::Duration;

use elysiactl::api::Connection;
use elysiactl::error::{Error, Kind};
use elysiactl::model::ObjectId;
use elysiactl::sandbox::{RequestInfo, Store, When, sample_definition};
use elysiactl::testing::model::Key;
use elysiactl::testing::weaviate::{Client, Role};
use serde_json::json;
use support::{Fixture, status};

use crate::network::calls::{BATCHES, PAGES, shown};

const OBJECTS: usize = 250;

/// A key with all permissions except listing shards.
fn forbid_shards(fixture: &Fixture, collection: &str) {
    let path = format!("/v1/schema/{collection}/shards");
    fixture.fault(("GET", &path), When::Always, status(403));
}

async fn without_shards() -> Fixture {
    let fixture = Fixture::with_objects(OBJECTS).start().await;
    forbid_shards(&fixture, "Article");
    fixture
}

fn fill_tenants(store: &Store) {
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    store.create(&definition).unwrap();
    for tenant in ["amber", "blue", "coral"] {
        store.add_tenant("Article", tenant, elysiactl::sandbox::Activity::Hot);
    }
    store.fill("Article", OBJECTS, 4, 1);
}

async fn with_tenants() -> Fixture {
    let fixture = Fixture::empty().start().await;
    fill_tenants(fixture.sandbox.store());
    fixture
}

/// Creates the collection again with the same definition, tenants, ids and contents.
fn recreate_collection(store: &Store) {
    let has_tenants = !store.tenants("Article").is_empty();
    // Creation times have a resolution of one millisecond.
    store.advance_clock(Duration::from_millis(2));
    store.restore(&Store::new().snapshot());
    if has_tenants {
        fill_tenants(store)
    } else {
        store.fill("Article", OBJECTS, 4, 1)
    }
}

/// Ends a backup at the n-th page, like a crash.
async fn break_backup(fixture: &Fixture, page: u64) {
    let rule = fixture.fault(PAGES, When::Nth(page..=page), status(401));
    fixture.back_up().await.unwrap_err();
    assert_eq!(fixture.struck(rule), 1);
}

fn says(error: &Error, kind: Kind, words: &str) {
    assert_eq!(error.kind(), kind, "{}", shown(error));
    assert!(error.message().contains(words), "{}", shown(error));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_backup_can_be_resumed_without_shard_names() {
    for fixture in [without_shards().await, with_tenants().await] {
        for page in [1, 3] {
            break_backup(&fixture, page).await;
        }
        let saved = fixture.back_up().await.unwrap();
        assert_eq!((saved.exit_code, saved.tally.accepted), (0, OBJECTS as u64));
        fixture.assert_archived(&saved, &[], "resumed").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_of_a_recreated_collection_is_not_resumed_without_shard_names() {
    for fixture in [without_shards().await, with_tenants().await] {
        // Before the first commit, the job would start over.
        break_backup(&fixture, 5).await;
        recreate_collection(fixture.sandbox.store());
        let error = fixture.back_up().await.unwrap_err();
        says(&error, Kind::Mismatch, "cannot be identified");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_backup_starts_over_if_its_collection_is_recreated_with_the_same_ids() {
    for fixture in [without_shards().await, with_tenants().await] {
        let store = fixture.sandbox.store().clone();
        let seen = std::sync::atomic::AtomicU64::new(0);
        fixture.sandbox.on_request(move |request: &RequestInfo| {
            let is_page = request.path.starts_with(PAGES.1) && request.status.is_none();
            if is_page && seen.fetch_add(1, std::sync::atomic::Ordering::SeqCst) == 2 {
                tokio::task::block_in_place(|| recreate_collection(&store));
            }
        });
        let saved = fixture.back_up().await.unwrap();
        assert_eq!((saved.exit_code, saved.tally.accepted), (0, OBJECTS as u64));
        fixture.assert_archived(&saved, &[], "read again").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_collection_whose_first_objects_were_deleted_is_still_the_same() {
    let fixture = without_shards().await;
    let name = fixture.backup_request().collection;
    break_backup(&fixture, 4).await;
    let client = Client::new(&Connection::to(fixture.sandbox.url()), Role::Target).unwrap();
    for id in fixture.ids().into_iter().take(20) {
        let key = Key::of(ObjectId::parse(&id.to_string()).unwrap());
        client.delete_object(&name, &key).await.unwrap();
    }
    let saved = fixture.back_up().await.unwrap();
    assert_eq!((saved.exit_code, saved.tally.accepted), (0, OBJECTS as u64));
    let note = "still in the archive: 20 objects deleted while the backup ran";
    assert!(saved.notes.iter().any(|it| it == note), "{saved:?}");
}

/// A restore as `Copy` that ended at the third batch.
async fn broken_restore() -> (Fixture, std::path::PathBuf) {
    let fixture = Fixture::with_objects(OBJECTS).start().await;
    let archive = fixture.archive().await;
    forbid_shards(&fixture, "Copy");
    fixture.fault(BATCHES, When::Nth(3..=3), status(401));
    fixture.restore(&archive, "Copy").await.unwrap_err();
    assert_eq!(fixture.sandbox.store().count("Copy"), 100);
    (fixture, archive)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_restore_can_be_resumed_without_permission_to_list_shards() {
    let (fixture, archive) = broken_restore().await;
    let back = fixture.restore(&archive, "Copy").await.unwrap();
    assert_eq!((back.exit_code, back.tally.accepted), (0, OBJECTS as u64));
    fixture.assert_equal("Copy", &[], "resumed");
    // A resume of the finished job returns the same result.
    assert_eq!(
        fixture.restore(&archive, "Copy").await.unwrap().exit_code,
        0
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_is_not_resumed_into_a_recreated_collection() {
    let (fixture, archive) = broken_restore().await;
    let store = fixture.sandbox.store();
    let definition = store.definition("Copy").unwrap();
    let without = Store::new();
    without.fill("Article", OBJECTS, 4, 1);
    store.restore(&without.snapshot());
    store.create(&definition).unwrap();
    let error = fixture.restore(&archive, "Copy").await.unwrap_err();
    says(&error, Kind::Mismatch, "cannot be identified");
    assert_eq!(store.count("Copy"), 0, "nothing is written into it");
}
