//! `--verify` and `verify --live`: an archive or a restored collection compared with the live collection.

use std::path::Path;
use std::sync::{Arc, Mutex};

use elysiactl::api::{Codec, Format, Inactive, Outcome};
use elysiactl::sandbox::{Activity, ObjectFault, RequestInfo, Snapshot};
use elysiactl::testing::compare::Comparison;
use elysiactl::testing::recorded::list_jobs;
use serde_json::{Value, json};
use support::api::{backup, restore};
use support::compare::verify_live;
use support::{backup_request, post, restore_request};

use crate::diff::fixture::*;

async fn against_live(fixture: &DiffFixture, path: &Path, name: &str) -> Comparison {
    verify_live(&fixture.session(), path, &fixture.live(name), false, 10)
        .await
        .unwrap()
}

async fn verified_backup(fixture: &DiffFixture) -> Outcome {
    let mut request = backup_request(
        &support::rest(&fixture.sandbox),
        "One",
        &fixture.path().join("out"),
    );
    request.verify = true;
    backup(&fixture.session(), &request).await.unwrap()
}

async fn verified_restore(fixture: &DiffFixture, path: &Path, name: &str, merge: bool) -> Outcome {
    let mut request = restore_request(&support::rest(&fixture.sandbox), path, Some(name));
    request.verify = true;
    request.merge = merge;
    restore(&fixture.session(), &request).await.unwrap()
}

/// The report of the only job.
fn report(fixture: &DiffFixture) -> Value {
    let state = fixture.session().state;
    let read = |id: &elysiactl::job::JobId| {
        let text = std::fs::read(state.folder(id).join("report.json")).unwrap();
        serde_json::from_slice::<Value>(&text).unwrap()
    };
    let mut reports = list_jobs(&state)
        .unwrap()
        .into_iter()
        .map(|listed| read(&listed.id));
    reports
        .find(|report| report["verification"].is_object())
        .unwrap()
}

