//! All three methods of counting return the same counts, and each is used only when it is allowed.

use crate::sandbox::{Fault, Rule, Sandbox, Settings, When};
use crate::weaviate::api::count::*;
use crate::weaviate::{Connection, Role, Transport};

const OBJECTS: u64 = 40;
/// More tenants than two GraphQL requests count.
const TENANTS: usize = 230;

fn name(text: &str) -> CollectionName {
    CollectionName::parse(text).unwrap()
}

fn tenants() -> Vec<Tenant> {
    let named = |number| Tenant::named(&format!("t{number:03}"));
    (0..TENANTS).map(named).collect()
}

/// A server with objects in `Article`, and with one object in each tenant of `Kind` except the first two.
async fn sandbox(graphql: bool) -> Sandbox {
    let settings = Settings {
        graphql,
        // Smaller than the collection, so that listing has to reduce its page size.
        query_maximum_results: 300,
        ..Settings::default()
    };
    let sandbox = Sandbox::start(settings).await.unwrap();
    let store = sandbox.store();
    store.fill("Article", OBJECTS as usize, 2, 1);
    let mut definition = crate::sandbox::sample_definition("Kind");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    store.create(&definition).unwrap();
    for tenant in &tenants()[2..] {
        store.add_tenant("Kind", tenant.as_str(), crate::sandbox::Activity::Hot);
    }
    store.fill("Kind", TENANTS - 2, 2, 1);
    for tenant in &tenants()[..2] {
        store.add_tenant("Kind", tenant.as_str(), crate::sandbox::Activity::Hot);
    }
    sandbox
}

fn client(sandbox: &Sandbox, transport: Transport) -> Client {
    let connection = Connection {
        transport,
        ..sandbox.connection()
    };
    Client::new(&connection, Role::Source).unwrap()
}

async fn confirmed(sandbox: &Sandbox) -> Client {
    let client = client(sandbox, Transport::Auto);
    client.reach_grpc(None).await.unwrap();
    for (collection, tenant) in [("Article", Tenant::NONE), ("Kind", Tenant::named("t002"))] {
        client
            .grpc_check()
            .confirm(&name(collection), &tenant)
            .await
            .unwrap();
    }
    client
}

/// The counts that a client returns: all objects, ranges of ids, and tenants.
async fn told(client: &Client) -> Vec<u64> {
    let article = name("Article");
    let kind = name("Kind");
    let mut ids: Vec<ObjectId> = (0..OBJECTS as usize)
        .map(|at| crate::sandbox::sample_id("Article", 1, at).to_string())
        .map(|id| ObjectId::parse(&id).unwrap())
        .collect();
    ids.sort();
    let mut told = vec![client.counts().of(&article, &Tenant::NONE).await.unwrap()];
    for (after, until) in [
        (None, ObjectId::MAX),
        (None, ids[0]),
        (None, ids[9]),
        (Some(ids[9]), ids[19]),
        (Some(ids[9]), ids[9]),
        (Some(ids[39]), ObjectId::MAX),
        (Some(ids[0]), ObjectId::MAX),
    ] {
        let count = client
            .counts()
            .in_id_range(&article, &Tenant::NONE, after, until);
        told.push(count.await.unwrap());
    }
    told.extend(client.counts().of_tenants(&kind, &tenants()).await.unwrap());
    told.push(client.counts().of(&kind, &tenants()[7]).await.unwrap());
    told.push(client.counts().total_of(&kind, &tenants()).await.unwrap());
    told
}

fn expected() -> Vec<u64> {
    let mut expected = vec![40, 40, 1, 10, 10, 0, 0, 39, 0, 0];
    expected.extend([1; TENANTS - 2]);
    expected.extend([1, TENANTS as u64 - 2]);
    expected
}

