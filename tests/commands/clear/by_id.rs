//! Clears that delete objects in batches by their ids.

use std::net::SocketAddr;

use elysiactl::api::{ClearInactive, ClearMethod, Transport};
use elysiactl::error::Kind;
use elysiactl::sandbox::{Activity, Fault, Settings, Store, When, sample_id};
use serde_json::json;
use support::{api, post, status};

use crate::clear::fixture::{ClearFixture, NAME, NEXT_SECOND, OBJECTS, filled, make_with_tenants};

const BATCHES: (&str, &str) = ("DELETE", "/v1/batch/objects");
const ONE: (&str, &str) = ("DELETE", "/v1/objects/Article/");

async fn by_id() -> ClearFixture {
    ClearFixture::plain().await.by(ClearMethod::ById)
}

/// Adds an object whose id is in braces in the index, where no filter looks for it.
async fn add_in_braces(fixture: &ClearFixture) {
    let id = sample_id(NAME, 5, 0).braced().to_string();
    let object = json!({"class": NAME, "id": id, "properties": {"title": "x"}});
    let address = fixture.sandbox.addr();
    let body = json!({"objects": [object]}).to_string();
    let reply = tokio::task::spawn_blocking(move || post(address, "/v1/batch/objects", &body));
    assert!(reply.await.unwrap().starts_with("HTTP/1.1 200"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn collections_larger_than_a_page_are_cleared() {
    let settings = Settings {
        query_maximum_results: 30,
        ..Settings::default()
    };
    let mut fixture = ClearFixture::of(filled(), settings)
        .await
        .by(ClearMethod::ById);
    let shards = fixture.store().shards(NAME);
    for (transport, batch_size) in [
        (Transport::Rest, None),
        (Transport::Rest, Some(100)),
        (Transport::Grpc, None),
        (Transport::Grpc, Some(100)),
    ] {
        fixture.request.connection.transport = transport;
        fixture.store().fill(NAME, OBJECTS, 8, 1);
        let mut session = fixture.session();
        session.tuning.batch_size = batch_size;
        let outcome = fixture.clear_in(&session).await.unwrap();
        assert_eq!(
            (outcome.exit_code, outcome.tally.accepted),
            (0, OBJECTS as u64)
        );
        assert_eq!(fixture.store().count(NAME), 0);
    }
    assert_eq!(
        fixture.store().shards(NAME),
        shards,
        "the collection was re-created"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn objects_written_during_the_clear_are_kept_and_counted() {
    let fixture = by_id().await;
    fixture.once(BATCHES, true, |store, _| store.advance_clock(NEXT_SECOND));
    let store = fixture.store().clone();
    fixture.sandbox.on_request(move |request| {
        let is_last_count = request.path == "/v1/graphql" && store.count(NAME) == 0;
        if is_last_count && request.status.is_none() {
            store.fill(NAME, 5, 8, 99);
        }
    });
    let outcome = fixture.clear().await.unwrap();
    assert_eq!((outcome.exit_code, fixture.store().count(NAME)), (3, 5));
    assert!(
        outcome.notes[0].contains("5 objects created or changed after"),
        "{outcome:?}"
    );
}

/// One more object, and another version of one that was there.
fn write(address: SocketAddr) {
    let new = sample_id(NAME, 5, 0);
    let objects = [new, sample_id(NAME, 1, 3)].map(|id| {
        json!({"class": NAME, "id": id.to_string(), "properties": {"title": "written meanwhile"}})
    });
    let body = json!({"objects": objects}).to_string();
    let reply = tokio::task::block_in_place(|| post(address, "/v1/batch/objects", &body));
    assert!(reply.starts_with("HTTP/1.1 200"));
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_written_after_the_plan_is_kept_and_counted() {
    for transport in [Transport::Rest, Transport::Grpc] {
        let mut fixture = by_id().await;
        fixture.request.connection.transport = transport;
        let store = fixture.store().clone();
        let address = fixture.sandbox.addr();
        let meanwhile = move || {
            store.advance_clock(NEXT_SECOND);
            write(address);
        };
        let outcome = api::clear_after(&fixture.session(), &fixture.request, meanwhile).await;
        let outcome = outcome.unwrap();
        let note = "not deleted: 2 objects created or changed after the start of the job";
        assert_eq!(
            (outcome.exit_code, &outcome.notes[..]),
            (3, &[note.to_owned()][..])
        );
        let left = fixture.store().dump(NAME);
        let is_new = |object: &elysiactl::sandbox::Dumped| {
            format!("{object:?}").contains("written meanwhile")
        };
        assert!(left.len() == 2 && left.iter().all(is_new), "{left:?}");
    }
}

/// A batch that is deleted again was listed long before.
#[tokio::test(flavor = "multi_thread")]
async fn a_resumed_clear_is_not_asked_about_again_and_keeps_what_was_written_since() {
    let fixture = by_id().await;
    fixture.break_at(BATCHES, 1).await;
    fixture.store().advance_clock(NEXT_SECOND);
    fixture.store().fill(NAME, 50, 8, 9);
    write(fixture.sandbox.addr());
    let outcome = fixture.clear_unasked().await;
    assert_eq!(
        (outcome.unwrap().exit_code, fixture.store().count(NAME)),
        (3, 52)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clear_after_a_backup_keeps_what_the_archive_lacks() {
    let mut fixture = by_id().await;
    let folder = tempfile::tempdir().unwrap();
    fixture.request.backup_to = Some(folder.path().to_owned());
    // While the archive is read back.
    let store = fixture.store().clone();
    let written = std::sync::atomic::AtomicBool::new(false);
    let path = folder.path().to_owned();
    fixture.sandbox.on_request(move |_| {
        let is_finished = || {
            let files = std::fs::read_dir(&path).into_iter().flatten().flatten();
            let mut names = files.map(|file| file.file_name().to_string_lossy().into_owned());
            names.any(|name| name.starts_with(NAME))
        };
        if !written.load(std::sync::atomic::Ordering::SeqCst) && is_finished() {
            written.store(true, std::sync::atomic::Ordering::SeqCst);
            store.advance_clock(NEXT_SECOND);
            store.fill(NAME, 7, 8, 99);
        }
    });
    let outcome = fixture.clear().await.unwrap();
    assert_eq!(
        (outcome.exit_code, fixture.store().count(NAME)),
        (3, 7),
        "{outcome:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_object_with_an_id_in_braces_is_deleted_on_its_own() {
    for transport in [Transport::Rest, Transport::Grpc] {
        let mut fixture = by_id().await;
        fixture.request.connection.transport = transport;
        add_in_braces(&fixture).await;
        assert_eq!(fixture.store().count(NAME), OBJECTS + 1);
        assert_eq!(fixture.clear().await.unwrap().exit_code, 0);
        assert_eq!(fixture.store().count(NAME), 0);
        assert_eq!(fixture.sandbox.count(ONE.0, ONE.1), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn undeletable_objects_are_counted() {
    let fixture = by_id().await;
    add_in_braces(&fixture).await;
    fixture.fault(ONE, When::Always, status(500));
    let outcome = fixture.clear().await.unwrap();
    assert_eq!((outcome.exit_code, fixture.store().count(NAME)), (3, 1));
    assert!(
        outcome.notes[0].contains("1 object cannot be deleted"),
        "{outcome:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn a_failing_batch_is_deleted_object_by_object() {
    let fixture = by_id().await;
    fixture.fault(BATCHES, When::Always, status(500));
    let outcome = fixture.clear().await.unwrap();
    assert_eq!((outcome.exit_code, fixture.store().count(NAME)), (0, 0));
    let batches = fixture.sandbox.count(BATCHES.0, BATCHES.1);
    let singly = fixture.sandbox.count(ONE.0, ONE.1);
    assert_eq!(batches as u64, 3 * outcome.tally.batches);
    assert_eq!(singly, OBJECTS);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_only_shard_stops_the_job_and_a_resume_continues() {
    let fixture = by_id().await;
    fixture.store().set_read_only(NAME, true);
    let mut session = fixture.session();
    session.policy.patience = Some(std::time::Duration::from_millis(50));
    let error = fixture.clear_in(&session).await.unwrap_err();
    assert_eq!(
        (error.kind(), fixture.store().count(NAME)),
        (Kind::Exhausted, OBJECTS)
    );
    fixture.store().set_read_only(NAME, false);
    assert_eq!(fixture.clear().await.unwrap().exit_code, 0);
    assert_eq!(fixture.store().count(NAME), 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn lost_replies_to_a_batch_change_nothing() {
    for fault in [
        Fault::ResetBefore,
        Fault::ResetAfter,
        Fault::EmptyAfter,
        Fault::EmptyBefore,
    ] {
        let fixture = by_id().await;
        fixture.fault(BATCHES, When::Every(2), fault.clone());
        let outcome = fixture.clear().await.unwrap();
        assert_eq!(
            (
                outcome.exit_code,
                outcome.tally.accepted,
                fixture.store().count(NAME)
            ),
            (0, OBJECTS as u64, 0),
            "{fault:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_selected_tenant_is_cleared() {
    let mut fixture = ClearFixture::with_tenants().await;
    let shape = fixture.shape();
    let before = fixture.store().dump(NAME);
    fixture.request.tenants = vec!["a".to_owned()];
    assert_eq!(fixture.clear().await.unwrap().exit_code, 0);
    let rest: Vec<_> = before
        .into_iter()
        .filter(|object| object.tenant != "a")
        .collect();
    assert!(fixture.store().dump(NAME) == rest);
    assert_eq!(fixture.shape(), shape);
}

#[tokio::test(flavor = "multi_thread")]
async fn inactive_and_unknown_tenants_are_refused() {
    let mut fixture = ClearFixture::with_tenants().await;
    fixture.request.inactive = ClearInactive::Refuse;
    let shape = fixture.shape();
    for (tenant, kind) in [("b", Kind::TargetRefused), ("z", Kind::NotFound)] {
        fixture.request.tenants = vec![tenant.to_owned()];
        assert_eq!(fixture.kind().await, kind);
    }
    assert_eq!(
        (fixture.shape(), fixture.store().count(NAME)),
        (shape, OBJECTS)
    );
    assert_eq!(fixture.jobs().len(), 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn a_resume_does_not_clear_a_recreated_collection() {
    for tenants in [false, true] {
        let mut fixture = if tenants {
            ClearFixture::with_tenants().await
        } else {
            by_id().await
        };
        if tenants {
            fixture.request.tenants = vec!["a".to_owned(), "c".to_owned()];
        }
        fixture.break_at(BATCHES, 1).await;
        fixture.store().advance_clock(NEXT_SECOND);
        fixture.recreated_by_an_application();
        let theirs = fixture.store().dump(NAME);
        if tenants {
            // Nothing was deleted yet, so the new plan must be confirmed.
            let asked = fixture.clear_unasked().await.unwrap_err();
            assert_eq!(asked.kind(), Kind::Declined, "{asked}");
        } else {
            assert_eq!(fixture.kind().await, Kind::Mismatch)
        }
        assert!(fixture.store().dump(NAME) == theirs);
        assert_eq!(fixture.restart().await.unwrap().exit_code, 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_deleted_during_the_clear_counts_as_cleared() {
    let store = Store::new();
    make_with_tenants(&store);
    for tenant in store.tenants(NAME).keys() {
        store.set_activity(NAME, tenant, Activity::Hot);
    }
    let fixture = ClearFixture::of(store, Settings::default()).await;
    let fixture = fixture.by(ClearMethod::ById);
    let last = (BATCHES.0, "/v1/batch/objects?tenant=c");
    fixture.once(last, false, |store, _| store.remove_tenant(NAME, "c"));
    let mut session = fixture.session();
    session.tuning.workers = Some(1);
    let stopped = fixture.clear_in(&session).await;
    assert!(stopped.is_err() || stopped.unwrap().exit_code == 0);
    assert_eq!(fixture.clear_in(&session).await.unwrap().exit_code, 0);
    assert_eq!(fixture.store().count(NAME), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clear_that_the_key_does_not_allow_leaves_no_job() {
    let fixture = by_id().await;
    fixture.fault(BATCHES, When::Always, status(403));
    assert_eq!(fixture.kind().await, Kind::Unauthorised);
    assert_eq!(
        (fixture.jobs().len(), fixture.store().count(NAME)),
        (0, OBJECTS)
    );
}