/// Calls `action` once, when the first matching request arrives.
fn once(
    fixture: &DiffFixture,
    is_it: impl Fn(&RequestInfo) -> bool + Send + Sync + 'static,
    action: impl FnOnce() + Send + 'static,
) {
    let action = Mutex::new(Some(action));
    fixture.sandbox.on_request(move |request| {
        if request.status.is_none() && is_it(request) {
            let action = action.lock().unwrap().take();
            action.into_iter().for_each(|action| action());
        }
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_difference_between_an_archive_and_its_collection_exits_13() {
    let fixture = DiffFixture::alike().await;
    let path = fixture.back_up("One", Format::Jsonl, Codec::Zstd).await;
    assert_identical(&against_live(&fixture, &path, "One").await, 25);
    assert_identical(&against_live(&fixture, &path, "Two").await, 25);
    fixture.delete("One", 3).await;
    let found = against_live(&fixture, &path, "One").await;
    assert_eq!((found.counts.missing, found.exit_code()), (1, 13));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tenants_that_are_not_in_the_backup_are_not_compared() {
    let fixture = DiffFixture::with_tenants().await;
    let mut request = backup_request(
        &support::rest(&fixture.sandbox),
        "One",
        &fixture.path().join("out"),
    );
    request.verify = true;
    request.tenants = vec!["a".into()];
    let saved = backup(&fixture.session(), &request).await.unwrap();
    assert_eq!(saved.exit_code, 0);
    let found = against_live(&fixture, &saved.archive.unwrap(), "One").await;
    assert_identical(&found, 20);
    assert_eq!(found.notes.len(), 1, "{found:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_verified_backup_reports_counts_and_digests_per_tenant() {
    let fixture = DiffFixture::with_tenants().await;
    let saved = verified_backup(&fixture).await;
    assert_eq!(saved.exit_code, 0);
    let report = report(&fixture);
    assert_eq!(report["tenants"].as_array().unwrap().len(), 3);
    let verified = &report["verification"]["tenants"];
    for at in 0..2 {
        assert_eq!(report["tenants"][at]["objects"], 20);
        assert_eq!(report["tenants"][at]["digest"], verified[at]["digest"]);
    }
    assert_eq!(report["tenants"][2]["objects"], 0);
    assert_eq!(
        report["archive"]["digest"],
        report["verification"]["digest"]
    );
    assert_eq!(report["verification"]["differences"], 0);
    // The copy of the report beside the archive is the same.
    let archive = saved.archive.unwrap();
    let name = format!(
        ".{}.report.json",
        archive.file_name().unwrap().to_string_lossy()
    );
    let beside = std::fs::read(archive.with_file_name(name)).unwrap();
    assert_eq!(serde_json::from_slice::<Value>(&beside).unwrap(), report);
}

/// The writes arrive after all objects were read and before the comparison.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn writes_during_a_backup_are_reported_and_do_not_count_as_losses() {
    let fixture = DiffFixture::alike().await;
    let whole = fixture.store().snapshot();
    fixture.delete("One", 3).await;
    let without_one = fixture.store().snapshot();
    fixture.store().restore(&whole);
    let mut objects = [object(4), object(25), object(26)];
    objects[0]["properties"]["views"] = json!(99);
    for object in &mut objects {
        object["class"] = json!("One");
    }
    let store = fixture.store().clone();
    let address = fixture.sandbox.addr();
    let body = json!({"objects": objects}).to_string();
    // The sandbox serves the writes on the threads that this one leaves free.
    let write = move || {
        tokio::task::block_in_place(|| {
            store.restore(&without_one);
            assert!(!post(address, "/v1/batch/objects", &body).contains("FAILED"));
        });
    };
    once(
        &fixture,
        |request| request.path.starts_with("/v1/aliases"),
        write,
    );
    let saved = verified_backup(&fixture).await;
    assert_eq!(saved.exit_code, 0, "{}", report(&fixture));
    let explained = &report(&fixture)["verification"]["explained"];
    let expected = json!({
        "objects added after the start of the backup": 2, "objects changed after the start of the backup": 1,
        "objects deleted after the start of the backup": 1,
    });
    assert_eq!(explained, &expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tenant_that_is_created_during_the_backup_is_a_note() {
    let fixture = DiffFixture::with_tenants().await;
    let store = fixture.store().clone();
    let more = move || store.add_tenant("One", "more", Activity::Hot);
    once(
        &fixture,
        |request| request.path.starts_with("/v1/aliases"),
        more,
    );
    let saved = verified_backup(&fixture).await;
    assert_eq!(saved.exit_code, 0);
    assert!(saved.notes[0].starts_with("1 tenant created"), "{saved:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_verified_restore_is_compared_while_its_tenants_are_active() {
    let fixture = DiffFixture::with_tenants().await;
    fixture.store().add_tenant("One", "asleep", Activity::Cold);
    let layout = (Format::Jsonl, Codec::Zstd);
    let path = fixture
        .back_up_with("One", layout, Inactive::Activate)
        .await;
    let back = verified_restore(&fixture, &path, "Copy", false).await;
    assert_eq!((back.exit_code, back.notes.len()), (0, 0), "{back:?}");
    let report = report(&fixture);
    assert_eq!(report["verification"]["objects"], 40);
    assert_eq!(
        report["verification"]["tenants"].as_array().unwrap().len(),
        2
    );
    assert_eq!(fixture.store().tenants("Copy")["asleep"], Activity::Cold);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejected_objects_exit_3_and_are_not_differences() {
    let fixture = DiffFixture::alike().await;
    let path = fixture.back_up("One", Format::Json, Codec::None).await;
    let failing = object(7)["id"].as_str().unwrap().parse().unwrap();
    fixture
        .sandbox
        .faults()
        .fail_object(failing, ObjectFault::Refused);
    let back = verified_restore(&fixture, &path, "Copy", false).await;
    assert_eq!(back.exit_code, 3, "{back:?}");
    assert!(
        back.notes
            .iter()
            .any(|note| note.contains("objects that the job has reported: 1")),
        "{back:?}"
    );
}

/// The server confirms the count of all objects, and loses some afterwards.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn objects_lost_after_a_restore_are_listed_and_exit_13() {
    let fixture = DiffFixture::of(&(0..250).map(object).collect::<Vec<_>>()).await;
    let path = fixture.back_up("One", Format::Json, Codec::None).await;

    let taken: Arc<Mutex<Option<Snapshot>>> = Arc::default();
    let store = fixture.store().clone();
    let keep = taken.clone();
    fixture.sandbox.on_request(move |request| {
        let is_batch = request.path.starts_with("/v1/batch/objects") && request.status.is_some();
        let mut kept = keep.lock().unwrap();
        if is_batch && kept.is_none() {
            *kept = Some(store.snapshot());
        }
    });

    let store = fixture.store().clone();
    // The check of the indexes would write lost objects again. It has ended after these requests, the last one first.
    let earlier = Mutex::new(vec!["/v1/schema/Copy", "/v1/graphql", "/v1/nodes/Copy"]);
    let lose = move || store.restore(taken.lock().unwrap().as_ref().unwrap());
    let is_read_back = move |request: &RequestInfo| {
        let mut earlier = earlier.lock().unwrap();
        earlier.pop_if(|path| request.path.starts_with(*path));
        earlier.is_empty()
            && request.method == "GET"
            && request.path.starts_with("/v1/objects?")
            && request.path.contains("class=Copy")
            // The request that checks whether the key may read objects comes before there are any.
            && !request.path.ends_with("&limit=0")
    };
    once(&fixture, is_read_back, lose);

    let back = verified_restore(&fixture, &path, "Copy", false).await;
    assert_eq!(back.exit_code, 13, "{back:?}");
    assert!(
        back.notes
            .iter()
            .any(|note| note.starts_with("object 00000000-")
                && note.ends_with("is in the archive, but not in the collection")),
        "{back:?}"
    );
    assert!(
        report(&fixture)["verification"]["missing"]
            .as_u64()
            .unwrap()
            > 0
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn objects_from_before_a_merge_are_not_differences() {
    let fixture = DiffFixture::alike().await;
    let path = fixture.back_up("One", Format::Json, Codec::None).await;
    fixture.delete("Two", 3).await;
    fixture.write("Two", &[object(100), object(101)]).await;
    let back = verified_restore(&fixture, &path, "Two", true).await;
    assert_eq!(back.exit_code, 0, "{back:?}");
}

/// Both sides are equal at the end: only the counts show the temporary object.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_collection_that_changes_during_the_comparison_is_reported() {
    for has_tenants in [false, true] {
        let fixture = if has_tenants {
            DiffFixture::with_tenants().await
        } else {
            DiffFixture::alike().await
        };
        assert_eq!(fixture.compare().await.notes, [""; 0]);

        let store = fixture.store().clone();
        // With tenants, the first pages are read before any count, to identify the collection by its objects.
        let is_counted = std::sync::atomic::AtomicBool::new(!has_tenants);
        let pages = move |request: &RequestInfo| {
            use std::sync::atomic::Ordering::SeqCst;
            is_counted.fetch_or(request.path == "/v1/graphql", SeqCst);
            request.path.starts_with("/v1/objects?class=One&") && is_counted.load(SeqCst)
        };
        // Puts the store back to a state with one more object.
        if has_tenants {
            fixture.write("One", &of_tenant("a", 20..21)).await;
        } else {
            fixture.write("One", &[object(25)]).await;
        }
        let more = store.snapshot();
        once(&fixture, pages, move || store.restore(&more));
        let gone = object(if has_tenants { 20 } else { 25 })["id"]
            .as_str()
            .unwrap()
            .to_owned();
        let tenant = if has_tenants { "?tenant=a" } else { "" };
        let path = format!("/v1/objects/One/{gone}{tenant}");
        fixture.call("DELETE", &path, "").await;

        let found = fixture.compare().await;
        let which = if has_tenants { "1 tenant of " } else { "" };
        let counted = if has_tenants { (20, 21) } else { (25, 26) };
        let said = format!(
            "{which}`One` at {} changed during the comparison: {} objects before, {} read, {} afterwards",
            fixture.sandbox.url(),
            counted.0,
            counted.1,
            counted.1
        );
        assert_eq!(found.notes, [said], "{found:?}");
    }
}
