//! Many tenants: several are read at a time, with the same result as one after another.

use std::time::Duration;

use elysiactl::api::{Codec, Format};
use elysiactl::error::{Kind, Result};
use elysiactl::model::CollectionName;
use elysiactl::sandbox::{Activity, Fault, Rule, Store, When};
use elysiactl::testing::compare::{Change, Comparison, Difference, End};
use elysiactl::testing::format::Part;
use serde_json::{Value, json};
use support::compare::{diff, verify_live};

use crate::diff::fixture::*;

const TENANTS: u32 = 70;
/// More objects than fit into one page.
const LARGE: u32 = 400;

fn tenant(at: u32) -> String {
    format!("t{at:03}")
}

/// One tenant in the middle is large, and some are empty.
fn size(at: u32) -> u32 {
    match at {
        30 => LARGE,
        _ => at % 7,
    }
}

fn objects(at: u32) -> Vec<Value> {
    of_tenant(&tenant(at), 0..size(at))
}

fn total() -> u64 {
    (0..TENANTS).map(size).map(u64::from).sum()
}

/// `One` and `Two` with `TENANTS` tenants each.
async fn many() -> DiffFixture {
    let store = Store::new();
    for name in NAMES {
        let mut definition = definition(name);
        definition["multiTenancyConfig"] = json!({"enabled": true});
        store.create(&definition).unwrap();
        for at in 0..TENANTS {
            store.add_tenant(name, &tenant(at), Activity::Hot);
        }
    }
    let fixture = DiffFixture::around(store).await;
    let all: Vec<Value> = (0..TENANTS).flat_map(objects).collect();
    for name in NAMES {
        fixture.write(name, &all).await;
    }
    fixture
}

/// Reads over gRPC.
fn live(fixture: &DiffFixture, name: &str) -> End {
    End::Collection {
        connection: Box::new(fixture.sandbox.connection()),
        name: CollectionName::parse(name).unwrap(),
    }
}

async fn compared(fixture: &DiffFixture) -> Result<Comparison> {
    fixture
        .diff(live(fixture, "One"), live(fixture, "Two"))
        .await
}

async fn delete(fixture: &DiffFixture, collection: &str, at: u32, number: u32) {
    let id = object(number)["id"].as_str().unwrap().to_owned();
    let path = format!("/v1/objects/{collection}/{id}?tenant={}", tenant(at));
    fixture.call("DELETE", &path, "").await;
}

/// The first tenant with objects, the large one, the one after it, and the last.
const PLACES: [u32; 4] = [1, 30, 31, TENANTS - 1];

