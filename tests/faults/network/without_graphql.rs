//! A server with GraphQL disabled. Every job must work as usual, over gRPC and over REST.

use std::path::Path;

use elysiactl::api::{ClearInactive, ClearMethod, Inactive, Transport};
use elysiactl::model::CollectionName;
use elysiactl::sandbox::{Activity, Fault, Rule, Settings, When, sample_definition};
use elysiactl::testing::commands::list_collections;
use elysiactl::testing::compare::{DiffRequest, End};
use serde_json::json;
use support::api::{backup, restore};
use support::compare::{diff, verify_live};
use support::{ClearRequest, Fixture, clear_request, status};

use crate::network::calls::shown;

const EVERY: [Transport; 3] = [Transport::Rest, Transport::Auto, Transport::Grpc];
const TENANTS: [&str; 5] = ["amber", "blue", "coral", "dun", "empty"];

fn settings() -> Settings {
    Settings {
        graphql: false,
        ..Settings::default()
    }
}

async fn plain(transport: Transport) -> Fixture {
    let mut fixture = Fixture::empty()
        .settings(settings())
        .workers(2)
        .start()
        .await;
    fixture.transport = transport;
    fixture.sandbox.store().fill("Article", 250, 4, 1);
    fixture
}

/// Four tenants with 30 objects each, one of them inactive, and an empty tenant.
async fn with_tenants(transport: Transport) -> Fixture {
    let mut fixture = Fixture::empty()
        .settings(settings())
        .workers(2)
        .start()
        .await;
    fixture.transport = transport;
    let store = fixture.sandbox.store();
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    store.create(&definition).unwrap();
    for tenant in &TENANTS[..4] {
        store.add_tenant("Article", tenant, Activity::Hot);
    }
    store.fill("Article", 120, 4, 1);
    store.add_tenant("Article", TENANTS[4], Activity::Hot);
    store.set_activity("Article", "dun", Activity::Cold);
    fixture
}

/// Checks the method of counting, and whether it was reported.
fn assert_counted(fixture: &Fixture, what: &str) {
    let warnings = fixture.recorder.warnings();
    let is_told = warnings
        .iter()
        .any(|words| words.contains("counted by listing"));
    let over_rest = fixture.transport == Transport::Rest;
    assert_eq!(is_told, over_rest, "{what}: {warnings:?}");
    let calls = fixture.sandbox.count_calls("Aggregate");
    assert_eq!(calls == 0, over_rest, "{what}: {calls} calls");
    assert_eq!(fixture.recorder.retries(), [], "{what}");
}

fn end(fixture: &Fixture, name: &str) -> End {
    End::Collection {
        connection: Box::new(fixture.connection()),
        name: CollectionName::parse(name).unwrap(),
    }
}

/// Checks that the collection, its archive and its copy are equal, as far as no tenant must be activated for it.
async fn assert_alike(fixture: &Fixture, archive: &Path, objects: u64, what: &str) {
    let request = DiffRequest {
        one: end(fixture, "Article"),
        two: end(fixture, "Copy"),
        limit: 10,
        skip_inactive: true,
    };
    let copied = diff(&fixture.session("diff"), &request).await.unwrap();
    let session = fixture.session("live");
    let article = end(fixture, "Article");
    let live = verify_live(&session, archive, &article, true, 10);
    for compared in [copied, live.await.unwrap()] {
        assert_eq!(compared.counts.objects(), 0, "{what}: {compared:?}");
        assert_eq!(compared.two.objects, objects, "{what}: {compared:?}");
        assert_eq!(compared.notes, [""; 0], "{what}");
    }
}