/// True for each method that was used: more than one GraphQL request, Aggregate, and listing.
fn ways(sandbox: &Sandbox) -> [bool; 3] {
    let listed = sandbox.count("GET", "/v1/objects") - sandbox.count_calls("Search");
    [
        sandbox.count("POST", "/v1/graphql") > 1,
        sandbox.count_calls("Aggregate") > 0,
        listed > 0,
    ]
}

#[tokio::test]
#[ignore = "thorough"]
async fn all_three_methods_return_the_same_counts() {
    let on = sandbox(true).await;
    assert_eq!(told(&client(&on, Transport::Auto)).await, expected());
    assert_eq!(ways(&on), [true, false, false]);

    let off = sandbox(false).await;
    assert_eq!(told(&confirmed(&off).await).await, expected());
    assert_eq!(ways(&off), [false, true, false]);

    let off = sandbox(false).await;
    let client = client(&off, Transport::Rest);
    assert_eq!(told(&client).await, expected());
    assert_eq!(ways(&off), [false, false, true]);
    assert!(client.counts().has_news_of_listing() && !client.counts().has_news_of_listing());
}

/// The second request is answered only after the third has arrived.
#[tokio::test]
async fn tenants_are_counted_in_parallel_and_returned_in_order() {
    let sandbox = sandbox(true).await;
    let faults = sandbox.faults().clone();
    let stall = Rule::new("POST", "/v1/graphql", When::Nth(2..=2), Fault::Stall(None));
    let stalled = faults.add(stall);
    sandbox.on_request(move |request| {
        let is_told = request.path.ends_with("/graphql") && request.status.is_some();
        if is_told && faults.struck(stalled) > 0 {
            faults.release();
        }
    });
    let client = client(&sandbox, Transport::Rest);
    let kind = name("Kind");
    // The two empty tenants are in the second request.
    let mut tenants = tenants();
    let mut expected = expected()[8..8 + TENANTS].to_vec();
    tenants.rotate_left(100);
    expected.rotate_left(100);
    let counted = client.counts().of_tenants(&kind, &tenants);
    let counted = tokio::time::timeout(std::time::Duration::from_secs(20), counted).await;
    assert_eq!(counted.unwrap().unwrap(), expected);
}

#[tokio::test]
async fn grpc_is_reached_for_where_graphql_is_off_and_counts_once_objects_have_shown_where_it_leads()
 {
    let off = sandbox(false).await;
    let client = client(&off, Transport::Auto);
    // The first two tenants are empty, which proves nothing.
    let two = &tenants()[..2];
    assert_eq!(
        client
            .counts()
            .of_tenants(&name("Kind"), two)
            .await
            .unwrap(),
        [0, 0]
    );
    assert_eq!(
        (off.count_calls("Aggregate"), client.has_grpc()),
        (0, false)
    );
    assert_eq!(told(&client).await, expected());
    assert!(off.count_calls("Aggregate") > 0 && client.has_grpc());
}

#[tokio::test]
async fn grpc_is_not_used_to_count_if_it_lacks_objects() {
    let here = sandbox(false).await;
    let there = sandbox(false).await;
    there.store().restore(&here.store().snapshot());
    // Both servers have the same objects except the last one.
    let last = json!({"class": "Article", "id": ObjectId::MAX.to_string()});
    let batch = json!({"objects": [last]});
    let rest = client(&here, Transport::Rest);
    let stored = rest.post("batch/objects", &batch);
    assert!(stored.await.unwrap().server_message().contains("SUCCESS"));
    let connection = Connection {
        grpc_url: Some(there.grpc_url()),
        ..here.connection()
    };
    let client = Client::new(&connection, Role::Source).unwrap();
    let count = client.counts().of(&name("Article"), &Tenant::NONE).await;
    assert_eq!(count.unwrap(), OBJECTS + 1);
    assert_eq!(
        (there.count_calls("Aggregate"), client.has_grpc()),
        (0, false)
    );
}

