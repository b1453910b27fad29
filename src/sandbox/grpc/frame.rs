//! gRPC framing: five bytes before each message, trailers after the last one, and the damage that faults do to them.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, Response, header};
use bytes::{BufMut as _, Bytes, BytesMut};
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use http_body::Frame;
use tonic::Status;

use super::service::Answer;
use crate::sandbox::server::delivery::{Delivery, trickling, truncated};
use crate::sandbox::server::wire::ConnectionCutter;

/// The header of a message: a compression flag and the length, in bytes.
pub(super) const HEAD: usize = 5;

/// A response body that consists of frames.
struct Frames<S>(S);

/// A frame, or the error that ends the body early.
pub(super) type Piece = Result<Frame<Bytes>, io::Error>;

impl<S: Stream<Item = Piece> + Unpin> http_body::Body for Frames<S> {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Piece>> {
        self.0.poll_next_unpin(context)
    }
}

/// The length of the first message in `bytes`, if its header is complete.
pub(super) fn announced(bytes: &[u8]) -> Result<Option<usize>, Status> {
    let Some((flag, length)) = bytes.get(..HEAD).and_then(<[u8]>::split_first) else {
        return Ok(None);
    };
    if *flag != 0 {
        let text = "grpc: compressed flag set with identity or empty encoding";
        return Err(Status::internal(text));
    }
    let length = u32::from_be_bytes(length.try_into().unwrap_or_default());
    Ok(Some(length as usize))
}

/// A message with its header.
pub(super) fn framed(message: &[u8]) -> Bytes {
    let mut bytes = BytesMut::with_capacity(HEAD + message.len());
    bytes.put_u8(0);
    bytes.put_u32(u32::try_from(message.len()).unwrap_or(u32::MAX));
    bytes.put_slice(message);
    bytes.freeze()
}

/// The trailers for a status.
pub(super) fn trailers(status: &Status) -> HeaderMap {
    let mut trailers = HeaderMap::new();
    // The text is encoded, so this cannot fail for the texts of the sandbox.
    if status.add_header(&mut trailers).is_err() {
        trailers.insert("grpc-status", HeaderValue::from(status.code() as i32));
    }
    trailers
}

/// A response whose body consists of frames.
pub(super) fn respond(frames: impl Stream<Item = Piece> + Send + 'static) -> Response<Body> {
    let mut response = Response::new(Body::new(Frames(Box::pin(frames))));
    let kind = HeaderValue::from_static("application/grpc");
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    response
}

/// A response with headers and no body.
fn bare(headers: HeaderMap) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.headers_mut() = headers;
    let kind = HeaderValue::from_static("application/grpc");
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    response
}

/// A refusal has headers only, like in the real server.
pub(super) fn refuse(status: &Status) -> Response<Body> {
    bare(trailers(status))
}

/// A response with status 200, without a message and without a gRPC status.
pub(super) fn nothing() -> Response<Body> {
    bare(HeaderMap::new())
}

/// Sends the reply to a unary call.
pub(super) fn deliver(
    answer: Answer,
    delivery: Delivery,
    cutter: &ConnectionCutter,
) -> Response<Body> {
    if delivery == Delivery::Cut {
        cutter.cut();
    }
    let message = match answer {
        Ok(message) => framed(&message),
        Err(status) => return refuse(&status),
    };
    match delivery {
        Delivery::Whole | Delivery::Cut => respond(stream::iter([Ok(Frame::data(message)), end()])),
        Delivery::Truncated(length) => {
            respond(truncated(message, HEAD + length).map_ok(Frame::data))
        }
        Delivery::Trickling(speed) => {
            let pieces = trickling(message, speed).map_ok(Frame::data);
            respond(pieces.chain(stream::iter([end()])))
        }
    }
}

fn end() -> Piece {
    Ok(Frame::trailers(trailers(&Status::ok(""))))
}
