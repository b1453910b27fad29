//! Requests and replies over a slow link are compressed.

use std::io::{Read as _, Write as _};
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderMap, Response};
use bytes::Bytes;
use elysiactl::api::Connection;
use elysiactl::error::Reaction;
use elysiactl::testing::weaviate::{Client, GrpcMethod, Role};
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

/// Answers with the compression flag and the length of the request. Reads a large one late, and refuses compressed twos.
async fn read_late(headers: HeaderMap, body: Body) -> Response<Body> {
    if headers["content-length"].len() > 6 {
        tokio::time::sleep(Duration::from_secs(3)).await;
    }
    let request = axum::body::to_bytes(body, usize::MAX).await.unwrap();
    let mut message = Vec::new();
    match request[..] {
        [0, 0, 0, 0, 0] => return bytes(framed(&[8, 1]), true),
        [0, ..] => message.extend(&request[5..]),
        _ => {
            flate2::read::GzDecoder::new(&request[5..])
                .read_to_end(&mut message)
                .unwrap();
        }
    }
    if (request[0], message[0]) == (1, 2) {
        return tonic::Status::unimplemented("no decompressor").into_http();
    }
    bytes(
        framed(format!("{} {}", request[0], message.len()).as_bytes()),
        true,
    )
}

#[tokio::test]
async fn after_a_slow_request_the_next_is_compressed_unless_that_is_refused() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(
        async move { axum::serve(listener, axum::Router::new().fallback(read_late)).await },
    );
    let connection = Connection {
        grpc_url: Some(url.clone()),
        ..Connection::to(url)
    };
    let client = Client::new(&connection, Role::Target).unwrap();
    client.reach_grpc(None).await.unwrap();
    for (byte, length, flag) in [
        (1, 3_000_000, 0),
        (1, 20_000, 1),
        (2, 20_000, 0),
        (1, 20_000, 0),
    ] {
        let reply = client.call_raw(GrpcMethod::BatchObjects, vec![byte; length].into());
        assert_eq!(reply.await.unwrap(), format!("{flag} {length}"));
    }
}