#[tokio::test]
#[ignore = "thorough"]
async fn a_server_without_aggregate_is_asked_once() {
    for graphql in [true, false] {
        let sandbox = sandbox(graphql).await;
        let unknown = Fault::Status {
            status: 501,
            retry_after: None,
            body: "unknown method Aggregate for service weaviate.v1.Weaviate".to_owned(),
        };
        let rule = Rule::grpc("Aggregate", When::Always, unknown);
        let rule = sandbox.faults().add(rule);
        assert_eq!(told(&confirmed(&sandbox).await).await, expected());
        assert_eq!(sandbox.faults().struck(rule), 1);
    }
}

#[tokio::test]
#[ignore = "thorough"]
async fn a_key_that_graphql_refuses_can_count_with_another_method() {
    let sandbox = sandbox(true).await;
    let refused = Fault::Status {
        status: 403,
        retry_after: None,
        body: r#"{"error":[{"message":"due to GraphQL introspection, this role must have more"}]}"#
            .to_owned(),
    };
    let rule = Rule::new("POST", "/v1/graphql", When::Always, refused);
    sandbox.faults().add(rule);
    for transport in [Transport::Auto, Transport::Rest] {
        assert_eq!(told(&client(&sandbox, transport)).await, expected());
    }
}

#[tokio::test]
async fn each_method_returns_the_same_error_if_it_cannot_count() {
    let on = sandbox(true).await;
    let off = sandbox(false).await;
    on.store()
        .set_activity("Kind", "t005", crate::sandbox::Activity::Cold);
    off.store()
        .set_activity("Kind", "t005", crate::sandbox::Activity::Cold);
    for client in [
        client(&on, Transport::Rest),
        confirmed(&off).await,
        client(&off, Transport::Rest),
    ] {
        for (collection, tenant) in [
            ("Missing", Tenant::NONE),
            ("Article", Tenant::named("t005")),
            ("Kind", Tenant::NONE),
            ("Kind", Tenant::named("t005")),
            ("Kind", Tenant::named("nobody")),
        ] {
            let error = client
                .counts()
                .of(&name(collection), &tenant)
                .await
                .unwrap_err();
            let is_final = (error.kind(), error.reaction());
            let refused = (Kind::SourceRefused, Reaction::Permanent);
            assert_eq!(is_final, refused, "{collection} `{tenant}`: {error}");
        }
        let some = [Tenant::named("t004"), Tenant::named("t005")];
        let error = client
            .counts()
            .of_tenants(&name("Kind"), &some)
            .await
            .unwrap_err();
        assert_eq!(error.kind(), Kind::SourceRefused);
    }
}

#[tokio::test]
async fn states_come_from_grpc_and_missing_ones_from_rest() {
    let sandbox = sandbox(true).await;
    sandbox
        .store()
        .set_activity("Kind", "t005", crate::sandbox::Activity::Cold);
    let asked = ["t005", "t004", "nobody", "t004"].map(str::to_owned);
    let rest = client(&sandbox, Transport::Rest);
    let mut over_rest = rest
        .tenants()
        .states_of(&name("Kind"), &asked)
        .await
        .unwrap();
    over_rest.sort_by(|one, two| one.name.cmp(&two.name));
    let before = sandbox.count("GET", "/v1/schema/Kind/tenants/");
    let confirmed = confirmed(&sandbox).await;
    let over_grpc = confirmed
        .tenants()
        .states_of(&name("Kind"), &asked)
        .await
        .unwrap();
    assert_eq!(over_grpc, over_rest);
    assert_eq!(over_grpc.len(), 2);
    // REST is asked for the tenant that gRPC does not return, and once more to confirm its absence.
    let singly = sandbox.count("GET", "/v1/schema/Kind/tenants/") - before;
    assert_eq!((singly, sandbox.count_calls("TenantsGet")), (2, 1));
    assert_eq!(
        confirmed
            .tenants()
            .states_of(&name("Kind"), &[])
            .await
            .unwrap(),
        []
    );
    assert_eq!(sandbox.count_calls("TenantsGet"), 1);
}
