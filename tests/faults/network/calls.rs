//! The requests that the tests disturb, and a collection that causes every kind of request.

use elysiactl::api::Transport;
use elysiactl::error::Error;
use elysiactl::sandbox::{Activity, sample_id};
use support::{COLLECTION, Fixture};
use uuid::Uuid;

/// Requests for a whole page. The search for a split point requests single objects.
pub const PAGES: (&str, &str) = ("GET", "/v1/objects?class=Article&limit=50");
/// Requests that store a batch.
pub const BATCHES: (&str, &str) = ("POST", "/v1/batch/objects");

/// Requests for pages over gRPC. The first one of a run is for the comparison with REST.
pub const SEARCHES: (&str, &str) = ("POST", "/weaviate.v1.Weaviate/Search");
/// Requests that store a batch over gRPC. The first object of a run is sent separately.
pub const CALLS: (&str, &str) = ("POST", "/weaviate.v1.Weaviate/BatchObjects");

/// With tenants and an alias, so that a job sends every kind of request.
pub async fn with_everything(transport: Transport) -> Fixture {
    let tenants = ["amber", "blue", "coral"].map(|name| (name, Activity::Hot));
    let objects = Fixture::with_objects(24).tenants(&tenants).workers(2);
    let fixture = objects.transport(transport).start().await;
    fixture.store().add_alias("News", COLLECTION);
    fixture
}

/// The id of a sample object in `Article`.
pub fn sample(position: usize) -> Uuid {
    sample_id(COLLECTION, 1, position)
}

/// Kind, message, `kept` and hint, for failing assertions.
pub fn shown(error: &Error) -> String {
    format!("{error:?}")
}