#[track_caller]
fn named(found: &Comparison, at: u32, number: u32) -> (Change, Vec<Part>) {
    match only(found) {
        Difference::Object {
            key, change, parts, ..
        } => {
            assert_eq!(key.tenant.as_str(), tenant(at));
            assert_eq!(
                key.id.to_string(),
                object(number)["id"].as_str().unwrap_or_default()
            );
            (*change, parts.clone())
        }
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn equal_tenants_of_every_size_are_identical() {
    let fixture = many().await;
    assert_identical(&compared(&fixture).await.unwrap(), total());
    let one = fixture.live("One");
    let two = fixture.live("Two");
    assert_identical(&fixture.diff(one, two).await.unwrap(), total());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_missing_object_is_found_in_any_tenant() {
    let fixture = many().await;
    let alike = fixture.store().snapshot();
    for at in PLACES {
        fixture.store().restore(&alike);
        let number = size(at) - 1;
        delete(&fixture, "Two", at, number).await;
        let found = compared(&fixture).await.unwrap();
        assert_eq!(named(&found, at, number).0, Change::Missing);
        assert_eq!(found.one.objects, total());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn an_extra_object_is_found_in_any_tenant() {
    let fixture = many().await;
    let alike = fixture.store().snapshot();
    for at in PLACES {
        fixture.store().restore(&alike);
        let number = size(at);
        let more = of_tenant(&tenant(at), number..number + 1);
        fixture.write("Two", &more).await;
        let found = compared(&fixture).await.unwrap();
        assert_eq!(named(&found, at, number).0, Change::Extra);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_changed_object_is_found_in_any_tenant() {
    let fixture = many().await;
    let alike = fixture.store().snapshot();
    for at in PLACES {
        fixture.store().restore(&alike);
        let mut changed = of_tenant(&tenant(at), 0..1);
        changed[0]["vectors"]["a"] = json!([0.1, 0, 0.5]);
        fixture.write("Two", &changed).await;
        let found = compared(&fixture).await.unwrap();
        let (change, parts) = named(&found, at, 0);
        assert_eq!((change, parts.len()), (Change::Different, 1));
        assert!(
            matches!(parts[0], Part::VectorNumber { index: 2, .. }),
            "{parts:?}"
        );
    }
}

/// One request waits until three more are made beside it; if they were made one after another, it would wait forever.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "thorough"]
async fn four_requests_for_tenants_of_one_collection_are_made_at_once() {
    let fixture = many().await;
    let path = fixture.back_up("One", Format::Jsonl, Codec::Zstd).await;
    let faults = fixture.sandbox.faults().clone();
    // The first calls find out which server gRPC leads to.
    let stalls = (8..=10).map(|nth| Rule::grpc("Search", When::Nth(nth..=nth), Fault::Stall(None)));
    let stalled: Vec<usize> = stalls.map(|rule| faults.add(rule)).collect();
    let last = *stalled.last().unwrap();
    fixture.sandbox.on_request(move |request| {
        if request.path.ends_with("/Search") && request.status.is_none() && faults.struck(last) > 0
        {
            faults.release();
        }
    });
    let end = live(&fixture, "One");
    let session = fixture.session();
    let verified = verify_live(&session, &path, &end, false, 10);
    let found = tokio::time::timeout(Duration::from_secs(60), verified).await;
    assert_identical(&found.unwrap().unwrap(), total());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn lost_connections_do_not_change_the_result() {
    let fixture = many().await;
    let faults = fixture.sandbox.faults();
    let mut rules = Vec::new();
    for (every, fault) in [
        (11, Fault::ResetAfter),
        (13, Fault::Truncate(200)),
        (17, Fault::ResetBefore),
        (19, Fault::EmptyAfter),
    ] {
        rules.push(faults.add(Rule::grpc("Search", When::Every(every), fault)));
    }
    assert_identical(&compared(&fixture).await.unwrap(), total());
    assert!(rules.into_iter().all(|rule| faults.struck(rule) > 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_that_stops_answering_is_an_error_and_not_a_difference() {
    let fixture = many().await;
    let gone = Rule::grpc("Search", When::Nth(60..=u64::MAX), Fault::ResetBefore);
    fixture.sandbox.faults().add(gone);
    let mut session = fixture.session();
    session.policy.patience = Some(Duration::from_millis(50));
    let request = request(live(&fixture, "One"), live(&fixture, "Two"));
    let error = diff(&session, &request).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Exhausted, "{error:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn an_unreadable_object_is_counted_once() {
    let fixture = many().await;
    // An object that only the large tenant has.
    let unreadable = object(LARGE / 2)["id"].as_str().unwrap().parse().unwrap();
    fixture.sandbox.faults().make_unreadable(unreadable);
    let found = compared(&fixture).await.unwrap();
    assert_eq!(found.counts.unreadable, 1, "{found:?}");
    assert_eq!(found.counts.differences(), 0, "{found:?}");
    assert_eq!(found.one.objects, total() - 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_tenant_that_becomes_inactive_while_it_is_read_is_an_error_and_not_a_difference() {
    let fixture = many().await;
    let store = fixture.store().clone();
    let asked = std::sync::atomic::AtomicU32::new(0);
    fixture.sandbox.on_request(move |request| {
        let is_asked = request.path.ends_with("/Search") && request.status.is_none();
        if is_asked && asked.fetch_add(1, std::sync::atomic::Ordering::SeqCst) == 20 {
            store.set_activity("One", &tenant(TENANTS - 1), Activity::Cold);
        }
    });
    let error = compared(&fixture).await.unwrap_err();
    assert_eq!(error.kind(), Kind::SourceRefused, "{error:?}");
}