async fn assert_cleared(fixture: &Fixture, name: &str, method: ClearMethod, tenants: &[&str]) {
    let request = ClearRequest {
        method,
        tenants: tenants.iter().map(|name| (*name).to_owned()).collect(),
        inactive: match method {
            ClearMethod::ById => ClearInactive::Refuse,
            _ => ClearInactive::Delete,
        },
        ..clear_request(&fixture.connection(), name)
    };
    let cleared = fixture.clear(&request).await.unwrap();
    assert_eq!(cleared.exit_code, 0, "{method:?}: {cleared:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn every_verb_works() {
    for transport in EVERY {
        let fixture = plain(transport).await;
        let what = format!("{transport:?}");
        let mut request = fixture.backup_request();
        request.verify = true;
        let saved = backup(&fixture.session("backup"), &request).await.unwrap();
        assert_eq!((saved.exit_code, saved.tally.accepted), (0, 250), "{what}");
        let archive = saved.archive.unwrap();
        let mut request = fixture.restore_request(&archive, "Copy");
        request.verify = true;
        let back = restore(&fixture.session("back"), &request).await.unwrap();
        assert_eq!((back.exit_code, back.tally.accepted), (0, 250), "{what}");
        assert_alike(&fixture, &archive, 250, &what).await;
        for (name, method) in [
            ("Article", ClearMethod::ById),
            ("Copy", ClearMethod::Recreate),
        ] {
            assert_cleared(&fixture, name, method, &[]).await;
            assert_eq!(fixture.sandbox.store().count(name), 0, "{what}");
        }
        assert_counted(&fixture, &what);
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn every_verb_works_with_tenants() {
    for transport in EVERY {
        let fixture = with_tenants(transport).await;
        let store = fixture.sandbox.store();
        let what = format!("{transport:?}");
        let before = store.tenants("Article");
        let mut request = fixture.backup_request();
        request.inactive = Inactive::Activate;
        let saved = backup(&fixture.session("backup"), &request).await.unwrap();
        assert_eq!((saved.exit_code, saved.tally.accepted), (0, 120), "{what}");
        assert_eq!(store.tenants("Article"), before, "{what}");
        let archive = saved.archive.unwrap();
        let back = fixture.restore(&archive, "Copy").await.unwrap();
        assert_eq!((back.exit_code, back.tally.accepted), (0, 120), "{what}");
        assert_eq!(store.tenants("Copy"), before, "{what}");
        assert_alike(&fixture, &archive, 90, &what).await;
        assert_cleared(&fixture, "Article", ClearMethod::ById, &["blue", "empty"]).await;
        assert_eq!(store.count("Article"), 90, "{what}");
        assert_cleared(&fixture, "Copy", ClearMethod::Recreate, &[]).await;
        assert_eq!(store.count("Copy"), 0, "{what}");
        assert_counted(&fixture, &what);
        let told = fixture.sandbox.count_calls("TenantsGet");
        assert_eq!(told == 0, transport == Transport::Rest, "{what}");
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_listing_shows_every_count() {
    for transport in EVERY {
        let fixture = with_tenants(transport).await;
        fixture.sandbox.store().fill("Boat", 40, 4, 1);
        let session = fixture.session("list");
        let (rows, _) = list_collections(&session, &fixture.connection(), &[])
            .await
            .unwrap();
        let counts: Vec<_> = rows.into_iter().map(|row| row.count).collect();
        assert_eq!(counts, [Some(90), Some(40)], "{transport:?}");
        assert_counted(&fixture, &format!("{transport:?}"));
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_transient_fault_of_a_count_or_of_tenant_states_is_retried() {
    let faults = [
        Fault::ResetBefore,
        Fault::ResetAfter,
        Fault::Truncate(0),
        Fault::Truncate(3),
        Fault::EmptyBefore,
        Fault::EmptyAfter,
        Fault::Stall(None),
        status(500),
        status(503),
        status(504),
        Fault::Proxy {
            status: 502,
            body: "<html>".to_owned(),
        },
    ];
    for (method, fault) in ["Aggregate", "TenantsGet"]
        .into_iter()
        .flat_map(|method| faults.iter().map(move |fault| (method, fault)))
    {
        let what = format!("{method}: {fault:?}");
        let mut fixture = with_tenants(Transport::Auto).await;
        fixture.timeout = std::time::Duration::from_millis(400);
        let before = fixture.sandbox.store().tenants("Article");
        let rule = Rule::grpc(method, When::Nth(1..=2), fault.clone());
        let rule = fixture.sandbox.faults().add(rule);
        let mut request = fixture.backup_request();
        request.inactive = Inactive::Activate;
        let saved = backup(&fixture.session("backup"), &request).await;
        let saved = saved.unwrap_or_else(|error| panic!("{what}: {}", shown(&error)));
        assert_eq!((saved.exit_code, saved.tally.accepted), (0, 120), "{what}");
        assert_eq!(fixture.struck(rule), 2, "{what}");
        assert!(!fixture.recorder.retries().is_empty(), "{what}");
        assert_eq!(fixture.sandbox.store().tenants("Article"), before, "{what}");
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn an_unreadable_object_is_reported_over_grpc() {
    let fixture = plain(Transport::Grpc).await;
    let id = fixture.ids()[60];
    fixture.sandbox.faults().make_unreadable(id);
    let saved = fixture.back_up().await.unwrap();
    assert_eq!((saved.exit_code, saved.tally.rejected), (3, 1), "{saved:?}");
    assert_eq!(fixture.rejects("backup")[0].0, id.to_string());
    fixture.sandbox.stop().await;
}
