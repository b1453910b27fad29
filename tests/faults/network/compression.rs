//! Replies over a slow link are compressed.

use std::io::Write as _;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderMap, Response};
use bytes::Bytes;
use elysiactl::error::Reaction;
use elysiactl::weaviate::{Client, Connection, GrpcMethod, Role};
use flate2::write::GzEncoder;
use futures_util::StreamExt as _;
use http_body_util::{BodyStream, StreamBody};

use crate::network::middleman::{bytes, framed};

/// Answers with 40,000 bytes for each byte of the request: ones if compressed, and otherwise zeros, slowly.
async fn answer(headers: HeaderMap, request: Bytes) -> Response<Body> {
    let length = (request.len() - 5) * 40_000;
    if length == 0 {
        // The status "serving".
        return bytes(framed(&[8, 1]), true);
    }
    let Some(encoding) = headers.get("grpc-encoding") else {
        return bytes(framed(&vec![0; length]), true).map(|body| {
            Body::new(StreamBody::new(BodyStream::new(body).then(|frame| async {
                tokio::time::sleep(Duration::from_secs(1)).await;
                frame
            })))
        });
    };
    let mut packer = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packer.write_all(&vec![1; length]).unwrap();
    let mut message = framed(&packer.finish().unwrap());
    message[0] = 1;
    let mut response = bytes(message, true);
    response
        .headers_mut()
        .insert("grpc-encoding", encoding.clone());
    response
}

#[tokio::test]
async fn after_a_slow_reply_the_next_is_compressed_and_has_the_same_limit() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(answer)).await });
    let connection = Connection {
        grpc_url: Some(url.clone()),
        ..Connection::to(url)
    };
    let client = Client::new(&connection, Role::Source).unwrap();
    client.reach_grpc(Some(4 << 20)).await.unwrap();
    let call = |length| client.call_raw(GrpcMethod::Search, vec![0; length].into());
    assert!(call(1).await.unwrap() == vec![0; 40_000]);
    assert!(call(1).await.unwrap() == vec![1; 40_000]);
    assert_eq!(call(110).await.unwrap_err().reaction(), Reaction::TooLarge);
}
