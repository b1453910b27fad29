//! Notices a *foreign 404*: one that does not show that it is the store's own, so that a gateway may have sent it.
//!
//! An operation may consist of several requests, and many take "not found" for an ordinary result. So the transport
//! reports each reply here, and the sender of the operation asks afterwards.

use std::cell::Cell;

use http::header::CONTENT_TYPE;
use http::{HeaderMap, StatusCode};

/// The headers with which S3, Google and Azure identify each of their replies.
const REQUEST_ID_HEADERS: [&str; 3] = [
    "x-amz-request-id",
    "x-guploader-uploadid",
    "x-ms-request-id",
];

tokio::task_local! {
    static HAS_FOREIGN_NOT_FOUND: Cell<bool>;
}

/// The outcome of an operation, and whether it may rest on a foreign 404.
pub(super) struct Watched<T> {
    pub outcome: T,
    pub has_foreign_not_found: bool,
}

/// Runs an operation on a store, and watches the replies to its requests.
pub(super) async fn watch<T>(operation: impl Future<Output = T>) -> Watched<T> {
    let watched = async {
        let outcome = operation.await;
        Watched {
            outcome,
            has_foreign_not_found: HAS_FOREIGN_NOT_FOUND.with(Cell::get),
        }
    };
    HAS_FOREIGN_NOT_FOUND.scope(Cell::new(false), watched).await
}

/// Records a reply for the operation that is being watched, if any. A successful write clears the record, because its
/// condition has checked whatever the operation has taken for absent.
pub(super) fn note_reply(is_write: bool, status: StatusCode, headers: &HeaderMap) {
    let is_foreign = status == StatusCode::NOT_FOUND && !is_of_store(headers);
    if is_foreign || is_write && status.is_success() {
        let _ = HAS_FOREIGN_NOT_FOUND.try_with(|it| it.set(is_foreign));
    }
}

/// True if the headers of a refusal are those of a store. The body cannot decide, because a reply to HEAD has none.
fn is_of_store(headers: &HeaderMap) -> bool {
    let is_xml = headers
        .get(CONTENT_TYPE)
        .and_then(|it| it.to_str().ok())
        .is_some_and(|it| it.starts_with("application/xml") || it.starts_with("text/xml"));
    is_xml
        || REQUEST_ID_HEADERS
            .iter()
            .any(|it| headers.contains_key(*it))
}
