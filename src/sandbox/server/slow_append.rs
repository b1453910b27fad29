//! Lets an append of references continue after its connection was cut, as the real server does.
//!
//! The real server stores one reference after another, and does not notice that the client has gone. A later request
//! can therefore overtake the append.

use std::time::Instant;

use serde_json::{Value, json};

use crate::sandbox::server::faults::Faults;
use crate::sandbox::server::reply::Reply;
use crate::sandbox::server::routes::Request;

/// Serves a request whose connection is going to be cut, if it appends references and a test has slowed such appends
/// down. Stores the first reference now, and the others in the background, each by a call of `serve`. `None` for any
/// other request.
pub(super) async fn begin<F: Future<Output = Reply> + Send>(
    request: &Request,
    faults: &Faults,
    serve: impl Fn(Request) -> F + Send + 'static,
) -> Option<Reply> {
    if request.method != "POST" || request.path != "/v1/batch/references" {
        return None;
    }
    let (pace, running) = faults.begin_slow_append()?;
    let references: Vec<Value> = serde_json::from_slice(&request.body).ok()?;
    let alone = |reference: &Value| Request {
        body: json!([reference]).to_string().into(),
        ..request.clone()
    };
    let (first, others) = references.split_first()?;
    let others = Vec::from_iter(others.iter().map(alone));

    let reply = serve(alone(first)).await;
    let faults = faults.clone();
    faults.set_append_due(Some(Instant::now() + pace));
    tokio::spawn(async move {
        for step in others {
            tokio::time::sleep(pace).await;
            serve(step).await;
            faults.set_append_due(Some(Instant::now() + pace));
        }
        faults.set_append_due(None);
        drop(running);
    });
    Some(reply)
}
