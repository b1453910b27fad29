//! What a job reads before it starts.

use elysiactl::api::Transport;
use elysiactl::model::CollectionName;
use elysiactl::sandbox::{Fault, Object, When};
use elysiactl::testing::model::Tenant;
use elysiactl::testing::weaviate::{Client, Role};
use support::Fixture;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_check_of_grpc_does_not_wait_for_many_large_objects() {
    let fixture = Fixture::with_objects(12)
        .transport(Transport::Grpc)
        .start()
        .await;
    for id in fixture.ids() {
        let mut object = Object::clone(&fixture.store().object("Article", "", id).unwrap());
        object.properties = format!(r#"{{"title":"{}"}}"#, "x".repeat(100_000)).into();
        fixture.store().put("Article", "", id, Some(object));
    }
    let sixteen = ("GET", "/v1/objects?class=Article&limit=16&");
    fixture.fault(sixteen, When::Always, Fault::Truncate(1_000_000));
    let client = Client::new(&fixture.connection(), Role::Source).unwrap();
    client.reach_grpc(None).await.unwrap();
    let name = CollectionName::parse("Article").unwrap();
    client
        .grpc_check()
        .confirm(&name, &Tenant::NONE)
        .await
        .unwrap();
    assert!(client.has_grpc());
}
