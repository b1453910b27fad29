//! Lets an append of references continue after its connection was cut, as the real server does.
//!
//! The real server stores one reference after another, and does not notice that the client has gone. A later request
//! can therefore overtake the append.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::sandbox::server::call::Exchange;
use crate::sandbox::server::listener::Shared;
use crate::sandbox::server::reply::Reply;
use crate::sandbox::server::routes::Request;

/// Serves a request whose connection is going to be cut, if it appends references and a test has slowed such appends
/// down. Stores the first reference now, and the others in the background. `None` for any other request.
pub(super) async fn begin(shared: &Arc<Shared>, request: &Request) -> Option<Reply> {
    if request.method != "POST" || request.path != "/v1/batch/references" {
        return None;
    }
    let references: Vec<Value> = serde_json::from_slice(&request.body).ok()?;
    let mut steps = Vec::from_iter(references.iter().map(|reference| Request {
        body: json!([reference]).to_string().into(),
        ..request.clone()
    }))
    .into_iter();
    let first = steps.next()?;
    let (pace, running) = shared.service.faults.begin_slow_append()?;

    let reply = shared.effect(&first, &Exchange::default()).await;
    let shared = shared.clone();
    tokio::spawn(async move {
        for step in steps {
            tokio::time::sleep(pace).await;
            shared.effect(&step, &Exchange::default()).await;
        }
        drop(running);
    });
    Some(reply)
}
